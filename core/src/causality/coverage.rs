//! What the context of a response covers: the values that it shows. An expired value is not among them, because another
//! owner may have extended its TTL.

use alloc::vec::Vec;

use super::token::RUNS_MAX;
use super::{CohortState, Content, Counter, Dot, DotRange, Part, Scope, SiblingSet, Timeline, Version, VersionVector};
use crate::limits;

impl SiblingSet {
    /// Returns the versions and increments that a response with these cohorts covers.
    pub(crate) fn coverage(
        &self,
        timeline: &Timeline,
        is_shown: impl Fn(&CohortState) -> bool,
    ) -> (VersionVector, Option<Counter>) {
        let if_any = |counter: Counter| Some(counter).filter(|counter| counter.runs() > 0);
        let mut hidden = timeline.cohorts().filter(|state| !is_shown(state));
        if !self.has_parts() {
            return (self.history_without(hidden), None);
        }
        let counter = &timeline.counter;
        let can_carry_counter = counter.runs() <= RUNS_MAX;
        let shows_everything = hidden.next().is_none();
        if shows_everything && can_carry_counter {
            return (self.known.clone(), if_any(counter.clone()));
        }
        // The history stays out: a replica would lose a counter or a TTL whose successor it does not have yet.
        let runs = timeline.runs(|state| state.is_some_and(&is_shown));
        let is_covered = |dot: Dot, version: &Version, scope: Option<&Scope>| match version.value {
            Content::Deleted => true,
            // The context names the increments that were shown. Only if they do not fit does the dot stand for them.
            Content::Part(Part::Counter(_)) => runs.runs() > RUNS_MAX,
            _ => timeline.cohort_of(dot, version, scope).and_then(|cohort| timeline.get(cohort)).is_some_and(&is_shown),
        };
        (self.cover(is_covered), if_any(runs))
    }

    /// Returns the history without these plain values. A write must not replace what its client was not shown, under
    /// any of the dots that its retries have got.
    fn history_without<'a>(&self, hidden: impl Iterator<Item = &'a CohortState>) -> VersionVector {
        let mut covered = self.known.clone();
        for state in hidden {
            let (_, dot) = state.newest;
            let Some(version) = self.live.get(dot) else { continue };
            for duplicate in self.earlier_dots(version) {
                covered.remove(duplicate);
            }
            covered.remove(dot);
        }
        covered
    }

    /// Returns a vector of the selected versions. If they are many, it also covers the superseded dots between them.
    fn cover(&self, is_selected: impl Fn(Dot, &Version, Option<&Scope>) -> bool) -> VersionVector {
        let dots: Vec<Option<Dot>> =
            self.scoped().map(|(dot, version, scope)| is_selected(dot, version, scope).then_some(dot)).collect();
        let are_many = dots.iter().flatten().count() > limits::DOT_RANGES_GROWN;
        let mut covered = VersionVector::new();
        // A version that is not selected resets this, so that no range spans it.
        let mut previous: Option<Dot> = None;
        for dot in dots {
            if let Some(dot) = dot {
                let after = match previous {
                    Some(previous) if are_many && self.knows_all_between(previous, dot) => previous.counter,
                    _ => dot.counter - 1,
                };
                covered.cover(DotRange { after, ..DotRange::of(dot) });
            }
            previous = dot;
        }
        covered
    }

    /// Returns `true` if both dots are in one range of the history. A gap may be a write that this set has missed,
    /// which a context must not cover.
    fn knows_all_between(&self, first: Dot, last: Dot) -> bool {
        let spans_both = |range: DotRange| range.after < first.counter && last.counter <= range.upto;
        first.actor == last.actor && self.known.ranges_of(last.actor).any(spans_both)
    }
}
