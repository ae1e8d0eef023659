//! The monotonic and wall clocks, in the core's time types. The runtime's only source of time.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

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

/// The wall clock of a shard, which decides expiry. It runs with the monotonic clock, and goes back only if the system's
/// clock is set back. Otherwise a value that one request has found expired could be live for the next.
#[derive(Debug, Default)]
pub(super) struct WallClock {
    /// The wall-clock time at [`Time::ZERO`], since the Unix epoch.
    origin: Duration,
    /// The origin that the shard has.
    reported: Option<Duration>,
}

impl WallClock {
    /// Returns the wall-clock time at `now`, since the Unix epoch, unless the shard can derive it from the last one.
    pub(super) fn read(&mut self, clock: &Clock, now: Time) -> Option<Duration> {
        let before = clock.now();
        let system = epoch::now();
        let after = clock.now();
        self.observe(before..=after, system);
        self.has_moved().then(|| self.at(now))
    }

    /// Returns true once for each step or drift of a millisecond, which is the resolution of timestamps.
    fn has_moved(&mut self) -> bool {
        let has_moved = self.reported.is_none_or(|origin| origin.abs_diff(self.origin) >= Duration::from_millis(1));
        if has_moved {
            self.reported = Some(self.origin);
        }
        has_moved
    }

    /// Takes a reading of the system's clock from some time in `taken`. The thread may have been preempted, so the origin
    /// moves only as far as the reading proves it wrong.
    fn observe(&mut self, taken: RangeInclusive<Time>, system: Duration) {
        let earliest = system.saturating_sub(taken.end().since(Time::ZERO));
        let latest = system.saturating_sub(taken.start().since(Time::ZERO));
        self.origin = self.origin.clamp(earliest, latest);
    }

    fn at(&self, now: Time) -> Duration {
        self.origin + now.since(Time::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wall_clock_follows_steps_of_the_system_clock_but_no_delay_of_a_reading() {
        let mut wall = WallClock::default();
        for (event, before_ms, system_ms, after_ms, expected_ms) in [
            ("the first reading", 1_000, 51_000, 1_000, 51_000),
            ("preempted before the reading", 2_000, 52_030, 2_030, 52_000),
            ("preempted after the reading", 3_000, 53_000, 3_030, 53_000),
            ("set ahead", 4_000, 94_000, 4_000, 94_000),
            ("set back", 5_000, 25_000, 5_000, 25_000),
        ] {
            wall.observe(Time::from_ms(before_ms)..=Time::from_ms(after_ms), Duration::from_millis(system_ms));
            assert_eq!(wall.at(Time::from_ms(before_ms)), Duration::from_millis(expected_ms), "{event}");
            assert_eq!(wall.has_moved(), !event.starts_with("preempted"), "{event}");
        }
    }
}
