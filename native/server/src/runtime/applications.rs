//! Delivers the cluster's user events to subscribers, and its queries to the applications that handle them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use hyper::header::CONTENT_TYPE;
use quorate_core::broadcast::{QueryId, UserEvent};
use quorate_core::id::{EventName, NodeId};
use quorate_core::limits::EVENT_BYTES_MAX;
use serde_json::value::RawValue;
use tokio::runtime::Handle;
use tokio::sync::{broadcast, mpsc};

use super::ReceivedEvent;
use super::input::ControlInput;
use crate::config::{Remote, Settings};
use crate::outbound::FailureLog;

/// The response that only confirms the receipt of a query.
const NULL: Bytes = Bytes::from_static(b"null");

pub(super) struct Applications {
    events: broadcast::Sender<ReceivedEvent>,
    handlers: BTreeMap<EventName, Arc<Handler>>,
    control: mpsc::WeakSender<ControlInput>,
    runtime: Handle,
}

struct Handler {
    remote: Remote,
    failures: FailureLog,
}

/// A query that this node has received.
pub(super) struct IncomingQuery {
    pub(super) from: NodeId,
    pub(super) id: QueryId,
    pub(super) name: EventName,
    pub(super) payload: Bytes,
    pub(super) timeout: Duration,
}

impl Applications {
    /// Must be called inside a tokio runtime.
    pub(super) fn new(
        settings: &Settings,
        events: broadcast::Sender<ReceivedEvent>,
        control: mpsc::WeakSender<ControlInput>,
    ) -> Self {
        let handler = |remote: &Remote| Arc::new(Handler { remote: remote.clone(), failures: FailureLog::default() });
        let handlers =
            settings.integrations.query_handlers.iter().map(|(name, remote)| (name.clone(), handler(remote)));
        Self { events, handlers: handlers.collect(), control, runtime: Handle::current() }
    }

    pub(super) fn deliver_event(&self, event: UserEvent, is_late: bool) {
        // There may be no subscribers.
        let _ = self.events.send(ReceivedEvent { event: event.into(), is_late });
    }

    /// Sends the response to the control plane once it is known. The core bounds the number of queries in flight.
    pub(super) fn deliver_query(&self, query: IncomingQuery) {
        let (handler, control) = (self.handlers.get(&query.name).cloned(), self.control.clone());
        self.runtime.spawn(async move {
            let payload = match handler {
                Some(handler) => {
                    let (result, url) = (handler.call(&query).await, &handler.remote.url);
                    handler.failures.note(format_args!("get a response to the query {} from {url}", query.name), result)
                }
                None => Some(NULL),
            };
            let input = match payload {
                Some(payload) => ControlInput::Respond { to: query.from, id: query.id, payload },
                None => ControlInput::QueryFailed { from: query.from, id: query.id },
            };
            control.upgrade()?.send(input).await.ok()
        });
    }
}

impl Handler {
    async fn call(&self, query: &IncomingQuery) -> Result<Bytes, String> {
        let request =
            self.remote.request(Method::POST, &self.remote.url.target).header(CONTENT_TYPE, "application/json");
        let request = request.header("x-quorate-from", query.from.as_str());
        let body = self.remote.send(request, query.payload.clone(), query.timeout, EVENT_BYTES_MAX).await?;
        if body.is_empty() {
            return Ok(NULL);
        }
        serde_json::from_slice::<&RawValue>(&body).map_err(|error| format!("its body is not JSON: {error}"))?;
        Ok(body)
    }
}
