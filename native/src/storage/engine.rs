//! The interface of a storage engine: tables of sorted rows, and a merge of many changes at a time. An engine never
//! decides what is written, or when it gets it. Until its disk has the changes, the journal keeps them.

use std::io;

use bytes::Bytes;
use quorate_core::storage::StorageError;
use rustix::io::Errno;

use super::rows::Rows;
use super::table::Table;

/// Counts rows. That may take as long as reading them.
pub(super) type Count = Box<dyn FnOnce() -> Result<u64, StorageError> + Send>;

/// Rows in order, with their keys.
pub(super) type Stored<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), StorageError>> + 'a>;

/// An open database, used by many threads at once. It corrects a flipped bit in its files itself, and reports worse
/// corruption to its volume.
pub(super) trait Engine: Send + Sync {
    /// Reads the row under a key. The row is a copy, so it keeps no larger buffer alive.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError>;

    /// Reads rows from `from` (included) to `to` (excluded, and greater; `None` is the end).
    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>) -> Result<Stored<'_>, StorageError>;

    /// Merges changes, and returns once the disk has them. A crash in between may leave any part of them; they are
    /// merged again after it.
    ///
    /// After an error, the content of the engine is unknown, or it can take no more changes.
    fn merge(&self, changes: &Rows) -> Result<(), StorageError>;

    /// Prepares a count of a table's rows. It counts those of the moment of this call, not of the counting.
    fn count(&self, table: Table) -> Result<Count, StorageError>;

    /// The size of all files in bytes.
    fn disk_bytes(&self) -> u64;

    /// The bytes that the engine may need for a while besides its files, for a compaction.
    fn spare_bytes(&self) -> u64;

    /// The bytes inside its files that new rows use before the files grow, as of the last look.
    fn reusable_bytes(&self) -> u64 {
        0
    }

    /// Frees the space of removed rows, or finds out how much of it new rows can use. It may read all rows.
    /// Returns `Full` if it has left out work for lack of free space.
    fn reclaim(&self) -> Result<(), StorageError>;

    /// True if the engine is so far behind with compactions that it should get no merge that can wait.
    fn is_behind(&self) -> bool {
        false
    }
}

/// True if a disk cannot return data that it was given: a bad sector, or a wrong checksum in the file system.
pub(super) fn is_damage(error: &io::Error) -> bool {
    // Most file systems report a medium error as EIO; others pass on the code of the block layer.
    let codes = [Errno::IO, Errno::NODATA, Errno::ILSEQ, Errno::BADMSG, Errno::UCLEAN];
    error.raw_os_error().is_some_and(|code| codes.iter().any(|known| known.raw_os_error() == code))
}

/// Converts an error of a file that the store has written. A file that is missing or too short is corrupt.
pub(super) fn from_io(error: &io::Error) -> StorageError {
    use io::ErrorKind::{InvalidData, InvalidInput, NotFound, QuotaExceeded, StorageFull, UnexpectedEof};
    match error.kind() {
        StorageFull | QuotaExceeded => StorageError::Full,
        InvalidData | InvalidInput | NotFound | UnexpectedEof => StorageError::Corrupt(error.to_string()),
        _ if is_damage(error) => StorageError::Corrupt(format!("the disk cannot read it: {error}")),
        _ => StorageError::Io(error.to_string()),
    }
}

/// Converts an error of a write or an fsync, which says nothing about the data that is stored.
pub(super) fn from_writing(error: &io::Error) -> StorageError {
    match from_io(error) {
        StorageError::Corrupt(_) => StorageError::Io(error.to_string()),
        other => other,
    }
}
