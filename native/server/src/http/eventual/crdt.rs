//! Converts changes to a counter, a set, a map or a TTL to the core's requests, and reserves memory for their results.

use std::collections::{BTreeMap, BTreeSet};

use axum::body::Body;
use bytes::Bytes;
use hyper::HeaderMap;
use hyper::http::Extensions;
use quorate_api::{ChangeRequest, CrdtType};
use quorate_core::change::{Change, Edit, Expiry, Sibling, SiblingValue, Text};
use quorate_core::id::{Key, RequestKey};
use quorate_core::limits::CRDT_BYTES_MAX;
use quorate_core::shard::{Operation, Request as CoreRequest, Success};
use quorate_core::value::Value;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::middleware::unknown_fields::parse_body;
use crate::limits::{BATCH_CHANGED_BYTES_MAX, CRDT_BODY_BYTES_MAX};
use crate::memory::{Account, Exhausted, READ_COPIES};
use crate::text;

/// The memory of a member or field in a request and in its copies, beyond its text.
const NAME_BYTES: usize = 96;

const COUNTER_FORMAT: &str = "a counter must be a 64-bit integer";
const SET_FORMAT: &str = "a set must be an array of strings";
const MAP_FORMAT: &str = "a map must be an object";

impl<'a> Form<'a> for ChangeRequest<'a> {
    const FORMAT: &'static str = r#"{"add": INTEGER}, {"insert": [STRING]}, {"set": {NAME: ANY JSON}}, {"remove": [STRING]} or {"ttl_s": SECONDS}"#;
}

/// Parses the body of a change. It may be empty if the TTL is in the query.
pub(crate) fn parse_change<'a>(request: &Extensions, body: &'a [u8]) -> Result<ChangeRequest<'a>, ApiError> {
    match text::without_mark(body).trim_ascii_start() {
        [] => Ok(ChangeRequest::default()),
        // Serde would take the items of an array for the fields.
        [b'[', ..] => Err(ApiError::invalid(format!("the body must be an object like {}", ChangeRequest::FORMAT))),
        _ => parse_body(request, body),
    }
}

/// Validates a change, and converts it to a request. `name` is its idempotency key.
pub(crate) fn change_request(
    key: Key,
    ChangeRequest { add, insert, set, remove, ttl_s }: ChangeRequest<'_>,
    name: Option<RequestKey>,
) -> Result<CoreRequest, ApiError> {
    let is_empty = [&insert, &remove].iter().all(|names| names.as_ref().is_none_or(Vec::is_empty))
        && set.as_ref().is_none_or(BTreeMap::is_empty)
        && add.is_none();
    let edit = match (add, insert, set, remove) {
        (Some(amount), None, None, None) => Edit::Add(amount),
        (None, Some(insert), None, remove) => Edit::Set { insert: names(Some(insert)), remove: names(remove) },
        (None, None, Some(set), remove) => Edit::Map { set: fields(set), remove: names(remove) },
        (None, None, None, remove) => Edit::Remove(names(remove)),
        _ => {
            return Err(ApiError::invalid(
                "the change mixes types: send \"add\" for a counter, \"insert\" and \"remove\" for a set, or \"set\" \
                 and \"remove\" for a map",
            ));
        }
    };
    if is_empty && ttl_s.is_none() {
        return Err(ApiError::invalid(format!("the change is empty: send {}", ChangeRequest::FORMAT)));
    }
    let expiry = if ttl_s == Some(None) { Expiry::Never } else { Expiry::Keep };
    let change = Change { edit: if is_empty { Edit::Keep } else { edit }, expiry, replace: false };
    Ok(CoreRequest { ttl_s: ttl_s.flatten(), ..request(key, change, name) })
}

/// Reads the body of a put of a CRDT. `--max-value-size` does not apply, because it does not limit a CRDT's growth.
pub(crate) async fn read_body(headers: &HeaderMap, body: Body) -> Result<Bytes, ApiError> {
    crate::http::common::body::read(headers, body, CRDT_BODY_BYTES_MAX, || {
        ApiError::body_too_large(CRDT_BODY_BYTES_MAX)
    })
    .await
}

/// Converts a put whose value has the content type of a CRDT to the change that replaces the key by that CRDT.
pub(crate) fn replacement(
    key: Key,
    kind: CrdtType,
    value: &Value,
    name: Option<RequestKey>,
) -> Result<CoreRequest, ApiError> {
    if value.bytes.len() > CRDT_BODY_BYTES_MAX {
        return Err(ApiError::body_too_large(CRDT_BODY_BYTES_MAX));
    }
    let remove = BTreeSet::new();
    let edit = match kind {
        CrdtType::Counter => Edit::Add(merged(value, COUNTER_FORMAT)?),
        CrdtType::Set => Edit::Set { insert: merged(value, SET_FORMAT)?, remove },
        CrdtType::Map => Edit::Map { set: fields(merged(value, MAP_FORMAT)?), remove },
    };
    Ok(request(key, Change { edit, expiry: Expiry::Keep, replace: true }, name))
}

/// Parses the merged value of a CRDT.
pub(crate) fn merged_value(kind: CrdtType, value: &Value) -> Result<SiblingValue, ApiError> {
    Ok(match kind {
        CrdtType::Counter => SiblingValue::Counter(merged(value, COUNTER_FORMAT)?),
        CrdtType::Set => SiblingValue::Set(merged(value, SET_FORMAT)?),
        CrdtType::Map => SiblingValue::Map(fields(merged(value, MAP_FORMAT)?)),
    })
}

fn merged<'a, T: Deserialize<'a>>(value: &'a Value, format: &str) -> Result<T, ApiError> {
    let invalid = |error| ApiError::invalid(format!("the value of {format}; parse error: {error}"));
    serde_json::from_slice(text::without_mark(&value.bytes)).map_err(invalid)
}

fn request(key: Key, change: Change, request_key: Option<RequestKey>) -> CoreRequest {
    CoreRequest { operation: Operation::Change { change, request_key }, ..CoreRequest::get(key) }
}

fn names(names: Option<Vec<String>>) -> BTreeSet<Text> {
    names.into_iter().flatten().map(Text::from).collect()
}

fn fields(fields: BTreeMap<String, &RawValue>) -> BTreeMap<Text, Text> {
    fields.into_iter().map(|(name, json)| (name.into(), json.get().into())).collect()
}

/// Returns the memory that the members and fields of a request take beyond their text.
pub(super) fn name_bytes(request: &CoreRequest) -> usize {
    let of_sibling = |sibling: &Sibling| match &sibling.value {
        SiblingValue::Set(members) => members.len(),
        SiblingValue::Map(fields) => fields.len(),
        SiblingValue::Plain(_) | SiblingValue::Counter(_) => 0,
    };
    let names = match request.change().map(|change| &change.edit) {
        Some(Edit::Set { insert, remove }) => insert.len() + remove.len(),
        Some(Edit::Map { set, remove }) => set.len() + remove.len(),
        Some(Edit::Remove(remove)) => remove.len(),
        Some(Edit::Whole(siblings)) => siblings.iter().map(of_sibling).sum(),
        Some(Edit::Keep | Edit::Add(_)) | None => 0,
    };
    names * NAME_BYTES
}

/// Waits for the memory of the sets and maps that changes will return. Once they are applied, it is too late to reject
/// them.
pub(crate) async fn reserve_memory(requests: impl IntoIterator<Item = &CoreRequest>) -> Result<(), Exhausted> {
    let changes = requests.into_iter().filter_map(CoreRequest::change);
    match changes.filter(|change| !matches!(change.edit, Edit::Add(_))).count() {
        0 => Ok(()),
        count => Account::current().spend((count * CRDT_BYTES_MAX).min(BATCH_CHANGED_BYTES_MAX) * READ_COPIES).await,
    }
}

/// Returns true if a request only changes a TTL.
pub(crate) fn is_ttl_change(request: &CoreRequest) -> bool {
    request.change().is_some_and(|change| change.edit == Edit::Keep)
}

/// Returns true if a change found its key absent, and wrote nothing.
pub(crate) fn found_nothing(success: &Success) -> bool {
    success.changed.is_some_and(|changed| changed.dot.is_none()) && success.set.value_count() == 0
}

#[cfg(test)]
mod tests {
    use quorate_core::change::CrdtType as CoreType;

    use super::*;

    #[test]
    fn the_api_and_the_core_have_the_same_content_types() {
        for kind in [CoreType::Counter, CoreType::Set, CoreType::Map] {
            let found = CrdtType::of(kind.content_type().as_str()).expect("a CRDT");
            assert_eq!((found.name(), found.content_type()), (kind.name(), kind.content_type().as_str()));
        }
    }
}
