//! The work of a node on one response of the feed.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::cursor::{Cursor, NodeTag, tag};
use super::error::FeedError;
use super::logs::Logs;
use super::reads::Reads;
use crate::id::Key;
use crate::limits;
use crate::listing::{Detail, ListError, ListRequest, ListedKey, Scope, WalkPage, WalkRequest};
use crate::node::RoutingSnapshot;
use crate::time::Time;

/// A response of the feed.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The current state of each changed key. An absent key has no values, and is not lost.
    pub found: Vec<ListedKey>,
    /// The cursor for the next request.
    pub cursor: Cursor,
    /// False if all reachable logs were read to their end.
    pub has_more: bool,
    /// The keys whose rows the cursor has passed.
    pub(super) passed: BTreeSet<Key>,
    /// The stores that have responded.
    pub(super) reached: Vec<NodeTag>,
    /// True if one of them had dropped unread rows.
    pub has_skipped: bool,
    /// True if they include all owners.
    pub has_reached_all: bool,
}

/// Collects the changes after a cursor, as many as the limits allow. It is driven like a
/// [`SortedWalk`](crate::listing::SortedWalk).
#[derive(Clone, Debug)]
pub struct FeedWalk {
    routing: Arc<RoutingSnapshot>,
    /// The template for reads. With [`Detail::Keys`], no key is read.
    request: ListRequest,
    timeout: Duration,
    keys_max: usize,
    pages_max: usize,
    logs: Logs,
    reads: Option<Reads>,
    /// The first error of a read.
    error: Option<ListError>,
    /// Set if the cursor has a newer layout than this node. The walk then only finds out why.
    behind: Option<ListError>,
    changes: Changes,
    /// The time at which the present step ends early. The first round of the logs does not count.
    until: Option<Time>,
    is_finished: bool,
}

impl FeedWalk {
    /// Starts a walk for the keys with a prefix. Without a cursor, it returns only one for the present.
    ///
    /// # Errors
    /// [`FeedError`] if the feed is disabled, or the cursor cannot be used.
    pub fn new(
        routing: Arc<RoutingSnapshot>,
        since: Option<&Cursor>,
        (prefix, keys_max): (&str, usize),
        timeout: Duration,
    ) -> Result<Self, FeedError> {
        let behind = since.and_then(|since| since.ahead_of(&routing));
        let since = since.filter(|_| behind.is_none());
        let cursor = since.map_or_else(|| Cursor::new(&routing), |since| since.resume(&routing));
        let cursor = cursor.map_err(|error| behind.clone().map_or(error, Into::into))?;
        let mut logs = Logs::new(&routing, since.and(Some(&cursor)), prefix, keys_max);
        if behind.is_some() {
            // This node may learn the newer layout meanwhile, and responses under that would prove nothing.
            logs.only_under = Some(routing.rings.id);
        }
        Ok(Self {
            request: ListRequest { detail: Detail::Values, timeout: Some(timeout), ..ListRequest::all() },
            routing,
            timeout,
            keys_max,
            pages_max: limits::FEED_VALUE_PAGES,
            logs,
            reads: None,
            error: None,
            behind,
            changes: Changes {
                found: Vec::new(),
                cursor,
                has_more: false,
                passed: BTreeSet::new(),
                reached: Vec::new(),
                has_skipped: false,
                has_reached_all: false,
            },
            until: None,
            is_finished: false,
        })
    }

    /// Starts a walk that passes all keys without reading them, for a [`Tail`](super::Tail).
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn tail(routing: Arc<RoutingSnapshot>, since: Option<&Cursor>, timeout: Duration) -> Result<Self, FeedError> {
        let mut walk = Self::new(routing, since, ("", limits::FEED_TAIL_KEYS_MAX), timeout)?;
        walk.request.detail = Detail::Keys;
        Ok(walk)
    }

    /// Sets the number of pages with values that are read at a time, which bounds their memory.
    pub fn set_value_pages_max(&mut self, pages: usize) {
        self.pages_max = pages.max(1);
    }

    /// Returns the requests to make concurrently, or none if the response is complete. Pass all their results to
    /// [`Self::take`] before the next call.
    ///
    /// # Errors
    /// [`FeedError`] if changes may be missing, or no progress is possible now.
    pub fn next(&mut self, now: Time) -> Result<Vec<WalkRequest>, FeedError> {
        while !self.is_finished {
            let requests = match &self.reads {
                None => self.logs.next(&self.routing, self.timeout)?,
                Some(reads) if reads.has_progressed() && (reads.budget.is_spent() || self.is_late(now)) => Vec::new(),
                Some(reads) => match &self.error {
                    Some(_) if reads.has_progressed() => Vec::new(),
                    Some(error) => return Err(error.clone().into()),
                    None => reads.next(&self.request, self.pages_max),
                },
            };
            if !requests.is_empty() {
                return Ok(requests);
            }
            match self.reads.take() {
                Some(reads) => {
                    self.changes.found = reads.finish();
                    self.pass(self.changes.found.iter().map(|found| found.key.clone()).collect());
                }
                None => self.end_round(now)?,
            }
        }
        Ok(Vec::new())
    }

    /// Adds the result of a request.
    pub fn take(&mut self, request: &WalkRequest, result: Result<WalkPage, ListError>) {
        match (request, &mut self.reads, result) {
            (WalkRequest::Log(log), _, Ok(WalkPage::Log(page))) => self.logs.take(&log.node, log.slice, Some(page)),
            (WalkRequest::Log(log), ..) => self.logs.take(&log.node, log.slice, None),
            (WalkRequest::Keys(_, Scope::Keys(keys, _)), Some(reads), Ok(WalkPage::Keys(page))) => {
                reads.take(&self.routing.secret, keys, page);
            }
            (.., Err(error)) => _ = self.error.get_or_insert(error),
            _ => {}
        }
    }

    /// Returns `true` once the logs are read, so that the next requests return values.
    #[must_use]
    pub const fn reads_values(&self) -> bool {
        self.reads.is_some()
    }

    /// Ends the walk as soon as its cursor can advance.
    pub const fn hurry(&mut self) {
        self.until = Some(Time::ZERO);
    }

    fn is_late(&self, now: Time) -> bool {
        self.until.is_some_and(|until| now >= until)
    }

    /// Counts the gaps that the logs have shown. Then reads more rows or, with enough of them, their keys.
    fn end_round(&mut self, now: Time) -> Result<(), FeedError> {
        self.changes.has_reached_all = self.logs.has_reached_all(self.routing.rings.ring());
        if let Some(behind) = &self.behind {
            // Owners respond only under the same layout. If none knows the newer one, all were restored from copies.
            return Err(if self.changes.has_reached_all { FeedError::Invalidated } else { behind.clone().into() });
        }
        for (node, log) in self.logs.reached() {
            if let Some(gap) = log.gap {
                self.changes.cursor.note_gap(&self.routing, node, gap);
                self.changes.has_skipped = true;
            }
        }
        self.changes.cursor.check_gaps(&self.routing)?;
        self.until.get_or_insert(now + limits::LIST_TIME_MAX);
        let keys = self.logs.keys(self.keys_max);
        if keys.len() < self.keys_max && !self.is_late(now) && self.logs.read_on() {
            return Ok(());
        }
        if self.request.detail == Detail::Values {
            self.reads = Some(Reads::new(keys, self.logs.reached().map(|(node, _)| node.clone()).collect()));
            self.until = Some(now + limits::SORTED_TIME_MAX);
        } else {
            self.pass(keys.into_iter().collect());
        }
        Ok(())
    }

    /// Moves the cursor past the rows of these keys and of other prefixes, and ends the walk.
    fn pass(&mut self, keys: BTreeSet<Key>) {
        let changes = &mut self.changes;
        for (node, log) in self.logs.reached() {
            let (position, has_rest) = log.passable(&keys);
            changes.cursor.move_to(&self.routing, node, position);
            changes.has_more |= has_rest || log.has_more;
            changes.reached.push(tag(node));
        }
        if !changes.has_more && changes.has_reached_all {
            changes.cursor.clear_gaps(&self.routing);
        }
        changes.passed = keys;
        self.is_finished = true;
    }

    /// Returns the response. Call it once [`Self::next`] returns no request.
    #[must_use]
    pub fn finish(self) -> Changes {
        self.changes
    }
}
