//! The updates that the player sends to the playground.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quorate_core::config::Replication;
use quorate_core::event::Event;
use quorate_core::time::Time;
use quorate_core::view::{ClusterView, KeyView, LinkView, TreePairView};
use serde::{Deserialize, Serialize};

use super::{Condition, Speed};
use crate::lesson::LessonView;
use crate::playback::script::ScriptProgress;
use crate::{Distribution, Finding, KeyOnDisk, Schedule, Setting, Step, Violation, Workload};

/// The playback state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Playback {
    /// The number of simulations started so far. Data from an earlier one is stale.
    pub run: u32,
    /// The current simulated time.
    pub now: Time,
    /// True if playback is running.
    pub playing: bool,
    /// The playback speed.
    pub speed: Speed,
    /// True while a new simulation runs at full speed until every node is ready.
    pub settling: bool,
    /// True if the last turn could not keep up with the speed.
    pub behind: bool,
    /// The number of discontinuities, such as seeks. Frames from before the latest one do not lead up to the current
    /// state.
    pub jumps: u32,
    /// The earliest time that can be rewound to.
    pub begin: Time,
    /// The latest time that the run has reached.
    pub end: Time,
    /// True while seeking to a time or searching for a condition.
    pub seeking: bool,
    /// The background workload, if any.
    pub workload: Option<Workload>,
    /// True if automatic fault injection is on.
    pub nemesis: bool,
    /// The condition of the last search, if it was not met.
    pub missed: Option<Condition>,
    /// True if there is a previous run to return to.
    pub has_before: bool,
}

/// A branch of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BranchView {
    /// Its number; the first is 0.
    pub id: u32,
    /// The branch that it forked from.
    pub parent: u32,
    /// The time of the fork; zero if it has a different setting.
    pub since: Time,
    /// Its replication factor and quorum sizes.
    pub replication: Replication,
}

/// The schedule of the displayed branch, and the list of all branches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The branches, oldest first.
    pub branches: Vec<BranchView>,
    /// The displayed branch.
    pub branch: u32,
    /// Its setting.
    pub setting: Setting,
    /// Its steps, past and future.
    pub steps: Vec<Step>,
}

/// Another branch at the same time, for side-by-side display.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beside {
    /// The branch's number.
    pub branch: u32,
    /// Its cluster.
    pub view: ClusterView,
    /// Its stored keys and previous ring.
    #[serde(default)]
    pub distribution: Distribution,
    /// The watched key in that branch.
    pub key: Option<KeyView>,
    /// That key on its disks.
    #[serde(default)]
    pub key_on_disk: Option<KeyOnDisk>,
    /// The status of each guarantee in that branch.
    pub findings: Vec<Finding>,
}

/// The data needed to reproduce a run elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// Its setting and steps.
    pub schedule: Schedule,
    /// The displayed time.
    pub moment: Time,
    /// The hash of the run up to that time.
    pub hash: u64,
}

/// An update from the player to the playground.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    /// Only time has passed.
    Clock(Playback),
    /// Something happened.
    Frame(Box<Frame>),
    /// The response to a request to share the run.
    Shared(Box<Run>),
}

/// Everything that the playground needs to draw one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    /// The playback state.
    pub playback: Playback,
    /// The cluster.
    pub view: ClusterView,
    /// The stored keys and the previous ring; empty for a real cluster.
    #[serde(default)]
    pub distribution: Distribution,
    /// The watched key, if one is watched.
    pub key: Option<KeyView>,
    /// That key on the disks; `None` for a real cluster.
    #[serde(default)]
    pub key_on_disk: Option<KeyOnDisk>,
    /// The watched Merkle trees, if any.
    pub trees: Option<TreePairView>,
    /// The events since the last frame, oldest first.
    pub events: Vec<Event>,
    /// The number of older events dropped because the buffer was full.
    pub events_skipped: u64,
    /// True if the frame carries older events that a seek omitted. All later events are resent with them.
    pub retells: bool,
    /// After a seek: the past link faults, and the time at which each was healed.
    pub outages: Vec<(LinkView, Time)>,
    /// The schedule and branches, if they changed since the last frame. Requests of the background workload do not
    /// trigger this.
    pub record: Option<Record>,
    /// The invariant violations so far.
    pub violations: Vec<Violation>,
    /// The status of each guarantee.
    pub findings: Vec<Finding>,
    /// The branch that is shown beside this one.
    pub beside: Option<Beside>,
    /// The learner's progress, if the run is a lesson.
    pub lesson: Option<LessonView>,
    /// The progress of the script, if the run is a demo.
    pub script: Option<ScriptProgress>,
}
