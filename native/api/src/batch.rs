//! Batches of operations on eventual keys.

use std::collections::BTreeMap;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::crdt::ChangeRequest;
use super::error::ErrorResponse;
use super::eventual::{ReadResponse, WriteResponse};
use super::fields::{bounded, bounded_with, present, whole};

/// The maximum number of operations in a batch.
pub const BATCH_OPERATIONS_MAX: usize = 1_000;
/// The maximum number of members and fields in all changes of a batch. Each takes ten times its shortest JSON.
const NAMES_MAX: usize = 1_000_000;

/// Several operations on eventual keys. They are not atomic: each has its own result.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BatchRequest<'a> {
    /// 1 to 1,000 operations. Those on one key are executed in order, and the others concurrently.
    #[serde(borrow, deserialize_with = "batch_operations")]
    pub operations: Vec<BatchOperation<'a>>,
}

pub(crate) fn operations<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    check_count(bounded(deserializer, BATCH_OPERATIONS_MAX)?)
}

fn batch_operations<'de: 'a, 'a, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<BatchOperation<'a>>, D::Error> {
    let mut names = 0;
    let check_names = |operation: &BatchOperation<'a>| {
        if let Some(ChangeRequest { insert, set, remove, .. }) = &operation.change {
            names += insert.iter().chain(remove).map(Vec::len).sum::<usize>() + set.as_ref().map_or(0, BTreeMap::len);
        }
        if names > NAMES_MAX {
            return Err(format!("the changes of a batch may name at most {NAMES_MAX} members and fields: split it"));
        }
        Ok(())
    };
    check_count(bounded_with(deserializer, BATCH_OPERATIONS_MAX, check_names)?)
}

fn check_count<T, E: Error>(parsed: (Vec<T>, usize)) -> Result<Vec<T>, E> {
    match parsed {
        (operations, 1..=BATCH_OPERATIONS_MAX) => Ok(operations),
        (_, count) => {
            Err(E::custom(format_args!("a batch must have 1 to {BATCH_OPERATIONS_MAX} operations, not {count}")))
        }
    }
}

/// An operation in a batch. Exactly one of `get`, `put`, `post` and `delete` holds its key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BatchOperation<'a> {
    /// The key to read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub get: Option<String>,
    /// The key to write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub put: Option<String>,
    /// The key to change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub post: Option<String>,
    /// The key to delete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete: Option<String>,
    /// For `put`: the value, any JSON.
    #[serde(borrow, default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub value: Option<&'a RawValue>,
    /// For `post`: the change to the key's counter, set, map or TTL.
    #[serde(borrow, skip_serializing_if = "Option::is_none")]
    pub change: Option<ChangeRequest<'a>>,
    /// A binary value in Base64, instead of `value`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The content type of `value_base64`; defaults to `application/octet-stream`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// For `put` and `delete`: the causal context from a read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// For `put`: true if the value merges the siblings that `context` covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub merged: Option<bool>,
    /// For `put`: the TTL in seconds.
    #[serde(default, deserialize_with = "whole", skip_serializing_if = "Option::is_none")]
    pub ttl_s: Option<u64>,
    /// For `put` and `delete`: makes retries of the operation safe. For `post`: lets nodes recognise most retries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
}

/// The results of a batch.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BatchResponse<'a> {
    /// One result for each operation, in order.
    #[serde(borrow)]
    pub results: Vec<BatchResult<'a>>,
}

impl<'a> BatchResponse<'a> {
    /// Parses the response to a batch of `operations`.
    ///
    /// # Errors
    /// A description, if the body is malformed or has the wrong number of results.
    pub fn parse(body: &'a [u8], operations: usize) -> Result<Self, String> {
        match serde_json::from_slice(body) {
            Ok(Self { results }) if results.len() == operations => Ok(Self { results }),
            Ok(Self { results }) => Err(format!("{} results for {operations} operations", results.len())),
            Err(error) => Err(format!("malformed batch response: {error}")),
        }
    }
}

/// The result of one operation: what the route for a single key would return.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BatchResult<'a> {
    /// The HTTP status.
    pub status: u16,
    /// The causal context for the next write of the key; present with status 200 and 404, unless a change
    /// does not return the key's value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<&'a str>,
    /// The response body.
    #[serde(borrow)]
    #[cfg_attr(feature = "schema", schemars(with = "BatchResultBody<'static>"))]
    pub body: &'a RawValue,
}

/// The response body of one operation in a batch.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum BatchResultBody<'a> {
    /// For `get` with status 200.
    Read(ReadResponse<'a>),
    /// For `put`, `post` and `delete` with status 200.
    Write(WriteResponse<'a>),
    /// For any other status.
    Error(Box<ErrorResponse>),
}
