//! The keys as a batch sees them: a snapshot, and the batch's own changes.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use quorate_core::transaction::{Item, Snapshot, StrongKey, Write};
use quorate_core::value::Value;
use xxhash_rust::xxh64::xxh64;

use crate::key::strong_key;
use crate::object::{Hash, List, Object, Set, SortedSet, type_name};
use crate::reply::{Error, Protocol};

/// A key that exists.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    value: Value,
    /// The decoded value, once a command has needed it.
    object: Option<Rc<Object>>,
    /// The expiry time in milliseconds of the group's clock.
    deadline_ms: Option<u64>,
}

/// The state of a key, and what the batch has done to it.
#[derive(Clone, Debug, Default)]
struct Slot {
    entry: Option<Entry>,
    was_deleted: bool,
    was_written: bool,
    was_renewed: bool,
}

/// The state to which [`Database::roll_back`] returns.
pub(crate) struct Savepoint(BTreeMap<StrongKey, Slot>);

/// What a write does to the expiry time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    Keep,
    Never,
    /// At this Unix time in milliseconds. A time that has passed deletes the key.
    At(i64),
}

/// The keys of one batch. Commands name keys as the client does, within the selected database.
pub(crate) struct Database<'a> {
    snapshot: &'a Snapshot,
    slots: BTreeMap<StrongKey, Slot>,
    /// The keys that may be used, in order. The snapshot knows nothing of the others.
    pub(crate) declared: Vec<StrongKey>,
    /// The number of the selected database.
    pub(crate) selected: u8,
    pub(crate) protocol: Protocol,
    pub(crate) string_bytes_max: usize,
    random: u64,
}

impl<'a> Database<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, protocol: Protocol, string_bytes_max: usize, seed: u64) -> Self {
        let (slots, declared) = (BTreeMap::new(), Vec::new());
        Self { snapshot, slots, declared, selected: 0, protocol, string_bytes_max, random: seed }
    }

    /// Returns the Unix time in milliseconds. It stands still during a batch.
    pub(crate) fn now_ms(&self) -> i64 {
        i64::try_from(self.snapshot.wall.0).unwrap_or(i64::MAX)
    }

    /// Returns a random number below `bound`, which must not be 0.
    pub(crate) fn random_below(&mut self, bound: usize) -> usize {
        self.random = self.random.wrapping_add(1);
        (xxh64(&self.random.to_le_bytes(), 0) % bound as u64) as usize
    }

    fn slot(&mut self, key: &[u8]) -> Result<&mut Slot, Error> {
        let key = strong_key(self.selected, key)?;
        if self.declared.binary_search(&key).is_err() {
            return Err(Error::new(format_args!("the key '{}' is not declared: pass it in KEYS", key.text())));
        }
        let entry = |Item { value, deadline_ms }: &Item| Entry {
            value: value.clone(),
            object: None,
            deadline_ms: *deadline_ms,
        };
        let items = &self.snapshot.items;
        Ok(self.slots.entry(key).or_insert_with_key(|key| Slot { entry: items.get(key).map(entry), ..Slot::default() }))
    }

    /// Returns a key with its expiry time, for [`Self::put_entry`].
    pub(crate) fn entry(&mut self, key: &[u8]) -> Result<Option<Entry>, Error> {
        Ok(self.slot(key)?.entry.clone())
    }

    /// Returns the type of a key, as `TYPE` names it; `None` if it does not exist.
    pub(crate) fn type_of(&mut self, key: &[u8]) -> Result<Option<&'static str>, Error> {
        Ok(self.slot(key)?.entry.as_ref().map(|entry| type_name(&entry.value.content_type)))
    }

    pub(crate) fn exists(&mut self, key: &[u8]) -> Result<bool, Error> {
        Ok(self.slot(key)?.entry.is_some())
    }

    pub(crate) fn object(&mut self, key: &[u8]) -> Result<Option<&Object>, Error> {
        let Some(entry) = &mut self.slot(key)?.entry else { return Ok(None) };
        if entry.object.is_none() {
            entry.object = Some(Rc::new(Object::decode(&entry.value)?));
        }
        Ok(entry.object.as_deref())
    }

    fn typed<T>(&mut self, key: &[u8], cast: fn(&Object) -> Option<&T>) -> Result<Option<&T>, Error> {
        self.object(key)?.map(|object| cast(object).ok_or(Error::WRONG_TYPE)).transpose()
    }

    pub(crate) fn string(&mut self, key: &[u8]) -> Result<Option<&Bytes>, Error> {
        self.typed(key, |object| if let Object::String(bytes) = object { Some(bytes) } else { None })
    }

    pub(crate) fn hash(&mut self, key: &[u8]) -> Result<Option<&Hash>, Error> {
        self.typed(key, |object| if let Object::Hash(hash) = object { Some(hash) } else { None })
    }

    pub(crate) fn set(&mut self, key: &[u8]) -> Result<Option<&Set>, Error> {
        self.typed(key, |object| if let Object::Set(set) = object { Some(set) } else { None })
    }

    pub(crate) fn list(&mut self, key: &[u8]) -> Result<Option<&List>, Error> {
        self.typed(key, |object| if let Object::List(list) = object { Some(list) } else { None })
    }

    pub(crate) fn sorted_set(&mut self, key: &[u8]) -> Result<Option<&SortedSet>, Error> {
        self.typed(key, |object| if let Object::SortedSet(set) = object { Some(set) } else { None })
    }

    /// Sets a key, or deletes it if the object is an empty collection. Changes nothing if the object is too large.
    pub(crate) fn put(&mut self, key: &[u8], object: Object, expiry: Expiry) -> Result<(), Error> {
        if object.is_empty_collection() {
            return self.delete(key).map(drop);
        }
        object.check_size(self.string_bytes_max)?;
        let deadline_ms = self.slot(key)?.entry.as_ref().and_then(|entry| entry.deadline_ms);
        self.put_entry(key, Entry { value: object.encode(), object: Some(Rc::new(object)), deadline_ms })?;
        self.set_expiry(key, expiry).map(drop)
    }

    /// Sets a key to a copy of another, with its content type and expiry time.
    pub(crate) fn put_entry(&mut self, key: &[u8], entry: Entry) -> Result<(), Error> {
        let slot = self.slot(key)?;
        (slot.entry, slot.was_written) = (Some(entry), true);
        Ok(())
    }

    /// Deletes a key. Returns true if it existed.
    pub(crate) fn delete(&mut self, key: &[u8]) -> Result<bool, Error> {
        let slot = self.slot(key)?;
        let existed = slot.entry.take().is_some();
        slot.was_deleted |= existed;
        Ok(existed)
    }

    /// Returns the Unix time in milliseconds at which a key expires; `None` if it does not, or does not exist.
    pub(crate) fn expires_at(&mut self, key: &[u8]) -> Result<Option<i64>, Error> {
        let (now_ms, clock_ms) = (self.now_ms(), self.snapshot.clock_ms);
        let deadline_ms = self.slot(key)?.entry.as_ref().and_then(|entry| entry.deadline_ms);
        Ok(deadline_ms.map(|at| now_ms.saturating_add_unsigned(at.saturating_sub(clock_ms))))
    }

    /// Changes the expiry time of a key. Returns true if it exists.
    pub(crate) fn set_expiry(&mut self, key: &[u8], expiry: Expiry) -> Result<bool, Error> {
        let deadline_ms = match expiry {
            Expiry::Keep => return self.exists(key),
            Expiry::Never => None,
            Expiry::At(at_ms) if at_ms <= self.now_ms() => return self.delete(key),
            Expiry::At(at_ms) => Some(self.snapshot.clock_ms.saturating_add(at_ms.abs_diff(self.now_ms()))),
        };
        let Slot { entry: Some(entry), was_renewed, .. } = self.slot(key)? else { return Ok(false) };
        *was_renewed |= std::mem::replace(&mut entry.deadline_ms, deadline_ms) != deadline_ms;
        Ok(true)
    }

    pub(crate) fn savepoint(&self) -> Savepoint {
        Savepoint(self.slots.clone())
    }

    pub(crate) fn roll_back(&mut self, Savepoint(slots): Savepoint) {
        self.slots = slots;
    }

    /// Returns the size of the values that the batch has written.
    pub(crate) fn written_bytes(&self) -> usize {
        let written = self.slots.values().filter(|slot| slot.was_written).filter_map(|slot| slot.entry.as_ref());
        written.map(|entry| entry.value.bytes.len()).sum()
    }

    /// Returns the changes of the batch.
    pub(crate) fn into_writes(self) -> Vec<(StrongKey, Write)> {
        let mut writes = Vec::new();
        for (key, Slot { entry, was_deleted, was_written, was_renewed }) in self.slots {
            if was_deleted {
                writes.push((key.clone(), Write::Delete));
            }
            match entry {
                Some(Entry { value, deadline_ms, .. }) if was_written => {
                    writes.push((key, Write::Put(Item { value, deadline_ms })));
                }
                Some(entry) if was_renewed => writes.push((key, Write::Expire(entry.deadline_ms))),
                _ => {}
            }
        }
        writes
    }
}
