//! The state of the node (`service`, with its parts) and of one connection (`session`).

pub(super) mod clients;
pub(super) mod combiner;
pub(super) mod cursors;
pub(super) mod extra_changes;
pub(super) mod key_counts;
pub(super) mod quorum;
pub(super) mod script_cache;
pub(super) mod service;
pub(super) mod session;
pub(super) mod statistics;
