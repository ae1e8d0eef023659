//! `StageView`, the single list of views used by the menu, shortcuts and URLs. `views` renders them.

use serde::{Deserialize, Serialize};

/// A view of the cluster on the stage. Append new variants: shared URLs encode them by index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StageView {
    /// The nodes, the parts of the ring that they own, and the messages between them.
    #[default]
    Ring,
    /// The state of each member as each other member sees it.
    Gossip,
    /// The versions of a key: their vector clocks, and the nodes that hold them.
    Versions,
    /// The Merkle trees of two replicas.
    Merkle,
    /// The operations of each client.
    History,
    /// Metrics over time.
    Metrics,
    /// The logs of the Raft members.
    Raft,
    /// The replicas of a key, and the quorums of its requests.
    Quorum,
    /// The happened-before relation between the events of a key.
    Causality,
    /// The operations on a key, with their linearization points.
    Linearization,
}

impl StageView {
    /// The views of the menu, in its order. The others suit only short runs, and are opened by demos.
    pub(crate) const ALL: [Self; 8] = [
        Self::Ring,
        Self::Quorum,
        Self::Gossip,
        Self::Versions,
        Self::Merkle,
        Self::History,
        Self::Metrics,
        Self::Raft,
    ];

    /// Returns the views for a real or a simulated cluster. A real cluster has no `Metrics` view, because that counts
    /// only traced requests and could be mistaken for the total. The dashboard shows exact metrics instead.
    pub(crate) fn of(is_real: bool) -> impl DoubleEndedIterator<Item = Self> + Clone {
        Self::ALL.into_iter().filter(move |view| !is_real || *view != Self::Metrics)
    }

    /// Returns its label in the menu.
    #[must_use]
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Ring => "Ring",
            Self::Gossip => "Gossip",
            Self::Versions => "Vector clocks",
            Self::Merkle => "Merkle",
            Self::History => "History",
            Self::Metrics => "Metrics",
            Self::Raft => "Raft",
            Self::Quorum => "Quorums",
            Self::Causality => "Happens-before",
            Self::Linearization => "Linearizability",
        }
    }
}
