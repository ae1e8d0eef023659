//! Adopts new layouts and rebalancing progress, each durable before the node acts on it, and leaves the cluster once
//! this node's data is handed off.

use crate::event::EventKind;
use crate::id::NodeId;
use crate::layout::{Layout, LayoutGossip, LayoutId, MergeOutcome};
use crate::membership;
use crate::node::{Node, Output, left_members};
use crate::storage::Storage;

impl<S: Storage> Node<S> {
    pub(super) fn on_layout(&mut self, from: NodeId, gossip: &LayoutGossip) {
        if !self.layouts.history().equals_gossip(gossip) {
            // Two operators have forced different layouts with the same version. All nodes pick the same one; the event
            // alerts the operators.
            if let Some(version) = self.layouts.history().disagreement(gossip) {
                self.context.effects.event(|| EventKind::TwoLayouts { other: from.clone(), version });
            }
            self.learn_layout(gossip);
            self.layouts.update_if_behind(&self.context, from, gossip);
        }
        self.local_store.note_layout_received();
    }

    pub(super) fn learn_layout(&mut self, gossip: &LayoutGossip) {
        let known = self.layouts.newest();
        let was_alone = known.len() == 1 && known.is_owner(self.id());
        let had_peers = known.has_had_peers();
        let MergeOutcome { newer, changed } = self.layouts.merge_gossip(&self.context, gossip);
        if newer {
            // A sole owner saves the next layout before it reveals its vote. If it learns of other owners from a peer, its
            // store is a stale copy. That is saved first, because the saved layout would hide it.
            let newest = self.layouts.newest();
            if was_alone && (newest.len() > 1 || newest.has_had_peers() && !had_peers) {
                self.on_forgotten("a layout names other owners, and this store has forgotten them");
            }
            self.layout_changed();
        } else if changed {
            // Slices that are settled on other nodes become settled here too, once that is durable.
            if !self.layouts.history().is_routed_by(self.layouts.rings()) {
                self.save_layout();
            }
            self.update_progress();
        }
    }

    /// Adopts a layout that this node decided or forced, and sends it to all owners.
    pub(super) fn follow(&mut self, layout: Layout) -> LayoutId {
        let id = layout.id();
        self.layouts.append(&self.context, layout);
        self.layout_changed();
        self.user_events.announcements.announce_layout(self.context.now(), id.version, self.layouts.newest().len());
        self.layouts.send_to_owners(&mut self.context, &self.membership);
        id
    }

    /// Persists a newer layout before any node or shard uses it, then passes it to the other parts and gossips it.
    pub(super) fn layout_changed(&mut self) {
        self.layouts.restart_progress(&mut self.context);
        let before = self.layouts.rings().layout();
        self.peer_stores.note_replaced(&mut self.context, &self.membership, before, self.layouts.newest());
        self.save_layout();
        self.consensus.on_layout(&mut self.context, self.layouts.history());
        self.update_progress();
        self.reconciler.restart_delay();
        self.local_store.check_with_new_owners(&self.context, self.layouts.history());
        self.departure.on_layout(&mut self.context, self.membership.me(), self.layouts.newest());
        self.layouts.gossip_now(&mut self.context, &self.membership);
    }

    pub(super) fn update_progress(&mut self) {
        if self.layouts.advance(&self.context, &self.membership, self.reconciler.dead_since()) {
            self.save_layout();
        }
        self.layouts.prune(&mut self.context);
    }

    fn save_layout(&mut self) {
        self.report_cluster_version();
        self.layouts.save(&mut self.context);
    }

    pub(super) fn layouts_on_time(&mut self) {
        if self.layouts.is_evaluation_due(self.context.now()) {
            self.update_progress();
        }
        if self.layouts.on_time(&mut self.context, &self.membership) {
            // A member that reads were waiting for may have died.
            self.update_progress();
            self.layouts.send_caught_up(&mut self.context, &self.membership);
            if let Some(other) = self.context.rng.pick(&self.membership.live_peers()) {
                self.layouts.send_digest(&mut self.context, other.clone());
            }
        }
    }

    pub(super) fn leave_if_handed_off(&mut self) {
        if self.departure.has_handed_off_all() && self.group.may_leave(&self.context) && self.rings().is_all_settled() {
            self.leave_now();
        }
    }

    /// Announces that this node has left permanently. The other members no longer wait for its responses, so this store
    /// sends none. A process that starts with it joins as a new store.
    pub(super) fn leave_now(&mut self) {
        let mut effects = membership::Effects::default();
        left_members::announce(&mut self.membership, self.context.now(), self.layouts.history(), &mut effects);
        self.rejoin_as_new_store("this store has left permanently");
        self.apply_membership_effects(effects);
        self.context.effects.event_as_cause(|| EventKind::Left);
        self.context.effects.push(Output::Left);
    }
}
