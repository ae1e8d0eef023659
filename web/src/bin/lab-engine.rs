//! The engine of the labs, which runs twice. In the sandbox, `lab-sandbox.js` drives a [`LabEngine`] with the student's
//! code. As a Worker of the page, it replays those calls, and gives the verdict.

use quorate_sim::lab::Session;
use quorate_web::model::lab::{Judge, Response};
use quorate_web::platform::worker_scope::{listen, post};
use wasm_bindgen::prelude::*;

/// The engine in the sandbox.
#[wasm_bindgen]
pub struct LabEngine(Session);

#[wasm_bindgen]
impl LabEngine {
    /// Prepares a job, given as JSON.
    ///
    /// # Errors
    /// If the job is invalid.
    #[wasm_bindgen(constructor)]
    pub fn new(job: &str) -> Result<Self, String> {
        Session::new(job).map(Self)
    }

    /// Handles a call, and returns the reply.
    pub fn call(&mut self, call: &str) -> String {
        self.0.call(call)
    }
}

fn main() {
    let mut judge = Judge::default();
    listen(move |request| {
        post(&judge.handle(request));
    });
    post(&Response::Ready);
}
