//! The requests that this node coordinates or has handed on: put, get and delete by quorum (Dynamo 2007, sections 4.5 and
//! 4.8). Only an owner of the key coordinates; other nodes hand the request on.
//!
//! [`Requests`] finds the request that an input is about and gives it to a [`Coordinator`], which has all it needs at hand
//! until the input is dealt with. So nothing is looked up twice, and a request that ends is removed in one place.

mod coordinator;
mod desk;
mod forwarded_writes;
mod forwarding;
mod latency;
mod mint;
mod operation;
mod outcome;
mod quorum;
mod retry;
mod rounds;

#[cfg(test)]
pub(super) use self::outcome::LATE_ANSWERS;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;

use self::coordinator::Coordinator;
use self::desk::Desk;
use self::operation::{Coordination, Origin, Stage};
use self::quorum::View;
use super::store::Context;
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{NodeId, RequestId, Token};
use crate::limits;
use crate::message::{Answer, Refusal};
use crate::node::Picture;
use crate::request::{Reply, Request};
use crate::sorted::SortedSet;
use crate::storage::Storage;
use crate::time::Time;

/// All requests under way.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    operations: BTreeMap<RequestId, Box<Coordination>>,
    desk: Desk,
}

#[expect(
    clippy::redundant_closure_for_method_calls,
    reason = "the path of a method stands for one lifetime, not for all"
)]
impl Requests {
    /// Requests under way, those that only wait for late answers included.
    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    /// The time of the first timer.
    pub(super) fn due(&self) -> Option<Time> {
        self.desk.timers.first().map(|(at, _)| *at)
    }

    /// With its first layout this process begins to do what other nodes hand on.
    pub(super) fn begin_forwarding(&mut self, now: Time) {
        self.desk.forwarded.begin(now);
    }

    /// A client's request.
    pub(super) fn on_request<S: Storage>(&mut self, context: &mut Context<S>, token: Token, request: Request) {
        let requested = || EventKind::Requested { operation: request.kind(), key: request.key.clone() };
        context.effects.cause = context.effects.beginning(requested);
        self.begin(context, Origin::Client(token), request);
    }

    /// A request that another node hands on, perhaps not for the first time.
    pub(super) fn on_forward<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        request: RequestId,
        hops: u8,
        body: Request,
    ) {
        if self.desk.is_new(context, from, request, hops, &body) {
            self.begin(context, Origin::Peer { node: from.clone(), request, hops: hops.max(1) }, body);
        }
    }

    fn begin<S: Storage>(&mut self, context: &mut Context<S>, origin: Origin, request: Request) {
        self.make_room(context, request.value_bytes());
        let has_room = self.has_room(request.value_bytes());
        let seen = match self.desk.admit(context, &request, has_room) {
            Ok(seen) => seen,
            Err(error) => return self.desk.reply(context, &origin, request.kind(), &request.key, Err(error)),
        };
        let id = context.new_request();
        let timeout = request.timeout.unwrap_or(context.start.config.request_timeout);
        let deadline = context.effects.now + timeout;
        let operation = Box::new(Coordination::new(id, origin, request, seen, context.effects.cause, deadline));
        self.desk.open(&operation);
        self.operations.insert(id, operation);
        self.with(context, id, |coordinator| coordinator.begin());
    }

    fn has_room(&self, value_bytes: u64) -> bool {
        let value_bytes = self.desk.value_bytes.saturating_add(value_bytes);
        self.operations.len() < limits::REQUESTS_MAX && value_bytes <= limits::VALUE_BYTES_UNDER_WAY_MAX
    }

    /// Answered requests that only listen for late answers make room for new ones, the oldest first. While a node is silent
    /// and not yet known to be dead, there may be as many of them as there is room.
    fn make_room<S: Storage>(&mut self, context: &mut Context<S>, value_bytes: u64) {
        let cause = context.effects.cause;
        while !self.has_room(value_bytes)
            && let Some(&id) = self.desk.answered.first()
        {
            self.with(context, id, |coordinator| coordinator.finish_late());
        }
        context.effects.cause = cause;
    }

    /// Does something for a request, and removes it if that ends it. Requests that have ended before are none any more.
    fn with<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        id: RequestId,
        work: impl FnOnce(&mut Coordinator<'_, S>),
    ) {
        let unanswered = self.operations.len().saturating_sub(self.desk.answered.len());
        let is_busy = u32::try_from(unanswered).is_ok_and(|count| count > context.start.config.busy_from);
        let Some(operation) = self.operations.get_mut(&id) else { return };
        let picture = context.routing().clone();
        let view = View::new(&picture, Position::of(&operation.request.key));
        let desk = &mut self.desk;
        work(&mut Coordinator { context, desk, picture: &picture, view, operation, is_busy, held: None });
        if matches!(operation.stage, Stage::Over) {
            self.operations.remove(&id);
        }
    }

    /// Does the same for all requests that are under way now, one after the other.
    fn with_each<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        is_meant: impl Fn(&Coordination) -> bool,
        mut work: impl FnMut(&mut Coordinator<'_, S>),
    ) {
        let meant = self.operations.iter().filter(|(_, operation)| is_meant(operation));
        let ids: Vec<RequestId> = meant.map(|(id, _)| *id).collect();
        for id in ids {
            self.with(context, id, |coordinator| {
                coordinator.context.effects.cause = coordinator.operation.cause;
                work(coordinator);
            });
        }
    }

    /// The timers that have come.
    pub(super) fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        while let Some(&(due, id)) = self.desk.timers.first()
            && due <= context.effects.now
        {
            self.desk.timers.pop_first();
            self.with(context, id, |coordinator| coordinator.on_due());
        }
    }

    /// A write has its turn at its key, unless it has ended meanwhile.
    pub(super) fn begin_turn<S: Storage>(&mut self, context: &mut Context<S>, id: RequestId) {
        self.with(context, id, |coordinator| {
            if matches!(coordinator.operation.stage, Stage::Queued) {
                coordinator.begin_reading();
            }
        });
    }

    /// Everybody has been asked the question of a round: judges it, if it is not over.
    pub(super) fn advance<S: Storage>(&mut self, context: &mut Context<S>, round: RequestId) {
        if let Some(&id) = self.desk.rounds.get(&round) {
            self.with(context, id, |coordinator| coordinator.advance());
        }
    }

    /// An answer of a replica or a fallback, this node included. Returns it if it answers no round.
    pub(super) fn on_answer<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        round: RequestId,
        result: Result<Answer, Refusal>,
    ) -> Option<Result<Answer, Refusal>> {
        let Some(&id) = self.desk.rounds.get(&round) else { return Some(result) };
        self.with(context, id, |coordinator| coordinator.on_answer(from, result));
        None
    }

    /// The answer of a node that a request was handed to.
    pub(super) fn on_forward_answer<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        id: RequestId,
        reply: Reply,
    ) {
        self.with(context, id, |coordinator| coordinator.on_forward_answer(from, reply));
    }

    /// Another member has reported its clock: writes that wait for that go on.
    pub(super) fn on_clock_report<S: Storage>(&mut self, context: &mut Context<S>) {
        let waits = |operation: &Coordination| matches!(operation.stage, Stage::CheckingClock);
        self.with_each(context, waits, |coordinator| coordinator.begin());
    }

    /// Writes that wait for dots of these slices try again.
    pub(super) fn mint_again<S: Storage>(&mut self, context: &mut Context<S>, slices: impl Fn(Slice) -> bool) {
        let waits = |operation: &Coordination| {
            matches!(operation.stage, Stage::Leasing { .. }) && slices(Position::of(&operation.request.key).slice())
        };
        self.with_each(context, waits, |coordinator| {
            let stage = mem::replace(&mut coordinator.operation.stage, Stage::Queued);
            let Stage::Leasing { seen } = stage else { unreachable!("only these were chosen") };
            coordinator.begin_writing(seen);
        });
    }

    /// These slices are routed in another way: their rounds begin again. Merging twice is merging once, so no answer is
    /// lost.
    pub(super) fn restart_rounds<S: Storage>(&mut self, context: &mut Context<S>, changed: &SortedSet<Slice>) {
        let concerned = |operation: &Coordination| changed.contains(&Position::of(&operation.request.key).slice());
        self.with_each(context, concerned, |coordinator| coordinator.restart_round());
        context.effects.cause = None;
    }

    /// Other nodes are down than before: stops waiting for those that went down, and asks those that came back.
    pub(super) fn review_rounds<S: Storage>(&mut self, context: &mut Context<S>, changed: &SortedSet<NodeId>) {
        self.with_each(context, |_| true, |coordinator| coordinator.review_round(changed));
        context.effects.cause = None;
    }

    /// Ends all requests as if their time were over: without a picture none can go on.
    pub(super) fn end_all<S: Storage>(&mut self, context: &mut Context<S>) {
        self.with_each(context, |_| true, |coordinator| coordinator.end_now());
        context.effects.cause = None;
    }
}

/// True if the picture names this node an owner of the key that takes new writes.
fn is_owner(picture: &Picture, at: Position) -> bool {
    picture.rings.ring().preference_list(at).primaries().contains(&picture.me)
}
