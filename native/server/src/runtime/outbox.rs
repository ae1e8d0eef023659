//! Batches the messages of a turn into one parcel per peer and lane.

use std::ops::Range;

use bytes::Bytes;
use quorate_core::id::NodeId;
use quorate_core::message::{self, Envelope, Message};

use super::inbox::Inbox;
use crate::peer::{Lane, Peers};

/// The buffer size above which messages are sent without waiting for the end of the turn.
const BYTES_MAX: usize = 256 * 1_024;
/// The initial capacity of a parcel's buffer.
const USUAL_BYTES: usize = 1_024;

pub(super) struct Outbox {
    peers: Peers<Inbox>,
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
    pub(super) const fn new(peers: Peers<Inbox>) -> Self {
        Self { peers, waiting: Vec::new(), bytes: 0 }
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
        self.bytes = 0;
        for Gathered { to, lane, buffer, frames } in self.waiting.drain(..) {
            let buffer = Bytes::from(buffer);
            self.peers.send(&to, lane, frames.into_iter().map(|frame| buffer.slice(frame)).collect());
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
