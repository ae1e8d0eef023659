//! Anti-entropy for events. Two members compare summaries, then timestamps, and transfer only the missing events. A
//! member that missed an event or joined later receives it as long as it is retained. The caller chooses the peer.

use alloc::vec::Vec;

use super::event::{EventTimestamp, Log, Summary, UserEvent};
use super::message::BroadcastMessage;
use super::{Broadcast, Effects};
use crate::id::NodeId;
use crate::limits;

impl Broadcast {
    pub(super) fn send_summary(&self, to: NodeId, out: &mut Effects) {
        let message = BroadcastMessage::Summary { clock: self.log.clock(), summary: self.log.summary() };
        out.sends.push((to, message));
    }

    pub(super) fn on_summary(&mut self, from: &NodeId, clock: u64, summary: Summary, out: &mut Effects) {
        self.log.observe(clock);
        if summary != self.log.summary() {
            let message = BroadcastMessage::Have { clock: self.log.clock(), stamps: self.log.timestamps() };
            out.sends.push((from.clone(), message));
        }
    }

    pub(super) fn on_have(&mut self, from: &NodeId, clock: u64, theirs: Vec<EventTimestamp>, out: &mut Effects) {
        self.log.observe(clock);
        let (begin, count) = (theirs.first(), theirs.len());
        let is_lacking = |event: &&UserEvent| {
            theirs.binary_search(&event.stamp).is_err() && Log::is_remembered(begin, count, &event.stamp)
        };
        send_late(from, self.log.events().filter(is_lacking), out);
        let timestamps: Vec<EventTimestamp> =
            theirs.into_iter().filter(|timestamp| self.log.lacks(timestamp)).collect();
        if !timestamps.is_empty() {
            out.sends.push((from.clone(), BroadcastMessage::Want { stamps: timestamps }));
        }
    }

    pub(super) fn on_want(&self, from: &NodeId, timestamps: &[EventTimestamp], out: &mut Effects) {
        send_late(from, timestamps.iter().filter_map(|timestamp| self.log.get(timestamp)), out);
    }
}

/// Sends events, oldest first, split into messages by count and size. Stops at [`limits::EVENTS_COMPARED_BYTES_MAX`];
/// the next anti-entropy round picks up the rest.
fn send_late<'a>(to: &NodeId, events: impl Iterator<Item = &'a UserEvent>, out: &mut Effects) {
    let (mut batch, mut bytes, mut all) = (Vec::new(), 0, 0);
    let mut send = |events| out.sends.push((to.clone(), BroadcastMessage::Events { events, is_late: true }));
    for event in events {
        let size = event.wire_bytes();
        all += size;
        if all > limits::EVENTS_COMPARED_BYTES_MAX {
            break;
        }
        let is_full = bytes + size > limits::EVENTS_LATE_BYTES_MAX || batch.len() == limits::EVENTS_PER_MESSAGE_MAX;
        if is_full && !batch.is_empty() {
            send(core::mem::take(&mut batch));
            bytes = 0;
        }
        bytes += size;
        batch.push(event.clone());
    }
    if !batch.is_empty() {
        send(batch);
    }
}
