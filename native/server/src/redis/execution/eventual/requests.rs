//! Builds the core's requests for eventual keys, and reads their results.

use bytes::Bytes;
use quorate_core::change::{Change, CrdtType, Expiry};
use quorate_core::id::Key;
use quorate_core::limits::TTL_S_MAX;
use quorate_core::shard::{Request, Success};
use quorate_core::transaction::Item;
use quorate_core::value::Value;
use quorate_redis::{Error, Protocol, Reply};

/// The runtime drops the values from the result of a write if they are large together.
const COUNTER_OMITTED: Error = Error::fixed(
    "ERR the increment was applied, but the key's siblings are too large to return its value: read it with GET, and \
     replace them with SET",
);

/// The response of a command, provided that its writes succeed.
pub(super) enum Response {
    /// It does not depend on their results.
    Encoded(Bytes),
    /// The number of members, fields or TTLs that its change has affected.
    Count,
    /// The value of the counter just after its change.
    Counter,
}

impl Response {
    pub(super) fn encode(self, written: Option<&Success>, protocol: Protocol) -> Bytes {
        let reply = match self {
            Self::Encoded(encoded) => return encoded,
            Self::Count => Reply::Integer(written.and_then(|one| one.changed).map_or(0, |one| one.count.into())),
            Self::Counter => written.and_then(counter).map_or(Reply::Error(COUNTER_OMITTED), Reply::Integer),
        };
        let mut encoded = Vec::new();
        reply.encode(protocol, &mut encoded);
        encoded.into()
    }
}

fn counter(success: &Success) -> Option<i64> {
    let mut values = success.set.live().filter_map(|(_, version)| version.value.value());
    values.find(|value| CrdtType::of(&value.content_type) == Some(CrdtType::Counter)).and_then(Value::integer)
}

/// Returns the request that writes a key, or deletes it.
pub(super) fn write(key: &Key, item: Option<Item>, context: Option<String>, now_ms: u64) -> Result<Request, Error> {
    let ttl_ms = item.as_ref().and_then(|item| item.deadline_ms).map(|at| ttl_ms(at, now_ms)).transpose()?;
    Ok(Request { ttl_ms, ..Request::write(key.clone(), item.map(|item| item.value), context) })
}

/// Returns the request for a change.
pub(super) fn change(key: &Key, change: Change, now_ms: u64) -> Result<Request, Error> {
    let Expiry::At(at) = change.expiry else { return Ok(Request::change_of(key.clone(), change)) };
    let request = Request::change_of(key.clone(), Change { expiry: Expiry::Keep, ..change });
    Ok(Request { ttl_ms: Some(ttl_ms(at.0, now_ms)?), ..request })
}

fn ttl_ms(at_ms: u64, now_ms: u64) -> Result<u64, Error> {
    Some(at_ms.saturating_sub(now_ms).max(1))
        .filter(|ttl_ms| *ttl_ms <= TTL_S_MAX * 1_000)
        .ok_or_else(|| Error::new(format_args!("invalid expire time: a TTL may have at most {TTL_S_MAX} seconds")))
}
