//! The layout: its owners, changes to it, and their plans.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The newest layout, and the progress of rebalancing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LayoutResponse {
    /// The layout version, which every change increments.
    pub version: u64,
    /// Incremented by each forced change.
    pub epoch: u32,
    /// A hash of the layout's content: 16 hexadecimal digits.
    pub hash: String,
    /// The nodes that own data.
    pub owners: Vec<LayoutOwner>,
    /// The cluster version.
    pub level: u16,
    /// The conflict resolution strategy for each key prefix: `siblings` (the default) or `lww`.
    #[serde(default)]
    pub strategies: BTreeMap<String, String>,
    /// The layout versions in use, oldest first; more than one during rebalancing.
    pub active_versions: Vec<u64>,
    /// The progress of rebalancing.
    pub progress: LayoutProgress,
    /// The nodes that rebalancing waits for.
    #[serde(default)]
    pub waits_for: Vec<String>,
    /// The command to run if they are down and permanently lost; null if rebalancing completes by itself.
    pub remedy: Option<String>,
    /// Why the responding node is not ready; null if it is.
    pub not_ready: Option<String>,
    /// N, R and W of the newest layout; absent in the cluster's health.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<LayoutReplication>,
    /// The home region; absent in the cluster's health.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home_region: Option<String>,
    /// The retention of the change feed in seconds, or 0 if it is disabled; absent in the cluster's health.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub feed_retention_s: Option<u64>,
}

/// An owner in a layout.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LayoutOwner {
    /// Its id.
    pub node_id: String,
    /// Its failure domain.
    pub zone: String,
    /// Its share of the data, relative to other owners.
    pub weight: u16,
    /// The name that determines its tokens; a replacement inherits it from the node that it replaces.
    pub place: String,
    /// The slices, out of 64, that it has synced under this layout.
    pub slices_synced: u32,
    /// Its region; absent in the cluster's health.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

/// The progress of rebalancing towards the newest layout, in slices of the ring.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LayoutProgress {
    /// The number of slices: 64.
    pub slices: u32,
    /// The slices that each owner has synced.
    pub synced: BTreeMap<String, u32>,
    /// The slices that the responding node reads under the newest layout.
    pub read: u32,
    /// The slices that it considers fully rebalanced.
    pub passed: u32,
}

/// The layout that a change produced.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LayoutVersionResponse {
    /// The layout version.
    pub version: u64,
    /// Incremented by each forced change.
    pub epoch: u32,
    /// A hash of the layout's content: 16 hexadecimal digits.
    pub hash: String,
    /// After a force that leaves the strong keys without a majority, the command that recovers them; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
}

/// Changes that become one layout version, applied in the order of these fields. At least one is required.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "LayoutChangeRequest", deny_unknown_fields)
)]
#[serde(default)]
#[non_exhaustive]
pub struct LayoutChanges<N: Ord = String, Z = String, S = String> {
    /// The layout version that the changes were planned for; required to apply them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base: Option<u64>,
    /// Maps regions to their new names. No data moves.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub rename_region: BTreeMap<String, String>,
    /// A region to add, with its live members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add_region: Option<String>,
    /// The new home region, which gets the most Raft voters and the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home_region: Option<String>,
    /// A region to remove, with all its owners.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove_region: Option<String>,
    /// The nodes to remove from the ring.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<N>,
    /// Maps each node to be replaced to its replacement.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub replace: BTreeMap<N, N>,
    /// Maps nodes to their weights, 1 to 100.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub weight: BTreeMap<N, u16>,
    /// Maps nodes to their zones (failure domains).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub zone: BTreeMap<N, Z>,
    /// Maps key prefixes to conflict resolution strategies: `siblings` or `lww`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub strategy: BTreeMap<String, S>,
    /// The new replication factor and default quorums.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationChange>,
    /// The time for which the change feed keeps changes, in seconds, up to a year; 0 disables it.
    #[serde(deserialize_with = "super::fields::whole", skip_serializing_if = "Option::is_none")]
    pub feed_retention_s: Option<u64>,
}

// A derive would require `Default` of the parameters.
impl<N: Ord, Z, S> Default for LayoutChanges<N, Z, S> {
    fn default() -> Self {
        Self {
            base: None,
            rename_region: BTreeMap::new(),
            add_region: None,
            home_region: None,
            remove_region: None,
            remove: Vec::new(),
            replace: BTreeMap::new(),
            weight: BTreeMap::new(),
            zone: BTreeMap::new(),
            strategy: BTreeMap::new(),
            replication: None,
            feed_retention_s: None,
        }
    }
}

/// New values for N, R and W. Omitted ones stay unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(deny_unknown_fields))]
#[serde(default)]
#[non_exhaustive]
pub struct ReplicationChange {
    /// The number of replicas of each key, 1 to 16.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub n: Option<u8>,
    /// The replicas that must respond to a read, 1 to N.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r: Option<u8>,
    /// The replicas that must store a write, 1 to N.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub w: Option<u8>,
}

impl ReplicationChange {
    /// Creates a change, or returns `None` if all three numbers are omitted.
    #[must_use]
    pub fn new(n: Option<u8>, r: Option<u8>, w: Option<u8>) -> Option<Self> {
        let change = Self { n, r, w };
        if change == Self::default() { None } else { Some(change) }
    }
}

/// The replication factor and the default quorums of a layout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LayoutReplication {
    /// The number of replicas of each key.
    pub n: u8,
    /// The replicas that must respond to a read.
    pub r: u8,
    /// The replicas that must store a write.
    pub w: u8,
}

impl LayoutReplication {
    /// Creates it from N, R and W.
    #[must_use]
    pub const fn new(n: u8, r: u8, w: u8) -> Self {
        Self { n, r, w }
    }
}

/// The data movement that layout changes would cause.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlanResponse {
    /// The layout version that the plan starts from; send it as `base` to apply exactly this plan.
    pub base: u64,
    /// The layout version that the changes would produce.
    pub version: u64,
    /// The effect on each node.
    pub nodes: Vec<PlanNode>,
    /// The nodes that are down, and without which rebalancing could not complete.
    #[serde(default)]
    pub waits_for: Vec<String>,
    /// The basis of the estimates in bytes.
    pub estimated_from: PlanBasis,
    /// An explanation of the plan, for people.
    pub note: String,
    /// N, R and W after the changes; absent if they stay the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<LayoutReplication>,
    /// The retention of the change feed after the changes, in seconds; absent if it stays the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub feed_retention_s: Option<u64>,
    /// True if the keys of some region would have fewer replicas. Release 0.3.0 omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reduces_replicas: Option<bool>,
    /// The guarantees that the changes weaken, and the full disks that would stall them.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// The effect of a plan on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlanNode {
    /// Its id.
    pub node_id: String,
    /// The share of its region's replicas that it holds now, 0 to 100.
    pub share_before_percent: f64,
    /// The share that it would hold afterwards.
    pub share_after_percent: f64,
    /// The data that it would receive.
    pub takes: PlanTransfer,
    /// The data that it would give up.
    pub gives: PlanTransfer,
}

/// Data that moves to or from a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlanTransfer {
    /// Its share of the ring, 0 to 100.
    pub percent: f64,
    /// The number of ring ranges.
    pub ranges: u32,
    /// Its estimated size; null if the node in `estimated_from` stores nothing on disk or owns nothing.
    pub bytes: Option<u64>,
}

/// The node from whose store a plan's sizes are extrapolated.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlanBasis {
    /// Its id.
    pub node_id: String,
    /// The size of its store on disk.
    pub stored_bytes: u64,
    /// The share of the ring that it holds, 0 to 100.
    pub share_percent: f64,
}

/// Forces permanently lost nodes out of the layout.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(deny_unknown_fields))]
pub struct LayoutForceRequest<N = String> {
    /// The permanently lost nodes.
    pub lost: Vec<N>,
    /// True to accept the data loss; otherwise an error describes the risk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub i_know_what_is_lost: bool,
}

/// The data at risk if nodes are forced out of the layout.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LayoutRisk {
    /// The nodes that would be forced out.
    pub lost: Vec<String>,
    /// The share of keys whose owners are all lost, or still refilling after a wipe, 0 to 100.
    pub no_copy_left_percent: f64,
    /// The share of keys whose latest acknowledged writes may exist only on lost owners.
    pub last_writes_at_risk_percent: f64,
    /// The owners that are down, but not listed as lost; keys may stay unavailable until they return.
    #[serde(default)]
    pub also_down: Vec<String>,
    /// The consequences for whole regions and for the strong keys; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The command that must follow, to recover the strong keys; absent if they keep a majority, or may keep one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
}
