//! Incoming queries. Replies are cached, so a retried query gets the same reply and reaches the application only once.

use core::time::Duration;

use super::message::{Query, QueryId, Reply};
use crate::id::NodeId;
use crate::limits;
use crate::sorted::SortedMap;
use crate::time::Time;

/// The next step for an incoming query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The query is new and needs a reply.
    Deliver,
    /// The query has a cached reply.
    Cached(Reply),
    /// The reply is pending, or the table is full. The sender will retry.
    Wait,
}

#[derive(Clone, Debug)]
struct Received {
    until: Time,
    reply: Option<Reply>,
}

/// Incoming queries, each kept until its sender times out. Holds at most [`limits::OUTGOING_QUERIES_MAX`] per sender
/// and [`limits::INCOMING_QUERIES_MAX`] in total.
#[derive(Clone, Debug, Default)]
pub(super) struct IncomingQueries {
    received: SortedMap<(NodeId, QueryId), Received>,
}

impl IncomingQueries {
    pub(super) fn on_query(&mut self, now: Time, from: &NodeId, query: &Query) -> Step {
        self.received.retain(|_, received| received.until > now);
        if let Some(received) = self.received.get(&(from.clone(), query.id)) {
            return received.reply.clone().map_or(Step::Wait, Step::Cached);
        }
        let from_sender = self.received.keys().filter(|(sender, _)| sender == from).count();
        if from_sender >= limits::OUTGOING_QUERIES_MAX || self.received.len() >= limits::INCOMING_QUERIES_MAX {
            return Step::Wait;
        }
        let until = now + Duration::from_millis(query.timeout_ms.into());
        self.received.insert((from.clone(), query.id), Received { until, reply: None });
        Step::Deliver
    }

    /// Records the reply to a query. Returns `false` if the query is unknown, already has a reply or has timed out.
    pub(super) fn record_reply(&mut self, now: Time, from: &NodeId, id: QueryId, reply: &Reply) -> bool {
        let received = self.received.get_mut(&(from.clone(), id));
        let is_open = |received: &&mut Received| received.until > now && received.reply.is_none();
        let Some(received) = received.filter(is_open) else { return false };
        received.reply = Some(reply.clone());
        true
    }
}
