//! Lamport's happened-before relation on the sends and receives of a trace, with both kinds of logical clocks.

use std::collections::HashMap;

use quorate_core::event::EventKind;
use quorate_core::time::Time;

use crate::model::Model;
use crate::model::filter::Family;
use crate::model::trace::Arrow;

/// A send or a receive.
#[derive(Clone, Debug)]
pub(super) struct Event {
    /// The index of its node.
    pub(super) lane: usize,
    /// The previous event of its node.
    previous: Option<usize>,
    /// The send whose message it receives.
    pub(super) send: Option<usize>,
    pub(super) lamport: u32,
    pub(super) vector: Vec<u32>,
}

/// Events in the order in which they occurred.
#[derive(Clone, Debug, Default)]
pub(super) struct Order(pub(super) Vec<Event>);

impl Order {
    /// Collects the events of the messages that concern the key on display, each with its message.
    pub(super) fn of(model: &Model, now: Time) -> (Self, Vec<&Arrow>) {
        let (mut order, mut arrows, mut sends) = (Self::default(), Vec::new(), HashMap::new());
        let (key, nodes) = (model.key_on_display(), &model.view.nodes);
        for (_, event) in model.trace.log().between(Time::ZERO, now) {
            let send = match event.kind {
                EventKind::Sent { message, .. } if !Family::is_background(message) => None,
                EventKind::Delivered { .. } => match event.cause.and_then(|cause| sends.get(&cause)) {
                    None => continue,
                    send => send.copied(),
                },
                _ => continue,
            };
            let arrow = model.trace.arrow_of(event).filter(|arrow| key.is_some() && arrow.key == key);
            let Some((arrow, lane)) = arrow.zip(nodes.iter().position(|view| view.node == event.node)) else {
                continue;
            };
            sends.insert(event.id, arrows.len());
            arrows.push(arrow);
            order.push(lane, nodes.len(), send);
        }
        (order, arrows)
    }

    pub(super) fn push(&mut self, lane: usize, lanes: usize, send: Option<usize>) {
        let previous = self.0.iter().rposition(|event| event.lane == lane);
        let causes = || previous.into_iter().chain(send).map(|cause| &self.0[cause]);
        let lamport = causes().map(|cause| cause.lamport).max().unwrap_or(0) + 1;
        let entry = |at: usize| causes().map(|cause| cause.vector[at]).max().unwrap_or(0) + u32::from(at == lane);
        let vector = (0..lanes).map(entry).collect();
        self.0.push(Event { lane, previous, send, lamport, vector });
    }

    /// Returns true if `from` happened before `to`.
    pub(super) fn precedes(&self, from: usize, to: usize) -> bool {
        from != to && self.0[from].vector.iter().zip(&self.0[to].vector).all(|(own, other)| own <= other)
    }

    /// Returns the events on a path between two, in causal order; none if they are concurrent.
    pub(super) fn path(&self, one: usize, other: usize) -> Vec<usize> {
        let (from, to) = (one.min(other), one.max(other));
        let cause = |at: &usize| {
            let Event { previous, send, .. } = self.0[*at];
            previous.into_iter().chain(send).find(|cause| *cause == from || self.precedes(from, *cause))
        };
        let mut path: Vec<_> = std::iter::successors(self.precedes(from, to).then_some(to), cause).collect();
        path.reverse();
        path
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn vectors_and_paths_match_the_definition_and_lamport_clocks_respect_it(
            events in prop::collection::vec((0..4_usize, 0..16_usize), 1..12),
        ) {
            fn reaches(edge: &dyn Fn(usize, usize) -> bool, from: usize, to: usize) -> bool {
                edge(from, to) || (from..to).any(|via| edge(from, via) && reaches(edge, via, to))
            }
            let edge = |from: usize, to: usize| from < to && (events[from].0 == events[to].0 || events[to].1 == from);
            let mut order = Order::default();
            for (to, &(lane, send)) in events.iter().enumerate() {
                order.push(lane, 4, (send < to).then_some(send));
                for from in 0..=to {
                    let (expected, path) = (reaches(&edge, from, to), order.path(to, from));
                    prop_assert_eq!((order.precedes(from, to), order.precedes(to, from)), (expected, false));
                    prop_assert_eq!(path.first().zip(path.last()), expected.then_some((&from, &to)));
                    prop_assert!(path.windows(2).all(|pair| edge(pair[0], pair[1])));
                    prop_assert!(!expected || order.0[from].lamport < order.0[to].lamport);
                }
            }
        }
    }
}
