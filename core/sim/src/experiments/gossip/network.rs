//! The event queue and the in-flight messages. Messages may be lost, but are never altered.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use quorate_core::membership::MembershipMessage;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::process::ProcessIndex;

/// The minimum and maximum latency, in nanoseconds.
const LATENCY_NS: (u64, u64) = (500_000, 5_000_000);

/// An event for a process.
#[derive(Debug)]
pub(super) enum GossipEvent {
    /// A timer fires.
    Wake(ProcessIndex),
    /// A message arrives.
    Arrival { from: ProcessIndex, to: ProcessIndex, message: MembershipMessage },
}

/// A queue entry, kept small because the heap moves it. An arrival holds the index of its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Queued {
    Wake(ProcessIndex),
    Arrival(usize),
}

/// The queue.
#[derive(Clone, Debug)]
pub(super) struct Network {
    rng: Rng,
    loss_per_million: u32,
    queue: BinaryHeap<Reverse<(Time, u64, Queued)>>,
    queued: u64,
    messages: Vec<Option<(ProcessIndex, ProcessIndex, MembershipMessage)>>,
    free: Vec<usize>,
}

impl Network {
    pub(super) fn new(rng: Rng, loss_per_million: u32) -> Self {
        let (queue, messages, free) = (BinaryHeap::new(), Vec::new(), Vec::new());
        Self { rng, loss_per_million, queue, queued: 0, messages, free }
    }

    /// Sends a message, or drops it at the loss rate.
    pub(super) fn send(&mut self, now: Time, from: ProcessIndex, to: ProcessIndex, message: MembershipMessage) {
        let latency = self.rng.between(LATENCY_NS.0, LATENCY_NS.1);
        if self.loss_per_million > 0 && self.rng.chance(self.loss_per_million) {
            return;
        }
        let entry = Some((from, to, message));
        let number = if let Some(number) = self.free.pop() {
            self.messages[number] = entry;
            number
        } else {
            self.messages.push(entry);
            self.messages.len() - 1
        };
        self.push(Time(now.0 + latency), Queued::Arrival(number));
    }

    pub(super) fn wake(&mut self, at: Time, index: ProcessIndex) {
        self.push(at, Queued::Wake(index));
    }

    fn push(&mut self, at: Time, what: Queued) {
        self.queued += 1;
        self.queue.push(Reverse((at, self.queued, what)));
    }

    /// Pops the next event, unless it is later than `until`.
    pub(super) fn next(&mut self, until: Time) -> Option<(Time, GossipEvent)> {
        let Reverse((at, _, what)) = self.queue.peek().filter(|Reverse((at, ..))| *at <= until).copied()?;
        self.queue.pop();
        let event = match what {
            Queued::Wake(index) => GossipEvent::Wake(index),
            Queued::Arrival(number) => {
                let message = self.messages.get_mut(number).and_then(Option::take);
                let (from, to, message) = message.expect("a message arrives once");
                self.free.push(number);
                GossipEvent::Arrival { from, to, message }
            }
        };
        Some((at, event))
    }
}
