//! The code that a student edits, and where it is kept.

use gloo::utils::window;

use super::catalog::Assignment;
use crate::model::exercise::Rejection;
use crate::model::lab::link::{CODE_BYTES_MAX, Solution};
use crate::platform::browser;
use crate::playground::progress::SOLUTION_PREFIX;

#[derive(Clone, PartialEq)]
pub(super) struct Workspace {
    id: &'static str,
    pub(super) code: String,
    /// The code as it was last opened or saved, which can be replaced without asking.
    filed: String,
    /// The student and the fragment of a handed-in link. Its code never replaces the reader's own.
    pub(super) link: Option<(String, String)>,
}

impl Workspace {
    /// Opens the code of an address: that of its link, or else the student's own.
    pub(super) fn open(assignment: &Assignment, fragment: &str) -> Result<Self, Rejection> {
        let id = assignment.id;
        match Solution::from_link(fragment) {
            Ok(Solution { student, code, .. }) => {
                let link = Some((student, fragment.trim_start_matches('#').into()));
                Ok(Self { id, code: browser::remembered().unwrap_or_else(|| code.clone()), filed: code, link })
            }
            Err(Rejection::NoSolution) => {
                let code = browser::kept(&storage_key(id)).unwrap_or_else(|| assignment.starter.into());
                Ok(Self { id, code, filed: assignment.starter.into(), link: None })
            }
            Err(rejection) => Err(rejection),
        }
    }

    pub(super) fn edit(&mut self, code: String) {
        match &self.link {
            Some((_, fragment)) => browser::remember(fragment, &code),
            None => browser::keep(&storage_key(self.id), &code),
        }
        self.code = code;
    }

    /// Takes over an edit from another tab. Returns true if there was one.
    pub(super) fn follow_storage(&mut self) -> bool {
        let kept = browser::kept(&storage_key(self.id)).filter(|kept| self.link.is_none() && *kept != self.code);
        kept.map(|kept| self.code = kept).is_some()
    }

    /// Replaces all code, after a confirmation if that would lose edits.
    pub(super) fn replace(&mut self, code: &str) {
        // As a text area would.
        let code = code.replace("\r\n", "\n").replace('\r', "\n");
        let question = "Replace the code in the editor? Its changes are not saved in a file.";
        if self.code == self.filed || self.code == code || window().confirm_with_message(question) == Ok(true) {
            self.filed.clone_from(&code);
            self.edit(code);
        }
    }

    pub(super) fn save(&mut self) {
        browser::save(&format!("{}.js", self.id), &self.code);
        self.filed.clone_from(&self.code);
    }
}

/// Checks that code fits a link's reader.
pub(super) fn check_size(code: &str) -> Result<(), &'static str> {
    if code.len() > CODE_BYTES_MAX { Err("The code is longer than 128 KiB.") } else { Ok(()) }
}

fn storage_key(id: &str) -> String {
    format!("{SOLUTION_PREFIX}lab.{id}")
}
