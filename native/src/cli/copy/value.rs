//! A value as a backup has it, and its conversion from a response.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::{CrdtType, StoredValue, present};
use quorate_client::{Error, Value};
use quorate_collection::{Kind, Malformed};
use quorate_core::id::Key;
use quorate_core::limits;
use quorate_core::value::ContentType;
use quorate_redis::object;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// One value: JSON as it is, a CRDT, or bytes in Base64 with their content type.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SavedValue {
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    value: Option<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    /// The merged value of a CRDT, whose type is in `content_type`. Earlier releases reject such a key, whereas they
    /// would restore a `value` as plain JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    crdt: Option<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    /// The expiry time, in milliseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) deadline_ms: Option<u64>,
}

impl SavedValue {
    /// Copies a value from a response. Strong keys have only a TTL, which counts from `now_ms`.
    pub(crate) fn of(stored: StoredValue<'_>, now_ms: u64) -> Self {
        let StoredValue { crdt_type, value, value_base64, content_type, ttl_s, deadline_ms } = stored;
        let deadline_ms = deadline_ms.or_else(|| Some(now_ms.saturating_add(ttl_s?.saturating_mul(1_000))));
        let value = value.map(RawValue::to_owned);
        match crdt_type {
            Some(kind) => {
                Self { crdt: value, content_type: Some(kind.content_type().into()), deadline_ms, ..Self::default() }
            }
            None => Self { value, value_base64, crdt: None, content_type, deadline_ms },
        }
    }

    /// Converts the value to its saved form. Multi-line JSON is saved as bytes, since each key takes one line of the
    /// file.
    pub(crate) fn in_one_line(self) -> Self {
        if let Some(json) = self.crdt.as_ref().filter(|json| json.get().contains(['\n', '\r'])) {
            return Self { crdt: None, value_base64: Some(STANDARD.encode(json.get())), ..self };
        }
        match &self.value {
            Some(_) if self.value_base64.is_some() => Self { value: None, ..self },
            Some(json) if json.get().contains(['\n', '\r']) => Self {
                value: None,
                value_base64: Some(STANDARD.encode(json.get())),
                content_type: Some(ContentType::json().as_str().into()),
                ..self
            },
            _ => self,
        }
    }

    /// Decodes the value for a write. Fails if no node would accept it.
    pub(crate) fn into_value(self) -> Result<Value, Error> {
        if let Some(json) = self.crdt {
            let content_type = self.content_type.filter(|name| CrdtType::of(name).is_some());
            let content_type = content_type.ok_or_else(|| Error::invalid("its CRDT has an unknown type"))?;
            return Ok(Value { content_type, bytes: String::from(Box::<str>::from(json)).into() });
        }
        let value = match (self.value, self.value_base64, self.content_type) {
            (_, Some(text), Some(content_type)) => {
                ContentType::new(&content_type).map_err(|error| Error::invalid(error.to_string()))?;
                let not_base64 = |error| Error::invalid(format!("its value is not Base64: {error}"));
                Value { content_type, bytes: STANDARD.decode(text).map_err(not_base64)?.into() }
            }
            (Some(json), None, _) => Value::of_json(String::from(Box::<str>::from(json))),
            // Earlier releases saved `null` as an object without a value.
            (None, None, None) => Value::of_json("null"),
            _ => return Err(Error::invalid("its value needs both value_base64 and content_type")),
        };
        if value.bytes.len() > limits::VALUE_BYTES_MAX && large_kind(&value).is_none() {
            return Err(Error::invalid(format!("its value is larger than {} bytes", limits::VALUE_BYTES_MAX)));
        }
        Ok(value)
    }

    pub(crate) fn is_expired(&self, now_ms: u64) -> bool {
        self.deadline_ms.is_some_and(|deadline_ms| deadline_ms <= now_ms)
    }
}

/// Drops the older siblings of a Redis key. Its clients have seen them replaced, so a restore must not expose them.
pub(crate) fn without_replaced<T>(key: &Key, mut values: Vec<T>) -> Vec<T> {
    if quorate_core::change::is_redis_key(key.as_str()) {
        values.truncate(1);
    }
    values
}

/// Returns true if a value has the content type of a Redis collection, but nodes would not store it as it is.
pub(super) fn is_malformed(value: &Value) -> bool {
    ContentType::new(&value.content_type).is_ok_and(|content_type| {
        let stored = object::checked(quorate_core::value::Value { content_type, bytes: value.bytes.clone() });
        !stored.is_ok_and(|stored| stored.content_type.as_str() == value.content_type)
    })
}

/// Returns the type of a value that is too large a collection for one strong key. It may still be malformed.
pub(super) fn large_kind(value: &Value) -> Option<Kind> {
    let is_large = |kind: &Kind| quorate_collection::decode(*kind, &value.bytes) == Err(Malformed::TooLarge);
    Kind::of(&value.content_type).filter(is_large)
}

/// Returns true if a value is a valid collection that needs pages.
pub(crate) fn is_large(value: &Value) -> bool {
    large_kind(value).is_some_and(|kind| quorate_collection::decode_any_size(kind, &value.bytes).is_ok())
}

/// Returns true if `--max-value-size` does not apply: to a CRDT, or to an integer or a collection in a strong key.
pub(super) fn has_own_size_limit(value: &Value, is_strong: bool) -> bool {
    if !is_strong {
        return value.crdt_type().is_some();
    }
    large_kind(value).is_some()
        || ContentType::new(&value.content_type).is_ok_and(|content_type| {
            object::has_own_size_limit(&quorate_core::value::Value { content_type, bytes: value.bytes.clone() })
        })
}

/// Validates a key in a response.
pub(crate) fn listed_key(key: &str) -> Result<Key, Error> {
    Key::new(key).map_err(|error| Error::not_understood(format!("malformed response: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_saved_form_is_decoded_or_rejected() {
        for (saved, expected) in [
            (r#"{"value":null}"#, Some("null")),
            ("{}", Some("null")),
            (r#"{"deadline_ms":5}"#, Some("null")),
            ("{\"value\":[1,\n2.50]}", Some("[1,\n2.50]")),
            (r#"{"value":1,"value_base64":"IDE=","content_type":"application/json"}"#, Some(" 1")),
            (r#"{"value_base64":"?","content_type":"a/b"}"#, None),
            (r#"{"value_base64":"","content_type":""}"#, None),
            (r#"{"content_type":"a/b"}"#, None),
            (r#"{"crdt":1,"content_type":"a/b"}"#, None),
        ] {
            let listed: SavedValue = serde_json::from_str(saved).expect("JSON");
            let line = serde_json::to_string(&listed.in_one_line()).expect("JSON");
            assert!(!line.contains('\n'), "{line}");
            let value = serde_json::from_str::<SavedValue>(&line).expect("JSON").into_value().ok();
            assert_eq!(value, expected.map(Value::of_json), "{saved}");
        }
    }
}
