//! `/ws`: streams the live cluster events from `crate::dashboard` to dashboards and recorders. A slow client is
//! disconnected, so it never blocks the node.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade};
use axum::extract::{FromRequestParts as _, Request, State};
use axum::response::Response;
use futures_util::SinkExt as _;
use futures_util::stream::{SplitSink, StreamExt as _};
use quorate_core::view::WatchView;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::timeout;

use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::{App, ConnectionPermit};
use crate::limits::{VIEWER_MESSAGE_BYTES_MAX, VIEWERS_MAX};
use crate::observability::watch::{Place, Viewer};

/// The subprotocol to select if the client offers any. Browsers do, in order to send a token.
const PROTOCOL: &str = "quorate";
/// The time that the client has to receive a message, and the extra time per MiB.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);
const SEND_TIMEOUT_PER_MIB: Duration = Duration::from_secs(1);
/// The close code "Try Again Later", from the registry of RFC 6455.
const TRY_AGAIN: u16 = 1_013;
/// The close code for a revoked token.
const POLICY_VIOLATION: u16 = 1_008;
/// The close code for an invalid message.
const INVALID_PAYLOAD: u16 = 1_007;

/// Streams all events until either side closes the connection.
pub(crate) async fn watch(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (mut parts, _) = request.into_parts();
    let query = Query::of(&parts.uri)?;
    let last = match (query.number("stream")?, query.number("since")?) {
        (Some(stream), Some(seq)) => u32::try_from(stream).ok().map(|stream| Place { stream, seq }),
        _ => None,
    };
    let permit = parts.extensions.remove::<ConnectionPermit>();
    let upgrade = WebSocketUpgrade::from_request_parts(&mut parts, &()).await.map_err(|error| {
        ApiError::upgrade_required(
            "websocket",
            format!("this route requires a WebSocket: use ws:// instead of http:// ({error})"),
        )
    })?;
    let revoked = app.until_revoked(parts.extensions.remove());
    let viewer = app.runtime.watch(last).await.ok_or_else(|| ApiError::too_many(VIEWERS_MAX, "WebSocket viewers"))?;
    // A frame is buffered before the limit of messages applies.
    let upgrade = upgrade.max_frame_size(VIEWER_MESSAGE_BYTES_MAX).max_message_size(VIEWER_MESSAGE_BYTES_MAX);
    Ok(upgrade.protocols([PROTOCOL]).on_upgrade(async move |socket| {
        serve(socket, viewer, revoked).await;
        drop(permit);
    }))
}

async fn serve(socket: WebSocket, mut viewer: Viewer, revoked: impl Future<Output = ()>) {
    let mut revoked = pin!(revoked);
    let (mut to, mut from) = socket.split();
    for text in std::mem::take(&mut viewer.first) {
        if !send(&mut to, Message::Text(text)).await {
            return;
        }
    }
    let (code, reason) = loop {
        tokio::select! {
            () = &mut revoked => break (POLICY_VIOLATION, "the token was revoked"),
            live = viewer.live.recv() => match live {
                Ok(text) => {
                    if !send(&mut to, Message::Text(text)).await {
                        return;
                    }
                }
                Err(RecvError::Lagged(_)) => break (TRY_AGAIN, "the client reads too slowly: reconnect"),
                Err(RecvError::Closed) => return,
            },
            received = from.next() => match received {
                Some(Ok(Message::Text(text))) => match serde_json::from_str::<WatchView>(&text) {
                    Ok(wanted) => viewer.wants(wanted).await,
                    Err(_) => break (INVALID_PAYLOAD, "send {\"keys\": [KEY, ..], \"slice\": 0 to 63}, or nothing"),
                },
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                Some(Ok(Message::Binary(_))) => break (INVALID_PAYLOAD, "send JSON as text, or nothing"),
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
            },
        }
    };
    send(&mut to, Message::Close(Some(CloseFrame { code, reason: reason.into() }))).await;
}

/// Sends a message. Returns true if the client received it in time.
async fn send(to: &mut SplitSink<WebSocket, Message>, message: Message) -> bool {
    let bytes = if let Message::Text(text) = &message { text.len() } else { 0 };
    let limit = SEND_TIMEOUT + SEND_TIMEOUT_PER_MIB * u32::try_from(bytes >> 20).unwrap_or(u32::MAX);
    matches!(timeout(limit, to.send(message)).await, Ok(Ok(())))
}
