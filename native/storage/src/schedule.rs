//! When to reclaim space, and how much to throttle writes meanwhile. This module does no I/O and reads no clock.
//!
//! The *headroom* is the free space above the reserve. A run is due once the bytes written since the last one reach the
//! remaining headroom or the size of the live data, whichever is less. Deletions free space without writing much, so
//! any change also leads to a run after a pause.

use std::time::{Duration, Instant};

const MIB: u64 = 1_024 * 1_024;
/// Added to the size of the live data, so that a small store has few runs.
const SLACK_BYTES: u64 = 256 * MIB;
/// Less headroom counts as this much, so that a disk that fills with live data reaches its reserve soon.
const HEADROOM_MIN: u64 = 4 * MIB;
/// The minimum number of removed objects that is worth a compaction.
const REMOVED_MIN: u64 = 100_000;

/// The usual pause is at least this long, and limits runs to 1 % of the time.
const PAUSE: Duration = Duration::from_secs(60);
/// The bounds of the pause on a full disk and after mass removals. Between them, runs take 10 % of the time.
const SHORT_PAUSE_MIN: Duration = Duration::from_secs(1);
const SHORT_PAUSE_MAX: Duration = Duration::from_secs(30);

/// Throttled writes proceed at the rate at which the headroom would last this long, plus the age of the run. So they
/// do not use it up even during a long run.
const HORIZON_MIN: Duration = Duration::from_secs(2);
const HORIZON_MAX: Duration = Duration::from_secs(60);
/// The maximum delay of an acknowledgement. A write may wait for two, which must fit into the request timeout.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// A class of writes. Each is throttled only for its own bytes, so that a bulk load does not delay Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// Writes of eventual keys.
    Eventual,
    /// Writes of strong keys.
    Strong,
}

/// The effect of a batch on disk space.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    /// The headroom that it takes.
    pub(super) bytes: u64,
    /// `None` if the batch causes no throttling.
    pub(super) writer: Option<Writer>,
    /// The numbers of objects that it has removed, and that are left in the store.
    pub(super) removed: u64,
    pub(super) left: u64,
}

/// The changes since the last run began.
#[derive(Default)]
struct Backlog {
    bytes: u64,
    are_most_removed: bool,
}

/// The state that determines when the next run is due.
pub(super) struct Schedule {
    /// `None` if another run would free nothing.
    backlog: Option<Backlog>,
    /// The number of objects removed since the last compaction for that reason.
    removed: u64,
    /// The headroom according to the file system.
    measured: u64,
    /// The headroom without the temporary files of sweeps and compactions, which the reserve provides for.
    headroom: u64,
    /// The start of the run in progress.
    begun: Option<Instant>,
    /// The end, duration and result of the last run. `live_bytes` counts the engine's files as a whole.
    ended: Instant,
    took: Duration,
    has_failed: bool,
    live_bytes: u64,
    /// The time until which the acknowledgements of each [`Writer`] are delayed.
    delayed_until: [Instant; 2],
}

impl Schedule {
    pub(super) fn new(now: Instant, headroom: u64) -> Self {
        Self {
            backlog: Some(Backlog::default()),
            removed: 0,
            measured: headroom,
            headroom,
            begun: None,
            ended: now,
            took: Duration::ZERO,
            has_failed: false,
            live_bytes: 0,
            delayed_until: [now; 2],
        }
    }

    /// Returns the headroom, given its bounds: `measured` if there are no temporary files now, and `at_most` if they
    /// have their maximum size. Between these, only writes reduce it.
    pub(super) fn measure(&mut self, measured: u64, at_most: u64) -> u64 {
        self.measured = measured;
        self.headroom = self.headroom.min(at_most).max(measured);
        self.headroom
    }

    /// Records a batch.
    pub(super) fn wrote(&mut self, now: Instant, usage: Usage) {
        self.removed += usage.removed;
        self.headroom = self.headroom.saturating_sub(usage.bytes);
        let backlog = self.backlog.get_or_insert_default();
        backlog.bytes += usage.bytes;
        backlog.are_most_removed = self.removed >= usage.left.max(REMOVED_MIN);
        if let Some(writer) = usage.writer.filter(|_| self.is_throttled()) {
            let horizon = HORIZON_MAX.min(HORIZON_MIN + now.saturating_duration_since(self.begun.unwrap_or(now)));
            let nanos = horizon.as_nanos() * u128::from(usage.bytes) / u128::from(self.headroom.max(HEADROOM_MIN));
            let delay = u64::try_from(nanos).map_or(DELAY_MAX, Duration::from_nanos);
            let until = &mut self.delayed_until[writer as usize];
            *until = (now.max(*until) + delay).min(now + DELAY_MAX);
        }
    }

    /// Returns whether writes are racing a run for scarce headroom. Without any headroom, they are rejected instead.
    pub(super) fn is_throttled(&self) -> bool {
        (1..self.live_bytes + SLACK_BYTES).contains(&self.headroom) && (self.is_running() || self.has_written_enough())
    }

    pub(super) const fn delayed_until(&self, writer: Writer) -> Instant {
        self.delayed_until[writer as usize]
    }

    pub(super) const fn is_running(&self) -> bool {
        self.begun.is_some()
    }

    fn has_written_enough(&self) -> bool {
        let allowed = self.measured.clamp(HEADROOM_MIN, self.live_bytes + SLACK_BYTES);
        self.backlog.as_ref().is_some_and(|backlog| backlog.bytes >= allowed)
    }

    /// Returns the time of the next run, if one is needed.
    pub(super) fn due(&self) -> Option<Instant> {
        self.pause().map(|pause| self.ended + pause)
    }

    /// Returns the time between the last run and the next, if one is needed.
    pub(super) fn pause(&self) -> Option<Duration> {
        let is_urgent = self.backlog.as_ref()?.are_most_removed || self.measured < HEADROOM_MIN;
        Some(match is_urgent {
            _ if self.has_written_enough() => Duration::ZERO,
            true if self.has_failed => SHORT_PAUSE_MAX,
            true => (self.took * 10).clamp(SHORT_PAUSE_MIN, SHORT_PAUSE_MAX),
            false => (self.took * 100).max(PAUSE),
        })
    }

    /// Starts a run. Returns whether most objects have been removed.
    pub(super) fn begin(&mut self, now: Instant) -> bool {
        self.begun = Some(now);
        let are_most_removed = self.backlog.take().is_some_and(|backlog| backlog.are_most_removed);
        if are_most_removed {
            self.removed = 0;
        }
        are_most_removed
    }

    /// Ends a run. `live_bytes` is `None` if it has failed, in which case it is retried.
    pub(super) fn end(&mut self, now: Instant, live_bytes: Option<u64>, headroom: u64) {
        self.took = now.saturating_duration_since(self.begun.take().unwrap_or(now));
        (self.ended, self.has_failed) = (now, live_bytes.is_none());
        self.measure(headroom, headroom);
        match live_bytes {
            Some(bytes) => self.live_bytes = bytes,
            None => _ = self.backlog.get_or_insert_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn less_headroom_means_earlier_runs_and_longer_delays() {
        for (headroom, written, pause_seconds, delay_millis) in [
            (10_000, 1_000, 60, 0),
            (10_000, 1_256, 0, 0),
            (100, 99, 60, 0),
            (100, 100, 0, 20),
            (10, 10, 0, 200),
            (0, 1, 1, 0),
        ] {
            let now = Instant::now();
            let mut schedule = Schedule::new(now, 0);
            schedule.begin(now);
            schedule.end(now, Some(1_000 * MIB), (headroom + written) * MIB);
            assert_eq!(schedule.due(), None, "nothing has changed");
            schedule.measure(headroom * MIB, u64::MAX);
            schedule.wrote(now, Usage { bytes: (written - 1) * MIB, ..Usage::default() });
            schedule.wrote(now, Usage { bytes: MIB, writer: Some(Writer::Eventual), ..Usage::default() });
            assert_eq!(schedule.due(), Some(now + Duration::from_secs(pause_seconds)), "{headroom}, {written}");
            assert_eq!(schedule.delayed_until(Writer::Eventual), now + Duration::from_millis(delay_millis));
            assert_eq!(schedule.delayed_until(Writer::Strong), now);
        }
    }

    #[test]
    fn temporary_files_take_no_headroom_but_other_files_do() {
        for (measured, at_most, expected) in [(0, 150, 100), (0, 30, 30), (0, 0, 0), (200, 300, 200)] {
            assert_eq!(Schedule::new(Instant::now(), 100).measure(measured, at_most), expected);
        }
    }
}
