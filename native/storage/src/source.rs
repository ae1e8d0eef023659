//! The kinds of disk reads beneath the in-memory rows. A source makes them, or supplies earlier results.

use bytes::Bytes;
use quorate_core::storage::StorageError;

use super::engine::{Keys, Stored};
use super::table::{Table, Tail};
use super::values::Pointer;

pub(super) type Row = Result<Option<Bytes>, StorageError>;
pub(super) type Range<'a> = Result<Stored<'a>, StorageError>;

/// A table of the engine, between the ends of two merges. What is read from it stays valid for that long, because all
/// later writes are still in memory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct TableVersion {
    pub(super) table: Table,
    pub(super) merges: u64,
}

/// Each method gets `read`, which reads from the disk.
pub(super) trait Source {
    fn row(&self, _: TableVersion, _key: &[u8], read: impl FnOnce() -> Row) -> Row {
        read()
    }

    fn range<'a>(
        &'a self,
        _: TableVersion,
        _from: &[u8],
        _to: Option<&[u8]>,
        read: impl FnOnce() -> Range<'a>,
    ) -> Range<'a> {
        read()
    }

    fn tail(&self, _merges: u64, _: &Tail, read: impl FnOnce() -> Keys) -> Keys {
        read()
    }

    /// A row of the value log, which never changes.
    fn value(&self, _: Pointer, read: impl FnOnce() -> Row) -> Row {
        read()
    }
}

pub(super) struct Direct;

impl Source for Direct {}

/// Returns the rows of the value log as empty, without reading them.
pub(super) struct WithoutValues;

impl Source for WithoutValues {
    fn value(&self, _: Pointer, _: impl FnOnce() -> Row) -> Row {
        Ok(Some(Bytes::new()))
    }
}
