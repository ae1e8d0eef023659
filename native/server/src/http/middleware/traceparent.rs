//! The W3C Trace Context headers, which link a request to the traces of other services. A request carries
//! `traceparent` and `tracestate`, and its response `traceresponse`.

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use quorate_core::id::TraceId;

use crate::observability::trace::{Span, WholeTraceId};

const PARENT: HeaderName = HeaderName::from_static("traceparent");
const STATE: HeaderName = HeaderName::from_static("tracestate");
const RESPONSE: &str = "traceresponse";

/// The most bytes and entries of `tracestate` that a span keeps, as the specification allows.
const STATE_BYTES_MAX: usize = 512;
const STATE_ENTRIES_MAX: usize = 32;

/// The supported version of the header. Others may have more fields at the end.
const VERSION: &str = "00";
/// The version that the specification forbids.
const NO_VERSION: &str = "ff";

/// Returns the caller's span. A malformed or repeated header counts as absent.
pub(crate) fn parent_of(headers: &HeaderMap) -> Option<Span> {
    let mut all = headers.get_all(PARENT).iter();
    let (one, None) = (all.next()?, all.next()) else { return None };
    parse(one.to_str().ok()?)
}

/// Returns the well-formed entries of all `tracestate` headers, without those that exceed the limits.
pub(crate) fn state_of(headers: &HeaderMap) -> String {
    let values = headers.get_all(STATE).iter().filter_map(|value| value.to_str().ok());
    let is_entry =
        |entry: &&str| entry.split_once('=').is_some_and(|(key, value)| !key.is_empty() && !value.is_empty());
    let mut state = String::new();
    for entry in values.flat_map(|value| value.split(',')).map(str::trim).filter(is_entry).take(STATE_ENTRIES_MAX) {
        let separator = if state.is_empty() { "" } else { "," };
        if state.len() + separator.len() + entry.len() <= STATE_BYTES_MAX {
            state.extend([separator, entry]);
        }
    }
    state
}

/// Adds the trace id and this node's span id to a response.
pub(crate) fn insert(headers: &mut HeaderMap, span: Span) {
    let text = format!("{VERSION}-{}-{}-{:02x}", span.trace, span.id, u8::from(span.is_sampled));
    headers.insert(RESPONSE, HeaderValue::try_from(text).expect("digits fit a header"));
}

/// Parses `VERSION-TRACE-PARENT-FLAGS`, all in hexadecimal.
fn parse(text: &str) -> Option<Span> {
    let mut fields = text.trim().split('-');
    let version = digits(fields.next()?, 2)?;
    let trace = digits(fields.next()?, 32)?;
    let parent = digits(fields.next()?, 16)?;
    let flags = u8::from_str_radix(digits(fields.next()?, 2)?, 16).ok()?;
    let has_known_fields = version != NO_VERSION && (version != VERSION || fields.next().is_none());
    let is_zero = |digits: &str| digits.bytes().all(|digit| digit == b'0');
    if !has_known_fields || is_zero(trace) || is_zero(parent) {
        return None;
    }
    let trace = u128::from_str_radix(trace, 16).ok()?;
    let id = u64::from_str_radix(parent, 16).ok()?;
    Some(Span { trace: WholeTraceId(trace), id: TraceId(id), parent: None, is_sampled: flags & 1 == 1 })
}

/// Returns the field if it consists of `count` lower-case hexadecimal digits.
fn digits(field: &str, count: usize) -> Option<&str> {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    (field.len() == count && field.bytes().all(is_digit)).then_some(field)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: WholeTraceId = WholeTraceId(0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736);

    #[test]
    fn tracestate_is_joined_and_bounded() {
        let mut headers = HeaderMap::new();
        for value in ["a=1, ,broken".to_owned(), format!("long={}", "x".repeat(STATE_BYTES_MAX)), "b=2".to_owned()] {
            headers.append(STATE, HeaderValue::try_from(value).expect("text"));
        }
        assert_eq!(state_of(&headers), "a=1,b=2");
    }

    #[test]
    fn traceparent_is_parsed_as_the_w3c_specifies() {
        for (text, is_good, about) in [
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", true, "sampled"),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00", true, "not sampled"),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-ff", true, "flags of the future"),
            (" 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01 ", true, "spaces around it"),
            ("cc-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", true, "a version of the future"),
            ("cc-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more", true, "fields of the future"),
            ("cc-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01.more", false, "flags without an end"),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more", false, "version 00 has four fields"),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-", false, "version 00 has four fields"),
            ("ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", false, "the forbidden version"),
            ("0-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", false, "a short version"),
            ("00-00000000000000000000000000000000-00f067aa0ba902b7-01", false, "no trace"),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", false, "no parent"),
            ("00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01", false, "capitals"),
            ("00-4bf92f3577b34da6a3ce929d0e0e473-00f067aa0ba902b7-01", false, "a short trace id"),
            ("00-4bf92f3577b34da6a3ce929d0e0e47366-00f067aa0ba902b7-01", false, "a long trace id"),
            ("00-4bf92f3577b34da6a3ce929d0e0e473.-00f067aa0ba902b7-01", false, "a sign that is no digit"),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b-01", false, "a short parent"),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-1", false, "short flags"),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7", false, "no flags"),
            ("4bf92f3577b34da6a3ce929d0e0e4736", false, "a trace id alone"),
            ("", false, "nothing"),
        ] {
            assert_eq!(parse(text).map(|span| span.trace), is_good.then_some(TRACE), "{about}: {text}");
        }
    }

    #[test]
    fn two_headers_count_as_none() {
        let mut headers = HeaderMap::new();
        assert_eq!(parent_of(&headers), None);
        let good = HeaderValue::from_static("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
        headers.append(PARENT, good.clone());
        assert_eq!(parent_of(&headers).map(|span| span.trace), Some(TRACE));
        headers.append(PARENT, good);
        assert_eq!(parent_of(&headers), None);
    }
}
