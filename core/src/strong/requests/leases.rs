//! Drops late writes: the leader accepts a write only while its client waits for it. From then on, the key queues and
//! the log keep it ahead of later writes. [`crate::lease`] has the protocol.

use core::time::Duration;

use super::Requests;
use super::request::{RequestNumber, State};
use crate::cluster_version::ClusterVersion;
use crate::id::{NodeId, RequestId};
use crate::lease::{Grant, Renewal};
use crate::message::StrongMessage;
use crate::planted::planted;
use crate::strong::context::Context;
use crate::time::Time;
use crate::transaction::StrongError;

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
        if let Some((grantor, renewal)) = self.renewals.request(lease, RequestId(number), now) {
            context.send(grantor, StrongMessage::RenewLease(renewal));
        }
        self.pending.set_state(number, State::Renewing);
        false
    }

    /// Tells the leader for how long the client of a forwarded write still waits.
    pub(in crate::strong) fn on_renewal<S>(&self, context: &mut Context<S>, from: &NodeId, renewal: Renewal) {
        let request = self.pending.get(renewal.request.0).filter(|request| request.lease.has_waiting_client());
        let left = request.map(|request| request.until.since(context.now())).filter(|left| !left.is_zero());
        context.send(from.clone(), StrongMessage::LeaseAnswer { renewal, left });
    }

    /// Handles the response to a request for a renewal.
    pub(in crate::strong) fn on_lease_answer(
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
        if self.pending.get(number).is_some_and(|request| request.state == State::Renewing) {
            self.pending.retry(number);
        }
    }
}
