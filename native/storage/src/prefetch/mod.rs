//! One state machine's reads, without waiting for the disk; see [`quorate_core::prefetch`]. The misses of a dry run go
//! to a pool, and the results to a buffer. That lies beneath the in-memory rows, so no write makes it stale.
//!
//! A job's results are pinned until the state machine repeats its first read. While a full buffer has pins, further
//! results stay in the pool, which then starts no more reads. Some work is never repeated, so all pins end with a turn
//! that uses none.

mod buffer;
mod pool;

use std::cell::Cell;
use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_core::limits;
use quorate_core::storage::{Page, PageLimit, StorageError};
use tokio::runtime::Handle;

use self::buffer::{Buffer, Entry, GENERATION_BYTES, row_bytes};
use self::pool::{Job, Pool, Read};
use super::engine::{Engine, Keys};
use super::journaled::Journaled;
use super::locked;
use super::source::{Direct, Range, Row, Source, TableVersion};
use super::table::{Table, Tail};
use super::values::{Folder, Pointer};
use crate::blocking::blocking;

/// The time without loads after which the buffer expires, so that the scrub and retries reach the disk.
const RETENTION: Duration = Duration::from_secs(1);
/// The time after which it expires despite loads.
const RETENTION_MAX: Duration = Duration::from_secs(30);
/// The maximum number of unfinished jobs. A later dry run requests the others again.
const JOBS_MAX: usize = 2 * limits::LOADING_MAX;

pub(super) struct Prefetcher<F: Folder> {
    pool: Pool<F>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    buffer: Buffer,
    /// The misses of the current dry run, and the bytes that it has found in the buffer.
    dry_run: Option<(Job, usize)>,
    new: Vec<Job>,
    /// See [`name`].
    unfinished: HashSet<(Read, bool)>,
    /// The first read of each job whose results have not been used yet.
    pinned: HashSet<Read>,
    has_used_pin: bool,
    /// The times of the first and the last results since the buffer has expired.
    filled_at: Option<(Instant, Instant)>,
}

/// Identifies a job across the repetitions of its dry run. A single read never waits for a longer job.
fn name(job: &Job) -> Option<(Read, bool)> {
    job.first().map(|first| (first.clone(), job.len() == 1))
}

impl<F: Folder> Prefetcher<F> {
    pub(super) fn new(store: Arc<Journaled<F>>, runtime: Handle) -> Self {
        Self { pool: Pool::new(store, runtime), state: Mutex::default() }
    }

    pub(super) fn is_loaded(&self, reads: &mut dyn FnMut()) -> bool {
        locked(&self.state).dry_run = Some((Job::new(), 0));
        reads();
        let mut state = locked(&self.state);
        let (job, found) = state.dry_run.take().unwrap_or_default();
        // Work that needs more than the buffer holds would wait forever. It blocks for the rest.
        let Some(name) = name(&job).filter(|_| found < GENERATION_BYTES) else { return true };
        if state.unfinished.len() < JOBS_MAX && state.unfinished.insert(name) {
            state.new.push(job);
        }
        false
    }

    pub(super) fn is_dry_run(&self) -> bool {
        locked(&self.state).dry_run.is_some()
    }

    /// Starts the new jobs. Call it every millisecond while work waits.
    pub(super) fn start_loads(&self, waker: &Waker) {
        let mut state = locked(&self.state);
        if !state.unfinished.is_empty() {
            self.pool.submit(state.new.drain(..), waker);
        }
    }

    pub(super) fn has_loads(&self) -> bool {
        self.pool.has_done()
    }

    /// Makes the results of finished jobs visible.
    pub(super) fn collect_loads(&self) {
        let state = &mut *locked(&self.state);
        let is_idle = state.unfinished.is_empty();
        let is_old = |(first, last): &mut (Instant, Instant)| {
            *last - *first >= RETENTION_MAX || is_idle && last.elapsed() >= RETENTION
        };
        if state.filled_at.take_if(is_old).is_some() {
            state.buffer.expire();
        }
        if !std::mem::take(&mut state.has_used_pin) {
            state.pinned.clear();
        }
        if is_idle || state.buffer.is_full() && !state.pinned.is_empty() {
            return;
        }
        let done = self.pool.take_done();
        if !done.is_empty() {
            for name in done.iter().filter_map(|(job, _)| name(job)) {
                state.unfinished.remove(&name);
                state.pinned.insert(name.0);
            }
            state.fill(done.into_iter().flat_map(|(_, entries)| entries));
        }
    }

    /// Returns the number of jobs that have not been started, and of all unfinished ones.
    #[cfg(test)]
    pub(super) fn job_counts(&self) -> (usize, usize) {
        let state = locked(&self.state);
        (state.new.len(), state.unfinished.len())
    }

    /// Keeps a row that was just written to the value log, because a queued write of its key reads it next.
    pub(super) fn keep_written(&self, table: Table, key: &[u8], row: Bytes) {
        if let Some(pointer) = self.pool.store.unmerged_pointer(table, key) {
            locked(&self.state).fill([Entry::Value(pointer, Ok(Some(row)))]);
        }
    }

    pub(super) fn get(&self, table: Table, key: &[u8]) -> Row {
        let store = &self.pool.store;
        let read = || Read::Get(table, Bytes::copy_from_slice(key));
        self.replay(|replay| store.get_from(replay, table, key), read)
            .unwrap_or_else(|| blocking(|| store.get(table, key)))
    }

    pub(super) fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<Page, StorageError> {
        let (store, copy) = (&self.pool.store, Bytes::copy_from_slice);
        let read = || Read::Scan { table, from: copy(from), to: to.map(copy), rows: limit.rows, bytes: limit.bytes };
        let replayed = self.replay(|replay| store.scan_from(replay, table, from, to, limit), read);
        replayed.unwrap_or_else(|| blocking(|| store.scan(table, from, to, limit)))
    }

    pub(super) fn last_keys(&self, tail: Tail) -> Keys {
        let store = &self.pool.store;
        let replayed = self.replay(|replay| store.last_keys(replay, &tail), || Read::Tail(tail.clone()));
        replayed.unwrap_or_else(|| blocking(|| store.last_keys(&Direct, &tail)))
    }

    /// Reads from memory. Returns `None` if the caller has to read from the disk.
    fn replay<T: Default>(
        &self,
        attempt: impl FnOnce(&Replay<'_>) -> Result<T, StorageError>,
        read: impl FnOnce() -> Read,
    ) -> Option<Result<T, StorageError>> {
        let state = &mut *locked(&self.state);
        let replay = Replay {
            engine: &*self.pool.store.engine,
            buffer: &state.buffer,
            has_missed: Cell::new(false),
            bytes: Cell::new(0),
        };
        let result = attempt(&replay);
        match (replay.has_missed.get(), &mut state.dry_run) {
            (false, None) => {}
            (false, Some((_, found))) => *found += replay.bytes.get(),
            (true, Some((job, _))) => {
                job.push(read());
                return Some(Ok(T::default()));
            }
            (true, None) => {
                self.pool.store.volume.meters.blocking_reads.inc();
                return None;
            }
        }
        if !state.pinned.is_empty() {
            state.has_used_pin |= state.pinned.remove(&read());
        }
        Some(result)
    }
}

impl State {
    fn fill(&mut self, entries: impl IntoIterator<Item = Entry>) {
        self.buffer.extend(entries);
        let now = Instant::now();
        self.filled_at = Some((self.filled_at.map_or(now, |(first, _)| first), now));
    }
}

/// Serves disk reads from the buffer, or from the caches beneath it. A miss aborts the read.
struct Replay<'a> {
    engine: &'a dyn Engine,
    buffer: &'a Buffer,
    has_missed: Cell<bool>,
    bytes: Cell<usize>,
}

impl Replay<'_> {
    fn miss(&self) -> StorageError {
        self.has_missed.set(true);
        StorageError::Io(String::new())
    }

    fn found(&self, row: Option<Row>) -> Row {
        row.inspect(|row| self.bytes.update(|bytes| bytes + row_bytes(row))).unwrap_or_else(|| Err(self.miss()))
    }
}

impl Source for Replay<'_> {
    fn row(&self, version: TableVersion, key: &[u8], _: impl FnOnce() -> Row) -> Row {
        let cached = || self.engine.get_cached(version.table, key).map(Ok);
        self.found(self.buffer.row(version, key).or_else(cached))
    }

    fn range<'a>(
        &'a self,
        version: TableVersion,
        from: &[u8],
        to: Option<&[u8]>,
        _: impl FnOnce() -> Range<'a>,
    ) -> Range<'a> {
        if !self.engine.may_overlap(version.table, from, to) {
            return Ok(Box::new(std::iter::empty()));
        }
        let extent = self.buffer.extent(version, from).cloned().ok_or_else(|| self.miss())?;
        let count = |(key, row): &(Bytes, Bytes)| self.bytes.update(|bytes| bytes + key.len() + row.len());
        Ok(Box::new(extent.replay(from, to, || self.miss()).map(move |row| row.inspect(count))))
    }

    fn tail(&self, merges: u64, tail: &Tail, _: impl FnOnce() -> Keys) -> Keys {
        if !self.engine.may_overlap(tail.table, &tail.from, Some(&tail.to)) {
            return Ok(Vec::new());
        }
        self.buffer.tail(merges, tail).unwrap_or_else(|| Err(self.miss()))
    }

    fn value(&self, pointer: Pointer, _: impl FnOnce() -> Row) -> Row {
        self.found(self.buffer.value(pointer))
    }
}
