//! The optional features of generated runs. Each combines with every other.

use serde::{Deserialize, Serialize};

/// An option of the swarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Feature {
    /// Operators add, rename and remove regions.
    Regions,
    /// Consumers follow the change feed.
    Feed,
    /// See [`Environment::raft_settings`].
    RaftSettings,
    /// See [`Environment::slow_reads`].
    SlowReads,
    /// See [`Environment::key_discovery`].
    KeyDiscovery,
    /// See [`Environment::registry`].
    Registry,
    /// See [`Environment::raft_timeouts`].
    RaftTimeouts,
}

impl Feature {
    /// All features.
    pub const ALL: [Self; 7] = [
        Self::Regions,
        Self::Feed,
        Self::RaftSettings,
        Self::SlowReads,
        Self::KeyDiscovery,
        Self::Registry,
        Self::RaftTimeouts,
    ];

    /// Returns its name in links, which is also its flag of `quorate sim`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Regions => "regions",
            Self::Feed => "feed",
            Self::RaftSettings => "raft-settings",
            Self::SlowReads => "slow-reads",
            Self::KeyDiscovery => "key-discovery",
            Self::Registry => "registry",
            Self::RaftTimeouts => "raft-timeouts",
        }
    }

    /// Returns the feature with a name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|feature| feature.name() == name)
    }
}

/// The features that belong to a run's setting. The others only add steps to its schedule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Environment {
    /// True if each node has Raft settings of its own.
    pub raft_settings: bool,
    /// True if disks have only some of their rows in memory, so that work waits for the others.
    pub slow_reads: bool,
    /// True if programs discover their keys one at a time.
    pub key_discovery: bool,
    /// True if nodes find each other through an unreliable registry instead of seeds.
    pub registry: bool,
    /// True if the heartbeat intervals and election timeouts come from their whole ranges.
    pub raft_timeouts: bool,
}

impl Environment {
    pub(crate) fn with(features: &[Feature]) -> Self {
        Self {
            raft_settings: features.contains(&Feature::RaftSettings),
            slow_reads: features.contains(&Feature::SlowReads),
            key_discovery: features.contains(&Feature::KeyDiscovery),
            registry: features.contains(&Feature::Registry),
            raft_timeouts: features.contains(&Feature::RaftTimeouts),
        }
    }
}
