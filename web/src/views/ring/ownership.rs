//! What the tokens of a ring imply: the owner of a position, each node's share, and what a layout change moved. The
//! owner of a key is its first replica.

use std::collections::BTreeSet;
use std::f64::consts::TAU;
use std::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{RingView, TokenView};

use crate::model::Model;

/// The number of positions on the ring, as shown to users.
const POSITIONS: f64 = 4_294_967_296.0;
/// The simulated time over which a demo animates a layout change.
const TRANSITION: Duration = Duration::from_millis(200);

/// Converts a ring position to an angle, clockwise from the top.
#[must_use]
pub(crate) fn angle(hash: u32) -> f64 {
    TAU * f64::from(hash) / POSITIONS
}

/// Yields every token once, clockwise from a position.
pub(super) fn tokens_from(ring: &RingView, hash: u32) -> impl Iterator<Item = &TokenView> {
    let (before, after) = ring.tokens.split_at(ring.tokens.partition_point(|token| token.hash < hash));
    after.iter().chain(before)
}

/// Returns the node that a token belongs to.
pub(super) fn node_of<'a>(ring: &'a RingView, token: &TokenView) -> Option<&'a NodeId> {
    ring.owners.get(usize::from(token.owner))
}

/// Returns the owner of a position: the node of the next token clockwise.
pub(super) fn owner_at(ring: &RingView, hash: u32) -> Option<&NodeId> {
    node_of(ring, tokens_from(ring, hash).next()?)
}

/// Returns the node that hash mod N would choose for a position, as an index into the ring's owners.
pub(super) fn modulo_index(ring: &RingView, hash: u32) -> Option<usize> {
    usize::try_from(hash).ok()?.checked_rem(ring.owners.len())
}

/// Returns the node that hash mod N would choose for a position.
pub(super) fn modulo_owner(ring: &RingView, hash: u32) -> Option<&NodeId> {
    ring.owners.get(modulo_index(ring, hash)?)
}

/// Each owner's share of the ring, from 0 to 1, sorted by node.
pub(super) struct Shares<'a>(pub(super) Vec<(&'a NodeId, f64)>);

impl<'a> Shares<'a> {
    pub(super) fn of(ring: &'a RingView) -> Self {
        let mut shares: Vec<_> = ring.owners.iter().map(|node| (node, 0.0)).collect();
        let mut before = ring.tokens.last().map_or(0.0, |token| f64::from(token.hash) - POSITIONS);
        for token in &ring.tokens {
            if let Some((_, share)) = shares.get_mut(usize::from(token.owner)) {
                *share += (f64::from(token.hash) - before) / POSITIONS;
            }
            before = f64::from(token.hash);
        }
        Self(shares)
    }

    /// Returns a node's share; `None` if it is not an owner.
    pub(super) fn get(&self, node: &NodeId) -> Option<f64> {
        self.0.binary_search_by(|(owner, _)| (*owner).cmp(node)).ok().map(|index| self.0[index].1)
    }

    pub(super) fn largest(&self) -> Option<(&'a NodeId, f64)> {
        self.0.iter().copied().max_by(|one, other| one.1.total_cmp(&other.1))
    }

    pub(super) fn smallest(&self) -> Option<(&'a NodeId, f64)> {
        self.0.iter().copied().min_by(|one, other| one.1.total_cmp(&other.1))
    }
}

/// Formats a share in percent, with a decimal if it is small.
pub(super) fn percent(share: f64) -> String {
    if share > 0.0 && share < 0.03 {
        format!("{:.1} %", share * 100.0)
    } else {
        format!("{} %", (share * 100.0).round())
    }
}

/// The last change of the ring.
pub(super) struct Change<'a> {
    pub(super) before: &'a RingView,
    after: &'a RingView,
    at: Time,
    /// The number of stored keys whose owner changed.
    pub(super) moved: usize,
    /// The number of stored keys whose owner hash mod N would have changed.
    pub(super) moved_by_modulo: usize,
    /// The previous and the new owners of the keys that moved.
    pub(super) sources: BTreeSet<&'a NodeId>,
    pub(super) targets: BTreeSet<&'a NodeId>,
}

impl<'a> Change<'a> {
    pub(super) fn of(model: &'a Model) -> Option<Self> {
        let ((before, at), after) = (model.distribution.previous.as_ref()?, &model.view.ring);
        let keys = || model.distribution.keys.iter().copied();
        let owners = keys().filter_map(|hash| owner_at(before, hash).zip(owner_at(after, hash)));
        let moves: Vec<_> = owners.filter(|(from, to)| from != to).collect();
        let moved_by_modulo = keys().filter(|hash| modulo_owner(before, *hash) != modulo_owner(after, *hash)).count();
        let (moved, (sources, targets)) = (moves.len(), moves.into_iter().unzip());
        (!after.tokens.is_empty()).then_some(Self { before, after, at: *at, moved, moved_by_modulo, sources, targets })
    }

    /// Returns the previous owner of a position, if the change replaced it.
    pub(super) fn source(&self, hash: u32) -> Option<&'a NodeId> {
        owner_at(self.before, hash).filter(|before| Some(*before) != owner_at(self.after, hash))
    }

    /// Returns true if the change made the node an owner.
    pub(super) fn added(&self, node: &NodeId) -> bool {
        self.before.owners.binary_search(node).is_err()
    }

    /// Returns the progress of its animation, from 0 to 1. Only the demo step in which it occurs animates it.
    pub(super) fn progress(&self, model: &Model, now: Time) -> f64 {
        let is_animated = model.focus.step_start.is_some_and(|start| start <= self.at);
        let linear = if is_animated { now.since(self.at).div_duration_f64(TRANSITION).min(1.0) } else { 1.0 };
        linear * linear * (3.0 - 2.0 * linear)
    }
}
