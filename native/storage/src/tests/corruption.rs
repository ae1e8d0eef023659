//! Corruption in the files of a store. A flipped bit loses nothing that the core cannot identify. Worse corruption is
//! never silent, and a repair keeps the other rows.

use std::collections::BTreeMap;
use std::fs;

use super::super::change::Change;
use super::super::lsm::Lsm;
use super::super::rows::Rows;
use super::super::table::Table;
use super::*;

const ENGINES: [StorageKind; 2] = [StorageKind::Lsm, StorageKind::Btree];
const OBJECTS: u64 = 120;
const ROW_BYTES: usize = 150;

type Content = BTreeMap<(Space, Bytes), Bytes>;

/// Creates a store as a killed process leaves it, with three versions of some objects: two in the engine and one in the
/// journal. Returns its rows.
fn killed_store(path: &Path, kind: StorageKind) -> Content {
    let mut store = open(path, kind);
    for version in 0..3 {
        store.checkpoint().expect("writes");
        for first in (0..OBJECTS).step_by(30) {
            let mut batch = Batch::default();
            for number in (first..first + 30).filter(|number| number % (1 + version * 2) == 0) {
                let (key, row) = object(number, version, if number == 7 { 40_000 } else { ROW_BYTES });
                batch.put(Space::Objects, key, row);
            }
            batch.remove(Space::Objects, object(first + version + 10, 0, 0).0);
            for space in [Space::Meta, Space::Hints, Space::Tree, Space::Strong] {
                let key = format!("row {first}");
                batch.put(space, key.clone(), seal(key.as_bytes(), noise(first + version, 12)));
            }
            store.apply(batch).expect("applies");
            store.sync().expect("syncs");
        }
    }
    content(&store).expect("scans")
}

fn content(store: &Store) -> Result<Content, StorageError> {
    let mut content = Content::new();
    for space in Space::ALL {
        content.extend(store.scan(space, &[], None, ALL)?.rows.into_iter().map(|(key, row)| ((space, key), row)));
    }
    Ok(content)
}

/// Picks random bits to flip near a file's data, because most of a journal or a B-tree is zeros.
fn random_bits(file: &Path, seed: u64) -> Vec<(usize, u8)> {
    let content = fs::read(file).expect("reads");
    let chunks = content[..content.len().min(1 << 20)].chunks(16).enumerate();
    let used: Vec<usize> = chunks.filter(|(_, chunk)| *chunk != [0; 16]).map(|(number, _)| 16 * number).collect();
    let count = if used.is_empty() { 0 } else { (1 + used.len() / 100).min(8) };
    let draw = |&[high, low, bit]: &[u8; 3]| {
        let chunk = used[usize::from(u16::from_be_bytes([high, low])) % used.len()];
        ((chunk + usize::from(bit >> 4)).min(content.len() - 1), bit % 8)
    };
    noise(seed, 3 * count).as_chunks().0.iter().map(draw).collect()
}

#[test]
fn a_flipped_bit_in_any_file_is_corrected_or_fails_the_checksum_of_an_object() {
    for kind in ENGINES {
        let root = tempfile::tempdir().expect("a directory");
        let (intact, path) = (root.path().join("intact"), root.path().join("flipped"));
        let expected = killed_store(&intact, kind);
        for (seed, file) in (0..).zip(files_below(&intact)) {
            // fjall describes each keyspace in a file of the same kind.
            if file.parent().is_some_and(|parent| parent.ends_with("0/tables")) && !file.ends_with("2") {
                continue;
            }
            let mut bits = random_bits(&file, seed);
            if file.ends_with("rows.redb") {
                // The commit selector, the geometry, the size, and each commit slot.
                bits.extend([(9, 0), (9, 2), (16, 0), (28, 3), (80, 1), (208, 1)]);
            }
            for (at, bit) in bits {
                println!("bit {bit} at {at} of {}", file.display());
                copy_directory(&intact, &path);
                let mut bytes = fs::read(&file).expect("reads");
                bytes[at] ^= 1 << bit;
                fs::write(path.join(file.strip_prefix(&intact).expect("it is below")), bytes).expect("writes");
                let store = open(&path, kind);
                let found = content(&store).expect("scans");
                assert!(found.keys().eq(expected.keys()));
                let mut wrong = found.iter().filter(|(key, row)| expected[*key] != **row);
                assert!(wrong.clone().count() <= 2, "a wrong offset affects two rows");
                assert!(wrong.all(|((space, key), row)| *space == Space::Objects && !is_sealed(key, row)));
                for ((space, key), row) in found.iter().filter(|(_, row)| !row.is_empty()) {
                    assert_eq!(store.get(*space, key), Ok(Some(row.clone())));
                }
                assert_eq!((store.checkpoint(), store.failure()), (Ok(()), None));
                drop(store);
                fs::remove_dir_all(&path).expect("removes");
            }
        }
    }
}

#[test]
fn a_flipped_bit_in_a_key_is_corrected_on_the_disk_and_counted() {
    for kind in ENGINES {
        let root = tempfile::tempdir().expect("a directory");
        let mut store = open(root.path(), kind);
        let mut batch = Batch::default();
        batch.put(Space::Strong, "the key of a row", "row");
        store.apply(batch).expect("applies");
        store.checkpoint().expect("writes");
        drop(store);
        // The first occurrence is the row; indexes repeat the key.
        assert_eq!(change_bytes(&root.path().join("store"), b"the key of a row", |bytes| bytes[3] ^= 1), 1);
        for corrections in [1, 0] {
            let store = open(root.path(), kind);
            assert_eq!(store.get(Space::Strong, b"the key of a row"), Ok(Some("row".into())));
            assert_eq!(store.meters().expect("a disk").corrupt_reads.get(), corrections);
        }
    }
}

#[test]
fn a_flipped_bit_in_a_row_that_is_too_large_to_correct_costs_at_most_that_row() {
    let large = noise(1, 100_000);
    let rows = [("a small row", &b"its value"[..]), ("the large row", &large), ("the next row", b"another value")];
    for kind in ENGINES {
        for (marker, is_lost) in [(&large[50_000..50_032], true), (b"large row", false)] {
            let root = tempfile::tempdir().expect("a directory");
            let mut store = open(root.path(), kind);
            let mut batch = Batch::default();
            rows.iter().for_each(|(key, row)| batch.put(Space::Strong, *key, row.to_vec()));
            store.apply(batch).expect("applies");
            store.checkpoint().expect("writes");
            drop(store);
            change_everywhere(&root.path().join("store"), marker, |bytes| bytes[1] ^= 1);
            // The read that detects the corruption fails the store, and the next startup salvages it.
            _ = content(&open(root.path(), kind));
            let row = |&(key, row): &(&'static str, &[u8])| {
                let row = if is_lost && row == large { Bytes::new() } else { Bytes::copy_from_slice(row) };
                ((Space::Strong, key.into()), row)
            };
            assert!(content(&open(root.path(), kind)) == Ok(rows.iter().map(row).collect()), "{kind:?}, {is_lost}");
        }
    }
}

#[test]
fn a_compaction_corrects_a_flipped_bit_in_its_input() {
    let root = tempfile::tempdir().expect("a directory");
    Lsm::make(root.path()).expect("made");
    let volume = Volume::unbounded();
    let engine = Lsm::open(root.path(), &volume, CacheSize::MIN).expect("opens");
    let merge = |keys: &[u8]| {
        let mut rows = Rows::default();
        keys.iter().for_each(|key| rows.set(Table::Objects, Change::new(&[*key], Some(&noise((*key).into(), 500)))));
        engine.merge(&rows.sorted()).expect("merges");
    };
    merge(&[1, 2, 3]);
    assert_eq!(change_bytes(root.path(), &noise(2, 32), |bytes| bytes[0] ^= 1), 1);
    (0..10).for_each(|_| merge(&[1, 3]));
    wait_until("a compaction reads the block", || volume.meters.corrupt_reads.get() > 0);
    assert_eq!((engine.reclaim(), volume.failure()), (Ok(()), None));
    assert_eq!(engine.get(Table::Objects, &[2]), Ok(Some(noise(2, 500).into())));
}

#[test]
fn worse_corruption_stops_the_store_until_a_repair_which_keeps_the_other_objects() {
    // The last version of object 63 is in the engine, on top of an older one. That of object 35 is in the journal.
    for (kind, number, version) in ENGINES.into_iter().flat_map(|kind| [(kind, 63, 1), (kind, 35, 2)]) {
        println!("{kind:?}, object {number}");
        let root = tempfile::tempdir().expect("a directory");
        let mut expected = killed_store(root.path(), kind);
        let (key, row) = object(number, version, ROW_BYTES);
        let marker = if kind == StorageKind::Btree && version == 1 { &key[..] } else { &row[..32] };
        change_everywhere(root.path(), marker, |bytes| bytes.fill(0x55));
        if let Ok(store) = Store::open(root.path(), kind, Durability::Sync, CacheSize::MIN) {
            assert!(matches!(content(&store), Err(StorageError::Corrupt(_))));
            assert!(store.failure().is_some());
        }
        for _ in 0..2 {
            let refused =
                Store::open(root.path(), kind, Durability::Sync, CacheSize::MIN).expect_err("it needs an operator");
            assert!(matches!(refused, OpenError::Corrupt { .. }), "{refused}");
        }
        let report = repair(root.path()).expect("repairs").to_string();
        assert!(report.contains(if version == 1 { "\"objects\"" } else { "journal" }), "{report}");
        assert!(root.path().join("corrupt.1/store").exists(), "it may be the last copy");
        let found = content(&open(root.path(), kind)).expect("scans");
        expected.retain(|(space, _), _| *space == Space::Objects);
        let kept = expected.iter().filter(|(key, row)| found.get(*key) == Some(*row)).count();
        assert!((expected.len() - 30..expected.len()).contains(&kept), "{kept} of {}", expected.len());
        if version == 1 {
            let mut objects =
                found.iter().filter(|((space, key), row)| *space == Space::Objects && is_sealed(key, row));
            assert!(
                objects.all(|(key, row)| expected.get(key).is_none_or(|newest| newest == row)),
                "no older row is resurrected"
            );
        }
    }
}

#[test]
fn a_missing_or_truncated_file_is_never_a_silent_loss() {
    for kind in ENGINES {
        let root = tempfile::tempdir().expect("a directory");
        let (intact, path) = (root.path().join("intact"), root.path().join("harmed"));
        let expected = killed_store(&intact, kind);
        let is_data =
            |file: &PathBuf| ["/3/", "rows.redb", "journal"].iter().any(|part| file.to_string_lossy().contains(part));
        for (file, length) in
            files_below(&intact).into_iter().filter(is_data).flat_map(|file| [(file.clone(), None), (file, Some(20))])
        {
            println!("{} with length {length:?}", file.display());
            copy_directory(&intact, &path);
            let file = path.join(file.strip_prefix(&intact).expect("it is below"));
            let truncate = |length| fs::File::options().write(true).open(&file)?.set_len(length);
            length.map_or_else(|| fs::remove_file(&file), truncate).expect("writes");
            match Store::open(&path, kind, Durability::Sync, CacheSize::MIN) {
                Ok(store) => assert!(content(&store).is_ok_and(|found| found == expected)),
                Err(error) => {
                    assert!(matches!(error, OpenError::Corrupt { .. } | OpenError::NotSalvaged { .. }), "{error}");
                }
            }
            fs::remove_dir_all(&path).expect("removes");
        }
    }
}

#[test]
fn a_repair_reads_compressed_blocks() {
    let root = tempfile::tempdir().expect("a directory");
    let directory = DataDirectory::open(root.path(), DiskEngine::Lsm, Lsm::make).expect("opens");
    let engine = Lsm::open(&directory.store(), &Volume::unbounded(), CacheSize::MIN).expect("opens");
    let row = |number: u32| ((Space::Objects, Bytes::from(format!("key-{number}"))), Bytes::from(vec![7; 1_000]));
    let (expected, mut rows): (Content, _) = ((0..500).map(row).collect(), Rows::default());
    expected.iter().for_each(|((_, key), row)| rows.set(Table::Objects, Change::new(key, Some(row))));
    engine.merge(&rows.sorted()).and_then(|()| engine.reclaim()).expect("writes");
    assert!(engine.spare_bytes() < 100_000, "a full compaction compresses");
    drop((engine, directory));
    repair(root.path()).expect("repairs");
    assert!(content(&open(root.path(), StorageKind::Lsm)) == Ok(expected));
}

#[test]
fn a_repair_of_an_intact_store_keeps_every_row_even_if_interrupted() {
    for kind in ENGINES {
        let root = tempfile::tempdir().expect("a directory");
        let expected = killed_store(root.path(), kind);
        let report = repair(root.path()).expect("repairs").to_string();
        assert!(report.contains("is intact. The journal shows no graceful shutdown"), "{report}");
        assert_eq!(repair(root.path()).expect("repairs").to_string(), "rebuilt the store; nothing was lost.");
        assert!(!root.path().join("corrupt.1").exists());
        // The state after a crash just after the old store was moved away.
        fs::rename(root.path().join("store"), root.path().join("store.salvaged")).expect("renames");
        assert!(content(&open(root.path(), kind)) == Ok(expected));
    }
}
