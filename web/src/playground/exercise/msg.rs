//! The events of an exercise's page.

use crate::components::shortcuts::Shortcut;
use crate::model::exercise::Response;
use crate::views::common::msg::ViewMsg;

pub(crate) enum Msg {
    /// A message from the Worker; `None` if it has failed.
    Response(Option<Box<Response>>),
    View(ViewMsg),
    Shortcut(Shortcut),
    /// The text of the student ID field.
    Typed(String),
    /// Leaves the task, with the typed student ID (true) or for practice.
    Start(bool),
    StartOver,
    ShowTask,
    Tip,
    Wait,
    /// Starts or ends the replay of a judged run.
    Replay(bool),
    Copy,
    Refresh,
}
