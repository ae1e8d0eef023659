//! The member list for operators. Gossip keeps the record of a removed node, and carries the zone that a node was
//! started with. Here the layout decides both.

use std::sync::Arc;

use quorate_core::id::Zone;
use quorate_core::membership::{Counts, Member, MemberEntry, State};
use quorate_core::node::Node;

use quorate_storage::Store;

/// Lists the members that have not been removed, each in the zone that is in effect.
pub(crate) fn members(node: &Node<Store>) -> impl Iterator<Item = MemberEntry> {
    node.membership().members().filter(|known| !node.is_removed(&known.member)).map(|known| {
        let (zone, mut listed) = (zone(node, &known.member), known.clone());
        if *zone != known.member.zone {
            Arc::make_mut(&mut listed.member).zone.clone_from(zone);
        }
        listed
    })
}

/// Counts [`members`] by state.
pub(crate) fn counts(node: &Node<Store>) -> Counts {
    let dead = members(node).map(|known| u64::from(known.member.state == State::Dead)).sum();
    Counts { dead, ..node.membership().counts() }
}

/// Returns the zone that is in effect for a member.
pub(crate) fn zone<'a>(node: &'a Node<Store>, member: &'a Member) -> &'a Zone {
    node.rings().layout().role(&member.node).map_or(&member.zone, |role| &role.zone)
}
