//! Exports spans over OTLP/HTTP. They wait in a bounded queue, so that a slow collector delays no request.

use std::collections::{BTreeMap, VecDeque};
use std::io::Write as _;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::Method;
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span as OtlpSpan, Status};
use prometheus::IntCounter;
use prost::Message as _;
use quorate_core::id::NodeId;
use quorate_storage::locked;

use super::outcome::{Outcome, PROTOBUF};
use super::{PeerSpan, ServerSpan, Span, random};
use crate::config::{Settings, TracingSettings};
use crate::epoch;
use crate::outbound::FailureLog;

/// The most spans that wait for export, besides one batch. Each takes about 1 KiB.
const QUEUE_MAX: usize = 8_192;
/// The most spans in one request.
const BATCH_MAX: usize = 1_024;
const INTERVAL: Duration = Duration::from_millis(250);
/// The first and the longest backoff after a failure. Jitter shortens each by up to half.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Older spans are not retried, and no `Retry-After` delays an export for longer.
const RETRY_FOR: Duration = Duration::from_mins(5);
const RESPONSE_BYTES_MAX: usize = 64 * 1_024;

/// The value of a span's attribute.
pub(crate) enum Attribute {
    Text(String),
    Number(i64),
}

#[derive(Debug)]
pub(super) struct Exporter {
    settings: TracingSettings,
    resource: Resource,
    queue: Mutex<VecDeque<OtlpSpan>>,
    /// Held during an export, so that the one at shutdown waits for it.
    exporting: tokio::sync::Mutex<()>,
    dropped: IntCounter,
    failures: FailureLog,
    /// The warnings that come with accepted spans.
    advice: FailureLog,
}

impl Exporter {
    pub(super) fn start(tracing: TracingSettings, settings: &Settings, dropped: IntCounter) -> Arc<Self> {
        let mut attributes = BTreeMap::from([
            ("service.name", "quorate"),
            ("service.version", env!("CARGO_PKG_VERSION")),
            ("service.instance.id", settings.node_id.as_str()),
            ("quorate.cluster", settings.core.cluster.name.as_str()),
        ]);
        attributes.extend(tracing.attributes.iter().map(|(name, text)| (name.as_str(), text.as_str())));
        let attributes =
            attributes.into_iter().map(|(name, text)| key_value((name, Attribute::Text(text.into())))).collect();
        let exporter = Arc::new(Self {
            settings: tracing,
            resource: Resource { attributes, ..Resource::default() },
            queue: Mutex::default(),
            exporting: tokio::sync::Mutex::default(),
            dropped,
            failures: FailureLog::default(),
            advice: FailureLog::default(),
        });
        tokio::spawn(exporter.clone().run());
        exporter
    }

    async fn run(self: Arc<Self>) {
        let mut backoff = BACKOFF_MIN;
        loop {
            let delay = if let Some(retry_after) = self.flush().await {
                let jittered = backoff.mul_f64(0.5 + 0.5 * (random() as f64 / u64::MAX as f64));
                backoff = BACKOFF_MAX.min(2 * backoff);
                jittered.max(retry_after.min(RETRY_FOR))
            } else {
                backoff = BACKOFF_MIN;
                INTERVAL
            };
            tokio::time::sleep(delay).await;
        }
    }

    /// Queues a request's span with a child for each peer, or drops them all.
    pub(super) fn add(&self, server: ServerSpan, end: Duration, peers: &BTreeMap<NodeId, PeerSpan>) {
        let mut queue = locked(&self.queue);
        if queue.len() + peers.len() >= QUEUE_MAX {
            return self.dropped.inc_by(1 + peers.len() as u64);
        }
        let ServerSpan { span, trace_state, name, start, attributes, has_failed } = server;
        let attributes = attributes.into_iter().map(key_value).collect();
        let status = if has_failed { Some(failure("")) } else { None };
        queue.push_back(OtlpSpan {
            trace_state: trace_state.clone(),
            name,
            attributes,
            status,
            ..otlp_span(span, SpanKind::Server, start..end)
        });
        queue.extend(peers.iter().map(|(node, peer)| {
            let attributes = [
                ("quorate.peer", Attribute::Text(node.to_string())),
                ("quorate.requests", Attribute::Number(peer.requests.into())),
            ];
            OtlpSpan {
                trace_state: trace_state.clone(),
                name: format!("{} {node}", peer.action),
                attributes: attributes.map(key_value).into(),
                status: peer.error.map(failure),
                ..otlp_span(span.child(), SpanKind::Client, peer.start..peer.end)
            }
        }));
    }

    /// Exports the queued spans. If some have to be retried, returns the least delay that the collector asks for.
    pub(super) async fn flush(&self) -> Option<Duration> {
        let _alone = self.exporting.lock().await;
        loop {
            let batch: Vec<_> = {
                let mut queue = locked(&self.queue);
                let count = queue.len().min(BATCH_MAX);
                queue.drain(..count).collect()
            };
            let count = batch.len();
            if count == 0 {
                return None;
            }
            let retry_after = self.export(batch).await;
            // Waiting for more makes fewer requests.
            if retry_after.is_some() || count < BATCH_MAX {
                return retry_after;
            }
        }
    }

    async fn export(&self, spans: Vec<OtlpSpan>) -> Option<Duration> {
        let count = spans.len() as u64;
        let scope = Some(InstrumentationScope { name: "quorate".into(), ..InstrumentationScope::default() });
        let scope_spans = vec![ScopeSpans { scope, spans, ..ScopeSpans::default() }];
        let spans = ResourceSpans { resource: Some(self.resource.clone()), scope_spans, ..ResourceSpans::default() };
        let message = ExportTraceServiceRequest { resource_spans: vec![spans] };
        let url = &self.settings.collector.url;
        let (result, retry_after) = match self.post(message.encode_to_vec(), count).await {
            Outcome::Accepted { warning } => {
                if let Some(warning) = warning {
                    self.advice.warn(&format!("the collector {url} warns: {warning}"));
                }
                (Ok(()), None)
            }
            Outcome::Rejected { spans, cause } => {
                self.dropped.inc_by(spans);
                (Err(cause), None)
            }
            Outcome::Retry { after, cause } => {
                self.put_back(message);
                (Err(cause), Some(after))
            }
        };
        self.failures.note(format_args!("export spans to {url}"), result);
        retry_after
    }

    async fn post(&self, mut body: Vec<u8>, spans: u64) -> Outcome {
        let TracingSettings { collector, headers, timeout, is_compressed, .. } = &self.settings;
        let mut request = collector.request(Method::POST, &collector.url.target).header(CONTENT_TYPE, PROTOBUF);
        if let Some(all) = request.headers_mut() {
            all.extend(headers.clone());
        }
        if *is_compressed {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            body = encoder.write_all(&body).and_then(|()| encoder.finish()).expect("writing to memory cannot fail");
            request = request.header(CONTENT_ENCODING, "gzip");
        }
        match collector.fetch(request, body.into(), *timeout, RESPONSE_BYTES_MAX).await {
            Ok(response) => Outcome::of(&response, spans, headers),
            Err(cause) => Outcome::Retry { after: Duration::ZERO, cause },
        }
    }

    /// Returns the spans of a failed export to the front of the queue, and drops all that are too old.
    fn put_back(&self, message: ExportTraceServiceRequest) {
        let scopes = message.resource_spans.into_iter().flat_map(|resource| resource.scope_spans);
        let oldest = epoch::now().saturating_sub(RETRY_FOR);
        let mut queue = locked(&self.queue);
        scopes.flat_map(|scope| scope.spans).rev().for_each(|span| queue.push_front(span));
        let before = queue.len();
        queue.retain(|span| Duration::from_nanos(span.end_time_unix_nano) >= oldest);
        self.dropped.inc_by((before - queue.len()) as u64);
    }
}

fn otlp_span(span: Span, kind: SpanKind, Range { start, end }: Range<Duration>) -> OtlpSpan {
    let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    OtlpSpan {
        trace_id: span.trace.0.to_be_bytes().into(),
        span_id: span.id.0.to_be_bytes().into(),
        parent_span_id: span.parent.map(|parent| parent.0.to_be_bytes().into()).unwrap_or_default(),
        kind: kind.into(),
        start_time_unix_nano: nanos(start),
        end_time_unix_nano: nanos(end.max(start)),
        ..OtlpSpan::default()
    }
}

fn failure(message: &str) -> Status {
    Status { message: message.into(), code: StatusCode::Error.into() }
}

fn key_value((name, value): (&str, Attribute)) -> KeyValue {
    let value = match value {
        Attribute::Text(text) => Value::StringValue(text),
        Attribute::Number(number) => Value::IntValue(number),
    };
    KeyValue { key: name.into(), value: Some(AnyValue { value: Some(value) }), ..KeyValue::default() }
}
