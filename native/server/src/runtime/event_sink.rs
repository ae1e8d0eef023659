//! Forwards the state machines' events to the metrics and the live view.

use std::sync::Arc;

use quorate_core::event::Event;

use crate::observability::metrics::Metrics;
use crate::observability::watch::Watch;

/// An event sink. Clones share their destinations.
#[derive(Clone)]
pub(super) struct EventSink {
    pub(super) metrics: Arc<Metrics>,
    pub(super) watch: Watch,
}

impl EventSink {
    pub(super) fn note(&self, event: Event) {
        self.metrics.happened(&event.kind);
        self.watch.note(event);
    }
}
