//! The rows that were read not long ago, each as of its last write. A key that is overwritten is read before, and an
//! engine looks into several files for it.

use std::hash::{BuildHasher as _, BuildHasherDefault, RandomState};

use quick_cache::Weighter;
use quick_cache::unsync::{Cache, DefaultLifecycle};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::change::Change;
use super::table::Table;
use crate::number_map::NumberHasher;

/// Memory for the rows of one table, in bytes.
const ROWS_BYTES: u64 = 7 * 1_024 * 1_024;
/// About the memory that a row takes besides its bytes and those of its key.
const AROUND_ROW_BYTES: u64 = 72;
/// The size of a usual row with its key, in bytes. It only decides how much memory is taken at first.
const USUAL_ROW_BYTES: u64 = 512;
/// The tables whose rows are read one by one.
const TABLES: [Table; 2] = [Table::Objects, Table::Strong];

/// Rows by the hashes of their keys, as many as have room. Those that were not read for the longest time go first. Of
/// two keys with one hash, one is kept.
pub(super) struct Recent {
    tables: [Cache<u64, Change, Weight, BuildHasherDefault<NumberHasher>>; TABLES.len()],
    /// A random number, so that clients cannot choose keys with similar hashes.
    seed: u64,
}

#[derive(Clone)]
struct Weight;

impl Weighter<u64, Change> for Weight {
    fn weight(&self, _: &u64, change: &Change) -> u64 {
        u64::try_from(change.bytes()).expect("a length fits 64 bits") + AROUND_ROW_BYTES
    }
}

impl Default for Recent {
    fn default() -> Self {
        let usual = usize::try_from(ROWS_BYTES / USUAL_ROW_BYTES).expect("few rows");
        let cache = |_| Cache::with(usual, ROWS_BYTES, Weight, BuildHasherDefault::new(), DefaultLifecycle::default());
        Self { tables: TABLES.map(cache), seed: RandomState::new().hash_one("rows") }
    }
}

impl Recent {
    /// The index of a table's cache and the hash of a key; `None` if the table has no cache.
    fn place(&self, table: Table, key: &[u8]) -> Option<(usize, u64)> {
        Some((TABLES.iter().position(|other| *other == table)?, xxh3_64_with_seed(key, self.seed)))
    }

    pub(super) fn get(&self, table: Table, key: &[u8]) -> Option<&Change> {
        let (index, hash) = self.place(table, key)?;
        self.tables[index].get(&hash).filter(|change| change.key() == key)
    }

    /// Keeps a row that was read.
    pub(super) fn keep(&mut self, table: Table, change: &Change) {
        if let Some((index, hash)) = self.place(table, change.key()) {
            self.tables[index].insert(hash, change.clone());
        }
    }

    /// Replaces a row that is kept, as a write does.
    pub(super) fn write(&mut self, table: Table, change: &Change) {
        if let Some((index, hash)) = self.place(table, change.key()) {
            // The error says that the row is not kept.
            let _ = self.tables[index].replace(hash, change.clone(), true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kept_row_is_as_the_last_write_left_it() {
        let (table, key, mut recent) = (Table::Strong, b"key", Recent::default());
        let change = |row: Option<&str>| Change::new(key, row.map(str::as_bytes));
        recent.write(table, &change(Some("not read yet")));
        assert_eq!(recent.get(table, key), None);
        recent.keep(table, &change(Some("first")));
        for row in [Some("second"), None, Some("third")] {
            recent.write(table, &change(row));
            assert_eq!(recent.get(table, key), Some(&change(row)));
        }
        assert_eq!(recent.get(Table::Objects, key), None);
    }

    #[test]
    fn a_row_without_room_leaves_no_older_one_behind() {
        let mut recent = Recent::default();
        recent.keep(Table::Objects, &Change::new(b"key", Some(b"small")));
        recent.write(Table::Objects, &Change::new(b"key", Some(&vec![7; 16 * 1_024 * 1_024])));
        assert!(recent.get(Table::Objects, b"key").is_none());
    }

    #[test]
    fn rows_take_a_bounded_amount_of_memory_though_they_grow() {
        for first_bytes in [10_000, 1] {
            let mut recent = Recent::default();
            let keys = || (0..2_000_u32).map(u32::to_be_bytes);
            keys().for_each(|key| recent.keep(Table::Objects, &Change::new(&key, Some(&vec![7; first_bytes]))));
            keys().for_each(|key| recent.write(Table::Objects, &Change::new(&key, Some(&[8; 10_000]))));
            let kept = keys().filter(|key| recent.get(Table::Objects, key).is_some()).count();
            assert!((300..=734).contains(&kept), "{kept} rows of 10 kB in 7 MiB");
        }
    }
}
