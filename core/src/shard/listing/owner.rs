//! The owner's side of a list, which is stateless. For each requested part of a slice it returns the objects, or
//! confirms that they match another owner's.

use alloc::vec::Vec;

use super::super::store::{Context, rows};
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, RequestId};
use crate::layout::LayoutId;
use crate::limits;
use crate::merkle::{Arcs, Sum, TreeNode};
use crate::message::{ListFilter, ListMessage, ListPart, ListResponse, Listed, Rejection, ShardMessage};
use crate::planted::planted;
use crate::ring::PositionRange;
use crate::storage::{PageLimit, Storage, StorageError};

/// A query from a node that is listing keys.
#[derive(Clone, Debug)]
pub(super) struct ListQuery {
    /// The request id.
    pub(super) request: RequestId,
    /// The sender's layout.
    pub(super) layout: LayoutId,
    /// The layout version whose owners it reads from.
    pub(super) under: u64,
    pub(super) wanted: ListFilter,
    pub(super) parts: Vec<ListPart>,
}

/// Prefetches what [`serve`] reads for a message.
pub(in crate::shard) fn prefetch<S: Storage>(context: &Context<S>, slice: Slice, message: &ListMessage) {
    let ListMessage::Ask { wanted, parts, .. } = message else { return };
    let differs = |part: &&ListPart| {
        part.known.is_none_or(|known| known != context.prefetch_sums(slice, &Arcs::of(part.range())))
    };
    let ranges = parts.iter().filter(differs).map(ListPart::range);
    context.prefetch_ranges(slice, ranges, wanted.rows_max.clamp(1, limits::STEP_ROWS_MAX));
}

/// Responds to a query once everything in the response is durable.
pub(super) fn serve<S: Storage>(context: &mut Context<S>, from: &NodeId, slice: Slice, query: &ListQuery) {
    let (Some(first), Some(last)) = (query.parts.first(), query.parts.last()) else { return };
    let range = PositionRange { first: first.first, last: last.last };
    let result = respond(context, from, slice, query);
    let response = ShardMessage::List(ListMessage::Answer { request: query.request, result });
    context.send_range_once_durable(from.clone(), range, response);
}

fn respond<S: Storage>(
    context: &mut Context<S>,
    from: &NodeId,
    slice: Slice,
    query: &ListQuery,
) -> Result<ListResponse, Rejection> {
    context.check_layout(from, query.layout)?;
    context.check_reading(from, slice, query.under)?;
    let is_synced = context.is_synced_under(slice, query.under);
    planted!(context.bugs(), ListUnsynced, is_synced = true);
    if !is_synced {
        return Err(Rejection::NotSynced);
    }
    let rows_left = query.wanted.rows_max.clamp(1, limits::STEP_ROWS_MAX);
    let mut reader = Reader { slice, wanted: &query.wanted, rows_left, rows: 0, bytes: 0 };
    let mut parts = Vec::new();
    for part in &query.parts {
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
    rows_left: u32,
    rows: u32,
    bytes: u32,
}

impl Reader<'_> {
    const fn is_spent(&self) -> bool {
        self.rows_left == 0 || self.bytes >= limits::PAGE_BYTES_MAX
    }

    fn read<S: Storage>(&mut self, context: &mut Context<S>, part: ListPart) -> Result<Listed, StorageError> {
        if part.known.is_some() && self.sum_of(context, part.range())? == part.known {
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

    /// Lists the objects of a range, within the remaining budget.
    fn list<S: Storage>(&mut self, context: &mut Context<S>, range: PositionRange) -> Result<Listed, StorageError> {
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
