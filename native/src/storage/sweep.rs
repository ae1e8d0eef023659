//! Removes files whose rows are mostly out of date, and moves the few others. Nobody counts the rows of a file that are
//! still needed, so each run looks through the tables. The store says when a run is due: after many new bytes, or after
//! as many changes as there are large rows.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use quorate_core::storage::{PageLimit, StorageError};

use super::journaled::Journaled;
use super::table::Table;
use super::values::{Folder, Percent, Place};

/// The rows that are looked at in one step.
const PAGE: PageLimit = PageLimit { rows: 1_000, bytes: 1_024 * 1_024 };

/// A large row that is still needed.
struct Needed {
    table: Table,
    key: Bytes,
    place: Place,
}

impl<F: Folder> Journaled<F> {
    /// Removes files of large rows that are mostly out of date. May take long.
    pub(super) fn sweep(&self) -> Result<(), StorageError> {
        self.sweep_by(Place::length_about, || Percent::USUAL)
    }

    /// As [`Self::sweep`], but also rewrites fuller files, and nearly full ones until so many bytes are free.
    pub(super) fn sweep_for(&self, free_wanted: u64) -> Result<(), StorageError> {
        let is_short = || self.volume.free_bytes().is_ok_and(|free| free < free_wanted);
        self.sweep_by(
            |place| self.values.stored_bytes(place).unwrap_or_else(|| place.length_about()),
            || if is_short() { Percent::FULL_DISK } else { Percent::RECLAIM },
        )
    }

    /// Removes files, the emptiest first, of which at most `needed_max` is needed.
    ///
    /// # Errors
    /// `Full` if a file stays because there is no free space for its rows.
    fn sweep_by(&self, bytes_of: impl Fn(Place) -> u64, needed_max: impl Fn() -> Percent) -> Result<(), StorageError> {
        let mut last = self.values.schedule.begin();
        let begun = Instant::now();
        let mut files = self.values.close();
        let needed = if files.is_empty() { Vec::new() } else { self.needed()? };
        let mut in_use: BTreeMap<u32, u64> = BTreeMap::new();
        for Needed { place, .. } in &needed {
            *in_use.entry(place.number).or_default() += bytes_of(*place);
        }
        let used = |number: u32| in_use.get(&number).copied().unwrap_or(0);
        files.sort_by_key(|(number, size)| used(*number) * 1_000 / size.max(&1));
        let mut swept = Ok(());
        for (number, _) in files.into_iter().filter(|(number, size)| used(*number) * 100 <= size * needed_max().0) {
            if used(number) > self.volume.usable_bytes() {
                swept = Err(StorageError::Full);
            } else {
                self.empty(number, needed.iter().filter(|row| row.place.number == number))?;
            }
        }
        last.end(begun, needed.len(), in_use.values().sum());
        swept
    }

    /// All large rows that the tables name. A merge meanwhile does no harm: it only shows newer rows, whose places are in
    /// files that were not closed.
    fn needed(&self) -> Result<Vec<Needed>, StorageError> {
        let mut needed = Vec::new();
        for table in [Table::Objects, Table::Hints] {
            let mut from = Some(Vec::new());
            while let Some(first) = from {
                let page = self.stored(table, &first, PAGE)?;
                from = page.rows.last().filter(|_| page.more).map(|(key, _)| [&key[..], &[0]].concat());
                let places = page.rows.into_iter().filter_map(|(key, row)| {
                    let place = self.values.place(table, &row)?;
                    Some(Needed { table, key, place })
                });
                needed.extend(places);
            }
        }
        Ok(needed)
    }

    /// Moves the rows that are left in a file, and removes it. A file with a damaged row stays.
    fn empty<'a>(&self, number: u32, rows: impl Iterator<Item = &'a Needed>) -> Result<(), StorageError> {
        for row in rows {
            match self.values.get(row.place) {
                Ok(Some(content)) => {
                    let place = self.values.put(&content).inspect_err(|_| self.check_values())?;
                    self.replace(row.table, &row.key, &row.place.to_row(), place.to_row())?;
                }
                Ok(None) => {}
                Err(StorageError::Corrupt(_)) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        // Changes that hide places in this file must be on the disk first: after a power cut, the places would be back.
        self.sync()?;
        self.values.remove(number)
    }
}
