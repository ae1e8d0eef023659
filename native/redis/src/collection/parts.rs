//! Large collections for HTTP clients, such as a backup and a restore: reads one in parts, and builds the pages of one.

use bytes::Bytes;
use quorate_collection::Kind;
use quorate_core::transaction::{PagesId, Snapshot, StrongKey};
use quorate_core::value::Value;

use super::{Collection, PageReader, encode, kind_of, root_type};
use crate::budget::Budget;
use crate::limits::{PART_BYTES, PART_MEMBERS_MAX};

/// Consecutive members of a collection.
#[derive(Debug)]
pub struct Part {
    /// The type of the collection.
    pub kind: Kind,
    /// The number of members in the whole collection.
    pub total: usize,
    /// The rank after its last member.
    pub end: usize,
    /// Its members, encoded like a small collection.
    pub bytes: Bytes,
}

/// The reason why a part was not read.
#[derive(Debug, PartialEq, Eq)]
pub enum Unread {
    /// The snapshot needs these pages too.
    NeedsPages(Vec<StrongKey>),
    /// The value is not a collection.
    WrongType,
    /// The value or one of its pages is missing or malformed.
    Damaged,
}

/// Runs `work` with the pages of a snapshot, and without a limit on time.
pub(crate) fn with_reader<T>(snapshot: &Snapshot, work: impl for<'a> FnOnce(&'a PageReader<'a>) -> T) -> T {
    let budget = Budget::new(usize::MAX);
    work(&PageReader::new(snapshot, &[], &budget))
}

/// Reads up to `limit` members from the rank `from`, but no more than about a megabyte. `pages` are those read so far.
///
/// # Errors
/// See [`Unread`].
pub fn read(value: &Value, pages: &Snapshot, from: usize, limit: usize) -> Result<Part, Unread> {
    with_reader(pages, |reader| {
        let kind = kind_of(&value.content_type).ok_or(Unread::WrongType)?;
        let collection = Collection::decode(kind, value, reader).ok_or(Unread::Damaged)?;
        let total = collection.len();
        let from = from.min(total);
        let end = total.min(from + limit.min(PART_MEMBERS_MAX));
        let end = collection.ranked().end_within(&collection.store, from..end, PART_BYTES);
        let members = if collection.is_small() {
            collection.all().drain(from..end).collect()
        } else {
            collection.range(from..end)
        };
        let used = reader.finish();
        if used.is_incomplete {
            return Err(Unread::NeedsPages(used.keys.into_iter().filter(|key| !reader.is_in_snapshot(key)).collect()));
        }
        if reader.budget.is_exhausted() {
            return Err(Unread::Damaged);
        }
        Ok(Part { kind: collection.kind, total, end, bytes: encode(collection.kind, &members) })
    })
}

/// A large collection as it is uploaded.
#[derive(Debug)]
pub struct Built {
    /// Each page with its number.
    pub pages: Vec<(u64, Bytes)>,
    /// The root, without its id.
    pub root: Bytes,
}

/// Builds the pages of a collection from a RESP array of any size.
///
/// # Errors
/// The reason why it is no valid collection.
pub fn build(kind: Kind, bytes: &Bytes) -> Result<Built, String> {
    let elements = quorate_collection::decode_any_size(kind, bytes).map_err(|cause| cause.to_string())?;
    with_reader(&Snapshot::default(), |reader| {
        let mut collection = Collection::of_elements(kind, &elements, bytes, reader);
        collection.check_limits()?;
        let mut pages = Vec::new();
        let root = collection.encode_pages(PagesId(0), |number, page| pages.push((number, page)));
        Ok(Built { pages, root: root.slice(size_of::<PagesId>()..) })
    })
}

/// Returns the value of a root whose bytes after the id are `rest`.
#[must_use]
pub fn root(kind: Kind, id: PagesId, rest: &[u8]) -> Value {
    Value { content_type: root_type(kind), bytes: [&id.0.to_be_bytes(), rest].concat().into() }
}

/// Returns true if a value is the root of a large collection. It does not read the pages.
#[must_use]
pub fn is_valid_root(root: &Value) -> bool {
    with_reader(&Snapshot::default(), |reader| Collection::of_root(root, reader).is_some_and(|one| !one.is_small()))
}
