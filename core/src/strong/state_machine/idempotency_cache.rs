//! A cache for the sweep that removes old idempotency keys.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::limits;

/// The last use of an idempotency key.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastUse {
    pub(super) clock_ms: u64,
    pub(super) results_bytes: u64,
}

/// A cache of the last use of each idempotency key whose row this replica has read, so that a sweep need not read them
/// again. A sweep gives the same result with or without it, so all replicas keep the same rows.
#[derive(Clone, Debug)]
pub(super) struct IdempotencyCache {
    last_uses: BTreeMap<u128, LastUse>,
    /// The cache is complete for ids below this one. `None` if it is complete for all.
    before: Option<u128>,
}

impl Default for IdempotencyCache {
    fn default() -> Self {
        Self { last_uses: BTreeMap::new(), before: Some(0) }
    }
}

impl IdempotencyCache {
    pub(super) const fn is_complete(&self) -> bool {
        self.before.is_none()
    }

    /// Returns whether the store is known to have no idempotency key.
    pub(super) fn is_empty(&self) -> bool {
        self.is_complete() && self.last_uses.is_empty()
    }

    /// Returns the idempotency keys of one sweep from `from` on, and whether there are more.
    pub(super) fn page(&self, from: u128) -> (Vec<(u128, LastUse)>, bool) {
        let mut names = self.last_uses.range(from..).map(|(id, last)| (*id, *last));
        (names.by_ref().take(limits::STRONG_DROPPED_MAX as usize).collect(), names.next().is_some())
    }

    pub(super) fn remove(&mut self, id: u128) {
        self.last_uses.remove(&id);
    }

    /// Records the use of an idempotency key.
    pub(super) fn note(&mut self, id: u128, last: LastUse) {
        if self.before.is_none_or(|before| id < before) {
            self.last_uses.insert(id, last);
            self.bound();
        }
    }

    /// Caches the idempotency keys that a sweep read starting at `from`. `next` is where the next sweep starts.
    pub(super) fn learn(&mut self, from: u128, scanned: &[(u128, LastUse)], next: Option<u128>) {
        if self.before == Some(from) {
            self.last_uses.extend(scanned.iter().copied());
            self.before = next;
            self.bound();
        }
    }

    /// Clears the cache if it is too large.
    fn bound(&mut self) {
        if self.last_uses.len() > limits::STRONG_IDEMPOTENCY_CACHE_MAX {
            *self = Self::default();
        }
    }
}
