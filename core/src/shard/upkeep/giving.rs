//! The giving side of a transfer: pages of the objects that a new owner will own. This module keeps no state.

use super::super::store::{Context, rows};
use crate::causality::SiblingSet;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, RequestId};
use crate::layout::LayoutId;
use crate::limits;
use crate::message::{Refusal, ShardMessage, TransferPage};
use crate::planted::PlantedBug;
use crate::storage::{PageLimit, Storage};

/// The request of a new owner for a page.
#[derive(Clone, Debug)]
pub(super) struct Wanted {
    /// The layout version whose owners the new owner asks.
    pub(super) under: u64,
    /// The layout since which the new owner has held everything that it owned.
    pub(super) since: Option<LayoutId>,
    /// The object after which the page begins; `None` for the first page.
    pub(super) after: Option<(Position, Key)>,
    /// True if a store that has not pulled everything itself is to give what it has.
    pub(super) bare: bool,
}

/// Answers with a page of the objects that the asker owns in the slice.
pub(super) fn serve_pull<S: Storage>(
    context: &mut Context<S>,
    from: &NodeId,
    slice: Slice,
    request: RequestId,
    layout: LayoutId,
    wanted: Wanted,
) {
    let result = context.check_layout(from, layout).and_then(|()| {
        let is_needed = is_needed_under(context, slice, wanted.under);
        let gives =
            wanted.bare || context.is_synced_under(slice, wanted.under) || context.has_bug(PlantedBug::ReadUnsynced);
        if is_needed && gives { page_for(context, from, slice, &wanted) } else { Err(Refusal::NotSynced) }
    });
    context.send_once_durable(from.clone(), slice, ShardMessage::Pulled { request, result });
}

/// True if writes still need the owners under a version. If not, the objects of these owners may be long deleted, and
/// the present owners may have forgotten the deletion.
fn is_needed_under<S: Storage>(context: &Context<S>, slice: Slice, version: u64) -> bool {
    let rings = &context.routing().rings;
    rings.writing(slice).iter().any(|active| active.id.version == version)
}

fn page_for<S: Storage>(
    context: &mut Context<S>,
    asker: &NodeId,
    slice: Slice,
    wanted: &Wanted,
) -> Result<TransferPage, Refusal> {
    let picture = context.routing().clone();
    let (first, end) = rows::bounds(slice);
    let from = match &wanted.after {
        Some((at, key)) if at.slice() == slice => rows::place_after(&rows::placed(*at, key)),
        _ => first.to_vec(),
    };
    let end = end.as_ref().map(<[u8; 8]>::as_slice);
    let limit = PageLimit { rows: limits::PAGE_ROWS_MAX, bytes: limits::PAGE_BYTES_MAX };
    let page = context.scan(&from, end, limit).map_err(Refusal::Storage)?;
    let is_shared = |at| {
        picture.rings.gives(&picture.me, wanted.under, asker, wanted.since, at)
            || wanted.bare && picture.rings.has_left_over(&picture.me, asker, at)
    };
    let corrupt = page.damaged.into_iter().find(|key| is_shared(Position::of(key)));
    let damaged = corrupt.is_some();
    let next = page.next.as_deref().and_then(rows::place_before);
    let found = page.found.into_iter().filter(|object| is_shared(object.at));
    // An empty set changes nothing where it is merged. It names the corrupt key to the new owner.
    let named = corrupt.map(|key| (key, SiblingSet::default()));
    let objects = found.map(|object| (object.key, object.set)).chain(named).collect();
    let synced = !wanted.bare && context.is_synced_under(slice, wanted.under);
    Ok(TransferPage { objects, next, damaged, synced, floor: context.floor(slice) })
}
