//! The routes that broadcast user events and queries, and stream the events that this node receives. Payloads are
//! opaque JSON.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use hyper::StatusCode;
use quorate_api::{
    QueryHealth, QueryReply, QueryRequest, QueryResponse, QueryTargets, UserEventMessage, UserEventRequest,
    UserEventResponse,
};
use quorate_core::broadcast::{Audience, EventTimestamp, Health, Reply, UserEvent};
use quorate_core::id::{EventName, NodeId};
use serde_json::value::{RawValue, to_raw_value};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, timeout_at};

use crate::http::App;
use crate::http::common::convert::strings;
use crate::http::common::departure::unless_gone;
use crate::http::common::error::ApiError;
use crate::http::common::event_source::event_stream;
use crate::http::common::json_body::Form;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::limits::LISTENERS_MAX;
use crate::runtime::ReceivedEvent;

/// The maximum body size of an event. The core has its own limit on the content.
const EVENT_BODY_BYTES_MAX: usize = 64 * 1_024;
/// The maximum body size of a query, which may list every member.
const QUERY_BODY_BYTES_MAX: usize = 256 * 1_024;
/// The default time that a query waits for responses.
const QUERY_TIMEOUT_MS: u64 = 5_000;
/// The idle time after which a keep-alive is sent, so that proxies keep the connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// The keep-alive: an empty comment.
const KEEP_ALIVE: &str = ":\n\n";

impl Form<'_> for UserEventRequest<EventName> {
    const FORMAT: &'static str = r#"{"name": NAME, "payload": ANY JSON}"#;
}

impl Form<'_> for QueryRequest<EventName, NodeId> {
    const FORMAT: &'static str =
        r#"{"name": NAME, "payload": ANY JSON, "timeout_ms": NUMBER, "to": {"nodes": [..], "tags": {..}}}"#;
}

/// Broadcasts a user event.
pub(crate) async fn fire(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let UserEventRequest::<EventName> { name, payload } = app.read_json(request, EVENT_BODY_BYTES_MAX).await?;
    let timestamp = app.runtime.fire(name.clone(), bytes_of(payload)).await.ok_or_else(ApiError::interrupted)??;
    let sent = UserEventResponse {
        id: id_text(&timestamp),
        name: name.into(),
        node_id: timestamp.origin.into(),
        time: timestamp.time,
    };
    Ok(response::json_with(StatusCode::ACCEPTED, &sent))
}

/// Broadcasts a query. Responds once all targets have responded, or at the timeout.
pub(crate) async fn send_query(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let QueryRequest::<EventName, NodeId> { name, payload, timeout_ms, to } =
        app.read_json(request, QUERY_BODY_BYTES_MAX).await?;
    let to = match to {
        QueryTargets { tags: None, nodes: None } => Audience::All,
        QueryTargets { tags: Some(tags), nodes: None } => Audience::Tags(tags),
        QueryTargets { tags: None, nodes: Some(nodes) } => Audience::Nodes(nodes),
        QueryTargets { tags: Some(_), nodes: Some(_) } => {
            return Err(ApiError::invalid("\"to\" must have either \"tags\" or \"nodes\", not both"));
        }
    };
    let timeout = Duration::from_millis(timeout_ms.unwrap_or(QUERY_TIMEOUT_MS));
    let request = quorate_core::broadcast::QueryRequest { name: name.clone(), payload: bytes_of(payload), timeout, to };
    let result = unless_gone(app.runtime.send_query(request)).await;
    if result.is_err() {
        app.runtime.cancel_abandoned_queries().await;
    }
    let result = result?.ok_or_else(ApiError::interrupted)??;
    let replies = result.replies.into_iter().map(|(node, reply)| (node.into(), query_reply(reply))).collect();
    Ok(response::json(&QueryResponse { name: name.into(), replies, missing: strings(result.missing) }))
}

fn query_reply(reply: Reply) -> QueryReply {
    match reply {
        Reply::Response(bytes) => {
            let (payload, payload_base64) = json_or_base64(&bytes);
            QueryReply { payload, payload_base64, unknown: false }
        }
        Reply::Health(Health { is_ready, local_health, alive, suspect, dead }) => {
            let health = QueryHealth { ready: is_ready, local_health, alive, suspected: suspect, dead };
            QueryReply { payload: to_raw_value(&health).ok(), ..QueryReply::default() }
        }
        Reply::Unknown => QueryReply { unknown: true, ..QueryReply::default() },
        Reply::Failed => unreachable!("the core lists that member as missing"),
    }
}

/// Returns a payload as one line of JSON, or else in Base64.
fn json_or_base64(bytes: &Bytes) -> (Option<Box<RawValue>>, Option<String>) {
    // In JSON, a line break is whitespace outside strings and cannot occur inside them.
    let text = std::str::from_utf8(bytes).ok().map(|text| text.replace(['\n', '\r'], " "));
    match text.and_then(|text| RawValue::from_string(text).ok()) {
        Some(json) => (Some(json), None),
        None => (None, Some(STANDARD.encode(bytes))),
    }
}

/// Streams this node's recent events, and then new ones unless `follow=false`. A client that reads too slowly is
/// disconnected.
pub(crate) async fn listen(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let query = Query::of(request.uri())?;
    let name = query.get("name").map(EventName::new).transpose()?;
    let follow = query.flag("follow")?.unwrap_or(true);
    if app.runtime.listeners() >= LISTENERS_MAX {
        return Err(ApiError::too_many(LISTENERS_MAX, "event listeners"));
    }
    let (remembered, live) = app.runtime.listen().await?;
    let live = follow.then_some(live);
    let lines = lines(name, remembered, live).take_until(app.until_stopping());
    Ok(event_stream(Body::from_stream(lines)))
}

/// Returns the stream of server-sent events, without duplicates.
fn lines(
    name: Option<EventName>,
    remembered: Vec<Arc<UserEvent>>,
    live: Option<broadcast::Receiver<ReceivedEvent>>,
) -> impl Stream<Item = Result<String, Infallible>> {
    let shown = remembered.iter().map(|event| event.stamp.clone()).collect();
    let has_name = |event: &&Arc<UserEvent>| name.as_ref().is_none_or(|name| event.name == *name);
    let wanted: Vec<String> = remembered.iter().filter(has_name).map(|event| text(event, true)).collect();
    let listener = live.map(|live| Listener { name, shown, live });
    // An initial keep-alive confirms the subscription at once.
    let first = stream::iter(std::iter::once(KEEP_ALIVE.to_owned()).chain(wanted));
    let rest = async |listener: Option<Listener>| {
        let (line, listener) = listener?.next().await?;
        Some((line, Some(listener)))
    };
    first.chain(stream::unfold(listener, rest)).map(Ok)
}

/// A subscriber to live events.
struct Listener {
    name: Option<EventName>,
    /// The recent events that were sent at the start, which must not be repeated.
    shown: BTreeSet<EventTimestamp>,
    live: broadcast::Receiver<ReceivedEvent>,
}

impl Listener {
    fn has_name(&self, event: &UserEvent) -> bool {
        self.name.as_ref().is_none_or(|name| event.name == *name)
    }

    /// Waits for the next event or keep-alive. Returns `None` if the subscriber lags too far or the node shuts down.
    async fn next(mut self) -> Option<(String, Self)> {
        let until = Instant::now() + KEEP_ALIVE_INTERVAL;
        loop {
            match timeout_at(until, self.live.recv()).await {
                Ok(Ok(ReceivedEvent { event, is_late })) => {
                    if self.has_name(&event) && !self.shown.remove(&event.stamp) {
                        return Some((text(&event, is_late), self));
                    }
                }
                Ok(Err(RecvError::Lagged(_) | RecvError::Closed)) => return None,
                Err(_) => return Some((KEEP_ALIVE.to_owned(), self)),
            }
        }
    }
}

fn text(event: &UserEvent, late: bool) -> String {
    let UserEvent { stamp: timestamp, name, payload } = event;
    let (payload, payload_base64) = json_or_base64(payload);
    let id = id_text(timestamp);
    let name = name.to_string();
    let node_id = timestamp.origin.to_string();
    let message = UserEventMessage { id, name, payload, payload_base64, node_id, time: timestamp.time, late };
    format!("data: {}\n\n", serde_json::to_string(&message).expect("all keys are strings"))
}

fn id_text(timestamp: &EventTimestamp) -> String {
    format!("{:016x}", timestamp.id)
}

fn bytes_of(payload: Option<Box<RawValue>>) -> Bytes {
    payload.map_or(Bytes::from_static(b"null"), |json| String::from(Box::<str>::from(json)).into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn received(number: u64, name: &str, payload: &'static [u8]) -> ReceivedEvent {
        let origin = NodeId::new("a").expect("a good name");
        let timestamp = EventTimestamp { time: number, origin, id: number };
        let name = EventName::new(name).expect("a good name");
        ReceivedEvent {
            event: Arc::new(UserEvent { stamp: timestamp, name, payload: Bytes::from_static(payload) }),
            is_late: false,
        }
    }

    fn data(lines: &str) -> Option<serde_json::Value> {
        let json = lines.strip_prefix("data: ")?.strip_suffix("\n\n")?;
        assert!(!json.contains('\n') && !json.contains('\r'), "one line: {json}");
        Some(serde_json::from_str(json).expect("JSON"))
    }

    #[tokio::test(start_paused = true)]
    async fn recent_events_come_first_and_none_is_duplicated() {
        let (sender, live) = broadcast::channel(8);
        let old = received(1, "deploy", b"{\"a\":\r\n1}");
        let lines = lines(Some(EventName::new("deploy").expect("a good name")), vec![old.event.clone()], Some(live));
        for event in [old, received(2, "other", b"2"), received(3, "deploy", b"\xff")] {
            sender.send(event).expect("a receiver exists");
        }
        drop(sender);
        let lines: Vec<_> = lines.filter_map(async |line| data(&line.expect("never fails"))).collect().await;
        let [first, second] = &lines[..] else { panic!("{lines:?}") };
        assert_eq!((&first["payload"], &first["late"], &first["time"]), (&json!({"a": 1}), &json!(true), &json!(1)));
        assert_eq!((&second["payload_base64"], &second["late"]), (&json!("/w=="), &json!(false)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_listener_is_disconnected_but_an_idle_one_is_not() {
        let (sender, live) = broadcast::channel(2);
        let lines = lines(None, Vec::new(), Some(live));
        tokio::pin!(lines);
        for _ in 0..3 {
            assert_eq!(lines.next().await, Some(Ok(KEEP_ALIVE.to_owned())));
        }
        for number in 0..5 {
            sender.send(received(number, "deploy", b"1")).expect("a receiver exists");
        }
        assert_eq!(lines.next().await, None);
    }
}
