//! Behaviour on a full disk: which operations are rejected and which continue. No real disk is filled; the free space
//! is mocked.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::super::change::Change;
use super::super::lsm::Lsm;
use super::super::rows::Rows;
use super::super::table::Table;
use super::*;

#[test]
fn objects_are_rejected_if_the_free_space_is_unknown() {
    let root = tempfile::tempdir().expect("a directory");
    let failing = || StorageError::Io("no answer".into());
    let mut store = open_with_free(root.path(), DiskEngine::Lsm, move || Err(failing()));
    assert_eq!(store.apply(value(1, &"row".into())), Err(failing()));
    assert_eq!(store.free_bytes(), None);
}

fn value(number: u64, row: &Bytes) -> Batch {
    let mut batch = Batch::default();
    batch.put(Space::Objects, number.to_be_bytes().to_vec(), row.clone());
    batch
}

fn tombstone(number: u64) -> Batch {
    let mut batch = Batch::default();
    batch.put_tombstone(number.to_be_bytes().to_vec(), "tombstone");
    batch
}

/// The disk holds only the store. Once it is full, no new rows arrive that would trigger a compaction.
#[test]
fn a_full_disk_accepts_deletions_and_then_writes_again() {
    const DISK_BYTES: u64 = 290 << 20;
    for (engine, row_bytes, deleted_of_6) in [
        (DiskEngine::Lsm, 30_000, 4),
        (DiskEngine::Btree, 30_000, 4),
        (DiskEngine::Lsm, 1 << 20, 1),
        (DiskEngine::Btree, 1 << 20, 1),
    ] {
        println!("{engine:?} with rows of {row_bytes} bytes");
        let root = tempfile::tempdir().expect("a directory");
        let (path, least) = (root.path().to_owned(), Arc::new(AtomicU64::new(u64::MAX)));
        let seen = least.clone();
        let free = move || {
            Ok(DISK_BYTES.saturating_sub(files(&path))).inspect(|free| _ = seen.fetch_min(*free, Ordering::SeqCst))
        };
        let mut store = open_with_free(root.path(), engine, free);
        let (row, mut taken) = (noise(1, row_bytes).into(), 0);
        // The space for unmerged rows is overestimated, so a merge may make more available.
        for _ in 0..3 {
            while store.apply(value(taken, &row)).is_ok() {
                taken += 1;
            }
            store.checkpoint().expect("writes");
        }
        for number in (0..taken).filter(|number| number % 6 < deleted_of_6) {
            store.apply(tombstone(number)).expect("deletions continue");
        }
        for number in taken..taken + taken * deleted_of_6 / 12 {
            wait_until("half of the deleted space is reclaimed", || store.apply(value(number, &row)).is_ok());
        }
        assert!(least.load(Ordering::SeqCst) >= 96 << 20, "{least:?} bytes were left");
        assert_eq!(store.failure(), None);
    }
}

/// Another process may fill the disk before the next write, which the node needs for its own state.
#[test]
fn the_journal_has_preallocated_space_after_a_compaction() {
    let root = tempfile::tempdir().expect("a directory");
    let mut store = open(root.path(), StorageKind::Lsm);
    store.apply(value(1, &"row".into())).expect("applies");
    store.disk().expect("on disk").engine.compact().expect("compacts");
    for name in directory::JOURNAL {
        let bytes = fs::metadata(root.path().join(name)).expect("exists").len();
        assert!(bytes >= 512 << 10, "{name} has {bytes} bytes");
    }
}

#[test]
fn a_compaction_waits_until_its_live_rows_fit() {
    let root = tempfile::tempdir().expect("a directory");
    Lsm::make(root.path()).expect("made");
    // One megabyte may be used.
    let volume = Arc::new(Volume::new(Box::new(|| Ok(33 << 20)), None));
    let engine = Lsm::open(root.path(), &volume, CacheSize::MIN).expect("opens");
    let merge = |keys: std::ops::Range<u8>, row: Option<&[u8]>| {
        let mut rows = Rows::default();
        keys.for_each(|key| rows.set(Table::Objects, Change::new(&[key], row)));
        engine.merge(&rows.sorted()).expect("merges");
    };
    merge(0..200, Some(&noise(1, 10_000)));
    assert_eq!((engine.reclaim(), volume.failure()), (Err(StorageError::Full), None));
    merge(0..150, None);
    assert_eq!(engine.reclaim(), Ok(()));
    assert!(files(root.path()) < 1 << 20, "{} bytes", files(root.path()));
}

#[test]
fn space_is_reclaimed_once_most_objects_are_removed() {
    const OBJECTS: u64 = 110_000;
    let root = tempfile::tempdir().expect("a directory");
    let mut store = open(root.path(), StorageKind::Lsm);
    let mut apply = |row: Option<Bytes>| {
        for first in (0..OBJECTS).step_by(1_000) {
            let mut batch = Batch::default();
            for number in first..first + 1_000 {
                match &row {
                    Some(row) => batch.put(Space::Objects, number.to_be_bytes().to_vec(), row.clone()),
                    None => batch.remove(Space::Objects, number.to_be_bytes().to_vec()),
                }
            }
            batch.more_objects = if row.is_some() { 1_000 } else { -1_000 };
            store.apply(batch).expect("applies");
        }
    };
    apply(Some(noise(1, 700).into()));
    let full = files(root.path());
    apply(None);
    // The journal keeps about 32 MiB.
    wait_until("half of the space is reclaimed", || files(root.path()) <= full / 2);
}

/// Returns the allocated size of all files below a directory.
pub(super) fn files(directory: &Path) -> u64 {
    files_below(directory).iter().filter_map(|file| fs::metadata(file).ok()).map(|file| file.blocks() * 512).sum()
}
