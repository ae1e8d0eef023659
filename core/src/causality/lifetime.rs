//! How long each version of a sibling set matters, and so when a whole key is deleted or has expired.
//!
//! Each [`Generation`] has the expiry time of the newest TTL that applies to it. That depends on the set alone, and on
//! no clock, so a TTL change that arrives late can still extend what a replica has treated as expired.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::counter::Counter;
use super::{Content, CrdtType, Dot, Generation, Part, Scope, SiblingSet, Timestamp, Version};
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

/// The state of one generation.
#[derive(Clone, Debug)]
pub(crate) struct GenerationState {
    pub(crate) generation: Generation,
    pub(crate) created: WallTime,
    pub(crate) lifetime: Lifetime,
    /// Its newest version.
    pub(crate) newest: (Timestamp, Dot),
    /// The timestamps and versions of the TTLs that apply to it. The last one decides.
    pub(crate) ttls: Vec<(Timestamp, Dot)>,
}

impl GenerationState {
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
}

impl<'a> Ttl<'a> {
    fn of_change(dot: Dot, version: &Version, scope: Option<&'a Scope>) -> Option<Self> {
        let Content::Part(Part::Expiry(expiry)) = version.value else { return None };
        let (since, live, expired) = match scope {
            Some(Scope::Ttl(scope)) => (scope.since, &scope.live[..], &scope.expired[..]),
            _ => (Some(WallTime::default()), &[][..], &[][..]),
        };
        Some(Self { timestamp: version.stamp, expiry, is_change: true, dot, since, live, expired })
    }

    fn of_value(value: &GenerationState, changes: &[Self]) -> Self {
        let change = changes.iter().find(|change| value.ttls.last() == Some(&(change.timestamp, change.dot)));
        let (timestamp, expired) =
            change.map_or((value.newest.0, &[][..]), |change| (change.timestamp, change.expired));
        let (expiry, dot, since) = (value.lifetime.expiry(), value.newest.1, Some(value.created));
        Self { timestamp, expiry, is_change: false, dot, since, live: &[], expired }
    }

    fn applies_to(&self, state: &GenerationState) -> bool {
        let began_in_time = match state.generation {
            Generation::Value(_) => state.newest.0 < self.timestamp,
            Generation::Crdt(_, created) => created.0 == 0 || self.expiry.is_none_or(|at| created < at),
        };
        let overlaps = began_in_time && self.since.is_some_and(|since| state.is_live(since));
        self.live.contains(&state.generation) || overlaps && !self.expired.contains(&state.generation)
    }
}

/// The generations of a set.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    generation_states: BTreeMap<Generation, GenerationState>,
    /// The merged state of the counter.
    pub(crate) counter: Counter,
    /// The expiry time of the newest TTL change.
    newest_expiry: Option<WallTime>,
}

impl Timeline {
    pub(crate) fn of(set: &SiblingSet) -> Self {
        let (mut timeline, counter) = (Self::default(), set.counter());
        for (dot, version) in set.live() {
            if let Some(generation) = set.generation(dot, version) {
                timeline.add(generation, (version.stamp, dot), version.value.expires_at());
            }
        }
        let states = set.live().filter(|(_, version)| matches!(version.value, Content::Part(Part::Counter(_))));
        if let Some((newest, dot)) = states.map(|(dot, version)| (version.stamp, dot)).max() {
            for (_, created, timestamp) in counter.generations() {
                timeline.add(Generation::Crdt(CrdtType::Counter, created), (timestamp.unwrap_or(newest), dot), None);
            }
        }
        let mut ttls: Vec<_> = set.live().filter_map(|(dot, one)| Ttl::of_change(dot, one, set.scope(dot))).collect();
        ttls.sort_unstable();
        let newest_expiry = ttls.last().and_then(|ttl| ttl.expiry);
        let is_counter = |state: &&mut GenerationState| state.generation.crdt_type() == Some(CrdtType::Counter);
        timeline.generation_states.values_mut().filter(|state| !is_counter(state)).for_each(|state| state.apply(&ttls));
        // A counter may count from a plain value, so it expires with it.
        let of_values: Vec<_> = timeline.of_type(None).map(|value| Ttl::of_value(value, &ttls)).collect();
        ttls.extend(of_values);
        ttls.sort_unstable();
        timeline.generation_states.values_mut().filter(is_counter).for_each(|state| state.apply(&ttls));
        Self { counter, newest_expiry, ..timeline }
    }

    fn add(&mut self, generation: Generation, version: (Timestamp, Dot), expiry: Option<WallTime>) {
        let created = match generation {
            Generation::Crdt(_, created) => created,
            // Its timestamp may come from a faster clock than its expiry time.
            Generation::Value(_) => {
                WallTime(version.0.wall_ms.min(expiry.map_or(u64::MAX, |at| at.0.saturating_sub(1))))
            }
        };
        let new = || GenerationState {
            generation,
            created,
            lifetime: Lifetime::of(expiry),
            newest: version,
            ttls: Vec::new(),
        };
        let state = self.generation_states.entry(generation).or_insert_with(new);
        state.newest = state.newest.max(version);
    }

    pub(crate) fn generation_states(&self) -> impl Iterator<Item = &GenerationState> + Clone {
        self.generation_states.values()
    }

    /// Yields the generations of one type of CRDT, or the plain values.
    pub(crate) fn of_type(&self, kind: Option<CrdtType>) -> impl Iterator<Item = &GenerationState> + Clone {
        self.generation_states().filter(move |state| state.generation.crdt_type() == kind)
    }

    pub(crate) fn get(&self, generation: Generation) -> Option<&GenerationState> {
        self.generation_states.get(&generation)
    }

    /// Returns the selected runs of the counter. A run that is reset belongs to no generation.
    pub(crate) fn runs(&self, is_selected: impl Fn(Option<&GenerationState>) -> bool) -> Counter {
        let state = |created| self.get(Generation::Crdt(CrdtType::Counter, created));
        self.counter.select(|created| is_selected(created.and_then(state)))
    }

    pub(super) fn lifetime(&self, set: &SiblingSet, dot: Dot, version: &Version) -> Lifetime {
        let of = |generation| self.get(generation).map(|state| state.lifetime);
        let lifetime = match &version.value {
            Content::Part(Part::Counter(state)) => {
                let runs = self.counter.generations().filter(|(first, ..)| state.has_run(*first));
                runs.filter_map(|(_, created, _)| of(Generation::Crdt(CrdtType::Counter, created))).max()
            }
            // It must outlast concurrent additions that have not arrived yet.
            Content::Part(Part::Expiry(_)) => self.newest_expiry.map(Lifetime::Until),
            _ => set.generation(dot, version).and_then(of),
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

    /// Returns the generation of a plain value, member or field.
    pub(crate) fn generation(&self, dot: Dot, version: &Version) -> Option<Generation> {
        match (&version.value, self.scope(dot)) {
            (Content::Deleted, _) => None,
            (Content::Part(part), Some(Scope::Entry(created))) => Some(Generation::Crdt(part.entry()?.0, *created)),
            (Content::Part(part), _) => Some(Generation::Crdt(part.entry()?.0, WallTime::default())),
            _ => Some(Generation::Value(dot)),
        }
    }

    /// Returns `true` if it has only tombstones and plain values that are live at `at`, as most keys do.
    pub(crate) fn is_plain_and_live(&self, at: WallTime) -> bool {
        self.live.values().all(|one| one.value.part().is_none() && one.value.expires_at().is_none_or(|end| end > at))
    }

    /// Returns `now`, or the creation time of a generation if its writer's clock was slightly ahead. What that writer
    /// has found expired must not count as live beside its successor.
    pub(crate) fn caught_up(&self, now: WallTime) -> WallTime {
        let is_credible = |state: &&GenerationState| {
            state.created <= now.after(limits::CLOCK_DRIFT_MAX) && state.is_live(state.created)
        };
        if self.len() < 2 {
            return now;
        }
        Timeline::of(self).generation_states().filter(is_credible).map(|state| state.created).fold(now, WallTime::max)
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
        let has_crdt = timeline.generation_states().any(|state| state.generation.crdt_type().is_some());
        let mut lifetimes: BTreeSet<Lifetime> = timeline.generation_states().map(|state| state.lifetime).collect();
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
