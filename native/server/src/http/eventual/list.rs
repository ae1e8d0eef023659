//! The routes that list eventual keys and delete them by prefix. They translate between HTTP and the core's pages, and
//! keep no state between requests.

mod sorted;

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use futures_util::StreamExt as _;
use futures_util::stream;
use hyper::http::request::Parts;
use quorate_api::{DeletePrefixResponse, KeySummary, KeyValues, ListItem, ListResponse};
use quorate_core::change::is_redis_key;
use quorate_core::hash::Position;
use quorate_core::id::NodeId;
use quorate_core::layout::Rings;
use quorate_core::limits::PAGE_BYTES_MAX;
use quorate_core::listing::{
    Detail, ListError, ListRequest, ListedKey, Walk, WalkPage, cursor_text, parse_cursor, parse_key_cursor,
};
use quorate_core::shard::Request as CoreRequest;

use super::single_key;
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::middleware::access::check_prefix;
use crate::http::spec::route::{Kind, LIMIT, PREFIX, Parameter};
use crate::limits::DELETED_KEYS_MAX;
use crate::memory::{Account, READ_COPIES};
use crate::runtime::Regions;

/// The number of concurrent deletes.
const DELETED_AT_ONCE: usize = 16;
/// The memory of a listed key beyond its name, context and values.
const ENTRY_BYTES: usize = 128;

const AFTER: Parameter = Parameter("after", Kind::Text, "the cursor from the previous response, to resume after");
pub(super) const TIMEOUT: Parameter = Parameter("timeout_ms", Kind::Whole, "time to wait for owners, in milliseconds");

/// The parameters of a list.
pub(crate) const LIST: &[Parameter] = &[
    PREFIX,
    Parameter("order", Kind::Text, "key: sorted by UTF-8 bytes; ring, the default: by hash, which is cheaper"),
    Parameter("from", Kind::Text, "with order=key: only keys from this one on, inclusive"),
    Parameter("to", Kind::Text, "with order=key: only keys before this one, exclusive"),
    LIMIT,
    AFTER,
    Parameter("values", Kind::Flag, "true: also return each key's values and their causal context"),
    Parameter("feed", Kind::Flag, "true: return the values as the change feed does, for a consumer that starts over"),
    Parameter("summary", Kind::Flag, "true: also return each key's content type, size, TTL and number of values"),
    TIMEOUT,
];

/// The parameters of a deletion.
pub(crate) const DELETE: &[Parameter] = &[
    Parameter("prefix", Kind::Text, "the prefix of the keys to delete; it must not be empty"),
    Parameter("all", Kind::Flag, "true, instead of a prefix: delete all eventual keys"),
    AFTER,
    TIMEOUT,
];

/// Lists keys.
pub(crate) async fn list(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let query = Query::of(request.uri())?;
    check_prefix(request.extensions(), query.prefix()?)?;
    let limit = query.limit()?;
    let as_feed = query.flag("feed")?.unwrap_or(false);
    let with_values = query.flag("values")?.unwrap_or(false) || as_feed;
    let with_summary = query.flag("summary")?.unwrap_or(false);
    if with_values && with_summary {
        return Err(ApiError::invalid("values and summary cannot be combined: send only one"));
    }
    let detail = if with_values || with_summary { Detail::Values } else { Detail::Keys };
    let (found, after) = match sorted::is_sorted(&query)? {
        true => app.walk_sorted(&query, detail, limit).await?,
        false => app.walk(&query, detail, limit).await.map(|(found, after)| (found, cursor(after)))?,
    };
    let item = |found| {
        if with_summary {
            Some(ListItem::Summary(summary(found)))
        } else if as_feed {
            let shown = feed_values(found);
            let is_absent = shown.values.is_empty() && !shown.lost;
            if is_absent { None } else { Some(ListItem::WithValues(shown)) }
        } else if with_values {
            Some(ListItem::WithValues(key_values(found)))
        } else {
            Some(ListItem::Key(found.key.as_str()))
        }
    };
    let keys = found.iter().filter_map(item).collect();
    Ok(response::json(&ListResponse { keys, after }))
}

/// Deletes the next keys with a prefix.
pub(crate) async fn delete(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, _) = request.into_parts();
    let query = Query::of(&head.uri)?;
    query.prefix_to_delete()?;
    let (found, after) = app.walk(&query, Detail::Contexts, DELETED_KEYS_MAX).await?;
    let places: Vec<Position> = found.iter().map(|found| Position::of(&found.key)).collect();
    let deletions = found.into_iter().map(|found| app.delete_found(found, &query, &head));
    let results: Vec<Result<(), ApiError>> = stream::iter(deletions).buffered(DELETED_AT_ONCE).collect().await;
    let deleted = results.iter().map(|result| u64::from(result.is_ok())).sum();
    let unknown =
        results.iter().filter_map(|result| result.as_ref().err()).find(|one| one.may_have_taken_effect()).cloned();
    let failed = results.into_iter().zip(places).find_map(|(result, at)| Some((result.err()?, at)));
    match failed {
        None => Ok(response::json(&DeletePrefixResponse { deleted, after: cursor(after) })),
        // The next request starts at the key that failed, and reports its error.
        Some((_, at)) if deleted > 0 => {
            Ok(response::json(&DeletePrefixResponse { deleted, after: Some(cursor_text(at.previous())) }))
        }
        Some((error, _)) => Err(unknown.unwrap_or(error).with_cursor(query.get("after").map(Into::into))),
    }
}

/// Returns the memory that a page takes up.
pub(super) fn page_bytes(page: &WalkPage) -> usize {
    match page {
        WalkPage::Keys(page) => page.found.iter().map(listed_bytes).sum(),
        WalkPage::Index(run) => run.keys.iter().map(|key| ENTRY_BYTES + key.as_str().len()).sum(),
        WalkPage::Log(page) => ENTRY_BYTES + page.bytes(),
    }
}

fn listed_bytes(found: &ListedKey) -> usize {
    let values = usize::try_from(found.set.value_bytes()).expect("they are in memory");
    ENTRY_BYTES + found.key.as_str().len() + found.context.len() + values
}

/// Returns a key as the change feed shows it. A Redis key has only the value that the Redis port shows: a consumer would
/// fall back on an older sibling once that has expired, which the port never does.
pub(super) fn feed_values(found: &ListedKey) -> KeyValues<'_> {
    let mut shown = key_values(found);
    if is_redis_key(found.key.as_str()) {
        shown.values.truncate(found.set.newest_value().map_or(0, |_| 1));
    }
    shown
}

fn key_values(found: &ListedKey) -> KeyValues<'_> {
    let key = found.key.as_str();
    let mut versions = found.set.values();
    if is_redis_key(key)
        && let Some(newest) = found.set.newest_value()
    {
        // Equal values are listed as the one that lives longest, but a backup needs the one that the Redis port shows.
        versions.retain(|(_, other)| other.value.value() != newest.1.value.value());
        versions.insert(0, newest);
    }
    let values = versions.into_iter().map(|(_, version)| response::version_value(version)).collect();
    let hidden = response::is_hidden(&found.key, &found.set);
    KeyValues { key: key.into(), context: &found.context, values, lost: found.is_lost, hidden }
}

fn summary(found: &ListedKey) -> KeySummary {
    let versions = found.set.values();
    let values = || versions.iter().filter_map(|(_, version)| version.value.value());
    KeySummary {
        key: found.key.as_str().into(),
        value_count: versions.len(),
        bytes: values().map(|value| value.bytes.len() as u64).sum(),
        crdt_type: values().next().and_then(response::merged_value).map(|(kind, _)| kind),
        content_type: values().next().map(|value| value.content_type.as_str().into()),
        ttl_s: versions.first().and_then(|(_, version)| version.value.expires_at()).map(response::seconds_left),
    }
}

fn invalid_cursor(text: &str) -> ApiError {
    ApiError::invalid(format!("invalid cursor {text:?}: pass the \"after\" of the previous response"))
}

/// Formats the cursor for the next request; `None` at the end of the ring.
fn cursor(after: Option<Position>) -> Option<String> {
    after.filter(|after| *after < Position::MAX).map(cursor_text)
}

impl App {
    /// Reads as many pages as fit in one response. Returns the keys, and the last position scanned.
    async fn walk(
        &self,
        query: &Query,
        detail: Detail,
        limit: usize,
    ) -> Result<(Vec<ListedKey>, Option<Position>), ApiError> {
        let parse = |text: &str| match parse_key_cursor(text) {
            Some(_) => {
                Err(ApiError::invalid("the cursor belongs to a sorted listing: list with order=key, or start over"))
            }
            None => parse_cursor(text).ok_or_else(|| invalid_cursor(text)),
        };
        let after = query.get("after").map(parse).transpose()?;
        let timeout = query.bounded_timeout()?;
        let prefix = query.prefix()?.to_owned();
        let account = Account::current();
        account.spend(self.page_bytes(detail)).await?;
        let request = ListRequest { prefix, detail, timeout, ..ListRequest::all() };
        let mut walk = Walk::new(request, after, limit, self.runtime.now());
        while let Some(request) = walk.next(self.runtime.now()) {
            match self.runtime.list(request).await {
                Ok(page) => {
                    let has_memory =
                        account.try_spend(page.found.iter().map(listed_bytes).sum::<usize>() * READ_COPIES);
                    walk.take(page);
                    if !has_memory {
                        break;
                    }
                }
                // Return the keys read so far. The next request will hit the error.
                Err(error) if walk.after() == after => return Err(self.refused(error, after).await),
                Err(_) => break,
            }
        }
        let after = walk.after();
        Ok((walk.found(), after))
    }

    /// Returns the memory for one page from a quorum of two. The last value may exceed the page size.
    fn page_bytes(&self, detail: Detail) -> usize {
        let last = if matches!(detail, Detail::Values) { self.settings.core.value_bytes_max } else { 0 };
        2 * (usize::try_from(PAGE_BYTES_MAX).expect("32 bits fit") + last)
    }

    /// Converts a list error. A missed quorum also gets `skip_to`, the cursor that skips the unavailable range.
    async fn refused(&self, error: ListError, after: Option<Position>) -> ApiError {
        let lacks_quorum = matches!(error, ListError::QuorumNotMet { .. });
        let error = ApiError::from(error).with_cursor(after.map(cursor_text));
        if !lacks_quorum {
            return error;
        }
        let from = after.map_or(Position::MIN, Position::next);
        match self.runtime.node(move |node| end_of_range(node.rings(), from)).await {
            Ok(last) => error.with(|body| body.skip_to = Some(cursor_text(last))),
            Err(_) => error,
        }
    }

    /// Deletes exactly the versions of a key that were listed.
    async fn delete_found(&self, found: ListedKey, query: &Query, head: &Parts) -> Result<(), ApiError> {
        let request = CoreRequest::write(found.key, None, Some(found.context));
        let timeout = query.timeout()?;
        let trace = single_key::request_id_of(head).map(|name| name.id);
        self.execute(CoreRequest { timeout, trace, ..request }, Regions::Local, head).await?;
        Ok(())
    }
}

/// Returns the last position of the range that fails together with `from`: the following arcs of the slice that have
/// the same owners. A sole owner fails where its store is corrupt, so its range ends with the arc.
fn end_of_range(rings: &Rings, from: Position) -> Position {
    let slice = from.slice();
    let mut arcs = rings.reading(slice).ring.arcs_of(slice).filter(|(last, _)| *last >= from);
    let Some((last, owners)) = arcs.next() else { return slice.last() };
    let is_same = |others: &[NodeId]| others.len() == owners.len() && others.iter().all(|node| owners.contains(node));
    arcs.take_while(|(_, others)| owners.len() > 1 && is_same(others)).last().map_or(last, |(last, _)| last)
}
