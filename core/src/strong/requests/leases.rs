//! Drops late writes: the leader accepts a write only while its client waits for it. From then on, the key queues and
//! the log keep it ahead of later writes. While it asks, those wait too, because one of them may be the client's next.
//! [`crate::lease`] has the protocol.

use alloc::collections::BTreeSet;
use core::time::Duration;

use super::Requests;
use super::request::{Request, RequestNumber, State};
use crate::cluster_version::ClusterVersion;
use crate::id::{NodeId, RequestId};
use crate::lease::{Grant, Renewal, Term};
use crate::message::StrongMessage;
use crate::planted::planted;
use crate::strong::context::Context;
use crate::time::Time;
use crate::transaction::{Op, StrongError, StrongKey, StrongQuery};

fn keys_of(request: &Request) -> BTreeSet<StrongKey> {
    match (request.program(), &request.query) {
        (Some(program), _) => program.all_keys(),
        (None, StrongQuery::Transact { transaction, .. }) => transaction.ops().map(Op::key).cloned().collect(),
        _ => BTreeSet::new(),
    }
}

impl Requests {
    /// Returns the lease to send with a request, if it needs one.
    pub(super) fn grant<S>(&self, context: &Context<S>, number: RequestNumber) -> Option<Grant> {
        let request = self.pending.get(number)?;
        if !request.query.is_proposal() || context.cluster_version() < ClusterVersion::KEPT_WRITES {
            return None;
        }
        request.lease.grant(context.node(), RequestId(number), context.now(), context.wall)
    }

    /// Returns true if a request may proceed. Otherwise it fails, or waits for the renewal of its lease.
    pub(super) fn check_lease<S>(&mut self, context: &mut Context<S>, number: RequestNumber) -> bool {
        planted!(context.bugs(), ApplyLateWrite, return true);
        let now = context.now();
        let Some(lease) = self.pending.lease_mut(number) else { return false };
        if lease.is_valid(now) {
            return true;
        }
        if lease.is_revoked() {
            self.pending.finish(context, number, Err(StrongError::Abandoned));
            return false;
        }
        if let Some((grantor, renewal)) = self.renewals.request(lease, RequestId(number), Term::Renewed, now) {
            context.send(grantor, StrongMessage::RenewLease(renewal));
        }
        self.pending.set_state(number, State::Renewing);
        let keys = self.pending.get(number).map(keys_of).unwrap_or_default();
        self.held_up.insert(number, keys);
        false
    }

    /// Returns true unless an earlier write of one of its keys waits for a renewal. The request then waits too.
    pub(super) fn is_next_for_its_keys(&mut self, now: Time, number: RequestNumber) -> bool {
        if self.held_up.is_empty() {
            return true;
        }
        // Those behind it may have been dispatched before it.
        self.may_resume_renewing |= self.held_up.remove(&number).is_some();
        let keys = self.pending.get(number).map(keys_of).unwrap_or_default();
        let mut is_next = true;
        for (earlier, _) in self.held_up.range(..number).filter(|(_, theirs)| !theirs.is_disjoint(&keys)) {
            let Some(lease) = self.pending.lease_mut(*earlier) else { continue };
            if lease.grantor().is_some_and(|grantor| self.renewals.is_silent(grantor, now)) {
                lease.revoke();
            }
            is_next &= lease.is_revoked();
        }
        if !is_next {
            self.pending.set_state(number, State::Renewing);
        }
        is_next
    }

    /// Dispatches the writes that wait for renewals again, in the order of their arrival.
    pub(super) fn retry_renewing(&mut self) {
        self.held_up.retain(|number, _| self.pending.get(*number).is_some());
        self.pending.retry_renewing();
    }

    /// Tells the leader for how long the client of a forwarded write still waits.
    pub(in crate::strong) fn on_renewal<S>(&self, context: &mut Context<S>, from: &NodeId, renewal: Renewal) {
        let request = self.pending.get(renewal.request.0).filter(|request| request.lease.has_waiting_client());
        let left = request.map(|request| request.until.since(context.now())).filter(|left| !left.is_zero());
        context.send(from.clone(), StrongMessage::LeaseResponse { renewal, left });
    }

    /// Handles the response to a request for a renewal.
    pub(in crate::strong) fn on_lease_response(
        &mut self,
        now: Time,
        from: &NodeId,
        renewal: Renewal,
        left: Option<Duration>,
    ) {
        self.renewals.note_response(from, renewal, now);
        let RequestId(number) = renewal.holder;
        if let Some(lease) = self.pending.lease_mut(number) {
            lease.renew(from, renewal, left);
        }
        self.may_resume_renewing = true;
    }
}
