//! A simulator in a Web Worker. It runs the simulation off the main thread, so that the UI never blocks on it. Commands
//! and updates are exchanged as transferred byte buffers. All logic is in the `Simulator` that each binary names.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use quorate_web::platform::worker_scope;
use wasm_bindgen::prelude::*;
use web_sys::Performance;

use crate::Simulator;

/// Interval between turns, in milliseconds: one frame at 60 Hz. While seeking, turns run back to back.
const TURN_INTERVAL_MS: i32 = 16;
/// Time budget of a turn, in milliseconds, so that commands are handled promptly.
const TURN_BUDGET_MS: f64 = 12.0;
/// Updates larger than this are throttled, because decoding one takes part of the UI's frame time.
const LARGE_UPDATE_BYTES: usize = 32 * 1_024;
/// Minimum interval after a large update, in milliseconds.
const LARGE_UPDATE_INTERVAL_MS: f64 = 50.0;

struct Runtime {
    simulator: Simulator,
    performance: Performance,
    last_turn_ms: f64,
    /// Earliest time of the next update, unless the user is waiting for it.
    next_update_ms: f64,
    timer_is_set: bool,
    wake: Option<Closure<dyn FnMut()>>,
}

impl Runtime {
    /// Advances the simulation, sends an update to the UI, and schedules the next turn if one is needed.
    fn turn(&mut self) {
        let began_ms = self.performance.now();
        let elapsed_ms = (began_ms - self.last_turn_ms).max(0.0);
        self.last_turn_ms = began_ms;
        let performance = &self.performance;
        let was_seeking = self.simulator.player().is_fast_forwarding();
        self.simulator
            .turn(Duration::from_secs_f64(elapsed_ms / 1_000.0), || performance.now() - began_ms > TURN_BUDGET_MS);
        // When a seek finishes, the user is waiting for the result.
        let has_arrived = was_seeking && !self.simulator.player().is_fast_forwarding();
        if has_arrived || began_ms >= self.next_update_ms {
            self.publish();
        }
        self.set_timer();
    }

    fn publish(&mut self) {
        self.simulator.response().iter().for_each(|response| self.post(response));
    }

    fn post(&mut self, response: &impl serde::Serialize) {
        let bytes = worker_scope::post(response);
        let pause_ms = match (bytes > LARGE_UPDATE_BYTES, self.simulator.player().is_fast_forwarding()) {
            (true, _) => LARGE_UPDATE_INTERVAL_MS,
            (false, true) => f64::from(TURN_INTERVAL_MS),
            (false, false) => 0.0,
        };
        self.next_update_ms = self.performance.now() + pause_ms;
    }

    /// Restarts the timer. Time that passed without turns, while the simulation was paused, is skipped.
    fn wake_up(&mut self) {
        if !self.timer_is_set {
            self.last_turn_ms = self.performance.now();
            self.set_timer();
        }
    }

    fn set_timer(&mut self) {
        self.timer_is_set = !self.simulator.player().is_idle();
        if let (true, Some(wake)) = (self.timer_is_set, &self.wake) {
            let interval_ms = if self.simulator.player().is_fast_forwarding() { 0 } else { TURN_INTERVAL_MS };
            worker_scope::scope()
                .set_timeout_with_callback_and_timeout_and_arguments_0(wake.as_ref().unchecked_ref(), interval_ms)
                .expect("a worker has timers");
        }
    }
}

pub(crate) fn run(simulator: Simulator) {
    let performance = worker_scope::scope().performance().expect("a worker has a clock");
    let runtime = Rc::new(RefCell::new(Runtime {
        simulator,
        last_turn_ms: performance.now(),
        performance,
        next_update_ms: 0.0,
        timer_is_set: false,
        wake: None,
    }));
    let waking = Rc::clone(&runtime);
    runtime.borrow_mut().wake = Some(Closure::new(move || waking.borrow_mut().turn()));
    let receiving = Rc::clone(&runtime);
    worker_scope::listen(move |request| {
        let mut runtime = receiving.borrow_mut();
        runtime.simulator.request(request);
        runtime.publish();
        runtime.wake_up();
    });
    // The first message signals to the UI that the Worker accepts commands.
    let mut runtime = runtime.borrow_mut();
    runtime.publish();
    runtime.wake_up();
}
