//! What the browser remembers of the exercises: the student ID, and the links to hand in.

use crate::model::solution_link::SolutionLink;
use crate::platform::browser::{keep, kept};

pub(super) const STUDENT_KEY: &str = "quorate.student";

pub(super) fn save_solution(link: &SolutionLink) {
    keep(&solution_key(&link.exercise, &link.student), &link.to_string());
}

/// Returns the URL fragment of a student's latest solution.
pub(super) fn solution(exercise: &str, student: &str) -> Option<String> {
    kept(&solution_key(exercise, student))
}

fn solution_key(exercise: &str, student: &str) -> String {
    format!("quorate.solution.{exercise}.{student}")
}
