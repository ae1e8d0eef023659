//! A simulated disk: an in-memory store that fills up, fails and reports corruption like the real one. The caller
//! decides when.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Bound;
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
use quorate_core::prefetch::Prefetch;
use quorate_core::rng::Rng;
use quorate_core::storage::{Batch, MemoryStore, Page, PageLimit, Seq, Space, SpaceClass, Storage, StorageError};

use super::slow_reads::SlowReads;

/// The spaces that are subject to bit rot. Node metadata is small and protected by other means.
const ROTTING: [Space; 3] = [Space::Objects, Space::Hints, Space::Tree];

/// The in-memory marker of a row with [`Corruption::Row`], so that the corruption survives crashes and disk backups.
const CORRUPT_ROW: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xffcorrupt row";
/// The marker of a row with [`Corruption::Block`].
const CORRUPT_BLOCK: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xffcorrupt block";

/// The number of tombstones that triggers a compaction, which removes them all.
const TOMBSTONES_MAX: usize = 16_384;

/// The ways in which a store reports corruption; see [`Storage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// The bit with this index, modulo the row's length in bits, is flipped. The store does not detect it.
    Bit(u64),
    /// The store detects it and knows the key: `get` fails, and `scan` returns the key with an empty row.
    Row,
    /// The store detects it but does not know the key: `get` fails, and so does a `scan` that reaches the row.
    Block,
}

/// The storage and stack cost of one step of a state machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StepCost {
    /// Rows that scans returned.
    pub(crate) rows: usize,
    /// Stack bytes between the step's entry and its deepest storage call. The figure depends on the build.
    pub(crate) stack_bytes: usize,
    /// Bytes of rows that were read or written.
    pub(crate) bytes: usize,
    /// Tombstones of the strong keys that scans walked over.
    pub(crate) tombstones: usize,
}

impl StepCost {
    /// Combines two steps: the maximum of each figure, except that tombstones are summed.
    pub(super) fn or_greater(self, other: Self) -> Self {
        Self {
            rows: self.rows.max(other.rows),
            stack_bytes: self.stack_bytes.max(other.stack_bytes),
            bytes: self.bytes.max(other.bytes),
            tombstones: self.tombstones + other.tombstones,
        }
    }
}

/// Measures the cost of the current step. Uses atomics because reads borrow the store immutably, and snapshots of a
/// simulation are shared.
#[derive(Debug, Default)]
struct Meter {
    rows: AtomicUsize,
    stack_bytes: AtomicUsize,
    bytes: AtomicUsize,
    tombstones: AtomicUsize,
}

impl Meter {
    fn note(&self, cost: StepCost) {
        // Only one thread steps a state machine, so the read-modify-write need not be atomic.
        let before = self.read();
        self.rows.store(before.rows + cost.rows, Relaxed);
        self.stack_bytes.store(before.stack_bytes.max(cost.stack_bytes), Relaxed);
        self.bytes.store(before.bytes + cost.bytes, Relaxed);
        self.tombstones.store(before.tombstones + cost.tombstones, Relaxed);
    }

    fn read(&self) -> StepCost {
        StepCost {
            rows: self.rows.load(Relaxed),
            stack_bytes: self.stack_bytes.load(Relaxed),
            bytes: self.bytes.load(Relaxed),
            tombstones: self.tombstones.load(Relaxed),
        }
    }
}

impl Clone for Meter {
    /// Returns a reset meter: simulations are cloned only between steps.
    fn clone(&self) -> Self {
        Self::default()
    }
}

/// Returns an address in the caller's stack frame.
#[inline(always)]
fn stack_address() -> usize {
    let local = 0_u8;
    core::ptr::from_ref(&local).addr()
}

/// The simulated store of one state machine. By default it is empty and has unlimited capacity.
#[derive(Clone, Debug, Default)]
pub struct SimStore {
    memory: MemoryStore,
    meter: Meter,
    pub(super) slow_reads: SlowReads,
    /// The stack address at the start of the current step.
    step_began_at: usize,
    pub(super) unreadable: bool,
    capacity: Option<u64>,
    /// True if it rejects values but accepts any amount of other data.
    has_only_reserve: bool,
    /// The removed rows of the strong keys. As in an LSM tree, scans walk over them until a compaction.
    tombstones: BTreeSet<Bytes>,
}

/// A row that is about to be corrupted.
#[derive(Clone, Debug)]
pub(crate) struct CorruptionTarget {
    pub(crate) space: Space,
    pub(crate) key: Bytes,
    pub(crate) corruption: Corruption,
}

impl SimStore {
    /// Free bytes below which values and hints are rejected.
    pub const VALUES_RESERVE_BYTES: u64 = 1_024;
    /// Free bytes below which tombstones are rejected too.
    pub(crate) const TOMBSTONES_RESERVE_BYTES: u64 = 512;

    /// Creates a store with these rows.
    pub(crate) fn of(memory: MemoryStore) -> Self {
        Self { memory, ..Self::default() }
    }

    /// Sets the disk size in bytes; `None` is unlimited. Existing rows are kept.
    pub const fn set_capacity(&mut self, bytes: Option<u64>) {
        (self.capacity, self.has_only_reserve) = (bytes, false);
    }

    /// Rejects values until a capacity is set, with a reserve that is large enough for everything else.
    pub(crate) const fn leave_only_reserve(&mut self) {
        (self.capacity, self.has_only_reserve) = (None, true);
    }

    pub(super) const fn has_only_reserve(&self) -> bool {
        self.has_only_reserve
    }

    /// Returns the number of tombstones that scans of the strong keys can encounter.
    pub(crate) fn tombstones(&self) -> usize {
        self.tombstones.len()
    }

    fn note_tombstones(&mut self, batch: &Batch) {
        for change in batch.changes.iter().filter(|change| change.space == Space::Strong) {
            match change.row {
                Some(_) => self.tombstones.remove(&change.key),
                // A key may be a slice of a large buffer.
                None => self.tombstones.insert(Bytes::copy_from_slice(&change.key)),
            };
        }
        if self.tombstones.len() > TOMBSTONES_MAX {
            self.tombstones.clear();
        }
    }

    /// Counts the tombstones that a scan of the strong keys walked over. A scan stops once its page is full.
    fn tombstones_before(&self, page: &Page, from: &[u8], to: Option<&[u8]>) -> usize {
        let to = page.rows.last().filter(|_| page.more).map(|(key, _)| &key[..]).or(to);
        let after = self.tombstones.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
        after.take_while(|key| to.is_none_or(|to| key[..] < *to)).count()
    }

    /// Returns the size of all keys and rows. Removed rows free their space immediately.
    #[must_use]
    pub const fn used_bytes(&self) -> u64 {
        self.memory.bytes() as u64
    }

    fn accepts(&self, space_class: SpaceClass) -> bool {
        let reserve = match space_class {
            SpaceClass::None => 0,
            SpaceClass::Tombstones => Self::TOMBSTONES_RESERVE_BYTES,
            SpaceClass::Values if self.has_only_reserve => return false,
            SpaceClass::Values => Self::VALUES_RESERVE_BYTES,
        };
        self.capacity.is_none_or(|capacity| capacity.saturating_sub(self.used_bytes()) >= reserve)
    }

    /// Corrupts a row, until it is overwritten or removed. Returns false if there is no such row, or no bit to flip.
    pub fn corrupt(&mut self, space: Space, key: &[u8], corruption: Corruption) -> bool {
        let Ok(Some(row)) = self.memory.get(space, key) else { return false };
        let corrupt = match corruption {
            Corruption::Bit(number) => {
                let at = (number / 8).checked_rem(row.len() as u64).and_then(|at| usize::try_from(at).ok());
                let Some(at) = at else { return false };
                let mut flipped = row.to_vec();
                flipped[at] ^= 1 << (number % 8);
                flipped.into()
            }
            Corruption::Row => Bytes::from_static(CORRUPT_ROW),
            Corruption::Block => Bytes::from_static(CORRUPT_BLOCK),
        };
        self.memory.corrupt(space, key, corrupt);
        true
    }

    /// Returns the rows.
    pub(crate) const fn memory(&self) -> &MemoryStore {
        &self.memory
    }

    /// Returns the rows mutably, for corrupting them directly.
    pub(super) const fn memory_mut(&mut self) -> &mut MemoryStore {
        &mut self.memory
    }

    /// Resets the cost meter at the start of a step.
    pub(super) fn begin_step(&mut self) {
        self.step_began_at = stack_address();
        self.meter = Meter::default();
    }

    /// Returns the cost of the step so far.
    pub(super) fn step_cost(&self) -> StepCost {
        self.meter.read()
    }

    fn note_cost(&self, cost: StepCost) {
        if self.slow_reads.is_dry_run() {
            return;
        }
        let stack_bytes = self.step_began_at.abs_diff(stack_address());
        self.meter.note(StepCost { stack_bytes, ..cost });
    }

    /// Makes all batches up to `upto` durable, and returns the last durable one.
    pub(crate) fn sync(&mut self, upto: Seq) -> Seq {
        self.memory.sync(upto)
    }

    /// Simulates a power loss. A prefix of the unsynced batches may survive. The batch after it is torn: it fails its
    /// checksum and is dropped entirely. Returns true if a batch was torn.
    pub(crate) fn crash(&mut self, rng: &mut Rng) -> bool {
        let pending = u64::try_from(self.memory.pending()).expect("a length fits 64 bits");
        let survivors = if rng.chance(500_000) { rng.below(pending + 1) } else { 0 };
        self.memory.crash_keeping(usize::try_from(survivors).expect("no more than a length"));
        0 < survivors && survivors < pending
    }

    pub(super) fn drop_unsynced(&mut self) {
        self.memory.crash();
    }

    /// Returns the contents that would survive a crash now.
    pub(crate) fn durable_copy(&self) -> MemoryStore {
        let mut copy = self.memory.clone();
        copy.crash();
        copy
    }

    /// Chooses a row to corrupt and the kind of corruption; `None` if there are no rows.
    pub(crate) fn choose_rot(&self, rng: &mut Rng) -> Option<CorruptionTarget> {
        let (space_draw, row_draw, byte_draw, bit) = (rng.u64(), rng.u64(), rng.u64(), rng.below(8));
        let filled = ROTTING.into_iter().filter(|space| self.memory.len(*space) > 0);
        let space = nth(filled, space_draw)?;
        let (key, row) = nth(self.memory.rows(space), row_draw)?;
        let length = u64::try_from(row.len()).expect("a length fits 64 bits");
        let at = byte_draw.checked_rem(length)?;
        let corruption = if rng.chance(500_000) { Corruption::Row } else { Corruption::Bit(at * 8 + bit) };
        Some(CorruptionTarget { space, key: Bytes::copy_from_slice(key), corruption })
    }

    /// Chooses a row of the strong keys or of the Raft log. The store checksums these, so it detects the corruption.
    pub(crate) fn choose_strong_rot(&self, rng: &mut Rng) -> Option<CorruptionTarget> {
        let (space, prefix) = match rng.below(4) {
            0 => (Space::Meta, &b"strong/log/"[..]),
            _ => (Space::Strong, &[][..]),
        };
        // The key rows sort first, and are far fewer than the history rows.
        let most = if rng.chance(500_000) { 9 } else { usize::MAX };
        let rows = self.memory.rows(space).filter(|(key, row)| key.starts_with(prefix) && !row.is_empty());
        let (key, _) = nth(rows.take(most), rng.u64())?;
        Some(CorruptionTarget { space, key: Bytes::copy_from_slice(key), corruption: Corruption::Row })
    }

    /// Returns true if a row is detectably corrupt, or would be after a crash.
    pub(crate) fn has_corrupt_rows(&self) -> bool {
        let has_any = |memory: &MemoryStore| {
            Space::ALL.into_iter().any(|space| memory.rows(space).any(|(_, row)| *row == CORRUPT_ROW))
        };
        has_any(&self.memory) || self.memory.pending() > 0 && has_any(&self.durable_copy())
    }

    /// Repairs corrupt blocks as far as possible: each loses one row, whose key is then known.
    pub(super) fn repair_blocks(&mut self) {
        self.memory.replace_everywhere(CORRUPT_BLOCK, &Bytes::from_static(CORRUPT_ROW));
    }
}

/// Returns the element that a random number selects.
fn nth<T>(items: impl Iterator<Item = T> + Clone, draw: u64) -> Option<T> {
    let count = u64::try_from(items.clone().count()).expect("a length fits 64 bits");
    items.into_iter().nth(usize::try_from(draw.checked_rem(count)?).expect("below a length"))
}

fn failing() -> StorageError {
    StorageError::Io("simulated read error".into())
}

fn corrupt() -> StorageError {
    StorageError::Corrupt("simulated checksum mismatch".into())
}

impl Prefetch for SimStore {
    fn is_loaded(&self, reads: &mut dyn FnMut()) -> bool {
        self.slow_reads.dry_run(reads)
    }
}

impl Storage for SimStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        if self.unreadable {
            return Err(failing());
        }
        if self.slow_reads.misses(key) {
            return Ok(None);
        }
        let row = self.memory.get(space, key)?;
        self.note_cost(StepCost { bytes: row.as_ref().map_or(0, Bytes::len), ..StepCost::default() });
        match row {
            Some(row) if row == CORRUPT_ROW || row == CORRUPT_BLOCK => Err(corrupt()),
            found => Ok(found),
        }
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: PageLimit) -> Result<Page, StorageError> {
        if self.unreadable {
            return Err(failing());
        }
        if self.slow_reads.misses(from) {
            return Ok(Page::default());
        }
        let mut page = self.memory.scan(space, from, to, limit)?;
        let bytes = page.rows.iter().map(|(_, row)| row.len()).sum();
        let tombstones = if space == Space::Strong { self.tombstones_before(&page, from, to) } else { 0 };
        self.note_cost(StepCost { rows: page.rows.len(), bytes, tombstones, stack_bytes: 0 });
        for (_, row) in &mut page.rows {
            if *row == CORRUPT_BLOCK {
                return Err(corrupt());
            }
            if *row == CORRUPT_ROW {
                row.clear();
            }
        }
        Ok(page)
    }

    fn last_keys(&self, space: Space, from: &[u8], to: &[u8], count: usize) -> Result<Vec<Bytes>, StorageError> {
        if self.unreadable {
            return Err(failing());
        }
        if self.slow_reads.misses(to) {
            return Ok(Vec::new());
        }
        let keys = self.memory.last_keys(space, from, to, count)?;
        self.note_cost(StepCost { rows: keys.len(), ..StepCost::default() });
        Ok(keys)
    }

    fn apply(&mut self, batch: Batch) -> Result<Seq, StorageError> {
        if !self.accepts(batch.space) {
            return Err(StorageError::Full);
        }
        let bytes = batch.changes.iter().filter_map(|change| change.row.as_ref()).map(Bytes::len).sum();
        self.meter.note(StepCost { bytes, ..StepCost::default() });
        self.note_tombstones(&batch);
        self.memory.apply(batch)
    }

    fn has_space(&self) -> bool {
        self.accepts(SpaceClass::Values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(space: Space, key: &'static str) -> Batch {
        let mut batch = Batch::default();
        batch.put(space, key, "row");
        batch
    }

    #[test]
    fn a_disk_that_fills_up_rejects_values_then_tombstones_and_never_removals() {
        let needing = |space_class| Batch { space: space_class, ..put(Space::Objects, "new") };
        for (free, accepted) in [
            (SimStore::VALUES_RESERVE_BYTES, [true, true, true]),
            (SimStore::VALUES_RESERVE_BYTES - 1, [false, true, true]),
            (SimStore::TOMBSTONES_RESERVE_BYTES - 1, [false, false, true]),
        ] {
            let mut store = SimStore::default();
            store.apply(put(Space::Objects, "old")).expect("the disk has space");
            store.set_capacity(Some(store.used_bytes() + free));
            let found = [SpaceClass::Values, SpaceClass::Tombstones, SpaceClass::None]
                .map(|space_class| store.clone().apply(needing(space_class)).is_ok());
            assert_eq!((found, store.has_space()), (accepted, accepted[0]), "{free} bytes are free");
            let mut removal = Batch::default();
            removal.remove(Space::Objects, "old");
            store.apply(removal).expect("it frees space");
            assert_eq!(store.used_bytes(), 0);
        }
    }

    #[test]
    fn an_unreadable_disk_returns_errors_instead_of_absence() {
        let mut store = SimStore::default();
        store.apply(put(Space::Objects, "a")).expect("the disk has space");
        store.unreadable = true;
        assert!(store.get(Space::Objects, b"a").is_err());
        let all = PageLimit { rows: 9, bytes: 99 };
        assert!(store.scan(Space::Objects, b"", None, all).is_err());
        store.unreadable = false;
        assert!(store.get(Space::Objects, b"a").expect("the disk is readable").is_some());
    }

    #[test]
    fn rot_corrupts_one_row_and_spares_metadata() {
        let mut rng = Rng::labelled(1, "rot");
        let mut store = SimStore::default();
        store.apply(put(Space::Meta, "lease")).expect("the disk has space");
        assert!(store.choose_rot(&mut rng).is_none());
        store.apply(put(Space::Objects, "a")).expect("the disk has space");
        store.apply(put(Space::Hints, "b")).expect("the disk has space");
        for _ in 0..100 {
            let mut rotten = store.clone();
            let rotting = rotten.choose_rot(&mut rng).expect("there are rows");
            assert!(rotten.corrupt(rotting.space, &rotting.key, rotting.corruption));
            let changed =
                |row: Bytes| row.iter().zip(b"row").map(|(one, other)| (one ^ other).count_ones()).sum::<u32>();
            let expected = if rotting.corruption == Corruption::Row { Err(corrupt()) } else { Ok(Some(1)) };
            assert_eq!(rotten.get(rotting.space, &rotting.key).map(|row| row.map(changed)), expected);
            assert_eq!(rotten.get(Space::Meta, b"lease").expect("the disk is readable").as_deref(), Some(&b"row"[..]));
        }
    }

    #[test]
    fn a_crash_keeps_none_a_prefix_or_all_of_the_unsynced_batches() {
        let mut rng = Rng::labelled(1, "crash");
        let mut left = [0; 4];
        for _ in 0..1_000 {
            let mut store = SimStore::default();
            for key in ["a", "b", "c"] {
                store.apply(put(Space::Objects, key)).expect("the disk has space");
            }
            let torn = store.crash(&mut rng);
            let rows = store.memory().len(Space::Objects);
            let names: Vec<_> = store.memory().rows(Space::Objects).map(|(key, _)| key).collect();
            assert_eq!(names, [b"a", b"b", b"c"][..rows], "a prefix");
            assert_eq!(torn, rows == 1 || rows == 2);
            left[rows] += 1;
        }
        assert!(left.iter().all(|count| *count > 50), "{left:?}");
    }

    #[test]
    fn a_scan_pays_for_the_tombstones_that_it_walks_over() {
        let mut store = SimStore::default();
        let mut batch = put(Space::Strong, "c");
        batch.put(Space::Strong, "e", "row");
        ["a", "b", "d", "f"].into_iter().for_each(|key| batch.remove(Space::Strong, key));
        store.apply(batch).expect("the disk has space");
        for (from, to, rows, tombstones) in
            [("", None, 9, 4), ("", None, 1, 2), ("c", Some("e"), 9, 1), ("g", None, 9, 0)]
        {
            store.begin_step();
            let limit = PageLimit { rows, bytes: 99 };
            store.scan(Space::Strong, from.as_bytes(), to.map(str::as_bytes), limit).expect("the disk is readable");
            assert_eq!(store.step_cost().tombstones, tombstones, "{rows} rows from {from:?} to {to:?}");
        }
    }

    /// Reads a row at the given call depth.
    fn read_below(calls: usize, store: &SimStore) {
        if calls == 0 {
            store.get(Space::Objects, b"a").expect("the disk is readable");
        } else {
            read_below(calls - 1, store);
        }
        core::hint::black_box(store);
    }

    #[test]
    fn nested_calls_raise_the_stack_cost_of_a_step() {
        let cost_of = |calls| {
            let mut store = SimStore::default();
            store.begin_step();
            read_below(calls, &store);
            store.step_cost().stack_bytes
        };
        assert!(cost_of(1_000) > cost_of(1) + 1_000 * size_of::<usize>(), "{} bytes", cost_of(1_000));
    }
}
