//! Scans across many removed rows.

use std::ops::Range;

use super::prefetch::{load, with_prefetch};
use super::*;
use crate::gaps::GAP_TOMBSTONES;

const ENGINES: [StorageKind; 2] = [StorageKind::Lsm, StorageKind::Btree];

fn change(space: Space, keys: Range<u16>, row: Option<u8>) -> Batch {
    batch(&keys.map(|key| (space, key.to_be_bytes().into(), row.map(|row| vec![row]))).collect::<Vec<_>>())
}

fn keys(store: &impl Storage, space: Space, rows: u32) -> Vec<u16> {
    let page = store.scan(space, &[], None, PageLimit { rows, ..ALL }).expect("scans");
    page.rows.iter().map(|(key, _)| u16::from_be_bytes([key[0], key[1]])).collect()
}

#[test]
fn a_scan_does_not_pass_the_same_removed_rows_again() {
    const REMOVED: Range<u16> = 2..5_000;
    // The steps after which the rows are merged into the engine: none, the writes, or the removals too.
    for (kind, merges) in ENGINES.into_iter().flat_map(|kind| [0, 1, 2].map(|merges| (kind, merges))) {
        let directory = tempfile::tempdir().expect("a directory");
        let mut store = Store::open(directory.path(), kind, Durability::Os, CacheSize::MIN).expect("opens");
        let scanned = store.meters().expect("a disk").scanned_tombstones.clone();
        let check = |store: &Store, space, expected: &[u16]| {
            let before = scanned.get();
            assert_eq!(keys(store, space, expected.len() as u32), expected);
            let passed = scanned.get() - before;
            assert!(passed <= 4 * GAP_TOMBSTONES as u64, "{kind:?}, {merges} merges: {passed} before {expected:?}");
        };
        for space in [Space::Strong, Space::Objects] {
            for (step, (keys, row)) in [(0..6_000, Some(1)), (REMOVED, None)].into_iter().enumerate() {
                store.apply(change(space, keys, row)).expect("applies");
                if step < merges {
                    store.checkpoint().expect("merges");
                }
            }
            // The page ends before the removed rows, and then behind them.
            check(&store, space, &[0]);
            keys(&store, space, 3);
            check(&store, space, &[0, 1, REMOVED.end]);
            // A queue is drained.
            store.apply(change(space, 0..2, None)).expect("applies");
            for first in (REMOVED.end..5_900).step_by(50) {
                check(&store, space, &[first]);
                store.apply(change(space, first..first + 50, None)).expect("applies");
                if merges == 2 && first == 5_500 {
                    store.checkpoint().expect("merges");
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4))]

    #[test]
    fn scans_find_the_rows_that_are_written_among_removed_ones(
        steps in vec((0_u16..1_000, 0_u16..700, 0_u16..1_500, 1_u32..400, prop::bool::weighted(0.25)), 30),
    ) {
        for kind in ENGINES {
            with_prefetch(kind, |mut store| {
                let mut model = MemoryStore::default();
                for (number, &(first, count, from, rows, is_merged)) in (0..).zip(&steps) {
                    let written = if count % 5 == 0 { count } else { 1 };
                    for (keys, row) in [(first..first + count, None), (from..from + written, Some(number))] {
                        store.apply(change(Space::Strong, keys.clone(), row)).expect("applies");
                        model.apply(change(Space::Strong, keys, row)).expect("applies");
                    }
                    if is_merged {
                        store.checkpoint().expect("merges");
                    }
                    let to = (first + count).to_be_bytes();
                    for (from, to) in [(0, None), (first / 2, Some(&to[..])), (from, None)] {
                        let scan = |store: &dyn Storage| {
                            store.scan(Space::Strong, &from.to_be_bytes(), to, PageLimit { rows, ..ALL })
                        };
                        load(&store, || scan(&store));
                        assert_eq!(scan(&store), scan(&model));
                    }
                }
                assert_eq!(store.meters().expect("a disk").blocking_reads.get(), 0);
            });
        }
    }
}
