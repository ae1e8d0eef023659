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
    at: Time,
    until: Time,
    reply: Option<Reply>,
}

/// Incoming queries, each kept until its sender times out. At most [`limits::OUTGOING_QUERIES_MAX`] per sender await a
/// reply. At [`limits::INCOMING_QUERIES_MAX`] in total, a new query evicts the oldest one that has a reply.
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
        let pending = self.received.iter().filter(|((sender, _), received)| sender == from && received.reply.is_none());
        if pending.count() >= limits::OUTGOING_QUERIES_MAX {
            return Step::Wait;
        }
        if self.received.len() >= limits::INCOMING_QUERIES_MAX {
            let finished = self.received.iter().filter(|(_, received)| received.reply.is_some());
            let oldest = finished.min_by_key(|(_, received)| received.at).map(|(key, _)| key.clone());
            let Some(oldest) = oldest else { return Step::Wait };
            self.received.remove(&oldest);
        }
        let until = now + Duration::from_millis(query.timeout_ms.into());
        self.received.insert((from.clone(), query.id), Received { at: now, until, reply: None });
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
