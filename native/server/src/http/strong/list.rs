//! Lists strong keys. A response combines as many of the core's pages as fit, all at one revision.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use quorate_api::{KeySummary, StrongListResponse};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::transaction::{
    KeyPage, KeyRange, ReadConsistency, ResponsePayload, Revision, Stored, StrongError, StrongKey, StrongQuery,
    StrongResponse,
};

use super::moment;
use super::render::{entry, seconds_left, text_of};
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::middleware::access::check_prefix;
use crate::http::spec::route::{Kind, LIMIT, PREFIX, Parameter, TIMEOUT};
use crate::limits::STRONG_LIST_BYTES_MAX;

/// The time after which a response ends: very many keys of its range may be expired or deleted.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(2);

/// The parameters of a list.
pub(crate) const LIST: &[Parameter] = &[
    PREFIX,
    Parameter("from", Kind::Text, "the start of the key range; to resume, pass `next` from the previous response"),
    Parameter("to", Kind::Text, "the end of the key range, exclusive; to resume with reverse, pass `next`"),
    Parameter("reverse", Kind::Flag, "true: list the range in descending order"),
    LIMIT,
    Parameter("at", Kind::Whole, "read as of this revision; pass the first page's for a consistent snapshot"),
    Parameter("stale", Kind::Flag, "true: read from this node's replica alone, which may be stale"),
    TIMEOUT,
];

/// The keys of one response.
struct Listed {
    revision: Revision,
    clock_ms: u64,
    keys: Vec<(StrongKey, Stored)>,
    next: Option<StrongKey>,
}

/// Lists keys in key order.
pub(crate) async fn list(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let query = Query::of(request.uri())?;
    check_prefix(request.extensions(), query.prefix()?)?;
    let Listed { revision, clock_ms, keys, next } = app.list_strong(&query, query.limit()?).await?;
    let keys = keys.iter().map(|(key, stored)| entry(key, stored, clock_ms)).collect();
    let next = next.map(|key| text_of(&key).into_owned());
    Ok(response::json(&StrongListResponse { revision: revision.0, keys, next }))
}

/// Like [`list`], but describes each value instead of returning it.
pub(crate) async fn summary(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let query = Query::of(request.uri())?;
    check_prefix(request.extensions(), query.prefix()?)?;
    let Listed { revision, clock_ms, keys, next } = app.list_strong(&query, query.limit()?).await?;
    let describe = |(key, stored): &(StrongKey, Stored)| KeySummary {
        crdt_type: None,
        key: text_of(key).into_owned(),
        value_count: 1,
        bytes: stored.value.bytes.len() as u64,
        content_type: Some(stored.value.content_type.as_str().into()),
        ttl_s: seconds_left(stored, clock_ms),
    };
    let keys = keys.iter().map(describe).collect();
    let next = next.map(|key| text_of(&key).into_owned());
    Ok(response::json(&StrongListResponse { revision: revision.0, keys, next }))
}

/// Returns the range of the keys that have `prefix` and lie between `from` and `to`.
pub(super) fn range(query: &Query) -> KeyRange {
    let given = |name: &str| query.get(name).map(|text| Bytes::copy_from_slice(text.as_bytes()));
    let KeyRange { from, to } = KeyRange::with_prefix(given("prefix").unwrap_or_default());
    let to = match (to, given("to")) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    };
    KeyRange { from: from.max(given("from").unwrap_or_default()), to }
}

/// Estimates the length of a key in JSON, where a control character takes up to six bytes.
fn escaped_bytes(key: &StrongKey) -> usize {
    let length = |byte: &u8| if *byte < b' ' { 6 } else { 1 + usize::from(matches!(byte, b'"' | b'\\')) };
    key.as_bytes().iter().map(length).sum()
}

impl App {
    /// Reads one key more than the response may hold, which shows that there is a next page.
    async fn list_strong(&self, query: &Query, limit: usize) -> Result<Listed, ApiError> {
        let mut range = range(query);
        let mut at = moment(query)?;
        let timeout = query.bounded_timeout()?;
        let is_reverse = query.flag("reverse")?.unwrap_or(false);
        if is_reverse {
            self.require(ClusterVersion::DESCENDING_LISTS)?;
        }
        // `from` is inclusive, so it resumes with the first key that is left out. `to` is exclusive.
        let cursor = |keys: &[(StrongKey, Stored)], left_out| match is_reverse {
            true => keys.last().map(|(key, _)| key.clone()),
            false => Some(left_out),
        };
        let mut keys = Vec::new();
        let mut bytes = 0;
        let mut last_clock_ms = 0;
        let begun = Instant::now();
        loop {
            let most = u32::try_from(limit + 1 - keys.len()).unwrap_or(u32::MAX);
            let list = match is_reverse {
                true => StrongQuery::ListDescending { range: range.clone(), at, limit: most },
                false => StrongQuery::List { range: range.clone(), at, limit: most },
            };
            let StrongResponse { revision, clock_ms, found } = match (self.strong_reply(list, timeout).await?, at) {
                // The keys before a corrupt one are returned. The next request begins with it, and fails.
                (Err(StrongError::Corrupt { key: Some(corrupt) }), ReadConsistency::At(revision))
                    if !keys.is_empty() =>
                {
                    let next = cursor(&keys, corrupt);
                    return Ok(Listed { revision, clock_ms: last_clock_ms, keys, next });
                }
                (reply, _) => reply?,
            };
            last_clock_ms = clock_ms;
            let ResponsePayload::Keys(KeyPage { keys: page, next }) = found else {
                return Err(ApiError::internal("unexpected reply to a list request"));
            };
            bytes += page.iter().map(|(key, stored)| escaped_bytes(key) + stored.value.bytes.len()).sum::<usize>();
            keys.extend(page);
            let is_full = keys.len() > limit || bytes > STRONG_LIST_BYTES_MAX && keys.len() > 1;
            let is_late = !is_full && begun.elapsed() >= RESPONSE_TIME_MAX;
            if is_late
                && let Some(next) = &next
                && let Ok(next) = StrongKey::new(next.clone())
            {
                return Ok(Listed { revision, clock_ms, keys, next: Some(next) });
            }
            match next {
                Some(next) if !is_full => {
                    at = ReadConsistency::At(revision);
                    if is_reverse {
                        range.to = Some(next);
                    } else {
                        range.from = next;
                    }
                }
                _ => {
                    let next = if is_full { keys.pop().and_then(|(key, _)| cursor(&keys, key)) } else { None };
                    return Ok(Listed { revision, clock_ms, keys, next });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_counts_with_its_escaped_length() {
        for key in ["plain", "ü", "\"\\", "\u{1}\u{1f}"] {
            let json = serde_json::to_string(key).expect("text");
            assert_eq!(escaped_bytes(&StrongKey::new(key).expect("a good key")), json.len() - 2, "{key:?}");
        }
    }

    #[test]
    fn the_range_is_the_intersection_of_all_parameters() {
        for (text, from, to) in [
            ("", "", None),
            ("prefix=a", "a", Some("b")),
            ("prefix=a&from=a3&to=a5", "a3", Some("a5")),
            ("prefix=a&from=A&to=z", "a", Some("b")),
            ("from=b", "b", None),
        ] {
            let query = Query::of(&format!("/x?{text}").parse().expect("a URI")).expect("good");
            let expected = KeyRange { from: from.into(), to: to.map(Into::into) };
            assert_eq!(range(&query), expected, "{text}");
        }
    }
}
