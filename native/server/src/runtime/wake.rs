//! Batched wake-ups between a state machine's thread and the connection threads. A woken thread often preempts its
//! waker, so waking per request would cause a context switch per request. Instead, each side finishes its work first
//! and wakes the other once.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Poll, Wake, Waker};
use std::thread::{self, Thread};

use tokio::runtime::Handle;
use tokio::sync::mpsc::{self, error::TrySendError};

use quorate_storage::blocking::blocking;

/// The capacity of a [`Relay`]'s queue. When it is full, the state machine blocks.
const JOBS_MAX: usize = 64;

/// Returns a waker for the calling thread. If a task uses it, the ready tasks run first, as they may add more inputs.
pub(super) fn after_ready_tasks() -> Waker {
    Waker::from(Arc::new(Unpark(thread::current())))
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        if tokio::task::try_id().is_none() {
            return self.0.unpark();
        }
        Handle::current().spawn(async move {
            // A new task runs next, before those that are ready.
            requeue().await;
            self.0.unpark();
        });
    }
}

/// Puts the task behind those that are ready. Unlike `yield_now`, it costs no system call.
pub(super) async fn requeue() {
    let mut has_waited = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A task that runs a state machine's jobs in order on a connection thread, where they can wake other tasks without a
/// system call.
pub(super) struct Relay {
    jobs: mpsc::Sender<Box<dyn FnOnce() + Send>>,
    unfinished: Arc<AtomicUsize>,
}

impl Relay {
    /// Starts the task, which ends when the relay is dropped. Must be called inside a tokio runtime.
    pub(super) fn start() -> Self {
        let ((jobs, mut queued), unfinished) = (mpsc::channel(JOBS_MAX), Arc::<AtomicUsize>::default());
        let relay = Self { jobs, unfinished: unfinished.clone() };
        tokio::spawn(async move {
            while let Some(job) = queued.recv().await {
                job();
                unfinished.fetch_sub(1, Ordering::Release);
            }
        });
        relay
    }

    /// Queues a job, which must not block. A task runs it directly, unless it would overtake another.
    pub(super) fn run(&self, job: impl FnOnce() + Send + 'static) {
        if tokio::task::try_id().is_some() && self.unfinished.load(Ordering::Acquire) == 0 {
            return job();
        }
        self.unfinished.fetch_add(1, Ordering::Relaxed);
        // Without the runtime no connection is left to wait for the job.
        send_or_block(&self.jobs, Box::new(job));
    }
}

/// Queues a message, from a thread or a task, and blocks while the queue is full. Does nothing if it is closed.
pub(super) fn send_or_block<T>(queue: &mpsc::Sender<T>, message: T) {
    if let Err(TrySendError::Full(message)) = queue.try_send(message) {
        blocking(|| drop(queue.blocking_send(message)));
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    fn runtime(workers: usize) -> tokio::runtime::Runtime {
        tokio::runtime::Builder::new_multi_thread().worker_threads(workers).build().expect("a runtime")
    }

    fn assert_woken() {
        let begun = Instant::now();
        thread::park_timeout(TIMEOUT);
        assert!(begun.elapsed() < TIMEOUT, "the thread is not woken");
    }

    #[test]
    fn a_thread_wakes_a_machine_without_a_runtime() {
        let waker = after_ready_tasks();
        thread::spawn(move || waker.wake());
        assert_woken();
    }

    #[test]
    fn a_task_wakes_a_machine_though_the_runtime_is_never_idle() {
        let (runtime, waker) = (runtime(1), after_ready_tasks());
        runtime.spawn(async move {
            waker.wake();
            loop {
                requeue().await;
            }
        });
        assert_woken();
    }

    #[test]
    fn jobs_keep_their_order_beyond_the_length_of_the_queue_and_from_a_thread_to_a_task() {
        for workers in [1, 4] {
            let runtime = runtime(workers);
            let relay = runtime.block_on(async { Relay::start() });
            let (done, order) = std::sync::mpsc::channel();
            let run = move |numbers: std::ops::Range<usize>| {
                for number in numbers {
                    let done = done.clone();
                    relay.run(move || done.send(number).expect("the test waits"));
                }
            };
            run(0..10 * JOBS_MAX);
            runtime.spawn(async move { run(10 * JOBS_MAX..20 * JOBS_MAX) });
            assert!(order.iter().eq(0..20 * JOBS_MAX));
        }
    }
}
