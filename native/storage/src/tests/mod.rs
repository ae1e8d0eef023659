//! Tests of the guarantees that every store gives, whatever its engine. The core's `MemoryStore` is the reference
//! model.

mod contract;
mod corruption;
mod crash;
mod full_disk;
mod gaps;
mod large;
mod medium;
mod model;
mod power;
mod prefetch;
mod report;
mod space;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use quorate_core::hash::Position;
use quorate_core::shard::seal;

use super::*;

/// A row to set or remove.
type Row = (Space, Vec<u8>, Option<Vec<u8>>);

fn space() -> impl Strategy<Value = Space> {
    prop::sample::select(Space::ALL.to_vec())
}

/// Generates few, short keys, so that changes collide. Boundary byte values exercise the ordering.
fn key() -> impl Strategy<Value = Vec<u8>> {
    vec(prop_oneof![Just(0_u8), Just(1), Just(127), Just(255)], 1..4)
}

/// Generates the rows of a batch. Seven-byte rows look like pointers, so they are stored like large rows.
fn rows() -> impl Strategy<Value = Vec<Row>> {
    let medium = any::<u8>().prop_map(|byte| vec![byte; values::MEDIUM_BYTES.start]);
    let row = prop_oneof![8 => vec(any::<u8>(), 0..40), 4 => vec(any::<u8>(), 7), 1 => medium];
    vec((space(), key(), proptest::option::weighted(0.7, row)), 0..5)
}

fn batch(rows: &[Row]) -> Batch {
    let mut batch = Batch::default();
    for (space, key, row) in rows {
        match row {
            Some(row) => batch.put(*space, key.clone(), row.clone()),
            None => batch.remove(*space, key.clone()),
        }
    }
    batch
}

fn everything(store: &impl Storage) -> Vec<Vec<(Bytes, Bytes)>> {
    Space::ALL.map(|space| store.scan(space, &[], None, ALL).expect("scans").rows).into()
}

/// Returns incompressible bytes, determined by the seed.
fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut state = seed + 1;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        state.to_be_bytes()[0]
    };
    (0..length).map(|_| next()).collect()
}

fn open(path: &Path, kind: StorageKind) -> Store {
    Store::open(path, kind, Durability::Sync, CacheSize::MIN).expect("opens")
}

/// Opens a store whose free space comes from a function.
fn open_with_free(
    path: &Path,
    engine: DiskEngine,
    free: impl Fn() -> Result<u64, StorageError> + Send + Sync + 'static,
) -> Store {
    let directory = DataDirectory::open(path, engine, |store| engine.make(store)).expect("opens");
    let volume = Volume::new(Box::new(free), None).into();
    let disk = Disk::open(&directory.into(), volume, Durability::Os, CacheSize::MIN).expect("opens");
    Store::on_disk(disk)
}

/// Returns the key and the row of an object, as the core stores them.
fn object(number: u64, version: u64, bytes: usize) -> (Bytes, Bytes) {
    let name = format!("key-{number}");
    let key = [&Position::of_bytes(name.as_bytes()).0.to_be_bytes(), name.as_bytes()].concat();
    let row = seal(&key, noise(number << 8 | version, bytes));
    (key.into(), row)
}

/// Returns whether a row passes the core's checksum.
fn is_sealed(key: &[u8], row: &[u8]) -> bool {
    row.split_last_chunk::<8>().is_some_and(|(content, _)| seal(key, content.into()) == row)
}

fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    quorate_local::poll(Duration::from_secs(60), Duration::from_millis(10), || is_so().then_some(())).expect(what);
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<_> =
        entries.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir(to).expect("makes");
    for entry in fs::read_dir(from).expect("lists").map(|entry| entry.expect("reads")) {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &target);
        } else {
            _ = fs::copy(entry.path(), target).expect("copies");
        }
    }
}

/// Modifies the first occurrence of a marker in each file below a directory. Returns the number of modified files.
fn change_bytes(directory: &Path, marker: &[u8], change: impl Fn(&mut [u8])) -> usize {
    let changed = |file: &PathBuf| {
        let mut content = fs::read(file).ok()?;
        let at = (0..content.len().min(1 << 20))
            .find(|at| content[*at] == marker[0] && content[*at..].starts_with(marker))?;
        change(&mut content[at..at + marker.len()]);
        fs::write(file, content).ok()
    };
    files_below(directory).iter().filter_map(changed).count()
}

/// Modifies every occurrence of a marker; there must be at least one. A B-tree keeps replaced pages for a while.
fn change_everywhere(directory: &Path, marker: &[u8], change: impl Fn(&mut [u8])) {
    assert!(change_bytes(directory, marker, &change) > 0);
    while change_bytes(directory, marker, &change) > 0 {}
}

const ALL: PageLimit = PageLimit { rows: u32::MAX, bytes: u32::MAX };
const KINDS: [StorageKind; 3] = [StorageKind::Lsm, StorageKind::Btree, StorageKind::Memory];
