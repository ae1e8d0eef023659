//! Read-only queries of the control plane, for the API, the views and the simulator.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::admission::Admission;
use super::{Node, layout_requests, removal};
use crate::broadcast::UserEvent;
use crate::causality::ContextSecret;
use crate::cluster_version::ClusterVersion;
use crate::config::ClusterConfig;
use crate::id::{ActorId, Address, ClusterId, NodeId, Region, Token};
use crate::layout::{
    Change, ChangeError, ChangeSet, Layout, LayoutSnapshot, Plan, PlanError, Progress, Regional, Rings,
};
use crate::membership::{Member, Membership, State};
use crate::storage::Storage;

impl<S: Storage> Node<S> {
    /// Returns this node's name.
    #[must_use]
    pub const fn id(&self) -> &NodeId {
        self.context.me()
    }

    /// Returns the store's boot number, which increases every time it is opened.
    #[must_use]
    pub const fn boot(&self) -> u64 {
        self.local_store.boot()
    }

    /// Returns the actor under which this store issues dots.
    #[must_use]
    pub fn actor(&self) -> ActorId {
        self.membership.me().actor
    }

    /// Returns the cluster id, or `None` until the node has a cluster.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterId> {
        self.context.cluster()
    }

    /// Returns the key that only members of this node's cluster know; `None` until it has joined one.
    #[must_use]
    pub fn member_key(&self) -> Option<[u8; 32]> {
        self.context.identity().map(|identity| ContextSecret::new(identity.secret).member_key())
    }

    /// Returns the member list.
    #[must_use]
    pub const fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns the rings, which determine ownership.
    #[must_use]
    pub const fn rings(&self) -> &Arc<Rings> {
        self.layouts.rings()
    }

    /// Returns the region of a member: that of the layout for an owner, and otherwise the one that it announces.
    #[must_use]
    pub fn region_of(&self, member: &Member) -> Option<Region> {
        self.layouts.newest().region_of(&member.node).or_else(|| member.region())
    }

    /// Returns the members and owners in other regions.
    #[must_use]
    pub fn remote_members(&self) -> BTreeSet<NodeId> {
        let (layout, own) = (self.layouts.newest(), self.region_of(self.membership.me()));
        let members = self.membership.records().filter(|member| self.region_of(member) != own);
        let owners = layout.owners().filter(|owner| layout.region_of(owner) != own);
        members.map(|member| &member.node).chain(owners).cloned().collect()
    }

    /// Returns the progress of the current layout change.
    #[must_use]
    pub fn progress(&self) -> Progress {
        self.layouts.history().progress()
    }

    /// Returns the cluster's configuration: as bootstrapped, with later changes from the layout.
    #[must_use]
    pub fn cluster_config(&self) -> ClusterConfig {
        self.context.cluster_config(self.layouts.newest())
    }

    /// Returns the cluster version.
    #[must_use]
    pub fn cluster_version(&self) -> ClusterVersion {
        self.layouts.newest().cluster_version()
    }

    /// Returns the highest cluster version that a node's binary supports, if known.
    #[must_use]
    pub fn max_cluster_version(&self, node: &NodeId) -> Option<ClusterVersion> {
        self.versions.supported_by(&self.context, node)
    }

    /// Returns the owners and present members that do not support `cluster_version`, or whose version is unknown, and
    /// the dead owners that keep the cluster from being raised to it.
    #[must_use]
    pub fn unable(&self, cluster_version: ClusterVersion) -> Vec<NodeId> {
        self.versions.unable(&self.context, &self.membership, self.layouts.history(), cluster_version)
    }

    /// Returns the remembered events in ascending timestamp order.
    pub fn events(&self) -> impl Iterator<Item = &UserEvent> {
        self.user_events.events()
    }

    /// Returns a snapshot for working out which nodes a layout change is waiting for.
    #[must_use]
    pub fn layout_snapshot(&self) -> LayoutSnapshot {
        removal::layout_snapshot(&self.context, &self.membership, self.layouts.history())
    }

    /// Returns the number of slices, out of 64, that are fully handed off. `None` unless this node is leaving.
    #[must_use]
    pub const fn slices_handed_over(&self) -> Option<u32> {
        self.departure.slices_handed_off()
    }

    /// Returns the layout that these changes would lead to, and the data that would move.
    pub fn plan_all(&self, changes: &ChangeSet) -> Result<(Layout, Plan), PlanError> {
        let (history, cluster) = (self.layouts.history(), &self.context.start.config.cluster);
        let next =
            Admission { membership: &self.membership, history, stores: &self.peer_stores }.plan(changes, cluster)?;
        let plan = Plan::between(history.newest_regional(), &Regional::new(next.clone(), cluster));
        Ok((next, plan))
    }

    /// Returns the full reason why the last step rejected the layout change with this token.
    #[must_use]
    pub fn explain(&self, token: Token, error: ChangeError) -> PlanError {
        let reason = self.consensus.requests.region_errors.get(&token).filter(|_| error == ChangeError::Nothing);
        reason.map_or_else(|| error.into(), |reason| reason.clone().into())
    }

    /// Returns the layout that forcing these changes would lead to. They may remove a node that remains only in an
    /// older active layout.
    pub fn plan_force(&self, changes: &[Change]) -> Result<Layout, ChangeError> {
        let (layout, changes) =
            (self.layouts.newest(), layout_requests::not_yet_applied(self.layouts.history(), changes));
        let changes = self.peer_stores.with_readmissions(&self.membership, layout, &changes);
        layout.forced(Some(self.id()), &changes, &self.context.start.config.cluster)
    }

    /// Yields the owners, live or not, that are known to have replaced the store that the layout names.
    pub fn replaced_stores(&self) -> impl Iterator<Item = &NodeId> {
        self.peer_stores.replaced(&self.membership, self.layouts.newest()).map(|member| &member.node)
    }

    /// Returns the addresses from which this node needs a response to join its cluster, or to rejoin it.
    #[must_use]
    pub fn awaited_addresses(&self) -> Vec<Address> {
        if self.membership.peers().next().is_none() {
            return self.joining.polls.silent().cloned().collect();
        }
        // A rejection is a response, and names its own cause.
        if self.local_store.is_confirmed() || self.joining.last_rejection().is_some() {
            return Vec::new();
        }
        let owners = self.membership.peers().filter(|member| self.layouts.newest().is_owner(&member.node));
        owners.map(|member| member.address.clone()).collect()
    }

    /// Returns the seeds that belong to another cluster.
    pub fn foreign_seeds(&self) -> impl ExactSizeIterator<Item = &Address> {
        self.joining.polls.foreign()
    }

    /// Describes [`Self::foreign_seeds`] and the remedy, if there are any.
    #[must_use]
    pub fn foreign_seeds_warning(&self) -> Option<String> {
        self.joining.polls.describe_foreign()
    }

    /// Describes the cause and the remedy if this process has found its node running elsewhere, and has fallen silent.
    #[must_use]
    pub fn duplicate_warning(&self) -> Option<String> {
        self.copy_guard.describe_duplicate(self.id())
    }

    /// Names the corrupt key that keeps this node from pulling its data, if there is one.
    #[must_use]
    pub fn blocked_pull_warning(&self) -> Option<String> {
        self.layouts.blocked_pull()
    }

    /// Describes the writes that this node has yet to pull from the other regions after a forced layout, if any.
    #[must_use]
    pub fn catch_up_warning(&self) -> Option<String> {
        self.layouts.catch_up_status().filter(|_| self.layouts.newest().is_owner(self.id()))
    }

    /// Returns the reason why the node is not ready to serve, or `None` if it is ready.
    #[must_use]
    pub fn not_ready(&self) -> Option<String> {
        let layout = self.layouts.newest();
        if let Some(reason) = self.duplicate_warning().or_else(|| self.second_cluster_risk()) {
            return Some(reason);
        }
        if !self.local_store.is_confirmed() {
            return Some(self.unconfirmed_reason());
        }
        if self.departure.is_leaving() {
            return Some("it is leaving the cluster and handing off its data".to_string());
        }
        if !layout.is_owner(self.id()) {
            return Some(self.unadmitted_reason());
        }
        if let Some(pulling) = self.layouts.pull_status() {
            return Some(pulling);
        }
        let owners = self.rings().ring().owners();
        let live = owners.iter().filter(|owner| self.membership.state_of(&owner.node) != State::Dead).count();
        let replication = self.rings().replication_max();
        let needed = usize::from(replication.r.max(replication.w).get()).min(owners.len());
        (live < needed).then(|| format!("only {live} of the owners are reachable, a quorum needs {needed}"))
    }

    /// Returns the reason why this node's keys may not be those that its clients mean. It then serves none, because a
    /// second cluster would report stored keys as absent, and grant locks that are held.
    pub(super) fn second_cluster_risk(&self) -> Option<String> {
        let now = self.context.now();
        if !self.context.has_cluster() || self.joining.is_undecided(&self.context, &self.membership) {
            return Some(self.joining.status(&self.context));
        }
        if let Some(reason) = self.joining.describe_lost_cluster(now, &self.membership) {
            return Some(reason);
        }
        // A few stray seeds do not outweigh a cluster, and of a split one at most the larger part serves.
        if self.joining.polls.foreign_nodes() >= self.layouts.newest().len().max(1) {
            return self.foreign_seeds_warning();
        }
        let is_alone = self.membership.peers().next().is_none();
        (is_alone && self.joining.polls.is_awaiting_responses(now))
            .then(|| "it is waiting for its seeds to respond".to_string())
    }

    /// Returns true if this node has data or other members, and so joins no other cluster.
    #[must_use]
    pub fn is_established(&self) -> bool {
        self.joining.is_established(&self.membership)
    }

    /// Returns true if this node is empty and alone, and has no seeds to ask whether it is a member that has lost its
    /// disk. Only a probe of that cluster can tell it.
    #[must_use]
    pub fn may_be_lost_member(&self) -> bool {
        !self.joining.has_seeds() && !self.is_established()
    }

    /// Yields the other members that the member key authenticates. A removed node still knows that key, so it counts
    /// only until it has left or is dead.
    pub fn trusted_members(&self) -> impl Iterator<Item = &Member> {
        let newest = self.layouts.newest();
        self.membership.peers().filter(|member| newest.is_owner(&member.node) || member.state.is_present())
    }

    /// Returns true if the layout still names an earlier store of this node. It may serve, but cannot vote on layouts,
    /// so the next disk must not be replaced yet.
    #[must_use]
    pub fn awaits_readmission(&self) -> bool {
        self.layouts.newest().role(self.id()).is_some_and(|role| role.store != self.actor())
    }

    /// Returns true if a member is dead, and an owner under no active layout. Gossip keeps its record in case it
    /// returns.
    #[must_use]
    pub fn is_removed(&self, member: &Member) -> bool {
        let is_owner = || self.layouts.history().is_in_use(&member.node);
        member.state == State::Dead && member.node != *self.id() && !is_owner()
    }

    pub(super) fn health(&self) -> (bool, u64) {
        (self.not_ready().is_none(), self.membership.records().map(|member| u64::from(self.is_removed(member))).sum())
    }

    fn unadmitted_reason(&self) -> String {
        match self.membership.me().region() {
            Some(region) if self.layouts.newest().region_id(&region).is_some() => {
                "it is waiting for the owners to assign it a part of the ring".to_string()
            }
            Some(region) => format!(
                "the cluster has no region {region}: run `quorate layout apply --add-region {region}`, or correct \
                 --region"
            ),
            None => format!("its tag {} is not a valid region", Member::REGION_TAG),
        }
    }

    fn unconfirmed_reason(&self) -> String {
        const SHOWN_MAX: usize = 5;
        let others = self.layouts.newest().owners().filter(|node| *node != self.id());
        let place = |node: &NodeId| Some(format!("{node} at {}", self.membership.member(node)?.member.address));
        let places: Vec<String> = others.filter_map(place).take(SHOWN_MAX).collect();
        let places = places.join(", ");
        let advice = self.joining.last_rejection().unwrap_or("if their addresses changed, start it with --seed-node");
        format!("it is waiting for other members to confirm its store identity ({places}); {advice}")
    }
}
