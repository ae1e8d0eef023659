//! Changes of the strong keys that are about to be written together. Reads see them already.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::Cell;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::storage::{Batch, PageLimit, Space, Storage, StorageError};
use crate::transaction::Stored;
use crate::wire;

/// A row and its new content; `None` removes it.
pub(super) type Change = (Bytes, Option<Bytes>);

/// A key before a change.
pub(super) enum Before {
    Known(Option<Stored>),
    /// It exists, and its row is corrupt.
    Corrupt,
}

/// Changes that are not written yet.
pub(super) struct Draft<'a, S> {
    pub(super) storage: &'a mut S,
    changes: BTreeMap<Bytes, Option<Bytes>>,
    /// Room for keys and rows. They lie side by side, since asking for memory for each of them takes longer than writing it.
    room: BytesMut,
    /// The last row as it was encoded.
    encoded: Vec<u8>,
    /// Those that were written, for snapshots that are under way; `None` if there are none.
    written: Option<Vec<Change>>,
    bytes: Cell<usize>,
}

impl<'a, S: Storage> Draft<'a, S> {
    /// Has room for so many bytes, and for more if need be. A snapshot that is under way needs the changes afterwards.
    pub(super) fn new(storage: &'a mut S, room_bytes: usize, is_followed: bool) -> Self {
        let (changes, encoded, room) = (BTreeMap::new(), Vec::new(), BytesMut::with_capacity(room_bytes));
        Self { storage, changes, room, encoded, written: is_followed.then(Vec::new), bytes: Cell::new(0) }
    }

    /// The bytes that were read, written and charged so far.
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

    /// Writes a row. Returns the bytes of key and row.
    pub(super) fn put(&mut self, key: &[u8], row: &impl Serialize) -> usize {
        self.put_with(key, row, None::<&()>)
    }

    /// Writes a row, and behind it a suffix if there is one.
    pub(super) fn put_with(&mut self, key: &[u8], row: &impl Serialize, suffix: Option<&impl Serialize>) -> usize {
        self.encoded.clear();
        wire::append(row, &mut self.encoded);
        suffix.into_iter().for_each(|suffix| wire::append(suffix, &mut self.encoded));
        let (key, row) = (keep(&mut self.room, key), keep(&mut self.room, &self.encoded));
        let bytes = key.len() + row.len();
        self.charge(bytes);
        self.changes.insert(key, Some(row));
        bytes
    }

    /// Writes a row whose content was lost to corruption. It reads as corrupt.
    pub(super) fn put_lost(&mut self, key: &[u8]) {
        let key = keep(&mut self.room, key);
        self.changes.insert(key, Some(Bytes::new()));
    }

    /// Reads the row of a key that is about to be deleted, which is possible without its content.
    pub(super) fn get_to_delete(&self, key: &[u8]) -> Result<Before, StorageError> {
        match self.get(key) {
            Err(StorageError::Corrupt(_)) if is_corrupt_row(self.storage, key) => Ok(Before::Corrupt),
            read => read.map(Before::Known),
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let key = keep(&mut self.room, key);
        self.changes.insert(key, None);
    }

    /// True if nothing waits to be written. Only then can rows be scanned.
    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Writes the changes, all of them or none.
    pub(super) fn write(&mut self) -> Result<(), StorageError> {
        let mut batch = Batch { changes: Vec::with_capacity(self.changes.len()), ..Batch::default() };
        for (key, row) in core::mem::take(&mut self.changes) {
            if let Some(written) = &mut self.written {
                written.push((key.clone(), row.clone()));
            }
            match row {
                Some(row) => batch.put(Space::Strong, key, row),
                None => batch.remove(Space::Strong, key),
            }
        }
        self.storage.apply(batch).map(drop)
    }

    /// All changes that were written, if a snapshot needs them.
    pub(super) fn end(self) -> Vec<Change> {
        self.written.unwrap_or_default()
    }
}

/// Copies bytes to the end of the room.
fn keep(room: &mut BytesMut, bytes: &[u8]) -> Bytes {
    room.extend_from_slice(bytes);
    room.split().freeze()
}

/// Reads a row of the strong keys. A suffix is ignored.
pub(super) fn decode<T: DeserializeOwned>(row: &[u8]) -> Result<T, StorageError> {
    postcard::from_bytes(row).map_err(undecodable)
}

/// Reads a row and its suffix, which rows of older levels lack.
pub(super) fn decode_with<T: DeserializeOwned, U: DeserializeOwned>(
    row: &[u8],
) -> Result<(T, Option<U>), StorageError> {
    let (row, suffix) = postcard::take_from_bytes(row).map_err(undecodable)?;
    Ok((row, (!suffix.is_empty()).then(|| decode(suffix)).transpose()?))
}

fn undecodable(error: postcard::Error) -> StorageError {
    StorageError::Corrupt(alloc::format!("a row of the strong keys: {error}"))
}

/// True if a row exists and is corrupt. After a failed `get` alone that is unknown: its whole block may be unreadable.
pub(super) fn is_corrupt_row<S: Storage>(storage: &S, key: &[u8]) -> bool {
    let page = storage.scan(Space::Strong, key, Some(&[key, &[0]].concat()), PageLimit { rows: 1, bytes: 0 });
    page.is_ok_and(|page| page.rows.first().is_some_and(|(_, row)| row.is_empty()))
}

pub(super) fn corrupt_row() -> StorageError {
    StorageError::Corrupt("a row of the strong keys".into())
}
