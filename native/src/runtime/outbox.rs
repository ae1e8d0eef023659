//! The messages of a machine's turn, gathered so that each peer gets one parcel. They leave together with the turn's
//! replies. Looks into a message only to choose its lane.

use std::mem::take;
use std::ops::Range;

use bytes::Bytes;
use quorate_core::id::NodeId;
use quorate_core::message::{Envelope, Message, StrongMessage};
use quorate_core::raft::{self, Point};

use super::inbox::Inbox;
use super::wake::Relay;
use crate::peer::{Lane, Peers};

/// With more bytes than this nothing is waited for.
const BYTES_MAX: usize = 256 * 1_024;
/// The room that a parcel begins with.
const USUAL_BYTES: usize = 1_024;

pub(super) struct Outbox {
    peers: Peers<Inbox>,
    relay: Option<Relay>,
    waiting: Vec<Gathered>,
    bytes: usize,
}

/// The messages for one connection, side by side in one buffer.
struct Gathered {
    to: NodeId,
    lane: Lane,
    buffer: Vec<u8>,
    frames: Vec<Range<usize>>,
}

impl Outbox {
    /// An outbox whose messages are in the queues of their connections once they are handed over.
    pub(super) const fn new(peers: Peers<Inbox>) -> Self {
        Self { peers, relay: None, waiting: Vec::new(), bytes: 0 }
    }

    /// An outbox for a busy machine, which hands over through a [`Relay`]. Must be called inside a tokio runtime.
    pub(super) fn relayed(peers: Peers<Inbox>) -> Self {
        Self { relay: Some(Relay::start()), ..Self::new(peers) }
    }

    pub(super) fn add(&mut self, to: NodeId, envelope: &Envelope) {
        let lane = lane_of(&envelope.message);
        let known = self.waiting.iter().position(|other| other.to == to && other.lane == lane);
        let index = known.unwrap_or_else(|| {
            self.waiting.push(Gathered { to, lane, buffer: Vec::with_capacity(USUAL_BYTES), frames: Vec::new() });
            self.waiting.len() - 1
        });
        let Gathered { buffer, frames, .. } = &mut self.waiting[index];
        let start = buffer.len();
        envelope.encode_into(buffer);
        frames.push(start..buffer.len());
        self.bytes += buffer.len() - start;
        if self.bytes > BYTES_MAX {
            self.hand_over();
        }
    }

    /// Sends all messages, those on one connection in their order.
    pub(super) fn hand_over(&mut self) {
        self.hand_over_with(None::<fn()>);
    }

    /// The same, followed by a job that answers callers.
    pub(super) fn hand_over_with(&mut self, reply: Option<impl FnOnce() + Send + 'static>) {
        if self.waiting.is_empty() && reply.is_none() {
            return;
        }
        self.bytes = 0;
        let (peers, waiting) = (self.peers.clone(), take(&mut self.waiting));
        let job = move || {
            for Gathered { to, lane, buffer, frames } in waiting {
                let buffer = Bytes::from(buffer);
                peers.send(&to, lane, frames.into_iter().map(|frame| buffer.slice(frame)).collect());
            }
            if let Some(reply) = reply {
                reply();
            }
        };
        match &self.relay {
            Some(relay) => relay.run(job),
            None => job(),
        }
    }
}

/// Keeps heartbeats apart from everything large, and strong keys apart from eventual ones.
fn lane_of(message: &Message) -> Lane {
    let Message::Strong(message) = message else {
        return if message.is_urgent() { Lane::Membership } else { Lane::Data };
    };
    match &**message {
        // A heartbeat that names an entry must stay behind it, or the follower would ask for the entry again.
        StrongMessage::Raft { message: raft::Message::AppendEntries(append), .. }
            if append.previous != Point::default() || !append.entries.is_empty() =>
        {
            Lane::Log
        }
        StrongMessage::Snapshot(_) => Lane::Log,
        StrongMessage::Ask { .. } | StrongMessage::Answer { .. } => Lane::Strong,
        _ => Lane::Raft,
    }
}
