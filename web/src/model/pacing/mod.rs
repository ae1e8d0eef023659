//! Playback at automatic speed, with narration and undo. The simulator's Worker runs a `Pacer`.

mod animation;
mod lookahead;
mod narrator;
mod pacer;
mod protocol;
#[cfg(test)]
mod tests;
mod undo;

pub(crate) use animation::Animation;
pub use pacer::Pacer;
pub use protocol::{Request, Response};
