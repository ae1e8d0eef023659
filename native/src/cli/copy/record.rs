//! A whole key, and its comparison with what the target has.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::{CrdtType, StoredValue};
use quorate_client::{Error, Value};
use quorate_core::id::Key;
use serde_json::value::RawValue;

use super::value::{SavedValue, is_large, is_malformed, without_replaced};

/// A key and all that it holds.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) key: Key,
    pub(crate) is_strong: bool,
    /// Its values, newest first; none if the key is absent.
    pub(crate) versions: Vec<Version>,
    /// True if it had a malformed Redis collection, which only earlier releases stored. That is now plain bytes.
    pub(crate) was_malformed: bool,
}

/// A value and its expiry time.
#[derive(Debug)]
pub(crate) struct Version {
    pub(crate) value: Value,
    pub(crate) deadline_ms: Option<u64>,
}

impl Record {
    /// Decodes the values of a backup. Fails if no node would accept one of them.
    pub(crate) fn of_saved(key: Key, is_strong: bool, values: Vec<SavedValue>) -> Result<Self, Error> {
        let values = if is_strong { values } else { without_replaced(&key, values) };
        let mut record = Self { key, is_strong, versions: Vec::with_capacity(values.len()), was_malformed: false };
        for saved in values {
            let deadline_ms = saved.deadline_ms;
            let mut value = saved.into_value()?;
            let is_valid = if is_strong { is_large(&value) } else { value.crdt_type().is_some() };
            if !is_valid && is_malformed(&value) {
                value.content_type = "application/octet-stream".into();
                record.was_malformed = true;
            }
            record.versions.push(Version { value, deadline_ms });
        }
        Ok(record)
    }

    /// Decodes the values of an eventual key in a response.
    pub(crate) fn of_listed(key: Key, values: Vec<StoredValue<'_>>) -> Result<Self, Error> {
        // They have their expiry times, so the time is not needed.
        Self::of_saved(key, false, values.into_iter().map(|value| SavedValue::of(value, 0)).collect())
    }

    /// Returns its approximate size in a request.
    pub(crate) fn bytes(&self) -> usize {
        self.key.as_str().len() + self.versions.iter().map(|version| version.value.bytes.len()).sum::<usize>()
    }

    /// Returns true if both have the same values, and their expiry times are this close. Plain values must be in the same
    /// order, since a read shows the newest. A CRDT does not keep its place in a copy.
    pub(crate) fn matches(&self, other: &Self, tolerance_ms: u64) -> bool {
        let has = |one: &Version| other.versions.iter().any(|other| one.matches(other, tolerance_ms));
        let is_in_order = self.plain_values().eq(other.plain_values());
        is_in_order && self.versions.len() == other.versions.len() && self.versions.iter().all(has)
    }

    fn plain_values(&self) -> impl Iterator<Item = &Value> {
        self.versions.iter().map(|version| &version.value).filter(|value| value.crdt_type().is_none())
    }
}

impl Version {
    fn matches(&self, other: &Self, tolerance_ms: u64) -> bool {
        let expires_alike = match (self.deadline_ms, other.deadline_ms) {
            (Some(one), Some(other)) => one.abs_diff(other) <= tolerance_ms,
            (one, other) => one == other,
        };
        expires_alike && (self.value == other.value || is_same_collection(&self.value, &other.value))
    }

    /// Returns the form in which a request stores it byte for byte.
    pub(super) fn stored(&self) -> StoredValue<'_> {
        let Value { content_type, bytes } = &self.value;
        let stored = StoredValue { deadline_ms: self.deadline_ms, ..StoredValue::default() };
        if content_type == "application/json"
            && let Ok(json) = serde_json::from_slice::<&RawValue>(bytes)
            && json.get().len() == bytes.len()
        {
            return StoredValue { value: Some(json), ..stored };
        }
        StoredValue { value_base64: Some(STANDARD.encode(bytes)), content_type: Some(content_type.clone()), ..stored }
    }
}

/// Returns true for two equal sets or maps, which may differ in their order and their escapes.
fn is_same_collection(one: &Value, other: &Value) -> bool {
    fn members(value: &Value) -> Option<BTreeSet<String>> {
        value.parse().ok()
    }
    fn fields(value: &Value) -> Option<BTreeMap<String, &str>> {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(&value.bytes).ok()?;
        Some(fields.into_iter().map(|(name, json)| (name, json.get())).collect())
    }
    match (one.crdt_type(), other.crdt_type()) {
        (Some(CrdtType::Set), Some(CrdtType::Set)) => members(one).is_some() && members(one) == members(other),
        (Some(CrdtType::Map), Some(CrdtType::Map)) => fields(one).is_some() && fields(one) == fields(other),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn siblings_in_another_order_differ() {
        let record = |json: &str| {
            let values = serde_json::from_str(json).expect("values");
            Record::of_listed(Key::new("k").expect("a valid key"), values).expect("a record")
        };
        let wanted = record(r#"[{"value": 1}, {"value": 2}, {"type": "counter", "value": 3}]"#);
        assert!(wanted.matches(&record(r#"[{"type": "counter", "value": 3}, {"value": 1}, {"value": 2}]"#), 0));
        assert!(!wanted.matches(&record(r#"[{"value": 2}, {"value": 1}, {"type": "counter", "value": 3}]"#), 0));
    }
}
