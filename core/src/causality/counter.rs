//! A counter that replicas increment, decrement and reset concurrently.
//!
//! It is a PN-counter (Shapiro, Preguiça, Baquero and Zawirski, "A comprehensive study of convergent and commutative
//! replicated data types", 2011) with two changes:
//!
//! * An entry belongs to a *run*, not to an actor. A run is a series of increments by one store, named by its first
//!   dot. A store that may have lost some of its own increments in a crash starts a new run. Otherwise it could give
//!   two different increments the same number, and a merge would drop one.
//! * A reset records how far it has seen each run (an observed reset: Younes, Almeida and Baquero, "Compact resettable
//!   counters through causal stability", 2017). A concurrent increment then survives without the deleted ones.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Dot, FreshDot, Timestamp};
use crate::limits;
use crate::time::WallTime;

/// The increments of a run up to one, and their sum. Of two prefixes, the longer one compares greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Prefix {
    /// The counter of the last one's dot. Earlier releases wrote the number of increments, which is at most that.
    count: u64,
    sum: i128,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Run {
    first: Dot,
    added: Prefix,
    /// The increments that have been deleted.
    reset: Prefix,
    /// `None` if the run is reset, or predates generations. A sibling set encodes it separately.
    #[serde(skip)]
    latest: Option<Latest>,
}

/// The latest increment of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Latest {
    /// The creation time of its generation, which all increments since the reset share.
    pub(crate) created: WallTime,
    pub(crate) timestamp: Timestamp,
}

impl Run {
    /// Returns the creation time of its generation, or `None` if it is reset.
    fn created(&self) -> Option<WallTime> {
        (self.added != self.reset).then(|| self.latest.map(|latest| latest.created).unwrap_or_default())
    }
}

/// The state of a counter: its runs, ordered by their first dots.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Counter(Vec<Run>);

impl Counter {
    /// Returns the sum of the increments that have not been deleted.
    #[must_use]
    pub(crate) fn sum(&self) -> i128 {
        self.0.iter().fold(0, |sum, run| sum.wrapping_add(run.added.sum).wrapping_sub(run.reset.sum))
    }

    /// Returns `true` if every increment has been deleted. Such a counter is a tombstone.
    #[must_use]
    pub(crate) fn is_reset(&self) -> bool {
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
            (own.added, own.latest) = (own.added, own.latest).max((run.added, run.latest));
            own.reset = own.reset.max(run.reset);
            own.latest = own.latest.filter(|_| own.added != own.reset);
        }
    }

    /// Deletes every increment.
    pub(crate) fn reset(&mut self) {
        self.0.iter_mut().for_each(|run| (run.reset, run.latest) = (run.added, None));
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

    /// Returns the runs whose generations are selected by their creation times. A run that is reset has none.
    pub(crate) fn select(&self, is_selected: impl Fn(Option<WallTime>) -> bool) -> Self {
        Self(self.0.iter().filter(|run| is_selected(run.created())).copied().collect())
    }

    /// Yields the name, the generation's creation time and the latest timestamp of each run that is not reset.
    pub fn generations(&self) -> impl Iterator<Item = (Dot, WallTime, Option<Timestamp>)> {
        self.0.iter().filter_map(|run| Some((run.first, run.created()?, run.latest.map(|latest| latest.timestamp))))
    }

    pub(super) fn latest(&self) -> impl Iterator<Item = Option<Latest>> {
        self.0.iter().map(|run| run.latest)
    }

    /// Adds what [`Self::latest`] has returned to a decoded counter.
    pub(super) fn with_latest(mut self, latest: Vec<Option<Latest>>) -> Self {
        self.0.iter_mut().zip(latest).for_each(|(run, latest)| run.latest = latest);
        self
    }

    /// Returns the name of a run of the dot's store, if that store certainly has all its increments.
    pub(crate) fn complete_run(&self, fresh: FreshDot) -> Option<Dot> {
        let mut own = self.0.iter().filter(|run| run.first.actor == fresh.dot().actor);
        own.rfind(|run| run.first.counter.max(run.added.count) > fresh.remembered_after()).map(|run| run.first)
    }

    /// Returns the last name of a run that is selected.
    pub(crate) fn last_run(&self, is_selected: impl Fn(&Dot) -> bool) -> Option<Dot> {
        self.0.iter().map(|run| run.first).rfind(is_selected)
    }

    /// Appends the increment with this dot to a run, which may be new.
    pub(crate) fn add(&mut self, run: Dot, dot: Dot, amount: i64, latest: Option<Latest>) {
        let run = self.run_mut(run);
        let count = run.added.count.saturating_add(1).max(dot.counter);
        (run.added, run.latest) = (Prefix { count, sum: run.added.sum.wrapping_add(amount.into()) }, latest);
    }

    fn run_mut(&mut self, first: Dot) -> &mut Run {
        let index = self.0.binary_search_by_key(&first, |run| run.first).unwrap_or_else(|index| {
            self.0.insert(index, Run { first, added: Prefix::default(), reset: Prefix::default(), latest: None });
            index
        });
        &mut self.0[index]
    }
}
