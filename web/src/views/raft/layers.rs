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

/// Every layer.
pub(super) const ALL: [Layer; 6] = [SUMMARY, TIMERS, HEARTBEATS, VOTES, REPLICATION, CLIENT];
