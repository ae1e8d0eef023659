//! The status of a node, and its probes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::feed::FeedStatus;
use super::history::HistoryInterval;
use super::layout::LayoutReplication;
use super::raft::StrongMember;
use super::regions::RegionStatus;
use super::warning::NodeWarning;

/// The status of one node, and of the cluster as that node sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StatusResponse {
    /// The node that responded.
    pub node_id: String,
    /// Its release, such as `0.3.0`.
    pub version: String,
    /// The commit that its binary was built from.
    pub commit: String,
    /// The seconds since its process started.
    pub uptime_s: u64,
    /// True if `/ready` succeeds on it.
    pub ready: bool,
    /// Why it is not ready; null if it is.
    pub not_ready_reason: Option<String>,
    /// True while it is being decommissioned.
    pub leaving: bool,
    /// The slices, out of 64, that it has handed off; null unless it is leaving.
    pub slices_handed_over: Option<u32>,
    /// The cluster's identity and member counts.
    pub cluster: ClusterSummary,
    /// The replication factor and the default quorums.
    pub replication: ReplicationStatus,
    /// The keys affected by owners that are down; null while a quorum of owners serves every key.
    pub affected: Option<AffectedKeys>,
    /// The eventual keys with an owner that is down.
    pub under_replicated: UnderReplicatedKeys,
    /// The members that it suspects or has declared dead.
    pub unreachable: Vec<String>,
    /// Up to 5 keys of which this node holds siblings, and that were read or written within 15 minutes.
    #[serde(default)]
    pub siblings: Vec<SiblingReport>,
    /// The node's store.
    pub storage: StorageStatus,
    /// The hash ring.
    pub ring: RingSummary,
    /// What rebalancing waits for.
    #[serde(default)]
    pub rebalancing: RebalancingStatus,
    /// The state of the strong keys.
    pub strong_keys: StrongKeysSummary,
    /// The hints that the node holds for hinted handoff.
    pub hints: HintCounts,
    /// Anti-entropy since the process started.
    pub anti_entropy: AntiEntropyStatus,
    /// Garbage collection.
    pub collection: CollectionStatus,
    /// The requests in flight.
    pub requests: RequestCounts,
    /// The requests completed in the last minute; absent if the node has no history of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_minute: Option<HistoryInterval>,
    /// The messages to and from other nodes since the process started.
    pub messages: MessageCounts,
    /// The share of this node's store that is in the key index, 0 to 100. Sorted listings need 100 on a read quorum.
    /// Release 0.3.0 omits it until the node has joined a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_index_percent: Option<f64>,
    /// This node's region.
    pub region: String,
    /// The regions of the layout, oldest first.
    pub regions: Vec<RegionStatus>,
    /// The change feed.
    pub feed: FeedStatus,
    /// The conditions that need an operator; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<NodeWarning>,
}

/// A cluster's identity, and its members as one node sees them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterSummary {
    /// The cluster id, in hexadecimal; null until the node has bootstrapped or joined a cluster.
    pub id: Option<String>,
    /// The cluster's name.
    pub name: String,
    /// The cluster version.
    pub level: u16,
    /// The members that are alive, suspected or dead.
    pub size: u64,
    /// The members that are alive.
    pub alive: u64,
    /// The members that are suspected of having failed.
    pub suspected: u64,
    /// The members that were declared dead.
    pub dead: u64,
}

/// The replication settings of eventual keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicationStatus {
    /// The replication factor.
    pub n: u8,
    /// The default read quorum.
    pub r: u8,
    /// The default write quorum.
    pub w: u8,
    /// The numbers in effect in this node's region. They are lower if it has fewer owners than N. Release 0.3.0 omits
    /// them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_effect: Option<LayoutReplication>,
    /// True if the cluster has enough live owners for both quorums; `affected` covers individual keys.
    pub quorum_available: bool,
}

/// The eventual keys that lack a quorum of owners.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AffectedKeys {
    /// All keys that were counted, affected or not; keys whose owners are all down cannot be counted.
    pub keys_counted: u64,
    /// Keys that can be read only if they were written since the failure, from fallback nodes.
    pub reads_only_newer: AffectedShare,
    /// Keys that cannot be read.
    pub reads_refused: AffectedShare,
    /// Keys that can be written only with a sloppy quorum.
    pub writes_only_sloppy: AffectedShare,
    /// Keys that cannot be written.
    pub writes_refused: AffectedShare,
    /// The number of affected ranges.
    pub ranges_total: usize,
    /// The 64 widest of those ranges, in ring order.
    pub ranges: Vec<AffectedRange>,
}

/// The keys that are affected in one way.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AffectedShare {
    /// Their share of the ring, 0 to 100.
    pub ring_percent: f64,
    /// Their number among the counted keys.
    pub keys: u64,
}

/// The eventual keys that have fewer live owners than replicas, including those that lack a quorum.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UnderReplicatedKeys {
    /// Their share of the ring, 0 to 100.
    pub ring_percent: f64,
    /// Their number, with tombstones, as counted by their first live owner; null if not all of those have counted.
    pub keys: Option<u64>,
    /// The fewest live owners that any part of the ring has.
    pub fewest_replicas: usize,
}

/// A key of which an owner holds siblings.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SiblingReport {
    /// The key.
    pub key: String,
    /// The sibling count.
    pub siblings: usize,
    /// The seconds since it was last read or written there.
    pub seen_s_ago: u64,
}

/// A range of the ring that lacks a quorum of owners.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AffectedRange {
    /// Its first position, as a 32-bit hash.
    pub first: u32,
    /// Its last position, inclusive.
    pub last: u32,
    /// `served`, `only_newer` or `refused`.
    pub reads: String,
    /// `served`, `only_sloppy` or `refused`.
    pub writes: String,
}

/// A node's store.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StorageStatus {
    /// The eventual keys that it holds, including tombstones; incomplete for a short time after a start.
    pub keys: u64,
    /// Its size on disk.
    pub bytes: u64,
    /// The name of the storage engine.
    pub engine: String,
    /// The durability setting; null for an in-memory store.
    pub durability: Option<String>,
    /// The free bytes on its file system; absent for an in-memory store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// True if it rejects writes for lack of space.
    pub full: bool,
    /// The seconds since it last detected a checksum mismatch; absent if this process has reported none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub corruption_s_ago: Option<u64>,
}

/// The version and size of the hash ring.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RingSummary {
    /// The newest layout version that the node knows.
    pub layout_version: u64,
    /// The number of tokens.
    pub virtual_nodes: usize,
}

/// The nodes that rebalancing waits for.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RebalancingStatus {
    /// Their ids; empty if no rebalancing is in progress.
    pub waits_for: Vec<String>,
    /// The command to run if they are down and permanently lost; null if rebalancing completes by itself.
    pub remedy: Option<String>,
}

/// The state of the strong keys on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StrongKeysSummary {
    /// True if the strong keys are open for requests.
    pub open: bool,
    /// The Raft leader; null if none is known.
    pub leader: Option<String>,
    /// The revision of this node's replica; null if it is not a Raft member.
    pub revision: Option<u64>,
    /// True for a voter, false for a learner; null if this node is not a Raft member.
    pub votes: Option<bool>,
    /// The Raft term.
    pub term: u64,
    /// The Raft members; empty if this node is not one.
    #[serde(default)]
    pub members: Vec<StrongMember>,
    /// What is corrupt in this node's replica, until it is repaired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub corruption: Option<String>,
}

/// The hints that a node holds: writes that their owners have missed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HintCounts {
    /// The number of hints for each target node.
    pub targets: BTreeMap<String, u64>,
    /// Their sum.
    pub total: u64,
}

/// The counters of anti-entropy on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AntiEntropyStatus {
    /// The seconds since the last exchange ended; null before the first.
    pub last_exchange_s_ago: Option<u64>,
    /// The completed exchanges that this node initiated, each for one slice and one peer.
    pub exchanges: u64,
    /// The stale replicas that those exchanges repaired.
    pub keys_repaired: u64,
    /// The Merkle trees that were rebuilt because they did not match their objects.
    pub trees_built: u64,
    /// The corrupt objects that were repaired from their other owners.
    pub objects_healed: u64,
}

/// The garbage collection of tombstones and expired values.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CollectionStatus {
    /// The keys whose values have all expired, as of the last count.
    pub ended_keys: u64,
    /// The bytes that those values still occupy.
    pub ended_bytes: u64,
    /// What blocks garbage collection; null if this node knows of nothing.
    pub held_up: Option<CollectionBlocker>,
    /// This node's clock skew from the median of the members, in milliseconds; positive if it is ahead.
    pub clock_off_ms: i64,
}

/// A node that blocks garbage collection, because it is down or its clock is behind.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CollectionBlocker {
    /// Its id.
    pub by: String,
    /// The seconds for which it has done so.
    pub for_s: u64,
}

/// The requests in flight on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestCounts {
    /// HTTP requests, including this one.
    pub http: usize,
    /// Requests for eventual keys that the node is coordinating.
    pub coordinated: usize,
}

/// The messages between one node and its peers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageCounts {
    /// Messages sent.
    pub sent: u64,
    /// Messages that could not be sent.
    pub dropped: u64,
    /// Messages received.
    pub received: u64,
    /// Received messages that could not be decoded.
    pub malformed: u64,
}

/// A successful liveness probe.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LivenessResponse {
    /// Always `ok`.
    pub status: String,
    /// The node that responded.
    pub node_id: String,
}

/// A successful readiness probe.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReadinessResponse {
    /// Always true: a node that is not ready responds with an error.
    pub ready: bool,
    /// The node that responded.
    pub node_id: String,
    /// The conditions that need an operator; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<NodeWarning>,
}
