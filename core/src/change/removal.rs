//! What any write removes besides its target: expired data, and TTLs that no longer apply to anything.
//!
//! Expired data is normally removed only once all owners have *confirmed* the expiry: a read of them all has found no
//! extension. That changes no later read. But while an owner is unreachable, a key keeps only a limited amount of
//! unconfirmed data, and a write removes the excess. An extension of that data is lost (`docs/crdts.md`, "Expiry").

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Range;

use super::NewVersion;
use crate::causality::{
    Cohort, CohortState, Content, Dot, Lifetime, Part, Scope, SiblingSet, Timeline, TtlDates, TtlScope,
};
use crate::config::{Strategies, Strategy};
use crate::id::Key;
use crate::limits;
use crate::planted::Planted;
use crate::time::WallTime;

/// Returns true if the Redis port can address a key: it starts with `redis/`, a database number and a slash.
#[must_use]
pub fn is_redis_key(key: &str) -> bool {
    let database = key.strip_prefix("redis/").and_then(|rest| rest.split_once('/'));
    database.is_some_and(|(number, _)| {
        let is_canonical = number == "0" || !number.starts_with(['0', '+']);
        is_canonical && number.parse().is_ok_and(|number: u8| number < limits::REDIS_DATABASES)
    })
}

/// How the clients of a key see concurrent values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resolution {
    Siblings,
    /// The key keeps siblings, but the Redis port shows only [`SiblingSet::newest_value`].
    Newest,
    LastWriterWins,
}

impl Resolution {
    pub(crate) fn of(strategies: &Strategies, key: &Key) -> Self {
        match strategies.of(key) {
            Strategy::Lww => Self::LastWriterWins,
            Strategy::Siblings if is_redis_key(key.as_str()) => Self::Newest,
            Strategy::Siblings => Self::Siblings,
        }
    }
}

/// The circumstances of a write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub(crate) now: WallTime,
    /// No owner has extended, or can still extend, what has expired by this time.
    pub(crate) confirmed: WallTime,
    pub(crate) resolution: Resolution,
    /// False while 0.3.0 may be a member. It cannot decode the times of writes, without which a TTL cannot spare them.
    pub(crate) has_dates: bool,
    pub(crate) bugs: Planted,
}

#[derive(Default)]
struct Size {
    versions: usize,
    bytes: usize,
}

impl Rules {
    /// Returns the expired cohorts to remove: those whose expiry all owners have confirmed, and those beyond the limits.
    pub(super) fn removable(&self, set: &SiblingSet, timeline: &Timeline) -> BTreeSet<Cohort> {
        let excess = self.excess_lifetimes(set, timeline);
        let mut removable = BTreeSet::new();
        for state in timeline.cohorts() {
            // Until every owner has confirmed an expiry, one of them may hold an extension that revives the data.
            let is_confirmed = !state.is_live(self.confirmed);
            let is_excess = self.is_unconfirmed(state) && excess.contains(&state.lifetime);
            if is_confirmed || is_excess {
                removable.insert(state.cohort);
            }
        }
        removable
    }

    /// Returns true if a cohort has expired here, but some owner has not confirmed that.
    fn is_unconfirmed(&self, state: &CohortState) -> bool {
        !state.is_live(self.now) && state.is_live(self.confirmed)
    }

    /// Returns the unconfirmed lifetimes that exceed the limits. Without these, a key would grow for as long as an owner
    /// is down.
    ///
    /// The choice protects the extensions of an owner that has been unreachable all along, or only since the latest
    /// expiry. If a second owner was cut off in between, what it has extended may be removed.
    fn excess_lifetimes(&self, set: &SiblingSet, timeline: &Timeline) -> Range<Lifetime> {
        let mut sizes = self.unconfirmed_sizes(set, timeline);
        // The latest stays, because an owner that has only just become unreachable may have extended it.
        let Some((latest, _)) = sizes.pop_last() else { return Lifetime::Over..Lifetime::Over };
        // So do the earliest: an owner that has been unreachable since cannot have seen, and extended, the later ones.
        // The first stays whatever its size.
        let mut total = Size::default();
        for (index, (lifetime, size)) in sizes.into_iter().enumerate().skip(1) {
            total.versions += size.versions;
            total.bytes += size.bytes;
            let is_too_large = total.versions > limits::CRDT_ENTRIES_MAX || total.bytes > limits::UNCONFIRMED_BYTES_MAX;
            if is_too_large || index >= limits::UNCONFIRMED_EXPIRIES_MAX {
                return lifetime..latest;
            }
        }
        latest..latest
    }

    /// Returns the size of the data with each unconfirmed lifetime.
    fn unconfirmed_sizes(&self, set: &SiblingSet, timeline: &Timeline) -> BTreeMap<Lifetime, Size> {
        let unconfirmed = timeline.cohorts().filter(|state| self.is_unconfirmed(state));
        let mut sizes: BTreeMap<Lifetime, Size> = unconfirmed.map(|state| (state.lifetime, Size::default())).collect();
        for (dot, version, scope) in set.scoped() {
            if let Some(cohort) = timeline.cohort_of(dot, version, scope)
                && let Some(state) = timeline.get(cohort)
                && let Some(size) = sizes.get_mut(&state.lifetime)
            {
                size.versions += 1;
                size.bytes += version.value.bytes();
            }
        }
        sizes
    }

    /// Returns the TTLs that must stay, so that the cohorts for which `keeps_ttl` holds expire as before. A counter
    /// that has its TTL from a plain value which `is_removed` gets a copy.
    pub(super) fn needed_ttls(
        &self,
        timeline: &Timeline,
        keeps_ttl: impl Fn(&CohortState) -> bool,
        is_removed: impl Fn(Cohort) -> bool,
    ) -> (BTreeSet<Dot>, Vec<NewVersion>) {
        let mut needed = BTreeSet::new();
        let mut copies = Vec::new();
        for state in timeline.cohorts().filter(|state| keeps_ttl(state) && !is_removed(state.cohort)) {
            let Some(&(timestamp, _)) = state.ttls.last() else { continue };
            // An overridden TTL of expired data may still be running, and must not apply to the next generation.
            let ttls = if state.is_live(self.now) { &state.ttls[..] } else { &state.ttls[state.ttls.len() - 1..] };
            needed.extend(ttls.iter().map(|(_, dot)| *dot));
            if ttls.iter().any(|(_, dot)| is_removed(Cohort::Value(*dot))) {
                let generation = state.cohort.generation();
                let scope = TtlScope { live: Vec::from([generation]), ..TtlScope::default() };
                // The earlier cohorts of its generation have their own TTLs.
                let dates = TtlDates { expired: Vec::from([(generation, state.created)]), ..TtlDates::default() };
                let content = Content::Part(Part::Expiry(state.lifetime.expiry()));
                copies.push(NewVersion {
                    content,
                    scope: Some(Scope::of_ttl(scope, self.has_dates.then_some(dates))),
                    timestamp: Some(timestamp),
                });
            }
        }
        (needed, copies)
    }
}

pub(super) fn ttl_dots(set: &SiblingSet) -> impl Iterator<Item = Dot> {
    set.live().filter(|(_, version)| version.value.is_ttl()).map(|(dot, _)| dot)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_databases_of_the_redis_port_hold_redis_keys() {
        assert!(["redis/0/k", "redis/15/", "redis/10/a/b"].into_iter().all(is_redis_key));
        assert!(!["redis/16/k", "redis/01/k", "redis/+1/k", "redis/1", "redis//k", "k"].into_iter().any(is_redis_key));
    }
}
