//! Changes of strong keys as server-sent events: one for each revision, whose id is the revision. A client that reconnects
//! with its last id misses nothing.
//!
//! ```text
//! feed      reads changes from the core, once for all watchers of this node
//! registry  the watchers by prefix, each with a bounded queue of events
//! event     the text of events, which watchers share
//! ```

mod event;
mod feed;
mod registry;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use hyper::HeaderMap;
use quorate_core::transaction::{KeyRange, ReadConsistency, Revision, StrongError, StrongQuery};
use tokio::time::timeout;

use self::event::Event;
use self::feed::Subscription;
pub(crate) use self::feed::Watchers;
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::event_source::event_stream;
use crate::http::common::query::Query;
use crate::http::middleware::access::check_prefix;
use crate::http::spec::route::{Kind, Parameter};

/// The time in which a leader must confirm the start of a watch.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// The parameters of a watch.
pub(crate) const WATCH: &[Parameter] = &[
    Parameter("prefix", Kind::Text, "watch only keys with this prefix"),
    Parameter("since", Kind::Whole, "stream the changes after this revision; defaults to the current one"),
    Parameter(
        "Last-Event-ID",
        Kind::Text,
        "the revision to resume after; overrides since, and browsers send it on reconnect",
    ),
];

/// Streams the changes of the keys with a prefix.
pub(crate) async fn watch(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let query = Query::of(request.uri())?;
    let prefix = query.prefix()?.to_owned();
    check_prefix(request.extensions(), &prefix)?;
    let known = last_id(request.headers())?.map_or_else(|| query.number("since"), |id| Ok(Some(id)))?.map(Revision);
    let slot = app.strong_watchers.slot()?;
    let present = timeout(OPEN_TIMEOUT, app.open_watch(known)).await;
    let present = present.map_err(|_| StrongError::NoMajority { write: false })??;
    let since = known.unwrap_or(present);
    let subscription = app.strong_watchers.subscribe(slot, prefix.into(), since, present);
    // The first event confirms that the client will receive every later change.
    let events = stream::iter([Event::progress(since)]).chain(stream::unfold(Some(subscription), Subscription::next));
    let frames = events.flat_map(|event| stream::iter(event.frames())).map(Ok::<_, Infallible>);
    Ok(event_stream(Body::from_stream(frames.take_until(app.until_stopping()))))
}

fn last_id(headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let Some(value) = headers.get("last-event-id") else { return Ok(None) };
    let id = value.to_str().ok().and_then(|text| text.trim().parse().ok());
    id.map(Some).ok_or_else(|| ApiError::invalid("Last-Event-ID must be the id of an event: a revision"))
}

impl App {
    /// Returns the current revision. Fails if the changes after the client's revision are not available.
    async fn open_watch(&self, known: Option<Revision>) -> Result<Revision, ApiError> {
        let _turn = self.strong_watchers.opening_turn().await;
        let present = self.revision_at(ReadConsistency::Now).await?;
        if let Some(known) = known.filter(|known| *known != present) {
            self.revision_at(ReadConsistency::At(known)).await?;
        }
        Ok(present)
    }

    async fn revision_at(&self, at: ReadConsistency) -> Result<Revision, ApiError> {
        let range = KeyRange { from: Bytes::new(), to: Some(Bytes::new()) };
        let list = StrongQuery::List { range, at, limit: 1 };
        Ok(self.execute_strong(list, Some(OPEN_TIMEOUT)).await?.revision)
    }
}
