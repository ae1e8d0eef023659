//! The items of the course that have been completed in this browser. Every call reads the storage, which tabs share.

use gloo::utils::window;

use super::lesson::progress::Progress as SolvedLessons;
use crate::model::syllabus::{self, Kind};
use crate::platform::browser;

/// Holds the addresses of the completed demos and exercises, separated by spaces. Lessons keep their own record.
const STORAGE_KEY: &str = "quorate.completed";
/// Holds the student ID that was typed last.
pub(super) const STUDENT_KEY: &str = "quorate.student";
/// The start of the names of the exercises' solutions, and of the labs' code.
pub(super) const SOLUTION_PREFIX: &str = "quorate.solution.";

/// Records an item as completed, unless it is outside the course, like a teacher's own demo.
pub(crate) fn complete(kind: Kind, id: &str) {
    if syllabus::ids(kind).any(|listed| listed == id) && !is_complete(kind, id) {
        let stored = browser::kept(STORAGE_KEY).unwrap_or_default();
        browser::keep(STORAGE_KEY, &format!("{stored} {}", kind.address(id)));
    }
}

pub(crate) fn is_complete(kind: Kind, id: &str) -> bool {
    browser::kept(STORAGE_KEY).is_some_and(|stored| stored.split(' ').any(|address| address == kind.address(id)))
        || (kind == Kind::Lesson && SolvedLessons::kept().actions(id).is_some())
}

/// Removes what a student has left in this browser, after a confirmation.
pub(crate) fn reset() {
    let question =
        "Mark the whole course as not done, and remove the student ID, its solutions, and the code of the labs?";
    if window().confirm_with_message(question) == Ok(true) {
        browser::keep(STORAGE_KEY, "");
        SolvedLessons::default().forget();
        browser::forget(STUDENT_KEY);
        browser::forget(SOLUTION_PREFIX);
    }
}
