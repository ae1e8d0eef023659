//! The `lsm` engine: a log-structured merge tree (fjall). Sorted changes are ingested directly as new files, so fjall's
//! own memtables and journal stay empty. A read may search several files, and verifies the checksum of each block.
//!
//! A flipped bit in a block or a manifest is corrected in place. Compactions run on this module's thread rather than
//! fjall's, because fjall rejects all writes after one failed compaction.

mod blocks;
mod items;
mod manifest;
mod pinned;
mod salvage;
mod scan;
mod snapshot;
mod tree;

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use fjall::compaction::Leveled;
use fjall::config::PartitioningPolicy;
use fjall::{Database, KeyspaceCreateOptions, LsmError};
use quorate_core::storage::StorageError;

use super::CacheSize;
use super::bits::wide;
use super::engine::{Count, Engine, Keys, Stored, from_io, from_writing};
use super::rows::SortedRows;
use super::table::{Table, Tail};
use super::volume::Volume;
pub(super) use salvage::salvage;
use tree::{SPARE_BYTES_MAX, Tree, from_tree};

/// Most tables that stay open. The server reserves file descriptors for them.
const TABLES_MAX: usize = 512;
/// The minimum cache size for a database without [`PARTITIONED`], where a cache miss loads a file's whole index.
const UNPARTITIONED_CACHE_BYTES: u64 = 48 * 1_024 * 1_024;
/// An empty marker file in each database that was created with partitioned indexes and filters.
const PARTITIONED: &str = "partitioned";
/// The number of uncompacted runs (one per merge) at which a table is behind. At twice as many, a merge waits for a
/// compaction.
const RUNS_BEHIND: usize = 64;
/// The maximum number of uncompacted runs that a manifest can list.
const RUNS_MAX: usize = 255;

/// An open fjall database.
pub(super) struct Lsm {
    /// Declared first, so that its thread exits before the files are closed.
    compactor: Compactor,
    /// In the order of [`Table::ALL`].
    trees: Vec<Arc<Tree>>,
    /// Holds the lock on the directory.
    _database: Database,
}

/// The compaction thread.
struct Compactor {
    thread: Option<(SyncSender<()>, JoinHandle<()>)>,
    is_closing: Arc<AtomicBool>,
}

impl Compactor {
    fn start(trees: Vec<Arc<Tree>>) -> io::Result<Self> {
        let ((requests, requested), is_closing) = (sync_channel(1), Arc::<AtomicBool>::default());
        let closing = is_closing.clone();
        let compact = move || {
            // One compaction may make the next one due, so the tables take turns until none has changed.
            loop {
                let mut has_changed = false;
                for tree in trees.iter().take_while(|_| !closing.load(Ordering::Relaxed)) {
                    let before = tree.snapshot().version;
                    // After `Full`, the next merge requests another attempt. Other errors have marked the volume as failed.
                    has_changed |= tree.compact().is_ok() && tree.snapshot().version != before;
                }
                if !has_changed && requested.recv().is_err() {
                    return;
                }
            }
        };
        let thread = thread::Builder::new().name("compact".into()).spawn(compact)?;
        Ok(Self { thread: Some((requests, thread)), is_closing })
    }

    fn request(&self) {
        if let Some((requests, _)) = &self.thread {
            // If this fails, a request is waiting already.
            let _ = requests.try_send(());
        }
    }
}

impl Drop for Compactor {
    fn drop(&mut self) {
        self.is_closing.store(true, Ordering::Relaxed);
        if let Some((requests, thread)) = self.thread.take() {
            drop(requests);
            let _ = thread.join();
        }
    }
}

impl Lsm {
    /// Opens the database in a directory.
    pub(super) fn open(store: &Path, volume: &Arc<Volume>, cache: CacheSize) -> Result<Self, StorageError> {
        manifest::check(store, volume).map_err(|error| from_io(&error))?;
        let database = open_database(store, cache).map_err(from_opening)?;
        let tree = |table: Table| {
            let keyspace = database.keyspace(table.name(), || options(table)).map_err(from_opening)?;
            let pinned = if table == Table::Objects { pinned_bytes(cache) } else { 0 };
            Ok(Arc::new(Tree::new(keyspace, &database.supervisor.seqno, volume.clone(), pinned)))
        };
        let trees = Table::ALL.into_iter().map(tree).collect::<Result<Vec<_>, StorageError>>()?;
        let compactor = Compactor::start(trees.clone()).map_err(|error| from_writing(&error))?;
        Ok(Self { compactor, trees, _database: database })
    }

    /// Creates an empty database.
    pub(super) fn make(store: &Path) -> io::Result<()> {
        open_database(store, CacheSize::MIN).map(drop).map_err(|error| match error {
            fjall::Error::Io(error) => error,
            other => io::Error::other(other),
        })?;
        File::create(store.join(PARTITIONED)).map(drop)
    }

    fn tree(&self, table: Table) -> &Arc<Tree> {
        &self.trees[table.number()]
    }

    /// Returns the number of a table's uncompacted (level 0) runs.
    fn runs(&self, table: Table) -> usize {
        self.tree(table).snapshot().backlog
    }
}

impl Engine for Lsm {
    fn get_cached(&self, table: Table, key: &[u8]) -> Option<Option<Bytes>> {
        let row = self.tree(table).snapshot().get_cached(key)?;
        Some(row.as_deref().map(Bytes::copy_from_slice))
    }

    fn may_overlap(&self, table: Table, from: &[u8], to: Option<&[u8]>) -> bool {
        let snapshot = self.tree(table).snapshot();
        let mut ranges = snapshot.files().map(|file| &file.metadata.key_range);
        ranges.any(|range| from <= &range.max()[..] && to.is_none_or(|to| &range.min()[..] < to))
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.tree(table).get(key)
    }

    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>) -> Result<Stored<'_>, StorageError> {
        Ok(Box::new(self.tree(table).range(from, to)))
    }

    fn last_keys(&self, tail: &Tail) -> Keys {
        self.tree(tail.table).last_keys(tail)
    }

    fn merge(&self, changes: &SortedRows) -> Result<(), StorageError> {
        for table in Table::ALL.into_iter().filter(|table| changes.of(*table).len() > 0) {
            let tree = self.tree(table);
            if self.runs(table) >= 2 * RUNS_BEHIND
                && let Err(error) = tree.compact()
                && self.runs(table) >= RUNS_MAX
            {
                return Err(error);
            }
            tree.ingest(changes.of(table)).map_err(|error| match error {
                fjall::Error::Io(error) | fjall::Error::Storage(LsmError::Io(error)) => from_writing(&error),
                error => StorageError::Io(error.to_string()),
            })?;
            self.compactor.request();
        }
        Ok(())
    }

    fn count(&self, table: Table) -> Result<Count, StorageError> {
        Ok(Box::new(self.tree(table).range(&[], None).map(|row| row.map(|_| 1))))
    }

    fn disk_bytes(&self) -> u64 {
        // Not `Database::disk_space`, which counts the 64 MiB of fjall's empty, sparse journal.
        self.trees.iter().map(|tree| tree.keyspace.disk_space()).sum()
    }

    fn spare_bytes(&self) -> u64 {
        self.trees.iter().map(|tree| tree.keyspace.disk_space()).sum::<u64>().min(SPARE_BYTES_MAX)
    }

    /// Compacts each table for which there is enough free space, smallest first.
    fn reclaim(&self) -> Result<(), StorageError> {
        let mut trees = self.trees.clone();
        trees.sort_by_cached_key(|tree| tree.keyspace.disk_space());
        let results: Vec<_> = trees.iter().map(Tree::compact_fully).collect();
        results.into_iter().collect()
    }

    fn is_behind(&self) -> bool {
        Table::ALL.into_iter().any(|table| self.runs(table) >= RUNS_BEHIND)
    }
}

/// Returns the options for a new table. An existing table keeps its own.
///
/// Indexes and filters are partitioned: a read loads 4 KiB of each instead of those of a whole file. So a small cache
/// is enough for a large table.
fn options(table: Table) -> KeyspaceCreateOptions {
    let compaction =
        Leveled::default().with_l0_threshold(overlapping_files_max(table)).with_table_target_size(file_bytes(table));
    KeyspaceCreateOptions::default()
        .compaction_strategy(Arc::new(compaction))
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
}

/// Returns the number of overlapping files that triggers a compaction. A higher number saves compaction work and costs
/// point reads little, because each file has a filter. A scan reads all of them.
///
/// The first level holds this many files. The history of the strong keys gets new rows across its whole key range, so
/// each compaction rewrites it. With this number, a full history of small values fits into that level and is not
/// rewritten in a second one.
const fn overlapping_files_max(table: Table) -> u8 {
    match table {
        Table::Strong => 28,
        Table::Meta | Table::Objects | Table::Hints | Table::Tree | Table::Operations => 8,
    }
}

/// Returns the target size of a table's files. Each is fsynced as a whole, which delays the journal's fsyncs. There are
/// few strong keys, so their files can be small; the other tables would get too many files.
const fn file_bytes(table: Table) -> u64 {
    match table {
        Table::Strong => 8 * 1_024 * 1_024,
        Table::Meta | Table::Objects | Table::Hints | Table::Tree | Table::Operations => 16 * 1_024 * 1_024,
    }
}

/// Returns the share of the engine's cache for the pinned filters and indexes of objects.
fn pinned_bytes(cache: CacheSize) -> u64 {
    wide(cache.engine()) / 4
}

fn cache_bytes(store: &Path, cache: CacheSize) -> u64 {
    let bytes = wide(cache.engine());
    if store.join(PARTITIONED).exists() { bytes - pinned_bytes(cache) } else { bytes.max(UNPARTITIONED_CACHE_BYTES) }
}

fn open_database(store: &Path, cache: CacheSize) -> fjall::Result<Database> {
    let settings = Database::builder(store).max_cached_files(Some(TABLES_MAX)).cache_size(cache_bytes(store, cache));
    settings.worker_threads_unchecked(0).open()
}

/// Converts an error from opening the database. Anything but a system error means that a file cannot be decoded.
fn from_opening(error: fjall::Error) -> StorageError {
    match error {
        fjall::Error::Io(error) => from_io(&error),
        fjall::Error::Storage(error) => from_tree(&error),
        fjall::Error::Locked => StorageError::Io(error.to_string()),
        error => StorageError::Corrupt(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use fjall::AbstractTree as _;

    use std::time::{Duration, Instant};

    use super::super::change::Change;
    use super::*;
    use crate::rows::Rows;

    /// Returns the number of bytes that this thread has read from files.
    #[cfg(target_os = "linux")]
    fn bytes_read() -> u64 {
        let statistics = std::fs::read_to_string("/proc/thread-self/io").expect("Linux counts them");
        statistics.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).expect("a number")
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_read_loads_small_parts_of_a_file_and_finds_each_row() {
        let root = tempfile::tempdir().expect("a directory");
        Lsm::make(root.path()).expect("made");
        let lsm = Lsm::open(root.path(), &Volume::unbounded(), CacheSize::MIN).expect("opens");
        let (numbers, row) = (0..60_000_u32, [7; 200]);
        let mut rows = Rows::default();
        numbers
            .clone()
            .step_by(2)
            .for_each(|key| rows.set(Table::Objects, Change::new(&key.to_be_bytes(), Some(&row))));
        lsm.merge(&rows.sorted()).expect("merges");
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
    fn point_reads_of_a_table_beyond_the_cache_find_the_newest_rows() {
        // With 3 keys per head, some span two blocks. With 500, files are not pinned.
        for (keys_per_head, bypasses_cache) in [(1, true), (3, true), (500, false)] {
            let root = tempfile::tempdir().expect("a directory");
            Lsm::make(root.path()).expect("made");
            let lsm = Lsm::open(root.path(), &Volume::unbounded(), CacheSize::MIN).expect("opens");
            let key = |number: u64| [number / keys_per_head, number].map(u64::to_be_bytes).concat();
            let mut expected = std::collections::BTreeMap::new();
            for (step, row) in [(1, Some(&[1; 500][..])), (3, None), (5, Some(&[2; 500][..]))] {
                let mut rows = Rows::default();
                for number in (10..8_000).step_by(step) {
                    rows.set(Table::Objects, Change::new(&key(number), row));
                    expected.insert(number, row);
                }
                lsm.merge(&rows.sorted()).expect("merges");
            }
            for number in 0..8_010 {
                let found = lsm.get(Table::Objects, &key(number)).expect("reads");
                assert_eq!(found.as_deref(), expected.get(&number).copied().flatten(), "{number}");
            }
            let cached = lsm.tree(Table::Objects).snapshot().files().next().expect("a file").cache.size();
            assert_eq!(cached < 100_000, bypasses_cache, "{cached} bytes");
        }
    }

    #[test]
    fn compacting_in_steps_drops_most_overwritten_rows() {
        const FILE_BYTES: u64 = 32 * 1_024;
        let root = tempfile::tempdir().expect("a directory");
        Lsm::make(root.path()).expect("made");
        let Lsm { compactor, trees, _database } =
            Lsm::open(root.path(), &Volume::unbounded(), CacheSize::MIN).expect("opens");
        drop(compactor);
        let tree = &trees[Table::Objects.number()];
        let hash = |number: u32| xxhash_rust::xxh3::xxh3_128(&number.to_le_bytes()).to_le_bytes();
        let write = |numbers: std::ops::Range<u32>| {
            let mut rows = Rows::default();
            for number in numbers {
                let row: Vec<u8> = (0..60).flat_map(|part| hash(number * 60 + part)).collect();
                rows.set(Table::Objects, Change::new(&hash(number % 2_000), Some(&row)));
            }
            tree.ingest(rows.sorted().of(Table::Objects)).expect("writes");
        };
        write(0..2_000);
        tree.keyspace.tree.major_compact(FILE_BYTES, fjall::SeqNo::MAX).expect("compacts");
        let live = tree.keyspace.disk_space();
        for round in 2..8 {
            (round * 1_000..).step_by(125).take(8).for_each(|first| write(first..first + 125));
            tree.push_down(FILE_BYTES).expect("compacts");
            assert!(tree.keyspace.disk_space() < live * 13 / 10, "{} of {live}", tree.keyspace.disk_space());
        }
        assert_eq!(tree.range(&[], None).count(), 2_000);
    }

    #[test]
    fn an_unpartitioned_database_gets_a_cache_for_whole_indexes() {
        let root = tempfile::tempdir().expect("a directory");
        Lsm::make(root.path()).expect("made");
        let partitioned = cache_bytes(root.path(), CacheSize::MIN);
        std::fs::remove_file(root.path().join(PARTITIONED)).expect("a new database has the marker");
        assert_eq!(cache_bytes(root.path(), CacheSize::MIN), partitioned.max(UNPARTITIONED_CACHE_BYTES));
    }

    #[test]
    fn new_rows_replace_old_ones_after_the_loss_of_the_unused_journal() {
        let root = tempfile::tempdir().expect("a directory");
        Lsm::make(root.path()).expect("made");
        for row in ["old", "new"] {
            let volume = Volume::unbounded();
            let lsm = Lsm::open(root.path(), &volume, CacheSize::MIN).expect("opens");
            let mut rows = Rows::default();
            rows.set(Table::Objects, Change::new(b"key", Some(row.as_bytes())));
            (0..2).for_each(|_| lsm.merge(&rows.sorted()).expect("merges"));
            assert!(volume.meters.compaction_backlog.get() > 0);
            lsm.reclaim().expect("compacts");
            assert_eq!(volume.meters.compaction_backlog.get(), 0);
            assert_eq!(lsm.get(Table::Objects, b"key"), Ok(Some(row.into())));
            drop(lsm);
            let mut files = std::fs::read_dir(root.path()).expect("lists").flatten().map(|entry| entry.path());
            let journal = files.find(|path| path.extension().is_some_and(|end| end == "jnl"));
            std::fs::remove_file(journal.expect("fjall has one")).expect("removes");
        }
    }

    #[test]
    fn files_that_a_compaction_has_replaced_are_removed() {
        let root = tempfile::tempdir().expect("a directory");
        Lsm::make(root.path()).expect("made");
        let lsm = Lsm::open(root.path(), &Volume::unbounded(), CacheSize::MIN).expect("opens");
        let objects = &lsm.tree(Table::Objects).keyspace;
        let merge = |table| {
            let mut rows = Rows::default();
            rows.set(table, Change::new(b"key", Some(b"row")));
            lsm.merge(&rows.sorted()).expect("merges");
        };
        let files = || std::fs::read_dir(objects.path().join("tables")).expect("lists").count();
        let begun = Instant::now();
        let wait = |is_done: &dyn Fn() -> bool| {
            while !is_done() {
                assert!(begun.elapsed() < Duration::from_secs(60), "{} files are left", files());
                thread::yield_now();
            }
        };
        // The first file overlaps nothing, so it leaves the first level immediately.
        merge(Table::Objects);
        wait(&|| objects.l0_table_count() == 0);
        (0..overlapping_files_max(Table::Objects)).for_each(|_| merge(Table::Objects));
        wait(&|| objects.l0_table_count() == 0);
        wait(&|| files() == 1);
        assert_eq!(lsm.get(Table::Objects, b"key"), Ok(Some("row".into())));
    }
}
