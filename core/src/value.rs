//! The values that clients store. Their bytes are opaque.

use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::limits;

/// A value: bytes and their content type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Value {
    /// The content type. It is stored and returned, but not interpreted here.
    pub content_type: ContentType,
    /// The bytes.
    pub bytes: Bytes,
}

impl Value {
    /// Creates a value from JSON text.
    #[must_use]
    pub fn json(text: impl Into<Bytes>) -> Self {
        Self { content_type: ContentType::json(), bytes: text.into() }
    }

    /// Parses the value as a 64-bit integer in its shortest decimal form. JSON may have whitespace around it.
    #[must_use]
    pub fn integer(&self) -> Option<i64> {
        let bytes = if self.content_type.is_json() { self.bytes.trim_ascii() } else { &self.bytes };
        let is_shortest = matches!(bytes, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]) && bytes.len() <= 20;
        is_shortest.then(|| core::str::from_utf8(bytes).ok()?.parse().ok()).flatten()
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match core::str::from_utf8(&self.bytes) {
            Ok(text) if text.len() <= 64 => f.write_str(text),
            _ => write!(f, "{} bytes of {}", self.bytes.len(), self.content_type.as_str()),
        }
    }
}

/// A media type as the client sent it, 1 to 255 bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "SmolStr")]
pub struct ContentType(SmolStr);

/// A content type is empty or too long. No state changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a content type must be 1 to {} bytes long, this one has {length}", limits::CONTENT_TYPE_BYTES_MAX)]
pub struct ContentTypeError {
    /// The length in bytes.
    pub(crate) length: usize,
}

impl ContentType {
    const JSON: &'static str = "application/json";

    /// Validates the length of a content type.
    ///
    /// # Errors
    /// Returns [`ContentTypeError`] if it is empty or longer than [`limits::CONTENT_TYPE_BYTES_MAX`].
    pub fn new(text: &str) -> Result<Self, ContentTypeError> {
        SmolStr::new(text).try_into()
    }

    /// Returns `application/json`.
    #[must_use]
    pub const fn json() -> Self {
        Self::from_static(Self::JSON)
    }

    pub(crate) const fn from_static(text: &'static str) -> Self {
        Self(SmolStr::new_static(text))
    }

    /// Returns `true` for JSON, which the HTTP API returns inline rather than as base64.
    #[must_use]
    pub fn is_json(&self) -> bool {
        self.0 == Self::JSON
    }

    /// Returns the type as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<SmolStr> for ContentType {
    type Error = ContentTypeError;

    fn try_from(text: SmolStr) -> Result<Self, ContentTypeError> {
        if text.is_empty() || text.len() > limits::CONTENT_TYPE_BYTES_MAX {
            return Err(ContentTypeError { length: text.len() });
        }
        Ok(Self(text))
    }
}
