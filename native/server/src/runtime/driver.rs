//! Runs a state machine as a task of an event loop. Each turn drains the queue, steps once per input, requests one
//! sync, and executes the outputs.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quorate_core::storage::Seq;
use quorate_core::time::Time;
use quorate_storage::Store;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{Instant, Sleep, sleep};

use super::clock::Clock;
use super::fatal::die;
use super::liveness::Pulse;
use super::machine::{Due, Machine};
use super::syncer::Syncer;
use super::turn::TURN_TIME;

/// The maximum number of inputs per turn. They share one fsync.
const TURN_MAX: usize = 512;
/// The most further turns that an fsync waits for, if their inputs have already arrived.
const SYNC_DELAY_TURNS: usize = 3;

pub(super) struct Driver<M: Machine> {
    clock: Clock,
    /// The last time read. On some virtual machines the system clock steps back, but the state machine needs monotonic
    /// time.
    last: Time,
    store: Store,
    machine: M,
    inputs: mpsc::Receiver<M::Input>,
    /// The inputs of the next turn.
    waiting: Vec<M::Input>,
    /// The fsync thread, unless the store is in memory.
    syncer: Option<Syncer>,
    /// The last batch that needs an fsync which has not been requested yet.
    unsynced: Option<Seq>,
    /// Woken after an fsync or a load.
    waker: Waker,
    wake: Option<Time>,
    pulse: Pulse,
}

impl<M: Machine> Driver<M> {
    /// Runs a state machine until its input channel closes. Returns the liveness probes of its turns and its fsyncs.
    pub(super) fn spawn(
        name: &str,
        event_loop: &Handle,
        clock: Clock,
        store: Store,
        machine: M,
        inputs: mpsc::Receiver<M::Input>,
    ) -> io::Result<Vec<Pulse>> {
        store.defer_flushes();
        let syncer = store.durability().map(|_| Syncer::start(name, clock, store.clone(), M::WRITER));
        let (syncer, sync_pulse) = syncer.transpose()?.unzip();
        let pulse = Pulse::new();
        let pulses = [pulse.clone()].into_iter().chain(sync_pulse).collect();
        let waiting = Vec::with_capacity(TURN_MAX);
        let waker = Waker::noop().clone();
        let driver = Self {
            clock,
            last: Time::ZERO,
            store,
            machine,
            inputs,
            waiting,
            syncer,
            unsynced: None,
            waker,
            wake: None,
            pulse,
        };
        event_loop.spawn(Box::new(driver).run());
        Ok(pulses)
    }

    async fn run(mut self: Box<Self>) {
        self.waker = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
        let mut timer = pin!(sleep(Duration::ZERO));
        loop {
            self.turn();
            self.request_sync().await;
            self.wait(timer.as_mut()).await;
            if self.yield_to_loop().await == Poll::Ready(false) {
                return;
            }
        }
    }

    /// Lets the loop serve its sockets and its other tasks, and then polls for work. That adds inputs to the next turn,
    /// and keeps a state machine that always has work from starving them.
    async fn yield_to_loop(&mut self) -> Poll<bool> {
        yield_now().await;
        poll_fn(|context| Poll::Ready(self.poll_work(context))).await
    }

    /// Requests the fsync that the last turn needs. Its thread may preempt the loop, so the turn's messages leave first.
    async fn request_sync(&mut self) {
        if self.unsynced.is_none() {
            return;
        }
        for _ in 0..SYNC_DELAY_TURNS {
            if self.yield_to_loop().await != Poll::Ready(true) {
                break;
            }
            self.turn();
        }
        if let (Some(syncer), Some(upto)) = (&mut self.syncer, self.unsynced.take()) {
            syncer.request_sync(upto, &self.waker);
        }
    }

    /// Waits until there is work, the state machine's timer has expired, or the input channel has closed.
    async fn wait(&mut self, mut timer: Pin<&mut Sleep>) {
        // The loop's timers would round this up to a millisecond.
        if self.wake.is_some_and(|at| at <= self.last) {
            return;
        }
        // Most timers are cancelled, so an early one stays set: moving it for each request would cost a system call.
        let deadline = self.wake.map(|at| Instant::from_std(self.clock.instant(at)));
        if let Some(deadline) = deadline.filter(|deadline| timer.is_elapsed() || *deadline < timer.deadline()) {
            timer.as_mut().reset(deadline);
        }
        poll_fn(|context| match self.poll_work(context) {
            Poll::Pending if deadline.is_some() => timer.as_mut().poll(context),
            work => work.map(drop),
        })
        .await;
    }

    /// Takes the queued inputs. Ready if there are any, or a sync or a load has completed; with false once the input
    /// channel has closed.
    fn poll_work(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        let capacity = TURN_MAX - self.waiting.len();
        let received = self.inputs.poll_recv_many(context, &mut self.waiting, capacity);
        let has_work = !self.waiting.is_empty()
            || self.syncer.as_ref().is_some_and(Syncer::has_progress)
            || self.machine.has_loads();
        if has_work { Poll::Ready(true) } else { received.map(|_| false) }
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

    /// Steps with the durability progress, the queued inputs and the timer. The first turn also executes the
    /// outputs that the state machine produced before it had a driver.
    fn turn(&mut self) {
        let begun = self.now();
        self.pulse.begin(begun);
        let mut due = Due::default();
        if let Some(upto) = self.syncer.as_mut().and_then(Syncer::take_durable) {
            let now = self.begin_step(&mut due);
            due.add(self.machine.on_durable(now, upto));
        }
        let mut waiting = VecDeque::from(std::mem::take(&mut self.waiting));
        while let Some(input) = waiting.pop_front() {
            let now = self.begin_step(&mut due);
            due.add(self.machine.on_input(now, input));
            if now.since(begun) >= TURN_TIME {
                break;
            }
        }
        self.waiting = waiting.into();
        let now = self.begin_step(&mut due);
        due.add(self.machine.on_time(now));
        self.flush_outputs();
        self.sync(&mut due);
        if let Some(error) = self.store.failure() {
            die(error);
        }
        if self.unsynced.is_none() && self.syncer.as_ref().is_none_or(Syncer::is_idle) {
            self.machine.on_idle();
        }
        // The last step has handled any expired timer, so only a later one is kept.
        self.wake = due.wake.or_else(|| self.wake.filter(|at| *at > now));
        self.pulse.end();
    }

    /// Leaves the turn's batches to the fsync thread. In memory, they are durable at once.
    fn sync(&mut self, due: &mut Due) {
        while let Some(upto) = due.sync.take() {
            if self.syncer.is_some() {
                self.unsynced = Some(upto);
                return;
            }
            let now = self.begin_step(due);
            due.add(self.machine.on_durable(now, upto));
            self.flush_outputs();
        }
        // Some batches are never waited for, but must not pile up.
        if let Some(syncer) = &mut self.syncer
            && self.unsynced.is_none()
            && syncer.is_idle()
            && self.store.has_backlog()
        {
            syncer.flush(&self.waker);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};

    use quorate_storage::blocking::blocking;
    use tokio::io::AsyncReadExt as _;
    use tokio::net::UnixStream;
    use tokio::runtime::Runtime;

    use super::super::turn::Turn;
    use super::*;
    use crate::loops::event_loop;

    const TIMEOUT: Duration = Duration::from_secs(20);

    enum Input {
        Report(usize),
        SetTimer(Duration),
        /// Waits for a disk, until the sender is dropped.
        Block(Receiver<()>),
        /// Takes short steps until the sender is dropped.
        Compute(Receiver<()>),
        /// Has a timer that is always due, until the sender is dropped.
        Repeat(Receiver<()>),
    }

    /// Reports the number of each input, or `None` for its timer.
    struct Reporter {
        events: Sender<Option<usize>>,
        timer: Option<Time>,
        repeat_until: Option<Receiver<()>>,
    }

    fn is_held(release: &Receiver<()>) -> bool {
        release.recv_timeout(Duration::from_millis(1)) == Err(RecvTimeoutError::Timeout)
    }

    impl Machine for Reporter {
        type Input = Input;

        fn on_input(&mut self, now: Time, input: Input) -> Due {
            let _ = self.events.send(Some(if let Input::Report(number) = input { number } else { 0 }));
            match input {
                Input::Report(_) => {}
                Input::SetTimer(delay) => self.timer = Some(now + delay),
                Input::Block(release) => _ = blocking(|| release.recv()),
                Input::Compute(release) => {
                    let mut turn = Turn::default();
                    while turn.next_step().run(|| is_held(&release)) {}
                }
                Input::Repeat(release) => self.repeat_until = Some(release),
            }
            Due::default()
        }

        fn on_time(&mut self, now: Time) -> Due {
            if self.repeat_until.as_ref().is_some_and(is_held) {
                return Due { sync: None, wake: Some(now) };
            }
            if self.timer.take_if(|at| *at <= now).is_some() {
                let _ = self.events.send(None);
            }
            Due { sync: None, wake: self.timer }
        }

        fn on_durable(&mut self, _: Time, _: Seq) -> Due {
            Due::default()
        }

        fn flush_outputs(&mut self) {}
    }

    struct Running {
        runtime: Runtime,
        inputs: mpsc::Sender<Input>,
        events: Receiver<Option<usize>>,
    }

    impl Running {
        fn start() -> Self {
            let runtime = event_loop("test").expect("a runtime");
            let (inputs, queue) = mpsc::channel(4_096);
            let (sender, events) = channel();
            let reporter = Reporter { events: sender, timer: None, repeat_until: None };
            Driver::spawn("test", runtime.handle(), Clock::start(), Store::in_memory(), reporter, queue)
                .expect("in memory");
            Self { runtime, inputs, events }
        }

        fn send(&self, input: Input) {
            self.inputs.blocking_send(input).expect("it runs");
        }

        fn next(&self) -> Option<usize> {
            self.events.recv_timeout(TIMEOUT).expect("an event")
        }
    }

    #[test]
    fn a_timer_fires_although_a_later_or_an_earlier_one_was_set_before() {
        let running = Running::start();
        for delays_ms in [[3_600_000, 50], [500, 600]] {
            for delay_ms in delays_ms {
                running.send(Input::SetTimer(Duration::from_millis(delay_ms)));
            }
            while running.next().is_some() {}
        }
    }

    #[test]
    fn inputs_keep_their_order_across_turns() {
        let running = Running::start();
        (0..20_000).for_each(|number| running.send(Input::Report(number)));
        assert!((0..20_000).all(|number| running.next() == Some(number)));
    }

    #[test]
    fn the_loop_serves_its_sockets_while_a_state_machine_blocks_or_is_busy() {
        for input in [Input::Block, Input::Compute, Input::Repeat] {
            let running = Running::start();
            let (mut near, far) = std::os::unix::net::UnixStream::pair().expect("sockets");
            far.set_nonblocking(true).expect("a socket");
            let (done, is_done) = channel();
            running.runtime.spawn(async move {
                let _ = done.send(UnixStream::from_std(far).expect("a socket").read_u8().await.ok());
            });
            let (_release, released) = channel();
            running.send(input(released));
            running.next();
            near.write_all(&[7]).expect("it fits");
            assert_eq!(is_done.recv_timeout(TIMEOUT), Ok(Some(7)));
        }
    }

    #[test]
    fn the_state_machine_is_dropped_once_its_inputs_are_closed() {
        let Running { runtime: _runtime, inputs, events } = Running::start();
        drop(inputs);
        assert_eq!(events.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
    }
}
