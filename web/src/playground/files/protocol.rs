//! The messages between the UI and its file Worker.

use quorate_core::config::Replication;
use quorate_core::time::Time;
use quorate_sim::Schedule;
use quorate_sim::player::{Command, Run, Update};
use serde::{Deserialize, Serialize};

use crate::playground::lesson::handout::Handout;

/// A request from the UI.
#[derive(Serialize, Deserialize)]
pub enum FileRequest {
    /// Parses the text of a run or a recording.
    Open(String),
    /// Serialises a run.
    Save(Box<Run>),
    /// Controls the playback of the recording.
    Play(Box<Command>),
    /// Reads a lesson.
    Lesson {
        /// The name of the lesson in its address. It is empty for a file that has none yet.
        id: String,
        /// The text of the lesson file, or `None` for a built-in lesson.
        source: Option<String>,
        /// The run of a solution, and its end time.
        solution: Option<Box<(Schedule, Time)>>,
    },
}

/// A response from the Worker.
#[derive(Serialize, Deserialize)]
pub enum FileResponse {
    /// The Worker is ready for requests.
    Ready,
    /// The run in the file, and the time to show.
    Run(Box<Schedule>, Time),
    /// The file is a recording, and playback has started. Carries the cluster's replication settings and a note on what
    /// the recording lacks.
    Recording(Replication, String),
    /// An update from the recording.
    Seen(Update),
    /// A lesson, and the command that replays the requested solution.
    Lesson(Box<Handout>, Option<Vec<u8>>),
    /// The reason why the file cannot be opened.
    Refused(String),
    /// The serialised run.
    Text(String),
}
