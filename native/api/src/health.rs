//! The health of the whole cluster, collected from the status of each member.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::diagnosis::Diagnosis;
use super::history::HistoryInterval;
use super::layout::LayoutResponse;
use super::node_state::NodeState;
use super::regions::RegionHealth;
use super::status::{
    AffectedKeys, ClusterSummary, CollectionStatus, HintCounts, ReplicationStatus, RequestCounts, SiblingReport,
    StorageStatus, StrongKeysSummary, UnderReplicatedKeys,
};
use super::upgrade::UpgradeResponse;
use super::warning::NodeWarning;

/// Every member's own view of the cluster, and where the views differ.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterHealthResponse {
    /// `ok` if the verdict is `healthy`, and all members are ready and agree; otherwise `degraded`.
    pub status: String,
    /// What works, what is wrong, and what to do. Release 0.3.0 omits it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diagnosis: Option<Diagnosis>,
    /// The node that queried the others.
    #[serde(rename = "asked_through")]
    pub queried_through: String,
    /// The members that have neither left nor been removed.
    pub members: usize,
    /// The members that responded.
    #[serde(rename = "answered")]
    pub responded: usize,
    /// The members, by node id.
    pub nodes: BTreeMap<String, MemberHealth>,
    /// The keys affected by owners that are down, counted on all members; null if there are none.
    pub affected: Option<AffectedKeys>,
    /// The facts on which the members disagree.
    pub disagreements: Vec<Disagreement>,
    /// The eventual keys with an owner that is down; absent if the querying node's own status is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub under_replicated: Option<UnderReplicatedKeys>,
    /// The replication factor and the default quorums; absent if the querying node's own status is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationStatus>,
    /// The layout and the progress of rebalancing, as the querying node sees them.
    pub layout: LayoutResponse,
    /// The progress of a rolling upgrade, as the querying node sees it.
    pub upgrade: UpgradeResponse,
    /// The number of Raft voters that the layout calls for.
    pub voters_wanted: usize,
    /// The requests that the responding members completed in the last minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_minute: Option<HistoryInterval>,
    /// Up to 5 keys that had siblings in recent requests. Other keys may have siblings too.
    #[serde(default)]
    pub siblings: Vec<SiblingReport>,
    /// The regions of the layout, oldest first.
    pub regions: Vec<RegionHealth>,
    /// The conditions that need an operator; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<NodeWarning>,
}

/// The health of one member. If it did not respond, only the fields up to `error` are present.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberHealth {
    /// Its address, as `host:port`.
    pub address: String,
    /// Its state, as the querying node sees it: `alive`, `suspected` or `dead`.
    pub status: String,
    /// Its state, by the reports of all members. Release 0.3.0 omits it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<NodeState>,
    /// Its part in the Raft group, for people; absent if that is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub raft_role: Option<String>,
    /// How far it is behind.
    pub lag: MemberLag,
    /// The seconds for which the querying node has seen it in that state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_for_s: Option<u64>,
    /// True if it may have been down before the querying node started, and so for longer than `status_for_s`.
    #[serde(default)]
    pub status_began_earlier: bool,
    /// True if it shut down gracefully.
    #[serde(default)]
    pub stopped: bool,
    /// Its failure domain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Its share of its region's replicas in the newest layout, 0 to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share_percent: Option<f64>,
    /// If it did not respond: the responding members that consider it alive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen_alive_by: Vec<String>,
    /// Why its status is missing; absent if it responded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// True if `/ready` succeeds on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<bool>,
    /// Why it is not ready; null if it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_ready_reason: Option<Option<String>>,
    /// True while it is being decommissioned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leaving: Option<bool>,
    /// The seconds since its process started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime_s: Option<u64>,
    /// Its requests and its store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<MemberLoad>,
    /// The hints that it holds for other nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hints: Option<HintCounts>,
    /// Its garbage collection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collection: Option<CollectionStatus>,
    /// Its view of the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterSummary>,
    /// The newest layout version that it knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout_version: Option<u64>,
    /// Its response time, in milliseconds.
    #[serde(rename = "answered_in_ms", skip_serializing_if = "Option::is_none")]
    pub responded_in_ms: Option<u64>,
    /// Its release, such as `0.3.0`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The commit that its binary was built from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// Its view of the strong keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strong_keys: Option<StrongKeysSummary>,
}

/// How far a member is behind the others.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberLag {
    /// The hints that the responding members hold for it.
    pub hints_for_it: u64,
    /// The layout versions by which it trails the newest; absent if it did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout_versions: Option<u64>,
}

/// The load on a member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberLoad {
    /// Its requests in flight.
    pub requests: RequestCounts,
    /// Its store.
    pub storage: StorageStatus,
}

/// A fact on which members disagree.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Disagreement {
    /// `cluster_id`, `layout_version`, `alive_members`, `suspected_members`, `dead_members` or `replication`.
    pub about: String,
    /// Each reported value, with the members that report it.
    pub views: BTreeMap<String, Vec<String>>,
}

impl ClusterHealthResponse {
    /// Returns true if a member reports that its disk is full or hung.
    #[must_use]
    pub fn cannot_store(&self, name: &str) -> bool {
        let is_full = self.nodes.get(name).and_then(MemberHealth::storage).is_some_and(|storage| storage.full);
        is_full || self.warnings.iter().any(|warning| warning.node_id == name && warning.code == NodeWarning::DISK_HUNG)
    }

    /// Takes out the dead members outside the newest layout, which a node lists until their keys have moved.
    pub fn take_removed(&mut self) -> Vec<String> {
        let owns_nothing = |name: &str| self.layout.owners.iter().all(|owner| owner.node_id != name);
        let dead = self.nodes.iter().filter(|(_, member)| member.status == "dead");
        let removed: Vec<String> = dead.map(|(name, _)| name.clone()).filter(|name| owns_nothing(name)).collect();
        self.nodes.retain(|name, _| !removed.contains(name));
        self.members = self.members.saturating_sub(removed.len());
        removed
    }
}

impl MemberHealth {
    /// Returns its state, or what gossip alone shows of it if the querying node runs release 0.3.0.
    #[must_use]
    pub fn known_state(&self) -> NodeState {
        self.state.unwrap_or(match self.status.as_str() {
            "dead" if self.stopped => NodeState::Stopped,
            "dead" => NodeState::Unreachable,
            "suspected" => NodeState::Suspected,
            _ => NodeState::Alive,
        })
    }

    /// Returns its store, if it responded.
    #[must_use]
    pub fn storage(&self) -> Option<&StorageStatus> {
        self.load.as_ref().map(|load| &load.storage)
    }

    /// Returns its release and commit: two builds may share a release number.
    #[must_use]
    pub fn build(&self) -> Option<String> {
        let version = self.version.as_ref()?;
        Some(self.commit.as_ref().map_or_else(|| version.clone(), |commit| format!("{version} ({commit})")))
    }
}
