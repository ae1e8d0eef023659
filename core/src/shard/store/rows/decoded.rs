//! The decoded form of the large sets and maps that were read or written last. Each change reads its row twice on every
//! owner, and decoding it costs more than all else. An entry is used only for a row with the same bytes, so it is never
//! stale, and hides no corruption.

use alloc::collections::BTreeMap;

use bytes::Bytes;

use crate::causality::SiblingSet;
use crate::id::Key;
use crate::limits;

#[derive(Clone, Debug, Default)]
pub(in crate::shard) struct Decoded {
    sets: BTreeMap<Key, (Bytes, SiblingSet)>,
    bytes: u64,
}

impl Decoded {
    /// Returns the set that a key's row encodes, if it is known.
    pub(super) fn get(&self, key: &Key, row: &[u8]) -> Option<SiblingSet> {
        self.sets.get(key).filter(|(known, _)| known == row).map(|(_, set)| set.clone())
    }

    /// Records that a key's row encodes a set.
    pub(in crate::shard) fn insert(&mut self, key: &Key, row: &[u8], set: &SiblingSet) {
        let bytes = memory_of(row, set);
        let is_large_crdt = set.len() >= limits::DECODED_VERSIONS_MIN && set.has_parts();
        if !is_large_crdt || bytes > limits::DECODED_BYTES_MAX {
            return;
        }
        self.remove(key);
        while self.bytes + bytes > limits::DECODED_BYTES_MAX {
            // Its neighbour is as good as a random choice, and needs no record of use.
            let mut others = self.sets.range(key.clone()..).chain(&self.sets);
            let (neighbour, _) = others.next().expect("the bytes belong to entries");
            self.remove(&neighbour.clone());
        }
        self.bytes += bytes;
        // A copy, because the row may be part of a larger buffer.
        self.sets.insert(key.clone(), (Bytes::copy_from_slice(row), set.clone()));
    }

    fn remove(&mut self, key: &Key) {
        if let Some((row, set)) = self.sets.remove(key) {
            self.bytes -= memory_of(&row, &set);
        }
    }
}

/// Returns the memory of an entry. The set has a second copy of the row's values.
fn memory_of(row: &[u8], set: &SiblingSet) -> u64 {
    2 * row.len() as u64 + set.record_bytes()
}
