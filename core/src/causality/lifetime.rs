//! How long each version of a sibling set matters, and so when a whole key is deleted or has expired.
//!
//! # Terms
//!
//! * A *version* is *live* until a write supersedes it, even if it is a tombstone or has expired. *Data* is live *at a
//!   time* if it has not expired by then. So `set.live()` ignores clocks, and `is_live(at)` does not.
//! * A [`Generation`] is one put, or a CRDT (a counter, set or map) from the write that found it absent or expired.
//! * A counter consists of *runs*, each a series of increments by one store. A run's *steps* are its sums at a few
//!   times. A *reset* deletes the increments of each run up to a point ([`super::counter`]).
//! * The *dates* of a TTL change ([`TtlDates`]) record up to what time its writer had seen the CRDTs of the key, and
//!   found them expired.
//!
//! # When a value expires
//!
//! A put may carry its own expiry time ([`Content::Until`]). In a key of only puts and deletes, that is all: the value
//! has expired at that time and after it ([`Lifetime::has_expired`]).
//!
//! A later *TTL change* does not rewrite the value, which could bring back a concurrently deleted one. It is a version
//! of its own ([`Part::Expiry`]), so every replica must work out which data it applies to ([`Timeline::of`]):
//!
//! 1. The data is divided into [`Cohort`]s, which expire as a whole: each plain value, and what was added to a CRDT
//!    between two expiry times. A cohort starts with its put's expiry time, or with none.
//! 2. The TTL changes are applied in timestamp order, so the newest that applies to a cohort decides. Each acts like a
//!    delete at its expiry time: it applies to what was written before that time, also concurrently, but not to a
//!    newer put, nor to what its writer found expired ([`Ttl::applies_to`]).
//! 3. A counter also takes the expiry time of a plain value, from which it may count.
//! 4. No addition to a CRDT expires before what it was added to.
//!
//! The result depends on the set alone, and on no clock, so replicas with equal sets agree on it. A clock comes in only
//! when a coordinator compares it with the time of a request. So expiry at first only hides data, and a TTL change that
//! arrives late can still extend what a replica has treated as expired.
//!
//! # When expired data is removed
//!
//! * **A later write** removes it once all owners have confirmed the expiry, or without that if the key holds too much
//!   of it (`change/removal.rs`). No extension brings it back then.
//! * **A store drops the bytes** long after the expiry time, but keeps the versions ([`SiblingSet::expire`]). It does
//!   so only once all values of the key have expired, and never for a key with a CRDT or a TTL change. If that was too
//!   early, reads notice it ([`SiblingSet::lacks_value`]) and get the value from another owner.
//! * **Garbage collection** removes the whole key, as follows.
//!
//! # When a key may be dropped
//!
//! A key keeps its last tombstones or expired versions, because a stale replica would otherwise bring back what they
//! have replaced. The shard's tombstone collection removes a key only if both of these hold:
//!
//! * [`SiblingSet::is_expired`] at the *horizon*, a time that the clocks of all members had long passed. So no node
//!   still returns a value of it.
//! * The [`super::GcWatermark`] covers its whole history. So every owner has seen the tombstone, and can recognise a
//!   stale version without it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::counter::Counter;
use super::{Cohort, Content, CrdtType, Cuts, Dot, Generation, Part, Scope, SiblingSet, Timestamp, TtlDates, Version};
use crate::limits;
use crate::time::WallTime;

/// The time for which a version matters. Longer lifetimes compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lifetime {
    /// It is a tombstone, or holds nothing that a reader could see.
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

    /// Returns `true` from the expiry time on. A tombstone has none, so it never counts as expired here.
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
    /// Its lifetime under the TTLs that have been applied so far.
    pub(crate) lifetime: Lifetime,
    /// Its newest version.
    pub(crate) newest: (Timestamp, Dot),
    /// The timestamps and versions of the TTLs that apply to it. The last one decides.
    pub(crate) ttls: Vec<(Timestamp, Dot)>,
}

impl CohortState {
    /// Returns `true` if it has not expired by `at`. That is more than a live *version*, which is merely not
    /// superseded.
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

/// A TTL change, or the TTL of a plain value as it concerns a counter. The order of the fields decides which TTL is the
/// newest.
///
/// Of two different TTLs with equal timestamps, neither has seen the other, so any order is right if all replicas use
/// it. Here the later expiry time wins, and a permanent TTL loses, merely because `None` sorts first. Another order
/// would change what stored sets mean.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Ttl<'a> {
    timestamp: Timestamp,
    /// The expiry time that it sets, or `None` if it makes the data permanent.
    expiry: Option<WallTime>,
    /// False for the TTL of a plain value.
    is_change: bool,
    dot: Dot,
    /// The creation time of the oldest data that its writer found live, or `None` if it applies only to `live`.
    since: Option<WallTime>,
    /// The generations that its writer found live.
    live: &'a [Generation],
    /// The generations that its writer found expired.
    expired: &'a [Generation],
    /// `None` if it was stored before writes recorded their times, or is a put's own TTL.
    dates: Option<&'a TtlDates>,
}

impl<'a> Ttl<'a> {
    /// Returns the TTL that a version sets, if it is a TTL change.
    fn of_change(dot: Dot, version: &Version, scope: Option<&'a Scope>) -> Option<Self> {
        let Content::Part(Part::Expiry(expiry)) = version.value else { return None };
        let (since, live, expired) = match scope {
            Some(Scope::Ttl(scope)) => (scope.since, &scope.live[..], &scope.expired[..]),
            Some(Scope::DatedTtl(ttl)) => (ttl.0.since, &ttl.0.live[..], &ttl.0.expired[..]),
            // It was stored without a record of what its writer saw, so all data counts as concurrent with it.
            _ => (Some(WallTime::default()), &[][..], &[][..]),
        };
        let dates = scope.and_then(Scope::ttl_dates);
        Some(Self { timestamp: version.stamp, expiry, is_change: true, dot, since, live, expired, dates })
    }

    /// Returns the TTL that a plain value passes on to a counter, once the `changes` have been applied to that value.
    fn of_value(value: &CohortState, changes: &[Self]) -> Self {
        let (timestamp, dot) = value.newest;
        let own = Self {
            timestamp,
            expiry: value.lifetime.expiry(),
            is_change: false,
            dot,
            since: Some(value.created),
            live: &[],
            expired: &[],
            dates: None,
        };
        let is_deciding = |change: &&Self| value.ttls.last() == Some(&(change.timestamp, change.dot));
        match changes.iter().find(is_deciding) {
            // The expiry time comes from that change, so it is as new as the change, and spares the same data.
            Some(change) => Self { timestamp: change.timestamp, expired: change.expired, dates: change.dates, ..own },
            None => own,
        }
    }

    /// Returns `true` if it sets the expiry time of a cohort, to which all older TTLs have been applied.
    fn applies_to(&self, state: &CohortState) -> bool {
        let generation = state.cohort.generation();
        // These come first, because a TTL that names a CRDT as live may still leave out some of its cohorts.
        if let Cohort::Crdt { created, from, .. } = state.cohort {
            // Like a delete at its expiry time, it leaves what was added later.
            if self.spares_addition(created, from) {
                return false;
            }
            // A new expiry time would revive what its writer has already treated as gone.
            if self.found_addition_expired(generation, from) {
                return false;
            }
        }
        // Its writer has seen this data, so the data is older than the TTL, whatever the clocks say.
        if self.live.contains(&generation) {
            return true;
        }
        // A new expiry time would revive what its writer has already treated as gone.
        if self.expired.contains(&generation) {
            return false;
        }
        self.applies_to_unseen(state)
    }

    /// Returns `true` if it applies to a cohort that its writer has not seen. It normally does: a write on the other
    /// side of a partition must not escape the key's TTL.
    fn applies_to_unseen(&self, state: &CohortState) -> bool {
        // It was written for the generations that it names, and must not change the expiry of their siblings.
        let Some(since) = self.since else { return false };
        // This cohort had expired before the data that the writer saw was created, and must not return beside it.
        let is_predecessor = !state.is_live(since);
        if is_predecessor {
            return false;
        }
        match state.cohort.generation() {
            Generation::Value(_) => {
                let (written, _) = state.newest;
                // A put sets its own TTL, which no older one overrides.
                let is_older_put = written < self.timestamp;
                // A fast clock may have stamped this TTL later than its own expiry time. A put in between has an older
                // timestamp, but would be expired from the start.
                let was_put_in_time = self.expires_after(WallTime(written.wall_ms));
                // A TTL without dates keeps the rule under which it was stored.
                let ignores_write_times = self.dates.is_none();
                is_older_put && (was_put_in_time || ignores_write_times)
            }
            Generation::Crdt(_, created) => {
                // A CRDT that was stored without a creation time counts as older than any TTL.
                let is_undated = created == WallTime::default();
                // One that was created from the expiry time on is new data, which a delete at that time would leave.
                let was_created_in_time = self.expires_after(created);
                is_undated || was_created_in_time
            }
        }
    }

    /// Returns `true` if its expiry time is later than `time`, or it has none.
    fn expires_after(&self, time: WallTime) -> bool {
        self.expiry.is_none_or(|expiry| time < expiry)
    }

    /// Returns `true` if what was added to a CRDT at the time `written` came too late for this TTL.
    fn spares_addition(&self, created: WallTime, written: WallTime) -> bool {
        let Some(expiry) = self.expiry else { return false };
        // The first cohort stands for the generation itself, which the other rules decide.
        let is_addition = written > created;
        let spares_from = match self.dates {
            Some(dates) => dates.spares_from(expiry),
            None => expiry,
        };
        is_addition && spares_from <= written
    }

    /// Returns `true` if its writer found expired what was added to a generation at the time `written`.
    fn found_addition_expired(&self, generation: Generation, written: WallTime) -> bool {
        let Some(dates) = self.dates else { return false };
        dates.expired.iter().any(|(expired, until)| *expired == generation && written < *until)
    }
}

/// The cohorts of a set, each with its lifetime.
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
    /// Works out when each cohort expires, by the steps in the module's documentation.
    pub(crate) fn of(set: &SiblingSet) -> Self {
        let cuts = Cuts::of(set.scoped().map(|(_, version, scope)| (version, scope)));
        let mut timeline = Self { cuts, ..Self::default() };
        let mut ttls = Vec::new();
        for (dot, version, scope) in set.scoped() {
            match timeline.cuts.cohort_of(dot, version, scope) {
                Some(cohort) => timeline.add(cohort, (version.stamp, dot), version.value.expires_at()),
                None => ttls.extend(Ttl::of_change(dot, version, scope)),
            }
        }
        // Each TTL overrides those before it, so the newest wins, in whatever order they have arrived.
        ttls.sort_unstable();
        timeline.newest_expiry = ttls.last().and_then(|ttl| ttl.expiry);
        timeline.add_counter(set, &ttls);
        let is_counter = |state: &CohortState| state.cohort.crdt_type() == Some(CrdtType::Counter);
        for state in timeline.cohorts.values_mut().filter(|state| !is_counter(state)) {
            state.apply(&ttls);
        }
        // A counter may count from a plain value. If it outlived that value, readers would see only the increments.
        let of_values: Vec<_> = timeline.of_type(None).map(|value| Ttl::of_value(value, &ttls)).collect();
        ttls.extend(of_values);
        ttls.sort_unstable();
        for state in timeline.cohorts.values_mut().filter(|state| is_counter(state)) {
            state.apply(&ttls);
        }
        timeline.outlast_earlier_cohorts();
        timeline
    }

    /// Merges the states of the counter, and adds the cohorts of its increments.
    fn add_counter(&mut self, set: &SiblingSet, ttls: &[Ttl<'_>]) {
        let states = set.live().filter(|(_, version)| matches!(version.value, Content::Part(Part::Counter(_))));
        let Some((newest, dot)) = states.map(|(dot, version)| (version.stamp, dot)).max() else { return };
        let mut counter = set.counter();
        // A run forgets old steps. Without those that a TTL has recorded, increments that it has seen could outlive it.
        for (first, step) in ttls.iter().filter_map(|ttl| ttl.dates).flat_map(|dates| &dates.steps) {
            counter.restore_step(*first, *step);
        }
        let mut last = None;
        for (first, created, written, timestamp) in counter.steps() {
            let cohort = self.counter_cohort(created, written);
            if last != Some((first, cohort)) {
                last = Some((first, cohort));
                self.add(cohort, (timestamp.unwrap_or(newest), dot), None);
            }
        }
        self.counter = counter;
    }

    fn add(&mut self, cohort: Cohort, version: (Timestamp, Dot), expiry: Option<WallTime>) {
        let written = WallTime(version.0.wall_ms);
        let created = match (cohort, expiry) {
            (Cohort::Crdt { from, .. }, _) => from,
            // Its timestamp may come from a faster clock than its expiry time, but it was created before it expired.
            (Cohort::Value(_), Some(expiry)) => written.min(WallTime(expiry.0.saturating_sub(1))),
            (Cohort::Value(_), None) => written,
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
    pub(crate) fn cohort_of(&self, dot: Dot, version: &Version, scope: Option<&Scope>) -> Option<Cohort> {
        self.cuts.cohort_of(dot, version, scope)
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
                let end = match self.cuts.after(state.created) {
                    Some(next_cohort) => next_cohort.max(expiry),
                    None => expiry,
                };
                ends.insert(generation, end);
            } else if let Some(end) = ends.get_mut(&generation) {
                // The expired beginning must not reach into a live cohort, which a new TTL would then leave out.
                *end = state.created.min(*end);
            }
        }
        ends.into_iter().collect()
    }

    /// Returns the time for which a live version of the set matters.
    pub(super) fn lifetime(&self, dot: Dot, version: &Version, scope: Option<&Scope>) -> Lifetime {
        let of = |cohort| self.get(cohort).map(|state| state.lifetime);
        let lifetime = match &version.value {
            // One version holds the increments of several cohorts, and is needed until the last of them expires.
            Content::Part(Part::Counter(state)) => {
                let steps = self.counter.steps().filter(|(first, ..)| state.has_run(*first));
                steps.filter_map(|(_, created, written, _)| of(self.counter_cohort(created, written))).max()
            }
            // A TTL change shows nothing itself, but a concurrent addition that arrives late must still find it.
            // If the newest is permanent, that addition needs none of them: without a TTL it is permanent too. They
            // then count as `Over`, which removes nothing while the key has data, but lets an empty key be collected.
            Content::Part(Part::Expiry(_)) => self.newest_expiry.map(Lifetime::Until),
            _ => self.cohort_of(dot, version, scope).and_then(of),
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

    /// Returns `true` if a live version has an expiry time. Without one, nothing in the set ever expires.
    pub(crate) fn has_expiry(&self) -> bool {
        self.live.values().any(|version| version.value.expires_at().is_some())
    }

    /// Returns `true` if a live version is a member or field.
    fn has_entries(&self) -> bool {
        self.live.values().any(|version| version.value.part().and_then(Part::entry).is_some())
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
        self.live.values().all(|version| {
            let is_plain = version.value.part().is_none();
            is_plain && !Lifetime::of(version.value.expires_at()).has_expired(at)
        })
    }

    /// Returns `now`, or the start of a cohort if its writer's clock was slightly ahead. What that writer
    /// has found expired must not count as live beside its successor.
    pub(crate) fn caught_up(&self, now: WallTime) -> WallTime {
        if self.len() < 2 {
            return now;
        }
        let mut caught_up = now;
        for state in Timeline::of(self).cohorts() {
            // Following a clock that is far ahead would expire the key's other data early.
            let is_within_drift = state.created <= now.after(limits::CLOCK_DRIFT_MAX);
            // Catching up with a cohort that was expired from its start would only hide it sooner.
            let began_live = state.is_live(state.created);
            if is_within_drift && began_live {
                caught_up = caught_up.max(state.created);
            }
        }
        caught_up
    }

    /// Returns the live versions with their lifetimes.
    pub(crate) fn lifetimes(&self) -> impl Iterator<Item = (Dot, &Version, Lifetime)> {
        // Without parts there is no TTL change, so each version has its own expiry time.
        let timeline = self.has_parts().then(|| Timeline::of(self));
        self.scoped().map(move |(dot, version, scope)| match (&timeline, &version.value) {
            (Some(timeline), _) => (dot, version, timeline.lifetime(dot, version, scope)),
            (None, Content::Deleted) => (dot, version, Lifetime::Over),
            (None, content) => (dot, version, Lifetime::of(content.expires_at())),
        })
    }

    /// Returns the lifetime of the key, which lasts as long as any of its versions. `None` if it was never written.
    fn lifetime(&self) -> Option<Lifetime> {
        self.lifetimes().map(|(.., lifetime)| lifetime).max()
    }

    /// Returns `true` if the key was written and only tombstones are live.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        if !self.has_parts() {
            return !self.is_empty() && self.live.values().all(|version| version.value == Content::Deleted);
        }
        !self.has_entries() && self.lifetime() == Some(Lifetime::Over)
    }

    /// Returns `true` if the key was written and every live version is a tombstone or has expired by `at`.
    #[must_use]
    pub(crate) fn is_expired(&self, at: WallTime) -> bool {
        match self.lifetime() {
            Some(Lifetime::Over) => true,
            Some(Lifetime::Until(expiry)) => expiry <= at,
            Some(Lifetime::Forever) | None => false,
        }
    }

    /// Returns the latest expiry time of the live versions, or `None` if none expires or a value has no expiry time.
    #[must_use]
    pub fn expires_at(&self) -> Option<WallTime> {
        if self.has_expiry() { self.lifetime()?.expiry() } else { None }
    }

    /// Returns the times at which a part of a key with a CRDT expires, and the rest does not.
    pub fn partial_expiries(&self) -> BTreeSet<WallTime> {
        if !self.has_parts() || !self.has_expiry() {
            return BTreeSet::new();
        }
        let timeline = Timeline::of(self);
        let has_crdt = timeline.cohorts().any(|state| state.cohort.crdt_type().is_some());
        if !has_crdt {
            return BTreeSet::new();
        }
        let mut lifetimes: BTreeSet<Lifetime> = timeline.cohorts().map(|state| state.lifetime).collect();
        // The longest is that of the whole key.
        lifetimes.pop_last();
        lifetimes.into_iter().filter_map(Lifetime::expiry).collect()
    }

    /// Drops the values that have expired by `at`. Returns `true` if there were any. Their versions stay live, like
    /// tombstones, so the set still has the same digest as the other replicas.
    pub(crate) fn expire(&mut self, at: WallTime) -> bool {
        // A part may extend the TTL of a value, or count from it.
        if self.has_parts() || self.is_plain_and_live(at) {
            return false;
        }
        let mut changed = false;
        for version in self.live.values_mut() {
            changed |= version.value.end(at);
        }
        changed
    }

    /// Returns `true` if a live version has dropped its value although it has not expired by `at`: the store's clock
    /// was ahead, or it had missed an extension. Such a set is no evidence that the key is absent.
    #[must_use]
    pub(crate) fn lacks_value(&self, at: WallTime) -> bool {
        let is_dropped = |version: &Version| matches!(version.value, Content::Ended(_));
        self.live.values().any(is_dropped)
            && self.lifetimes().any(|(_, version, lifetime)| is_dropped(version) && !lifetime.has_expired(at))
    }
}
