//! The read-only routes for monitoring and troubleshooting.

pub(super) mod affected_keys;
pub(super) mod health;
pub(super) mod local_health;
pub(super) mod merkle;
pub(super) mod metrics;
pub(super) mod metrics_history;
pub(super) mod profile;
pub(super) mod replicas;
