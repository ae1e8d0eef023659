//! Batches the messages of a turn into one parcel per peer and lane. They are sent together with the turn's replies.

use std::mem::take;
use std::ops::Range;

use bytes::Bytes;
use quorate_core::id::NodeId;
use quorate_core::message::{self, Envelope, Message};

use super::inbox::Inbox;
use super::wake::Relay;
use crate::peer::{Lane, Peers};

/// The buffer size above which messages are sent without waiting for the end of the turn.
const BYTES_MAX: usize = 256 * 1_024;
/// The initial capacity of a parcel's buffer.
const USUAL_BYTES: usize = 1_024;

pub(super) struct Outbox {
    peers: Peers<Inbox>,
    relay: Option<Relay>,
    waiting: Vec<Gathered>,
    bytes: usize,
}

/// The messages for one connection, in one contiguous buffer.
struct Gathered {
    to: NodeId,
    lane: Lane,
    buffer: Vec<u8>,
    frames: Vec<Range<usize>>,
}

impl Outbox {
    /// Creates an outbox that puts messages directly into the queues of their links.
    pub(super) const fn new(peers: Peers<Inbox>) -> Self {
        Self { peers, relay: None, waiting: Vec::new(), bytes: 0 }
    }

    /// Creates an outbox for a busy state machine, which sends through a [`Relay`]. Must be called inside a tokio
    /// runtime.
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
            self.flush();
        }
    }

    /// Sends all messages, preserving their order on each connection.
    pub(super) fn flush(&mut self) {
        self.hand_over_with(None::<fn()>);
    }

    /// Sends all messages, then runs a job that replies to callers.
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

fn lane_of(message: &Message) -> Lane {
    match message.lane() {
        message::Lane::Membership => Lane::Membership,
        message::Lane::Raft => Lane::Raft,
        message::Lane::Log => Lane::Log,
        message::Lane::Strong => Lane::Strong,
        _ => Lane::Data,
    }
}
