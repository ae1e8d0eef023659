//! `Msg`, the message by which every panel tells the page what a person did, and the parts of the page that it names.

use quorate_core::id::NodeId;
use quorate_core::sim::player::{Speed, Update};
use quorate_core::sim::{Action, Asking, Setting, Workload};
use quorate_core::time::Time;
use quorate_core::view::TreePair;
use yew::Callback;

use crate::files::FileAnswer;
use crate::keys::Shortcut;
use crate::model::camera::Change;
use crate::model::{Selection, StageView};
use crate::palette::Taken;
use crate::tools::Tool;
use crate::tour::Tour;

/// A message to the page: the action of a person, or the answer of a Worker.
pub enum Msg {
    /// An update from the simulated cluster; `None` once its Worker has failed.
    Heard(Option<Update>),
    /// An answer from the Worker for files; `None` once it has failed.
    Files(Option<FileAnswer>),
    /// The end of the pause between two redraws of the panels.
    Refresh,
    /// A shortcut, or the button with the same effect.
    Shortcut(Shortcut),
    /// The new selection, which the inspector shows.
    Select(Selection),
    /// A node whose mark for the next fault is set, or removed if it has one.
    ToggleMark(NodeId),
    /// The marked nodes, in place of all earlier marks.
    Mark(Vec<NodeId>),
    /// The client that asks next.
    Asker(&'static str),
    /// Actions on the cluster.
    Do(Vec<Action>),
    /// A tool, used on the targets.
    Use(Tool),
    /// The speed of simulated time.
    Speed(Speed),
    /// The setting of a new simulated cluster.
    NewRun(Box<Setting>),
    /// A changed setting: the page shows what the run would have been with it.
    Change(Box<Setting>),
    /// The workload of clients that send requests by themselves; `None` ends it.
    Workload(Option<Workload>),
    /// The request options of all clients from now on.
    Asking(Asking),
    /// A dialog that is to be closed.
    Close(Dialog),
    /// The browser has closed the dialog of this opening. The report can arrive after a later opening.
    Closed(u32),
    /// A moment of the run to go to.
    Seek(Time),
    /// The new selection, and a moment of the run to go to.
    Look(Selection, Time),
    /// The number of a branch of the run to show.
    Branch(u32),
    /// A change of the address of the page.
    Address,
    /// The text of a file that holds a run to open.
    OpenText(String),
    /// A line from the page that embeds this one.
    Parent(String),
    /// An offer of the command palette that a person took.
    Taken(Taken),
    /// The new content of the guide.
    Guide(Guide),
    /// A request to do the current step of the tour.
    TourHelp,
    /// A request for the next step of the tour.
    TourNext,
    /// A message of a learner.
    Lesson(LessonMsg),
    /// The pane to show on a phone.
    Pane(Pane),
    /// A switch of the cluster overview on or off, where it covers the stage.
    Overview,
    /// The view to show on the stage.
    View(StageView),
    /// The hash trees to show.
    Trees(TreePair),
    /// The example that compares eventual with strong keys.
    Compare,
    /// A sentence to show to the person.
    Remark(String),
    /// A change of the camera of the space-time diagram.
    Diagram(Change),
}

/// The callback by which panels send messages to the page.
pub type Tell = Callback<Msg>;

/// A message of a learner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LessonMsg {
    /// The name of a built-in lesson to begin.
    Begin(&'static str),
    /// The sheet with the lesson, on a phone.
    Open,
    /// The next hint.
    Hint,
    /// The stored solution, to be played.
    ShowMe,
    /// Another try from the beginning.
    Again,
    /// The choice of the bet to be answered, by its place.
    Bet(usize),
    /// A switch of the branch with the answer beside the learner's own.
    Beside,
    /// The end of the lesson.
    Leave,
    /// The end of all progress.
    Forget,
}

/// The content of the guide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Guide {
    /// The welcome at a first visit.
    #[default]
    Welcome,
    /// The tour, and the place in it.
    Tour(Tour),
    /// The hints after the tour.
    Sandbox,
    /// Nothing: the guide is closed.
    Away,
}

/// A dialog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialog {
    /// The setting of a new run.
    NewRun,
    /// The run as an address and as a file.
    Share,
    /// Every command, with a search by words.
    Palette,
    /// The list of lessons.
    Lessons,
    /// The lesson under way, where it has no place of its own.
    Lesson,
    /// Keys and commands.
    Help,
}

impl Dialog {
    /// The title.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::NewRun => "New run",
            Self::Share => "Share",
            Self::Palette => "Commands",
            Self::Lessons => "Lessons",
            Self::Lesson => "Lesson",
            Self::Help => "Help",
        }
    }
}

/// A pane: the part of the page that a phone shows at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pane {
    /// The ring.
    #[default]
    Stage,
    /// The space-time diagram.
    Time,
    /// The inspector.
    Inspect,
    /// Faults and the console.
    Act,
}

impl Pane {
    /// Every pane, in the order of the tab bar.
    pub const ALL: [Self; 4] = [Self::Stage, Self::Time, Self::Inspect, Self::Act];

    /// The label in the tab bar.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Stage => "Stage",
            Self::Time => "Time",
            Self::Inspect => "Inspect",
            Self::Act => "Act",
        }
    }

    /// The name in the style sheet.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Stage => "stage",
            Self::Time => "time",
            Self::Inspect => "inspect",
            Self::Act => "act",
        }
    }
}
