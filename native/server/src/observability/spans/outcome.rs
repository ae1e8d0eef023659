//! What a collector's response means for the exported spans, by the specification of OTLP/HTTP.

use std::time::{Duration, SystemTime};

use hyper::header::{CONTENT_TYPE, HeaderName, RETRY_AFTER};
use hyper::{HeaderMap, StatusCode};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;

use crate::outbound::{RemoteResponse, excerpt};

pub(super) const PROTOBUF: &str = "application/x-protobuf";

const RETRYABLE: [StatusCode; 4] = [
    StatusCode::TOO_MANY_REQUESTS,
    StatusCode::BAD_GATEWAY,
    StatusCode::SERVICE_UNAVAILABLE,
    StatusCode::GATEWAY_TIMEOUT,
];
/// Shorter words of a header's value are no secrets, and would match by chance.
const SECRET_BYTES_MIN: usize = 4;

/// The outcome of one export.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The collector has all spans, and may have a warning.
    Accepted { warning: Option<String> },
    /// This many spans must not be retried.
    Rejected { spans: u64, cause: String },
    /// All spans may be retried, after at least this delay.
    Retry { after: Duration, cause: String },
}

/// `google.rpc.Status`, the body of an error.
#[derive(Message)]
struct Status {
    #[prost(string, tag = "2")]
    message: String,
}

impl Outcome {
    /// Judges the response to a request with this many spans, and these configured headers.
    pub(super) fn of(response: &RemoteResponse, spans: u64, sent: &HeaderMap) -> Self {
        let status = response.status();
        let header = |name: HeaderName| response.headers().get(name).and_then(|value| value.to_str().ok());
        let content_type = header(CONTENT_TYPE).and_then(|text| text.split(';').next()).unwrap_or_default().trim();
        let is_protobuf = content_type.eq_ignore_ascii_case(PROTOBUF);
        if !status.is_success() {
            let body = response.body().as_deref().unwrap_or_default();
            let message = match Status::decode(body) {
                Ok(error) if is_protobuf => error.message,
                _ => String::from_utf8_lossy(body).into_owned(),
            };
            let cause = format!("status {status}: {}", quote(message, sent));
            if RETRYABLE.contains(&status) {
                return Self::Retry { after: header(RETRY_AFTER).and_then(delay).unwrap_or_default(), cause };
            }
            return Self::Rejected { spans, cause };
        }
        let body = response.body().as_deref().ok().filter(|body| is_protobuf || body.is_empty());
        let Some(decoded) = body.and_then(|body| ExportTraceServiceResponse::decode(body).ok()) else {
            let content_type = quote(content_type.into(), sent);
            let cause = format!("the response of type {content_type} is not OTLP: check the collector's port and path");
            return Self::Rejected { spans, cause };
        };
        let partial = decoded.partial_success.unwrap_or_default();
        let has_message = !partial.error_message.is_empty();
        let message = quote(partial.error_message, sent);
        match u64::try_from(partial.rejected_spans) {
            Ok(rejected @ 1..) => {
                Self::Rejected { spans: rejected.min(spans), cause: format!("it has rejected some of them: {message}") }
            }
            _ => Self::Accepted { warning: has_message.then_some(message) },
        }
    }
}

/// Parses `Retry-After`: seconds or a date.
fn delay(text: &str) -> Option<Duration> {
    match text.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok(),
    }
}

/// Quotes a collector's text for the log, without any credentials that it repeats.
fn quote(mut text: String, sent: &HeaderMap) -> String {
    for value in sent.values() {
        let value = String::from_utf8_lossy(value.as_bytes());
        for word in value.split_whitespace().filter(|word| word.len() >= SECRET_BYTES_MIN) {
            text = text.replace(word, "***");
        }
    }
    format!("{:?}", excerpt(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use hyper::Response;
    use hyper::header::{AUTHORIZATION, HeaderValue};

    use super::*;

    /// Returns the outcome of an export of five spans with a token.
    fn outcome(status: u16, (name, value): (HeaderName, &str), body: &'static [u8]) -> Outcome {
        let response = Response::builder().status(status).header(name, value).body(Ok(Bytes::from_static(body)));
        let sent = HeaderMap::from_iter([(AUTHORIZATION, HeaderValue::from_static("Bearer sesame"))]);
        Outcome::of(&response.expect("valid"), 5, &sent)
    }

    #[test]
    fn only_four_statuses_are_retried() {
        for status in 300..600 {
            let is_retried = matches!(outcome(status, (RETRY_AFTER, "1"), b""), Outcome::Retry { .. });
            assert_eq!(is_retried, [429, 502, 503, 504].contains(&status), "{status}");
        }
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let date = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(100));
        for (header, seconds) in [("7", 7..=7), (&*date, 50..=100), ("soon", 0..=0)] {
            let found = outcome(503, (RETRY_AFTER, header), b"");
            assert!(matches!(found, Outcome::Retry { after, .. } if seconds.contains(&after.as_secs())), "{found:?}");
        }
    }

    #[test]
    fn a_success_is_empty_or_protobuf() {
        assert_eq!(outcome(200, (CONTENT_TYPE, "text/plain"), b""), Outcome::Accepted { warning: None });
        assert_eq!(outcome(200, (CONTENT_TYPE, PROTOBUF), b"\x0a\x00"), Outcome::Accepted { warning: None });
        for content_type in ["text/html", PROTOBUF] {
            assert!(matches!(
                outcome(200, (CONTENT_TYPE, content_type), b"<html>"),
                Outcome::Rejected { spans: 5, .. }
            ));
        }
    }

    #[test]
    fn a_partial_success_has_a_count_and_a_message() {
        let rejected = Outcome::Rejected { spans: 2, cause: r#"it has rejected some of them: "old""#.into() };
        assert_eq!(outcome(200, (CONTENT_TYPE, PROTOBUF), b"\x0a\x07\x08\x02\x12\x03old"), rejected);
        let accepted = Outcome::Accepted { warning: Some(r#""old""#.into()) };
        assert_eq!(outcome(200, (CONTENT_TYPE, PROTOBUF), b"\x0a\x05\x12\x03old"), accepted);
    }

    #[test]
    fn an_error_is_quoted_without_the_credentials() {
        let rejected = Outcome::Rejected { spans: 5, cause: r#"status 401 Unauthorized: "not ***""#.into() };
        assert_eq!(outcome(401, (CONTENT_TYPE, PROTOBUF), b"\x08\x10\x12\x0anot sesame"), rejected);
        assert_eq!(outcome(401, (CONTENT_TYPE, "text/plain"), b"not sesame"), rejected);
    }
}
