//! The teacher's input and choices. They stay in the tab's history, so they are back after a reload or Back.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use super::gradebook::{FAILED, Grade, PASSED};
use crate::model::exercise::BUILD;
use crate::model::lab::link::Solution;
use crate::platform::browser::{remember, remembered};
use crate::playground::lab::seeds::Seeds;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Settings {
    pub(super) text: String,
    pub(super) id_column: Option<usize>,
    pub(super) seeds: Seeds,
    /// The exercises and labs that give no points.
    pub(super) excluded: BTreeSet<String>,
    /// Whether a lab passed, and why. A class takes too long to run it twice.
    labs: BTreeMap<u64, (bool, String)>,
}

impl Settings {
    pub(super) fn load() -> Self {
        remembered().and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default()
    }

    pub(super) fn store(&self) {
        remember("grade", &serde_json::to_string(self).expect("the settings are serialisable"));
    }

    /// Returns the grade of code that has run with the chosen seeds.
    pub(super) fn known_grade(&self, solution: &Solution) -> Option<Grade> {
        let (has_passed, reason) = self.labs.get(&self.key(solution))?;
        Some((if *has_passed { PASSED } else { FAILED }, reason.clone()))
    }

    pub(super) fn note_grade(&mut self, solution: &Solution, has_passed: bool, reason: String) {
        self.labs.insert(self.key(solution), (has_passed, reason));
        self.store();
    }

    fn key(&self, Solution { lab, code, .. }: &Solution) -> u64 {
        xxh64(format!("{BUILD} {lab} {} {code}", self.seeds.parameters()).as_bytes(), 0)
    }
}
