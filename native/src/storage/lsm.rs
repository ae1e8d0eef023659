//! An engine: a log-structured merge tree (fjall). Sorted changes are written directly into new files; fjall's own
//! memory tables and journal stay empty. A read may look into several files. Blocks carry checksums, which every read
//! compares.
//!
//! A block is damaged if its checksum differs, or if the disk cannot read it. Reads and scans of a damaged block return
//! errors, and new rows replace those in it. A compaction that meets one stops the engine, and with it the node, which
//! must then be started with an empty directory.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use bytes::Bytes;
use fjall::compaction::Leveled;
use fjall::config::PartitioningPolicy;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, LsmError, PersistMode, Readable as _};
use quorate_core::storage::StorageError;

use super::engine::{Count, Engine, Stored, is_damage};
use super::rows::Rows;
use super::table::Table;
use crate::descriptors::TABLES_MAX;

/// Size of the block cache for each processor, in bytes: fjall divides the cache by their number. The operating system
/// caches the files too.
const CACHE_BYTES_PER_PROCESSOR: u64 = 1_024 * 1_024;
/// The least size of the cache in a database without [`PARTITIONED`]. A read that misses it loads the index of a whole file.
const UNPARTITIONED_CACHE_BYTES: u64 = 48 * 1_024 * 1_024;
/// An empty file in each database that was made with partitioned indexes and filters.
const PARTITIONED: &str = "partitioned";
/// Worker threads for compactions. Use one: with more, fjall reserves a thread for work that it never gets here. That
/// thread busy-loops on a core during each compaction.
const WORKERS: usize = 1;

/// The most bytes that a compaction needs at a time: the old files are removed only when the new ones are complete.
const SPARE_BYTES_MAX: u64 = 1_024 * 1_024 * 1_024;

/// A key that no operation has: their keys are numbers of 8 bytes.
const NO_OPERATION: &[u8] = b"none";

/// One open database.
pub(super) struct Lsm {
    database: Database,
    meta: Keyspace,
    objects: Keyspace,
    hints: Keyspace,
    tree: Keyspace,
    operations: Keyspace,
    strong: Keyspace,
    /// The number of files that the last merge has left in the first levels, if no compaction has ended since it began.
    overlapping: AtomicUsize,
}

impl Lsm {
    /// Opens the database in a directory.
    pub(super) fn open(store: &Path) -> Result<Self, StorageError> {
        let database = open_database(store).map_err(from_fjall)?;
        let keyspace = |table: Table| database.keyspace(table.name(), || options(table)).map_err(from_fjall);
        Ok(Self {
            meta: keyspace(Table::Meta)?,
            objects: keyspace(Table::Objects)?,
            hints: keyspace(Table::Hints)?,
            tree: keyspace(Table::Tree)?,
            operations: keyspace(Table::Operations)?,
            strong: keyspace(Table::Strong)?,
            overlapping: AtomicUsize::new(0),
            database,
        })
    }

    /// Creates an empty database.
    pub(super) fn make(store: &Path) -> io::Result<()> {
        open_database(store).map(drop).map_err(|error| match error {
            fjall::Error::Io(error) => error,
            other => io::Error::other(other),
        })?;
        File::create(store.join(PARTITIONED)).map(drop)
    }

    /// The number of files in the first levels. Only a compaction lowers it.
    fn overlapping_files(&self) -> usize {
        Table::ALL.map(|table| self.keyspace(table).l0_table_count()).iter().sum()
    }

    /// Removes the files that compactions have replaced. By itself fjall does that at a table's next compaction, or when a
    /// memory table is rotated. Those are otherwise never used here.
    fn remove_old_files(&self) -> Result<(), StorageError> {
        self.operations.remove(NO_OPERATION).map_err(from_fjall)?;
        self.operations.rotate_memtable().map(drop).map_err(from_fjall)
    }

    const fn keyspace(&self, table: Table) -> &Keyspace {
        match table {
            Table::Meta => &self.meta,
            Table::Objects => &self.objects,
            Table::Hints => &self.hints,
            Table::Tree => &self.tree,
            Table::Operations => &self.operations,
            Table::Strong => &self.strong,
        }
    }
}

impl Engine for Lsm {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let row = self.keyspace(table).get(key).map_err(from_reading)?;
        Ok(row.as_deref().map(Bytes::copy_from_slice))
    }

    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>) -> Result<Stored<'_>, StorageError> {
        let rows = match to {
            Some(to) => self.keyspace(table).range(from..to),
            None => self.keyspace(table).range(from..),
        };
        let copy = Bytes::copy_from_slice;
        let plain = move |row: fjall::Guard| row.into_inner().map(|(key, row)| (copy(&key), copy(&row)));
        Ok(Box::new(rows.map(move |row| plain(row).map_err(from_reading))))
    }

    fn merge(&self, changes: &Rows) -> Result<(), StorageError> {
        let mut overlapping = self.overlapping_files();
        if overlapping < self.overlapping.load(Ordering::Relaxed) {
            self.remove_old_files()?;
        }
        for table in Table::ALL.into_iter().filter(|table| changes.count(*table) > 0) {
            let mut file = self.keyspace(table).start_ingestion().map_err(from_fjall)?;
            for (key, row) in changes.of(table) {
                match row {
                    Some(row) => file.write(key, row),
                    None => file.write_tombstone(key),
                }
                .map_err(from_fjall)?;
            }
            file.finish().map_err(from_fjall)?;
            overlapping += 1;
        }
        self.overlapping.store(overlapping, Ordering::Relaxed);
        // Nothing is left to be synced. The call returns an error if compactions have failed.
        self.database.persist(PersistMode::Buffer).map_err(from_fjall)
    }

    fn count(&self, table: Table) -> Result<Count, StorageError> {
        let (snapshot, keyspace) = (self.database.snapshot(), self.keyspace(table).clone());
        Ok(Box::new(move || {
            let count = snapshot.len(&keyspace).map_err(from_fjall)?;
            Ok(u64::try_from(count).expect("a count fits 64 bits"))
        }))
    }

    fn disk_bytes(&self) -> u64 {
        self.database.disk_space().unwrap_or(0)
    }

    fn spare_bytes(&self) -> u64 {
        Table::ALL.map(|table| self.keyspace(table).disk_space()).iter().sum::<u64>().min(SPARE_BYTES_MAX)
    }

    /// Compacts each table that fits into the bytes that are kept free for the engine.
    fn reclaim(&self) -> Result<(), StorageError> {
        let mut tables = Table::ALL.map(|table| self.keyspace(table));
        tables.sort_by_key(|table| table.disk_space());
        for table in tables.into_iter().take_while(|table| table.disk_space() <= SPARE_BYTES_MAX) {
            table.major_compact().map_err(from_fjall)?;
        }
        self.remove_old_files()
    }
}

/// The settings of a new table. One that exists keeps its own.
///
/// Indexes and filters are partitioned: a read loads 4 KiB of each, not those of a whole file. So a small cache serves a
/// large table.
fn options(table: Table) -> KeyspaceCreateOptions {
    let compaction =
        Leveled::default().with_l0_threshold(overlapping_files_max(table)).with_table_target_size(file_bytes(table));
    KeyspaceCreateOptions::default()
        .compaction_strategy(Arc::new(compaction))
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
}

/// The files of a table that may overlap before they are compacted. More of them save work of compactions, and cost reads
/// little: each file has a filter. A scan looks into all of them.
///
/// The first level is as large as so many files. The history of strong keys gets new rows all over, so each compaction
/// rewrites it. With this number a full history of small values fits into that level, and is not rewritten in a second one.
const fn overlapping_files_max(table: Table) -> u8 {
    match table {
        Table::Strong => 28,
        Table::Meta | Table::Objects | Table::Hints | Table::Tree | Table::Operations => 8,
    }
}

/// The size of a table's files. Each is made durable as a whole, and meanwhile the journal waits for the disk. Strong keys are
/// few, so that their files may be small; of other keys there would be too many.
const fn file_bytes(table: Table) -> u64 {
    match table {
        Table::Strong => 8 * 1_024 * 1_024,
        Table::Meta | Table::Objects | Table::Hints | Table::Tree | Table::Operations => 16 * 1_024 * 1_024,
    }
}

fn cache_bytes(store: &Path) -> u64 {
    let processors = thread::available_parallelism().map_or(1, usize::from);
    let bytes = u64::try_from(processors).expect("a count fits 64 bits") * CACHE_BYTES_PER_PROCESSOR;
    if store.join(PARTITIONED).exists() { bytes } else { bytes.max(UNPARTITIONED_CACHE_BYTES) }
}

fn open_database(store: &Path) -> fjall::Result<Database> {
    let settings = Database::builder(store).max_cached_files(Some(TABLES_MAX)).cache_size(cache_bytes(store));
    settings.worker_threads(WORKERS).open()
}

/// Converts an error of a read. Data that the disk cannot read counts as damaged, like data with a wrong checksum.
fn from_reading(error: fjall::Error) -> StorageError {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(LsmError::Io(error)) if is_damage(&error) => {
            StorageError::Corrupt(format!("the disk cannot read it: {error}"))
        }
        error => from_fjall(error),
    }
}

fn from_fjall(error: fjall::Error) -> StorageError {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(LsmError::Io(error))
            if error.kind() == io::ErrorKind::StorageFull =>
        {
            StorageError::Full
        }
        fjall::Error::Storage(
            error @ (LsmError::ChecksumMismatch { .. }
            | LsmError::InvalidTag(_)
            | LsmError::InvalidTrailer
            | LsmError::InvalidHeader(_)),
        ) => StorageError::Corrupt(error.to_string()),
        error @ fjall::Error::JournalRecovery(_) => StorageError::Corrupt(error.to_string()),
        fjall::Error::Poisoned => StorageError::Io(
            "an earlier write failed, or a damaged file could not be compacted: nothing is accepted any more".into(),
        ),
        error => StorageError::Io(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::super::change::Change;
    use super::*;

    /// The bytes that this thread has read from files so far.
    #[cfg(target_os = "linux")]
    fn bytes_read() -> u64 {
        let figures = std::fs::read_to_string("/proc/thread-self/io").expect("Linux counts them");
        figures.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).expect("a number")
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_read_loads_small_parts_of_a_file_and_finds_each_row() {
        let root = tempfile::tempdir().expect("a directory");
        Lsm::make(root.path()).expect("made");
        let lsm = Lsm::open(root.path()).expect("opens");
        let (numbers, row) = (0..60_000_u32, [7; 200]);
        let mut rows = Rows::default();
        numbers
            .clone()
            .step_by(2)
            .for_each(|key| rows.set(Table::Objects, Change::new(&key.to_be_bytes(), Some(&row))));
        lsm.merge(&rows).expect("merges");
        let before = bytes_read();
        for key in numbers {
            let found = lsm.get(Table::Objects, &key.to_be_bytes()).expect("reads");
            assert_eq!(found.as_deref(), key.is_multiple_of(2).then_some(&row[..]), "{key}");
            if key == 0 {
                let bytes = bytes_read() - before;
                assert!(bytes < 24 * 1_024, "{bytes} bytes for one row");
            }
        }
    }

    #[test]
    fn a_database_of_an_earlier_version_gets_room_for_whole_indexes() {
        let root = tempfile::tempdir().expect("a directory");
        Lsm::make(root.path()).expect("made");
        let partitioned = cache_bytes(root.path());
        std::fs::remove_file(root.path().join(PARTITIONED)).expect("it was made with the mark");
        assert_eq!(cache_bytes(root.path()), partitioned.max(UNPARTITIONED_CACHE_BYTES));
    }

    #[test]
    fn files_that_a_compaction_has_replaced_go_with_the_next_merge() {
        let root = tempfile::tempdir().expect("a directory");
        let lsm = Lsm::open(root.path()).expect("opens");
        let merge = |table| {
            let mut rows = Rows::default();
            rows.set(table, Change::new(b"key", Some(b"row")));
            lsm.merge(&rows).expect("merges");
        };
        let files = || std::fs::read_dir(lsm.objects.path().join("tables")).expect("lists").count();
        let begun = Instant::now();
        let wait = |is_done: &dyn Fn() -> bool| {
            while !is_done() {
                assert!(begun.elapsed() < Duration::from_secs(60), "{} files are left", files());
                thread::yield_now();
            }
        };
        // The first file has nothing to overlap with, and leaves the first level at once.
        merge(Table::Objects);
        wait(&|| lsm.objects.l0_table_count() == 0);
        (0..overlapping_files_max(Table::Objects)).for_each(|_| merge(Table::Objects));
        wait(&|| lsm.objects.l0_table_count() == 0);
        merge(Table::Tree);
        wait(&|| files() == 1);
        assert_eq!(lsm.get(Table::Objects, b"key"), Ok(Some("row".into())));
    }
}
