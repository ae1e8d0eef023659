//! Evaluates Redis commands and scripts away from the strong keys' thread, so that they cannot delay Raft's heartbeats.
//! Scripts have their own workers, so that they cannot delay commands on other keys either. Only quick batches run on
//! the strong keys' thread, for a bounded time in each turn.

use std::mem::take;
use std::num::NonZero;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use quorate_core::transaction::{Evaluated, Evaluation, Execution, Program, Snapshot};
use quorate_redis::{Cost, Task};
use tokio::sync::{mpsc, oneshot};

use super::input::StrongInput;
use super::workers::{Work, Workers};

/// The interval at which the strong keys' thread collects results while the workers have a backlog.
pub(super) const COLLECT_INTERVAL: Duration = Duration::from_millis(1);
/// The time in one turn after which the strong keys' thread starts no further quick program.
const INLINE_TIME_MAX: Duration = Duration::from_millis(2);
/// The time after which a worker starts no further program of an evaluation. The leader queues the others again.
const EVALUATION_TIME_MAX: Duration = Duration::from_millis(50);
/// A job that has waited this long is rejected without running. The leader gives up after twice this time, so
/// under overload a later start would mostly produce results that it discards.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Most threads of each kind. Within this, there is one for every two cores, and at least two.
const THREADS_MAX: usize = 8;

enum Job {
    /// Programs of the leader.
    Programs(Evaluation),
    /// Commands of this node's client that write nothing.
    Local(Box<Task>, Snapshot, oneshot::Sender<Result<Execution, Box<Task>>>),
}

/// The results on their way to the strong keys' thread. A worker sends them when no job waits. During a backlog that
/// thread collects them instead, so it is not woken for each one, and none waits for a slow job behind it.
struct Results {
    ready: Mutex<Vec<Evaluated>>,
    strong: mpsc::WeakSender<StrongInput>,
}

impl Results {
    fn ready(&self) -> MutexGuard<'_, Vec<Evaluated>> {
        self.ready.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Work for Results {
    type Job = (Instant, Job);

    fn run(&self, (queued, job): Self::Job) {
        match job {
            Job::Programs(evaluation) if queued.elapsed() >= WAIT_MAX => self.ready().push(reject(evaluation)),
            Job::Programs(evaluation) => {
                let evaluated = run_until(evaluation, Instant::now() + EVALUATION_TIME_MAX);
                self.ready().push(evaluated);
            }
            Job::Local(mut task, snapshot, reply) => {
                // The strong keys' thread does not know of this job, so it may not be collecting.
                self.on_idle();
                if queued.elapsed() < WAIT_MAX && !reply.is_closed() {
                    let execution = task.run(&snapshot);
                    let _ = reply.send(execution.ok_or(task));
                }
            }
        }
    }

    fn on_idle(&self) {
        let results = take(&mut *self.ready());
        if let Some(strong) = self.strong.upgrade().filter(|_| !results.is_empty()) {
            // Cannot deadlock: the strong keys' thread never waits for a worker.
            let _ = strong.blocking_send(StrongInput::Evaluated(results));
        }
    }
}

pub(super) struct Evaluators {
    commands: Workers<Results>,
    scripts: Workers<Results>,
    results: Arc<Results>,
}

impl Evaluators {
    pub(super) fn new(strong: mpsc::WeakSender<StrongInput>) -> Self {
        let results = Arc::new(Results { ready: Mutex::default(), strong });
        let threads = (thread::available_parallelism().map_or(1, NonZero::get) / 2).clamp(2, THREADS_MAX);
        let workers = |name| Workers::new(name, threads, quorate_redis::script::STACK_BYTES, results.clone());
        Self { commands: workers("commands"), scripts: workers("scripts"), results }
    }

    /// Starts the evaluations of one turn of the strong keys' thread. Returns the results so far, and true if it must call
    /// again within [`COLLECT_INTERVAL`].
    pub(super) fn exchange(&self, evaluations: Vec<Evaluation>) -> (Vec<Evaluated>, bool) {
        let (mut results, mut commands, mut scripts) = (Vec::new(), Vec::new(), Vec::new());
        let mut inline_until = None;
        for evaluation in evaluations {
            let now = Instant::now();
            let until = *inline_until.get_or_insert(now + INLINE_TIME_MAX);
            match evaluation.programs().map(Cost::of_program).max() {
                Some(Cost::Quick) if now < until => results.push(run_until(evaluation, until)),
                Some(Cost::Script) => scripts.push((now, Job::Programs(evaluation))),
                _ => commands.push((now, Job::Programs(evaluation))),
            }
        }
        for (_, job) in self.commands.submit(commands).into_iter().chain(self.scripts.submit(scripts)) {
            if let Job::Programs(evaluation) = job {
                results.push(reject(evaluation));
            }
        }
        // Read before the results are taken: one that is added after a backlog has ended is sent by its worker.
        let is_backlogged = self.commands.has_backlog() || self.scripts.has_backlog();
        results.append(&mut self.results.ready());
        (results, is_backlogged)
    }

    /// Evaluates a batch that writes nothing. The sender is dropped if the workers are overloaded.
    pub(super) fn evaluate(&self, task: Task, snapshot: Snapshot) -> oneshot::Receiver<Result<Execution, Box<Task>>> {
        let workers = if task.batch.cost() == Cost::Script { &self.scripts } else { &self.commands };
        let (reply, receiver) = oneshot::channel();
        workers.submit(vec![(Instant::now(), Job::Local(Box::new(task), snapshot, reply))]);
        receiver
    }
}

/// Runs the first program, and the others until the deadline.
fn run_until(evaluation: Evaluation, deadline: Instant) -> Evaluated {
    let programs: Vec<Program> = evaluation.programs().skip(1).cloned().collect();
    let mut later = programs.iter();
    let mut is_first = true;
    evaluation.run_or_replace(|program, snapshot| {
        if !take(&mut is_first) {
            later.next().filter(|_| Instant::now() < deadline)?;
        }
        quorate_redis::evaluate_or_replace(program, snapshot, later.clone().take_while(|_| Instant::now() < deadline))
    })
}

/// Runs no program, so that the leader rejects the first as overloaded.
fn reject(evaluation: Evaluation) -> Evaluated {
    evaluation.run(|_, _| None)
}
