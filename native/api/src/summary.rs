//! The entries of listings that describe values without returning them, for both kinds of keys.

use serde::{Deserialize, Serialize};

use super::crdt::CrdtType;

/// A key with a description of its value, but without the value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeySummary {
    /// The key.
    pub key: String,
    /// The number of values: more than one for siblings, and 0 if no owner has a readable replica.
    pub value_count: usize,
    /// The size of all its values, in bytes.
    pub bytes: u64,
    /// `counter`, `set` or `map` if the newest value is a CRDT; absent for a plain value.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub crdt_type: Option<CrdtType>,
    /// The content type of the newest value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The remaining TTL of the newest value in seconds, rounded up; absent if it does not expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_s: Option<u64>,
}
