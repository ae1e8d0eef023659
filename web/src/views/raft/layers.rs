//! The optional parts of the Raft drawing.

use crate::model::focus::Layer;

/// The leader and the quorum size, in one line.
pub(super) const SUMMARY: Layer = Layer { name: "summary", label: None, is_default: true };
/// The election timer around each member.
pub(super) const TIMERS: Layer = Layer { name: "timers", label: Some("Election timers"), is_default: true };
/// The leader's heartbeats, and the responses to them.
pub(super) const HEARTBEATS: Layer = Layer { name: "heartbeats", label: Some("Heartbeats"), is_default: true };
/// Vote requests, votes, and the tally of each election.
pub(super) const VOTES: Layer = Layer { name: "votes", label: Some("Votes"), is_default: true };
/// Entries on their way to the followers, acks, and the tally of the latest write.
pub(super) const REPLICATION: Layer = Layer { name: "replication", label: Some("Replication"), is_default: true };
/// The latest request of a client, and its response.
pub(super) const CLIENT: Layer = Layer { name: "client", label: None, is_default: true };
/// The election timers as bars, instead of the logs.
pub(super) const COUNTDOWN: Layer = Layer { name: "countdown", label: None, is_default: false };
/// Each member's own commit index, which may lag behind the leader's.
pub(super) const COMMIT_INDEX: Layer = Layer { name: "commit_index", label: None, is_default: false };
/// An eventual and a strong key on both sides of a partition, instead of all other layers.
pub(crate) const SIDES: Layer = Layer { name: "sides", label: None, is_default: false };
/// Each member's vote, in memory and on disk. Only an exercise knows the difference.
pub(super) const VOTED_FOR: Layer = Layer { name: "voted_for", label: None, is_default: false };
/// The entries that are not on disk yet.
pub(super) const DISKS: Layer = Layer { name: "disks", label: None, is_default: false };

/// Every layer.
pub(super) const ALL: [Layer; 11] =
    [SUMMARY, TIMERS, HEARTBEATS, VOTES, REPLICATION, CLIENT, COUNTDOWN, COMMIT_INDEX, SIDES, VOTED_FOR, DISKS];
