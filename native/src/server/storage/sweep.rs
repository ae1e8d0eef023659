//! Garbage collection of the value log: removes files whose rows are mostly obsolete, after moving their live rows.
//! There is no count of a file's live rows, so each run scans the tables. A run is due after many new bytes, or after a
//! number of changes in proportion to the number of large rows (see `Schedule`).

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use quorate_core::storage::{PageLimit, StorageError};

use super::journaled::Journaled;
use super::table::Table;
use super::values::{Folder, Percent, Pointer};

/// The number of rows scanned in one step.
const PAGE: PageLimit = PageLimit { rows: 1_000, bytes: 1_024 * 1_024 };

/// The number of files whose live rows one scan lists. It bounds the memory of a run, however many rows the store has.
const LISTED_FILES_MAX: usize = 32;

/// Each run closes the current file, so a slow writer leaves many small ones. Once there are more than
/// [`SMALL_FILES_MAX`], they are rewritten into one.
const SMALL_FILE_BYTES: u64 = 1_024 * 1_024;
const SMALL_FILES_MAX: usize = 16;

/// A large row that is still referenced.
struct LiveRow {
    table: Table,
    key: Bytes,
    pointer: Pointer,
}

impl<F: Folder> Journaled<F> {
    /// Removes value log files that are mostly obsolete. May be slow.
    pub(super) fn sweep(&self) -> Result<(), StorageError> {
        self.sweep_by(Pointer::approximate_length, || Percent::USUAL)
    }

    /// Like [`Self::sweep`], but also rewrites files with more live rows, and even almost entirely live ones until
    /// `free_wanted` bytes are free.
    pub(super) fn sweep_for(&self, free_wanted: u64) -> Result<(), StorageError> {
        let is_short = || self.volume.free_bytes().is_ok_and(|free| free < free_wanted);
        self.sweep_by(
            |pointer| self.values.stored_bytes(pointer).unwrap_or_else(|| pointer.approximate_length()),
            || if is_short() { Percent::FULL_DISK } else { Percent::RECLAIM },
        )
    }

    /// Removes the files whose live share is at most `live_max`, emptiest first.
    ///
    /// # Errors
    /// `Full` if a file is kept because there is no free space for its live rows.
    fn sweep_by(&self, bytes_of: impl Fn(Pointer) -> u64, live_max: impl Fn() -> Percent) -> Result<(), StorageError> {
        let mut last = self.values.schedule.begin();
        let begun = Instant::now();
        let mut files = with_small_files_as_sparse(self.values.close());
        let (mut in_use, mut rows) = (BTreeMap::<u32, u64>::new(), 0);
        if !files.is_empty() {
            self.for_each_live_row(|LiveRow { pointer, .. }| {
                *in_use.entry(pointer.number).or_default() += bytes_of(pointer);
                rows += 1;
            })?;
        }
        let used = |number: u32| in_use.get(&number).copied().unwrap_or(0);
        files.sort_by_key(|(number, size)| used(*number) * 1_000 / size.max(&1));
        let is_sparse = |(number, size): &(u32, u64)| used(*number) * 100 <= size * live_max().0;
        let (mut swept, mut listed) = (Ok(()), BTreeMap::new());
        for (index, (number, _)) in files.iter().enumerate().take_while(|(_, file)| is_sparse(file)) {
            if used(*number) > self.volume.usable_bytes() {
                swept = Err(StorageError::Full);
                continue;
            }
            if used(*number) > 0 && !listed.contains_key(number) {
                let next = files[index..].iter().take(LISTED_FILES_MAX).take_while(|file| is_sparse(file));
                listed = self.live_rows_of(next.map(|(number, _)| *number).chain([*number]))?;
            }
            self.evacuate(*number, &listed.remove(number).unwrap_or_default())?;
        }
        last.end(begun, rows, in_use.values().sum());
        swept
    }

    /// Returns the live rows of each of these files.
    fn live_rows_of(&self, files: impl Iterator<Item = u32>) -> Result<BTreeMap<u32, Vec<LiveRow>>, StorageError> {
        let mut listed: BTreeMap<u32, Vec<LiveRow>> = files.map(|number| (number, Vec::new())).collect();
        self.for_each_live_row(|row| {
            if let Some(rows) = listed.get_mut(&row.pointer.number) {
                rows.push(row);
            }
        })?;
        Ok(listed)
    }

    /// Visits all large rows that the tables point to. A concurrent merge is harmless: it only exposes newer rows,
    /// which point into files that were not closed.
    fn for_each_live_row(&self, mut visit: impl FnMut(LiveRow)) -> Result<(), StorageError> {
        for table in [Table::Objects, Table::Hints] {
            let mut from = Some(Vec::new());
            while let Some(first) = from {
                let page = self.stored(table, &first, PAGE)?;
                from = page.rows.last().filter(|_| page.more).map(|(key, _)| [&key[..], &[0]].concat());
                let pointers = page.rows.into_iter().filter_map(|(key, row)| {
                    let pointer = self.values.pointer(table, &row)?;
                    Some(LiveRow { table, key, pointer })
                });
                pointers.for_each(&mut visit);
            }
        }
        Ok(())
    }

    /// Moves the live rows out of a file and removes it. A file with a corrupt row is kept.
    fn evacuate(&self, number: u32, rows: &[LiveRow]) -> Result<(), StorageError> {
        for row in rows {
            match self.values.get(row.pointer) {
                Ok(Some(content)) => {
                    let pointer = self.values.put(&content).inspect_err(|_| self.check_values())?;
                    self.replace(row.table, &row.key, &row.pointer.to_row(), pointer.to_row())?;
                }
                Ok(None) => {}
                Err(StorageError::Corrupt(_)) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        // The changes that supersede pointers into this file must be durable first. Otherwise a power failure would
        // bring those pointers back.
        self.sync()?;
        self.values.remove(number)
    }
}

/// If there are too many small files, overstates their sizes so that they count as mostly obsolete.
fn with_small_files_as_sparse(mut files: Vec<(u32, u64)>) -> Vec<(u32, u64)> {
    let small: Vec<_> = files.iter_mut().map(|(_, size)| size).filter(|size| **size < SMALL_FILE_BYTES).collect();
    if small.len() > SMALL_FILES_MAX {
        for size in small {
            *size = 64 * SMALL_FILE_BYTES;
        }
    }
    files
}
