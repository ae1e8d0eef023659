//! All access to a shard's stored state: objects, hints, Merkle trees, indexes, marks and dot leases. It always merges
//! rather than overwrites, and makes no routing decisions.
//!
//! Responses that expose or acknowledge a write wait in `barrier` until the runtime reports the write durable.
//!
//! `rows` defines the stored formats, and `state` what is kept of them in memory. `context` holds that state. The other
//! directories read and change it, one subject each.

pub(super) mod barrier;
mod by_slice;
mod context;
mod feed;
mod gc;
mod objects;
pub(super) mod peers;
pub(super) mod regions;
pub(super) mod rows;
pub(super) mod state;

pub(super) use self::context::Context;
pub use self::objects::conflicts::Conflict;
pub(super) use self::objects::merge::Collectable;
