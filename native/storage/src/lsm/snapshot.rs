//! An immutable view of a tree's files. lsm-tree's own reads take a lock that it holds while it fsyncs a new version.

use std::collections::HashMap;
use std::sync::Arc;

use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{AbstractTree as _, AnyTree, SeqNo, Slice, Table};

use super::pinned::{Fences, Pinned, head};
use super::scan::Runs;

/// A version of a tree whose memtables are empty. It keeps its files from being removed.
pub(super) struct Snapshot {
    pub(super) version: u64,
    /// The number of uncompacted (level 0) runs.
    pub(super) backlog: usize,
    /// Newest first. The files of a run are sorted and disjoint.
    runs: Vec<Fences<(Table, Option<Arc<Pinned>>)>>,
    /// The result of each attempt to pin a file, by its number.
    pinned: HashMap<u64, Option<Arc<Pinned>>>,
    /// The size of all files. Reads bypass a block cache that is smaller.
    bytes: u64,
    /// The same files for scans, which may outlive the snapshot.
    pub(super) scanned: Arc<Runs>,
}

impl Snapshot {
    /// Takes a snapshot of the latest version. May wait for an fsync. Pins the
    /// newest files in up to `budget` bytes, reusing the work of the previous snapshot.
    pub(super) fn of(tree: &AnyTree, mut budget: u64, previous: Option<&Self>) -> Self {
        let version = tree.current_version();
        let runs = || version.iter_levels().flat_map(|level| level.iter());
        let scanned = match previous {
            Some(previous) if previous.version == version.id() => previous.scanned.clone(),
            _ => Runs::new(runs().map(|run| run.to_vec()).collect()),
        };
        let bytes: u64 = version.iter_tables().map(|file| file.metadata.file_size).sum();
        let pin = |file: &Table| {
            budget = budget.checked_sub(Pinned::bytes(file))?;
            let known = previous.and_then(|previous| previous.pinned.get(&file.id()).cloned());
            Some((file.id(), known.unwrap_or_else(|| Pinned::load(tree, file).map(Arc::new))))
        };
        let pinned: HashMap<_, _> = version.iter_tables().map_while(pin).collect();
        let fenced = |file: &Table| {
            (head(file.metadata.key_range.max()), (file.clone(), pinned.get(&file.id()).cloned().flatten()))
        };
        let runs = runs().map(|run| run.iter().map(fenced).collect()).collect();
        Self { version: version.id(), backlog: version.l0().run_count(), runs, pinned, bytes, scanned }
    }

    pub(super) fn get(&self, key: &[u8]) -> lsm_tree::Result<Option<Slice>> {
        let (head, hash) = (head(key), Builder::get_hash(key));
        for (file, pinned) in self.runs.iter().flat_map(|run| run.candidates(head)) {
            let found = match pinned.as_ref().filter(|_| self.bytes > file.cache.capacity()) {
                Some(pinned) => pinned.get(file, key, hash)?,
                None if file.metadata.key_range.contains_key(key) => file.get(key, SeqNo::MAX, hash)?,
                None => None,
            };
            if let Some(item) = found {
                return Ok((!item.is_tombstone()).then_some(item.value));
            }
        }
        Ok(None)
    }

    /// Like [`Self::get`], but returns `None` instead of waiting for the disk or reporting an error.
    pub(super) fn get_cached(&self, key: &[u8]) -> Option<Option<Slice>> {
        let head = head(key);
        let hash = Builder::get_hash(key);
        let files = self.runs.iter().flat_map(|run| run.candidates(head));
        for (file, pinned) in files.filter(|(file, _)| file.metadata.key_range.contains_key(key)) {
            if let Some(item) = pinned.as_ref()?.get_cached(file, key, hash)? {
                return Some((!item.is_tombstone()).then_some(item.value));
            }
        }
        Some(None)
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &Table> {
        self.runs.iter().flat_map(|run| &run.parts).map(|(file, _)| file)
    }
}
