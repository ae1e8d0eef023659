//! The routes for eventual keys.

pub(super) mod batch;
mod batch_order;
pub(super) mod changes;
pub(super) mod conflicts;
pub(super) mod copy;
pub(super) mod crdt;
mod idempotency;
pub(super) mod kv;
pub(super) mod list;
pub(super) mod mirrors;
pub(super) mod single_key;
