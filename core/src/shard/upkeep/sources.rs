//! The owners that a new owner of a slice must still ask before it holds everything. This module sends nothing.

use alloc::vec::Vec;

use crate::hash::{Position, Slice};
use crate::id::{ActorId, NodeId};
use crate::layout::{Active, LayoutId, Sources};
use crate::node::Picture;
use crate::sorted::SortedSet;

/// The owners that have given their share of a slice.
#[derive(Clone, Debug, Default)]
pub(super) struct Gave {
    /// Synced owners that have given everything they hold.
    pub(super) done: SortedSet<NodeId>,
    /// Owners that are not synced, and have given all they have: less than all they own.
    pub(super) bare: SortedSet<NodeId>,
    /// Former owners that have given the objects that they no longer own.
    pub(super) former: SortedSet<NodeId>,
}

/// Owners that could still give something needed.
#[derive(Clone, Debug, Default)]
pub(super) struct Missing {
    pub(super) owners: Vec<NodeId>,
    /// Former owners, which are asked for the objects that they no longer own.
    pub(super) former: Vec<NodeId>,
}

impl Missing {
    pub(super) const fn is_empty(&self) -> bool {
        self.owners.is_empty() && self.former.is_empty()
    }
}

/// Returns the owners that could still give something needed. There are none once every new arc has enough of its
/// owners in `done`. There are also none once all owners have given, those in `bare` the little they had. An owner that
/// is not synced has lost data, but fewer stores than a write quorum may have lost an acknowledged write.
///
/// `whole` is true if this store is a synced owner of everything that the node owns under the version that it pulls
/// under. It pulls none of that again. A node that lost an arc to a change that never ended, and gets it back, has been
/// written to all the while.
pub(super) fn missing_sources(
    picture: &Picture,
    store: ActorId,
    slice: Slice,
    (since, whole): (Option<LayoutId>, bool),
    gave: &Gave,
) -> Missing {
    let rings = &picture.rings;
    let me = &picture.me;
    let owned = |at: Position| whole && rings.reading(slice).ring.preference_list(at).primaries().contains(me);
    let kept = |at: Position| since.is_some_and(|since| rings.keeps(me, since, at)) || owned(at);
    let mut missing = Missing::default();
    let reading = rings.giving(slice, me, whole);
    let has_left = |node: &NodeId| {
        let role = reading.layout.role(node);
        role.is_some_and(|role| picture.left.get(node) == Some(&role.store))
    };
    // A node that has left with another store had lost this one: nothing is left to give.
    let has_given =
        |node: &NodeId| gave.done.contains(node) || gave.bare.contains(node) || picture.left.contains_key(node);
    for at in rings.cuts(slice).into_iter().filter(|at| rings.will_own(me, *at)) {
        let is_kept = kept(at);
        if is_kept && !rings.shrinks(at) {
            continue;
        }
        let primaries = reading.ring.preference_list(at).primaries();
        let others: Vec<&NodeId> = primaries.iter().filter(|node| *node != me && !has_left(node)).collect();
        let remaining = others.iter().filter(|node| !is_lost(picture, reading, node)).count();
        let sources = Sources { owners: primaries.len(), others: others.len(), remaining };
        let replication = picture.config.replication;
        let needed = if is_kept { sources.needed_beside_own(replication) } else { sources.needed(replication) };
        let done = others.iter().filter(|node| gave.done.contains(**node)).count();
        if done >= needed || others.iter().all(|node| has_given(node)) {
            continue;
        }
        let may_give = |node: &&&NodeId| gave.done.contains(**node) || !picture.down.contains(**node);
        let former = rings.owners_before(me, store, at).filter(|_| !is_kept);
        let former = former.filter(|_| others.iter().filter(may_give).count() < needed);
        if let Some(former) = former {
            let has_all_of_before = meets_all_quorums(picture, gave, primaries, former);
            // One more than `done`, because this store counts too.
            if has_all_of_before && done + 1 + least(picture, primaries) > primaries.len() {
                continue;
            }
            if !has_all_of_before {
                let silent = former.iter().filter(|node| !gave.former.contains(*node) && !primaries.contains(node));
                missing.former.extend(silent.cloned());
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

/// The number of these owners that every quorum contains at least.
fn least(picture: &Picture, owners: &[NodeId]) -> usize {
    let replication = picture.config.replication;
    usize::from(replication.r.min(replication.w).get()).min(owners.len())
}

/// True if every quorum of the former owners contains one that gave. A present owner gives everything; the others give
/// the objects that they no longer own.
fn meets_all_quorums(picture: &Picture, sources: &Gave, owners: &[NodeId], former: &[NodeId]) -> bool {
    let gave = |node: &&NodeId| {
        if owners.contains(node) { sources.done.contains(*node) } else { sources.former.contains(*node) }
    };
    former.iter().filter(gave).count() + least(picture, former) > former.len()
}

/// True if the newest layout has excluded an owner, and it is down.
fn is_lost(picture: &Picture, reading: &Active, node: &NodeId) -> bool {
    let excluded = picture.rings.layout().exclusion(node).map(|exclusion| exclusion.store);
    picture.down.contains(node) && excluded.is_some() && excluded == reading.layout.role(node).map(|role| role.store)
}
