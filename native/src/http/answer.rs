//! Answers to requests that succeed, as JSON. Never decides anything.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use quorate_core::causality::{Version, VersionVector};
use quorate_core::id::{ActorId, Key, NodeId};
use quorate_core::shard::Success;
use quorate_core::time::WallTime;
use quorate_core::value::Value;
use serde::Serialize;
use serde_json::value::RawValue;

use super::context;
use super::error::{ReplicationResult, ShownStandIn};
use crate::clocks::Clocks;
use crate::epoch;

/// The seconds until a value ends, where the answer is the value itself.
const TTL_HEADER: &str = "x-quorate-ttl-s";

/// Room for the answer to a request for a small value.
const USUAL_BYTES: usize = 640;

/// A value as JSON: itself if it is JSON, else its bytes in Base64 and what they are. One with a deadline has that, too, and the
/// seconds that are left.
#[derive(Debug, Default, Serialize)]
pub(crate) struct ValueText<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_s: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline_ms: Option<u64>,
}

impl<'a> ValueText<'a> {
    pub(crate) fn of(version: &'a Version) -> Self {
        let deadline = version.value.deadline();
        let text = version.value.value().map(Self::of_value).unwrap_or_default();
        Self { ttl_s: deadline.map(seconds_left), deadline_ms: deadline.map(|at| at.0), ..text }
    }

    /// A value without a deadline. JSON with whitespace around it comes in both forms, since `value` cannot hold that.
    pub(crate) fn of_value(value: &'a Value) -> Self {
        match json_of(value) {
            Some(json) if json.get().len() == value.bytes.len() => Self { value: Some(json), ..Self::default() },
            json => Self {
                value: json,
                value_base64: Some(STANDARD.encode(&value.bytes)),
                content_type: Some(value.content_type.as_str().into()),
                ..Self::default()
            },
        }
    }
}

/// The seconds until a deadline by this machine's clock; the last one that has begun counts.
fn seconds_left(deadline: WallTime) -> u64 {
    deadline.0.saturating_sub(epoch::now_ms()).div_ceil(1_000)
}

/// The value's JSON. What only claims to be JSON is treated as bytes: a document with it inside would be none.
pub(crate) fn json_of(value: &Value) -> Option<&RawValue> {
    if value.content_type.is_json() { serde_json::from_slice(&value.bytes).ok() } else { None }
}

/// What a read is answered. The fields of [`ValueText`] are written out, because raw JSON cannot be flattened.
#[derive(Debug, Serialize)]
struct ReadAnswer<'a> {
    key: &'a Key,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_s: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline_ms: Option<u64>,
    vector_clock: &'a Clocks,
    context: &'a str,
    timestamp: u64,
    version: u64,
    replicas: &'a [NodeId],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    stand_ins: Vec<ShownStandIn<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    siblings: Vec<Sibling<'a>>,
}

/// One of several values.
#[derive(Debug, Serialize)]
pub(crate) struct Sibling<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_s: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline_ms: Option<u64>,
    vector_clock: Clocks,
    timestamp: u64,
}

/// What a write is answered.
#[derive(Debug, Serialize)]
pub(crate) struct WriteAnswer<'a> {
    pub(crate) key: &'a Key,
    /// What was written, if it was JSON; nothing for a delete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<&'a RawValue>,
    pub(crate) responsible_node: &'a NodeId,
    pub(crate) replication_nodes: &'a [NodeId],
    pub(crate) replication_result: ReplicationResult<'a>,
    pub(crate) vector_clock: &'a Clocks,
    pub(crate) context: &'a str,
    pub(crate) event_count: usize,
    pub(crate) layout_version: u64,
}

/// The values of a set as siblings, newest first.
pub(crate) fn siblings<'a>(success: &'a Success) -> Vec<Sibling<'a>> {
    let show = |(dot, version): (quorate_core::causality::Dot, &'a Version)| {
        let mut own = VersionVector::new();
        own.insert(dot);
        let ValueText { value, value_base64, content_type, ttl_s, deadline_ms } = ValueText::of(version);
        let (vector_clock, timestamp) = (clocks(&own, &success.issuers), seconds(version));
        Sibling { value, value_base64, content_type, ttl_s, deadline_ms, vector_clock, timestamp }
    };
    success.set.values().into_iter().map(show).collect()
}

/// The answer about a key that was read or written: a JSON document, and the context that is in it.
pub(crate) struct Document<'a> {
    pub(crate) text: Vec<u8>,
    pub(crate) context: &'a str,
}

impl<'a> Document<'a> {
    /// `value_bytes` is the size of the value in it.
    pub(crate) fn new(content: &impl Serialize, context: &'a str, value_bytes: usize) -> Self {
        Self { text: json_text(content, value_bytes), context }
    }

    /// The same as the answer to a request for this key alone.
    pub(crate) fn into_response(self) -> Response {
        let mut response = json_response(self.text);
        context::insert(response.headers_mut(), self.context);
        response
    }
}

/// The answer to a read that found something; `newest` is its newest value.
pub(crate) fn found<'a>(key: &Key, success: &'a Success, vector_clock: &Clocks, newest: &Version) -> Document<'a> {
    let ValueText { value, value_base64, content_type, ttl_s, deadline_ms } = ValueText::of(newest);
    let answer = ReadAnswer {
        key,
        value,
        value_base64,
        content_type,
        ttl_s,
        deadline_ms,
        context: &success.context,
        timestamp: seconds(newest),
        version: vector_clock.total(),
        vector_clock,
        replicas: &success.replicas,
        stand_ins: ShownStandIn::all(&success.answers),
        siblings: if success.set.value_count() > 1 { siblings(success) } else { Vec::new() },
    };
    Document::new(&answer, &success.context, newest.value.value().map_or(0, |value| value.bytes.len()))
}

/// The clock of a vector as people read it.
pub(crate) fn clocks(vector: &VersionVector, issuers: &BTreeMap<ActorId, NodeId>) -> Clocks {
    Clocks::of(vector, issuers)
}

fn seconds(version: &Version) -> u64 {
    version.stamp.wall_ms / 1_000
}

/// A JSON document; `value_bytes` is the size of the values in it.
pub(super) fn json_text(content: &impl Serialize, value_bytes: usize) -> Vec<u8> {
    let mut text = Vec::with_capacity(USUAL_BYTES + value_bytes);
    serde_json::to_writer(&mut text, content).expect("answers have text for keys and no infinite numbers");
    text
}

/// A JSON document.
pub(crate) fn json(content: &impl Serialize) -> Response {
    json_response(json_text(content, 0))
}

/// A response with a text that is JSON.
pub(crate) fn json_response(text: Vec<u8>) -> Response {
    let mut response = Response::new(Body::from(text));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// A JSON document under another status than 200.
pub(crate) fn json_with(status: StatusCode, content: &impl Serialize) -> Response {
    let mut response = json(content);
    *response.status_mut() = status;
    response
}

/// The bytes of a value as they were given, with the context in the header.
pub(crate) fn raw(value: &Value, deadline: Option<WallTime>, token: &str) -> Response {
    let mut response = bytes(value, deadline.map(seconds_left));
    context::insert(response.headers_mut(), token);
    response
}

/// The bytes of a value as they were given, and the seconds until it ends.
pub(crate) fn bytes(value: &Value, ttl_s: Option<u64>) -> Response {
    let mut response = Response::new(Body::from(value.bytes.clone()));
    let headers = response.headers_mut();
    let content_type = HeaderValue::from_str(value.content_type.as_str())
        .unwrap_or(HeaderValue::from_static("application/octet-stream"));
    headers.insert(CONTENT_TYPE, content_type);
    // A browser must not take a stored value for a page of this server.
    headers.insert("x-content-type-options", HeaderValue::from_static("nosniff"));
    headers.insert("content-security-policy", HeaderValue::from_static("sandbox; default-src 'none'"));
    if let Some(ttl_s) = ttl_s {
        headers.insert(TTL_HEADER, ttl_s.into());
    }
    response
}
