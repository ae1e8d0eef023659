//! The coordination of the control plane's parts: each input goes to the part that it concerns, and that part's result
//! to the others. No state belongs here, nor any logic that needs only one part.

mod identity;
mod join;
mod layout;
mod members;
mod proposals;

use super::store_identities::StoreIdentity;
use super::{FromShard, Input, Node};
use crate::broadcast::BroadcastMessage;
use crate::cluster_version::ClusterVersion;
use crate::event::EventKind;
use crate::id::NodeId;
use crate::membership::{Membership, State};
use crate::message::{Envelope, Message, NodeMessage};
use crate::storage::Storage;
use crate::time::Time;

impl<S: Storage> Node<S> {
    /// Saves this boot, then resumes or bootstraps a cluster if there is no other node to join.
    pub(super) fn on_start(&mut self, has_new_actor: bool) {
        let boot = self.boot();
        self.context.effects.event_as_cause(|| EventKind::Started { boot });
        self.local_store.save(&mut self.context, self.membership.me());
        self.saved_members.save(&mut self.context, &self.membership);
        self.membership.peers().for_each(|member| members::publish_address(&mut self.context, member));
        if has_new_actor && self.context.has_cluster() {
            self.resume_single_node();
        }
        if !self.context.has_cluster() && !self.joining.has_seeds() {
            self.bootstrap();
        }
    }

    pub(super) fn on_input(&mut self, input: Input) {
        let Self { context, membership, .. } = self;
        match input {
            Input::Message { from, envelope } => self.on_message(from, envelope),
            Input::PeerVersion { node, level: cluster_version } => {
                self.versions.record(context.now(), membership, self.layouts.history(), node, cluster_version);
            }
            Input::Refused { node, address, reason } => self.on_refused(&node, Some(&address), reason),
            Input::Timer => {}
            Input::Durable { upto } => context.note_durable(upto),
            Input::Shard(event) => self.on_shard(event.0),
            Input::Listed(listing) => self.joining.on_listing(context, membership, listing),
            Input::Introduce { token, invitee } => {
                self.joining.introductions.begin(context, membership, token, invitee);
            }
            Input::ChangeLayout { token, request } => self.on_layout_request(token, request),
            Input::Leave { token } => self.on_leave_request(token),
            Input::Fire { token, name, payload } => self.user_events.fire(context, membership, token, name, payload),
            Input::Query { token, request } => {
                self.user_events.set_health(self.health());
                self.user_events.send_query(&mut self.context, &self.membership, token, request);
            }
            Input::CancelQueries { ids } => self.user_events.cancel_queries(&ids),
            Input::Respond { token, requester, id, payload } => {
                self.user_events.respond(context, token, &requester, id, payload);
            }
            Input::QueryFailed { requester, id } => {
                if self.layouts.newest().cluster_version() >= ClusterVersion::FAILED_QUERIES {
                    self.user_events.report_failure(context, &requester, id);
                }
            }
            Input::Stop => {
                context.effects.event_as_cause(|| EventKind::Stopped);
                if context.has_cluster() {
                    self.update_membership(Membership::stop);
                }
            }
        }
    }

    fn on_message(&mut self, from: NodeId, envelope: Envelope) {
        let kind = envelope.message.kind();
        self.context.effects.arrive(envelope.cause, || EventKind::Delivered { from: from.clone(), message: kind });
        if self.membership.me().state == State::Left {
            // The node has left. No peer waits for its responses, and it takes no part in further decisions.
            return;
        }
        let Message::Node(message) = envelope.message else {
            return self.context.reject(from, "the control plane received a message for another state machine");
        };
        let ours = self.context.has_cluster() && envelope.cluster == self.cluster();
        match message {
            NodeMessage::Join(join) => self.on_join(&from, envelope.cluster, *join),
            NodeMessage::Welcome(welcome) => self.on_welcome(&from, *welcome),
            NodeMessage::Refused { reason } => self.on_refused(&from, None, reason),
            NodeMessage::Invite { address } => {
                self.joining.on_invite(&mut self.context, &self.membership, &from, envelope.cluster, address);
            }
            NodeMessage::SeedPoll(report) => {
                if self.knows_own_data() {
                    self.joining.on_poll(&mut self.context, &self.membership, self.local_store.nonce(), *report);
                }
            }
            _ if !ours => {
                self.joining.on_foreign_message(&self.context, &from);
                self.context.reject(from, "the sender belongs to another cluster, or one side has none yet");
            }
            NodeMessage::Membership(message) => self.on_membership(from, message),
            NodeMessage::Layout(gossip) => self.on_layout(from, &gossip),
            NodeMessage::LayoutDigest(digest) => self.layouts.on_digest(&mut self.context, from, &digest),
            NodeMessage::CaughtUp { layout, slices } => {
                if self.layouts.note_caught_up(&from, layout, slices) {
                    self.update_progress();
                }
            }
            NodeMessage::Decision(decision) => self.on_decision(from, *decision),
            NodeMessage::StoreIdentity { actor, boot, nonce, tick } => {
                let reported = StoreIdentity { actor, boot, nonce: Some(nonce), tick };
                self.peer_stores.on_report(&mut self.context, &self.membership, self.layouts.newest(), from, reported);
            }
            NodeMessage::StoreIdentityResponse { actor, nonce, verdict } => {
                self.on_verdict(from, actor, nonce, verdict);
            }
            NodeMessage::Broadcast(message) => {
                if matches!(message, BroadcastMessage::Query(_)) {
                    self.user_events.set_health(self.health());
                }
                self.user_events.on_message(&mut self.context, &self.membership, from, message);
            }
        }
    }

    fn on_shard(&mut self, event: FromShard) {
        match event {
            // A stale report from a shard that has not yet seen this node's new cluster or actor.
            FromShard::Synced { cluster, actor, .. } if self.cluster() != Some(cluster) || self.actor() != actor => {}
            FromShard::Synced { slice, layout, is_behind, objects, .. } => {
                if self.layouts.note_synced(slice, layout, is_behind, objects) {
                    if self.layouts.has_caught_up() {
                        self.layouts.send_caught_up(&mut self.context, &self.membership);
                    }
                    self.update_progress();
                    self.layouts.report_if_synced(&mut self.context);
                }
            }
            FromShard::Moved { layout, slices } => {
                if self.layouts.note_moved(layout, slices) {
                    self.update_progress();
                }
            }
            FromShard::Cleared { layout, slices, cleared } if layout == self.layouts.id() => {
                self.departure.note_cleared(slices, cleared);
                self.leave_if_handed_off();
            }
            FromShard::Forgotten { actor } if actor == self.actor() => {
                self.on_forgotten("another store knows of writes here that this store has forgotten");
            }
            FromShard::Cleared { .. } | FromShard::Forgotten { .. } => {}
            FromShard::WaitsForCorrupt { key, giver } => self.layouts.note_corrupt(key, giver),
            FromShard::HoldsData => self.joining.note_data(),
            FromShard::LayoutDiffers(peer) => self.layouts.on_mismatch(&mut self.context, peer),
            FromShard::RaftMembership { is_member } => {
                self.group.on_raft_membership(is_member);
                self.leave_if_handed_off();
            }
            FromShard::GroupLeads { group, was_open } => self.group.on_leading_group(group, was_open),
            FromShard::GroupWanted(group) => self.group.on_wanted_group(group, self.context.now()),
            FromShard::Conflict { key, siblings } => self.user_events.announcements.announce_conflict(key, siblings),
            FromShard::NoResponse(peer) => self.update_membership(|list, now, out| list.note_failure(now, &peer, out)),
        }
    }

    /// Runs all work that is due. A node without a cluster only tries to join one.
    pub(super) fn on_time(&mut self) {
        let has_cluster = self.context.has_cluster();
        if has_cluster {
            if self.membership.next_wake().is_some_and(|at| at <= self.context.now()) {
                self.update_membership(Membership::on_timer);
            }
            self.saved_members.on_time(&mut self.context, &self.membership);
            self.layouts_on_time();
            self.identity_on_time();
            self.proposals_on_time();
        }
        let knows_own_data = self.knows_own_data();
        if self.joining.on_time(&mut self.context, &self.membership, self.local_store.nonce(), knows_own_data) {
            self.bootstrap();
            return self.on_time();
        }
        self.joining.introductions.expire(&mut self.context);
        if has_cluster {
            self.user_events.on_time(&mut self.context, &self.membership);
        }
    }

    pub(super) fn next_wake(&self) -> Time {
        let joining = self.joining.next_wake();
        if !self.context.has_cluster() {
            return joining;
        }
        let store = self.local_store.next_wake(self.id(), self.layouts.history());
        let others = [store, self.layouts.next_wake(), self.consensus.next_wake(), self.user_events.next_wake()];
        others.into_iter().chain(self.membership.next_wake()).fold(joining, Time::min)
    }

    /// Reports the required cluster versions. Call it before anything of a newer version is stored or sent.
    pub(super) fn report_cluster_version(&mut self) {
        let is_established = self.joining.is_established(&self.membership);
        self.versions.report(&mut self.context, self.layouts.history(), self.consensus.proposed(), is_established);
    }
}
