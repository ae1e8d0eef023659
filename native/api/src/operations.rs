//! A node's log of recent client operations on eventual keys.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::clock::VectorClock;

/// The recent operations through one node, with their vector clocks.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VectorClockResponse {
    /// The node that responded.
    pub node_id: String,
    /// The merged vector clocks of all operations in its log.
    pub vector_clock: VectorClock<'static>,
    /// The operations.
    pub event_log: OperationLogEntries,
    /// Up to 1,000 keys of which this node holds siblings, in key order: those that were read or written last.
    pub conflicts: Vec<KeyConflict>,
}

/// The requested part of a node's log, which holds its last 1,000 operations.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OperationLogEntries {
    /// The operations after `since`, oldest first.
    pub events: Vec<OperationLogEntry>,
}

/// One successful client operation.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OperationLogEntry {
    /// Its sequence number on this node, from 1.
    pub id: u64,
    /// `get`, `put` or `delete`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The key.
    pub key: String,
    /// The value written or read, as a string if it is truncated or not JSON; null for a delete or a missing key.
    pub value: Option<Box<RawValue>>,
    /// The key's vector clock after the operation.
    pub vector_clock: VectorClock<'static>,
    /// A fingerprint of the key and that clock, the same on every node: 32 hexadecimal digits.
    pub causal_hash: String,
    /// The time, in seconds since the Unix epoch.
    pub timestamp: u64,
    /// The node that received the request.
    pub node_id: String,
    /// The key's sibling count after the operation.
    pub siblings: usize,
}

/// A key of which a node holds several values.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyConflict {
    /// The key.
    pub key: String,
    /// The sibling count.
    pub siblings: usize,
    /// The ids of the key's operations in the log.
    pub events: Vec<u64>,
}
