//! Outgoing queries: the replies received so far, and the members that have yet to reply.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::effects::{Effects, Notification};
use super::message::{BroadcastMessage, Query, QueryId, QueryResult, Reply};
use crate::id::{EventName, NodeId};
use crate::limits;
use crate::membership::{MemberEntry, Membership, State};
use crate::sorted::SortedMap;
use crate::time::Time;

/// The recipients of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Audience {
    /// All present members.
    All,
    /// The members that have all of these tags.
    Tags(BTreeMap<String, String>),
    /// The named members. Any that are not present count as missing from the start.
    Nodes(Vec<NodeId>),
}

/// A query and its recipients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryRequest {
    /// The query name.
    pub name: EventName,
    /// The payload, at most [`limits::EVENT_BYTES_MAX`].
    pub payload: Bytes,
    /// The time to wait for replies, up to [`limits::TIMEOUT_MAX`].
    pub timeout: Duration,
    /// The recipients.
    pub to: Audience,
}

impl Audience {
    /// Returns the members to query, and the named nodes that are not present.
    pub(super) fn resolve(&self, members: &Membership) -> (Vec<NodeId>, Vec<NodeId>) {
        let present = |known: &&MemberEntry| known.member.state.is_present();
        let named = |known: &MemberEntry| known.member.node.clone();
        match self {
            Self::All => (members.members().filter(present).map(named).collect(), Vec::new()),
            Self::Tags(tags) => {
                let has =
                    |known: &&MemberEntry| tags.iter().all(|(name, value)| known.member.tags.get(name) == Some(value));
                (members.members().filter(present).filter(has).map(named).collect(), Vec::new())
            }
            Self::Nodes(nodes) => {
                let mut nodes = nodes.clone();
                nodes.sort_unstable();
                nodes.dedup();
                nodes.into_iter().partition(|node| members.member(node).as_ref().is_some_and(present))
            }
        }
    }
}

/// A query in flight.
#[derive(Clone, Debug)]
struct PendingQuery {
    query: Query,
    until: Time,
    /// The members that have not replied, each with its next retry time.
    pending: SortedMap<NodeId, Time>,
    missing: Vec<NodeId>,
    replies: Vec<(NodeId, Reply)>,
    /// The next wake-up time.
    next: Time,
}

/// All queries in flight, at most [`limits::OUTGOING_QUERIES_MAX`].
#[derive(Clone, Debug, Default)]
pub(super) struct OutgoingQueries {
    by_id: SortedMap<QueryId, PendingQuery>,
}

impl OutgoingQueries {
    pub(super) fn is_full(&self) -> bool {
        self.by_id.len() >= limits::OUTGOING_QUERIES_MAX
    }

    /// Starts a query. If this node is a recipient, its reply is awaited but no message is sent to it.
    pub(super) fn begin(&mut self, now: Time, query: Query, me: &NodeId, who: Vec<NodeId>, missing: Vec<NodeId>) {
        let until = now + Duration::from_millis(query.timeout_ms.into());
        let first = |node: &NodeId| if node == me { until } else { now };
        let pending = who.into_iter().map(|node| (node.clone(), first(&node))).collect();
        let waiting = PendingQuery { until, pending, missing, replies: Vec::new(), next: now, query };
        self.by_id.insert(waiting.query.id, waiting);
    }

    pub(super) fn cancel(&mut self, id: QueryId) {
        self.by_id.remove(&id);
    }

    /// Records a reply. Ignores late, duplicate and unsolicited replies.
    pub(super) fn on_reply(&mut self, now: Time, from: &NodeId, id: QueryId, reply: Reply) {
        if let Some(waiting) = self.by_id.get_mut(&id)
            && waiting.pending.remove(from).is_some()
        {
            match reply {
                Reply::Failed => waiting.missing.push(from.clone()),
                reply => waiting.replies.push((from.clone(), reply)),
            }
            if waiting.pending.is_empty() {
                waiting.next = now;
            }
        }
    }

    pub(super) fn next_wake(&self) -> Option<Time> {
        self.by_id.values().map(|waiting| waiting.next).min()
    }

    /// Retries members that have not replied, stops waiting for dead ones, and completes finished queries.
    pub(super) fn advance(&mut self, now: Time, pace: Pace, members: &Membership, out: &mut Effects) {
        for waiting in self.by_id.values_mut().filter(|waiting| waiting.next <= now && now < waiting.until) {
            waiting.advance(now, pace, members, out);
        }
        let is_over = |waiting: &PendingQuery| waiting.pending.is_empty() || now >= waiting.until;
        for (id, waiting) in self.by_id.extract_if(|_, waiting| is_over(waiting)) {
            let missing = waiting.missing.into_iter().chain(waiting.pending.into_keys()).collect();
            out.notifications.push(Notification::Responses(QueryResult { id, replies: waiting.replies, missing }));
        }
    }
}

/// The pacing of query messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// The delay before a member is queried again.
    pub(super) retry_interval: Duration,
    /// The delay between two batches when there are many recipients.
    pub(super) batch_interval: Duration,
}

impl PendingQuery {
    fn advance(&mut self, now: Time, pace: Pace, members: &Membership, out: &mut Effects) {
        let is_gone = |node: &NodeId| members.member(node).is_none_or(|known| known.member.state > State::Suspect);
        self.missing.extend(self.pending.extract_if(|node, _| is_gone(node)).map(|(node, _)| node));
        let mut due: Vec<_> = self.pending.iter_mut().filter(|(_, at)| **at <= now).collect();
        due.sort_by_key(|(_, at)| **at);
        let is_last_batch = due.len() <= limits::QUERIES_SENT_AT_ONCE;
        for (node, at) in due.into_iter().take(limits::QUERIES_SENT_AT_ONCE) {
            *at = now + pace.retry_interval;
            out.sends.push((node.clone(), BroadcastMessage::Query(self.query.clone())));
        }
        let next_retry = self.pending.values().min().copied().unwrap_or(now);
        self.next = self.until.min(if is_last_batch { next_retry } else { now + pace.batch_interval });
    }
}
