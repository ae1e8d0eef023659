//! Requests for keys that this node does not own: hands them on to an owner, and returns the answers. It never
//! coordinates a request itself.
//!
//! A request without an answer is sent again to the same node under the same id, by which that node recognises it. A
//! late read is also handed to another owner, and the first answer counts. A write is handed to a second node only if
//! it has a request key. Without one, each node would give it a dot, and it would become two writes.
//!
//! An owner that has not answered is chosen last for a moment. Otherwise clients that try again would reach the same
//! silent node until its crash is detected.
//!
//! Repeated requests are marked. A node that was restarted in between no longer knows whether it did the write. So it
//! refuses a marked one, and reports that the outcome is unknown.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::coordinator::Coordinator;
use super::desk::Desk;
use super::forwarded_writes::{Arrival, Meeting, Repeated};
use super::operation::{Forwarded, Origin, Stage};
use super::retry::Retry;
use crate::error::RequestError;
use crate::event::{EventKind, OperationKind};
use crate::hash::Position;
use crate::id::{NodeId, RequestId};
use crate::limits;
use crate::message::ShardMessage;
use crate::node::FromShard;
use crate::planted::PlantedBug;
use crate::request::{Operation, Reply, Request};
use crate::shard::store::Context;
use crate::sorted::SortedMap;
use crate::storage::Storage;
use crate::time::Time;

/// The time after which a request without an answer is sent again, at first.
const FORWARD_RETRY: Duration = Duration::from_millis(500);
/// Replaces the number of hops in a request that is sent again under the same id. A first message never has it.
const SENT_AGAIN: u8 = 0;
/// The time for which an owner is chosen last after it has not answered.
const SILENCE_REMEMBERED: Duration = Duration::from_secs(2);

impl<S: Storage> Coordinator<'_, S> {
    pub(super) fn hand_on(&mut self) {
        let now = self.context.effects.now;
        let hops = match self.operation.origin {
            Origin::Client(_) => 0,
            Origin::Peer { hops, .. } => hops,
        };
        let target = self.next_owner(&SortedMap::new());
        let (Some(to), true) = (target, hops < limits::HOPS_MAX) else {
            let reason = String::from("no owner of the key can be reached");
            return self.end(Err(RequestError::NotReady { reason }));
        };
        let burden = self.burden();
        let request = &self.operation.request;
        let patience = match request.kind() {
            OperationKind::Get => Some(self.desk.forward_latency.patience()),
            // Two dots with one request key are one write, but they cost more: so only if the first owner may have
            // crashed.
            OperationKind::Put | OperationKind::Delete => may_go_twice(request).then_some(FORWARD_RETRY),
        };
        let forwarded = Forwarded {
            to: Vec::new(),
            tried: SortedMap::new(),
            hedge_at: patience.map(|patience| now + patience + burden),
            retry: Retry::new(now, FORWARD_RETRY, burden),
            failed: None,
        };
        self.operation.stage = Stage::Forwarded(Box::new(forwarded));
        self.forward_to(to);
    }

    fn forward_to(&mut self, to: NodeId) {
        let now = self.context.effects.now;
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        forwarded.to.push(to.clone());
        forwarded.tried.insert(to.clone(), now);
        self.send_forward(to, false);
        self.reschedule();
    }

    fn send_forward(&mut self, to: NodeId, again: bool) {
        let now = self.context.effects.now;
        let operation = &*self.operation;
        let hops = match operation.origin {
            _ if again => SENT_AGAIN,
            Origin::Client(_) => 1,
            Origin::Peer { hops, .. } => hops.saturating_add(1),
        };
        let mut body = operation.request.clone();
        body.timeout = Some(operation.deadline.since(now).max(Duration::from_millis(1)));
        self.context.effects.cause = operation.cause;
        let (slice, request) = (Position::of(&body.key).slice(), operation.id);
        self.context.send_for(body.trace, to, slice, ShardMessage::Forward { request, hops, body });
    }

    pub(super) fn on_forward_answer(&mut self, from: &NodeId, reply: Reply) {
        let now = self.context.effects.now;
        let is_read = self.operation.request.kind() == OperationKind::Get;
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        if !forwarded.to.contains(from) {
            return;
        }
        // Counted for each node: the silence of the first owner must not make the next reads more patient.
        if let Some(sent_at) = forwarded.tried.get(from).filter(|_| is_read) {
            self.desk.forward_latency.note(now.since(*sent_at));
        }
        forwarded.to.retain(|node| node != from);
        self.desk.silent.remove(from);
        match reply {
            // Another node may still succeed.
            Err(error) if !forwarded.to.is_empty() => forwarded.failed = Some(error),
            reply => self.end(reply),
        }
    }

    /// Sends the request again, or to another owner, when it is time.
    pub(super) fn forward_on_time(&mut self) {
        let (now, burden) = (self.context.effects.now, self.burden());
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        if forwarded.retry.is_due(now, burden) {
            for node in forwarded.to.clone() {
                self.context.tell(FromShard::NoAnswer(node.clone()));
                self.desk.silent.insert(node.clone(), now + SILENCE_REMEMBERED);
                self.send_forward(node, true);
            }
        }
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        if forwarded.hedge_at.take_if(|at| *at <= now).is_some()
            && let tried = forwarded.tried.clone()
            && let Some(to) = self.next_owner(&tried)
        {
            let (key, other) = (self.operation.request.key.clone(), to.clone());
            self.context.effects.event(|| EventKind::Hedged { key, to: other });
            self.forward_to(to);
        }
    }

    /// Checks the request after the layout or the set of down nodes has changed. If its coordinator is down, it goes to
    /// another owner, unless that could turn one write into two.
    pub(super) fn review_forward(&mut self) {
        let down = &self.picture.down;
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        let (lost, to): (Vec<NodeId>, Vec<NodeId>) = forwarded.to.drain(..).partition(|node| down.contains(node));
        forwarded.to = to;
        let Some(coordinator) = lost.into_iter().next().filter(|_| forwarded.to.is_empty()) else { return };
        let error = forwarded.failed.take().unwrap_or(RequestError::Timeout { coordinator });
        let tried = forwarded.tried.clone();
        match self.next_owner(&tried).filter(|_| may_go_twice(&self.operation.request)) {
            Some(to) => self.forward_to(to),
            None => self.end(Err(error)),
        }
    }

    /// Ends a request that was handed on, because its time is over.
    pub(super) fn forward_timed_out(&mut self) {
        let Stage::Forwarded(forwarded) = &self.operation.stage else { return };
        let (silent, error) = (forwarded.to.clone(), forwarded.failed.clone());
        silent.iter().for_each(|node| self.context.tell(FromShard::NoAnswer(node.clone())));
        let coordinator = silent.into_iter().next().expect("it ends when no node can answer any more");
        self.end(Err(error.unwrap_or(RequestError::Timeout { coordinator })));
    }

    /// The first owner that is not down and was not tried. One that was silent lately, or whose clock is far ahead and
    /// would expire values early, is chosen only if there is no other.
    fn next_owner(&self, tried: &SortedMap<NodeId, Time>) -> Option<NodeId> {
        let (picture, now) = (self.picture, self.context.effects.now);
        let primaries = picture.rings.ring().preference_list(self.at()).primaries();
        let mut able = primaries.iter().filter(|node| !picture.down.contains(*node) && !tried.contains_key(node));
        let is_silent = |node: &NodeId| self.desk.silent.get(node).is_some_and(|until| *until > now);
        let is_ahead = |node: &NodeId| self.context.clocks.is_ahead(node, now);
        able.clone().find(|node| !is_silent(node) && !is_ahead(node)).or_else(|| able.next()).cloned()
    }
}

impl Desk {
    /// True if a request that another node hands on has not arrived before. Otherwise sends its reply again, if that is
    /// known.
    pub(super) fn is_new<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        request: RequestId,
        hops: u8,
        body: &Request,
    ) -> bool {
        let arrival = Arrival {
            from: from.clone(),
            request,
            repeated: match body.operation {
                Operation::Get => Repeated::Read,
                Operation::Write { request_key: Some(_), .. } => Repeated::Named,
                Operation::Write { request_key: None, .. } => Repeated::Write,
            },
            again: hops == SENT_AGAIN && !context.has_bug(PlantedBug::RepeatForward),
            timeout: body.timeout.unwrap_or(limits::TIMEOUT_MAX).min(limits::TIMEOUT_MAX),
        };
        let reply = match self.forwarded.meet(arrival, context.effects.now) {
            Meeting::New => return true,
            // Either the request is under way, and its reply will be sent; or the reply was dropped, and the outcome is
            // unknown.
            Meeting::Known => return false,
            Meeting::Answered(reply) => Box::new(Reply::clone(&reply)),
            Meeting::Forgotten => Box::new(Err(RequestError::Timeout { coordinator: context.start.node.clone() })),
            Meeting::Full => Box::new(Err(RequestError::Overloaded)),
        };
        let slice = Position::of(&body.key).slice();
        context.send(from.clone(), slice, ShardMessage::ForwardAnswer { request, reply });
        false
    }
}

/// True if two nodes may coordinate the request.
const fn may_go_twice(request: &Request) -> bool {
    matches!(request.operation, Operation::Get | Operation::Write { request_key: Some(_), .. })
}
