//! The time of the next run through the tables, and how much a file may still hold that is removed then.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use super::super::locked;

/// The number of new bytes that are worth a run, besides as many as there were after the last one.
const NEW_BYTES_MIN: u64 = 256 * 1_024 * 1_024;
/// The shortest pause before a run that no new bytes have caused.
const PAUSE_MIN: Duration = Duration::from_secs(60);
/// That pause is this many times as long as the run before it.
const PAUSE_FACTOR: u32 = 100;

/// A part of a file.
#[derive(Clone, Copy, Debug)]
pub(in crate::storage) struct Percent(pub(in crate::storage) u64);

impl Percent {
    /// The usual limit: moving more would cost as much as the rows themselves.
    pub(in crate::storage) const USUAL: Self = Self(25);
    /// The limit after many removals.
    pub(in crate::storage) const RECLAIM: Self = Self(75);
    /// The limit while the disk is short of free space.
    pub(in crate::storage) const FULL_DISK: Self = Self(99);
}

/// The time of the next run.
pub(in crate::storage) struct Schedule {
    /// Bytes and changes since the last run.
    new_bytes: AtomicU64,
    changes: AtomicU64,
    /// Held during a run.
    last: Mutex<Last>,
}

/// The last run.
pub(in crate::storage) struct Last {
    ended_at: Instant,
    took: Duration,
    /// The large rows that it found, and their bytes.
    rows: u64,
    bytes: u64,
}

impl Last {
    /// Notes the end of a run, and what it found.
    pub(in crate::storage) fn end(&mut self, begun: Instant, rows: usize, bytes: u64) {
        self.rows = u64::try_from(rows).expect("a count fits 64 bits");
        (self.bytes, self.ended_at, self.took) = (bytes, Instant::now(), begun.elapsed());
    }
}

impl Default for Schedule {
    fn default() -> Self {
        let last = Last { ended_at: Instant::now(), took: Duration::ZERO, rows: 0, bytes: 0 };
        Self { new_bytes: AtomicU64::default(), changes: AtomicU64::default(), last: Mutex::new(last) }
    }
}

impl Schedule {
    pub(super) fn wrote(&self, bytes: usize) {
        self.new_bytes.fetch_add(u64::try_from(bytes).expect("a length fits 64 bits"), Ordering::Relaxed);
    }

    /// Notes changes of rows. Returns true if a run is due.
    pub(super) fn changed(&self, rows: usize) -> bool {
        let rows = u64::try_from(rows).expect("a count fits 64 bits");
        let changes = self.changes.fetch_add(rows, Ordering::Relaxed) + rows;
        // During a run, none is due.
        let Ok(last) = self.last.try_lock() else { return false };
        let has_grown = self.new_bytes.load(Ordering::Relaxed) >= last.bytes + NEW_BYTES_MIN;
        has_grown || changes > last.rows / 2 && last.ended_at.elapsed() >= PAUSE_MIN.max(last.took * PAUSE_FACTOR)
    }

    /// Begins a run, once no other is in progress.
    pub(in crate::storage) fn begin(&self) -> MutexGuard<'_, Last> {
        let last = locked(&self.last);
        self.new_bytes.store(0, Ordering::Relaxed);
        self.changes.store(0, Ordering::Relaxed);
        last
    }
}
