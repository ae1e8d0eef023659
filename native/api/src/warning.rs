//! Conditions that need an operator, whether or not the node is ready.

use serde::{Deserialize, Serialize};

/// A condition of one node that needs an operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct NodeWarning {
    /// The node that reports it.
    pub node_id: String,
    /// Its kind, such as `disk_full` or `foreign_seeds`. Later releases may add codes.
    pub code: String,
    /// The cause and the remedy.
    pub message: String,
}

impl NodeWarning {
    /// Some of the node's seeds belong to another cluster.
    pub const FOREIGN_SEEDS: &str = "foreign_seeds";
    /// The node cannot connect to its seeds or its cluster, or they cannot connect back.
    pub const JOIN_FAILED: &str = "join_failed";
    /// Another process runs under the node's id.
    pub const DUPLICATE_NODE: &str = "duplicate_node";
    /// Owners have new stores, and no majority is left to readmit them.
    pub const READMISSION_BLOCKED: &str = "readmission_blocked";
    /// A rebalancing, a hinted handoff or a Raft snapshot makes no progress.
    pub const TRANSFER_STALLED: &str = "transfer_stalled";
    /// Another region has not confirmed writes for a long time.
    pub const REGION_LAGGING: &str = "region_lagging";
    /// After a forced layout, the node has yet to pull the writes that only other regions have.
    pub const CATCHING_UP: &str = "catching_up";
    /// The clocks of another region are far from those of the node's region.
    pub const REGION_CLOCK_SKEW: &str = "region_clock_skew";
    /// Owners are down, so that some eventual keys cannot be read or written through the node.
    pub const KEYS_UNAVAILABLE: &str = "keys_unavailable";
    /// Owners were removed, and each key has fewer replicas than it should.
    pub const REDUNDANCY_LOST: &str = "redundancy_lost";
    /// The node's disk has little free space.
    pub const DISK_LOW: &str = "disk_low";
    /// The node rejects writes for lack of space.
    pub const DISK_FULL: &str = "disk_full";
    /// A write to the node's disk does not return.
    pub const DISK_HUNG: &str = "disk_hung";
    /// The node's clock differs from those of its region.
    pub const CLOCK_SKEW: &str = "clock_skew";
    /// The node's certificate or its CA expires soon, or the CA has expired.
    pub const CERTIFICATE_EXPIRING: &str = "certificate_expiring";
    /// The node's certificate has expired, or is not valid yet.
    pub const CERTIFICATE_EXPIRED: &str = "certificate_expired";
    /// The cluster's layout overrides one of the node's settings.
    pub const SETTING_NOT_APPLIED: &str = "setting_not_applied";

    /// Creates a warning.
    #[must_use]
    pub fn new(node_id: &str, code: &str, message: String) -> Self {
        Self { node_id: node_id.into(), code: code.into(), message }
    }

    /// Returns true if the node fails requests because of it.
    #[must_use]
    pub fn is_failure(&self) -> bool {
        [Self::DUPLICATE_NODE, Self::KEYS_UNAVAILABLE, Self::DISK_FULL, Self::DISK_HUNG, Self::CERTIFICATE_EXPIRED]
            .contains(&self.code.as_str())
    }

    /// Returns true if it makes the cluster's health `degraded`.
    #[must_use]
    pub fn degrades_health(&self) -> bool {
        self.code != Self::SETTING_NOT_APPLIED && self.code != Self::CERTIFICATE_EXPIRING
    }
}
