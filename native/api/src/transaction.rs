//! Transactions on strong keys.

use std::borrow::Cow;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::fields::{bounded, present, whole, whole_or_null};

/// The maximum length of each list in a transaction.
pub const TRANSACTION_STEPS_MAX: usize = 128;

/// An atomic if-then-else over strong keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TransactionRequest<'a> {
    /// The conditions to evaluate.
    #[serde(rename = "if", borrow, default, deserialize_with = "steps", skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<TransactionCondition<'a>>,
    /// The steps to execute, in order, if all conditions hold.
    #[serde(borrow, default, deserialize_with = "steps", skip_serializing_if = "Vec::is_empty")]
    pub then: Vec<TransactionStep<'a>>,
    /// The steps to execute, in order, if any condition fails.
    #[serde(rename = "else", borrow, default, deserialize_with = "steps", skip_serializing_if = "Vec::is_empty")]
    pub otherwise: Vec<TransactionStep<'a>>,
}

fn steps<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    match bounded(deserializer, TRANSACTION_STEPS_MAX)? {
        (steps, 0..=TRANSACTION_STEPS_MAX) => Ok(steps),
        _ => Err(D::Error::custom(format_args!("at most {TRANSACTION_STEPS_MAX} conditions and steps are allowed"))),
    }
}

/// A condition on a strong key. It has exactly one of `revision`, `exists`, `value` and `value_base64`, or else
/// `at_least`, `at_most` or both.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TransactionCondition<'a> {
    /// The key to test.
    pub key: String,
    /// The key's expected revision; 0 if it must not exist.
    #[serde(default, deserialize_with = "whole", skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// True if the key must exist, false if it must not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exists: Option<bool>,
    /// The smallest integer that the key may hold; an absent key counts as 0.
    #[serde(default, deserialize_with = "whole", skip_serializing_if = "Option::is_none")]
    pub at_least: Option<i64>,
    /// The largest integer that the key may hold; an absent key counts as 0.
    #[serde(default, deserialize_with = "whole", skip_serializing_if = "Option::is_none")]
    pub at_most: Option<i64>,
    /// The key's expected value, byte for byte: any JSON.
    #[serde(borrow, default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub value: Option<&'a RawValue>,
    /// A binary value in Base64, instead of `value`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The content type of `value_base64`; defaults to `application/octet-stream`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
}

/// A step of a transaction. Exactly one of `get`, `put`, `delete`, `add` and `renew` holds its key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TransactionStep<'a> {
    /// The key to read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub get: Option<String>,
    /// The key to write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub put: Option<String>,
    /// The key to delete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete: Option<String>,
    /// The key of an integer to add to; an absent key counts as 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add: Option<String>,
    /// The key whose TTL to reset; its revision does not change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renew: Option<String>,
    /// For `put`: the value, any JSON.
    #[serde(borrow, default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub value: Option<&'a RawValue>,
    /// A binary value in Base64, instead of `value`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The content type of `value_base64`; defaults to `application/octet-stream`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// For `add`: the integer to add; defaults to 1.
    #[serde(default, deserialize_with = "whole", skip_serializing_if = "Option::is_none")]
    pub amount: Option<i64>,
    /// For `put` and `renew`: the TTL in seconds, or null if the key never expires. `renew` requires it.
    #[serde(default, deserialize_with = "whole_or_null", skip_serializing_if = "Option::is_none")]
    pub ttl_s: Option<Option<u64>>,
}

/// The outcome of a transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TransactionResponse<R> {
    /// True if all conditions held, so that `then` was executed; false if `else` was.
    pub succeeded: bool,
    /// The revision after the transaction: its own, if it changed something.
    pub revision: u64,
    /// The result of each executed step, in order; null for a `get` of a key that does not exist.
    pub results: Vec<R>,
}

/// The result of a step. A `get` has the fields of a strong key, and any other step has one field.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TransactionResult<'a> {
    /// For `get`: the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Cow<'a, str>>,
    /// The value, if it is JSON.
    #[serde(borrow, default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub value: Option<&'a RawValue>,
    /// The value in Base64, if it is not JSON or has surrounding whitespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The content type of `value_base64`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// For `get`: the revision of the key's last change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// For `get` and `put`: the revision at which the key was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_revision: Option<u64>,
    /// The remaining TTL in seconds, rounded up; absent if the value does not expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_s: Option<u64>,
    /// For `delete`: true if the key existed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted: Option<bool>,
    /// For `add`: the new value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sum: Option<i64>,
    /// For `renew`: true if the key exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewed: Option<bool>,
}
