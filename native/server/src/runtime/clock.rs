//! The monotonic and wall clocks, in the core's time types. The runtime's only source of time.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use quorate_core::time::{Time, WallTime};

use crate::epoch;

/// Monotonic time since the process started. Copies share the same origin.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    origin: Instant,
}

impl Clock {
    /// Returns a clock that starts now.
    pub(super) fn start() -> Self {
        Self { origin: Instant::now() }
    }

    /// Returns the current monotonic time.
    pub(super) fn now(&self) -> Time {
        Time(u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    /// Converts a time to an [`Instant`] for the system's timers.
    pub(super) fn instant(&self, at: Time) -> Instant {
        self.origin + at.since(Time::ZERO)
    }

    /// Converts a time to wall-clock time, using the current offset between the clocks.
    pub(super) fn time_of_day(&self, at: Time) -> SystemTime {
        // Times before the Unix epoch cannot be formatted.
        (SystemTime::now() - self.now().since(at)).max(UNIX_EPOCH)
    }

    /// Returns the current wall-clock time.
    pub(super) fn wall(&self) -> WallTime {
        WallTime(epoch::now_ms())
    }
}
