//! The space-time diagram of the recent past: a lane for each client and node, and a slanted line for each message. The
//! slope shows the latency to scale. A cross is a loss, a gap a crash, a dotted lane a pause, and hatching an
//! unreachable node. Whatever relates to the focus is highlighted and the rest is dimmed. The future shows only dotted
//! lines to where messages are due. If there are too many messages to draw, they are aggregated, and a caption explains
//! it.

mod bands;
mod clock_skew;
pub(crate) mod counterexample;
mod density;
mod draw;
mod events;
mod evicted;
mod folded_gossip;
pub(crate) mod highlight;
mod labels;
mod lanes;
pub(crate) mod navigation;
pub(crate) mod pane;
pub(crate) mod positions;
mod scale;
mod scene;

pub use draw::{canvas_content, lanes};
pub(crate) use folded_gossip::unfolded;
pub(crate) use lanes::Lanes;
pub(crate) use positions::under;
