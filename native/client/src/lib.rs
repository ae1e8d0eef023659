//! The Rust client of Quorate, a replicated key-value store. It needs a Tokio runtime, and no part of the server.
//!
//! [`Client`] reads and writes eventual keys, which stay writable while nodes fail. They hold plain values, or
//! counters, sets and maps that merge by themselves ([`Change`]). [`Client::strong`] gives access to
//! strong keys, which are linearizable and have transactions, locks and watches.
//!
//! Each example is a program. Start a cluster with `cargo xtask demo`, and run one with
//! `cargo run --package quorate-client --example siblings`.
//!
//! # Siblings
//!
//! ```no_run
#![doc = include_str!("../examples/siblings.rs")]
//! ```
//!
//! # The change feed
//!
//! ```no_run
#![doc = include_str!("../examples/feed.rs")]
//! ```
//!
//! # Transactions
//!
//! ```no_run
#![doc = include_str!("../examples/transaction.rs")]
//! ```
//!
//! # Locks
//!
//! ```no_run
#![doc = include_str!("../examples/lock.rs")]
//! ```
//!
//! # Watches
//!
//! ```no_run
#![doc = include_str!("../examples/watch.rs")]
//! ```

#![forbid(unsafe_code)]

mod change;
mod client;
mod crdt;
mod error;
mod eventual;
mod feed;
mod group;
mod keys;
mod layout;
mod many;
mod names;
mod pool;
mod request;
mod response;
mod sessions;
pub mod strong;
#[doc(hidden)]
pub mod transport;
mod value;

pub use quorate_api as api;

pub use self::change::{Change, Changed};
pub use self::client::{Client, ClientOptions};
pub use self::error::{Error, ErrorKind};
pub use self::feed::{Feed, FeedEvent, KeyState};
pub use self::keys::Keys;
pub use self::request::{Quorum, ReadOptions, WriteOptions};
#[doc(inline)]
pub use self::transport::tls::{TlsClient, TlsError};
pub use self::value::{Context, Found, Value};

/// The parts below [`Client`], for the `quorate` command. Like all hidden items, they may change in any release.
#[doc(hidden)]
pub mod raw {
    pub use crate::client::TRY_MAX;
    pub use crate::group::Group;
    pub use crate::layout::Layout;
    pub use crate::names::{check_key, check_token, position};
    pub use crate::request::Request;
    pub use crate::response::{decode, parse};
}
