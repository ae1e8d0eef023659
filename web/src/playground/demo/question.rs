//! The questions of a demo. Their texts are plain: they quote no facts and define no terms.

use serde::Deserialize;

/// A prediction of a step's outcome, asked over the drawing of the previous step.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Question {
    pub(crate) text: String,
    pub(crate) choices: Vec<String>,
    /// The index of the correct choice.
    pub(crate) correct: usize,
    pub(crate) explanation: String,
}

/// An open question about a step's drawing, which replaces its task in the handout.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PaperTask {
    pub(crate) text: String,
    pub(crate) solution: String,
}

/// The viewer's response to a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Prediction {
    Pending,
    Chosen(usize),
    Skipped,
}

impl Question {
    /// Returns the correct choice, without a full stop.
    pub(super) fn answer(&self) -> &str {
        self.choices[self.correct].trim_end_matches('.')
    }

    pub(super) fn validate(&self, is_first_step: bool) -> Result<(), String> {
        if is_first_step {
            Err("a question is asked over the previous step's drawing; add a step before this one".into())
        } else if !(2..=4).contains(&self.choices.len()) {
            Err("`choices` must list 2 to 4 choices".into())
        } else if self.correct >= self.choices.len() {
            Err(format!("`correct` counts the choices from 0, so it must be at most {}", self.choices.len() - 1))
        } else {
            Ok(())
        }
    }
}
