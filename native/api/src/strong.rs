//! Requests and responses for single strong keys, their lists and their watches.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::eventual::StoredValue;
use super::fields::{present, whole};

/// A write of a JSON value to a strong key.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StrongPutRequest<'a> {
    /// The value: any JSON.
    #[serde(borrow)]
    pub value: &'a RawValue,
    /// The TTL in seconds; an alternative to the `ttl_s` parameter.
    #[serde(default, deserialize_with = "whole", skip_serializing_if = "Option::is_none")]
    pub ttl_s: Option<u64>,
}

/// A strong key with its value.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StrongEntry<'a> {
    /// The key.
    #[serde(borrow)]
    pub key: Cow<'a, str>,
    /// The value, if it is JSON.
    #[serde(borrow, default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub value: Option<&'a RawValue>,
    /// The value in Base64, if it is not JSON or has surrounding whitespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The content type of `value_base64`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The revision of its last change, which conditional writes compare.
    pub revision: u64,
    /// The revision at which it was created.
    pub created_revision: u64,
    /// The remaining TTL in seconds, rounded up; absent if the value does not expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_s: Option<u64>,
}

impl<'a> From<StrongEntry<'a>> for StoredValue<'a> {
    fn from(StrongEntry { value, value_base64, content_type, ttl_s, .. }: StrongEntry<'a>) -> Self {
        Self { crdt_type: None, value, value_base64, content_type, ttl_s, deadline_ms: None }
    }
}

/// The result of a write of a strong key.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StrongPutResponse<'a> {
    /// The key.
    #[serde(borrow)]
    pub key: Cow<'a, str>,
    /// The revision of this write.
    pub revision: u64,
    /// The revision at which the key was created.
    pub created_revision: u64,
}

/// The result of a delete of a strong key.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StrongDeleteResponse<'a> {
    /// The key.
    #[serde(borrow)]
    pub key: Cow<'a, str>,
    /// The revision after the request: its own, if it deleted the key.
    pub revision: u64,
    /// True if the key existed.
    pub deleted: bool,
}

/// A page of strong keys, in key order.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StrongListResponse<K> {
    /// The revision at which the keys were read. Pass it as `at` for a consistent snapshot over all pages.
    pub revision: u64,
    /// The keys with their values.
    pub keys: Vec<K>,
    /// The key to pass for the next page as `from`, or with `reverse` as `to`; null on the last page.
    pub next: Option<String>,
}

/// The result of deleting one page of strong keys by prefix.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StrongDeletePrefixResponse {
    /// The number of keys that this request deleted.
    pub deleted: u64,
    /// The key to pass as `from` for the next page; null on the last page.
    pub next: Option<String>,
}

/// The data of a server-sent event in a watch: the changes of one revision.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WatchEvent<'a> {
    /// The revision, which is also the id of the event.
    pub revision: u64,
    /// True for a page of the keys that exist at the revision, with `initial=true`. Such an event has no id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub initial: bool,
    /// True for the event without changes that follows those pages: together they replace all keys known before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ready: bool,
    /// The changes of the watched keys.
    #[serde(borrow)]
    pub changes: Vec<WatchChange<'a>>,
}

/// A write of a strong key, with its new value, or its removal.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WatchChange<'a> {
    /// The key.
    #[serde(borrow)]
    pub key: Cow<'a, str>,
    /// The value, if it is JSON.
    #[serde(borrow, default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub value: Option<&'a RawValue>,
    /// The value in Base64, if it is not JSON or has surrounding whitespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The content type of `value_base64`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// For a write: its revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// For a write: the revision at which the key was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_revision: Option<u64>,
    /// The remaining TTL in seconds, rounded up; absent if the value does not expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_s: Option<u64>,
    /// True if the key was deleted or has expired; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// True if the key has expired; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expired: bool,
}
