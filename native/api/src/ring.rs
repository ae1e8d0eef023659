//! The hash ring.

use serde::{Deserialize, Serialize};

/// The hash ring of the responding node's region in the newest layout, and the preference list of a key if one was given.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RingResponse {
    /// The layout version.
    pub layout_version: u64,
    /// The number of tokens.
    pub virtual_nodes: usize,
    /// The owners.
    pub nodes: Vec<RingOwner>,
    /// The tokens, in ring order.
    pub tokens: Vec<RingToken>,
    /// The requested key; absent without the `key` parameter, like `hash`, `replicas` and `fallbacks`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key's position, as a 32-bit hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<u32>,
    /// The key's owners, in order of preference.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<Vec<String>>,
    /// The key's fallback nodes, in order of preference.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallbacks: Option<Vec<String>>,
}

/// A node that owns part of the ring.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RingOwner {
    /// Its id.
    pub node_id: String,
    /// Its address, as `host:port`; null if unknown.
    pub address: Option<String>,
    /// Its failure domain.
    pub zone: String,
    /// Its share of the data, relative to other owners.
    pub weight: u16,
    /// The number of its tokens.
    pub tokens: usize,
}

/// A token (virtual node), which ends the range that starts after the previous token.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RingToken {
    /// Its position, as a 32-bit hash.
    pub hash: u32,
    /// The node that it belongs to.
    pub node_id: String,
    /// The owners of its range, in order of preference; only with `replicas=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<Vec<String>>,
}
