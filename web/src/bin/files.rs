//! The worker that reads and writes files for the playground and plays recordings. It is loaded on first use.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use gloo::timers::callback::Interval;
use js_sys::{Array, Uint8Array};
use quorate_web::platform::browser::zone_ms;
use quorate_web::playground::files::protocol::FileResponse;
use quorate_web::playground::files::worker::FileWorker;
use wasm_bindgen::prelude::*;
use web_sys::{DedicatedWorkerGlobalScope, MessageEvent};

/// The playback tick interval in milliseconds: about one display frame.
const TURN_MS: u32 = 16;

fn main() {
    let scope: DedicatedWorkerGlobalScope = js_sys::global().unchecked_into();
    let clerk = Rc::new(RefCell::new(FileWorker::new(zone_ms())));
    let (playing, target, mut last_ms) = (Rc::clone(&clerk), scope.clone(), js_sys::Date::now());
    let turns = Interval::new(TURN_MS, move || {
        let now_ms = js_sys::Date::now();
        let elapsed = Duration::from_secs_f64((now_ms - last_ms).max(0.0) / 1_000.0);
        last_ms = now_ms;
        post(&target, playing.borrow_mut().turn(elapsed));
    });
    let target = scope.clone();
    let on_message = Closure::<dyn FnMut(MessageEvent)>::new(move |message: MessageEvent| {
        let bytes = Uint8Array::new(&message.data()).to_vec();
        let request = postcard::from_bytes(&bytes).expect("the UI and the worker come from the same build");
        post(&target, clerk.borrow_mut().handle(request));
    });
    scope.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
    // Both must live until the playground terminates the worker.
    on_message.forget();
    turns.forget();
    post(&scope, Some(FileResponse::Ready));
}

fn post(scope: &DedicatedWorkerGlobalScope, response: Option<FileResponse>) {
    if let Some(response) = response {
        let bytes = postcard::to_allocvec(&response).expect("messages are serialisable");
        let bytes = Uint8Array::from(bytes.as_slice());
        let transfer = Array::of1(&bytes.buffer());
        scope.post_message_with_transfer(&bytes.buffer(), &transfer).expect("a fresh buffer is transferable");
    }
}
