//! The conformance suite for the `Storage` contract: scans, corrupt rows and a full disk. The simulated store and both
//! engines pass it, so the core sees the same behaviour in the simulator as on real disks.

use std::sync::atomic::{AtomicU64, Ordering};

use quorate_sim::{Corruption, SimStore};
use tempfile::TempDir;

use super::*;

/// The fill level of a disk.
#[derive(Clone, Copy, Debug)]
enum Fill {
    Empty,
    TooFullForValues,
    TooFullForTombstones,
}

/// A store under test, with fault injection.
trait Subject {
    fn store(&mut self) -> &mut dyn Storage;

    /// Flips a bit in the stored value of an object.
    fn corrupt(&mut self, key: &[u8], row: &[u8]);

    fn fill(&mut self, fill: Fill);
}

struct Simulated(SimStore, Corruption);

impl Subject for Simulated {
    fn store(&mut self) -> &mut dyn Storage {
        &mut self.0
    }

    fn corrupt(&mut self, key: &[u8], _: &[u8]) {
        assert!(self.0.corrupt(Space::Objects, key, self.1));
    }

    fn fill(&mut self, fill: Fill) {
        self.0.set_capacity(match fill {
            Fill::Empty => None,
            Fill::TooFullForValues => Some(self.0.used_bytes() + SimStore::VALUES_RESERVE_BYTES - 1),
            Fill::TooFullForTombstones => Some(0),
        });
    }
}

struct Real {
    store: Option<Store>,
    engine: DiskEngine,
    free: Arc<AtomicU64>,
    root: TempDir,
}

impl Subject for Real {
    fn store(&mut self) -> &mut dyn Storage {
        let free = self.free.clone();
        self.store.get_or_insert_with(|| {
            open_with_free(self.root.path(), self.engine, move || Ok(free.load(Ordering::SeqCst)))
        })
    }

    fn corrupt(&mut self, _: &[u8], row: &[u8]) {
        // A read corrects an earlier flip. Two in one block would be beyond repair.
        scanned(self.store(), ALL);
        self.store.take().expect("it is open").checkpoint().expect("writes");
        change_everywhere(self.root.path(), &row[..32], |bytes| bytes[9] ^= 4);
    }

    fn fill(&mut self, fill: Fill) {
        let free = match fill {
            Fill::Empty => u64::MAX,
            Fill::TooFullForValues => 150 << 20,
            Fill::TooFullForTombstones => 0,
        };
        self.free.store(free, Ordering::SeqCst);
    }
}

fn for_each_store(test: impl Fn(&mut dyn Subject)) {
    for corruption in [Corruption::Bit(77), Corruption::Row] {
        println!("the simulated store with {corruption:?}");
        test(&mut Simulated(SimStore::default(), corruption));
    }
    for engine in DiskEngine::ALL {
        println!("{engine:?}");
        let (free, root) = (Arc::new(AtomicU64::new(u64::MAX)), tempfile::tempdir().expect("a directory"));
        test(&mut Real { store: None, engine, free, root });
    }
}

fn put(store: &mut dyn Storage, space: Space, (key, row): &(Bytes, Bytes)) -> Result<Seq, StorageError> {
    let mut batch = Batch::default();
    batch.put(space, key.clone(), row.clone());
    store.apply(batch)
}

fn remove(store: &mut dyn Storage, key: &Bytes) {
    let mut batch = Batch::default();
    batch.remove(Space::Objects, key.clone());
    store.apply(batch).expect("a removal is always accepted");
}

/// Stores ten objects, and returns them in the order of their keys.
fn objects(store: &mut dyn Storage, bytes: usize) -> Vec<(Bytes, Bytes)> {
    let mut objects: Vec<_> = (0..10).map(|number| object(number, 0, bytes)).collect();
    objects.sort();
    objects.iter().for_each(|object| _ = put(store, Space::Objects, object).expect("applies"));
    objects
}

/// Reads all objects page by page.
fn scanned(store: &dyn Storage, limit: PageLimit) -> Vec<(Bytes, Bytes)> {
    let (mut rows, mut from) = (Vec::new(), Vec::new());
    loop {
        let page = store.scan(Space::Objects, &from, None, limit).expect("scans");
        let bytes: usize = page.rows.iter().map(|(key, row)| key.len() + row.len()).sum();
        assert!(page.rows.len() <= 1 || page.rows.len() <= limit.rows as usize && bytes <= limit.bytes as usize);
        rows.extend(page.rows);
        if !page.more {
            return rows;
        }
        from = [&rows.last().expect("a page that is not the last has a row").0[..], &[0]].concat();
    }
}

const PAGES: [PageLimit; 3] = [ALL, PageLimit { rows: 3, bytes: u32::MAX }, PageLimit { rows: 9, bytes: 1 }];
/// The sizes of a row that is stored in the engine, and of one that is stored in the value log.
const SIZES: [usize; 2] = [200, 40_000];

#[test]
fn a_scan_is_ordered_bounded_and_stays_in_its_space() {
    for bytes in SIZES {
        for_each_store(|subject| {
            let store = subject.store();
            let mut objects = objects(store, bytes);
            put(store, Space::Hints, &object(99, 0, bytes)).expect("applies");
            remove(store, &objects.remove(4).0);
            PAGES.into_iter().for_each(|limit| assert_eq!(scanned(store, limit), objects));
            let range =
                |from: usize, to: usize| store.scan(Space::Objects, &objects[from].0, Some(&objects[to].0), ALL);
            assert_eq!(range(2, 6), Ok(Page { rows: objects[2..6].into(), more: false }));
            assert_eq!((range(2, 2), range(6, 2)), (Ok(Page::default()), Ok(Page::default())));
        });
    }
}

#[test]
fn the_last_keys_of_a_range_descend_and_omit_none() {
    for_each_store(|subject| {
        let objects = objects(subject.store(), SIZES[0]);
        // That moves the rows into the engine. The later changes stay in memory.
        subject.corrupt(&objects[0].0, &objects[0].1);
        let store = subject.store();
        remove(store, &objects[4].0);
        put(store, Space::Objects, &objects[5]).expect("applies");
        let last = |from: usize, to: usize, count| {
            let keys = store.last_keys(Space::Objects, &objects[from].0, &objects[to].0, count).expect("reads");
            let numbers = keys.iter().map(|key| objects.iter().position(|(other, _)| other == key).expect("known"));
            numbers.filter(|number| *number != 4).collect::<Vec<_>>()
        };
        assert_eq!(
            [last(2, 7, 99), last(2, 7, 2), last(2, 2, 9), last(7, 2, 9)],
            [&[6, 5, 3, 2][..], &[6, 5], &[], &[]]
        );
    });
}

#[test]
fn a_corrupt_row_is_never_absent_or_older_and_can_be_replaced_or_removed() {
    for bytes in SIZES {
        for_each_store(|subject| {
            let mut objects = objects(subject.store(), bytes);
            let newer = [3, 6].map(|number| object(number, 1, bytes));
            for object in &newer {
                put(subject.store(), Space::Objects, object).expect("applies");
                objects.iter_mut().find(|(key, _)| *key == object.0).expect("it is there").1 = object.1.clone();
            }
            newer.iter().for_each(|(key, row)| subject.corrupt(key, row));
            let store = subject.store();
            // A store may also correct the row.
            let is_valid = |(key, row): &(Bytes, Bytes), found: &Bytes| {
                found == row || newer.iter().any(|(corrupt, _)| corrupt == key) && !is_sealed(key, found)
            };
            for object in &objects {
                let found = store.get(Space::Objects, &object.0);
                let found = if let Err(StorageError::Corrupt(_)) = found { Ok(Some(Bytes::new())) } else { found };
                assert!(is_valid(object, &found.expect("reads").expect("it is not absent")));
            }
            for found in PAGES.map(|limit| scanned(store, limit)) {
                assert!(found.iter().map(|(key, _)| key).eq(objects.iter().map(|(key, _)| key)));
                assert!(objects.iter().zip(&found).all(|(object, (_, found))| is_valid(object, found)));
            }
            put(store, Space::Objects, &newer[0]).expect("applies");
            remove(store, &newer[1].0);
            objects.retain(|(key, _)| *key != newer[1].0);
            assert_eq!(store.get(Space::Objects, &newer[0].0), Ok(Some(newer[0].1.clone())));
            assert_eq!(store.get(Space::Objects, &newer[1].0), Ok(None));
            assert_eq!(scanned(store, ALL), objects);
        });
    }
}

#[test]
fn a_full_disk_rejects_values_first_then_tombstones_and_never_reads_removals_or_metadata() {
    for_each_store(|subject| {
        let mut objects = objects(subject.store(), SIZES[0]);
        for (number, (fill, accepts_values, accepts_tombstones)) in (20..).zip([
            (Fill::TooFullForValues, false, true),
            (Fill::TooFullForTombstones, false, false),
            (Fill::Empty, true, true),
        ]) {
            subject.fill(fill);
            let (store, new) = (subject.store(), object(number, 0, SIZES[0]));
            let expected = |is_accepted: bool| if is_accepted { Ok(()) } else { Err(StorageError::Full) };
            assert_eq!(store.has_space(), accepts_values, "{fill:?}");
            assert_eq!(store.free_space() == FreeSpace::Ample, accepts_values, "{fill:?}");
            for space in [Space::Objects, Space::Hints] {
                assert_eq!(put(store, space, &new).map(drop), expected(accepts_values), "{fill:?}");
                assert_eq!(store.get(space, &new.0), Ok(accepts_values.then(|| new.1.clone())));
            }
            let (key, row) = objects.pop().expect("there are enough");
            let mut deletion = Batch::default();
            deletion.put_tombstone(key.clone(), "tombstone");
            assert_eq!(store.apply(deletion).map(drop), expected(accepts_tombstones), "{fill:?}");
            assert_eq!(
                store.get(Space::Objects, &key),
                Ok(Some(if accepts_tombstones { "tombstone".into() } else { row }))
            );
            put(store, Space::Meta, &new).expect("a state machine can always save its state");
            remove(store, &key);
            assert_eq!(store.get(Space::Objects, &key), Ok(None));
        }
    });
}

#[test]
fn objects_are_rejected_while_too_many_bytes_wait_for_the_disk() {
    let root = tempfile::tempdir().expect("a directory");
    let mut store = open(root.path(), StorageKind::Lsm);
    store.defer_flushes();
    let put = |space, bytes| batch(&[(space, vec![1], Some(vec![7; bytes]))]);
    // Nothing reaches the journal before the fsync of this large row.
    store.apply(put(Space::Objects, 40_000)).expect("applies");
    let fitting = journaled::BACKLOG_BYTES_MAX / 30_000;
    let accepted = (0..2 * fitting).take_while(|_| store.apply(put(Space::Objects, 30_000)).is_ok()).count();
    assert!(accepted.abs_diff(fitting) < 5, "{accepted} rows");
    for (space, is_accepted) in [(Space::Hints, false), (Space::Meta, true), (Space::Strong, true)] {
        assert_eq!(store.apply(put(space, 1)).is_ok(), is_accepted, "{space:?}");
        assert_eq!(store.get(space, &[1]).expect("reads").is_some(), is_accepted, "{space:?}");
    }
    store.settle().expect("settles");
    store.apply(put(Space::Objects, 1)).expect("the disk has caught up");
}
