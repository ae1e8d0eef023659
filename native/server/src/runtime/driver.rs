//! The event loop of a state machine. Each turn drains the queue, steps once per input, syncs once, and executes the
//! outputs.

use std::collections::VecDeque;
use std::io;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Instant;

use quorate_core::storage::Seq;
use quorate_core::time::Time;
use quorate_storage::Store;
use tokio::sync::mpsc;

use super::clock::Clock;
use super::fatal::die;
use super::liveness::Pulse;
use super::machine::{Due, Machine};
use super::syncer::Syncer;
use super::wake;
use crate::process::yielding::yield_if_quick;

/// The maximum number of inputs per turn. They share one fsync.
const TURN_MAX: usize = 512;

/// The thread that runs a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    OwnThread,
    ConnectionThread,
}

pub(super) struct Driver<M: Machine> {
    clock: Clock,
    /// The last time read. On some virtual machines the system clock steps back, but the state machine needs monotonic
    /// time.
    last: Time,
    store: Store,
    machine: M,
    inputs: mpsc::Receiver<M::Input>,
    /// The inputs of the next turn.
    pub(super) waiting: Vec<M::Input>,
    /// The fsync thread, unless the store is in memory.
    syncer: Option<Syncer>,
    /// Woken after an fsync or a load.
    pub(super) waker: Waker,
    wake: Option<Time>,
    pulse: Pulse,
}

impl<M: Machine> Driver<M> {
    /// Starts the fsync thread. Also returns the liveness probes of that thread and of the turns.
    pub(super) fn new(
        name: &str,
        clock: Clock,
        store: Store,
        machine: M,
        inputs: mpsc::Receiver<M::Input>,
    ) -> io::Result<(Self, Vec<Pulse>)> {
        store.defer_flushes();
        let syncer = store.durability().map(|_| Syncer::start(name, clock, store.clone(), M::WRITER));
        let (syncer, sync_pulse) = syncer.transpose()?.unzip();
        let (waiting, waker, pulse) = (Vec::with_capacity(TURN_MAX), Waker::noop().clone(), Pulse::new());
        let pulses = [pulse.clone()].into_iter().chain(sync_pulse).collect();
        Ok((
            Self { clock, last: Time::ZERO, store, machine, inputs, waiting, syncer, waker, wake: None, pulse },
            pulses,
        ))
    }

    /// Runs every turn on the calling thread, until the input channel closes. The thread parks itself, because setting a
    /// tokio timer would wake one of the connection threads each time.
    pub(super) fn run(mut self) {
        let waker = wake::after_ready_tasks();
        self.waker = waker.clone();
        loop {
            self.turn(Place::OwnThread);
            yield_if_quick();
            loop {
                match self.poll_work(&mut Context::from_waker(&waker)) {
                    Poll::Ready(true) => break,
                    Poll::Ready(false) => return,
                    Poll::Pending => {}
                }
                match self.deadline().map(|until| until.saturating_duration_since(Instant::now())) {
                    None => thread::park(),
                    Some(left) if left.is_zero() => break,
                    Some(left) => thread::park_timeout(left),
                }
            }
        }
    }

    /// Takes the queued inputs. Ready if there are any, or a sync or a load has completed; with false once the input
    /// channel has closed.
    pub(super) fn poll_work(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        let capacity = TURN_MAX - self.waiting.len();
        let received = self.inputs.poll_recv_many(context, &mut self.waiting, capacity);
        let has_work = !self.waiting.is_empty()
            || self.syncer.as_ref().is_some_and(Syncer::has_progress)
            || self.machine.has_loads();
        if has_work { Poll::Ready(true) } else { received.map(|_| false) }
    }

    /// Returns true if a timer has expired, or rows have been loaded. Either can start work of any size.
    pub(super) fn has_background_work(&mut self) -> bool {
        let now = self.now();
        self.wake.is_some_and(|at| at <= now) || self.machine.has_loads()
    }

    /// Returns the time of the state machine's next timer.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.wake.map(|at| self.clock.instant(at))
    }

    pub(super) fn turn(&mut self, place: Place) {
        let begun = self.now();
        self.pulse.begin(begun);
        self.run_steps(place);
        self.pulse.end();
    }

    fn now(&mut self) -> Time {
        self.last = self.last.max(self.clock.now());
        self.last
    }

    /// Returns the time of the next step, by which the state machine knows of all clients that have given up.
    fn begin_step(&mut self, due: &mut Due) -> Time {
        let now = self.now();
        due.add(self.machine.report_abandoned(now));
        now
    }

    fn flush_outputs(&mut self) {
        self.machine.start_loads(&self.waker);
        self.machine.flush_outputs();
    }

    /// Steps with the durability progress and all queued inputs, then syncs. The first turn also executes the outputs
    /// that the state machine produced before it had a thread.
    fn run_steps(&mut self, place: Place) {
        let mut due = Due::default();
        if let Some(upto) = self.syncer.as_mut().and_then(Syncer::take_durable) {
            let now = self.begin_step(&mut due);
            due.add(self.machine.on_durable(now, upto));
        }
        let begun = self.last;
        let mut waiting = VecDeque::from(std::mem::take(&mut self.waiting));
        while self.last.since(begun) < M::TURN_TIME_MAX
            && let Some(input) = waiting.pop_front()
        {
            let now = self.begin_step(&mut due);
            due.add(self.machine.on_input(now, input));
        }
        self.waiting = waiting.into();
        let now = self.begin_step(&mut due);
        due.add(self.machine.on_time(now));
        self.flush_outputs();
        while let Some(upto) = due.sync.take() {
            if !self.flush_or_request_sync(upto, place) {
                break;
            }
            let now = self.begin_step(&mut due);
            due.add(self.machine.on_durable(now, upto));
            self.flush_outputs();
        }
        if self.store.has_backlog() {
            // Some batches are never waited for, but must not pile up.
            self.syncer.iter_mut().filter(|syncer| syncer.is_idle()).for_each(|syncer| syncer.flush(&self.waker));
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
    /// cache is faster than waking a thread, but nothing here may wait for an fsync, and no connection thread
    /// for any write.
    fn flush_or_request_sync(&mut self, upto: Seq, place: Place) -> bool {
        let Some(syncer) = &mut self.syncer else { return true };
        // Batches are reported in order, so none may overtake the fsync thread.
        let is_settled = !M::WAITS_FOR_DISK
            && place == Place::OwnThread
            && syncer.is_idle()
            && !self.store.is_throttled()
            && self.store.try_settle().unwrap_or_else(|error| die(&error));
        if !is_settled {
            syncer.request_sync(upto, &self.waker);
        }
        is_settled
    }
}
