//! The layout's part in bootstrapping the Raft group of the strong keys. Later configuration changes are made by the
//! group itself; the node only waits for its own removal before it leaves.

use core::time::Duration;

use super::context::Context;
use crate::id::{ActorId, GroupId, NodeId};
use crate::layout::{Change, Group, Layout};
use crate::limits;
use crate::membership::{Member, Membership};
use crate::planted::planted;
use crate::sorted::SortedMap;
use crate::storage::Storage;
use crate::time::Time;

/// The least time after which a named group that has not opened is replaced, since its initial members may be lost.
const OPEN_TIMEOUT_MIN: Duration = Duration::from_secs(10);
/// The most that it grows to. That allows for two elections under the longest election timeout.
const OPEN_TIMEOUT_MAX: Duration = limits::RAFT_ELECTION_TIMEOUT_MAX.saturating_mul(5);
/// The time for which this node keeps proposing a group that an operator requested.
const PROPOSE_FOR: Duration = Duration::from_secs(30);

/// The time within which the strong state machine reports after startup. An application that embeds the core may not
/// run one.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// This node's view of the Raft group.
#[derive(Clone, Debug, Default)]
pub(super) struct GroupState {
    /// True if this store is a Raft member. `None` until the strong state machine has reported.
    is_member: Option<bool>,
    /// The group that this node leads, once an entry is committed in it.
    leads: Option<GroupId>,
    /// A group that this node has led and that has served clients.
    served: Option<GroupId>,
    /// The group that is named but not open, and the time at which this node first saw it.
    named: Option<(GroupId, Time)>,
    /// The number of named groups that were replaced before they opened.
    replaced: u32,
    /// The time that an election takes under this node's settings.
    pub(super) election_time: Duration,
    /// The group that an operator requested, and the time until which it is proposed.
    wanted: Option<(Group, Time)>,
    /// The time of this node's first timer.
    started_at: Option<Time>,
}

impl GroupState {
    pub(super) fn on_raft_membership(&mut self, is_member: bool) {
        self.is_member = Some(is_member);
    }

    pub(super) fn on_leading_group(&mut self, group: GroupId, was_open: bool) {
        self.leads = Some(group);
        if was_open {
            self.served = Some(group);
        }
    }

    pub(super) fn on_wanted_group(&mut self, group: Group, now: Time) {
        self.wanted = Some((group, now + PROPOSE_FOR));
    }

    /// Returns whether it is known yet if this store holds strong keys.
    pub(super) fn knows_own_strong_keys(&mut self, context: &Context<impl Storage>) -> bool {
        let started_at = *self.started_at.get_or_insert_with(|| context.now());
        !context.start.config.strong_keys
            || self.is_member.is_some()
            || context.now().since(started_at) >= REPORT_TIMEOUT
    }

    /// Returns whether the Raft group no longer depends on this store. Leaving earlier could cost the group its quorum.
    pub(super) fn may_leave(&self, context: &Context<impl Storage>) -> bool {
        planted!(context.bugs(), LeaveBeforeRemoval, return true);
        !context.start.config.strong_keys || self.is_member == Some(false)
    }

    /// Returns the next bootstrap step, if any: naming the group, or opening it.
    pub(super) fn next_change(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        layout: &Layout,
    ) -> Option<Change> {
        if !context.start.config.strong_keys {
            return None;
        }
        let now = context.now();
        let known = layout.group().cloned();
        let is_over = |(group, until): &mut (Group, Time)| {
            *until <= now || known.as_ref().is_some_and(|known| known.id == group.id)
        };
        self.wanted.take_if(is_over);
        if let Some((wanted, _)) = &self.wanted {
            return Some(Change::Group(wanted.clone()));
        }
        if let Some(group) = known {
            if group.is_open {
                return None;
            }
            let is_unknown = group.is_unknown();
            planted!(context.bugs(), FoundByForce, is_unknown = false);
            if is_unknown {
                return self.reopen(membership.me(), layout);
            }
            if self.leads == Some(group.id) {
                return Some(Change::Group(Group { is_open: true, ..group }));
            }
            if self.named.take_if(|(named, _)| *named != group.id).is_some() {
                self.replaced = self.replaced.saturating_add(1);
            }
            let (_, since) = *self.named.get_or_insert((group.id, now));
            // A successor group holds all strong keys, so only an operator may abandon it.
            if group.heir_of.is_some() || now.since(since) < self.open_timeout() {
                return None;
            }
        }
        let id = GroupId(context.rng.u128());
        new_group(membership, layout, id).map(Change::Group)
    }

    /// Returns the time that a named group has to open: two elections, in case of a split vote. It grows with each
    /// failure, because the initial members may have a longer election timeout than this node.
    fn open_timeout(&self) -> Duration {
        OPEN_TIMEOUT_MIN
            .saturating_mul(self.replaced)
            .max(self.election_time * 2)
            .clamp(OPEN_TIMEOUT_MIN, OPEN_TIMEOUT_MAX)
    }

    /// Returns a change that restores the group this node has led, if the layout's group is unknown because the part of
    /// the cluster that opened it was forced out. The layout may exclude all its voters, so non-owners may propose this
    /// too.
    pub(super) fn reopen(&self, me: &Member, layout: &Layout) -> Option<Change> {
        let is_unknown = layout.group().is_some_and(Group::is_unknown);
        let first = || core::iter::once((me.node.clone(), me.actor)).collect();
        let reopen = |id| Change::Group(Group { id, first: first(), is_open: true, heir_of: None });
        self.served.filter(|_| is_unknown).map(reopen)
    }
}

/// Returns a new group of the preferred owners, or `None` if no owner is up.
fn new_group(membership: &Membership, layout: &Layout, id: GroupId) -> Option<Group> {
    let is_usable = |node: &NodeId| *node == membership.me().node || membership.live_peers().contains(node);
    let mut nodes = layout.preferred_voters(is_usable, |_| false);
    if nodes.len() == 4 {
        // A fourth voter tolerates no more failures than three.
        nodes.pop();
    }
    let store = |node: NodeId| layout.role(&node).map(|role| (node, role.store));
    let first: SortedMap<NodeId, ActorId> = nodes.into_iter().filter_map(store).collect();
    (!first.is_empty()).then_some(Group { id, first, is_open: false, heir_of: None })
}
