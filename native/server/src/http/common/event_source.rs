//! Responses for a browser's `EventSource` that watches strong keys.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use hyper::StatusCode;
use hyper::header::{ACCEPT, CACHE_CONTROL, CONNECTION, HeaderValue};

use super::departure::end_on_departure;

const PATH: &str = "/api/v1/strong/watch";
const EVENT_STREAM: &str = "text/event-stream";

/// Returns a stream of events that lasts only as long as its client.
pub(crate) fn event_stream(body: Body) -> Response {
    with_headers(end_on_departure(body))
}

fn with_headers(body: Body) -> Response {
    let mut response = super::response::typed(EVENT_STREAM, body);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Returns true if a request opens a watch in the way of a browser's `EventSource`.
pub(crate) fn is_event_source(request: &Request) -> bool {
    request.uri().path() == PATH && request.headers().get(ACCEPT).is_some_and(|accept| accept == EVENT_STREAM)
}

/// Returns the response that an `EventSource` gets instead of a temporary failure: it reconnects after a stream ends,
/// but never after a status other than 200.
pub(crate) fn reconnect_instead_of(status: StatusCode) -> Option<Response> {
    matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS).then(|| {
        // No empty line: it would dispatch an event without an id, which resets the client's last one.
        let mut response = with_headers(format!("retry: 1000\n: {status}\n").into());
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        response
    })
}
