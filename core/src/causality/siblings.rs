//! What one replica holds of one key: the versions that nobody who saw them has overwritten, and what is known to be
//! history. It never asks which version is newer to decide which one stays.
//!
//! For every dot of the key a set is in one of three states: it does not know the dot, the dot's version is live, or it has
//! been superseded. Only this way forward is possible, and a merge takes the later state of each dot. So merging is
//! commutative, associative and idempotent whatever the sets, and no order, repetition or loss of messages can make two
//! replicas differ for good (the causal replicated data types of Almeida, Shoker and Baquero, "Delta state replicated data
//! types", 2018).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest, Sha256};

use super::by_dot::ByDot;
use super::content::Content;
use super::requests::{Remembered, RequestName};
use super::{Dot, DotSpan, FreshDot, Malformed, Stamp, VersionVector};
use crate::limits;
use crate::time::WallTime;
use crate::value::Value;

/// One version of a key. The order is by stamp; a tie is broken by content, and a value is above a deletion.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// When it was written.
    pub stamp: Stamp,
    /// The value that was written, or the deletion.
    pub value: Content,
    /// What the client named the write with, so that a retry is the same write.
    pub request: Option<RequestName>,
}

impl Version {
    /// Takes in another version with the same dot. Says whether anything changed here.
    fn join(&mut self, other: &Self) -> bool {
        let is_less = (self.stamp, &self.value) < (other.stamp, &other.value);
        if is_less {
            self.stamp = other.stamp;
            self.value.clone_from(&other.value);
        }
        let request = self.request.max(other.request);
        let is_named_anew = request != self.request;
        self.request = request;
        is_less || is_named_anew
    }
}

/// A set that would be larger than any honest one. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetLimit {
    /// It would have too many spans.
    #[error("a sibling set of {found} spans: there may be {}", limits::ACTORS_MAX)]
    Spans {
        /// Spans it would have.
        found: usize,
    },
    /// It would have too many live versions.
    #[error("a sibling set of {found} live versions: there may be {}", limits::SIBLINGS_WIRE_MAX)]
    Siblings {
        /// Versions it would have.
        found: usize,
    },
    /// It would remember too many names of superseded versions.
    #[error("a sibling set that remembers {found} requests: there may be {}", limits::REQUESTS_WIRE_MAX)]
    Requests {
        /// Names it would remember.
        found: usize,
    },
}

/// Why a write was not accepted under its dot. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError {
    /// A dot that was thought fresh is covered already: a context or a peer claims it. The write needs another dot.
    #[error("dot {dot} is already covered: the write needs one above {covered_upto}")]
    Covered {
        /// The dot.
        dot: Dot,
        /// The greatest counter of its actor that is covered: the floor for [`super::Issuer::next`].
        covered_upto: u64,
    },
    /// The context brings too many spans.
    #[error(transparent)]
    Limit(#[from] SetLimit),
}

/// The siblings of one key at one replica. Equal sets know and hold the same.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SiblingSet {
    /// Every dot of the key that this set has heard of, live or superseded.
    pub(super) known: VersionVector,
    /// The versions that nothing known has superseded. Their dots are known.
    pub(super) live: ByDot<Version>,
    /// The names of superseded versions. Their dots are known and not live.
    pub(super) past: ByDot<Remembered>,
}

impl SiblingSet {
    /// The set of a key that was never written.
    #[must_use]
    pub const fn new() -> Self {
        Self { known: VersionVector::new(), live: ByDot::new(), past: ByDot::new() }
    }

    /// The set that a reader was shown: these versions, and what its context covers. For judging answers, not for stores.
    #[cfg(feature = "sim")]
    pub(crate) fn shown(mut known: VersionVector, versions: impl IntoIterator<Item = (Dot, Version)>) -> Self {
        let mut live = ByDot::new();
        for (dot, version) in versions {
            known.insert(dot);
            live.insert(dot, version);
        }
        Self { known, live, past: ByDot::new() }
    }

    /// The merge of all sets; one that no honest node sends is left out.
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

    /// Takes in what another replica holds. Says whether anything changed here. Of versions that are one write under several
    /// dots one stays.
    ///
    /// Two versions with the same dot are a broken promise; the greater one stays, so that even then all replicas agree.
    ///
    /// # Errors
    /// [`SetLimit`] when the two together are more than any honest set is. Nothing was changed.
    pub fn merge(&mut self, other: &Self) -> Result<bool, SetLimit> {
        if self.known.len() + other.known.len() > limits::ACTORS_MAX {
            let mut known = self.known.clone();
            known.merge(&other.known);
            check_spans(&known)?;
        }
        let adopted = other.live.keys().filter(|dot| !self.known.covers(*dot)).count();
        let kept = self.live.keys().filter(|dot| !other.is_covered(*dot)).count();
        if adopted > 0 && kept + adopted > limits::SIBLINGS_WIRE_MAX {
            return Err(SetLimit::Siblings { found: kept + adopted });
        }
        let past = self.merged_past(other);
        if past.len() > limits::REQUESTS_WIRE_MAX {
            return Err(SetLimit::Requests { found: past.len() });
        }

        let mut changed = kept < self.live.len();
        self.live.retain(|dot, _| !other.is_covered(dot));
        for (dot, version) in other.live.iter() {
            match self.live.get_mut(dot) {
                Some(own) => changed |= own.join(version),
                None if !self.known.covers(dot) => self.live.insert(dot, version.clone()),
                None => {}
            }
        }
        changed |= self.known.merge(&other.known);
        let past_before = core::mem::replace(&mut self.past, past);
        self.settle_duplicates();
        self.assert_consistent();
        Ok(changed || self.past != past_before)
    }

    /// Accepts a write at the actor's own store: what the context covers is superseded, here now and elsewhere when it
    /// arrives there, and the version is live under its dot. Everything else stays as a sibling.
    ///
    /// # Errors
    /// [`UpdateError`]. Nothing was changed.
    ///
    /// # Panics
    /// When the version has the name of a write that is here already and that it does not replace: that one is to be found
    /// first, with [`SiblingSet::find_request`].
    pub fn update(&mut self, context: &VersionVector, fresh: FreshDot, version: Version) -> Result<(), UpdateError> {
        let dot = fresh.dot();
        let again = version.request.and_then(|request| self.find_request(request.key));
        let again = again.filter(|other| !context.covers(*other));
        assert!(again.is_none(), "the write is here already, as {again:?}");
        if self.known.covers(dot) || context.covers(dot) {
            let covered_upto = self.known.get(dot.actor).max(context.get(dot.actor));
            return Err(UpdateError::Covered { dot, covered_upto });
        }
        let mut known = self.known.clone();
        known.merge(context);
        known.cover(DotSpan { actor: dot.actor, after: self.nothing_issued_after(fresh, context), upto: dot.counter });
        // So that clocks stay bounded: a loss that is so many crashes old is taken for repaired.
        while known.spans_of(dot.actor).count() > limits::SPANS_PER_ACTOR_MAX {
            known.close_oldest_gap(dot.actor);
        }
        check_spans(&known)?;

        self.known = known;
        self.remember_overwritten(context, version.request.map(|name| name.key));
        self.live.retain(|live, _| !context.covers(live));
        self.live.insert(dot, version);
        self.settle_duplicates();
        self.assert_consistent();
        Ok(())
    }

    /// The counter after which the actor of a fresh dot has surely issued no other one for this key: its last one here;
    /// but only the counter before, if the store may have forgotten some: it lost its tail in a crash since then, it does
    /// not have the key at all, or the writer has seen dots of this actor that the store does not know.
    fn nothing_issued_after(&self, fresh: FreshDot, context: &VersionVector) -> u64 {
        let dot = fresh.dot();
        let last = self.known.get(dot.actor);
        let whole = last > 0 && last >= fresh.remembered_after() && self.known.descends_for(dot.actor, context);
        if whole { last.min(dot.counter - 1) } else { dot.counter - 1 }
    }

    /// Takes versions for superseded that are known to be so without a successor in any set: they lie below a floor. Says
    /// whether anything changed.
    pub fn bury(&mut self, is_dead: impl Fn(Dot) -> bool) -> bool {
        let before = self.live.len();
        self.live.retain(|dot, _| !is_dead(dot));
        self.live.len() < before
    }

    /// Everything this set has heard of: what a reader of all its live versions has seen. A write with it as its context
    /// replaces exactly these versions.
    #[must_use]
    pub const fn context(&self) -> &VersionVector {
        &self.known
    }

    /// What somebody has seen who is told of this one version: it, and what is superseded anyway; not its siblings.
    #[must_use]
    pub fn context_of(&self, dot: Dot) -> VersionVector {
        let mut seen = self.known.clone();
        for (sibling, version) in self.live.iter().filter(|(sibling, _)| *sibling != dot) {
            seen.remove(sibling);
            self.earlier_dots(version).filter(|earlier| *earlier != dot).for_each(|earlier| _ = seen.remove(earlier));
        }
        if seen.len() > limits::ACTORS_MAX {
            // So many holes that no context could say them: then only the version itself.
            seen = VersionVector::new();
            seen.insert(dot);
        }
        seen
    }

    /// Whether the dot's version is live here.
    #[must_use]
    pub fn contains(&self, dot: Dot) -> bool {
        self.live.contains_key(dot)
    }

    /// Whether the dot is known here to be superseded.
    #[must_use]
    pub fn is_covered(&self, dot: Dot) -> bool {
        self.known.covers(dot) && !self.contains(dot)
    }

    /// The live versions, deletions among them, in the order of their dots.
    pub fn live(&self) -> impl DoubleEndedIterator<Item = (Dot, &Version)> {
        self.live.iter()
    }

    /// How many versions are live, deletions among them: what the limit on siblings counts.
    #[must_use]
    pub fn len(&self) -> usize {
        self.live.len()
    }

    /// How many bytes the live values have.
    #[must_use]
    pub fn value_bytes(&self) -> u64 {
        let bytes = self.live.values().filter_map(|version| version.value.value()).map(|value| value.bytes.len());
        u64::try_from(bytes.sum::<usize>()).unwrap_or(u64::MAX)
    }

    /// Whether no version is live: the key was never written, as far as is known here.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.live.is_empty()
    }

    /// Whether the key was written and only deletions are left.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        !self.is_empty() && self.live.values().all(|version| version.value == Content::Deleted)
    }

    /// True if the key was written and a reader would be shown nothing of it at a time: only deletions are left, and values
    /// whose deadlines have come.
    #[must_use]
    pub fn is_over(&self, at: WallTime) -> bool {
        !self.is_empty() && self.live.values().all(|version| version.value.is_over(at))
    }

    /// The last deadline of the live versions, if at least one has a deadline and no value stays for ever.
    #[must_use]
    pub fn ends_at(&self) -> Option<WallTime> {
        let stays = |version: &Version| matches!(version.value, Content::Value(_));
        let deadlines = self.live.values().filter_map(|version| version.value.deadline());
        deadlines.max().filter(|_| !self.live.values().any(stays))
    }

    /// Drops the values whose deadlines have come at a time; their versions stay live. Says whether there were any.
    pub fn end(&mut self, at: WallTime) -> bool {
        let mut changed = false;
        self.live.retain(|_, version| {
            changed |= version.value.end(at);
            true
        });
        changed
    }

    /// Takes the deadlines away that have come at a time. For a planted bug alone.
    pub(crate) fn revive(&mut self, at: WallTime) {
        self.live.retain(|_, version| {
            if let Content::Until(value, deadline) = &version.value
                && *deadline <= at
            {
                version.value = Content::Value(value.clone());
            }
            true
        });
    }

    /// True if the value of a live version was dropped, though its deadline has not come at a time.
    #[must_use]
    pub fn lacks_value(&self, at: WallTime) -> bool {
        self.live.values().any(|version| matches!(version.value, Content::Ended(deadline) if deadline > at))
    }

    /// The live versions that have a value, newest first. Of equal values there is only the one that stays longest, or else
    /// the newest. A reader is shown them once [`Self::end`] has dropped the values whose deadlines have come.
    #[must_use]
    pub fn values(&self) -> Vec<(Dot, &Version)> {
        let mut values: Vec<_> = self.live().filter(|(_, version)| version.value.value().is_some()).collect();
        if values.len() < 2 {
            return values;
        }
        values.sort_unstable_by_key(|&(dot, version)| Reverse((version.stamp, &version.value, dot)));
        let stays_until = |version: &Version| version.value.deadline().unwrap_or(WallTime(u64::MAX));
        let mut longest: BTreeMap<&Value, WallTime> = BTreeMap::new();
        for (_, version) in &values {
            let longest = version.value.value().map(|value| longest.entry(value).or_default());
            longest.into_iter().for_each(|longest| *longest = stays_until(version).max(*longest));
        }
        values.retain(|(_, version)| {
            let value = version.value.value().expect("only values were chosen");
            let is_longest = longest.get(value) == Some(&stays_until(version));
            is_longest && longest.remove(value).is_some()
        });
        values
    }

    /// The number of [`Self::values`].
    #[must_use]
    pub fn value_count(&self) -> usize {
        match self.live.values().filter(|version| version.value.value().is_some()).count() {
            count @ ..2 => count,
            _ => self.values().len(),
        }
    }

    /// The newest live version by its stamp, be it a deletion: what is left where the last writer wins.
    #[must_use]
    pub fn newest(&self) -> Option<(Dot, &Version)> {
        self.live().max_by_key(|&(dot, version)| (version, dot))
    }

    /// What is left of it where the last writer wins: the newest version, and all others taken for replaced. Only for showing:
    /// a store that kept this would lose what nobody has seen.
    #[must_use]
    pub fn collapsed(&self) -> Self {
        let live = self.newest().map(|(dot, version)| (dot, version.clone())).into_iter().collect();
        Self { known: self.known.clone(), live, past: ByDot::new() }
    }

    /// Whether this set has everything that the other one has: merging that one would change neither what is known nor what
    /// is live. Names of superseded versions may still differ.
    #[must_use]
    pub fn descends(&self, other: &Self) -> bool {
        let has_all = self.known.descends(&other.known)
            && self.live.keys().all(|dot| other.live.contains_key(dot) || !other.known.covers(dot));
        if !has_all || self.live.values().all(|version| version.request.is_none()) {
            return has_all;
        }
        // The other one may know that a live version here is there under a greater dot, or was overwritten under another.
        let mut merged = self.clone();
        merged.merge(other).is_ok() && merged.live.len() == self.live.len()
    }

    /// How the two are ordered: greater is who has everything of the other and more; none if each has something that the
    /// other has not.
    #[must_use]
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self.descends(other), other.descends(self)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Greater),
            (false, true) => Some(Ordering::Less),
            (false, false) => None,
        }
    }

    /// A hash of the live dots in their order, for comparing replicas: 16 bytes of SHA-256. It does not depend on how much
    /// history a replica still knows, and says nothing of the key.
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
        for dot in self.live.keys() {
            assert!(self.known.covers(dot), "{dot:?} is live and not known");
        }
        for dot in self.past.keys() {
            assert!(self.known.covers(dot) && !self.live.contains_key(dot), "{dot:?} is remembered and not superseded");
        }
    }
}

#[cfg(test)]
impl SiblingSet {
    /// A set with all that there can be in one: a value, a deletion, and versions that stopped being live in either way.
    pub(crate) fn example() -> Self {
        use super::requests::Fate;
        use crate::id::{ActorId, RequestKey};

        let mut known = VersionVector::new();
        known.cover(DotSpan { actor: ActorId(1), after: 0, upto: 6 });
        let name = |counter| RequestName::new(RequestKey(u128::from(counter)), &VersionVector::new());
        let stamp = Stamp { wall_ms: 1, logical: 1 };
        let version = |counter, value| (0, counter, Version { stamp, value, request: Some(name(counter)) });
        let (value, deadline) = (Value::json("1"), WallTime(1));
        let contents = [
            Content::Value(value.clone()),
            Content::Deleted,
            Content::Until(value, deadline),
            Content::Ended(deadline),
        ];
        let live = (3..).zip(contents).map(|(counter, value)| version(counter, value)).collect();
        let past = [(1, Fate::Superseded), (2, Fate::Overwritten)].map(|(counter, fate)| {
            (Dot { actor: ActorId(1), counter }, Remembered { name: name(counter), fate, noticed_ms: 1 })
        });
        Self::try_from(Wire { known, live, past: Vec::from(past) }).expect("a good set")
    }
}

fn check_spans(known: &VersionVector) -> Result<(), SetLimit> {
    if known.len() > limits::ACTORS_MAX { Err(SetLimit::Spans { found: known.len() }) } else { Ok(()) }
}

/// A set as it is stored and travels: a live dot is named by the span that covers it and its number in that span.
#[derive(Serialize, Deserialize)]
struct Wire<K = VersionVector, L = Vec<(u32, u64, Version)>, P = Vec<(Dot, Remembered)>> {
    known: K,
    live: L,
    past: P,
}

/// The live versions of a set, which are written without a list in between.
struct Live<'a>(&'a SiblingSet);

impl Serialize for Live<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut spans = self.0.known.iter().zip(0_u32..).peekable();
        serializer.collect_seq(self.0.live.iter().map(|(dot, version)| {
            // Both are in order: the span is that of the last dot, or a later one.
            while spans.next_if(|(span, _)| (span.actor, span.upto) < (dot.actor, dot.counter)).is_some() {}
            let (span, index) = spans.peek().filter(|(span, _)| span.actor == dot.actor).expect("a live dot is known");
            (*index, dot.counter - span.after, version)
        }))
    }
}

impl Serialize for SiblingSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Wire { known: &self.known, live: Live(self), past: self.past.as_slice() }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for SiblingSet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let wire: Wire = Wire::deserialize(deserializer)?;
        Self::try_from(wire).map_err(serde::de::Error::custom)
    }
}

impl TryFrom<Wire> for SiblingSet {
    type Error = Malformed;

    fn try_from(wire: Wire) -> Result<Self, Malformed> {
        if wire.live.len() > limits::SIBLINGS_WIRE_MAX {
            return Err(Malformed::SiblingCount { found: wire.live.len() });
        }
        if wire.past.len() > limits::REQUESTS_WIRE_MAX {
            return Err(Malformed::RequestCount { found: wire.past.len() });
        }
        let mut live = ByDot::with_capacity(wire.live.len());
        for (index, offset, version) in wire.live {
            let span = usize::try_from(index).ok().and_then(|index| wire.known.iter().nth(index));
            let Some(span) = span.filter(|span| 0 < offset && offset <= span.upto - span.after) else {
                return Err(Malformed::UnknownDot { span: index, offset });
            };
            let dot = Dot { actor: span.actor, counter: span.after + offset };
            if live.keys().next_back().is_some_and(|last| last >= dot) {
                return Err(Malformed::DotOrder { dot });
            }
            if let Some(value) = version.value.value()
                && value.bytes.len() > limits::VALUE_BYTES_MAX
            {
                return Err(Malformed::ValueLength { length: value.bytes.len() });
            }
            live.insert(dot, version);
        }
        let mut past = ByDot::with_capacity(wire.past.len());
        for (dot, remembered) in wire.past {
            if !wire.known.covers(dot) || live.contains_key(dot) {
                return Err(Malformed::NotSuperseded { dot });
            }
            if past.keys().next_back().is_some_and(|last| last >= dot) {
                return Err(Malformed::DotOrder { dot });
            }
            past.insert(dot, remembered);
        }
        let mut set = Self { known: wire.known, live, past };
        set.settle_duplicates();
        Ok(set)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec;

    use proptest::prelude::*;

    use super::super::requests::Fate;
    use super::*;
    use crate::id::{ActorId, RequestKey};

    const A: ActorId = ActorId(1);
    const B: ActorId = ActorId(2);

    fn version(wall_ms: u64, value: Option<&str>) -> Version {
        let value = value.map(|text| Value::json(alloc::string::String::from(text)));
        Version { stamp: Stamp { wall_ms, logical: 0 }, value: value.into(), request: None }
    }

    /// A set that knows the spans and has these dots live, whatever their history.
    fn set(known: &[(ActorId, u64, u64)], live: Vec<(Dot, Version)>) -> SiblingSet {
        let mut vector = VersionVector::new();
        for &(actor, after, upto) in known {
            vector.cover(DotSpan { actor, after, upto });
        }
        let live = live.into_iter().filter(|(dot, _)| vector.covers(*dot)).collect();
        SiblingSet { known: vector, live, past: ByDot::new() }
    }

    fn dot(actor: ActorId, counter: u64) -> Dot {
        Dot { actor, counter }
    }

    /// A dot has one name wherever it is seen; some have none, and some share theirs.
    fn name_of(dot: Dot) -> Option<RequestName> {
        let number = u128::from(dot.counter % 4);
        (number > 0).then(|| RequestName::new(RequestKey(number), &VersionVector::new()))
    }

    fn any_content() -> impl Strategy<Value = Content> {
        let value = prop::option::of("[ab]").prop_map(|text| text.map(Value::json));
        (value, prop::option::of(0_u64..4)).prop_map(|(value, deadline)| match (value, deadline.map(WallTime)) {
            (Some(value), deadline) => Content::new(value, deadline),
            (None, Some(deadline)) => Content::Ended(deadline),
            (None, None) => Content::Deleted,
        })
    }

    /// Any sets at all, also such as no schedule leads to, and with different versions under one dot.
    fn any_set() -> impl Strategy<Value = SiblingSet> {
        let actor = || prop::sample::select(vec![A, B]);
        let spans = prop::collection::vec((actor(), 0_u64..8, 1_u64..4), 0..5);
        let live = prop::collection::vec((actor(), 1_u64..10, 0_u64..3, any_content()), 0..8);
        let past = prop::collection::vec((actor(), 1_u64..10, any::<bool>(), 0_u64..3), 0..6);
        (spans, live, past).prop_map(|(spans, live, past)| {
            let spans: Vec<_> = spans.into_iter().map(|(actor, after, count)| (actor, after, after + count)).collect();
            let live = live.into_iter().map(|(actor, counter, wall, value)| {
                let dot = dot(actor, counter);
                (dot, Version { value, request: name_of(dot), ..version(wall, None) })
            });
            let mut set = set(&spans, live.collect());
            for (actor, counter, overwritten, noticed_ms) in past {
                let dot = dot(actor, counter);
                if let Some(name) = name_of(dot).filter(|_| set.is_covered(dot)) {
                    let fate = if overwritten { Fate::Overwritten } else { Fate::Superseded };
                    set.past.insert(dot, Remembered { name, fate, noticed_ms });
                }
            }
            set.settle_duplicates();
            set
        })
    }

    fn merged(one: &SiblingSet, other: &SiblingSet) -> SiblingSet {
        let mut merged = one.clone();
        let changed = merged.merge(other).expect("few spans");
        assert_eq!(changed, merged != *one, "a merge says whether it changed anything");
        merged
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

        #[test]
        fn merging_is_commutative_associative_and_idempotent(a in any_set(), b in any_set(), c in any_set()) {
            prop_assert_eq!(merged(&a, &b), merged(&b, &a));
            prop_assert_eq!(merged(&merged(&a, &b), &c), merged(&a, &merged(&b, &c)));
            prop_assert_eq!(merged(&a, &a), a.clone());
            prop_assert_eq!(merged(&merged(&a, &b), &b), merged(&a, &b));
        }

        #[test]
        fn the_order_of_sets_is_that_of_merging(a in any_set(), b in any_set()) {
            // Names are no part of the order.
            let dots = |set: &SiblingSet| (set.known.clone(), set.live.keys().collect::<Vec<_>>());
            let ab = merged(&a, &b);
            prop_assert_eq!(a.descends(&b), dots(&ab) == dots(&a));
            prop_assert!(ab.descends(&a) && ab.descends(&b));
            let expected = match (dots(&ab) == dots(&a), dots(&ab) == dots(&b)) {
                (true, true) => Some(Ordering::Equal),
                (true, false) => Some(Ordering::Greater),
                (false, true) => Some(Ordering::Less),
                (false, false) => None,
            };
            prop_assert_eq!(a.compare(&b), expected);
        }

        /// Naively: of each value that has not ended, the version that stays longest, or else the newest.
        #[test]
        fn readers_are_shown_each_value_for_as_long_as_it_stays(set in any_set(), now in 0_u64..5) {
            let mut left = set.clone();
            left.end(WallTime(now));
            let stays = |version: &Version| version.value.deadline().map_or(u64::MAX, |deadline| deadline.0);
            let mut expected = Vec::new();
            for text in ["a", "b"] {
                let has_it = |version: &&Version| version.value.value() == Some(&Value::json(text));
                let versions = set.live().map(|(_, version)| version).filter(has_it);
                let longest = versions.filter(|version| stays(version) > now).max_by_key(|one| (stays(one), one.stamp));
                expected.extend(longest.map(|version| (stays(version), version.stamp, text)));
            }
            expected.sort_unstable();
            let shown = left.values();
            prop_assert!(shown.is_sorted_by_key(|(_, version)| Reverse(version.stamp)), "newest first");
            let text = |version: &Version| core::str::from_utf8(&version.value.value().unwrap().bytes).unwrap().to_string();
            let mut found: Vec<_> =
                shown.iter().map(|(_, version)| (stays(version), version.stamp, text(version))).collect();
            found.sort_unstable();
            prop_assert!(found.iter().map(|(at, stamp, text)| (*at, *stamp, &text[..])).eq(expected));
        }

        #[test]
        fn dropping_values_changes_no_digest_and_a_merge_brings_them_back(set in any_set(), now in 0_u64..5) {
            let mut left = set.clone();
            let changed = left.end(WallTime(now));
            prop_assert_eq!(left.digest(), set.digest());
            prop_assert_eq!(changed, left != set);
            prop_assert_eq!(merged(&left, &set), set);
        }

        #[test]
        fn what_is_written_is_what_is_read(set in any_set()) {
            let wire = postcard::to_allocvec(&set).expect("serializes");
            prop_assert_eq!(postcard::from_bytes::<SiblingSet>(&wire).expect("parses"), set.clone());
            let text = serde_json::to_string(&set).expect("serializes");
            prop_assert_eq!(serde_json::from_str::<SiblingSet>(&text).expect("parses"), set);
        }

        #[test]
        fn hostile_bytes_make_no_set_that_breaks_its_promises(
            set in any_set(),
            cut in any::<prop::sample::Index>(),
            flips in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        ) {
            let mut wire = postcard::to_allocvec(&set).expect("serializes");
            let short = &wire[..cut.index(wire.len())];
            prop_assert!(postcard::from_bytes::<SiblingSet>(short).is_err(), "every byte is needed");
            for (at, bits) in flips {
                let at = at.index(wire.len());
                wire[at] ^= bits;
            }
            if let Ok(read) = postcard::from_bytes::<SiblingSet>(&wire) {
                read.assert_consistent();
                let again = postcard::to_allocvec(&read).expect("serializes");
                prop_assert_eq!(postcard::from_bytes::<SiblingSet>(&again).expect("parses"), read);
            }
        }
    }

    #[test]
    fn malformed_sets_are_refused() {
        let known = set(&[(A, 4, 6), (B, 0, 1)], Vec::new()).known;
        let live = |dots: &[(u32, u64)]| {
            let live = dots.iter().map(|&(span, offset)| (span, offset, version(1, None))).collect();
            SiblingSet::try_from(Wire { known: known.clone(), live, past: Vec::new() })
        };
        assert_eq!(
            live(&[(0, 1), (0, 2), (1, 1)]).map(|set| set.live().map(|(dot, _)| dot).collect()),
            Ok(vec![dot(A, 5), dot(A, 6), dot(B, 1)])
        );
        for (dots, expected) in [
            (&[(0, 0)][..], Malformed::UnknownDot { span: 0, offset: 0 }),
            (&[(0, 3)], Malformed::UnknownDot { span: 0, offset: 3 }),
            (&[(2, 1)], Malformed::UnknownDot { span: 2, offset: 1 }),
            (&[(0, u64::MAX)], Malformed::UnknownDot { span: 0, offset: u64::MAX }),
            (&[(0, 1), (0, 1)], Malformed::DotOrder { dot: dot(A, 5) }),
            (&[(1, 1), (0, 1)], Malformed::DotOrder { dot: dot(A, 5) }),
        ] {
            assert_eq!(live(dots), Err(expected), "{dots:?}");
        }
    }

    #[test]
    fn names_from_outside_are_of_superseded_versions_in_order_and_bounded() {
        let known = set(&[(A, 0, 20_000)], Vec::new()).known;
        let past = |dots: &[u64]| {
            let name = RequestName::new(RequestKey(1), &VersionVector::new());
            let remembered = Remembered { name, fate: Fate::Superseded, noticed_ms: 0 };
            let past = dots.iter().map(|counter| (dot(A, *counter), remembered)).collect();
            SiblingSet::try_from(Wire { known: known.clone(), live: vec![(0, 3, version(1, None))], past })
        };
        assert!(past(&[1, 2, 4]).is_ok());
        assert_eq!(past(&[2, 1]), Err(Malformed::DotOrder { dot: dot(A, 1) }));
        for counter in [3, 0, 20_001] {
            assert_eq!(past(&[counter]), Err(Malformed::NotSuperseded { dot: dot(A, counter) }));
        }
        let many: Vec<u64> = (4..=10_004).collect();
        assert!(past(&many[1..]).is_ok());
        assert_eq!(past(&many), Err(Malformed::RequestCount { found: 10_001 }));
    }

    #[test]
    fn sets_from_outside_are_bounded() {
        let mut known = VersionVector::new();
        known.cover(DotSpan { actor: A, after: 0, upto: 20_000 });
        let live = |count| (1..=count).map(|offset| (0, offset, version(1, None))).collect();
        assert!(SiblingSet::try_from(Wire { known: known.clone(), live: live(10_000), past: Vec::new() }).is_ok());
        let many = SiblingSet::try_from(Wire { known: known.clone(), live: live(10_001), past: Vec::new() });
        assert_eq!(many, Err(Malformed::SiblingCount { found: 10_001 }));

        let bytes = vec![0; limits::VALUE_BYTES_MAX + 1];
        let large = Version { value: Content::Value(Value::json(bytes)), ..version(1, None) };
        let large = SiblingSet::try_from(Wire { known, live: vec![(0, 1, large)], past: Vec::new() });
        assert_eq!(large, Err(Malformed::ValueLength { length: limits::VALUE_BYTES_MAX + 1 }));
    }

    #[test]
    fn a_merge_never_makes_a_set_that_cannot_be_read_again() {
        let of = |actors: core::ops::Range<u128>| {
            let spans: Vec<_> = actors.map(|actor| (ActorId(actor), 0, 1)).collect();
            set(&spans, vec![(dot(spans[0].0, 1), version(1, None))])
        };
        let mut half = of(0..500);
        assert_eq!(half.merge(&of(500..1_000)), Ok(true));
        let before = half.clone();
        assert_eq!(half.merge(&of(1_000..1_001)), Err(SetLimit::Spans { found: 1_001 }));
        assert_eq!(half, before);
    }

    #[test]
    fn readers_are_shown_each_value_once_and_no_deletion() {
        let live = vec![
            (dot(A, 1), version(10, Some("1"))),
            (dot(A, 2), version(30, Some("2"))),
            (dot(A, 3), version(40, None)),
            (dot(B, 1), version(20, Some("1"))),
            (dot(B, 2), version(5, Some("3"))),
        ];
        let set = set(&[(A, 0, 3), (B, 0, 2)], live);
        let shown: Vec<_> = set.values().into_iter().map(|(dot, _)| dot).collect();
        assert_eq!(shown, [dot(A, 2), dot(B, 1), dot(B, 2)]);
        assert_eq!(set.newest().map(|(dot, _)| dot), Some(dot(A, 3)));
        assert_eq!(set.len(), 5);
        assert!(!set.is_deleted() && !set.is_empty());
    }

    #[test]
    fn at_the_same_time_a_value_is_newer_than_a_deletion() {
        let set =
            set(&[(A, 0, 1), (B, 0, 1)], vec![(dot(A, 1), version(10, Some("1"))), (dot(B, 1), version(10, None))]);
        assert_eq!(set.newest().map(|(dot, _)| dot), Some(dot(A, 1)));
    }

    #[test]
    fn whoever_is_told_of_one_version_has_not_seen_its_siblings() {
        let live = vec![(dot(A, 2), version(10, Some("1"))), (dot(A, 3), version(20, Some("2")))];
        let set = set(&[(A, 0, 3), (B, 0, 4)], live);
        let seen = set.context_of(dot(A, 2));
        let expected = [(A, 0, 2), (B, 0, 4)].map(|(actor, after, upto)| DotSpan { actor, after, upto });
        assert_eq!(seen.iter().collect::<Vec<_>>(), expected);
        assert_eq!(set.context_of(dot(B, 1)).get(A), 1, "of a superseded one, neither of the two");
    }

    #[test]
    fn the_last_writer_is_the_newest_and_no_context_is_lost() {
        let live = vec![(dot(A, 1), version(10, Some("1"))), (dot(B, 1), version(20, None))];
        let both = set(&[(A, 0, 1), (B, 0, 1)], live);
        let collapsed = both.collapsed();
        assert_eq!(collapsed.live().map(|(dot, _)| dot).collect::<Vec<_>>(), [dot(B, 1)]);
        assert!(collapsed.is_deleted(), "a deletion wins as well");
        assert_eq!(collapsed.context(), both.context());
    }

    #[test]
    fn deleted_is_not_the_same_as_never_written() {
        let never = SiblingSet::new();
        assert!(never.is_empty() && !never.is_deleted() && never.context().is_empty());
        let deleted = set(&[(A, 0, 1)], vec![(dot(A, 1), version(1, None))]);
        assert!(!deleted.is_empty() && deleted.is_deleted() && deleted.values().is_empty());
    }

    #[test]
    fn a_digest_follows_the_live_dots_alone() {
        let live = |counter| vec![(dot(A, counter), version(1, Some("1")))];
        let one = set(&[(A, 0, 2)], live(2));
        assert_eq!(one.digest(), set(&[(A, 1, 2), (B, 0, 7)], live(2)).digest());
        assert_ne!(one.digest(), set(&[(A, 0, 2)], live(1)).digest());
        assert_ne!(one.digest(), SiblingSet::new().digest());
    }
}
