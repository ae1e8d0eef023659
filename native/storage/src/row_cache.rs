//! The row cache: recently read rows, kept up to date by writes. A key is read before it is overwritten, and an engine
//! would search several files for it.

use std::hash::{BuildHasher as _, RandomState};

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};
use rustc_hash::FxBuildHasher;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::CacheSize;
use super::bits::wide;
use super::change::Change;
use super::table::Table;

/// The approximate memory overhead of a row, beyond its key and value.
const ROW_OVERHEAD_BYTES: u64 = 128;
/// The typical size of a row with its key, in bytes. It bounds the number of evicted keys that the cache remembers.
const USUAL_ROW_BYTES: usize = 512;
/// The least capacity behind one of the cache's locks. A larger row is never cached.
const SHARD_BYTES_MIN: usize = 6 * 1_024 * 1_024;

/// The tables that get point reads.
const TABLES: [Table; 2] = [Table::Objects, Table::Strong];

/// A bounded cache of rows, indexed by key hash. The least recently read rows are evicted first. If two keys have the
/// same hash, only one is cached. Its locks are divided by hash, and readers share them.
pub(super) struct RowCache {
    rows: Cache<u64, Change, Weight, FxBuildHasher>,
    /// A random seed, so that clients cannot choose keys with colliding hashes.
    seed: u64,
}

#[derive(Clone)]
struct Weight;

impl Weighter<u64, Change> for Weight {
    fn weight(&self, _: &u64, change: &Change) -> u64 {
        u64::try_from(change.bytes()).expect("a length fits 64 bits") + ROW_OVERHEAD_BYTES
    }
}

#[cfg(test)]
impl Default for RowCache {
    fn default() -> Self {
        Self::new(CacheSize::MIN)
    }
}

impl RowCache {
    pub(super) fn new(size: CacheSize) -> Self {
        let (usual, bytes) = (size.rows() / USUAL_ROW_BYTES, wide(size.rows()));
        let shards = (size.rows() / SHARD_BYTES_MIN).clamp(1, 256);
        let options =
            OptionsBuilder::new().estimated_items_capacity(usual).weight_capacity(bytes).shards(shards).build();
        let rows = Cache::with_options(
            options.expect("both capacities are set"),
            Weight,
            FxBuildHasher,
            DefaultLifecycle::default(),
        );
        Self { rows, seed: RandomState::new().hash_one("rows") }
    }

    /// Returns the hash of a key, which differs between tables; `None` if the table is not cached.
    fn hash(&self, table: Table, key: &[u8]) -> Option<u64> {
        TABLES.contains(&table).then(|| xxh3_64_with_seed(key, self.seed) ^ wide(table.number()))
    }

    pub(super) fn get(&self, table: Table, key: &[u8]) -> Option<Change> {
        self.rows.get(&self.hash(table, key)?).filter(|change| change.key() == key)
    }

    /// Caches a row that was read, unless it is a removal.
    pub(super) fn keep(&self, table: Table, change: &Change) {
        if let Some(hash) = self.hash(table, change.key()).filter(|_| change.row().is_some()) {
            self.rows.insert(hash, change.clone());
        }
    }

    /// Applies a write to a row if it is cached. A removal evicts it: expired and deleted keys were read often, and
    /// would otherwise displace live rows.
    pub(super) fn write(&self, table: Table, change: &Change) {
        let Some(hash) = self.hash(table, change.key()) else { return };
        if change.row().is_some() {
            // An error only means that the row is not cached.
            let _ = self.rows.replace(hash, change.clone(), true);
        } else {
            self.rows.remove(&hash);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cached_row_reflects_the_last_write() {
        let (table, key, recent) = (Table::Strong, b"key", RowCache::default());
        let change = |row: Option<&str>| Change::new(key, row.map(str::as_bytes));
        recent.write(table, &change(Some("not read yet")));
        assert_eq!(recent.get(table, key), None);
        recent.keep(table, &change(Some("first")));
        for row in [Some("second"), Some(""), Some("third")] {
            recent.write(table, &change(row));
            assert_eq!(recent.get(table, key), Some(change(row)));
        }
        assert_eq!(recent.get(Table::Objects, key), None);
    }

    #[test]
    fn removed_rows_take_no_space() {
        let recent = RowCache::default();
        recent.keep(Table::Objects, &Change::new(b"read, then removed", Some(b"row")));
        recent.write(Table::Objects, &Change::new(b"read, then removed", None));
        recent.keep(Table::Objects, &Change::new(b"removed, then read", None));
        assert_eq!((recent.rows.len(), recent.rows.weight()), (0, 0));
    }

    #[test]
    fn an_oversized_row_evicts_its_older_version() {
        let recent = RowCache::default();
        recent.keep(Table::Objects, &Change::new(b"key", Some(b"small")));
        recent.write(Table::Objects, &Change::new(b"key", Some(&vec![7; 16 * 1_024 * 1_024])));
        assert!(recent.get(Table::Objects, b"key").is_none());
    }

    #[test]
    fn memory_stays_bounded_when_rows_grow() {
        for first_bytes in [10_000, 1] {
            let recent = RowCache::default();
            let keys = || (0..2_000_u32).map(u32::to_be_bytes);
            keys().for_each(|key| recent.keep(Table::Objects, &Change::new(&key, Some(&vec![7; first_bytes]))));
            keys().for_each(|key| recent.write(Table::Objects, &Change::new(&key, Some(&[8; 10_000]))));
            let kept = keys().filter(|key| recent.get(Table::Objects, key).is_some()).count();
            assert!((500..=1_258).contains(&kept), "{kept} rows of 10 kB in 12 MiB");
        }
    }
}
