//! The deterministic simulator: real nodes of `quorate-core` on a virtual clock, with a simulated network, disks, clocks
//! and clients. One seed drives all randomness, and an explicit schedule injects the faults. The same setting and
//! actions give the same run, natively and in wasm. Like every runtime it drives nodes only through `step`, and has no
//! back door into them.
//!
//! Each directory uses only those after it: `lab`, `playback`, `lesson`, `swarm`, `experiments`, `model`, `engine`, `check`,
//! `clients`, `world`, `schedule`, `linearizability`.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod check;
mod clients;
mod engine;
mod experiments;
#[cfg(test)]
mod fixtures;
pub mod lab;
pub mod lesson;
pub mod linearizability;
pub mod model;
mod playback;
mod schedule;
mod swarm;
mod world;

pub use check::exemption::Excused;
pub use check::guarantee::{Finding, Guarantee, GuaranteeStatus};
pub use check::invariant::Invariant;
pub use check::trace::TraceChecker;
pub use check::verdict::{CoverageMark, Fault, Tally, Verdict, Violation};
pub use clients::Consumer;
pub use clients::response::Response;
pub use engine::distribution::Distribution;
pub use engine::key_on_disk::{KeyOnDisk, RowOnDisk};
pub use engine::synced::SyncedState;
pub use engine::{HELD_FOR, World};
pub use experiments::bench::Bench;
pub use experiments::placement::{PartitionsRow, TokensRow};
pub use experiments::{gossip, growth, pair, soak};
pub use playback::{player, script};
pub use schedule::action::{Action, ClientOperation, CrashEffect, DiskFault, MessageFault, Network, Setting};
pub use schedule::consistency::ConsistencyOptions;
pub use schedule::features::{Environment, Feature};
pub use schedule::feed::{ConsumerOptions, FeedAction};
pub use schedule::file::Recorded;
pub use schedule::layout_change::LayoutChange;
pub use schedule::program::ProgramCommand;
pub use schedule::regions::RegionAction;
pub use schedule::request_options::RequestOptions;
pub use schedule::strong_operation::StrongOperation;
pub use schedule::workload::{Popularity, Workload};
pub use schedule::{Schedule, Step, migrate};
pub use swarm::generate::{Mode, fingerprint};
pub use swarm::minimize::{Minimized, Progress, minimize_by};
pub use swarm::related::nodes_of;
pub use swarm::slow_links;
pub use swarm::story::Story;
pub use world::bandwidth::Bandwidth;
pub use world::disk::{Corruption, SimStore};
pub use world::host::node_name;
