//! Runs a state machine's short turns on the connection threads, where its inputs arrive and its outputs leave. Waking
//! its own thread and then a connection thread again would cost more than such a turn. The other turns run on its own
//! thread, so that they delay no connection, and a busy node uses all its cores.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;

use quorate_storage::blocking::blocking;
use tokio::sync::oneshot;
use tokio::time::{Instant, Sleep, sleep};

use super::driver::{Driver, Place};
use super::machine::Machine;
use super::wake::requeue;
use crate::process::yielding::yield_if_quick;

/// The most steps of a short turn.
const STEPS_MAX: usize = 64;
/// A small input can cause much work. After this time, a turn no longer keeps its connection thread.
const DURATION_MAX: Duration = Duration::from_millis(10);

/// A driver on its way to its own thread, and its way back.
type Handoff<M> = (Box<Driver<M>>, oneshot::Sender<Box<Driver<M>>>);

/// The start of a turn, taken at its first step.
#[derive(Clone, Copy)]
pub(super) struct TurnStart(std::time::Instant);

impl TurnStart {
    pub(super) fn now() -> Self {
        Self(std::time::Instant::now())
    }

    /// Runs one step of the turn. Late in the turn, another thread serves the connections meanwhile.
    pub(super) fn step<T>(self, step: impl FnOnce() -> T) -> T {
        if self.0.elapsed() < DURATION_MAX { step() } else { blocking(step) }
    }
}

/// Starts the task and the thread, which end when the input channel closes. `steps` estimates the work for an input.
pub(super) fn spawn<M: Machine>(
    driver: Driver<M>,
    steps: fn(&M::Input) -> usize,
    thread: thread::Builder,
) -> io::Result<()> {
    let (handoffs, received) = channel();
    thread.spawn(move || run_long_turns(&received))?;
    tokio::spawn(run(Box::new(driver), steps, handoffs));
    Ok(())
}

async fn run<M: Machine>(mut driver: Box<Driver<M>>, steps: fn(&M::Input) -> usize, handoffs: Sender<Handoff<M>>) {
    driver.waker = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
    let mut timer = pin!(sleep(Duration::ZERO));
    loop {
        let work = driver.waiting.iter().map(steps).fold(0, usize::saturating_add);
        if work <= STEPS_MAX && !driver.has_background_work() {
            driver.turn(Place::ConnectionThread);
        } else {
            let (back, returned) = oneshot::channel();
            let _ = handoffs.send((driver, back));
            // Fails only if the thread has panicked.
            let Ok(returned) = returned.await else { return };
            driver = returned;
        }
        if !wait(&mut driver, timer.as_mut()).await {
            return;
        }
    }
}

/// Waits for work or the timer. Returns false once the input channel has closed.
async fn wait<M: Machine>(driver: &mut Driver<M>, mut timer: Pin<&mut Sleep>) -> bool {
    if driver.has_background_work() {
        return true;
    }
    // Most timers are cancelled, so an early one stays set: moving it for each request would cost a system call.
    let deadline = driver.deadline().map(Instant::from_std);
    if let Some(deadline) = deadline.filter(|deadline| timer.is_elapsed() || *deadline < timer.deadline()) {
        timer.as_mut().reset(deadline);
    }
    poll_fn(|context| match driver.poll_work(context) {
        Poll::Pending if deadline.is_some() => timer.as_mut().poll(context).map(|()| true),
        work => work,
    })
    .await;
    // The tasks that are ready may add more inputs.
    requeue().await;
    poll_fn(|context| Poll::Ready(driver.poll_work(context))).await != Poll::Ready(false)
}

/// Runs turns until the state machine is idle, each time that it is handed over.
fn run_long_turns<M: Machine>(handoffs: &Receiver<Handoff<M>>) {
    for (mut driver, back) in handoffs {
        loop {
            driver.turn(Place::OwnThread);
            yield_if_quick();
            let has_work = driver.poll_work(&mut Context::from_waker(Waker::noop())) == Poll::Ready(true);
            if !has_work && !driver.has_background_work() {
                break;
            }
        }
        let _ = back.send(driver);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::RecvTimeoutError;

    use quorate_core::storage::Seq;
    use quorate_core::time::Time;
    use quorate_storage::Store;
    use tokio::runtime::{Builder, Runtime};
    use tokio::sync::mpsc;

    use super::super::clock::Clock;
    use super::super::machine::Due;
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    enum Input {
        /// An input with this many steps.
        Work(usize),
        SetTimer(Duration),
        /// Waits for a disk, until the sender is dropped.
        Block(Receiver<()>),
        /// Takes short steps until the sender is dropped.
        Compute(Receiver<()>),
    }

    /// Reports the steps of each input, or `None` for its timer, and whether it ran on its own thread.
    struct Reporter {
        events: Sender<(Option<usize>, bool)>,
        timer: Option<Time>,
    }

    fn steps(input: &Input) -> usize {
        if let Input::Work(steps) = input { *steps } else { 1 }
    }

    impl Reporter {
        fn report(&self, steps: Option<usize>) {
            let _ = self.events.send((steps, thread::current().name() == Some("own")));
        }
    }

    impl Machine for Reporter {
        type Input = Input;

        fn on_input(&mut self, now: Time, input: Input) -> Due {
            self.report(Some(steps(&input)));
            match input {
                Input::Work(_) => {}
                Input::SetTimer(delay) => self.timer = Some(now + delay),
                Input::Block(release) => _ = blocking(|| release.recv()),
                Input::Compute(release) => {
                    let start = TurnStart::now();
                    while start.step(|| release.recv_timeout(Duration::from_millis(1)))
                        == Err(RecvTimeoutError::Timeout)
                    {}
                }
            }
            Due::default()
        }

        fn on_time(&mut self, now: Time) -> Due {
            if self.timer.take_if(|at| *at <= now).is_some() {
                self.report(None);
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
        events: Receiver<(Option<usize>, bool)>,
    }

    impl Running {
        fn start() -> Self {
            let runtime = Builder::new_multi_thread().worker_threads(1).enable_time().build().expect("a runtime");
            let ((inputs, queue), (sender, events)) = (mpsc::channel(4_096), channel());
            let reporter = Reporter { events: sender, timer: None };
            let (driver, _) =
                Driver::new("test", Clock::start(), Store::in_memory(), reporter, queue).expect("in memory");
            runtime
                .block_on(async { spawn(driver, steps, thread::Builder::new().name("own".into())) })
                .expect("a thread");
            Self { runtime, inputs, events }
        }

        fn next(&self) -> (Option<usize>, bool) {
            self.events.recv_timeout(TIMEOUT).expect("an event")
        }

        /// Returns true if the input ran on the state machine's own thread.
        fn run(&self, input: Input) -> bool {
            self.inputs.try_send(input).expect("there is capacity");
            self.next().1
        }
    }

    #[test]
    fn only_short_turns_run_on_a_connection_thread() {
        let running = Running::start();
        for steps in [1, STEPS_MAX] {
            // The driver may still be on its own thread.
            let is_inline = || (!running.run(Input::Work(steps))).then_some(());
            quorate_local::poll(TIMEOUT, Duration::from_millis(1), is_inline).expect("a short turn");
            assert!(running.run(Input::Work(STEPS_MAX + 1)) && running.run(Input::Work(usize::MAX)));
        }
    }

    #[test]
    fn a_timer_fires_although_a_later_or_an_earlier_one_was_set_before() {
        let running = Running::start();
        for delays_ms in [[3_600_000, 50], [500, 600]] {
            delays_ms
                .into_iter()
                .for_each(|ms| _ = running.inputs.try_send(Input::SetTimer(Duration::from_millis(ms))));
            while running.next().0.is_some() {}
        }
    }

    #[test]
    fn inputs_keep_their_order_across_both_threads() {
        let running = Running::start();
        let all = || (0..20_000).map(|number| number * 7 % (STEPS_MAX + 9));
        all().for_each(|steps| running.inputs.blocking_send(Input::Work(steps)).expect("it runs"));
        assert!(all().all(|steps| running.next().0 == Some(steps)));
    }

    #[test]
    fn a_turn_that_blocks_or_takes_long_delays_no_connection() {
        for input in [Input::Block, Input::Compute] {
            let running = Running::start();
            let start_inline = || {
                let (release, released) = channel();
                (!running.run(input(released))).then_some(release)
            };
            let _release = quorate_local::poll(TIMEOUT, Duration::from_millis(1), start_inline).expect("a short turn");
            let (done, is_done) = channel();
            running.runtime.spawn(async move { done.send(()) });
            is_done.recv_timeout(TIMEOUT).expect("the task runs");
        }
    }

    #[test]
    fn the_state_machine_is_dropped_once_its_inputs_are_closed() {
        let Running { runtime: _runtime, inputs, events } = Running::start();
        drop(inputs);
        assert_eq!(events.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
    }
}
