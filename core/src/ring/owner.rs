//! The owners of the ring and their places. Mapping places to positions is done elsewhere.

use core::num::NonZeroU16;

use serde::{Deserialize, Serialize};

use crate::id::{NodeId, Zone};

/// A place on the ring, which determines the ranges that its owner holds. It outlives its first owner, so that a
/// replacement for a dead node gets exactly that node's ranges.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Place {
    /// The node for which the place was created.
    pub node: NodeId,
    /// The sequence number among the places created for that node, from 0. A node that returns after being replaced
    /// needs a new place, because its old one is taken.
    pub turn: u16,
}

impl Place {
    /// Returns the first place of a node.
    #[must_use]
    pub(crate) const fn of(node: NodeId) -> Self {
        Self { node, turn: 0 }
    }
}

/// A node that owns a share of the ring.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Owner {
    /// The node's name.
    pub node: NodeId,
    /// Its place, usually its own first one.
    pub place: Place,
    /// Its failure domain.
    pub zone: Zone,
    /// Its share, relative to the others.
    pub weight: NonZeroU16,
}

impl Owner {
    /// Creates an owner that occupies its own first place.
    #[must_use]
    pub fn new(node: NodeId, zone: Zone, weight: NonZeroU16) -> Self {
        Self { place: Place::of(node.clone()), node, zone, weight }
    }
}
