//! Reconstructs client requests from node events: the receiving node, the votes and the outcome. Events include neither
//! the client's identity nor the values read.

use std::collections::VecDeque;

use quorate_core::event::{Event, EventKind};
use quorate_core::view::{Follower, OperationView, OutcomeView};

use crate::model::clients::ANONYMOUS_CLIENT;

/// The maximum number of requests kept.
const REQUESTS_MAX: usize = 100;

/// The most recent requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    follower: Follower,
    known: VecDeque<OperationView>,
    count: u64,
}

impl Requests {
    /// Applies an event. Events must arrive in causal order.
    pub(crate) fn see(&mut self, event: &Event) {
        if let EventKind::Requested { operation, key } = &event.kind {
            self.count += 1;
            self.follower.begin(event.id, self.count);
            if self.known.len() == REQUESTS_MAX {
                self.known.pop_front();
            }
            let request = (*operation, key.clone(), None);
            let begun = OperationView::begun(event.at, self.count, ANONYMOUS_CLIENT, event.node.clone(), request);
            self.known.push_back(OperationView { event: Some(event.id), ..begun });
            return;
        }
        let Some(id) = self.follower.follow(event) else { return };
        let Some(request) = self.known.iter_mut().find(|request| request.id == id) else { return };
        request.learn(event);
        if let EventKind::Replied { error, .. } = &event.kind {
            request.ended_at = Some(event.at);
            request.outcome = Some(match error.as_deref() {
                None => OutcomeView::Written,
                Some("not_found") => OutcomeView::Found(Vec::new()),
                Some(code) => OutcomeView::Failed { code: code.into(), message: code.replace('_', " ") },
            });
        }
    }

    /// Returns the requests, oldest first.
    #[must_use]
    pub(crate) fn views(&self) -> Vec<OperationView> {
        self.known.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{event, key, node};
    use quorate_core::event::OperationKind;
    use quorate_core::time::Time;

    #[test]
    fn a_request_is_traced_from_arrival_through_votes_to_response() {
        let mut requests = Requests::default();
        let (operation, cart) = (OperationKind::Put, key("cart"));
        let vote = |from: &str, votes| EventKind::VoteCounted { key: key("cart"), from: node(from), votes, needed: 2 };
        for event in [
            event(1, None, 10, "A", EventKind::Requested { operation, key: cart.clone() }),
            event(2, Some(1), 11, "B", vote("B", 1)),
            event(3, Some(2), 12, "B", vote("C", 2)),
            event(4, Some(3), 12, "B", EventKind::QuorumMet { operation, key: cart.clone(), by: vec![] }),
            event(5, Some(4), 13, "A", EventKind::Replied { operation, key: cart, error: None }),
            event(6, Some(99), 14, "A", vote("A", 3)),
        ] {
            requests.see(&event);
        }
        let [request] = &requests.views()[..] else { panic!("one request") };
        assert_eq!((&request.node, request.coordinator.as_ref()), (&node("A"), Some(&node("B"))));
        let votes: Vec<_> = request.votes.iter().map(|vote| (vote.node.to_string(), vote.decisive)).collect();
        assert_eq!(votes, [("B".into(), false), ("C".into(), true)]);
        assert_eq!((request.ended_at.map(Time::as_ms), &request.outcome), (Some(13), &Some(OutcomeView::Written)));
    }
}
