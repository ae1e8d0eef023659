//! The cluster-wide terms of a layout: cluster version, partition assignment, strategies, replication, regions and feed.
//! Releases without cluster versions store an `Option` of the assignment here, which encodes like the first two
//! variants.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::Group;
use super::feed::FeedTerms;
use super::regions::{RegionId, Regions};
use crate::cluster_version::ClusterVersion;
use crate::config::{Replication, Strategies};
use crate::ring::Assignment;

/// The part of a layout that does not concern individual owners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Terms {
    /// No terms: the ring uses token placement.
    #[default]
    Tokens,
    /// The owners of each partition. They depend on the previous layout's assignment.
    Partitions(Assignment),
    /// All terms, from [`ClusterVersion::LAYOUT_TERMS`] on.
    Full(Full),
    /// All terms plus the Raft group for strong keys, from [`ClusterVersion::STRONG_KEYS`] on.
    Grouped(Full, Box<Group>),
    /// The terms since the first change of N, R or W, which needs [`ClusterVersion::REPLICATION`].
    Replicated(Full, Option<Box<Group>>, ReplicationTerms),
    /// The terms since the first change of the regions, which needs [`ClusterVersion::REGIONS`].
    Regional(Full, Option<Box<Group>>, Option<ReplicationTerms>, Box<Regions>),
    /// The terms since the change feed was first enabled, which needs [`ClusterVersion::FEED`].
    Feed(Full, Option<Box<Group>>, Option<ReplicationTerms>, Option<Box<Regions>>, Box<FeedTerms>),
}

/// The replication of a cluster that has changed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct ReplicationTerms {
    pub(super) current: Replication,
    /// The replication of all layouts before the first change. A node that joins with other settings needs it while
    /// they are active.
    pub(super) bootstrap: Replication,
}

/// The terms that a layout has from [`ClusterVersion::LAYOUT_TERMS`] on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Full {
    cluster_version: ClusterVersion,
    /// The assignment of the first region.
    assignment: Option<Assignment>,
    /// The cluster's strategies, which override the startup configuration.
    strategies: Option<Strategies>,
}

impl Terms {
    const fn full(&self) -> Option<&Full> {
        match self {
            Self::Tokens | Self::Partitions(_) => None,
            Self::Full(full)
            | Self::Grouped(full, _)
            | Self::Replicated(full, ..)
            | Self::Regional(full, ..)
            | Self::Feed(full, ..) => Some(full),
        }
    }

    const fn full_mut(&mut self) -> Option<&mut Full> {
        match self {
            Self::Tokens | Self::Partitions(_) => None,
            Self::Full(full)
            | Self::Grouped(full, _)
            | Self::Replicated(full, ..)
            | Self::Regional(full, ..)
            | Self::Feed(full, ..) => Some(full),
        }
    }

    pub(super) const fn cluster_version(&self) -> ClusterVersion {
        match self.full() {
            Some(full) => full.cluster_version,
            None => ClusterVersion::FIRST,
        }
    }

    pub(super) fn assignment(&self, region: RegionId) -> Option<&Assignment> {
        match (self, region) {
            (Self::Partitions(assignment), RegionId::FIRST) => Some(assignment),
            (_, RegionId::FIRST) => self.full()?.assignment.as_ref(),
            _ => self.regions()?.assignments.get(&region),
        }
    }

    pub(super) fn strategies(&self) -> Option<&Strategies> {
        self.full().and_then(|full| full.strategies.as_ref())
    }

    /// Returns the Raft group for strong keys, if one has been named.
    pub(super) const fn group(&self) -> Option<&Group> {
        match self {
            Self::Grouped(_, group)
            | Self::Replicated(_, Some(group), _)
            | Self::Regional(_, Some(group), ..)
            | Self::Feed(_, Some(group), ..) => Some(group),
            _ => None,
        }
    }

    pub(super) const fn replication(&self) -> Option<ReplicationTerms> {
        match self {
            Self::Replicated(.., replication)
            | Self::Regional(.., Some(replication), _)
            | Self::Feed(.., Some(replication), _, _) => Some(*replication),
            _ => None,
        }
    }

    pub(super) fn regions(&self) -> Option<&Regions> {
        if let Self::Regional(.., regions) | Self::Feed(.., Some(regions), _) = self { Some(regions) } else { None }
    }

    pub(super) fn regions_mut(&mut self) -> Option<&mut Regions> {
        if let Self::Regional(.., regions) | Self::Feed(.., Some(regions), _) = self { Some(regions) } else { None }
    }

    /// Sets the optional terms, in the oldest variant that can hold them. Returns `false`, and changes nothing, below
    /// the cluster version `needed`.
    fn set(
        &mut self,
        needed: ClusterVersion,
        group: Option<Group>,
        replication: Option<ReplicationTerms>,
        regions: Option<Regions>,
    ) -> bool {
        let Some(full) = self.full().filter(|full| full.cluster_version >= needed).cloned() else { return false };
        *self = match (group.map(Box::new), replication, regions) {
            (group, replication, regions) if let Self::Feed(.., feed) = self => {
                Self::Feed(full, group, replication, regions.map(Box::new), feed.clone())
            }
            (group, replication, Some(regions)) => Self::Regional(full, group, replication, Box::new(regions)),
            (group, Some(replication), None) => Self::Replicated(full, group, replication),
            (Some(group), None, None) => Self::Grouped(full, group),
            (None, None, None) => Self::Full(full),
        };
        true
    }

    /// Sets the replication. Returns `false`, and changes nothing, if the cluster version does not support it.
    pub(super) fn set_replication(&mut self, replication: ReplicationTerms) -> bool {
        self.set(ClusterVersion::REPLICATION, self.group().cloned(), Some(replication), self.regions().cloned())
    }

    /// Names or opens the Raft group. Returns `false`, and changes nothing, if the cluster version does not support it.
    pub(super) fn set_group(&mut self, group: Group) -> bool {
        self.set(ClusterVersion::STRONG_KEYS, Some(group), self.replication(), self.regions().cloned())
    }

    /// Sets the regions. Returns `false`, and changes nothing, if the cluster version does not support them.
    pub(super) fn set_regions(&mut self, regions: Regions) -> bool {
        self.set(ClusterVersion::REGIONS, self.group().cloned(), self.replication(), Some(regions))
    }

    pub(super) fn feed(&self) -> Option<&FeedTerms> {
        if let Self::Feed(.., feed) = self { Some(feed) } else { None }
    }

    /// Sets the terms of the feed. Returns `false`, and changes nothing, if the cluster version does not support it.
    pub(super) fn set_feed(&mut self, feed: FeedTerms) -> bool {
        let Some(full) = self.full().filter(|full| full.cluster_version >= ClusterVersion::FEED) else { return false };
        let (group, regions) = (self.group().cloned().map(Box::new), self.regions().cloned().map(Box::new));
        *self = Self::Feed(full.clone(), group, self.replication(), regions, Box::new(feed));
        true
    }

    pub(super) fn assign(&mut self, region: RegionId, assignment: Option<Assignment>) {
        if region != RegionId::FIRST {
            if let Some((regions, assignment)) = self.regions_mut().zip(assignment) {
                regions.assignments.insert(region, assignment);
            }
        } else if let Some(full) = self.full_mut() {
            full.assignment = assignment;
        } else {
            *self = assignment.map_or(Self::Tokens, Self::Partitions);
        }
    }

    /// Raises the cluster version; never lowers it.
    pub(super) fn raise(&mut self, cluster_version: ClusterVersion) {
        if cluster_version <= self.cluster_version() {
            return;
        }
        if let Some(full) = self.full_mut() {
            full.cluster_version = cluster_version;
        } else {
            let assignment = self.assignment(RegionId::FIRST).cloned();
            *self = Self::Full(Full { cluster_version, assignment, strategies: None });
        }
    }

    /// Sets the strategies. Returns `false`, and changes nothing, if the cluster version does not support them.
    pub(super) fn set_strategies(&mut self, strategies: Strategies) -> bool {
        let Some(full) = self.full_mut() else { return false };
        full.strategies = Some(strategies);
        true
    }

    /// Returns `true` if the cluster version supports these terms, and their numbers are in range.
    pub(super) fn is_valid(&self) -> bool {
        let needed = match self {
            Self::Tokens | Self::Partitions(_) => ClusterVersion::FIRST,
            Self::Full(_) => ClusterVersion::LAYOUT_TERMS,
            Self::Grouped(..) => ClusterVersion::STRONG_KEYS,
            Self::Replicated(..) => ClusterVersion::REPLICATION,
            Self::Regional(..) => ClusterVersion::REGIONS,
            Self::Feed(..) => ClusterVersion::FEED,
        };
        self.cluster_version() >= needed
            && self.replication().is_none_or(|terms| terms.current.is_valid() && terms.bootstrap.is_valid())
    }
}
