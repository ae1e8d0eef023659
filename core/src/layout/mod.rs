//! Ring ownership: layout versions, consensus on the next version, and rebalancing between versions. Ownership is
//! independent of liveness, which this module does not track.
//!
//! A **layout** lists the owners and their shares. It is immutable: version *v*+1 follows version *v* and is decided
//! once, by a majority of the owners of *v* (`paxos`). So a version never has two contents, and a minority can serve
//! data but cannot change its ownership.
//!
//! During a rebalancing from *v* to *v*+1, both are active. At each node, each slice is in one of three phases
//! (`phases`):
//!
//! 1. Reads go to the owners under *v*. Writes need a quorum under *v* **and** under *v*+1.
//! 2. Enough owners under *v*+1 are synced, and reads go to them. Writes still need both quorums.
//! 3. So many owners under *v* reject reads under *v* that none can succeed. Writes need only *v*+1.
//!
//! Adjacent phases are compatible: a write acknowledged in one is visible to reads in the next and the previous one.
//! Fences keep nodes from being further apart: a replica that knows *v*+1 rejects requests that name only *v*, a new
//! owner pulls only from such replicas, and phase 3 waits for owners to report phase 2. A chain of several versions
//! rebalances directly to the newest. A dead owner blocks nothing as long as a quorum remains without it.
//!
//! Each layout has its own N, R and W, and every quorum is counted with the numbers of its layout. It also has a ring
//! for each of its `regions`. Each region has its own phase for each slice.

mod change;
mod feed;
mod feed_change;
mod forecast;
mod group;
mod history;
mod paxos;
mod pending;
mod phases;
mod plan;
mod points;
mod region_change;
mod regions;
mod rings;
mod terms;
#[cfg(test)]
mod tests;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::num::NonZeroU16;

use serde::{Deserialize, Serialize};

pub use self::change::{Change, ChangeError, ChangeSet, PlanError, RegionChange, Remedy};
pub(crate) use self::feed::FeedTerms;
pub use self::forecast::LayoutSnapshot;
pub(crate) use self::forecast::Sources;
pub use self::group::Group;
pub(crate) use self::history::{History, HistoryRow, MergeOutcome, bit};
pub use self::history::{LayoutGossip, LayoutGossipDigest};
pub(crate) use self::paxos::{Acceptor, Proposal, Step};
pub use self::paxos::{Ballot, PaxosMessage, PaxosPayload};
pub use self::pending::Progress;
pub(crate) use self::phases::slices_with;
pub use self::plan::{Move, Plan};
pub use self::regions::RegionError;
pub use self::regions::RegionId;
pub(crate) use self::regions::Regions;
pub use self::rings::{Active, Regional, Rings};
pub(crate) use self::terms::{ReplicationTerms, Terms};
use crate::cluster_version::ClusterVersion;
use crate::config::{ClusterConfig, Placement, Replication, Strategies};
use crate::hash::StableHasher;
use crate::id::{ActorId, GroupId, NodeId, Zone};
use crate::limits;
use crate::ring::{Assignment, Owner, Place, Ring};
use crate::sorted::SortedMap;

/// One owner's entry in the layout.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Role {
    /// Its failure domain.
    pub zone: Zone,
    /// Its share, relative to the others.
    pub weight: NonZeroU16,
    /// Its place on the ring. Usually its own, unless it replaced another node.
    pub place: Place,
    /// The store that votes on the next version. Any other store of that node has lost its Paxos promises, so it
    /// abstains until a later version names it.
    pub store: ActorId,
}

/// A store that was removed from the layout. Its node can return only with a new store identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Exclusion {
    /// The store.
    pub(crate) store: ActorId,
    /// The reason.
    pub(crate) why: ExclusionReason,
}

/// The reason why a node was excluded from the layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExclusionReason {
    /// It was removed on request.
    Removed,
    /// It was dead for too long. It may rejoin automatically.
    Evicted,
}

/// The id of a layout. Later layouts compare greater. The hash distinguishes two layouts of the same version, which
/// arise only from an operator's override (which starts a new epoch) or from a single node restored from an old copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LayoutId {
    /// Incremented by each override.
    pub epoch: u32,
    /// Incremented by each change, including overrides.
    pub version: u64,
    /// A hash of the content.
    pub hash: u64,
}

impl LayoutId {
    /// Returns a short form of the id, which suffices to tell two layouts apart.
    pub(crate) const fn fingerprint(self) -> u64 {
        self.hash ^ self.version
    }
}

/// One version of the ring's ownership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Layout {
    epoch: u32,
    version: u64,
    roles: SortedMap<NodeId, Role>,
    excluded: SortedMap<NodeId, Exclusion>,
    terms: Terms,
}

/// The reason why a received layout is invalid. No state changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MalformedLayout {
    /// More owners than there can be members.
    #[error("a layout of {owners} owners; at most {} are possible", limits::MEMBERS_MAX)]
    Owners {
        /// The number of owners.
        owners: usize,
    },
    /// Two owners share a place, or the regions or the partition assignment do not match the owners.
    #[error("a layout in which two owners share a place, or partitions have no owner")]
    Places,
    /// N, R or W is out of range.
    #[error("a layout with an invalid replication factor or quorum")]
    Replication,
    /// Slice progress refers to layouts that are not in the chain.
    #[error("slice progress that refers to layouts outside the chain")]
    Points,
    /// The layouts are out of order, or there are none or too many.
    #[error("{layouts} layouts that do not form a chain")]
    Chain {
        /// The number of layouts.
        layouts: usize,
    },
}

impl Role {
    /// Creates the role of a node in its own place.
    #[must_use]
    pub const fn of(node: NodeId, zone: Zone, weight: NonZeroU16, store: ActorId) -> Self {
        Self { zone, weight, place: Place::of(node), store }
    }

    /// Creates a default role, for tests in which it does not matter.
    #[cfg(test)]
    pub(crate) fn plain(node: &str) -> Self {
        let (node, zone) = (NodeId::new(node).expect("a good name"), Zone::new("default").expect("a good name"));
        Self::of(node, zone, NonZeroU16::MIN, ActorId(0))
    }
}

impl Layout {
    /// Creates the layout of a new cluster, bootstrapped by a release that supports cluster version `cluster_version`.
    #[must_use]
    pub fn bootstrapped_by(node: NodeId, role: Role, cluster: &ClusterConfig, cluster_version: ClusterVersion) -> Self {
        let roles = core::iter::once((node, role)).collect();
        let mut layout = Self { version: 1, roles, ..Self::default() };
        layout.terms.raise(cluster_version);
        layout.assign(cluster, None);
        layout
    }

    /// Makes the owners the initial members of the Raft group for strong keys.
    #[must_use]
    pub(crate) fn with_group(mut self, id: GroupId) -> Self {
        let first = self.roles.iter().map(|(node, role)| (node.clone(), role.store)).collect();
        self.terms.group = Some(Box::new(Group { id, first, is_open: false, heir_of: None }));
        self
    }

    /// Assigns each region's partitions, if the placement has any, moving as few as possible.
    fn assign(&mut self, cluster: &ClusterConfig, before: Option<&Self>) {
        self.terms.assign(RegionId::FIRST, None);
        let Placement::Partitions(count) = cluster.placement else { return };
        for region in self.region_ids().collect::<Vec<_>>() {
            let before = before.and_then(|before| before.terms.assignment(region));
            let assignment = Assignment::new(count, self.replication(cluster).n, &self.ring_owners(region), before);
            self.terms.assign(region, Some(assignment));
        }
    }

    /// Returns the owners of a region in the ring's representation.
    fn ring_owners(&self, region: RegionId) -> Vec<Owner> {
        let owner = |(node, role): (&NodeId, &Role)| Owner {
            node: node.clone(),
            place: role.place.clone(),
            zone: role.zone.clone(),
            weight: role.weight,
        };
        self.roles_in(region).map(owner).collect()
    }

    /// Computes the ring of the home region.
    #[must_use]
    pub(crate) fn ring(&self, cluster: &ClusterConfig) -> Ring {
        self.ring_in(self.home(), cluster)
    }

    fn ring_in(&self, region: RegionId, cluster: &ClusterConfig) -> Ring {
        let replication = self.replication(cluster);
        let ring = match self.terms.assignment(region) {
            Some(assignment) => Ring::assigned(replication.n, self.ring_owners(region), assignment),
            None => Ring::new(cluster.placement, replication.n, self.ring_owners(region)),
        };
        ring.with_quorums(replication)
    }

    /// Computes the layout's id.
    #[must_use]
    pub fn id(&self) -> LayoutId {
        let mut hasher = StableHasher::new();
        for (node, Role { zone, weight, place, store }) in &self.roles {
            hasher.bytes(node.as_str().as_bytes());
            hasher.bytes(place.node.as_str().as_bytes());
            hasher.u16(place.turn);
            hasher.bytes(zone.as_str().as_bytes());
            hasher.u16(weight.get());
            hasher.bytes(&store.0.to_be_bytes());
        }
        hasher.u64(0);
        for (node, Exclusion { store, why }) in &self.excluded {
            hasher.bytes(node.as_str().as_bytes());
            hasher.bytes(&store.0.to_be_bytes());
            hasher.u64(u64::from(*why == ExclusionReason::Evicted));
        }
        self.terms.add_to_id(&mut hasher);
        // A layout without a cluster version keeps the id that its release gave it.
        let hash =
            if self.terms.cluster_version.is_some() { self.owners_first(hasher.finish()) } else { hasher.finish() };
        LayoutId { epoch: self.epoch, version: self.version, hash }
    }

    /// Makes the hash sort higher with more owners. A node restored from a copy taken while it was alone creates a
    /// version that the cluster also has, and the cluster's must win.
    fn owners_first(&self, hash: u64) -> u64 {
        let owners = u64::try_from(self.roles.len()).expect("a count fits 64 bits");
        let bits = (limits::MEMBERS_MAX + 1).next_power_of_two().trailing_zeros();
        owners << (u64::BITS - bits) | hash >> bits
    }

    /// Returns the version, which counts changes, including overrides.
    #[must_use]
    pub const fn version(&self) -> u64 {
        self.version
    }

    /// Returns the epoch, which counts overrides.
    #[must_use]
    pub(crate) const fn epoch(&self) -> u32 {
        self.epoch
    }

    /// Returns the cluster version, which all nodes support.
    #[must_use]
    pub fn cluster_version(&self) -> ClusterVersion {
        self.terms.cluster_version.unwrap_or(ClusterVersion::OLDEST).max(ClusterVersion::OLDEST)
    }

    /// Returns the cluster version that a peer must support. An earlier release would take an outdated layout literally,
    /// and follow other rules than this node.
    #[must_use]
    pub fn version_required_of_peers(&self) -> ClusterVersion {
        if self.terms.is_outdated() && !self.is_empty() { ClusterVersion::NEWEST } else { self.cluster_version() }
    }

    /// Returns the cluster's strategies, or `None` while those of the startup configuration apply.
    #[must_use]
    pub const fn strategies(&self) -> Option<&Strategies> {
        self.terms.strategies.as_ref()
    }

    /// Returns N, R and W. Until the first change, they are those with which the cluster was bootstrapped.
    #[must_use]
    pub(crate) fn replication(&self, cluster: &ClusterConfig) -> Replication {
        self.terms.replication.map_or(cluster.replication, |terms| terms.current)
    }

    /// Returns the replication with which the cluster was bootstrapped, if it has been changed since.
    #[must_use]
    pub fn bootstrap_replication(&self) -> Option<Replication> {
        self.terms.replication.map(|terms| terms.bootstrap)
    }

    /// Returns the Raft group for strong keys, or `None` if none has been named yet.
    #[must_use]
    pub fn group(&self) -> Option<&Group> {
        self.terms.group.as_deref()
    }

    /// Returns `true` if a node configured with `given` is compatible with a cluster that agreed on `agreed`.
    /// Strategies and replication in the layout override those of both.
    #[must_use]
    pub(crate) fn fits(&self, agreed: &ClusterConfig, given: &ClusterConfig) -> bool {
        let ClusterConfig { name, replication, placement, strategies } = agreed;
        let is_same_ring = *name == given.name && *placement == given.placement;
        // Nodes that counted quorums differently could miss each other's writes.
        let agrees_on_replication = self.terms.replication.is_some() || *replication == given.replication;
        let agrees_on_strategies = self.strategies().is_some() || *strategies == given.strategies;
        is_same_ring && agrees_on_replication && agrees_on_strategies
    }

    /// Returns the owners and their roles, sorted by name.
    pub fn roles(&self) -> impl Iterator<Item = (&NodeId, &Role)> {
        self.roles.iter()
    }

    /// Returns the owners, sorted by name.
    pub fn owners(&self) -> impl Iterator<Item = &NodeId> {
        self.roles.keys()
    }

    /// Returns a node's role, or `None` if it is not an owner.
    #[must_use]
    pub fn role(&self, node: &NodeId) -> Option<&Role> {
        self.roles.get(node)
    }

    /// Returns `true` if the node is an owner.
    #[must_use]
    pub fn is_owner(&self, node: &NodeId) -> bool {
        self.roles.contains_key(node)
    }

    /// Returns `true` if there is no other owner, so that no peer remembers this node's store.
    #[must_use]
    pub(crate) fn is_alone(&self, node: &NodeId) -> bool {
        self.owners().all(|owner| owner == node)
    }

    /// Returns `true` if the ring has, or once had, more than one owner. That then holds for every successor.
    pub(crate) fn has_had_peers(&self) -> bool {
        self.roles.len() > 1 || self.has_former_owners()
    }

    /// Returns `true` if an owner has ever been removed.
    #[must_use]
    pub fn has_former_owners(&self) -> bool {
        !self.excluded.is_empty()
    }

    /// Yields the former owners that have an exclusion record.
    pub(crate) fn excluded(&self) -> impl Iterator<Item = &NodeId> {
        self.excluded.keys()
    }

    /// Returns the exclusion record of a former owner.
    #[must_use]
    pub(crate) fn exclusion(&self, node: &NodeId) -> Option<&Exclusion> {
        self.excluded.get(node)
    }

    /// Returns a node's store as an owner, or its store at the time of its exclusion.
    #[must_use]
    pub fn last_store(&self, node: &NodeId) -> Option<ActorId> {
        self.role(node).map(|role| role.store).or_else(|| self.exclusion(node).map(|excluded| excluded.store))
    }

    /// Returns the number of owners.
    #[must_use]
    pub fn len(&self) -> usize {
        self.roles.len()
    }

    /// Returns `true` if there are no owners, which means that there is no cluster yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.roles.is_empty()
    }

    /// Validates a layout received from a peer.
    pub(crate) fn validate(&self) -> Result<(), MalformedLayout> {
        let owners = self.roles.len().max(self.excluded.len());
        if owners > limits::MEMBERS_MAX {
            return Err(MalformedLayout::Owners { owners });
        }
        let places: BTreeSet<&Place> = self.roles.values().map(|role| &role.place).collect();
        let is_assigned = |region| self.has_valid_assignment(region);
        let shares_place = places.len() < self.roles.len();
        if shares_place || !self.has_valid_regions() || !self.region_ids().all(is_assigned) {
            return Err(MalformedLayout::Places);
        }
        let is_valid = |terms: ReplicationTerms| terms.current.is_valid() && terms.bootstrap.is_valid();
        if self.terms.replication.is_none_or(is_valid) { Ok(()) } else { Err(MalformedLayout::Replication) }
    }

    fn has_valid_assignment(&self, region: RegionId) -> bool {
        let Some(assignment) = self.terms.assignment(region) else { return true };
        let places: BTreeSet<&Place> = self.roles_in(region).map(|(_, role)| &role.place).collect();
        let has_replicas = |n: u8| assignment.list(0).count() == places.len().min(n.into());
        assignment.places().iter().eq(places.iter().copied())
            && self.terms.replication.is_none_or(|terms| has_replicas(terms.current.n.get()))
    }
}
