//! The value log (key-value separation). Large rows are written once, to separate files; the tables and the journal
//! hold only pointers to them. The files are append-only and filled one after another. `sweep` removes those that are
//! mostly obsolete.
//!
//! A *medium* row is not worth an fsync of its own. It goes to the journal whole, and to the value log when it is merged
//! into the engine, so that compactions do not copy it.
//!
//! The order of two fsyncs prevents dangling pointers: the journal points to a row only once that row is durable.

mod folder;
mod pointer;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_core::storage::StorageError;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::bits::{self, wide};
use super::change::Change;
use super::engine::{from_writing, is_media_error};
use super::journal::Medium as _;
use super::locked;
use super::rows::SortedRows;
use super::table::{Table, Write};
use crate::blocking::blocking;
pub(super) use folder::{Directory, Folder};
pub(super) use pointer::Pointer;

/// The minimum size of a row that bypasses the journal.
pub(super) const LARGE_BYTES: usize = 32 * 1_024;
/// The sizes of medium rows.
pub(super) const MEDIUM_BYTES: Range<usize> = 2 * 1_024..LARGE_BYTES;
/// The size at which a file is full; its last row may exceed it.
const FILE_BYTES: usize = Pointer::AT_MAX;
/// The size of the checksum and the length before each row.
const PREFIX_BYTES: usize = 12;
/// The number of uncorrectable rows that are remembered, and of unreadable ones.
const UNCORRECTABLE_MAX: usize = 4_096;
/// The time for which a row that the disk could not read fails without another attempt.
const UNREADABLE_FOR: Duration = Duration::from_secs(60);

/// The value log.
pub(super) struct Values<F: Folder> {
    folder: F,
    /// True if the engine's compactions would copy medium rows.
    takes_medium_rows: bool,
    state: Mutex<Files<F::File>>,
    /// Held by each batch with large rows until the tables point to them.
    unreferenced: RwLock<()>,
    /// The same for a merge with medium rows. It is held for long, so no batch may queue behind it.
    merging: Mutex<()>,
    /// Serialises fsyncs, because the operating system reports a failure to only one of them.
    syncing: Mutex<()>,
    /// Corrupt rows that no single bit explains. The search takes too long to repeat for each read.
    uncorrectable: Mutex<BTreeSet<Pointer>>,
    /// Limits that search to one core.
    searching: Mutex<()>,
    /// The rows that the disk has recently failed to read. A drive may retry for seconds before it reports that.
    unreadable: Mutex<BTreeMap<Pointer, (Instant, StorageError)>>,
    /// The first disk error in a write or an fsync.
    failure: OnceLock<StorageError>,
}

/// A guard for large rows that no table points to yet. It keeps their files from being removed.
pub(super) struct Unreferenced<'a>(#[expect(dead_code, reason = "only held")] Option<RwLockReadGuard<'a, ()>>);

/// The current file and the list of all files.
struct Files<M> {
    /// The number, handle and end offset of the current file, if there is one.
    current: Option<(u32, Arc<M>, usize)>,
    /// The files with rows that may not be durable yet.
    unsynced: Vec<Arc<M>>,
    /// The directories with new entries, which the next fsync of any file covers.
    directories: Vec<File>,
    /// The size of each file, by its number.
    sizes: Vec<(u32, u64)>,
    /// The number of the newest file, which may be gone. Reusing it would let a pointer name two rows in turn.
    newest: Option<u32>,
}

impl<F: Folder> Values<F> {
    pub(super) fn open(folder: F) -> Result<Self, StorageError> {
        let sizes = folder.files().map_err(failed)?;
        let state = Mutex::new(Files {
            current: None,
            unsynced: Vec::new(),
            directories: Vec::new(),
            newest: sizes.last().map(|(number, _)| *number),
            sizes,
        });
        let (unreferenced, merging, syncing, uncorrectable, failure) = Default::default();
        Ok(Self {
            folder,
            takes_medium_rows: false,
            state,
            unreferenced,
            merging,
            syncing,
            uncorrectable,
            searching: Mutex::default(),
            unreadable: Mutex::default(),
            failure,
        })
    }

    /// Sets whether merges move medium rows here.
    pub(super) fn with_medium_rows(self, takes_medium_rows: bool) -> Self {
        Self { takes_medium_rows, ..self }
    }

    const fn holds(table: Table) -> bool {
        matches!(table, Table::Objects | Table::Hints)
    }

    /// Decodes a table's row as a pointer, if it is one. Real rows of a pointer's length always go to the value log, so
    /// none is mistaken for a pointer.
    pub(super) fn pointer(&self, table: Table, row: &[u8]) -> Option<Pointer> {
        Pointer::read(row).filter(|_| Self::holds(table))
    }

    /// Writes the large rows of a batch and replaces them with pointers. After an error nothing points to them.
    pub(super) fn separate_large_rows(&self, batch: &mut [Write]) -> Result<Unreferenced<'_>, StorageError> {
        let is_large = |row: &Bytes| row.len() >= LARGE_BYTES || Pointer::read(row).is_some();
        let rows = batch.iter_mut().filter(|write| Self::holds(write.table)).filter_map(|write| write.row.as_mut());
        let mut large = rows.filter(|row| is_large(row)).peekable();
        if large.peek().is_none() {
            return Ok(Unreferenced(None));
        }
        blocking(|| {
            let unreferenced = self.unreferenced.read().unwrap_or_else(PoisonError::into_inner);
            for row in large {
                *row = self.put(row)?.to_row();
            }
            Ok(Unreferenced(Some(unreferenced)))
        })
    }

    /// Writes the medium rows durably, and replaces them with pointers. Those for which there is no space stay, and the
    /// engine stores them. The guard hides the new pointers from a sweep.
    pub(super) fn separate_medium_rows(
        &self,
        rows: &mut SortedRows,
    ) -> Result<Option<MutexGuard<'_, ()>>, StorageError> {
        if !self.takes_medium_rows {
            return Ok(None);
        }
        let mut merging = None;
        // A list of its own, so that no write to the journal waits for these files.
        let mut unsynced = Vec::new();
        for (table, change) in rows.iter_mut() {
            let Some(row) = change.row().filter(|row| MEDIUM_BYTES.contains(&row.len()) && Self::holds(table)) else {
                continue;
            };
            merging.get_or_insert_with(|| locked(&self.merging));
            let Ok((pointer, file)) = self.append(row) else { break };
            note_unsynced(&mut unsynced, file);
            *change = Change::new(change.key(), Some(&pointer.to_row()));
        }
        self.sync_files(&unsynced)?;
        self.failure().cloned().map_or(Ok(merging), Err)
    }

    /// Appends a row for the next [`Self::sync`], and returns its pointer.
    pub(super) fn put(&self, row: &[u8]) -> Result<Pointer, StorageError> {
        let (pointer, file) = self.append(row)?;
        note_unsynced(&mut locked(&self.state).unsynced, file);
        Ok(pointer)
    }

    fn append(&self, row: &[u8]) -> Result<(Pointer, Arc<F::File>), StorageError> {
        let length = u32::try_from(row.len()).map_err(|_| StorageError::Io("a row exceeds 4 GiB".into()))?;
        let (number, file, at) = self.reserve(row.len()).map_err(|error| self.write_error(&error))?;
        let pointer = Pointer::new(number, at, length);
        let prefix = [&checksum(pointer, row).to_le_bytes()[..], &length.to_le_bytes()].concat();
        let written = file.write(at, &prefix).and_then(|()| file.write(at + PREFIX_BYTES, row));
        written.map_err(|error| self.write_error(&error))?;
        Ok((pointer, file))
    }

    /// Reserves space for a row, in a new file if the current one is full.
    fn reserve(&self, row_bytes: usize) -> io::Result<(u32, Arc<F::File>, usize)> {
        let state = &mut *locked(&self.state);
        let (number, file, at) = match state.current.take().filter(|(_, _, end)| *end < FILE_BYTES) {
            Some(current) => current,
            None => {
                let number = state.free_number();
                // Opened now, when running out of descriptors only fails this row.
                state.directories = self.folder.prepare()?;
                let file = Arc::new(self.folder.create(number)?);
                state.sizes.push((number, 0));
                (number, file, 0)
            }
        };
        let end = at + PREFIX_BYTES + row_bytes;
        if let Some((_, size)) = state.sizes.last_mut() {
            *size = u64::try_from(end).expect("a length fits 64 bits");
        }
        state.current = Some((number, Arc::clone(&file), end));
        Ok((number, file, at))
    }

    /// Returns whether [`Self::sync`] has anything to do.
    pub(super) fn needs_sync(&self) -> bool {
        // The lock is held while a file is created, which the caller must not wait for.
        !self.state.try_lock().is_ok_and(|state| state.unsynced.is_empty())
    }

    /// Blocks until all rows appended before the call are durable.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        let unsynced = std::mem::take(&mut locked(&self.state).unsynced);
        self.sync_files(&unsynced)
    }

    /// Fails if any earlier fsync has failed, which may have lost these files' rows too.
    fn sync_files(&self, files: &[Arc<F::File>]) -> Result<(), StorageError> {
        files.iter().try_for_each(|file| {
            let _alone = locked(&self.syncing);
            self.failure().cloned().map_or(Ok(()), Err)?;
            let directories = std::mem::take(&mut locked(&self.state).directories);
            let synced = file.sync().and_then(|()| directories.iter().try_for_each(File::sync_all));
            synced.map_err(|error| self.failure.get_or_init(|| from_writing(&error)).clone())
        })
    }

    fn write_error(&self, error: &io::Error) -> StorageError {
        if is_media_error(error) {
            self.failure.get_or_init(|| from_writing(error)).clone()
        } else {
            from_writing(error)
        }
    }

    /// Returns the write or fsync error that has left the content of the files unknown, if any.
    pub(super) fn failure(&self) -> Option<&StorageError> {
        self.failure.get()
    }

    /// Returns the size of a row in its file; `None` if it cannot be read.
    pub(super) fn stored_bytes(&self, pointer: Pointer) -> Option<u64> {
        let mut prefix = [0; PREFIX_BYTES];
        self.folder.open(pointer.number).ok()?.read(pointer.at, &mut prefix).ok()?;
        let length = u32::from_le_bytes(*prefix.last_chunk()?);
        (Pointer::new(pointer.number, pointer.at, length) == pointer).then(|| u64::from(length) + wide(PREFIX_BYTES))
    }

    /// Reads a row. Returns `None` if its file is gone because the row was moved or replaced.
    pub(super) fn get(&self, pointer: Pointer) -> Result<Option<Bytes>, StorageError> {
        let file = match self.folder.open(pointer.number) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(error)),
        };
        let mut prefix = [0; PREFIX_BYTES];
        self.read(&file, pointer, 0, &mut prefix)?;
        let (sum, length) = prefix.split_at(8);
        let length = u32::from_le_bytes(length.try_into().expect("four bytes are left"));
        let corrupt = || StorageError::Corrupt(format!("the checksum of the large value at {pointer} does not match"));
        // A corrupt length could cause an arbitrarily large allocation.
        if Pointer::new(pointer.number, pointer.at, length) != pointer {
            return Err(corrupt());
        }
        let mut row = vec![0; usize::try_from(length).expect("a length fits memory")];
        self.read(&file, pointer, PREFIX_BYTES, &mut row)?;
        if checksum(pointer, &row).to_le_bytes() == sum { Ok(Some(row.into())) } else { Err(corrupt()) }
    }

    /// Reads part of a row, unless that is known to fail.
    fn read(&self, file: &F::File, pointer: Pointer, offset: usize, into: &mut [u8]) -> Result<(), StorageError> {
        self.check_readable(pointer)?;
        file.read(pointer.at + offset, into).map_err(|error| {
            let (is_bad_sector, error) = (is_media_error(&error), failed(error));
            if is_bad_sector {
                let mut unreadable = locked(&self.unreadable);
                if unreadable.len() >= UNCORRECTABLE_MAX {
                    unreadable.pop_first();
                }
                unreadable.insert(pointer, (Instant::now(), error.clone()));
            }
            error
        })
    }

    fn check_readable(&self, pointer: Pointer) -> Result<(), StorageError> {
        match locked(&self.unreadable).get(&pointer) {
            Some((at, error)) if at.elapsed() < UNREADABLE_FOR => Err(error.clone()),
            _ => Ok(()),
        }
    }

    /// Returns a corrupt medium row if a single flipped bit explains the corruption, in the row or in its prefix.
    pub(super) fn correct(&self, pointer: Pointer) -> Option<Bytes> {
        let is_hopeless = || self.check_readable(pointer).is_err() || locked(&self.uncorrectable).contains(&pointer);
        let _alone = (!is_hopeless()).then(|| locked(&self.searching)).filter(|_| !is_hopeless())?;
        let corrected = self.search_flipped_bit(pointer);
        let mut uncorrectable = locked(&self.uncorrectable);
        if corrected.is_none() && uncorrectable.insert(pointer) && uncorrectable.len() > UNCORRECTABLE_MAX {
            uncorrectable.pop_first();
        }
        corrected
    }

    fn search_flipped_bit(&self, pointer: Pointer) -> Option<Bytes> {
        let (file, mut prefix) = (self.folder.open(pointer.number).ok()?, [0; PREFIX_BYTES]);
        file.read(pointer.at, &mut prefix).ok()?;
        let (sum, length) = (bits::u64_at(&prefix, 0)?, u32::from_le_bytes(*prefix.last_chunk()?));
        let read = |length: u32| {
            let fits = Pointer::new(pointer.number, pointer.at, length) == pointer;
            let mut row = vec![0; usize::try_from(length).ok().filter(|bytes| fits && MEDIUM_BYTES.contains(bytes))?];
            file.read(pointer.at + PREFIX_BYTES, &mut row).ok().map(|()| row)
        };
        let is_intact = |row: &[u8]| (checksum(pointer, row) ^ sum).count_ones() <= 1;
        let lengths = (0..u32::BITS).map(|bit| length ^ (1 << bit)).chain([length]);
        let found = lengths.filter_map(read).find(|row| is_intact(row));
        let corrected = || read(length).and_then(|mut row| bits::correct_one(&mut row, is_intact).map(|_| row));
        found.or_else(corrected).map(Bytes::from)
    }

    /// Closes the current file, so that later rows go to a new one. Returns all files so far, once the tables point to
    /// their rows.
    pub(super) fn close(&self) -> Vec<(u32, u64)> {
        let _no_merge = locked(&self.merging);
        let _all_referenced = self.unreferenced.write().unwrap_or_else(PoisonError::into_inner);
        let mut state = locked(&self.state);
        state.current = None;
        state.sizes.clone()
    }

    /// Removes a file that nothing points to.
    pub(super) fn remove(&self, number: u32) -> Result<(), StorageError> {
        self.folder.remove(number).map_err(failed)?;
        let state = &mut *locked(&self.state);
        state.sizes.retain(|(other, _)| *other != number);
        locked(&self.unreadable).retain(|pointer, _| pointer.number != number);
        locked(&self.uncorrectable).retain(|pointer| pointer.number != number);
        Ok(())
    }

    /// Returns the size of all files in bytes.
    pub(super) fn disk_bytes(&self) -> u64 {
        locked(&self.state).sizes.iter().map(|(_, size)| size).sum()
    }
}

impl<M> Files<M> {
    /// Returns the first unused number after that of the last file. Numbers wrap around.
    fn free_number(&mut self) -> u32 {
        let after = |number: u32| (number + 1) & Pointer::NUMBER_MAX;
        let mut number = self.newest.map_or(0, after);
        while self.sizes.iter().any(|(taken, _)| *taken == number) {
            number = after(number);
        }
        *self.newest.insert(number)
    }
}

fn note_unsynced<M>(unsynced: &mut Vec<Arc<M>>, file: Arc<M>) {
    if !unsynced.iter().any(|other| Arc::ptr_eq(other, &file)) {
        unsynced.push(file);
    }
}

/// Returns a row's checksum. It is seeded with the pointer, so that no row can pass for another.
fn checksum(pointer: Pointer, row: &[u8]) -> u64 {
    xxh3_64_with_seed(row, pointer.seed())
}

fn failed(error: io::Error) -> StorageError {
    match error.kind() {
        io::ErrorKind::StorageFull => StorageError::Full,
        io::ErrorKind::UnexpectedEof => StorageError::Corrupt("a file of large values is truncated".into()),
        _ if is_media_error(&error) => StorageError::Corrupt(format!("the disk cannot read a large value: {error}")),
        _ => StorageError::Io(error.to_string()),
    }
}
