//! The rows that the engine may not have yet, and the writes that the journal does not have yet. They are divided into
//! [stripes](super::stripe) with a lock each. A caller that needs several locks takes them in ascending order.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use quorate_core::hash::SLICES;

use super::CacheSize;
use super::change::Change;
use super::gaps::{GAPS_MAX, Gaps};
use super::locked;
use super::row_cache::RowCache;
use super::rows::{self, Rows};
use super::source::TableVersion;
use super::stripe::{OTHER_ROWS, STRIPES, stripe_of};
use super::table::{Table, Tail, Write};

/// All stripes, and the cache of the rows that were read.
pub(super) struct Unflushed {
    stripes: Box<[Mutex<Stripe>]>,
    /// A key's entry is used and changed only while its stripe is locked, so that it is never older than the row.
    cache: RowCache,
    /// The total size of the stripes' pending writes.
    pending_bytes: AtomicUsize,
}

/// Aligned, so that two cores do not share a cache line.
#[repr(align(128))]
struct Stripe {
    rows: Rows,
    /// The rows that are being merged into the engine.
    merging: Arc<Rows>,
    /// The number of merges finished. It is the same in all stripes.
    merge_count: u64,
    /// For each table, ranges with many removals in memory, and no row here or in the engine.
    gaps: [Gaps; Table::ALL.len()],
    /// The encoded writes that are not in the journal yet.
    pending: Vec<u8>,
}

impl Stripe {
    fn new(number: usize) -> Self {
        // The slices share a table's limit. With one each, the gaps would outgrow the cache.
        let gaps_max = if number == OTHER_ROWS { GAPS_MAX } else { GAPS_MAX / usize::from(SLICES) };
        Self {
            rows: Rows::default(),
            merging: Arc::default(),
            merge_count: 0,
            gaps: Table::ALL.map(|_| Gaps::new(gaps_max)),
            pending: Vec::new(),
        }
    }
}

/// One locked stripe. Its methods take only keys that belong to it.
pub(super) struct Locked<'a> {
    stripe: MutexGuard<'a, Stripe>,
    all: &'a Unflushed,
}

/// All stripes, locked at once: a moment between two batches.
pub(super) struct AllLocked<'a>(Vec<Locked<'a>>);

impl Unflushed {
    pub(super) fn new(cache: CacheSize) -> Self {
        let stripes = (0..STRIPES).map(|number| Mutex::new(Stripe::new(number))).collect();
        Self { stripes, cache: RowCache::new(cache), pending_bytes: AtomicUsize::new(0) }
    }

    fn lock_number(&self, number: usize) -> Locked<'_> {
        Locked { stripe: locked(&self.stripes[number]), all: self }
    }

    /// Locks the stripe of a key.
    pub(super) fn lock(&self, table: Table, key: &[u8]) -> Locked<'_> {
        self.lock_number(stripe_of(table, key))
    }

    pub(super) fn lock_all(&self) -> AllLocked<'_> {
        AllLocked((0..STRIPES).map(|number| self.lock_number(number)).collect())
    }

    pub(super) fn pending_bytes(&self) -> usize {
        self.pending_bytes.load(Ordering::Relaxed)
    }

    /// Adds a batch. All of its stripes are locked together, so that no record of the journal holds only a part of it.
    pub(super) fn add(&self, batch: &[Write]) {
        let mut touched = batch.iter().fold(0_u128, |set, write| set | 1 << stripe_of(write.table, &write.key));
        if touched.is_power_of_two() {
            let mut stripe = self.lock_number(touched.trailing_zeros() as usize);
            batch.iter().for_each(|write| stripe.add(write));
            return;
        }
        let mut stripes = Vec::new();
        while touched != 0 {
            let number = touched.trailing_zeros() as usize;
            stripes.push((number, self.lock_number(number)));
            touched &= touched - 1;
        }
        for write in batch {
            let place = stripes.partition_point(|(number, _)| *number < stripe_of(write.table, &write.key));
            stripes[place].1.add(write);
        }
    }
}

impl Locked<'_> {
    pub(super) fn version(&self, table: Table) -> TableVersion {
        TableVersion { table, merges: self.stripe.merge_count }
    }

    pub(super) const fn cache(&self) -> &RowCache {
        &self.all.cache
    }

    /// Looks up the row or removal of a key in memory. Returns `None` if the engine must be read.
    pub(super) fn find(&self, table: Table, key: &[u8]) -> Option<Option<Bytes>> {
        if let Some(change) = self.cache().get(table, key) {
            return Some(change.to_row());
        }
        let change = self.unmerged(table, key)?;
        self.cache().keep(table, change);
        Some(change.to_row())
    }

    /// Like [`Self::find`], without the cache.
    pub(super) fn unmerged(&self, table: Table, key: &[u8]) -> Option<&Change> {
        self.stripe.rows.find(table, key).or_else(|| self.stripe.merging.find(table, key))
    }

    pub(super) fn changes<'a>(
        &'a self,
        table: Table,
        from: &'a [u8],
        to: Option<&'a [u8]>,
    ) -> impl Iterator<Item = &'a Change> {
        rows::changes([&self.stripe.rows, &self.stripe.merging], table, from, to)
    }

    /// Returns the last keys of a range that were set or removed in this stripe, in no order.
    pub(super) fn last_keys<'a>(&'a self, tail: &'a Tail) -> impl Iterator<Item = Bytes> {
        self.stripe.rows.last_keys(tail).chain(self.stripe.merging.last_keys(tail))
    }

    /// Returns the end of the gap that contains a key.
    pub(super) fn gap_end(&self, table: Table, key: &[u8]) -> Option<Bytes> {
        self.stripe.gaps[table.number()].end_of(key)
    }

    /// Records a range in which a scan of this version has found no row.
    pub(super) fn note_gap(&mut self, TableVersion { table, merges }: TableVersion, from: &[u8], to: &Bytes) {
        // The scan ran without the lock. What was written meanwhile is still in memory, unless a merge has ended.
        let sees_all_writes = merges == self.stripe.merge_count;
        if sees_all_writes && self.changes(table, from, Some(to)).all(|change| change.row().is_none()) {
            self.stripe.gaps[table.number()].add(Bytes::copy_from_slice(from), to.clone());
        }
    }

    pub(super) fn add(&mut self, write: &Write) {
        let stripe = &mut *self.stripe;
        if write.row.is_some() {
            stripe.gaps[write.table.number()].split_at(&write.key);
        }
        let before = stripe.pending.len();
        stripe.pending = postcard::to_extend(write, std::mem::take(&mut stripe.pending)).expect("rows can be written");
        self.all.pending_bytes.fetch_add(stripe.pending.len() - before, Ordering::Relaxed);
        let change = Change::new(&write.key, write.row.as_deref());
        self.all.cache.write(write.table, &change);
        stripe.rows.set(write.table, change);
    }
}

impl AllLocked<'_> {
    /// Exchanges each stripe's pending writes for an empty buffer. A key has one stripe, so the buffers may be written
    /// in any order, provided that they share a record.
    pub(super) fn take_pending(&mut self, empty: &mut [Vec<u8>; STRIPES]) {
        for (Locked { stripe, all }, buffer) in self.0.iter_mut().zip(empty) {
            if !stripe.pending.is_empty() {
                all.pending_bytes.fetch_sub(stripe.pending.len(), Ordering::Relaxed);
                std::mem::swap(&mut stripe.pending, buffer);
            }
        }
    }

    /// Freezes the rows for a merge, and returns them.
    pub(super) fn begin_merge(&mut self) -> Vec<Arc<Rows>> {
        let freeze = |Locked { stripe, .. }: &mut Locked<'_>| {
            stripe.merging = Arc::new(std::mem::take(&mut stripe.rows));
            Arc::clone(&stripe.merging)
        };
        self.0.iter_mut().map(freeze).collect()
    }

    /// Forgets the frozen rows, which the engine now has.
    pub(super) fn end_merge(&mut self) {
        for Locked { stripe, .. } in &mut self.0 {
            stripe.merging = Arc::default();
            stripe.merge_count += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    fn write(slice: u8, number: u32) -> Write {
        Write { table: Table::Objects, key: vec![4 * slice].into(), row: Some(number.to_be_bytes().to_vec().into()) }
    }

    #[test]
    fn a_locked_slice_does_not_hold_up_another() {
        let unflushed = Unflushed::new(CacheSize::MIN);
        let _held = unflushed.lock(Table::Objects, &[0]);
        unflushed.add(&[write(1, 7), write(63, 7)]);
        assert_eq!(unflushed.lock(Table::Objects, &[4]).find(Table::Objects, &[4]), Some(write(1, 7).row));
    }

    #[test]
    fn new_keys_in_all_slices_split_a_table_into_a_bounded_number_of_gaps() {
        let unflushed = Unflushed::new(CacheSize::MIN);
        let mut gaps = 0;
        for slice in 0..SLICES {
            let first = 4 * slice;
            let mut stripe = unflushed.lock(Table::Objects, &[first]);
            stripe.note_gap(stripe.version(Table::Objects), &[first], &vec![first + 1].into());
            for number in 0..100 {
                stripe.add(&Write { key: vec![first, number].into(), ..write(slice, 0) });
            }
            gaps += (0..100).filter_map(|number| stripe.gap_end(Table::Objects, &[first, number, 1])).count();
        }
        assert!((1..=GAPS_MAX).contains(&gaps), "{gaps} gaps");
    }

    #[test]
    fn a_record_holds_whole_batches_without_a_gap_between_them() {
        const BATCHES: u32 = 20_000;
        let unflushed = Unflushed::new(CacheSize::MIN);
        let slices = |number: u32| [u8::try_from(number % 31).expect("small"), 63 - u8::from(number.is_multiple_of(2))];
        thread::scope(|scope| {
            scope.spawn(|| (0..BATCHES).for_each(|number| unflushed.add(&slices(number).map(|at| write(at, number)))));
            let mut next = 0;
            while next < BATCHES {
                let mut buffers = [const { Vec::new() }; STRIPES];
                unflushed.lock_all().take_pending(&mut buffers);
                let writes = Write::all_in(&buffers.concat()).expect("decodes");
                let mut rows: Vec<_> = writes.into_iter().map(|write| write.row).collect();
                rows.sort();
                let end = next + u32::try_from(rows.len().div_ceil(2)).expect("few");
                assert_eq!(rows, (next..end).flat_map(|number| vec![write(0, number).row; 2]).collect::<Vec<_>>());
                next = end;
            }
        });
        assert_eq!(unflushed.pending_bytes(), 0);
    }
}
