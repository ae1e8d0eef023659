//! Determines which sources a new owner must still pull from before a slice is synced, or has caught up with the
//! other regions. It sends nothing.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem::take;

use crate::hash::{Position, Slice, StableHasher};
use crate::id::{ActorId, NodeId};
use crate::layout::{Active, LayoutId, Sources};
use crate::node::RoutingSnapshot;
use crate::sorted::SortedSet;

/// What a source is asked to send, in order of preference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PullScope {
    /// What it has kept from this earlier layout version, under which it must have been synced.
    FormerOwner(u64),
    /// Whatever it has of the data that it does not own.
    Leftovers,
    /// Whatever it has of the data that it owns.
    Unsynced,
    /// Everything that it owns. It must be synced.
    #[default]
    Synced,
}

/// A node, and what it is asked to send.
pub(super) type Source = (PullScope, NodeId);

/// What the sources of a slice have responded.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    /// The sources that have finished sending.
    completed: BTreeSet<Source>,
    /// The nodes that were not synced themselves at some request.
    pub(super) refused: SortedSet<NodeId>,
    /// The [neighbours](missing_neighbours) that could not send everything.
    pub(super) failed_neighbours: SortedSet<NodeId>,
    /// True if objects have arrived that no synced owner has vouched for since. They may have been deleted long ago.
    pub(super) has_stale_objects: bool,
}

impl Progress {
    fn has_sent(&self, scope: PullScope, node: &NodeId) -> bool {
        self.completed.contains(&(scope, node.clone()))
    }

    /// Records that a source has finished. After stale objects, the synced owners are pulled from again, which drops the
    /// versions that they lack.
    pub(super) fn complete(&mut self, scope: PullScope, node: &NodeId) {
        if self.completed.insert((scope, node.clone()))
            && scope != PullScope::Synced
            && take(&mut self.has_stale_objects)
        {
            self.completed.retain(|(scope, _)| *scope != PullScope::Synced);
        }
    }

    fn has_sent_as_owner(&self, node: &NodeId) -> bool {
        self.has_sent(PullScope::Synced, node) || self.has_sent(PullScope::Unsynced, node)
    }
}

/// Returns the sources that may still have needed data, in order. There are none once every new arc has enough synced
/// sources, or once all nodes have sent what they have. An unsynced owner lacks data, but fewer stores than a write
/// quorum may have lost an acknowledged write.
///
/// `whole` is true if this store is synced under the layout version that it pulls from. It does not pull the node's
/// arcs under that version again: a node that lost an arc in a change that never completed, and regains it, has
/// received writes throughout.
pub(super) fn missing_sources(
    routing: &RoutingSnapshot,
    store: ActorId,
    slice: Slice,
    (since, whole): (Option<LayoutId>, bool),
    progress: &Progress,
) -> Vec<Source> {
    let neighbours = missing_neighbours(routing, slice, progress);
    if !neighbours.is_empty() {
        return neighbours;
    }
    let rings = &routing.rings;
    let me = &routing.me;
    let owned = |at: Position| whole && rings.reading(slice).ring.preference_list(at).primaries().contains(me);
    let kept = |at: Position| since.is_some_and(|since| rings.keeps(me, since, at)) || owned(at);
    let reading = rings.source_layout(slice, me, whole);
    let mut missing = Vec::new();
    for at in rings.cuts(slice).into_iter().filter(|at| rings.will_own(me, *at)) {
        let is_kept = kept(at);
        if !is_kept || rings.shrinks(at) {
            missing.extend(PulledArc { routing, reading, at, is_kept, progress }.missing(store));
        }
    }
    // Unsynced stores that wait for each other would deadlock, so each sends what it has.
    settle_for_unsynced(missing, |node| progress.refused.contains(node))
}

/// Returns the *neighbours* that an owner in a new region pulls from first: for each arc, the one local owner that copies
/// it from the other regions. The pulls from those then find its values present, so they cross the link only once.
fn missing_neighbours(routing: &RoutingSnapshot, slice: Slice, progress: &Progress) -> Vec<Source> {
    let RoutingSnapshot { rings, me, down, .. } = routing;
    if !rings.is_guest(slice) {
        return Vec::new();
    }
    // One order for the whole slice, so that no two owners wait for each other.
    let rank = |node: &&NodeId| {
        let mut hasher = StableHasher::new();
        hasher.bytes(node.as_str().as_bytes());
        hasher.u8(slice.number());
        (hasher.finish(), (*node).clone())
    };
    let arcs = rings.ring().arcs_of(slice).map(|(_, owners)| owners).filter(|owners| owners.contains(me));
    let first =
        arcs.filter_map(|owners| owners.iter().filter(|node| *node == me || !down.contains(*node)).min_by_key(rank));
    let is_done =
        |node: &NodeId| progress.has_sent(PullScope::Synced, node) || progress.failed_neighbours.contains(node);
    let missing: SortedSet<&NodeId> = first.filter(|node| *node != me && !is_done(node)).collect();
    missing.into_iter().map(|node| (PullScope::Synced, node.clone())).collect()
}

/// Returns true if a source is asked as a [neighbour](missing_neighbours).
pub(super) fn is_neighbour(routing: &RoutingSnapshot, slice: Slice, source: &NodeId) -> bool {
    routing.rings.is_guest(slice) && !routing.rings.is_remote(source)
}

/// Returns the sources that a synced store must still pull from to catch up: a quorum of every other region, and every
/// owner that is up. A write of a removed node may have reached just one of them.
pub(super) fn missing_for_catch_up(routing: &RoutingSnapshot, slice: Slice, progress: &Progress) -> Vec<Source> {
    let RoutingSnapshot { rings, me, down, .. } = routing;
    if rings.remote_read_rings(slice).next().is_none() {
        return Vec::new();
    }
    let reading = rings.reading(slice);
    let mut missing = Vec::new();
    for at in rings.cuts(slice).into_iter().filter(|at| rings.will_own(me, *at)) {
        let arc = PulledArc { routing, reading, at, is_kept: true, progress };
        for remote in rings.remote_read_rings(slice) {
            missing.extend(arc.missing_in_region(remote, |node| !down.contains(node)));
        }
        let peers = arc.owners(reading).iter().filter(|node| *node != me && !down.contains(*node));
        let silent = peers.filter(|node| !progress.has_sent_as_owner(node));
        missing.extend(silent.map(|node| (PullScope::Synced, node.clone())));
    }
    // An owner that remains can serve once its region's reads have moved. Under the older cluster version, those wait for
    // this catch-up.
    let will_sync = |node: &NodeId| rings.layout().is_owner(node) && rings.layout().has_independent_regions();
    // Leftovers cannot stand in for such an owner, and a request for them to a lost node would hold up the pull.
    if missing.iter().any(|(scope, node)| *scope == PullScope::Synced && will_sync(node)) {
        missing.retain(|(scope, _)| *scope != PullScope::Leftovers);
    }
    settle_for_unsynced(missing, |node| progress.refused.contains(node) && !will_sync(node))
}

/// Sorts the missing sources. If all that are left stay unsynced, asks them for whatever they have.
fn settle_for_unsynced(mut missing: Vec<Source>, stays_unsynced: impl Fn(&NodeId) -> bool) -> Vec<Source> {
    let blocks = |(scope, node): &Source| match scope {
        PullScope::Synced => !stays_unsynced(node),
        _ => *scope == PullScope::Leftovers,
    };
    if !missing.iter().any(blocks) {
        missing
            .iter_mut()
            .filter(|(scope, _)| *scope == PullScope::Synced)
            .for_each(|(scope, _)| *scope = PullScope::Unsynced);
    }
    missing.sort_unstable();
    missing.dedup();
    missing
}

/// An arc that this store must pull from its owners under `reading`.
#[derive(Clone, Copy)]
struct PulledArc<'a> {
    routing: &'a RoutingSnapshot,
    reading: &'a Active,
    /// Its last position.
    at: Position,
    /// True if the store has owned it throughout, and pulls it only because its quorums change.
    is_kept: bool,
    progress: &'a Progress,
}

impl<'a> PulledArc<'a> {
    fn owners(self, layout: &'a Active) -> &'a [NodeId] {
        layout.ring.preference_list(self.at).primaries()
    }

    fn missing(self, store: ActorId) -> Vec<Source> {
        let Self { routing, reading, progress, is_kept, .. } = self;
        let rings = &routing.rings;
        let me = &routing.me;
        let owners = self.owners(reading);
        let has_left = |node| reading.layout.role(node).is_some_and(|role| routing.left.get(node) == Some(&role.store));
        let others: Vec<&NodeId> = owners.iter().filter(|node| *node != me && !has_left(node)).collect();
        let remaining = others.iter().filter(|node| !is_lost(routing, reading, node)).count();
        let sources = Sources { owners: owners.len(), others: others.len(), remaining };
        let is_fenced = rings.fences_pulls(reading.id.version, rings.newest(), false);
        let needed = |has_own| sources.needed(reading.replication(), has_own, is_fenced);
        let has_synced = |node: &NodeId| progress.has_sent(PullScope::Synced, node);
        let done = others.iter().filter(|node| has_synced(node)).count();
        let mut missing = Vec::new();
        if done < needed(is_kept && owners.contains(me)) {
            // A node that left with a different store had already lost this one, so it has nothing to send.
            let silent =
                others.iter().filter(|node| !progress.has_sent_as_owner(node) && !routing.left.contains_key(**node));
            missing.extend(silent.map(|node| (PullScope::Synced, (*node).clone())));
            self.add_leftovers(reading, &mut missing);
        }
        let has_no_source = missing.is_empty() && done == 0 && !is_kept;
        let reachable = others.iter().filter(|node| has_synced(node) || !routing.down.contains(**node)).count();
        // With too few current owners left, the former ones and this store together intersect every quorum.
        let lacks_sources = !missing.is_empty() && reachable < needed(false);
        if lacks_sources && let Some(before) = self.layout_before(store) {
            match self.missing_before(before) {
                Some(former) => missing.extend(former),
                None if done >= needed(true) => missing.clear(),
                None => {}
            }
        }
        // No outbox has rows for a region from the time when the layout lacked it.
        if has_no_source || rings.is_copying(self.at.slice()) {
            // Nothing waits for the hints of a removed region, so a sloppy write must be pulled from its only owner.
            let is_leaving = |node: &NodeId| !rings.layout().is_owner(node) && !routing.down.contains(node);
            for remote in rings.remote_read_rings(self.at.slice()) {
                missing.extend(self.missing_in_region(remote, is_leaving));
            }
        }
        missing
    }

    /// Adds the nodes that may hold leftovers, if all `missing` owners under `layout` are unsynced. One may have the last
    /// replica of a write, if the owner that replaced it has never synced. A new store does not know the earlier layouts,
    /// so it cannot tell which.
    fn add_leftovers(self, layout: &'a Active, missing: &mut Vec<Source>) {
        if !missing.iter().all(|(_, node)| self.progress.refused.contains(node)) {
            return;
        }
        let RoutingSnapshot { rings, me, down, left, .. } = self.routing;
        let is_gone = |node: &NodeId| left.contains_key(node) || down.contains(node) && !rings.layout().is_owner(node);
        let nodes = layout.ring.owners().iter().map(|owner| &owner.node).chain(layout.layout.excluded());
        let others = nodes.filter(|node| *node != me && !is_gone(node) && !self.owners(layout).contains(node));
        let silent = others.filter(|node| !self.progress.has_sent(PullScope::Leftovers, node));
        missing.extend(silent.map(|node| (PullScope::Leftovers, node.clone())));
    }

    /// Returns the last layout before this store began to own the arc, if its owners can stand in for current ones.
    fn layout_before(self, store: ActorId) -> Option<&'a Active> {
        let RoutingSnapshot { rings, me, .. } = self.routing;
        if self.is_kept { None } else { rings.layout_before(me, store, self.at) }
    }

    /// Returns the former owners that have not sent the arc yet, or `None` if the completed sources intersect every
    /// quorum under `before`.
    fn missing_before(self, before: &'a Active) -> Option<Vec<Source>> {
        let scope_of = |node: &NodeId| {
            if self.owners(self.reading).contains(node) {
                PullScope::Synced
            } else {
                PullScope::FormerOwner(before.id.version)
            }
        };
        let sources = self.owners(before).iter().map(|node| (scope_of(node), node.clone()));
        let silent: Vec<Source> = sources.filter(|(scope, node)| !self.progress.has_sent(*scope, node)).collect();
        // A quorum can hide among the silent owners only if there are enough of them.
        if silent.len() < min_quorum(before, self.owners(before)) {
            return None;
        }
        Some(silent.into_iter().filter(|(scope, _)| *scope != PullScope::Synced).collect())
    }

    /// Returns the owners in another region that may still have needed data: enough to intersect its quorums, and any
    /// that `is_wanted`.
    fn missing_in_region(self, remote: &'a Active, is_wanted: impl Fn(&NodeId) -> bool) -> Vec<Source> {
        let routing = self.routing;
        let owners = self.owners(remote);
        let others: Vec<&NodeId> = owners.iter().filter(|node| !routing.left.contains_key(*node)).collect();
        let remaining = others.iter().filter(|node| !is_lost(routing, remote, node)).count();
        let sources = Sources { owners: owners.len(), others: others.len(), remaining };
        let is_fenced = routing.rings.fences_pulls(remote.id.version, routing.rings.newest(), true);
        let done = others.iter().filter(|node| self.progress.has_sent(PullScope::Synced, node)).count();
        let lacks_quorum = done < sources.needed(remote.replication(), false, is_fenced);
        let silent = others.into_iter().filter(|node| !self.progress.has_sent_as_owner(node));
        let wanted = silent.filter(|node| lacks_quorum || is_wanted(node));
        let mut missing = wanted.map(|node| (PullScope::Synced, node.clone())).collect();
        if lacks_quorum {
            self.add_leftovers(remote, &mut missing);
        }
        missing
    }
}

/// Returns the minimum number of these owners in any quorum of their layout.
pub(in crate::shard::jobs) fn min_quorum(layout: &Active, owners: &[NodeId]) -> usize {
    let replication = layout.replication();
    usize::from(replication.r.min(replication.w).get()).min(owners.len())
}

/// Returns true if an owner is down and excluded by the newest layout.
fn is_lost(routing: &RoutingSnapshot, reading: &Active, node: &NodeId) -> bool {
    let excluded = routing.rings.layout().exclusion(node).map(|exclusion| exclusion.store);
    routing.down.contains(node) && excluded.is_some() && excluded == reading.layout.role(node).map(|role| role.store)
}
