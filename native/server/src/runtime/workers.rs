//! A bounded pool of threads with a bounded queue. A thread starts only when a job needs it.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

/// Most jobs that wait for a thread.
const QUEUE_MAX: usize = 4_096;

/// What the threads of a pool do.
pub(super) trait Work: Send + Sync + 'static {
    type Job: Send;

    fn run(&self, job: Self::Job);

    /// Called after a job if no other waits.
    fn on_idle(&self);
}

struct State<J> {
    waiting: VecDeque<J>,
    threads: usize,
    sleeping: usize,
    is_closed: bool,
}

struct Shared<W: Work> {
    state: Mutex<State<W::Job>>,
    has_jobs: Condvar,
    work: Arc<W>,
}

/// The pool. Dropping it stops the threads after their current jobs.
pub(super) struct Workers<W: Work> {
    name: &'static str,
    threads_max: usize,
    stack_bytes: usize,
    shared: Arc<Shared<W>>,
}

impl<W: Work> Workers<W> {
    pub(super) fn new(name: &'static str, threads_max: usize, stack_bytes: usize, work: Arc<W>) -> Self {
        let state = Mutex::new(State { waiting: VecDeque::new(), threads: 0, sleeping: 0, is_closed: false });
        Self { name, threads_max, stack_bytes, shared: Arc::new(Shared { state, has_jobs: Condvar::new(), work }) }
    }

    /// Queues jobs, and returns those that it rejects.
    pub(super) fn submit(&self, mut jobs: Vec<W::Job>) -> Vec<W::Job> {
        if jobs.is_empty() {
            return jobs;
        }
        let mut state = self.shared.lock();
        let wanted = (state.waiting.len() + jobs.len()).saturating_sub(state.sleeping);
        for _ in 0..wanted.min(self.threads_max - state.threads) {
            let (shared, name) = (self.shared.clone(), format!("{}-{}", self.name, state.threads));
            match thread::Builder::new().name(name).stack_size(self.stack_bytes).spawn(move || shared.serve()) {
                Ok(_) => state.threads += 1,
                Err(error) => tracing::warn!("cannot start a thread for {}: {error}", self.name),
            }
        }
        let capacity = if state.threads == 0 { 0 } else { QUEUE_MAX - state.waiting.len() };
        let rejected = jobs.split_off(capacity.min(jobs.len()));
        let wakes = jobs.len().min(state.sleeping);
        state.waiting.extend(jobs);
        drop(state);
        (0..wakes).for_each(|_| self.shared.has_jobs.notify_one());
        rejected
    }

    /// Returns true if a job waits for a thread.
    pub(super) fn has_backlog(&self) -> bool {
        !self.shared.lock().waiting.is_empty()
    }
}

impl<W: Work> Drop for Workers<W> {
    fn drop(&mut self) {
        self.shared.lock().is_closed = true;
        self.shared.has_jobs.notify_all();
    }
}

impl<W: Work> Shared<W> {
    fn lock(&self) -> MutexGuard<'_, State<W::Job>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn serve(&self) {
        let mut has_worked = false;
        let mut state = self.lock();
        while !state.is_closed {
            if let Some(job) = state.waiting.pop_front() {
                drop(state);
                self.work.run(job);
                (has_worked, state) = (true, self.lock());
            } else if has_worked {
                drop(state);
                self.work.on_idle();
                (has_worked, state) = (false, self.lock());
            } else {
                state.sleeping += 1;
                state = self.has_jobs.wait(state).unwrap_or_else(PoisonError::into_inner);
                state.sleeping -= 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::time::Duration;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    /// Reports the start of each job, which then blocks until its sender is dropped.
    struct Reporter(Sender<&'static str>);

    impl Work for Reporter {
        type Job = Receiver<()>;

        fn run(&self, job: Self::Job) {
            let _ = self.0.send("job");
            let _ = job.recv();
        }

        fn on_idle(&self) {
            let _ = self.0.send("idle");
        }
    }

    fn pool(threads_max: usize) -> (Workers<Reporter>, Receiver<&'static str>) {
        let (sender, events) = channel();
        (Workers::new("test", threads_max, 256 * 1_024, Arc::new(Reporter(sender))), events)
    }

    #[test]
    fn threads_start_on_demand_and_jobs_beyond_the_queue_are_rejected() {
        let (workers, events) = pool(2);
        let mut blocked = Vec::new();
        for threads in 0..2 {
            assert_eq!(workers.shared.lock().threads, threads);
            let (release, job) = channel();
            assert!(workers.submit(vec![job]).is_empty());
            assert_eq!(events.recv_timeout(TIMEOUT), Ok("job"));
            blocked.push(release);
        }
        assert!(!workers.has_backlog());
        assert_eq!(workers.submit((0..QUEUE_MAX + 3).map(|_| channel().1).collect()).len(), 3);
        assert_eq!(workers.shared.lock().threads, 2);
        assert!(workers.has_backlog());
    }

    #[test]
    fn a_thread_is_idle_once_after_each_backlog_and_stops_with_its_pool() {
        let (workers, events) = pool(1);
        for _ in 0..2 {
            workers.submit(vec![channel().1, channel().1]);
            assert_eq!([(); 3].map(|()| events.recv_timeout(TIMEOUT)), ["job", "job", "idle"].map(Ok));
        }
        drop(workers);
        assert_eq!(events.recv_timeout(TIMEOUT), Err(std::sync::mpsc::RecvTimeoutError::Disconnected));
    }
}
