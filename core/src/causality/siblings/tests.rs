//! The rules of sibling sets, as cases.

use core::cmp::Ordering;

use crate::causality::Malformed;
use crate::causality::encoding::Wire;
use alloc::string::ToString;
use alloc::vec;

use proptest::prelude::*;

use super::*;
use crate::causality::idempotency_key::VersionState;
use crate::id::{ActorId, RequestKey};

const A: ActorId = ActorId(1);
const B: ActorId = ActorId(2);

fn version(wall_ms: u64, value: Option<&str>) -> Version {
    let value = value.map(|text| Value::json(alloc::string::String::from(text)));
    Version { stamp: Timestamp { wall_ms, logical: 0 }, value: value.into(), request: None }
}

/// Builds a set directly from its dot ranges and live versions.
fn set(known: &[(ActorId, u64, u64)], live: Vec<(Dot, Version)>) -> SiblingSet {
    let mut vector = VersionVector::new();
    for &(actor, after, upto) in known {
        vector.cover(DotRange { actor, after, upto });
    }
    let live = live.into_iter().filter(|(dot, _)| vector.covers(*dot)).collect();
    SiblingSet { known: vector, live, ..SiblingSet::new() }
}

fn dot(actor: ActorId, counter: u64) -> Dot {
    Dot { actor, counter }
}

/// Gives each dot a fixed idempotency key. Some dots have none, and some share one.
fn name_of(dot: Dot) -> Option<IdempotencyKey> {
    let number = u128::from(dot.counter % 4);
    (number > 0).then(|| IdempotencyKey::new(RequestKey(number), &VersionVector::new()))
}

fn any_content() -> impl Strategy<Value = Content> {
    let value = prop::option::of("[ab]").prop_map(|text| text.map(Value::json));
    (value, prop::option::of(0_u64..4)).prop_map(|(value, deadline)| match (value, deadline.map(WallTime)) {
        (Some(value), deadline) => Content::new(value, deadline),
        (None, Some(deadline)) => Content::Ended(deadline),
        (None, None) => Content::Deleted,
    })
}

/// Generates arbitrary sets, including unreachable ones and different versions under one dot.
fn any_set() -> impl Strategy<Value = SiblingSet> {
    let actor = || prop::sample::select(vec![A, B]);
    let ranges = prop::collection::vec((actor(), 0_u64..8, 1_u64..4), 0..5);
    let live = prop::collection::vec((actor(), 1_u64..10, 0_u64..3, any_content()), 0..8);
    let past = prop::collection::vec((actor(), 1_u64..10, any::<bool>(), 0_u64..3), 0..6);
    (ranges, live, past).prop_map(|(ranges, live, past)| {
        let ranges: Vec<_> = ranges.into_iter().map(|(actor, after, count)| (actor, after, after + count)).collect();
        let live = live.into_iter().map(|(actor, counter, wall, value)| {
            let dot = dot(actor, counter);
            (dot, Version { value, request: name_of(dot), ..version(wall, None) })
        });
        let mut set = set(&ranges, live.collect());
        for (actor, counter, overwritten, noticed_ms) in past {
            let dot = dot(actor, counter);
            if let Some(name) = name_of(dot).filter(|_| set.is_covered(dot)) {
                let state = if overwritten { VersionState::Overwritten } else { VersionState::Superseded };
                set.past.insert(dot, Remembered { name, state, noticed_ms });
            }
        }
        for (dot, version) in set.clone().live() {
            let is_scoped = version.value == Content::Deleted && version.stamp.wall_ms > 0;
            set.set_scope(dot, is_scoped.then_some(Scope::Tombstone(version.stamp)));
        }
        set.settle_duplicates();
        set
    })
}

fn merged(one: &SiblingSet, other: &SiblingSet) -> SiblingSet {
    let mut merged = one.clone();
    let changed = merged.merge(other).expect("few dot ranges");
    assert_eq!(changed, merged != *one, "merge reports whether the set changed");
    assert!(merged.scopes.keys().all(|dot| merged.contains(dot)), "only live versions have scopes");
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
    fn the_shortcut_for_an_overwrite_agrees_with_the_general_merge(held in any_set(), other in any_set()) {
        // Few arbitrary sets replace each other, so this one gets the history of both and a new version.
        let mut written = SiblingSet { known: merged(&held, &other).known, ..SiblingSet::new() };
        written.known.insert(dot(A, 20));
        written.live.insert(dot(A, 20), version(1, Some("new")));
        for incoming in [other, written] {
            let mut general = held.clone();
            general.merge_parts(&incoming).expect("few dot ranges");
            prop_assert_eq!(merged(&held, &incoming), general);
        }
    }

    #[test]
    fn the_partial_order_agrees_with_merge(a in any_set(), b in any_set()) {
        // Idempotency keys do not affect the order.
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

    /// Reference model: for each unexpired value, the version that expires last, or else the newest.
    #[test]
    fn each_value_is_visible_until_its_last_expiry(set in any_set(), now in 0_u64..5) {
        let mut left = set.clone();
        left.expire(WallTime(now));
        let stays = |version: &Version| version.value.expires_at().map_or(u64::MAX, |deadline| deadline.0);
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
        prop_assert!(found.iter().map(|(at, timestamp, text)| (*at, *timestamp, &text[..])).eq(expected));
    }

    #[test]
    fn expiry_keeps_the_digest_and_a_merge_restores_the_values(set in any_set(), now in 0_u64..5) {
        let mut left = set.clone();
        let changed = left.expire(WallTime(now));
        prop_assert_eq!(left.digest(), set.digest());
        prop_assert_eq!(changed, left != set);
        prop_assert_eq!(merged(&left, &set), set);
    }

    #[test]
    fn serialisation_round_trips(set in any_set()) {
        let wire = postcard::to_allocvec(&set).expect("serializes");
        prop_assert_eq!(postcard::from_bytes::<SiblingSet>(&wire).expect("parses"), set.clone());
        let text = serde_json::to_string(&set).expect("serializes");
        prop_assert_eq!(serde_json::from_str::<SiblingSet>(&text).expect("parses"), set);
    }

    #[test]
    fn corrupt_bytes_never_decode_to_an_inconsistent_set(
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
fn malformed_sets_are_rejected() {
    let known = set(&[(A, 4, 6), (B, 0, 1)], Vec::new()).known;
    let live = |dots: &[(u32, u64)]| {
        let live = dots.iter().map(|&(range, offset)| (range, offset, version(1, None).into())).collect();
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
fn decoded_idempotency_keys_must_be_superseded_sorted_and_bounded() {
    let known = set(&[(A, 0, 20_000)], Vec::new()).known;
    let past = |dots: &[u64]| {
        let name = IdempotencyKey::new(RequestKey(1), &VersionVector::new());
        let remembered = Remembered { name, state: VersionState::Superseded, noticed_ms: 0 };
        let past = dots.iter().map(|counter| (dot(A, *counter), remembered)).collect();
        SiblingSet::try_from(Wire { known: known.clone(), live: vec![(0, 3, version(1, None).into())], past })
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
fn decoded_sets_are_bounded() {
    let mut known = VersionVector::new();
    known.cover(DotRange { actor: A, after: 0, upto: 40_000 });
    let live = |count| (1..=count).map(|offset| (0, offset, version(1, None).into())).collect();
    assert!(SiblingSet::try_from(Wire { known: known.clone(), live: live(30_000), past: Vec::new() }).is_ok());
    let many = SiblingSet::try_from(Wire { known: known.clone(), live: live(30_001), past: Vec::new() });
    assert_eq!(many, Err(Malformed::SiblingCount { found: 30_001 }));

    let bytes = vec![0; limits::VALUE_BYTES_MAX + 1];
    let large = Version { value: Content::Value(Value::json(bytes)), ..version(1, None) };
    let large = SiblingSet::try_from(Wire { known, live: vec![(0, 1, large.into())], past: Vec::new() });
    assert_eq!(large, Err(Malformed::ValueLength { length: limits::VALUE_BYTES_MAX + 1 }));
}

#[test]
fn a_merge_never_exceeds_the_decoding_limits() {
    let of = |actors: core::ops::Range<u128>| {
        let ranges: Vec<_> = actors.map(|actor| (ActorId(actor), 0, 1)).collect();
        set(&ranges, vec![(dot(ranges[0].0, 1), version(1, None))])
    };
    let mut half = of(0..500);
    assert_eq!(half.merge(&of(500..1_000)), Ok(true));
    let before = half.clone();
    assert_eq!(half.merge(&of(1_000..1_001)), Err(SetLimit::Spans { found: 1_001 }));
    assert_eq!(half, before);
}

#[test]
fn values_are_deduplicated_and_exclude_tombstones() {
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
fn a_value_wins_a_timestamp_tie_with_a_tombstone() {
    let set = set(&[(A, 0, 1), (B, 0, 1)], vec![(dot(A, 1), version(10, Some("1"))), (dot(B, 1), version(10, None))]);
    assert_eq!(set.newest().map(|(dot, _)| dot), Some(dot(A, 1)));
}

#[test]
fn the_context_of_one_version_excludes_its_siblings() {
    let live = vec![(dot(A, 2), version(10, Some("1"))), (dot(A, 3), version(20, Some("2")))];
    let set = set(&[(A, 0, 3), (B, 0, 4)], live);
    let seen = set.context_of(dot(A, 2));
    let expected = [(A, 0, 2), (B, 0, 4)].map(|(actor, after, upto)| DotRange { actor, after, upto });
    assert_eq!(seen.iter().collect::<Vec<_>>(), expected);
    assert_eq!(set.context_of(dot(B, 1)).get(A), 1, "the context of a superseded dot covers neither sibling");
}

#[test]
fn last_writer_wins_keeps_the_newest_version_and_the_context() {
    let live = vec![(dot(A, 1), version(10, Some("1"))), (dot(B, 1), version(20, None))];
    let both = set(&[(A, 0, 1), (B, 0, 1)], live);
    let collapsed = both.collapsed();
    assert_eq!(collapsed.live().map(|(dot, _)| dot).collect::<Vec<_>>(), [dot(B, 1)]);
    assert!(collapsed.is_deleted(), "a tombstone can win");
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
fn the_digest_depends_only_on_the_live_dots() {
    let live = |counter| vec![(dot(A, counter), version(1, Some("1")))];
    let one = set(&[(A, 0, 2)], live(2));
    assert_eq!(one.digest(), set(&[(A, 1, 2), (B, 0, 7)], live(2)).digest());
    assert_ne!(one.digest(), set(&[(A, 0, 2)], live(1)).digest());
    assert_ne!(one.digest(), SiblingSet::new().digest());
}
