//! Checks the event trace of a real cluster against the invariants that events alone can decide. Untraced requests are
//! neither checked nor counted here; the recording reports how many there were.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use quorate_core::causality::Dot;
use quorate_core::event::{Event, EventId, EventKind, OperationKind};
use quorate_core::hash::{Position, Slice};
use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;
use quorate_core::view::{Follower, LiveMessage, Order};

use crate::{Invariant, Violation};

/// The maximum number of requests, and of writes, that are tracked.
const TRACKED_MAX: usize = 100_000;
/// The maximum number of violations kept; the first ones are the informative ones.
const VIOLATIONS_MAX: usize = 100;

/// The state of one request.
#[derive(Clone, Debug, Default)]
struct Request {
    has_response: bool,
    /// The most votes counted in one round, and the number needed.
    votes: Option<(u8, u8)>,
    has_quorum: bool,
}

/// The trace checker. It accepts events in any order in which causes precede their effects.
#[derive(Clone, Debug, Default)]
pub struct TraceChecker {
    seen: BTreeSet<EventId>,
    follower: Follower,
    requests: BTreeMap<u64, Request>,
    began: u64,
    responded: u64,
    dots: BTreeSet<(Slice, Dot)>,
    /// The number of owners in each layout version, and the node that reported it.
    layouts: BTreeMap<u64, (u32, NodeId)>,
    violations: Vec<Violation>,
}

impl TraceChecker {
    /// Checks one event.
    pub fn see(&mut self, event: &Event) {
        if self.seen.len() >= TRACKED_MAX * 10 || !self.seen.insert(event.id) {
            return;
        }
        if let EventKind::Requested { .. } = event.kind {
            self.began += 1;
            self.follower.begin(event.id, self.began);
            self.requests.insert(self.began, Request::default());
            if self.requests.len() > TRACKED_MAX {
                self.requests.pop_first();
            }
            return;
        }
        let request = self.follower.follow(event);
        match &event.kind {
            EventKind::Minted { key, dot, .. } if self.dots.len() < TRACKED_MAX => {
                if !self.dots.insert((Position::of(key).slice(), *dot)) {
                    let detail = "a second write got this dot".into();
                    self.breaks(Invariant::DotsAreUnique, event.at, Some((key, Some(*dot))), detail);
                }
            }
            EventKind::LayoutChanged { version, owners } => self.see_layout(event, *version, *owners),
            EventKind::TwoLayouts { other, version } => {
                let detail = format!("{} and {other} follow different layouts with version {version}", event.node);
                self.breaks(Invariant::OneContent, event.at, None, detail);
            }
            _ => {
                if let Some(request) = request {
                    self.see_request(request, event);
                }
            }
        }
    }

    /// Checks a whole recording.
    #[must_use]
    pub fn of<'a>(messages: impl Iterator<Item = &'a LiveMessage>) -> Self {
        let (mut checker, mut order) = (Self::default(), Order::default());
        for message in messages {
            order.sort(message.events.clone(), message.now).iter().for_each(|event| checker.see(event));
        }
        order.flush().iter().for_each(|event| checker.see(event));
        checker
    }

    /// Returns the number of traced requests, and the number of those that were traced to their response.
    #[must_use]
    pub const fn requests(&self) -> (u64, u64) {
        (self.began, self.responded)
    }

    /// Returns the violations, in the order of their detection.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    fn see_layout(&mut self, event: &Event, version: u64, owners: u32) {
        let known = self.layouts.entry(version).or_insert_with(|| (owners, event.node.clone()));
        if known.0 != owners {
            let detail =
                format!("{} has {} owners in version {version}, but {} has {owners}", known.1, known.0, event.node);
            self.breaks(Invariant::OneContent, event.at, None, detail);
        }
    }

    fn see_request(&mut self, number: u64, event: &Event) {
        let Some(request) = self.requests.get_mut(&number) else { return };
        match &event.kind {
            EventKind::VoteCounted { votes, needed, .. } => request.votes = Some((*votes, *needed)),
            EventKind::QuorumMet { .. } => request.has_quorum = true,
            EventKind::Replied { operation, key, error } => {
                let (had_response, votes) = (request.has_response, request.votes);
                let is_acknowledged = error.is_none() && *operation != OperationKind::Get;
                let has_too_few = !request.has_quorum && votes.is_some_and(|(votes, needed)| votes < needed);
                request.has_response = true;
                self.responded += u64::from(!had_response);
                if had_response {
                    let detail = format!("{} responded twice", event.node);
                    self.breaks(Invariant::OneReply, event.at, Some((key, None)), detail);
                }
                if let Some((votes, needed)) = votes.filter(|_| is_acknowledged && has_too_few) {
                    let detail = format!("{} acknowledged it with {votes} of {needed} votes", event.node);
                    self.breaks(Invariant::AcknowledgedIsKept, event.at, Some((key, None)), detail);
                }
            }
            _ => {}
        }
    }

    fn breaks(&mut self, invariant: Invariant, at: Time, about: Option<(&Key, Option<Dot>)>, detail: String) {
        if self.violations.len() < VIOLATIONS_MAX {
            let key = about.map(|(key, _)| key.clone());
            let dot = about.and_then(|(_, dot)| dot);
            self.violations.push(Violation { invariant, at, key, dot, detail });
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use quorate_core::causality::VersionVector;
    use quorate_core::id::ActorId;

    use super::*;
    use crate::check::fixtures::cart;

    /// Returns the violations in a trace. Events are numbered from one, and each is given with the number of its cause,
    /// or 0 for none.
    fn violations_in(events: Vec<(u32, EventKind)>) -> Vec<Invariant> {
        let mut checker = TraceChecker::default();
        let id = |number| EventId { origin: 1, number };
        for (number, (cause, kind)) in (1..).zip(events) {
            let (cause, node) = ((cause > 0).then(|| id(cause)), NodeId::new("a").expect("a valid name"));
            checker.see(&Event { id: id(number), cause, at: Time::ZERO, node, kind });
        }
        checker.violations().iter().map(|violation| violation.invariant).collect()
    }

    fn requested() -> (u32, EventKind) {
        (0, EventKind::Requested { operation: OperationKind::Put, key: cart() })
    }

    fn vote(votes: u8) -> EventKind {
        EventKind::VoteCounted { key: cart(), from: NodeId::new("b").expect("a valid name"), votes, needed: 2 }
    }

    fn met() -> EventKind {
        EventKind::QuorumMet { operation: OperationKind::Put, key: cart(), by: vec![] }
    }

    fn replied() -> EventKind {
        EventKind::Replied { operation: OperationKind::Put, key: cart(), error: None }
    }

    #[test]
    fn a_write_is_acknowledged_once_and_by_a_quorum() {
        let good = vec![requested(), (1, vote(1)), (2, vote(2)), (3, met()), (4, replied())];
        assert_eq!(violations_in(good.clone()), []);
        let twice = [good, vec![(4, replied())]].concat();
        assert_eq!(violations_in(twice), [Invariant::OneReply]);
        assert_eq!(violations_in(vec![requested(), (1, vote(1)), (2, replied())]), [Invariant::AcknowledgedIsKept]);
        assert_eq!(
            violations_in(vec![requested(), (1, replied())]),
            [],
            "its votes were not traced, so it cannot be checked"
        );
    }

    #[test]
    fn dots_and_layout_versions_are_unique() {
        let minted = |counter| {
            let dot = Dot { actor: ActorId(7), counter };
            (0, EventKind::Minted { key: cart(), dot, replaces: VersionVector::new(), request: None })
        };
        assert_eq!(violations_in(vec![minted(1), minted(2)]), []);
        assert_eq!(violations_in(vec![minted(1), minted(1)]), [Invariant::DotsAreUnique]);
        let layout = |version, owners| (0, EventKind::LayoutChanged { version, owners });
        assert_eq!(violations_in(vec![layout(1, 2), layout(1, 2), layout(2, 3)]), []);
        assert_eq!(violations_in(vec![layout(2, 3), layout(2, 2)]), [Invariant::OneContent]);
    }
}
