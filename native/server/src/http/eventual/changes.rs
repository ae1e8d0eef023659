//! The change feed: runs the requests of the core's walk, and lets a consumer wait for the first change.

mod tail;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::Response;
use futures_util::future::join_all;
use quorate_api::{FeedEntry, FeedResponse, FeedStatus, KeyValues};
use quorate_core::feed::{Changes, Cursor, FeedWalk};
use quorate_core::listing::{Detail, ListError, ListedKey, WalkRequest};
use quorate_core::shard::Shard;
use tokio::time::{sleep, timeout};

pub(crate) use self::tail::SharedTail;
use super::list::{TIMEOUT, feed_values, page_bytes};
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::middleware::access::{check_prefix, presented_token};
use crate::http::spec::route::{Kind, LIMIT, PREFIX, Parameter};
use crate::limits::{FEED_READS_MAX, FEED_WAIT_MAX};
use crate::listener::Presence;
use crate::memory::{Account, READ_COPIES};
use crate::security::tokens::Token;

/// The parameters of the route.
pub(crate) const PARAMETERS: &[Parameter] = &[
    Parameter("since", Kind::Needed, "the cursor from the previous response; now returns only a cursor"),
    PREFIX,
    LIMIT,
    Parameter("wait_ms", Kind::Whole, "time to wait for the first change, 0 to 60,000 milliseconds; defaults to 0"),
    TIMEOUT,
];

/// What a consumer wants, apart from its cursor.
#[derive(Clone, Copy)]
struct Filter<'a> {
    prefix: &'a str,
    limit: usize,
    timeout: Duration,
}

/// Returns the keys that have changed since a cursor.
pub(crate) async fn changes(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, _) = request.into_parts();
    let query = Query::of(&head.uri)?;
    let prefix = query.prefix()?;
    check_prefix(&head.extensions, prefix)?;
    let timeout = query.bounded_timeout()?.unwrap_or(app.settings.core.request_timeout);
    let (filter, wait) = (Filter { prefix, limit: query.limit()?, timeout }, wait(&query)?);
    let changes = match since(&query)? {
        Some(cursor) if !wait.is_zero() => {
            let token = app.trust.tokens.as_deref().map(|tokens| presented_token(tokens, &head.headers)).transpose()?;
            app.await_changes(&cursor, filter, wait, token).await?
        }
        since => app.read_changes(since.as_ref(), filter).await?,
    };
    let mut body = FeedResponse::default();
    body.changes = changes.found.iter().map(entry).collect();
    (body.cursor, body.more) = (changes.cursor.to_string(), changes.has_more);
    Ok(response::json(&body))
}

fn since(query: &Query) -> Result<Option<Cursor>, ApiError> {
    match query.get("since") {
        None => Err(ApiError::invalid(
            "the parameter since is missing: get a cursor with since=now, list the keys, then follow that cursor",
        )),
        Some("now") => Ok(None),
        Some(text) => Ok(Some(text.trim().parse()?)),
    }
}

fn wait(query: &Query) -> Result<Duration, ApiError> {
    let wait = Duration::from_millis(query.number("wait_ms")?.unwrap_or(0));
    if wait > FEED_WAIT_MAX {
        return Err(ApiError::invalid(format!("wait_ms must be 0 to {}", FEED_WAIT_MAX.as_millis())));
    }
    Ok(wait)
}

fn entry(found: &ListedKey) -> FeedEntry<'_> {
    let KeyValues { key, context, values, lost, .. } = feed_values(found);
    let mut entry = FeedEntry::default();
    entry.deleted = values.is_empty() && !lost;
    (entry.key, entry.context, entry.values, entry.lost) = (key, context, values, lost);
    entry
}

impl App {
    /// Returns the first changes, or none once the time is up, the client has gone or the node stops.
    async fn await_changes(
        self: &Arc<Self>,
        since: &Cursor,
        filter: Filter<'_>,
        wait: Duration,
        token: Option<Token>,
    ) -> Result<Changes, ApiError> {
        let _slot = self.strong_watchers.slot()?;
        let (mut expired, mut stopping) = (pin!(sleep(wait)), pin!(self.until_stopping()));
        let mut revoked = pin!(self.until_revoked(token));
        let client = Presence::current();
        let mut gone = pin!(client.until_gone());
        // Before the first read, so that no change falls between the two.
        let mut tail = self.feed_tail.subscribe(self);
        let mut changes = self.read_changes(Some(since), filter).await?;
        let mut has_moved = changes.cursor != *since;
        while changes.found.is_empty() {
            // A log that is about to get more rows must not be polled without a pause.
            let is_idle = !changes.has_more || !has_moved;
            tokio::select! {
                biased;
                () = &mut revoked => return Err(ApiError::unauthenticated("the token was revoked or changed")),
                () = &mut expired => break,
                () = &mut stopping => break,
                () = &mut gone => break,
                () = async { if is_idle { tail.until_changed(&mut changes.cursor, filter.prefix).await } } => {}
            }
            let next = self.read_changes(Some(&changes.cursor), filter).await?;
            has_moved = next.cursor != changes.cursor;
            changes = next;
        }
        Ok(changes)
    }

    /// Reads as many changes as fit in one response.
    async fn read_changes(&self, since: Option<&Cursor>, filter: Filter<'_>) -> Result<Changes, ApiError> {
        let Filter { prefix, limit, timeout: time_limit } = filter;
        let busy = |_| ApiError::too_many(FEED_READS_MAX, "concurrent reads of the feed");
        let _turn = timeout(time_limit, self.feed_reads.acquire()).await.map_err(busy)?;
        let mut walk = FeedWalk::new(self.routing().await?, since, (prefix, limit), time_limit)?;
        let (account, mut listing_turn) = (Account::current(), None);
        loop {
            let requests = walk.next(self.runtime.now())?;
            if requests.is_empty() {
                return Ok(walk.finish());
            }
            if walk.reads_values() && listing_turn.is_none() {
                let turn = timeout(time_limit, self.sorted_listings.acquire()).await;
                listing_turn = Some(turn.map_err(|_| ListError::Overloaded)?);
                walk.set_value_pages_max(self.reserve_pages(&account, Detail::Values, limit).await?);
                continue;
            }
            let bytes = self.run_requests(&mut walk, &requests).await;
            if walk.reads_values() && !account.try_spend(bytes * READ_COPIES) {
                walk.hurry();
            }
        }
    }

    /// Passes the results of the requests to their walk, and returns their size.
    async fn run_requests(&self, walk: &mut FeedWalk, requests: &[WalkRequest]) -> usize {
        let pages = join_all(requests.iter().map(|request| self.runtime.page(request.clone()))).await;
        let bytes = pages.iter().flatten().map(page_bytes).sum();
        requests.iter().zip(pages).for_each(|(request, page)| walk.take(request, page));
        bytes
    }

    /// Returns the retention, and the size and age of this node's log.
    pub(crate) async fn feed_status(&self) -> Result<FeedStatus, ApiError> {
        let mut status = FeedStatus::default();
        status.retention_s = self.runtime.node(|node| node.rings().layout().feed_retention()).await?.as_secs();
        status.log_bytes = self.runtime.shards(Shard::feed_bytes).await?.into_iter().sum();
        let now = self.runtime.now();
        let ages = self.runtime.shards(move |shard| shard.feed_age(now)).await?;
        status.oldest_entry_s = ages.into_iter().flatten().max().map(|age| age.as_secs());
        Ok(status)
    }
}
