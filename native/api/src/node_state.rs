//! The state of each node in the diagnosis.

use serde::{Deserialize, Serialize};

/// The state of a node, as far as the querying node knows, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// A majority has declared it dead.
    Dead,
    /// It was declared dead, but by what may be the minority of a partition, or others still see it.
    Unreachable,
    /// It shut down gracefully.
    Stopped,
    /// It has missed probes.
    Suspected,
    /// Gossip reports it as alive, but it did not return its status.
    Unresponsive,
    /// It rejects writes for lack of space.
    DiskFull,
    /// It runs, but too few owners are alive for it to be ready.
    NoQuorum,
    /// It runs, but is not ready for another reason.
    NotReady,
    /// It is being decommissioned.
    Leaving,
    /// It responds and is ready.
    Alive,
}

impl NodeState {
    /// Returns its name.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Dead => "dead",
            Self::Unreachable => "unreachable",
            Self::Stopped => "stopped",
            Self::Suspected => "suspected",
            Self::Unresponsive => "not responding",
            Self::DiskFull => "disk full",
            Self::NoQuorum => "alive, no quorum",
            Self::NotReady => "not ready",
            Self::Leaving => "leaving",
            Self::Alive => "alive",
        }
    }

    /// Returns true if the node is down, suspected or not responding.
    #[must_use]
    pub const fn has_failed(self) -> bool {
        self.is_down() || matches!(self, Self::Suspected | Self::Unresponsive)
    }

    /// Returns true if requests no longer wait for the node.
    #[must_use]
    pub const fn is_down(self) -> bool {
        matches!(self, Self::Dead | Self::Unreachable | Self::Stopped)
    }
}
