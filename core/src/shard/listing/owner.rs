//! The owner's side of a list, which is stateless. For each requested part of a slice it returns the objects, or
//! confirms that they match another owner's. It finds the few keys of a narrow prefix in the key index.

use alloc::vec::Vec;

use super::super::replica::RequestHeader;
use super::super::store::{Context, rows};
use crate::hash::{Position, Slice};
use crate::id::Key;
use crate::limits;
use crate::listing::KeyRange;
use crate::merkle::{Arcs, Sum, TreeNode};
use crate::message::{ListFilter, ListMessage, ListPart, ListResponse, Listed, Rejection, ShardMessage};
use crate::planted::planted;
use crate::ring::PositionRange;
use crate::storage::{PageLimit, Storage, StorageError};

const NARROW: PageLimit = PageLimit { rows: limits::NARROW_PREFIX_ROWS_MAX, bytes: limits::PAGE_BYTES_MAX };

/// Returns true if a message belongs to a listing that reads one slice after another.
pub(in crate::shard) fn scans_ring(message: &ListMessage) -> bool {
    matches!(message, ListMessage::Request { parts, .. } if parts.iter().any(|part| part.first < part.last))
}

fn row_limit(wanted: &ListFilter) -> u32 {
    wanted.rows_max.clamp(1, limits::STEP_ROWS_MAX)
}

fn run_limit(rows_max: u32) -> PageLimit {
    PageLimit { rows: rows_max.clamp(1, limits::INDEX_RUN_ROWS_MAX), bytes: limits::INDEX_RUN_BYTES_MAX }
}

/// Returns all keys of a slice with a prefix, in ring order, if the index shows that they are few.
fn narrow_keys<S: Storage>(context: &Context<S>, slice: Slice, prefix: &str) -> Option<Vec<Key>> {
    if prefix.is_empty() {
        return None;
    }
    let run = context.peek_index(slice, &KeyRange::with_prefix(prefix), NARROW).ok()??;
    let mut keys = run.is_finished.then_some(run.keys)?;
    keys.sort_by_key(Position::of);
    Some(keys)
}

/// Returns the keys in a range, of keys in ring order.
pub(super) fn within(keys: &[Key], range: PositionRange) -> &[Key] {
    let keys = &keys[keys.partition_point(|key| Position::of(key) < range.first)..];
    &keys[..keys.partition_point(|key| Position::of(key) <= range.last)]
}

/// Prefetches what [`serve`] or [`serve_scan`] reads for a message.
pub(in crate::shard) fn prefetch<S: Storage>(context: &Context<S>, slice: Slice, message: &ListMessage) {
    match message {
        ListMessage::Request { wanted, parts, .. } => prefetch_parts(context, slice, wanted, parts),
        ListMessage::Lookup { wanted, keys, .. } => context.prefetch_page_of(keys.iter(), row_limit(wanted)),
        ListMessage::Scan { range, rows_max, .. } => drop(context.peek_index(slice, range, run_limit(*rows_max))),
        ListMessage::Response { .. } | ListMessage::Scanned { .. } => {}
    }
}

fn prefetch_parts<S: Storage>(context: &Context<S>, slice: Slice, wanted: &ListFilter, parts: &[ListPart]) {
    let rows = row_limit(wanted);
    if let Some(keys) = narrow_keys(context, slice, &wanted.prefix) {
        return context.prefetch_page_of(parts.iter().flat_map(|part| within(&keys, part.range())), rows);
    }
    let differs = |part: &&ListPart| {
        let known = part.known.filter(|_| part.first < part.last);
        known.is_none_or(|known| known != context.prefetch_sums(slice, &Arcs::of(part.range())))
    };
    let ranges = parts.iter().filter(differs).map(ListPart::range);
    context.prefetch_ranges(slice, ranges, rows);
}

/// The fields that both kinds of query have.
#[derive(Clone, Copy)]
pub(super) struct QueryHeader<'a> {
    pub(super) header: RequestHeader<'a>,
    pub(super) slice: Slice,
    /// The layout version whose owners it reads from.
    pub(super) under: u64,
}

/// Responds to a query for objects once everything in the response is durable. If it names `keys`, only those are read.
pub(super) fn serve<S: Storage>(
    context: &mut Context<S>,
    query: QueryHeader<'_>,
    wanted: &ListFilter,
    parts: &[ListPart],
    keys: Option<Vec<Key>>,
) {
    let (Some(first), Some(last)) = (parts.first(), parts.last()) else { return };
    let result = check_readable(context, query).and_then(|()| read_parts(context, query.slice, wanted, parts, keys));
    let response = ShardMessage::List(ListMessage::Response { request: query.header.request, result });
    let range = PositionRange { first: first.first, last: last.last };
    context.send_range_once_durable(query.header.from.clone(), range, response);
}

/// Responds to an index scan. Its run need not be durable, because it only names keys to read.
pub(super) fn serve_scan<S: Storage>(
    context: &mut Context<S>,
    query: QueryHeader<'_>,
    range: &KeyRange,
    rows_max: u32,
) {
    let result = check_readable(context, query)
        .and_then(|()| context.scan_index(query.slice, range, run_limit(rows_max)).map_err(Rejection::Storage));
    let response = ShardMessage::List(ListMessage::Scanned { request: query.header.request, result });
    context.send(query.header.from.clone(), query.slice, response);
}

/// Applies the fences of a read. A store that is not synced must not respond, because its missing keys would look absent.
fn check_readable<S: Storage>(context: &mut Context<S>, query: QueryHeader<'_>) -> Result<(), Rejection> {
    let QueryHeader { header, slice, under } = query;
    context.check_layout(header.from, header.layout)?;
    context.check_reading(header.from, slice, under)?;
    let is_synced = context.is_synced_under(slice, under);
    planted!(context.bugs(), ListUnsynced, is_synced = true);
    if is_synced { Ok(()) } else { Err(Rejection::NotSynced) }
}

fn read_parts<S: Storage>(
    context: &mut Context<S>,
    slice: Slice,
    wanted: &ListFilter,
    requested: &[ListPart],
    keys: Option<Vec<Key>>,
) -> Result<ListResponse, Rejection> {
    let narrow = keys.or_else(|| narrow_keys(context, slice, &wanted.prefix));
    let rows_left = row_limit(wanted);
    let mut reader = Reader { slice, wanted, narrow: narrow.as_deref(), rows_left, rows: 0, bytes: 0 };
    let mut parts = Vec::new();
    for part in requested {
        if reader.is_spent() {
            break;
        }
        let listed = match reader.read(context, *part) {
            Ok(listed) => listed,
            // The preceding parts are valid, so the page ends here.
            Err(_) if !parts.is_empty() => break,
            Err(error) => return Err(Rejection::Storage(error)),
        };
        let is_complete = !matches!(&listed, Listed::Objects { upto, .. } if *upto < part.last);
        parts.push(listed);
        if !is_complete {
            break;
        }
    }
    Ok(ListResponse { parts, rows: reader.rows, bytes: reader.bytes })
}

/// A reader that tracks the rows and bytes read for one response.
struct Reader<'a> {
    slice: Slice,
    wanted: &'a ListFilter,
    /// The keys of a lookup, or the result of [`narrow_keys`]. Only these are read and summed then. A sum still matches
    /// only that of the same objects, however the other owner has chosen them.
    narrow: Option<&'a [Key]>,
    rows_left: u32,
    rows: u32,
    bytes: u32,
}

impl Reader<'_> {
    const fn is_spent(&self) -> bool {
        self.rows_left == 0 || self.bytes >= limits::PAGE_BYTES_MAX
    }

    fn read<S: Storage>(&mut self, context: &mut Context<S>, part: ListPart) -> Result<Listed, StorageError> {
        let is_scan = self.narrow.is_none() && part.first < part.last;
        if is_scan && part.known.is_some() && self.sum_of(context, part.range())? == part.known {
            return Ok(Listed::Same);
        }
        let listed = self.list(context, part.range())?;
        let is_same = matches!(&listed, Listed::Objects { lost, upto, sum, .. }
            if lost.is_empty() && *upto == part.last && Some(*sum) == part.known);
        Ok(if is_same { Listed::Same } else { listed })
    }

    /// Returns the sum of a range from the Merkle tree, or `None` if its ends would require reading too many rows.
    fn sum_of<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        range: PositionRange,
    ) -> Result<Option<Sum>, StorageError> {
        let tree = context.tree(self.slice);
        let ends = [range.first, range.last].map(|at| tree.tree().sum(TreeNode::leaf_at(at)).count);
        let rows = u32::try_from(ends.iter().sum::<u64>()).unwrap_or(u32::MAX);
        if !tree.is_whole() || rows > self.rows_left {
            return Ok(None);
        }
        self.rows_left -= rows;
        self.rows += rows;
        Ok(context.sums_on(self.slice, &Arcs::of(range), [TreeNode::ROOT])?[0])
    }

    /// Scans the objects of a range, within the remaining budget. Also returns the last position scanned.
    fn scan<S: Storage>(
        &self,
        context: &mut Context<S>,
        range: PositionRange,
    ) -> Result<(rows::Objects, Position), StorageError> {
        let (from, to) = rows::row_key_range(range);
        let limit = PageLimit { rows: self.rows_left.max(1), bytes: limits::PAGE_BYTES_MAX.saturating_sub(self.bytes) };
        let mut page = context.scan(&from, to.as_deref(), limit)?;
        let mut upto = range.last;
        if page.next.is_some()
            && let Some(last) = last_read(&page)
        {
            upto = last;
            self.complete(context, &mut page, last)?;
        }
        Ok((page, upto))
    }

    /// Like [`Self::scan`], for the given keys only.
    fn load<S: Storage>(
        &self,
        context: &mut Context<S>,
        keys: &[Key],
        range: PositionRange,
    ) -> Result<(rows::Objects, Position), StorageError> {
        let (mut page, mut bytes) = (rows::Objects::default(), self.bytes as usize);
        let positions = within(keys, range).chunk_by(|one, next| Position::of(one) == Position::of(next));
        for (keys, count) in positions.zip(0..) {
            if count > 0 && (count >= self.rows_left || bytes >= limits::PAGE_BYTES_MAX as usize) {
                return Ok((page, Position::of(&keys[0]).previous()));
            }
            let before = page.found.len();
            keys.iter().try_for_each(|key| context.load_into(&mut page, key))?;
            bytes += page.found[before..].iter().map(|object| object.bytes).sum::<usize>();
        }
        Ok((page, range.last))
    }

    /// Lists the objects of a range, within the remaining budget.
    fn list<S: Storage>(&mut self, context: &mut Context<S>, range: PositionRange) -> Result<Listed, StorageError> {
        let (mut page, mut upto) = match self.narrow {
            Some(keys) => self.load(context, keys, range)?,
            None => self.scan(context, range)?,
        };
        let (mut lost, mut corrupt) = (Vec::new(), None::<Position>);
        for key in core::mem::take(&mut page.corrupt) {
            match context.surviving_versions(&key) {
                Some(left) => lost.push((key, left)),
                None => corrupt = Some(corrupt.unwrap_or(Position::MAX).min(Position::of(&key))),
            }
        }
        if let Some(corrupt) = corrupt {
            // An unreadable object must not look absent. List what precedes it; other owners have the rest.
            if corrupt == range.first {
                return Err(StorageError::Corrupt(alloc::format!("an object at {corrupt:?}")));
            }
            upto = corrupt.previous();
            page.found.retain(|object| object.at <= upto);
            lost.retain(|(key, _)| Position::of(key) <= upto);
        }
        self.count(&page.found);
        let sum = page.found.iter().map(rows::Object::sum).sum();
        let is_wanted = |key: &Key| key.as_str().starts_with(&self.wanted.prefix);
        lost.retain(|(key, _)| is_wanted(key));
        let found = page.found.into_iter().filter(|object| is_wanted(&object.key));
        let mut objects = Vec::new();
        for rows::Object { key, mut set, .. } in found {
            context.fold(&key, &mut set);
            objects.push((key, if self.wanted.values { set } else { set.without_bytes() }));
        }
        Ok(Listed::Objects { objects, lost, upto, sum })
    }

    /// Appends the remaining objects at a page's last position, because a cursor cannot point between two keys at one
    /// position. Such keys are as rare as collisions in 64 bits of SHA-256.
    fn complete<S: Storage>(
        &self,
        context: &mut Context<S>,
        page: &mut rows::Objects,
        at: Position,
    ) -> Result<(), StorageError> {
        let (_, to) = rows::row_key_range(PositionRange { first: at, last: at });
        while let Some(from) = page.next.take() {
            let limit = PageLimit { rows: self.rows_left.max(1), bytes: limits::PAGE_BYTES_MAX };
            let more = context.scan(&from, to.as_deref(), limit)?;
            page.found.extend(more.found);
            page.corrupt.extend(more.corrupt);
            page.next = more.next;
        }
        Ok(())
    }

    fn count(&mut self, found: &[rows::Object]) {
        let rows = u32::try_from(found.len()).unwrap_or(u32::MAX);
        let bytes = u32::try_from(found.iter().map(|object| object.bytes).sum::<usize>()).unwrap_or(u32::MAX);
        self.rows = self.rows.saturating_add(rows);
        self.rows_left = self.rows_left.saturating_sub(rows);
        self.bytes = self.bytes.saturating_add(bytes);
    }
}

/// Returns the position of a page's last object, readable or not.
fn last_read(page: &rows::Objects) -> Option<Position> {
    let corrupt = page.corrupt.iter().map(|key: &Key| Position::of(key));
    page.found.last().map(|object| object.at).into_iter().chain(corrupt).max()
}
