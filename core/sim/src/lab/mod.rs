//! Labs: a student writes the node, and seeded faults judge it. The student's code runs elsewhere. A [`Run`] hands out
//! one input at a time, and is told what the node does with it.
//!
//! A lab's run is a [`crate::Schedule`], so that the simulator's network and minimiser apply. `history` says what its client
//! actions mean in each lab.

mod availability;
mod check;
mod generate;
mod grader;
mod history;
mod run;

use core::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::grader::{Counterexample, Grader, Report};
pub use self::history::{Request, Response};
pub use self::run::{Input, Run};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Stage {
    /// Messages only take time.
    #[serde(rename = "no faults")]
    NoFaults,
    /// They are also lost, duplicated and held up.
    #[serde(rename = "unreliable network")]
    UnreliableNetwork,
    /// Links are cut.
    #[serde(rename = "partitions")]
    Partitions,
    /// Nodes lose their memory, and what they have not synced.
    #[serde(rename = "crashes")]
    Crashes,
}

impl Stage {
    const ALL: [Self; 4] = [Self::NoFaults, Self::UnreliableNetwork, Self::Partitions, Self::Crashes];
}
