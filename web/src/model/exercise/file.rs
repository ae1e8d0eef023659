//! The exercises in `web/exercises/`.

use std::sync::LazyLock;
use std::time::Duration;

use quorate_core::id::Key;
use quorate_core::view::{OperationView, OutcomeView};
use quorate_sim::lesson::{LessonTool, Traffic};
use quorate_sim::player::Command;
use quorate_sim::script::{Instruction, Script};
use quorate_sim::{Action, Setting};
use serde::Deserialize;
use xxhash_rust::xxh64::xxh64;

use super::checker::Property;
use super::wrong_line::Occasion;
use crate::model::StageView;
use crate::model::syllabus::EXERCISES;

/// A cluster with a planted bug, and the invariant to violate.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Exercise {
    pub(crate) id: String,
    pub(crate) title: String,
    pub(crate) level: String,
    pub(crate) scenario: String,
    /// The rule with the bug and without it, as lines of pseudocode.
    pub(crate) wrong: Vec<String>,
    pub(crate) right: Vec<String>,
    /// The occasion on which a node executes that rule.
    pub(crate) runs_on: Occasion,
    /// `property` in plain words.
    pub(crate) invariant: String,
    pub(crate) goal: String,
    pub(crate) tips: Vec<String>,
    pub(crate) explanation: String,
    pub(crate) view: StageView,
    /// The layers that are drawn besides the default ones.
    #[serde(default)]
    pub(crate) show: Vec<String>,
    pub(crate) key: Key,
    /// The permitted actions, besides those on messages.
    pub(crate) tools: Vec<LessonTool>,
    pub(crate) traffic: Vec<Traffic>,
    pub(crate) setting: Setting,
    pub(super) property: Property,
    /// The actions that prepare the cluster, each with the milliseconds that pass after it.
    start: Vec<(Action, u64)>,
}

impl Exercise {
    /// Returns the exercises in the order of the course.
    pub(crate) fn all() -> &'static [Self] {
        static ALL: LazyLock<[Exercise; EXERCISES.len()]> =
            LazyLock::new(|| EXERCISES.map(|(id, file)| serde_json::from_str(file).expect(id)));
        &*ALL
    }

    pub(crate) fn find(id: &str) -> Option<&'static Self> {
        Self::all().iter().find(|exercise| exercise.id == id)
    }

    /// Explains why the latest operation is no violation, if it is a read that missed a concurrent write.
    pub(crate) fn near_miss(&self, operations: &[&OperationView]) -> Option<&'static str> {
        let read = operations.last().filter(|_| self.property == Property::FreshReads)?;
        let Some(OutcomeView::Found(values)) = &read.outcome else { return None };
        let write = operations.iter().rfind(|it| it.key == read.key && it.outcome == Some(OutcomeView::Written))?;
        (write.ended_at? >= read.started_at && !values.contains(write.value.as_ref()?))
            .then_some("The read began before the write was acknowledged, so it may miss it. Read afterwards.")
    }

    /// Returns the commands that bring a player to the start of a student's run.
    pub(super) fn opening(&self, student: &str, has_bug: bool) -> [Command; 2] {
        let seed = xxh64(format!("{} {student}", self.id).as_bytes(), 0);
        let planted = self.setting.planted.filter(|_| has_bug);
        // A message that the trace shows as sent must be in flight after a step, not waiting for an fsync.
        let sync_max = Duration::ZERO;
        let setting =
            Setting { seed, planted, sync_max, unlimited_faults: true, is_exercise: true, ..self.setting.clone() }
                .with_optimistic_writes();
        let start = (self.start.iter())
            .flat_map(|(action, ms)| [Instruction::Do(action.clone()), Instruction::Wait(Duration::from_millis(*ms))]);
        [
            Command::Script(Box::new(Script { setting, steps: vec![start.collect()] })),
            Command::Cue { step: 0, number: 0 },
        ]
    }
}
