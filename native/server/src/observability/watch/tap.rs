//! A bounded buffer for the state machines' events, which counts those that it drops. Without viewers it keeps only the
//! few events that explain the current state: which nodes were declared dead and why, and when ownership changed.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_core::event::{Event, EventKind};
use quorate_core::membership::ChangeKind;

/// The maximum number of events waiting to be sent.
const WAITING_MAX: usize = 2_048;
/// The maximum number of past events kept for future viewers.
const PAST_MAX: usize = 128;

/// The relevance of an event to viewers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relevance {
    /// It explains a lasting change of state.
    Lasting,
    /// A step of a traced request or message.
    Step,
    /// An outcome that is reported if the budget allows.
    Outcome,
    /// It is meaningless without a trace of its cause.
    Nothing,
}

/// The event buffer shared by all state machines of a node.
#[derive(Debug, Default)]
pub(crate) struct Tap {
    is_open: AtomicBool,
    waiting: Mutex<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    events: Vec<Event>,
    skipped: u64,
    /// The number of untraced outcomes that may still be accepted.
    budget: usize,
    past: VecDeque<Event>,
    followed: u64,
}

/// The content drained from the tap.
#[derive(Debug, Default)]
pub(crate) struct Taken {
    pub(crate) events: Vec<Event>,
    pub(crate) skipped: u64,
    /// The number of requests traced since startup.
    pub(crate) followed: u64,
}

impl Tap {
    pub(crate) fn note(&self, event: Event) {
        let relevance = relevance(&event);
        let is_open = self.is_open.load(Ordering::Relaxed);
        if relevance == Relevance::Nothing || !is_open && relevance != Relevance::Lasting {
            return;
        }
        let mut waiting = self.waiting();
        if relevance == Relevance::Lasting {
            if waiting.past.len() == PAST_MAX {
                waiting.past.pop_front();
            }
            waiting.past.push_back(event.clone());
        }
        if !is_open {
            return;
        }
        if relevance == Relevance::Step && event.cause.is_none() && matches!(event.kind, EventKind::Requested { .. }) {
            waiting.followed += 1;
        }
        let fits = waiting.events.len() < WAITING_MAX && (relevance != Relevance::Outcome || waiting.budget > 0);
        if fits {
            waiting.budget -= usize::from(relevance == Relevance::Outcome);
            waiting.events.push(event);
        } else {
            waiting.skipped += 1;
        }
    }

    /// Sets whether all events are recorded, or only those that explain a lasting change.
    pub(crate) fn open(&self, is_open: bool) {
        self.is_open.store(is_open, Ordering::Relaxed);
        if !is_open {
            let mut waiting = self.waiting();
            (waiting.events, waiting.skipped) = Default::default();
        }
    }

    /// Drains the waiting events, and accepts up to `budget` untraced outcomes until the next call.
    pub(crate) fn take(&self, budget: usize) -> Taken {
        let mut waiting = self.waiting();
        waiting.budget = budget;
        let (events, skipped) = (std::mem::take(&mut waiting.events), std::mem::take(&mut waiting.skipped));
        Taken { events, skipped, followed: waiting.followed }
    }

    /// Returns the past events that explain the current state, oldest first.
    pub(crate) fn past(&self) -> Vec<Event> {
        self.waiting().past.iter().cloned().collect()
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether an event explains a lasting change of state.
pub(crate) fn lasts(kind: &EventKind) -> bool {
    match kind {
        EventKind::MemberChanged { change } => change.kind != ChangeKind::Updated,
        EventKind::Synced { .. } => true,
        kind => kind.is_turning_point(),
    }
}

fn relevance(event: &Event) -> Relevance {
    match &event.kind {
        kind if lasts(kind) => Relevance::Lasting,
        _ if event.cause.is_some() => Relevance::Step,
        EventKind::Requested { .. } | EventKind::Sent { .. } => Relevance::Step,
        EventKind::Minted { .. }
        | EventKind::Proposed { .. }
        | EventKind::FloorRaised { .. }
        | EventKind::SlicePassed { .. }
        | EventKind::LayoutRefused { .. }
        | EventKind::TombstoneCollected { .. }
        | EventKind::LeftoverDropped { .. }
        | EventKind::MemberChanged { .. } => Relevance::Nothing,
        _ => Relevance::Outcome,
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::event::{EventId, OperationKind};
    use quorate_core::id::{Key, NodeId};
    use quorate_core::time::Time;

    use super::*;

    fn event(number: u32, cause: Option<u32>, kind: EventKind) -> Event {
        let id = |number| EventId { origin: 1, number };
        let node = NodeId::new("a").expect("a valid name");
        Event { id: id(number), cause: cause.map(id), at: Time::ZERO, node, kind }
    }

    fn key() -> Key {
        Key::new("cart").expect("a valid key")
    }

    fn numbers(events: &[Event]) -> Vec<u32> {
        events.iter().map(|event| event.id.number).collect()
    }

    #[test]
    fn without_viewers_only_lasting_events_are_kept() {
        let tap = Tap::default();
        tap.note(event(1, None, EventKind::Started { boot: 1 }));
        tap.note(event(2, None, EventKind::Conflict { key: key(), siblings: 2 }));
        tap.open(true);
        tap.take(1);
        tap.note(event(3, None, EventKind::LayoutChanged { version: 2, owners: 3 }));
        assert_eq!(numbers(&tap.past()), [1, 3]);
        assert_eq!(numbers(&tap.take(1).events), [3]);
        for number in 0..1_000 {
            tap.note(event(number, None, EventKind::Started { boot: 1 }));
        }
        assert_eq!(tap.past().len(), PAST_MAX);
    }

    #[test]
    fn traces_are_complete_and_other_events_are_limited_by_the_budget() {
        let tap = Tap::default();
        tap.open(true);
        tap.take(2);
        let conflict = || EventKind::Conflict { key: key(), siblings: 2 };
        (0..5).for_each(|number| tap.note(event(number, None, conflict())));
        tap.note(event(5, None, EventKind::Requested { operation: OperationKind::Put, key: key() }));
        tap.note(event(6, Some(5), conflict()));
        let taken = tap.take(2);
        assert_eq!((numbers(&taken.events), taken.skipped, taken.followed), (vec![0, 1, 5, 6], 3, 1));
        (0..10_000).for_each(|number| tap.note(event(number, Some(1), conflict())));
        let taken = tap.take(2);
        assert_eq!((taken.events.len(), taken.skipped), (WAITING_MAX, 10_000 - WAITING_MAX as u64));
    }
}
