//! The state of a page in progress: the parts of a slice, split by ownership, and the responses for each. Evaluates the
//! quorum part by part, and sends nothing.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::causality::SiblingSet;
use crate::hash::Position;
use crate::id::{Key, NodeId};
use crate::layout::Rings;
use crate::limits;
use crate::listing::Scope;
use crate::merkle::Sum;
use crate::message::Listed;
use crate::planted::{Planted, planted};
use crate::time::WallTime;

/// A contiguous part of a slice with a single set of owners.
#[derive(Clone, Debug)]
pub(super) struct Part {
    pub(super) first: Position,
    pub(super) last: Position,
    pub(super) owners: Vec<NodeId>,
    /// The owners that must be among the responses.
    pub(super) required: Vec<NodeId>,
    responses: Vec<(NodeId, Listed)>,
}

/// The state of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The page is waiting for owners that may still respond.
    Open,
    /// The first part cannot reach a quorum, because the `missing` owners cannot respond.
    Missed { able: usize, missing: Vec<NodeId> },
    /// All objects that a quorum of owners holds, up to a position.
    Page { objects: BTreeMap<(Position, Key), Object>, upto: Position },
}

/// The merged state of a key across a quorum of owners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Object {
    pub(super) set: SiblingSet,
    /// True if no owner has a readable replica.
    pub(super) is_lost: bool,
}

impl Part {
    /// Returns the parts of a page that starts at `from`.
    pub(super) fn all(rings: &Rings, from: Position, scope: &Scope) -> Vec<Self> {
        match scope {
            Scope::Ring => Self::split(rings, from, limits::LIST_PARTS_MAX),
            Scope::Index(_) => Self::split(rings, from, usize::MAX),
            Scope::Keys(keys, required) => {
                let mut positions: Vec<Position> = keys.iter().map(Position::of).collect();
                positions.dedup();
                let part = |&at| {
                    let owners = rings.reading(from.slice()).ring.preference_list(at).primaries().to_vec();
                    let required = owners.iter().filter(|owner| required.contains(owner)).cloned().collect();
                    Self { first: at, last: at, owners, required, responses: Vec::new() }
                };
                positions.iter().map(part).collect()
            }
        }
    }

    /// Splits a slice, starting at `from`, by the owners that serve reads. Adjacent parts with the same owners are
    /// merged.
    fn split(rings: &Rings, from: Position, parts_max: usize) -> Vec<Self> {
        let slice = from.slice();
        let mut parts: Vec<Self> = Vec::new();
        for (last, primaries) in rings.reading(slice).ring.arcs_of(slice).filter(|(last, _)| *last >= from) {
            let mut owners = primaries.to_vec();
            owners.sort_unstable();
            match parts.last_mut() {
                Some(before) if before.last >= last => {}
                Some(before) if before.owners == owners => before.last = last,
                before => {
                    let first = before.map_or(from, |before| before.last.next());
                    if parts.len() == parts_max {
                        break;
                    }
                    parts.push(Self { first, last, owners, required: Vec::new(), responses: Vec::new() });
                }
            }
        }
        parts
    }

    pub(super) fn has_response_from(&self, node: &NodeId) -> bool {
        self.responses.iter().any(|(from, _)| from == node)
    }

    /// Records an owner's response. Duplicates are ignored.
    pub(super) fn take(&mut self, from: &NodeId, listed: Listed) {
        if !self.has_response_from(from) {
            self.responses.push((from.clone(), listed));
        }
    }

    /// Returns how far the lead scanned, and the sum up to that position.
    pub(super) fn lead(&self) -> Option<(Position, Sum)> {
        self.responses.iter().find_map(|(_, listed)| match listed {
            Listed::Objects { upto, sum, .. } => Some((*upto, *sum)),
            Listed::Same => None,
        })
    }

    /// Returns true if a responding owner has dropped a value that had expired by its own clock.
    pub(super) fn has_dropped_value(&self) -> bool {
        self.responses.iter().any(|(_, listed)| match listed {
            Listed::Objects { objects, .. } => objects.iter().any(|(_, set)| set.lacks_value(WallTime::default())),
            Listed::Same => false,
        })
    }

    /// Returns the verdict on a part that has fewer responses than `needed` or lacks a required one, and otherwise `None`.
    pub(super) fn shortfall(&self, needed: usize, may_respond: impl Fn(&Self, &NodeId) -> bool) -> Option<Verdict> {
        let needed = needed.min(self.owners.len());
        if self.responses.len() >= needed && self.required.iter().all(|owner| self.has_response_from(owner)) {
            return None;
        }
        let is_missing = |owner: &&NodeId| !self.has_response_from(owner) && !may_respond(self, owner);
        let missing: Vec<NodeId> = self.owners.iter().filter(is_missing).cloned().collect();
        let able = self.owners.len() - missing.len();
        let may_succeed = able >= needed && !self.required.iter().any(|owner| missing.contains(owner));
        Some(if may_succeed { Verdict::Open } else { Verdict::Missed { able, missing } })
    }

    /// Returns the position at which the shortest response ends.
    fn end(&self, bugs: Planted) -> Position {
        let ends = self.responses.iter().map(|(_, listed)| match listed {
            Listed::Objects { upto, .. } => (*upto).min(self.last),
            Listed::Same => self.last,
        });
        planted!(bugs, ListBehindShortest, return ends.max().unwrap_or(self.last));
        ends.min().unwrap_or(self.last)
    }

    fn merge_into(&self, merged: &mut BTreeMap<(Position, Key), Object>, end: Position) {
        for (_, listed) in &self.responses {
            let Listed::Objects { objects, lost, .. } = listed else { continue };
            for ((key, set), is_lost) in
                objects.iter().map(|one| (one, false)).chain(lost.iter().map(|one| (one, true)))
            {
                let at = Position::of(key);
                if (self.first..=end).contains(&at) {
                    let object = merged.entry((at, key.clone())).or_default();
                    // As in a read, skip a set that no correct node would send.
                    let _ = object.set.merge(set);
                    object.is_lost |= is_lost;
                }
            }
        }
    }
}

/// Evaluates the parts in order. The page ends where the shortest response for a part ends, because beyond that an
/// owner may hold keys that the others lack. `needed` is the read quorum, and `may_respond` identifies the owners that
/// can still respond.
///
/// If the responses lack a value that an owner dropped too early, all owners are needed, since any of them may still
/// have it.
pub(super) fn evaluate(
    parts: &[Part],
    needed: usize,
    may_respond: impl Fn(&Part, &NodeId) -> bool,
    lacks_value: impl Fn(&SiblingSet) -> bool,
    bugs: Planted,
) -> Verdict {
    let (mut objects, mut upto) = (BTreeMap::new(), None);
    for part in parts {
        let (end, mut merged) = (part.end(bugs), BTreeMap::new());
        let mut needed = needed.min(part.owners.len());
        if part.responses.len() >= needed {
            part.merge_into(&mut merged, end);
            if merged.values().any(|object| lacks_value(&object.set)) {
                needed = part.owners.len();
            }
        }
        match part.shortfall(needed, &may_respond) {
            Some(Verdict::Missed { .. }) if upto.is_some() => break,
            Some(verdict) => return verdict,
            None => {}
        }
        objects.extend(merged);
        upto = Some(end);
        if end < part.last {
            break;
        }
    }
    match upto {
        Some(upto) => Verdict::Page { objects, upto },
        None => Verdict::Missed { able: 0, missing: Vec::new() },
    }
}
