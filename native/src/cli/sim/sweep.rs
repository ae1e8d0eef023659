//! Runs many seeds in parallel and aggregates their results. The outcome does not depend on the number of threads:
//! verdicts are processed in seed order, up to the first violation.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use quorate_core::hash::StableHasher;
use quorate_sim::{Excused, Tally, Verdict};

use super::exemptions::Exemptions;

/// The interval between progress updates.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// The number of queued verdicts per thread. The bound keeps threads from running far ahead of a slow seed.
const WAITING_PER_THREAD: usize = 4;
/// The stack size of a thread. It is far above the limit that the invariants set for a step, so that excessive use is
/// reported as a violation instead of aborting the sweep.
const STACK_BYTES: usize = 32 * 1_024 * 1_024;

thread_local! {
    /// The seed that this thread is running, for the panic hook.
    static RUNNING: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Returns the seed that the calling thread is running.
pub(super) fn running() -> Option<u64> {
    RUNNING.get()
}

/// A range of consecutive seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seeds {
    pub(super) first: u64,
    pub(super) count: u64,
}

/// The aggregated result of the seeds so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    /// The number of seeds run, counted from the first.
    pub(super) seeds: u64,
    pub(super) simulated: Duration,
    pub(super) tally: Tally,
    pub(super) exemptions: Exemptions,
    /// The seed that violated an invariant, and its verdict.
    pub(super) broken: Option<(u64, Verdict)>,
    hasher: StableHasher,
}

impl Outcome {
    pub(super) fn new() -> Self {
        let (tally, hasher) = (Tally::default(), StableHasher::new());
        Self { seeds: 0, simulated: Duration::ZERO, tally, exemptions: Exemptions::default(), broken: None, hasher }
    }

    /// Adds the next seed.
    pub(super) fn add(&mut self, seed: u64, verdict: Verdict) {
        self.seeds += 1;
        self.simulated += verdict.simulated;
        self.tally.add(&verdict.tally);
        self.hasher.u64(seed);
        self.hasher.u64(verdict.hash);
        if !verdict.violations.is_empty() {
            self.broken = Some((seed, verdict));
        }
    }

    /// Returns the hash of all runs.
    pub(super) const fn hash(&self) -> u64 {
        self.hasher.finish()
    }
}

/// Runs the seeds until all are done, one violates an invariant, or `stop` is set. Calls `on_progress` periodically.
pub(super) fn sweep(
    seeds: Seeds,
    threads: NonZeroUsize,
    stop: &AtomicBool,
    judge: impl Fn(u64) -> (Verdict, Vec<Excused>) + Sync,
    mut on_progress: impl FnMut(&Outcome),
) -> Outcome {
    let mut outcome = Outcome::new();
    let next = AtomicU64::new(0);
    let (sender, verdicts) = mpsc::sync_channel(threads.get() * WAITING_PER_THREAD);
    std::thread::scope(|scope| {
        for _ in 0..threads.get() {
            let (sender, next, judge) = (sender.clone(), &next, &judge);
            let run = move || {
                while !stop.load(Ordering::Relaxed) {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    if index >= seeds.count {
                        return;
                    }
                    let seed = seeds.first + index;
                    RUNNING.set(Some(seed));
                    // The receiver is dropped after the first violation.
                    if sender.send((seed, judge(seed))).is_err() {
                        return;
                    }
                }
            };
            let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
            thread.spawn_scoped(scope, run).expect("a thread can be spawned");
        }
        drop(sender);
        let mut early = BTreeMap::new();
        while outcome.broken.is_none() {
            match verdicts.recv_timeout(PROGRESS_INTERVAL) {
                Ok((seed, verdict)) => early.insert(seed, verdict),
                Err(mpsc::RecvTimeoutError::Timeout) => None,
                Err(mpsc::RecvTimeoutError::Disconnected) => break,
            };
            while outcome.broken.is_none()
                && let Some((verdict, excused)) = early.remove(&(seeds.first + outcome.seeds))
            {
                outcome.exemptions.add(&excused);
                outcome.add(seeds.first + outcome.seeds, verdict);
            }
            on_progress(&outcome);
        }
        drop(verdicts);
    });
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    use quorate_core::time::Time;
    use quorate_sim::{Invariant, Violation};

    /// Returns a verdict that depends only on the seed, with a violation for seeds from `broken_from` on.
    fn verdict(seed: u64, broken_from: u64) -> Verdict {
        let violation = Violation {
            invariant: Invariant::OneReply,
            at: Time::ZERO,
            key: None,
            dot: None,
            detail: format!("seed {seed}"),
        };
        let violations = if seed >= broken_from { vec![violation] } else { vec![] };
        let tally = Tally { things: seed, ..Tally::default() };
        Verdict { violations, tally, simulated: Duration::from_secs(1), hash: seed.wrapping_mul(0x9e37_79b9) }
    }

    fn run(threads: usize, count: u64, broken_from: u64) -> Outcome {
        let threads = NonZeroUsize::new(threads).expect("above zero");
        let judge = |seed| {
            // Makes some seeds finish out of order.
            if seed % 3 == 0 {
                std::thread::yield_now();
            }
            (verdict(seed, broken_from), Vec::new())
        };
        sweep(Seeds { first: 100, count }, threads, &AtomicBool::new(false), judge, |_| {})
    }

    #[test]
    fn the_outcome_does_not_depend_on_the_number_of_threads() {
        let alone = run(1, 500, u64::MAX);
        assert_eq!((alone.seeds, alone.simulated, alone.broken.is_none()), (500, Duration::from_secs(500), true));
        assert_eq!(alone.tally.things, (100..600).sum::<u64>());
        for threads in [2, 3, 8] {
            assert_eq!(run(threads, 500, u64::MAX), alone);
        }
        assert_ne!(run(1, 499, u64::MAX).hash(), alone.hash());
    }

    #[test]
    fn a_sweep_ends_at_the_lowest_failing_seed_on_any_number_of_threads() {
        let alone = run(1, 500, 250);
        assert_eq!(alone.broken.as_ref().map(|(seed, _)| *seed), Some(250));
        assert_eq!(alone.seeds, 151);
        for threads in [2, 8] {
            assert_eq!(run(threads, 500, 250), alone);
        }
    }

    #[test]
    fn a_stopped_sweep_keeps_its_partial_outcome() {
        let stop = AtomicBool::new(false);
        let judge = |seed| {
            if seed == 20 {
                stop.store(true, Ordering::Relaxed);
            }
            (verdict(seed, u64::MAX), Vec::new())
        };
        let outcome = sweep(Seeds { first: 0, count: u64::MAX }, NonZeroUsize::MIN, &stop, judge, |_| {});
        assert_eq!((outcome.seeds, outcome.broken), (21, None));
    }
}
