//! The coordinator of one request: its way from the first question to its end. Rounds, dots and forwarding have files of
//! their own.
//!
//! A write without a context first reads R answers and replaces exactly what they show; such writes of one key take turns.

use alloc::string::String;
use core::mem;
use core::time::Duration;

use super::desk::Desk;
use super::operation::{Coordination, Stage};
use super::quorum::View;
use super::{is_owner, retry};
use crate::causality::SiblingSet;
use crate::config::Strategy;
use crate::error::RequestError;
use crate::hash::Position;
use crate::limits;
use crate::node::Picture;
use crate::request::{Operation, Reply};
use crate::shard::clocks;
use crate::shard::store::Context;
use crate::storage::Storage;

/// A request, and everything that may change because of it.
pub(super) struct Coordinator<'a, S> {
    pub(super) context: &'a mut Context<S>,
    pub(super) desk: &'a mut Desk,
    pub(super) picture: &'a Picture,
    /// The picture at the position of the key.
    pub(super) view: View<'a>,
    pub(super) operation: &'a mut Coordination,
    /// True if so many requests are unanswered that none asks or waits for more than its quorum.
    pub(super) is_busy: bool,
    /// The set that this store held of the key when the write was minted, until the write is stored here: so its row is
    /// looked up once.
    pub(super) held: Option<SiblingSet>,
}

impl<S: Storage> Coordinator<'_, S> {
    /// The position of its key.
    pub(super) fn at(&self) -> Position {
        self.view.at
    }

    /// Begins the request. A TTL first becomes an expiry time, once this node knows that its clock is right.
    pub(super) fn begin(&mut self) {
        if self.operation.request.ttl_s.is_some() {
            if self.context.is_clock_unchecked() {
                self.operation.stage = Stage::CheckingClock;
                return;
            }
            let off_ms = self.context.clock_off_ms().unsigned_abs();
            if Duration::from_millis(off_ms) > limits::CLOCK_DRIFT_MAX {
                return self.end(Err(RequestError::ClockOff { node: self.picture.me.clone(), off_ms }));
            }
            self.operation.stage = Stage::Queued;
            self.operation.request.fix_deadline(self.context.wall_now());
        }
        self.route();
    }

    /// Coordinates the request here if this node owns the key, else hands it on.
    fn route(&mut self) {
        let at = self.at();
        if !is_owner(self.picture, at) {
            return self.hand_on();
        }
        let request = &self.operation.request;
        match &request.operation {
            Operation::Get => self.begin_reading(),
            // The versions that the last writer wins over, and a named write that is here already, must be read first.
            Operation::Write { context: Some(_), request_key: None, .. }
                if self.picture.config.strategies.of(&request.key) == Strategy::Siblings =>
            {
                self.begin_writing(None);
            }
            Operation::Write { .. } => match self.desk.queue(self.operation.id, &request.key) {
                Some(0) => self.begin_reading(),
                Some(_) => {}
                None => self.end(Err(RequestError::Overloaded)),
            },
        }
    }

    /// The timer of the request.
    pub(super) fn on_due(&mut self) {
        let now = self.context.effects.now;
        self.context.effects.cause = self.operation.cause;
        let deadline = self.operation.deadline;
        if self.operation.is_replied() && deadline <= now {
            return self.finish_late();
        }
        let lingering = self.operation.round().and_then(|round| round.linger_until);
        if lingering.is_some_and(|until| until <= now || deadline <= now) {
            return self.succeed();
        }
        if deadline <= now {
            return self.time_out();
        }
        match self.operation.stage {
            Stage::Forwarded(_) => self.forward_on_time(),
            Stage::Reading(_) | Stage::Writing { .. } => self.round_on_time(),
            Stage::CheckingClock | Stage::Queued | Stage::Leasing { .. } | Stage::Over => {}
        }
        self.reschedule();
    }

    fn time_out(&mut self) {
        match &self.operation.stage {
            Stage::Forwarded(_) => self.forward_timed_out(),
            Stage::CheckingClock => self.end(Err(RequestError::NotReady { reason: String::from(clocks::UNCHECKED) })),
            Stage::Queued | Stage::Leasing { .. } => self.end(Err(RequestError::Overloaded)),
            Stage::Reading(_) | Stage::Writing { .. } => self.miss(),
            Stage::Over => {}
        }
    }

    /// Ends the request because the node leaves its cluster.
    pub(super) fn end_now(&mut self) {
        match &self.operation.stage {
            Stage::Forwarded(_) => self.forward_timed_out(),
            Stage::Reading(round) | Stage::Writing { round, .. } if round.replied => _ = self.close(),
            Stage::Reading(round) | Stage::Writing { round, .. } if round.linger_until.is_some() => {
                self.succeed();
                self.close();
            }
            Stage::Reading(_) | Stage::Writing { .. } => self.miss(),
            Stage::CheckingClock | Stage::Queued | Stage::Leasing { .. } => {
                let reason = String::from("it is entering another cluster");
                self.end(Err(RequestError::NotReady { reason }));
            }
            Stage::Over => {}
        }
    }

    /// Sets the timer to the next thing that is due.
    pub(super) fn reschedule(&mut self) {
        let now = self.context.effects.now;
        let view = self.view;
        let operation = &mut *self.operation;
        let stage_due = match &operation.stage {
            Stage::Reading(round) | Stage::Writing { round, .. } => Some(round.due(view, now)),
            Stage::Forwarded(forwarded) => Some(forwarded.due()),
            Stage::CheckingClock | Stage::Queued | Stage::Leasing { .. } => None,
            Stage::Over => return,
        };
        let due = stage_due.map_or(operation.deadline, |due| due.min(operation.deadline));
        let before = mem::replace(&mut operation.due, due);
        // A timer that has just gone off was removed: it is inserted again even if its time is the same.
        if due != before || due <= now {
            self.desk.timers.remove(&(before, operation.id));
            self.desk.timers.insert((due, operation.id));
        }
    }

    /// Extra time for an answer, because of all the values that are under way.
    pub(super) fn burden(&self) -> Duration {
        retry::burden(self.desk.value_bytes, self.operation.deadline.since(self.context.effects.now))
    }

    /// Counts bytes of values that the request has been answered.
    pub(super) const fn hold_bytes(&mut self, bytes: u64) {
        self.operation.value_bytes += bytes;
        self.desk.value_bytes += bytes;
    }

    /// Ends the request with an answer.
    pub(super) fn end(&mut self, reply: Reply) {
        if !matches!(self.close(), Stage::Over) {
            self.reply(reply);
        }
    }

    pub(super) fn reply(&mut self, reply: Reply) {
        let Coordination { origin, request, .. } = &*self.operation;
        self.desk.reply(self.context, origin, request.kind(), &request.key, reply);
    }

    /// Ends the request without an answer. Returns its last stage.
    pub(super) fn close(&mut self) -> Stage {
        let operation = &mut *self.operation;
        let stage = mem::replace(&mut operation.stage, Stage::Over);
        if matches!(stage, Stage::Over) {
            return stage;
        }
        if let Stage::Reading(round) | Stage::Writing { round, .. } = &stage {
            self.desk.rounds.remove(&round.name);
        }
        self.desk.answered.remove(&operation.id);
        self.desk.value_bytes -= operation.value_bytes;
        self.desk.timers.remove(&(operation.due, operation.id));
        self.leave_turn();
        stage
    }

    pub(super) fn leave_turn(&mut self) {
        self.desk.leave_turn(self.context, self.operation.id, &self.operation.request.key);
    }
}
