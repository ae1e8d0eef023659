//! The rows of the key index, and the marks that record how far each slice is indexed.

use alloc::vec::Vec;

use crate::hash::Slice;
use crate::id::Key;
use crate::salvage::KEY_INDEX_ROWS;
use crate::storage::{Space, Storage, StorageError};

/// Takes the place of the slice number in the keys of the marks, so that they follow all rows of the index.
const MARKS: u8 = u8::MAX;
/// The mark of a complete index. Any other is the storage key of the next object to index, which is longer.
pub(super) const COMPLETE: &[u8] = &[1];

/// The state of a slice's index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum KeyIndex {
    /// The slice has no objects, and gets its mark with the first one.
    Empty,
    /// The slice has objects, and writes do not maintain the index.
    Missing,
    /// Writes maintain the index, and the objects before this storage key are indexed.
    Building(Vec<u8>),
    Complete,
}

impl KeyIndex {
    /// Reads a slice's mark. A corrupt one counts as missing.
    pub(super) fn read<S: Storage>(storage: &S, slice: Slice, holds_objects: bool) -> Result<Self, StorageError> {
        let mark = match storage.get(Space::Meta, &mark_key(slice)) {
            Err(StorageError::Corrupt(_)) => None,
            mark => mark?,
        };
        Ok(match mark {
            Some(mark) if mark == COMPLETE => Self::Complete,
            Some(mark) if !mark.is_empty() => Self::Building(mark.into()),
            _ if holds_objects => Self::Missing,
            _ => Self::Empty,
        })
    }

    /// Returns true if every object has its row.
    pub(super) const fn is_whole(&self) -> bool {
        matches!(self, Self::Empty | Self::Complete)
    }
}

pub(super) fn row_key(slice: Slice, key: &[u8]) -> Vec<u8> {
    [KEY_INDEX_ROWS, &[slice.number()], key].concat()
}

pub(super) fn key_in(row: &[u8]) -> Option<Key> {
    Key::new(core::str::from_utf8(row.get(KEY_INDEX_ROWS.len() + 1..)?).ok()?).ok()
}

pub(super) fn mark_key(slice: Slice) -> Vec<u8> {
    [KEY_INDEX_ROWS, &[MARKS, slice.number()]].concat()
}

/// Returns a key that has an object or an index row in a slice, but not both.
#[cfg(any(test, feature = "sim"))]
pub(crate) fn misindexed_key(store: &crate::storage::MemoryStore, slice: Slice) -> Option<Key> {
    use alloc::collections::BTreeSet;

    use super::rows;
    use crate::storage::PageLimit;
    let ((first, end), all) = (rows::bounds(slice), PageLimit { rows: u32::MAX, bytes: u32::MAX });
    let objects = store.scan(Space::Objects, &first, end.as_ref().map(|end| &end[..]), all).ok()?.rows;
    let index = store.scan(Space::Meta, &row_key(slice, &[]), Some(&row_key(slice, &[u8::MAX])), all).ok()?.rows;
    let objects: BTreeSet<Key> = objects.iter().filter_map(|(place, _)| Some(rows::placed_at(place)?.1)).collect();
    let index: BTreeSet<Key> = index.iter().filter_map(|(row, _)| key_in(row)).collect();
    objects.symmetric_difference(&index).next().cloned()
}
