//! Planned membership changes: adding, removing, replacing and decommissioning nodes.

use serde::{Deserialize, Serialize};

/// The members, and their ownership.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterMembersResponse {
    /// The newest layout version.
    pub layout_version: u64,
    /// All known members, followed by any owners that gossip has not reported.
    pub members: Vec<ClusterMember>,
}

/// A member or an owner.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterMember {
    /// Its id.
    pub node_id: String,
    /// Its address, as `host:port`; null if unknown.
    pub address: Option<String>,
    /// `alive`, `suspected`, `dead`, `left` or `unknown`.
    pub status: String,
    /// True if it shut down gracefully.
    pub stopped: bool,
    /// True if it is an owner in the newest layout.
    pub owner: bool,
    /// Its failure domain.
    pub zone: Option<String>,
    /// Its share of the data, relative to other owners; null if it is not an owner.
    pub weight: Option<u16>,
}

/// Adds, removes or replaces one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberChangeRequest<A = String, N = String> {
    /// `add`, `remove` or `replace`.
    pub action: A,
    /// The node to add, remove or replace; optional for `add`.
    pub node_id: Option<N>,
    /// For `replace`: the replacement node.
    pub new_node_id: Option<N>,
    /// The new node's address, as `host:port`.
    pub address: Option<String>,
    /// An alias of `address`, which takes precedence over it.
    pub http_address: Option<String>,
}

/// The result of adding, removing or replacing a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberChangeResponse {
    /// `add`, `remove` or `replace`.
    pub action: String,
    /// The node that was added, removed or replaced.
    pub node_id: String,
    /// For `replace`: the replacement node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_node_id: Option<String>,
    /// For `remove` and `replace`: the layout version with the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout_version: Option<u64>,
    /// For `add`: the new node's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// For `add`: the new node's state, `alive`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
}

/// Invites a running node into the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JoinRequest<N = String> {
    /// The joining node's address, as `host:port`.
    pub address: String,
    /// The node id expected at that address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<N>,
}

/// A node that has become a member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JoinResponse {
    /// Its id.
    pub node_id: String,
    /// Its address, as `host:port`.
    pub address: String,
    /// Its state: `alive`.
    pub status: String,
}

/// A node that has started to decommission itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LeaveResponse {
    /// Its id.
    pub node_id: String,
    /// Always true.
    pub leaving: bool,
    /// The layout version that removes it.
    pub layout_version: u64,
}
