//! What the cluster accepts, and how it stores Redis values. A dry run and an import make the same checks.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use futures_util::future::join_all;
use quorate_api::{CrdtType, LimitsResponse, TtlUnit, WhoamiResponse};
use quorate_client::raw::{Request, TRY_MAX, parse};
use quorate_client::transport::Call;
use quorate_client::{Client, Error, Value};
use quorate_core::change::Text;
use quorate_core::limits::{CRDT_BYTES_MAX, KEY_BYTES_MAX, TRANSACTION_BYTES_MAX, TTL_S_MAX, VALUE_BYTES_MAX};
use quorate_redis::crdt::{to_json, to_text};
use quorate_redis::key::stored_name;
use quorate_redis::limits::{COLLECTION_BYTES_MAX, DATABASES, MEMBERS_MAX};
use quorate_redis::object::Object;
use serde_json::json;

use crate::cli::console;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::{accepted, parsed};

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

impl Entry {
    pub(super) const fn bytes(&self) -> usize {
        self.key.stored.len() + self.value.bytes.len()
    }

    /// Returns the remaining TTL. A key that has just expired is still written, to replace an earlier import's value.
    pub(super) fn ttl(&self, unit: TtlUnit) -> Option<u64> {
        let elapsed_ms = self.read_at.elapsed().as_millis().try_into().unwrap_or(u64::MAX);
        let left_ms = self.ttl_ms?.saturating_sub(elapsed_ms).max(1);
        Some(if unit == TtlUnit::Seconds { left_ms.div_ceil(1_000) } else { left_ms })
    }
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
    pub(super) is_eventual: bool,
    pub(super) ttl_unit: TtlUnit,
    value_bytes_max: usize,
    prefixes: Option<Vec<String>>,
}

impl Target {
    pub(super) async fn inspect(
        client: &ClientArguments,
        cluster: &Client,
        is_eventual: bool,
    ) -> Result<Self, ClientError> {
        let WhoamiResponse { role, prefixes, .. } = match accepted(client.send(Call::get("/api/v1/whoami")).await?) {
            Err(ClientError::Refused { code, .. }) if code == "not_found" => {
                // Release 0.1.0 would store sets and hashes as plain values.
                let message = "an import needs nodes of release 0.2.0 or later".into();
                return Err(ClientError::Refused { code, message });
            }
            response => parsed(&response?)?,
        };
        if role.as_deref() == Some("read") {
            let message = "an import needs a token with the role write".into();
            return Err(ClientError::Refused { code: "forbidden".into(), message });
        }
        if let Some(value_bytes_max) = value_bytes_max(cluster).await? {
            return Ok(Self { is_eventual, ttl_unit: TtlUnit::Milliseconds, value_bytes_max, prefixes });
        }
        console::note(
            "warning: a node runs an earlier release, so TTLs are rounded up to seconds, and a dry run does not check \
             --max-value-size",
        );
        Ok(Self { is_eventual, ttl_unit: TtlUnit::Seconds, value_bytes_max: VALUE_BYTES_MAX, prefixes })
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
            _ => ("members", MEMBERS_MAX, ""),
        };
        if length > max { Err(format!("it has {length} {unit}, and the limit is {max}{origin}")) } else { Ok(()) }
    }

    pub(super) fn check_ttl(&self, ttl_ms: Option<u64>) -> Result<(), String> {
        if (self.is_eventual || self.ttl_unit == TtlUnit::Seconds) && ttl_ms > Some(TTL_S_MAX * 1_000) {
            return Err("its TTL is longer than ten years".into());
        }
        Ok(())
    }

    /// Returns the value that stores an object. Its size may have changed since it was measured.
    pub(super) fn encode(&self, key: &Key, kind: Kind, object: &Object) -> Result<Value, String> {
        let (length, collection_bytes) = match object {
            Object::String(bytes) => (bytes.len(), 0),
            collection => collection.size().unwrap_or_default(),
        };
        self.check_length(key, kind, length)?;
        if collection_bytes > COLLECTION_BYTES_MAX {
            return Err(collection_too_large());
        }
        let (crdt, json, bytes): (_, _, usize) = match object {
            Object::Set(set) if self.is_eventual => {
                let members: Vec<_> = set.iter().map(|member| to_text(member)).collect();
                (CrdtType::Set, json!(members), members.iter().map(Text::len).sum())
            }
            Object::Hash(hash) if self.is_eventual => {
                let fields: BTreeMap<_, _> = hash.iter().map(|(name, value)| (to_text(name), to_text(value))).collect();
                let bytes = hash.iter().map(|(name, value)| to_text(name).len() + to_json(value).len()).sum();
                (CrdtType::Map, json!(fields), bytes)
            }
            _ => {
                let value = object.encode();
                return Ok(Value { content_type: value.content_type.as_str().into(), bytes: value.bytes });
            }
        };
        if bytes > CRDT_BYTES_MAX {
            return Err(format!("its stored form has {bytes} bytes, and the limit is {CRDT_BYTES_MAX}"));
        }
        Ok(Value { content_type: crdt.content_type().into(), bytes: json.to_string().into() })
    }
}

pub(super) fn collection_too_large() -> String {
    format!("its members exceed the limit of {COLLECTION_BYTES_MAX} bytes")
}

/// Returns the smallest `--max-value-size` of the nodes that respond. `None` if one of them predates that route, and
/// with it TTLs in milliseconds.
async fn value_bytes_max(cluster: &Client) -> Result<Option<usize>, Error> {
    let (request, nodes) = (Request::get("/api/v1/limits?".into()), cluster.nodes());
    let mut responses = join_all(nodes.iter().map(|(node, _)| cluster.try_at(node, &request, TRY_MAX))).await;
    responses.retain(|response| !response.as_ref().is_err_and(Error::is_retryable));
    if responses.is_empty() {
        responses.push(cluster.execute(request, None).await);
    }
    let mut smallest = VALUE_BYTES_MAX;
    for response in responses {
        match response {
            Err(error) if error.code() == Some("not_found") => return Ok(None),
            response => smallest = smallest.min(parse::<LimitsResponse>(&response?.body)?.max_value_bytes),
        }
    }
    Ok(Some(smallest))
}
