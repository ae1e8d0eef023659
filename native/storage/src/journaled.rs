//! An engine with a write-ahead log. A write stays in memory until it is merged into the engine, and goes to the
//! journal when a caller flushes or syncs. Whenever a journal file is full, its writes are merged in bulk. The caller
//! decides when a write must be durable.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use quorate_core::storage::{Page, PageLimit, StorageError};

use super::CacheSize;
use super::bits::wide;
use super::change::Change;
use super::compression::decompress;
use super::engine::{Engine, Keys};
use super::journal::{Journal, PreviousGeneration, Record, Unsynced};
use super::locked;
use super::rows::{PageBuilder, Part, Rows, SortedRows};
use super::source::{Direct, Row, Source};
use super::stripe::{STRIPES, next_stripe};
use super::table::{Table, Tail, Write};
use super::unflushed::Unflushed;
use super::values::{Folder, MEDIUM_BYTES, Pointer, Values};
use super::volume::Volume;
use crate::blocking::blocking;

/// The size above which the pending record is written to the journal without waiting for a flush.
const RECORD_BYTES_MAX: usize = 1_024 * 1_024;
/// The size of the pending record above which objects and hints are rejected. Late acknowledgements do not slow down
/// the writers of a replica that a quorum can do without.
pub(super) const BACKLOG_BYTES_MAX: usize = 64 * 1_024 * 1_024;

/// The capacity up to which the buffer of a stripe is reused.
const KEPT_BUFFER_BYTES: usize = 32 * 1_024;

/// The maximum number of attempts to read a large row that is being moved concurrently.
const ATTEMPTS_MAX: u32 = 100;

/// Error text for a merge thread that has panicked.
const MERGE_PANICKED: &str = "the merge thread has panicked";

/// An engine, its journal, and the rows that are not merged yet.
pub(super) struct Journaled<F: Folder> {
    pub(super) engine: Arc<dyn Engine>,
    unflushed: Arc<Unflushed>,
    /// The first write error. After it the state of the disk is unknown, so no later write may be acknowledged.
    failure: Arc<OnceLock<StorageError>>,
    /// Lock this before a stripe of `unflushed` if both are needed.
    journal: Mutex<JournalWriter<F::File>>,
    /// See [`Self::defer_flushes`].
    defers_flushes: AtomicBool,
    sizes: Arc<Sizes>,
    pub(super) values: Arc<Values<F>>,
    pub(super) volume: Arc<Volume>,
}

/// Disk space of the files, as of the last merge. It is cached so that callers never wait for a disk.
#[derive(Default)]
struct Sizes {
    journal: AtomicU64,
    engine: AtomicU64,
    /// See [`Engine::spare_bytes`].
    spare: AtomicU64,
    /// See [`Engine::reusable_bytes`].
    reusable: AtomicU64,
    /// The bytes of the journal's records that the engine does not have yet.
    unmerged: AtomicU64,
}

impl Sizes {
    fn measure(&self, engine: &dyn Engine) {
        self.engine.store(engine.disk_bytes(), Ordering::Relaxed);
        self.spare.store(engine.spare_bytes(), Ordering::Relaxed);
        self.reusable.store(engine.reusable_bytes(), Ordering::Relaxed);
    }
}

/// What follows a rotation of the journal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rotation {
    Continue,
    Close,
}

/// The journal, and the merge that must finish before the next rotation.
struct JournalWriter<M> {
    journal: Journal<M>,
    /// The writes for the next record; otherwise empty. They are swapped with the stripes' buffers, so both keep their
    /// allocations.
    taken: [Vec<u8>; STRIPES],
    /// The record being written; otherwise empty.
    record: Record,
    merging: Option<JoinHandle<()>>,
    /// The size of the current generation's records.
    generation_bytes: u64,
}

impl<F: Folder> Journaled<F> {
    /// Opens an engine with a journal in two files, which may be empty, and replays the journal into the engine. Later
    /// merges happen whenever a file is full, at `file_bytes` or less.
    pub(super) fn open(
        engine: Arc<dyn Engine>,
        files: [F::File; 2],
        file_bytes: usize,
        values: Values<F>,
        volume: Arc<Volume>,
        cache: CacheSize,
    ) -> Result<Self, StorageError> {
        let journal = Journal::open(files, file_bytes, &volume, |records| {
            let mut rows = Rows::default();
            for record in records {
                for Write { table, key, row } in Write::all_in(record)? {
                    rows.set(table, Change::new(&key, row.as_deref()));
                }
            }
            engine.merge(&rows.sorted())
        })?;
        let sizes = Arc::<Sizes>::default();
        sizes.measure(&*engine);
        sizes.journal.store(wide(journal.bytes()), Ordering::Relaxed);
        let taken = [const { Vec::new() }; STRIPES];
        let writer = JournalWriter { journal, taken, record: Record::default(), merging: None, generation_bytes: 0 };
        Ok(Self {
            engine,
            unflushed: Arc::new(Unflushed::new(cache)),
            failure: Arc::default(),
            journal: Mutex::new(writer),
            defers_flushes: false.into(),
            sizes,
            values: Arc::new(values),
            volume,
        })
    }

    /// Reads the row under a key, as of the last batch.
    pub(super) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.get_from(&Direct, table, key)
    }

    pub(super) fn get_from(&self, source: &impl Source, table: Table, key: &[u8]) -> Row {
        for _ in 0..ATTEMPTS_MAX {
            let row = self.read(source, table, key)?;
            let Some(pointer) = row.as_ref().and_then(|row| self.values.pointer(table, row)) else {
                return Ok(row.map(decompress));
            };
            if let Some(row) = source.value(pointer, || self.read_value(table, key, pointer))? {
                return Ok(Some(decompress(row)));
            }
            // The row was moved or replaced meanwhile.
        }
        Err(StorageError::Corrupt("the file with a large value is missing".into()))
    }

    /// Reads a row from the value log. A medium one takes the place of its pointer in the cache, and is rewritten if it
    /// has a flipped bit.
    fn read_value(&self, table: Table, key: &[u8], pointer: Pointer) -> Result<Option<Bytes>, StorageError> {
        let read = self.values.get(pointer);
        match &read {
            Ok(Some(row)) if MEDIUM_BYTES.contains(&row.len()) => {
                let change = Change::new(key, Some(row));
                let stripe = self.unflushed.lock(table, key);
                if stripe.cache().get(table, key).is_some_and(|cached| cached.row() == Some(&pointer.to_row())) {
                    stripe.cache().write(table, &change);
                }
            }
            Err(StorageError::Corrupt(_)) => {
                let Some(row) = self.values.correct(pointer) else { return read };
                self.volume.corrected(format_args!("the value at {pointer}"));
                self.compare_and_swap(table, &Bytes::copy_from_slice(key), &pointer.to_row(), row.clone())?;
                return Ok(Some(row));
            }
            _ => {}
        }
        read
    }

    /// Reads a row as stored: for a large row, its pointer into the value log.
    fn read(&self, source: &impl Source, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let stripe = self.unflushed.lock(table, key);
        if let Some(row) = stripe.find(table, key) {
            return Ok(row);
        }
        let version = stripe.version(table);
        drop(stripe);
        let row = source.row(version, key, || self.engine.get(table, key))?;
        if let Some(row) = &row {
            let stripe = self.unflushed.lock(table, key);
            // A write may have replaced the row meanwhile.
            if stripe.version(table) == version && stripe.find(table, key).is_none() {
                stripe.cache().keep(table, &Change::new(key, Some(row)));
            }
        }
        Ok(row)
    }

    /// Reads rows from `from` (inclusive) to `to` (exclusive; `None` is unbounded), in order. A corrupt large row is
    /// returned empty, so that it fails the core's checksum.
    pub(super) fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<Page, StorageError> {
        self.scan_from(&Direct, table, from, to, limit)
    }

    pub(super) fn scan_from(
        &self,
        source: &impl Source,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<Page, StorageError> {
        self.page(source, table, from, to, limit, |key, row| {
            let Some(pointer) = self.values.pointer(table, &row) else { return Ok(Some(decompress(row))) };
            // The pointer may be stale by now.
            let value = source.value(pointer, || self.read_value(table, key, pointer)).transpose();
            match value.map_or_else(|| self.get_from(source, table, key), |row| row.map(decompress).map(Some)) {
                Err(StorageError::Corrupt(_)) => Ok(Some(Bytes::new())),
                row => row,
            }
        })
    }

    /// Reads rows from `from` (inclusive) as stored, with pointers in place of large rows.
    pub(super) fn scan_raw(&self, table: Table, from: &[u8], limit: PageLimit) -> Result<Page, StorageError> {
        self.page(&Direct, table, from, None, limit, |_, row| Ok(Some(row)))
    }

    /// Returns the last keys of a range in descending order, with those of some removed rows.
    pub(super) fn last_keys(&self, source: &impl Source, tail: &Tail) -> Keys {
        if tail.to <= tail.from {
            return Ok(Vec::new());
        }
        let mut keys = Vec::new();
        let mut merges = 0;
        let mut next = Some(tail.from.clone());
        while let Some(from) = next {
            let stripe = self.unflushed.lock(tail.table, &from);
            keys.extend(stripe.last_keys(tail));
            // The latest version of the engine has all that has left the memory of any of these stripes.
            merges = stripe.version(tail.table).merges;
            next = next_stripe(tail.table, &from, Some(&tail.to));
        }
        keys.extend(source.tail(merges, tail, || self.engine.last_keys(tail))?);
        keys.sort_unstable_by(|a, b| b.cmp(a));
        keys.dedup();
        keys.truncate(tail.count);
        Ok(keys)
    }

    /// Returns the pointer under a key that was written recently.
    pub(super) fn unmerged_pointer(&self, table: Table, key: &[u8]) -> Option<Pointer> {
        self.values.pointer(table, self.unflushed.lock(table, key).unmerged(table, key)?.row()?)
    }

    fn page(
        &self,
        source: &impl Source,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
        read: impl Fn(&[u8], Bytes) -> Result<Option<Bytes>, StorageError>,
    ) -> Result<Page, StorageError> {
        let mut builder = PageBuilder::new(limit);
        // The start of the next part, unless that is `from`.
        let mut resumed: Option<Bytes> = None;
        loop {
            let from = resumed.as_deref().unwrap_or(from);
            if to.is_some_and(|to| to <= from) {
                return Ok(builder.page);
            }
            let stripe_end = next_stripe(table, from, to);
            let to = stripe_end.as_deref().or(to);
            let stripe = self.unflushed.lock(table, from);
            if let Some(end) = stripe.gap_end(table, from) {
                resumed = Some(end);
                continue;
            }
            let part = Part::of(stripe.changes(table, from, to), stripe_end.clone(), limit);
            let version = stripe.version(table);
            drop(stripe);
            self.volume.meters.scanned_tombstones.inc_by(wide(part.removals()));
            let end = part.end.clone();
            let stored = source.range(version, from, to, || self.engine.range(table, from, to))?;
            let has_row = builder.add(part, stored, &read)?;
            let Some(end) = end else { return Ok(builder.page) };
            if builder.page.more {
                return Ok(builder.page);
            }
            // A gap lies within its stripe, because only writes to that stripe split it.
            if !has_row {
                self.unflushed.lock(table, from).note_gap(version, from, &end);
            }
            resumed = Some(end);
        }
    }

    /// Makes a batch visible atomically; a later write of the same key wins. A crash loses only the most recent
    /// batches, each as a whole, and never one that was synced.
    ///
    /// # Errors
    /// `Full` if there is no space for its large rows, and `Io` beyond [`BACKLOG_BYTES_MAX`]. In both cases nothing has
    /// changed. See also [`Volume::failure`].
    pub(super) fn write(&self, mut batch: Vec<Write>) -> Result<(), StorageError> {
        let defers = self.defers_flushes.load(Ordering::Relaxed);
        let is_data = |write: &Write| matches!(write.table, Table::Objects | Table::Hints) && write.row.is_some();
        if defers && self.unflushed.pending_bytes() > BACKLOG_BYTES_MAX && batch.iter().any(is_data) {
            return Err(StorageError::Io("the disk cannot keep up with the writes".into()));
        }
        let unreferenced = self.values.separate_large_rows(&mut batch).inspect_err(|_| self.check_values())?;
        self.check_failure()?;
        self.unflushed.add(&batch);
        // A flush may wait for a merge, which may wait behind a sweep that waits for this guard.
        drop(unreferenced);
        let pending = self.unflushed.pending_bytes();
        match pending {
            ..=RECORD_BYTES_MAX => Ok(()),
            _ if defers && pending <= 2 * BACKLOG_BYTES_MAX => self.try_flush().map(drop),
            // A last resort for the other rows, which cannot be rejected and have flow control of their own.
            _ => blocking(|| self.flush()),
        }
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.unflushed.pending_bytes() > BACKLOG_BYTES_MAX / 4
    }

    /// Keeps [`Self::write`] from waiting for fsyncs. From now on, another thread must flush after each batch.
    pub(super) fn defer_flushes(&self) {
        self.defers_flushes.store(true, Ordering::Relaxed);
    }

    /// Replaces a row if it is still stored as `old` (compare-and-swap).
    pub(super) fn compare_and_swap(
        &self,
        table: Table,
        key: &Bytes,
        old: &[u8],
        new: Bytes,
    ) -> Result<(), StorageError> {
        loop {
            // Every reader needs the lock, so the engine is read without it.
            let version = self.unflushed.lock(table, key).version(table);
            let stored = self.engine.get(table, key);
            self.check_failure()?;
            let mut stripe = self.unflushed.lock(table, key);
            // Not from the cache, which may hold a medium row in place of its pointer.
            let found = match stripe.unmerged(table, key) {
                Some(change) => change.to_row(),
                None if stripe.version(table) == version => stored?,
                None => continue,
            };
            if found.as_deref() == Some(old) {
                stripe.add(&Write { table, key: key.clone(), row: Some(new) });
            }
            return Ok(());
        }
    }

    /// Marks the store as failed if a write or an fsync of large rows has failed.
    pub(super) fn check_values(&self) {
        if let Some(error) = self.values.failure() {
            self.fail(error);
        }
    }

    /// Blocks until the operating system has everything written before the call, so that it survives a process crash.
    pub(super) fn flush(&self) -> Result<(), StorageError> {
        self.write_journal().map(drop)
    }

    /// Like [`Self::flush`], but does nothing and returns false if that could wait for an fsync.
    pub(super) fn try_flush(&self) -> Result<bool, StorageError> {
        let Ok(mut writer) = self.journal.try_lock() else { return Ok(false) };
        let mut stripes = self.unflushed.lock_all();
        // While the stripes are locked, their writes gain no pointer to a large row.
        if self.failure.get().is_some() || writer.journal.is_full() || self.values.needs_sync() {
            return Ok(false);
        }
        stripes.take_pending(&mut writer.taken);
        drop(stripes);
        self.fill_record(&mut writer);
        blocking(|| self.append(&mut writer)).inspect_err(|error| self.fail(error)).map(|()| true)
    }

    /// Blocks until everything written before the call is durable, so that it survives a power failure. The fsync does
    /// not block callers of [`Self::flush`].
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        let unsynced = self.write_journal()?;
        unsynced.sync().inspect_err(|error| self.fail(error))
    }

    /// Records a failure: no later write is accepted.
    fn fail(&self, error: &StorageError) {
        self.failure.get_or_init(|| error.clone());
        self.volume.fail(error);
    }

    fn check_failure(&self) -> Result<(), StorageError> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Writes the pending record to the journal. If the file is full, starts a merge, provided there is free space for
    /// it.
    fn write_journal(&self) -> Result<Unsynced<F::File>, StorageError> {
        let writer = &mut *locked(&self.journal);
        // The failure is recorded while the journal is locked, so that no record is written after an incomplete one.
        let rotation = (writer.journal.is_full() && self.can_merge()).then_some(Rotation::Continue);
        self.write_pending(writer, rotation).inspect_err(|error| self.fail(error))
    }

    fn can_merge(&self) -> bool {
        self.merge_bytes() < self.volume.usable_bytes()
    }

    /// Frees the space of overwritten and removed rows in the engine. May be slow.
    ///
    /// # Errors
    /// `Full` if it skipped work for lack of free space.
    pub(super) fn compact(&self) -> Result<(), StorageError> {
        let merged = self.rotate_and_merge(Rotation::Continue);
        let compacted = self.engine.reclaim();
        self.sizes.measure(&*self.engine);
        merged.and(compacted)
    }

    /// Blocks until every row written before the call is merged into the engine.
    ///
    /// # Errors
    /// `Full` if there is no free space for the merge, in which case the journal keeps the rows.
    pub(super) fn merge_all(&self) -> Result<(), StorageError> {
        self.rotate_and_merge(Rotation::Close)
    }

    fn rotate_and_merge(&self, rotation: Rotation) -> Result<(), StorageError> {
        let writer = &mut *locked(&self.journal);
        if !self.can_merge() || self.engine.is_behind() {
            return Err(StorageError::Full);
        }
        self.write_pending(writer, Some(rotation)).inspect_err(|error| self.fail(error))?;
        // Keep the journal locked until the merge finishes: the next rotation relies on the engine having these rows.
        match writer.merging.take().map(JoinHandle::join) {
            Some(Err(_)) => Err(StorageError::Io(MERGE_PANICKED.into())),
            _ => self.check_failure(),
        }
    }

    /// Writes the pending record to the journal. With a `rotation`, also starts merging the rows of the old file.
    fn write_pending(
        &self,
        writer: &mut JournalWriter<F::File>,
        rotation: Option<Rotation>,
    ) -> Result<Unsynced<F::File>, StorageError> {
        let rotate = rotation.is_some();
        if rotate && let Some(merging) = writer.merging.take() {
            merging.join().map_err(|_| StorageError::Io(MERGE_PANICKED.into()))?;
        }
        self.check_failure()?;
        let mut stripes = self.unflushed.lock_all();
        let merging = rotate.then(|| stripes.begin_merge());
        stripes.take_pending(&mut writer.taken);
        drop(stripes);
        self.fill_record(writer);
        if writer.record.len() > 0 {
            // Large rows must be durable before a record points to them.
            self.values.sync()?;
            self.append(writer)?;
        }
        if let Some(rows) = merging {
            // Rotation makes the records durable, so the engine never has rows that the journal could lose in a power
            // failure.
            writer.journal.rotate()?;
            if rotation == Some(Rotation::Continue) {
                writer.journal.preallocate()?;
            }
            writer.merging = Some(self.merge(
                rows,
                writer.journal.previous_generation(),
                std::mem::take(&mut writer.generation_bytes),
            )?);
        }
        Ok(writer.journal.unsynced())
    }

    /// Moves the writes that were taken from the stripes into the record.
    fn fill_record(&self, writer: &mut JournalWriter<F::File>) {
        for buffer in writer.taken.iter_mut().filter(|buffer| !buffer.is_empty()) {
            writer.record.add(buffer);
            buffer.clear();
            buffer.shrink_to(KEPT_BUFFER_BYTES);
        }
        writer.generation_bytes += wide(writer.record.len());
        self.sizes.unmerged.fetch_add(wide(writer.record.len()), Ordering::Relaxed);
    }

    /// Appends the record of [`Self::fill_record`], unless it is empty.
    fn append(&self, writer: &mut JournalWriter<F::File>) -> Result<(), StorageError> {
        if writer.record.len() > 0 {
            writer.journal.append(&mut writer.record)?;
            writer.record.clear();
            self.sizes.journal.store(wide(writer.journal.bytes()), Ordering::Relaxed);
        }
        Ok(())
    }

    /// Merges the rows of a generation into the engine, on a separate thread.
    fn merge(
        &self,
        frozen: Vec<Arc<Rows>>,
        previous: PreviousGeneration<F::File>,
        generation_bytes: u64,
    ) -> Result<JoinHandle<()>, StorageError> {
        let (engine, unflushed, sizes) =
            (Arc::clone(&self.engine), Arc::clone(&self.unflushed), Arc::clone(&self.sizes));
        let (volume, values) = (Arc::clone(&self.volume), Arc::clone(&self.values));
        let failure = Arc::clone(&self.failure);
        let merge = move || {
            let mut rows = SortedRows::of_disjoint(&frozen);
            // Its guard must outlive the frozen rows of the stripes, which hide the new pointers from a sweep.
            let separated = values.separate_medium_rows(&mut rows);
            let merged = (separated.as_ref().map_err(Clone::clone))
                .and_then(|_| engine.merge(&rows))
                .and_then(|()| previous.release())
                .inspect_err(|error| volume.fail(error));
            sizes.measure(&*engine);
            sizes.unmerged.fetch_sub(generation_bytes, Ordering::Relaxed);
            match merged {
                Ok(()) => unflushed.lock_all().end_merge(),
                Err(error) => _ = failure.set(error),
            }
            // Freeing many rows takes a while, so the locks are released first.
            drop((separated, rows, frozen));
        };
        thread::Builder::new().name("merge".into()).spawn(merge).map_err(|error| StorageError::Io(error.to_string()))
    }

    /// Returns the size of all files in bytes.
    pub(super) fn disk_bytes(&self) -> u64 {
        let sizes = self.sizes.engine.load(Ordering::Relaxed) + self.sizes.journal.load(Ordering::Relaxed);
        sizes + self.values.disk_bytes()
    }

    /// Returns the space that the engine will need for the unmerged rows. A B-tree may take twice their size, and an
    /// LSM tree needs their size again for compaction.
    pub(super) fn merge_bytes(&self) -> u64 {
        2 * (self.sizes.unmerged.load(Ordering::Relaxed) + wide(self.unflushed.pending_bytes()))
    }

    /// Returns the space that must stay free for the engine.
    pub(super) fn spare_bytes(&self) -> u64 {
        self.sizes.spare.load(Ordering::Relaxed) + self.merge_bytes()
    }

    /// Returns the space inside the engine's files that new rows can reuse.
    pub(super) fn reusable_bytes(&self) -> u64 {
        self.sizes.reusable.load(Ordering::Relaxed)
    }
}

impl<F: Folder> Drop for Journaled<F> {
    fn drop(&mut self) {
        let writer = self.journal.get_mut().unwrap_or_else(PoisonError::into_inner);
        if let Some(merging) = writer.merging.take() {
            // If the merge has failed, the journal still has the rows.
            let _ = merging.join();
        }
    }
}
