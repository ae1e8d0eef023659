//! Orders the changes of a key of the Redis port: its first responsive owner coordinates them all, so that `INCR`
//! returns no number twice. Other changes merge wherever they arrive, which is faster and needs no particular owner.
//!
//! Two nodes must not apply one change, so a change that was sent to a crashed owner would have an unknown outcome.
//! Its lease is therefore withheld, and the owner asks for it on arrival. If it stays silent, the sender takes the change
//! back, and tries the next owner. An owner that is merely slow keeps its place.

use alloc::boxed::Box;

use super::coordination::{Coordination, Origin, Purpose, Stage};
use super::coordinator::Coordinator;
use super::forwarding::UNRESPONSIVE_PENALTY;
use super::quorum::Reach;
use crate::change::is_redis_key;
use crate::cluster_version::ClusterVersion;
use crate::id::NodeId;
use crate::storage::Storage;

impl<S: Storage> Coordinator<'_, S> {
    /// Returns the owner that orders the request, if it needs one and that is not this node.
    pub(super) fn ordering_owner(&self) -> Option<NodeId> {
        let Coordination { origin, request, reach, .. } = &*self.operation;
        let rings = &self.routing.rings;
        let is_redis_change = request.change().is_some() && is_redis_key(request.key.as_str());
        // Only the client's own node chooses. Owners that disagree about liveness could pass a change back and forth.
        let is_from_client = matches!(origin, Origin::Client(_));
        let is_ordered = is_redis_change
            && is_from_client
            && *reach == Reach::Local
            && rings.layout().cluster_version() >= ClusterVersion::KEPT_WRITES;
        if !is_ordered {
            return None;
        }
        let now = self.context.effects.now;
        let is_passed_over =
            |owner: &NodeId| self.shared.passed_over_until.get(owner).is_some_and(|until| now < *until);
        let owners = rings.ring().preference_list(self.position()).primaries();
        let mut earlier = owners.iter().take_while(|owner| **owner != self.routing.me);
        earlier.find(|owner| !self.routing.down.contains(*owner) && !is_passed_over(owner)).cloned()
    }

    pub(super) fn forward_for_order(&mut self, owner: NodeId) {
        self.operation.lease.withhold();
        self.begin_forwarding(owner, Purpose::OrderWithheld);
    }

    /// Routes a forwarded change again, which has not taken effect. Under a new id, it has no lease that the owners
    /// tried so far could renew.
    pub(super) fn take_back(&mut self) {
        let Stage::Forwarded(forwarded) = self.close() else { return };
        let until = self.context.effects.now + UNRESPONSIVE_PENALTY;
        for owner in forwarded.tried.keys() {
            self.shared.unresponsive_until.insert(owner.clone(), until);
            self.shared.passed_over_until.insert(owner.clone(), until);
        }
        let id = self.context.next_request_id();
        let operation = &*self.operation;
        let again = Coordination { id, stage: Stage::Queued, due: operation.deadline, ..operation.clone() };
        self.shared.to_route = Some(Box::new(again));
    }
}
