//! Predicts whether a rebalancing can complete while some owners are down, which nodes it waits for, and the command
//! that unblocks it. Operators' changes are checked against it; the rebalancing itself never depends on it.

use alloc::vec::Vec;
use core::num::NonZeroU8;

use super::rings::cuts;
use super::{Active, Change, ExclusionReason, History, Layout, RegionId, Regional, Remedy, Rings, bit};
use crate::config::{ClusterConfig, Replication};
use crate::hash::{Position, Slice};
use crate::id::NodeId;
use crate::sorted::SortedSet;

/// A snapshot of the layout's history and of the owners that are absent.
#[derive(Clone, Debug)]
pub struct LayoutSnapshot {
    pub(crate) history: History,
    pub(crate) cluster: ClusterConfig,
    /// Owners of any active layout that are dead or unresponsive.
    pub(crate) down: SortedSet<NodeId>,
    /// Owners that have handed off their data and left.
    pub(crate) left: SortedSet<NodeId>,
}

impl LayoutSnapshot {
    /// Returns the owners of any active layout that are down.
    pub fn down(&self) -> impl Iterator<Item = &NodeId> {
        self.down.iter()
    }

    /// Returns `true` if a majority of the owners is up, so that a change can be decided.
    #[must_use]
    pub(crate) fn has_majority(&self) -> bool {
        let layout = self.history.layout();
        layout.owners().filter(|node| self.is_up(node)).count() * 2 > layout.len()
    }

    /// Returns the down nodes that block the rebalancing in progress.
    #[must_use]
    pub fn blockers(&self) -> Vec<NodeId> {
        let layout = self.history.layout();
        let mut regions: SortedSet<RegionId> = self.history.rebalancing_regions().collect();
        regions.extend(self.unsynced().map(|node| layout.region_id_of(node)));
        if !regions.is_empty() {
            regions.extend(self.history.regions_changed_by(layout));
        }
        self.blockers_towards(self.history.newest_regional(), &regions)
    }

    /// Returns the down nodes that would block a change to `next`.
    #[must_use]
    pub fn blockers_of(&self, next: &Layout) -> Vec<NodeId> {
        if self.down.is_empty() {
            return Vec::new();
        }
        self.blockers_towards(&Regional::new(next.clone(), &self.cluster), &self.history.regions_changed_by(next))
    }

    /// Returns the nodes that an unblocked rebalancing waits for: those that have not stored the newest layout, or
    /// else owners that are still pulling data, or else former owners that have not confirmed that they reject reads under
    /// an older layout.
    #[must_use]
    pub fn laggards(&self) -> Vec<NodeId> {
        let layout = self.history.layout();
        // Such a node serves no pull, so the owners that wait for it are not to blame.
        let unaware = self.unaware();
        if !unaware.is_empty() {
            return unaware.into_iter().cloned().collect();
        }
        let mut nodes: SortedSet<&NodeId> = self.unsynced().collect();
        let rings = self.history.rings();
        if Slice::all().any(|slice| rings.has_leaving_region(slice)) {
            nodes.extend(layout.owners().filter(|node| self.is_up(node) && self.history.caught_up(node) != u64::MAX));
        }
        if nodes.is_empty() {
            let is_silent = |node: &&NodeId| self.history.reported(node, |tracker| tracker.moved) != u64::MAX;
            for region in self.history.rebalancing_regions() {
                let older = self.history.points_of(region).oldest()..layout.version();
                let older = self.history.active().filter(|layout| older.contains(&layout.version()));
                let owners = older.flat_map(|layout| layout.roles_in(region)).map(|(node, _)| node);
                nodes.extend(owners.filter(is_silent).filter(|node| !self.left.contains(*node)));
            }
        }
        nodes.into_iter().cloned().collect()
    }

    /// Returns a command that removes the down owners in the regions of `blockers`, and can complete. Prefers a removal
    /// to a forced layout.
    #[must_use]
    pub fn remedy(&self, blockers: &[NodeId]) -> Remedy {
        let layout = self.history.layout();
        let regions: SortedSet<RegionId> = blockers.iter().map(|node| layout.region_id_of(node)).collect();
        // Without a majority, the owners that are down in any region keep the next change from being decided.
        let is_in_the_way = |node: &&NodeId| !self.has_majority() || regions.contains(&layout.region_id_of(node));
        let nodes: Vec<NodeId> = self.down().filter(is_in_the_way).cloned().collect();
        let owners: Vec<NodeId> = nodes.iter().filter(|node| layout.is_owner(node)).cloned().collect();
        let removals: Vec<Change> =
            owners.iter().map(|node| Change::Remove { node: node.clone(), why: ExclusionReason::Removed }).collect();
        let can_complete =
            |next: Layout| self.history.check_room_for(&next).is_ok() && self.blockers_of(&next).is_empty();
        if self.has_majority() && layout.with(&removals, &self.cluster).is_ok_and(can_complete) {
            Remedy::Remove(owners)
        } else {
            Remedy::Force(nodes)
        }
    }

    /// Returns `true` if reads of a slice already go to an owner that has not finished pulling it, as after a forced
    /// layout.
    #[must_use]
    pub(crate) fn is_still_pulling(&self, node: &NodeId, slice: Slice) -> bool {
        let layout = self.history.layout();
        let reading = self.history.points_of(layout.region_id_of(node)).of(slice).read;
        reading == layout.version() && !self.is_synced(node, slice)
    }

    /// Returns `true` if an owner cannot serve reads of a slice under `reading` until it has pulled it. That includes
    /// a store that has replaced the one that `reading` names.
    #[must_use]
    pub fn lacks(&self, node: &NodeId, slice: Slice, reading: &Layout) -> bool {
        self.is_still_pulling(node, slice) || self.is_refilling(node, slice, reading)
    }

    /// Returns `true` if an owner has lost the store that `reading` names, and has not finished pulling a slice since.
    #[must_use]
    pub fn is_refilling(&self, node: &NodeId, slice: Slice, reading: &Layout) -> bool {
        reading.last_store(node) != self.history.layout().last_store(node) && !self.is_synced(node, slice)
    }

    fn is_synced(&self, node: &NodeId, slice: Slice) -> bool {
        self.history.reported(node, |tracker| tracker.synced) & bit(slice) != 0
    }

    fn is_up(&self, node: &NodeId) -> bool {
        !self.down.contains(node) && !self.left.contains(node)
    }

    /// Returns the owners in a rebalancing region that are up, but have not reported under the newest layout.
    fn unaware(&self) -> SortedSet<&NodeId> {
        let regions: SortedSet<RegionId> = self.history.rebalancing_regions().collect();
        let is_involved = |node: &&NodeId| regions.contains(&self.history.layout().region_id_of(node));
        let owners = self.history.roles_in_use().map(|(node, _)| node).filter(is_involved);
        owners.filter(|node| self.is_up(node) && self.history.reported(node, |_| 1) == 0).collect()
    }

    /// Returns the owners that are up and have an unsynced slice.
    fn unsynced(&self) -> impl Iterator<Item = &NodeId> {
        let lacks = |node: &&NodeId| self.history.reported(node, |tracker| tracker.synced) != u64::MAX;
        self.history.layout().owners().filter(|node| self.is_up(node)).filter(lacks)
    }

    fn blockers_towards(&self, target: &Regional, regions: &SortedSet<RegionId>) -> Vec<NodeId> {
        if self.down.is_empty() {
            return Vec::new();
        }
        let rings = self.history.rings();
        let blockers = |region: &RegionId| self.blockers_in(&rings.in_region(*region), target.ring_for(*region));
        regions.iter().flat_map(blockers).collect::<SortedSet<NodeId>>().into_iter().collect()
    }

    /// Returns the down nodes that block the rebalancing as one region sees it.
    fn blockers_in(&self, rings: &Rings, target: &Active) -> Vec<NodeId> {
        let mut blockers = SortedSet::new();
        for slice in Slice::all() {
            let layouts = rings.writing(slice).iter().map(|active| &**active).chain([target]);
            for at in cuts(layouts, slice) {
                let range = Range { layout_snapshot: self, rings, target, at };
                let for_pulls = range.needed_for_pulls().chain(range.needed_for_leftovers());
                let needed = for_pulls.chain(range.needed_for_reads()).chain(range.needed_for_fences());
                blockers.extend(needed.filter(|node| self.down.contains(*node)).cloned());
            }
        }
        blockers.into_iter().collect()
    }
}

/// A ring range with the same owners throughout, being rebalanced to the `target` layout. For each rebalancing step, a
/// method returns the owners involved if too few of them are up, and none otherwise.
#[derive(Clone, Copy)]
struct Range<'a> {
    layout_snapshot: &'a LayoutSnapshot,
    rings: &'a Rings,
    target: &'a Active,
    /// Its last position.
    at: Position,
}

impl<'a> Range<'a> {
    fn owners(self, layout: &'a Active) -> &'a [NodeId] {
        layout.ring.preference_list(self.at).primaries()
    }

    /// Returns `true` if the node has pulled this region's data under the target. Its report says nothing about a layout
    /// that is only planned.
    fn has_pulled(self, node: &NodeId) -> bool {
        let history = &self.layout_snapshot.history;
        let is_leaving = !self.target.layout.has_region(self.rings.region());
        let slices = if is_leaving { history.caught_up(node) } else { history.reported(node, |it| it.synced) };
        self.is_in_progress() && slices & bit(self.at.slice()) != 0
    }

    /// Returns `true` if the target is the newest layout rather than a planned one.
    fn is_in_progress(self) -> bool {
        self.target.id == self.rings.id
    }

    /// Returns `true` if the node is down and the target has removed it.
    fn is_lost(self, node: &NodeId) -> bool {
        self.layout_snapshot.down.contains(node) && !self.target.layout.is_owner(node)
    }

    /// Each owner under the target pulls from enough of the owners that serve reads.
    fn needed_for_pulls(self) -> impl Iterator<Item = &'a NodeId> {
        let pulls = |node: &&NodeId| self.layout_snapshot.is_up(node) && !self.has_pulled(node);
        let is_blocked = self.owners(self.target).iter().filter(pulls).any(|node| !self.can_pull(node));
        let needed = if is_blocked { self.owners(self.rings.reading(self.at.slice())) } else { &[] };
        needed.iter()
    }

    fn can_pull(self, node: &NodeId) -> bool {
        let reading = self.rings.reading(self.at.slice());
        let owners = self.owners(reading);
        let has_same_store = reading.layout.last_store(node) == self.target.layout.last_store(node);
        let holds =
            owners.contains(node) && has_same_store && !self.layout_snapshot.is_still_pulling(node, self.at.slice());
        let others = || owners.iter().filter(|other| *other != node && !self.layout_snapshot.left.contains(*other));
        let sources = Sources {
            owners: owners.len(),
            others: others().count(),
            remaining: others().filter(|other| !self.is_lost(other)).count(),
        };
        let changes_replication = self.rings.changes_replication(reading.id.version, self.target);
        // Otherwise a new quorum may miss what an old one holds, so even an owner that keeps the range must pull.
        let keeps_quorums = !changes_replication && self.owners(self.target).len() >= owners.len();
        if holds && keeps_quorums {
            return true;
        }
        let is_fenced = self.rings.fences_pulls(reading.id.version, self.target, false);
        let needed = sources.needed(reading.replication(), holds, is_fenced);
        others().filter(|other| self.layout_snapshot.is_up(other)).count() >= needed
    }

    /// If too few owners are synced for the others to pull from, they need the leftovers of all nodes in the region.
    fn needed_for_leftovers(self) -> impl Iterator<Item = &'a NodeId> {
        let slice = self.at.slice();
        let reading = self.rings.reading(slice);
        let snapshot = self.layout_snapshot;
        let lacks = |node: &&NodeId| snapshot.is_up(node) && snapshot.lacks(node, slice, &reading.layout);
        let Replication { r, w, .. } = reading.replication();
        // An unsynced owner is no source. If a whole quorum is unsynced, no pull from the others intersects it.
        let unsynced = self.owners(reading).iter().filter(lacks).count();
        let is_blocked = unsynced >= usize::from(r.min(w).get()).max(2);
        let nodes = if is_blocked { reading.ring.owners() } else { &[] };
        nodes.iter().map(|owner| &owner.node).filter(move |node| self.target.layout.is_owner(node))
    }

    /// Reads move to the target once a quorum of its owners is synced.
    fn needed_for_reads(self) -> impl Iterator<Item = &'a NodeId> {
        let owners = self.owners(self.target);
        let Replication { r, w, .. } = self.target.replication();
        let quorum = usize::from(r.max(w).get()).min(owners.len());
        let will_be_synced = |node: &&NodeId| !self.layout_snapshot.down.contains(*node) || self.has_pulled(node);
        let has_moved = self.rings.reading(self.at.slice()).id == self.target.id;
        let is_blocked = !has_moved && owners.iter().filter(will_be_synced).count() < quorum;
        let needed = if is_blocked { owners } else { &[] };
        needed.iter()
    }

    /// Writes leave an older layout once no read under it can reach a quorum.
    fn needed_for_fences(self) -> impl Iterator<Item = &'a NodeId> {
        let may_serve = move |node: &&NodeId| {
            let has_moved =
                self.layout_snapshot.history.reported(node, |tracker| tracker.moved) & bit(self.at.slice()) != 0;
            let has_fenced = self.is_in_progress() && has_moved;
            // An owner that is up will fence soon. One that only seems down may serve reads behind a partition.
            self.layout_snapshot.down.contains(*node) && !self.is_lost(node) && !has_fenced
        };
        let older = self.rings.writing(self.at.slice()).iter().filter(move |older| older.id != self.target.id);
        let owners = older.map(move |older| (self.owners(older), usize::from(older.replication().r.get())));
        let unfenced =
            owners.filter(move |(owners, r)| owners.iter().filter(may_serve).count() >= owners.len().min(*r));
        unfenced.flat_map(move |(owners, _)| owners.iter().filter(may_serve))
    }
}

/// Counts of the owners from which one node can pull a range.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sources {
    /// All owners.
    pub(crate) owners: usize,
    /// The owners other than that node, excluding those that have left.
    pub(crate) others: usize,
    /// `others`, minus those that are down and excluded by the newest layout.
    pub(crate) remaining: usize,
}

impl Sources {
    /// Returns the number of other owners to pull from, so that every earlier quorum includes one of them or, if
    /// `has_own`, the node's own store. An excluded owner that is down is not waited for if the rest intersect every
    /// write quorum, since then no acknowledged write is on the lost owner alone.
    ///
    /// A pull that [is fenced](Rings::fences_pulls) also needs a read quorum, which includes an owner that knows if
    /// the slice has moved on.
    pub(crate) fn needed(self, Replication { r, w, .. }: Replication, has_own: bool, is_fenced: bool) -> usize {
        let capped = |quorum: NonZeroU8| usize::from(quorum.get()).min(self.owners);
        // Any N - Q + 1 owners intersect every quorum of Q. The node's own store may be one of them.
        let intersecting = |quorum| (self.owners + usize::from(!has_own) - capped(quorum)).min(self.others);
        // The pull should find all that a read has returned or a write has stored.
        let wanted = intersecting(r.min(w));
        // It does without the lost owners, but never with too few to find every acknowledged write.
        let at_least = intersecting(w);
        let for_data = wanted.min(self.remaining.max(at_least));
        let for_fence = if is_fenced { capped(r).saturating_sub(has_own.into()).min(self.remaining) } else { 0 };
        for_data.max(for_fence)
    }
}
