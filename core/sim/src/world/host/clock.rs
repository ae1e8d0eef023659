//! A host's wall clock, which may jump and drift.

use core::time::Duration;

use quorate_core::time::{Time, WallTime};

use super::Host;

/// Simulated wall-clock time starts at the beginning of 2026.
const WALL_BEGIN_MS: u64 = 1_767_225_600_000;
/// The interval at which a shard gets the wall-clock time, as in the native runtime.
pub(super) const WALL_INTERVAL: Duration = Duration::from_secs(1);

/// The wall clock of a host: an offset from the true time, and a constant drift.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WallClock {
    offset_ms: i64,
    drift_ppm: i32,
    since: Time,
}

/// Returns the true wall-clock time.
pub(crate) const fn true_wall(at: Time) -> WallTime {
    WallTime(WALL_BEGIN_MS + at.as_ms())
}

impl WallClock {
    /// Returns the offset from the true time, in milliseconds.
    fn offset_ms(&self, now: Time) -> i64 {
        let passed = i64::try_from(now.since(self.since).as_millis()).unwrap_or(i64::MAX);
        self.offset_ms.saturating_add(passed.saturating_mul(i64::from(self.drift_ppm)) / 1_000_000)
    }

    pub(super) fn read(&self, now: Time) -> WallTime {
        WallTime(true_wall(now).0.saturating_add_signed(self.offset_ms(now)))
    }
}

impl Host {
    /// Returns the offset of the wall clock from the true time, in milliseconds.
    pub(crate) fn clock_ahead_ms(&self, now: Time) -> i64 {
        self.clock.offset_ms(now)
    }

    /// Makes the clock jump and sets its drift. Returns its new offset from the true time, in milliseconds.
    pub(crate) fn set_clock(&mut self, now: Time, jump_ms: i64, drift_ppm: i32) -> i64 {
        self.latest_wall = self.latest_wall(now);
        let offset_ms = self.clock.offset_ms(now).saturating_add(jump_ms);
        self.clock = WallClock { offset_ms, drift_ppm, since: now };
        offset_ms
    }

    /// Returns the latest time that the clock has ever shown.
    pub(crate) fn latest_wall(&self, now: Time) -> WallTime {
        self.latest_wall.max(self.clock.read(now))
    }

    /// Sets the clock to the true time.
    pub(crate) fn set_clock_right(&mut self, now: Time) {
        let ahead_ms = self.clock.offset_ms(now);
        self.set_clock(now, -ahead_ms, 0);
    }

    /// Returns true if the clock was within a tolerance of the true time during an interval, and the process had picked
    /// that up.
    pub(crate) fn clock_is_right(&self, from: Time, to: Time, within: Duration) -> bool {
        let is_right = |at: Time| Duration::from_millis(self.clock.offset_ms(at).unsigned_abs()) * 2 <= within;
        let is_known = self.clock.since == Time::ZERO || self.clock.since + WALL_INTERVAL * 2 <= from;
        is_known && is_right(from) && is_right(to)
    }
}
