//! Ends the requests that wait for long as soon as their client has gone. Other requests run to their end, because a client
//! may send a write and leave.

use std::task::Poll;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, stream};

use super::error::ApiError;
use crate::listener::Presence;

/// A comment in an event stream. It has no empty line, which would dispatch an event.
const PROBE: Bytes = Bytes::from_static(b":\n");

/// Runs `work`, and drops it if the client goes first. No client receives that error.
pub(crate) async fn unless_gone<T>(work: impl Future<Output = T>) -> Result<T, ApiError> {
    let client = Presence::current();
    tokio::select! {
        biased;
        done = work => Ok(done),
        () = client.until_gone() => Err(ApiError::invalid("the client has closed the connection")),
    }
}

/// Makes a stream of server-sent events end when its client has gone. The stream must not pause within a line.
pub(super) fn end_on_departure(body: Body) -> Body {
    let client = Presence::current();
    let closing = client.clone();
    let mut closed = async move { closing.until_closed().await }.boxed().fuse();
    let mut events = body.into_data_stream();
    let probed = stream::poll_fn(move |context| match events.poll_next_unpin(context) {
        Poll::Pending => closed.poll_unpin(context).map(|()| Some(Ok(PROBE))),
        ready => ready,
    });
    Body::from_stream(probed.take_until(async move { client.until_reset().await }))
}
