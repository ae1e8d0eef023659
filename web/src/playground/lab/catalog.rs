//! The five labs: their tasks and starter code, from `web/labs`.

use quorate_sim::lab::Lab;
use serde::Deserialize;

macro_rules! files {
    ($($id:literal = $lab:ident),+) => {
        [$(($id, Lab::$lab, include_str!(concat!("../../../labs/", $id, ".json")), include_str!(concat!("../../../labs/", $id, ".js")))),+]
    };
}

/// The ID, the task and the starter code of each lab.
const FILES: [(&str, Lab, &str, &str); 5] = files!(
    "broadcast" = Broadcast,
    "counter" = Counter,
    "siblings" = Siblings,
    "register" = Register,
    "consensus" = Consensus
);

/// A lab, as the page presents it.
#[derive(Clone, PartialEq)]
pub(crate) struct Assignment {
    pub(super) id: &'static str,
    pub(crate) lab: Lab,
    pub(super) starter: &'static str,
    pub(super) text: Text,
}

/// The text of a lab. Backticks mark code.
#[derive(Clone, PartialEq, Deserialize)]
pub(super) struct Text {
    pub(super) title: String,
    pub(super) task: Vec<String>,
    /// What clients send, and what they expect.
    pub(super) requests: Vec<(String, String)>,
    pub(super) rules: Vec<String>,
    pub(super) tips: Vec<String>,
}

impl Assignment {
    /// Returns the ID of the next harder lab.
    pub(super) fn next(&self) -> Option<&'static str> {
        FILES.into_iter().map(|(id, ..)| id).skip_while(|id| *id != self.id).nth(1)
    }

    pub(crate) fn find(id: &str) -> Option<Self> {
        let (id, lab, text, starter) = FILES.into_iter().find(|(other, ..)| *other == id)?;
        Some(Self { id, lab, starter, text: serde_json::from_str(text).expect("the built-in labs are valid") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::syllabus::{self, Kind};

    #[test]
    fn the_course_lists_every_lab() {
        let found: Vec<_> = syllabus::ids(Kind::Lab).filter_map(Assignment::find).collect();
        assert_eq!(found.len(), FILES.len());
    }
}
