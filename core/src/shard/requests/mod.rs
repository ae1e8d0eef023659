//! Quorum put, get and delete (Dynamo 2007, sections 4.5 and 4.8). Only an owner of the key coordinates a request;
//! other nodes forward it.
//!
//! [`Requests`] looks up the request that an input belongs to and wraps it in a [`Coordinator`], which borrows
//! everything needed to handle the input. So nothing is looked up twice, and finished requests are removed in one
//! place.

mod changes;
mod confirmation;
mod coordination;
mod coordinator;
mod fan_out;
mod forwarded_writes;
mod forwarding;
mod latency;
mod leases;
mod mint;
mod optimistic_write;
mod ordering;
mod outcome;
mod overwrites;
mod peer_latencies;
mod quorum;
mod retry;
mod shared_state;
mod slow_replicas;

#[cfg(test)]
pub(super) use self::outcome::READ_REPAIR_WINDOW;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use self::coordination::{CombinedWrite, Coordination, Origin, Stage};
use self::coordinator::{Coordinator, MissingDots};
pub(super) use self::forwarding::ForwardHeader;
use self::quorum::KeyRouting;
pub(super) use self::quorum::Reach;
use self::shared_state::SharedState;
use super::store::Context;
use crate::change::Change;
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{NodeId, RequestId, Token};
use crate::lease::Lease;
use crate::limits;
use crate::message::{Rejection, ReplicaResponse};
use crate::planted::planted;
use crate::queue_map::QueueMap;
use crate::request::{Operation, Reply, Request};
use crate::sorted::SortedSet;
use crate::storage::Storage;
use crate::time::Time;

/// All in-flight requests.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    operations: QueueMap<RequestId, Box<Coordination>>,
    shared: SharedState,
}

#[expect(clippy::redundant_closure_for_method_calls, reason = "a method path is not generic over the lifetime")]
impl Requests {
    /// Returns the number of in-flight requests, including those that only wait for late responses.
    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    /// Returns the earliest timer.
    pub(super) fn due(&self) -> Option<Time> {
        self.shared.timers.first().map(|(at, _)| at)
    }

    /// Starts accepting forwarded requests. Called once the process has its first layout.
    pub(super) fn begin_forwarding(&mut self, now: Time) {
        self.shared.forwarded.begin(now);
    }

    /// Handles a client request.
    pub(super) fn on_request<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        token: Token,
        request: Request,
        reach: Reach,
    ) {
        let requested = || EventKind::Requested { operation: request.kind(), key: request.key.clone() };
        context.effects.cause = context.effects.beginning(requested);
        let timeout = request.timeout.unwrap_or(context.start.config.request_timeout);
        let lease = Lease::local(context.effects.now, timeout);
        self.begin(context, Origin::Client(token), lease, request, reach);
    }

    /// Handles a forwarded request, which may be a retransmission.
    pub(super) fn on_forward<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        header: ForwardHeader,
        body: Request,
    ) {
        if !self.shared.admit_forward(context, from, &header, &body) {
            return;
        }
        let origin = Origin::Peer { node: from.clone(), request: header.request, hops: header.hops };
        let lease = self.shared.renewals.accept(header.grant, context.effects.now, context.wall_now());
        let reach = if header.in_all_regions { Reach::AllRegions } else { Reach::Local };
        self.begin(context, origin, lease, body, reach);
    }

    fn begin<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        origin: Origin,
        lease: Lease,
        request: Request,
        reach: Reach,
    ) {
        self.free_capacity(context, request.value_bytes());
        let has_capacity = self.has_capacity(request.value_bytes());
        planted!(
            context.bugs(),
            DeleteInAllRegions,
            reach = match request.kind() {
                crate::event::OperationKind::Delete => Reach::AllRegions,
                _ => reach,
            }
        );
        let seen = match self.shared.admit(context, &origin, &request, has_capacity) {
            Ok(seen) => seen,
            Err(error) => return self.shared.reply(context, &origin, request.kind(), &request.key, Err(error)),
        };
        let id = context.next_request_id();
        let timeout = request.timeout.unwrap_or(context.start.config.request_timeout);
        let deadline = context.effects.now + timeout;
        let operation = Box::new(Coordination {
            context: seen,
            reach,
            ..Coordination::new(id, origin, lease, request, context.effects.cause, deadline)
        });
        self.shared.open(&operation);
        self.operations.insert(id, operation);
        self.with_coordinator(context, id, |coordinator| coordinator.begin());
    }

    fn has_capacity(&self, value_bytes: u64) -> bool {
        let value_bytes = self.shared.value_bytes.saturating_add(value_bytes);
        self.operations.len() < limits::REQUESTS_MAX && value_bytes <= limits::VALUE_BYTES_IN_FLIGHT_MAX
    }

    /// Frees capacity for a new request by finishing those that only wait for late responses, oldest first. While a
    /// node is unresponsive but not yet declared dead, these can use up all capacity.
    fn free_capacity<S: Storage>(&mut self, context: &mut Context<S>, value_bytes: u64) {
        let cause = context.effects.cause;
        while !self.has_capacity(value_bytes)
            && let Some(id) = self.shared.replied.first()
        {
            self.with_coordinator(context, id, |coordinator| coordinator.close_and_read_repair());
        }
        context.effects.cause = cause;
    }

    /// Runs `work` on a request, and removes the request if it has finished. Does nothing if it finished earlier.
    fn with_coordinator<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        id: RequestId,
        work: impl FnOnce(&mut Coordinator<'_, S>),
    ) {
        let pending = self.operations.len().saturating_sub(self.shared.replied.len());
        let is_busy = u32::try_from(pending).is_ok_and(|count| count > context.start.config.busy_from);
        let Some(operation) = self.operations.get_mut(&id) else { return };
        let routing = context.routing().clone();
        let at = Position::of(&operation.request.key);
        // The node that received it has no ring, so only a quorum in every region meets its clients' other requests.
        if let Origin::Peer { node, .. } = &operation.origin
            && routing.rings.is_foreign(node, at.slice())
        {
            operation.reach = Reach::AllRegions;
            operation.request.sloppy = false;
        }
        let view = KeyRouting::new(&routing, at, operation.reach);
        let shared = &mut self.shared;
        work(&mut Coordinator {
            context,
            shared,
            routing: &routing,
            view,
            operation,
            is_busy,
            local_set: None,
            missing_dots: MissingDots::None,
        });
        if matches!(operation.stage, Stage::Finished) {
            self.operations.remove(&id);
        }
        for operation in mem::take(&mut self.shared.to_forward) {
            self.reopen(context, operation, |coordinator| coordinator.forward_request());
        }
        if let Some(operation) = self.shared.to_route.take() {
            self.reopen(context, *operation, |coordinator| coordinator.route());
        }
    }

    /// Continues a request under the new id that it has been given.
    fn reopen<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        operation: Coordination,
        work: fn(&mut Coordinator<'_, S>),
    ) {
        let id = operation.id;
        self.shared.open(&operation);
        self.operations.insert(id, Box::new(operation));
        self.with_coordinator(context, id, work);
    }

    /// Calls [`Self::with_coordinator`] for each selected in-flight request in turn.
    fn with_each<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        is_selected: impl Fn(&Coordination) -> bool,
        mut work: impl FnMut(&mut Coordinator<'_, S>),
    ) {
        let selected = self.operations.iter().filter(|(_, operation)| is_selected(operation));
        let ids: Vec<RequestId> = selected.map(|(id, _)| id).collect();
        for id in ids {
            self.with_coordinator(context, id, |coordinator| {
                coordinator.context.effects.cause = coordinator.operation.cause;
                work(coordinator);
            });
        }
    }

    /// Runs the timers that are due.
    pub(super) fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        while let Some((due, id)) = self.shared.timers.first()
            && due <= context.effects.now
        {
            self.shared.timers.remove(&(due, id));
            self.with_coordinator(context, id, |coordinator| coordinator.on_due());
        }
    }

    /// Continues a request that has waited for its row, unless it has ended in the meantime.
    pub(super) fn resume_loaded<S: Storage>(&mut self, context: &mut Context<S>, id: RequestId) {
        self.with_coordinator(context, id, |coordinator| coordinator.route());
    }

    /// Starts a write that has reached the head of its key's queue, unless it has ended in the meantime.
    pub(super) fn start_queued<S: Storage>(&mut self, context: &mut Context<S>, id: RequestId) {
        if self.operations.get(&id).is_some_and(|operation| matches!(operation.stage, Stage::Queued)) {
            self.combine(id);
            self.with_coordinator(context, id, |coordinator| coordinator.begin_queued_write());
        }
    }

    /// Moves the changes or puts that wait directly behind one of their kind into it. One that arrives later must not
    /// join them: its read would have begun before it was sent.
    fn combine(&mut self, id: RequestId) {
        let mut versions = 0;
        while let Some(head) = self.operations.get(&id)
            && let Some(next) = self.shared.second_in_queue(head).and_then(|id| self.operations.get(&id))
            && head.can_combine(next)
        {
            versions += next.request.change().map_or(1, Change::versions_max);
            if versions > limits::COMBINED_VERSIONS_MAX {
                return;
            }
            let next = next.id;
            let mut next = *self.operations.remove(&next).expect("it was just found");
            next.lease.forget_request();
            self.shared.withdraw_second(&next);
            let head = self.operations.get_mut(&id).expect("it was just found");
            head.value_bytes += next.value_bytes;
            head.combined.push(CombinedWrite {
                origin: next.origin,
                lease: next.lease,
                request: next.request,
                cause: next.cause,
            });
        }
    }

    /// Evaluates a round after its requests have been sent, unless it is over.
    pub(super) fn advance<S: Storage>(&mut self, context: &mut Context<S>, round: RequestId) {
        if let Some(&id) = self.shared.rounds.get(&round) {
            self.with_coordinator(context, id, |coordinator| coordinator.advance());
        }
    }

    /// Handles a response from a replica or fallback, possibly this node. Returns it if it belongs to no round.
    pub(super) fn on_response<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        round: RequestId,
        result: Result<ReplicaResponse, Rejection>,
    ) -> Option<Result<ReplicaResponse, Rejection>> {
        if self.shared.value_bytes >= limits::READ_BYTES_IN_FLIGHT_MAX {
            self.free_capacity(context, 0);
        }
        let Some(&id) = self.shared.rounds.get(&round) else { return Some(result) };
        self.with_coordinator(context, id, |coordinator| coordinator.on_response(from, result));
        None
    }

    /// Handles the reply to a forwarded request.
    pub(super) fn on_forward_response<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        id: RequestId,
        reply: Reply,
    ) {
        self.with_coordinator(context, id, |coordinator| coordinator.on_forward_response(from, reply));
    }

    /// Resumes the writes that were waiting for another member's clock report.
    pub(super) fn on_clock_report<S: Storage>(&mut self, context: &mut Context<S>) {
        let waits = |operation: &Coordination| matches!(operation.stage, Stage::CheckingClock);
        self.with_each(context, waits, |coordinator| coordinator.begin());
        let may_wait =
            |operation: &Coordination| operation.has_unchecked_expiry || operation.request.operation == Operation::Get;
        self.with_each(context, may_wait, |coordinator| coordinator.evaluate());
    }

    /// Retries the writes that are waiting for dots in the given slices.
    pub(super) fn resume_leasing<S: Storage>(&mut self, context: &mut Context<S>, slices: impl Fn(Slice) -> bool) {
        let waits = |operation: &Coordination| {
            matches!(operation.stage, Stage::Leasing { .. }) && slices(Position::of(&operation.request.key).slice())
        };
        self.with_each(context, waits, |coordinator| {
            let stage = mem::replace(&mut coordinator.operation.stage, Stage::Queued);
            let Stage::Leasing { seen } = stage else { unreachable!("the filter selects only this stage") };
            coordinator.begin_writing(seen);
        });
    }

    /// Restarts the rounds of slices whose routing has changed. Merging is idempotent, so nothing is lost.
    pub(super) fn restart_rounds<S: Storage>(&mut self, context: &mut Context<S>, changed: &SortedSet<Slice>) {
        let concerned = |operation: &Coordination| changed.contains(&Position::of(&operation.request.key).slice());
        self.with_each(context, concerned, |coordinator| coordinator.restart_round());
        context.effects.cause = None;
    }

    /// Handles a change in the set of down nodes: stops waiting for those that went down, and queries those that came
    /// back.
    pub(super) fn on_liveness_change<S: Storage>(&mut self, context: &mut Context<S>, changed: &SortedSet<NodeId>) {
        self.with_each(context, |_| true, |coordinator| coordinator.on_liveness_change(changed));
        context.effects.cause = None;
    }

    /// Ends all requests as if they had timed out. None can proceed without a routing snapshot.
    pub(super) fn abort_all<S: Storage>(&mut self, context: &mut Context<S>) {
        self.with_each(context, |_| true, |coordinator| coordinator.abort());
        context.effects.cause = None;
    }
}
