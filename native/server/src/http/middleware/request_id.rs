//! Request ids, which appear in a response header and in the logs of every node that works on the request. A client may
//! supply its own, so that one id can cover several requests.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use quorate_core::id::TraceId;

use super::traceparent;
use crate::observability::trace::{RequestName, Span, WholeTraceId};

/// The header, in requests and responses.
const HEADER: HeaderName = HeaderName::from_static("x-request-id");
/// The number of hexadecimal digits in an id.
const DIGITS: usize = 16;

/// Returns the id that the client sent, or else the last digits of its trace id, or else a new one.
pub(crate) fn name(headers: &HeaderMap) -> RequestName {
    let given = headers.get(HEADER).and_then(|value| parse(value.to_str().ok()?));
    let parent = traceparent::parent_of(headers);
    let id = given.or_else(|| shortened(parent?.trace)).unwrap_or_else(fresh);
    RequestName { id, span: parent.map(Span::child) }
}

/// Adds the id to a response.
pub(crate) fn insert(headers: &mut HeaderMap, name: RequestName) {
    headers.insert(HEADER, HeaderValue::from_bytes(&digits(name.id)).expect("digits fit a header"));
    if let Some(span) = name.span {
        traceparent::insert(headers, span);
    }
}

/// Returns an id's hexadecimal digits. Every response needs them, and this is faster than formatting.
fn digits(id: TraceId) -> [u8; DIGITS] {
    let bytes = id.0.to_be_bytes();
    std::array::from_fn(|at| b"0123456789abcdef"[usize::from(bytes[at / 2] >> (4 - at % 2 * 4) & 0xf)])
}

/// Returns the last 16 digits of a trace id. Tracers with shorter ids pad them with leading zeros.
fn shortened(trace: WholeTraceId) -> Option<TraceId> {
    let last = u64::try_from(trace.0 & u128::from(u64::MAX)).expect("it has 64 bits");
    (last != 0).then_some(TraceId(last))
}

/// Parses the first 16 digits of a hexadecimal id. It may be longer or contain hyphens, as proxy ids and UUIDs do.
fn parse(text: &str) -> Option<TraceId> {
    let digits: String = text.chars().filter(|c| *c != '-').collect();
    if digits.len() < DIGITS || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u64::from_str_radix(&digits[..DIGITS], 16).ok().map(TraceId)
}

/// Returns a new id. The counter starts at a random number, so that processes do not issue the same ids.
fn fresh() -> TraceId {
    static NEXT: LazyLock<AtomicU64> = LazyLock::new(|| AtomicU64::new(RandomState::new().hash_one("request")));
    TraceId(NEXT.fetch_add(1, Ordering::Relaxed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_the_first_sixteen_hexadecimal_digits() {
        for (text, expected) in [
            ("00000000000000ff", Some("00000000000000ff")),
            ("550E8400-e29b-41d4-a716-446655440000", Some("550e8400e29b41d4")),
            ("4bf92f3577b34da6a3ce929d0e0e4736", Some("4bf92f3577b34da6")),
            ("ff", None),
            ("order-4711-of-tuesday", None),
            ("äöüäöüäöüäöüäöüäöü", None),
            ("", None),
        ] {
            assert_eq!(parse(text).map(|name| name.to_string()).as_deref(), expected, "{text}");
            assert_eq!(parse(text).map(digits).as_ref().map(|digits| &digits[..]), expected.map(str::as_bytes));
        }
    }

    #[test]
    fn a_request_without_an_id_gets_a_new_one() {
        let headers = HeaderMap::new();
        assert_ne!(name(&headers).id, name(&headers).id);
        assert!(name(&headers).span.is_none());
    }

    #[test]
    fn the_trace_id_is_used_unless_the_client_sends_a_request_id() {
        let mut headers = HeaderMap::new();
        let traced = HeaderValue::from_static("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
        headers.insert("traceparent", traced);
        let [one, other] = [name(&headers), name(&headers)];
        assert_eq!([one.id, other.id].map(|id| id.to_string()), ["a3ce929d0e0e4736"; 2]);
        assert_ne!(one.span.map(|span| span.id), other.span.map(|span| span.id), "each request has its own span");
        let mut response_headers = HeaderMap::new();
        insert(&mut response_headers, one);
        let header = response_headers["traceresponse"].to_str().expect("text");
        assert!(header.starts_with("00-4bf92f3577b34da6a3ce929d0e0e4736-") && header.len() == 55, "{header}");

        headers.insert(HEADER, HeaderValue::from_static("00000000000000ff"));
        let named = name(&headers);
        assert_eq!((named.id, named.span.map(|span| span.trace)), (TraceId(255), one.span.map(|span| span.trace)));
        assert_eq!(shortened(WholeTraceId(1 << 64)), None, "zero is not a valid id");
    }
}
