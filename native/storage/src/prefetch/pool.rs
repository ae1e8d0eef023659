//! The threads that read for one state machine. One suffices while the disk is fast. Another starts whenever a job has
//! had to wait, so that a slow read delays no other.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_core::storage::PageLimit;
use tokio::runtime::Handle;

use super::buffer::{Entry, GENERATION_BYTES, Recorder};
use crate::journaled::Journaled;
use crate::locked;
use crate::table::Table;
use crate::values::Folder;

/// The maximum number of threads.
const WORKERS_MAX: usize = 64;
/// The wait after which a job gets another thread.
const WAIT_MAX: Duration = Duration::from_millis(1);

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Read {
    Get(Table, Bytes),
    Scan { table: Table, from: Bytes, to: Option<Bytes>, rows: u32, bytes: u32 },
}

/// The misses of one dry run. One thread reads them in turn, so that a background job cannot take all threads.
pub(super) type Job = Vec<Read>;

#[derive(Default)]
struct Queues {
    jobs: VecDeque<(Instant, Job)>,
    done: Vec<(Job, Vec<Entry>)>,
    done_bytes: usize,
    workers: usize,
}

impl Queues {
    /// Results that the state machine has not collected hold up further jobs, which bounds their memory.
    fn next(&mut self) -> Option<Job> {
        let job = self.jobs.pop_front_if(|_| self.done_bytes < GENERATION_BYTES);
        self.workers -= usize::from(job.is_none());
        job.map(|(_, job)| job)
    }
}

pub(super) struct Pool<F: Folder> {
    pub(super) store: Arc<Journaled<F>>,
    queues: Arc<Mutex<Queues>>,
    runtime: Handle,
}

impl<F: Folder> Pool<F> {
    pub(super) fn new(store: Arc<Journaled<F>>, runtime: Handle) -> Self {
        Self { store, queues: Arc::default(), runtime }
    }

    /// Queues jobs, and starts a thread if one is needed. It wakes the caller when it runs out of jobs.
    pub(super) fn submit(&self, jobs: impl Iterator<Item = Job>, caller: &Waker) {
        let (now, mut queues) = (Instant::now(), locked(&self.queues));
        queues.jobs.extend(jobs.map(|job| (now, job)));
        let workers = queues.workers;
        let Some((since, _)) = queues.jobs.front_mut() else { return };
        if workers == 0 || workers < WORKERS_MAX && now - *since >= WAIT_MAX {
            *since = now;
            queues.workers += 1;
            drop(queues);
            let (store, queues, caller) = (Arc::clone(&self.store), Arc::clone(&self.queues), caller.clone());
            self.runtime.spawn_blocking(move || work(&store, &queues, &caller));
        }
    }

    pub(super) fn has_done(&self) -> bool {
        !locked(&self.queues).done.is_empty()
    }

    pub(super) fn take_done(&self) -> Vec<(Job, Vec<Entry>)> {
        let mut queues = locked(&self.queues);
        queues.done_bytes = 0;
        std::mem::take(&mut queues.done)
    }
}

fn work<F: Folder>(store: &Journaled<F>, queues: &Mutex<Queues>, caller: &Waker) {
    let mut next = locked(queues).next();
    while let Some(job) = next {
        let entries = load(store, &job);
        let mut queues = locked(queues);
        queues.done_bytes += entries.iter().map(Entry::weight).sum::<usize>();
        queues.done.push((job, entries));
        next = queues.next();
    }
    caller.wake_by_ref();
}

/// Makes the reads of a job. Beyond the size of a generation, they only warm the page cache and find bad sectors.
fn load<F: Folder>(store: &Journaled<F>, job: &Job) -> Vec<Entry> {
    let (mut entries, mut recorded) = (Vec::new(), 0);
    for read in job {
        let recorder = Recorder::default();
        // Errors are recorded too.
        match *read {
            Read::Get(table, ref key) => drop(store.get_from(&recorder, table, key)),
            Read::Scan { table, ref from, ref to, rows, bytes } => {
                drop(store.scan_from(&recorder, table, from, to.as_deref(), PageLimit { rows, bytes }));
            }
        }
        if recorded < GENERATION_BYTES {
            entries.extend(recorder.finish().into_iter().inspect(|entry| recorded += entry.bytes()));
        }
    }
    entries
}
