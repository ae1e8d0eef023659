//! Ranges of strong keys.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::StrongKey;

/// The start of every reserved key. It is not UTF-8, so no client can name such a key.
pub(super) const RESERVED: &[u8] = b"\xff\xff";

/// A half-open range of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// The inclusive start. Empty bytes sort before all keys.
    pub from: Bytes,
    /// The exclusive end. `None` includes all later keys that a client can name.
    pub to: Option<Bytes>,
}

impl KeyRange {
    /// Returns the range of all keys with this prefix.
    #[must_use]
    pub fn with_prefix(prefix: Bytes) -> Self {
        let mut end = prefix.to_vec();
        while end.last() == Some(&0xff) {
            end.pop();
        }
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        Self { from: prefix, to: (!end.is_empty()).then(|| end.into()) }
    }

    /// Returns `true` if the key is in the range.
    pub fn has(&self, key: &StrongKey) -> bool {
        *key.as_bytes() >= self.from && key.as_bytes() < self.end()
    }

    /// Returns the exclusive end.
    pub(crate) fn end(&self) -> &[u8] {
        self.to.as_deref().unwrap_or(RESERVED)
    }
}
