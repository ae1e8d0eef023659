//! Listings in key order: parses their range, and runs the requests of the core's walk.

use futures_util::future::join_all;
use quorate_core::limits::KEY_BYTES_MAX;
use quorate_core::listing::{
    Detail, KeyRange, ListError, ListRequest, ListedKey, SortedWalk, key_cursor_text, parse_cursor, parse_key_cursor,
};
use tokio::time::timeout;

use super::{invalid_cursor, page_bytes};
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::memory::{Account, READ_COPIES};

/// The memory for the pages with values that one listing reads at a time, unless a single one needs more.
const PAGES_BYTES_MAX: usize = 16 * 1_024 * 1_024;

/// Returns true if a query asks for key order. Rejects the parameters that need it otherwise.
pub(super) fn is_sorted(query: &Query) -> Result<bool, ApiError> {
    match (query.get("order"), ["from", "to"].into_iter().find(|bound| query.get(bound).is_some())) {
        (Some("key"), _) => Ok(true),
        (None | Some("ring"), None) => Ok(false),
        (None | Some("ring"), Some(bound)) => Err(ApiError::invalid(format!("{bound} needs order=key: add it"))),
        (Some(order), _) => Err(ApiError::invalid(format!("order must be key or ring, not {order:?}"))),
    }
}

/// Returns the intersection of the prefix, the bounds and the cursor.
fn range(query: &Query) -> Result<KeyRange, ApiError> {
    // One more byte than a key lets a client exclude the longest one from the start, or include it at the end.
    let text = |name: &str| match query.get(name) {
        Some(text) if text.len() > KEY_BYTES_MAX + 1 => {
            Err(ApiError::invalid(format!("{name} has {} bytes, but a key has at most {KEY_BYTES_MAX}", text.len())))
        }
        text => Ok(text),
    };
    let range = KeyRange::with_prefix(query.prefix()?).starting_at(text("from")?.unwrap_or_default());
    let range = text("to")?.into_iter().fold(range, KeyRange::ending_before);
    match query.get("after") {
        None => Ok(range),
        Some(cursor) if let Some(last) = parse_key_cursor(cursor) => Ok(range.after(&last)),
        Some(cursor) if parse_cursor(cursor).is_some() => {
            Err(ApiError::invalid("the cursor belongs to a listing in ring order: omit order=key, or start over"))
        }
        Some(cursor) => Err(invalid_cursor(cursor)),
    }
}

impl App {
    /// Waits for the memory of one page, and takes that of more if it is free. Returns the number of pages.
    pub(crate) async fn reserve_pages(
        &self,
        account: &Account,
        detail: Detail,
        limit: usize,
    ) -> Result<usize, ApiError> {
        let page_bytes = self.page_bytes(detail);
        account.spend(page_bytes).await?;
        let most = if detail == Detail::Values { limit.min(PAGES_BYTES_MAX / page_bytes) } else { 0 };
        Ok(1 + (1..most).take_while(|_| account.try_add(page_bytes)).count())
    }

    /// Reads as many keys as fit in one response. Returns them, and the cursor unless the range is exhausted.
    pub(super) async fn walk_sorted(
        &self,
        query: &Query,
        detail: Detail,
        limit: usize,
    ) -> Result<(Vec<ListedKey>, Option<String>), ApiError> {
        let (range, request) =
            (range(query)?, ListRequest { detail, timeout: query.bounded_timeout()?, ..ListRequest::all() });
        let failed = |error: ListError| ApiError::from(error).with_cursor(query.get("after").map(Into::into));
        let wait = request.timeout.unwrap_or(self.settings.core.request_timeout);
        let _turn = timeout(wait, self.sorted_listings.acquire()).await.map_err(|_| failed(ListError::Overloaded))?;
        let account = Account::current();
        let pages = self.reserve_pages(&account, detail, limit).await?;
        let mut walk = SortedWalk::new(&request, &range, limit, self.runtime.now()).with_value_pages_max(pages);
        loop {
            let requests = walk.next(self.runtime.now());
            let pages = join_all(requests.iter().map(|request| self.runtime.page(request.clone()))).await;
            let (mut error, mut has_memory) = (None, true);
            for (request, page) in requests.iter().zip(pages) {
                match page {
                    Ok(page) => {
                        has_memory &= account.try_spend(page_bytes(&page) * READ_COPIES);
                        walk.take(request, page);
                    }
                    Err(failure) => _ = error.get_or_insert(failure),
                }
            }
            match error {
                Some(error) if !walk.has_progressed() => return Err(failed(error)),
                None if !requests.is_empty() && (has_memory || !walk.has_progressed()) => {}
                // Return the keys read so far. After an error, the next request will hit it.
                _ => break,
            }
        }
        let (found, after) = walk.finish();
        Ok((found, after.as_ref().map(key_cursor_text)))
    }
}
