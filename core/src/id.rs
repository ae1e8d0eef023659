//! Identifiers of nodes, actors, clusters, zones, keys and requests.

use alloc::string::{String, ToString};
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smol_str::SmolStr;

use crate::digest;
use crate::limits;

/// The reason why a text is not a valid name. No state changes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The length is outside the allowed range.
    #[error("{what} must be 1 to {max} bytes long, this one has {length}")]
    Length {
        /// The kind of name.
        what: &'static str,
        /// The maximum length in bytes.
        max: usize,
        /// The actual length in bytes.
        length: usize,
    },
    /// A character is outside the allowed set.
    #[error("{what} may hold only {allowed}, not {found:?}")]
    Character {
        /// The kind of name.
        what: &'static str,
        /// A description of the allowed characters.
        allowed: &'static str,
        /// The first invalid character.
        found: char,
    },
}

macro_rules! text_name {
    ($(#[$doc:meta])* $name:ident, $what:literal, $max:expr, $allowed:literal, $accepts:expr) => {
        $(#[$doc])*
        #[derive(Clone, Deserialize)]
        #[serde(try_from = "SmolStr")]
        pub struct $name {
            head: Head,
            text: SmolStr,
        }

        impl $name {
            /// Validates the text as a name.
            ///
            /// # Errors
            /// Returns [`NameError`] if the length or a character is invalid.
            pub fn new(text: &str) -> Result<Self, NameError> {
                SmolStr::new(text).try_into()
            }

            /// Returns the name as text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.text
            }
        }

        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.head == other.head && (self.head.is_whole() || self.text == other.text)
            }
        }

        impl Eq for $name {}

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl Ord for $name {
            fn cmp(&self, other: &Self) -> Ordering {
                match self.head.cmp(&other.head) {
                    Ordering::Equal if !self.head.is_whole() => self.text.cmp(&other.text),
                    order => order,
                }
            }
        }

        impl Hash for $name {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.text.hash(state);
            }
        }

        impl TryFrom<String> for $name {
            type Error = NameError;

            fn try_from(text: String) -> Result<Self, NameError> {
                Self::new(&text)
            }
        }

        impl TryFrom<SmolStr> for $name {
            type Error = NameError;

            fn try_from(text: SmolStr) -> Result<Self, NameError> {
                let length = text.len();
                if length == 0 || length > $max {
                    return Err(NameError::Length { what: $what, max: $max, length });
                }
                let accepts: fn(char) -> bool = $accepts;
                match text.chars().find(|&c| !accepts(c)) {
                    Some(found) => Err(NameError::Character { what: $what, allowed: $allowed, found }),
                    None => Ok(Self { head: Head::of(&text), text }),
                }
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                self.text.serialize(serializer)
            }
        }

        impl core::str::FromStr for $name {
            type Err = NameError;

            fn from_str(text: &str) -> Result<Self, NameError> {
                Self::new(text)
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> Self {
                name.text.to_string()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.text)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.text)
            }
        }
    };
}

/// The first 16 bytes of a name as integers, zero-padded. Names are compared for every response, and integers compare
/// faster than strings. The order matches that of the strings, because no name contains a zero byte.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Head([u64; 2]);

impl Head {
    fn of(text: &str) -> Self {
        let mut bytes = [0; 16];
        let length = text.len().min(bytes.len());
        bytes[..length].copy_from_slice(&text.as_bytes()[..length]);
        let (first, second) = bytes.split_at(8);
        Self([first, second].map(|half| u64::from_be_bytes(half.try_into().expect("8 bytes"))))
    }

    /// Returns `true` if the name is shorter than 16 bytes, so that the head is all of it.
    const fn is_whole(self) -> bool {
        self.0[1].trailing_zeros() >= 8
    }
}

const fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-')
}

text_name!(
    /// The stable name of a node: 1 to 64 of `A-Za-z0-9._-`. It survives restarts and address changes.
    NodeId, "a node id", limits::NODE_ID_BYTES_MAX, "A-Z a-z 0-9 . _ -", is_name_character
);
text_name!(
    /// A node's address, `host:port` in a real deployment. It is opaque to the core.
    Address, "an address", limits::ADDRESS_BYTES_MAX, "visible ASCII", |c| c.is_ascii_graphic()
);
text_name!(
    /// A failure domain. The replicas of a key are placed in distinct zones first.
    Zone, "a zone", limits::NODE_ID_BYTES_MAX, "A-Z a-z 0-9 . _ -", is_name_character
);
text_name!(
    /// The name of a region: a group of nodes, such as a datacenter, that has a ring of its own.
    Region, "a region", limits::NODE_ID_BYTES_MAX, "A-Z a-z 0-9 . _ -", is_name_character
);
text_name!(
    /// The operator's name for the cluster. Nodes with different cluster names reject each other.
    ClusterName, "a cluster name", limits::NODE_ID_BYTES_MAX, "A-Z a-z 0-9 . _ -", is_name_character
);
text_name!(
    /// The user-chosen name of an event or query: 1 to 128 bytes.
    EventName, "an event name", limits::EVENT_NAME_BYTES_MAX, "no control characters", |c| !c.is_control()
);

impl Default for Region {
    fn default() -> Self {
        Self::new("default").expect("a good name")
    }
}

macro_rules! wide_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u128);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:032x}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:08x}..", self.0 >> 96)
            }
        }

        // A hex string for humans and for JavaScript, whose integers are exact only to 2^53; sixteen bytes on the wire.
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() {
                    serializer.collect_str(self)
                } else {
                    self.0.to_be_bytes().serialize(serializer)
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if deserializer.is_human_readable() {
                    let text = String::deserialize(deserializer)?;
                    u128::from_str_radix(&text, 16).map(Self).map_err(serde::de::Error::custom)
                } else {
                    <[u8; 16]>::deserialize(deserializer).map(|bytes| Self(u128::from_be_bytes(bytes)))
                }
            }
        }
    };
}

wide_id!(
    /// The issuer of dots: a random id for one store identity. An empty, restored or cloned store gets a new one, so
    /// that no dot is issued twice. It has one counter per slice of the ring.
    ActorId
);
wide_id!(
    /// The identity of a cluster, chosen at random by the node that bootstraps it.
    ClusterId
);
wide_id!(
    /// The id of a Raft member. It belongs to one store and is never reassigned to another.
    RaftMemberId
);
wide_id!(
    /// The id of the Raft group that stores a cluster's strong keys. A cluster only ever has one.
    GroupId
);
wide_id!(
    /// An idempotency key, chosen by the client so that a retry is recognised as the same write.
    #[doc(alias = "idempotency_key")]
    RequestKey
);

/// The increasing sequence number of a state machine's requests to its peers. A receiver treats a number below those
/// that it has evicted as stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// The id of a client request in the logs of every node that handles it: 16 hexadecimal digits. It never affects
/// behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TraceId(pub u64);

impl fmt::Display for TraceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// An opaque handle that the runtime passes in with a client request and gets back with the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Token(pub u64);

/// The key of an object: 1 to 1,024 bytes of UTF-8.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    text: SmolStr,
    /// The ring position, cached because it is needed constantly.
    place: u64,
}

impl Key {
    /// Validates the text as a key.
    ///
    /// # Errors
    /// Returns [`NameError::Length`] if it is empty or longer than [`limits::KEY_BYTES_MAX`].
    pub fn new(text: &str) -> Result<Self, NameError> {
        let length = text.len();
        if length == 0 || length > limits::KEY_BYTES_MAX {
            return Err(NameError::Length { what: "a key", max: limits::KEY_BYTES_MAX, length });
        }
        Ok(Self { place: digest::head(text.as_bytes()), text: SmolStr::new(text) })
    }

    /// Returns the key as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the key's bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.text.as_bytes()
    }

    /// Returns the ring position ([`crate::hash::Position::of`]).
    pub(crate) const fn place(&self) -> u64 {
        self.place
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.text.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = SmolStr::deserialize(deserializer)?;
        Self::new(&text).map_err(serde::de::Error::custom)
    }
}

impl TryFrom<String> for Key {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        Self::new(&text)
    }
}

impl From<Key> for String {
    fn from(key: Key) -> Self {
        Self::from(key.as_str())
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_validated_on_construction() {
        for (text, good) in [
            ("node-1", true),
            ("a", true),
            ("A.b_c-9", true),
            ("", false),
            ("a b", false),
            ("ä", false),
            ("a/b", false),
        ] {
            assert_eq!(NodeId::new(text).is_ok(), good, "{text:?}");
        }
        assert!(NodeId::new(&"n".repeat(64)).is_ok());
        assert!(NodeId::new(&"n".repeat(65)).is_err());
        assert!(Key::new(&"k".repeat(1_024)).is_ok());
        assert!(Key::new(&"k".repeat(1_025)).is_err());
        assert!(Key::new("").is_err());
    }

    #[test]
    fn names_sort_like_their_strings() {
        let long = "a".repeat(16);
        let texts =
            ["a", "a-", "a.b", "b", "B", "node-1", "node-10", "node-2", &long[1..], &long, &(long.clone() + "a")];
        let names = texts.map(|text| NodeId::new(text).expect("good"));
        for (a, text) in names.iter().zip(texts) {
            for (b, other) in names.iter().zip(texts) {
                assert_eq!((a.cmp(b), a == b), (text.cmp(other), text == other), "{text} and {other}");
            }
        }
    }

    #[test]
    fn wide_ids_are_hex_in_json_and_bytes_on_the_wire() {
        let actor = ActorId(0x1234 << 64);
        let text = serde_json::to_string(&actor).expect("serializes");
        assert_eq!(text.len(), 34);
        assert_eq!(serde_json::from_str::<ActorId>(&text).expect("parses"), actor);
        let wire = postcard::to_allocvec(&actor).expect("serializes");
        assert_eq!(wire.len(), 16);
        assert_eq!(postcard::from_bytes::<ActorId>(&wire).expect("parses"), actor);
    }
}
