//! The report of a repair names exactly the keys whose reads fail, and lists any other loss as unknown.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::rng::Rng;

use super::*;

const KEYS: u64 = 40;

#[derive(Clone, Copy, Debug)]
enum Corruption {
    Truncate,
    ZeroSector,
    ZeroAll,
    Delete,
}

impl Corruption {
    fn apply(self, file: &Path, rng: &mut Rng) {
        let mut content = fs::read(file).expect("reads");
        let used = content.chunks(512).enumerate().filter(|(_, sector)| *sector != [0; 512]);
        let used: Vec<_> = used.map(|(number, sector)| 512 * number..512 * number + sector.len()).collect();
        let sector = rng.pick(&used).cloned().unwrap_or_default();
        match self {
            Self::Truncate => content.truncate(sector.start + sector.len() / 2),
            Self::ZeroSector => content[sector].fill(0),
            Self::ZeroAll => content = vec![0; content.len()],
            Self::Delete => return fs::remove_file(file).expect("removes"),
        }
        fs::write(file, content).expect("writes");
    }
}

/// Writes small, medium and large objects, and then overwrites every third. Returns the latest rows.
fn fill(path: &Path, kind: StorageKind, checkpoints: u64) -> BTreeMap<Bytes, Bytes> {
    let (mut store, mut rows) = (open(path, kind), BTreeMap::new());
    for (version, step) in [(0, 1), (1, 3)] {
        for (number, bytes) in (0..KEYS).zip([40_000, 2_100].into_iter().chain([400; 8]).cycle()).step_by(step) {
            let (key, row) = object(number, version, bytes);
            store.apply(batch(&[(Space::Objects, key.to_vec(), Some(row.to_vec()))])).expect("applies");
            store.sync().expect("syncs");
            rows.insert(key, row);
        }
        if version < checkpoints {
            store.checkpoint().expect("writes");
        }
    }
    rows
}

/// Returns whether a report admits that an object may be absent or stale.
fn is_unknown(report: &str, key: &[u8], is_in_journal: bool) -> bool {
    let at = format!("{:016x}", u64::from_be_bytes(*key.first_chunk().expect("a position")));
    let mut ranges = report.lines().filter_map(|line| line.strip_prefix("unknown: eventual keys at ring positions "));
    is_in_journal && (report.contains("unknown: recent writes") || report.contains("no graceful shutdown"))
        || ranges.any(|range| (&range[..16]..=&range[20..36]).contains(&&*at))
}

fn check_repair(path: &Path, kind: StorageKind, rows: &BTreeMap<Bytes, Bytes>, is_in_journal: bool) {
    let report = match repair(path) {
        Ok(report) => report.to_string(),
        Err(OpenError::NotSalvaged { .. }) if kind == StorageKind::Btree => return,
        Err(OpenError::Missing(_)) if !path.join("format").exists() => return,
        Err(error) => panic!("{error}"),
    };
    let (store, mut unreadable) = (open(path, kind), BTreeSet::new());
    for (key, row) in rows {
        let name = format!("{:?}", String::from_utf8_lossy(&key[8..]));
        match store.get(Space::Objects, key) {
            Ok(Some(found)) if found == row => continue,
            Ok(found) if found.as_ref().is_none_or(|found| is_sealed(key, found)) => {
                assert!(is_unknown(&report, key, is_in_journal), "{name} is absent or stale: {report}");
            }
            _ => _ = unreadable.insert(name),
        }
        assert!(!report.contains("nothing was lost"), "{report}");
    }
    let named = report.lines().filter_map(|line| line.strip_prefix("lost: eventual key "));
    assert_eq!(named.map(str::to_owned).collect::<BTreeSet<_>>(), unreadable, "{report}");
}

/// `QUORATE_SEED` chooses other files and offsets.
#[test]
fn a_repair_reports_the_losses_from_each_kind_of_corruption_to_each_kind_of_file() {
    let seed = std::env::var("QUORATE_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let mut rng = Rng::labelled(seed, "repair");
    // A crash before the first merge, one after it, and a graceful shutdown.
    for (kind, checkpoints) in KINDS[..2].iter().flat_map(|kind| [0, 1, 2].map(|count| (*kind, count))) {
        let root = tempfile::tempdir().expect("a directory");
        let (intact, path) = (root.path().join("intact"), root.path().join("damaged"));
        let (rows, mut kinds) = (fill(&intact, kind, checkpoints), BTreeMap::<_, Vec<_>>::new());
        for file in files_below(&intact) {
            let name = file.strip_prefix(&intact).expect("it is below").to_string_lossy().into_owned();
            // Keyspace 3 holds the objects.
            let is_empty_table = name.contains("keyspaces") && !name.contains("/3/");
            if name.starts_with("journal") {
                kinds.insert(name.clone(), vec![name]);
            } else if checkpoints == 2 && !is_empty_table {
                kinds.entry(name.replace(char::is_numeric, "")).or_default().push(name);
            }
        }
        for files in kinds.values() {
            for corruption in [Corruption::Truncate, Corruption::ZeroSector, Corruption::ZeroAll, Corruption::Delete] {
                let file = rng.pick(files).expect("a file");
                println!("{kind:?} after {checkpoints} checkpoints: {corruption:?} {file}");
                copy_directory(&intact, &path);
                corruption.apply(&path.join(file), &mut rng);
                check_repair(&path, kind, &rows, checkpoints < 2);
                fs::remove_dir_all(&path).expect("removes");
            }
        }
    }
}

#[test]
fn a_lost_journal_or_table_directory_is_never_reported_as_intact() {
    for (checkpoints, lost, expected) in [
        (2, &[][..], "nothing was lost"),
        (0, &["journal.1"], "unknown: recent writes"),
        (1, &["journal.0"], "unknown: recent writes"),
        (1, &["journal.0", "journal.1"], "unknown: recent writes"),
        (2, &["values"], "replaces them: 8 eventual keys."),
        (2, &["store/keyspaces/3"], "directories of the store are missing"),
    ] {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("data");
        fill(&path, StorageKind::Lsm, checkpoints);
        for name in lost {
            fs::rename(path.join(name), root.path().join("lost")).expect("renames");
        }
        let report = repair(&path).map_or_else(|error| error.to_string(), |report| report.to_string());
        assert!(report.contains(expected), "{lost:?}: {report}");
    }
}

#[test]
fn a_first_start_that_crashed_before_it_had_a_journal_is_resumed() {
    for (kind, engine) in [(StorageKind::Lsm, DiskEngine::Lsm), (StorageKind::Btree, DiskEngine::Btree)] {
        for has_files in [false, true] {
            let root = tempfile::tempdir().expect("a directory");
            let directory = DataDirectory::open(root.path(), engine, |store| engine.make(store)).expect("opens");
            if has_files {
                directory.journal().expect("created");
            }
            drop(directory);
            drop(open(root.path(), kind));
            assert!(!root.path().join("corrupt.1").exists());
        }
    }
}

#[test]
fn a_store_of_the_first_format_notices_a_lost_journal_by_its_rows() {
    let root = tempfile::tempdir().expect("a directory");
    let open = || Store::open(root.path(), StorageKind::Lsm, Durability::Sync, CacheSize::MIN);
    let mut store = open().expect("opens");
    let (key, row) = object(1, 0, 100);
    store.apply(batch(&[(Space::Objects, key.to_vec(), Some(row.to_vec()))])).expect("applies");
    store.checkpoint().expect("writes");
    drop(store);
    for name in ["journal.0", "journal.1"] {
        fs::remove_file(root.path().join(name)).expect("removes");
    }
    assert!(matches!(open(), Err(OpenError::Corrupt { .. })));
}
