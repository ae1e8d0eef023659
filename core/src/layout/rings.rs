//! The routing state for requests: the rings of the active layouts, and the rebalancing phase of each slice. It is
//! immutable; `history` builds a new value when a slice advances.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Layout, LayoutId};
use crate::config::{ClusterConfig, Replication};
use crate::hash::{Position, SLICES, Slice, StableHasher};
use crate::id::{ActorId, NodeId};
use crate::ring::Ring;

/// The number of slices, as an array length.
pub(super) const SLICE_COUNT: usize = 64;
const _: () = assert!(SLICES == 64);

/// A layout and its ring, computed once and shared by all state machines of the process.
pub struct Active {
    /// The layout.
    pub layout: Layout,
    /// The layout's id.
    pub id: LayoutId,
    /// The layout's ring.
    pub ring: Ring,
}

impl Active {
    /// Computes the ring.
    #[must_use]
    pub fn new(layout: Layout, cluster: &ClusterConfig) -> Arc<Self> {
        let ring = layout.ring(cluster);
        Arc::new(Self { id: layout.id(), layout, ring })
    }

    /// Returns the layout's N, R and W.
    #[must_use]
    pub const fn replication(&self) -> Replication {
        self.ring.replication()
    }
}

impl core::fmt::Debug for Active {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Active").field("id", &self.id).field("layout", &self.layout).finish_non_exhaustive()
    }
}

/// The active layouts, and the ones under which each slice is read and written.
#[derive(Clone)]
pub struct Rings {
    /// The id of the newest layout.
    pub id: LayoutId,
    /// Oldest first; never empty.
    pub(super) chain: Vec<Arc<Active>>,
    /// For each slice, the version that serves reads.
    pub(super) reading: [u64; SLICE_COUNT],
    /// For each slice, the oldest version that writes need.
    pub(super) writing: [u64; SLICE_COUNT],
    /// The least of `writing`.
    oldest: u64,
    /// A hash of the other fields, cached because a node reads it at every step.
    hash: u64,
}

impl core::fmt::Debug for Rings {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Rings").field("id", &self.id).field("chain", &self.chain).finish_non_exhaustive()
    }
}

impl Rings {
    pub(super) fn new(chain: Vec<Arc<Active>>, reading: [u64; SLICE_COUNT], writing: [u64; SLICE_COUNT]) -> Arc<Self> {
        let (first, newest) = (chain[0].id, chain[chain.len() - 1].id);
        let mut hasher = StableHasher::new();
        hasher.u64(newest.hash);
        hasher.u64(newest.version);
        hasher.u64(u64::from(newest.epoch));
        reading.iter().chain(&writing).for_each(|version| hasher.u64(*version));
        hasher.u64(first.version);
        let oldest = writing.into_iter().fold(newest.version, u64::min);
        Arc::new(Self { id: newest, chain, reading, writing, oldest, hash: hasher.finish() })
    }

    /// Creates the routing state for a single layout, with no rebalancing in progress.
    #[must_use]
    pub fn settled(layout: Layout, cluster: &ClusterConfig) -> Arc<Self> {
        let version = layout.version();
        Self::new(alloc::vec![Active::new(layout, cluster)], [version; SLICE_COUNT], [version; SLICE_COUNT])
    }

    /// Creates the routing state at the start of a rebalancing.
    #[cfg(test)]
    pub(crate) fn between(before: Layout, after: Layout, cluster: &ClusterConfig) -> Arc<Self> {
        let version = before.version();
        let chain = alloc::vec![Active::new(before, cluster), Active::new(after, cluster)];
        Self::new(chain, [version; SLICE_COUNT], [version; SLICE_COUNT])
    }

    /// Returns the newest layout with its ring.
    #[must_use]
    pub fn newest(&self) -> &Active {
        self.chain.last().expect("a chain is never empty")
    }

    /// Returns the ring of the newest layout.
    #[must_use]
    pub fn ring(&self) -> &Ring {
        &self.newest().ring
    }

    /// Returns the newest layout.
    #[must_use]
    pub fn layout(&self) -> &Layout {
        &self.newest().layout
    }

    /// Returns N, R and W of the newest layout.
    #[must_use]
    pub fn replication(&self) -> Replication {
        self.newest().replication()
    }

    /// Returns the greatest N, R and W of the layouts that requests may still need.
    #[must_use]
    pub fn replication_max(&self) -> Replication {
        self.since(self.oldest).iter().map(|active| active.replication()).fold(self.replication(), |one, other| {
            Replication { n: one.n.max(other.n), r: one.r.max(other.r), w: one.w.max(other.w) }
        })
    }

    /// Returns the known layouts from a version on.
    fn since(&self, version: u64) -> &[Arc<Active>] {
        &self.chain[self.chain.partition_point(|active| active.id.version < version)..]
    }

    /// Returns the layout that serves reads of a slice.
    #[must_use]
    pub fn reading(&self, slice: Slice) -> &Active {
        self.of_version(self.reading[slice_index(slice)])
    }

    /// Returns the layouts under each of which a write to the slice needs a quorum, the newest last.
    #[must_use]
    pub fn writing(&self, slice: Slice) -> &[Arc<Active>] {
        self.since(self.writing[slice_index(slice)])
    }

    /// Returns `true` if the slice is fully rebalanced to the newest layout.
    #[must_use]
    pub fn is_settled(&self, slice: Slice) -> bool {
        self.writing[slice_index(slice)] == self.id.version
    }

    /// Returns `true` if all slices are fully rebalanced.
    #[must_use]
    pub fn is_all_settled(&self) -> bool {
        self.writing.iter().all(|version| *version == self.id.version)
    }

    /// Returns the layout of a version, or the oldest known one after it.
    fn of_version(&self, version: u64) -> &Active {
        self.since(version).first().map_or_else(|| self.newest(), Arc::as_ref)
    }

    /// Returns `true` if the node owns the position under any layout that writes need.
    #[must_use]
    pub fn owns(&self, node: &NodeId, at: Position) -> bool {
        self.writing(at.slice()).iter().any(|active| active.ring.preference_list(at).primaries().contains(node))
    }

    /// Returns `true` if the node owns the position under the newest layout.
    #[must_use]
    pub fn will_own(&self, node: &NodeId, at: Position) -> bool {
        self.ring().preference_list(at).primaries().contains(node)
    }

    /// Returns `true` if the node has owned the position under every layout from `since` on. Returns `false` if `since`
    /// is no longer known.
    #[must_use]
    pub fn keeps(&self, node: &NodeId, since: LayoutId, at: Position) -> bool {
        let Some(first) = self.chain.iter().position(|active| active.id == since) else { return false };
        self.chain[first..].iter().all(|active| active.ring.preference_list(at).primaries().contains(node))
    }

    /// Returns `true` if a node that was synced for the slice under `since`, and is under the newest layout, also held
    /// all it owned under each layout in between. That requires that it has lost no range that it gained in between,
    /// since it may never have pulled that range.
    #[must_use]
    pub fn loses_no_gain(&self, node: &NodeId, since: LayoutId, slice: Slice) -> bool {
        let Some(first) = self.chain.iter().position(|active| active.id == since) else { return false };
        let before_newest = &self.chain[first..self.chain.len() - 1];
        self.cuts(slice).into_iter().filter(|at| !self.will_own(node, *at)).all(|at| {
            let owns = |active: &&Arc<Active>| active.ring.preference_list(at).primaries().contains(node);
            !before_newest.iter().skip_while(owns).any(|active| owns(&active))
        })
    }

    /// Returns `true` if the node owns part of the slice under the newest layout.
    #[must_use]
    pub fn will_own_any(&self, node: &NodeId, slice: Slice) -> bool {
        self.cuts(slice).into_iter().any(|at| self.will_own(node, at))
    }

    /// Returns `true` if `other` routes the slice differently.
    #[must_use]
    pub fn differs(&self, other: &Self, slice: Slice) -> bool {
        let point = |rings: &Self| (rings.id, rings.reading[slice_index(slice)], rings.writing[slice_index(slice)]);
        point(self) != point(other)
    }

    /// Returns `true` if the layout is in the chain.
    #[must_use]
    pub fn knows(&self, id: LayoutId) -> bool {
        self.chain.iter().any(|active| active.id == id)
    }

    /// Returns the layout from whose owners a node pulls a slice: normally the one that serves reads. If that has no
    /// other owner and the node has lost its data (`is_synced` is false), returns the newest, whose owners hold the
    /// later writes.
    #[must_use]
    pub fn source_layout(&self, slice: Slice, to: &NodeId, is_synced: bool) -> &Active {
        let reading = self.reading(slice);
        if reading.layout.is_alone(to) && !is_synced { self.newest() } else { reading }
    }

    /// Returns the version that serves reads of a slice.
    #[must_use]
    pub fn reads_under(&self, slice: Slice) -> u64 {
        self.reading[slice_index(slice)]
    }

    /// Returns the last known layout before `node` began to own a position with `store`. Returns `None` if there is
    /// none, or if the node does not own the position with that store under the layout that serves reads.
    pub(crate) fn layout_before(&self, node: &NodeId, store: ActorId, at: Position) -> Option<&Active> {
        let owns = |active: &Active| {
            let has_store = active.layout.role(node).is_some_and(|role| role.store == store);
            has_store && active.ring.preference_list(at).primaries().contains(node)
        };
        let read = self.reads_under(at.slice());
        let mut backwards = self.chain.iter().rev().skip_while(|active| active.id.version > read);
        backwards.next().filter(|active| owns(active))?;
        backwards.find(|active| !owns(active)).map(Arc::as_ref)
    }

    /// Returns `true` if a new quorum may miss what an old quorum holds, so that remaining owners must pull too: the
    /// replication changes, or fewer nodes than replicas are left.
    #[must_use]
    pub fn shrinks(&self, at: Position) -> bool {
        self.shrinks_since(self.reading(at.slice()), at)
    }

    fn shrinks_since(&self, old: &Active, at: Position) -> bool {
        let owners = |ring: &Ring| ring.preference_list(at).primaries().len();
        owners(self.ring()) < owners(&old.ring) || self.changes_replication(old.id.version, self.newest())
    }

    /// Returns `true` if a layout from version `under` on has another replication than `target`.
    pub(super) fn changes_replication(&self, under: u64, target: &Active) -> bool {
        self.since(under).iter().any(|active| active.replication() != target.replication())
    }

    /// Returns `true` if a pull for `target` from the owners under version `under` skips a layout, and the replication
    /// changes. That layout may have taken over the slice already, with writes that reach too few of those owners. Such
    /// a pull is fenced like a read.
    pub(crate) fn fences_pulls(&self, under: u64, target: &Active) -> bool {
        under.saturating_add(1) < target.id.version && self.changes_replication(under, target)
    }

    /// Returns `true` if `source` no longer owns the position, so that it may hold leftovers there, and `target` will
    /// own it.
    #[must_use]
    pub fn has_left_over(&self, source: &NodeId, target: &NodeId, at: Position) -> bool {
        !self.owns(source, at) && self.will_own(target, at)
    }

    /// Returns `true` if `source`, as an owner under version `under`, transfers the position to `target`, which will
    /// own it and holds what it has owned under every layout from `since` on. A version that writes no longer need
    /// transfers nothing, because its owners may hold data that was deleted long ago.
    #[must_use]
    pub fn transfers(
        &self,
        source: &NodeId,
        under: u64,
        target: &NodeId,
        since: Option<LayoutId>,
        at: Position,
    ) -> bool {
        let old = self.writing(at.slice()).iter().find(|active| active.id.version == under);
        // This must not depend on the slice's phase: the target takes a key that a page omits for deleted.
        let lacks = |old| self.shrinks_since(old, at) || !since.is_some_and(|since| self.keeps(target, since, at));
        old.is_some_and(|old| old.ring.preference_list(at).primaries().contains(source) && lacks(old))
            && self.will_own(target, at)
    }

    /// Returns, in order, the last position of each range of the slice within which no known layout changes owners.
    #[must_use]
    pub fn cuts(&self, slice: Slice) -> Vec<Position> {
        cuts(self.chain.iter().map(|active| &**active), slice)
    }

    /// Returns a hash of everything that routing depends on.
    #[must_use]
    pub const fn hash(&self) -> u64 {
        self.hash
    }
}

/// Returns, in order, the last position of each range of the slice within which none of `layouts` changes owners.
pub(super) fn cuts<'a>(layouts: impl Iterator<Item = &'a Active>, slice: Slice) -> Vec<Position> {
    let mut cuts: Vec<Position> = layouts.flat_map(|active| active.ring.arcs_of(slice)).map(|(last, _)| last).collect();
    cuts.push(slice.last());
    cuts.sort_unstable();
    cuts.dedup();
    cuts
}

/// Returns the array index of a slice.
pub(super) fn slice_index(slice: Slice) -> usize {
    usize::from(slice.number())
}
