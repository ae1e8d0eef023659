//! The group that keeps the strong keys, as the layout knows it. The layout founds it, once; after that the group itself
//! decides who has a seat, and the layout only says which owners it should prefer.
//!
//! Founding takes two versions. The first one names the group and its first seats. Once these have a leader, the next one
//! opens it. Clients are served from then on. A group that does not open can be named anew, since it holds nothing yet.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Layout, Role};
use crate::id::{ActorId, GroupId, NodeId, Zone};
use crate::sorted::SortedMap;

/// The group that keeps the strong keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Group {
    /// Its name.
    pub id: GroupId,
    /// The nodes that have its first seats, each with its store.
    pub first: SortedMap<NodeId, ActorId>,
    /// True once clients may be served. Only an operator replaces the group after that, with one that goes on from its log.
    pub is_open: bool,
    /// The group whose log this one goes on with, if an operator founded it because the other one had lost its majority.
    pub heir_of: Option<GroupId>,
}

impl Group {
    /// True if the layout does not know which group there is. A layout that was forced says so, unless it knew one that was
    /// open: another part of the cluster may have opened one meanwhile.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        self.first.is_empty()
    }

    /// True if another group may take the place of this one.
    pub(super) fn yields_to(&self, next: &Self) -> bool {
        let is_heir = next.heir_of.is_some_and(|before| before == self.id);
        self.is_unknown() || is_heir || !self.is_open && (!next.is_open || next.id == self.id)
    }
}

impl Layout {
    /// The number of voters that the strong keys should have: all owners up to three, and five of five or more.
    #[must_use]
    pub fn voter_count(&self) -> usize {
        if self.len() >= 5 { 5 } else { self.len().min(3) }
    }

    /// The nodes that should keep the strong keys: three owners, or five if there are so many, over as many zones as can be. Nodes
    /// that have a seat already come first.
    pub fn preferred_seats(
        &self,
        is_usable: impl Fn(&NodeId) -> bool,
        has_seat: impl Fn(&NodeId) -> bool,
    ) -> Vec<NodeId> {
        let count = self.voter_count();
        let mut left: Vec<(&NodeId, &Role)> = self.roles().filter(|(node, _)| is_usable(node)).collect();
        let mut zones: SortedMap<&Zone, usize> = SortedMap::new();
        let mut chosen = Vec::new();
        while chosen.len() < count {
            let rank = |(node, role): &(&NodeId, &Role)| (zones.get(&role.zone).copied().unwrap_or(0), !has_seat(node));
            let best =
                left.iter().enumerate().min_by_key(|(place, owner)| (rank(owner), *place)).map(|(place, _)| place);
            let Some(place) = best else { break };
            let (node, role) = left.remove(place);
            *zones.entry(&role.zone).or_default() += 1;
            chosen.push(node.clone());
        }
        chosen
    }
}

#[cfg(test)]
mod tests {
    use core::num::NonZeroU16;

    use super::*;
    use crate::config::ClusterConfig;
    use crate::layout::Change;
    use crate::level::Level;

    fn layout(owners: &[(&str, &str)]) -> Layout {
        let role = |(node, zone): &(&str, &str)| {
            let (node, zone) = (NodeId::new(node).expect("good"), Zone::new(zone).expect("good"));
            (node.clone(), Role::of(node, zone, NonZeroU16::MIN, ActorId(0)))
        };
        let cluster = ClusterConfig::default();
        let (first, own) = role(&owners[0]);
        let changes: Vec<Change> =
            owners[1..].iter().map(role).map(|(node, role)| Change::Admit { node, role }).collect();
        let layout = Layout::founded_by(first, own, &cluster, Level::NEWEST);
        if changes.is_empty() { layout } else { layout.with(&changes, &cluster).expect("good changes") }
    }

    #[test]
    fn an_open_group_is_replaced_only_by_one_that_goes_on_from_its_log() {
        let owners = layout(&[("a", "x"), ("b", "x")]);
        let first: SortedMap<NodeId, ActorId> = owners.roles().map(|(node, role)| (node.clone(), role.store)).collect();
        let group = |id, is_open, heir_of: Option<u128>| Group {
            id: GroupId(id),
            first: first.clone(),
            is_open,
            heir_of: heir_of.map(GroupId),
        };
        let (named, open, unknown) = (group(1, false, None), group(1, true, None), Group::default());
        for (known, next, may) in [
            (&named, group(1, true, None), true),
            (&named, group(2, false, None), true),
            (&named, group(2, true, None), false),
            (&open, group(2, false, None), false),
            (&open, group(2, false, Some(3)), false),
            (&open, group(2, false, Some(1)), true),
            (&unknown, group(1, true, None), true),
        ] {
            let before = owners.with(&[Change::Group(known.clone())], &ClusterConfig::default()).expect("a group");
            let after = before.with(&[Change::Group(next.clone())], &ClusterConfig::default());
            assert_eq!(after.is_ok(), may, "{known:?} and then {next:?}");
        }
    }

    #[test]
    fn seats_are_spread_over_zones_and_stay_where_they_can() {
        let two_zones = [("a", "x"), ("b", "x"), ("c", "y"), ("d", "y")];
        let six = [("a", "x"), ("b", "x"), ("c", "x"), ("d", "x"), ("e", "y"), ("f", "z")];
        for (owners, down, seated, expected) in [
            (&[("a", "x")][..], "", "", "a"),
            (&two_zones, "", "", "a c b"),
            (&two_zones, "", "b d", "b d a"),
            (&two_zones, "a", "", "b c d"),
            (&six, "", "", "a e f b c"),
            (&six, "f", "d", "d e a b c"),
        ] {
            let is_in = |names: &'static str| move |node: &NodeId| names.split(' ').any(|name| name == node.as_str());
            let seats = layout(owners).preferred_seats(|node| !is_in(down)(node), is_in(seated));
            let names: Vec<&str> = seats.iter().map(NodeId::as_str).collect();
            assert_eq!(names.join(" "), expected, "{owners:?} without {down:?}, seats at {seated:?}");
        }
    }
}
