//! Runs the check of this store's identity, and passes a new actor to the member list, the layouts and the shards.

use crate::id::{ActorId, NodeId};
use crate::message::IdentityVerdict;
use crate::node::Node;
use crate::node::local_store::NewActor;
use crate::storage::Storage;

impl<S: Storage> Node<S> {
    pub(super) fn identity_on_time(&mut self) {
        if let Some(new) = self.local_store.finish_check(&self.context, &self.membership, self.layouts.history()) {
            self.renew_identity(new);
        }
        self.local_store.on_time(&mut self.context, self.membership.me(), self.layouts.history());
    }

    pub(super) fn on_verdict(&mut self, from: NodeId, actor: ActorId, nonce: u64, verdict: IdentityVerdict) {
        // The response is for another process of this store, or for its previous actor.
        if actor != self.actor() || nonce != self.local_store.nonce() {
            return;
        }
        let history = self.layouts.history();
        if let Some(new) = self.local_store.on_verdict(&self.context, &self.membership, history, from, verdict) {
            self.renew_identity(new);
        }
    }

    pub(super) fn on_forgotten(&mut self, reason: &str) {
        if let Some(new) = self.local_store.on_forgotten(&self.context, reason) {
            self.renew_identity(new);
        }
    }

    pub(super) fn rejoin_as_new_store(&mut self, reason: &str) {
        let new = self.local_store.rejoin(self.context.now(), self.actor(), reason);
        self.renew_identity(new);
    }

    /// Continues in this cluster under a new actor, and publishes the routing snapshot again.
    fn renew_identity(&mut self, new: NewActor) {
        self.mint_actor(new);
        self.routing.repeat();
    }

    /// Switches to a new actor. Afterwards no slice counts as synced.
    pub(super) fn mint_actor(&mut self, new: NewActor) {
        let (effects, events) = self.local_store.mint_actor(&mut self.context, &mut self.membership, new);
        self.apply_membership_effects(effects);
        self.layouts.reset_synced();
        events.into_iter().for_each(|event| self.context.notify_shards(event));
    }
}
