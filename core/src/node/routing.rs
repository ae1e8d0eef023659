//! Publishes the routing snapshot to the shards whenever its content changes.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;

use super::context::Context;
use super::layouts::Layouts;
use super::peer_stores::PeerStores;
use super::{RoutingSnapshot, ToShard, left_members};
use crate::causality::ContextSecret;
use crate::hash::StableHasher;
use crate::id::{ActorId, NodeId};
use crate::membership::{Member, Membership, State};
use crate::sorted::SortedSet;
use crate::storage::Storage;

/// What was last published.
#[derive(Clone, Debug, Default)]
pub(super) struct RoutingPublisher {
    /// The hash of the last published snapshot.
    published: Option<u64>,
    /// The revisions of the member list and the peers' stores, and the hash of the rings, at the last check.
    checked: Option<(u64, u64, u64)>,
    /// The reason why clients get no keys.
    closed: Option<String>,
}

impl RoutingPublisher {
    /// Makes the next step publish its snapshot even if that is unchanged.
    pub(super) const fn repeat(&mut self) {
        self.published = None;
        self.checked = None;
    }

    pub(super) fn publish_closed(&mut self, context: &mut Context<impl Storage>, closed: Option<String>) {
        if self.closed != closed {
            self.closed.clone_from(&closed);
            context.notify_shards(ToShard::Closed(closed));
        }
    }

    pub(super) fn publish(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        layouts: &Layouts,
        stores: &PeerStores,
    ) {
        let Some(identity) = context.identity() else { return };
        let rings = layouts.rings();
        let inputs = (membership.revision(), stores.revision(), rings.hash());
        if self.checked.replace(inputs) == Some(inputs) {
            return;
        }
        let is_down = |member: &&Member| matches!(member.state, State::Dead | State::Left);
        let forgotten = rings.retired().filter(|node| membership.member(node).is_none());
        let down = membership.records().filter(is_down).map(|member| &member.node).chain(forgotten);
        let down: SortedSet<NodeId> = down.cloned().collect();
        let left = left_members::handed_off(rings, membership.records());
        let current = membership.records().map(|member| (member.actor, member.node.clone()));
        let issuers: BTreeMap<ActorId, NodeId> = stores.actors().chain(current).collect();
        let mut hasher = StableHasher::new();
        hasher.u64(rings.hash());
        down.iter().for_each(|node| hasher.bytes(node.as_str().as_bytes()));
        hasher.u64(0);
        left.values().for_each(|store| hasher.bytes(&store.0.to_be_bytes()));
        hasher.u64(0);
        issuers.keys().for_each(|actor| hasher.bytes(&actor.0.to_be_bytes()));
        let content = hasher.finish();
        if self.published.replace(content) == Some(content) {
            return;
        }
        let routing = RoutingSnapshot {
            me: context.me().clone(),
            cluster: identity.cluster,
            secret: ContextSecret::new(identity.secret),
            config: context.cluster_config(layouts.newest()),
            rings: rings.clone(),
            down,
            left,
            issuers,
        };
        context.notify_shards(ToShard::RoutingSnapshot(Arc::new(routing)));
    }
}
