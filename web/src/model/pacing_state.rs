//! `Pacing`, which the pacer reports and the model keeps.

use std::time::Duration;

use quorate_core::config::Replication;
use quorate_core::time::Time;
use serde::{Deserialize, Serialize};

use super::region_state::RegionState;

/// The state of automatic speed, narration and undo.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pacing {
    /// True at automatic speed.
    pub(crate) is_auto: bool,
    /// True if there is a press to undo.
    pub(crate) can_undo: bool,
    /// True if no further consequence is expected.
    pub(crate) is_resting: bool,
    /// The latest action or consequence; `None` at manual speeds and after a seek.
    pub(crate) sentence: Option<String>,
    /// The simulated time since the previous sentence, if it was skipped.
    pub(crate) skipped: Option<Duration>,
    /// The simulated time per second and the time not to pass, if these override the playback speed.
    pub(crate) rate: Option<(Duration, Time)>,
    /// N, R and W in effect, here and in the branch beside. Frames have no field for them.
    pub(crate) replication: Option<Replication>,
    pub(crate) replication_beside: Option<Replication>,
    /// What each node has synced. Only an exercise reports it.
    pub(crate) synced: Vec<quorate_sim::SyncedState>,
    /// The regions, if there are several.
    pub(crate) regions: Vec<RegionState>,
    pub(crate) regions_beside: Vec<RegionState>,
}
