//! Drops late writes: a write gets its dot only while its client waits for it. [`crate::lease`] has the protocol.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;
use core::{iter, mem};

use super::Requests;
use super::coordination::{BeforeRenewal, CombinedWrite, Coordination, Origin, Purpose, Removable, Renewing, Stage};
use super::coordinator::Coordinator;
use crate::causality::SiblingSet;
use crate::change::{Change, Edit, Expiry};
use crate::error::RequestError;
use crate::id::{NodeId, Token};
use crate::lease::{Lease, RENEWAL_RETRY, Renewal, Term};
use crate::message::ShardMessage;
use crate::planted::planted;
use crate::request::Request;
use crate::shard::store::Context;
use crate::storage::{Storage, StorageError};
use crate::time::{Time, WallTime};

impl Coordination {
    /// Yields the origin and the lease of this request, and of each change that is combined with it.
    fn leases(&mut self) -> impl Iterator<Item = (&Origin, &mut Lease)> {
        let combined = self.combined.iter_mut().map(|change| (&change.origin, &mut change.lease));
        iter::once((&self.origin, &mut self.lease)).chain(combined)
    }

    /// Lets a combined change take the place of this request, and returns the one that had it.
    pub(super) fn exchange(&mut self, change: CombinedWrite) -> CombinedWrite {
        CombinedWrite {
            origin: mem::replace(&mut self.origin, change.origin),
            lease: mem::replace(&mut self.lease, change.lease),
            request: mem::replace(&mut self.request, change.request),
            cause: mem::replace(&mut self.cause, change.cause),
        }
    }
}

#[expect(clippy::redundant_closure_for_method_calls, reason = "a method path is not generic over the lifetime")]
impl Requests {
    /// Records that a client of this node has given up.
    pub(in crate::shard) fn on_abandoned(&mut self, token: Token) {
        let mut leases = self.operations.values_mut().flat_map(|operation| operation.leases());
        if let Some((_, lease)) = leases.find(|(origin, _)| matches!(origin, Origin::Client(own) if *own == token)) {
            lease.revoke();
        }
    }

    /// Renews the lease of a write that this node has forwarded. Returns the longest that the term may last, or `None`
    /// if its client no longer waits.
    pub(in crate::shard) fn renew_lease(&mut self, renewal: Renewal, now: Time) -> Option<Duration> {
        let operation = self.operations.get_mut(&renewal.request)?;
        // A client that has given up may have sent its next write, which this one must not replace.
        if !operation.lease.has_waiting_client() {
            return None;
        }
        let Stage::Forwarded(forwarded) = &mut operation.stage else { return None };
        // With a lease the owner may apply the change, so it can no longer be taken back and sent to another.
        if forwarded.purpose == Purpose::OrderWithheld {
            forwarded.purpose = Purpose::OrderGranted;
        }
        let left = operation.deadline.since(now);
        match renewal.term {
            _ if left.is_zero() => None,
            Term::First => Some(operation.lease.first_term_left(now)),
            Term::Renewed => Some(left),
        }
    }

    /// Handles the response to a request for a renewal.
    pub(in crate::shard) fn on_lease_response<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        renewal: Renewal,
        left: Option<Duration>,
    ) {
        self.shared.renewals.note_response(from, renewal, context.effects.now);
        let Some(operation) = self.operations.get_mut(&renewal.holder) else { return };
        operation.leases().for_each(|(_, lease)| lease.renew(from, renewal, left));
        self.with_coordinator(context, renewal.holder, |coordinator| coordinator.renew_leases());
    }
}

impl<S: Storage> Coordinator<'_, S> {
    /// Returns true if the write, and all changes that are combined with it, may get their dots now.
    pub(super) fn holds_leases(&self) -> bool {
        planted!(self.context.bugs(), ApplyLateWrite, return true);
        let now = self.context.effects.now;
        let operation = &*self.operation;
        // Changes that only move to other dots have taken effect already, and keep their timestamps.
        let has_taken_effect = !operation.applied.is_empty();
        if has_taken_effect {
            return true;
        }
        operation.lease.is_valid(now) && operation.combined.iter().all(|change| change.lease.is_valid(now))
    }

    /// Suspends a write until its leases are renewed. `seen` is the result of its read.
    pub(super) fn begin_renewing(&mut self, seen: Option<SiblingSet>) {
        if self.operation.before_renewal.is_none() {
            match self.before_renewal(seen.as_ref()) {
                Ok(before) => self.operation.before_renewal = Some(Box::new(before)),
                Err(error) => return self.forward_or_fail(RequestError::Storage(error)),
            }
        }
        let renewing = Renewing { seen, due: self.context.effects.now };
        self.enter(Stage::Renewing(Box::new(renewing)));
        self.renew_leases();
    }

    fn before_renewal(&mut self, seen: Option<&SiblingSet>) -> Result<BeforeRenewal, StorageError> {
        let (state, _) = self.merge_with_local(seen)?;
        let local = self.local_set.take().expect("the set was just loaded");
        self.observe_timestamps(&state);
        Ok(BeforeRenewal {
            held: local.context().clone(),
            timestamp: self.next_timestamp(),
            time: self.effective_time(),
            removable: self.removable(&state),
            state,
        })
    }

    /// Moves a renewed increment behind what this store has written meanwhile, so that it can continue its run.
    pub(super) fn catch_up_with_run(&mut self, seen: Option<SiblingSet>) {
        // Any other effect could undo its client's next write. An increment removes only what is already hidden, and
        // asking again would starve it on a busy counter.
        if !self.only_increments() {
            self.end_renewals();
            return self.begin_renewing(seen);
        }
        match self.before_renewal(seen.as_ref()) {
            Ok(before) => self.operation.before_renewal = Some(Box::new(before)),
            Err(error) => return self.forward_or_fail(RequestError::Storage(error)),
        }
        self.begin_writing(seen);
    }

    fn only_increments(&self) -> bool {
        let combined = self.operation.combined.iter().map(|other| &other.request);
        let mut changes = iter::once(&self.operation.request).chain(combined).map(Request::change);
        changes
            .all(|change| matches!(change, Some(Change { edit: Edit::Add(_), expiry: Expiry::Keep, replace: false })))
    }

    fn removable(&self, state: &SiblingSet) -> Removable {
        let slice = self.position().slice();
        Removable {
            watermark: self.context.watermark(slice),
            horizon: self.context.horizon_of(slice, [state]),
            confirmed: self.context.confirmed_upto(&self.operation.request.key),
        }
    }

    /// Voids the renewals so far. They do not cover what the write finds from now on, which may be its client's next.
    pub(super) fn end_renewals(&mut self) {
        let now = self.context.effects.now;
        self.operation.before_renewal = None;
        self.operation.leases().for_each(|(_, lease)| lease.end_renewal(now));
    }

    /// Returns the time as of which the write takes effect, on the clock that judges expiry.
    pub(super) fn effective_time(&self) -> WallTime {
        match &self.operation.before_renewal {
            Some(before) => before.time,
            None => self.context.expiry_clock(),
        }
    }

    /// Returns true if the write cannot take effect as of its request for a renewal.
    pub(super) fn is_renewal_outdated(&self) -> bool {
        let Some(before) = &self.operation.before_renewal else { return false };
        if before.removable != self.removable(&before.state) {
            return true;
        }
        // Other nodes may have removed what has expired since, so the write must not extend it.
        let now = self.context.expiry_clock();
        before.state.lifetimes().any(|(.., lifetime)| lifetime.has_expired(now) && !lifetime.has_expired(before.time))
    }

    /// Requests the renewals that are due, and continues the write once it needs none.
    pub(super) fn renew_leases(&mut self) {
        if !matches!(self.operation.stage, Stage::Renewing(_)) {
            return;
        }
        self.request_leases(Term::Renewed);
        self.drop_abandoned();
        let is_ready = self.holds_leases();
        let Stage::Renewing(renewing) = &mut self.operation.stage else { return };
        if is_ready {
            let seen = renewing.seen.take();
            self.begin_writing(seen);
        } else {
            renewing.due = self.context.effects.now + RENEWAL_RETRY;
            self.reschedule();
        }
    }

    /// Asks for this term of each lease that is not valid.
    pub(super) fn request_leases(&mut self, term: Term) {
        let now = self.context.effects.now;
        let slice = self.position().slice();
        let id = self.operation.id;
        let delays_others =
            !self.operation.combined.is_empty() || self.shared.second_in_queue(self.operation).is_some();
        self.context.effects.cause = self.operation.cause;
        for (_, lease) in self.operation.leases().filter(|(_, lease)| !lease.is_valid(now)) {
            // A write that has come back to its first node has outlived at least one layout.
            if lease.grantor() == Some(&self.routing.me) {
                lease.revoke();
            }
            if let Some((grantor, renewal)) = self.shared.renewals.request(lease, id, term, now) {
                self.context.send(grantor, slice, ShardMessage::RenewLease(renewal));
            }
            // One unreachable node must not hold up the other writes of the key. The write has no dot yet, so it can be
            // rejected.
            if delays_others && lease.grantor().is_some_and(|grantor| self.shared.renewals.is_silent(grantor, now)) {
                lease.revoke();
            }
        }
    }

    /// Rejects the writes whose leases are revoked. The request ends if none is left.
    fn drop_abandoned(&mut self) {
        let operation = &mut *self.operation;
        let mut dropped: Vec<_> = operation.combined.extract_if(.., |one| one.lease.is_revoked()).collect();
        if operation.lease.is_revoked() && !operation.combined.is_empty() {
            let next = operation.combined.remove(0);
            dropped.push(operation.exchange(next));
        }
        for CombinedWrite { origin, request, cause, .. } in dropped {
            self.context.effects.cause = cause;
            self.shared.reply(self.context, &origin, request.kind(), &request.key, Err(RequestError::Abandoned));
        }
        self.context.effects.cause = self.operation.cause;
        if self.operation.lease.is_revoked() {
            self.end(Err(RequestError::Abandoned));
        }
    }
}
