//! User events and queries, as in Serf. An event is delivered to every member, once per process. A query is sent to
//! selected members and their replies are collected. Both have their own messages, so user traffic cannot delay failure
//! detection.
//!
//! Payloads are opaque, and liveness comes from the member list that the caller passes in. The module does no IO and
//! reads no clock. Its state is not durable: a restarted process begins with an empty log.
//!
//! Events spread by rumour mongering (Demers and others, "Epidemic Algorithms for Replicated Database Maintenance",
//! 1987): each member forwards each event a fixed number of times to random members. Missed events are recovered by
//! anti-entropy with a random member every few seconds, which also gives a starting member the last
//! [`limits::EVENTS_REMEMBERED`] events. Events recovered this way are marked as late.
//!
//! A process never receives an event twice, and receives every event unless [`limits::EVENTS_REMEMBERED`] newer ones
//! reach it first. Events within one message are delivered in timestamp order, and messages in order of arrival. An
//! application that needs a total order can sort by timestamp.

mod anti_entropy;
mod effects;
mod event;
mod incoming_queries;
mod message;
mod outgoing_queries;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

pub(crate) use effects::Effects;
pub use effects::Notification;
pub use event::{EventTimestamp, Summary, UserEvent};
pub use message::{BroadcastError, BroadcastMessage, Health, Query, QueryId, QueryResult, Reply};
pub use outgoing_queries::{Audience, QueryRequest};

use crate::config::Timing;
use crate::id::{EventName, NodeId};
use crate::limits;
use crate::membership::{Membership, sends_max};
use crate::rng::Rng;
use crate::time::Time;
use event::Log;
use incoming_queries::{IncomingQueries, Step};
use outgoing_queries::{OutgoingQueries, Pace};

/// The name prefix that is reserved for built-in events and queries.
pub(crate) const RESERVED: &str = "quorate.";
/// The built-in query to which every node replies with its [`Health`].
pub const HEALTH: &str = "quorate.health";
/// Number of random members that receive gossip in one round.
const FANOUT: usize = 3;
/// Number of members with which a starting process runs anti-entropy.
const START_FANOUT: usize = 3;
/// Anti-entropy rounds per membership push/pull interval. They can be frequent because there is little to compare.
const COMPARISONS: u32 = 6;

/// The reason why an event or a query was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RefusedError {
    /// The name has the reserved prefix.
    #[error("{name:?} starts with {RESERVED:?}, which is reserved: choose another name")]
    Reserved {
        /// The name.
        name: EventName,
    },
    /// This node has too many events or queries in flight. The condition is temporary.
    #[error("this node already has {max} {what} in flight: retry later")]
    Busy {
        /// The kind of item counted.
        what: &'static str,
        /// The limit.
        max: usize,
    },
    /// The payload or timeout is out of bounds.
    #[error(transparent)]
    Bounds(#[from] BroadcastError),
}

/// The event and query state of one process.
///
/// `now` must be monotonic across calls, and any call that takes it may emit messages. After each such call, the caller
/// schedules [`Broadcast::on_timer`] for [`Broadcast::next_wake`]. Spurious timer calls are harmless.
#[derive(Clone, Debug)]
pub(crate) struct Broadcast {
    me: NodeId,
    timing: Timing,
    rng: Rng,
    log: Log,
    outgoing_queries: OutgoingQueries,
    incoming_queries: IncomingQueries,
    is_ready: bool,
    /// The dead members that [`HEALTH`] omits, because they were removed.
    pub(crate) removed: u64,
    /// Set once the first anti-entropy round has reached out to a peer.
    is_started: bool,
    next_round: Time,
    next_compare: Time,
}

impl Broadcast {
    /// Creates the state of a starting process. The caller should wake it immediately, so that it fetches the events
    /// that its peers retain.
    ///
    /// `clock` is the initial Lamport clock. Pass the wall-clock time in milliseconds, so that the first events of this
    /// process do not fall below what its peers have already evicted.
    #[must_use]
    pub(crate) fn new(me: NodeId, timing: Timing, rng: Rng, clock: u64) -> Self {
        Self {
            me,
            timing,
            rng,
            log: Log::new(clock),
            outgoing_queries: OutgoingQueries::default(),
            incoming_queries: IncomingQueries::default(),
            is_ready: false,
            removed: 0,
            is_started: false,
            next_round: Time::ZERO,
            next_compare: Time::ZERO,
        }
    }

    /// Sets the readiness that [`HEALTH`] reports.
    pub(crate) const fn set_ready(&mut self, is_ready: bool) {
        self.is_ready = is_ready;
    }

    /// Handles a message from a peer whose connection is authenticated as part of this cluster.
    ///
    /// # Errors
    /// Returns [`BroadcastError`] if the message violates the protocol. It is dropped whole and no state changes.
    pub(crate) fn handle(
        &mut self,
        now: Time,
        from: &NodeId,
        message: BroadcastMessage,
        members: &Membership,
        out: &mut Effects,
    ) -> Result<(), BroadcastError> {
        if *from == self.me {
            return Err(BroadcastError::OwnName);
        }
        message.check()?;
        match message {
            BroadcastMessage::Events { events, is_late } => {
                // Other members recover late events by anti-entropy too, so there is no need to gossip them again.
                let sends = if is_late { 0 } else { self.sends(members) };
                for event in events {
                    self.deliver_event(event, sends, is_late, out);
                }
            }
            BroadcastMessage::Summary { clock, summary } => self.on_summary(from, clock, summary, out),
            BroadcastMessage::Have { clock, stamps: timestamps } => self.on_have(from, clock, timestamps, out),
            BroadcastMessage::Want { stamps: timestamps } => self.on_want(from, &timestamps, out),
            BroadcastMessage::Query(query) => self.on_query(now, from, query, members, out),
            BroadcastMessage::Reply { id, reply } => self.outgoing_queries.on_reply(now, from, id, reply),
        }
        self.settle(now, members, out);
        Ok(())
    }

    /// Runs the work that is due. Call it at [`Broadcast::next_wake`]; calls at other times are harmless.
    pub(crate) fn on_timer(&mut self, now: Time, members: &Membership, out: &mut Effects) {
        if now >= self.next_compare {
            self.compare(now, members, out);
        }
        self.settle(now, members, out);
    }

    /// Returns the time at which [`Broadcast::on_timer`] is next due.
    #[must_use]
    pub(crate) fn next_wake(&self) -> Time {
        let round = Some(self.next_round).filter(|_| self.log.has_pending_sends());
        [round, self.outgoing_queries.next_wake()].into_iter().flatten().fold(self.next_compare, Time::min)
    }

    /// Broadcasts a user event.
    ///
    /// # Errors
    /// Returns [`RefusedError`] if the event is rejected. Nothing is sent.
    pub(crate) fn fire(
        &mut self,
        now: Time,
        name: EventName,
        payload: Bytes,
        members: &Membership,
        out: &mut Effects,
    ) -> Result<EventTimestamp, RefusedError> {
        if name.as_str().starts_with(RESERVED) {
            return Err(RefusedError::Reserved { name });
        }
        self.publish(now, name, payload, members, out)
    }

    /// Broadcasts a built-in event of this node.
    ///
    /// # Errors
    /// Returns [`RefusedError`] if the event is rejected. Nothing is sent.
    ///
    /// # Panics
    /// Panics if the name does not start with [`RESERVED`].
    pub(crate) fn announce(
        &mut self,
        now: Time,
        name: EventName,
        payload: Bytes,
        members: &Membership,
        out: &mut Effects,
    ) -> Result<EventTimestamp, RefusedError> {
        assert!(name.as_str().starts_with(RESERVED), "{name:?} lacks the reserved prefix");
        self.publish(now, name, payload, members, out)
    }

    /// Sends a query. The result is delivered as [`Notification::Responses`] once every recipient has replied or been
    /// declared dead, or at the timeout.
    ///
    /// # Errors
    /// Returns [`RefusedError`] if the query is rejected. Nothing is sent.
    pub(crate) fn send_query(
        &mut self,
        now: Time,
        request: QueryRequest,
        members: &Membership,
        out: &mut Effects,
    ) -> Result<QueryId, RefusedError> {
        let QueryRequest { name, payload, timeout, to } = request;
        if name.as_str().starts_with(RESERVED) && name.as_str() != HEALTH {
            return Err(RefusedError::Reserved { name });
        }
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        message::check_timeout(timeout_ms)?;
        message::check_payload(&payload)?;
        if self.outgoing_queries.is_full() {
            return Err(RefusedError::Busy { what: "queries", max: limits::OUTGOING_QUERIES_MAX });
        }
        let id = QueryId(self.rng.u64());
        let query = Query { id, name, payload, timeout_ms };
        let (who, missing) = to.resolve(members);
        let is_target = who.contains(&self.me);
        self.outgoing_queries.begin(now, query.clone(), &self.me, who, missing);
        if is_target {
            let me = self.me.clone();
            self.on_query(now, &me, query, members, out);
        }
        self.settle(now, members, out);
        Ok(id)
    }

    /// Ends an outgoing query without a result, which frees its slot.
    pub(crate) fn cancel_query(&mut self, id: QueryId) {
        self.outgoing_queries.cancel(id);
    }

    /// Replies to an incoming query. Does nothing if the query has timed out or already has a reply.
    ///
    /// # Errors
    /// Returns [`BroadcastError::TooMany`] if the payload is too long. Nothing is sent.
    pub(crate) fn respond(
        &mut self,
        now: Time,
        sender: &NodeId,
        id: QueryId,
        payload: Bytes,
        out: &mut Effects,
    ) -> Result<(), BroadcastError> {
        message::check_payload(&payload)?;
        self.reply(now, sender, id, Reply::Response(payload), out);
        Ok(())
    }

    /// Replies that the application has failed, so that the sender stops waiting.
    pub(crate) fn report_failure(&mut self, now: Time, sender: &NodeId, id: QueryId, out: &mut Effects) {
        self.reply(now, sender, id, Reply::Failed, out);
    }

    /// Returns the retained events in ascending timestamp order.
    pub(crate) fn events(&self) -> impl Iterator<Item = &UserEvent> {
        self.log.events()
    }

    fn publish(
        &mut self,
        now: Time,
        name: EventName,
        payload: Bytes,
        members: &Membership,
        out: &mut Effects,
    ) -> Result<EventTimestamp, RefusedError> {
        message::check_payload(&payload)?;
        if self.log.unsent_of(&self.me) >= limits::EVENTS_UNSENT_MAX {
            return Err(RefusedError::Busy { what: "events", max: limits::EVENTS_UNSENT_MAX });
        }
        let timestamp = EventTimestamp { time: self.log.tick(), origin: self.me.clone(), id: self.rng.u64() };
        let sends = self.sends(members);
        self.deliver_event(UserEvent { stamp: timestamp.clone(), name, payload }, sends, false, out);
        self.settle(now, members, out);
        Ok(timestamp)
    }

    fn deliver_event(&mut self, event: UserEvent, sends: u32, is_late: bool, out: &mut Effects) {
        if self.log.add(event.clone(), sends) {
            out.notifications.push(Notification::Event { event, is_late });
        }
    }

    /// Returns the number of times that each member transmits an event.
    fn sends(&self, members: &Membership) -> u32 {
        let counts = members.counts();
        sends_max(self.timing.retransmit_multiplier.get(), counts.alive + counts.suspect)
    }

    fn settle(&mut self, now: Time, members: &Membership, out: &mut Effects) {
        if self.log.has_pending_sends() && now >= self.next_round {
            self.next_round = now + self.timing.gossip_interval;
            let receivers = self.sample(FANOUT, members);
            if receivers.is_empty() {
                self.log.cancel_sends();
            }
            for receiver in receivers {
                let events = self.log.take();
                if !events.is_empty() {
                    out.sends.push((receiver, BroadcastMessage::Events { events, is_late: false }));
                }
            }
        }
        let pace = Pace { retry_interval: self.timing.probe_timeout, batch_interval: self.timing.gossip_interval };
        self.outgoing_queries.advance(now, pace, members, out);
    }

    fn compare(&mut self, now: Time, members: &Membership, out: &mut Effects) {
        let fanout = if self.is_started { 1 } else { START_FANOUT };
        let receivers = self.sample(fanout, members);
        self.is_started |= !receivers.is_empty();
        // Until a peer is known, retry at the shorter probe interval, so as to sync soon after the first one appears.
        let interval = self.timing.push_pull_interval / COMPARISONS;
        self.next_compare = now + if self.is_started { interval } else { self.timing.probe_interval };
        receivers.into_iter().for_each(|receiver| self.send_summary(receiver, out));
    }

    fn on_query(&mut self, now: Time, from: &NodeId, query: Query, members: &Membership, out: &mut Effects) {
        match self.incoming_queries.on_query(now, from, &query) {
            Step::Wait => {}
            Step::Cached(reply) => self.send_reply(now, from, query.id, reply, out),
            Step::Deliver if query.name.as_str() == HEALTH => {
                let health = Reply::Health(self.health(members));
                self.reply(now, from, query.id, health, out);
            }
            Step::Deliver if query.name.as_str().starts_with(RESERVED) => {
                self.reply(now, from, query.id, Reply::Unknown, out);
            }
            Step::Deliver => {
                let Query { id, name, payload, timeout_ms } = query;
                let timeout = Duration::from_millis(timeout_ms.into());
                out.notifications.push(Notification::Query { from: from.clone(), id, name, payload, timeout });
            }
        }
    }

    fn reply(&mut self, now: Time, sender: &NodeId, id: QueryId, reply: Reply, out: &mut Effects) {
        if self.incoming_queries.record_reply(now, sender, id, &reply) {
            self.send_reply(now, sender, id, reply, out);
        }
    }

    fn send_reply(&mut self, now: Time, sender: &NodeId, id: QueryId, reply: Reply, out: &mut Effects) {
        if *sender == self.me {
            self.outgoing_queries.on_reply(now, sender, id, reply);
        } else {
            out.sends.push((sender.clone(), BroadcastMessage::Reply { id, reply }));
        }
    }

    fn health(&self, members: &Membership) -> Health {
        let counts = members.counts();
        let count = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
        Health {
            is_ready: self.is_ready,
            local_health: members.local_health(),
            alive: count(counts.alive),
            suspect: count(counts.suspect),
            dead: count(counts.dead.saturating_sub(self.removed)),
        }
    }

    /// Returns up to `count` random present members, excluding this node.
    fn sample(&mut self, count: usize, members: &Membership) -> Vec<NodeId> {
        let others = members.members().filter(|known| known.member.state.is_present() && known.member.node != self.me);
        let mut others: Vec<NodeId> = others.map(|known| known.member.node.clone()).collect();
        self.rng.shuffle(&mut others);
        others.truncate(count);
        others
    }
}
