//! Large rows, each written once, into files of their own. Their tables, and the journal, hold only the places. The files
//! are filled one after the other and never changed. `sweep` removes those that are mostly out of date.
//!
//! The order of two fsyncs keeps a place from outliving its row: a journal names a row only once the disk has it.

mod folder;
mod place;
mod schedule;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;
use quorate_core::storage::StorageError;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::bits::wide;
use super::engine::{from_writing, is_damage};
use super::journal::Medium as _;
use super::locked;
use super::table::{Table, Write};
pub(super) use folder::{Directory, Folder};
pub(super) use place::Place;
pub(super) use schedule::Percent;
use schedule::Schedule;

/// The size from which a row is worth a place in a file of its own.
const LARGE_BYTES: usize = 32 * 1_024;
/// The size at which a file is full; its last row may exceed it.
const FILE_BYTES: usize = Place::AT_MAX;
/// The size of the checksum and the length before each row.
const PREFIX_BYTES: usize = 12;

/// The files of large rows.
pub(super) struct Values<F: Folder> {
    folder: F,
    /// False while an older program may still have to read the tables.
    is_on: AtomicBool,
    filling: Mutex<Filling<F::File>>,
    /// True if there may be files.
    has_files: AtomicBool,
    /// Locked by each batch with large rows, until the tables name them.
    unnamed: RwLock<()>,
    pub(super) schedule: Schedule,
    /// The first write or fsync that the disk has failed.
    failure: OnceLock<StorageError>,
}

/// Large rows that no table names yet. Their files stay as long as this does.
pub(super) struct Unnamed<'a>(#[expect(dead_code, reason = "only held")] Option<RwLockReadGuard<'a, ()>>);

/// The file that is being filled, and all others.
struct Filling<M> {
    /// The number and the end of the file, if there is one.
    current: Option<(u32, Arc<M>, usize)>,
    /// The files with rows that the disk may not have yet.
    unsynced: Vec<Arc<M>>,
    /// The size of each file, by its number.
    sizes: Vec<(u32, u64)>,
}

impl<F: Folder> Values<F> {
    pub(super) fn open(folder: F) -> Result<Self, StorageError> {
        let sizes = folder.files().map_err(failed)?;
        let has_files = AtomicBool::new(!sizes.is_empty());
        let filling = Mutex::new(Filling { current: None, unsynced: Vec::new(), sizes });
        let (is_on, unnamed, schedule, failure) = Default::default();
        Ok(Self { folder, is_on, filling, has_files, unnamed, schedule, failure })
    }

    /// Begins to use places. From then on, no program that does not know of them may open the directory.
    pub(super) fn turn_on(&self) {
        self.is_on.store(true, Ordering::Release);
    }

    fn holds(&self, table: Table) -> bool {
        matches!(table, Table::Objects | Table::Hints) && self.is_on.load(Ordering::Acquire)
    }

    /// The place that a row of a table names, if it is one. Rows of that length are always put here, so no row is
    /// mistaken for a place.
    pub(super) fn place(&self, table: Table, row: &[u8]) -> Option<Place> {
        Place::read(row).filter(|_| self.holds(table))
    }

    /// Writes the large rows of a batch, and leaves their places in it. After an error nothing names them.
    pub(super) fn put_apart(&self, batch: &mut [Write]) -> Result<Unnamed<'_>, StorageError> {
        let is_large = |row: &Bytes| row.len() >= LARGE_BYTES || Place::read(row).is_some();
        let rows = batch.iter_mut().filter(|write| self.holds(write.table)).filter_map(|write| write.row.as_mut());
        let mut large = rows.filter(|row| is_large(row)).peekable();
        if large.peek().is_none() {
            return Ok(Unnamed(None));
        }
        let unnamed = self.unnamed.read().unwrap_or_else(PoisonError::into_inner);
        for row in large {
            *row = self.put(row)?.to_row();
        }
        Ok(Unnamed(Some(unnamed)))
    }

    /// Notes changes of rows. Returns true if it is time to look for files that can be removed.
    pub(super) fn changed(&self, rows: usize) -> bool {
        self.has_files.load(Ordering::Relaxed) && self.schedule.changed(rows)
    }

    /// Writes a row.
    pub(super) fn put(&self, row: &[u8]) -> Result<Place, StorageError> {
        let length = u32::try_from(row.len()).map_err(|_| StorageError::Io("a row of more than 4 GiB".into()))?;
        let (number, file, at) = self.reserve(row.len()).map_err(|error| self.not_written(&error))?;
        let place = Place::new(number, at, length);
        let prefix = [&checksum(place, row).to_le_bytes()[..], &length.to_le_bytes()].concat();
        self.schedule.wrote(row.len());
        let written = file.write(at, &prefix).and_then(|()| file.write(at + PREFIX_BYTES, row));
        written.map_err(|error| self.not_written(&error))?;
        let unsynced = &mut locked(&self.filling).unsynced;
        if !unsynced.iter().any(|other| Arc::ptr_eq(other, &file)) {
            unsynced.push(file);
        }
        Ok(place)
    }

    /// Reserves room for a row, in a new file if the current one is full.
    fn reserve(&self, row_bytes: usize) -> io::Result<(u32, Arc<F::File>, usize)> {
        let filling = &mut *locked(&self.filling);
        let (number, file, at) = match filling.current.take().filter(|(_, _, end)| *end < FILE_BYTES) {
            Some(current) => current,
            None => {
                let number = filling.free_number();
                let file = Arc::new(self.folder.create(number)?);
                filling.sizes.push((number, 0));
                self.has_files.store(true, Ordering::Relaxed);
                (number, file, 0)
            }
        };
        let end = at + PREFIX_BYTES + row_bytes;
        if let Some((_, size)) = filling.sizes.last_mut() {
            *size = u64::try_from(end).expect("a length fits 64 bits");
        }
        filling.current = Some((number, Arc::clone(&file), end));
        Ok((number, file, at))
    }

    /// Returns once the disk has all rows that were put here before the call.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        let unsynced = std::mem::take(&mut locked(&self.filling).unsynced);
        unsynced.iter().try_for_each(|file| file.sync()).map_err(|error| self.not_written(&error))
    }

    fn not_written(&self, error: &io::Error) -> StorageError {
        if is_damage(error) { self.failure.get_or_init(|| from_writing(error)).clone() } else { from_writing(error) }
    }

    /// The error of a write or an fsync after which the content of the files is unknown, if there was one.
    pub(super) fn failure(&self) -> Option<&StorageError> {
        self.failure.get()
    }

    /// The bytes that a row takes in its file; `None` if that cannot be read.
    pub(super) fn stored_bytes(&self, place: Place) -> Option<u64> {
        let mut prefix = [0; PREFIX_BYTES];
        self.folder.open(place.number).ok()?.read(place.at, &mut prefix).ok()?;
        let length = u32::from_le_bytes(*prefix.last_chunk()?);
        (Place::new(place.number, place.at, length) == place).then(|| u64::from(length) + wide(PREFIX_BYTES))
    }

    /// Reads a row; `None` if its file is gone, because the row was moved or replaced.
    pub(super) fn get(&self, place: Place) -> Result<Option<Bytes>, StorageError> {
        let file = match self.folder.open(place.number) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(error)),
        };
        let mut prefix = [0; PREFIX_BYTES];
        file.read(place.at, &mut prefix).map_err(failed)?;
        let (sum, length) = prefix.split_at(8);
        let length = u32::from_le_bytes(length.try_into().expect("four bytes are left"));
        let damaged = || StorageError::Corrupt(format!("the checksum of the large value at {place} does not fit"));
        // A damaged length could ask for any amount of memory.
        if Place::new(place.number, place.at, length) != place {
            return Err(damaged());
        }
        let mut row = vec![0; usize::try_from(length).expect("a length fits memory")];
        file.read(place.at + PREFIX_BYTES, &mut row).map_err(failed)?;
        if checksum(place, &row).to_le_bytes() == sum { Ok(Some(row.into())) } else { Err(damaged()) }
    }

    /// Lets later rows go into a new file. Returns all files so far, whose rows the tables name by now.
    pub(super) fn close(&self) -> Vec<(u32, u64)> {
        let _all_named = self.unnamed.write().unwrap_or_else(PoisonError::into_inner);
        let mut filling = locked(&self.filling);
        filling.current = None;
        filling.sizes.clone()
    }

    /// Removes a file that nothing names.
    pub(super) fn remove(&self, number: u32) -> Result<(), StorageError> {
        self.folder.remove(number).map_err(failed)?;
        let filling = &mut *locked(&self.filling);
        filling.sizes.retain(|(other, _)| *other != number);
        self.has_files.store(!filling.sizes.is_empty(), Ordering::Relaxed);
        Ok(())
    }

    /// The size of all files in bytes.
    pub(super) fn disk_bytes(&self) -> u64 {
        locked(&self.filling).sizes.iter().map(|(_, size)| size).sum()
    }
}

impl<M> Filling<M> {
    /// The number after the last one that no file has. Numbers begin again after the highest one.
    fn free_number(&self) -> u32 {
        let after = |number: u32| (number + 1) & Place::NUMBER_MAX;
        let mut number = self.sizes.last().map_or(0, |(last, _)| after(*last));
        while self.sizes.iter().any(|(taken, _)| *taken == number) {
            number = after(number);
        }
        number
    }
}

/// The checksum of a row depends on its place, so no row passes for another.
fn checksum(place: Place, row: &[u8]) -> u64 {
    xxh3_64_with_seed(row, place.seed())
}

fn failed(error: io::Error) -> StorageError {
    match error.kind() {
        io::ErrorKind::StorageFull => StorageError::Full,
        io::ErrorKind::UnexpectedEof => StorageError::Corrupt("a file of large values is cut off".into()),
        _ if is_damage(&error) => StorageError::Corrupt(format!("the disk cannot read a large value: {error}")),
        _ => StorageError::Io(error.to_string()),
    }
}
