//! The views and the kinds of traffic that a lesson file can ask the playground to show.

use serde::{Deserialize, Serialize};

/// The view that a lesson opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LessonStage {
    /// The hash ring.
    Ring,
    /// The replicas of the key, and the quorums of its requests.
    Quorum,
    /// The versions of the key, with their vector clocks.
    Versions,
    /// The Merkle trees of two replicas.
    Merkle,
    /// Gossip and failure detection.
    Gossip,
    /// Raft's elections and logs.
    Raft,
}

/// A kind of traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Traffic {
    /// Client requests and their responses.
    Client,
    /// Reads and writes of replicas.
    Replica,
    /// Hinted handoff.
    Hint,
    /// Read repair, anti-entropy and range transfers.
    Repair,
    /// Gossip and failure detection.
    Gossip,
    /// Joins, and agreement on the layout.
    Layout,
    /// Raft's elections, log replication and heartbeats.
    Raft,
}
