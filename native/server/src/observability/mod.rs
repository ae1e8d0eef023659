//! The node's reports to operators: logs, metrics, traces and events for the dashboard. Nothing here affects a request.

pub(crate) mod audit;
pub mod audit_chain;
pub(crate) mod clocks;
pub(crate) mod history;
pub(crate) mod leaders;
pub mod logging;
pub(crate) mod metrics;
mod process_metrics;
pub(crate) mod spans;
pub(crate) mod trace;
pub(crate) mod watch;
