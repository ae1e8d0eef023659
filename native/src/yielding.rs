//! Adaptive yielding. A thread that has run out of work lets other threads have its processor once before it sleeps.
//! Inputs that arrive meanwhile need no wake-up, and are served together. On an idle processor a yield returns at once.
//!
//! A program that computes without a pause keeps the processor for a whole time slice, which a woken thread would have
//! cut short. So a thread stops yielding for a while when too many of its yields are slow.

use std::cell::RefCell;
use std::thread;
use std::time::{Duration, Instant};

/// The duration from which a yield is slow: about the shortest time slice of Linux.
const SLOW: Duration = Duration::from_micros(1_500);
/// The quick yields that make up for a slow one.
const SLOW_COST: u32 = 12;
/// The most credit, so that a few slow yields in a row use it up.
const CREDIT_MAX: u32 = 5 * SLOW_COST;
/// The yields that are skipped once the credit is used up. It is no duration, or every request of a quiet node would try.
const SKIPPED: u32 = 1_000;

/// Yields the processor, unless that was too slow for this thread lately.
pub(crate) fn yield_if_quick() {
    thread_local!(static BUDGET: RefCell<Budget> = RefCell::default());
    BUDGET.with_borrow_mut(|budget| {
        budget.spend(|| {
            let begun = Instant::now();
            thread::yield_now();
            begun.elapsed()
        });
    });
}

/// The account of one thread's yields.
#[derive(Default)]
struct Budget {
    credit: u32,
    to_skip: u32,
}

impl Budget {
    /// Calls `timed_yield`, unless yields are skipped.
    fn spend(&mut self, timed_yield: impl FnOnce() -> Duration) {
        if self.to_skip > 0 {
            self.to_skip -= 1;
        } else if timed_yield() < SLOW {
            self.credit = (self.credit + 1).min(CREDIT_MAX);
        } else if self.credit >= SLOW_COST {
            self.credit -= SLOW_COST;
        } else {
            *self = Self { credit: 0, to_skip: SKIPPED };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_yields_while_few_yields_are_slow() {
        let mut budget = Budget::default();
        for (neighbours, slow_one_in, expected) in [
            ("other nodes", 30, 10_000..=10_000),
            ("a compiler", 3, 1..=60),
            ("other nodes again", 30, 9_000..=10_000),
            ("many compilers", 1, 1..=20),
        ] {
            let mut yields = 0_u32;
            for _ in 0..10_000 {
                budget.spend(|| {
                    yields += 1;
                    Duration::from_micros(if yields.is_multiple_of(slow_one_in) { 3_500 } else { 200 })
                });
            }
            assert!(expected.contains(&yields), "{yields} of 10,000 beside {neighbours}");
        }
    }
}
