//! The storage trait and the in-memory store. A write is visible immediately, but is not durable until the runtime
//! reports it.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::ops::Bound;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::hash::StableHasher;

/// The sequence number of a batch in its store. If a batch is durable, so are all earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Seq(pub u64);

/// The tables of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Space {
    /// The state machines' own state: identity, members, layout, dot leases, sync progress.
    Meta,
    /// Objects: `position ‖ key` to a sibling set, so that ranges of the ring scan in order.
    Objects,
    /// Hints: writes that this store holds for unreachable owners.
    Hints,
    /// The leaves of the Merkle trees over the objects.
    Tree,
    /// The strong keys, with their history.
    Strong,
}

impl Space {
    /// All spaces.
    pub const ALL: [Self; 5] = [Self::Meta, Self::Objects, Self::Hints, Self::Tree, Self::Strong];

    /// Returns the number of the space in a state hash.
    const fn number(self) -> u8 {
        self as u8
    }
}

/// One change of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The space of the row.
    pub space: Space,
    /// The key of the row.
    pub key: Bytes,
    /// The new row; `None` removes it.
    pub row: Option<Bytes>,
}

/// The class of disk space that a batch needs. As the disk fills up, the store rejects the greater classes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpaceClass {
    /// Almost none: the batch removes rows, or saves a state machine's own state.
    #[default]
    None,
    /// Space for tombstones. Rejecting them would make deletes impossible.
    Tombstones,
    /// Space for values and hints.
    Values,
}

/// The free space of a disk, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FreeSpace {
    /// Enough only for votes and the like.
    Exhausted,
    /// Too little for [`SpaceClass::Tombstones`], but enough for the next entries of the Raft log.
    Low,
    /// Too little for [`SpaceClass::Values`].
    Reserve,
    /// Enough for everything.
    Ample,
}

/// An atomic set of changes: they become visible together and durable together, or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The changes, in order; a later change to the same key wins.
    pub changes: Vec<Change>,
    /// Set if the store relies on the batch after a crash. The batch, and everything applied before it, must then
    /// survive a power loss, regardless of the configured durability.
    ///
    /// This holds for all of [`Space::Meta`]: dot leases, identity, votes, layouts and sync marks. So a store that has
    /// lost objects never reuses a dot, and does not assume that its own actor's history is complete. A power loss
    /// drops only a suffix of the batches, so no mark survives without the objects that it refers to.
    ///
    /// Losing other batches loses the most recently acknowledged objects and hints, as if this store had missed them.
    /// Anti-entropy restores them from another owner. One case is worse: a lost batch was a delete, and all owners
    /// raised the GC watermark above it within that window. This store then serves the value again until another owner
    /// notices and sends it the watermark.
    #[doc(alias = "must_sync")]
    pub is_promise: bool,
    /// The class of disk space that the batch needs.
    pub space: SpaceClass,
    /// The change in the number of object rows; negative if there are fewer.
    pub more_objects: i64,
}

impl Batch {
    /// Sets a row.
    pub fn put(&mut self, space: Space, key: impl Into<Bytes>, row: impl Into<Bytes>) {
        self.is_promise |= space == Space::Meta;
        if matches!(space, Space::Objects | Space::Hints) {
            self.space = SpaceClass::Values;
        }
        self.set(space, key, Some(row.into()));
    }

    /// Removes a row, if it exists.
    pub fn remove(&mut self, space: Space, key: impl Into<Bytes>) {
        self.is_promise |= space == Space::Meta;
        self.set(space, key, None);
    }

    /// Sets the row of an object that has only tombstones.
    pub fn put_tombstone(&mut self, key: impl Into<Bytes>, row: impl Into<Bytes>) {
        self.space = self.space.max(SpaceClass::Tombstones);
        self.set(Space::Objects, key, Some(row.into()));
    }

    /// Sets or removes an index row. It can be derived from an object of the same batch, so it does not set
    /// `is_promise`.
    pub(crate) fn index(&mut self, key: impl Into<Bytes>, row: Option<Bytes>) {
        self.set(Space::Meta, key, row);
    }

    fn set(&mut self, space: Space, key: impl Into<Bytes>, row: Option<Bytes>) {
        self.changes.push(Change { space, key: key.into(), row });
    }
}

/// One page of a scan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The rows, in the order of their keys.
    pub rows: Vec<(Bytes, Bytes)>,
    /// Set if the range has more rows after the last one.
    pub more: bool,
}

/// The limits of one scan. The scan stops at the first limit reached, but returns at least one row if there is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageLimit {
    /// Most rows.
    pub rows: u32,
    /// Most bytes of keys and rows.
    pub bytes: u32,
}

/// A storage error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum StorageError {
    /// A row, or a block of rows, does not match its checksum. Nothing was changed.
    #[error("a stored row is corrupt: {0}")]
    Corrupt(String),
    /// The disk is full. Nothing was changed.
    #[error("the disk is full")]
    Full,
    /// The device or file system failed. Nothing of the batch is visible.
    #[error("storage failed: {0}")]
    Io(String),
}

/// The store of one state machine. Calls are synchronous and can fail. The runtime reports durability as an input.
///
/// # Corruption
/// Corrupt data is never reported as absent. A store reports corruption in one of three ways:
///
/// | what is corrupt | [`get`](Self::get) | [`scan`](Self::scan) |
/// | --- | --- | --- |
/// | an object, hint or Merkle leaf, unnoticed by the store | the flipped bytes | the key with the flipped bytes, and the rows after it |
/// | a row whose key is known | [`StorageError::Corrupt`], or an empty row | the key with an empty row, and the rows after it |
/// | a block whose keys are unknown | [`StorageError::Corrupt`] | [`StorageError::Corrupt`], if the page reaches the block |
///
/// The core checksums objects, hints and leaves; the store protects all other rows. A corrupt row can be overwritten
/// and removed. The runtime repairs a corrupt block; until then the core serves the keys outside it.
pub trait Storage {
    /// Reads the row under a key, as of the last applied batch.
    ///
    /// # Errors
    /// Returns [`StorageError`] if the row cannot be read. An error never means that the row is absent.
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError>;

    /// Reads rows in order, from `from` (inclusive) to `to` (exclusive; `None` is unbounded).
    ///
    /// # Errors
    /// Returns [`StorageError`] if the range cannot be read. A corrupt row whose key is known is not an error.
    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: PageLimit) -> Result<Page, StorageError>;

    /// Returns the last `count` keys from `from` (inclusive) to `to` (exclusive), in descending order. Keys of removed
    /// rows may be among them, which bounds the work.
    ///
    /// # Errors
    /// As [`Self::scan`].
    fn last_keys(&self, space: Space, from: &[u8], to: &[u8], count: usize) -> Result<Vec<Bytes>, StorageError>;

    /// Makes a batch visible atomically and returns its sequence number. It is not durable yet.
    ///
    /// # Errors
    /// Returns [`StorageError`] if the batch fails. None of it is visible then.
    fn apply(&mut self, batch: Batch) -> Result<Seq, StorageError>;

    /// Returns `true` if the disk has space for values. A batch without values is always accepted.
    fn has_space(&self) -> bool {
        true
    }

    /// Returns the free space, for writers whose batches cannot be rejected: a committed entry must be applied.
    fn free_space(&self) -> FreeSpace {
        if self.has_space() { FreeSpace::Ample } else { FreeSpace::Reserve }
    }
}

/// The key of a row. Short keys are stored inline, so that a search does not follow a pointer at every step.
#[derive(Clone, Debug)]
enum RowKey {
    Short { length: u8, bytes: [u8; SHORT_KEY_BYTES] },
    Long(Bytes),
}

/// The greatest length that does not make the map's entries larger.
const SHORT_KEY_BYTES: usize = 30;

impl RowKey {
    /// Creates an inline key, or returns `None` if the key is too long.
    fn short(key: &[u8]) -> Option<Self> {
        let mut bytes = [0; SHORT_KEY_BYTES];
        bytes.get_mut(..key.len())?.copy_from_slice(key);
        Some(Self::Short { length: u8::try_from(key.len()).ok()?, bytes })
    }

    /// Returns the first bytes of a short key as a zero-padded integer. They decide most comparisons.
    fn head(&self) -> Option<u64> {
        let Self::Short { bytes, .. } = self else { return None };
        bytes.first_chunk().map(|head| u64::from_be_bytes(*head))
    }
}

impl From<Bytes> for RowKey {
    fn from(key: Bytes) -> Self {
        Self::short(&key).unwrap_or(Self::Long(key))
    }
}

impl Borrow<[u8]> for RowKey {
    fn borrow(&self) -> &[u8] {
        match self {
            Self::Short { length, bytes } => &bytes[..usize::from(*length)],
            Self::Long(bytes) => bytes,
        }
    }
}

impl PartialEq for RowKey {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for RowKey {}

impl PartialOrd for RowKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RowKey {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self.head(), other.head()) {
            (Some(head), Some(other)) if head != other => head.cmp(&other),
            _ => Borrow::<[u8]>::borrow(self).cmp(other.borrow()),
        }
    }
}

/// An in-memory store that loses in a crash exactly what a real one may lose: rows are durable only up to the last
/// [`MemoryStore::sync`].
#[derive(Clone, Debug, Default)]
pub struct MemoryStore {
    /// The rows of each space, indexed by its number. A single map with the space in the key would not allow lookups by
    /// a borrowed key.
    spaces: [BTreeMap<RowKey, Bytes>; Space::ALL.len()],
    /// For each batch since the last sync, the previous rows. A crash restores them.
    undo: VecDeque<(Seq, Vec<Change>)>,
    applied: Seq,
    durable: Seq,
    /// The size of all keys and rows.
    bytes: usize,
}

impl MemoryStore {
    /// Makes everything up to `upto` durable. Returns the last durable batch.
    pub fn sync(&mut self, upto: Seq) -> Seq {
        self.durable = self.durable.max(upto.min(self.applied));
        while self.undo.front().is_some_and(|(seq, _)| *seq <= self.durable) {
            self.undo.pop_front();
        }
        self.durable
    }

    /// Undoes everything that was not made durable, as a crash does.
    pub fn crash(&mut self) {
        self.crash_keeping(0);
    }

    /// Crashes like [`MemoryStore::crash`], but keeps the first `batches` unsynced batches, which reached the disk
    /// without being reported durable.
    pub fn crash_keeping(&mut self, batches: usize) {
        while self.undo.len() > batches {
            let (_, changes) = self.undo.pop_back().expect("the undo log is not empty");
            for change in changes.into_iter().rev() {
                self.set(change);
            }
        }
        self.durable = self.undo.back().map_or(self.durable, |(seq, _)| *seq);
        self.applied = self.durable;
        self.undo.clear();
    }

    /// Returns the number of batches that a crash may undo.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.undo.len()
    }

    /// Returns `true` if the row would survive a crash unchanged.
    #[must_use]
    pub fn is_durable(&self, space: Space, key: &[u8]) -> bool {
        let wrote = |change: &Change| change.space == space && change.key == key;
        !self.undo.iter().any(|(_, changes)| changes.iter().any(wrote))
    }

    /// Returns the number of rows in a space.
    #[must_use]
    pub fn len(&self, space: Space) -> usize {
        self.space(space).len()
    }

    /// Adds every row to a state hash.
    pub fn hash_into(&self, hasher: &mut StableHasher) {
        for space in Space::ALL {
            for (key, row) in self.rows(space) {
                hasher.u8(space.number());
                hasher.bytes(key);
                hasher.bytes(row);
            }
        }
    }

    /// Applies a change and returns the previous row.
    fn set(&mut self, change: Change) -> Option<Bytes> {
        let rows = &mut self.spaces[usize::from(change.space.number())];
        let key_bytes = change.key.len();
        let size = |row: &Option<Bytes>| row.as_ref().map_or(0, |row| key_bytes + row.len());
        self.bytes += size(&change.row);
        let before = match change.row {
            Some(row) => rows.insert(change.key.into(), row),
            None => rows.remove(&change.key[..]),
        };
        self.bytes -= size(&before);
        before
    }

    /// Returns the size of all keys and rows.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the rows of a space, ordered by key.
    pub fn rows(&self, space: Space) -> impl Iterator<Item = (&[u8], &Bytes)> + Clone {
        self.space(space).iter().map(|(key, row)| (key.borrow(), row))
    }

    fn space(&self, space: Space) -> &BTreeMap<RowKey, Bytes> {
        &self.spaces[usize::from(space.number())]
    }

    /// Replaces every row that equals `content`, including those in the undo log.
    #[cfg(feature = "inspection")]
    pub fn replace_everywhere(&mut self, content: &[u8], by: &Bytes) {
        for row in self.spaces.iter_mut().flat_map(BTreeMap::values_mut).filter(|row| **row == content) {
            self.bytes = self.bytes + by.len() - content.len();
            *row = by.clone();
        }
        let undone = self.undo.iter_mut().flat_map(|(_, changes)| changes).filter_map(|change| change.row.as_mut());
        undone.filter(|row| **row == content).for_each(|row| *row = by.clone());
    }

    /// Corrupts a row as a failing device would: without a batch, a sequence number or an undo record.
    pub fn corrupt(&mut self, space: Space, key: &[u8], row: Bytes) {
        if let Some(stored) = self.spaces[usize::from(space.number())].get_mut(key) {
            self.bytes = self.bytes + row.len() - stored.len();
            *stored = row;
        }
    }
}

impl Storage for MemoryStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let rows = self.space(space);
        Ok(RowKey::short(key).map_or_else(|| rows.get(key), |short| rows.get(&short)).cloned())
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: PageLimit) -> Result<Page, StorageError> {
        let mut page = Page::default();
        let mut bytes = 0_u64;
        for (key, row) in self.space(space).range::<[u8], _>((Bound::Included(from), Bound::Unbounded)) {
            let key: &[u8] = key.borrow();
            if to.is_some_and(|to| key >= to) {
                break;
            }
            let size = u64::try_from(key.len() + row.len()).expect("a length fits 64 bits");
            let rows = u32::try_from(page.rows.len()).unwrap_or(u32::MAX);
            if rows > 0 && (rows >= limit.rows || bytes + size > u64::from(limit.bytes)) {
                page.more = true;
                break;
            }
            bytes += size;
            page.rows.push((Bytes::copy_from_slice(key), row.clone()));
        }
        Ok(page)
    }

    fn last_keys(&self, space: Space, from: &[u8], to: &[u8], count: usize) -> Result<Vec<Bytes>, StorageError> {
        let rows = self.space(space).range::<[u8], _>((Bound::Included(from), Bound::Excluded(to.max(from))));
        Ok(rows.rev().take(count).map(|(key, _)| Bytes::copy_from_slice(key.borrow())).collect())
    }

    fn apply(&mut self, batch: Batch) -> Result<Seq, StorageError> {
        self.applied = Seq(self.applied.0 + 1);
        let mut undo = Vec::with_capacity(batch.changes.len());
        for change in batch.changes {
            let (space, key) = (change.space, change.key.clone());
            let row = self.set(change);
            undo.push(Change { space, key, row });
        }
        self.undo.push_back((self.applied, undo));
        Ok(self.applied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(store: &mut MemoryStore, key: &'static str, row: &'static str) -> Seq {
        let mut batch = Batch::default();
        batch.put(Space::Objects, key, row);
        store.apply(batch).expect("memory does not fail")
    }

    fn get(store: &MemoryStore, key: &str) -> Option<Bytes> {
        store.get(Space::Objects, key.as_bytes()).expect("memory does not fail")
    }

    #[test]
    fn a_crash_undoes_exactly_the_batches_that_are_not_durable() {
        let mut store = MemoryStore::default();
        let first = put(&mut store, "a", "1");
        put(&mut store, "b", "1");
        put(&mut store, "a", "2");
        assert_eq!(store.sync(first), first);
        assert_eq!(get(&store, "a").as_deref(), Some(&b"2"[..]));
        store.crash();
        assert_eq!(get(&store, "a").as_deref(), Some(&b"1"[..]));
        assert_eq!(get(&store, "b"), None);
        assert!(put(&mut store, "c", "1") > first);
    }

    #[test]
    fn a_crash_may_keep_the_first_batches_after_the_last_sync() {
        for survivors in 0..4 {
            let mut store = MemoryStore::default();
            let first = put(&mut store, "a", "0");
            store.sync(first);
            for row in ["1", "2", "3"] {
                put(&mut store, "a", row);
            }
            assert_eq!((store.pending(), store.is_durable(Space::Objects, b"a")), (3, false));
            store.crash_keeping(survivors);
            assert_eq!(get(&store, "a"), Some(Bytes::from(alloc::format!("{survivors}"))));
            assert_eq!((store.pending(), store.is_durable(Space::Objects, b"a")), (0, true));
            store.crash();
            assert_eq!(get(&store, "a"), Some(Bytes::from(alloc::format!("{survivors}"))), "what survived is durable");
        }
    }

    #[test]
    fn short_and_long_keys_are_in_one_order() {
        let mut store = MemoryStore::default();
        let (short, longest, long) = ("a".repeat(29), "a".repeat(SHORT_KEY_BYTES), "a".repeat(31));
        for key in [&long, "b", &short, &longest] {
            let mut batch = Batch::default();
            batch.put(Space::Objects, String::from(key), String::from(key));
            store.apply(batch).expect("memory does not fail");
        }
        let names: Vec<_> = store.rows(Space::Objects).map(|(key, _)| key).collect();
        assert_eq!(names, [short.as_bytes(), longest.as_bytes(), long.as_bytes(), b"b"]);
        for key in [&short, &longest, &long] {
            assert_eq!(get(&store, key).as_deref(), Some(key.as_bytes()));
        }
    }

    #[test]
    fn a_scan_is_ordered_bounded_and_stays_in_its_space() {
        let mut store = MemoryStore::default();
        for key in ["b", "a", "c", "d"] {
            put(&mut store, key, "x");
        }
        let scan = |from: &str, to: Option<&str>, rows| {
            let limit = PageLimit { rows, bytes: 1_000 };
            let page = store.scan(Space::Objects, from.as_bytes(), to.map(str::as_bytes), limit).expect("works");
            let keys: Vec<_> = page.rows.iter().map(|(key, _)| key.clone()).collect();
            (keys, page.more)
        };
        assert_eq!(scan("a", None, 10), (alloc::vec!["a".into(), "b".into(), "c".into(), "d".into()], false));
        assert_eq!(scan("b", Some("d"), 10), (alloc::vec!["b".into(), "c".into()], false));
        assert_eq!(scan("a", None, 2), (alloc::vec!["a".into(), "b".into()], true));
        let small = store.scan(Space::Objects, b"a", None, PageLimit { rows: 9, bytes: 0 }).expect("works");
        assert_eq!(small.rows.len(), 1);
        let meta = store.scan(Space::Meta, b"", None, PageLimit { rows: 9, bytes: 9 }).expect("works");
        assert!(meta.rows.is_empty());
    }
}
