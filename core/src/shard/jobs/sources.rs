//! Determines which sources a new owner must still pull from before a slice is synced. It sends nothing.

use alloc::vec::Vec;

use crate::hash::{Position, Slice};
use crate::id::{ActorId, NodeId};
use crate::layout::{Active, LayoutId, Rings, Sources};
use crate::node::RoutingSnapshot;
use crate::sorted::SortedSet;

/// The sources that have finished sending their share of a slice.
#[derive(Clone, Debug, Default)]
pub(super) struct Completed {
    /// Synced owners that have sent everything they hold.
    pub(super) synced: SortedSet<NodeId>,
    /// Unsynced owners that have sent what they have, which is less than what they own.
    pub(super) unsynced: SortedSet<NodeId>,
    /// Former owners that have sent the objects that they no longer own.
    pub(super) former: SortedSet<NodeId>,
}

/// The sources that may still have needed data.
#[derive(Clone, Debug, Default)]
pub(super) struct Missing {
    pub(super) owners: Vec<NodeId>,
    /// Former owners, from which the objects that they no longer own are pulled.
    pub(super) former: Vec<NodeId>,
}

impl Missing {
    pub(super) const fn is_empty(&self) -> bool {
        self.owners.is_empty() && self.former.is_empty()
    }
}

/// Returns the sources that may still have needed data. There are none once every new arc has enough of its owners in
/// `done`, or once all owners have sent their data, including the partial data of those in `bare`. An unsynced owner
/// has lost data, but fewer stores than a write quorum may have lost an acknowledged write.
///
/// `whole` is true if this store is synced under the layout version that it pulls from. It does not pull the node's
/// arcs under that version again: a node that lost an arc in a change that never completed, and regains it, has
/// received writes throughout.
pub(super) fn missing_sources(
    routing: &RoutingSnapshot,
    store: ActorId,
    slice: Slice,
    (since, whole): (Option<LayoutId>, bool),
    gave: &Completed,
) -> Missing {
    let rings = &routing.rings;
    let me = &routing.me;
    let owned = |at: Position| whole && rings.reading(slice).ring.preference_list(at).primaries().contains(me);
    let kept = |at: Position| since.is_some_and(|since| rings.keeps(me, since, at)) || owned(at);
    let mut missing = Missing::default();
    let reading = rings.source_layout(slice, me, whole);
    let has_left = |node: &NodeId| {
        let role = reading.layout.role(node);
        role.is_some_and(|role| routing.left.get(node) == Some(&role.store))
    };
    // A node that left with a different store had already lost this one, so it has nothing to send.
    let is_gone = |node: &NodeId| routing.left.contains_key(node);
    let has_given = |node: &NodeId| gave.synced.contains(node) || gave.unsynced.contains(node) || is_gone(node);
    for at in rings.cuts(slice).into_iter().filter(|at| rings.will_own(me, *at)) {
        let is_kept = kept(at);
        if is_kept && !rings.shrinks(at) {
            continue;
        }
        let primaries = reading.ring.preference_list(at).primaries();
        let others: Vec<&NodeId> = primaries.iter().filter(|node| *node != me && !has_left(node)).collect();
        let remaining = others.iter().filter(|node| !is_lost(routing, reading, node)).count();
        let sources = Sources { owners: primaries.len(), others: others.len(), remaining };
        let has_own = is_kept && primaries.contains(me);
        let needed =
            sources.needed(reading.replication(), has_own, rings.fences_pulls(reading.id.version, rings.newest()));
        let done = others.iter().filter(|node| gave.synced.contains(**node)).count();
        let is_complete = done >= needed || others.iter().all(|node| has_given(node));
        if rings.changes_regions(reading.id.version, rings.newest()) || is_complete && done == 0 && !is_kept {
            missing
                .owners
                .extend(rings.beside(reading).flat_map(|remote| missing_in_region(routing, remote, at, gave)));
        }
        if is_complete {
            continue;
        }
        let may_give = |node: &&&NodeId| gave.synced.contains(**node) || !routing.down.contains(**node);
        let former = rings.layout_before(me, store, at).filter(|_| !is_kept);
        let former = former.filter(|_| others.iter().filter(may_give).count() < needed);
        if let Some(before) = former {
            let former = before.ring.preference_list(at).primaries();
            let has_all_of_before = intersects_all_quorums(rings, before, gave, primaries, former);
            // One more than `done`, because this store counts too.
            if has_all_of_before && done + 1 + min_quorum(reading, primaries) > primaries.len() {
                continue;
            }
            if !has_all_of_before {
                let silent = former.iter().filter(|node| !gave.former.contains(*node) && !primaries.contains(node));
                missing.former.extend(silent.filter(|node| has_same_store(rings, before, node)).cloned());
            }
        }
        missing.owners.extend(others.into_iter().filter(|node| !has_given(node)).cloned());
    }
    for nodes in [&mut missing.owners, &mut missing.former] {
        nodes.sort_unstable();
        nodes.dedup();
    }
    missing
}

/// Returns the owners in another region that may still have needed data. They are needed while regions are added or
/// removed, because a write may be in no other region yet, and by an owner that has no source in its own.
fn missing_in_region(routing: &RoutingSnapshot, remote: &Active, at: Position, gave: &Completed) -> Vec<NodeId> {
    let primaries = remote.ring.preference_list(at).primaries();
    let others: Vec<&NodeId> = primaries.iter().filter(|node| !routing.left.contains_key(*node)).collect();
    let remaining = others.iter().filter(|node| !is_lost(routing, remote, node)).count();
    let sources = Sources { owners: primaries.len(), others: others.len(), remaining };
    let is_fenced = routing.rings.fences_pulls(remote.id.version, routing.rings.newest());
    let done = others.iter().filter(|node| gave.synced.contains(**node)).count();
    let lacks_quorum = done < sources.needed(remote.replication(), false, is_fenced);
    // Nothing waits for the hints of a removed region, so a sloppy write must be pulled from its only owner.
    let is_leaving = |node: &NodeId| !routing.rings.layout().is_owner(node) && !routing.down.contains(node);
    let silent = others.into_iter().filter(|node| !gave.synced.contains(*node) && !gave.unsynced.contains(*node));
    silent.filter(|node| lacks_quorum || is_leaving(node)).cloned().collect()
}

/// Returns the minimum number of these owners in any quorum of their layout.
pub(super) fn min_quorum(layout: &Active, owners: &[NodeId]) -> usize {
    let replication = layout.replication();
    usize::from(replication.r.min(replication.w).get()).min(owners.len())
}

/// Returns true if the completed sources intersect every quorum of the former owners. A current owner sends everything;
/// the others send the objects that they no longer own.
fn intersects_all_quorums(
    rings: &Rings,
    before: &Active,
    sources: &Completed,
    owners: &[NodeId],
    former: &[NodeId],
) -> bool {
    let gave = |node: &&NodeId| {
        if owners.contains(node) {
            sources.synced.contains(*node)
        } else {
            sources.former.contains(*node) && has_same_store(rings, before, node)
        }
    };
    former.iter().filter(gave).count() + min_quorum(before, former) > former.len()
}

/// Returns true if no store has replaced the one that a node had under `before`.
fn has_same_store(rings: &Rings, before: &Active, node: &NodeId) -> bool {
    before.layout.last_store(node) == rings.layout().last_store(node)
}

/// Returns true if an owner is down and excluded by the newest layout.
fn is_lost(routing: &RoutingSnapshot, reading: &Active, node: &NodeId) -> bool {
    let excluded = routing.rings.layout().exclusion(node).map(|exclusion| exclusion.store);
    routing.down.contains(node) && excluded.is_some() && excluded == reading.layout.role(node).map(|role| role.store)
}
