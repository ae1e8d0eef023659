//! Publishes the routing snapshot to the shards whenever its content changes.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use super::context::Context;
use super::layouts::Layouts;
use super::peer_stores::PeerStores;
use super::{RoutingSnapshot, ToShard};
use crate::causality::ContextSecret;
use crate::hash::{Slice, StableHasher};
use crate::id::{ActorId, NodeId};
use crate::layout::Rings;
use crate::membership::{Member, Membership, State};
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::Storage;

/// What was last published. The default publishes the next snapshot even if it is unchanged.
#[derive(Clone, Debug, Default)]
pub(super) struct RoutingPublisher {
    /// The hash of the last published snapshot.
    published: Option<u64>,
    /// The revisions of the member list and the peers' stores, and the hash of the rings, at the last check.
    checked: Option<(u64, u64, u64)>,
}

impl RoutingPublisher {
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
        let down: SortedSet<NodeId> = membership.records().filter(is_down).map(|member| member.node.clone()).collect();
        let left = membership.records().filter(|member| is_handed_off(rings, member));
        let left = RoutingSnapshot::still_left(rings, left.map(|member| (member.node.clone(), member.actor)));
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

/// Returns true if a member has left, and all reads use its last layout or a later one. The member list can overtake
/// the layout, and the owners under an earlier layout may lack what the member handed off.
fn is_handed_off(rings: &Rings, member: &Member) -> bool {
    let is_reached = |left: (u32, u64)| {
        Slice::all().map(|slice| rings.reading(slice).id).all(|read| (read.epoch, read.version) >= left)
    };
    member.state == State::Left && member.left_under().is_none_or(is_reached)
}

impl RoutingSnapshot {
    /// Returns the nodes that have left according to the member list, except those for which the layout names another
    /// store. They have rejoined, and the layout has overtaken the member list.
    pub(crate) fn still_left(
        rings: &Rings,
        left: impl Iterator<Item = (NodeId, ActorId)>,
    ) -> SortedMap<NodeId, ActorId> {
        left.filter(|(node, store)| rings.layout().role(node).is_none_or(|role| role.store == *store)).collect()
    }
}

#[cfg(test)]
mod tests {
    use core::num::NonZeroU16;

    use super::*;
    use crate::cluster_version::ClusterVersion;
    use crate::config::ClusterConfig;
    use crate::id::Address;
    use crate::layout::{Change, ExclusionReason, Layout, Role};
    use crate::limits;

    #[test]
    fn a_member_that_has_left_is_a_source_until_reads_use_its_last_layout() {
        let (cluster, name) = (ClusterConfig::default(), |name| NodeId::new(name).expect("a valid name"));
        let next = |layout: &Layout, change| layout.with(&[change], &cluster).expect("a change");
        let first = Layout::bootstrapped_by(name("a"), Role::plain("a"), &cluster, ClusterVersion::NEWEST);
        let before = next(&first, Change::Admit { node: name("b"), role: Role::plain("b") });
        let removed = next(&before, Change::Remove { node: name("b"), why: ExclusionReason::Removed });
        let later = next(&removed, Change::Admit { node: name("c"), role: Role::plain("c") });
        let of_older_release = Member {
            node: name("b"),
            address: Address::new("host:1").expect("a valid address"),
            incarnation: 1,
            state: State::Left,
            stopped: false,
            actor: Role::plain("b").store,
            boot: 1,
            zone: Role::plain("b").zone,
            weight: NonZeroU16::MIN,
            tags: (0..limits::TAGS_MAX).map(|tag| (alloc::format!("{tag}"), "v".into())).collect(),
        };
        let mut member = of_older_release.clone();
        member.set_left_under((removed.id().epoch, removed.id().version));
        assert!(member.check().is_ok(), "it had the maximum number of tags");
        let cases = [
            ("the removal is unknown", Rings::settled(before.clone(), &cluster), false),
            ("its progress is unknown", Rings::between(before, removed.clone(), &cluster), false),
            ("the removal is complete", Rings::settled(removed.clone(), &cluster), true),
            ("a later change has begun", Rings::between(removed, later, &cluster), true),
        ];
        for (case, rings, expected) in cases {
            assert_eq!(is_handed_off(&rings, &member), expected, "{case}");
            assert!(is_handed_off(&rings, &of_older_release), "{case}");
        }
    }
}
