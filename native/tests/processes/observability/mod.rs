//! Health, metrics, logs and traces.

pub(super) mod affected_keys;
pub(super) mod bad_states;
pub(super) mod diagnostics;
pub(super) mod live_view;
pub(super) mod logs;
pub(super) mod metrics;
pub(super) mod metrics_history;
pub(super) mod monitoring;
pub(super) mod traces;
