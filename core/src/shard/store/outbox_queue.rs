//! A queue of the outbox, and what is known of it in memory.

use crate::hash::Slice;
use crate::id::Key;
use crate::layout::RegionId;
use crate::time::WallTime;

/// The rows of one slice for one region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::shard) struct Queue {
    pub(in crate::shard) region: RegionId,
    pub(in crate::shard) slice: Slice,
}

/// A number of rows, and the earliest of their times.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally {
    pub(super) keys: u64,
    pub(super) oldest: Option<WallTime>,
}

impl Tally {
    pub(super) fn add(&mut self, since: WallTime) {
        self.keys += 1;
        self.oldest = Some(self.oldest.map_or(since, |oldest| oldest.min(since)));
    }
}

/// The rows of one queue.
#[derive(Clone, Debug, Default)]
pub(super) struct Backlog {
    pub(super) tally: Tally,
    /// A recount in progress: its last key, and the rows up to that.
    pub(super) recount: Option<(Key, Tally)>,
}
