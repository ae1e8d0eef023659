//! The destination of a salvage. It receives the readable rows, oldest first, and records the lost key ranges.

use bytes::Bytes;
use quorate_core::salvage::LOG_ROWS;
use quorate_core::storage::StorageError;

use super::bits::wide;
use super::change::Change;
use super::engine::Engine;
use super::rows::Rows;
use super::table::Table;
use super::volume::Volume;

/// The size of the rows merged at a time.
const MERGE_BYTES: usize = 16 * 1_024 * 1_024;

/// A key range of a table in which rows may be lost.
#[derive(Clone, Debug)]
pub(super) struct Gap {
    pub(super) table: Table,
    /// The inclusive lower bound of the lost keys.
    pub(super) from: Vec<u8>,
    /// The inclusive upper bound of the lost keys; `None` is unbounded.
    pub(super) to: Option<Vec<u8>>,
}

impl Gap {
    pub(super) const fn whole(table: Table) -> Self {
        Self { table, from: Vec::new(), to: None }
    }

    /// Returns whether a key with this prefix may be lost.
    pub(super) fn touches(&self, prefix: &[u8]) -> bool {
        (&self.from[..] < prefix || self.from.starts_with(prefix)) && self.to.as_deref().is_none_or(|to| to >= prefix)
    }
}

/// A new engine that is being filled.
pub(super) struct Target<'a> {
    engine: &'a dyn Engine,
    pub(super) volume: &'a Volume,
    rows: Rows,
    bytes: usize,
    pub(super) gaps: Vec<Gap>,
}

impl<'a> Target<'a> {
    pub(super) fn new(engine: &'a dyn Engine, volume: &'a Volume) -> Self {
        Self { engine, volume, rows: Rows::default(), bytes: 0, gaps: Vec::new() }
    }

    /// Sets or removes a row.
    pub(super) fn set(&mut self, table: Table, key: &[u8], row: Option<&[u8]>) -> Result<(), StorageError> {
        let change = Change::new(key, row);
        self.bytes += change.bytes();
        self.rows.set(table, change);
        if self.bytes < MERGE_BYTES { Ok(()) } else { self.flush() }
    }

    /// Sets a row whose value is corrupt. It is stored empty if the core treats that as corruption, and is otherwise
    /// recorded as lost.
    pub(super) fn set_corrupt(&mut self, table: Table, key: &[u8]) -> Result<(), StorageError> {
        if matches!(table, Table::Objects | Table::Hints | Table::Strong)
            || table == Table::Meta && key.starts_with(LOG_ROWS)
        {
            return self.set(table, key, Some(&[]));
        }
        self.gaps.push(Gap { table, from: key.into(), to: Some(key.into()) });
        self.set(table, key, None)
    }

    /// Blocks until all rows are durable.
    pub(super) fn flush(&mut self) -> Result<(), StorageError> {
        if 2 * wide(std::mem::take(&mut self.bytes)) > self.volume.usable_bytes() {
            return Err(StorageError::Full);
        }
        self.engine.merge(&std::mem::take(&mut self.rows).sorted())
    }

    /// Calls `visit` for the rows stored so far, starting at `from`, until it returns false. `visit` may modify them.
    pub(super) fn visit(
        &mut self,
        table: Table,
        from: &[u8],
        mut visit: impl FnMut(&mut Self, &Bytes, Bytes) -> Result<bool, StorageError>,
    ) -> Result<(), StorageError> {
        self.flush()?;
        for row in self.engine.range(table, from, None)? {
            let (key, row) = row?;
            if !visit(self, &key, row)? {
                break;
            }
        }
        Ok(())
    }
}
