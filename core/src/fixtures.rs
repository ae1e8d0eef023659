//! Constructors for unit tests, which panic on invalid input.

use crate::causality::{DotRange, VersionVector};
use crate::id::{ActorId, Key, NodeId};

pub(crate) fn name(text: &str) -> NodeId {
    NodeId::new(text).expect("a valid name")
}

pub(crate) fn key(text: &str) -> Key {
    Key::new(text).expect("a valid key")
}

/// Builds a version vector from dot ranges of actor, exclusive start and inclusive end.
pub(crate) fn vector(ranges: &[(u128, u64, u64)]) -> VersionVector {
    let mut vector = VersionVector::new();
    for &(actor, after, upto) in ranges {
        vector.cover(DotRange { actor: ActorId(actor), after, upto });
    }
    vector
}
