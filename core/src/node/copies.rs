//! Keeps a copy of a data directory from harming the cluster that it came from.
//!
//! - A process that finds its node running elsewhere falls silent, and so does not take over when the original
//!   restarts.
//! - After a forced layout, the excluded nodes must make contact first. If they were only partitioned, they know this
//!   node's address. A copy's address is unknown to them, so its layout does not overrule them.
//! - [`fork`] moves a store to a cluster of its own.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use sha2::{Digest, Sha256};

use super::context::Context;
use super::rows::{self, IdentityRow, MembersRow};
use super::{Identity, Output, StartError};
use crate::id::{Address, ClusterId, ClusterName, NodeId};
use crate::layout::Layout;
use crate::membership::{MemberEntry, Membership, State};
use crate::message::{Message, NodeMessage};
use crate::storage::{Batch, Space, Storage};

/// What this process knows of another one with its name.
#[derive(Clone, Debug, Default)]
pub(super) struct CopyGuard {
    /// The address at which a member says that this node runs. That process may have ended since.
    holder: Option<Address>,
    /// True once that process has responded.
    is_duplicate: bool,
}

impl CopyGuard {
    /// Handles a peer's rejection. Returns an address to contact, in order to see whether this node still runs there.
    pub(super) fn on_refused(
        &mut self,
        membership: &Membership,
        from: &NodeId,
        at: &Address,
        reason: &str,
    ) -> Option<Address> {
        let me = &membership.me().node;
        let holder = reason.strip_prefix(&format!("the name {me} is taken by the node at "))?.split_once(": ")?.0;
        if from == me {
            self.is_duplicate |= self.holder.as_ref() == Some(at);
            return None;
        }
        // A process that this member has accepted before is the original.
        membership.member(from).filter(|known| known.member.address == *at && known.last_seen.is_none())?;
        self.holder = Address::new(holder).ok();
        self.holder.clone()
    }

    /// Describes why this process takes no part in its cluster, if that is so.
    pub(super) fn describe_duplicate(&self, me: &NodeId) -> Option<String> {
        let holder = self.holder.as_ref().filter(|_| self.is_duplicate)?;
        Some(format!(
            "the name {me} is taken by the node at {holder}, so one of the two data directories is a copy. This process \
             stays out of the cluster until it is restarted. To run a copy as a new cluster, stop it and use `quorate fork`"
        ))
    }

    /// Drops the messages of this step that must not be sent.
    pub(super) fn filter(&self, context: &mut Context<impl Storage>, membership: &Membership, layout: &Layout) {
        if !self.is_duplicate && layout.epoch() == 0 {
            return;
        }
        let me = &membership.me().node;
        let is_avoided = |known: &MemberEntry| {
            let exclusion = layout.exclusion(&known.member.node).filter(|_| layout.is_owner(me));
            known.last_seen.is_none() && exclusion.is_some_and(|exclusion| exclusion.store == known.member.actor)
        };
        for output in context.effects.outputs().collect::<Vec<Output>>() {
            let is_dropped = match &output {
                Output::Send { .. } | Output::Contact { .. } if self.is_duplicate => true,
                Output::Send { to, .. } => membership.member(to).is_some_and(is_avoided),
                Output::Contact { address, envelope }
                    if matches!(envelope.message, Message::Node(NodeMessage::Join(_))) =>
                {
                    // A sole owner needs no seed, which may be an excluded node under another address.
                    let mut avoided = membership.members().filter(|known| is_avoided(known));
                    avoided.any(|known| known.member.address == *address || layout.len() == 1)
                }
                _ => false,
            };
            if !is_dropped {
                context.effects.push(output);
            }
        }
    }
}

/// Returns the batch that moves a stopped node's store to a new cluster with this name, and forgets the other members'
/// addresses. Stores of one cluster that are forked under the same name form one cluster again.
///
/// Returns `None` if the store has no cluster, or one of that name.
///
/// # Errors
/// Returns a [`StartError`] if the store cannot be read.
pub fn fork(storage: &impl Storage, name: &ClusterName) -> Result<Option<Batch>, StartError> {
    let row: Option<IdentityRow> = rows::read(storage, rows::IDENTITY, "node/identity")?;
    let Some(IdentityRow { identity, mut config }) = row.filter(|row| row.config.name != *name) else {
        return Ok(None);
    };
    let derive = |purpose: &str| -> [u8; 32] { Sha256::digest(rows::encode(&(purpose, identity, name))).into() };
    let cluster = ClusterId(derive("id").into_iter().fold(0, |id, byte| id << 8 | u128::from(byte)));
    let identity = Identity { cluster, secret: derive("secret") };
    config.name = name.clone();
    let mut members: MembersRow = rows::read(storage, rows::MEMBERS, "node/members")?.unwrap_or_default();
    for member in &mut members.others {
        member.address = Address::new("unknown").map_err(|_| StartError::Row("node/members"))?;
        if member.state.is_present() {
            member.state = State::Dead;
        }
    }
    let mut batch = rows::batch(rows::IDENTITY, &IdentityRow { identity, config });
    batch.put(Space::Meta, rows::MEMBERS, rows::encode(&members));
    Ok(Some(batch))
}
