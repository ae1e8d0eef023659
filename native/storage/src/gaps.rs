//! Gaps: ranges of keys that hold only tombstones. A scan that has passed one records it, and later scans jump over it.
//! So a queue costs what it holds, not what it has held, without a compaction. Gaps are a cache: forgetting one is safe.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

/// The number of consecutive tombstones that make a gap. Passing them costs about as much as a seek.
pub(super) const GAP_TOMBSTONES: usize = 128;
/// The most gaps in a table, which its slices share. Every new key within a gap splits it, so a long-running store reaches this limit.
pub(super) const GAPS_MAX: usize = 1_024;

/// A set of gaps, of which no two overlap or touch.
#[derive(Clone, Debug)]
pub(super) struct Gaps {
    /// The exclusive end of each gap, by its first key.
    ends: BTreeMap<Bytes, Bytes>,
    /// One gap more empties the set, which costs no more than it took to fill it.
    capacity: usize,
}

/// Returns the first key after this one.
pub(super) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

impl Gaps {
    pub(super) const fn new(capacity: usize) -> Self {
        Self { ends: BTreeMap::new(), capacity }
    }

    /// Returns the end of the gap that contains a key.
    pub(super) fn end_of(&self, key: &[u8]) -> Option<Bytes> {
        self.last_starting_by(key).filter(|(_, end)| key < *end).map(|(_, end)| end.clone())
    }

    /// Records that no row lies between `from` (inclusive) and `to` (exclusive).
    pub(super) fn add(&mut self, mut from: Bytes, mut to: Bytes) {
        while let Some((start, end)) = self.last_starting_by(&to).filter(|(_, end)| from <= **end) {
            let start = start.clone();
            to = to.max(end.clone());
            self.ends.remove(&start);
            from = from.min(start);
        }
        if self.ends.len() >= self.capacity {
            self.ends.clear();
        }
        self.ends.insert(from, to);
    }

    pub(super) fn add_all(&mut self, other: Self) {
        other.ends.into_iter().for_each(|(from, to)| self.add(from, to));
    }

    /// Takes out a key that gets a row. Without this, scans would miss the row.
    pub(super) fn split_at(&mut self, key: &[u8]) {
        let Some((start, end)) = self.last_starting_by(key).filter(|(_, end)| key < *end) else { return };
        let (start, end) = (start.clone(), end.clone());
        self.ends.remove(&start);
        if start != key {
            self.ends.insert(start, Bytes::copy_from_slice(key));
        }
        let after = successor(key);
        if after < end && self.ends.len() < self.capacity {
            self.ends.insert(after, end);
        }
    }

    fn last_starting_by(&self, key: &[u8]) -> Option<(&Bytes, &Bytes)> {
        self.ends.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()
    }
}
