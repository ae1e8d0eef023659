//! The threads that read for one state machine. One suffices while the disk is fast. Another starts whenever a job has
//! had to wait, so that a slow read delays no other.
//!
//! Reads are admitted by bytes: none starts while the pool holds [`HELD_BYTES_MAX`] of results. One job at a time may go
//! beyond that, because unfinished jobs could otherwise wait for each other.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_core::limits::TRANSACTION_READ_BYTES_MAX;
use quorate_core::storage::PageLimit;
use tokio::runtime::Handle;

use super::buffer::{Entry, GENERATION_BYTES, Recorder};
use crate::journaled::Journaled;
use crate::locked;
use crate::table::{Table, Tail};
use crate::values::Folder;

/// The maximum number of threads.
const WORKERS_MAX: usize = 64;
/// The size of the results, of unfinished and of uncollected jobs, at which no further read starts.
const HELD_BYTES_MAX: usize = GENERATION_BYTES / 2;
/// The wait after which a job gets another thread.
const WAIT_MAX: Duration = Duration::from_millis(1);
/// The bytes that the threads are reading, judged by the last read, beyond which only a stall starts another. A read holds
/// several copies of its row, and large rows keep a disk busy anyway.
const READING_BYTES_MAX: usize = 1_024 * 1_024;
/// The time without a finished read or a new thread that counts as a stall.
const STALL: Duration = Duration::from_millis(50);

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Read {
    Get(Table, Bytes),
    Scan { table: Table, from: Bytes, to: Option<Bytes>, rows: u32, bytes: u32 },
    Tail(Tail),
}

/// The misses of one dry run. One thread reads them in turn, so that a background job cannot take all threads.
pub(super) type Job = Vec<Read>;

/// A job, and its results so far.
#[derive(Default)]
struct Load {
    job: Job,
    /// The number of its reads that have been made.
    made: usize,
    entries: Vec<Entry>,
    /// The size of the entries' rows, and their weight.
    bytes: usize,
    weight: usize,
    /// True for the job that may exceed the limit. Its results count only once it has finished.
    is_exempt: bool,
}

impl Load {
    /// Makes the next read, and returns the weight that it has added. Beyond the size of a generation, a read only warms
    /// the page cache and finds bad sectors.
    fn read_next<F: Folder>(&mut self, store: &Journaled<F>) -> usize {
        let (recorder, before) = (Recorder::default(), self.weight);
        // Errors are recorded too.
        match self.job[self.made] {
            Read::Get(table, ref key) => drop(store.get_from(&recorder, table, key)),
            Read::Tail(ref tail) => drop(store.last_keys(&recorder, tail)),
            Read::Scan { table, ref from, ref to, rows, bytes } => {
                drop(store.scan_from(&recorder, table, from, to.as_deref(), PageLimit { rows, bytes }));
            }
        }
        self.made += 1;
        if self.bytes < GENERATION_BYTES {
            for entry in recorder.finish() {
                self.bytes += entry.bytes();
                self.weight += entry.weight();
                self.entries.push(entry);
            }
        }
        self.weight - before
    }

    fn is_finished(&self) -> bool {
        match self.job.get(self.made) {
            None => true,
            // A request for strong keys is rejected before it has read more.
            Some(Read::Get(Table::Strong, _)) => self.bytes > TRANSACTION_READ_BYTES_MAX,
            Some(_) => false,
        }
    }
}

#[derive(Default)]
struct Queues {
    jobs: VecDeque<(Instant, Load)>,
    done: Vec<(Job, Vec<Entry>)>,
    /// The weight of all results, and of those in `done`.
    held_bytes: usize,
    done_bytes: usize,
    has_exempt_job: bool,
    /// The weight of the last read, and the time at which it finished or a thread started.
    last_read_bytes: usize,
    progressed_at: Option<Instant>,
    workers: usize,
}

impl Queues {
    /// Returns whether another read may start: within the limit, or because no result is about to free memory.
    const fn has_capacity(&self) -> bool {
        self.held_bytes < HELD_BYTES_MAX || self.done.is_empty() && !self.has_exempt_job
    }

    /// Returns the job whose next read a worker makes. Without one, the worker must end.
    fn next(&mut self) -> Option<Load> {
        let has_capacity = self.has_capacity();
        let Some((_, mut load)) = self.jobs.pop_front_if(|_| has_capacity) else {
            self.workers -= 1;
            return None;
        };
        if self.held_bytes >= HELD_BYTES_MAX {
            self.held_bytes -= load.weight;
            self.has_exempt_job = true;
            load.is_exempt = true;
        }
        Some(load)
    }

    /// Accounts for a read of a job, and continues like [`Self::next`].
    fn after_read(&mut self, load: Load, weight: usize) -> Option<Load> {
        let now = Instant::now();
        self.last_read_bytes = weight;
        self.progressed_at = Some(now);
        if !load.is_exempt {
            self.held_bytes += weight;
        } else if load.is_finished() {
            self.held_bytes += load.weight;
            self.has_exempt_job = false;
        } else {
            return Some(load);
        }
        if load.is_finished() {
            self.done_bytes += load.weight;
            self.done.push((load.job, load.entries));
        } else {
            self.jobs.push_front((now, load));
        }
        self.next()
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
        queues.jobs.extend(jobs.map(|job| (now, Load { job, ..Load::default() })));
        if !queues.has_capacity() {
            return;
        }
        let workers = queues.workers;
        let is_stalled = queues.progressed_at.is_none_or(|at| now - at >= STALL);
        let may_grow = workers < WORKERS_MAX && (workers * queues.last_read_bytes < READING_BYTES_MAX || is_stalled);
        let Some((since, _)) = queues.jobs.front_mut() else { return };
        if workers == 0 || may_grow && now - *since >= WAIT_MAX {
            *since = now;
            queues.workers += 1;
            queues.progressed_at = Some(now);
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
        queues.held_bytes -= std::mem::take(&mut queues.done_bytes);
        std::mem::take(&mut queues.done)
    }
}

fn work<F: Folder>(store: &Journaled<F>, queues: &Mutex<Queues>, caller: &Waker) {
    let mut next = locked(queues).next();
    while let Some(mut load) = next {
        let weight = load.read_next(store);
        next = locked(queues).after_read(load, weight);
    }
    caller.wake_by_ref();
}
