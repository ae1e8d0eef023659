//! A simulator for membership alone: as many member lists as fit in memory, on a virtual clock, with message loss and
//! paused processes. It measures gossip at cluster sizes for which whole nodes would be too expensive. It checks no
//! invariants, reads no real clock, and uses only the parts of [`quorate_core::membership`] that every node uses.

mod cluster;
mod measure;
mod network;
mod process;
mod statistics;

pub use cluster::{Cluster, Setting, list};
pub use measure::{Quiet, Stalls, Turnover, absence, heal, quiet, stalls, turnover, watch};
pub use statistics::{Quantiles, rounds_until_all};
