//! A counter that replicas increment, decrement and reset concurrently.
//!
//! It is a PN-counter (Shapiro, Preguiça, Baquero and Zawirski, "A comprehensive study of convergent and commutative
//! replicated data types", 2011) with two changes:
//!
//! * An entry belongs to a *run*, not to an actor. A run is a series of increments by one store, named by its first dot.
//!   A store that may have lost some of its own increments in a crash starts a new run. Otherwise it could give two
//!   different increments the same number, and a merge would drop one.
//! * A reset records how far it has seen each run (an observed reset: Younes, Almeida and Baquero, "Compact resettable
//!   counters through causal stability", 2017). A concurrent increment then survives without the deleted ones.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Dot, FreshDot};
use crate::limits;

/// The first `count` increments of a run, and their sum. Of two prefixes, the longer one compares greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Prefix {
    count: u64,
    sum: i128,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Run {
    first: Dot,
    added: Prefix,
    /// The increments that have been deleted.
    reset: Prefix,
}

/// The state of a counter: its runs, ordered by their first dots.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Counter(Vec<Run>);

impl Counter {
    /// Returns the sum of the increments that have not been deleted.
    #[must_use]
    pub fn sum(&self) -> i128 {
        self.0.iter().fold(0, |sum, run| sum.wrapping_add(run.added.sum).wrapping_sub(run.reset.sum))
    }

    /// Returns `true` if every increment has been deleted. Such a counter is a tombstone.
    #[must_use]
    pub fn is_reset(&self) -> bool {
        self.0.iter().all(|run| run.added == run.reset)
    }

    /// Returns the number of runs.
    #[must_use]
    pub const fn runs(&self) -> usize {
        self.0.len()
    }

    /// Returns `true` if the runs are sorted and within the limit for decoded sets.
    pub(super) fn is_well_formed(&self) -> bool {
        self.0.len() <= limits::COUNTER_RUNS_WIRE_MAX && self.0.is_sorted_by(|one, next| one.first < next.first)
    }

    /// Merges another state into this one.
    pub(crate) fn join(&mut self, other: &Self) {
        for run in &other.0 {
            let own = self.run_mut(run.first);
            (own.added, own.reset) = (own.added.max(run.added), own.reset.max(run.reset));
        }
    }

    /// Deletes every increment.
    pub(crate) fn reset(&mut self) {
        self.0.iter_mut().for_each(|run| run.reset = run.added);
    }

    /// Returns `true` if merging `other` would change nothing.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        let mut joined = self.clone();
        joined.join(other);
        joined == *self
    }

    pub(crate) fn has_run(&self, first: Dot) -> bool {
        self.0.binary_search_by_key(&first, |run| run.first).is_ok()
    }

    pub(crate) fn retain_runs(&mut self, keeps: impl Fn(Dot) -> bool) {
        self.0.retain(|run| keeps(run.first));
    }

    /// Returns the name of the run that an increment under this dot belongs to.
    pub(crate) fn run_for(&self, fresh: FreshDot) -> Dot {
        self.last_run_of(fresh.dot())
            .filter(|first| first.counter > fresh.remembered_after())
            .unwrap_or_else(|| fresh.dot())
    }

    /// Returns the name of the last run of the dot's actor.
    pub(crate) fn last_run_of(&self, dot: Dot) -> Option<Dot> {
        self.0.iter().map(|run| run.first).rfind(|first| first.actor == dot.actor)
    }

    /// Appends an increment to a run, which may be new.
    pub(crate) fn add(&mut self, run: Dot, amount: i128) {
        let added = &mut self.run_mut(run).added;
        *added = Prefix { count: added.count.saturating_add(1), sum: added.sum.wrapping_add(amount) };
    }

    fn run_mut(&mut self, first: Dot) -> &mut Run {
        let index = self.0.binary_search_by_key(&first, |run| run.first).unwrap_or_else(|index| {
            self.0.insert(index, Run { first, added: Prefix::default(), reset: Prefix::default() });
            index
        });
        &mut self.0[index]
    }
}
