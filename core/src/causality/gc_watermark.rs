//! The GC watermark: for each actor, a counter up to which its dots no longer need to be replicated. It does
//! not record whether they are live or superseded.
//!
//! A tombstone exists to tell a stale replica that its version is superseded. The watermark takes over that job. It
//! rises only once all owners hold the same live versions below it, no hint is pending, and every member rejects new
//! writes below it. From then on, a version below the watermark that an owner does not hold is known to be dead, so the
//! owner can reject it without the tombstone. A deleted key may thus be dropped once the watermark
//! [covers its whole history](GcWatermark::covers_all), not only the tombstone's own dot: a replaced version above the
//! watermark would look like a new write.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Dot, Malformed, VersionVector};
use crate::id::ActorId;
use crate::limits;

/// A GC watermark: one counter per actor. Dots up to and including that counter are below the watermark.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<(ActorId, u64)>", into = "Vec<(ActorId, u64)>")]
pub struct GcWatermark {
    upto: BTreeMap<ActorId, u64>,
}

impl GcWatermark {
    /// Creates a watermark that covers nothing.
    #[must_use]
    pub(crate) const fn new() -> Self {
        Self { upto: BTreeMap::new() }
    }

    /// Returns `true` if the watermark covers nothing.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.upto.is_empty()
    }

    /// Returns the greatest covered counter of the actor, or 0 if there is none.
    #[must_use]
    pub(crate) fn get(&self, actor: ActorId) -> u64 {
        self.upto.get(&actor).copied().unwrap_or(0)
    }

    /// Returns `true` if the dot is below the watermark.
    #[must_use]
    pub fn covers(&self, dot: Dot) -> bool {
        dot.counter <= self.get(dot.actor)
    }

    /// Returns `true` if all dots of the vector are below the watermark.
    #[must_use]
    pub(crate) fn covers_all(&self, known: &VersionVector) -> bool {
        known.iter().all(|range| range.upto <= self.get(range.actor))
    }

    /// Returns `true` if this watermark covers everything that `other` covers.
    #[must_use]
    pub(crate) fn descends(&self, other: &Self) -> bool {
        other.upto.iter().all(|(actor, upto)| *upto <= self.get(*actor))
    }

    /// Raises the watermark to cover all dots of the vector.
    pub(crate) fn raise_above(&mut self, known: &VersionVector) {
        let mut above = Self::new();
        for range in known.iter() {
            // An actor's ranges are sorted, so the last one is the highest.
            above.upto.insert(range.actor, range.upto);
        }
        self.raise(&above);
    }

    /// Removes one actor from the watermark.
    pub(crate) fn forget(&mut self, actor: ActorId) {
        self.upto.remove(&actor);
    }

    /// Raises the watermark to the pointwise maximum with `other`. Returns `true` if it changed.
    ///
    /// Beyond [`limits::ACTORS_MAX`] actors, evicts actors that `other` does not name: the watermark being requested
    /// must be covered, and new actors keep appearing. It evicts the lowest ids, which are random and not the oldest.
    ///
    /// Eviction makes no store discard a live version. But it ends the protection of that actor's collected tombstones:
    /// a stale replica or a late message can bring back a value that the actor wrote. An evicted seal likewise no
    /// longer rejects the actor's late writes. An actor is added for each new store, and for each start of a node that
    /// is alone.
    pub(crate) fn raise(&mut self, other: &Self) -> bool {
        if self.descends(other) {
            return false;
        }
        for (&actor, &upto) in &other.upto {
            let own = self.upto.entry(actor).or_default();
            *own = upto.max(*own);
        }
        let mut excess = self.upto.len().saturating_sub(limits::ACTORS_MAX);
        self.upto.retain(|actor, _| {
            let is_evicted = excess > 0 && !other.upto.contains_key(actor);
            if is_evicted {
                excess -= 1;
            }
            !is_evicted
        });
        true
    }
}

impl From<GcWatermark> for Vec<(ActorId, u64)> {
    fn from(watermark: GcWatermark) -> Self {
        watermark.upto.into_iter().collect()
    }
}

impl TryFrom<Vec<(ActorId, u64)>> for GcWatermark {
    type Error = Malformed;

    fn try_from(wire: Vec<(ActorId, u64)>) -> Result<Self, Malformed> {
        if wire.len() > limits::ACTORS_MAX {
            return Err(Malformed::SpanCount { found: wire.len() });
        }
        let mut last: Option<ActorId> = None;
        for &(actor, upto) in &wire {
            if upto == 0 || upto > limits::COUNTER_MAX {
                return Err(Malformed::Span { actor, after: 0, count: upto });
            }
            if last.is_some_and(|last| last >= actor) {
                return Err(Malformed::SpanOrder { actor, after: 0 });
            }
            last = Some(actor);
        }
        Ok(Self { upto: wire.into_iter().collect() })
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;

    fn dots() -> impl Iterator<Item = Dot> {
        (1..=3).flat_map(|actor| (1..=8).map(move |counter| Dot { actor: ActorId(actor), counter }))
    }

    fn below(watermark: &GcWatermark) -> BTreeSet<Dot> {
        dots().filter(|dot| watermark.covers(*dot)).collect()
    }

    fn any_watermark() -> impl Strategy<Value = GcWatermark> {
        prop::collection::btree_map(1_u128..=3, 1_u64..=7, 0..=3).prop_map(|upto| GcWatermark {
            upto: upto.into_iter().map(|(actor, upto)| (ActorId(actor), upto)).collect(),
        })
    }

    proptest! {
        #[test]
        fn a_watermark_is_the_set_of_the_dots_below_it(one in any_watermark(), other in any_watermark()) {
            let (of_one, of_other) = (below(&one), below(&other));
            let mut raised = one.clone();
            prop_assert_eq!(raised.raise(&other), !one.descends(&other));
            prop_assert_eq!(below(&raised), &of_one | &of_other);
            prop_assert_eq!(one.descends(&other), of_other.is_subset(&of_one));
            let wire = postcard::to_allocvec(&one).expect("serializes");
            prop_assert_eq!(postcard::from_bytes::<GcWatermark>(&wire).expect("parses"), one);
        }

        #[test]
        fn raise_above_covers_the_vector_and_no_more(
            watermark in any_watermark(),
            known in prop::collection::btree_set((1_u128..=3, 1_u64..=7), 0..6),
        ) {
            let mut vector = VersionVector::new();
            for &(actor, counter) in &known {
                vector.insert(Dot { actor: ActorId(actor), counter });
            }
            let mut raised = watermark.clone();
            raised.raise_above(&vector);
            prop_assert!(raised.covers_all(&vector) && raised.descends(&watermark));
            for actor in (1..=3).map(ActorId) {
                prop_assert_eq!(raised.get(actor), watermark.get(actor).max(vector.get(actor)));
            }
        }
    }

    #[test]
    fn malformed_watermarks_are_rejected() {
        let actor = ActorId;
        for wire in [
            vec![(actor(1), 0)],
            vec![(actor(1), limits::COUNTER_MAX + 1)],
            vec![(actor(2), 1), (actor(1), 1)],
            vec![(actor(1), 1), (actor(1), 2)],
            (0..=1_000).map(|number| (actor(number), 1)).collect(),
        ] {
            assert!(GcWatermark::try_from(wire.clone()).is_err(), "{wire:?}");
        }
    }

    #[test]
    fn a_full_watermark_evicts_other_actors_for_new_ones() {
        let of =
            |actors: core::ops::Range<u128>| GcWatermark { upto: actors.map(|number| (ActorId(number), 1)).collect() };
        let mut watermark = of(0..1_000);
        let mut vector = VersionVector::new();
        vector.insert(Dot { actor: ActorId(5_000), counter: 1 });
        watermark.raise_above(&vector);
        assert!(watermark.covers_all(&vector));
        assert_eq!(watermark.upto.len(), 1_000);
        assert!(watermark.raise(&of(2_000..3_000)));
        assert_eq!(watermark, of(2_000..3_000), "exchanging watermarks converges");
        assert!(!watermark.raise(&of(2_500..2_600)));
    }
}
