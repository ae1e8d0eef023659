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
pub mod highlight;
mod labels;
mod lanes;
pub mod navigation;
pub mod pane;
pub mod positions;
mod scale;
mod scene;

pub use draw::{canvas_content, lane_count, lanes};
pub use folded_gossip::unfolded;
pub use lanes::Lanes;
pub use positions::under;
pub use scale::Scale;
