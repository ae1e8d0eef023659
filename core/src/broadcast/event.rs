//! Cluster-wide events from users and nodes, and the bounded log that retains them.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::hash::StableHasher;
use crate::id::{EventName, NodeId};
use crate::limits;
use crate::sorted::SortedMap;

/// Maximum lead of an event over this node's Lamport clock, which advances by one per event. Events further ahead are
/// ignored, so that one malicious message cannot exhaust the clocks of all members.
const CLOCK_JUMP_MAX: u64 = 1 << 48;
/// Maximum value of the Lamport clock.
pub(super) const CLOCK_MAX: u64 = 1 << 62;

/// The Lamport timestamp and identity of an event. An event fired after another was received has a greater timestamp.
/// Otherwise the order is arbitrary, but the same on every node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EventTimestamp {
    /// The origin's Lamport clock (Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System", 1978).
    pub time: u64,
    /// The node that fired the event.
    pub origin: NodeId,
    /// A random id for this event.
    pub id: u64,
}

/// An event that is broadcast to the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserEvent {
    /// The timestamp and identity.
    pub stamp: EventTimestamp,
    /// The event name.
    pub name: EventName,
    /// The opaque payload, at most [`limits::EVENT_BYTES_MAX`].
    pub payload: Bytes,
}

impl EventTimestamp {
    /// Returns an upper bound on the encoded size, in bytes.
    pub(super) fn wire_bytes(&self) -> usize {
        const NUMBERS: usize = 24;
        NUMBERS + self.origin.as_str().len()
    }

    fn hash(&self) -> u64 {
        let mut hasher = StableHasher::new();
        hasher.u64(self.time);
        hasher.bytes(self.origin.as_str().as_bytes());
        hasher.u64(self.id);
        hasher.finish()
    }
}

impl UserEvent {
    /// Returns an upper bound on the encoded size, in bytes.
    pub(super) fn wire_bytes(&self) -> usize {
        const LENGTHS: usize = 8;
        LENGTHS + self.stamp.wire_bytes() + self.name.as_str().len() + self.payload.len()
    }
}

/// A retained event.
#[derive(Clone, Debug)]
struct Entry {
    event: UserEvent,
    /// The number of transmissions left.
    sends_left: u32,
}

/// The [`limits::EVENTS_REMEMBERED`] events with the greatest timestamps, retained for anti-entropy and deduplication.
/// Every timestamp up to the greatest evicted one counts as delivered, so eviction never causes a redelivery.
#[derive(Clone, Debug)]
pub(super) struct Log {
    clock: u64,
    entries: SortedMap<EventTimestamp, Entry>,
    /// The greatest evicted timestamp.
    evicted_upto: Option<EventTimestamp>,
}

/// A digest of an event log. Equal logs have equal summaries; different logs almost certainly do not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The number of events.
    pub(crate) count: u16,
    /// The sum of the hashes of their timestamps.
    pub(crate) sum: u64,
}

impl Log {
    /// Creates an empty log whose clock starts at `clock`.
    pub(super) fn new(clock: u64) -> Self {
        Self { clock: clock.min(CLOCK_MAX), entries: SortedMap::new(), evicted_upto: None }
    }

    pub(super) const fn clock(&self) -> u64 {
        self.clock
    }

    /// Advances the clock to a peer's. Returns `false`, and ignores the value, if it is implausibly far ahead.
    pub(super) fn observe(&mut self, clock: u64) -> bool {
        let is_plausible = clock <= CLOCK_MAX && clock <= self.clock.saturating_add(CLOCK_JUMP_MAX);
        if is_plausible {
            self.clock = self.clock.max(clock);
        }
        is_plausible
    }

    /// Returns the time for a new event, which is later than all events received so far.
    pub(super) fn tick(&mut self) -> u64 {
        self.clock = self.clock.saturating_add(1).min(CLOCK_MAX);
        self.clock
    }

    /// Adds an event that is to be transmitted `sends_left` times. Returns `true` if it is new.
    pub(super) fn add(&mut self, event: UserEvent, sends_left: u32) -> bool {
        if !self.lacks(&event.stamp) || !self.observe(event.stamp.time) {
            return false;
        }
        self.entries.insert(event.stamp.clone(), Entry { event, sends_left });
        if self.entries.len() > limits::EVENTS_REMEMBERED {
            self.evicted_upto = self.entries.pop_first().map(|(timestamp, _)| timestamp);
        }
        true
    }

    /// Returns `true` if an event with this timestamp would be new.
    pub(super) fn lacks(&self, timestamp: &EventTimestamp) -> bool {
        self.evicted_upto.as_ref().is_none_or(|evicted_upto| evicted_upto < timestamp)
            && !self.entries.contains_key(timestamp)
    }

    /// Returns `true` if a peer whose log starts at `begin` and holds `count` events would retain `timestamp`.
    pub(super) fn is_remembered(begin: Option<&EventTimestamp>, count: usize, timestamp: &EventTimestamp) -> bool {
        count < limits::EVENTS_REMEMBERED || begin.is_none_or(|begin| begin < timestamp)
    }

    pub(super) fn get(&self, timestamp: &EventTimestamp) -> Option<&UserEvent> {
        self.entries.get(timestamp).map(|entry| &entry.event)
    }

    /// Returns all events, ordered by timestamp.
    pub(super) fn events(&self) -> impl Iterator<Item = &UserEvent> {
        self.entries.values().map(|entry| &entry.event)
    }

    pub(super) fn timestamps(&self) -> Vec<EventTimestamp> {
        self.entries.keys().cloned().collect()
    }

    pub(super) fn summary(&self) -> Summary {
        let sum = self.entries.keys().fold(0_u64, |sum, timestamp| sum.wrapping_add(timestamp.hash()));
        Summary { count: u16::try_from(self.entries.len()).expect("the log is bounded"), sum }
    }

    /// Returns `true` if any event has transmissions left.
    pub(super) fn has_pending_sends(&self) -> bool {
        self.entries.values().any(|entry| entry.sends_left > 0)
    }

    /// Cancels all pending transmissions. Used when there is no peer to send to.
    pub(super) fn cancel_sends(&mut self) {
        self.entries.values_mut().for_each(|entry| entry.sends_left = 0);
    }

    /// Counts the events from `origin` that have transmissions left.
    pub(super) fn unsent_of(&self, origin: &NodeId) -> usize {
        let waiting =
            self.entries.iter().filter(|(timestamp, entry)| entry.sends_left > 0 && timestamp.origin == *origin);
        waiting.count()
    }

    /// Selects the events for one message, preferring the least transmitted, then the oldest. Returns them ordered by
    /// timestamp and counts one transmission for each.
    pub(super) fn take(&mut self) -> Vec<UserEvent> {
        let mut waiting: Vec<&mut Entry> = self.entries.values_mut().filter(|entry| entry.sends_left > 0).collect();
        waiting.sort_by_key(|entry| core::cmp::Reverse(entry.sends_left));
        let (mut taken, mut bytes) = (Vec::new(), 0);
        for entry in waiting.into_iter().take(limits::EVENTS_PER_MESSAGE_MAX) {
            bytes += entry.event.wire_bytes();
            if bytes > limits::EVENTS_GOSSIP_BYTES_MAX && !taken.is_empty() {
                break;
            }
            entry.sends_left -= 1;
            taken.push(entry.event.clone());
        }
        taken.sort_unstable_by(|one: &UserEvent, other| one.stamp.cmp(&other.stamp));
        taken
    }
}
