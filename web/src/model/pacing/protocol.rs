//! The messages between the UI and the simulator's Worker.

use quorate_sim::Action;
use quorate_sim::player::{Command, Update};
use serde::{Deserialize, Serialize};

use crate::model::{Pacing, StageView};

/// A request to the simulator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Plays on to the next consequence, such as a timeout.
    Wait,
    /// Pauses just after the next message is sent or delivered.
    Step,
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
    pub(crate) update: Update,
    /// The pacing at that time.
    pub(crate) pacing: Pacing,
}
