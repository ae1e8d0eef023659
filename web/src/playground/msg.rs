//! `Msg`, by which panels report user actions to the app, and the parts of the UI that it refers to.

use quorate_core::time::Time;
use quorate_sim::player::Speed;
use quorate_sim::{ConsistencyOptions, Setting, Workload};
use yew::{Callback, Html};

use crate::components::menu;
use crate::components::shortcuts::{Shortcut, keys_of};
use crate::model::pacing::Response;
use crate::playground::files::protocol::FileResponse;
use crate::playground::palette::Taken;
use crate::views::common::msg::ViewMsg;

/// A message to the app: a user action or a Worker's response.
pub enum Msg {
    /// An update from the simulated cluster; `None` once its Worker has failed.
    Update(Option<Response>),
    /// A response from the file Worker; `None` once it has failed.
    Files(Option<FileResponse>),
    /// The end of the pause between two redraws of the panels.
    Refresh,
    /// A shortcut, or the button with the same effect.
    Shortcut(Shortcut),
    /// The speed of simulated time.
    Speed(Speed),
    /// The setting of a new simulated cluster.
    NewRun(Box<Setting>),
    /// A changed setting, with which the run is replayed.
    Change(Box<Setting>),
    /// The background workload; `None` stops it.
    Workload(Option<Workload>),
    /// The request options of all clients from now on.
    Asking(ConsistencyOptions),
    /// Closes a dialog.
    Close(Dialog),
    /// The browser closed the dialog with this sequence number. The report can arrive after another has opened.
    Closed(u32),
    /// Seeks to this time.
    Seek(Time),
    /// The number of a branch of the run to show.
    Branch(u32),
    /// The URL changed.
    Address,
    /// The text of a file that holds a run to open.
    OpenText(String),
    /// A line from the page that embeds this one.
    Parent(String),
    /// The entry chosen in the command palette.
    Taken(Taken),
    /// An action in a lesson.
    Lesson(LessonMsg),
    /// A user action in a view or in the inspector.
    View(ViewMsg),
}

/// The callback by which panels send messages to the app.
pub(crate) type Dispatch = Callback<Msg>;

/// Renders a menu item that sends a shortcut, and shows its keys.
pub(crate) fn shortcut_item(label: &str, shortcut: Shortcut, dispatch: &Dispatch) -> Html {
    menu::item(label, keys_of(shortcut), dispatch.reform(move |_| Msg::Shortcut(shortcut)))
}

/// An action in a lesson.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LessonMsg {
    /// Starts the built-in lesson with this id.
    Begin(&'static str),
    /// The file of the lesson that is loading has been downloaded, or the reason why not.
    Downloaded(Result<String, String>),
    /// The solution of a teacher's lesson has been played. True if it has reached the goal.
    Rehearsed(bool),
    /// Shows the next tip.
    Tip,
    /// Skips to the next consequence.
    Wait,
    /// Plays the stored solution.
    ShowMe,
    /// Restarts the lesson.
    Again,
    /// Answers the current quiz with the choice at this index.
    Bet(usize),
    /// Toggles the side-by-side view of the branch with the answer.
    Beside,
    /// Leaves the lesson.
    Leave,
    /// Resets all progress.
    Forget,
}

/// A dialog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialog {
    /// The setting of a new run.
    NewRun,
    /// Sharing the run as a link or a file.
    Share,
    /// The command palette.
    Palette,
    /// The list of lessons.
    Lessons,
    /// Keys and commands.
    Help,
}

impl Dialog {
    /// Returns the title.
    #[must_use]
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::NewRun => "New run",
            Self::Share => "Share",
            Self::Palette => "Commands",
            Self::Lessons => "Lessons",
            Self::Help => "Help",
        }
    }
}
