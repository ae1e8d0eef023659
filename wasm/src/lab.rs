//! The engine behind `runLab`, which `package/lab-host.js` drives.

use quorate_sim::lab::{Counterexample, Event, EventKind, Replay, Seconds, Session};
use wasm_bindgen::prelude::*;

use crate::convert::{invalid, object, plain};

/// The engine of `runLab`. It is not part of the package's interface.
#[wasm_bindgen]
pub struct LabEngine(Session);

#[wasm_bindgen]
impl LabEngine {
    /// Prepares a job, given as JSON.
    ///
    /// # Errors
    /// If there is no such lab, or the seeds are out of range.
    #[wasm_bindgen(constructor)]
    pub fn new(job: &str) -> Result<Self, JsError> {
        Session::new(job).map(Self).map_err(invalid)
    }

    /// Handles a call of the host, and returns the reply. Both are JSON.
    pub fn call(&mut self, call: &str) -> String {
        self.0.call(call)
    }

    /// Returns the result of `runLab`.
    ///
    /// # Errors
    /// If the last run has not ended.
    pub fn report(&self) -> Result<JsValue, JsError> {
        let report = self.0.report().ok_or_else(|| invalid("the lab is still running"))?;
        let failure = report.failure.as_ref().zip(report.replay.as_ref());
        Ok(object([
            ("passed", report.failure.is_none().into()),
            ("runs", report.runs.into()),
            ("messages_per_operation", (report.messages as f64 / report.operations.max(1) as f64).into()),
            ("failure", failure.map_or(Ok(JsValue::NULL), |(failure, replay)| describe(failure, replay))?),
        ]))
    }
}

fn describe(failure: &Counterexample, replay: &Replay) -> Result<JsValue, JsError> {
    let line = |Event { at, node, kind, text }: &Event| match kind {
        EventKind::Message { .. } | EventKind::Synced => None,
        EventKind::Log | EventKind::State => Some(format!("{}: {}: {text}", Seconds(*at), replay.nodes[(*node)?])),
        _ => Some(format!("{}: {text}", Seconds(*at))),
    };
    Ok(object([
        ("stage", failure.stage.name().into()),
        ("seed", plain(&failure.seed)?),
        ("reason", failure.reason.as_str().into()),
        ("line", plain(&failure.line)?),
        ("log", plain(&Vec::from_iter(replay.events.iter().filter_map(line)))?),
    ]))
}
