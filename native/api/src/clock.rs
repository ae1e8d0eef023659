//! The vector clock that responses show for a key or a node.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A summary of a version vector, for display only: writes are ordered by causal contexts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VectorClock<'a> {
    /// The counter of each node that has coordinated a write, by node id.
    pub clocks: BTreeMap<Cow<'a, str>, u64>,
}
