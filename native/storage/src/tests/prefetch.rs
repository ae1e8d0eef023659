//! Prefetched reads equal the reference model's and never block, whatever is written or merged between load and use.

use super::*;

#[derive(Clone, Debug)]
struct Round {
    space: Space,
    from: Vec<u8>,
    to: Option<Vec<u8>>,
    limit: PageLimit,
    /// The batch that is applied while the rows load.
    rows: Vec<Row>,
    is_merged: bool,
}

fn round() -> impl Strategy<Value = Round> {
    let space = prop::sample::select(vec![Space::Objects, Space::Meta]);
    let limit = (1_u32..8, prop_oneof![0_u32..90, Just(u32::MAX)]).prop_map(|(rows, bytes)| PageLimit { rows, bytes });
    let parts = (space, key(), proptest::option::of(key()), limit, rows(), prop::bool::weighted(0.1));
    parts.prop_map(|(space, from, to, limit, rows, is_merged)| {
        let rows = rows.into_iter().map(|(_, key, row)| (space, key, row)).collect();
        Round { space, from, to, limit, rows, is_merged }
    })
}

fn read(store: &impl Storage, round: &Round) -> (Result<Option<Bytes>, StorageError>, Result<Page, StorageError>) {
    (store.get(round.space, &round.from), store.scan(round.space, &round.from, round.to.as_deref(), round.limit))
}

pub(super) fn with_prefetch(kind: StorageKind, test: impl FnOnce(Store)) {
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let (_entered, directory) = (runtime.enter(), tempfile::tempdir().expect("a directory"));
    let mut store = Store::open(directory.path(), kind, Durability::Os, CacheSize::MIN).expect("opens");
    assert!(store.enable_prefetch());
    test(store);
}

pub(super) fn load<T>(store: &Store, reads: impl Fn() -> T) {
    let attempt = || {
        store.collect_loads();
        let is_loaded = store.is_loaded(&mut || drop(reads()));
        store.start_loads(Waker::noop());
        is_loaded.then_some(())
    };
    quorate_local::poll(Duration::from_secs(60), Duration::from_millis(1), attempt).expect("the rows load");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6))]

    #[test]
    fn prefetched_reads_match_the_model(rounds in vec(round(), 100)) {
        for kind in [StorageKind::Lsm, StorageKind::Btree] {
            with_prefetch(kind, |mut store| {
                let mut model = MemoryStore::default();
                for round in &rounds {
                    load(&store, || read(&store, round));
                    store.apply(batch(&round.rows)).expect("applies");
                    model.apply(batch(&round.rows)).expect("applies");
                    if round.is_merged {
                        store.checkpoint().expect("merges");
                    }
                    load(&store, || read(&store, round));
                    assert_eq!(read(&store, round), read(&model, round));
                }
                assert_eq!(store.meters().expect("a disk").blocking_reads.get(), 0);
            });
        }
    }
}

#[test]
fn work_that_needs_more_than_the_buffer_holds_still_proceeds() {
    with_prefetch(StorageKind::Lsm, |store| {
        let rows: Vec<Row> = (0..40).map(|key| (Space::Objects, vec![key], Some(vec![key; 1 << 20]))).collect();
        store.clone().apply(batch(&rows)).expect("applies");
        let is_intact = |(space, key, row): &&Row| store.get(*space, key).expect("reads").as_deref() == row.as_deref();
        load(&store, || rows.iter().filter(is_intact).count());
        assert_eq!(rows.iter().filter(is_intact).count(), rows.len());
    });
}

#[test]
fn no_row_is_loaded_twice_although_the_disk_is_faster_than_the_work() {
    with_prefetch(StorageKind::Lsm, |store| {
        let mut waiting: Vec<Row> = (0..60).map(|key| (Space::Objects, vec![key], Some(vec![key; 1 << 20]))).collect();
        store.clone().apply(batch(&waiting)).expect("applies");
        let is_loaded = |(space, key, _): &Row| store.is_loaded(&mut || drop(store.get(*space, key)));
        let jobs = || store.prefetcher().expect("enabled").job_counts();
        assert!(!waiting.iter().any(is_loaded));
        // Each turn waits for further results, and serves one read.
        while !waiting.is_empty() {
            let has_results = || {
                store.start_loads(Waker::noop());
                (store.has_loads() || jobs().1 == 0).then_some(())
            };
            quorate_local::poll(Duration::from_secs(60), Duration::from_millis(1), has_results).expect("the rows load");
            store.collect_loads();
            waiting.remove(waiting.iter().position(is_loaded).expect("a row is loaded"));
            assert_eq!(jobs().0, 0, "a row was evicted before its use");
        }
    });
}

/// Returns true if the file system of the temporary directory can read without waiting.
#[cfg(target_os = "linux")]
fn can_read_without_waiting() -> bool {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, "cached").expect("writes");
    let mut byte = [0];
    let buffers = &mut [io::IoSliceMut::new(&mut byte)];
    rustix::io::preadv2(file.as_file(), buffers, 0, rustix::io::ReadWriteFlags::NOWAIT).is_ok()
}

#[test]
#[cfg(target_os = "linux")]
fn objects_in_the_page_cache_are_read_without_another_thread() {
    with_prefetch(StorageKind::Lsm, |store| {
        let row = |number: u64| (Space::Objects, number.to_be_bytes().to_vec(), Some(vec![number as u8; 1_000]));
        let rows: Vec<Row> = (0..2_000).map(row).collect();
        store.clone().apply(batch(&rows)).expect("applies");
        store.checkpoint().expect("merges");
        // The first read opens the file.
        load(&store, || store.get(Space::Objects, &rows[0].1));
        let is_inline = can_read_without_waiting();
        for (space, key, row) in rows.iter().skip(1).step_by(20) {
            assert_eq!(store.is_loaded(&mut || drop(store.get(*space, key))), is_inline, "{key:?}");
            load(&store, || store.get(*space, key));
            assert_eq!(store.get(*space, key).expect("reads").as_deref(), row.as_deref());
        }
        assert_eq!(store.meters().expect("a disk").blocking_reads.get(), 0);
    });
}
