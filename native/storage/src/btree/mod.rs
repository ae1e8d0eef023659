//! The `btree` engine: copy-on-write B-trees in a single file (redb). A read searches one tree and never blocks.
//! Writers are serialised, and so are callers that wait for an fsync.
//!
//! A transaction holds a few thousand changes. It fsyncs twice, because it also saves the map of free pages. Without
//! that map, recovery after a crash would read the whole file.
//!
//! redb does not verify page checksums on reads, so the `verified` module does.

mod page;
mod salvage;
mod verified;
mod walk;

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorate_core::storage::StorageError;
use redb::backends::FileBackend;
use redb::{
    Database, ReadOnlyTable, ReadableDatabase as _, ReadableTableMetadata as _, StorageBackend, TableDefinition,
};

use super::CacheSize;
use super::engine::{Count, Engine, Keys, Stored, from_io, from_writing};
use super::locked;
use super::rows::SortedRows;
use super::table::{Table, Tail};
use super::volume::Volume;
use salvage::FILE;
pub(super) use salvage::salvage;
use verified::Verified;

/// The maximum number of rows per transaction. Each may copy a page, and the old pages are freed only after the next
/// transaction. This many fit into the disk reserve.
const TRANSACTION_ROWS_MAX: usize = 4_096;
/// The unit in which the operating system reports a file's allocated size.
const BLOCK_BYTES: u64 = 512;

type Definition = TableDefinition<'static, &'static [u8], &'static [u8]>;
type Snapshot = Arc<ReadOnlyTable<&'static [u8], &'static [u8]>>;

const fn definition(table: Table) -> Definition {
    TableDefinition::new(table.name())
}

/// An open redb database.
pub(super) struct Btree {
    /// The tables as of the last commit, in the order of [`Table::ALL`]. Beginning a read transaction needs a lock that
    /// redb holds while it grows and fsyncs the file. Declared first, so that it is dropped before the database.
    published: Mutex<Vec<Snapshot>>,
    database: Database,
    file: PathBuf,
    /// See [`Engine::reusable_bytes`].
    reusable_bytes: AtomicU64,
    volume: Arc<Volume>,
}

impl Btree {
    /// Opens the database in a directory.
    pub(super) fn open(store: &Path, volume: &Arc<Volume>, cache: CacheSize) -> Result<Self, StorageError> {
        let path = store.join(FILE);
        let file = File::options().read(true).write(true).open(&path).map_err(|error| from_io(&error))?;
        let file = FileBackend::new(file).map_err(from_redb)?;
        if file.len().map_err(|error| from_io(&error))? == 0 {
            return Err(StorageError::Corrupt(format!("{FILE} is empty")));
        }
        Ok(Self { file: path, ..Self::in_file(file, volume, cache)? })
    }

    /// Opens the database in a file, or creates it if the file is empty.
    pub(super) fn in_file(
        file: impl StorageBackend,
        volume: &Arc<Volume>,
        cache: CacheSize,
    ) -> Result<Self, StorageError> {
        let file = Verified::open(file, volume.clone()).map_err(|error| from_io(&error))?;
        let database =
            Database::builder().set_cache_size(cache.engine()).create_with_backend(file).map_err(from_redb)?;
        if lacks_tables(&database).map_err(from_redb)? {
            create_tables(&database).map_err(from_redb)?;
        }
        let (published, file, reusable_bytes) = Default::default();
        let btree = Self { published, database, file, reusable_bytes, volume: volume.clone() };
        btree.publish()?;
        Ok(btree)
    }

    /// Creates an empty database.
    pub(super) fn make(store: &Path) -> io::Result<()> {
        fs::create_dir(store)?;
        let made = Database::create(store.join(FILE)).map_err(redb::Error::from);
        made.and_then(|database| create_tables(&database)).map_err(|error| match error {
            redb::Error::Io(error) => error,
            other => io::Error::other(other),
        })?;
        File::open(store)?.sync_all()
    }

    fn table(&self, table: Table) -> Snapshot {
        locked(&self.published)[table.number()].clone()
    }

    /// Makes the last commit visible. All tables move on, because an old snapshot keeps pages from being reused.
    fn publish(&self) -> Result<(), StorageError> {
        let transaction = self.database.begin_read().map_err(|error| self.read_error(error))?;
        let tables = Table::ALL.into_iter().map(|table| transaction.open_table(definition(table)).map(Arc::new));
        let tables = tables.collect::<Result<_, _>>().map_err(|error| self.read_error(error))?;
        *locked(&self.published) = tables;
        Ok(())
    }

    /// Converts a read error and reports it to the volume. After an I/O error, redb only returns `PreviousIo`.
    fn read_error(&self, error: impl Into<redb::Error>) -> StorageError {
        let error = error.into();
        match error {
            redb::Error::Corrupted(reason) => self.volume.corrupt(reason),
            redb::Error::Io(_) | redb::Error::PreviousIo => {
                let error = from_redb(error);
                self.volume.fail(&error);
                error
            }
            error => from_redb(error),
        }
    }

    fn commit<'a>(
        &self,
        table: Table,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Result<(), StorageError> {
        let mut transaction = self.database.begin_write().map_err(from_redb)?;
        transaction.set_quick_repair(true);
        let mut rows = transaction.open_table(definition(table)).map_err(from_redb)?;
        for (key, row) in changes {
            match row {
                Some(row) => {
                    // Large rows get their own pages, whose size is a power of two.
                    let taken = u64::try_from((key.len() + row.len()).next_power_of_two()).unwrap_or(u64::MAX);
                    let less = |free: u64| Some(free.saturating_sub(taken));
                    let _ = self.reusable_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, less);
                    rows.insert(key, row).map(drop)
                }
                None => rows.remove(key).map(drop),
            }
            .map_err(from_redb)?;
        }
        drop(rows);
        transaction.commit().map_err(from_redb)?;
        self.publish()
    }
}

impl Engine for Btree {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        // The table must outlive the row: it keeps the transaction open, and so the page from being reused.
        let table = self.table(table);
        let row = table.get(key).map_err(|error| self.read_error(error))?;
        Ok(row.map(|row| Bytes::copy_from_slice(row.value())))
    }

    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>) -> Result<Stored<'_>, StorageError> {
        let rows = match to {
            Some(to) => self.table(table).range_owned(from..to),
            None => self.table(table).range_owned(from..),
        };
        Ok(Box::new(rows.map_err(|error| self.read_error(error))?.map(|row| {
            let (key, row) = row.map_err(|error| self.read_error(error))?;
            Ok((Bytes::copy_from_slice(key.value()), Bytes::copy_from_slice(row.value())))
        })))
    }

    fn last_keys(&self, Tail { table, from, to, count }: &Tail) -> Keys {
        let rows = self.table(*table).range_owned(&from[..]..&to[..]).map_err(|error| self.read_error(error))?;
        let keys = rows.rev().take(*count).map(|row| row.map(|(key, _)| Bytes::copy_from_slice(key.value())));
        keys.collect::<Result<_, _>>().map_err(|error| self.read_error(error))
    }

    fn merge(&self, changes: &SortedRows) -> Result<(), StorageError> {
        for table in Table::ALL {
            let mut left = changes.of(table).peekable();
            while left.peek().is_some() {
                self.commit(table, left.by_ref().take(TRANSACTION_ROWS_MAX))?;
            }
        }
        // A bit without a checksum selects the current commit slot. After an empty commit, both slots have these rows.
        self.commit(Table::Meta, std::iter::empty())
    }

    fn count(&self, table: Table) -> Result<Count, StorageError> {
        let count = self.table(table).len().map_err(|error| self.read_error(error))?;
        Ok(Box::new(std::iter::once(Ok(count))))
    }

    /// Returns the allocated size. The file is sparse: its holes take no disk space until new rows fill them.
    fn disk_bytes(&self) -> u64 {
        fs::metadata(&self.file).map_or(0, |file| file.len().min(file.blocks() * BLOCK_BYTES))
    }

    fn spare_bytes(&self) -> u64 {
        0
    }

    fn reusable_bytes(&self) -> u64 {
        self.reusable_bytes.load(Ordering::Relaxed)
    }

    /// Counts the free pages, which new rows will reuse. The file itself rarely shrinks.
    fn reclaim(&self) -> Result<(), StorageError> {
        let mut used = 0;
        for table in Table::ALL {
            let stats = self.table(table).stats().map_err(|error| self.read_error(error))?;
            used += stats.stored_bytes() + stats.metadata_bytes() + stats.fragmented_bytes();
        }
        self.reusable_bytes.store(self.disk_bytes().saturating_sub(used), Ordering::Relaxed);
        Ok(())
    }
}

/// Returns whether an earlier release created the database, with fewer tables.
fn lacks_tables(database: &Database) -> Result<bool, redb::Error> {
    Ok(database.begin_read()?.list_tables()?.count() < Table::ALL.len())
}

/// Creates the tables that do not exist yet.
fn create_tables(database: &Database) -> Result<(), redb::Error> {
    let mut transaction = database.begin_write()?;
    for table in Table::ALL {
        transaction.open_table(definition(table))?;
    }
    transaction.set_quick_repair(true);
    Ok(transaction.commit()?)
}

fn from_redb(error: impl Into<redb::Error>) -> StorageError {
    match error.into() {
        redb::Error::Io(error) if error.kind() == io::ErrorKind::InvalidData => from_io(&error),
        redb::Error::Io(error) => from_writing(&error),
        redb::Error::Corrupted(reason) => StorageError::Corrupt(reason),
        redb::Error::PreviousIo => {
            StorageError::Io("an earlier read or write of the file failed, so no further writes are accepted".into())
        }
        error => StorageError::Io(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_tables_are_added_to_a_database_of_an_earlier_release() {
        let directory = tempfile::tempdir().expect("a directory");
        let database = Database::create(directory.path().join(FILE)).expect("made");
        let transaction = database.begin_write().expect("a transaction");
        for table in [Table::Meta, Table::Objects, Table::Hints, Table::Tree, Table::Operations] {
            transaction.open_table(definition(table)).expect("made");
        }
        transaction.commit().expect("written");
        drop(database);
        let opened = Btree::open(directory.path(), &Volume::unbounded(), CacheSize::MIN).expect("opened");
        assert_eq!(opened.get(Table::Strong, b"key"), Ok(None));
    }
}
