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
use std::ops::ControlFlow;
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
        "initial",
        Kind::Flag,
        "true: start with the existing keys, unless the watch can resume after Last-Event-ID; excludes since",
    ),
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
    let wants_initial = query.flag("initial")?.unwrap_or(false);
    if wants_initial && query.get("since").is_some() {
        return Err(ApiError::invalid("initial and since cannot be combined: to resume, send Last-Event-ID"));
    }
    let known = last_id(request.headers())?.map_or_else(|| query.number("since"), |id| Ok(Some(id)))?.map(Revision);
    let slot = app.strong_watchers.slot()?;
    let opened = timeout(OPEN_TIMEOUT, app.open_watch(known, wants_initial)).await;
    let (present, known) = opened.map_err(|_| StrongError::NoMajority { write: false })??;
    let since = known.unwrap_or(present);
    let prefix = Bytes::from(prefix);
    let subscription = app.strong_watchers.subscribe(slot, prefix.clone(), since, present);
    let first = match known {
        None if wants_initial => Next::Initial(KeyRange::with_prefix(prefix)),
        // It confirms that the client will receive every later change.
        _ => Next::Event(Event::progress(since)),
    };
    let watch = Watch { watchers: app.strong_watchers.clone(), since, subscription };
    let events = stream::unfold(Some((watch, first)), Watch::next);
    let frames = events.flat_map(|event| stream::iter(event.frames())).map(Ok::<_, Infallible>);
    Ok(event_stream(Body::from_stream(frames.take_until(app.until_stopping()))))
}

/// The stream of one watch.
struct Watch {
    watchers: Arc<Watchers>,
    since: Revision,
    subscription: Subscription,
}

/// What a watch sends next.
enum Next {
    /// The rest of the keys that exist at its start.
    Initial(KeyRange),
    Event(Event),
    Changes,
}

impl Watch {
    /// Returns the next event, and the state unless that event is the last one.
    async fn next(state: Option<(Self, Next)>) -> Option<(Event, Option<(Self, Next)>)> {
        let (watch, mut next) = state?;
        loop {
            match next {
                Next::Initial(range) => {
                    let (event, from) = match watch.watchers.initial_page(range.clone(), watch.since).await {
                        Ok(page) => page,
                        Err(error) => return Some((Event::end(&error), None)),
                    };
                    next = match from {
                        Some(from) => Next::Initial(KeyRange { from, ..range }),
                        None => Next::Event(Event::ready(watch.since)),
                    };
                    if let Some(event) = event {
                        return Some((event, Some((watch, next))));
                    }
                }
                Next::Event(event) => return Some((event, Some((watch, Next::Changes)))),
                Next::Changes => {
                    return Some(match watch.subscription.next().await {
                        ControlFlow::Continue(event) => (event, Some((watch, Next::Changes))),
                        ControlFlow::Break(event) => (event, None),
                    });
                }
            }
        }
    }
}

fn last_id(headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let Some(value) = headers.get("last-event-id") else { return Ok(None) };
    let id = value.to_str().ok().and_then(|text| text.trim().parse().ok());
    id.map(Some).ok_or_else(|| ApiError::invalid("Last-Event-ID must be the id of an event: a revision"))
}

impl App {
    /// Returns the current revision, and the client's if the changes after it are available. If they are not, it fails,
    /// unless the client can start over.
    async fn open_watch(
        &self,
        known: Option<Revision>,
        can_start_over: bool,
    ) -> Result<(Revision, Option<Revision>), ApiError> {
        let _turn = self.strong_watchers.opening_turn().await;
        let present = self.revision_at(ReadConsistency::Now).await??;
        let Some(earlier) = known.filter(|known| *known != present) else { return Ok((present, known)) };
        match self.revision_at(ReadConsistency::At(earlier)).await? {
            Ok(_) => Ok((present, known)),
            Err(StrongError::Compacted { .. } | StrongError::Future { .. }) if can_start_over => Ok((present, None)),
            Err(error) => Err(error.into()),
        }
    }

    async fn revision_at(&self, at: ReadConsistency) -> Result<Result<Revision, StrongError>, ApiError> {
        let range = KeyRange { from: Bytes::new(), to: Some(Bytes::new()) };
        let list = StrongQuery::List { range, at, limit: 1 };
        Ok(self.strong_reply(list, Some(OPEN_TIMEOUT)).await?.map(|response| response.revision))
    }
}
