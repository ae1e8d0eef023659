//! Eventual keys.

pub(super) mod batch;
pub(super) mod changes;
pub(super) mod crdt;
pub(super) mod inspect_keys;
pub(super) mod list;
pub(super) mod ttl;
