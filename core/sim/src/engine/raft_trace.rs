//! What the trace has reported about the Raft group, and the heartbeats that it omits.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use quorate_core::event::{Event, EventId, EventKind, MessageKind};
use quorate_core::id::NodeId;
use quorate_core::raft::{Index, Term};

use crate::clients::StrongClients;
use crate::world::HostIndex;

/// The number of heartbeat events to remember: a few seconds' worth.
const HEARTBEATS_MAX: usize = 512;

/// The leaders and voters that the trace has reported.
#[derive(Clone, Debug, Default)]
pub(super) struct RaftTrace {
    /// The term in which each process is the leader, with the number of that process.
    pub(super) leaders: BTreeMap<HostIndex, (u64, Term)>,
    /// The index of the configuration entry, and its voters.
    pub(super) voters: Option<(Index, Vec<NodeId>)>,
    /// The latest heartbeat events and their responses. They are omitted from the trace, since there are two hundred
    /// per second.
    heartbeats: VecDeque<EventId>,
}

impl RaftTrace {
    /// Returns true if an event is a mere heartbeat. During a read the same messages confirm the leadership, so they
    /// are traced.
    pub(super) fn is_heartbeat(&mut self, clients: &StrongClients, event: &Event) -> bool {
        let follows = || event.cause.is_some_and(|cause| self.heartbeats.iter().rev().any(|beat| *beat == cause));
        let is_one = match &event.kind {
            EventKind::Sent { message: MessageKind::AppendEntries, key, .. } => key.is_none() && !clients.is_reading(),
            kind => matches!(kind.message(), Some(MessageKind::AppendEntries | MessageKind::Appended)) && follows(),
        };
        if is_one {
            if self.heartbeats.len() == HEARTBEATS_MAX {
                self.heartbeats.pop_front();
            }
            self.heartbeats.push_back(event.id);
        }
        is_one
    }

    /// Returns true if the message sent by this event is a mere heartbeat.
    pub(super) fn was_heartbeat(&self, sending: Option<EventId>) -> bool {
        sending.is_some_and(|sending| self.heartbeats.contains(&sending))
    }
}
