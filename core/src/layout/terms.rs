//! The cluster-wide terms of a layout: cluster version, partition assignment, strategies and replication. Releases
//! without cluster versions store an `Option` of the assignment here, which encodes like the first two variants.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::Group;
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
    assignment: Option<Assignment>,
    /// The cluster's strategies, which override the startup configuration.
    strategies: Option<Strategies>,
}

impl Terms {
    const fn full(&self) -> Option<&Full> {
        match self {
            Self::Tokens | Self::Partitions(_) => None,
            Self::Full(full) | Self::Grouped(full, _) | Self::Replicated(full, ..) => Some(full),
        }
    }

    const fn full_mut(&mut self) -> Option<&mut Full> {
        match self {
            Self::Tokens | Self::Partitions(_) => None,
            Self::Full(full) | Self::Grouped(full, _) | Self::Replicated(full, ..) => Some(full),
        }
    }

    pub(super) const fn cluster_version(&self) -> ClusterVersion {
        match self.full() {
            Some(full) => full.cluster_version,
            None => ClusterVersion::FIRST,
        }
    }

    pub(super) const fn assignment(&self) -> Option<&Assignment> {
        match self {
            Self::Tokens => None,
            Self::Partitions(assignment) => Some(assignment),
            Self::Full(full) | Self::Grouped(full, _) | Self::Replicated(full, ..) => full.assignment.as_ref(),
        }
    }

    pub(super) fn strategies(&self) -> Option<&Strategies> {
        self.full().and_then(|full| full.strategies.as_ref())
    }

    /// Returns the Raft group for strong keys, if one has been named.
    pub(super) const fn group(&self) -> Option<&Group> {
        match self {
            Self::Grouped(_, group) | Self::Replicated(_, Some(group), _) => Some(group),
            Self::Tokens | Self::Partitions(_) | Self::Full(_) | Self::Replicated(_, None, _) => None,
        }
    }

    pub(super) const fn replication(&self) -> Option<ReplicationTerms> {
        if let Self::Replicated(.., replication) = self { Some(*replication) } else { None }
    }

    /// Sets the replication. Returns `false`, and changes nothing, if the cluster version does not support it.
    pub(super) fn set_replication(&mut self, replication: ReplicationTerms) -> bool {
        let Some(full) = self.full().filter(|full| full.cluster_version >= ClusterVersion::REPLICATION) else {
            return false;
        };
        *self = Self::Replicated(full.clone(), self.group().cloned().map(Box::new), replication);
        true
    }

    pub(super) fn assign(&mut self, assignment: Option<Assignment>) {
        match self.full_mut() {
            Some(full) => full.assignment = assignment,
            None => *self = assignment.map_or(Self::Tokens, Self::Partitions),
        }
    }

    /// Raises the cluster version; never lowers it.
    pub(super) fn raise(&mut self, cluster_version: ClusterVersion) {
        if cluster_version <= self.cluster_version() {
            return;
        }
        match self.full_mut() {
            Some(full) => full.cluster_version = cluster_version,
            None => {
                *self = Self::Full(Full { cluster_version, assignment: self.assignment().cloned(), strategies: None });
            }
        }
    }

    /// Sets the strategies. Returns `false`, and changes nothing, if the cluster version does not support them.
    pub(super) fn set_strategies(&mut self, strategies: Strategies) -> bool {
        let Some(full) = self.full_mut() else { return false };
        full.strategies = Some(strategies);
        true
    }

    /// Names or opens the Raft group. Returns `false`, and changes nothing, if the cluster version does not support it.
    pub(super) fn set_group(&mut self, group: Group) -> bool {
        let Some(full) = self.full().filter(|full| full.cluster_version >= ClusterVersion::STRONG_KEYS) else {
            return false;
        };
        *self = match self.replication() {
            Some(replication) => Self::Replicated(full.clone(), Some(Box::new(group)), replication),
            None => Self::Grouped(full.clone(), Box::new(group)),
        };
        true
    }

    /// Returns `true` if the cluster version supports these terms, and their numbers are in range.
    pub(super) fn is_valid(&self) -> bool {
        match self {
            Self::Tokens | Self::Partitions(_) => true,
            Self::Full(full) => full.cluster_version >= ClusterVersion::LAYOUT_TERMS,
            Self::Grouped(full, _) => full.cluster_version >= ClusterVersion::STRONG_KEYS,
            Self::Replicated(full, _, ReplicationTerms { current, bootstrap }) => {
                full.cluster_version >= ClusterVersion::REPLICATION && current.is_valid() && bootstrap.is_valid()
            }
        }
    }
}
