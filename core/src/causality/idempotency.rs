//! Deduplication of retried writes by idempotency key. Deduplication never makes a version live, and hides a version
//! from readers only if another version replaces it.
//!
//! A write's [`IdempotencyKey`] is the one that its client sent plus a digest of the context that it replaced. Two dots
//! with the same idempotency key are one write, accepted by two coordinators with the same context. A live version
//! carries its idempotency key. For a superseded version, the set remembers the idempotency key and dot for a while,
//! and whether a writer is known to have seen that very version, in which case it is *overwritten*. Each dot of a key
//! is thus in one of four states: unknown, live, superseded, overwritten. A merge takes the later state of each dot; a
//! known dot that is neither live nor remembered is superseded. Two rules are then applied until a fixed point is
//! reached:
//!
//! * Among dots with the same idempotency key, all but the greatest are at least superseded.
//! * If one dot with an idempotency key is overwritten, all dots with that idempotency key are.
//!
//! Both rules depend only on the idempotency keys of dots and on which are overwritten, only advance dots, and are
//! monotonic. They therefore form a closure operator on the lattice of states, and joining closed elements and closing
//! the result is still commutative, associative and idempotent.
//!
//! **The rules lose no acknowledged write.** Call the version that replaces a superseded one its successor. Under the
//! first rule, that is a greater dot with the same idempotency key, which has the same value and replaced the same
//! versions. Under the second, it is a write whose client read that value under another dot. Otherwise it is a write
//! whose client saw the version itself. A successor of the first kind has seen the same history and has a greater dot;
//! any other successor has seen strictly more. So the successor relation is acyclic, and every chain ends in a live
//! version.
//!
//! This is why the idempotency key includes the digest. If two coordinations of one request replaced different
//! versions, one of them may have replaced the successor of the other, and dropping either could leave nothing. Such a
//! pair stays as siblings. Their values are equal, so readers see one, and the next write that has seen them replaces
//! both. For the same reason, a retry that replaced other versions than its first attempt outlives the deletion of that
//! attempt: dropping it would erase what it replaced, which the delete had not seen. Expiry removes idempotency keys,
//! never dots.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use super::by_dot::ByDot;
use super::idempotency_key::{IdempotencyKey, Remembered, VersionState};
use super::{Dot, SiblingSet, Version, VersionVector};
use crate::id::RequestKey;
use crate::limits;
use crate::time::WallTime;

/// A summary of the dots that share an idempotency key.
struct Duplicates {
    greatest: Dot,
    overwritten: bool,
    count: u32,
}

/// Returns the record that a live version would get if it were superseded now, if it has an idempotency key.
fn record_of(dot: Dot, version: &Version) -> Option<(Dot, Remembered)> {
    version.request.map(|name| (dot, Remembered { name, state: VersionState::Superseded, noticed_ms: 0 }))
}

impl SiblingSet {
    /// Returns the dot of the write with this idempotency key, live or superseded. Another write with the same key is a
    /// retry. Among several dots, prefers the greatest live one.
    #[must_use]
    pub fn find_request(&self, key: RequestKey) -> Option<Dot> {
        let dots = self.named().filter(|(_, named)| named.name.key == key).map(|(dot, _)| dot);
        dots.max_by_key(|dot| (self.contains(*dot), *dot))
    }

    /// Yields the idempotency keys of the live and superseded writes, each with a dot.
    pub(crate) fn requests(&self) -> impl Iterator<Item = (RequestKey, Dot)> {
        self.named().map(|(dot, named)| (named.name.key, dot))
    }

    /// Returns the number of remembered idempotency keys of superseded versions.
    #[must_use]
    pub fn requests_remembered(&self) -> usize {
        self.past.len()
    }

    /// Expires the idempotency keys of versions superseded more than `memory` ago, and the oldest ones beyond
    /// [`limits::REQUESTS_REMEMBERED_MAX`]. Versions superseded since the last call count as superseded at `now`.
    ///
    /// The result depends on the wall-clock time, so each store calls this locally and never as part of a merge.
    pub(crate) fn forget_requests(&mut self, now: WallTime, memory: Duration) {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let latest = now.0.saturating_add(ms(limits::CLOCK_DRIFT_MAX));
        let oldest = now.0.saturating_sub(ms(memory));
        for remembered in self.past.values_mut() {
            let is_undated = remembered.noticed_ms == 0;
            // A time far in the future comes from a faulty clock, and the entry would never expire.
            let is_far_ahead = remembered.noticed_ms > latest;
            if is_undated || is_far_ahead {
                remembered.noticed_ms = now.0;
            }
        }
        self.past.retain(|_, remembered| remembered.noticed_ms >= oldest);
        self.limit_requests();
    }

    /// Removes the oldest idempotency keys beyond [`limits::REQUESTS_REMEMBERED_MAX`]. Those without a time are newest.
    /// Among them, the age is the number of later ones of the same actor.
    pub(crate) fn limit_requests(&mut self) {
        let excess = self.past.len().saturating_sub(limits::REQUESTS_REMEMBERED_MAX);
        if excess > 0 {
            let undated: Vec<Dot> =
                self.past.iter().filter(|(_, past)| past.noticed_ms == 0).map(|(dot, _)| dot).collect();
            let later = |dot: Dot| {
                undated[undated.partition_point(|other| *other <= dot)..]
                    .partition_point(|other| other.actor == dot.actor)
            };
            let order = |dot, noticed_ms| {
                if noticed_ms == 0 { (u64::MAX, Reverse(later(dot))) } else { (noticed_ms, Reverse(0)) }
            };
            let mut by_age: Vec<_> = self.past.iter().map(|(dot, past)| (order(dot, past.noticed_ms), dot)).collect();
            by_age.sort_unstable();
            for (_, dot) in by_age.into_iter().take(excess) {
                self.past.remove(dot);
            }
        }
    }

    /// Returns every dot that has an idempotency key, with the record that it has or would get if it were superseded
    /// now.
    fn named(&self) -> impl Iterator<Item = (Dot, Remembered)> {
        let live = self.live.iter().filter_map(|(dot, version)| record_of(dot, version));
        live.chain(self.past.as_slice().iter().copied())
    }

    /// Returns the state of a dot, or `None` if it is unknown or live.
    fn state(&self, dot: Dot) -> Option<VersionState> {
        match self.past.get(dot) {
            Some(remembered) => Some(remembered.state),
            None if self.is_covered(dot) => Some(VersionState::Superseded),
            None => None,
        }
    }

    /// Merges the records of both sets, without applying the deduplication rules.
    pub(super) fn merged_past(&self, other: &Self) -> ByDot<Remembered> {
        let mut past = ByDot::new();
        // A dot that is live in both sets gets no record.
        let differing =
            self.live.differences(&other.live).filter_map(|(dot, own, theirs)| record_of(dot, own.xor(theirs)?));
        for (dot, named) in differing.chain(self.past.as_slice().iter().chain(other.past.as_slice()).copied()) {
            // A dot gets a record once either set knows it as superseded, and the later state wins.
            let Some(state) = self.state(dot).max(other.state(dot)) else { continue };
            let Remembered { name, noticed_ms, .. } = past.get(dot).copied().unwrap_or(named);
            let name = name.max(named.name);
            let noticed_ms = noticed_ms.max(named.noticed_ms);
            past.insert(dot, Remembered { name, state, noticed_ms });
        }
        past
    }

    /// Marks the versions with an idempotency key that `context` covers as overwritten. Must be called while they are
    /// still live. A write that replaces its own earlier dot does not overwrite it, since both are the same write.
    pub(super) fn remember_overwritten(&mut self, context: &VersionVector, own: Option<RequestKey>) {
        let covered: Vec<_> = self.named().filter(|(dot, _)| context.covers(*dot)).collect();
        for (dot, remembered) in covered {
            let is_same_write = Some(remembered.name.key) == own;
            let state = if is_same_write { remembered.state } else { VersionState::Overwritten };
            self.past.insert(dot, Remembered { state, ..remembered });
        }
    }

    /// Remembers the idempotency keys from a writer's context for versions that this set never held. Call it after
    /// [`Self::update`], with the same `replaces`.
    pub(crate) fn remember_replaced(&mut self, replaces: &VersionVector, names: Vec<(Dot, IdempotencyKey)>) {
        let before = self.past.len();
        for (dot, name) in names.into_iter().filter(|(dot, _)| replaces.covers(*dot)) {
            self.past.insert(dot, Remembered { name, state: VersionState::Overwritten, noticed_ms: 0 });
        }
        if self.past.len() > before {
            self.settle_duplicates();
            self.assert_consistent();
        }
    }

    /// Returns the idempotency keys to put in a context: those of the covered live versions first, then the most
    /// recently superseded.
    pub(super) fn latest_requests(&self, seen: &VersionVector) -> impl Iterator<Item = (Dot, IdempotencyKey)> {
        let mut named: Vec<_> = self.named().filter(|(dot, _)| seen.covers(*dot)).collect();
        let order = |(dot, named): &(Dot, Remembered)| {
            let is_live = !self.past.contains_key(*dot);
            Reverse((is_live, named.noticed_ms == 0, named.noticed_ms, *dot))
        };
        if named.len() > limits::CONTEXT_REQUESTS_MAX {
            named.select_nth_unstable_by_key(limits::CONTEXT_REQUESTS_MAX, order);
        }
        named.into_iter().take(limits::CONTEXT_REQUESTS_MAX).map(|(dot, named)| (dot, named.name))
    }

    /// Returns the superseded duplicates of this live version. A client that has not seen the version has not seen
    /// them.
    pub(super) fn earlier_dots(&self, version: &Version) -> impl Iterator<Item = Dot> {
        let key = version.request.map(|name| name.key);
        let is_same = move |named: &Remembered| Some(named.name.key) == key && named.state == VersionState::Superseded;
        self.past.iter().filter(move |(_, named)| is_same(named)).map(|(dot, _)| dot)
    }

    /// Returns `false` if all idempotency keys differ, as they nearly always do. Each field of a map may have one.
    fn may_have_duplicates(&self) -> bool {
        if self.live.len() + self.past.len() < 2 {
            return false;
        }
        let names = self.live.values().filter_map(|version| version.request);
        let mut prints: Vec<u64> =
            names.chain(self.past.values().map(|past| past.name)).map(IdempotencyKey::fingerprint).collect();
        prints.sort_unstable();
        prints.windows(2).any(|pair| pair[0] == pair[1])
    }

    /// Applies the two deduplication rules.
    pub(super) fn settle_duplicates(&mut self) {
        if !self.may_have_duplicates() {
            return;
        }
        let mut names: BTreeMap<IdempotencyKey, Duplicates> = BTreeMap::new();
        for (dot, named) in self.named() {
            let first = Duplicates { greatest: dot, overwritten: false, count: 0 };
            let duplicates = names.entry(named.name).or_insert(first);
            duplicates.greatest = duplicates.greatest.max(dot);
            duplicates.overwritten |= named.state == VersionState::Overwritten;
            duplicates.count += 1;
        }
        names.retain(|_, duplicates| duplicates.count > 1);
        if names.is_empty() {
            return;
        }
        let mut moved: Vec<(Dot, Remembered)> = Vec::new();
        for (dot, named) in self.named() {
            let Some(duplicates) = names.get(&named.name) else { continue };
            if duplicates.overwritten {
                // A client has replaced this write under one of its dots, so it must not return under another.
                moved.push((dot, Remembered { state: VersionState::Overwritten, ..named }));
            } else if dot < duplicates.greatest {
                // All replicas keep the same duplicate. If they chose differently, their merge would keep none.
                moved.push((dot, named));
            }
        }
        for (dot, remembered) in moved {
            self.live.remove(dot);
            self.scopes.remove(dot);
            self.past.insert(dot, remembered);
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec;

    use super::super::{Issuer, Timestamp};
    use super::*;
    use crate::id::ActorId;
    use crate::value::Value;

    const MEMORY: Duration = Duration::from_secs(600);
    const NAME: RequestKey = RequestKey(7);

    /// One store's replica of the key, and its dot issuer.
    struct Store {
        set: SiblingSet,
        issuer: Issuer,
    }

    impl Store {
        fn new(actor: u128) -> Self {
            let mut issuer = Issuer::new(ActorId(actor));
            issuer.extended(limits::DOT_LEASE);
            Self { set: SiblingSet::new(), issuer }
        }

        fn write(&mut self, context: &VersionVector, value: Option<&str>, request: Option<RequestKey>) -> Dot {
            let fresh = self.issuer.next(0).expect("leased");
            let value = value.map(|text| Value::json(String::from(text)));
            let request = request.map(|key| IdempotencyKey::new(key, context));
            let version = Version { stamp: Timestamp::default(), value: value.into(), request };
            self.set.update(context, fresh, version).expect("a fresh dot");
            fresh.dot()
        }

        /// Writes a value that replaces everything in this replica.
        fn overwrite(&mut self, value: &str, request: Option<RequestKey>) -> Dot {
            self.write(&self.set.context().clone(), Some(value), request)
        }

        fn merge_from(&mut self, other: &Self) {
            self.set.merge(&other.set).expect("small sets");
        }

        fn live(&self) -> Vec<Dot> {
            self.set.live().map(|(dot, _)| dot).collect()
        }
    }

    /// Returns two coordinators that accepted the same write independently. The second has the greater dot.
    fn duplicate_write() -> (Store, Store, Dot, Dot) {
        let (mut one, mut two) = (Store::new(1), Store::new(2));
        let lower = one.write(&VersionVector::new(), Some("1"), Some(NAME));
        let greater = two.write(&VersionVector::new(), Some("1"), Some(NAME));
        (one, two, lower, greater)
    }

    #[test]
    fn an_idempotency_key_is_found_before_and_after_an_overwrite() {
        for value in [Some("1"), None] {
            let mut store = Store::new(1);
            let dot = store.write(&VersionVector::new(), value, Some(NAME));
            assert_eq!(store.set.find_request(NAME), Some(dot));
            store.overwrite("2", None);
            assert_eq!(store.set.find_request(NAME), Some(dot), "{value:?}");
            assert_eq!(store.set.find_request(RequestKey(8)), None);
            assert_eq!(store.set.requests_remembered(), 1);
        }
    }

    #[test]
    fn a_store_that_merges_the_overwrite_also_remembers_the_idempotency_key() {
        let (mut coordinator, mut other) = (Store::new(1), Store::new(2));
        let dot = coordinator.write(&VersionVector::new(), Some("1"), Some(NAME));
        let seen = coordinator.set.context().clone();
        // A store that never held the version accepts the overwrite; it has only the writer's context.
        other.write(&seen, Some("2"), None);
        assert_eq!(other.set.find_request(NAME), None);
        coordinator.merge_from(&other);
        assert_eq!(coordinator.set.find_request(NAME), Some(dot));
        other.merge_from(&coordinator);
        assert_eq!(other.set, coordinator.set);
    }

    #[test]
    fn the_duplicate_with_the_greater_dot_stays() {
        let (mut one, mut two, lower, greater) = duplicate_write();
        one.merge_from(&two);
        two.merge_from(&one);
        for store in [&one, &two] {
            assert_eq!(store.live(), [greater]);
            assert!(store.set.is_covered(lower));
            assert_eq!(store.set.find_request(NAME), Some(greater));
        }
        assert_eq!(one.set, two.set);
    }

    #[test]
    fn an_overwrite_of_either_duplicate_supersedes_both() {
        for overwrites_lower in [true, false] {
            let (mut one, mut two, _, _) = duplicate_write();
            let overwritten = if overwrites_lower { &mut one } else { &mut two };
            let after = overwritten.overwrite("2", None);
            one.merge_from(&two);
            two.merge_from(&one);
            assert_eq!(one.live(), [after], "lower: {overwrites_lower}");
            assert_eq!(one.set, two.set);
        }
    }

    /// The client's response carried the lower dot, and its next write uses that context.
    #[test]
    fn an_overwrite_of_a_superseded_duplicate_supersedes_the_live_one() {
        let (mut one, two, lower, _) = duplicate_write();
        one.merge_from(&two);
        let mut seen = VersionVector::new();
        seen.insert(lower);
        let after = one.write(&seen, Some("2"), None);
        assert_eq!(one.live(), [after]);
    }

    #[test]
    fn idempotency_keys_expire_and_their_dots_stay_superseded() {
        let mut store = Store::new(1);
        let dot = store.write(&VersionVector::new(), Some("1"), Some(NAME));
        let stale = store.set.clone();
        store.set.forget_requests(WallTime(1_000), MEMORY);
        store.overwrite("2", None);
        for (now, remembered) in [(5_000_000, 1), (5_600_000, 1), (5_600_001, 0)] {
            store.set.forget_requests(WallTime(now), MEMORY);
            assert_eq!(store.set.requests_remembered(), remembered, "at {now}: counted from when it was noticed");
        }
        store.set.merge(&stale).expect("small sets");
        assert!(store.set.is_covered(dot), "the version is not resurrected");
        assert_eq!(store.live().len(), 1);
    }

    /// The first attempt reaches only one store. A client reads it there and overwrites it elsewhere. The retry is then
    /// not recognised, and replaces the overwrite in turn. It must not be dropped as a duplicate of the first attempt,
    /// whose successor it has replaced.
    #[test]
    fn a_retry_that_replaced_the_overwrite_of_its_first_attempt_stays() {
        let (mut one, mut two, mut three) = (Store::new(3), Store::new(2), Store::new(1));
        one.write(&VersionVector::new(), Some("1"), Some(NAME));
        two.write(one.set.context(), Some("2"), None);
        three.merge_from(&two);
        assert_eq!(three.set.find_request(NAME), None);
        let retry = three.overwrite("1", Some(NAME));
        three.merge_from(&one);
        one.merge_from(&three);
        assert_eq!((one.live(), three.live()), (vec![retry], vec![retry]), "the retry survives");
    }

    #[test]
    fn the_idempotency_key_of_a_live_version_never_expires() {
        let (mut one, two, _, greater) = duplicate_write();
        one.merge_from(&two);
        one.set.forget_requests(WallTime(1_000), MEMORY);
        one.set.forget_requests(WallTime(u64::MAX), MEMORY);
        assert_eq!((one.set.find_request(NAME), one.live()), (Some(greater), vec![greater]));
    }

    #[test]
    fn two_coordinations_that_replaced_different_versions_stay_and_are_shown_once() {
        let (mut one, mut two) = (Store::new(1), Store::new(2));
        one.write(&VersionVector::new(), Some("0"), None);
        one.overwrite("1", Some(NAME));
        two.write(&VersionVector::new(), Some("1"), Some(NAME));
        one.merge_from(&two);
        assert_eq!((one.set.len(), one.set.values().len()), (2, 1));
    }

    #[test]
    fn a_time_from_a_faulty_clock_is_reset() {
        let mut store = Store::new(1);
        store.write(&VersionVector::new(), Some("1"), Some(NAME));
        store.overwrite("2", None);
        store.set.forget_requests(WallTime(u64::MAX / 2), MEMORY);
        store.set.forget_requests(WallTime(1_000), MEMORY);
        store.set.forget_requests(WallTime(1_000 + 600_001), MEMORY);
        assert_eq!(store.set.requests_remembered(), 0);
    }

    #[test]
    fn the_oldest_idempotency_keys_are_evicted_at_the_limit() {
        let mut store = Store::new(1);
        let many = limits::REQUESTS_REMEMBERED_MAX + 20;
        for number in 0..many {
            store.overwrite("1", Some(RequestKey(u128::try_from(number).expect("small"))));
            store.set.forget_requests(WallTime(1_000 + u64::try_from(number).expect("small")), MEMORY);
        }
        assert_eq!(store.set.requests_remembered(), limits::REQUESTS_REMEMBERED_MAX);
        // The last version is live, so it needs no record.
        let found =
            |number: usize| store.set.find_request(RequestKey(u128::try_from(number).expect("small"))).is_some();
        let first_kept = many - 1 - limits::REQUESTS_REMEMBERED_MAX;
        assert!((0..first_kept).all(|number| !found(number)) && (first_kept..many).all(found));
    }

    #[test]
    fn the_digest_ignores_idempotency_keys() {
        let mut store = Store::new(1);
        store.write(&VersionVector::new(), Some("1"), Some(NAME));
        store.overwrite("2", None);
        let mut forgotten = store.set.clone();
        forgotten.past = ByDot::default();
        assert_ne!(forgotten, store.set);
        assert_eq!(forgotten.digest(), store.set.digest());
        assert!(forgotten.descends(&store.set) && store.set.descends(&forgotten));
    }
}
