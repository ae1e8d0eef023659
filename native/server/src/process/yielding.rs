//! Adaptive yielding. A thread that has run out of work yields the CPU once before it sleeps. Inputs that arrive
//! meanwhile need no wake-up, and are served together. On an idle CPU a yield returns immediately.
//!
//! A CPU-bound process keeps the CPU for a whole time slice, which a woken thread would have preempted. So a thread
//! stops yielding for a while when too many of its yields are slow. Many threads with short turns also make a yield
//! long, but there it saves the most wake-ups.

use std::cell::RefCell;
use std::thread;
use std::time::{Duration, Instant};

/// A little less than Linux's time slice on two CPUs.
const SLICE: Duration = Duration::from_micros(1_200);
/// The quick yields that make up for a slow one.
const SLOW_COST: u32 = 12;
/// The most credit, so that a few slow yields in a row use it up.
const CREDIT_MAX: u32 = 5 * SLOW_COST;
/// The yields that are skipped once the credit is used up. It is a count, not a duration, or a quiet node would try
/// again on every request.
const SKIPPED: u32 = 1_000;

/// Yields the CPU, unless this thread's recent yields were too slow.
pub fn yield_if_quick() {
    thread_local!(static BUDGET: RefCell<Budget> = RefCell::new(Budget::new(tick())));
    BUDGET.with_borrow_mut(|budget| {
        budget.spend(|| {
            let begun = Instant::now();
            thread::yield_now();
            begun.elapsed()
        });
    });
}

/// Returns the period of the kernel's timer, which is the resolution of its coarse clock.
#[cfg(target_os = "linux")]
fn tick() -> Duration {
    rustix::time::clock_getres(rustix::time::ClockId::MonotonicCoarse).try_into().unwrap_or_default()
}

#[cfg(not(target_os = "linux"))]
const fn tick() -> Duration {
    Duration::from_millis(1)
}

/// The account of one thread's yields.
struct Budget {
    /// The duration from which a yield is slow.
    slow: Duration,
    credit: u32,
    to_skip: u32,
}

impl Budget {
    /// A time slice ends with the first tick after it. So two of three last longer than `slow`.
    fn new(tick: Duration) -> Self {
        Self { slow: SLICE + tick / 3, credit: 0, to_skip: 0 }
    }

    /// Calls `timed_yield`, unless yields are skipped.
    fn spend(&mut self, timed_yield: impl FnOnce() -> Duration) {
        if self.to_skip > 0 {
            self.to_skip -= 1;
        } else if timed_yield() < self.slow {
            self.credit = (self.credit + 1).min(CREDIT_MAX);
        } else if self.credit >= SLOW_COST {
            self.credit -= SLOW_COST;
        } else {
            (self.credit, self.to_skip) = (0, SKIPPED);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the yields in 10,000 tries. One of `long_one_in` takes `long_us`, and the others are quick.
    fn yields(budget: &mut Budget, long_one_in: u32, long_us: u64) -> u32 {
        let mut yields = 0_u32;
        for _ in 0..10_000 {
            budget.spend(|| {
                yields += 1;
                Duration::from_micros(if yields.is_multiple_of(long_one_in) { long_us } else { 200 })
            });
        }
        yields
    }

    #[test]
    fn a_thread_yields_while_few_yields_are_slow() {
        let mut budget = Budget::new(Duration::from_millis(4));
        for (neighbours, long_one_in, long_us, expected) in [
            ("other nodes", 30, 3_500, 10_000..=10_000),
            ("six other nodes", 8, 2_200, 10_000..=10_000),
            ("a compiler", 3, 3_500, 1..=60),
            ("other nodes again", 30, 3_500, 9_000..=10_000),
            ("many compilers", 1, 3_500, 1..=20),
        ] {
            let yields = yields(&mut budget, long_one_in, long_us);
            assert!(expected.contains(&yields), "{yields} of 10,000 beside {neighbours}");
        }
    }

    #[test]
    fn a_compiler_is_noticed_where_a_fast_timer_ends_its_slices_sooner() {
        assert!(yields(&mut Budget::new(Duration::from_millis(1)), 3, 1_900) <= 60);
    }

    #[test]
    fn the_timer_ticks_at_least_100_times_a_second() {
        assert!(!tick().is_zero() && tick() <= Duration::from_millis(10), "{:?}", tick());
    }
}
