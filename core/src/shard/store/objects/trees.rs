//! Merkle trees, one per slice. Every object write or removal updates the tree in the same batch; no other module
//! writes objects. This module does not compare trees, and never trusts one that disagrees with its rows.
//!
//! Each leaf is a row, and inner nodes are summed at start-up. A tree is *broken* if its rows are missing, corrupt or
//! inconsistent with the objects. It is then durably marked as broken and rebuilt page by page while writes continue.
//!
//! The new tree covers all objects before a cursor that advances with each page. A write before the cursor updates it
//! immediately; a write after it is picked up by a later page. The finished tree replaces the broken one's rows and
//! mark in one batch.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::causality::SiblingSet;
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::Key;
use crate::limits;
use crate::merkle::{Arcs, Sum, Tree, TreeNode};
use crate::node::FromShard;
use crate::planted::planted;
use crate::prefetch::POLL_INTERVAL;
use crate::ring::PositionRange;
use crate::shard::store::barrier::RowHash;
use crate::shard::store::state::slice_tree::{PAGE, Rebuild, SliceTree};
use crate::shard::store::{Context, rows};
use crate::shard::task::Task;
use crate::storage::{Batch, Page, PageLimit, Seq, Space, Storage, StorageError};
use crate::time::Time;

/// The pause between two pages of a rebuild, which gives client requests priority.
const REBUILD_PAUSE: Duration = Duration::from_millis(10);

/// The retry delay after a page of a rebuild has failed.
const REBUILD_RETRY: Duration = Duration::from_secs(1);

/// The page size of a rebuild.
const REBUILD_PAGE: PageLimit = PageLimit { rows: limits::STEP_ROWS_MAX, bytes: limits::PAGE_BYTES_MAX };

/// The reason why part of a leaf could not be summed.
enum Uncounted {
    Storage(StorageError),
    /// The part has too many rows to read at once.
    TooFull,
}

impl<S: Storage> Context<S> {
    /// Starts rebuilding a tree that does not match its rows.
    fn start_rebuild(&mut self, slice: Slice) {
        let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
        state.cut.clear();
        state.rebuild = Some(Box::new(Rebuild::new(slice, self.effects.now, false)));
        self.objects.broken.insert(slice);
    }

    /// Replaces a key's set `before`, or removes the key if `set` is `None`. Updates the leaf in the same batch.
    pub(in crate::shard) fn replace(
        &mut self,
        key: &Key,
        before: &SiblingSet,
        set: Option<&SiblingSet>,
    ) -> Result<(), StorageError> {
        let mut batch = Batch::default();
        let at = Position::of(key);
        let slice = at.slice();
        let leaf = TreeNode::leaf_at(at).index();
        let place = rows::row_key_at(at, key);
        match set {
            Some(set) => self.objects.decoded.insert(key, &rows::put_object(&mut batch, place.clone(), set), set),
            None => batch.remove(Space::Objects, place.clone()),
        }
        rows::put_deleted(&mut batch, key, before, set);
        rows::put_expiry(&mut batch, key, before, set);
        self.schedule_changes(&mut batch, slice, key, [Some(before), set]);
        batch.more_objects = i64::from(set.is_some()) - i64::from(!before.context().is_empty());
        if batch.more_objects != 0 {
            self.put_key(&mut batch, slice, key, set.is_some());
        }
        let old = rows::merkle_sum(key, before);
        let new = set.map_or(Sum::EMPTY, |set| rows::merkle_sum(key, set));
        let is_change = set.is_some() && old != new;
        let logged = if is_change { self.log_change(&mut batch, slice, key) } else { None };
        let state = &self.objects.trees[slice];
        let mut leaf_sum = None;
        if state.is_whole() {
            match state.tree.leaf_with(at, old, new) {
                Ok(sum) => leaf_sum = Some(sum),
                Err(_) => self.start_rebuild(slice),
            }
        }
        let seq = self.apply_with_tree(batch, slice, leaf, leaf_sum)?;
        self.update_rebuild(at, &place, old, new);
        self.note_logged(slice, logged);
        self.note_stored(slice, key, seq, set.is_some());
        self.list_written_conflict(key, set);
        Ok(())
    }

    /// Applies a batch of objects together with their leaf's new sum. Without a sum, marks the tree as broken.
    fn apply_with_tree(
        &mut self,
        mut batch: Batch,
        slice: Slice,
        leaf: u16,
        sum: Option<Sum>,
    ) -> Result<Seq, StorageError> {
        match sum {
            Some(sum) => rows::put_leaf(&mut batch, slice, leaf, sum),
            None => rows::put_broken(&mut batch, slice),
        }
        let seq = self.apply(batch)?;
        let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
        match (sum, &mut state.rebuild) {
            (Some(sum), _) => state.tree.set_leaf(leaf, sum),
            (None, Some(rebuild)) => rebuild.marked = true,
            (None, None) => unreachable!("an intact tree has a sum for every leaf"),
        }
        Ok(seq)
    }

    fn note_stored(&mut self, slice: Slice, key: &Key, seq: Seq, holds: bool) {
        self.barrier.record_write(RowHash::of_object(key), seq);
        if !holds {
            return;
        }
        self.note_object(slice);
        self.effects.detail(|| EventKind::Stored { key: key.clone() });
        if !self.objects.holds_data {
            self.objects.holds_data = true;
            self.notify_control_plane(FromShard::HoldsData);
        }
    }

    /// Applies a write to a tree that is being rebuilt, if it already includes the object.
    fn update_rebuild(&mut self, at: Position, place: &[u8], old: Sum, new: Sum) {
        let state = self.objects.trees.get_mut(at.slice()).expect("a slice of this shard");
        let Some(rebuild) = state.rebuild.as_mut().filter(|rebuild| rebuild.includes(place)) else { return };
        match rebuild.tree.leaf_with(at, old, new) {
            Ok(sum) => rebuild.tree.set_leaf(TreeNode::leaf_at(at).index(), sum),
            // The row has changed since its page was read, so restart the rebuild.
            Err(_) => **rebuild = Rebuild::new(at.slice(), self.effects.now, rebuild.marked),
        }
    }

    /// Overwrites a corrupt object. Its contribution to the leaf is unknown, so the leaf is recomputed from its rows.
    pub(in crate::shard) fn overwrite_corrupt(&mut self, key: &Key, set: &SiblingSet) -> Result<(), StorageError> {
        let at = Position::of(key);
        let slice = at.slice();
        let leaf = TreeNode::leaf_at(at);
        let place = rows::row_key_at(at, key);
        let (from, to) = rows::row_key_range(leaf.range(slice));
        let others = self.sum_of_others(key, &from, to.as_deref())?;
        let now = self.effects.now;
        self.dots.lost_rows_at = Some(now);
        let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
        match &mut state.rebuild {
            None if others.is_none() => self.start_rebuild(slice),
            Some(rebuild) if rebuild.includes(&place) => **rebuild = Rebuild::new(slice, now, rebuild.marked),
            _ => {}
        }
        let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
        // The cached sums omit the corrupt object, although the leaf's sum may be unchanged.
        state.cut.clear();
        let leaf_sum = match others {
            Some(others) if state.is_whole() => Some(others + rows::merkle_sum(key, set)),
            _ => None,
        };
        let mut batch = Batch::default();
        if set.context().is_empty() {
            batch.more_objects = -1;
            batch.remove(Space::Objects, place.clone());
        } else {
            rows::put_object(&mut batch, place.clone(), set);
        }
        rows::mark_deleted(&mut batch, key, set.is_deleted());
        self.put_key(&mut batch, slice, key, !set.context().is_empty());
        rows::put_expiry(&mut batch, key, &SiblingSet::default(), Some(set));
        self.schedule_changes(&mut batch, slice, key, [None, Some(set)]);
        let logged = self.log_change(&mut batch, slice, key);
        let seq = self.apply_with_tree(batch, slice, leaf.index(), leaf_sum)?;
        self.note_logged(slice, logged);
        self.note_stored(slice, key, seq, !set.context().is_empty());
        self.list_written_conflict(key, Some(set));
        Ok(())
    }

    /// Sums the objects in a range, excluding `key`. Returns `None` if they cannot be read in one page.
    fn sum_of_others(&self, key: &Key, from: &[u8], to: Option<&[u8]>) -> Result<Option<Sum>, StorageError> {
        let page = rows::scan(&self.storage, from, to, PAGE);
        planted!(self.bugs(), KeepCorruptRow, {
            if page.as_ref().is_ok_and(|page| page.corrupt.contains(key)) {
                return Err(StorageError::Corrupt("an object of the leaf".into()));
            }
        });
        let page = match page {
            Err(StorageError::Corrupt(_)) => return Ok(None),
            page => page?,
        };
        let others = page.found.iter().filter(|object| object.key != *key);
        Ok(page.next.is_none().then(|| others.map(rows::Object::sum).sum()))
    }

    /// Sums the objects on `arcs` for each of the tree nodes. A node yields `None` if an arc ends inside one of its
    /// leaves and that part has too many rows to read at once.
    pub(in crate::shard) fn sums_on(
        &mut self,
        slice: Slice,
        arcs: &Arcs,
        nodes: impl IntoIterator<Item = TreeNode>,
    ) -> Result<Vec<Option<Sum>>, StorageError> {
        let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
        let storage = &self.storage;
        let tree = &state.tree;
        let cut = &mut state.cut;
        let mut corrupt = Vec::new();
        let mut rows = |part: PositionRange| sum_of_part(storage, tree, cut, part, &mut corrupt);
        let mut sums = Vec::new();
        for node in nodes {
            sums.push(match tree.sum_on(node, slice, arcs, &mut rows) {
                Ok(sum) => Some(sum),
                Err(Uncounted::TooFull) => None,
                Err(Uncounted::Storage(error)) => return Err(error),
            });
        }
        corrupt.into_iter().for_each(|key| self.queue_task(Task::Repair(key)));
        Ok(sums)
    }

    /// Sums part of a leaf in a dry run.
    pub(in crate::shard::store) fn peek_sum_of_part(&self, slice: Slice, part: PositionRange) -> Sum {
        let state = &self.objects.trees[slice];
        let mut cached = state.cut.get(&part).map(|sums| (part, *sums)).into_iter().collect();
        sum_of_part(&self.storage, &state.tree, &mut cached, part, &mut Vec::new()).unwrap_or(Sum::EMPTY)
    }

    pub(in crate::shard) fn tree(&self, slice: Slice) -> &SliceTree {
        &self.objects.trees[slice]
    }

    /// Returns true if this store may run anti-entropy on a slice. Its tree must be intact, and it must be synced, or
    /// objects that it has not pulled yet would count as differences.
    ///
    /// A store that is still pulling gets missing objects through `jobs::rebalancing`. The first anti-entropy exchange
    /// afterwards finds the objects that only this store has.
    pub(in crate::shard) fn can_compare(&self, slice: Slice) -> bool {
        self.is_synced_under_newest(slice) && self.objects.trees.get(slice).is_some_and(SliceTree::is_whole)
    }

    pub(in crate::shard) fn trees(&self) -> impl Iterator<Item = (Slice, &SliceTree)> {
        self.objects.trees.iter()
    }

    /// Verifies a tree node against the sum of its rows, which the caller has just read. Starts a rebuild on a
    /// mismatch.
    pub(in crate::shard) fn check_node(&mut self, slice: Slice, node: TreeNode, rows: Sum) {
        let state = &self.objects.trees[slice];
        if state.is_whole() && state.tree.sum(node) != rows {
            self.start_rebuild(slice);
        }
    }

    /// Returns the number of trees rebuilt since start-up.
    pub(in crate::shard) const fn trees_built(&self) -> u64 {
        self.objects.trees_built
    }

    /// Returns when the next page of any rebuild is due.
    pub(in crate::shard) fn rebuild_due(&self) -> Option<Time> {
        self.objects.broken.iter().filter_map(|slice| self.objects.trees[*slice].due()).min()
    }

    pub(in crate::shard) fn rebuilds_on_time(&mut self) {
        let now = self.effects.now;
        let is_due = |slice: &Slice| self.objects.trees[*slice].due().is_some_and(|due| due <= now);
        let due: Vec<Slice> = self.objects.broken.iter().copied().filter(is_due).collect();
        for slice in due {
            if let Err(error) = self.advance_rebuild(slice) {
                self.note_failure(&error);
                let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
                if let Some(rebuild) = &mut state.rebuild {
                    rebuild.due = now + REBUILD_RETRY;
                }
            }
        }
    }

    fn prefetch_rebuild(&self, slice: Slice) {
        let end = rows::bounds(slice).1;
        let from = self.objects.trees[slice].rebuild.as_ref().and_then(|rebuild| rebuild.from.as_ref());
        if from.is_none_or(|from| !self.prefetch_page(from, end.as_ref().map(|end| &end[..]), REBUILD_PAGE.rows).more) {
            let _ = self.tree_rows(slice);
        }
    }

    fn tree_rows(&self, slice: Slice) -> Result<Page, StorageError> {
        let (first, end) = rows::tree_bounds(slice);
        let all = PageLimit { rows: u32::from(crate::merkle::LEAVES) + 1, bytes: u32::MAX };
        self.storage.scan(Space::Tree, &first, Some(&end), all)
    }

    /// Reads the next page of a rebuild, or installs the finished tree.
    fn advance_rebuild(&mut self, slice: Slice) -> Result<(), StorageError> {
        let is_loaded = self.is_loaded(|| self.prefetch_rebuild(slice));
        let due = self.effects.now + if is_loaded { REBUILD_PAUSE } else { POLL_INTERVAL };
        let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
        let Some(rebuild) = &mut state.rebuild else { return Ok(()) };
        rebuild.due = due;
        if !rebuild.marked {
            let mut batch = Batch::default();
            rows::put_broken(&mut batch, slice);
            self.apply(batch)?;
            let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
            if let Some(rebuild) = &mut state.rebuild {
                rebuild.marked = true;
            }
            return Ok(());
        }
        if !is_loaded {
            return Ok(());
        }
        let Some(from) = rebuild.from.take() else { return self.finish_rebuild(slice) };
        let end = rows::bounds(slice).1;
        let page = match rows::scan(&self.storage, &from, end.as_ref().map(<[u8; 8]>::as_slice), REBUILD_PAGE) {
            Ok(page) => page,
            Err(error) => {
                rebuild.from = Some(from);
                return Err(error);
            }
        };
        for object in &page.found {
            let leaf = rebuild.tree.leaf_with(object.at, Sum::EMPTY, object.sum()).expect("nothing is subtracted");
            rebuild.tree.set_leaf(TreeNode::leaf_at(object.at).index(), leaf);
        }
        let finished = page.next.is_none();
        rebuild.from = page.next;
        page.corrupt.into_iter().for_each(|key| self.queue_task(Task::Repair(key)));
        if finished { self.finish_rebuild(slice) } else { Ok(()) }
    }

    fn finish_rebuild(&mut self, slice: Slice) -> Result<(), StorageError> {
        let mut batch = Batch::default();
        match self.tree_rows(slice) {
            // The keys in a corrupt block are unknown, so remove every possible one.
            Err(StorageError::Corrupt(_)) => {
                batch.remove(Space::Tree, rows::tree_bounds(slice).0.to_vec());
                (0..crate::merkle::LEAVES).for_each(|leaf| rows::put_leaf(&mut batch, slice, leaf, Sum::EMPTY));
            }
            page => page?.rows.into_iter().for_each(|(key, _)| batch.remove(Space::Tree, key)),
        }
        let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
        let tree = state.rebuild.as_ref().map(|rebuild| rebuild.tree.clone()).unwrap_or_default();
        tree.each_leaf(|leaf, sum| rows::put_leaf(&mut batch, slice, leaf, sum));
        self.apply(batch)?;
        let state = self.objects.trees.get_mut(slice).expect("a slice of this shard");
        *state = SliceTree { tree, ..SliceTree::default() };
        self.objects.broken.remove(&slice);
        self.objects.trees_built += 1;
        self.effects.event(|| EventKind::TreeRebuilt { slice: slice.number() });
        Ok(())
    }
}

/// Sums part of a leaf, from the cache or else from its rows.
fn sum_of_part<S: Storage>(
    storage: &S,
    tree: &Tree,
    cut: &mut BTreeMap<PositionRange, (Sum, Sum)>,
    part: PositionRange,
    corrupt: &mut Vec<Key>,
) -> Result<Sum, Uncounted> {
    let leaf = tree.sum(TreeNode::leaf_at(part.first));
    if let Some((whole, sum)) = cut.get(&part)
        && *whole == leaf
    {
        return Ok(*sum);
    }
    let limit = PageLimit { rows: limits::CUT_LEAF_ROWS_MAX, bytes: limits::CUT_LEAF_BYTES_MAX };
    let (from, to) = rows::row_key_range(part);
    let page = rows::scan(storage, &from, to.as_deref(), limit).map_err(Uncounted::Storage)?;
    if page.next.is_some() {
        return Err(Uncounted::TooFull);
    }
    let sum = page.found.iter().map(rows::Object::sum).sum();
    if page.corrupt.is_empty() {
        if cut.len() >= limits::CUT_LEAVES_MAX {
            cut.clear();
        }
        cut.insert(part, (leaf, sum));
    }
    corrupt.extend(page.corrupt);
    Ok(sum)
}
