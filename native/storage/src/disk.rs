//! The on-disk store, over either engine. It throttles and then rejects writes as free space runs low, waits for
//! durability, and counts rows and bytes. It never decides what is written.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use bytes::Bytes;
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::storage::{Batch, FreeSpace, PageLimit, Space, SpaceClass, StorageError};

use super::barrier::Barrier;
use super::bits::wide;
use super::directory::DataDirectory;
use super::engine::Engine;
use super::journal;
use super::journaled::Journaled;
use super::key_count::KeyCount;
use super::reclaiming::Reclaimer;
use super::schedule::{Usage, Writer};
use super::table::{Table, Write};
use super::values::{Directory, MEDIUM_BYTES, Values};
use super::volume::Volume;
use super::{CacheSize, DiskEngine};
use crate::Durability;
use crate::StoreMeters;

/// The free space on the file system below which even deletions are rejected. Above it they are accepted, because they
/// eventually free space.
const LAST_RESERVE_BYTES: u64 = 96 * 1_024 * 1_024;
/// The free space on the file system below which the strong keys neither accept nor apply commands.
const EXHAUSTED_BYTES: u64 = 16 * 1_024 * 1_024;

/// The size at which a journal file is full and its rows are merged into the engine. Recovery reads at most two such
/// files.
const JOURNAL_FILE_BYTES: usize = 16 * 1_024 * 1_024;

/// An open store, shared by all state machines of a node.
pub(super) struct Disk {
    /// Declared first, so that its thread exits before the files are closed.
    keys: KeyCount,
    pub(super) engine: Arc<Journaled<Directory>>,
    durability: Durability,
    barrier: Barrier,
    reclaiming: Reclaimer,
    wants_compression: AtomicBool,
    directory: Arc<DataDirectory>,
}

/// Returns true if an engine has a row. Each has passed through the journal.
fn has_rows(engine: &dyn Engine) -> Result<bool, StorageError> {
    for table in Table::ALL {
        if engine.range(table, &[], None)?.next().is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Disk {
    /// Opens the store in a data directory.
    pub(super) fn open(
        directory: &Arc<DataDirectory>,
        volume: Arc<Volume>,
        durability: Durability,
        cache: CacheSize,
    ) -> Result<Self, StorageError> {
        let engine = directory.engine().open(&directory.store(), &volume, cache)?;
        // A B-tree copies no rows, and could not reuse its free pages for them.
        let values =
            Values::open(Directory(directory.values()))?.with_medium_rows(directory.engine() == DiskEngine::Lsm);
        let files = directory.journal().map_err(|error| StorageError::Io(error.to_string()))?;
        // Only a first start may find no journal. If just one file is lost, the other's header shows it.
        let is_first_start = files.iter().all(journal::is_blank);
        if is_first_start && (directory.was_used() || has_rows(&*engine)?) {
            return Err(StorageError::Corrupt("both files of the journal are missing or empty".into()));
        }
        // Releases before 0.3.0 would misread what this one writes, even while it replays the journal. A new directory
        // gets its journal first, or a crash would leave it looking as if it had lost one.
        if !is_first_start {
            directory.need(ClusterVersion::OLDEST)?;
        }
        let journaled = Journaled::open(engine.clone(), files, JOURNAL_FILE_BYTES, values, volume, cache)?;
        directory.need(ClusterVersion::OLDEST)?;
        let count = engine.count(Table::Objects)?;
        let (engine, (barrier, wants_compression)) = (Arc::new(journaled), Default::default());
        let reclaiming = Reclaimer::start(&engine, directory).map_err(|error| StorageError::Io(error.to_string()))?;
        let keys = KeyCount::start(count);
        Ok(Self { keys, engine, durability, barrier, reclaiming, wants_compression, directory: directory.clone() })
    }

    /// Records the cluster version that a binary must support to open this directory.
    pub(super) fn need(&self, cluster_version: ClusterVersion) -> Result<(), StorageError> {
        self.directory.need(cluster_version)
    }

    pub(super) fn enable_compression(&self) {
        self.wants_compression.store(true, Ordering::Relaxed);
    }

    /// Returns true if new rows are to be compressed.
    pub(super) fn compresses(&self) -> bool {
        self.wants_compression.load(Ordering::Relaxed)
    }

    /// Returns the name of the engine, for display.
    pub(super) fn name(&self) -> &'static str {
        self.directory.engine().as_str()
    }

    /// Returns the durability that a write needs before it is acknowledged.
    pub(super) const fn durability(&self) -> Durability {
        self.durability
    }

    pub(super) fn apply(&self, batch: Batch) -> Result<(), StorageError> {
        self.check_space(batch.space)?;
        let (more_objects, is_promise) = (batch.more_objects, batch.is_promise);
        let usage = usage_of(&batch);
        let writes = batch.changes.into_iter();
        let writes = writes.map(|change| Write {
            table: Table::of(change.space, &change.key),
            key: change.key,
            row: change.row,
        });
        self.write(writes.collect(), is_promise)?;
        self.keys.add(more_objects);
        self.reclaiming.wrote(Usage { left: self.keys(), ..usage });
        Ok(())
    }

    fn write(&self, batch: Vec<Write>, is_promise: bool) -> Result<(), StorageError> {
        self.engine.write(batch)?;
        self.barrier.wrote(is_promise);
        Ok(())
    }

    /// Returns whether a batch that needs this kind of space would be accepted.
    pub(super) fn has_space_for(&self, space_class: SpaceClass) -> bool {
        self.check_space(space_class).is_ok()
    }

    /// Returns the state of free space.
    pub(super) fn free_space(&self) -> FreeSpace {
        let free = self.free_bytes().unwrap_or(0);
        if self.accepts_values(free) {
            return FreeSpace::Ample;
        }
        match free {
            ..EXHAUSTED_BYTES => FreeSpace::Exhausted,
            EXHAUSTED_BYTES..LAST_RESERVE_BYTES => FreeSpace::Low,
            LAST_RESERVE_BYTES.. => FreeSpace::Reserve,
        }
    }

    /// Rejects a batch if there is not enough free space. Batches that remove rows or save a state machine's own state
    /// always fit into the reserve.
    fn check_space(&self, space_class: SpaceClass) -> Result<(), StorageError> {
        if space_class == SpaceClass::None {
            return Ok(());
        }
        let free = self.free_bytes()?;
        if self.accepts_values(free) || space_class == SpaceClass::Tombstones && free >= LAST_RESERVE_BYTES {
            return Ok(());
        }
        Err(StorageError::Full)
    }

    fn accepts_values(&self, free: u64) -> bool {
        self.reclaiming.has_headroom(&self.engine, free) && free >= LAST_RESERVE_BYTES
    }

    /// Returns whether writes are being slowed down so that reclamation can keep up.
    #[cfg(test)]
    pub(super) fn is_throttled(&self) -> bool {
        self.reclaiming.is_throttled()
    }

    /// Blocks for as long as a writer's acknowledgements must be delayed.
    pub(super) fn throttle(&self, writer: Writer) {
        let delay = self.reclaiming.delay(writer);
        if !delay.is_zero() {
            thread::sleep(delay);
            self.meters().throttled.inc_by(delay.as_secs_f64());
        }
    }

    /// Makes everything durable, and moves the journal's rows into the engine if there is free space for that.
    pub(super) fn checkpoint(&self) -> Result<(), StorageError> {
        self.sync()?;
        match self.engine.merge_all() {
            Ok(()) | Err(StorageError::Full) => self.engine.sync(),
            Err(error) => Err(error),
        }
    }

    /// Blocks until everything applied before the call has reached the configured durability. Batches that must survive
    /// a power failure are fsynced in every durability mode.
    pub(super) fn settle(&self) -> Result<(), StorageError> {
        // Renews the cached value, so that no event loop has to. A writer will meet any error itself.
        let _ = self.free_bytes();
        if self.durability == Durability::Sync || self.barrier.needs_sync() { self.sync() } else { self.flush() }
    }

    fn flush(&self) -> Result<(), StorageError> {
        self.barrier.flush(|| self.engine.flush())
    }

    pub(super) fn defer_flushes(&self) {
        self.engine.defer_flushes();
    }

    /// Blocks until everything applied before the call is durable.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        self.barrier.sync(|| {
            let _timer = self.meters().fsync.start_timer();
            self.engine.sync()
        })
    }

    /// Returns the metrics of the store.
    pub(super) fn meters(&self) -> &StoreMeters {
        &self.engine.volume.meters
    }

    /// Returns the number of object rows.
    pub(super) fn keys(&self) -> u64 {
        self.keys.get()
    }

    /// Returns the size of all files in bytes.
    pub(super) fn disk_bytes(&self) -> u64 {
        self.engine.disk_bytes()
    }

    /// Returns the free bytes on the file system.
    pub(super) fn free_bytes(&self) -> Result<u64, StorageError> {
        self.engine.volume.free_bytes()
    }

    /// Returns the fatal error that has stopped all writes, if any.
    pub(super) fn failure(&self) -> Option<&StorageError> {
        self.engine.volume.failure()
    }

    /// Returns the rows of the operation log, in ascending order of number.
    pub(super) fn operations(&self) -> Result<Vec<(u64, Bytes)>, StorageError> {
        let all = PageLimit { rows: u32::MAX, bytes: u32::MAX };
        let rows = self.engine.scan(Table::Operations, &[], None, all)?.rows.into_iter();
        let numbered = rows.map(|(key, row)| {
            let number = <[u8; 8]>::try_from(&key[..])
                .map_err(|_| StorageError::Corrupt("a row of the operation log has a malformed number".into()))?;
            Ok((u64::from_be_bytes(number), row))
        });
        numbered.collect()
    }

    /// Adds rows to the operation log and removes old ones. The change is flushed to the operating system but not
    /// fsynced. If the disk is too full for deletions, the log is left unchanged, because reads must not consume space.
    pub(super) fn log_operations(&self, added: Vec<(u64, Bytes)>, removed: Vec<u64>) -> Result<(), StorageError> {
        if self.free_bytes().is_ok_and(|free| free < LAST_RESERVE_BYTES) {
            return Ok(());
        }
        let write = |number: u64, row| {
            let key = Bytes::copy_from_slice(&number.to_be_bytes());
            Write { table: Table::Operations, key, row }
        };
        let added = added.into_iter().map(|(number, row)| write(number, Some(row)));
        let removed = removed.into_iter().map(|number| write(number, None));
        self.write(added.chain(removed).collect(), false)?;
        self.flush()
    }
}

/// Returns the effect of a batch on disk space. A row that passes through the journal counts twice, because the reserve
/// grows by the space to merge or compact it.
fn usage_of(batch: &Batch) -> Usage {
    let writer = (batch.space == SpaceClass::Values).then_some(Writer::Eventual);
    let mut usage = Usage { writer, removed: batch.more_objects.min(0).unsigned_abs(), ..Usage::default() };
    for change in &batch.changes {
        let bytes = change.key.len() + change.row.as_ref().map_or(0, Bytes::len);
        let is_strong = change.space == Space::Strong;
        usage.bytes += wide(if is_strong || bytes < MEDIUM_BYTES.end { 2 * bytes } else { bytes });
        if is_strong {
            usage.writer = Some(Writer::Strong);
        }
    }
    usage
}
