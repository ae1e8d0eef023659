//! The interface of a storage engine: tables of sorted rows, updated by bulk merges. An engine never decides what is
//! written or when. The journal keeps changes until the engine has made them durable.

use std::io;

use bytes::Bytes;
use quorate_core::storage::StorageError;
use rustix::io::Errno;

use super::rows::SortedRows;
use super::table::{Table, Tail};

/// The terms of a row count. Summing them may take as long as reading the rows.
pub(super) type Count = Box<dyn Iterator<Item = Result<u64, StorageError>> + Send>;

/// An iterator over keys and rows, in key order.
pub(super) type Stored<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), StorageError>> + 'a>;

pub(super) type Keys = Result<Vec<Bytes>, StorageError>;

/// An open database, shared between threads. It corrects single flipped bits in its files, and reports worse corruption
/// to its volume. Reads never wait for the fsyncs of a merge or a compaction.
pub(super) trait Engine: Send + Sync {
    /// Reads the row under a key. The row is a copy, so it keeps no larger buffer alive.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError>;

    /// Reads rows from `from` (inclusive) to `to` (exclusive and greater than `from`; `None` is unbounded).
    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>) -> Result<Stored<'_>, StorageError>;

    /// Reads the last keys of a range that is not empty, in descending order. Removed keys may be among them.
    fn last_keys(&self, tail: &Tail) -> Keys;

    /// Like [`Self::get`], but returns `None` instead of waiting for the disk or reporting an error.
    fn get_cached(&self, _: Table, _key: &[u8]) -> Option<Option<Bytes>> {
        None
    }

    /// Returns false if the engine knows, without a disk read, that it has no row in a range.
    fn may_overlap(&self, _: Table, _from: &[u8], _to: Option<&[u8]>) -> bool {
        true
    }

    /// Merges changes and blocks until they are durable. A crash during the merge may leave any subset of them;
    /// recovery merges them again.
    ///
    /// After an error, either the engine's content is unknown or it accepts no more changes.
    fn merge(&self, changes: &SortedRows) -> Result<(), StorageError>;

    /// Prepares a count of a table's rows as of this call, even if the count runs later.
    fn count(&self, table: Table) -> Result<Count, StorageError>;

    /// Returns the size of all files in bytes.
    fn disk_bytes(&self) -> u64;

    /// Returns the extra disk space that a compaction may temporarily need.
    fn spare_bytes(&self) -> u64;

    /// Returns the space inside the files that new rows reuse before the files grow, as last measured.
    fn reusable_bytes(&self) -> u64 {
        0
    }

    /// Frees the space of removed rows, or measures how much of it is reusable. May read all rows. Returns `Full` if it
    /// skipped work for lack of free space.
    fn reclaim(&self) -> Result<(), StorageError>;

    /// Returns whether compaction is so far behind that optional merges should be postponed.
    fn is_behind(&self) -> bool {
        false
    }
}

/// Returns whether an I/O error means that stored data is lost: a bad sector, or a checksum error in the file system.
pub(super) fn is_media_error(error: &io::Error) -> bool {
    // Most file systems report a medium error as EIO; others pass on the code of the block layer.
    let codes = [
        Errno::IO,
        Errno::NODATA,
        Errno::ILSEQ,
        Errno::BADMSG,
        #[cfg(target_os = "linux")]
        Errno::UCLEAN,
    ];
    error.raw_os_error().is_some_and(|code| codes.iter().any(|known| known.raw_os_error() == code))
}

/// Converts an I/O error on one of the store's files. A missing or truncated file counts as corrupt.
pub(super) fn from_io(error: &io::Error) -> StorageError {
    use io::ErrorKind::{InvalidData, InvalidInput, NotFound, QuotaExceeded, StorageFull, UnexpectedEof};
    match error.kind() {
        StorageFull | QuotaExceeded => StorageError::Full,
        InvalidData | InvalidInput | NotFound | UnexpectedEof => StorageError::Corrupt(error.to_string()),
        _ if is_media_error(error) => StorageError::Corrupt(format!("the disk cannot read it: {error}")),
        _ => StorageError::Io(error.to_string()),
    }
}

/// Converts the error of a write or an fsync, which does not imply that stored data is corrupt.
pub(super) fn from_writing(error: &io::Error) -> StorageError {
    match from_io(error) {
        StorageError::Corrupt(_) => StorageError::Io(error.to_string()),
        other => other,
    }
}
