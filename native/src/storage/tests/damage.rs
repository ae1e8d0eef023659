//! Bits that flip in files: they are found, counted, and overwritten by what heals them.

use std::fs;
use std::path::PathBuf;

use super::super::change::Change;
use super::super::engine::Engine as _;
use super::super::lsm::Lsm;
use super::super::rows::Rows;
use super::super::table::Table;
use super::*;

/// Long enough that no two share a block.
fn row(number: u8) -> Vec<u8> {
    noise(number.into(), 5_000)
}

fn put(number: u8) -> Batch {
    let mut batch = Batch::default();
    batch.put(Space::Objects, vec![number], row(number));
    batch
}

/// Flips a bit of a row in all files of a directory, and says in how many.
fn flip(directory: PathBuf, row: &[u8]) -> usize {
    let mut flipped = 0;
    for entry in fs::read_dir(directory).expect("lists") {
        let path = entry.expect("reads").path();
        if path.is_dir() {
            flipped += flip(path, row);
        } else {
            let mut content = fs::read(&path).expect("reads");
            if let Some(at) = content.windows(64).position(|window| window == &row[1_000..1_064]) {
                content[at] ^= 1;
                fs::write(path, content).expect("writes");
                flipped += 1;
            }
        }
    }
    flipped
}

#[test]
fn a_damaged_block_is_found_and_counted_and_can_be_overwritten() {
    let root = tempfile::tempdir().expect("a directory");
    damaged(root.path(), StorageKind::Lsm);
    let mut store = open(root.path(), StorageKind::Lsm);
    let get = |store: &Store, number: u8| store.get(Space::Objects, &[number]);
    let is_damaged = |found: Result<Option<Bytes>, _>| matches!(found, Err(StorageError::Corrupt(_)));
    assert!(is_damaged(get(&store, 3)), "{:?}", get(&store, 3));
    assert_eq!(get(&store, 0), Ok(Some(row(0).into())));
    assert_eq!(get(&store, 7), Ok(Some(row(7).into())));
    assert!(store.meters().expect("a disk").damaged_reads.get() > 0);
    store.apply(put(3)).expect("what heals it is taken");
    assert_eq!(get(&store, 3), Ok(Some(row(3).into())));
    assert_eq!(store.failure(), None);
}

/// A store with a damaged row, and nothing of it in the journal.
fn damaged(root: &Path, kind: StorageKind) {
    let mut store = open(root, kind);
    for number in 0..8 {
        store.apply(put(number)).expect("applies");
    }
    store.sync().expect("syncs");
    drop(store);
    // A start gives the engine what the journal has.
    drop(open(root, kind));
    assert_eq!(flip(root.join("store"), &row(3)), 1);
}

#[test]
fn a_compaction_that_meets_damage_ends_the_store() {
    let root = tempfile::tempdir().expect("a directory");
    damaged(root.path(), StorageKind::Lsm);
    let engine = Lsm::open(&root.path().join("store")).expect("opens");
    let refused = (0..100).find_map(|number: u8| {
        let mut rows = Rows::default();
        rows.set(Table::Objects, Change::new(&[number], Some(row(number).as_ref())));
        engine.merge(&rows).err()
    });
    assert!(refused.is_some_and(|error| error.to_string().contains("could not be compacted")));
}

#[test]
fn an_engine_that_compares_no_checksums_shows_damage_to_whoever_sealed_the_row() {
    let root = tempfile::tempdir().expect("a directory");
    damaged(root.path(), StorageKind::Btree);
    let store = open(root.path(), StorageKind::Btree);
    let found = store.get(Space::Objects, &[3]).expect("reads").expect("is there");
    assert_eq!(found.len(), row(3).len());
    assert_ne!(found, row(3));
    assert_eq!(store.get(Space::Objects, &[2]), Ok(Some(row(2).into())));
}
