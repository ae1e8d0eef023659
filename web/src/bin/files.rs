//! The worker that reads and writes files for the playground and plays recordings. It is loaded on first use.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use gloo::timers::callback::Interval;
use quorate_web::platform::browser::zone_ms;
use quorate_web::platform::worker_scope::{listen, post};
use quorate_web::playground::files::protocol::FileResponse;
use quorate_web::playground::files::worker::FileWorker;

/// The playback tick interval in milliseconds: about one display frame.
const TURN_MS: u32 = 16;

fn main() {
    let clerk = Rc::new(RefCell::new(FileWorker::new(zone_ms())));
    let (playing, mut last_ms) = (Rc::clone(&clerk), js_sys::Date::now());
    let turns = Interval::new(TURN_MS, move || {
        let now_ms = js_sys::Date::now();
        let elapsed = Duration::from_secs_f64((now_ms - last_ms).max(0.0) / 1_000.0);
        last_ms = now_ms;
        if let Some(response) = playing.borrow_mut().turn(elapsed) {
            post(&response);
        }
    });
    // It must live until the playground terminates the worker.
    turns.forget();
    listen(move |request| {
        if let Some(response) = clerk.borrow_mut().handle(request) {
            post(&response);
        }
    });
    post(&FileResponse::Ready);
}
