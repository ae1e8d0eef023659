//! The life cycle of one request at its coordinator. Rounds, dot minting and forwarding have their own modules.
//!
//! A write without a context replaces exactly the versions that R replicas hold. It reads them first, unless
//! `optimistic_write` can do both in one round. Such writes are serialised per key.

use alloc::string::String;
use core::mem;
use core::time::Duration;

use super::coordination::{Coordination, Stage};
use super::quorum::{KeyRouting, Reach};
use super::retry;
use super::shared_state::SharedState;
use crate::causality::SiblingSet;
use crate::config::Strategy;
use crate::error::RequestError;
use crate::hash::Position;
use crate::layout::Active;
use crate::lease::Term;
use crate::limits;
use crate::node::RoutingSnapshot;
use crate::planted::planted;
use crate::request::{Operation, Reply};
use crate::shard::clocks;
use crate::shard::load_queue::Waiter;
use crate::shard::store::Context;
use crate::storage::Storage;

/// A request, together with all the state that handling it may change.
pub(super) struct Coordinator<'a, S> {
    pub(super) context: &'a mut Context<S>,
    pub(super) shared: &'a mut SharedState,
    pub(super) routing: &'a RoutingSnapshot,
    /// The routing state at the key's position.
    pub(super) view: KeyRouting<'a>,
    pub(super) operation: &'a mut Coordination,
    /// True if so many requests are pending that none should contact or wait for more than its quorum.
    pub(super) is_busy: bool,
    /// The locally stored set at the time of minting. It is cached until the local write, so that the row is read only
    /// once.
    pub(super) local_set: Option<SiblingSet>,
    pub(super) missing_dots: MissingDots,
}

/// The dots of this store that are not in the state on which a write builds. A new dot must not cover them, and a new
/// increment must not continue their run.
#[derive(Clone, Copy)]
pub(super) enum MissingDots {
    None,
    /// The local replica has them, and this is the last one.
    Stored(u64),
    /// Any dot up to this one may be missing.
    Unknown(u64),
}

impl<S: Storage> Coordinator<'_, S> {
    /// Returns the position of the key.
    pub(super) fn position(&self) -> Position {
        self.view.position
    }

    /// Starts the request. A TTL is first converted to an expiry time, once the local clock has been checked.
    pub(super) fn begin(&mut self) {
        if self.operation.request.ttl().is_some() {
            // A wrong clock would store a wrong expiry time, which no later correction of that clock changes.
            if self.awaits_clock_report() {
                self.operation.stage = Stage::CheckingClock;
                return;
            }
            if let Some(error) = self.clock_error() {
                return self.end(Err(error));
            }
            self.operation.has_unchecked_expiry = self.context.clocks.is_only_clock_in_region(self.context.effects.now);
            self.operation.stage = Stage::Queued;
            self.operation.request.set_expiry(self.context.clocks.wall_rounded_up(self.context.effects.now));
        }
        self.route();
    }

    /// Returns true if the request needs a quorum in another region: it has asked for that, or this region is still
    /// copying its keys. No other request depends on that region's clocks.
    fn needs_other_region(&self) -> bool {
        let rings = &self.routing.rings;
        let is_remote =
            |active: &Active| active.ring.owners().first().is_some_and(|owner| rings.is_remote(&owner.node));
        self.operation.reach == Reach::AllRegions
            || rings.writing(self.position().slice()).iter().any(|active| is_remote(active))
    }

    fn awaits_clock_report(&self) -> bool {
        if self.needs_other_region() {
            self.context.is_clock_unchecked_globally()
        } else {
            self.context.is_clock_unchecked()
        }
    }

    fn clock_error(&self) -> Option<RequestError> {
        let clocks = &self.context.clocks;
        let now = self.context.effects.now;
        let ahead_ms = if self.needs_other_region() { clocks.off_globally_ms(now) } else { clocks.off_ms(now) };
        let off_ms = ahead_ms.unsigned_abs();
        planted!(
            self.context.bugs(),
            JudgeClockByOtherRegion,
            off_ms = clocks.region_skews(now).map(|(_, ms)| ms.unsigned_abs()).fold(off_ms, u64::max)
        );
        let is_off = Duration::from_millis(off_ms) > limits::CLOCK_DRIFT_MAX;
        is_off.then(|| RequestError::ClockOff { node: self.routing.me.clone(), off_ms })
    }

    /// Returns true if the request may proceed with its expiry time. One that was set while this node was isolated is
    /// checked once another member is reachable: the request waits for that member's clock, and fails if it disagrees.
    pub(super) fn confirm_expiry(&mut self) -> bool {
        if !self.operation.has_unchecked_expiry {
            return true;
        }
        if self.awaits_clock_report() {
            return false;
        }
        let Some(error) = self.clock_error() else { return true };
        self.end(Err(error));
        false
    }

    /// Returns true if a read must wait for the other members' clocks, because it has found an expired value with a clock
    /// that has just started or jumped.
    pub(super) fn doubts_expiry(&self) -> bool {
        let Stage::Reading(round) = &self.operation.stage else { return false };
        let has_expired = |set: &SiblingSet| {
            set.live().filter_map(|(_, version)| version.value.expires_at()).any(|at| at <= round.expiry_check_time)
        };
        let is_client_read = self.operation.request.operation == Operation::Get;
        is_client_read && round.sets().any(has_expired) && self.context.is_clock_unchecked()
    }

    /// Returns the error for a write that may be stored, but cannot be acknowledged.
    pub(super) fn unknown_outcome(&self) -> RequestError {
        RequestError::Timeout { coordinator: self.routing.me.clone() }
    }

    /// Coordinates the request if this node owns the key, and otherwise forwards it.
    pub(super) fn route(&mut self) {
        if let Some(owner) = self.ordering_owner() {
            return self.forward_for_order(owner);
        }
        // Only an owner keeps the history of its own dots for the key, which a new dot must extend.
        if !self.routing.rings.will_own(&self.routing.me, self.position()) {
            return self.forward_request();
        }
        if self.operation.request.change().is_some() {
            // The request overlaps the read, and tells the sender that this owner is alive.
            self.request_leases(Term::First);
        }
        let request = &self.operation.request;
        if !self.has_rows_loaded() {
            return self.context.wait_for_rows(Waiter::Request { id: self.operation.id, key: request.key.clone() });
        }
        if request.operation == Operation::Get {
            return self.begin_reading();
        }
        if self.knows_what_to_replace() {
            return self.begin_writing(None);
        }
        // Two writes that read at the same time would miss each other, and become siblings. So they take turns.
        match self.shared.queue(self.operation.id, request, self.operation.reach) {
            Ok(0) => self.begin_queued_write(),
            Ok(_) => {}
            Err(error) => self.end(Err(error)),
        }
    }

    /// Returns true if the request can start without blocking on the disk, and without overtaking earlier work on its
    /// key that waits for it.
    fn has_rows_loaded(&self) -> bool {
        let context = &*self.context;
        let key = &self.operation.request.key;
        match self.operation.request.operation {
            // A read need not wait for the local replica, because the others may make up its quorum.
            Operation::Get => !context.loading.has_request(key),
            _ => !context.loading.has_key(key) && context.is_loaded(|| context.prefetch_for_write(key)),
        }
    }

    /// Returns true if the request is a put or delete that needs no read, because its context says what it replaces.
    fn knows_what_to_replace(&self) -> bool {
        let request = &self.operation.request;
        let Operation::Write { request_key, .. } = &request.operation else { return false };
        let has_context = self.operation.context.is_some();
        // Only a read can find an earlier attempt, which another owner may have coordinated.
        let may_be_retry = request_key.is_some();
        // Under last-writer-wins, a write replaces all that a quorum holds, whatever its context.
        let keeps_siblings = || self.routing.config.strategies.of(&request.key) == Strategy::Siblings;
        has_context && !may_be_retry && keeps_siblings()
    }

    /// Handles the request's timer.
    pub(super) fn on_due(&mut self) {
        let now = self.context.effects.now;
        self.context.effects.cause = self.operation.cause;
        let deadline = self.operation.deadline;
        if self.operation.is_replied() && deadline <= now {
            return self.close_and_read_repair();
        }
        let lingering = self.operation.round().and_then(|round| round.linger_until);
        // A request that lingers has met its quorum, so it succeeds even at its deadline.
        if lingering.is_some_and(|until| until <= now || deadline <= now) {
            return self.succeed();
        }
        if deadline <= now {
            return self.time_out();
        }
        match self.operation.stage {
            Stage::Forwarded(_) => self.forward_on_time(),
            Stage::Reading(_) | Stage::Writing { .. } => self.round_on_time(),
            Stage::Renewing(_) => self.renew_leases(),
            Stage::CheckingClock | Stage::Queued | Stage::Leasing { .. } | Stage::Finished => {}
        }
        self.reschedule();
    }

    fn time_out(&mut self) {
        match &self.operation.stage {
            Stage::Forwarded(_) => self.forward_timed_out(),
            Stage::CheckingClock => self.end(Err(RequestError::NotReady { reason: String::from(clocks::UNCHECKED) })),
            Stage::Queued | Stage::Leasing { .. } => self.end(Err(RequestError::Overloaded)),
            Stage::Renewing(_) => self.end(Err(RequestError::Abandoned)),
            Stage::Reading(_) | Stage::Writing { .. } => self.fail_quorum(),
            Stage::Finished => {}
        }
    }

    /// Ends the request because the node is leaving its cluster.
    pub(super) fn abort(&mut self) {
        match &self.operation.stage {
            Stage::Forwarded(_) => self.forward_timed_out(),
            Stage::Reading(round) | Stage::Writing { round, .. } if round.replied => _ = self.close(),
            Stage::Reading(round) | Stage::Writing { round, .. } if round.linger_until.is_some() => {
                self.succeed();
                self.close();
            }
            Stage::Reading(_) | Stage::Writing { .. } => self.fail_quorum(),
            Stage::CheckingClock | Stage::Queued | Stage::Renewing(_) | Stage::Leasing { .. } => {
                let reason = String::from("it is entering another cluster");
                self.end(Err(RequestError::NotReady { reason }));
            }
            Stage::Finished => {}
        }
    }

    /// Sets the timer to the request's next due time.
    pub(super) fn reschedule(&mut self) {
        let now = self.context.effects.now;
        let view = self.view;
        let operation = &mut *self.operation;
        let stage_due = match &operation.stage {
            Stage::Reading(round) | Stage::Writing { round, .. } => Some(round.due(view, now)),
            Stage::Forwarded(forwarded) => Some(forwarded.due()),
            Stage::Renewing(renewing) => Some(renewing.due),
            Stage::CheckingClock | Stage::Queued | Stage::Leasing { .. } => None,
            Stage::Finished => return,
        };
        let due = stage_due.map_or(operation.deadline, |due| due.min(operation.deadline));
        let before = mem::replace(&mut operation.due, due);
        // A timer that has just fired was removed, so reinsert it even if the time is unchanged.
        if due != before || due <= now {
            self.shared.timers.remove(&(before, operation.id));
            self.shared.timers.insert((due, operation.id), ());
        }
    }

    /// Returns the extra time to allow for a response, given the value bytes in flight.
    pub(super) fn transfer_time(&self) -> Duration {
        retry::transfer_time(self.shared.value_bytes, self.operation.deadline.since(self.context.effects.now))
    }

    /// Accounts for value bytes that the request has received.
    pub(super) const fn hold_bytes(&mut self, bytes: u64) {
        self.operation.value_bytes += bytes;
        self.shared.value_bytes += bytes;
    }

    /// Ends the request and sends the reply. A write that may be stored never gets an error that promises otherwise.
    pub(super) fn end(&mut self, reply: Reply) {
        let reply = match reply {
            // The client would take the write for undone, although it may still appear.
            Err(error) if self.operation.may_be_stored && !error.may_have_taken_effect() => Err(self.unknown_outcome()),
            reply => reply,
        };
        if !matches!(self.close(), Stage::Finished) {
            self.reply(reply);
        }
    }

    pub(super) fn reply(&mut self, reply: Reply) {
        if self.operation.request.change().is_some() {
            return self.reply_to_changes(&reply);
        }
        self.reply_to_combined_puts(&reply);
        let Coordination { origin, request, .. } = &*self.operation;
        self.shared.reply(self.context, origin, request.kind(), &request.key, reply);
    }

    /// Ends the request without replying, and returns its last stage.
    pub(super) fn close(&mut self) -> Stage {
        self.end_proposal();
        let operation = &mut *self.operation;
        let stage = mem::replace(&mut operation.stage, Stage::Finished);
        if matches!(stage, Stage::Finished) {
            return stage;
        }
        if let Stage::Reading(round) | Stage::Writing { round, .. } = &stage {
            self.shared.rounds.remove(&round.id);
        }
        self.shared.replied.remove(&operation.id);
        self.shared.value_bytes -= operation.value_bytes;
        self.shared.timers.remove(&(operation.due, operation.id));
        self.dequeue();
        stage
    }

    pub(super) fn dequeue(&mut self) {
        self.shared.dequeue(self.context, self.operation.id, &self.operation.request.key);
    }
}
