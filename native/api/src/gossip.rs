//! One node's view of the membership, as gossip maintains it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The member counts, and the gossip timing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GossipStatusResponse {
    /// The counts, as the responding node sees them.
    pub gossip_status: GossipCounts,
    /// The timing on that node.
    pub config: GossipTiming,
}

/// The members by state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GossipCounts {
    /// The node that responded.
    pub current_node: String,
    /// The members that are alive, suspected or dead.
    pub cluster_size: u64,
    /// The members that are alive.
    pub alive_nodes: u64,
    /// The members that are suspected of having failed.
    pub suspected_nodes: u64,
    /// The members that were declared dead.
    pub dead_nodes: u64,
    /// The membership updates being gossiped.
    pub active_rumors: usize,
}

/// The intervals of failure detection, as durations such as `1s 500ms`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GossipTiming {
    /// The time between rounds of gossip.
    pub gossip_interval: String,
    /// The time between probes.
    pub probe_interval: String,
    /// The time after which a suspected member is declared dead.
    pub suspicion_timeout: String,
}

/// The members, as the responding node sees them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GossipMembersResponse {
    /// The members by node id, including those that have left.
    pub cluster_members: BTreeMap<String, GossipMember>,
    /// The members that have not left.
    pub total_members: usize,
    /// The members that are alive.
    pub alive_members: usize,
}

/// A member and its state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GossipMember {
    /// Its id.
    pub node_id: String,
    /// Its address, as `host:port`.
    pub address: String,
    /// `alive`, `suspected`, `dead` or `left`.
    pub status: String,
    /// True if it shut down gracefully.
    pub stopped: bool,
    /// When it was last heard from, or else when its state last changed, in RFC 3339 format.
    pub last_seen: String,
    /// The messages that the responding node has received directly from it.
    pub heartbeat_seq: u64,
    /// Its SWIM incarnation number, which it raises to refute a suspicion.
    pub incarnation: u64,
    /// Its failure domain.
    pub zone: String,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
}

/// The membership updates that the responding node is gossiping.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GossipRumorsResponse {
    /// Their number.
    pub active_rumors: usize,
    /// The updates.
    pub rumors: Vec<GossipRumor>,
}

/// A membership update.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GossipRumor {
    /// The member that it is about.
    pub node_id: String,
    /// That member's state: `alive`, `suspected`, `dead` or `left`.
    pub status: String,
    /// That member's incarnation number.
    pub incarnation: u64,
    /// The node that first reported it.
    pub noticed_by: String,
    /// How often the responding node has sent it.
    pub times_sent: u32,
}
