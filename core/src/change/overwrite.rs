//! Works out what a put or delete does to the parts and the expired values of a key.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::removal::ttl_dots;
use super::{NewVersion, Rules};
use crate::causality::{Cohort, Content, Counter, CrdtType, Dot, Part, Scope, SiblingSet, Timeline, VersionVector};

/// A put or delete.
pub(crate) struct Overwrite {
    /// The increments that it deletes.
    pub(crate) increments: Counter,
    /// True if it also removes what `removal` describes. A delete need not, because it adds no data.
    pub(crate) cleans_up: bool,
    /// True if an owner has sealed its first dots, among which may be its reset of the counter.
    pub(crate) is_rewrite: bool,
}

impl Overwrite {
    /// Adjusts the versions that the write replaces. Returns the parts that it must write too.
    pub(crate) fn plan(self, set: &mut SiblingSet, replaces: &mut VersionVector, rules: &Rules) -> Vec<NewVersion> {
        let timeline = Timeline::of(set);
        let expired = if self.cleans_up { rules.removable(set, &timeline) } else { BTreeSet::new() };
        // The cohorts of which something stays.
        let mut left = BTreeSet::new();
        // The dots that are removed without entering `replaces`.
        let mut superseded = BTreeSet::<Dot>::new();
        for (dot, version) in set.live() {
            let Some(cohort) = timeline.cohort_of(dot, version, set.scope(dot)) else { continue };
            match cohort {
                Cohort::Value(_) if expired.contains(&cohort) => {
                    replaces.insert(dot);
                }
                // Each would take a dot range of the vector.
                Cohort::Crdt { .. } if expired.contains(&cohort) => {
                    superseded.insert(dot);
                }
                _ if replaces.covers(dot) => {}
                _ => {
                    left.insert(cohort);
                }
            }
        }
        // Without a record of the deleted increments, a concurrent state would bring them back.
        let mut reset = self.increments;
        reset.join(&timeline.runs(|state| state.is_none_or(|state| expired.contains(&state.cohort))));
        set.counters().filter(|(_, state)| state.is_reset()).for_each(|(_, state)| reset.join(state));
        reset.reset();
        let mut counter = timeline.counter.clone();
        counter.join(&reset);
        let deletes_increments = counter != timeline.counter;
        let may_have_sealed_reset = self.is_rewrite && reset.runs() > 0;
        let resets = deletes_increments || may_have_sealed_reset;
        // The write may replace a reset that has not arrived, and that in turn the one here. So it writes its own.
        let repeats_reset = !resets && reset.runs() > 0 && !set.context().descends(replaces);
        for (dot, state) in set.counters() {
            // A state with increments that the writer has not seen must survive the write.
            if resets && reset.includes(state) {
                replaces.insert(dot);
            } else {
                replaces.remove(dot);
            }
            // Not through the vector: a retry is recognised by it, also on a coordinator that has seen more.
            if repeats_reset && reset.includes(state) {
                superseded.insert(dot);
            }
        }
        left.extend(timeline.counter_cohorts_after(&reset));

        let is_removed = |cohort| timeline.get(cohort).is_some() && !left.contains(&cohort);
        let (needed, mut parts) = rules.needed_ttls(&timeline, |_| true, is_removed);
        for dot in ttl_dots(set) {
            if needed.contains(&dot) {
                // Data that stays would otherwise lose its TTL, and return if it has expired.
                replaces.remove(dot);
            } else if self.cleans_up {
                replaces.insert(dot);
            }
        }
        set.supersede(|dot| superseded.contains(&dot));
        if resets || repeats_reset {
            parts.push(Content::Part(Part::Counter(reset)).into());
        }
        parts
    }
}

/// Returns the scope with which a tombstone keeps hiding what the deleted data did. `parts` are written with it.
pub(crate) fn tombstone_scope(set: &SiblingSet, replaces: &VersionVector, parts: &[NewVersion]) -> Option<Scope> {
    let timeline = Timeline::of(set);
    let replaced =
        set.live().filter(|(dot, _)| replaces.covers(*dot)).filter_map(|(dot, version)| match version.value {
            Content::Deleted => set.scope(dot).cloned(),
            _ => timeline.cohort_of(dot, version, set.scope(dot)).map(|_| Scope::Tombstone(version.stamp)),
        });
    let mut left = set.counter();
    for part in parts {
        if let Content::Part(Part::Counter(reset)) = &part.content {
            left.join(reset);
        }
    }
    let counters = timeline.of_type(Some(CrdtType::Counter)).filter(|_| left.is_reset());
    replaced.chain(counters.map(|state| Scope::Tombstone(state.newest.0))).max()
}
