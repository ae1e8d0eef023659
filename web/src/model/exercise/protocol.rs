//! The messages between the UI and the exercises' Worker.

use std::time::Duration;

use quorate_core::event::Event;
use quorate_core::sim::Step;
use quorate_core::time::Time;
use quorate_core::view::Endpoint;
use serde::{Deserialize, Serialize};

use crate::model::pacing;

/// The most actions in a solution.
pub(super) const STEPS_MAX: usize = 200;
/// The longest key, value or client name in a solution.
pub(super) const TEXT_BYTES_MAX: usize = 64;
/// The most simulated time in a solution.
pub(super) const DURATION_MAX: Duration = Duration::from_mins(5);

/// A request to the Worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// A request for the run on display.
    Pacer(pacing::Request),
    /// Starts an exercise, paused.
    Start {
        /// The exercise's ID.
        exercise: String,
        /// The student's ID, which determines the seed.
        student: String,
    },
    /// Judges a submission, and shows its end.
    Replay(Submission),
    /// Plays on to the next consequence, such as a timeout.
    Wait,
    /// Pauses just after the next message is sent or delivered.
    Step,
    /// Judges a submission without showing it.
    Grade(Submission),
}

impl<T: Into<pacing::Request>> From<T> for Request {
    fn from(request: T) -> Self {
        Self::Pacer(request.into())
    }
}

/// A message from the Worker.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Response {
    /// The Worker accepts requests.
    Ready,
    /// An update of the run on display.
    Pacer(Box<pacing::Response>),
    /// An exercise has started.
    Started {
        /// The time from which the student acts.
        begin: Time,
    },
    /// The verdict on the run on display; `None` withdraws it.
    Judged(Option<Box<(Submission, Verdict)>>),
    /// The response to [`Request::Grade`].
    Graded(Verdict),
}

/// A student's actions. Its times count from the start of the exercise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    pub(crate) exercise: String,
    pub(crate) student: String,
    pub(crate) steps: Vec<Step>,
    pub(crate) end: Time,
    /// The hash of the run, which no other seed reproduces.
    pub(crate) hash: u64,
}

/// The result of judging a submission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The invariant is violated with the bug, and not without it.
    Passed(Evidence),
    /// The invariant holds.
    NoViolation,
    /// A correct cluster would violate the invariant too.
    AlsoWithoutBug,
    /// The actions were recorded with another seed.
    Foreign,
    /// There is no such exercise.
    UnknownExercise,
    /// It exceeds a limit.
    Oversized,
    /// It contains this action, which the exercise does not offer.
    Forbidden(String),
}

impl Verdict {
    pub(crate) fn reason(&self) -> String {
        match self {
            Self::Passed(evidence) => evidence.sentence.clone(),
            Self::NoViolation => "These actions do not violate the invariant.".into(),
            Self::AlsoWithoutBug => {
                "These actions also violate the invariant without the bug. Use faults that a correct cluster tolerates."
                    .into()
            }
            Self::Foreign => {
                "These actions were not recorded under this student ID. Solve the exercise under it.".into()
            }
            Self::UnknownExercise => "This site has no such exercise. Check the link.".into(),
            Self::Oversized => format!(
                "A solution may have at most {STEPS_MAX} actions, {} s of simulated time, and {TEXT_BYTES_MAX} bytes \
                 in a key or value. Find a shorter one.",
                DURATION_MAX.as_secs()
            ),
            Self::Forbidden(what) => format!("The exercise does not allow {what}. Use only what its menus offer."),
        }
    }
}

/// A violation, and how it came about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    pub(crate) sentence: String,
    /// What the same actions do to a correct cluster.
    pub(crate) without_bug: String,
    pub(crate) from: Time,
    pub(crate) at: Time,
    pub(crate) moments: Vec<Moment>,
    /// The events that the exercise is about.
    pub(crate) trace: Vec<Event>,
}

/// A step on the way to a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    pub(crate) at: Time,
    pub(crate) lane: Endpoint,
    pub(crate) sentence: String,
}
