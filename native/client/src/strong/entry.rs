//! Strong keys and their changes, and their conversion from responses.

use std::time::Duration;

use crate::api::{StoredValue, StrongEntry, WatchChange, WatchEvent};
use crate::error::Error;
use crate::response::{decode, parse};
use crate::value::Value;

/// A strong key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// Its value.
    pub value: Value,
    /// The revision of its last change.
    pub revision: u64,
    /// The revision at which it was created.
    pub created_revision: u64,
    /// The remaining TTL, in whole seconds; `None` if it does not expire.
    pub ttl: Option<Duration>,
}

/// The changes of one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The revision.
    pub revision: u64,
    /// The keys that it changed.
    pub keys: Vec<KeyChange>,
}

/// The change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyChange {
    /// It was written.
    Put(Entry),
    /// It was deleted, or has expired. [`KeyEvent`] distinguishes the two.
    Deleted(String),
}

/// The changes of one revision, distinguishing expiry from deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// The revision.
    pub revision: u64,
    /// The keys that it changed.
    pub keys: Vec<KeyEvent>,
}

/// A write, deletion or expiry of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyEvent {
    /// It was written.
    Put(Entry),
    /// A client deleted it.
    Deleted(String),
    /// Its TTL has passed.
    Expired(String),
}

impl From<Event> for Change {
    fn from(Event { revision, keys }: Event) -> Self {
        let change = |event| match event {
            KeyEvent::Put(entry) => KeyChange::Put(entry),
            KeyEvent::Deleted(key) | KeyEvent::Expired(key) => KeyChange::Deleted(key),
        };
        Self { revision, keys: keys.into_iter().map(change).collect() }
    }
}

impl Entry {
    pub(super) fn of(entry: StrongEntry<'_>) -> Result<Self, Error> {
        let StrongEntry { revision, created_revision, ttl_s, .. } = entry;
        let key = entry.key.as_ref().to_owned();
        let ttl = ttl_s.map(Duration::from_secs);
        Ok(Self { key, value: decode(StoredValue::from(entry))?, revision, created_revision, ttl })
    }
}

impl KeyEvent {
    fn of(change: WatchChange<'_>) -> Result<Self, Error> {
        let WatchChange { key, value, value_base64, content_type, ttl_s, .. } = change;
        match (change.deleted, change.revision, change.created_revision) {
            (true, ..) if change.expired => Ok(Self::Expired(key.into())),
            (true, ..) => Ok(Self::Deleted(key.into())),
            (false, Some(revision), Some(created_revision)) => {
                Entry::of(StrongEntry { key, value, value_base64, content_type, revision, created_revision, ttl_s })
                    .map(Self::Put)
            }
            _ => Err(Error::not_understood("malformed response: a write without its revisions")),
        }
    }
}

/// Parses a key.
pub(super) fn read(json: &[u8]) -> Result<Entry, Error> {
    Entry::of(parse(json)?)
}

/// Parses the changes of a revision.
pub(super) fn read_event(json: &[u8]) -> Result<Event, Error> {
    let WatchEvent { revision, changes, .. } = parse(json)?;
    Ok(Event { revision, keys: changes.into_iter().map(KeyEvent::of).collect::<Result<_, _>>()? })
}
