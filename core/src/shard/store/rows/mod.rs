//! The stored format of a shard's rows: objects, per-slice dot leases and sync marks, and Merkle leaves. It holds no
//! protocol logic. A row's storage key is called its *place* in the code; for an object it is `position ‖ key`.
//!
//! Rows that must not be misread after a bit flip are *sealed*: they end with an eight-byte checksum, the XXH64 of the
//! content seeded with that of the storage key. This does not protect against an attacker who can write to the disk.
//!
//! The submodules hold the formats of the other rows.

pub(super) mod decoded;
pub(super) mod feed_replay_rows;
pub(super) mod feed_rows;
pub(in crate::shard) mod hint_rows;
pub(super) mod horizon_rows;
pub(in crate::shard) mod key_index_rows;
pub(in crate::shard) mod marks;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use xxhash_rust::xxh64::xxh64;

use self::decoded::Decoded;
use self::marks::{Marks, SyncMark};
#[cfg(feature = "inspection")]
use crate::causality::GcWatermark;
use crate::causality::{Content, Issuer, SiblingSet};
use crate::hash::{Position, Slice};
use crate::id::{ActorId, Key};
use crate::merkle::Sum;
use crate::node::StartError;
use crate::ring::PositionRange;
use crate::salvage::{DELETED_ROWS, EXPIRY_ROWS};
use crate::storage::{Batch, Page, PageLimit, Space, Storage, StorageError};
use crate::time::WallTime;
use crate::{codec, migrate};

pub(super) fn lease_key(slice: Slice) -> String {
    format!("shard/lease/{:02}", slice.number())
}

fn synced_key(slice: Slice) -> String {
    format!("shard/synced/{:02}", slice.number())
}

/// Returns the last counter that the actor may issue, or 0 if the lease belongs to another actor.
pub(super) fn issuer_of(row: &[u8], actor: ActorId) -> Result<Issuer, StartError> {
    let ((owner, upto), rest) =
        postcard::take_from_bytes::<(ActorId, u64)>(row).map_err(|_| StartError::Row("shard/lease"))?;
    Ok(match postcard::from_bytes(rest) {
        _ if owner != actor => Issuer::new(actor),
        Ok(remembered_after) => Issuer::resume_closed(actor, upto, remembered_after),
        Err(_) => Issuer::resume(actor, upto),
    })
}

/// Records a lease under which no more dots are issued. Earlier releases ignore the last number.
pub(super) fn put_closed_lease(batch: &mut Batch, slice: Slice, actor: ActorId, upto: u64, remembered_after: u64) {
    let row = postcard::to_allocvec(&(actor, upto, remembered_after)).expect("every row is serializable");
    batch.put(Space::Meta, lease_key(slice).into_bytes(), row);
}

pub(in crate::shard) fn put_lease(batch: &mut Batch, slice: Slice, actor: ActorId, upto: u64) {
    let row = postcard::to_allocvec(&(actor, upto)).expect("every row is serializable");
    batch.put(Space::Meta, lease_key(slice).into_bytes(), row);
}

/// Marks a slice as synced for this actor. The mark becomes invalid when the store gets a new actor.
pub(in crate::shard) fn put_synced(batch: &mut Batch, slice: Slice, actor: ActorId, whole: SyncMark) {
    let row = postcard::to_allocvec(&(actor, whole, whole.earlier, whole.is_behind));
    batch.put(Space::Meta, synced_key(slice).into_bytes(), row.expect("every row is serializable"));
}

/// Reads a slice's sync mark. Returns `None` if it belongs to another actor.
pub(in crate::shard) fn read_synced<S: Storage>(
    storage: &S,
    slice: Slice,
    actor: ActorId,
) -> Result<Option<SyncMark>, StorageError> {
    let row = storage.get(Space::Meta, synced_key(slice).as_bytes())?;
    Ok(row.and_then(|row| {
        let ((marked, whole), rest) = postcard::take_from_bytes::<(ActorId, SyncMark)>(&row).ok()?;
        let (earlier, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let is_behind = postcard::from_bytes(rest).unwrap_or_default();
        (marked == actor).then_some(SyncMark { earlier, is_behind, ..whole })
    }))
}

/// Returns true if the store's sync mark covers a layout version, so that it held all of its node's data in the slice.
#[cfg(feature = "inspection")]
pub fn was_synced_under<S: Storage>(storage: &S, actor: ActorId, slice: Slice, version: u64) -> bool {
    let whole = read_synced(storage, slice, actor).ok().flatten();
    whole.is_some_and(|whole| whole.spans(version))
}

/// Like [`was_synced_under`], if the store also has nothing left to pull from other regions.
#[cfg(feature = "inspection")]
pub fn had_caught_up_under<S: Storage>(storage: &S, actor: ActorId, slice: Slice, version: u64) -> bool {
    let whole = read_synced(storage, slice, actor).ok().flatten();
    whole.is_some_and(|whole| whole.spans(version) && !whole.is_behind)
}

pub(in crate::shard) fn remove_synced(batch: &mut Batch, slice: Slice) {
    batch.remove(Space::Meta, synced_key(slice).into_bytes());
}

/// Returns the storage key of a slice's seal and GC watermark.
pub(in crate::shard) fn marks_key(slice: Slice) -> Vec<u8> {
    format!("shard/floor/{:02}", slice.number()).into_bytes()
}

/// Reads the GC watermark of a slice, which is empty if none has been agreed.
#[cfg(feature = "inspection")]
pub fn watermark_of<S: Storage>(storage: &S, slice: Slice) -> GcWatermark {
    let row = storage.get(Space::Meta, &marks_key(slice)).ok().flatten();
    row.and_then(|row| postcard::from_bytes::<Marks>(&row).ok()).map(|marks| marks.watermark).unwrap_or_default()
}

pub(in crate::shard) fn put_marks(batch: &mut Batch, slice: Slice, marks: &Marks) {
    batch.put(Space::Meta, marks_key(slice), postcard::to_allocvec(marks).expect("every row is serializable"));
}

pub(in crate::shard) fn remove_marks(batch: &mut Batch, slice: Slice) {
    batch.remove(Space::Meta, marks_key(slice));
}

/// An entry of the expiry index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::shard) struct ExpiryEntry {
    pub(in crate::shard) key: Key,
    /// The latest expiry time of the key's values.
    pub(in crate::shard) at: WallTime,
    /// The size of the values that have not been dropped yet.
    pub(in crate::shard) bytes: u64,
}

fn expiry_key(slice: Slice, at: WallTime, place: &[u8]) -> Vec<u8> {
    [EXPIRY_ROWS, &[slice.number()], &at.0.to_be_bytes(), place].concat()
}

/// Returns the start of a slice's expiry index entries that expire at or after `at`.
pub(in crate::shard) fn expiry_from(slice: Slice, at: WallTime) -> Vec<u8> {
    expiry_key(slice, at, &[])
}

/// Returns the start and exclusive end of a slice's expiry index entries that have expired by `at`.
pub(in crate::shard) fn expiry_bounds(slice: Slice, at: WallTime) -> (Vec<u8>, Vec<u8>) {
    let end = WallTime(at.0.saturating_add(1));
    (expiry_from(slice, WallTime::default()), expiry_from(slice, end))
}

/// Parses a row of the expiry index. Returns `None` for any other row.
pub(in crate::shard) fn parse_expiry(place: &[u8], row: &[u8]) -> Option<ExpiryEntry> {
    let (at, object) = place.strip_prefix(EXPIRY_ROWS)?.get(1..)?.split_first_chunk::<8>()?;
    let (_, key) = placed_at(object)?;
    let bytes = u64::from_be_bytes(*row.first_chunk::<8>()?);
    Some(ExpiryEntry { key, at: WallTime(u64::from_be_bytes(*at)), bytes })
}

pub(in crate::shard) fn remove_expiry(batch: &mut Batch, key: &Key, at: WallTime) {
    batch.index(expiry_key(Position::of(key).slice(), at, &object_key(key)), None);
}

/// Updates a key's expiry index entry if it differs between `before` and `after`.
pub(in crate::shard) fn put_expiry(batch: &mut Batch, key: &Key, before: &SiblingSet, after: Option<&SiblingSet>) {
    let listed = |set: &SiblingSet| set.expires_at().map(|at| (at, set.value_bytes()));
    let old = listed(before);
    let new = after.and_then(listed);
    if old == new {
        return;
    }
    let at = Position::of(key);
    let place = object_key(key);
    let row = |deadline| expiry_key(at.slice(), deadline, &place);
    if let Some((deadline, _)) = old.filter(|(deadline, _)| new.is_none_or(|(new, _)| new != *deadline)) {
        batch.index(row(deadline), None);
    }
    if let Some((deadline, bytes)) = new {
        batch.index(row(deadline), Some(Bytes::copy_from_slice(&bytes.to_be_bytes())));
    }
}

fn deleted_key(place: &[u8]) -> Vec<u8> {
    [DELETED_ROWS, place].concat()
}

/// Returns the start and exclusive end of a slice's entries in the index of deleted keys.
pub(in crate::shard) fn deleted_bounds(slice: Slice) -> (Vec<u8>, Vec<u8>) {
    let (first, end) = bounds(slice);
    // `0` follows `/` in ASCII, so this is the end of all rows with the prefix.
    let end = end.map_or_else(|| b"shard/deleted0".to_vec(), |end| deleted_key(&end));
    (deleted_key(&first), end)
}

pub(in crate::shard) fn deleted_key_in(row: &[u8]) -> Result<Key, StorageError> {
    let placed = row.get(DELETED_ROWS.len()..).and_then(placed_at);
    placed.map(|(_, key)| key).ok_or_else(|| StorageError::Corrupt(String::from("the index entry of a deleted key")))
}

/// Updates the index of deleted keys if exactly one of `before` and `after` is deleted.
pub(in crate::shard) fn put_deleted(batch: &mut Batch, key: &Key, before: &SiblingSet, after: Option<&SiblingSet>) {
    let deleted = after.is_some_and(SiblingSet::is_deleted);
    if deleted != before.is_deleted() {
        mark_deleted(batch, key, deleted);
    }
}

/// Like [`put_deleted`], but regardless of the previous state.
pub(in crate::shard) fn mark_deleted(batch: &mut Batch, key: &Key, deleted: bool) {
    let row = deleted_key(&object_key(key));
    batch.index(row, deleted.then(Bytes::new));
}

/// Returns the storage key of an object.
pub fn object_key(key: &Key) -> Bytes {
    row_key_at(Position::of(key), key)
}

pub(in crate::shard) fn row_key_at(at: Position, key: &Key) -> Bytes {
    let mut place = Vec::with_capacity(8 + key.as_bytes().len());
    place.extend_from_slice(&at.0.to_be_bytes());
    place.extend_from_slice(key.as_bytes());
    place.into()
}

/// Returns the first storage key of a slice and its exclusive end, which is `None` at the end of the ring.
pub(in crate::shard) fn bounds(slice: Slice) -> ([u8; 8], Option<[u8; 8]>) {
    let after = slice.last().0.checked_add(1);
    (slice.first().0.to_be_bytes(), after.map(u64::to_be_bytes))
}

/// Returns the first storage key of a position range and its exclusive end, which is `None` at the end of the ring.
pub(in crate::shard) fn row_key_range(range: PositionRange) -> (Vec<u8>, Option<Vec<u8>>) {
    let after = range.last.0.checked_add(1);
    (range.first.0.to_be_bytes().to_vec(), after.map(|at| at.to_be_bytes().to_vec()))
}

/// Parses the position and key from an object's storage key.
pub fn placed_at(place: &[u8]) -> Option<(Position, Key)> {
    let (at, key) = place.split_first_chunk::<8>()?;
    let key = Key::new(core::str::from_utf8(key).ok()?).ok()?;
    Some((Position(u64::from_be_bytes(*at)), key))
}

/// Parses the key from an object's storage key.
pub(in crate::shard) fn key_in(place: &[u8]) -> Result<Key, StorageError> {
    let key = placed_at(place).map(|(_, key)| key);
    key.ok_or_else(|| StorageError::Corrupt(String::from("the storage key of an object")))
}

/// Appends a checksum of the storage key `place` and `content` to a row, so that reads detect corruption.
#[must_use]
#[doc(alias = "checksum")]
pub fn seal(place: &[u8], mut content: Vec<u8>) -> Bytes {
    let checksum = checksum(place, &content);
    content.extend_from_slice(&checksum.to_be_bytes());
    // Rows stay in memory for a long time, so drop spare capacity unless it is under a sixteenth.
    let spare = content.capacity() - content.len();
    if spare < content.len() / 16 { content.into() } else { Bytes::copy_from_slice(&content) }
}

/// Verifies a sealed row and returns its content. Fails with [`StorageError::Corrupt`] on a checksum mismatch.
pub(in crate::shard) fn unseal<'a>(place: &[u8], row: &'a [u8]) -> Result<&'a [u8], StorageError> {
    let whole = row.split_last_chunk::<8>().filter(|(content, seal)| {
        let seal = u64::from_be_bytes(**seal);
        checksum(place, content) == seal || migrate::fnv_checksum(place, content) == seal
    });
    whole.map(|(content, _)| content).ok_or_else(|| StorageError::Corrupt(String::from("checksum mismatch")))
}

fn checksum(place: &[u8], content: &[u8]) -> u64 {
    xxh64(content, xxh64(place, 0))
}

fn decode(place: &[u8], row: &[u8]) -> Result<SiblingSet, StorageError> {
    postcard::from_bytes(unseal(place, row)?).map_err(|error| StorageError::Corrupt(format!("{error}")))
}

/// Merges a set into a stored one. Fails only for a set that no correct node would send.
pub(in crate::shard) fn merge(held: &mut SiblingSet, set: &SiblingSet) -> Result<bool, StorageError> {
    held.merge(set).map_err(|error| StorageError::Corrupt(format!("{error}")))
}

/// Reads a key's siblings. An absent key has an empty set.
pub fn load<S: Storage>(storage: &S, key: &Key) -> Result<SiblingSet, StorageError> {
    with_object_key(key, |place| match storage.get(Space::Objects, place)? {
        Some(row) => decode(place, &row),
        None => Ok(SiblingSet::default()),
    })
}

/// Like [`load`], but decodes only a row that `decoded` lacks.
pub(super) fn load_with<S: Storage>(storage: &S, key: &Key, decoded: &mut Decoded) -> Result<SiblingSet, StorageError> {
    with_object_key(key, |place| {
        let Some(row) = storage.get(Space::Objects, place)? else { return Ok(SiblingSet::default()) };
        if let Some(set) = decoded.get(key, &row) {
            return Ok(set);
        }
        let set = decode(place, &row)?;
        decoded.insert(key, &row, &set);
        Ok(set)
    })
}

/// Like [`load`], but tells an absent object from an empty one.
pub(super) fn load_object<S: Storage>(storage: &S, key: &Key) -> Result<Option<Object>, StorageError> {
    with_object_key(key, |place| {
        let Some(row) = storage.get(Space::Objects, place)? else { return Ok(None) };
        let at = Position::of(key);
        let bytes = place.len() + row.len();
        Ok(Some(Object { at, key: key.clone(), set: decode(place, &row)?, bytes }))
    })
}

/// Calls `read` with [`object_key`], without allocating that of a typical key.
pub(super) fn with_object_key<T>(key: &Key, read: impl FnOnce(&[u8]) -> T) -> T {
    let mut buffer = [0; 64];
    let Some(place) = buffer.get_mut(..8 + key.as_bytes().len()) else { return read(&object_key(key)) };
    place[..8].copy_from_slice(&Position::of(key).0.to_be_bytes());
    place[8..].copy_from_slice(key.as_bytes());
    read(place)
}

/// Adds an object to a batch, and returns its row.
pub(in crate::shard) fn put_object(batch: &mut Batch, place: Bytes, set: &SiblingSet) -> Bytes {
    let row = seal(&place, codec::encode(set));
    let is_data =
        |content: &Content| content.value().is_some() || content.part().is_some_and(|part| part.entry().is_some());
    let has_no_value =
        !set.is_empty() && !set.live().any(|(_, version)| is_data(&version.value)) && set.counter().is_reset();
    match has_no_value {
        true => batch.put_tombstone(place, row.clone()),
        false => batch.put(Space::Objects, place, row.clone()),
    }
    row
}

/// A page of objects.
#[derive(Debug, Default)]
pub(in crate::shard) struct Objects {
    pub(in crate::shard) found: Vec<Object>,
    /// Keys of objects with a checksum mismatch: they exist, but their content is unknown.
    pub(in crate::shard) corrupt: Vec<Key>,
    /// The storage key at which to continue, or `None` if this is the last page.
    pub(in crate::shard) next: Option<Vec<u8>>,
}

/// An object decoded from its row.
#[derive(Debug)]
pub(in crate::shard) struct Object {
    pub(in crate::shard) at: Position,
    pub(in crate::shard) key: Key,
    pub(in crate::shard) set: SiblingSet,
    /// The size of its row, including the storage key.
    pub(in crate::shard) bytes: usize,
}

impl Object {
    /// Returns its contribution to the Merkle tree's sums.
    pub(in crate::shard) fn sum(&self) -> Sum {
        merkle_sum(&self.key, &self.set)
    }
}

/// Reads a page of objects. Corrupt ones are listed by key, and rows with an invalid storage key are skipped.
pub(in crate::shard) fn scan<S: Storage>(
    storage: &S,
    from: &[u8],
    to: Option<&[u8]>,
    limit: PageLimit,
) -> Result<Objects, StorageError> {
    let page = storage.scan(Space::Objects, from, to, limit)?;
    let mut objects = Objects::default();
    for (place, row) in &page.rows {
        let Some((at, key)) = placed_at(place) else { continue };
        match decode(place, row) {
            Ok(set) => objects.found.push(Object { at, key, set, bytes: place.len() + row.len() }),
            Err(_) => objects.corrupt.push(key),
        }
    }
    objects.next = next_page_from(&page);
    Ok(objects)
}

/// Returns the storage key at which the next page starts, or `None` after the last page.
pub(in crate::shard) fn next_page_from(page: &Page) -> Option<Vec<u8>> {
    match page.rows.last() {
        Some((last, _)) if page.more => Some(row_key_after(last)),
        _ => None,
    }
}

/// Returns the smallest storage key after this one.
pub(in crate::shard) fn row_key_after(place: &[u8]) -> Vec<u8> {
    let mut after = place.to_vec();
    after.push(0);
    after
}

/// Reverses [`place_after`], and parses the position and key from the result.
pub(in crate::shard) fn parse_cursor(after: &[u8]) -> Option<(Position, Key)> {
    placed_at(after.strip_suffix(&[0])?)
}

/// Returns an object's contribution to the Merkle tree's sums, which is empty if it has no live version.
pub(in crate::shard) fn merkle_sum(key: &Key, set: &SiblingSet) -> Sum {
    if set.is_empty() { Sum::EMPTY } else { Sum::of(key, set.digest()) }
}

/// Returns the first storage key of a slice's tree and its exclusive end. The first key holds the [`put_broken`] mark,
/// and the leaves follow by number.
pub(in crate::shard) fn tree_bounds(slice: Slice) -> ([u8; 1], [u8; 1]) {
    ([slice.number()], [slice.number() + 1])
}

fn leaf_key(slice: Slice, leaf: u16) -> Vec<u8> {
    let [high, low] = leaf.to_be_bytes();
    [slice.number(), high, low].to_vec()
}

pub(in crate::shard) fn put_leaf(batch: &mut Batch, slice: Slice, leaf: u16, sum: Sum) {
    let key = leaf_key(slice, leaf);
    if sum.is_empty() {
        batch.remove(Space::Tree, key);
    } else {
        let row = seal(&key, codec::encode(&sum));
        batch.put(Space::Tree, key, row);
    }
}

/// Parses a Merkle leaf. Returns `None` if the row is corrupt or not a leaf.
pub(in crate::shard) fn leaf_in(key: &[u8], row: &[u8]) -> Option<(u16, Sum)> {
    let [_, high, low] = *key else { return None };
    let sum: Sum = postcard::from_bytes(unseal(key, row).ok()?).ok()?;
    Some((u16::from_be_bytes([high, low]), sum)).filter(|(leaf, sum)| *leaf < crate::merkle::LEAVES && sum.count > 0)
}

/// Marks the tree of a slice as broken, so that a restart rebuilds it.
pub(in crate::shard) fn put_broken(batch: &mut Batch, slice: Slice) {
    batch.put(Space::Tree, tree_bounds(slice).0.to_vec(), Bytes::new());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causality::{Issuer, Timestamp, Version};
    use crate::shard::store::rows::hint_rows::Hint;
    use crate::storage::SpaceClass;
    use crate::value::Value;
    use crate::wire::tests::check;

    #[test]
    fn stored_forms_have_not_changed() {
        check::<SiblingSet>("shard/object");
        check::<Hint>("shard/hint");
        check::<Sum>("shard/leaf");
        check::<Marks>("shard/floor");
        check::<WallTime>("shard/horizon");
        check::<(ActorId, u64)>("shard/lease");
        check::<(ActorId, SyncMark)>("shard/synced");
    }

    /// Builds the batch for a write, as the shard does.
    fn write(key: &Key, value: Option<Value>) -> Batch {
        let mut issuer = Issuer::new(ActorId(1));
        issuer.extended(1);
        let mut set = SiblingSet::default();
        let version = Version { stamp: Timestamp::default(), value: value.into(), request: None };
        set.update(&Default::default(), issuer.next(0).expect("leased"), version).expect("the first one");
        let mut batch = Batch::default();
        put_object(&mut batch, object_key(key), &set);
        put_deleted(&mut batch, key, &SiblingSet::default(), Some(&set));
        batch
    }

    #[test]
    fn a_batch_tracks_its_durability_and_space_requirements() {
        let key = Key::new("key").expect("a valid key");
        let slice = Position::of(&key).slice();
        let deleted = write(&key, None);
        let written = write(&key, Some(Value::json("1")));
        let with = |batch: &Batch, more: &dyn Fn(&mut Batch)| {
            let mut batch = batch.clone();
            more(&mut batch);
            batch
        };
        let empty = Batch::default();
        for (batch, is_promise, space_class) in [
            (empty.clone(), false, SpaceClass::None),
            (deleted.clone(), false, SpaceClass::Tombstones),
            (written.clone(), false, SpaceClass::Values),
            (with(&deleted, &|batch| put_lease(batch, slice, ActorId(1), 7)), true, SpaceClass::Tombstones),
            (with(&deleted, &|batch| batch.put(Space::Hints, "hint", "row")), false, SpaceClass::Values),
            (with(&empty, &|batch| batch.put(Space::Tree, "leaf", "row")), false, SpaceClass::None),
            (with(&empty, &|batch| batch.remove(Space::Objects, "object")), false, SpaceClass::None),
            (with(&empty, &|batch| remove_marks(batch, slice)), true, SpaceClass::None),
        ] {
            assert_eq!((batch.is_promise, batch.space), (is_promise, space_class), "{batch:?}");
        }
    }

    #[test]
    fn a_sealed_row_is_readable_only_if_intact_and_under_its_own_key() {
        let row = seal(b"place", b"content".to_vec());
        let first = [&b"content"[..], &migrate::fnv_checksum(b"place", b"content").to_be_bytes()].concat();
        let mut flipped = row.to_vec();
        flipped[3] ^= 1;
        for (place, row, whole) in [
            (&b"place"[..], &row[..], true),
            (b"place", &first, true),
            (b"plane", &row, false),
            (b"plane", &first, false),
            (b"place", &flipped, false),
            (b"place", &row[1..], false),
            (b"place", b"short", false),
        ] {
            assert_eq!(unseal(place, row).ok(), whole.then_some(&b"content"[..]), "{place:?} {row:?}");
        }
    }
}
