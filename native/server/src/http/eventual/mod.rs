//! The routes for eventual keys.

pub(super) mod batch;
pub(super) mod changes;
pub(super) mod crdt;
pub(super) mod kv;
pub(super) mod list;
pub(super) mod recent_siblings;
pub(super) mod single_key;
