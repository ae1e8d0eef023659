//! The Rust client of Quorate, a replicated key-value store. It needs a Tokio runtime, and no part of the server.
//!
//! [`Client`] reads and writes eventual keys, which stay writable while nodes fail. They hold plain values, or
//! counters, sets and maps that merge by themselves ([`Change`]). [`Client::strong`] gives access to
//! strong keys, which are linearizable and have transactions, locks and watches.
//!
//! On WebAssembly, the crate has only the types in [`api`].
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

pub mod api;
#[cfg(not(target_arch = "wasm32"))]
mod change;
#[cfg(not(target_arch = "wasm32"))]
mod client;
#[cfg(not(target_arch = "wasm32"))]
mod crdt;
#[doc(hidden)]
#[cfg(not(target_arch = "wasm32"))]
pub mod encoding;
#[cfg(not(target_arch = "wasm32"))]
mod error;
#[cfg(not(target_arch = "wasm32"))]
mod eventual;
#[cfg(not(target_arch = "wasm32"))]
mod feed;
#[cfg(not(target_arch = "wasm32"))]
mod group;
#[cfg(not(target_arch = "wasm32"))]
mod keys;
#[cfg(not(target_arch = "wasm32"))]
mod layout;
#[cfg(not(target_arch = "wasm32"))]
mod many;
#[cfg(not(target_arch = "wasm32"))]
mod names;
#[cfg(not(target_arch = "wasm32"))]
mod pool;
#[cfg(not(target_arch = "wasm32"))]
mod request;
#[cfg(not(target_arch = "wasm32"))]
mod response;
#[cfg(not(target_arch = "wasm32"))]
mod sessions;
#[cfg(not(target_arch = "wasm32"))]
pub mod strong;
#[doc(hidden)]
#[cfg(not(target_arch = "wasm32"))]
pub mod transport;
#[cfg(not(target_arch = "wasm32"))]
mod value;

#[cfg(not(target_arch = "wasm32"))]
pub use self::change::{Change, Changed};
#[cfg(not(target_arch = "wasm32"))]
pub use self::client::{Client, ClientOptions};
#[cfg(not(target_arch = "wasm32"))]
pub use self::error::{Error, ErrorKind};
#[cfg(not(target_arch = "wasm32"))]
pub use self::feed::{Feed, FeedEvent, KeyState};
#[cfg(not(target_arch = "wasm32"))]
pub use self::keys::Keys;
#[cfg(not(target_arch = "wasm32"))]
pub use self::request::{Quorum, ReadOptions, WriteOptions};
#[doc(inline)]
#[cfg(not(target_arch = "wasm32"))]
pub use self::transport::tls::{TlsClient, TlsError};
#[cfg(not(target_arch = "wasm32"))]
pub use self::value::{Context, Found, Value};

/// The parts below [`Client`], for the `quorate` command. Like all hidden items, they may change in any release.
#[doc(hidden)]
#[cfg(not(target_arch = "wasm32"))]
pub mod raw {
    pub use crate::client::TRY_MAX;
    pub use crate::group::Group;
    pub use crate::layout::Layout;
    pub use crate::names::{check_key, check_token, position};
    pub use crate::request::Request;
    pub use crate::response::{context_of, parse};
}
