//! The messages between the UI and the simulator's Worker.

use std::time::Duration;

use quorate_core::sim::Action;
use quorate_core::sim::player::{Command, Update};
use quorate_core::time::Time;
use serde::{Deserialize, Serialize};

use crate::model::StageView;

/// A request to the simulator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Request {
    /// A command for the player. Setting a speed turns automatic speed off.
    Command(Box<Command>),
    /// Applies the actions of one press.
    Act(Vec<Action>),
    /// Removes the latest press, and returns to its time.
    Undo,
    /// Turns automatic speed on.
    Auto,
    /// Stops or releases time without pausing, as while a menu is open.
    Hold(bool),
    /// Names the view on the stage, which decides how much detail is narrated.
    View(StageView),
}

impl Request {
    /// Turns an encoded command into an encoded request, without the code to decode it: the first variant has tag 0.
    pub(crate) fn wrap_encoded(command: &[u8]) -> Vec<u8> {
        [&[0], command].concat()
    }
}

impl From<Command> for Request {
    fn from(command: Command) -> Self {
        match command {
            Command::Act(action) => Self::Act(vec![action]),
            command => Self::Command(Box::new(command)),
        }
    }
}

/// A message from the simulator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Response {
    /// The player's update.
    pub update: Update,
    /// The pacing at that time.
    pub pacing: Pacing,
}

/// The state of automatic speed, narration and undo.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pacing {
    /// True at automatic speed.
    pub is_auto: bool,
    /// True if there is a press to undo.
    pub can_undo: bool,
    /// True if no further consequence is expected.
    pub is_resting: bool,
    /// The latest action or consequence; `None` at manual speeds and after a seek.
    pub sentence: Option<String>,
    /// The simulated time since the previous sentence, if it was skipped.
    pub skipped: Option<Duration>,
    /// The simulated time per second and the time not to pass, if these override the playback speed.
    pub(crate) rate: Option<(Duration, Time)>,
}
