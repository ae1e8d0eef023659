//! Keeps a state machine from holding up its event loop, which also carries heartbeats.

use std::time::{Duration, Instant};

use quorate_storage::blocking::blocking;
use tokio::sync::mpsc::{self, error::TrySendError};

/// The time after which a turn leaves its remaining inputs to the next.
pub(super) const TURN_TIME: Duration = Duration::from_millis(5);
/// One input can cause many steps. After this time, a spare thread runs the loop while the turn continues.
const TURN_TIME_MAX: Duration = Duration::from_millis(10);

/// The time that the steps of one turn have taken.
#[derive(Default)]
pub(super) struct Turn {
    /// Set by its first step.
    late_at: Option<Instant>,
}

impl Turn {
    /// Returns whether the next step needs a spare thread.
    pub(super) fn next_step(&mut self) -> Step {
        let now = Instant::now();
        Step { is_late: now >= *self.late_at.get_or_insert_with(|| now + TURN_TIME_MAX) }
    }

    pub(super) const fn end(&mut self) {
        self.late_at = None;
    }
}

/// A step that is about to run.
pub(super) struct Step {
    is_late: bool,
}

impl Step {
    pub(super) fn run<T>(self, step: impl FnOnce() -> T) -> T {
        if self.is_late { blocking(step) } else { step() }
    }
}

/// Queues a message from within a turn, and blocks while the queue is full. Does nothing if it is closed.
pub(super) fn send_or_block<T>(queue: &mpsc::Sender<T>, message: T) {
    if let Err(TrySendError::Full(message)) = queue.try_send(message) {
        blocking(|| drop(queue.blocking_send(message)));
    }
}
