//! The one door to what a shard stores: objects, hints, hash trees, marks and leases of dots. It merges, never overwrites,
//! and never decides who is asked or told.
//!
//! Answers that show or promise a write wait in `barrier` until the shell has reported the write durable.

pub(super) mod answer;
pub(super) mod barrier;
mod by_slice;
mod context;
mod dots;
mod floors;
mod fold;
pub(super) mod hints;
mod horizons;
mod listed;
mod lost;
pub(super) mod marks;
mod objects;
pub(super) mod rows;
mod start;
mod synced;
pub(super) mod trees;
mod waiting;

pub(super) use self::context::Context;
pub(super) use self::objects::Over;
