//! Runs nodes as processes on this machine: free ports, the command line, signals, polling and blocking HTTP.
//!
//! `quorate demo`, the process tests, the judge and xtask share it. Which nodes start, and with which seeds, is
//! up to them. It depends on neither the core nor the server, because xtask is built before both.

pub mod http;
mod poll;
mod ports;
mod process;
pub mod usage;

pub use rustix::process::Signal;

pub use self::poll::poll;
pub use self::ports::Ports;
pub use self::process::{Process, STOP_TIMEOUT, libfaketime, log_tail, redis_flags, serve, terminate};
