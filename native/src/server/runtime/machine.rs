//! The event loop that drives one of the core's state machines on its own thread. Each turn drains the queue, steps
//! once per input, syncs once, and executes the outputs. [`Machine`] defines the inputs and the meaning of the outputs.

use std::io;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Instant;

use quorate_core::storage::Seq;
use quorate_core::time::Time;
use tokio::sync::mpsc;

use super::clock::Clock;
use super::fatal::die;
use super::liveness::Pulse;
use super::syncer::Syncer;
use super::wake;
use crate::server::process::yielding::yield_if_quick;
use crate::server::storage::{Store, Writer};

/// The maximum number of inputs per turn. They share one fsync.
const TURN_MAX: usize = 512;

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

    /// True if its batches must be fsynced in every durability mode.
    const WAITS_FOR_DISK: bool = false;

    /// The class of its writes, if they are throttled when free space is short.
    const WRITER: Option<Writer> = None;

    /// Steps with one input and executes the outputs, except for syncs, wake-ups and those left to [`Self::hand_over`].
    fn on_input(&mut self, now: Time, input: Self::Input) -> Due;

    /// Handles a timer. Early or spurious calls are harmless.
    fn on_time(&mut self, now: Time) -> Due;

    /// Reports that batches up to `upto` are durable.
    fn on_durable(&mut self, now: Time, upto: Seq) -> Due;

    /// Sends the messages and replies produced since the last call, together, so that each receiver is woken only once.
    fn flush_outputs(&mut self);

    /// Returns true if rows have been loaded for [`Self::on_time`].
    fn has_loads(&self) -> bool {
        false
    }

    /// Called when all inputs so far have been executed, and their writes are durable.
    fn on_idle(&mut self) {}
}

/// Runs a state machine on its own thread until its input channel closes. Returns the liveness probes of its threads.
pub(super) fn spawn<M: Machine>(
    name: String,
    clock: Clock,
    store: Store,
    machine: M,
    inputs: mpsc::Receiver<M::Input>,
) -> io::Result<Vec<Pulse>> {
    let pulse = Pulse::new();
    let mut pulses = vec![pulse.clone()];
    let syncer = if store.durability().is_some() {
        store.defer_flushes();
        let (syncer, pulse) = Syncer::start(&name, clock, store.clone(), M::WRITER)?;
        pulses.push(pulse);
        Some(syncer)
    } else {
        None
    };
    let driver = Driver { clock, last: Time::ZERO, store, machine, syncer, wake: None, pulse };
    thread::Builder::new().name(name).spawn(move || driver.run(inputs))?;
    Ok(pulses)
}

struct Driver<M> {
    clock: Clock,
    /// The last time read. On some virtual machines the system clock steps back, but the state machine needs monotonic
    /// time.
    last: Time,
    store: Store,
    machine: M,
    /// The fsync thread, unless the store is in memory.
    syncer: Option<Syncer>,
    wake: Option<Time>,
    pulse: Pulse,
}

impl<M: Machine> Driver<M> {
    fn now(&mut self) -> Time {
        self.last = self.last.max(self.clock.now());
        self.last
    }

    fn run(mut self, mut inputs: mpsc::Receiver<M::Input>) {
        let mut waiting = Vec::with_capacity(TURN_MAX);
        let waker = wake::after_ready_tasks();
        loop {
            let now = self.now();
            self.pulse.begin(now);
            self.turn(&mut waiting);
            self.pulse.end();
            yield_if_quick();
            let until = self.wake.map(|at| self.clock.instant(at));
            if !self.wait(&waker, &mut inputs, &mut waiting, until) {
                return;
            }
        }
    }

    /// Steps with the durability progress and all queued inputs, then syncs. The first turn also executes the outputs
    /// that the state machine produced before it had a thread.
    fn turn(&mut self, waiting: &mut Vec<M::Input>) {
        let mut due = Due::default();
        if let Some(upto) = self.syncer.as_mut().and_then(Syncer::take_durable) {
            let now = self.now();
            due.add(self.machine.on_durable(now, upto));
        }
        for input in waiting.drain(..) {
            let now = self.now();
            due.add(self.machine.on_input(now, input));
        }
        let now = self.now();
        due.add(self.machine.on_time(now));
        self.machine.flush_outputs();
        while let Some(upto) = due.sync.take() {
            if !self.flush_or_request_sync(upto) {
                break;
            }
            let now = self.now();
            due.add(self.machine.on_durable(now, upto));
            self.machine.flush_outputs();
        }
        if self.store.has_backlog() {
            // Some batches are never waited for, but must not pile up.
            self.syncer.iter_mut().filter(|syncer| syncer.is_idle()).for_each(Syncer::flush);
        }
        if let Some(error) = self.store.failure() {
            die(error);
        }
        if self.syncer.as_ref().is_none_or(Syncer::is_idle) {
            self.machine.on_idle();
        }
        let now = self.now();
        // The last step has handled any expired timer, so only a future one is kept.
        self.wake = due.wake.or_else(|| self.wake.filter(|at| *at > now));
    }

    /// Settles the batches up to `upto` and returns true, or else leaves that to the fsync thread. A write to the page
    /// cache is faster than waking a thread, but nothing here may wait for an fsync.
    fn flush_or_request_sync(&mut self, upto: Seq) -> bool {
        let Some(syncer) = &mut self.syncer else { return true };
        // Batches are reported in order, so none may overtake the fsync thread.
        let is_settled = !M::WAITS_FOR_DISK
            && syncer.is_idle()
            && !self.store.is_throttled()
            && self.store.try_settle().unwrap_or_else(|error| die(&error));
        if !is_settled {
            syncer.request_sync(upto);
        }
        is_settled
    }

    /// Waits for an input, a completed sync or the timer. Returns false once the input channel has closed. The thread
    /// parks itself, because setting a tokio timer would wake one of the connection threads each time.
    fn wait(
        &self,
        waker: &Waker,
        inputs: &mut mpsc::Receiver<M::Input>,
        arrived: &mut Vec<M::Input>,
        until: Option<Instant>,
    ) -> bool {
        let mut receive = pin!(inputs.recv_many(arrived, TURN_MAX));
        let mut context = Context::from_waker(waker);
        loop {
            if let Poll::Ready(count) = receive.as_mut().poll(&mut context) {
                return count > 0;
            }
            if self.syncer.as_ref().is_some_and(Syncer::has_progress) {
                return true;
            }
            if self.machine.has_loads() {
                return true;
            }
            match until.map(|until| until.saturating_duration_since(Instant::now())) {
                None => thread::park(),
                Some(left) if left.is_zero() => return true,
                Some(left) => thread::park_timeout(left),
            }
        }
    }
}
