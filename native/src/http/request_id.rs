//! The name of a request, which the log lines of every node have that does something for it, and the answer's header. A name
//! that the client gave is taken over, so that one name can stand for all that a program did.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use quorate_core::id::TraceId;

use super::traceparent;
use crate::trace::{RequestName, Span, WholeTraceId};

/// The header, in requests and in answers.
const HEADER: HeaderName = HeaderName::from_static("x-request-id");
/// How many digits a name has.
const DIGITS: usize = 16;

/// The name that a request brings along, else the last digits of its trace id, else a new one.
pub(crate) fn name(headers: &HeaderMap) -> RequestName {
    let given = headers.get(HEADER).and_then(|value| parse(value.to_str().ok()?));
    let trace = traceparent::trace_of(headers);
    let id = given.or_else(|| shortened(trace?)).unwrap_or_else(fresh);
    RequestName { id, span: trace.map(|trace| Span { trace, id: fresh() }) }
}

/// Puts the name into an answer.
pub(crate) fn insert(headers: &mut HeaderMap, name: RequestName) {
    headers.insert(HEADER, HeaderValue::from_bytes(&digits(name.id)).expect("digits fit a header"));
    if let Some(span) = name.span {
        traceparent::insert(headers, span);
    }
}

/// A name as it is displayed. Every answer has one, and this is faster than formatting.
fn digits(id: TraceId) -> [u8; DIGITS] {
    let bytes = id.0.to_be_bytes();
    std::array::from_fn(|at| b"0123456789abcdef"[usize::from(bytes[at / 2] >> (4 - at % 2 * 4) & 0xf)])
}

/// The last 16 digits of a trace id. Programs with shorter ids have them there, and zeros before.
fn shortened(trace: WholeTraceId) -> Option<TraceId> {
    let last = u64::try_from(trace.0 & u128::from(u64::MAX)).expect("it has 64 bits");
    (last != 0).then_some(TraceId(last))
}

/// The first digits of a hexadecimal name, be it longer or in groups: so proxies and UUIDs have them.
fn parse(text: &str) -> Option<TraceId> {
    let digits: String = text.chars().filter(|c| *c != '-').collect();
    if digits.len() < DIGITS || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u64::from_str_radix(&digits[..DIGITS], 16).ok().map(TraceId)
}

/// Counts from a random number, so that no two processes give one name.
fn fresh() -> TraceId {
    static NEXT: LazyLock<AtomicU64> = LazyLock::new(|| AtomicU64::new(RandomState::new().hash_one("request")));
    TraceId(NEXT.fetch_add(1, Ordering::Relaxed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_sixteen_hexadecimal_digits_and_may_be_the_beginning_of_more() {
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
    fn a_request_without_a_name_gets_a_new_one() {
        let headers = HeaderMap::new();
        assert_ne!(name(&headers).id, name(&headers).id);
        assert!(name(&headers).span.is_none());
    }

    #[test]
    fn a_trace_names_the_request_unless_the_client_does() {
        let mut headers = HeaderMap::new();
        let traced = HeaderValue::from_static("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
        headers.insert("traceparent", traced);
        let [one, other] = [name(&headers), name(&headers)];
        assert_eq!([one.id, other.id].map(|id| id.to_string()), ["a3ce929d0e0e4736"; 2]);
        assert_ne!(one.span.map(|span| span.id), other.span.map(|span| span.id), "each is a step of its own");
        let mut answer = HeaderMap::new();
        insert(&mut answer, one);
        let told = answer["traceresponse"].to_str().expect("text");
        assert!(told.starts_with("00-4bf92f3577b34da6a3ce929d0e0e4736-") && told.len() == 55, "{told}");

        headers.insert(HEADER, HeaderValue::from_static("00000000000000ff"));
        let named = name(&headers);
        assert_eq!((named.id, named.span.map(|span| span.trace)), (TraceId(255), one.span.map(|span| span.trace)));
        assert_eq!(shortened(WholeTraceId(1 << 64)), None, "zeros are no name");
    }
}
