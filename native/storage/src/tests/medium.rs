//! Medium rows: they move from the journal to the value log when they are merged, and stay readable there.

use std::sync::atomic::{AtomicBool, Ordering};

use super::super::change::Change;
use super::super::journal::Medium;
use super::super::journaled::Journaled;
use super::super::rows::Rows;
use super::super::table::{Table, Write};
use super::super::values::{Directory, Folder, Values};
use super::*;

const ROW_BYTES: usize = 10_000;
const JOURNAL_BYTES: usize = 50_000;

struct Fixture {
    store: Journaled<Directory>,
    directory: DataDirectory,
}

impl Fixture {
    fn open(path: &Path, engine: DiskEngine) -> Self {
        let directory = DataDirectory::open(path, engine, |store| engine.make(store)).expect("opens");
        let (volume, journal) = (Volume::unbounded(), directory.journal().expect("opens"));
        let engine = engine.open(&directory.store(), &volume, CacheSize::MIN).expect("opens");
        let values = Values::open(Directory(directory.values())).expect("opens").with_medium_rows(true);
        let store = Journaled::open(engine, journal, JOURNAL_BYTES, values, volume, CacheSize::MIN).expect("opens");
        Self { store, directory }
    }

    fn write(&self, (key, row): (Bytes, Bytes)) {
        self.store.write(vec![Write { table: Table::Objects, key, row: Some(row) }]).expect("writes");
        self.store.sync().expect("syncs");
    }

    /// Writes small rows until both files of the journal are reused, so that everything before is merged.
    fn merge(&self) {
        (0..3 * JOURNAL_BYTES / 1_500).for_each(|_| self.write(object(u64::from(u32::MAX), 0, 1_500)));
    }

    fn holds(&self, (key, row): (Bytes, Bytes)) -> bool {
        self.store.get(Table::Objects, &key) == Ok(Some(row))
    }

    fn files(&self) -> Vec<PathBuf> {
        files_below(&self.directory.values())
    }
}

#[test]
fn a_sweep_moves_merged_rows_whether_or_not_they_are_cached() {
    for engine in [DiskEngine::Lsm, DiskEngine::Btree] {
        let root = tempfile::tempdir().expect("a directory");
        let fixture = Fixture::open(root.path(), engine);
        let latest = |number| object(number, u64::from(number >= 2), ROW_BYTES);
        (0..20).for_each(|number| fixture.write(object(number, 0, ROW_BYTES)));
        fixture.merge();
        let before = fixture.files();
        assert!(!before.is_empty() && fixture.holds(latest(0)), "{engine:?}");
        fixture.store.sweep().expect("keeps the file, and closes it");
        (2..20).for_each(|number| fixture.write(latest(number)));
        fixture.store.sweep().expect("sweeps");
        assert!(before.iter().all(|file| !file.exists()), "{engine:?}");
        assert!((0..20).all(|number| fixture.holds(latest(number))), "{engine:?}");
        drop(fixture);
        let fixture = Fixture::open(root.path(), engine);
        assert!((0..20).all(|number| fixture.holds(latest(number))), "{engine:?} after a restart");
    }
}

#[test]
fn a_flipped_bit_is_corrected_and_more_are_reported() {
    // The byte's offset in the file, the bits to flip, and whether the row survives.
    let table = [
        ("checksum", 3, 0x10, true),
        ("length", 8, 0x01, true),
        ("length, beyond the file", 11, 0x40, true),
        ("row", 5_000, 0x80, true),
        ("row, twice", 5_000, 0x81, false),
    ];
    for (part, at, bits, survives) in table {
        let root = tempfile::tempdir().expect("a directory");
        let (fixture, (key, row)) = (Fixture::open(root.path(), DiskEngine::Lsm), object(1, 0, ROW_BYTES));
        fixture.write((key.clone(), row.clone()));
        fixture.merge();
        let file = fixture.files().remove(0);
        drop(fixture);
        let mut content = fs::read(&file).expect("reads");
        content[at] ^= bits;
        fs::write(&file, content).expect("writes");
        match Fixture::open(root.path(), DiskEngine::Lsm).store.get(Table::Objects, &key) {
            Ok(found) => assert!(survives && found == Some(row), "{part}"),
            Err(error) => assert!(!survives && matches!(error, StorageError::Corrupt(_)), "{part}: {error}"),
        }
    }
}

#[test]
fn only_an_engine_with_compactions_separates_them() {
    for (kind, separates) in [(StorageKind::Lsm, true), (StorageKind::Btree, false)] {
        let root = tempfile::tempdir().expect("a directory");
        let (mut store, (key, row)) = (open(root.path(), kind), object(1, 0, ROW_BYTES));
        store.apply(batch(&[(Space::Objects, key.to_vec(), Some(row.to_vec()))])).expect("applies");
        store.checkpoint().expect("merges");
        assert_eq!(!files_below(&root.path().join("values")).is_empty(), separates, "{kind:?}");
        assert_eq!(store.get(Space::Objects, &key), Ok(Some(row)));
    }
}

#[test]
fn a_failed_fsync_also_fails_the_later_ones() {
    /// Like Linux, reports a failure only once.
    struct FailsOnce(AtomicBool);

    impl Medium for FailsOnce {
        fn content(&self) -> io::Result<Vec<u8>> {
            Ok(Vec::new())
        }

        fn read(&self, _: usize, _: &mut [u8]) -> io::Result<()> {
            Ok(())
        }

        fn write(&self, _: usize, _: &[u8]) -> io::Result<()> {
            Ok(())
        }

        fn sync(&self) -> io::Result<()> {
            if self.0.swap(true, Ordering::Relaxed) { Ok(()) } else { Err(rustix::io::Errno::NOSPC.into()) }
        }
    }

    struct Failing;

    impl Folder for Failing {
        type File = FailsOnce;

        fn files(&self) -> io::Result<Vec<(u32, u64)>> {
            Ok(Vec::new())
        }

        fn create(&self, _: u32) -> io::Result<FailsOnce> {
            Ok(FailsOnce(AtomicBool::new(false)))
        }

        fn open(&self, number: u32) -> io::Result<FailsOnce> {
            self.create(number)
        }

        fn remove(&self, _: u32) -> io::Result<()> {
            Ok(())
        }
    }

    let values = Values::open(Failing).expect("opens").with_medium_rows(true);
    values.put(&[1; 40_000]).expect("appends");
    assert!(values.sync().is_err());
    let mut rows = Rows::default();
    rows.set(Table::Objects, Change::new(b"key", Some(&[2; ROW_BYTES])));
    assert!(values.separate_medium_rows(&mut rows.sorted()).is_err());
}

#[test]
fn a_slow_writer_does_not_leave_ever_more_files() {
    let root = tempfile::tempdir().expect("a directory");
    let fixture = Fixture::open(root.path(), DiskEngine::Lsm);
    for number in 0..25 {
        fixture.write(object(number, 0, 40_000));
        fixture.store.sweep().expect("sweeps");
    }
    assert!(fixture.files().len() <= 16, "{:?}", fixture.files());
    assert!((0..25).all(|number| fixture.holds(object(number, 0, 40_000))));
}
