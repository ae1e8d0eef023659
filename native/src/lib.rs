//! The command line of Quorate: `quorate serve`, the client commands, backups, benchmarks and the simulator.

// These macros panic on a closed pipe: use `console`.
#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

mod build;
pub mod cli;

pub use quorate_client as client;
pub use quorate_client::Client;
