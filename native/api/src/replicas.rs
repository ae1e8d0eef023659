//! The state of one eventual key on each of its replicas.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::clock::VectorClock;
use super::crdt::{CrdtType, MergedValue};

/// The version of an eventual key that each of its owners holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicasResponse {
    /// The key's conflict resolution strategy: `siblings` or `lww`.
    pub strategy: String,
    /// The owners that serve reads of the key, in order of preference: those of the responding node's region first.
    pub replicas: Vec<Replica>,
}

/// One owner's replica of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Replica {
    /// The owner.
    pub node_id: String,
    /// Its state, compared with the other owners that responded: `up_to_date`, `stale`, `missing`, or `unknown` if it
    /// did not report.
    pub state: String,
    /// Why it did not report; absent if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The writes that it has seen, for display; absent if it did not report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vector_clock: Option<VectorClock<'static>>,
    /// The number of its values, including expired ones that are still stored; absent if it did not report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<usize>,
    /// `counter`, `set` or `map` if it holds a CRDT; otherwise absent.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub crdt_type: Option<CrdtType>,
    /// The merged value of that CRDT, even if it has expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<serde_json::Value>"))]
    pub value: Option<MergedValue>,
    /// The number of hints for this owner, of any key, by the node that holds them. Only the key's owners and its first
    /// fallback nodes are queried.
    pub hints: BTreeMap<String, u64>,
}

/// What one node's store holds of an eventual key, without its plain values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LocalReplicaResponse {
    /// The responding node.
    pub node_id: String,
    /// The writes that it has seen, for display.
    pub vector_clock: VectorClock<'static>,
    /// The writes that it has seen, exactly.
    pub seen: Vec<DotRange>,
    /// The writes and deletes that nothing has replaced, each as a range of one dot.
    pub live: Vec<DotRange>,
    /// The number of its values, including expired ones that are still stored.
    pub values: usize,
    /// `counter`, `set` or `map` if it holds a CRDT; otherwise absent.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub crdt_type: Option<CrdtType>,
    /// The merged value of that CRDT, even if it has expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<serde_json::Value>"))]
    pub value: Option<MergedValue>,
    /// The number of hints that it holds, of any key, by the owner that they are for.
    pub hints: BTreeMap<String, u64>,
}

/// Consecutive writes that one store has coordinated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DotRange {
    /// The id of the store.
    pub actor: String,
    /// The counter of the first write.
    pub first: u64,
    /// The counter of the last write.
    pub last: u64,
}
