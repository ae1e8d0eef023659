//! Rebalancing on a new owner, which pulls objects slice by slice and page by page. Its sources are the owners that
//! serve reads, and they keep serving meanwhile. Pages are merged rather than overwritten, so duplicate pages and
//! restarted pulls are harmless. The node does not pull arcs that it has owned throughout, unless their quorums change.
//!
//! A slice is synced once, for every new arc, enough of those owners have sent all they hold to intersect every earlier
//! write quorum and every earlier read quorum. Each source has acknowledged the newest layout, and from then on rejects
//! requests that do not include the new owner.
//!
//! Owners that lost their data one after another may end up waiting for each other. Once no other source is left, they
//! pull the leftovers of all other nodes, and exchange what they have. Fewer stores than a write quorum may have lost their
//! replica of an acknowledged write, so one of these still has it. These objects may have been deleted long ago, so the
//! synced owners are pulled from again afterwards.
//!
//! An owner that was down while the others continued without it has lost nothing; it has only missed writes. If too few
//! other sources remain, its own store counts as one. That store has everything it acknowledged since it became an
//! owner, so together with the other sources it intersects every quorum since then. Every earlier quorum is intersected
//! by the owners under the layout before, if they were synced under it. They drop nothing until this owner confirms
//! that it holds it.
//!
//! All of that concerns one region. While a region is being removed, and after a forced layout, a synced store pulls the
//! slice a second time, from all regions. It serves during this *catch-up*, which delays no change of its own region.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use super::inventory::{Inventories, Inventory};
use super::sources::{Progress, PullScope, Source, is_neighbour, missing_for_catch_up, missing_sources};
use super::transfer_pace::{Pace, page_bytes};
use super::transfer_source::{PullRequest, serve_pull};
use crate::causality::{Dot, GcWatermark, SiblingSet};
use crate::hash::{Position, Slice};
use crate::id::{ActorId, Key, NodeId, RequestId};
use crate::layout::LayoutId;
use crate::limits;
use crate::merkle::Sum;
use crate::message::{Rejection, ShardMessage, TransferPage};
use crate::node::{FromShard, RoutingSnapshot};
use crate::planted::planted;
use crate::prefetch::POLL_INTERVAL;
use crate::shard::jobs::routing_change::RoutingChange;
use crate::shard::replica::RequestHeader;
use crate::shard::store::peers::probes;
use crate::shard::store::rows::marks::{Marks, SyncMark};
use crate::shard::store::{Context, rows};
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{PageLimit, Storage, StorageError};
use crate::time::Time;

/// The number of slices that a shard pulls concurrently. As many more may be catching up.
const PULLS_MAX: usize = 4;
/// The retry delay after a layout mismatch. It grows if the mismatch persists.
const RETRY_SOON: Duration = Duration::from_millis(20);
/// The time after which a page is late, and the retry delay after a failure.
const PAGE_TIMEOUT: Duration = Duration::from_millis(1_000);

/// The pull of one slice.
#[derive(Clone, Debug, Default)]
struct Pull {
    is_catch_up: bool,
    /// The layout version whose owners are the sources in this region.
    source_version: u64,
    /// The same for the other regions, once one of them has been asked.
    remote_versions: Option<Vec<u64>>,
    /// The layout since which this store has held every position that the node has owned continuously.
    since: Option<LayoutId>,
    progress: Progress,
    /// The highest watermark of any synced source.
    watermark: GcWatermark,
    /// The current source and the id of the pending request.
    pending_request: Option<(NodeId, RequestId)>,
    /// The time of the pending request, until its response arrives.
    requested_at: Option<Time>,
    inventory: Inventory,
    /// The number of rejections since the last page.
    rejections: u32,
    /// The last source that had nothing to send. The next one in order is tried, so that the pull does not get stuck on
    /// it.
    last_skipped: Option<Source>,
    scope: PullScope,
    /// The object after which the current source's next page starts; `None` for its first page.
    cursor: Option<(Position, Key)>,
    /// True if the current source has omitted an unreadable object.
    corrupt: bool,
    /// The corrupt keys already reported, with the sources that could not read them.
    reported: SortedSet<(NodeId, Key)>,
    /// The time at which the pull is next due; `None` once it only waits for its sync mark to be durable.
    due: Option<Time>,
    pace: Pace,
    objects: u64,
}

impl Pull {
    /// Returns the sources that may still have needed data.
    fn missing<S: Storage>(&self, context: &Context<S>, slice: Slice) -> Vec<Source> {
        let routing = context.routing();
        if self.is_catch_up {
            return missing_for_catch_up(routing, slice, &self.progress);
        }
        let whole = context.is_synced_under(slice, self.source_version);
        missing_sources(routing, trusted_actor(context), slice, (self.since, whole), &self.progress)
    }

    /// Returns the version under which a source is an owner, and the layout since which this store needs nothing of the
    /// ranges that it has kept.
    fn terms_for(&self, routing: &RoutingSnapshot, source: &NodeId, slice: Slice) -> (u64, Option<LayoutId>) {
        if routing.rings.is_remote(source) {
            (routing.rings.reads_under_at(source, slice), None)
        } else if is_neighbour(routing, slice, source) {
            (routing.rings.id.version, None)
        } else {
            (self.source_version, self.since)
        }
    }

    /// Returns true if reads have moved to other owners than those that this pull counts.
    fn is_outdated(&self, routing: &RoutingSnapshot, slice: Slice, source_version: u64) -> bool {
        let has_moved = |versions: &Vec<u64>| *versions != remote_versions(routing, slice);
        self.source_version != source_version || self.remote_versions.as_ref().is_some_and(has_moved)
    }

    /// Reports a corrupt key that blocks this pull, to the log and the control plane.
    fn report_corrupt<S: Storage>(&mut self, context: &mut Context<S>, source: &NodeId, key: Key) {
        context.notify_control_plane(FromShard::WaitsForCorrupt { key: key.clone(), giver: source.clone() });
        if self.reported.len() < limits::CORRUPTION_REPAIRS_MAX && self.reported.insert((source.clone(), key.clone())) {
            let reason = format!(
                "this node cannot pull the key {:?} from {source}. If no owner has an intact replica, write or delete the key",
                key.as_str()
            );
            context.note_failure(&StorageError::Corrupt(reason));
        }
    }
}

/// The pulls in progress.
#[derive(Clone, Debug, Default)]
pub(in crate::shard::jobs) struct Pulls {
    by_slice: SortedMap<Slice, Pull>,
    /// The slices that wait for their turn under the current routing.
    queued: SortedSet<Slice>,
    /// The time at which a pull last began or received an intact page.
    progressed_at: Time,
    inventories: Inventories,
}

impl Pulls {
    /// Starts pulls for the slices that are unsynced or behind, a few at a time. A slice with no new arcs needs no pull.
    fn begin<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        let Some(routing) = context.routing.clone().filter(|routing| !routing.rings.layout().is_empty()) else {
            return;
        };
        let rings = &routing.rings;
        for slice in context.start.slices.clone() {
            let mark = context.synced(slice);
            let is_catch_up = context.is_synced_under_newest(slice);
            if is_catch_up && !mark.is_some_and(|mark| mark.is_behind) {
                continue;
            }
            // A catch-up may wait for another region indefinitely, so it takes no slot from the pulls within this one.
            let running = self.by_slice.values().filter(|pull| pull.due.is_some() && pull.is_catch_up == is_catch_up);
            let has_slot = running.count() < PULLS_MAX;
            if !has_slot && self.queued.contains(&slice) {
                continue;
            }
            let is_synced = is_catch_up || context.is_synced_under(slice, rings.reads_under(slice));
            if !is_catch_up && is_synced && !rings.will_own_any(&routing.me, slice) {
                // This store has nothing to pull, and only serves reads and pulls under the older layout.
                continue;
            }
            let source_version = rings.source_layout(slice, &routing.me, is_synced).id.version;
            let since = mark.map(|mark| mark.at).filter(|at| !is_catch_up && rings.knows(*at));
            let fresh = Pull { is_catch_up, source_version, since, due: Some(now), ..Pull::default() };
            match self.by_slice.get_mut(&slice) {
                // Reads have moved to a newer layout version, so pull under that one instead.
                Some(pull) if pull.due.is_some() && pull.is_outdated(&routing, slice, source_version) => *pull = fresh,
                Some(_) => {}
                None => {
                    let is_needed = !fresh.missing(context, slice).is_empty();
                    if !is_needed || has_slot {
                        self.queued.remove(&slice);
                        self.by_slice.insert(slice, fresh);
                        self.progressed_at = now;
                    } else {
                        self.queued.insert(slice);
                    }
                    if !is_needed {
                        self.become_synced(context, slice, 0);
                    }
                }
            }
        }
    }

    /// Requests the next page, or completes the pull if enough sources have sent everything.
    fn advance<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let Some(routing) = context.routing.clone() else { return };
        let due = context.effects.now + PAGE_TIMEOUT;
        let request = context.next_request_id();
        let Some(pull) = self.by_slice.get_mut(&slice) else { return };
        pull.due = Some(due);
        let mut missing = pull.missing(context, slice);
        if missing.is_empty() {
            let objects = pull.objects;
            return self.become_synced(context, slice, objects);
        }
        missing.retain(|(_, node)| !routing.down.contains(node));
        pull.pending_request.take_if(|(node, _)| !missing.contains(&(pull.scope, node.clone())));
        if let (Some((source, _)), Some(requested_at)) = (&pull.pending_request, pull.requested_at)
            && !context.is_request_lost(source, slice, requested_at)
        {
            pull.due = Some(context.effects.now + probes::CHECK_INTERVAL);
            return;
        }
        let current = pull.pending_request.take().map(|(node, _)| (pull.scope, node));
        if current.is_none() {
            // A new source starts at its first page.
            pull.cursor = None;
        }
        let behind = missing.iter().filter(|source| Some(*source) > pull.last_skipped.as_ref());
        let Some((scope, source)) = current.or_else(|| behind.chain(&missing).next().cloned()) else { return };
        pull.pending_request = Some((source.clone(), request));
        pull.scope = scope;
        if !context.is_loaded(|| context.prefetch_after(slice, pull.cursor.as_ref(), limits::PAGE_ROWS_MAX)) {
            pull.requested_at = None;
            pull.due = Some(context.effects.now + POLL_INTERVAL);
            return;
        }
        pull.pace.on_request(context.effects.now, pull.cursor.is_none());
        pull.requested_at = Some(context.effects.now);
        pull.inventory = Inventory::read(context, slice, pull.cursor.as_ref());
        if let Some(inventory) = pull.inventory.message(request) {
            context.send(source.clone(), slice, inventory);
        }
        let bare = scope != PullScope::Synced;
        let layout = routing.rings.id;
        let after = pull.cursor.clone();
        let (under, since) = match scope {
            PullScope::FormerOwner(version) => (version, Some(layout)),
            _ => pull.terms_for(&routing, &source, slice),
        };
        if routing.rings.is_remote(&source) {
            pull.remote_versions.get_or_insert_with(|| remote_versions(&routing, slice));
        }
        context.send(source, slice, ShardMessage::Pull { request, layout, under, since, after, bare });
    }

    /// Durably marks the slice as synced, or as caught up.
    fn become_synced<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice, objects: u64) {
        let Some(pull) = self.by_slice.get_mut(&slice) else { return };
        pull.due = None;
        let (mark, marks) = match context.synced(slice) {
            Some(mark) if pull.is_catch_up => (SyncMark { is_behind: false, ..mark }, None),
            _ => (next_mark(context, slice, pull.since.is_some()), self.marks_of_sources(context, slice)),
        };
        let is_written = context.write_sync_mark(slice, mark, marks, objects);
        if !is_written && let Some(pull) = self.by_slice.get_mut(&slice) {
            pull.due = Some(context.effects.now + PAGE_TIMEOUT);
        }
    }

    /// Returns the marks with the sources' watermark, or `None` if nothing changes. A lower one would not do: a source
    /// has removed the tombstones below its own, so nothing else keeps the versions that they replaced from returning.
    fn marks_of_sources<S: Storage>(&self, context: &Context<S>, slice: Slice) -> Option<Marks> {
        let pull = self.by_slice.get(&slice)?;
        let mut marks = context.marks(slice);
        if !marks.watermark.raise(&pull.watermark) {
            return None;
        }
        marks.sealed.raise(&marks.watermark);
        Some(marks)
    }

    /// Handles a source's response to a page request.
    pub(in crate::shard::jobs) fn on_pulled<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        request: RequestId,
        result: Result<TransferPage, Rejection>,
    ) {
        let now = context.effects.now;
        let Some(pull) = self.by_slice.get_mut(&slice) else { return };
        if pull.pending_request.as_ref().is_none_or(|(node, pending_id)| node != from || *pending_id != request) {
            return;
        }
        if pull.requested_at.take().is_none() {
            return;
        }
        pull.rejections = if result.is_ok() { 0 } else { pull.rejections.saturating_add(1) };
        match result {
            Ok(page) => self.merge_page(context, from, slice, page),
            Err(rejection) => {
                pull.due = Some(now + (RETRY_SOON * pull.rejections.saturating_sub(2).max(1)).min(PAGE_TIMEOUT));
                let is_unsynced = rejection == Rejection::NotSynced && pull.scope == PullScope::Synced;
                let is_new = is_unsynced && pull.progress.refused.insert(from.clone());
                match rejection {
                    // It is still copying the slice, and is worth waiting for.
                    Rejection::NotSynced if is_unsynced && is_neighbour(context.routing(), slice, from) => {}
                    // The two nodes will exchange layouts, but a source that has sent nothing yet may be slow to learn
                    // the newest one, so try others meanwhile. The same applies when a source first turns out to be
                    // unsynced.
                    _ if pull.cursor.is_none() && (is_new || rejection == Rejection::Layout) => {
                        pull.pending_request = None;
                        pull.last_skipped = Some((pull.scope, from.clone()));
                    }
                    Rejection::Layout => {}
                    // Another source may have the data. Retry this one later.
                    Rejection::NotSynced
                    | Rejection::HintsFull
                    | Rejection::Storage(_)
                    | Rejection::CoveredDot(_)
                    | Rejection::Sealed => self.switch_source(context, from, slice),
                }
            }
        }
    }

    /// Switches to the next source after a delay. This one is retried later, from its first page.
    fn switch_source<S: Storage>(&mut self, context: &mut Context<S>, current_source: &NodeId, slice: Slice) {
        let due = context.effects.now + PAGE_TIMEOUT;
        let Some(pull) = self.by_slice.get_mut(&slice) else { return };
        if is_neighbour(context.routing(), slice, current_source) {
            pull.progress.failed_neighbours.insert(current_source.clone());
        }
        pull.pending_request = None;
        pull.last_skipped = Some((pull.scope, current_source.clone()));
        pull.cursor = None;
        pull.corrupt = false;
        pull.due = Some(due);
    }

    fn merge_page<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        mut page: TransferPage,
    ) {
        let Some(pull) = self.by_slice.get_mut(&slice) else { return };
        let pause = pull.pace.on_page(context.effects.now, page_bytes(&page));
        let corrupt = page.objects.pop_if(|(_, set)| page.is_incomplete && set.context().is_empty());
        // A corrupt leftover is a lost replica. Only a synced owner could repair it, so the pull must not wait for that.
        page.is_incomplete &= pull.scope != PullScope::Leftovers;
        if page.is_incomplete
            && let Some((key, _)) = corrupt
        {
            pull.report_corrupt(context, from, key);
        }
        core::mem::take(&mut pull.inventory).complete(&mut page);
        if pull.scope != PullScope::Synced && page.synced {
            // That source's release cannot send the objects that it no longer owns.
            pull.progress.refused.remove(from);
            if pull.scope == PullScope::Leftovers {
                pull.progress.complete(pull.scope, from);
            }
            return self.switch_source(context, from, slice);
        }
        let is_synced = page.synced;
        if is_synced && !page.floor.descends(&context.watermark(slice)) {
            // The source may unknowingly hold versions that are long dead. Send it the watermark, and retry later.
            context.send_watermark_if_behind(from, slice, &page.floor);
            return self.switch_source(context, from, slice);
        }
        let given: BTreeMap<&Key, &SiblingSet> = page.objects.iter().map(|(key, set)| (key, set)).collect();
        let range = self.key_range_of(slice, &page);
        let merged = page.objects.iter().try_for_each(|(key, set)| context.merge_pulled(key, set));
        // An object that the source could not read is not necessarily dead, so drop nothing in that case.
        let watermark = if page.is_incomplete || !is_synced { GcWatermark::new() } else { page.floor.clone() };
        let next = match merged.and_then(|()| self.drop_dead_versions(context, from, slice, range, &given, &watermark))
        {
            // The local store has more objects in this range than one step may read. Resume where it stopped.
            Ok(stopped) => stopped.or(page.next),
            // The page will be requested again.
            Err(error) => return context.note_failure(&error),
        };
        let Some(pull) = self.by_slice.get_mut(&slice) else { return };
        if is_synced {
            pull.watermark.raise(&page.floor);
        }
        pull.objects += u64::try_from(page.objects.len()).expect("a page is short");
        pull.corrupt |= page.is_incomplete;
        pull.progress.has_stale_objects |= !is_synced && !page.objects.is_empty();
        if pull.reported.is_empty() {
            self.progressed_at = context.effects.now;
        }
        if next.is_none() {
            pull.pending_request = None;
            if core::mem::take(&mut pull.corrupt) {
                // The source's data is incomplete. Try others now, and retry it later, when it may have repaired its
                // unreadable objects.
                return self.switch_source(context, from, slice);
            }
            let is_bare = pull.scope == PullScope::Synced && !is_synced;
            pull.progress.complete(if is_bare { PullScope::Unsynced } else { pull.scope }, from);
        }
        pull.cursor = next;
        self.advance_after(context, from, slice, pause);
    }

    /// Continues the pull after a page: at once, or later if the source or this node is busy.
    fn advance_after<S: Storage>(&mut self, context: &mut Context<S>, source: &NodeId, slice: Slice, pause: Duration) {
        let Some(pull) = self.by_slice.get_mut(&slice) else { return };
        if pause.is_zero() || pull.cursor.is_none() {
            return self.advance(context, slice);
        }
        // The new id keeps the source, and makes a duplicate of this page stale.
        pull.pending_request = Some((source.clone(), context.next_request_id()));
        pull.due = Some(context.effects.now + pause);
    }

    /// Returns the storage key range that a page covers, from the end of the previous page to its own end.
    fn key_range_of(&self, slice: Slice, page: &TransferPage) -> (Vec<u8>, Option<Vec<u8>>) {
        let (first, end) = rows::bounds(slice);
        let behind = |(at, key): &(Position, Key)| rows::row_key_after(&rows::row_key_at(*at, key));
        let after = self.by_slice.get(&slice).and_then(|pull| pull.cursor.as_ref());
        let from = after.map_or_else(|| first.to_vec(), behind);
        (from, page.next.as_ref().map(behind).or_else(|| end.map(|end| end.to_vec())))
    }

    /// Drops local versions that a source's page proves dead. On the arcs that the source sends, a version below its
    /// watermark is dead unless it is live there. That holds for a leaving source too, because it still serves reads
    /// and writes. A store that was rolled back may hold such versions, and would pass them on. Scans one page of local
    /// objects, and returns where it stopped if there are more.
    ///
    /// As in a sweep, a key's last tombstones stay until the watermark covers their context: the source may have
    /// collected a proposal without ever seeing its widened form.
    fn drop_dead_versions<S: Storage>(
        &self,
        context: &mut Context<S>,
        source: &NodeId,
        slice: Slice,
        (from, to): (Vec<u8>, Option<Vec<u8>>),
        given: &BTreeMap<&Key, &SiblingSet>,
        watermark: &GcWatermark,
    ) -> Result<Option<(Position, Key)>, StorageError> {
        let Some(pull) = self.by_slice.get(&slice) else { return Ok(None) };
        if watermark.is_empty() {
            return Ok(None);
        }
        let Some(routing) = context.routing.clone() else { return Ok(None) };
        let limit = PageLimit { rows: limits::STEP_ROWS_MAX, bytes: limits::PAGE_BYTES_MAX };
        let page = context.peek_page(&from, to.as_deref(), limit)?;
        let (under, since) = pull.terms_for(&routing, source, slice);
        let transfers = routing.rings.transfers(source, under, &routing.me, since);
        for object in page.found.iter().filter(|object| transfers(object.at)) {
            let held = &object.set;
            let mut left = object.set.clone();
            let is_live = |dot: Dot| given.get(&object.key).is_some_and(|set| set.contains(dot));
            if !left.supersede(|dot| watermark.covers(dot) && !is_live(dot)) {
                continue;
            }
            if !left.is_empty() {
                context.replace(&object.key, held, Some(&left))?;
                continue;
            }
            let holds_only_tombstones = held.is_expired(context.horizon_of(slice, [held]));
            if !holds_only_tombstones || watermark.covers_all(held.context()) {
                context.replace(&object.key, held, None)?;
            }
        }
        Ok(page.next.as_deref().and_then(rows::parse_cursor))
    }
}

/// Returns the mark of a slice that has been pulled under the newest layout. `continues` is false for a pull from scratch.
fn next_mark<S: Storage>(context: &Context<S>, slice: Slice, continues: bool) -> SyncMark {
    let rings = &context.routing().rings;
    let at = rings.id;
    let before = context.synced(slice);
    let mark = match before.filter(|_| continues) {
        // A store that has pulled from scratch lacks the data that only former owners had.
        None => SyncMark::only(at),
        Some(before) if rings.loses_no_gain(&context.start.node, before.at, slice) => SyncMark { at, ..before },
        // It gained an arc and lost it again before pulling it, so it was not synced in between.
        Some(before) => before.after_gap(at),
    };
    // A node that was forced out has taken its outbox with it, and may have delivered a write to some regions only.
    let missed_writes = before.is_some_and(|before| before.is_behind || before.at.epoch < at.epoch);
    planted!(context.bugs(), ForceWithoutCatchUp, missed_writes = false);
    let is_behind = missed_writes && rings.layout().has_several_regions() || rings.has_leaving_region(slice);
    SyncMark { is_behind, ..mark }
}

/// Returns the versions under which the other regions read a slice.
fn remote_versions(routing: &RoutingSnapshot, slice: Slice) -> Vec<u64> {
    routing.rings.remote_read_rings(slice).map(|ring| ring.id.version).collect()
}

/// Returns the actor of the store that is trusted to have everything it acknowledged: this one.
fn trusted_actor<S: Storage>(context: &Context<S>) -> ActorId {
    planted!(context.bugs(), DistrustOwnStore, return ActorId(0));
    context.start.actor
}

impl Pulls {
    pub(in crate::shard::jobs) fn due(&self) -> Option<Time> {
        self.by_slice.values().filter_map(|pull| pull.due).min()
    }

    pub(in crate::shard::jobs) fn waiting_since(&self) -> Option<Time> {
        (!self.by_slice.is_empty()).then_some(self.progressed_at)
    }

    /// Prefetches what [`Self::on_pulled`] reads.
    pub(in crate::shard::jobs) fn prefetch_page<S: Storage>(
        &self,
        context: &Context<S>,
        slice: Slice,
        page: &TransferPage,
    ) {
        context.prefetch_keys(page.objects.iter().map(|(key, _)| key));
        if !page.floor.is_empty() {
            let (from, to) = self.key_range_of(slice, page);
            context.prefetch_page(&from, to.as_deref(), limits::STEP_ROWS_MAX);
        }
    }

    pub(in crate::shard::jobs) fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        let due = self.by_slice.iter().filter(|(_, pull)| pull.due.is_some_and(|due| due <= now));
        let due: Vec<Slice> = due.map(|(slice, _)| *slice).collect();
        for slice in due {
            self.advance(context, slice);
        }
    }

    /// Keeps a new owner's inventory for the request that follows it.
    pub(in crate::shard::jobs) fn on_inventory(&mut self, from: &NodeId, request: RequestId, entries: Vec<(Key, Sum)>) {
        self.inventories.insert(from, request, entries);
    }

    /// Serves a new owner's request for a page.
    pub(in crate::shard::jobs) fn on_pull<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        header: RequestHeader<'_>,
        slice: Slice,
        wanted: &PullRequest,
    ) {
        let inventory = self.inventories.take(header.from, header.request);
        serve_pull(context, header, slice, wanted, &inventory);
    }

    /// Ends the pull of a slice whose sync mark is durable, and starts the next.
    pub(in crate::shard::jobs) fn on_synced<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        self.by_slice.remove(&slice);
        self.begin(context);
    }

    /// Pulls every slice again, for a store with a new identity.
    pub(in crate::shard::jobs) fn restart<S: Storage>(&mut self, context: &mut Context<S>) {
        *self = Self::default();
        self.begin(context);
    }

    pub(in crate::shard::jobs) fn abort(&mut self) {
        self.by_slice.clear();
    }

    /// Begins every pull again under a newer layout, because pages must come from owners that have acknowledged it.
    pub(in crate::shard::jobs) fn on_routing_change<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        change: &RoutingChange,
    ) {
        if change.has_layout {
            self.by_slice.clear();
            context.forget_pending_marks();
        }
        if !change.slices.is_empty() || !change.nodes.is_empty() {
            self.queued.clear();
            self.begin(context);
        }
    }
}
