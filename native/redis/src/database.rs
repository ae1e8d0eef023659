//! The keys as a batch sees them: a snapshot, the batch's own changes, and its remaining budget.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use quorate_collection::Kind;
use quorate_core::change::CrdtType;
use quorate_core::limits::{PROGRAM_BYTES_MAX, TRANSACTION_READ_BYTES_MAX};
use quorate_core::transaction::{Item, PagesId, Snapshot, StrongKey, Write};
use quorate_core::value::Value;
use xxhash_rust::xxh64::xxh64;

use crate::batch::Batch;
use crate::budget::{Budget, Excess};
use crate::clock;
use crate::collection::{Collection, Member, PageReader};
use crate::discovery::Discovery;
use crate::error::Error;
use crate::key::strong_key;
use crate::limits::{BATCH_WORK_MAX, MEMBER_COST_BYTES, SMALL_BYTES_MAX, SMALL_MEMBERS_MAX};
use crate::number::{FLOAT_BYTES_MAX, LongDouble};
use crate::object::{self, Object, string_too_large, type_name};
use crate::reply::Protocol;

/// The work of finding a key.
const KEY_WORK: usize = 200;
/// The work of searching or copying a collection, for each member.
const MEMBER_WORK: usize = 50;
/// The work of decoding or encoding a collection, for each member.
const MEMBER_CODING_WORK: usize = 150;
/// The bytes that one unit of work copies or compares.
const BYTES_PER_WORK: usize = 8;
/// Most work of steps that share a batch. Alone, each would decode and encode its collections again.
const SHARED_WORK_MAX: usize = BATCH_WORK_MAX / (1 + MEMBER_CODING_WORK / MEMBER_WORK);
/// An upper bound of the bytes that encoding adds to a member.
const MEMBER_OVERHEAD_BYTES: usize = 64;

/// The value of a key. It is decoded when a command first needs it, and encoded once, at the end of the batch.
#[derive(Clone)]
enum Content<'a> {
    Stored(Value),
    Decoded(Value, Rc<Object<'a>>),
    Changed(Rc<Object<'a>>),
}

/// A key that exists.
#[derive(Clone)]
pub(crate) struct Entry<'a> {
    content: Content<'a>,
    /// A lower bound of the size of the encoded value, or the size of a large collection's changed pages.
    bytes: usize,
    /// The number of members that are encoded with it: those of a decoded collection without pages, or 0.
    members: usize,
    /// The expiry time in milliseconds of the group's clock.
    deadline_ms: Option<u64>,
}

impl Entry<'_> {
    fn stored(Item { value, deadline_ms }: &Item) -> Self {
        Self {
            content: Content::Stored(value.clone()),
            bytes: value.bytes.len(),
            members: 0,
            deadline_ms: *deadline_ms,
        }
    }

    fn type_name(&self) -> &'static str {
        match &self.content {
            Content::Stored(value) | Content::Decoded(value, _) => type_name(&value.content_type),
            Content::Changed(object) => match &**object {
                Object::String(_) => "string",
                Object::Collection(collection) => collection.kind().redis_name(),
            },
        }
    }

    /// Encodes it, and adds the writes of its pages. `new_id` is for a collection that gets its first pages.
    fn into_item(self, new_id: PagesId, writes: &mut Vec<(StrongKey, Write)>) -> Item {
        let value = match self.content {
            Content::Stored(value) | Content::Decoded(value, _) => value,
            Content::Changed(object) => match &*object {
                Object::String(bytes) => object::string(bytes.clone()),
                Object::Collection(collection) => collection.save(new_id, writes),
            },
        };
        Item { value, deadline_ms: self.deadline_ms }
    }
}

/// The state of a key, and what the batch has done to it.
#[derive(Default)]
struct Slot<'a> {
    entry: Option<Entry<'a>>,
    was_deleted: bool,
    was_written: bool,
    was_renewed: bool,
}

impl Slot<'_> {
    /// Returns a lower bound of the size of its written value, or an upper bound for a shared batch.
    fn written_bytes(&self, is_shared: bool) -> usize {
        let overhead = if is_shared { MEMBER_OVERHEAD_BYTES } else { 0 };
        let bytes = |entry: &Entry<'_>| {
            entry.bytes + if matches!(entry.content, Content::Changed(_)) { entry.members * overhead } else { 0 }
        };
        self.entry.as_ref().filter(|_| self.was_written).map_or(0, bytes)
    }
}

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
    pages: &'a PageReader<'a>,
    slots: BTreeMap<StrongKey, Slot<'a>>,
    /// The sum of [`Slot::written_bytes`].
    written_bytes: usize,
    /// The highest that sum has been.
    written_bytes_peak: usize,
    is_shared: bool,
    pub(crate) budget: &'a Budget,
    pub(crate) discovery: &'a mut Discovery,
    now_ms: i64,
    /// The keys that the running command may use, in order.
    pub(crate) declared: Vec<StrongKey>,
    /// The number of the selected database.
    pub(crate) selected: u8,
    pub(crate) protocol: Protocol,
    pub(crate) string_bytes_max: usize,
    /// The thread's CPU time when the first script of the batch started.
    pub(crate) scripts_started: Option<Duration>,
    random: u64,
}

impl<'a> Database<'a> {
    pub(crate) fn budget_for(batch: &Batch) -> Budget {
        Budget::new(if batch.is_shared() { SHARED_WORK_MAX } else { BATCH_WORK_MAX })
    }

    pub(crate) fn new(
        snapshot: &'a Snapshot,
        batch: &Batch,
        budget: &'a Budget,
        pages: &'a PageReader<'a>,
        discovery: &'a mut Discovery,
    ) -> Self {
        let (&Batch { protocol, string_bytes_max, seed, .. }, is_shared) = (batch, batch.is_shared());
        Self {
            snapshot,
            pages,
            slots: BTreeMap::new(),
            written_bytes: 0,
            written_bytes_peak: 0,
            is_shared,
            budget,
            discovery,
            now_ms: clock::now_ms(snapshot),
            declared: Vec::new(),
            selected: 0,
            protocol,
            string_bytes_max,
            scripts_started: None,
            random: seed,
        }
    }

    /// Returns the Unix time in milliseconds. It is constant during a batch.
    pub(crate) const fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// Takes work from the budget of the batch, in the units of [`BATCH_WORK_MAX`]. A collection charges for its own
    /// operations. After a failure, every access to a key fails too.
    pub(crate) fn charge(&self, work: usize) -> Result<(), Error> {
        self.budget.charge(work)
    }

    pub(crate) const fn work_left(&self) -> usize {
        self.budget.work_left()
    }

    /// Sets the keys that the next command may use.
    pub(crate) fn declare<'k>(&mut self, keys: impl Iterator<Item = (u8, &'k Bytes)>) -> Result<(), Error> {
        let keys: Result<_, _> = keys.map(|(database, key)| strong_key(database, key)).collect();
        self.declared = keys.map_err(|error| self.budget.reject(error))?;
        self.declared.sort_unstable();
        Ok(())
    }

    /// Parses an operand of `INCRBYFLOAT`, and charges for the software arithmetic on it.
    pub(crate) fn long_double(&self, bytes: &[u8]) -> Result<LongDouble, Error> {
        let number = LongDouble::parse(bytes);
        let bits = number.as_ref().map_or(0, |number| number.exponent_magnitude()) + bytes.len().min(FLOAT_BYTES_MAX);
        self.charge(5_000 + bytes.len() + bits * bits / 16).and(number)
    }

    /// Returns a random number below `bound`, which must not be 0.
    pub(crate) fn random_below(&mut self, bound: usize) -> usize {
        self.random = self.random.wrapping_add(1);
        (xxh64(&self.random.to_le_bytes(), 0) % bound as u64) as usize
    }

    fn slot(&mut self, key: &[u8]) -> Result<&mut Slot<'a>, Error> {
        self.charge(KEY_WORK + key.len())?;
        let key = strong_key(self.selected, key)?;
        if self.declared.binary_search(&key).is_err() {
            return Err(self.budget.reject(Error::new(format_args!("the key '{}' is not declared", key.text()))));
        }
        let items = &self.snapshot.items;
        let load = |key: &StrongKey| Slot { entry: items.get(key).map(Entry::stored), ..Slot::default() };
        Ok(self.slots.entry(key).or_insert_with_key(load))
    }

    /// Changes a slot, and keeps the count of written bytes.
    fn update<T>(&mut self, key: &[u8], change: impl FnOnce(&mut Slot<'a>) -> T) -> Result<T, Error> {
        let (is_shared, slot) = (self.is_shared, self.slot(key)?);
        let (before, result, after) = (slot.written_bytes(is_shared), change(slot), slot.written_bytes(is_shared));
        self.written_bytes = self.written_bytes - before + after;
        self.written_bytes_peak = self.written_bytes_peak.max(self.written_bytes);
        if self.written_bytes > PROGRAM_BYTES_MAX {
            self.budget.exceed(Excess::WrittenBytes);
        }
        Ok(result)
    }

    /// Runs `access` with another database selected.
    pub(crate) fn in_database<T>(&mut self, database: u8, access: impl FnOnce(&mut Self) -> T) -> T {
        let selected = std::mem::replace(&mut self.selected, database);
        let result = access(self);
        self.selected = selected;
        result
    }

    /// Returns a key with its expiry time, for [`Self::put_entry`].
    pub(crate) fn entry(&mut self, key: &[u8]) -> Result<Option<Entry<'a>>, Error> {
        Ok(self.slot(key)?.entry.clone())
    }

    /// Returns the type of a key, as `TYPE` names it; `None` if it does not exist.
    pub(crate) fn type_of(&mut self, key: &[u8]) -> Result<Option<&'static str>, Error> {
        Ok(self.slot(key)?.entry.as_ref().map(Entry::type_name))
    }

    /// Like [`Self::entry`], for a key that keeps its value. The copy of a large collection gets pages of its own.
    pub(crate) fn copy_of_entry(&mut self, key: &[u8]) -> Result<Option<Entry<'a>>, Error> {
        let Some(entry) = self.entry(key)? else { return Ok(None) };
        if let Content::Stored(value) | Content::Decoded(value, _) = &entry.content
            && PagesId::of_root(value).is_none()
        {
            return Ok(Some(entry));
        }
        let Some(Object::Collection(collection)) = self.object(key)? else { return Ok(Some(entry)) };
        let copy = collection.copy();
        Ok(Some(Entry { deadline_ms: entry.deadline_ms, ..self.changed(copy.into())? }))
    }

    /// Returns the size of the value that stores a key, estimated for a large collection; `None` if it does not exist.
    pub(crate) fn stored_bytes(&mut self, key: &[u8]) -> Result<Option<usize>, Error> {
        let Some(entry) = self.entry(key)? else { return Ok(None) };
        if let Content::Stored(value) | Content::Decoded(value, _) = &entry.content
            && PagesId::of_root(value).is_none()
        {
            return Ok(Some(value.bytes.len()));
        }
        if let Some(Object::Collection(collection)) = self.object(key)?
            && !collection.is_small()
        {
            return Ok(Some(collection.bytes() + collection.len() * MEMBER_COST_BYTES));
        }
        self.charge(entry.members * MEMBER_CODING_WORK)?;
        Ok(Some(entry.into_item(PagesId(0), &mut Vec::new()).value.bytes.len()))
    }

    pub(crate) fn exists(&mut self, key: &[u8]) -> Result<bool, Error> {
        Ok(self.slot(key)?.entry.is_some())
    }

    fn object(&mut self, key: &[u8]) -> Result<Option<&Object<'a>>, Error> {
        let Self { budget, pages, .. } = *self;
        let Slot { entry: Some(entry), .. } = self.slot(key)? else { return Ok(None) };
        if let Content::Stored(value) = &entry.content {
            // A malformed collection is decoded again by each command, so charge for it before it fails.
            let items = match entry.type_name() {
                "string" => 0,
                _ if CrdtType::of(&value.content_type).is_some() => entry.bytes / 8,
                _ => (entry.bytes / 8).min(2 * SMALL_MEMBERS_MAX),
            };
            budget.charge(items * MEMBER_CODING_WORK)?;
            let object = Object::decode(value, pages).map_err(|error| budget.reject(error))?;
            entry.members = match &object {
                Object::Collection(collection) if !collection.is_paged() => collection.len(),
                _ => 0,
            };
            entry.content = Content::Decoded(value.clone(), Rc::new(object));
        }
        // A step that shares its batch must pay a part of the decoding that it would need alone.
        budget.charge(entry.members * MEMBER_WORK)?;
        Ok(match &entry.content {
            Content::Decoded(_, object) | Content::Changed(object) => Some(object),
            Content::Stored(_) => None,
        })
    }

    pub(crate) fn string(&mut self, key: &[u8]) -> Result<Option<&Bytes>, Error> {
        match self.object(key)? {
            Some(Object::String(bytes)) => Ok(Some(bytes)),
            Some(Object::Collection(_)) => Err(Error::WRONG_TYPE),
            None => Ok(None),
        }
    }

    pub(crate) fn string_or_empty(&mut self, key: &[u8]) -> Result<Bytes, Error> {
        Ok(self.string(key)?.cloned().unwrap_or_default())
    }

    /// Returns a collection, which is empty if the key does not exist. Its changes need [`Self::put_collection`].
    pub(crate) fn collection(&mut self, key: &[u8], kind: Kind) -> Result<Collection<'a>, Error> {
        match self.object(key)? {
            Some(Object::Collection(collection)) if collection.kind() == kind => Ok(Collection::clone(collection)),
            Some(_) => Err(Error::WRONG_TYPE),
            None => Ok(self.new_collection(kind, Vec::new())),
        }
    }

    /// Creates a collection of members that are unique and in its order.
    pub(crate) fn new_collection(&self, kind: Kind, members: Vec<Member>) -> Collection<'a> {
        Collection::of(kind, members, self.pages)
    }

    /// Stores a changed collection, and keeps its expiry time.
    pub(crate) fn put_collection(&mut self, key: &[u8], collection: Collection<'a>) -> Result<(), Error> {
        self.put(key, collection.into(), Expiry::Keep)
    }

    /// Returns an entry for an object, or the limit that it exceeds.
    fn changed(&self, object: Object<'a>) -> Result<Entry<'a>, Error> {
        let size = match &object {
            Object::String(bytes) if bytes.len() > self.string_bytes_max => {
                Err(string_too_large(self.string_bytes_max))
            }
            Object::String(bytes) => Ok((0, bytes.len())),
            Object::Collection(small) if small.is_small() => Ok((small.len(), small.bytes())),
            Object::Collection(large) if self.snapshot.allows_pages => {
                large.check_limits().map(|()| (0, large.changed_bytes())).map_err(Error::new)
            }
            Object::Collection(_) => Err(Error::new(format_args!(
                "a collection holds at most {SMALL_MEMBERS_MAX} members and {SMALL_BYTES_MAX} bytes: split it into several \
                 keys. Only the strong port holds larger ones, after `quorate upgrade finish`"
            ))),
        };
        let (members, bytes) = size.map_err(|error| self.budget.reject(error))?;
        Ok(Entry { content: Content::Changed(Rc::new(object)), bytes, members, deadline_ms: None })
    }

    /// Sets a key, or deletes it if the object is an empty collection. Changes nothing if the object is too large.
    pub(crate) fn put(&mut self, key: &[u8], object: Object<'a>, expiry: Expiry) -> Result<(), Error> {
        let copied_bytes = match &object {
            Object::Collection(collection) if collection.is_empty() => return self.delete(key).map(drop),
            Object::Collection(_) => 0,
            Object::String(bytes) => bytes.len(),
        };
        let entry = self.changed(object)?;
        if self.has_passed(expiry) {
            return self.delete(key).map(drop);
        }
        let members = entry.members;
        let deadline_ms = self.deadline_ms(expiry);
        let was_written = self.update(key, |slot| {
            let kept = slot.entry.as_ref().filter(|_| expiry == Expiry::Keep).and_then(|entry| entry.deadline_ms);
            slot.entry = Some(Entry { deadline_ms: deadline_ms.or(kept), ..entry });
            std::mem::replace(&mut slot.was_written, true)
        })?;
        self.charge(
            copied_bytes / BYTES_PER_WORK + members * if was_written { MEMBER_WORK } else { MEMBER_CODING_WORK },
        )
    }

    /// Sets a key to a copy of another, with its content type and expiry time.
    pub(crate) fn put_entry(&mut self, key: &[u8], entry: Entry<'a>) -> Result<(), Error> {
        self.charge(entry.members * MEMBER_CODING_WORK)?;
        self.update(key, |slot| (slot.entry, slot.was_written) = (Some(entry), true))
    }

    /// Deletes a key. Returns true if it existed.
    pub(crate) fn delete(&mut self, key: &[u8]) -> Result<bool, Error> {
        self.update(key, |slot| {
            let existed = slot.entry.take().is_some();
            slot.was_deleted |= existed;
            existed
        })
    }

    /// Returns the Unix time in milliseconds at which a key expires; `None` if it does not, or does not exist.
    pub(crate) fn expires_at(&mut self, key: &[u8]) -> Result<Option<i64>, Error> {
        let (now_ms, clock_ms) = (self.now_ms(), self.snapshot.clock_ms);
        let deadline_ms = self.slot(key)?.entry.as_ref().and_then(|entry| entry.deadline_ms);
        Ok(deadline_ms.map(|at| now_ms.saturating_add_unsigned(at.saturating_sub(clock_ms))))
    }

    /// Changes the expiry time of a key. Returns true if it exists.
    pub(crate) fn set_expiry(&mut self, key: &[u8], expiry: Expiry) -> Result<bool, Error> {
        if expiry == Expiry::Keep {
            return self.exists(key);
        }
        if self.has_passed(expiry) {
            return self.delete(key);
        }
        let deadline_ms = self.deadline_ms(expiry);
        let Slot { entry: Some(entry), was_renewed, .. } = self.slot(key)? else { return Ok(false) };
        *was_renewed |= std::mem::replace(&mut entry.deadline_ms, deadline_ms) != deadline_ms;
        Ok(true)
    }

    const fn has_passed(&self, expiry: Expiry) -> bool {
        matches!(expiry, Expiry::At(at_ms) if at_ms <= self.now_ms)
    }

    /// Converts an expiry time in the future to the group's clock.
    const fn deadline_ms(&self, expiry: Expiry) -> Option<u64> {
        let Expiry::At(at_ms) = expiry else { return None };
        Some(self.snapshot.clock_ms.saturating_add(at_ms.abs_diff(self.now_ms)))
    }

    /// Returns whether the batch has changed a key.
    pub(crate) fn has_changed(&self, key: &StrongKey) -> bool {
        self.slots.get(key).is_some_and(|slot| slot.was_deleted || slot.was_written || slot.was_renewed)
    }

    /// Returns whether one of the steps might read or write too much if it ran alone.
    fn is_near_size_limit(&self) -> bool {
        let items = self.slots.keys().filter_map(|key| self.snapshot.items.get(key));
        let read_bytes: usize = items.map(|item| item.value.bytes.len()).sum();
        let key_bytes: usize = self.slots.keys().map(|key| 2 * key.as_bytes().len()).sum();
        self.written_bytes_peak + key_bytes > PROGRAM_BYTES_MAX
            || self.written_bytes_peak + read_bytes > TRANSACTION_READ_BYTES_MAX
    }

    /// Returns the changes of the batch, or the limit that it has exceeded.
    pub(crate) fn into_writes(self) -> Result<Vec<(StrongKey, Write)>, Excess> {
        if self.is_shared && self.is_near_size_limit() {
            return Err(Excess::WrittenBytes);
        }
        let check_budget = || self.budget.excess().cloned().map_or(Ok(()), Err);
        check_budget()?;
        let mut writes = Vec::new();
        let mut bytes = 0;
        for (key, Slot { entry, was_deleted, was_written, was_renewed }) in self.slots {
            let first = writes.len();
            // A value that is deleted again was written all the same, for `WATCH` and for a full disk.
            if was_written && entry.is_none() {
                writes.push((key.clone(), Write::Put(Item { value: Value::json(""), deadline_ms: None })));
            }
            let write = match entry {
                Some(entry) if was_written => {
                    // Each batch has a random seed, so no other collection ever gets this id.
                    let random = xxh64(key.as_bytes(), self.random);
                    let new_id = PagesId(u128::from(self.snapshot.clock_ms) << 64 | u128::from(random));
                    Some(Write::Put(entry.into_item(new_id, &mut writes)))
                }
                Some(entry) if was_renewed => Some(Write::Expire(entry.deadline_ms)),
                _ => None,
            };
            writes.extend(was_deleted.then_some(Write::Delete).into_iter().chain(write).map(|one| (key.clone(), one)));
            for (key, write) in &writes[first..] {
                bytes += key.as_bytes().len() + if let Write::Put(item) = write { item.value.bytes.len() } else { 0 };
            }
            if bytes > PROGRAM_BYTES_MAX {
                return Err(Excess::WrittenBytes);
            }
        }
        // A collection that has become small has just read its remaining pages.
        check_budget().map(|()| writes)
    }
}
