//! A store on disk, with either engine: refuses writes when room runs out, waits until writes are durable, and counts
//! rows and bytes. It never decides what is written.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::thread;

use bytes::Bytes;
use quorate_core::level::Level;
use quorate_core::storage::{Batch, FreeSpace, Page, PageLimit, Room, Space, StorageError};

use super::barrier::Barrier;
use super::directory::DataDirectory;
use super::engine::Count;
use super::journaled::Journaled;
use super::reclaiming::Reclaiming;
use super::table::{Table, Write};
use super::values::{Directory, Values};
use super::volume::Volume;
use crate::config::Durability;
use crate::metrics::StoreMeters;

/// Free bytes below which objects are refused as `Full`. They are counted on the file system and inside the engine's
/// files, without the bytes that the engine needs for the rows in memory and for a compaction.
const RESERVE_BYTES: u64 = 192 * 1_024 * 1_024;
/// The part of them that must be free on the file system: an engine may grow although it has free pages.
const UNALLOCATED_RESERVE_BYTES: u64 = 128 * 1_024 * 1_024;
/// Free bytes on the file system below which deletions are refused too. Until then they are accepted, because they free
/// space, though not at once.
const LAST_RESERVE_BYTES: u64 = 96 * 1_024 * 1_024;
/// Free bytes on the file system below which the strong keys take no more commands, and apply none.
const EXHAUSTED_BYTES: u64 = 16 * 1_024 * 1_024;
/// Free bytes above the reserve that reclaiming aims at. While it runs, objects leave it this much to work with.
const RECLAIM_BYTES: u64 = 256 * 1_024 * 1_024;

/// The size at which a file of the journal is full, so that the engine gets its rows. A start reads at most two such
/// files.
const JOURNAL_FILE_BYTES: usize = 16 * 1_024 * 1_024;

/// An open store, shared by all machines of a node.
pub(super) struct Disk {
    engine: Arc<Journaled<Directory>>,
    durability: Durability,
    barrier: Barrier,
    /// The number of object rows: the changes since the start, plus the rows that were there before once they are
    /// counted.
    keys: Arc<AtomicI64>,
    reclaiming: Reclaiming,
    directory: Arc<DataDirectory>,
}

impl Disk {
    /// Opens the store of a directory.
    pub(super) fn open(
        directory: &Arc<DataDirectory>,
        volume: Arc<Volume>,
        durability: Durability,
    ) -> Result<Self, StorageError> {
        let engine = directory.engine().open(&directory.store(), &volume)?;
        let values = Values::open(Directory(directory.values()))?;
        if directory.has_values() {
            values.turn_on();
        }
        let files = directory.journal().map_err(|error| StorageError::Io(error.to_string()))?;
        let journaled = Journaled::open(engine.clone(), files, JOURNAL_FILE_BYTES, values, volume)?;
        let count = engine.count(Table::Objects)?;
        let (barrier, keys, reclaiming) = Default::default();
        let disk =
            Self { engine: Arc::new(journaled), durability, barrier, keys, reclaiming, directory: directory.clone() };
        disk.count_keys(count);
        Ok(disk)
    }

    /// Records the level that programs need to open this directory.
    pub(super) fn need(&self, level: Level) -> Result<(), StorageError> {
        self.directory.need(level).map_err(|error| StorageError::Io(error.to_string()))?;
        if self.directory.has_values() {
            self.engine.values.turn_on();
        }
        Ok(())
    }

    /// The name of the engine, for display.
    pub(super) fn name(&self) -> &'static str {
        self.directory.engine().as_str()
    }

    /// The durability that a write needs before it is acknowledged.
    pub(super) const fn durability(&self) -> Durability {
        self.durability
    }

    pub(super) fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.engine.get(space.into(), key).inspect_err(|error| self.note(error))
    }

    pub(super) fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<Page, StorageError> {
        self.engine.scan(space.into(), from, to, limit).inspect_err(|error| self.note(error))
    }

    fn note(&self, error: &StorageError) {
        if let StorageError::Corrupt(_) = error {
            self.meters().damaged_reads.inc();
        }
    }

    pub(super) fn apply(&self, batch: Batch) -> Result<(), StorageError> {
        self.check_room(batch.room)?;
        let (more_objects, is_promise) = (batch.more_objects, batch.is_promise);
        let is_deletion = batch.room == Room::Tombstones || more_objects < 0;
        let writes = batch.changes.into_iter();
        let writes = writes.map(|change| Write { table: change.space.into(), key: change.key, row: change.row });
        let writes: Vec<Write> = writes.collect();
        let changes = writes.len();
        self.write(writes, is_promise)?;
        if self.engine.values.changed(changes) {
            self.reclaiming.sweep(&self.engine, &self.directory);
        }
        self.keys.fetch_add(more_objects, Ordering::Relaxed);
        self.reclaiming.changed(is_deletion);
        let are_most_gone = more_objects < 0 && self.reclaiming.removed(more_objects.unsigned_abs(), self.keys());
        if are_most_gone || is_deletion && self.free_bytes().is_ok_and(|free| !self.takes_values(free)) {
            self.reclaim();
        }
        Ok(())
    }

    fn write(&self, batch: Vec<Write>, is_promise: bool) -> Result<(), StorageError> {
        self.engine.write(batch)?;
        self.barrier.wrote(is_promise);
        Ok(())
    }

    /// True if a batch that needs this kind of space is taken.
    pub(super) fn has_room(&self, room: Room) -> bool {
        self.check_room(room).is_ok()
    }

    /// The free space. Starts reclaiming if there is too little for values. It ignores the working space of that run: a
    /// caller that polls would otherwise start the next one for ever.
    pub(super) fn free_space(&self) -> FreeSpace {
        let free = self.free_bytes().unwrap_or(0);
        if self.keeps_reserve(free) {
            return FreeSpace::Ample;
        }
        self.reclaim();
        match free {
            ..EXHAUSTED_BYTES => FreeSpace::Exhausted,
            EXHAUSTED_BYTES..LAST_RESERVE_BYTES => FreeSpace::Low,
            LAST_RESERVE_BYTES.. => FreeSpace::Reserve,
        }
    }

    /// Refuses a batch that has no room. Batches that remove rows or save a machine's own state always fit into the
    /// reserve.
    fn check_room(&self, room: Room) -> Result<(), StorageError> {
        if room == Room::None {
            return Ok(());
        }
        let free = self.free_bytes()?;
        if self.takes_values(free) || room == Room::Tombstones && free >= LAST_RESERVE_BYTES {
            return Ok(());
        }
        self.reclaim();
        Err(StorageError::Full)
    }

    fn takes_values(&self, free: u64) -> bool {
        let working = if self.reclaiming.is_running() { RECLAIM_BYTES } else { 0 };
        self.keeps_reserve(free.saturating_sub(working))
    }

    fn keeps_reserve(&self, free: u64) -> bool {
        let left = free.saturating_sub(self.engine.spare_bytes());
        left >= UNALLOCATED_RESERVE_BYTES && left.saturating_add(self.engine.reusable_bytes()) >= RESERVE_BYTES
    }

    fn reclaim(&self) {
        let free_wanted = self.engine.spare_bytes() + RESERVE_BYTES + RECLAIM_BYTES;
        self.reclaiming.request(&self.engine, &self.directory, free_wanted);
    }

    /// Makes everything durable, and moves the journal's rows into the engine if there is free space for that.
    pub(super) fn checkpoint(&self) -> Result<(), StorageError> {
        self.sync()?;
        match self.engine.give_all() {
            Ok(()) | Err(StorageError::Full) => self.engine.sync(),
            Err(error) => Err(error),
        }
    }

    /// Returns once everything that was applied before the call has the durability of this store. Batches that must
    /// survive a power cut are on the disk then, whatever the durability.
    pub(super) fn settle(&self) -> Result<(), StorageError> {
        if self.durability == Durability::Sync || self.barrier.owes_a_promise() { self.sync() } else { self.flush() }
    }

    fn flush(&self) -> Result<(), StorageError> {
        self.barrier.flush(|| self.engine.flush())
    }

    /// Returns once everything that was applied before the call is on the disk.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        self.barrier.sync(|| {
            let _timer = self.meters().fsync.start_timer();
            self.engine.sync()
        })
    }

    /// The metrics of the store.
    pub(super) fn meters(&self) -> &StoreMeters {
        &self.engine.volume.meters
    }

    /// The number of object rows.
    pub(super) fn keys(&self) -> u64 {
        u64::try_from(self.keys.load(Ordering::Relaxed)).unwrap_or(0)
    }

    /// The size of all files in bytes.
    pub(super) fn disk_bytes(&self) -> u64 {
        self.engine.disk_bytes()
    }

    /// The free bytes on the file system.
    pub(super) fn free_bytes(&self) -> Result<u64, StorageError> {
        self.engine.volume.free_bytes()
    }

    /// The error after which nothing can be written any more, if there was one.
    pub(super) fn failure(&self) -> Option<&StorageError> {
        self.engine.volume.failure()
    }

    /// The rows of the operation log, by rising number.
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

    /// Adds rows to the operation log and removes old ones. Returns once the operating system has them; the disk may
    /// not have them yet. On a disk that is too full for deletions it stays as it is: reads must take no space.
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

    /// Counts the rows that were there at the start and adds them to the counter. There may be many, so it has its own
    /// thread.
    fn count_keys(&self, count: Count) {
        let keys = Arc::clone(&self.keys);
        let add = move || match count() {
            Ok(count) => {
                keys.fetch_add(i64::try_from(count).unwrap_or(i64::MAX), Ordering::Relaxed);
            }
            Err(error) => tracing::warn!("the keys in the store cannot be counted: {error}"),
        };
        if let Err(error) = thread::Builder::new().name("count-keys".into()).spawn(add) {
            tracing::warn!("the keys in the store are not counted: {error}");
        }
    }
}
