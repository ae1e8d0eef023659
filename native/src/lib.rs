//! The Quorate server. It connects the core's state machines to a clock, a disk and a network, and executes their
//! outputs.
//!
//! All decisions about data and membership are made in `quorate-core`, where the simulator can test them.

// These macros panic on a closed pipe: use `console`.
#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

pub mod cli;
mod epoch;
pub mod server;
mod text;
mod version;

pub use quorate_client::Client;

/// The Rust client. A program that needs nothing else can depend on `quorate-client` alone.
pub mod client {
    pub use quorate_client::*;

    #[doc(hidden)]
    pub use crate::cli::{commands::*, remote::arguments::ClientArguments, remote::error::ClientError};
}

#[cfg(fuzzing)]
#[doc(hidden)]
pub use self::server::untrusted;
