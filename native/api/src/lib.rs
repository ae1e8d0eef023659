//! The HTTP API: one type for each JSON request and response body, with the paths and header names. The server, the
//! client and `/openapi.json` all use these types, and their doc comments are the descriptions in that document.
//!
//! Nodes may add fields in later releases, so responses accept unknown fields.

#![forbid(unsafe_code)]

mod batch;
mod clock;
mod collection;
mod copy;
mod crdt;
mod diagnosis;
mod error;
mod events;
mod eventual;
mod feed;
mod fields;
mod gossip;
mod health;
mod history;
mod layout;
mod limits;
mod members;
mod merkle;
mod node_state;
mod operations;
mod raft;
mod regions;
mod replicas;
mod ring;
mod status;
mod strong;
mod summary;
mod transaction;
mod ttl;
mod upgrade;
mod warning;
mod whoami;
#[doc(hidden)]
pub mod wording;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};

pub use self::batch::*;
pub use self::clock::*;
pub use self::collection::*;
pub use self::copy::*;
pub use self::crdt::*;
pub use self::diagnosis::*;
pub use self::error::*;
pub use self::events::*;
pub use self::eventual::*;
pub use self::feed::*;
pub use self::fields::{present, whole};
pub use self::gossip::*;
pub use self::health::*;
pub use self::history::*;
pub use self::layout::*;
pub use self::limits::*;
pub use self::members::*;
pub use self::merkle::*;
pub use self::node_state::NodeState;
pub use self::operations::*;
pub use self::raft::*;
pub use self::regions::*;
pub use self::replicas::*;
pub use self::ring::*;
pub use self::status::*;
pub use self::strong::*;
pub use self::summary::*;
pub use self::transaction::*;
pub use self::ttl::*;
pub use self::upgrade::*;
pub use self::warning::*;
pub use self::whoami::*;

/// The path of an eventual key, without the key.
pub const DATA: &str = "/api/v1/data/";
/// The path of a strong key, without the key.
pub const STRONG_DATA: &str = "/api/v1/strong/data/";
/// The path of batches.
pub const BATCH: &str = "/api/v1/batch";
/// The header that carries the causal context.
pub const CONTEXT: &str = "x-quorate-context";
/// The header that carries the layout version which a client has cached, or which a node has if it is newer.
pub const LAYOUT: &str = "x-quorate-layout";
/// The header that carries the ID of the cluster which a request is for, or which has responded.
pub const CLUSTER: &str = "x-quorate-cluster";
/// The response header that repeats the request's cluster ID, if the node has left that empty cluster for its present one.
pub const FORMER_CLUSTER: &str = "x-quorate-former-cluster";

/// Returns true if a context is from a read that returned several values, so that a put with it must be marked as
/// `merged`. Only clusters that know this flag issue such contexts.
#[doc(hidden)]
#[must_use]
pub const fn covers_siblings(context: &str) -> bool {
    // Its first byte is 5, which these two characters encode in Base64.
    matches!(context.as_bytes(), [b'B', b'Q'..=b'Z' | b'a'..=b'f', ..])
}

/// Percent-encodes a key or a parameter for a path or a query.
#[must_use]
pub fn encoded(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(text, RESERVED)
}
