//! The founding of the group that keeps the strong keys, as far as the layout decides it. Who has a seat later is the
//! group's own affair; this node only waits for that before it leaves.

use core::time::Duration;

use super::Node;
use crate::id::{ActorId, GroupId, NodeId};
use crate::layout::{Change, Group};
use crate::level::Level;
use crate::planted::PlantedBug;
use crate::sorted::SortedMap;
use crate::storage::Storage;
use crate::time::Time;

/// The time after which a group that was named and did not open is named anew: its first seats may be lost.
const OPEN_WITHIN: Duration = Duration::from_secs(10);
/// The time for which this node proposes the group that an operator wants.
const WANTED_FOR: Duration = Duration::from_secs(30);

/// The time in which the machine of the strong keys reports after a start. A program that embeds the core may not run one.
const REPORTS_WITHIN: Duration = Duration::from_secs(10);

/// This node's view of the group.
#[derive(Clone, Debug, Default)]
pub(super) struct Grouping {
    /// True if this store has a seat; `None` until the machine of the strong keys has said so.
    is_seated: Option<bool>,
    /// The group that this node leads, once an entry is committed there.
    leads: Option<GroupId>,
    /// The group that this node has led and that has served clients.
    served: Option<GroupId>,
    /// The group that is named and not open, and since when it is known.
    named: Option<(GroupId, Time)>,
    /// The group that an operator wants, and until when it is proposed.
    wanted: Option<(Group, Time)>,
    /// The time of this node's first timer.
    started_at: Option<Time>,
}

impl<S: Storage> Node<S> {
    pub(super) fn on_seated(&mut self, is_seated: bool) {
        self.grouping.is_seated = Some(is_seated);
        self.leave_if_cleared();
    }

    pub(super) fn on_leading_group(&mut self, group: GroupId, was_open: bool) {
        self.grouping.leads = Some(group);
        if was_open {
            self.grouping.served = Some(group);
        }
    }

    pub(super) fn on_wanted_group(&mut self, group: Group) {
        self.grouping.wanted = Some((group, self.effects.now + WANTED_FOR));
    }

    /// True once it is known whether this store holds strong keys.
    pub(super) fn knows_own_strong_keys(&mut self) -> bool {
        let (is_seated, started_at) =
            (self.grouping.is_seated, *self.grouping.started_at.get_or_insert(self.effects.now));
        !self.start.config.strong_keys || is_seated.is_some() || self.effects.now.since(started_at) >= REPORTS_WITHIN
    }

    /// True if the group does not count on this store. If a store left before that, the others might lack a majority.
    pub(super) fn may_go(&self) -> bool {
        let config = &self.start.config;
        !config.strong_keys || self.grouping.is_seated == Some(false) || config.has_bug(PlantedBug::LeaveSeated)
    }

    /// The next step of the founding, if there is one: to name the group, or to open it.
    pub(super) fn change_of_group(&mut self) -> Option<Change> {
        if !self.start.config.strong_keys || self.level() < Level::STRONG_KEYS {
            return None;
        }
        let now = self.effects.now;
        let known = self.layout().group().cloned();
        let is_over = |(group, until): &mut (Group, Time)| {
            *until <= now || known.as_ref().is_some_and(|known| known.id == group.id)
        };
        self.grouping.wanted.take_if(is_over);
        if let Some((wanted, _)) = &self.grouping.wanted {
            return Some(Change::Group(wanted.clone()));
        }
        if let Some(group) = known {
            if group.is_open {
                return None;
            }
            if group.is_unknown() && !self.start.config.has_bug(PlantedBug::FoundByForce) {
                return self.reopened_group();
            }
            if self.grouping.leads == Some(group.id) {
                return Some(Change::Group(Group { is_open: true, ..group }));
            }
            let (_, since) =
                *self.grouping.named.take_if(|(named, _)| *named == group.id).get_or_insert((group.id, now));
            self.grouping.named = Some((group.id, since));
            // An heir holds all strong keys, so only an operator gives it up.
            if group.heir_of.is_some() || now.since(since) < OPEN_WITHIN {
                return None;
            }
        }
        let id = GroupId(self.rng.u128());
        self.new_group(id).map(Change::Group)
    }

    /// The group that this node has led, if the layout does not know which one there is: a part of the cluster was given up
    /// that had opened it. The layout may exclude all of its voters, so an owner need not be the one that says this.
    pub(super) fn reopened_group(&self) -> Option<Change> {
        let is_unknown = self.layout().group().is_some_and(Group::is_unknown);
        let reopen = |id| Change::Group(Group { id, first: self.own_seat(), is_open: true, heir_of: None });
        self.grouping.served.filter(|_| is_unknown).map(reopen)
    }

    fn own_seat(&self) -> SortedMap<NodeId, ActorId> {
        core::iter::once((self.start.node.clone(), self.actor())).collect()
    }

    /// A group of the owners that should have its first seats. `None` if no owner is up.
    fn new_group(&self, id: GroupId) -> Option<Group> {
        let is_usable = |node: &NodeId| *node == self.start.node || self.living_others().contains(node);
        let mut nodes = self.layout().preferred_seats(is_usable, |_| false);
        if nodes.len() == 4 {
            // A fourth voter tolerates no more failures than three.
            nodes.pop();
        }
        let store = |node: NodeId| self.layout().role(&node).map(|role| (node, role.store));
        let first: SortedMap<NodeId, ActorId> = nodes.into_iter().filter_map(store).collect();
        (!first.is_empty()).then_some(Group { id, first, is_open: false, heir_of: None })
    }
}
