//! The messages between the UI and the exercises' Worker.

use quorate_core::event::Event;
use quorate_core::time::Time;
use quorate_core::view::Endpoint;
use quorate_sim::Step;
use serde::{Deserialize, Serialize};

use crate::model::pacing;

/// Identifies the sources that decide a replay; see `build.rs`.
pub(crate) const BUILD: &str = env!("QUORATE_EXERCISE_BUILD");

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
    /// Continues an attempt from its end.
    Resume(Submission),
    /// Follows the run on display with the same actions under the right rule.
    Compare,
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
    /// An update of the run under the right rule, at the same time.
    Correct(Box<pacing::Response>),
    /// The verdict on the run on display, and the time from which the student acted. `None` withdraws it.
    Judged(Option<Box<(Submission, Verdict, Time)>>),
    /// The actions so far, after each action and at the end of each turn.
    Attempt(Box<Submission>),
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

/// A submission passes if it violates the invariant with the bug, and not without it.
pub(crate) type Verdict = Result<Evidence, Rejection>;

/// The reason why a link or its submission does not pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Rejection {
    #[error("These actions do not violate the invariant.")]
    NoViolation,
    #[error("These actions also violate the invariant without the bug. Use faults that a correct cluster tolerates.")]
    AlsoWithoutBug,
    #[error("These actions were not recorded under this student ID. Solve the exercise under it.")]
    Foreign,
    #[error("This site has no such exercise. Check the link.")]
    UnknownExercise,
    #[error("A solution may have at most {0} {1}. Find a shorter one.")]
    Oversized(usize, String),
    #[error("The exercise does not allow {0}. Use only what its menus offer.")]
    Forbidden(String),
    #[error("There is no link to a solution. Use the link that appears once the exercise is solved.")]
    NoSolution,
    #[error("The link was cut off or changed. Copy the whole link again.")]
    Broken,
    #[error("The link is from build {0}, and this page is build {BUILD}. Open it on the site that made it.")]
    OtherBuild(String),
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
pub(crate) struct Moment {
    pub(crate) at: Time,
    pub(crate) lane: Endpoint,
    pub(crate) sentence: String,
}
