//! Key listing: one page of a slice at a time, read by quorum. Any node can coordinate a page, because listing mints no
//! dots. No state is kept between pages.
//!
//! Most keys are identical on all their owners, so one owner of each part of the slice, the lead, lists its objects
//! first. The others receive the sum of that list, and send objects only where their own sum differs.
//!
//! A page is a quorum read: the same fences apply, only synced owners respond, and every live owner is queried. So a
//! key that exists throughout appears on the page, no matter how far each owner has scanned.
//!
//! A sorted listing uses two more kinds of page: a run of the key index, and the objects of given keys.

mod index_scan;
mod owner;
mod page;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use self::owner::{QueryHeader, serve, serve_scan, within};
pub(super) use self::owner::{prefetch, scans_ring};
use self::page::{Object, Part, Verdict, evaluate};
use super::clocks;
use super::interface::Output;
use super::replica::RequestHeader;
use super::store::Context;
use crate::causality::SiblingSet;
use crate::cluster_version::ClusterVersion;
use crate::hash::{Position, SLICES, Slice};
use crate::id::{Key, NodeId, RequestId, Token};
use crate::limits;
use crate::listing::{Detail, IndexRun, ListError, ListPage, ListRequest, ListedKey, Scope, WalkPage};
use crate::message::{ListFilter, ListMessage, ListPart, ListResponse, Listed, Rejection, ShardMessage};
use crate::node::{FromShard, RoutingSnapshot};
use crate::planted::planted;
use crate::sorted::SortedSet;
use crate::storage::Storage;
use crate::time::{Time, WallTime};

/// The time to wait for the lead of a part before requesting all objects from the other owners.
const LEAD_TIMEOUT: Duration = Duration::from_millis(150);
/// The time for which a late lead is avoided, so that it delays one page instead of all.
const LATE_LEAD_AVOIDED_FOR: Duration = Duration::from_secs(300);
/// The initial retry interval for an unanswered query.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum retry interval.
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The retry delay after a query was rejected because of a layout mismatch.
const RETRY_SOON: Duration = Duration::from_millis(20);

/// A query sent to an owner.
#[derive(Clone, Debug)]
struct SentQuery {
    node: NodeId,
    name: RequestId,
    /// The indexes of the parts that it covers.
    parts: Vec<usize>,
    known: bool,
    state: State,
    sent_at: Time,
}

/// The state of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting,
    /// The owner cannot serve the query yet. It is retried later.
    Deferred,
    Responded,
    Failed,
    /// The owner has not finished its key index of the slice.
    Unindexed,
}

/// What an owner has returned for a query.
enum OwnerResponse {
    Objects(ListResponse),
    /// `None` if the owner has not indexed the slice yet.
    Run(Option<IndexRun>),
}

/// A page in progress.
#[derive(Clone, Debug)]
struct Listing {
    token: Token,
    request: ListRequest,
    scope: Scope,
    parts: Vec<Part>,
    /// The responses to an index scan.
    runs: Vec<IndexRun>,
    queries: Vec<SentQuery>,
    /// True once all owners are queried, not just the lead of each part.
    queries_all: bool,
    deadline: Time,
    /// The time after which the leads count as late.
    lead_deadline: Time,
    retry_at: Time,
    interval: Duration,
    rows: u32,
    bytes: u32,
}

/// The pages that this node is coordinating.
#[derive(Clone, Debug, Default)]
pub(super) struct Listings(Vec<Listing>);

impl Listings {
    /// Returns the earliest timer of any page.
    pub(super) fn due(&self) -> Option<Time> {
        self.0.iter().map(Listing::due).min()
    }

    /// Starts a page for a client.
    pub(super) fn begin<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        token: Token,
        request: ListRequest,
        scope: Scope,
    ) {
        let is_ring = scope == Scope::Ring;
        let pages_max = if is_ring { limits::LISTINGS_MAX } else { limits::SORTED_LISTINGS_MAX * usize::from(SLICES) };
        let pages = self.0.iter().filter(|listing| (listing.scope == Scope::Ring) == is_ring).count();
        let error = match &context.routing {
            None => Some(ListError::NotReady { reason: String::from("it is not a member of a cluster yet") }),
            Some(_) if let Some(reason) = context.closed.clone() => Some(ListError::NotReady { reason }),
            Some(_) if pages >= pages_max => Some(ListError::Overloaded),
            Some(_) => None,
        };
        if let Some(error) = error {
            return reply(context, token, Err(error));
        }
        let timeout = request.timeout.unwrap_or(context.start.config.request_timeout);
        let now = context.effects.now;
        let mut listing = Listing {
            token,
            request,
            scope,
            parts: Vec::new(),
            runs: Vec::new(),
            queries: Vec::new(),
            queries_all: false,
            deadline: now + timeout,
            lead_deadline: now,
            retry_at: now,
            interval: RETRY_INTERVAL,
            rows: 0,
            bytes: 0,
        };
        listing.restart(context);
        self.keep(context, listing);
    }

    /// Handles a message from a peer or from this node.
    pub(super) fn on_message<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        message: ListMessage,
    ) {
        match message {
            ListMessage::Request { request, layout, under, wanted, parts } => {
                let header = RequestHeader { from, request, layout };
                serve(context, QueryHeader { header, slice, under }, &wanted, &parts, None);
            }
            ListMessage::Lookup { request, layout, under, wanted, parts, keys } => {
                let header = RequestHeader { from, request, layout };
                serve(context, QueryHeader { header, slice, under }, &wanted, &parts, Some(keys));
            }
            ListMessage::Scan { request, layout, under, range, rows_max } => {
                let header = RequestHeader { from, request, layout };
                serve_scan(context, QueryHeader { header, slice, under }, &range, rows_max);
            }
            ListMessage::Response { request, result } => {
                self.on_response(context, from, request, result.map(OwnerResponse::Objects));
            }
            ListMessage::Scanned { request, result } => {
                self.on_response(context, from, request, result.map(OwnerResponse::Run));
            }
        }
    }

    fn on_response<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        request: RequestId,
        result: Result<OwnerResponse, Rejection>,
    ) {
        let is_it = |query: &SentQuery| query.name == request && query.node == *from;
        let found = self.0.iter().position(|listing| listing.queries.iter().any(is_it));
        let Some(index) = found else { return };
        let mut listing = self.0.swap_remove(index);
        listing.on_response(context, from, request, result);
        self.keep(context, listing);
    }

    /// Retries unanswered queries, and ends pages that have timed out.
    pub(super) fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        if self.due().is_some_and(|due| due <= now) {
            self.with_each(context, |listing| listing.due() <= now, Listing::on_time);
        }
    }

    /// Restarts the pages of slices whose routing changed, and queries owners that have come back up.
    pub(super) fn on_routing_change<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        slices: &SortedSet<Slice>,
        nodes: &SortedSet<NodeId>,
    ) {
        self.with_each(context, |listing| slices.contains(&listing.request.slice()), Listing::restart);
        if !nodes.is_empty() {
            self.with_each(context, |listing| !slices.contains(&listing.request.slice()), Listing::advance);
        }
    }

    /// Fails all pages, because the node is joining another cluster.
    pub(super) fn end_all<S: Storage>(&mut self, context: &mut Context<S>) {
        for listing in self.0.drain(..) {
            let reason = String::from("it is entering another cluster");
            reply(context, listing.token, Err(ListError::NotReady { reason }));
        }
    }

    fn with_each<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        is_selected: impl Fn(&Listing) -> bool,
        work: impl Fn(&mut Listing, &mut Context<S>),
    ) {
        let (selected, others): (Vec<Listing>, Vec<Listing>) =
            core::mem::take(&mut self.0).into_iter().partition(|listing| is_selected(listing));
        self.0 = others;
        for mut listing in selected {
            work(&mut listing, context);
            self.keep(context, listing);
        }
    }

    /// Responds to the client if the page is decided, and otherwise keeps it pending.
    fn keep<S: Storage>(&mut self, context: &mut Context<S>, listing: Listing) {
        match listing.outcome(context) {
            Some(result) => reply(context, listing.token, result),
            None => self.0.push(listing),
        }
    }
}

fn reply<S: Storage>(context: &mut Context<S>, token: Token, result: Result<WalkPage, ListError>) {
    context.effects.push(Output::Listed { token, result: Box::new(result) });
}

impl Listing {
    fn due(&self) -> Time {
        let next = if self.queries_all { self.retry_at } else { self.retry_at.min(self.lead_deadline) };
        next.min(self.deadline)
    }

    /// Starts the page over with the current owners: queries the lead of each part, preferably this node.
    fn restart<S: Storage>(&mut self, context: &mut Context<S>) {
        let (now, routing) = (context.effects.now, context.routing().clone());
        self.parts = Part::all(&routing.rings, self.request.from, &self.scope);
        self.queries.clear();
        self.runs.clear();
        // For a few keys without values, a lead would cost a round trip and save nothing.
        self.queries_all = self.scope != Scope::Ring && self.request.detail != Detail::Values;
        self.interval = RETRY_INTERVAL;
        // Values may take long on a slow link, and every other owner would send them too.
        let for_values =
            if self.request.detail == Detail::Values { self.deadline.since(now) / 2 } else { Duration::ZERO };
        (self.lead_deadline, self.retry_at) = (now + LEAD_TIMEOUT.max(for_values), now + RETRY_INTERVAL);
        context.late_leads.retain(|_, at| now.since(*at) < LATE_LEAD_AVOIDED_FOR);
        let late = context.late_leads.clone();
        let leads = |node: &NodeId, part: &Part| lead_of(&routing, part, &late) == Some(node);
        if !self.queries_all {
            self.send_queries(context, &routing, leads);
        }
        self.advance(context);
    }

    /// Sends each owner one query for the selected parts that it has not been queried for yet.
    fn send_queries<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        routing: &RoutingSnapshot,
        is_selected: impl Fn(&NodeId, &Part) -> bool,
    ) {
        let mut parts_by_node: BTreeMap<NodeId, Vec<usize>> = BTreeMap::new();
        for (index, part) in self.parts.iter().enumerate() {
            let was_queried =
                |node: &NodeId| self.queries.iter().any(|query| query.node == *node && query.parts.contains(&index));
            for node in part.owners.iter().filter(|node| is_up(routing, node) && is_selected(node, part)) {
                if !was_queried(node) {
                    parts_by_node.entry(node.clone()).or_default().push(index);
                }
            }
        }
        for (node, parts) in parts_by_node {
            let name = context.next_request_id();
            let query = SentQuery {
                node,
                name,
                parts,
                known: self.queries_all,
                state: State::Waiting,
                sent_at: context.effects.now,
            };
            self.send(context, routing, &query);
            self.queries.push(query);
        }
    }

    fn send<S: Storage>(&self, context: &mut Context<S>, routing: &RoutingSnapshot, query: &SentQuery) {
        let slice = self.request.slice();
        let (layout, under) = (routing.rings.id, routing.rings.reads_under(slice));
        if let Scope::Index(range) = &self.scope {
            let rows_max = index_scan::rows_per_owner(&self.parts, self.request.rows_max);
            let scan = ListMessage::Scan { request: query.name, layout, under, range: range.clone(), rows_max };
            return context.send(query.node.clone(), slice, ShardMessage::List(scan));
        }
        let part = |index: &usize| {
            let part = self.parts.get(*index)?;
            // Sums cover only dots, so an owner with the same sum may still have a value that the lead has dropped.
            let has_dropped_value = part.has_dropped_value();
            planted!(context.bugs(), ListDroppedValues, has_dropped_value = false);
            let is_whole = |upto: Position| upto == part.last && !has_dropped_value;
            let known = part.lead().filter(|(upto, _)| query.known && is_whole(*upto)).map(|(_, sum)| sum);
            Some(ListPart { first: part.first, last: part.last, known })
        };
        let parts: Vec<ListPart> = query.parts.iter().filter_map(part).collect();
        if parts.is_empty() {
            return;
        }
        let wanted = ListFilter {
            prefix: self.request.prefix.clone(),
            values: self.request.detail == Detail::Values,
            rows_max: self.request.rows_max,
        };
        let request = query.name;
        let message = match &self.scope {
            Scope::Keys(keys, _) if routing.rings.layout().cluster_version() >= ClusterVersion::LOOKUPS => {
                let keys = parts.iter().flat_map(|part| within(keys, part.range())).cloned().collect();
                ListMessage::Lookup { request, layout, under, wanted, parts, keys }
            }
            _ => ListMessage::Request { request, layout, under, wanted, parts },
        };
        context.send(query.node.clone(), slice, ShardMessage::List(message));
    }

    fn on_response<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        name: RequestId,
        result: Result<OwnerResponse, Rejection>,
    ) {
        let soon = context.effects.now + RETRY_SOON;
        let Some(query) = self.queries.iter_mut().find(|query| query.name == name) else { return };
        if query.state == State::Responded {
            return;
        }
        if result.as_ref().is_err_and(|rejection| *rejection != Rejection::Layout) {
            self.parts.iter_mut().for_each(|part| part.required.retain(|owner| owner != from));
        }
        let is_scan = matches!(self.scope, Scope::Index(_));
        match result {
            // A response of the other kind has no part in this page, and must not count towards its quorum.
            Ok(response) if is_scan != matches!(response, OwnerResponse::Run(_)) => query.state = State::Failed,
            // An unfinished run without keys does not say how far the owner has scanned.
            Ok(OwnerResponse::Run(Some(run))) if run.is_finished || !run.keys.is_empty() => {
                query.state = State::Responded;
                query.parts.iter().for_each(|index| self.parts[*index].take(from, Listed::Same));
                self.runs.push(run);
            }
            Ok(OwnerResponse::Run(_)) => query.state = State::Unindexed,
            Ok(OwnerResponse::Objects(response)) => {
                query.state = State::Responded;
                self.rows = self.rows.max(response.rows);
                self.bytes = self.bytes.max(response.bytes);
                for (index, listed) in query.parts.iter().zip(response.parts) {
                    if let Some(part) = self.parts.get_mut(*index) {
                        part.take(from, listed);
                    }
                }
            }
            Err(Rejection::Layout) => {
                query.state = State::Deferred;
                self.retry_at = self.retry_at.min(soon);
            }
            Err(Rejection::NotSynced) => query.state = State::Deferred,
            Err(Rejection::Storage(_) | Rejection::HintsFull | Rejection::Sealed | Rejection::CoveredDot(_)) => {
                query.state = State::Failed;
            }
        }
        if !self.queries_all {
            self.advance(context);
        }
    }

    /// Queries all owners once the leads have responded or are late.
    fn advance<S: Storage>(&mut self, context: &mut Context<S>) {
        let routing = context.routing().clone();
        let is_awaited = |query: &SentQuery| query.state == State::Waiting && is_up(&routing, &query.node);
        let is_late = context.effects.now >= self.lead_deadline;
        if !self.queries_all && (is_late || !self.queries.iter().any(is_awaited)) {
            let late = self.queries.iter().filter(|query| is_awaited(query) && self.request.detail == Detail::Values);
            context.late_leads.extend(late.map(|query| (query.node.clone(), context.effects.now)));
            self.truncate_to_leads();
            self.queries_all = true;
        }
        if self.queries_all {
            self.send_queries(context, &routing, |_, _| true);
        }
    }

    /// Truncates the page at the first position where a lead stopped scanning.
    fn truncate_to_leads(&mut self) {
        for index in 0..self.parts.len() {
            let has_responded = |query: &SentQuery| query.state == State::Responded && query.parts.contains(&index);
            match self.parts[index].lead() {
                Some((upto, _)) if upto < self.parts[index].last => {
                    self.parts[index].last = upto;
                    return self.parts.truncate(index + 1);
                }
                None if index > 0 && self.queries.iter().any(has_responded) => return self.parts.truncate(index),
                _ => {}
            }
        }
    }

    fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        if self.retry_at <= now {
            let routing = context.routing().clone();
            self.retry_at = now + self.interval;
            self.interval = (self.interval * 2).min(RETRY_INTERVAL_MAX);
            for index in 0..self.queries.len() {
                let query = &mut self.queries[index];
                if matches!(query.state, State::Waiting | State::Deferred) && is_up(&routing, &query.node) {
                    if query.state == State::Waiting {
                        context.notify_control_plane(FromShard::NoResponse(query.node.clone()));
                        let is_bulk = self.request.detail == Detail::Values && query.node != routing.me;
                        if is_bulk && !context.is_request_lost(&query.node, self.request.slice(), query.sent_at) {
                            continue;
                        }
                    }
                    (query.state, query.sent_at) = (State::Waiting, now);
                    let query = self.queries[index].clone();
                    self.send(context, &routing, &query);
                }
            }
        }
        self.advance(context);
    }

    /// Returns the response for the client, or `None` while the outcome may still improve.
    fn outcome<S: Storage>(&self, context: &Context<S>) -> Option<Result<WalkPage, ListError>> {
        let routing = context.routing();
        let needed = routing.rings.reading(self.request.slice()).replication().r.get();
        let timed_out = context.effects.now >= self.deadline;
        let may_respond = |part: &Part, node: &NodeId| {
            let failed = |query: &SentQuery| {
                let is_about = self.parts.iter().position(|other| other.first == part.first);
                let is_about = is_about.is_some_and(|index| query.parts.contains(&index));
                query.node == *node && is_about && !matches!(query.state, State::Waiting | State::Deferred)
            };
            !timed_out && is_up(routing, node) && !self.queries.iter().any(failed)
        };
        let slice = self.request.slice();
        let now = listing_time(context);
        let lacks_value = |set: &SiblingSet| set.lacks_value(now.max(context.horizon_of(slice, [set])));
        let verdict = match &self.scope {
            Scope::Index(range) => {
                match self.parts.iter().find_map(|part| part.shortfall(needed.into(), may_respond)) {
                    Some(verdict) => verdict,
                    None => return Some(Ok(WalkPage::Index(index_scan::merge(range, &self.runs, context.bugs())))),
                }
            }
            _ => evaluate(&self.parts, usize::from(needed), may_respond, lacks_value, context.bugs()),
        };
        match verdict {
            Verdict::Open => None,
            Verdict::Missed { able, missing } => Some(Err(self.missed_quorum(able, needed, missing))),
            Verdict::Page { objects, .. } if depends_on_unchecked_clock(context, objects.values()) => {
                timed_out.then(|| Err(ListError::NotReady { reason: String::from(clocks::UNCHECKED) }))
            }
            // Unlike an expired value, an expired part of a CRDT has no expiry time by which the client could drop it.
            Verdict::Page { objects, .. }
                if self.request.detail == Detail::Values
                    && objects.values().any(|object| context.may_lag_behind_expiry(&object.set, now)) =>
            {
                timed_out.then(|| Err(ListError::NotReady { reason: String::from(clocks::BEHIND) }))
            }
            Verdict::Page { objects, upto } => {
                let shown = |((_, key), object): ((Position, Key), _)| self.shown(context, now, key, object);
                let found = objects.into_iter().filter_map(shown).collect();
                Some(Ok(WalkPage::Keys(ListPage { found, upto, rows: self.rows, bytes: self.bytes })))
            }
        }
    }

    fn missed_quorum(&self, able: usize, needed: u8, missing: Vec<NodeId>) -> ListError {
        let is_indexing = |query: &&SentQuery| query.state == State::Unindexed && missing.contains(&query.node);
        let indexing: Vec<&str> = self.queries.iter().filter(is_indexing).map(|query| query.node.as_str()).collect();
        if !indexing.is_empty() && able + indexing.len() >= usize::from(needed).min(able + missing.len()) {
            let nodes = indexing.join(", ");
            let reason = format!(
                "the key index is still being built on {nodes}, where `quorate status` shows the progress. Retry later, \
                 or list in ring order"
            );
            return ListError::NotReady { reason };
        }
        let able = u8::try_from(able).unwrap_or(u8::MAX);
        // A required owner may be missing from a quorum.
        ListError::QuorumNotMet { able, needed: if able < needed { needed } else { able.saturating_add(1) }, missing }
    }

    /// Returns the client's view of a key at wall-clock time `now`, or `None` if it has no value then. A lost key is
    /// listed so that a client can rewrite it.
    fn shown<S: Storage>(&self, context: &Context<S>, now: WallTime, key: Key, object: Object) -> Option<ListedKey> {
        let Object { set, is_lost } = object;
        let now = now.max(context.horizon_of(self.request.slice(), [&set]));
        let (mut set, context) = match self.request.detail {
            Detail::Keys => (context.resolve_values(&key, set, now), String::new()),
            Detail::Contexts | Detail::Values => context.resolve(&key, set, now),
        };
        if !is_lost && set.value_count() == 0 {
            return None;
        }
        if self.request.detail != Detail::Values {
            set = set.without_bytes();
        }
        Some(ListedKey { key, set, context, is_lost })
    }
}

/// Returns the time against which a list checks expiry. Backups are built from lists, so a single wrong clock must not
/// decide it.
fn listing_time<S: Storage>(context: &Context<S>) -> WallTime {
    planted!(context.bugs(), ListByOwnClock, return context.wall_now());
    context.clocks.cautious(context.effects.now)
}

/// Returns true if the local clock would expire a value on the page but has not been checked against other members yet.
fn depends_on_unchecked_clock<'a, S: Storage>(context: &Context<S>, objects: impl Iterator<Item = &'a Object>) -> bool {
    let mut deadlines =
        objects.flat_map(|object| object.set.live()).filter_map(|(_, version)| version.value.expires_at());
    context.is_clock_unchecked() && deadlines.any(|deadline| deadline <= context.wall_now())
}

fn is_up(routing: &RoutingSnapshot, node: &NodeId) -> bool {
    *node == routing.me || !routing.down.contains(node)
}

/// Returns the lead of a part: this node if it is an owner, otherwise the first live owner that was not late.
fn lead_of<'a>(routing: &'a RoutingSnapshot, part: &'a Part, late: &BTreeMap<NodeId, Time>) -> Option<&'a NodeId> {
    let own = part.owners.iter().find(|node| **node == routing.me);
    own.or_else(|| part.owners.iter().filter(|node| is_up(routing, node)).min_by_key(|node| late.get(*node)))
}
