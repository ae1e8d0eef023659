//! The work of a node on one response of the feed.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::cursor::{Cursor, NodeTag, tag};
use super::error::FeedError;
use super::logs::Logs;
use super::reads::Reads;
use crate::change_log::LogPosition;
use crate::id::Key;
use crate::limits;
use crate::listing::{Detail, ListError, ListPage, ListRequest, ListedKey, Scope, SortedRequest, Target};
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
    /// The keys that [`FeedWalk::tail`] has passed.
    pub(super) passed: BTreeSet<Key>,
    /// The stores that have responded in the last round.
    pub(super) reached: Vec<NodeTag>,
    /// True if one of them had dropped unread rows.
    pub has_skipped: bool,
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
    until: Time,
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
        now: Time,
    ) -> Result<Self, FeedError> {
        let behind = since.and_then(|since| since.ahead_of(&routing));
        let since = since.filter(|_| behind.is_none());
        let cursor = since.map_or_else(|| Cursor::new(&routing), |since| since.resume(&routing));
        let cursor = cursor.map_err(|error| behind.clone().map_or(error, Into::into))?;
        let logs = Logs::new(&routing, since.and(Some(&cursor)), if prefix.is_empty() { keys_max } else { usize::MAX });
        let (found, passed, reached) = Default::default();
        Ok(Self {
            request: ListRequest {
                prefix: prefix.into(),
                detail: Detail::Values,
                timeout: Some(timeout),
                ..ListRequest::all()
            },
            routing,
            timeout,
            keys_max,
            pages_max: limits::FEED_VALUE_PAGES,
            logs,
            reads: None,
            error: None,
            behind,
            changes: Changes { found, cursor, has_more: false, passed, reached, has_skipped: false },
            until: now + limits::LIST_TIME_MAX,
            is_finished: false,
        })
    }

    /// Starts a walk that passes all keys without reading them, for a [`Tail`](super::Tail).
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn tail(
        routing: Arc<RoutingSnapshot>,
        since: Option<&Cursor>,
        timeout: Duration,
        now: Time,
    ) -> Result<Self, FeedError> {
        let mut walk = Self::new(routing, since, ("", usize::MAX), timeout, now)?;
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
    pub fn next(&mut self, now: Time) -> Result<Vec<SortedRequest>, FeedError> {
        while !self.is_finished {
            let requests = match &self.reads {
                None => self.logs.next(&self.routing, self.timeout)?,
                Some(reads) if reads.has_progressed() && (reads.budget.is_spent() || now >= self.until) => Vec::new(),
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
                Some(reads) => self.end_reads(reads),
                None => self.end_round(now)?,
            }
        }
        Ok(Vec::new())
    }

    /// Adds the result of a request.
    pub fn take(&mut self, request: &SortedRequest, result: Result<ListPage, ListError>) {
        match (&request.target, &mut self.reads, result) {
            (Target::Log(node, _), _, result) => {
                self.logs.take(node, request.slice(), result.ok().and_then(ListPage::into_log));
            }
            (Target::Keys(Scope::Positions(positions, _)), Some(reads), Ok(page)) => {
                reads.take(&self.routing.secret, positions, page);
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
        self.until = Time::ZERO;
    }

    /// Counts the gaps that the logs have shown. Then starts to read their keys or, without any, passes their rows.
    fn end_round(&mut self, now: Time) -> Result<(), FeedError> {
        if let Some(behind) = &self.behind {
            // Owners respond only under the same layout. If none knows the newer one, all were restored from copies.
            return Err(if self.logs.has_reached_all() { FeedError::Invalidated } else { behind.clone().into() });
        }
        let (routing, Changes { cursor, passed, has_skipped, .. }) = (&self.routing, &mut self.changes);
        for (node, log) in self.logs.reached() {
            let is_gap = log.is_trimmed || log.is_lost && !cursor.has_retired(routing, node);
            let position = if log.is_lost { LogPosition::default() } else { cursor.entry(node).position };
            cursor.update(routing, node, position, is_gap);
            *has_skipped |= log.is_trimmed || log.is_lost;
        }
        cursor.check_gaps(routing)?;
        let keys = self.logs.keys(&self.request.prefix, self.keys_max);
        if self.request.detail == Detail::Values && !keys.is_empty() {
            self.reads = Some(Reads::new(keys, self.logs.reached().map(|(node, _)| node.clone()).collect()));
            self.until = now + limits::SORTED_TIME_MAX;
            return Ok(());
        }
        passed.extend(keys);
        let is_spent = now >= self.until || passed.len() >= limits::FEED_TAIL_KEYS_MAX;
        self.advance(|_| true);
        self.is_finished = !self.changes.has_more || is_spent;
        self.logs = Logs::new(&self.routing, Some(&self.changes.cursor), usize::MAX);
        Ok(())
    }

    fn end_reads(&mut self, reads: Reads) {
        let (found, prefix) = (reads.finish(), self.request.prefix.clone());
        let read: BTreeSet<&Key> = found.iter().map(|found| &found.key).collect();
        self.advance(|key| read.contains(key) || !key.as_str().starts_with(&prefix));
        (self.changes.found, self.is_finished) = (found, true);
    }

    /// Moves the cursor past the rows whose keys are done.
    fn advance(&mut self, is_done: impl Fn(&Key) -> bool) {
        let Changes { cursor, has_more, reached, .. } = &mut self.changes;
        (*has_more, *reached) = (false, self.logs.reached().map(|(node, _)| tag(node)).collect());
        for (node, log) in self.logs.reached() {
            let last = log.rows().take_while(|(_, key)| key.is_none_or(&is_done)).last().map(|(position, _)| position);
            *has_more |= log.has_more || log.is_lost || last != log.rows().last().map(|(position, _)| position);
            last.into_iter().for_each(|position| cursor.update(&self.routing, node, position, false));
        }
        if !*has_more && self.logs.has_reached_all() {
            cursor.clear_gaps(&self.routing);
        }
    }

    /// Returns the response. Call it once [`Self::next`] returns no request.
    #[must_use]
    pub fn finish(self) -> Changes {
        self.changes
    }
}
