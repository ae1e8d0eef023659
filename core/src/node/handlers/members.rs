//! Runs the membership protocol, and passes each change of the member list to the parts that depend on it.

use alloc::string::ToString;

use crate::event::EventKind;
use crate::id::NodeId;
use crate::membership::{ChangeKind, Effects, Member, Membership, MembershipMessage};
use crate::message::{AddressBookEntry, NodeMessage};
use crate::node::context::Context;
use crate::node::{Node, Output};
use crate::storage::Storage;
use crate::time::Time;

impl<S: Storage> Node<S> {
    pub(super) fn on_membership(&mut self, from: NodeId, message: MembershipMessage) {
        let (now, mut effects) = (self.context.now(), Effects::default());
        self.consensus.note_message(&from, now);
        match self.membership.handle(now, &from, message, &mut effects) {
            Ok(()) => self.apply_membership_effects(effects),
            Err(error) => self.context.reject(from, &error.to_string()),
        }
    }

    /// Calls the membership protocol, and executes its effects.
    pub(super) fn update_membership(&mut self, update: impl FnOnce(&mut Membership, Time, &mut Effects)) {
        let mut effects = Effects::default();
        update(&mut self.membership, self.context.now(), &mut effects);
        self.apply_membership_effects(effects);
    }

    /// Executes the effects of the membership protocol: persists, announces, updates addresses and sends.
    pub(super) fn apply_membership_effects(&mut self, Effects { sends, changes, persist }: Effects) {
        let Self { context, membership, .. } = self;
        if persist || !changes.is_empty() {
            self.saved_members.save(context, membership);
        }
        // A new member announces itself. Changes from before this node learned of it are not announced.
        let mut joined = None;
        for change in changes {
            if change.kind == ChangeKind::Joined {
                joined = Some(change.node.clone());
            } else if joined.as_ref() != Some(&change.node) {
                self.user_events.announcements.announce_member(context.now(), membership, &change);
            }
            if let Some(known) = membership.member(&change.node).filter(|_| change.node != *context.me()) {
                let member = &known.member;
                publish_address(context, member);
                self.peer_stores.record(context, membership, self.layouts.newest(), member);
            }
            context.effects.event(|| EventKind::MemberChanged { change });
        }
        sends.into_iter().for_each(|(to, message)| context.send(to, NodeMessage::Membership(message)));
    }
}

pub(super) fn publish_address(context: &mut Context<impl Storage>, member: &Member) {
    let entry = AddressBookEntry { node: member.node.clone(), address: member.address.clone() };
    context.effects.push(Output::Address(entry));
}
