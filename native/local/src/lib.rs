//! Runs nodes as processes on this machine: clusters and their faults, free ports, signals, polling and blocking HTTP.
//!
//! `quorate dev` and `demo`, the process tests, the judge and xtask share it. It depends on neither the core nor the
//! server, because xtask is built before both.

mod cluster;
pub mod http;
mod network;
mod poll;
mod ports;
mod process;
pub mod usage;

pub use rustix::process::Signal;

pub use self::cluster::{Cluster, Node};
pub use self::poll::poll;
pub use self::ports::Ports;
pub use self::process::{Process, STOP_TIMEOUT, libfaketime, log_tail, redis_flags, serve, terminate};
