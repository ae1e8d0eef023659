//! The pure, deterministic core of Quorate: ring, causality, membership, layout, quorums, repair and Raft.
//!
//! The core does no IO, reads no clock, has no source of randomness and starts no threads. Time, randomness and storage
//! are passed in, and effects are returned as values. `no_std` enforces this cheaply: sockets, threads, `Instant` and
//! randomly seeded hash maps are not available.
//!
//! A node consists of three state machines: [`node::Node`] (membership and ownership), [`shard::Shard`] (the eventual
//! keys of some slices of the ring) and [`strong::Strong`] (the strong keys, replicated by Raft). Each is driven
//! through a single method, `step`. A runtime feeds them inputs and executes their outputs: either the native server or
//! the simulator, `quorate-sim`.
//!
//! Each module uses only those after it: `shard`, `strong`, `migrate`, `salvage`, `node`, `wire`, `message`,
//! `view`, `effects`,
//! `request`, `change`, `transaction`, `listing`, `outage`, `event`, `layout`, `broadcast`, `merkle`, `raft`,
//! `membership`, `ring`, `error`, `causality`, `prefetch`, `storage`, and then the basic types.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod broadcast;
pub mod causality;
pub mod change;
pub mod change_log;
pub mod cluster_version;
pub mod codec;
pub mod config;
mod digest;
pub mod effects;
pub mod error;
pub mod event;
pub mod feed;
#[cfg(test)]
mod fixtures;
pub mod hash;
pub mod id;
pub mod layout;
pub mod lease;
pub mod limits;
pub mod listing;
pub mod membership;
pub mod merkle;
pub mod message;
mod migrate;
pub mod node;
pub mod outage;
pub mod planted;
pub mod prefetch;
mod queue_map;
pub mod raft;
pub mod redis_key;
pub mod request;
pub mod ring;
pub mod rng;
pub mod salvage;
pub mod shard;
pub mod sorted;
pub mod storage;
pub mod strong;
pub mod time;
pub mod transaction;
pub mod value;
pub mod view;
pub mod wire;
