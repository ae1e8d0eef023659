//! The engine of the labs, which runs twice. In the sandbox, `lab-sandbox.js` drives a [`LabEngine`] with the student's
//! code. As a Worker of the page, it replays those calls, and gives the verdict.

use js_sys::Uint8Array;
use quorate_sim::lab::Session;
use quorate_web::model::lab::{Judge, Response};
use wasm_bindgen::prelude::*;
use web_sys::{DedicatedWorkerGlobalScope, MessageEvent};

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
    let scope: DedicatedWorkerGlobalScope = js_sys::global().unchecked_into();
    let mut judge = Judge::default();
    let target = scope.clone();
    let on_message = Closure::<dyn FnMut(MessageEvent)>::new(move |message: MessageEvent| {
        let bytes = Uint8Array::new(&message.data()).to_vec();
        let request = postcard::from_bytes(&bytes).expect("the UI and the Worker are from the same build");
        post(&target, &judge.handle(request));
    });
    scope.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
    on_message.forget();
    post(&scope, &Response::Ready);
}

fn post(scope: &DedicatedWorkerGlobalScope, response: &Response) {
    let bytes = postcard::to_allocvec(response).expect("messages are serialisable");
    scope.post_message(&Uint8Array::from(bytes.as_slice()).buffer()).expect("a buffer can be posted");
}
