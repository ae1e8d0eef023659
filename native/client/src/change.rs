//! Changes to counters, sets, maps and TTLs, and their results.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::api::{ChangeRequest, WriteResponse};
use crate::error::Error;
use crate::response::parse;
use crate::value::Value;

/// A change to a counter, a set or a map, or to the TTL of any eventual key. Concurrent changes merge.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Change {
    add: Option<i64>,
    insert: Option<Vec<String>>,
    set: Option<BTreeMap<String, Value>>,
    remove: Option<Vec<String>>,
    /// The new TTL; `Some(None)` removes it.
    ttl: Option<Option<Duration>>,
}

impl Change {
    const NONE: Self = Self { add: None, insert: None, set: None, remove: None, ttl: None };

    /// Adds to a counter. The amount may be negative, and an absent key counts as 0.
    pub fn increment(amount: i64) -> Self {
        Self { add: Some(amount), ..Self::NONE }
    }

    /// Inserts members into a set.
    pub fn insert(members: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { insert: Some(members.into_iter().map(Into::into).collect()), ..Self::NONE }
    }

    /// Sets fields of a map. Each value must be JSON.
    pub fn set_fields(fields: impl IntoIterator<Item = (impl Into<String>, impl Into<Value>)>) -> Self {
        Self { set: Some(fields.into_iter().map(|(name, value)| (name.into(), value.into())).collect()), ..Self::NONE }
    }

    /// Removes members of a set, or fields of a map.
    pub fn remove(names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::NONE.and_remove(names)
    }

    /// Sets the TTL of an existing key, rounded up to whole seconds.
    pub fn expire(ttl: Duration) -> Self {
        Self::NONE.and_expire(ttl)
    }

    /// Removes the TTL of an existing key.
    pub fn persist() -> Self {
        Self::NONE.and_persist()
    }

    /// Also removes members or fields.
    pub fn and_remove(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.remove.get_or_insert_default().extend(names.into_iter().map(Into::into));
        self
    }

    /// Also sets the key's TTL, rounded up to whole seconds.
    pub fn and_expire(self, ttl: Duration) -> Self {
        Self { ttl: Some(Some(ttl)), ..self }
    }

    /// Also removes the key's TTL.
    pub fn and_persist(self) -> Self {
        Self { ttl: Some(None), ..self }
    }

    /// Returns the body of its request.
    pub(crate) fn into_json(self) -> Result<String, Error> {
        let Self { add, insert, set: fields, remove, ttl } = self;
        let mut set = fields.as_ref().map(|_| BTreeMap::new());
        for (name, value) in fields.iter().flatten() {
            let json = serde_json::from_slice(&value.bytes).ok().filter(|_| value.is_json());
            let json = json.ok_or_else(|| Error::invalid(format!("the value of the field {name:?} is not JSON")))?;
            set.get_or_insert_default().insert(name.clone(), json);
        }
        let ttl_s = ttl.map(|ttl| ttl.map(whole_seconds));
        Ok(serde_json::to_string(&ChangeRequest { add, insert, set, remove, ttl_s }).expect("plain data"))
    }
}

/// Rounds a TTL up to whole seconds.
pub(crate) fn whole_seconds(ttl: Duration) -> u64 {
    ttl.as_secs().saturating_add(u64::from(ttl.subsec_nanos() > 0))
}

/// The result of a [`Change`], as its coordinator saw the key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changed {
    /// The number of members or fields that were created or removed. It is 1 for an increment, or if only the TTL
    /// changed.
    pub count: u32,
    /// The CRDT just after the change. `None` if the key is absent or has a plain value, and for the sets and maps of a
    /// batch beyond the first MiB.
    pub value: Option<Value>,
    /// The remaining TTL; `None` if the key does not expire.
    pub ttl: Option<Duration>,
}

impl Changed {
    pub(crate) fn parse(body: &[u8]) -> Result<Self, Error> {
        let WriteResponse { crdt_type, value, changed, ttl_s, .. } =
            parse(body).map_err(Error::with_unknown_outcome)?;
        let value = crdt_type.zip(value).map(|(kind, json)| Value::of_crdt(kind, json.get()));
        Ok(Self { count: changed.unwrap_or(0), value, ttl: ttl_s.map(Duration::from_secs) })
    }
}
