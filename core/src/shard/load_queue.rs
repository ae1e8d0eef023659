//! The messages and requests that wait for their rows; see [`crate::prefetch`]. To the protocol, that is a delay in the
//! network. The order per key is kept.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use crate::event::EventId;
use crate::hash::Slice;
use crate::id::{Key, NodeId, RequestId};
use crate::limits;
use crate::message::{AntiEntropyMessage, AntiEntropyResponse, ReplicaResponse, ShardMessage};
use crate::time::Time;

/// The number of waiters that may be retried per millisecond, so that a long queue leaves time for other work.
const RETRIES_PER_MS: u64 = 200;

#[derive(Clone, Debug)]
pub(super) enum Waiter {
    /// A message, which may be from this node.
    Message { from: NodeId, slice: Slice, message: ShardMessage },
    /// A request that this node coordinates, before it has any effect.
    Request { id: RequestId, key: Key },
}

impl Waiter {
    fn value_bytes(&self) -> u64 {
        use ShardMessage::{Exchange, HandOff, Hint, Propose, Pulled, Repair, Write};
        let Self::Message { message, .. } = self else { return 0 };
        let objects = match message {
            Write { set, .. }
            | Propose { set, .. }
            | Repair { set, .. }
            | Hint { set, .. }
            | HandOff { set, .. }
            | ShardMessage::Response { result: Ok(ReplicaResponse::Holds { set, .. }), .. } => {
                return set.value_bytes();
            }
            Pulled { result: Ok(page), .. } => &page.objects,
            Exchange(AntiEntropyMessage::Response {
                result: Ok(AntiEntropyResponse::Again { objects, .. }), ..
            }) => objects,
            _ => return 0,
        };
        objects.iter().map(|(_, set)| set.value_bytes()).sum()
    }
}

/// Returns the key that a request to a replica is about.
pub(super) const fn key_of(message: &ShardMessage) -> Option<&Key> {
    use ShardMessage::{HandOff, Hint, Offer, Propose, Read, Repair, Write};
    match message {
        Read { key, .. }
        | Write { key, .. }
        | Propose { key, .. }
        | Repair { key, .. }
        | Hint { key, .. }
        | HandOff { key, .. }
        | Offer { key, .. } => Some(key),
        _ => None,
    }
}

/// Returns true for a probe, or the response to one.
pub(super) const fn is_probe(message: &ShardMessage) -> bool {
    matches!(message, ShardMessage::Probe { .. } | ShardMessage::Probed { .. })
}

#[derive(Clone, Debug, Default)]
pub(super) struct LoadQueue {
    waiters: VecDeque<(Option<EventId>, Waiter)>,
    /// The keys of the waiters, with true if one is a request.
    keys: BTreeMap<Key, bool>,
    value_bytes: u64,
    retried_at: Time,
    /// True if the last retry has left waiters untried.
    is_unfinished: bool,
}

impl LoadQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    pub(super) fn has_key(&self, key: &Key) -> bool {
        self.keys.contains_key(key)
    }

    pub(super) fn has_request(&self, key: &Key) -> bool {
        self.keys.get(key) == Some(&true)
    }

    /// Returns true if a message must wait for an earlier one. A probe that overtook one would report it as lost.
    pub(super) fn precedes(&self, sender: &NodeId, of: Slice, message: &ShardMessage) -> bool {
        let is_on_path = |(_, waiter): &(_, Waiter)| matches!(waiter, Waiter::Message { from, slice, .. } if *slice == of && from == sender);
        if is_probe(message) {
            return self.waiters.iter().any(is_on_path);
        }
        key_of(message).is_some_and(|key| self.has_key(key))
    }

    /// Beyond the limits, the oldest waiters are dropped: a message is retried, and a request times out.
    pub(super) fn push(&mut self, cause: Option<EventId>, waiter: Waiter) {
        self.value_bytes += waiter.value_bytes();
        while (self.waiters.len() >= limits::LOADING_MAX || self.value_bytes > limits::VALUE_BYTES_IN_FLIGHT_MAX)
            && let Some((_, oldest)) = self.waiters.pop_front()
        {
            self.value_bytes -= oldest.value_bytes();
        }
        match &waiter {
            Waiter::Message { message, .. } => _ = key_of(message).map(|key| self.keys.entry(key.clone()).or_default()),
            Waiter::Request { key, .. } => _ = self.keys.insert(key.clone(), true),
        }
        self.waiters.push_back((cause, waiter));
    }

    /// Takes back waiters that were not retried. Their rows may be loaded, so the next retry is due at once.
    pub(super) fn put_back(&mut self, untried: VecDeque<(Option<EventId>, Waiter)>) {
        self.is_unfinished = !untried.is_empty();
        untried.into_iter().for_each(|(cause, waiter)| self.push(cause, waiter));
    }

    /// Removes all waiters, oldest first, if their retry is due.
    pub(super) fn take(&mut self, now: Time) -> VecDeque<(Option<EventId>, Waiter)> {
        let pause = Duration::from_millis(self.waiters.len() as u64 / RETRIES_PER_MS);
        if !self.is_unfinished && now.since(self.retried_at) < pause {
            return VecDeque::new();
        }
        core::mem::replace(self, Self { retried_at: now, ..Self::default() }).waiters
    }
}
