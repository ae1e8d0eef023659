//! The loop that drives one of the core's machines on a thread of its own: take all that waits, step for each, make
//! durable once, carry out. It decides nothing; which inputs there are and what outputs mean is said by [`Machine`].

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
use super::pulse::Pulse;
use super::syncer::Syncer;
use super::wake;
use crate::config::Durability;
use crate::storage::Store;
use crate::yielding::yield_if_quick;

/// Inputs taken at once: one fsync serves them all.
const TURN_MAX: usize = 512;

/// A look at a machine, between two of its steps.
pub(super) type Look<M> = Box<dyn FnOnce(&M) + Send>;

/// What a step left to be done by the loop.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Due {
    /// Batches up to this one must be made durable.
    pub(super) sync: Option<Seq>,
    /// When to come back.
    pub(super) wake: Option<Time>,
}

impl Due {
    /// Adds what a later step left.
    pub(super) fn add(&mut self, later: Self) {
        self.sync = later.sync.or(self.sync);
        self.wake = later.wake.or(self.wake);
    }
}

/// A machine of the core, with the means to carry out what it says.
pub(super) trait Machine: Send + 'static {
    /// What it is given.
    type Input: Send;

    /// True if its batches wait for a disk in every durability.
    const WAITS_FOR_DISK: bool = false;

    /// Steps with one input and carries out the outputs, but for syncing and waking, and what [`Self::hand_over`] does.
    fn take(&mut self, now: Time, input: Self::Input) -> Due;

    /// Comes back at the time asked for; too early or too often does no harm.
    fn on_time(&mut self, now: Time) -> Due;

    /// Tells the machine what is durable now.
    fn on_durable(&mut self, now: Time, upto: Seq) -> Due;

    /// Hands to others what the steps since the last time said to them: together, so that nobody is woken more than once.
    fn hand_over(&mut self);

    /// Everything that was taken is carried out, and what was written for it is durable.
    fn on_rest(&mut self) {}
}

/// Runs a machine on a thread of its own until nobody can give it anything any more. Gives what tells whether its threads get
/// on.
pub(super) fn spawn<M: Machine>(
    name: String,
    clock: Clock,
    store: Store,
    machine: M,
    inputs: mpsc::Receiver<M::Input>,
) -> io::Result<Vec<Pulse>> {
    let pulse = Pulse::new();
    let mut pulses = vec![pulse.clone()];
    // An operating system takes what is written faster than a thread is woken; a disk does not.
    let waits = store.durability().is_some_and(|durability| M::WAITS_FOR_DISK || durability == Durability::Sync);
    let syncer = if waits {
        let (syncer, pulse) = Syncer::start(&name, clock, store.clone())?;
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
    /// What time it was last. On some virtual machines the system's clock steps back, and the machine takes no such time.
    last: Time,
    store: Store,
    machine: M,
    /// Who waits for the disk; without one the machine does, which takes no time then.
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

    /// Steps with what has become durable and for everything that waits, then has it made durable. The first turn carries out
    /// what the machine began before it had a thread.
    fn turn(&mut self, waiting: &mut Vec<M::Input>) {
        let mut due = Due::default();
        if let Some(upto) = self.syncer.as_mut().and_then(Syncer::news) {
            let now = self.now();
            due.add(self.machine.on_durable(now, upto));
        }
        for input in waiting.drain(..) {
            let now = self.now();
            due.add(self.machine.take(now, input));
        }
        let now = self.now();
        due.add(self.machine.on_time(now));
        self.machine.hand_over();
        while let Some(upto) = due.sync.take() {
            if let Some(syncer) = &mut self.syncer {
                syncer.ask(upto);
                break;
            }
            if let Err(error) = self.store.settle() {
                die(&error);
            }
            let now = self.now();
            due.add(self.machine.on_durable(now, upto));
            self.machine.hand_over();
        }
        if let Some(error) = self.store.failure() {
            die(error);
        }
        if self.syncer.as_ref().is_none_or(Syncer::is_idle) {
            self.machine.on_rest();
        }
        let now = self.now();
        // A time that has passed was served by the last step; without a new one there is nothing to come back for.
        self.wake = due.wake.or_else(|| self.wake.filter(|at| *at > now));
    }

    /// Waits until something has come or is durable, or it is time; says whether anything can come any more. The thread sleeps
    /// by itself: a timer of the runtime would wake one of the threads that serve connections each time it is set.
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
            if self.syncer.as_ref().is_some_and(Syncer::has_news) {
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
