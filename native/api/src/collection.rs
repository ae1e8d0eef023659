//! Redis collections of any size, in strong keys.

use serde::{Deserialize, Serialize};

/// The path of a collection, without its key.
pub const STRONG_COLLECTION: &str = "/api/v1/strong/collection/";
/// The most pages in one request of an upload.
pub const UPLOAD_PAGES_MAX: usize = 120;

/// Consecutive members of a collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CollectionPart {
    /// The key.
    pub key: String,
    /// The revision that was read. Pass it as `at` for the other parts.
    pub revision: u64,
    /// The content type of the part, such as `application/x-redis-hash`.
    pub content_type: String,
    /// The number of members in the whole collection.
    pub members: u64,
    /// The members of the part, as a RESP array in Base64.
    pub value_base64: String,
    /// The `from` of the next part; null after the last.
    pub next: Option<u64>,
}

/// One request of the upload of a large collection.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CollectionUpload {
    /// `hash`, `set`, `list` or `zset`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The ID from the previous response; absent in the first request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<String>,
    /// Further pages.
    #[serde(default)]
    pub pages: Vec<CollectionPage>,
    /// The root. It finishes the upload, and sets the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root_base64: Option<String>,
    /// With the root: the TTL of the key in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// With the root: true to set the key even if it exists.
    #[serde(default)]
    pub replace: bool,
}

/// A page of a large collection, as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CollectionPage {
    /// Its number.
    pub number: u32,
    /// Its bytes.
    pub page_base64: String,
}

/// The result of one request of an upload.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CollectionUploadResponse {
    /// The ID for the next request.
    pub upload: String,
    /// True if the key was set.
    pub written: bool,
}
