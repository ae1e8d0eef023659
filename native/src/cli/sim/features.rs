//! The flags that add optional features to the generated runs.

use clap::Args;
use quorate_sim::Feature;

/// The feature flags of `quorate sim`. They combine freely.
#[derive(Args, Clone, Debug)]
#[group(multiple = true, conflicts_with_all = ["scenario", "bench", "placement", "gossip", "slow_links", "soak"])]
pub(super) struct FeatureFlags {
    /// Spread the nodes over several regions, which operators add, rename and remove
    #[arg(long)]
    regions: bool,
    /// Enable the change feed, and let consumers follow it
    #[arg(long)]
    feed: bool,
    /// Give each node Raft settings of its own
    #[arg(long)]
    raft_settings: bool,
    /// Draw Raft's heartbeat intervals and election timeouts from their whole ranges
    #[arg(long)]
    raft_timeouts: bool,
    /// Make work wait for rows that the disks have not loaded
    #[arg(long)]
    slow_reads: bool,
    /// Let programs discover their keys one at a time
    #[arg(long)]
    key_discovery: bool,
    /// Let nodes find each other through an unreliable registry instead of seeds
    #[arg(long)]
    registry: bool,
}

impl FeatureFlags {
    pub(super) fn enabled(&self) -> Vec<Feature> {
        let is_enabled = |feature: &Feature| match feature {
            Feature::Regions => self.regions,
            Feature::Feed => self.feed,
            Feature::RaftSettings => self.raft_settings,
            Feature::SlowReads => self.slow_reads,
            Feature::KeyDiscovery => self.key_discovery,
            Feature::Registry => self.registry,
            Feature::RaftTimeouts => self.raft_timeouts,
        };
        Feature::ALL.into_iter().filter(is_enabled).collect()
    }
}
