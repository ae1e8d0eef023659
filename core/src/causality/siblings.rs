//! The state of one key at one replica: the live versions, which no writer has seen and overwritten, and the causal
//! history. Timestamps never decide which version survives.
//!
//! Each dot of the key is in one of three states: unknown, live or superseded. A dot only advances in that order, and a
//! merge takes the later state of each dot. Merging is therefore commutative, associative and idempotent for all sets,
//! and replicas converge despite reordered, duplicated or lost messages (the causal CRDTs of Almeida, Shoker and
//! Baquero, "Delta state replicated data types", 2018).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::by_dot::ByDot;
use super::content::Content;
use super::idempotency_key::{IdempotencyKey, Remembered};
use super::{Dot, DotRange, FreshDot, Scope, Timestamp, VersionVector};
use crate::limits;
use crate::time::WallTime;
use crate::value::Value;

/// One version of a key. Versions are ordered by timestamp, then by content, with a value above a tombstone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The timestamp of the write.
    pub stamp: Timestamp,
    /// The value or tombstone.
    pub value: Content,
    /// The idempotency key, by which a retry is recognised.
    pub request: Option<IdempotencyKey>,
}

impl Version {
    /// Joins two versions with the same dot. The greater content wins, which restores a value that one replica has
    /// dropped.
    fn joined(&self, other: &Self) -> Self {
        let greater = if (self.stamp, &self.value) < (other.stamp, &other.value) { other } else { self };
        Self { request: self.request.max(other.request), ..greater.clone() }
    }
}

/// What a merge does to the live versions of a set.
#[derive(Default)]
struct LiveChanges {
    /// The dots of the versions that it removes, in order.
    superseded: Vec<Dot>,
    /// The versions that it adds or changes.
    written: Vec<(Dot, Version)>,
    /// The number of those that it adds.
    adopted: usize,
    /// True if the result differs from the other set's live versions.
    differs_from_other: bool,
}

/// A sibling set would exceed a limit that correct nodes stay within. No state changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetLimit {
    /// Too many dot ranges.
    #[error("a sibling set of {found} spans: the limit is {}", limits::ACTORS_MAX)]
    Spans {
        /// The resulting number of dot ranges.
        found: usize,
    },
    /// Too many live versions.
    #[error("a sibling set of {found} live versions: the limit is {}", limits::SIBLINGS_WIRE_MAX)]
    Siblings {
        /// The resulting number of versions.
        found: usize,
    },
    /// Too many idempotency keys of superseded versions.
    #[error("a sibling set of {found} idempotency keys: the limit is {}", limits::REQUESTS_WIRE_MAX)]
    Requests {
        /// The resulting number of idempotency keys.
        found: usize,
    },
}

/// The reason why a write was rejected under its dot. No state changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError {
    /// The supposedly fresh dot is already covered by a context or by a peer's history. The write needs another dot.
    #[error("dot {dot} is already covered: the write needs one above {covered_upto}")]
    Covered {
        /// The dot.
        dot: Dot,
        /// The greatest covered counter of its actor, to be passed to [`super::Issuer::next`].
        covered_upto: u64,
    },
    /// The context adds too many dot ranges.
    #[error(transparent)]
    Limit(#[from] SetLimit),
}

/// The siblings of one key at one replica. Equal sets have the same history and the same versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SiblingSet {
    /// The causal history: every known dot of the key, live or superseded.
    pub(super) known: VersionVector,
    /// The versions that are not superseded. Their dots are in `known`.
    pub(super) live: ByDot<Version>,
    /// The idempotency keys of superseded versions. Their dots are in `known` and not in `live`.
    pub(super) past: ByDot<Remembered>,
    /// The scopes of the live versions that have one.
    pub(super) scopes: ByDot<Scope>,
}

impl SiblingSet {
    /// Creates the set of a key that was never written.
    #[must_use]
    pub const fn new() -> Self {
        Self { known: VersionVector::new(), live: ByDot::new(), past: ByDot::new(), scopes: ByDot::new() }
    }

    /// Reconstructs a set from the versions and context of a read response. For checking responses, not for storage.
    #[cfg(feature = "inspection")]
    pub fn shown(mut known: VersionVector, versions: impl IntoIterator<Item = (Dot, Version)>) -> Self {
        let mut live = ByDot::new();
        for (dot, version) in versions {
            known.insert(dot);
            live.insert(dot, version);
        }
        Self { known, live, ..Self::new() }
    }

    /// Returns a set of only these versions. For planning a write, not for storage.
    pub(crate) fn excerpt(versions: impl Iterator<Item = (Dot, Version, Option<Scope>)>) -> Self {
        let mut set = Self::new();
        for (dot, version, scope) in versions {
            set.known.insert(dot);
            set.live.insert(dot, version);
            set.set_scope(dot, scope);
        }
        set
    }

    pub(crate) fn scope(&self, dot: Dot) -> Option<&Scope> {
        self.scopes.get(dot)
    }

    /// Sets the scope of a version that has just been written.
    pub(crate) fn set_scope(&mut self, dot: Dot, scope: Option<Scope>) {
        if let Some(scope) = scope
            && self.contains(dot)
        {
            self.scopes.insert(dot, scope);
        }
    }

    /// Yields the live versions with their scopes, ordered by dot.
    pub(crate) fn scoped(&self) -> impl Iterator<Item = (Dot, &Version, Option<&Scope>)> {
        // Only live versions have scopes, so reading both in order finds each.
        let mut scopes = self.scopes.as_slice();
        self.live.as_slice().iter().map(move |(dot, version)| match scopes {
            [(scoped, scope), rest @ ..] if scoped == dot => {
                scopes = rest;
                (*dot, version, Some(scope))
            }
            _ => (*dot, version, None),
        })
    }

    /// Yields the dots that are live here, and not in `other`.
    pub(crate) fn dots_missing_from<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = Dot> {
        self.live.differences(&other.live).filter(|(.., theirs)| theirs.is_none()).map(|(dot, ..)| dot)
    }

    /// Merges all sets, skipping any that would exceed a [`SetLimit`].
    #[must_use]
    pub fn merged<'a>(mut sets: impl Iterator<Item = &'a Self>) -> Self {
        let mut merged = sets.next().cloned().unwrap_or_default();
        for set in sets {
            // Most replicas agree, and comparing costs less than merging.
            if *set != merged {
                let _ = merged.merge(set);
            }
        }
        merged
    }

    /// Merges another replica's set into this one, keeping one version of each duplicated write. Returns `true` if this
    /// set changed.
    ///
    /// Two different versions with the same dot violate an invariant. The greater one wins, so replicas still converge.
    ///
    /// # Errors
    /// Returns [`SetLimit`] if the result would exceed a limit. The set is unchanged.
    pub fn merge(&mut self, other: &Self) -> Result<bool, SetLimit> {
        if self.is_replaced_by(other) {
            self.clone_from(other);
            return Ok(true);
        }
        self.merge_parts(other)
    }

    /// Returns true in the usual case of an overwrite: `other` has only new versions, and supersedes all of these.
    fn is_replaced_by(&self, other: &Self) -> bool {
        // Without idempotency keys, a superseded version leaves no record.
        let is_plain = |set: &Self| set.past.is_empty() && set.live.values().all(|version| version.request.is_none());
        // Any other is rejected.
        let is_within_limits = other.len() <= limits::SIBLINGS_WIRE_MAX && other.known.len() <= limits::ACTORS_MAX;
        !other.is_empty()
            && is_within_limits
            && other.live.keys().all(|dot| !self.known.covers(dot))
            && other.known.descends(&self.known)
            && is_plain(self)
            && is_plain(other)
    }

    fn merge_parts(&mut self, other: &Self) -> Result<bool, SetLimit> {
        // All limits are checked before the first change, because a partial merge could drop a version without its
        // successor.
        if self.known.len() + other.known.len() > limits::ACTORS_MAX {
            let mut known = self.known.clone();
            known.merge(&other.known);
            check_ranges(&known)?;
        }
        let changes = self.live_changes(other);
        let found = self.live.len() - changes.superseded.len() + changes.adopted;
        if changes.adopted > 0 && found > limits::SIBLINGS_WIRE_MAX {
            return Err(SetLimit::Siblings { found });
        }
        let past = self.merged_past(other);
        if past.len() > limits::REQUESTS_WIRE_MAX {
            return Err(SetLimit::Requests { found: past.len() });
        }

        let mut changed = !changes.superseded.is_empty() || !changes.written.is_empty();
        if changes.differs_from_other {
            self.live.retain(|dot, _| changes.superseded.binary_search(&dot).is_err());
            changes.written.into_iter().for_each(|(dot, version)| self.live.insert(dot, version));
        } else {
            // A write usually includes all that its replicas hold.
            self.live = other.live.clone();
        }
        changed |= self.merge_scopes(other);
        changed |= self.known.merge(&other.known);
        let past_before = core::mem::replace(&mut self.past, past);
        self.settle_duplicates();
        self.assert_consistent();
        Ok(changed || self.past != past_before)
    }

    fn live_changes(&self, other: &Self) -> LiveChanges {
        let mut changes = LiveChanges::default();
        for (dot, own, theirs) in self.live.differences(&other.live) {
            match (own, theirs) {
                // A version goes only if the other set knows it as superseded. One that the other has never seen is
                // concurrent, and stays as a sibling (Dynamo, section 4.4).
                (Some(_), None) if other.known.covers(dot) => changes.superseded.push(dot),
                // One that is known here is superseded, and adopting it would undo an overwrite or a delete.
                (None, Some(theirs)) if !self.known.covers(dot) => {
                    changes.adopted += 1;
                    changes.written.push((dot, theirs.clone()));
                }
                (Some(own), Some(theirs)) => {
                    let joined = own.joined(theirs);
                    changes.differs_from_other |= joined != *theirs;
                    if joined != *own {
                        changes.written.push((dot, joined));
                    }
                }
                _ => changes.differs_from_other = true,
            }
        }
        changes
    }

    /// Merges the scopes, after the live versions. Returns `true` if a live version has got another.
    fn merge_scopes(&mut self, other: &Self) -> bool {
        let (mut dropped, mut adopted) = (Vec::new(), Vec::new());
        let mut differs_from_other = false;
        for (dot, own, theirs) in self.scopes.differences(&other.scopes) {
            match theirs {
                _ if !self.contains(dot) => {
                    dropped.push(dot);
                    differs_from_other |= theirs.is_some();
                }
                // The greater scope wins, so that the order of merges does not matter.
                Some(scope) if own < theirs => adopted.push((dot, scope.clone())),
                _ => differs_from_other = true,
            }
        }
        let changed = !adopted.is_empty();
        if differs_from_other {
            self.scopes.retain(|dot, _| dropped.binary_search(&dot).is_err());
            adopted.into_iter().for_each(|(dot, scope)| self.scopes.insert(dot, scope));
        } else {
            self.scopes = other.scopes.clone();
        }
        changed
    }

    /// Accepts a write at the actor's own store. The version becomes live under its dot and supersedes everything that
    /// `context` covers, here and at each replica that it reaches. All other versions stay as siblings.
    ///
    /// # Errors
    /// Returns [`UpdateError`] if the dot is covered or a limit is exceeded. The set is unchanged.
    ///
    /// # Panics
    /// Panics if the set already has a write with the same idempotency key that `context` does not cover. Check with
    /// [`SiblingSet::find_request`] first.
    pub fn update(&mut self, context: &VersionVector, fresh: FreshDot, version: Version) -> Result<(), UpdateError> {
        let duplicate = version.request.and_then(|request| self.find_request(request.key));
        let duplicate = duplicate.filter(|other| !context.covers(*other));
        assert!(duplicate.is_none(), "the write already exists as {duplicate:?}");
        self.insert(context, fresh, version)
    }

    /// Adds versions with increasing dots, and then supersedes the `replaced` ones, which must be live. The versions
    /// may repeat an idempotency key.
    pub(crate) fn update_all(
        &mut self,
        replaced: &VersionVector,
        versions: Vec<(FreshDot, Version, Option<Scope>)>,
    ) -> Result<(), UpdateError> {
        let mut last: Option<Dot> = None;
        for (fresh, version, scope) in versions {
            let dot = fresh.dot();
            if let Some(last) = last.replace(dot) {
                assert!(dot.actor == last.actor && dot.counter > last.counter, "{dot:?} does not follow {last:?}");
                self.known.cover(DotRange { actor: dot.actor, after: last.counter, upto: dot.counter });
                self.live.insert(dot, version);
            } else {
                self.insert(&VersionVector::new(), fresh, version)?;
            }
            self.set_scope(dot, scope);
        }
        self.remember_overwritten(replaced, None);
        self.supersede(|dot| replaced.covers(dot));
        self.settle_duplicates();
        Ok(())
    }

    fn insert(&mut self, context: &VersionVector, fresh: FreshDot, version: Version) -> Result<(), UpdateError> {
        let dot = fresh.dot();
        // Any replica that has the covering history would take the new version for a superseded one, and drop it.
        let is_already_covered = self.known.covers(dot) || context.covers(dot);
        if is_already_covered {
            let covered_upto = self.known.get(dot.actor).max(context.get(dot.actor));
            return Err(UpdateError::Covered { dot, covered_upto });
        }
        let mut known = self.known.clone();
        known.merge(context);
        known.cover(DotRange { actor: dot.actor, after: self.nothing_issued_after(fresh, context), upto: dot.counter });
        // Keep version vectors bounded: assume that a write lost this many crashes ago has been repaired.
        while known.ranges_of(dot.actor).count() > limits::DOT_RANGES_PER_ACTOR_MAX {
            known.close_oldest_gap(dot.actor);
        }
        check_ranges(&known)?;

        self.known = known;
        if !context.is_empty() {
            self.remember_overwritten(context, version.request.map(|name| name.key));
            self.supersede(|live| context.covers(live));
        }
        self.live.insert(dot, version);
        self.settle_duplicates();
        self.assert_consistent();
        Ok(())
    }

    /// Returns the counter after which the actor of `fresh` has certainly issued no other dot for this key. Normally
    /// that is its last known dot. If the store may have lost dots, it is the counter just before `fresh`: a history
    /// that covered a lost dot would supersede that write unseen.
    fn nothing_issued_after(&self, fresh: FreshDot, context: &VersionVector) -> u64 {
        let dot = fresh.dot();
        let last = self.known.get(dot.actor).max(fresh.skipped());
        // The store may have held the key before, and have collected it or handed it off.
        let has_earlier_dot = last > 0;
        // Otherwise a later write may have reached other replicas, and been lost here in a crash.
        let has_lost_nothing_since = last >= fresh.remembered_after();
        // A client that has seen more of this actor's dots than its store proves that the store has lost some.
        let has_all_that_writer_saw = || self.known.descends_for(dot.actor, context);
        if has_earlier_dot && has_lost_nothing_since && has_all_that_writer_saw() {
            last.min(dot.counter - 1)
        } else {
            dot.counter - 1
        }
    }

    /// Supersedes the live versions for which `is_dead` holds. For versions below a GC watermark, which are known to be
    /// superseded although no set has their successor. Returns `true` if the set changed.
    pub(crate) fn supersede(&mut self, is_dead: impl Fn(Dot) -> bool) -> bool {
        let before = self.live.len();
        self.live.retain(|dot, _| !is_dead(dot));
        let changed = self.live.len() < before;
        if changed {
            self.scopes.retain(|dot, _| !is_dead(dot));
        }
        changed
    }

    /// Returns the causal context of a read of all live versions. A write with this context replaces exactly these
    /// versions.
    #[must_use]
    pub const fn context(&self) -> &VersionVector {
        &self.known
    }

    /// Returns the causal context for a single version: it covers `dot` and the superseded history, but not the
    /// siblings.
    #[must_use]
    pub(crate) fn context_of(&self, dot: Dot) -> VersionVector {
        let mut seen = self.known.clone();
        for (sibling, version) in self.live.iter().filter(|(sibling, _)| *sibling != dot) {
            seen.remove(sibling);
            // Another replica may hold the sibling under the dot of a duplicate.
            for duplicate in self.earlier_dots(version).filter(|duplicate| *duplicate != dot) {
                seen.remove(duplicate);
            }
        }
        if seen.len() > limits::ACTORS_MAX {
            // The gaps do not fit in a context, so cover only the version itself.
            seen = VersionVector::new();
            seen.insert(dot);
        }
        seen
    }

    /// Returns the dot's version, if it is live here.
    pub(crate) fn version(&self, dot: Dot) -> Option<&Version> {
        self.live.get(dot)
    }

    /// Returns `true` if the dot's version is live here.
    #[must_use]
    pub fn contains(&self, dot: Dot) -> bool {
        self.live.contains_key(dot)
    }

    /// Returns `true` if the dot is known to be superseded.
    #[must_use]
    pub fn is_covered(&self, dot: Dot) -> bool {
        self.known.covers(dot) && !self.contains(dot)
    }

    /// Returns the live versions, including tombstones, ordered by dot.
    pub fn live(&self) -> impl DoubleEndedIterator<Item = (Dot, &Version)> {
        self.live.iter()
    }

    /// Returns the number of live versions, including tombstones. The sibling limit applies to this number.
    #[must_use]
    pub fn len(&self) -> usize {
        self.live.len()
    }

    /// Returns the total size of the live values, members and fields, in bytes.
    #[must_use]
    pub fn value_bytes(&self) -> u64 {
        let bytes = self.live.values().map(|version| version.value.bytes());
        u64::try_from(bytes.sum::<usize>()).unwrap_or(u64::MAX)
    }

    /// Returns the memory of the live versions without their values, in bytes.
    pub(crate) fn record_bytes(&self) -> u64 {
        (self.len() * (size_of::<(Dot, Version)>() + size_of::<(Dot, Scope)>())) as u64
    }

    /// Returns `true` if no version is live: as far as this replica knows, the key was never written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.live.is_empty()
    }

    /// Clears the expiry time of values that have expired by `at`. Used only by a planted bug.
    #[cfg(feature = "planted")]
    pub(crate) fn revive(&mut self, at: WallTime) {
        for version in self.live.values_mut() {
            if let Content::Until(value, deadline) = &version.value
                && *deadline <= at
            {
                version.value = Content::Value(value.clone());
            }
        }
    }

    /// Returns the live versions that have a value, newest first. Equal values appear once, as the version that expires
    /// last, or else the newest. Call `expire` first to hide expired values from a reader.
    #[must_use]
    pub fn values(&self) -> Vec<(Dot, &Version)> {
        let mut values: Vec<_> = self.live().filter(|(_, version)| version.value.value().is_some()).collect();
        if values.len() < 2 {
            return values;
        }
        values.sort_unstable_by_key(|&(dot, version)| Reverse((version.stamp, &version.value, dot)));
        let expires_at = |version: &Version| version.value.expires_at().unwrap_or(WallTime(u64::MAX));
        let mut longest: BTreeMap<&Value, WallTime> = BTreeMap::new();
        for (_, version) in &values {
            if let Some(value) = version.value.value() {
                let longest = longest.entry(value).or_default();
                *longest = expires_at(version).max(*longest);
            }
        }
        values.retain(|(_, version)| {
            let value = version.value.value().expect("filtered to versions with a value");
            let is_longest = longest.get(value) == Some(&expires_at(version));
            // Removing the entry leaves out the older versions that expire at the same time.
            is_longest && longest.remove(value).is_some()
        });
        values
    }

    /// Returns the number of [`Self::values`].
    #[must_use]
    pub fn value_count(&self) -> usize {
        match self.live.values().filter(|version| version.value.value().is_some()).count() {
            count @ ..2 => count,
            _ => self.values().len(),
        }
    }

    /// Returns the live version with the greatest timestamp, possibly a tombstone: the winner under last-writer-wins.
    #[must_use]
    pub fn newest(&self) -> Option<(Dot, &Version)> {
        self.live().max_by_key(|&(dot, version)| (version, dot))
    }

    /// Returns the last-writer-wins view: the newest version, with all others superseded. For responses only; storing
    /// it would drop versions that no writer has seen.
    #[must_use]
    pub fn collapsed(&self) -> Self {
        let live = self.newest().map(|(dot, version)| (dot, version.clone())).into_iter().collect();
        Self { known: self.known.clone(), live, ..Self::new() }
    }

    /// Returns `true` if merging `other` would change neither the history nor the live versions. The idempotency keys
    /// of superseded versions may still differ.
    #[must_use]
    pub fn descends(&self, other: &Self) -> bool {
        if !self.known.descends(&other.known) {
            return false;
        }
        // Equal histories are not enough: the other set may know that a version which is live here is superseded.
        let has_superseded_version = self.dots_missing_from(other).any(|dot| other.known.covers(dot));
        if has_superseded_version {
            return false;
        }
        let may_have_duplicates = self.live.values().any(|version| version.request.is_some());
        if !may_have_duplicates {
            return true;
        }
        // `other` may show that a live version has a duplicate with a greater dot, or one that was overwritten.
        let mut merged = self.clone();
        merged.merge(other).is_ok() && merged.live.len() == self.live.len()
    }

    /// Compares two sets in the partial order of [`Self::descends`]. Returns `None` if they are concurrent.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn compare(&self, other: &Self) -> Option<core::cmp::Ordering> {
        use core::cmp::Ordering;

        match (self.descends(other), other.descends(self)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Greater),
            (false, true) => Some(Ordering::Less),
            (false, false) => None,
        }
    }

    /// Returns a digest of the sorted live dots for anti-entropy: 16 bytes of SHA-256. It depends neither on the
    /// retained history nor on the key.
    #[must_use]
    pub fn digest(&self) -> [u8; 16] {
        let mut hash = Sha256::new();
        for dot in self.live.keys() {
            hash.update(dot.actor.0.to_be_bytes());
            hash.update(dot.counter.to_be_bytes());
        }
        let digest = hash.finalize();
        *digest.first_chunk::<16>().expect("a SHA-256 has 32 bytes")
    }

    pub(super) fn assert_consistent(&self) {
        // Both are sorted, so one pass finds the range of each dot.
        let mut ranges = self.known.iter().peekable();
        for dot in self.live.keys() {
            while ranges.next_if(|range| (range.actor, range.upto) < (dot.actor, dot.counter)).is_some() {}
            let is_known = ranges.peek().is_some_and(|range| range.actor == dot.actor && range.after < dot.counter);
            assert!(is_known, "{dot:?} is live and not known");
        }
        for dot in self.past.keys() {
            assert!(self.known.covers(dot) && !self.live.contains_key(dot), "{dot:?} is remembered and not superseded");
        }
    }
}

fn check_ranges(known: &VersionVector) -> Result<(), SetLimit> {
    if known.len() > limits::ACTORS_MAX { Err(SetLimit::Spans { found: known.len() }) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
