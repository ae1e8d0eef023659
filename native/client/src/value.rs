//! Values, causal contexts and read results. The bytes of a value are parsed only on request.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::CrdtType;
use crate::error::Error;

const JSON: &str = "application/json";

/// A value: JSON, or bytes of any other type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// The media type, for example `application/json`; 1 to 255 bytes.
    pub content_type: String,
    /// The bytes.
    pub bytes: Bytes,
}

impl Value {
    /// Serialises `content` as a JSON value.
    ///
    /// # Errors
    /// If `content` cannot be serialised, for example a map whose keys are not strings.
    pub fn json(content: &(impl Serialize + ?Sized)) -> serde_json::Result<Self> {
        serde_json::to_vec(content).map(Self::of_json)
    }

    /// Returns true if the content type is JSON. Other clients see such values as JSON, not as Base64.
    #[must_use]
    pub fn is_json(&self) -> bool {
        let essence = self.content_type.split(';').next().unwrap_or_default();
        essence.trim().eq_ignore_ascii_case(JSON)
    }

    /// Returns the type of a counter, set or map, whose bytes are its merged value as JSON; `None` for a plain value.
    #[must_use]
    pub fn crdt_type(&self) -> Option<CrdtType> {
        CrdtType::of(&self.content_type)
    }

    pub(crate) fn of_crdt(kind: CrdtType, json: &str) -> Self {
        Self { content_type: kind.content_type().into(), bytes: json.to_owned().into() }
    }

    /// Deserialises the value from JSON.
    ///
    /// # Errors
    /// If the value is not JSON, or does not match `T`.
    pub fn parse<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_slice(&self.bytes)
    }

    /// Wraps JSON text without validating it.
    #[doc(hidden)]
    pub fn of_json(text: impl Into<Bytes>) -> Self {
        Self { content_type: JSON.into(), bytes: text.into() }
    }
}

impl From<&str> for Value {
    /// Creates a JSON string.
    fn from(text: &str) -> Self {
        Self::from(serde_json::Value::from(text))
    }
}

impl From<String> for Value {
    /// Creates a JSON string.
    fn from(text: String) -> Self {
        Self::from(serde_json::Value::from(text))
    }
}

impl From<serde_json::Value> for Value {
    fn from(content: serde_json::Value) -> Self {
        Self::of_json(content.to_string())
    }
}

impl From<Bytes> for Value {
    /// Creates an `application/octet-stream` value.
    fn from(bytes: Bytes) -> Self {
        Self { content_type: "application/octet-stream".into(), bytes }
    }
}

impl From<Vec<u8>> for Value {
    /// Creates an `application/octet-stream` value.
    fn from(bytes: Vec<u8>) -> Self {
        Self::from(Bytes::from(bytes))
    }
}

/// A causal context: the versions of a key that a read or write has seen, authenticated by the cluster. A write with
/// this context replaces exactly those versions. It is a string, which can be stored or passed to another process.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Context(pub(crate) String);

impl Context {
    /// Returns the context as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<String> for Context {
    /// Wraps a stored context. It is validated only when it is used.
    fn from(text: String) -> Self {
        Self(text)
    }
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(alias = "ReadResult")]
pub struct Found {
    /// The values, newest first: none if the key is absent, and several siblings after concurrent writes.
    pub values: Vec<Value>,
    /// The causal context for the next write. An absent key has one too.
    pub context: Context,
}

impl Found {
    /// Returns the only value; `None` if the key is absent.
    ///
    /// # Errors
    /// [`crate::ErrorKind::Siblings`] if the key has several values. Merge all of [`Self::values`], because a write with
    /// this context replaces them all.
    pub fn value(&self) -> Result<Option<&Value>, Error> {
        match &self.values[..] {
            [] => Ok(None),
            [value] => Ok(Some(value)),
            values => Err(Error::siblings(values.len())),
        }
    }
}
