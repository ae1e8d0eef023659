//! The parts of a CRDT. Each is an ordinary version with its own dot, so a sibling set merges them like any others: it
//! is an observed-remove set already. A part never changes under its dot, because anti-entropy compares only dots.

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::counter::Counter;
use crate::time::WallTime;
use crate::value::ContentType;

/// A part of a counter, set or map, or a key's expiry time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Part {
    /// The state of a counter, which includes all states that its writer had seen.
    Counter(Counter),
    /// A member of a set.
    Member(SmolStr),
    /// A field of a map: its name, and its value as JSON text.
    Field(SmolStr, SmolStr),
    /// The expiry time of the key, or `None` if it never expires.
    Expiry(Option<WallTime>),
}

impl Part {
    /// Returns the type and name of a member or field.
    pub(crate) const fn entry(&self) -> Option<(CrdtType, &SmolStr)> {
        match self {
            Self::Member(name) => Some((CrdtType::Set, name)),
            Self::Field(name, _) => Some((CrdtType::Map, name)),
            Self::Counter(_) | Self::Expiry(_) => None,
        }
    }

    /// Returns the size of the client's data in it.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Member(name) => name.len(),
            Self::Field(name, value) => name.len() + value.len(),
            Self::Counter(_) | Self::Expiry(_) => 0,
        }
    }
}

/// The type of a CRDT. A reader gets its merged value as JSON, under a content type that names the type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CrdtType {
    /// A counter. Its value is a 64-bit integer.
    Counter,
    /// An add-wins set. Its value is a sorted array of strings.
    Set,
    /// A map whose fields merge separately. Its value is an object.
    Map,
}

impl CrdtType {
    /// Returns the type of a merged value, or `None` for a plain value.
    #[must_use]
    pub fn of(content_type: &ContentType) -> Option<Self> {
        [Self::Counter, Self::Set, Self::Map].into_iter().find(|kind| kind.media_type() == content_type.as_str())
    }

    /// Returns `counter`, `set` or `map`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Set => "set",
            Self::Map => "map",
        }
    }

    /// Returns the content type of a merged value.
    #[must_use]
    pub const fn content_type(self) -> ContentType {
        ContentType::from_static(self.media_type())
    }

    const fn media_type(self) -> &'static str {
        match self {
            Self::Counter => "application/vnd.quorate.counter+json",
            Self::Set => "application/vnd.quorate.set+json",
            Self::Map => "application/vnd.quorate.map+json",
        }
    }
}
