//! What the trace has reported about the Raft group, and the heartbeats that it omits.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use quorate_core::event::{Event, EventId, EventKind, MessageKind};
use quorate_core::id::NodeId;
use quorate_core::raft::{Index, Message, Term};

use super::raft_activity::raft_message;
use crate::clients::StrongClients;
use crate::world::{HostIndex, HostOutput};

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
    /// The events of the current step that send entries. The event itself names only a key, which a no-op lacks.
    sending_entries: Vec<EventId>,
}

impl RaftTrace {
    /// Looks at the outputs of a step before their events are traced.
    pub(super) fn preview(&mut self, outputs: &[HostOutput]) {
        self.sending_entries.clear();
        for output in outputs {
            if let HostOutput::Send { envelope, .. } = output
                && let Some((_, _, Message::AppendEntries(append))) = raft_message(envelope)
                && !append.entries.is_empty()
            {
                self.sending_entries.extend(envelope.cause);
            }
        }
    }

    /// Returns true if an event is a mere heartbeat: an append without entries. During a read the same messages confirm the leadership, so they
    /// are traced.
    pub(super) fn is_heartbeat(&mut self, clients: &StrongClients, event: &Event) -> bool {
        let follows = || event.cause.is_some_and(|cause| self.heartbeats.iter().rev().any(|beat| *beat == cause));
        let is_one = match &event.kind {
            EventKind::Sent { message: MessageKind::AppendEntries, .. } => {
                !self.sending_entries.contains(&event.id) && !clients.is_reading()
            }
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
