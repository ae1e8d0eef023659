//! The interface between a state machine of the core and the event loop that drives it.

use std::task::Waker;

use quorate_core::storage::Seq;
use quorate_core::time::Time;

use quorate_storage::Writer;

/// A closure that inspects a state machine between two steps.
pub(super) type Inspection<M> = Box<dyn FnOnce(&M) + Send>;

/// The work that a step leaves to the loop.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Due {
    /// Batches up to this one must be made durable.
    pub(super) sync: Option<Seq>,
    /// The time of the next wake-up.
    pub(super) wake: Option<Time>,
}

impl Due {
    /// Merges in the work of a later step.
    pub(super) fn add(&mut self, later: Self) {
        self.sync = later.sync.or(self.sync);
        self.wake = later.wake.or(self.wake);
    }
}

/// A state machine of the core, with the means to execute its outputs.
pub(super) trait Machine: Send + 'static {
    /// The input type.
    type Input: Send;

    /// The class of its writes, if they are throttled when free space is short.
    const WRITER: Option<Writer> = None;

    /// Reports the clients that have given up. It runs before every other call, because any step may complete a write.
    fn report_abandoned(&mut self, _now: Time) -> Due {
        Due::default()
    }

    /// Steps with one input and executes the outputs, except for syncs, wake-ups and those left to [`Self::flush_outputs`].
    fn on_input(&mut self, now: Time, input: Self::Input) -> Due;

    /// Handles a timer. It follows the inputs of every turn. Early or spurious calls are harmless.
    fn on_time(&mut self, now: Time) -> Due;

    /// Reports that batches up to `upto` are durable.
    fn on_durable(&mut self, now: Time, upto: Seq) -> Due;

    /// Sends the messages and replies produced since the last call, together, so that each receiver is woken only once.
    fn flush_outputs(&mut self);

    /// Starts to load the rows that steps have missed. `waker` is woken when there are results.
    fn start_loads(&self, _waker: &Waker) {}

    /// Returns true if rows have been loaded for [`Self::on_time`].
    fn has_loads(&self) -> bool {
        false
    }

    /// Called when all inputs so far have been executed, and their writes are durable.
    fn on_idle(&mut self) {}
}
