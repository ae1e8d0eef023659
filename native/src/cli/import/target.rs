//! What the cluster accepts, and how it stores Redis values. A dry run and an import make the same checks.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use quorate_api::CrdtType;
use quorate_client::Value;
use quorate_collection::{decode_score, encode_score};
use quorate_core::change::Text;
use quorate_core::limits::{CRDT_BYTES_MAX, KEY_BYTES_MAX, TRANSACTION_BYTES_MAX, TTL_S_MAX};
use quorate_redis::crdt::{to_json, to_text};
use quorate_redis::key::stored_name;
use quorate_redis::limits::{DATABASES, LARGE_BYTES_MAX, MEMBER_COST_BYTES, SMALL_BYTES_MAX, SMALL_MEMBERS_MAX};
use quorate_redis::{collection, object};
use serde_json::json;

use crate::cli::copy::{Record, Version, Writer};

/// A key of the source.
pub(super) struct Key {
    pub(super) database: u32,
    pub(super) name: Bytes,
    /// Its name in the cluster.
    pub(super) stored: String,
}

/// A key that is ready to be written.
pub(super) struct Entry {
    pub(super) key: Key,
    pub(super) value: Value,
    /// The TTL as of `read_at`.
    pub(super) ttl_ms: Option<u64>,
    pub(super) read_at: Instant,
}

/// A Redis type that Quorate has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    String,
    Hash,
    Set,
    List,
    SortedSet,
}

/// The limits of the cluster and the token. Each check fails with the reason for skipping a key.
pub(super) struct Target {
    is_eventual: bool,
    value_bytes_max: usize,
    prefixes: Option<Vec<String>>,
}

impl Target {
    pub(super) fn of(writer: &Writer, is_eventual: bool) -> Self {
        Self { is_eventual, value_bytes_max: writer.value_bytes_max(), prefixes: writer.caller.prefixes.clone() }
    }

    /// Converts an entry, and its TTL to an expiry time on the cluster's clock.
    pub(super) fn record(&self, Entry { key, value, ttl_ms, read_at }: Entry, writer: &Writer) -> Record {
        let deadline_ms = ttl_ms.map(|ttl_ms| writer.time_ms(read_at).saturating_add(ttl_ms));
        Record {
            key: quorate_core::id::Key::new(&key.stored).expect("its length was checked"),
            is_strong: !self.is_eventual,
            versions: vec![Version { value, deadline_ms }],
            was_malformed: false,
        }
    }

    pub(super) fn key(&self, database: u32, name: Bytes) -> Result<Key, String> {
        let number = u8::try_from(database).ok().filter(|number| *number < DATABASES);
        let number = number.ok_or_else(|| format!("Quorate has only the databases 0 to {}", DATABASES - 1))?;
        let stored = stored_name(number, &name);
        if stored.len() > KEY_BYTES_MAX {
            return Err(format!("its stored name is longer than {KEY_BYTES_MAX} bytes"));
        }
        if self.prefixes.as_ref().is_some_and(|prefixes| !prefixes.iter().any(|prefix| stored.starts_with(prefix))) {
            return Err("it is outside the token's prefixes".into());
        }
        Ok(Key { database, name, stored })
    }

    /// Parses the response to `TYPE`.
    pub(super) fn kind(&self, name: &[u8]) -> Result<Kind, String> {
        match name {
            b"string" => Ok(Kind::String),
            b"hash" => Ok(Kind::Hash),
            b"set" => Ok(Kind::Set),
            b"list" | b"zset" if self.is_eventual => {
                Err(format!("a {} cannot be an eventual key", name.escape_ascii()))
            }
            b"list" => Ok(Kind::List),
            b"zset" => Ok(Kind::SortedSet),
            _ => Err(format!("the type {} is not supported", name.escape_ascii())),
        }
    }

    /// Checks the bytes of a string, or the number of members of a collection.
    pub(super) fn check_length(&self, key: &Key, kind: Kind, length: usize) -> Result<(), String> {
        let strong_max = TRANSACTION_BYTES_MAX - key.stored.len();
        let (unit, max, origin) = match kind {
            Kind::String if !self.is_eventual && strong_max < self.value_bytes_max => ("bytes", strong_max, ""),
            Kind::String => ("bytes", self.value_bytes_max, " (--max-value-size)"),
            _ if self.is_eventual => ("members", SMALL_MEMBERS_MAX, ""),
            _ => ("members", LARGE_BYTES_MAX / MEMBER_COST_BYTES, ""),
        };
        if length > max { Err(format!("it has {length} {unit}, and the limit is {max}{origin}")) } else { Ok(()) }
    }

    pub(super) fn check_ttl(&self, ttl_ms: Option<u64>) -> Result<(), String> {
        if self.is_eventual && ttl_ms > Some(TTL_S_MAX * 1_000) {
            return Err("its TTL is longer than ten years".into());
        }
        Ok(())
    }

    /// Returns the memory that the response for the largest collection takes, with its scores.
    pub(super) const fn response_bytes_max(&self) -> usize {
        if self.is_eventual { SMALL_BYTES_MAX + 128 * SMALL_MEMBERS_MAX } else { 2 * LARGE_BYTES_MAX }
    }

    pub(super) fn collection_too_large(&self) -> String {
        let max = if self.is_eventual { SMALL_BYTES_MAX } else { LARGE_BYTES_MAX };
        format!("its members exceed the limit of {max} bytes")
    }

    /// Returns the value that stores the strings of a response. Their size may have changed since it was measured.
    pub(super) fn encode(&self, key: &Key, kind: Kind, mut items: Vec<Bytes>) -> Result<Value, String> {
        let stored_kind = match kind {
            Kind::String => {
                let value = object::string(items.pop().unwrap_or_default());
                self.check_length(key, kind, value.bytes.len())?;
                return Ok(Value { content_type: value.content_type.as_str().into(), bytes: value.bytes });
            }
            Kind::Hash => collection::Kind::Hash,
            Kind::Set => collection::Kind::Set,
            Kind::List => collection::Kind::List,
            Kind::SortedSet => collection::Kind::SortedSet,
        };
        let size =
            |member: &[Bytes]| member[0].len() + member.get(1).filter(|_| kind == Kind::Hash).map_or(0, Bytes::len);
        let sizes = items.chunks(stored_kind.width()).map(size);
        let members = sizes.len();
        let bytes: usize = sizes.clone().sum();
        self.check_length(key, kind, members)?;
        if self.is_eventual && bytes > SMALL_BYTES_MAX {
            return Err(self.collection_too_large());
        }
        collection::check_limits(members, bytes, sizes.max().unwrap_or(0))?;
        // In the order in which the cluster returns them, so that a repeated import finds the key unchanged.
        match kind {
            Kind::Set => items.sort_unstable(),
            Kind::Hash if members > SMALL_MEMBERS_MAX || bytes > SMALL_BYTES_MAX => {
                items.as_chunks_mut::<2>().0.sort_unstable();
            }
            Kind::SortedSet => {
                for [_, score] in items.as_chunks_mut().0 {
                    *score = encode_score(decode_score(score).ok_or("a score is not a number")?).into();
                }
            }
            _ => {}
        }
        if self.is_eventual {
            return encode_crdt(kind, &items);
        }
        let bytes = quorate_collection::encode(items.len(), items).into();
        Ok(Value { content_type: stored_kind.content_type().into(), bytes })
    }
}

/// Returns the value that stores a set or a hash in an eventual key.
fn encode_crdt(kind: Kind, items: &[Bytes]) -> Result<Value, String> {
    let (crdt, json, bytes): (_, _, usize) = if kind == Kind::Set {
        let members: Vec<_> = items.iter().map(|member| to_text(member)).collect();
        (CrdtType::Set, json!(members), members.iter().map(Text::len).sum())
    } else {
        let pairs = items.as_chunks().0;
        let fields: BTreeMap<_, _> = pairs.iter().map(|[name, value]| (to_text(name), to_text(value))).collect();
        let bytes = pairs.iter().map(|[name, value]| to_text(name).len() + to_json(value).len()).sum();
        (CrdtType::Map, json!(fields), bytes)
    };
    if bytes > CRDT_BYTES_MAX {
        return Err(format!("its stored form has {bytes} bytes, and the limit is {CRDT_BYTES_MAX}"));
    }
    Ok(Value { content_type: crdt.content_type().into(), bytes: json.to_string().into() })
}
