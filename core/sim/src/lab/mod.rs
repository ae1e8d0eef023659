//! Labs: a student writes the node, and seeded faults judge it. The student's code runs elsewhere. A [`Session`] hands
//! out one input at a time, and receives what the node does with it.
//!
//! A lab's run is a [`crate::Schedule`], so that the simulator's network and minimiser apply. `history` says what its client
//! actions mean in each lab.

mod availability;
mod check;
mod generate;
mod grader;
mod history;
mod run;
mod session;
mod trace;

use core::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::grader::{Case, Counterexample, Job, Progress, Replay, Report, Scope};
pub use self::session::Session;
pub use self::trace::{Event, EventKind, Fate, Seconds};

/// The time within which a node must respond, if it has to.
const RESPONSE_MAX: Duration = Duration::from_secs(1);
/// The time without a new fault after which replicas must agree, and a majority must serve.
const SETTLING: Duration = Duration::from_secs(2);

/// A task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lab {
    /// Every acknowledged message reaches every node.
    Broadcast,
    /// All nodes converge on the sum.
    Counter,
    /// A put removes exactly what its context saw.
    Siblings,
    /// Linearizable reads and writes.
    Register,
    /// The same, with compare-and-set.
    Consensus,
}

impl Lab {
    const fn nodes(self) -> u8 {
        if matches!(self, Self::Broadcast) { 5 } else { 3 }
    }

    /// Returns true if only a majority has to respond.
    const fn is_linearizable(self) -> bool {
        matches!(self, Self::Register | Self::Consensus)
    }

    const fn keys(self) -> &'static [&'static str] {
        if matches!(self, Self::Broadcast | Self::Counter) { &["x"] } else { &["x", "y"] }
    }
}

/// The faults of a run. Each stage adds to those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    /// Messages only take time.
    NoFaults,
    /// They are also lost, duplicated and held up.
    UnreliableNetwork,
    /// Links are cut.
    Partitions,
    /// Nodes lose their memory, and what they have not synced.
    Crashes,
}

impl Stage {
    /// The stages, in the order in which they run.
    pub const ALL: [Self; 4] = [Self::NoFaults, Self::UnreliableNetwork, Self::Partitions, Self::Crashes];

    /// Returns its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoFaults => "no faults",
            Self::UnreliableNetwork => "unreliable network",
            Self::Partitions => "partitions",
            Self::Crashes => "crashes",
        }
    }
}
