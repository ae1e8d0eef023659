//! The clocks of an evaluation. Expiry times are stored on the group's clock, which has an offset from the wall clock.
//!
//! A snapshot's two readings are truncated to milliseconds, and the wall clock is read later. So their difference jitters,
//! and `PEXPIRETIME` would not return the argument of `PEXPIREAT`. The process therefore keeps one offset for as long as
//! the readings agree with it.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use quorate_core::transaction::Snapshot;
use rustix::time::{ClockId, clock_gettime};

/// The errors of a measured offset that truncation and scheduling explain, in milliseconds. Beyond them, a clock has been
/// set or the leader has changed.
const JITTER_MS: RangeInclusive<i64> = -2..=100;

/// The offset in use, in milliseconds. It is far from any measurement until the process has evaluated a program.
static OFFSET_MS: AtomicI64 = AtomicI64::new(i64::MIN);

/// Updates the offset from the snapshot of an evaluation. That of a read is less accurate, because it includes latency.
pub(crate) fn observe(snapshot: &Snapshot) {
    OFFSET_MS.update(Ordering::Relaxed, Ordering::Relaxed, |kept_ms| offset_ms(kept_ms, snapshot));
}

/// Returns the Unix time of a snapshot in milliseconds.
pub(crate) fn now_ms(snapshot: &Snapshot) -> i64 {
    offset_ms(OFFSET_MS.load(Ordering::Relaxed), snapshot).saturating_add_unsigned(snapshot.clock_ms)
}

fn offset_ms(kept_ms: i64, snapshot: &Snapshot) -> i64 {
    let measured_ms = 0_i64.saturating_add_unsigned(snapshot.wall.0).saturating_sub_unsigned(snapshot.clock_ms);
    if JITTER_MS.contains(&measured_ms.saturating_sub(kept_ms)) { kept_ms } else { measured_ms }
}

/// Returns the Unix time in microseconds. Each result is later than the one before, unless the clock was set back by
/// more than a second. Scripts use it as a unique member of a sorted set.
pub(crate) fn unique_us() -> u64 {
    static LAST_US: AtomicU64 = AtomicU64::new(0);
    let mut next_us = 0;
    LAST_US.update(Ordering::Relaxed, Ordering::Relaxed, |last_us| {
        let now_us = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
        next_us = if (now_us..now_us + 1_000_000).contains(&last_us) { last_us + 1 } else { now_us };
        next_us
    });
    next_us
}

/// Returns the CPU time of this thread. Unlike wall-clock time, it does not fail small scripts on a busy machine.
pub(crate) fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use quorate_core::time::WallTime;

    use super::*;

    #[test]
    fn the_offset_ignores_jitter_and_follows_a_clock_that_is_set() {
        let mut kept_ms = i64::MIN;
        for (wall, expected) in [(5_040, 40), (5_001, 1), (5_000, 1), (5_060, 1), (9_000, 4_000), (4_000, -1_000)] {
            kept_ms = offset_ms(kept_ms, &Snapshot { clock_ms: 5_000, wall: WallTime(wall), ..Snapshot::default() });
            assert_eq!(kept_ms, expected, "{wall}");
        }
    }
}
