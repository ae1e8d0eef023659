//! A node's storage, on disk or in memory, behind the core's `Storage` trait. Each state machine has its own handle,
//! which numbers its own batches. One fsync makes the batches of all state machines durable. This module never decides
//! what is written.

mod barrier;
mod bits;
pub mod blocking;
mod btree;
mod cache_size;
mod change;
mod compression;
mod directory;
mod disk;
mod engine;
mod fork;
mod gaps;
mod journal;
mod journaled;
mod key_count;
mod losses;
mod lsm;
mod memtable;
mod meters;
mod open;
mod prefetch;
mod reclaiming;
mod row_cache;
mod rows;
mod salvage;
mod schedule;
mod settings;
mod source;
mod stripe;
#[cfg(feature = "planted")]
mod stuck;
mod sweep;
mod table;
mod target;
mod unflushed;
mod values;
mod volume;

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use bytes::Bytes;
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::prefetch::Prefetch;
use quorate_core::storage::{
    Batch, Change, FreeSpace, MemoryStore, Page, PageLimit, Seq, Space, SpaceClass, Storage, StorageError,
};

pub use cache_size::CacheSize;
pub use directory::{DataDirectory, DirectoryError};
use disk::Disk;
use engine::Engine;
pub use fork::fork;
pub use meters::{LATENCY_BUCKETS, StoreMeters};
pub use open::{OpenError, repair};
use prefetch::Prefetcher;
pub use salvage::Salvaged;
pub use schedule::Writer;
pub use settings::{Durability, StorageKind};
use source::{Direct, WithoutValues};
use table::{Table, Tail};
use values::{Directory, LARGE_BYTES};
use volume::Volume;

/// An on-disk storage engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskEngine {
    /// A log-structured merge tree.
    Lsm,
    /// Copy-on-write B-trees.
    Btree,
}

impl DiskEngine {
    /// All engines.
    pub(crate) const ALL: [Self; 2] = [Self::Lsm, Self::Btree];

    /// Returns `None` for a store in memory.
    const fn of(kind: StorageKind) -> Option<Self> {
        match kind {
            StorageKind::Lsm => Some(Self::Lsm),
            StorageKind::Btree => Some(Self::Btree),
            StorageKind::Memory => None,
        }
    }

    /// Returns the name used on the command line.
    #[must_use]
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Lsm => StorageKind::Lsm.as_str(),
            Self::Btree => StorageKind::Btree.as_str(),
        }
    }

    /// Creates an empty database in a new directory.
    fn make(self, store: &Path) -> io::Result<()> {
        match self {
            Self::Lsm => lsm::Lsm::make(store),
            Self::Btree => btree::Btree::make(store),
        }
    }

    fn open(self, store: &Path, volume: &Arc<Volume>, cache: CacheSize) -> Result<Arc<dyn Engine>, StorageError> {
        Ok(match self {
            Self::Lsm => Arc::new(lsm::Lsm::open(store, volume, cache)?),
            Self::Btree => Arc::new(btree::Btree::open(store, volume, cache)?),
        })
    }
}

/// A state machine's handle to its node's storage. Each clone is for another state machine and numbers its own batches.
pub struct Store {
    rows: Rows,
    applied: Seq,
    reads: Reads,
}

/// The way in which a handle reads from the disk.
enum Reads {
    Blocking,
    /// Scans leave out the rows of the value log.
    KeysOnly,
    Prefetched(Box<Prefetcher<Directory>>),
}

impl Clone for Store {
    fn clone(&self) -> Self {
        Self { rows: self.rows.clone(), applied: self.applied, reads: Reads::Blocking }
    }
}

/// The backend that holds the rows.
#[derive(Clone)]
enum Rows {
    Disk(Arc<Disk>),
    Memory(Arc<Mutex<MemoryStore>>),
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} store at {:?}", self.engine_name(), self.applied)
    }
}

impl Store {
    /// Opens the store in a directory, creating it if necessary. A corrupt store is salvaged if that loses nothing
    /// permanently. An in-memory store does not touch the directory.
    pub fn open(path: &Path, kind: StorageKind, durability: Durability, cache: CacheSize) -> Result<Self, OpenError> {
        match DiskEngine::of(kind) {
            Some(engine) => Ok(Self::on_disk(open::open(path, engine, durability, cache)?)),
            None => open::check_no_store(path).map(|()| Self::in_memory()),
        }
    }

    /// Checks the format and the engine of a directory without locking or changing it. Returns true if it has a store.
    ///
    /// # Errors
    /// The error that [`Self::open`] would return for them.
    pub fn check(path: &Path, kind: StorageKind) -> Result<bool, OpenError> {
        match DiskEngine::of(kind) {
            Some(engine) => Ok(path.exists() && DataDirectory::format_for(path, engine)?.is_some()),
            None => open::check_no_store(path).map(|()| false),
        }
    }

    fn on_disk(disk: Disk) -> Self {
        Self { rows: Rows::Disk(Arc::new(disk)), applied: Seq(0), reads: Reads::Blocking }
    }

    fn disk(&self) -> Option<&Disk> {
        match &self.rows {
            Rows::Disk(disk) => Some(disk),
            Rows::Memory(_) => None,
        }
    }

    /// Compresses the rows that any handle writes from now on.
    pub fn enable_compression(&self) {
        self.disk().into_iter().for_each(Disk::enable_compression);
    }

    /// Returns a handle for starting a shard, which looks only at the keys of objects and hints.
    pub fn keys_only(&self) -> Self {
        Self { reads: Reads::KeysOnly, ..self.clone() }
    }

    /// Loads the rows of dry runs on the current runtime's blocking threads. Returns false in memory.
    pub fn enable_prefetch(&mut self) -> bool {
        let Some(disk) = self.disk() else { return false };
        let prefetcher = Prefetcher::new(Arc::clone(&disk.engine), tokio::runtime::Handle::current());
        self.reads = Reads::Prefetched(Box::new(prefetcher));
        true
    }

    fn prefetcher(&self) -> Option<&Prefetcher<Directory>> {
        if let Reads::Prefetched(prefetcher) = &self.reads { Some(prefetcher) } else { None }
    }

    /// Starts to load what dry runs have missed. `waker` is woken when there are results.
    pub fn start_loads(&self, waker: &Waker) {
        self.prefetcher().into_iter().for_each(|prefetcher| prefetcher.start_loads(waker));
    }

    /// Makes the loaded rows available to reads.
    pub fn collect_loads(&self) {
        self.prefetcher().into_iter().for_each(Prefetcher::collect_loads);
    }

    /// Returns true if there are loaded rows to collect.
    pub fn has_loads(&self) -> bool {
        self.prefetcher().is_some_and(Prefetcher::has_loads)
    }

    fn count_corruption(&self, error: &StorageError) {
        if let (StorageError::Corrupt(_), Some(disk)) = (error, self.disk())
            && !self.prefetcher().is_some_and(Prefetcher::is_dry_run)
        {
            disk.meters().corrupt_reads.inc();
        }
    }

    /// Creates an empty in-memory store, whose rows are lost when the process exits.
    #[must_use]
    pub fn in_memory() -> Self {
        Self { rows: Rows::Memory(Arc::default()), applied: Seq(0), reads: Reads::Blocking }
    }

    /// Blocks until everything applied before the call, through any handle, has reached the configured durability.
    /// Batches that the core marks as promises are fsynced in every durability mode.
    ///
    /// # Errors
    /// [`StorageError`], after which the state of the disk is unknown. The process must stop.
    #[doc(alias("commit", "flush"))]
    pub fn settle(&self) -> Result<(), StorageError> {
        // In memory nothing survives the process, so there is nothing to wait for.
        self.disk().map_or(Ok(()), Disk::settle)
    }

    /// Blocks until everything applied before the call, through any handle, is fsynced, whatever the durability mode.
    ///
    /// # Errors
    /// [`StorageError`], after which the state of the disk is unknown. The process must stop.
    pub fn sync(&self) -> Result<(), StorageError> {
        self.disk().map_or(Ok(()), Disk::sync)
    }

    /// Returns true if many applied bytes wait for [`Self::settle`].
    pub fn has_backlog(&self) -> bool {
        self.disk().is_some_and(|disk| disk.engine.has_backlog())
    }

    /// Keeps `apply` from waiting for fsyncs, on all handles. Every batch must then be settled soon: objects and hints
    /// are rejected while too many bytes wait for that.
    pub fn defer_flushes(&self) {
        self.disk().into_iter().for_each(Disk::defer_flushes);
    }

    /// Returns whether free space is so short that writes are being slowed down.
    #[cfg(test)]
    fn is_throttled(&self) -> bool {
        self.disk().is_some_and(Disk::is_throttled)
    }

    /// Blocks for up to a second while the store is throttled. Call it before acknowledging a writer's batches, and
    /// never on a state machine's thread.
    pub fn throttle(&self, writer: Writer) {
        if let Some(disk) = self.disk() {
            disk.throttle(writer);
        }
    }

    /// Like [`Self::sync`], but also empties the journal, so that the next startup does not depend on it.
    ///
    /// # Errors
    /// [`StorageError`]. The process must stop.
    pub fn checkpoint(&self) -> Result<(), StorageError> {
        self.disk().map_or(Ok(()), Disk::checkpoint)
    }

    /// Records the cluster version that a binary must support to open this directory. Older binaries cannot read what
    /// is stored from now on.
    ///
    /// # Errors
    /// [`StorageError`]. The process must stop.
    #[doc(alias = "require cluster version")]
    pub fn need(&self, cluster_version: ClusterVersion) -> Result<(), StorageError> {
        self.disk().map_or(Ok(()), |disk| disk.need(cluster_version))
    }

    /// Returns the fatal error that has stopped all writes, if any. The process must then stop.
    #[must_use]
    pub fn failure(&self) -> Option<&StorageError> {
        self.disk().and_then(Disk::failure)
    }

    /// Returns the name of the engine, for display.
    #[must_use]
    pub fn engine_name(&self) -> &'static str {
        self.disk().map_or_else(|| StorageKind::Memory.as_str(), Disk::name)
    }

    /// Returns the durability that a write needs before it is acknowledged; `None` in memory, where no write survives
    /// the process.
    #[must_use]
    pub fn durability(&self) -> Option<Durability> {
        self.disk().map(Disk::durability)
    }

    /// Returns the size of the store's files in bytes; 0 in memory.
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        self.disk().map_or(0, Disk::disk_bytes)
    }

    /// Returns the free bytes on the file system; `None` in memory, or if the system does not report them.
    #[must_use]
    pub fn free_bytes(&self) -> Option<u64> {
        self.disk().and_then(|disk| disk.free_bytes().ok())
    }

    /// Returns the disk metrics; `None` in memory.
    pub fn meters(&self) -> Option<StoreMeters> {
        self.disk().map(Disk::meters).cloned()
    }

    /// Returns the number of keys that have a row, including tombstones. Rows present at startup are included only once
    /// a background count has finished.
    #[must_use]
    pub fn keys(&self) -> u64 {
        match &self.rows {
            Rows::Disk(disk) => disk.keys(),
            Rows::Memory(rows) => u64::try_from(locked(rows).len(Space::Objects)).unwrap_or(u64::MAX),
        }
    }

    /// Returns the rows of the operation log, in ascending order of number; none in memory.
    pub fn operations(&self) -> Result<Vec<(u64, Bytes)>, StorageError> {
        self.disk().map_or_else(|| Ok(Vec::new()), Disk::operations)
    }

    /// Adds rows to the operation log and removes old ones. Does nothing in memory.
    pub fn log_operations(&self, added: Vec<(u64, Bytes)>, removed: Vec<u64>) -> Result<(), StorageError> {
        self.disk().map_or(Ok(()), |disk| disk.log_operations(added, removed))
    }
}

impl Prefetch for Store {
    fn is_loaded(&self, reads: &mut dyn FnMut()) -> bool {
        self.prefetcher().is_none_or(|prefetcher| prefetcher.is_loaded(reads))
    }
}

impl Storage for Store {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let row = match (&self.rows, self.prefetcher()) {
            (_, Some(prefetcher)) => prefetcher.get(Table::of(space, key), key),
            (Rows::Disk(disk), None) => disk.engine.get(Table::of(space, key), key),
            (Rows::Memory(rows), None) => locked(rows).get(space, key),
        };
        row.inspect_err(|error| self.count_corruption(error))
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: PageLimit) -> Result<Page, StorageError> {
        let page = match (&self.rows, &self.reads) {
            (_, Reads::Prefetched(prefetcher)) => prefetcher.scan(Table::of(space, from), from, to, limit),
            (Rows::Disk(disk), Reads::KeysOnly) => {
                disk.engine.scan_from(&WithoutValues, Table::of(space, from), from, to, limit)
            }
            (Rows::Disk(disk), Reads::Blocking) => disk.engine.scan(Table::of(space, from), from, to, limit),
            (Rows::Memory(rows), _) => locked(rows).scan(space, from, to, limit),
        };
        page.inspect_err(|error| self.count_corruption(error))
    }

    fn last_keys(&self, space: Space, from: &[u8], to: &[u8], count: usize) -> Result<Vec<Bytes>, StorageError> {
        let table = Table::of(space, from);
        let keys = match (&self.rows, self.prefetcher()) {
            (_, Some(prefetcher)) => prefetcher.last_keys(Tail::new(table, from, to, count)),
            (Rows::Disk(disk), None) => disk.engine.last_keys(&Direct, &Tail::new(table, from, to, count)),
            (Rows::Memory(rows), None) => locked(rows).last_keys(space, from, to, count),
        };
        keys.inspect_err(|error| self.count_corruption(error))
    }

    fn apply(&mut self, mut batch: Batch) -> Result<Seq, StorageError> {
        match &self.rows {
            Rows::Disk(disk) => {
                if disk.compresses() {
                    batch.changes.iter_mut().for_each(compression::compress);
                }
                let is_large = |change: &&Change| change.row.as_ref().is_some_and(|row| row.len() >= LARGE_BYTES);
                // A shard's batch has one object or hint.
                let large = batch
                    .changes
                    .first()
                    .filter(is_large)
                    .filter(|first| batch.changes[1..].iter().all(|other| other.space != first.space))
                    .cloned();
                disk.apply(batch)?;
                if let (Some(prefetcher), Some(Change { space, key, row: Some(row) })) = (self.prefetcher(), large) {
                    prefetcher.keep_written(Table::of(space, &key), &key, row);
                }
            }
            Rows::Memory(rows) => {
                let mut rows = locked(rows);
                let seq = rows.apply(batch)?;
                // No batch is ever rolled back here: a crash ends the whole process.
                rows.sync(seq);
            }
        }
        self.applied = Seq(self.applied.0 + 1);
        Ok(self.applied)
    }

    fn has_space(&self) -> bool {
        self.disk().is_none_or(|disk| disk.has_space_for(SpaceClass::Values))
    }

    fn free_space(&self) -> FreeSpace {
        self.disk().map_or(FreeSpace::Ample, Disk::free_space)
    }
}

/// Locks a mutex. Poisoning is ignored, because a panic ends the process.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
