//! The Merkle trees of anti-entropy, and their comparison between two nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A node's Merkle trees; with `shared_with`, the digests of the ranges that it shares with another node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MerkleTreeResponse<K = serde_json::Value> {
    /// The node that responded.
    pub node_id: String,
    /// The levels shown below the roots; absent with `shared_with`, unless `slice` is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub depth: Option<u8>,
    /// The requested hexadecimal prefix of ring positions; absent with `shared_with`, like `digest`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The number of keys in `trees`. With `shared_with`: absent, or with `below` an object that maps keys to digests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<K>,
    /// The sum of the roots' digests: 32 hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// One tree for each slice that has keys or is being rebuilt. With `shared_with`: only that of `slice`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trees: Option<Vec<MerkleTree>>,
    /// The other node; only with `shared_with`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_with: Option<String>,
    /// The digest of each shared subtree, by `SLICE.NUMBER`; only with `shared_with` and without `below` or `slice`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parts: Option<BTreeMap<String, String>>,
}

/// The Merkle tree of one slice of the ring.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MerkleTree {
    /// The slice, 0 to 63.
    pub slice: u8,
    /// True if the tree matches the stored keys; false while it is being rebuilt.
    pub whole: bool,
    /// Its non-empty nodes, level by level from the root.
    pub nodes: Vec<MerkleTreeNode>,
}

/// A node of a Merkle tree.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MerkleTreeNode {
    /// Its level; 0 is the root.
    pub level: u8,
    /// Its index within the level, in ring order.
    pub index: u16,
    /// The sum of the hashes of the entries below it, in hexadecimal.
    pub digest: String,
    /// The number of keys below it.
    pub keys: u64,
}

/// The differences between the replicas of two nodes, in the ranges that both own.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MerkleCompareResponse {
    /// The node that responded.
    pub node_id: String,
    /// The other node.
    pub compared_with: String,
    /// The responding node's newest layout version.
    pub layout_version: u64,
    /// True if the comparison is complete and found no difference.
    pub identical: bool,
    /// The ranges that contain differing keys.
    pub differing_ranges: Vec<MerkleRange>,
    /// The keys whose replicas differ, at most 1,000.
    pub differing_keys: Vec<String>,
    /// False if there were too many differences to inspect or list.
    pub complete: bool,
    /// The bytes of request targets and response bodies that the comparison took.
    pub bytes_exchanged: usize,
}

/// A range of the ring.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MerkleRange {
    /// Its first position: 16 hexadecimal digits.
    pub first: String,
    /// Its last position, inclusive.
    pub last: String,
}
