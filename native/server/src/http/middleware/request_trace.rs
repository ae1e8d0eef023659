//! The OpenTelemetry span of an HTTP request.

use std::time::Duration;

use hyper::{HeaderMap, Method, StatusCode};
use quorate_core::id::TraceId;

use super::traceparent;
use crate::epoch;
use crate::observability::spans::{Attribute, Recording, ServerSpan, Tracer};
use crate::observability::trace::{RequestName, Span};

/// A sampled request in progress.
pub(super) struct RequestTrace {
    recording: Recording,
    span: Span,
    trace_state: String,
    request_id: TraceId,
    start: Duration,
}

impl RequestTrace {
    /// Starts the span if the request is sampled.
    pub(super) fn start(tracer: Option<&Tracer>, name: &mut RequestName, headers: &HeaderMap) -> Option<Self> {
        let recording = match &mut name.span {
            Some(span) => {
                let recording = tracer.and_then(|tracer| tracer.sample_child(*span));
                span.is_sampled = recording.is_some();
                recording?
            }
            None => tracer?.sample()?,
        };
        let trace_state = if name.span.is_some() { traceparent::state_of(headers) } else { String::new() };
        let span = *name.span.get_or_insert_with(Span::root);
        Some(Self { recording, span, trace_state, request_id: name.id, start: epoch::now() })
    }

    pub(super) fn recording(&self) -> Recording {
        self.recording.clone()
    }

    pub(super) fn finish(self, method: &Method, route: &str, status: StatusCode) {
        let route = route.replace("{*", "{");
        let name = format!("{method} {route}");
        let attributes = vec![
            ("http.request.method", Attribute::Text(method.to_string())),
            ("http.route", Attribute::Text(route)),
            ("http.response.status_code", Attribute::Number(status.as_u16().into())),
            ("quorate.request_id", Attribute::Text(self.request_id.to_string())),
        ];
        let has_failed = status.is_server_error();
        self.recording.finish(ServerSpan {
            span: self.span,
            trace_state: self.trace_state,
            name,
            start: self.start,
            attributes,
            has_failed,
        });
    }
}
