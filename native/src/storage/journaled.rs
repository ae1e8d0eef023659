//! An engine behind a journal. A write stays in memory until the engine has it, and goes to the journal when it must be
//! on the disk. The engine gets many writes at a time, whenever a file of the journal is full. It never decides when a
//! write must be on the disk.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use quorate_core::storage::{Page, PageLimit, StorageError};

use super::bits::wide;
use super::change::Change;
use super::engine::Engine;
use super::journal::{Journal, Medium, Record, TurnBefore, Unsynced};
use super::locked;
use super::recent::Recent;
use super::rows::{self, Rows};
use super::table::{Table, Write};
use super::values::{Folder, Values};
use super::volume::Volume;

/// The size above which a record is written to the journal before a caller asks for it.
const RECORD_BYTES_MAX: usize = 1_024 * 1_024;

/// The tries to read a large row that is moved meanwhile.
const TRIES_MAX: u32 = 100;

/// Error text for a merge thread that has panicked.
const MERGE_PANICKED: &str = "the thread that gives the engine its rows has failed";

/// An engine, its journal, and the rows that it does not have yet.
pub(super) struct Journaled<F: Folder> {
    engine: Arc<dyn Engine>,
    ahead: Arc<Mutex<Ahead>>,
    /// Lock this before `ahead` if both are needed.
    journal: Mutex<Filling<F::File>>,
    sizes: Arc<Sizes>,
    pub(super) values: Values<F>,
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

/// The rows that the engine may not have yet.
#[derive(Default)]
struct Ahead {
    rows: Rows,
    /// The rows that are being merged into the engine.
    merging: Arc<Rows>,
    /// The number of merges that have begun.
    merges: u64,
    recent: Recent,
    /// The writes that are not in the journal yet.
    record: Record,
    /// The first failed write. After it the content of the disk is unknown, and no later write may be acknowledged.
    failure: Option<StorageError>,
}

impl Ahead {
    /// Finds the row of a key, or its removal; `None` if only the engine knows.
    fn find(&mut self, table: Table, key: &[u8]) -> Option<Option<Bytes>> {
        if let Some(change) = self.recent.get(table, key) {
            return Some(change.to_row());
        }
        let change = self.rows.find(table, key).or_else(|| self.merging.find(table, key))?;
        self.recent.keep(table, change);
        Some(change.to_row())
    }

    fn add(&mut self, write: Write) {
        self.record.add(|bytes| postcard::to_extend(&write, bytes).expect("rows can be written"));
        let change = Change::new(&write.key, write.row.as_deref());
        self.recent.write(write.table, &change);
        self.rows.set(write.table, change);
    }
}

/// The journal, and the merge that must end before the journal can continue in its other file.
struct Filling<M> {
    journal: Journal<M>,
    /// The record that is written; empty between two writes. It takes turns with the pending one, so that both keep their memory.
    record: Record,
    merging: Option<JoinHandle<()>>,
    /// The bytes of the records of this turn.
    turn_bytes: u64,
}

impl<F: Folder> Journaled<F> {
    /// Opens an engine with a journal in two files, which may be empty. The engine first gets the rows that the journal
    /// has for it. It gets more whenever a file is full, at `file_bytes` or less.
    pub(super) fn open(
        engine: Arc<dyn Engine>,
        files: [F::File; 2],
        file_bytes: usize,
        values: Values<F>,
        volume: Arc<Volume>,
    ) -> Result<Self, StorageError> {
        let journal = Journal::open(files, file_bytes, &volume, |records| {
            let mut rows = Rows::default();
            for record in records {
                for Write { table, key, row } in Write::all_in(record)? {
                    rows.set(table, Change::new(&key, row.as_deref()));
                }
            }
            engine.merge(&rows)
        })?;
        let sizes = Arc::<Sizes>::default();
        sizes.measure(&*engine);
        sizes.journal.store(length(&journal), Ordering::Relaxed);
        let journal = Mutex::new(Filling { journal, record: Record::default(), merging: None, turn_bytes: 0 });
        Ok(Self { engine, ahead: Arc::default(), journal, sizes, values, volume })
    }

    /// Reads the row under a key, as of the last batch.
    pub(super) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        for _ in 0..TRIES_MAX {
            let row = self.read(table, key)?;
            let Some(place) = row.as_ref().and_then(|row| self.values.place(table, row)) else { return Ok(row) };
            if let Some(row) = self.values.get(place)? {
                return Ok(Some(row));
            }
            // The row was moved or replaced meanwhile.
        }
        Err(StorageError::Corrupt("the file with a large value is missing".into()))
    }

    /// Reads a row, or the place of a large one.
    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let (found, merges) = {
            let mut ahead = locked(&self.ahead);
            (ahead.find(table, key), ahead.merges)
        };
        if let Some(row) = found {
            return Ok(row);
        }
        let row = self.engine.get(table, key)?;
        if let Some(row) = &row {
            let mut ahead = locked(&self.ahead);
            // A write may have replaced the row meanwhile.
            if ahead.merges == merges && ahead.find(table, key).is_none() {
                ahead.recent.keep(table, &Change::new(key, Some(row)));
            }
        }
        Ok(row)
    }

    /// Reads rows from `from` (included) to `to` (excluded; `None` is the end), in order. A corrupt large row is
    /// returned as an empty one, which fails the core's checksum.
    pub(super) fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<Page, StorageError> {
        self.page(table, from, to, limit, |key, row| {
            let Some(place) = self.values.place(table, &row) else { return Ok(Some(row)) };
            // The place may be out of date by now.
            match self.values.get(place).transpose().map_or_else(|| self.get(table, key), |row| row.map(Some)) {
                Err(StorageError::Corrupt(_)) => Ok(Some(Bytes::new())),
                row => row,
            }
        })
    }

    /// Reads rows from `from` (included) on, with the places of large rows instead of these.
    pub(super) fn stored(&self, table: Table, from: &[u8], limit: PageLimit) -> Result<Page, StorageError> {
        self.page(table, from, None, limit, |_, row| Ok(Some(row)))
    }

    fn page(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
        read: impl Fn(&[u8], Bytes) -> Result<Option<Bytes>, StorageError>,
    ) -> Result<Page, StorageError> {
        if to.is_some_and(|to| to <= from) {
            return Ok(Page::default());
        }
        let changes = {
            let ahead = locked(&self.ahead);
            rows::first([&ahead.rows, &ahead.merging], table, from, to, limit)
        };
        rows::page(changes, self.engine.range(table, from, to)?, limit, read)
    }

    /// Makes a batch visible, all of it or nothing; a later write of the same key wins. A crash loses only the last
    /// batches, whole ones, and none that was synced.
    ///
    /// # Errors
    /// `Full` if there is no space for its large rows: then nothing has changed. See also [`Volume::failure`].
    pub(super) fn write(&self, mut batch: Vec<Write>) -> Result<(), StorageError> {
        let _unnamed = self.values.put_apart(&mut batch).inspect_err(|_| self.check_values())?;
        let mut ahead = locked(&self.ahead);
        if let Some(error) = &ahead.failure {
            return Err(error.clone());
        }
        batch.into_iter().for_each(|write| ahead.add(write));
        let is_large = ahead.record.len() > RECORD_BYTES_MAX;
        drop(ahead);
        if is_large { self.flush() } else { Ok(()) }
    }

    /// Replaces a row by another one, unless it has changed since it was read.
    pub(super) fn replace(&self, table: Table, key: &Bytes, old: &[u8], new: Bytes) -> Result<(), StorageError> {
        let mut ahead = locked(&self.ahead);
        if let Some(error) = &ahead.failure {
            return Err(error.clone());
        }
        let found = ahead.find(table, key).map_or_else(|| self.engine.get(table, key), Ok)?;
        if found.as_deref() == Some(old) {
            ahead.add(Write { table, key: key.clone(), row: Some(new) });
        }
        Ok(())
    }

    /// Fails the store if the disk has failed a write or an fsync of large rows.
    pub(super) fn check_values(&self) {
        if let Some(error) = self.values.failure() {
            self.fail(error);
        }
    }

    /// Returns once the operating system has everything that was written before the call. That survives a crash of the
    /// process.
    pub(super) fn flush(&self) -> Result<(), StorageError> {
        self.commit().map(drop)
    }

    /// Returns once the disk has everything that was written before the call. That survives a power cut. Callers of
    /// [`Self::flush`] do not wait for it.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        let unsynced = self.commit()?;
        unsynced.sync().inspect_err(|error| self.fail(error))
    }

    /// Records a failure: no later write is accepted.
    fn fail(&self, error: &StorageError) {
        locked(&self.ahead).failure.get_or_insert_with(|| error.clone());
        self.volume.fail(error);
    }

    /// Writes the pending record to the journal. If its file is full, the engine gets the rows, once there
    /// is free space for them.
    fn commit(&self) -> Result<Unsynced<F::File>, StorageError> {
        let filling = &mut *locked(&self.journal);
        // The failure is recorded while the journal is locked, so that no record is written after an incomplete one.
        let is_full = filling.journal.is_full() && self.can_merge();
        self.fill(filling, is_full).inspect_err(|error| self.fail(error))
    }

    fn can_merge(&self) -> bool {
        self.owed_bytes() < self.volume.usable_bytes()
    }

    /// Frees the space of removed rows; it works harder while fewer than `free_wanted` bytes are free. May take long.
    ///
    /// # Errors
    /// `Full` if it has left out work for lack of free space.
    pub(super) fn reclaim(&self, free_wanted: u64) -> Result<(), StorageError> {
        let swept = self.sweep_for(free_wanted);
        let merged = self.give_all();
        let compacted = self.engine.reclaim();
        self.sizes.measure(&*self.engine);
        swept.and(merged).and(compacted)
    }

    /// Returns once the engine has every row that was written before the call.
    ///
    /// # Errors
    /// `Full` if there is no free space for that; the journal keeps the rows then.
    pub(super) fn give_all(&self) -> Result<(), StorageError> {
        let filling = &mut *locked(&self.journal);
        if !self.can_merge() || self.engine.is_behind() {
            return Err(StorageError::Full);
        }
        self.fill(filling, true).inspect_err(|error| self.fail(error))?;
        // The journal stays locked until the merge ends, because its next turn relies on the engine having these rows.
        match filling.merging.take().map(JoinHandle::join) {
            Some(Err(_)) => Err(StorageError::Io(MERGE_PANICKED.into())),
            _ => locked(&self.ahead).failure.clone().map_or(Ok(()), Err),
        }
    }

    /// Writes the pending record to the journal. If `is_full`, continues in its other file, and gives the engine the
    /// rows of this one.
    fn fill(&self, filling: &mut Filling<F::File>, is_full: bool) -> Result<Unsynced<F::File>, StorageError> {
        if is_full && let Some(merging) = filling.merging.take() {
            merging.join().map_err(|_| StorageError::Io(MERGE_PANICKED.into()))?;
        }
        let merging = {
            let mut ahead = locked(&self.ahead);
            if let Some(error) = &ahead.failure {
                return Err(error.clone());
            }
            if is_full {
                ahead.merging = Arc::new(std::mem::take(&mut ahead.rows));
                ahead.merges += 1;
            }
            std::mem::swap(&mut ahead.record, &mut filling.record);
            is_full.then(|| Arc::clone(&ahead.merging))
        };
        if filling.record.len() > 0 {
            // A record names large rows only once the disk has them.
            self.values.sync()?;
            filling.turn_bytes += wide(filling.record.len());
            self.sizes.unmerged.fetch_add(wide(filling.record.len()), Ordering::Relaxed);
            filling.journal.append(&mut filling.record)?;
            filling.record.clear();
        }
        if let Some(rows) = merging {
            // A turn makes the records durable. So the engine never has rows that a power cut could take from the
            // journal.
            filling.journal.turn()?;
            filling.merging =
                Some(self.merge(rows, filling.journal.turn_before(), std::mem::take(&mut filling.turn_bytes))?);
        }
        self.sizes.journal.store(length(&filling.journal), Ordering::Relaxed);
        Ok(filling.journal.unsynced())
    }

    /// Merges the rows of a turn into the engine, on a separate thread.
    fn merge(
        &self,
        rows: Arc<Rows>,
        turn: TurnBefore<F::File>,
        turn_bytes: u64,
    ) -> Result<JoinHandle<()>, StorageError> {
        let (engine, ahead, sizes) = (Arc::clone(&self.engine), Arc::clone(&self.ahead), Arc::clone(&self.sizes));
        let volume = Arc::clone(&self.volume);
        let merge = move || {
            let merged = engine.merge(&rows).and_then(|()| turn.release()).inspect_err(|error| volume.fail(error));
            sizes.measure(&*engine);
            sizes.unmerged.fetch_sub(turn_bytes, Ordering::Relaxed);
            let mut ahead = locked(&ahead);
            match merged {
                Ok(()) => ahead.merging = Arc::default(),
                Err(error) => ahead.failure = Some(error),
            }
            drop(ahead);
            // Freeing many rows takes a while, so the lock is released first.
            drop(rows);
        };
        thread::Builder::new().name("merge".into()).spawn(merge).map_err(|error| StorageError::Io(error.to_string()))
    }

    /// The size of all files in bytes.
    pub(super) fn disk_bytes(&self) -> u64 {
        let sizes = self.sizes.engine.load(Ordering::Relaxed) + self.sizes.journal.load(Ordering::Relaxed);
        sizes + self.values.disk_bytes()
    }

    /// The bytes that the engine will take for the rows that it does not have yet. A B-tree may take twice their size,
    /// and an LSM tree needs as much again to compact them.
    fn owed_bytes(&self) -> u64 {
        2 * self.sizes.unmerged.load(Ordering::Relaxed)
    }

    /// The bytes that must stay free for the engine.
    pub(super) fn spare_bytes(&self) -> u64 {
        self.sizes.spare.load(Ordering::Relaxed) + self.owed_bytes()
    }

    /// The bytes inside the engine's files that new rows can use.
    pub(super) fn reusable_bytes(&self) -> u64 {
        self.sizes.reusable.load(Ordering::Relaxed)
    }
}

fn length<M: Medium>(journal: &Journal<M>) -> u64 {
    u64::try_from(journal.bytes()).expect("a length fits 64 bits")
}

impl<F: Folder> Drop for Journaled<F> {
    fn drop(&mut self) {
        let filling = self.journal.get_mut().unwrap_or_else(PoisonError::into_inner);
        if let Some(merging) = filling.merging.take() {
            // If the merge has failed, the journal still has the rows.
            let _ = merging.join();
        }
    }
}
