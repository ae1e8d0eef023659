//! A write buffer for the rows of the strong keys. Its changes are written as one batch, and are visible to its own
//! reads before that.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::Cell;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::codec::{decode, decode_with, is_corrupt_row};
use crate::codec;
use crate::storage::{Batch, Space, Storage, StorageError};
use crate::transaction::Stored;

/// A row key and its new content. `None` removes the row.
pub(in crate::strong) type Change = (Bytes, Option<Bytes>);

/// The state of a key before a change.
pub(super) enum Before {
    Known(Option<Stored>),
    /// The key exists, but its row is corrupt.
    Corrupt,
}

/// Buffered changes that have not been written yet.
pub(super) struct WriteBuffer<'a, S> {
    pub(super) storage: &'a mut S,
    changes: BTreeMap<Bytes, Option<Bytes>>,
    /// New rows of the history. They are never read from this buffer, so they need no index.
    history: Vec<Change>,
    /// Shared memory for keys and rows, because allocating each separately takes longer than writing it.
    arena: BytesMut,
    /// A scratch buffer that holds the last encoded row.
    encoded: Vec<u8>,
    /// The changes already written, for snapshots in progress. `None` if there are no snapshots.
    written: Option<Vec<Change>>,
    bytes: Cell<usize>,
}

impl<'a, S: Storage> WriteBuffer<'a, S> {
    /// Creates a buffer with an initial capacity of `buffer_bytes`. With `tracks_changes`, it records its changes for a
    /// snapshot in progress.
    pub(super) fn new(storage: &'a mut S, buffer_bytes: usize, tracks_changes: bool) -> Self {
        Self {
            storage,
            changes: BTreeMap::new(),
            history: Vec::new(),
            arena: BytesMut::with_capacity(buffer_bytes),
            encoded: Vec::new(),
            written: tracks_changes.then(Vec::new),
            bytes: Cell::new(0),
        }
    }

    /// Returns the bytes read, written and charged so far.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes.get()
    }

    pub(super) fn charge(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() + bytes);
    }

    fn get_raw(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let row = match self.changes.get(key) {
            Some(changed) => changed.clone(),
            None => self.storage.get(Space::Strong, key)?,
        };
        self.charge(row.as_ref().map_or(0, Bytes::len));
        Ok(row)
    }

    /// Reads a row.
    pub(super) fn get<T: DeserializeOwned>(&self, key: &[u8]) -> Result<Option<T>, StorageError> {
        self.get_raw(key)?.map(|row| decode(&row)).transpose()
    }

    /// Reads a row and its suffix.
    pub(super) fn get_with<T: DeserializeOwned, U: DeserializeOwned>(
        &self,
        key: &[u8],
    ) -> Result<Option<(T, Option<U>)>, StorageError> {
        self.get_raw(key)?.map(|row| decode_with(&row)).transpose()
    }

    /// Writes a row. Returns the size of key and row in bytes.
    pub(super) fn put(&mut self, key: &[u8], row: &impl Serialize) -> usize {
        self.put_with(key, row, None::<&()>)
    }

    /// Writes a row, followed by an optional suffix.
    pub(super) fn put_with(&mut self, key: &[u8], row: &impl Serialize, suffix: Option<&impl Serialize>) -> usize {
        let (key, row, bytes) = self.encode(key, row, suffix);
        self.changes.insert(key, Some(row));
        bytes
    }

    /// Like [`Self::put_with`], for the first write of a row of the history. [`Self::get`] does not see it.
    pub(super) fn put_history(&mut self, key: &[u8], row: &impl Serialize, suffix: Option<&u64>) -> usize {
        let (key, row, bytes) = self.encode(key, row, suffix);
        self.history.push((key, Some(row)));
        bytes
    }

    /// Returns the key, the row and their size, which it charges.
    fn encode(&mut self, key: &[u8], row: &impl Serialize, suffix: Option<&impl Serialize>) -> (Bytes, Bytes, usize) {
        self.encoded.clear();
        codec::append(row, &mut self.encoded);
        suffix.into_iter().for_each(|suffix| codec::append(suffix, &mut self.encoded));
        let (key, row) = (keep(&mut self.arena, key), keep(&mut self.arena, &self.encoded));
        let bytes = key.len() + row.len();
        self.charge(bytes);
        (key, row, bytes)
    }

    /// Writes a row whose content was lost to corruption. It reads as corrupt.
    pub(super) fn put_lost(&mut self, key: &[u8]) {
        let key = keep(&mut self.arena, key);
        self.changes.insert(key, Some(Bytes::new()));
    }

    /// Reads the row of a key that is about to be deleted. Tolerates corruption, since a delete does not need the
    /// content.
    pub(super) fn get_to_delete(&self, key: &[u8]) -> Result<Before, StorageError> {
        match self.get(key) {
            Err(StorageError::Corrupt(_)) if is_corrupt_row(self.storage, key) => Ok(Before::Corrupt),
            read => read.map(Before::Known),
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let key = keep(&mut self.arena, key);
        self.changes.insert(key, None);
    }

    /// Returns whether no changes are buffered. Only then are scans accurate.
    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.history.is_empty()
    }

    /// Writes the changes atomically.
    pub(super) fn write(&mut self) -> Result<(), StorageError> {
        let changes = Vec::with_capacity(self.history.len() + self.changes.len());
        let mut batch = Batch { changes, ..Batch::default() };
        // A row that is in both was changed after its first write.
        for (key, row) in self.history.drain(..).chain(core::mem::take(&mut self.changes)) {
            if let Some(written) = &mut self.written {
                written.push((key.clone(), row.clone()));
            }
            write_row(&mut batch, key, row);
        }
        self.storage.apply(batch).map(drop)
    }

    /// Returns all written changes, if they were recorded for a snapshot.
    pub(super) fn end(self) -> Vec<Change> {
        self.written.unwrap_or_default()
    }
}

/// Adds a change to a batch. `None` removes the row.
pub(in crate::strong) fn write_row(batch: &mut Batch, key: impl Into<Bytes>, row: Option<Bytes>) {
    match row {
        Some(row) => batch.put(Space::Strong, key, row),
        None => batch.remove(Space::Strong, key),
    }
}

/// Copies bytes into the arena, and returns them.
fn keep(arena: &mut BytesMut, bytes: &[u8]) -> Bytes {
    arena.extend_from_slice(bytes);
    arena.split().freeze()
}
