//! An immutable view of a tree's files. lsm-tree's own reads take a lock that it holds while it fsyncs a new version.

use std::ops::Bound;

use bytes::Bytes;
use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{AbstractTree as _, AnyTree, InternalValue, SeqNo, Slice, Table};

type Bounds = (Bound<Bytes>, Bound<Bytes>);
type Items = Box<dyn Iterator<Item = lsm_tree::Result<InternalValue>> + Send>;

/// A version of a tree whose memtables are empty. It keeps its files from being removed.
pub(super) struct Snapshot {
    pub(super) version: u64,
    /// The number of uncompacted (level 0) runs.
    pub(super) backlog: usize,
    /// Newest first. The files of a run are sorted and disjoint.
    runs: Vec<Vec<Table>>,
    /// A closure, because lsm-tree does not export the type of a version.
    range: Box<dyn Fn(Bounds) -> Items + Send + Sync>,
}

impl Snapshot {
    /// Takes a snapshot of the latest version. May wait for an fsync.
    pub(super) fn of(tree: &AnyTree) -> Self {
        let version = tree.current_version();
        let latest = tree.get_version_history_lock().latest_version();
        let range = move |bounds: Bounds| -> Items {
            Box::new(lsm_tree::Tree::create_internal_range::<Bytes, _>(latest.clone(), &bounds, SeqNo::MAX, None))
        };
        let runs = version.iter_levels().flat_map(|level| level.iter()).map(|run| run.to_vec()).collect();
        Self { version: version.id(), backlog: version.l0().run_count(), runs, range: Box::new(range) }
    }

    pub(super) fn get(&self, key: &[u8]) -> lsm_tree::Result<Option<Slice>> {
        let hash = Builder::get_hash(key);
        for run in &self.runs {
            if let Some(file) = run.get(run.partition_point(|file| &file.metadata.key_range.max()[..] < key))
                && &file.metadata.key_range.min()[..] <= key
                && let Some(item) = file.get(key, SeqNo::MAX, hash)?
            {
                return Ok((!item.is_tombstone()).then_some(item.value));
            }
        }
        Ok(None)
    }

    pub(super) fn range(&self, bounds: Bounds) -> Items {
        (self.range)(bounds)
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &Table> {
        self.runs.iter().flatten()
    }
}
