//! A simulated disk: a store in memory that fills up, fails and reports corruption as the real one does. It never decides
//! when.

use alloc::collections::BTreeSet;
use core::ops::Bound;
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

use crate::rng::Rng;
use crate::storage::{Batch, MemoryStore, Page, PageLimit, Room, Seq, Space, Storage, StorageError};

/// Where bits rot: what a machine remembers of itself is small, and kept by other means.
const ROTTING: [Space; 3] = [Space::Objects, Space::Hints, Space::Tree];

/// Stands in memory for a row with [`Corruption::Row`], so that crashes and copies of the disk keep the corruption.
const CORRUPT_ROW: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xffcorrupt row";
/// The same for [`Corruption::Block`].
const CORRUPT_BLOCK: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xffcorrupt block";

/// The tombstones at which a store compacts, which removes them all.
const TOMBSTONES_MAX: usize = 16_384;

/// The ways in which a store reports corruption; see [`Storage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// The bit with this number, modulo the bits of the row, is flipped. The store does not notice.
    Bit(u64),
    /// The store notices and knows the key: `get` fails, and `scan` returns the key with an empty row.
    Row,
    /// The store notices and does not know the key: `get` fails, and so does a `scan` that reaches the row.
    Block,
}

/// The cost of one step of a machine: rows of its store, and stack.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StepCost {
    /// Rows that scans returned.
    pub(super) rows: usize,
    /// Bytes of stack between the call of the step and its deepest call of the store. Another build has another figure.
    pub(super) stack_bytes: usize,
    /// Bytes of rows that were read or written.
    pub(super) bytes: usize,
    /// Tombstones of the strong keys that scans walked over.
    pub(super) tombstones: usize,
}

impl StepCost {
    /// The greater figures of two steps, and the sum of their tombstones.
    pub(super) fn or_greater(self, other: Self) -> Self {
        Self {
            rows: self.rows.max(other.rows),
            stack_bytes: self.stack_bytes.max(other.stack_bytes),
            bytes: self.bytes.max(other.bytes),
            tombstones: self.tombstones + other.tombstones,
        }
    }
}

/// Counts the cost of the step under way. Reads have no exclusive access to the store, and copies of a world are shared.
#[derive(Debug, Default)]
struct Meter {
    rows: AtomicUsize,
    stack_bytes: AtomicUsize,
    bytes: AtomicUsize,
    tombstones: AtomicUsize,
}

impl Meter {
    fn note(&self, cost: StepCost) {
        // One thread steps a machine, so no change needs to be atomic as a whole.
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
    /// A copy of a world is made between two steps.
    fn clone(&self) -> Self {
        Self::default()
    }
}

/// An address in the stack frame of the caller.
#[inline(always)]
fn stack_address() -> usize {
    let local = 0_u8;
    core::ptr::from_ref(&local).addr()
}

/// The simulated store of one machine. By default it is empty and has no limit on its capacity.
#[derive(Clone, Debug, Default)]
pub struct SimStore {
    memory: MemoryStore,
    meter: Meter,
    /// The stack address at which it began.
    step_began_at: usize,
    pub(super) unreadable: bool,
    capacity: Option<u64>,
    /// True if it rejects values and accepts all else, however much that is.
    has_only_reserve: bool,
    /// The removed rows of the strong keys. As in an LSM tree, scans walk over them until a compaction.
    tombstones: BTreeSet<Bytes>,
}

/// A row that is about to be corrupted.
#[derive(Clone, Debug)]
pub(super) struct Rotting {
    pub(super) space: Space,
    pub(super) key: Bytes,
    pub(super) corruption: Corruption,
}

impl SimStore {
    /// Free bytes below which values and hints are rejected.
    pub const VALUES_RESERVE_BYTES: u64 = 1_024;
    /// Free bytes below which tombstones are rejected too.
    pub const TOMBSTONES_RESERVE_BYTES: u64 = 512;

    /// A store with these rows.
    pub(super) fn of(memory: MemoryStore) -> Self {
        Self { memory, ..Self::default() }
    }

    /// Sets the size of the disk in bytes; `None` is unlimited. Rows that are there stay.
    pub const fn set_capacity(&mut self, bytes: Option<u64>) {
        (self.capacity, self.has_only_reserve) = (bytes, false);
    }

    /// Rejects values until a capacity is set, with a reserve that is large enough for everything else.
    pub(super) const fn leave_only_reserve(&mut self) {
        (self.capacity, self.has_only_reserve) = (None, true);
    }

    pub(super) const fn has_only_reserve(&self) -> bool {
        self.has_only_reserve
    }

    /// The number of tombstones that scans of the strong keys can meet.
    pub(super) fn tombstones(&self) -> usize {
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

    /// The tombstones that a scan of the strong keys has walked over. One that has filled its page stops there.
    fn tombstones_before(&self, page: &Page, from: &[u8], to: Option<&[u8]>) -> usize {
        let to = page.rows.last().filter(|_| page.more).map(|(key, _)| &key[..]).or(to);
        let after = self.tombstones.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
        after.take_while(|key| to.is_none_or(|to| key[..] < *to)).count()
    }

    /// The size of all keys and rows. Removed rows free their space at once.
    #[must_use]
    pub const fn used_bytes(&self) -> u64 {
        self.memory.bytes() as u64
    }

    fn accepts(&self, room: Room) -> bool {
        let reserve = match room {
            Room::None => 0,
            Room::Tombstones => Self::TOMBSTONES_RESERVE_BYTES,
            Room::Values if self.has_only_reserve => return false,
            Room::Values => Self::VALUES_RESERVE_BYTES,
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
        self.memory.damage(space, key, corrupt);
        true
    }

    /// The rows.
    pub(super) const fn memory(&self) -> &MemoryStore {
        &self.memory
    }

    /// The rows, to be damaged by hand.
    pub(super) const fn memory_mut(&mut self) -> &mut MemoryStore {
        &mut self.memory
    }

    /// The machine of this store begins a step.
    pub(super) fn begin_step(&mut self) {
        self.step_began_at = stack_address();
        self.meter = Meter::default();
    }

    /// The cost of the step so far.
    pub(super) fn step_cost(&self) -> StepCost {
        self.meter.read()
    }

    fn note_cost(&self, cost: StepCost) {
        let stack_bytes = self.step_began_at.abs_diff(stack_address());
        self.meter.note(StepCost { stack_bytes, ..cost });
    }

    /// Makes everything up to a batch durable; says how far durability reaches.
    pub(super) fn sync(&mut self, upto: Seq) -> Seq {
        self.memory.sync(upto)
    }

    /// Loses power. Of what was not durable, a beginning may have got to the disk, and the batch after it is torn: its
    /// checksum says so, and it is dropped whole. Says whether that was so.
    pub(super) fn crash(&mut self, rng: &mut Rng) -> bool {
        let pending = u64::try_from(self.memory.pending()).expect("a length fits 64 bits");
        let survivors = if rng.chance(500_000) { rng.below(pending + 1) } else { 0 };
        self.memory.crash_keeping(usize::try_from(survivors).expect("no more than a length"));
        0 < survivors && survivors < pending
    }

    /// What would be found after a crash now.
    pub(super) fn durable_copy(&self) -> MemoryStore {
        let mut copy = self.memory.clone();
        copy.crash();
        copy
    }

    /// Chooses the row that rots, and how; nothing if there is none.
    pub(super) fn choose_rot(&self, rng: &mut Rng) -> Option<Rotting> {
        let (space_draw, row_draw, byte_draw, bit) = (rng.u64(), rng.u64(), rng.u64(), rng.below(8));
        let filled = ROTTING.into_iter().filter(|space| self.memory.len(*space) > 0);
        let space = nth(filled, space_draw)?;
        let (key, row) = nth(self.memory.rows(space), row_draw)?;
        let length = u64::try_from(row.len()).expect("a length fits 64 bits");
        let at = byte_draw.checked_rem(length)?;
        let corruption = if rng.chance(500_000) { Corruption::Row } else { Corruption::Bit(at * 8 + bit) };
        Some(Rotting { space, key: Bytes::copy_from_slice(key), corruption })
    }

    /// Chooses a row of the strong keys or of their log. The store protects these, so it notices the corruption.
    pub(super) fn choose_strong_rot(&self, rng: &mut Rng) -> Option<Rotting> {
        let (space, prefix) = match rng.below(4) {
            0 => (Space::Meta, &b"strong/log/"[..]),
            _ => (Space::Strong, &[][..]),
        };
        // The keys themselves are few among the rows of their history, and come first.
        let most = if rng.chance(500_000) { 9 } else { usize::MAX };
        let rows = self.memory.rows(space).filter(|(key, row)| key.starts_with(prefix) && !row.is_empty());
        let (key, _) = nth(rows.take(most), rng.u64())?;
        Some(Rotting { space, key: Bytes::copy_from_slice(key), corruption: Corruption::Row })
    }

    /// True if a row is corrupt in a way that the store notices, or would be after a crash.
    pub(super) fn has_corrupt_rows(&self) -> bool {
        let has_any = |memory: &MemoryStore| {
            Space::ALL.into_iter().any(|space| memory.rows(space).any(|(_, row)| *row == CORRUPT_ROW))
        };
        has_any(&self.memory) || self.memory.pending() > 0 && has_any(&self.durable_copy())
    }

    /// Repairs corrupt blocks as far as possible: each loses one row, whose key is known from now on.
    pub(super) fn repair_blocks(&mut self) {
        self.memory.replace_everywhere(CORRUPT_BLOCK, &Bytes::from_static(CORRUPT_ROW));
    }
}

/// The element that a draw stands for.
fn nth<T>(items: impl Iterator<Item = T> + Clone, draw: u64) -> Option<T> {
    let count = u64::try_from(items.clone().count()).expect("a length fits 64 bits");
    items.into_iter().nth(usize::try_from(draw.checked_rem(count)?).expect("below a length"))
}

fn failing() -> StorageError {
    StorageError::Io("the simulated disk cannot read".into())
}

fn corrupt() -> StorageError {
    StorageError::Corrupt("the simulated disk finds a wrong checksum".into())
}

impl Storage for SimStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        if self.unreadable {
            return Err(failing());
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

    fn apply(&mut self, batch: Batch) -> Result<Seq, StorageError> {
        if !self.accepts(batch.room) {
            return Err(StorageError::Full);
        }
        let bytes = batch.changes.iter().filter_map(|change| change.row.as_ref()).map(Bytes::len).sum();
        self.meter.note(StepCost { bytes, ..StepCost::default() });
        self.note_tombstones(&batch);
        self.memory.apply(batch)
    }

    fn has_room(&self) -> bool {
        self.accepts(Room::Values)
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
        let needing = |room| Batch { room, ..put(Space::Objects, "new") };
        for (free, accepted) in [
            (SimStore::VALUES_RESERVE_BYTES, [true, true, true]),
            (SimStore::VALUES_RESERVE_BYTES - 1, [false, true, true]),
            (SimStore::TOMBSTONES_RESERVE_BYTES - 1, [false, false, true]),
        ] {
            let mut store = SimStore::default();
            store.apply(put(Space::Objects, "old")).expect("there is room");
            store.set_capacity(Some(store.used_bytes() + free));
            let found =
                [Room::Values, Room::Tombstones, Room::None].map(|room| store.clone().apply(needing(room)).is_ok());
            assert_eq!((found, store.has_room()), (accepted, accepted[0]), "{free} bytes are free");
            let mut removal = Batch::default();
            removal.remove(Space::Objects, "old");
            store.apply(removal).expect("it frees space");
            assert_eq!(store.used_bytes(), 0);
        }
    }

    #[test]
    fn a_disk_that_cannot_read_says_so_and_never_that_nothing_is_there() {
        let mut store = SimStore::default();
        store.apply(put(Space::Objects, "a")).expect("there is room");
        store.unreadable = true;
        assert!(store.get(Space::Objects, b"a").is_err());
        let all = PageLimit { rows: 9, bytes: 99 };
        assert!(store.scan(Space::Objects, b"", None, all).is_err());
        store.unreadable = false;
        assert!(store.get(Space::Objects, b"a").expect("it reads").is_some());
    }

    #[test]
    fn rot_corrupts_one_row_and_never_what_a_machine_remembers_of_itself() {
        let mut rng = Rng::labelled(1, "rot");
        let mut store = SimStore::default();
        store.apply(put(Space::Meta, "lease")).expect("there is room");
        assert!(store.choose_rot(&mut rng).is_none());
        store.apply(put(Space::Objects, "a")).expect("there is room");
        store.apply(put(Space::Hints, "b")).expect("there is room");
        for _ in 0..100 {
            let mut rotten = store.clone();
            let rotting = rotten.choose_rot(&mut rng).expect("there are rows");
            assert!(rotten.corrupt(rotting.space, &rotting.key, rotting.corruption));
            let changed =
                |row: Bytes| row.iter().zip(b"row").map(|(one, other)| (one ^ other).count_ones()).sum::<u32>();
            let expected = if rotting.corruption == Corruption::Row { Err(corrupt()) } else { Ok(Some(1)) };
            assert_eq!(rotten.get(rotting.space, &rotting.key).map(|row| row.map(changed)), expected);
            assert_eq!(rotten.get(Space::Meta, b"lease").expect("it reads").as_deref(), Some(&b"row"[..]));
        }
    }

    #[test]
    fn a_crash_leaves_nothing_a_beginning_or_all_of_what_was_not_durable() {
        let mut rng = Rng::labelled(1, "crash");
        let mut left = [0; 4];
        for _ in 0..1_000 {
            let mut store = SimStore::default();
            for key in ["a", "b", "c"] {
                store.apply(put(Space::Objects, key)).expect("there is room");
            }
            let torn = store.crash(&mut rng);
            let rows = store.memory().len(Space::Objects);
            let names: alloc::vec::Vec<_> = store.memory().rows(Space::Objects).map(|(key, _)| key).collect();
            assert_eq!(names, [b"a", b"b", b"c"][..rows], "a beginning");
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
        store.apply(batch).expect("there is room");
        for (from, to, rows, tombstones) in
            [("", None, 9, 4), ("", None, 1, 2), ("c", Some("e"), 9, 1), ("g", None, 9, 0)]
        {
            store.begin_step();
            let limit = PageLimit { rows, bytes: 99 };
            store.scan(Space::Strong, from.as_bytes(), to.map(str::as_bytes), limit).expect("it reads");
            assert_eq!(store.step_cost().tombstones, tombstones, "{rows} rows from {from:?} to {to:?}");
        }
    }

    /// Reads a row below so many calls.
    fn read_below(calls: usize, store: &SimStore) {
        if calls == 0 {
            store.get(Space::Objects, b"a").expect("it reads");
        } else {
            read_below(calls - 1, store);
        }
        core::hint::black_box(store);
    }

    #[test]
    fn calls_inside_calls_show_in_the_cost_of_a_step() {
        let cost_of = |calls| {
            let mut store = SimStore::default();
            store.begin_step();
            read_below(calls, &store);
            store.step_cost().stack_bytes
        };
        assert!(cost_of(1_000) > cost_of(1) + 1_000 * size_of::<usize>(), "{} bytes", cost_of(1_000));
    }
}
