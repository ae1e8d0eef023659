//! The OpenTelemetry span of an HTTP request.

use std::time::Duration;

use hyper::{Method, StatusCode};
use quorate_core::id::TraceId;

use crate::epoch;
use crate::observability::spans::{Attribute, Recording, ServerSpan, Tracer};
use crate::observability::trace::{RequestName, Span};

/// A sampled request in progress.
pub(super) struct RequestTrace {
    recording: Recording,
    span: Span,
    request_id: TraceId,
    start: Duration,
}

impl RequestTrace {
    /// Starts the span if the request is sampled. The client's `traceparent` decides that, or else chance.
    pub(super) fn start(tracer: Option<&Tracer>, name: &mut RequestName) -> Option<Self> {
        let Some(tracer) = tracer else {
            name.span.iter_mut().for_each(|span| span.is_sampled = false);
            return None;
        };
        let recording = match name.span {
            Some(span) => span.is_sampled.then(|| tracer.record())?,
            None => tracer.sample()?,
        };
        let span = *name.span.get_or_insert_with(Span::root);
        Some(Self { recording, span, request_id: name.id, start: epoch::now() })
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
        self.recording.finish(ServerSpan { span: self.span, name, start: self.start, attributes, has_failed });
    }
}
