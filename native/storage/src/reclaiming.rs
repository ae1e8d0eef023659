//! The reserve of free space, and the thread that reclaims the space of overwritten and removed rows. A run sweeps the
//! value log, and compacts the engine if that is worthwhile. `schedule` decides when.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use quorate_core::storage::StorageError;

use crossbeam_queue::SegQueue;

use super::directory::DataDirectory;
use super::journaled::Journaled;
use super::locked;
use super::schedule::{Schedule, Usage, Writer};
use super::values::Directory;

/// The free space below which values are rejected with `Full`. It includes free space inside the engine's files, and
/// excludes what the engine needs for the in-memory rows.
const RESERVE_BYTES: u64 = 192 * 1_024 * 1_024;
/// The part of the reserve that must be free on the file system, even during a compaction. An engine may grow although
/// it has free pages.
const UNALLOCATED_RESERVE_BYTES: u64 = 128 * 1_024 * 1_024;
/// The part of the reserve that a sweep may borrow: a full file of the value log that ends with the largest value.
const SWEEP_BYTES: u64 = 80 * 1_024 * 1_024;

/// The handle of the reclamation thread. Dropping it stops the thread after the current run.
pub(super) struct Reclaimer {
    schedule: Arc<Mutex<Schedule>>,
    /// The batches that found the schedule in use. No shard waits for it; its next user records them.
    unrecorded: SegQueue<Usage>,
    /// Declared last, so that the thread finds the schedule gone when it wakes.
    thread: UnparkOnDrop,
}

struct UnparkOnDrop(Thread);

impl Drop for UnparkOnDrop {
    fn drop(&mut self) {
        self.0.unpark();
    }
}

impl Reclaimer {
    /// Starts the thread. It keeps the store open and the directory locked only during a run.
    pub(super) fn start(store: &Arc<Journaled<Directory>>, directory: &Arc<DataDirectory>) -> io::Result<Self> {
        let schedule = Arc::new(Mutex::new(Schedule::new(Instant::now(), current_headroom(store))));
        let (shared, store, directory) = (Arc::downgrade(&schedule), Arc::downgrade(store), Arc::downgrade(directory));
        let thread = thread::Builder::new().name("reclaim".into()).spawn(move || serve(&shared, &store, &directory))?;
        Ok(Self { schedule, unrecorded: SegQueue::new(), thread: UnparkOnDrop(thread.thread().clone()) })
    }

    /// Returns whether there is space above the reserve, given the free bytes on the file system.
    pub(super) fn has_headroom(&self, store: &Journaled<Directory>, free: u64) -> bool {
        let schedule = match self.schedule.try_lock() {
            Ok(schedule) => schedule,
            // The schedule never counts less.
            Err(_) if headroom(store, free) > 0 => return true,
            Err(_) => locked(&self.schedule),
        };
        self.update(schedule, |schedule| measure(schedule, store, free)) > 0
    }

    /// Records a batch.
    pub(super) fn wrote(&self, usage: Usage) {
        match self.schedule.try_lock() {
            Ok(schedule) => self.update(schedule, |schedule| schedule.wrote(Instant::now(), usage)),
            Err(_) => self.unrecorded.push(usage),
        }
    }

    #[cfg(test)]
    pub(super) fn is_throttled(&self) -> bool {
        locked(&self.schedule).is_throttled()
    }

    /// Returns how long a writer's acknowledgements must be delayed.
    pub(super) fn delay(&self, writer: Writer) -> Duration {
        let until = self.update(locked(&self.schedule), |schedule| schedule.delayed_until(writer));
        until.saturating_duration_since(Instant::now())
    }

    /// Changes the schedule, and wakes the thread if that moves the next run.
    fn update<T>(&self, mut schedule: MutexGuard<'_, Schedule>, change: impl FnOnce(&mut Schedule) -> T) -> T {
        let pause = schedule.pause();
        while let Some(usage) = self.unrecorded.pop() {
            schedule.wrote(Instant::now(), usage);
        }
        let result = change(&mut schedule);
        if schedule.pause() != pause {
            self.thread.0.unpark();
        }
        result
    }
}

/// Returns the space above the reserve, given the free bytes on the file system.
fn headroom(store: &Journaled<Directory>, free: u64) -> u64 {
    let reserve = (RESERVE_BYTES + store.merge_bytes()).saturating_sub(store.reusable_bytes());
    free.saturating_sub(reserve.max(UNALLOCATED_RESERVE_BYTES + store.spare_bytes()))
}

fn current_headroom(store: &Journaled<Directory>) -> u64 {
    headroom(store, store.volume.free_bytes().unwrap_or(0))
}

/// Reports the free bytes to the schedule, and returns the headroom without temporary files.
fn measure(schedule: &mut Schedule, store: &Journaled<Directory>, free: u64) -> u64 {
    let compaction = store.spare_bytes().saturating_sub(store.merge_bytes());
    let temporary = if schedule.is_running() { compaction.max(SWEEP_BYTES) } else { compaction };
    schedule.measure(headroom(store, free), headroom(store, free.saturating_add(temporary)))
}

/// Executes runs as they become due, until the store is closed.
fn serve(schedule: &Weak<Mutex<Schedule>>, store: &Weak<Journaled<Directory>>, directory: &Weak<DataDirectory>) {
    loop {
        let Some(due) = schedule.upgrade().map(|schedule| locked(&schedule).due()) else { return };
        match due.map(|due| due.saturating_duration_since(Instant::now())) {
            None => thread::park(),
            Some(Duration::ZERO) => {
                // This order closes the store's files before the directory is unlocked for other processes.
                let Some(_directory) = directory.upgrade() else { return };
                let Some((schedule, store)) = schedule.upgrade().zip(store.upgrade()) else { return };
                run(&schedule, &store);
            }
            Some(pause) => thread::park_timeout(pause),
        }
    }
}

fn run(schedule: &Mutex<Schedule>, store: &Journaled<Directory>) {
    let headroom = || {
        let free = store.volume.free_bytes().unwrap_or(0);
        measure(&mut locked(schedule), store, free)
    };
    let (before, was_full) = (store.disk_bytes(), headroom() == 0);
    let are_most_removed = locked(schedule).begin(Instant::now());
    let swept = store.sweep_for(headroom);
    // The garbage in the engine is unknown, so its size stands in for it.
    let engine_bytes = || store.disk_bytes().saturating_sub(store.values.disk_bytes());
    let compacted =
        if are_most_removed || current_headroom(store) <= engine_bytes() { store.compact() } else { Ok(()) };
    let live_bytes = compacted.and(swept).map(|bytes| bytes + engine_bytes());
    let (after, reusable, left) = (store.disk_bytes(), store.reusable_bytes(), current_headroom(store));
    locked(schedule).end(Instant::now(), live_bytes.as_ref().ok().copied(), left);
    let sizes = format!("the store takes {after} bytes instead of {before}, and can reuse {reusable} of them");
    match live_bytes {
        Ok(_) if was_full || are_most_removed => tracing::info!("reclaimed the space of deleted rows: {sizes}"),
        Ok(_) => tracing::debug!("reclaimed the space of deleted rows: {sizes}"),
        Err(StorageError::Full) => tracing::warn!("too little free space to reclaim all deleted rows: {sizes}"),
        Err(error) => tracing::warn!("cannot reclaim the space of deleted rows: {error}"),
    }
}
