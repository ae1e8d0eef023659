//! A running node: everything that connects the core's state machines to clients, peers, a disk and a clock. Protocol
//! decisions belong in `quorate-core`, and anything that prints to a terminal in the command line.

// These macros panic on a closed pipe.
#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

pub mod build;
mod commuting;
pub mod config;
mod dashboard;
mod diagnosis;
mod discovery;
pub mod epoch;
mod http;
pub mod limits;
mod listener;
pub mod loops;
mod memory;
pub mod observability;
mod operations;
mod outbound;
mod pace;
pub mod page;
mod peer;
pub mod process;
mod redis;
mod runtime;
pub mod security;
pub mod serve;
pub mod text;
#[cfg(any(test, fuzzing))]
pub mod untrusted;
