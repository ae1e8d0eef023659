//! Garbage collection of the value log: removes the files with the most garbage, after moving their live rows. There is
//! no count of a file's live rows, so each sweep scans the tables.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::storage::{PageLimit, StorageError};

use super::journaled::Journaled;
use super::table::Table;
use super::values::{Folder, Pointer};

/// The number of rows scanned in one step.
const PAGE: PageLimit = PageLimit { rows: 1_000, bytes: 1_024 * 1_024 };

/// The number of live rows that one scan lists. It bounds the memory of a sweep, however many rows the store has.
const LISTED_ROWS_MAX: u64 = 256 * 1_024;

/// The headroom below which even almost entirely live files are rewritten.
const SCARCE_BYTES: u64 = 256 * 1_024 * 1_024;

/// Each sweep closes the current file, so a slow writer leaves many small ones. Once there are more than
/// [`SMALL_FILES_MAX`], they are rewritten into one.
const SMALL_FILE_BYTES: u64 = 1_024 * 1_024;
const SMALL_FILES_MAX: usize = 16;

/// A large row that is still referenced.
struct LiveRow {
    table: Table,
    key: Bytes,
    pointer: Pointer,
}

/// A closed file, with the number and estimated size of its live rows.
struct Candidate {
    number: u32,
    bytes: u64,
    live_rows: u64,
    live_bytes: u64,
    /// The live share, rounded up; 0 for one of too many small files.
    percent: u64,
}

impl Candidate {
    const fn garbage(&self) -> u64 {
        self.bytes.saturating_sub(self.live_bytes)
    }
}

/// The live rows of one size class in one file, and the total size of a sample of them.
#[derive(Default)]
struct SizeClass {
    rows: u64,
    sampled_bytes: u64,
}

/// Returns the live share up to which a file is rewritten. A quarter is always worth moving; more only while the
/// garbage exceeds half of the headroom.
const fn live_percent_max(garbage: u64, headroom: u64) -> u64 {
    match headroom {
        _ if garbage <= headroom / 2 => 25,
        SCARCE_BYTES.. => 75,
        _ => 99,
    }
}

impl<F: Folder> Journaled<F> {
    /// Sweeps as on a disk with ample free space.
    #[cfg(test)]
    pub(super) fn sweep(&self) -> Result<(), StorageError> {
        self.sweep_for(|| u64::MAX).map(drop)
    }

    /// Removes files, emptiest first, as far as the current `headroom` calls for. Returns the size of the live rows. May
    /// be slow, and must not run concurrently with itself.
    ///
    /// # Errors
    /// `Full` if a file is kept because there is no free space for its live rows.
    pub(super) fn sweep_for(&self, headroom: impl Fn() -> u64) -> Result<u64, StorageError> {
        let files = self.candidates(headroom())?;
        let mut garbage = files.iter().map(Candidate::garbage).sum();
        let (mut swept, mut listed) = (Ok(files.iter().map(|file| file.live_bytes).sum()), BTreeMap::new());
        for (index, file) in files.iter().enumerate() {
            let percent_max = live_percent_max(garbage, headroom());
            if file.percent > percent_max {
                break;
            }
            if file.live_bytes > self.volume.usable_bytes() {
                swept = Err(StorageError::Full);
                continue;
            }
            if file.live_rows > 0 && !listed.contains_key(&file.number) {
                let mut rows = 0;
                let next = files[index..].iter().take_while(|next| {
                    rows += next.live_rows;
                    rows <= LISTED_ROWS_MAX && next.percent <= percent_max
                });
                listed = self.live_rows_of(next.chain([file]).map(|next| next.number))?;
            }
            self.evacuate(file.number, &listed.remove(&file.number).unwrap_or_default())?;
            garbage -= file.garbage();
        }
        swept
    }

    /// Closes the current file, and returns all files, emptiest first.
    fn candidates(&self, headroom: u64) -> Result<Vec<Candidate>, StorageError> {
        let files = self.values.close();
        if files.is_empty() {
            return Ok(Vec::new());
        }
        // A pointer has only a size class, and an exact size costs a read. The error falls with the square root of the
        // sample size, so this one keeps it to a few percent of the headroom.
        let samples = (4 * self.values.disk_bytes() / headroom.max(1)).saturating_pow(2);
        let mut classes = BTreeMap::<(u32, u64), SizeClass>::new();
        self.for_each_live_row(|LiveRow { pointer, .. }| {
            let about = pointer.approximate_length();
            let class = classes.entry((pointer.number, about)).or_default();
            class.rows += 1;
            if class.rows <= samples {
                class.sampled_bytes += self.values.stored_bytes(pointer).unwrap_or(about);
            }
        })?;
        let joins_small = files.iter().filter(|(_, bytes)| *bytes < SMALL_FILE_BYTES).count() > SMALL_FILES_MAX;
        let candidate = |(number, bytes): (u32, u64)| {
            let (mut live_rows, mut live_bytes) = (0, 0);
            for ((_, about), class) in classes.range((number, 0)..=(number, u64::MAX)) {
                live_rows += class.rows;
                live_bytes += class.rows * class.sampled_bytes.checked_div(class.rows.min(samples)).unwrap_or(*about);
            }
            let is_joined = joins_small && bytes < SMALL_FILE_BYTES;
            let percent = if is_joined { 0 } else { u64::div_ceil(live_bytes * 100, bytes.max(1)) };
            Candidate { number, bytes, live_rows, live_bytes, percent }
        };
        let mut files: Vec<_> = files.into_iter().map(candidate).collect();
        files.sort_by_key(|file| (file.percent, file.live_rows));
        Ok(files)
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
                let page = self.scan_raw(table, &first, PAGE)?;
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
                    self.compare_and_swap(row.table, &row.key, &row.pointer.to_row(), pointer.to_row())?;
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
