//! Forwards requests to an owner if this node does not own their key, has a full disk or is not the first owner that
//! `ordering` wants, and relays the reply. It never coordinates a request itself.
//!
//! An unanswered request is retransmitted to the same node under the same id, which that node uses for deduplication. A
//! slow read is also hedged to another owner, and the first response wins. A write goes to a second node only if it has
//! an idempotency key. Otherwise each node would mint a dot for it, producing two writes.
//!
//! An unresponsive owner is briefly deprioritised. Otherwise client retries would reach the same node until its crash
//! is detected.
//!
//! Retransmissions are marked. A node that has restarted in the meantime cannot know whether it executed the write, so
//! it rejects a marked one and reports an unknown outcome.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::coordination::{CombinedWrite, Coordination, Forwarded, Origin, Purpose, Stage};
use super::coordinator::Coordinator;
use super::forwarded_writes::{Arrival, Idempotence, Lookup};
use super::quorum::Reach;
use super::retry::Retry;
use super::shared_state::SharedState;
use crate::cluster_version::ClusterVersion;
use crate::error::RequestError;
use crate::event::{EventKind, OperationKind};
use crate::hash::Position;
use crate::id::{NodeId, RequestId};
use crate::lease::Grant;
use crate::limits;
use crate::message::ShardMessage;
use crate::node::FromShard;
use crate::planted::planted;
use crate::request::{Operation, Reply, Request};
use crate::shard::store::Context;
use crate::sorted::SortedMap;
use crate::storage::Storage;
use crate::time::Time;

/// The initial retry interval for an unanswered request.
const FORWARD_RETRY: Duration = Duration::from_millis(500);
/// The time for which an unresponsive owner is chosen last.
pub(super) const UNRESPONSIVE_PENALTY: Duration = Duration::from_secs(2);

/// What a forwarded request says about itself.
pub(in crate::shard) struct ForwardHeader {
    pub(in crate::shard) request: RequestId,
    pub(in crate::shard) hops: u8,
    pub(in crate::shard) is_retransmission: bool,
    pub(in crate::shard) in_all_regions: bool,
    pub(in crate::shard) grant: Option<Grant>,
}

impl<S: Storage> Coordinator<'_, S> {
    fn first_target(&self) -> Option<NodeId> {
        // Nodes with different layouts could otherwise pass the request around until it times out.
        let is_exhausted = matches!(self.operation.origin, Origin::Peer { hops, .. } if hops >= limits::HOPS_MAX);
        if is_exhausted { None } else { self.next_owner(&SortedMap::new()) }
    }

    pub(super) fn can_forward(&self) -> bool {
        self.first_target().is_some()
    }

    /// Forwards a write that has had its turn here without effect, and separately each change that was combined with
    /// it.
    pub(super) fn forward_with_combined(&mut self) {
        self.dequeue();
        self.operation.applied.clear();
        for CombinedWrite { origin, lease, request, cause } in core::mem::take(&mut self.operation.combined) {
            let id = self.context.next_request_id();
            let change = Coordination::new(id, origin, lease, request, cause, self.operation.deadline);
            self.shared.to_forward.push(Coordination { reach: self.operation.reach, ..change });
        }
        self.forward_request();
    }

    pub(super) fn forward_request(&mut self) {
        let Some(to) = self.first_target() else {
            let reason = String::from("no owner of the key can be reached");
            return self.end(Err(RequestError::NotReady { reason }));
        };
        self.begin_forwarding(to, Purpose::Ownership);
    }

    pub(super) fn begin_forwarding(&mut self, to: NodeId, purpose: Purpose) {
        let now = self.context.effects.now;
        let transfer_time = self.transfer_time();
        let hedge_delay = match self.operation.request.kind() {
            OperationKind::Get => Some(self.shared.forward_latency.hedge_delay()),
            // Two dots with one idempotency key count as one write but cost more, so hedge only if the first owner may
            // have crashed.
            OperationKind::Put | OperationKind::Delete => self.is_idempotent().then_some(FORWARD_RETRY),
        };
        let forwarded = Forwarded {
            awaiting: Vec::new(),
            tried: SortedMap::new(),
            hedge_at: hedge_delay.map(|hedge_delay| now + hedge_delay + transfer_time),
            retry: Retry::new(now, FORWARD_RETRY, transfer_time),
            deferred_error: None,
            purpose,
        };
        self.operation.stage = Stage::Forwarded(Box::new(forwarded));
        self.forward_to(to);
    }

    fn forward_to(&mut self, to: NodeId) {
        let now = self.context.effects.now;
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        forwarded.awaiting.push(to.clone());
        forwarded.tried.insert(to.clone(), now);
        self.send_forward(to, false);
        self.reschedule();
    }

    fn send_forward(&mut self, to: NodeId, is_retransmission: bool) {
        let now = self.context.effects.now;
        // A rejection of this attempt says nothing about the earlier ones, which only their idempotency key links to
        // it.
        let is_repeated =
            is_retransmission || matches!(&self.operation.stage, Stage::Forwarded(sent) if sent.tried.len() > 1);
        if is_repeated && matches!(self.operation.request.operation, Operation::Write { request_key: Some(_), .. }) {
            self.operation.may_be_stored = true;
        }
        let operation = &*self.operation;
        let hops = match operation.origin {
            Origin::Client(_) => 1,
            Origin::Peer { hops, .. } => hops.saturating_add(1),
        };
        let cluster_version = self.routing.rings.layout().cluster_version();
        let in_all_regions = operation.reach == Reach::AllRegions;
        let has_lease =
            operation.request.kind() != OperationKind::Get && cluster_version >= ClusterVersion::KEPT_WRITES;
        let grant = match has_lease {
            true => operation.lease.grant(&self.routing.me, operation.id, now, self.context.wall_now()),
            false => None,
        };
        let mut body = Box::new(operation.request.clone());
        body.timeout = Some(operation.deadline.since(now).max(Duration::from_millis(1)));
        let trace = body.trace;
        let grant = grant.map(Box::new);
        let message =
            ShardMessage::Forward { request: operation.id, hops, body, is_retransmission, in_all_regions, grant };
        self.context.effects.cause = operation.cause;
        self.context.send_for(trace, to, self.position().slice(), message);
    }

    pub(super) fn on_forward_response(&mut self, from: &NodeId, reply: Reply) {
        let now = self.context.effects.now;
        let is_read = self.operation.request.kind() == OperationKind::Get;
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        if !forwarded.awaiting.contains(from) {
            return;
        }
        // Measured per node, so that an unresponsive first owner does not inflate the hedge delay.
        if is_read && let Some(sent_at) = forwarded.tried.get(from) {
            self.shared.forward_latency.note(now.since(*sent_at));
        }
        forwarded.awaiting.retain(|node| node != from);
        self.shared.unresponsive_until.remove(from);
        let may_take_back = forwarded.purpose != Purpose::Ownership && !self.operation.lease.is_revoked();
        match reply {
            // The order is not worth a failure that this node may not have. These errors promise that the change has
            // had no effect, so it can be routed again.
            Err(RequestError::NotReady { .. } | RequestError::Abandoned) if may_take_back => self.take_back(),
            // Another node may still succeed.
            Err(error) if !forwarded.awaiting.is_empty() => forwarded.deferred_error = Some(error),
            reply => self.end(reply),
        }
    }

    /// Retransmits or hedges the request when its timer is due.
    pub(super) fn forward_on_time(&mut self) {
        if !self.is_idempotent() {
            self.fail_over_forward();
        }
        let now = self.context.effects.now;
        let transfer_time = self.transfer_time();
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        if forwarded.retry.is_due(now, transfer_time) {
            for node in forwarded.awaiting.clone() {
                self.context.notify_control_plane(FromShard::NoResponse(node.clone()));
                self.shared.unresponsive_until.insert(node.clone(), now + UNRESPONSIVE_PENALTY);
                self.send_forward(node, true);
            }
        }
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        let is_hedge_due = forwarded.hedge_at.is_some_and(|at| at <= now);
        if !is_hedge_due {
            return;
        }
        forwarded.hedge_at = None;
        let tried = forwarded.tried.clone();
        if let Some(to) = self.next_owner(&tried) {
            let key = &self.operation.request.key;
            self.context.effects.event(|| EventKind::Hedged { key: key.clone(), to: to.clone() });
            self.forward_to(to);
        }
    }

    /// Re-evaluates the request after the layout or the set of down nodes has changed. If its coordinator is down,
    /// fails over to another owner, unless that could duplicate a write. Such a write waits until its first retry is
    /// due, because a node that shuts down gracefully still finishes it.
    pub(super) fn fail_over_forward(&mut self) {
        let down = &self.routing.down;
        let now = self.context.effects.now;
        let is_idempotent = self.is_idempotent();
        let Stage::Forwarded(forwarded) = &mut self.operation.stage else { return };
        let is_overdue = forwarded.retry.at <= now || forwarded.awaiting.iter().all(|node| down.contains(node));
        // Without a lease, the owner cannot have applied the change.
        if forwarded.purpose == Purpose::OrderWithheld && is_overdue {
            return self.take_back();
        }
        let may_still_finish = forwarded.tried.values().all(|sent_at| now < *sent_at + FORWARD_RETRY);
        if !is_idempotent && may_still_finish {
            return;
        }
        let (lost, up): (Vec<NodeId>, Vec<NodeId>) = forwarded.awaiting.drain(..).partition(|node| down.contains(node));
        forwarded.awaiting = up;
        if !forwarded.awaiting.is_empty() {
            return;
        }
        let Some(coordinator) = lost.into_iter().next() else { return };
        let error = forwarded.deferred_error.take().unwrap_or(RequestError::Timeout { coordinator });
        let tried = forwarded.tried.clone();
        // The lost node may have executed the write, and another could not recognise it without an idempotency key.
        let next = if is_idempotent { self.next_owner(&tried) } else { None };
        match next {
            Some(to) => self.forward_to(to),
            None => self.end(Err(error)),
        }
    }

    /// Ends a forwarded request that has timed out.
    pub(super) fn forward_timed_out(&mut self) {
        let Stage::Forwarded(forwarded) = &self.operation.stage else { return };
        let unresponsive = forwarded.awaiting.clone();
        let error = forwarded.deferred_error.clone();
        unresponsive.iter().for_each(|node| self.context.notify_control_plane(FromShard::NoResponse(node.clone())));
        let coordinator = unresponsive.into_iter().next().expect("a pending request awaits at least one node");
        self.end(Err(error.unwrap_or(RequestError::Timeout { coordinator })));
    }

    /// Returns true if it is safe for two nodes to coordinate the request. Each would apply a change, whatever its
    /// idempotency key.
    fn is_idempotent(&self) -> bool {
        planted!(self.context.bugs(), HedgeChange, {
            if let Operation::Change { request_key, .. } = self.operation.request.operation {
                return request_key.is_some();
            }
        });
        match self.operation.request.operation {
            Operation::Get => true,
            Operation::Write { request_key, .. } => request_key.is_some(),
            Operation::Change { .. } => false,
        }
    }

    /// Returns the first other owner that is up and has not been tried. Slow ones come after the others, and the
    /// sender of the request last.
    fn next_owner(&self, tried: &SortedMap<NodeId, Time>) -> Option<NodeId> {
        let routing = self.routing;
        let primaries = routing.rings.ring().preference_list(self.position()).primaries();
        let candidates = primaries
            .iter()
            .filter(|node| **node != routing.me && !routing.down.contains(*node) && !tried.contains_key(node));
        let is_sender = |owner: &NodeId| matches!(&self.operation.origin, Origin::Peer { node, .. } if node == owner);
        let handicap = self.forwarding_handicaps(candidates.clone());
        candidates.min_by_key(|node| (is_sender(node), self.is_last_resort(node), handicap(node))).cloned()
    }

    /// Returns true if an owner was recently unresponsive, or its clock is far ahead and would expire values early.
    fn is_last_resort(&self, owner: &NodeId) -> bool {
        let now = self.context.effects.now;
        self.shared.is_unresponsive(owner, now) || self.context.clocks.is_ahead(owner, now)
    }
}

impl SharedState {
    pub(super) fn is_unresponsive(&self, node: &NodeId, now: Time) -> bool {
        self.unresponsive_until.get(node).is_some_and(|until| *until > now)
    }

    /// Returns true if a forwarded request is new. Otherwise resends its reply, if there is one.
    pub(super) fn admit_forward<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        header: &ForwardHeader,
        body: &Request,
    ) -> bool {
        let request = header.request;
        let arrival = Arrival {
            from: from.clone(),
            request,
            idempotence: match body.operation {
                Operation::Get => Idempotence::Read,
                Operation::Write { request_key: Some(_), .. } => Idempotence::Idempotent,
                // The idempotency key of a change is recognised only if the second read finds the first attempt.
                Operation::Write { request_key: None, .. } | Operation::Change { .. } => Idempotence::Write,
            },
            is_retransmission: header.is_retransmission,
            timeout: body.timeout.unwrap_or(limits::TIMEOUT_MAX).min(limits::TIMEOUT_MAX),
        };
        planted!(context.bugs(), RepeatForward, arrival = Arrival { is_retransmission: false, ..arrival });
        let reply = match self.forwarded.look_up(arrival, context.effects.now) {
            Lookup::New => return true,
            // Either the request is in flight and will be replied to, or the reply was evicted and the outcome is
            // unknown.
            Lookup::Known => return false,
            Lookup::Completed(reply) => Reply::clone(&reply),
            Lookup::Forgotten => Err(RequestError::Timeout { coordinator: context.start.node.clone() }),
            Lookup::Full => Err(RequestError::Overloaded),
        };
        let slice = Position::of(&body.key).slice();
        context.send(from.clone(), slice, ShardMessage::reply_to(request, reply));
        false
    }
}
