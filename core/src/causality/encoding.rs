//! The storage and wire format of a sibling set, and the validation of decoded ones.

use alloc::vec::Vec;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::by_dot::ByDot;
use super::idempotency_key::{IdempotencyKey, Remembered};
use super::{
    Content, Counter, Dot, Latest, Malformed, Part, Scope, SiblingSet, Step, Timestamp, Version, VersionVector,
};
use crate::limits;
use crate::time::WallTime;
use crate::value::Value;

/// A [`Version`] with its scope. Without one, the two are encoded alike.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredVersion<V = Value, P = Part, S = Scope, C = Counter, D = Vec<Step>> {
    timestamp: Timestamp,
    value: StoredContent<V, P, S, C, D>,
    request: Option<IdempotencyKey>,
}

/// The stored form of a [`Content`] and its scope. The later variants hold what most versions lack, so that it costs
/// them no bytes.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Content")]
enum StoredContent<V, P, S, C, D> {
    Deleted,
    Value(V),
    Until(V, WallTime),
    Ended(WallTime),
    Part(P),
    /// A part, or else a tombstone.
    Scoped(S, Option<P>),
    Runs(C, Vec<Option<Latest>>),
    DatedRuns(C, Vec<Option<Latest>>, Vec<D>),
}

impl<'a> StoredVersion<&'a Value, &'a Part, &'a Scope, &'a Counter, &'a [Step]> {
    fn of(version: &'a Version, scope: Option<&'a Scope>) -> Self {
        let value = match (&version.value, scope) {
            (Content::Value(value), _) => StoredContent::Value(value),
            (Content::Until(value, at), _) => StoredContent::Until(value, *at),
            (Content::Ended(at), _) => StoredContent::Ended(*at),
            (Content::Part(Part::Counter(counter)), _) if counter.has_dates() => {
                StoredContent::DatedRuns(counter, counter.latest().collect(), counter.dates().collect())
            }
            (Content::Part(Part::Counter(counter)), _) if counter.latest().any(|latest| latest.is_some()) => {
                StoredContent::Runs(counter, counter.latest().collect())
            }
            (content, Some(scope)) => StoredContent::Scoped(scope, content.part()),
            (Content::Deleted, None) => StoredContent::Deleted,
            (Content::Part(part), None) => StoredContent::Part(part),
        };
        Self { timestamp: version.stamp, value, request: version.request }
    }
}

impl StoredVersion {
    fn split(self) -> (Version, Option<Scope>) {
        let (value, scope) = match self.value {
            StoredContent::Deleted => (Content::Deleted, None),
            StoredContent::Value(value) => (Content::Value(value), None),
            StoredContent::Until(value, at) => (Content::Until(value, at), None),
            StoredContent::Ended(at) => (Content::Ended(at), None),
            StoredContent::Part(part) => (Content::Part(part), None),
            StoredContent::Scoped(scope, part) => (part.map_or(Content::Deleted, Content::Part), Some(scope)),
            StoredContent::Runs(counter, latest) => (Content::Part(Part::Counter(counter.with_latest(latest))), None),
            StoredContent::DatedRuns(counter, latest, dates) => {
                (Content::Part(Part::Counter(counter.with_latest(latest).with_dates(dates))), None)
            }
        };
        (Version { stamp: self.timestamp, value, request: self.request }, scope)
    }
}

/// A set. A live dot is encoded as the index of its range and its offset in that range.
#[derive(Serialize, Deserialize)]
pub(super) struct Wire<K = VersionVector, L = Vec<(u32, u64, StoredVersion)>, P = Vec<(Dot, Remembered)>> {
    pub(super) known: K,
    pub(super) live: L,
    pub(super) past: P,
}

/// Serialises the live versions of a set without an intermediate vector.
struct Live<'a>(&'a SiblingSet);

impl Serialize for Live<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut ranges = self.0.known.iter().zip(0_u32..).peekable();
        serializer.collect_seq(self.0.scoped().map(|(dot, version, scope)| {
            // Both are sorted, so the range is the previous dot's or a later one.
            while ranges.next_if(|(range, _)| (range.actor, range.upto) < (dot.actor, dot.counter)).is_some() {}
            let (range, index) =
                ranges.peek().filter(|(range, _)| range.actor == dot.actor).expect("a live dot is known");
            (*index, dot.counter - range.after, StoredVersion::of(version, scope))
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
        let count = wire.live.len();
        let mut live: Vec<(Dot, Version)> = Vec::with_capacity(count);
        let mut scopes = Vec::new();
        for (index, offset, stored) in wire.live {
            let (version, scope) = stored.split();
            let range = usize::try_from(index).ok().and_then(|index| wire.known.iter().nth(index));
            // A live dot outside the history could never be superseded, because no context would cover it.
            let Some(range) = range.filter(|range| 0 < offset && offset <= range.upto - range.after) else {
                return Err(Malformed::UnknownDot { span: index, offset });
            };
            let dot = Dot { actor: range.actor, counter: range.after + offset };
            if live.last().is_some_and(|(last, _)| *last >= dot) {
                return Err(Malformed::DotOrder { dot });
            }
            if let Some(value) = version.value.value()
                && value.bytes.len() > limits::VALUE_BYTES_MAX
            {
                return Err(Malformed::ValueLength { length: value.bytes.len() });
            }
            if matches!(version.value.part(), Some(Part::Counter(counter)) if !counter.is_well_formed()) {
                return Err(Malformed::Counter { dot });
            }
            if let Some(scope) = scope {
                scopes.reserve_exact(count - live.len());
                scopes.push((dot, scope));
            }
            live.push((dot, version));
        }
        let live = ByDot::of_sorted(live);
        let mut last = None;
        for &(dot, _) in &wire.past {
            // A merge trusts these records, and would treat the version as superseded everywhere.
            let is_superseded = wire.known.covers(dot) && !live.contains_key(dot);
            if !is_superseded {
                return Err(Malformed::NotSuperseded { dot });
            }
            if last.replace(dot) >= Some(dot) {
                return Err(Malformed::DotOrder { dot });
            }
        }
        let mut set =
            Self { known: wire.known, live, past: ByDot::of_sorted(wire.past), scopes: ByDot::of_sorted(scopes) };
        set.settle_duplicates();
        Ok(set)
    }
}

#[cfg(test)]
impl From<Version> for StoredVersion {
    fn from(version: Version) -> Self {
        postcard::from_bytes(&crate::codec::encode(&StoredVersion::of(&version, None))).expect("it was just encoded")
    }
}

#[cfg(test)]
impl SiblingSet {
    /// Returns a set with every kind of content and both states of a superseded version.
    pub(crate) fn example() -> Self {
        use super::idempotency_key::VersionState;
        use super::{CrdtType, Dating, DotRange, Generation, TtlDates, TtlScope};
        use crate::id::{ActorId, RequestKey};

        let mut known = VersionVector::new();
        known.cover(DotRange { actor: ActorId(1), after: 0, upto: 11 });
        let name = |counter| IdempotencyKey::new(RequestKey(u128::from(counter)), &VersionVector::new());
        let timestamp = Timestamp { wall_ms: 1, logical: 1 };
        let version =
            |counter, value| (0, counter, Version { stamp: timestamp, value, request: Some(name(counter)) }.into());
        let (value, deadline) = (Value::json("1"), WallTime(1));
        let (mut counter, dot) = (Counter::default(), |counter| Dot { actor: ActorId(1), counter });
        counter.add(dot(1), dot(1), -1, Some(Latest { created: deadline, timestamp }), None);
        let mut dated = counter.clone();
        dated.add(
            dot(1),
            dot(2),
            1,
            counter.latest().next().flatten(),
            Some(Dating { written: deadline, cohort_from: deadline }),
        );
        let dates = TtlDates {
            seen: deadline,
            expired: [(Generation::Value(dot(3)), deadline)].into(),
            steps: dated.last_steps(),
        };
        let contents = [
            Content::Value(value.clone()),
            Content::Deleted,
            Content::Until(value, deadline),
            Content::Ended(deadline),
            Content::Part(Part::Counter(counter)),
            Content::Part(Part::Member("a".into())),
            Content::Part(Part::Field("a".into(), "1".into())),
            Content::Part(Part::Expiry(Some(deadline))),
            Content::Part(Part::Counter(dated)),
        ];
        let live = (3..).zip(contents).map(|(counter, value)| version(counter, value)).collect();
        let past = [(1, VersionState::Superseded), (2, VersionState::Overwritten)]
            .map(|(counter, state)| (dot(counter), Remembered { name: name(counter), state, noticed_ms: 1 }));
        let mut set = Self::try_from(Wire { known, live, past: Vec::from(past) }).expect("a valid set");
        let expired = [CrdtType::Counter, CrdtType::Set, CrdtType::Map].map(|kind| Generation::Crdt(kind, deadline));
        let ttl = TtlScope { live: [Generation::Value(dot(3))].into(), expired: expired.into(), since: Some(deadline) };
        for (counter, scope) in [
            (4, Scope::Tombstone(timestamp)),
            (8, Scope::Entry(deadline)),
            (9, Scope::DatedEntry { created: deadline, written: deadline }),
            (10, Scope::of_ttl(ttl, Some(dates))),
        ] {
            set.set_scope(dot(counter), Some(scope));
        }
        set
    }
}
