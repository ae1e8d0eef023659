//! OpenTelemetry traces. A sampled request has a [`Recording`], which its task and the state machines fill. Its spans are
//! queued for export once the last of them has dropped it. They never hold keys, values or tokens.

mod export;
mod outcome;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use quorate_core::id::{NodeId, TraceId};
use quorate_storage::locked;

pub(crate) use self::export::Attribute;
use self::export::Exporter;
use super::metrics::Metrics;
use super::trace::{Span, WholeTraceId};
use crate::config::{Sampler, Settings};
use crate::epoch;

tokio::task_local! {
    static CURRENT: RefCell<Option<Recording>>;
}

/// Runs a future with a recording as the current one.
pub(crate) fn scope<F: Future>(recording: Option<Recording>, future: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(RefCell::new(recording), future)
}

/// Returns the recording of the calling task's request, if that is sampled.
pub(crate) fn current() -> Option<Recording> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}

/// Replaces the current recording within a [`scope`], and returns the previous one.
pub(crate) fn replace(next: Option<Recording>) -> Option<Recording> {
    CURRENT.try_with(|current| current.replace(next)).ok().flatten()
}

fn random() -> u64 {
    RandomState::new().hash_one(0).max(1)
}

impl Span {
    /// Starts a sampled trace.
    pub(crate) fn root() -> Self {
        let trace = WholeTraceId(u128::from(random()) << 64 | u128::from(random()));
        Self { trace, id: TraceId(random()), parent: None, is_sampled: true }
    }

    /// Returns a new span under this one.
    pub(crate) fn child(self) -> Self {
        Self { id: TraceId(random()), parent: Some(self.id), ..self }
    }
}

/// Samples requests, and exports their spans.
#[derive(Debug)]
pub(crate) struct Tracer {
    sampler: Sampler,
    exporter: Arc<Exporter>,
}

impl Tracer {
    /// Starts to export, if the settings name a collector. Must be called inside a tokio runtime.
    pub(crate) fn start(settings: &Settings, metrics: &Metrics) -> Option<Self> {
        let tracing = settings.integrations.tracing.as_ref()?;
        let exporter = Exporter::start(tracing.clone(), settings, metrics.spans_dropped.clone());
        Some(Self { sampler: tracing.sampler, exporter })
    }

    /// Returns a recording for the configured share of calls.
    pub(crate) fn sample(&self) -> Option<Recording> {
        (random() as f64 <= self.sampler.ratio * u64::MAX as f64).then(|| self.record())
    }

    /// Returns a recording if a span that continues a client's trace is sampled.
    pub(crate) fn sample_child(&self, span: Span) -> Option<Recording> {
        let is_sampled = if self.sampler.is_parent_based {
            span.is_sampled
        } else {
            // The last 56 bits of a trace ID are random. All services with the same ratio then keep the same traces.
            let range = 1_u128 << 56;
            span.trace.0 % range >= range - (self.sampler.ratio * range as f64) as u128
        };
        is_sampled.then(|| self.record())
    }

    fn record(&self) -> Recording {
        Recording(Arc::new(Recorded { exporter: self.exporter.clone(), state: Mutex::default() }))
    }

    /// Makes a last attempt to export the queued spans.
    pub(crate) async fn flush(&self) {
        self.exporter.flush().await;
    }
}

/// The span of an HTTP request or a Redis command.
pub(crate) struct ServerSpan {
    pub(crate) span: Span,
    /// The `tracestate` of the client, or empty.
    pub(crate) trace_state: String,
    pub(crate) name: String,
    /// The time since the Unix epoch.
    pub(crate) start: Duration,
    pub(crate) attributes: Vec<(&'static str, Attribute)>,
    pub(crate) has_failed: bool,
}

/// The requests to one peer, from the first of them until the last response.
struct PeerSpan {
    /// The kind of the first request.
    action: &'static str,
    start: Duration,
    end: Duration,
    requests: u32,
    error: Option<&'static str>,
}

/// The spans of a request, or of Redis commands that are executed together. Clones share them.
#[derive(Clone)]
pub(crate) struct Recording(Arc<Recorded>);

/// A reference that does not delay the export.
pub(crate) struct WeakRecording(Weak<Recorded>);

struct Recorded {
    exporter: Arc<Exporter>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The finished requests, each with its end.
    servers: Vec<(ServerSpan, Duration)>,
    peers: BTreeMap<NodeId, PeerSpan>,
}

impl Recording {
    /// Adds a request that has just finished.
    pub(crate) fn finish(&self, server: ServerSpan) {
        locked(&self.0.state).servers.push((server, epoch::now()));
    }

    pub(crate) fn is_finished(&self) -> bool {
        !locked(&self.0.state).servers.is_empty()
    }

    pub(crate) fn note_request(&self, peer: &NodeId, action: &'static str) {
        let now = epoch::now();
        let new = PeerSpan { action, start: now, end: now, requests: 0, error: None };
        locked(&self.0.state).peers.entry(peer.clone()).or_insert(new).requests += 1;
    }

    pub(crate) fn note_outcome(&self, peer: &NodeId, error: Option<&'static str>) {
        if let Some(span) = locked(&self.0.state).peers.get_mut(peer) {
            (span.end, span.error) = (epoch::now(), span.error.or(error));
        }
    }

    pub(crate) fn downgrade(&self) -> WeakRecording {
        WeakRecording(Arc::downgrade(&self.0))
    }
}

impl WeakRecording {
    pub(crate) fn upgrade(&self) -> Option<Recording> {
        self.0.upgrade().map(Recording)
    }
}

impl Drop for Recorded {
    fn drop(&mut self) {
        let State { servers, peers } = std::mem::take(&mut *locked(&self.state));
        servers.into_iter().for_each(|(server, end)| self.exporter.add(server, end, &peers));
    }
}
