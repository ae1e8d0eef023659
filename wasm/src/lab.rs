//! The engine behind `runLab`, which `package/lab.js` drives.

use std::time::Duration;

use quorate_sim::lab::{Grader, Lab, Run};
use wasm_bindgen::prelude::*;

use crate::convert::{invalid, object, plain};

/// The most seeds of one call.
const SEEDS_MAX: u32 = 100_000;

/// The engine of `runLab`. It is not part of the package's interface.
#[wasm_bindgen]
pub struct LabEngine {
    grader: Grader,
    run: Option<Run>,
}

#[wasm_bindgen]
impl LabEngine {
    /// Prepares a lab.
    ///
    /// # Errors
    /// If there is no such lab, or the seeds are out of range.
    #[wasm_bindgen(constructor)]
    pub fn new(lab: JsValue, first_seed: u32, seeds: u32) -> Result<Self, JsError> {
        let lab: Lab = serde_wasm_bindgen::from_value(lab)
            .map_err(|_| invalid("the labs are broadcast, counter, siblings, register and consensus"))?;
        let end = first_seed.checked_add(seeds).filter(|_| seeds <= SEEDS_MAX);
        let end = end.ok_or_else(|| invalid(format!("there can be at most {SEEDS_MAX} seeds, all below 2^32")))?;
        Ok(Self { grader: Grader::new(lab, first_seed..end), run: None })
    }

    /// Starts the next run, and returns the names of its nodes; none after the last.
    pub fn next_run(&mut self) -> Vec<String> {
        self.run = self.grader.advance(self.run.take());
        self.run.iter().flat_map(Run::nodes).map(|node| node.to_string()).collect()
    }

    /// Returns the index of a node and its next input, or null at the end of the run.
    ///
    /// # Errors
    /// Never for an input of a lab.
    pub fn next_input(&mut self) -> Result<JsValue, JsError> {
        plain(&self.run.as_mut().and_then(Run::next_input))
    }

    /// Returns the simulated time in whole milliseconds.
    #[must_use]
    pub fn now(&self) -> u32 {
        self.run.as_ref().and_then(|run| run.now().as_ms().try_into().ok()).unwrap_or(0)
    }

    /// Sends JSON to a node.
    pub fn send(&mut self, dest: &str, body: &str) {
        self.run.iter_mut().for_each(|run| run.send(dest, body));
    }

    /// Responds to a client.
    pub fn respond(&mut self, msg_id: usize, body: JsValue) {
        let Some(run) = &mut self.run else { return };
        match serde_wasm_bindgen::from_value(body) {
            Ok(response) => run.respond(msg_id, response),
            Err(error) => run.fail(&format!("sent a client a malformed response: {error}").replace("Error: ", "")),
        }
    }

    /// Sets a timer.
    pub fn set_timer(&mut self, number: u32, ms: f64) {
        let after = Duration::try_from_secs_f64(ms.max(0.0) / 1_000.0).unwrap_or(Duration::MAX);
        self.run.iter_mut().for_each(|run| run.set_timer(number, after));
    }

    /// Starts a sync.
    pub fn sync(&mut self, number: u32) {
        self.run.iter_mut().for_each(|run| run.sync(number));
    }

    /// Draws 32 bits.
    pub fn random(&mut self) -> u32 {
        self.run.as_mut().map_or(0, Run::random)
    }

    /// Adds a line to the log.
    pub fn log(&mut self, text: &str) {
        self.run.iter_mut().for_each(|run| run.log(text));
    }

    /// Ends the run because of what the node did.
    pub fn fail(&mut self, what: &str) {
        self.run.iter_mut().for_each(|run| run.fail(what));
    }

    /// Returns the result of `runLab`.
    ///
    /// # Errors
    /// Never for the report of a lab.
    pub fn report(&self) -> Result<JsValue, JsError> {
        let report = self.grader.report();
        Ok(object([
            ("passed", report.failure.is_none().into()),
            ("runs", report.runs.into()),
            ("messages_per_operation", (report.messages as f64 / report.operations.max(1) as f64).into()),
            ("failure", plain(&report.failure)?),
        ]))
    }
}
