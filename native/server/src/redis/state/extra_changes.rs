//! Limits the changes that pipelines send for a key beyond their first. The key's coordinator queues only so many, and a
//! few pipelines must not make it reject the commands of all others.

use quorate_core::hash::Position;
use quorate_core::id::Key;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::redis::limits::EXTRA_CHANGES_MAX;

/// Keys share this many limits, whose sum is well below that of a shard's requests.
const GROUPS: usize = 8;

pub(crate) struct ExtraChanges([Semaphore; GROUPS]);

impl Default for ExtraChanges {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Semaphore::new(EXTRA_CHANGES_MAX)))
    }
}

impl ExtraChanges {
    /// Returns a permit for one more change of a key, unless it must wait for the earlier ones of its pipeline.
    pub(crate) fn admit(&self, key: &Key) -> Option<SemaphorePermit<'_>> {
        self.0[usize::from(Position::of(key).slice().number()) % GROUPS].try_acquire().ok()
    }
}
