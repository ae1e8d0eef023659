//! How long each version of a sibling set matters, and so when a whole key is deleted or has expired.
//!
//! Each [`Cohort`] has the expiry time of the newest TTL that applies to it. That depends on the set alone, and on
//! no clock, so a TTL change that arrives late can still extend what a replica has treated as expired.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::counter::Counter;
use super::{Cohort, Content, CrdtType, Cuts, Dot, Generation, Part, Scope, SiblingSet, Timestamp, TtlDates, Version};
use crate::limits;
use crate::time::WallTime;

/// The time for which a version matters. Longer lifetimes compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lifetime {
    /// It is a tombstone.
    Over,
    Until(WallTime),
    Forever,
}

impl Lifetime {
    pub(super) fn of(expiry: Option<WallTime>) -> Self {
        expiry.map_or(Self::Forever, Self::Until)
    }

    pub(crate) const fn expiry(self) -> Option<WallTime> {
        match self {
            Self::Until(at) => Some(at),
            Self::Over | Self::Forever => None,
        }
    }

    pub(crate) fn has_expired(self, at: WallTime) -> bool {
        self.expiry().is_some_and(|expiry| expiry <= at)
    }
}

/// The state of one cohort.
#[derive(Clone, Debug)]
pub(crate) struct CohortState {
    pub(crate) cohort: Cohort,
    /// The time of its first write, or an earlier one.
    pub(crate) created: WallTime,
    pub(crate) lifetime: Lifetime,
    /// Its newest version.
    pub(crate) newest: (Timestamp, Dot),
    /// The timestamps and versions of the TTLs that apply to it. The last one decides.
    pub(crate) ttls: Vec<(Timestamp, Dot)>,
}

impl CohortState {
    pub(crate) fn is_live(&self, at: WallTime) -> bool {
        !self.lifetime.has_expired(at)
    }

    /// Applies those of the sorted TTLs that concern it.
    fn apply(&mut self, ttls: &[Ttl<'_>]) {
        for ttl in ttls {
            if ttl.applies_to(self) {
                self.lifetime = Lifetime::of(ttl.expiry);
                self.ttls.push((ttl.timestamp, ttl.dot));
            }
        }
    }
}

/// A TTL change, or the TTL of a plain value as it concerns a counter. See [`super::TtlScope`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Ttl<'a> {
    timestamp: Timestamp,
    expiry: Option<WallTime>,
    is_change: bool,
    dot: Dot,
    since: Option<WallTime>,
    live: &'a [Generation],
    expired: &'a [Generation],
    dates: Option<&'a TtlDates>,
}

impl<'a> Ttl<'a> {
    fn of_change(dot: Dot, version: &Version, scope: Option<&'a Scope>) -> Option<Self> {
        let Content::Part(Part::Expiry(expiry)) = version.value else { return None };
        let (since, live, expired) = match scope {
            Some(Scope::Ttl(scope)) => (scope.since, &scope.live[..], &scope.expired[..]),
            Some(Scope::DatedTtl(ttl)) => (ttl.0.since, &ttl.0.live[..], &ttl.0.expired[..]),
            _ => (Some(WallTime::default()), &[][..], &[][..]),
        };
        let dates = scope.and_then(Scope::ttl_dates);
        Some(Self { timestamp: version.stamp, expiry, is_change: true, dot, since, live, expired, dates })
    }

    fn of_value(value: &CohortState, changes: &[Self]) -> Self {
        let change = changes.iter().find(|change| value.ttls.last() == Some(&(change.timestamp, change.dot)));
        let (timestamp, expired) =
            change.map_or((value.newest.0, &[][..]), |change| (change.timestamp, change.expired));
        let (expiry, dot, since) = (value.lifetime.expiry(), value.newest.1, Some(value.created));
        let dates = change.and_then(|change| change.dates);
        Self { timestamp, expiry, is_change: false, dot, since, live: &[], expired, dates }
    }

    fn applies_to(&self, state: &CohortState) -> bool {
        let generation = state.cohort.generation();
        if let Cohort::Crdt { created, from, .. } = state.cohort
            && self.excludes(generation, created, from)
        {
            return false;
        }
        if self.live.contains(&generation) {
            return true;
        }
        // Its writer has not seen this data, or has seen it expired.
        let is_concurrent = self.since.is_some_and(|since| state.is_live(since)) && !self.expired.contains(&generation);
        let precedes_expiry = |time: WallTime| self.expiry.is_none_or(|expiry| time < expiry);
        let began_in_time = match generation {
            // A newer put has its own TTL. The timestamp of this TTL may be ahead, even of its expiry time.
            Generation::Value(_) => {
                let (stamp, _) = state.newest;
                stamp < self.timestamp && (self.dates.is_none() || precedes_expiry(WallTime(stamp.wall_ms)))
            }
            // A CRDT from before generations has no creation time.
            Generation::Crdt(_, created) => created == WallTime::default() || precedes_expiry(created),
        };
        is_concurrent && began_in_time
    }

    /// Returns true if it cannot apply to what was added to a CRDT at the time `written`.
    fn excludes(&self, generation: Generation, created: WallTime, written: WallTime) -> bool {
        let spares_from = self.expiry.map(|expiry| self.dates.map_or(expiry, |dates| dates.spares_from(expiry)));
        // Like a delete at its expiry time, it leaves what was added later.
        let is_late = written > created && spares_from.is_some_and(|from| from <= written);
        let mut expired = self.dates.iter().flat_map(|dates| &dates.expired);
        is_late || expired.any(|(own, until)| *own == generation && written < *until)
    }
}

/// The cohorts of a set.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    cuts: Cuts,
    cohorts: BTreeMap<Cohort, CohortState>,
    /// The merged state of the counter.
    pub(crate) counter: Counter,
    /// The expiry time of the newest TTL change.
    newest_expiry: Option<WallTime>,
}

impl Timeline {
    pub(crate) fn of(set: &SiblingSet) -> Self {
        let cuts = Cuts::of(set.live().map(|(dot, version)| (version, set.scope(dot))));
        let mut timeline = Self { cuts, ..Self::default() };
        for (dot, version) in set.live() {
            if let Some(cohort) = timeline.cohort_of(set, dot, version) {
                timeline.add(cohort, (version.stamp, dot), version.value.expires_at());
            }
        }
        let mut ttls: Vec<_> = set.live().filter_map(|(dot, one)| Ttl::of_change(dot, one, set.scope(dot))).collect();
        ttls.sort_unstable();
        timeline.newest_expiry = ttls.last().and_then(|ttl| ttl.expiry);
        timeline.add_counter(set, &ttls);
        let is_counter = |state: &&mut CohortState| state.cohort.crdt_type() == Some(CrdtType::Counter);
        timeline.cohorts.values_mut().filter(|state| !is_counter(state)).for_each(|state| state.apply(&ttls));
        // A counter may count from a plain value, so it expires with it.
        let of_values: Vec<_> = timeline.of_type(None).map(|value| Ttl::of_value(value, &ttls)).collect();
        ttls.extend(of_values);
        ttls.sort_unstable();
        timeline.cohorts.values_mut().filter(is_counter).for_each(|state| state.apply(&ttls));
        timeline.outlast_earlier_cohorts();
        timeline
    }

    fn add_counter(&mut self, set: &SiblingSet, ttls: &[Ttl<'_>]) {
        let states = set.live().filter(|(_, version)| matches!(version.value, Content::Part(Part::Counter(_))));
        let Some((newest, dot)) = states.map(|(dot, version)| (version.stamp, dot)).max() else { return };
        let mut counter = set.counter();
        for (first, step) in ttls.iter().filter_map(|ttl| ttl.dates).flat_map(|dates| &dates.steps) {
            counter.restore_step(*first, *step);
        }
        let mut last = None;
        for (first, created, written, timestamp) in counter.steps() {
            let cohort = self.counter_cohort(created, written);
            if last.replace((first, cohort)) != Some((first, cohort)) {
                self.add(cohort, (timestamp.unwrap_or(newest), dot), None);
            }
        }
        self.counter = counter;
    }

    fn add(&mut self, cohort: Cohort, version: (Timestamp, Dot), expiry: Option<WallTime>) {
        let created = match cohort {
            Cohort::Crdt { from, .. } => from,
            // Its timestamp may come from a faster clock than its expiry time.
            Cohort::Value(_) => WallTime(version.0.wall_ms.min(expiry.map_or(u64::MAX, |at| at.0.saturating_sub(1)))),
        };
        let new = || CohortState { cohort, created, lifetime: Lifetime::of(expiry), newest: version, ttls: Vec::new() };
        let state = self.cohorts.entry(cohort).or_insert_with(new);
        state.newest = state.newest.max(version);
    }

    /// Lets no addition expire before what it was added to. What has expired of a generation is then always its
    /// beginning, which is all that a counter can reset.
    fn outlast_earlier_cohorts(&mut self) {
        let mut earlier = None;
        for state in self.cohorts.values_mut() {
            if let Some((generation, lifetime)) = earlier
                && generation == state.cohort.generation()
            {
                state.lifetime = state.lifetime.max(lifetime);
            }
            earlier = Some((state.cohort.generation(), state.lifetime));
        }
    }

    pub(crate) fn cohorts(&self) -> impl Iterator<Item = &CohortState> + Clone {
        self.cohorts.values()
    }

    /// Yields the cohorts of one type of CRDT, or the plain values.
    pub(crate) fn of_type(&self, kind: Option<CrdtType>) -> impl Iterator<Item = &CohortState> + Clone {
        self.cohorts().filter(move |state| state.cohort.crdt_type() == kind)
    }

    pub(crate) fn get(&self, cohort: Cohort) -> Option<&CohortState> {
        self.cohorts.get(&cohort)
    }

    /// Returns the cohort of a plain value, member or field.
    pub(crate) fn cohort_of(&self, set: &SiblingSet, dot: Dot, version: &Version) -> Option<Cohort> {
        self.cuts.cohort_of(dot, version, set.scope(dot))
    }

    fn counter_cohort(&self, created: WallTime, written: WallTime) -> Cohort {
        self.cuts.cohort(CrdtType::Counter, created, written)
    }

    /// Returns the cohorts of the counter that keep increments after a reset.
    pub(crate) fn counter_cohorts_after(&self, reset: &Counter) -> BTreeSet<Cohort> {
        let mut left = self.counter.clone();
        left.join(reset);
        left.steps().map(|(_, created, written, _)| self.counter_cohort(created, written)).collect()
    }

    /// Returns each run of the counter up to its last selected increment. A run that is reset belongs to no cohort.
    pub(crate) fn runs(&self, is_selected: impl Fn(Option<&CohortState>) -> bool) -> Counter {
        self.counter
            .upto(is_selected(None), |created, written| is_selected(self.get(self.counter_cohort(created, written))))
    }

    /// Returns the sum of the increments that are live at a time.
    pub(super) fn live_sum(&self, at: WallTime) -> i128 {
        let expired = self.runs(|state| state.is_some_and(|state| !state.is_live(at)));
        self.counter.sum().wrapping_sub(expired.sum())
    }

    /// Returns the generations of CRDTs whose beginning has expired by `at`, each with the end of that beginning.
    pub(crate) fn expired_beginnings(&self, at: WallTime) -> Vec<(Generation, WallTime)> {
        let mut ends: BTreeMap<Generation, WallTime> = BTreeMap::new();
        for state in self.cohorts().filter(|state| state.cohort.crdt_type().is_some()) {
            let generation = state.cohort.generation();
            if let Some(expiry) = state.lifetime.expiry().filter(|expiry| *expiry <= at) {
                ends.insert(generation, self.cuts.after(state.created).map_or(expiry, |cut| cut.max(expiry)));
            } else if let Some(end) = ends.get_mut(&generation) {
                *end = state.created.min(*end);
            }
        }
        ends.into_iter().collect()
    }

    pub(super) fn lifetime(&self, set: &SiblingSet, dot: Dot, version: &Version) -> Lifetime {
        let of = |cohort| self.get(cohort).map(|state| state.lifetime);
        let lifetime = match &version.value {
            Content::Part(Part::Counter(state)) => {
                let steps = self.counter.steps().filter(|(first, ..)| state.has_run(*first));
                steps.filter_map(|(_, created, written, _)| of(self.counter_cohort(created, written))).max()
            }
            // It must outlast concurrent additions that have not arrived yet.
            Content::Part(Part::Expiry(_)) => self.newest_expiry.map(Lifetime::Until),
            _ => self.cohort_of(set, dot, version).and_then(of),
        };
        lifetime.unwrap_or(Lifetime::Over)
    }
}

impl SiblingSet {
    /// Returns `true` if a live version is a [`Part`].
    #[must_use]
    pub(crate) fn has_parts(&self) -> bool {
        self.live.values().any(|version| version.value.part().is_some())
    }

    /// Returns the live states of a counter.
    pub(crate) fn counters(&self) -> impl Iterator<Item = (Dot, &Counter)> {
        self.live().filter_map(|(dot, version)| match &version.value {
            Content::Part(Part::Counter(counter)) => Some((dot, counter)),
            _ => None,
        })
    }

    /// Returns the merged state of the counter, which is reset if there is none.
    pub fn counter(&self) -> Counter {
        let mut joined = Counter::default();
        self.counters().for_each(|(_, counter)| joined.join(counter));
        joined
    }

    /// Returns the newest plain value or tombstone.
    pub(crate) fn newest_plain(&self) -> Option<(Dot, &Version)> {
        self.live().filter(|(_, version)| version.value.part().is_none()).max_by_key(|&(dot, version)| (version, dot))
    }

    /// Returns `true` if it has only tombstones and plain values that are live at `at`, as most keys do.
    pub(crate) fn is_plain_and_live(&self, at: WallTime) -> bool {
        self.live.values().all(|one| one.value.part().is_none() && one.value.expires_at().is_none_or(|end| end > at))
    }

    /// Returns `now`, or the start of a cohort if its writer's clock was slightly ahead. What that writer
    /// has found expired must not count as live beside its successor.
    pub(crate) fn caught_up(&self, now: WallTime) -> WallTime {
        let is_credible =
            |state: &&CohortState| state.created <= now.after(limits::CLOCK_DRIFT_MAX) && state.is_live(state.created);
        if self.len() < 2 {
            return now;
        }
        Timeline::of(self).cohorts().filter(is_credible).map(|state| state.created).fold(now, WallTime::max)
    }

    /// Returns the live versions with their lifetimes.
    pub(crate) fn lifetimes(&self) -> impl Iterator<Item = (Dot, &Version, Lifetime)> {
        let timeline = self.has_parts().then(|| Timeline::of(self));
        self.live().map(move |(dot, version)| match (&timeline, &version.value) {
            (Some(timeline), _) => (dot, version, timeline.lifetime(self, dot, version)),
            (None, Content::Deleted) => (dot, version, Lifetime::Over),
            (None, content) => (dot, version, Lifetime::of(content.expires_at())),
        })
    }

    fn lifetime(&self) -> Option<Lifetime> {
        self.lifetimes().map(|(.., lifetime)| lifetime).max()
    }

    /// Returns `true` if the key was written and only tombstones are live.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        self.lifetime() == Some(Lifetime::Over)
    }

    /// Returns `true` if the key was written and every live version is a tombstone or has expired by `at`.
    #[must_use]
    pub(crate) fn is_expired(&self, at: WallTime) -> bool {
        self.lifetime().is_some_and(|lifetime| lifetime <= Lifetime::Until(at))
    }

    /// Returns the latest expiry time of the live versions, or `None` if none expires or a value has no expiry time.
    #[must_use]
    pub fn expires_at(&self) -> Option<WallTime> {
        self.lifetime()?.expiry()
    }

    /// Returns the times at which a part of a key with a CRDT expires, and the rest does not.
    pub fn partial_expiries(&self) -> BTreeSet<WallTime> {
        if !self.has_parts() || self.live.values().all(|version| version.value.expires_at().is_none()) {
            return BTreeSet::new();
        }
        let timeline = Timeline::of(self);
        let has_crdt = timeline.cohorts().any(|state| state.cohort.crdt_type().is_some());
        let mut lifetimes: BTreeSet<Lifetime> = timeline.cohorts().map(|state| state.lifetime).collect();
        lifetimes.pop_last();
        lifetimes.into_iter().filter(|_| has_crdt).filter_map(Lifetime::expiry).collect()
    }

    /// Drops the values that have expired by `at`; their versions stay live. Returns `true` if there were any. A set
    /// with parts is left alone, since they may extend a value's TTL or count from it.
    pub(crate) fn expire(&mut self, at: WallTime) -> bool {
        let mut changed = false;
        if !self.has_parts() {
            self.live.retain(|_, version| {
                changed |= version.value.end(at);
                true
            });
        }
        changed
    }

    /// Returns `true` if a live version has dropped its value although it has not expired by `at`.
    #[must_use]
    pub(crate) fn lacks_value(&self, at: WallTime) -> bool {
        let is_dropped = |version: &Version| matches!(version.value, Content::Ended(_));
        self.live.values().any(is_dropped)
            && self.lifetimes().any(|(_, version, lifetime)| is_dropped(version) && !lifetime.has_expired(at))
    }
}
