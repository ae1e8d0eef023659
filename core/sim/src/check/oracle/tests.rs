//! Tests of the oracle, on histories that are written by hand.

use quorate_core::causality::{Issuer, Timestamp};

use super::*;
use crate::check::fixtures::{cart, dot, value, vector};

/// A key whose writes are identified by the counters of one actor.
#[derive(Clone)]
struct Fixture {
    oracle: Oracle,
    key: Key,
}

/// Builds a sibling set as a store would, with these live writes and a context that also covers `known`.
fn set(live: &[u64], known: &[u64]) -> SiblingSet {
    let mut set = SiblingSet::new();
    let mut issuer = Issuer::new(ActorId(1));
    issuer.extended(10_000);
    for counter in live {
        let fresh = issuer.next(counter - 1).expect("leased");
        let version = Version { stamp: Timestamp::default(), value: Content::Value(value(*counter)), request: None };
        set.update(&vector(known), fresh, version).expect("it is fresh");
    }
    set
}

impl Fixture {
    fn new() -> Self {
        Self { oracle: Oracle::default(), key: cart() }
    }

    fn write(self, counter: u64, replaces: &[u64]) -> Self {
        self.named(counter, replaces, None)
    }

    fn named(mut self, counter: u64, replaces: &[u64], request: Option<u128>) -> Self {
        let request = request.map(RequestKey);
        let broken = self.oracle.mint(Time::ZERO, &self.key, dot(counter), &vector(replaces), request);
        assert!(broken.is_none());
        self
    }

    fn acknowledged(mut self, counter: u64) -> Self {
        self.oracle.acknowledge(Time::ZERO, &self.key, dot(counter), Some(&value(counter)), true);
        self
    }

    fn deleted(mut self, counter: u64) -> Self {
        self.oracle.acknowledge(Time::ZERO, &self.key, dot(counter), None, true);
        self
    }

    fn end(&self, live: &[u64]) -> Vec<Invariant> {
        let found = self.oracle.check_end(Time::ZERO, &self.key, &set(live, &[]), &mut Excuses::default());
        found.into_iter().map(|violation| violation.invariant).collect()
    }

    fn read(&self, known: &[u64], before: u64) -> Option<Invariant> {
        let set = set(&[9_000], known);
        let shown = ReadResult { key: &self.key, set: &set, strict: true, region: None, before };
        self.oracle.check_read(Time::ZERO, shown, |_| false).map(|violation| violation.invariant)
    }
}

#[test]
fn a_request_that_was_sent_once_supersedes_nothing_newer_under_a_second_dot() {
    let effect = |mut fixture: Fixture, counter, value: &Value| {
        let broken = fixture.oracle.check_effect(Time::ZERO, &fixture.key, dot(counter), Some(value));
        (fixture, broken.map(|violation| violation.invariant))
    };
    for (requests, replaces, expected) in [
        (1, &[1, 2][..], Some(Invariant::OneEffect)),
        (1, &[1], None),
        // Two clients wrote the same value, or one of them retried.
        (2, &[1, 2], None),
    ] {
        let (mut fixture, sent) = (Fixture::new(), value(1));
        fixture.oracle.request(Time::ZERO, &fixture.key, Some(&sent), requests);
        let (fixture, first) = effect(fixture.write(1, &[]), 1, &sent);
        let (_, second) = effect(fixture.write(2, &[1]).write(3, replaces), 3, &sent);
        assert_eq!((first, second), (None, expected), "{requests} requests, {replaces:?}");
    }
}

#[test]
fn a_second_dot_may_cover_a_newer_write_only_if_it_was_superseded_already() {
    for (replaces, expected) in [(&[1, 2][..], None), (&[1, 2, 3], Some(Invariant::OneEffect))] {
        let (mut fixture, sent) = (Fixture::new(), value(1));
        fixture.oracle.request(Time::ZERO, &fixture.key, Some(&sent), 1);
        let mut fixture = fixture.write(1, &[]);
        assert_eq!(fixture.oracle.check_effect(Time::ZERO, &fixture.key, dot(1), Some(&sent)), None);
        let mut fixture = fixture.write(2, &[]).write(3, &[2]).write(4, replaces);
        let found = fixture.oracle.check_effect(Time::ZERO, &fixture.key, dot(4), Some(&sent));
        assert_eq!(found.map(|violation| violation.invariant), expected, "{replaces:?}");
    }
}

#[test]
fn a_store_that_has_every_write_of_its_actor_has_one_dot_range() {
    let fixture = Fixture::new().write(1, &[]).write(3, &[1]);
    let check = |known: &[u64]| {
        let found = fixture.oracle.check_ranges(Time::ZERO, &fixture.key, dot(3), &set(&[3], known), 1);
        found.map(|violation| violation.invariant)
    };
    assert_eq!(check(&[1, 2]), None);
    assert_eq!(check(&[1]), Some(Invariant::OneSpanEach));
}

#[test]
fn an_acknowledged_write_is_live_or_superseded_by_a_live_one() {
    use Invariant::AcknowledgedIsKept;
    let one = Fixture::new().write(1, &[]).acknowledged(1);
    assert_eq!((one.end(&[1]), one.end(&[])), (alloc::vec![], alloc::vec![AcknowledgedIsKept]));
    let replaced = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]);
    assert_eq!((replaced.end(&[2]), replaced.end(&[])), (alloc::vec![], alloc::vec![AcknowledgedIsKept]));
    let chain = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).write(3, &[2]);
    assert_eq!(chain.end(&[3]), [], "superseded transitively");
    let beside = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[]).acknowledged(2);
    assert_eq!((beside.end(&[1, 2]), beside.end(&[2])), (alloc::vec![], alloc::vec![AcknowledgedIsKept]));
    let unacknowledged = Fixture::new().write(1, &[]);
    assert_eq!(unacknowledged.end(&[]), [], "it was never acknowledged");
}

#[test]
fn a_retried_write_is_kept_under_any_of_its_dots() {
    let again = |one, other, seen: &[u64]| {
        let first = Fixture::new().write(9, &[]).named(1, &[9], one).write(2, &[1]);
        first.named(3, seen, other).acknowledged(3).end(&[2])
    };
    assert_eq!(again(Some(7), Some(7), &[9]), []);
    for (one, other, seen) in [(Some(7), Some(8), [9]), (None, None, [9]), (Some(7), Some(7), [1])] {
        assert_eq!(
            again(one, other, &seen),
            [Invariant::AcknowledgedIsKept],
            "another idempotency key, or another causal past"
        );
    }
}

#[test]
fn a_retried_write_expires_with_the_attempt_that_the_stores_keep() {
    let (early, now, late) = (WallTime(1), WallTime(2), WallTime(3));
    // The dot and the idempotency key of the first attempt. The second has dot 2 and key 7, and is acknowledged.
    for (first, request, is_expired) in [(3, Some(7), true), (1, Some(7), false), (3, Some(8), false), (3, None, false)]
    {
        let Fixture { mut oracle, key } =
            Fixture::new().named(first, &[], request).named(2, &[], Some(7)).acknowledged(2);
        for (counter, at) in [(first, early), (2, late)] {
            let version = Version { stamp: Timestamp::default(), value: Content::Until(value(2), at), request: None };
            oracle.know_version(&key, dot(counter), &version);
        }
        let must_be_listed = oracle.stands(&key, (1, None), false, |_, at| at <= now);
        oracle.collect(&key, now);
        let read = ReadResult { key: &key, set: &SiblingSet::new(), strict: true, region: None, before: 1 };
        let must_be_read = oracle.check_read(Time::ZERO, read, |_| true).is_some();
        assert_eq!((must_be_listed, must_be_read), (!is_expired, !is_expired), "{first}, {request:?}");
    }
}

#[test]
fn a_write_that_a_retry_replaced_is_lost_if_the_retry_is_dropped() {
    // Write 1 is deleted. Its retry, write 4, arrives on a side that has seen only write 3.
    let deleted = Fixture::new().named(1, &[], Some(7)).write(2, &[1]).deleted(2);
    let Fixture { mut oracle, key } = deleted.write(3, &[]).acknowledged(3).named(4, &[3], Some(7));
    let retry = Version { stamp: Timestamp::default(), value: Content::Value(value(4)), request: None };
    oracle.know_version(&key, dot(4), &retry);
    assert!(oracle.stands(&key, (2, None), false, |_, _| false), "the key must be listed");
    oracle.collect(&key, WallTime::default());
    let fixture = Fixture { oracle, key };
    assert_eq!(fixture.end(&[]), [Invariant::AcknowledgedIsKept]);
    assert_eq!(fixture.end(&[4]), []);
}

#[test]
fn a_superseded_write_is_not_resurrected() {
    let replaced = Fixture::new().write(1, &[]).write(2, &[1]).acknowledged(2);
    let beside = [Invariant::SiblingsFollowHistory; 2];
    assert_eq!(replaced.end(&[1, 2]), beside, "both a sibling and resurrected");
    let deleted = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).deleted(2);
    assert!(deleted.end(&[1]).contains(&Invariant::DeletedStaysDeleted));
}

#[test]
fn a_tombstone_may_be_gone_only_where_one_was_collected() {
    let mut deleted = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).deleted(2);
    assert_eq!(deleted.end(&[]), [Invariant::AcknowledgedIsKept; 2]);
    deleted.oracle.collect(&deleted.key, WallTime::default());
    assert_eq!(deleted.end(&[]), []);
    assert_eq!(deleted.end(&[1]), [Invariant::DeletedStaysDeleted]);
}

#[test]
fn phantom_writes_and_changed_values_are_detected() {
    let one = Fixture::new().write(1, &[]).acknowledged(1);
    assert_eq!(one.end(&[1, 7]), [Invariant::SiblingsFollowHistory]);
    let mut other = Fixture::new().write(1, &[]);
    other.oracle.acknowledge(Time::ZERO, &other.key, dot(1), Some(&value(9)), true);
    assert_eq!(other.end(&[1]), [Invariant::AcknowledgedIsKept]);
}

/// Builds a chain of acknowledged writes, each superseding the previous one, plus a concurrent write that is never
/// superseded.
fn long_run() -> Fixture {
    let count = 1_500;
    let mut fixture = Fixture::new().write(1, &[]).acknowledged(1);
    let mut seen = VersionVector::new();
    for counter in 2..count {
        let at = Time::from_ms(counter * 10);
        assert!(fixture.oracle.mint(at, &fixture.key, dot(counter), &seen, None).is_none());
        fixture.oracle.acknowledge(at, &fixture.key, dot(counter), Some(&value(counter)), true);
        seen.insert(dot(counter));
    }
    fixture
}

#[test]
fn pruning_a_long_history_does_not_change_the_checks() {
    let whole = long_run();
    let mut settled = whole.clone();
    settled.oracle.settle(Time::from_ms(15_000));
    assert!((1_000..1_200).contains(&settled.oracle.remembered), "{}", settled.oracle.remembered);
    for live in [&[1, 1_499][..], &[1_499], &[1], &[1, 5], &[1, 1_499, 7_000], &[1, 1_200]] {
        let first = |fixture: &Fixture| fixture.end(live).first().copied();
        assert_eq!(first(&settled).is_some(), first(&whole).is_some(), "{live:?} at the end");
        let shown = |fixture: &Fixture| fixture.oracle.check_set(Time::ZERO, &fixture.key, &set(live, &[])).is_empty();
        assert_eq!(shown(&settled), shown(&whole), "{live:?} in a response");
    }
    let all: Vec<u64> = (1..1_500).collect();
    for known in [&all[..], &all[1..], &all[..500], &all[..200]] {
        assert_eq!(settled.read(known, 1_498), whole.read(known, 1_498), "a read that covers {} dots", known.len());
    }
    let again = settled.oracle.mint(Time::ZERO, &settled.key, dot(77), &vector(&[]), None);
    assert_eq!(again.map(|violation| violation.invariant), Some(Invariant::DotsAreUnique));
    for (older, newer) in [(5, 1_499), (1, 1_499), (1_499, 5)] {
        let is_past = |fixture: &Fixture| fixture.oracle.is_past(&fixture.key, dot(older), dot(newer));
        assert_eq!(is_past(&settled), is_past(&whole), "{older} and {newer}");
    }
}

#[test]
fn a_dot_is_minted_once_in_a_slice() {
    let mut one = Fixture::new().write(1, &[]);
    let again = one.oracle.mint(Time::ZERO, &one.key, dot(1), &vector(&[]), None);
    assert_eq!(again.map(|violation| violation.invariant), Some(Invariant::DotsAreUnique));
    let slice = |key: &Key| Position::of(key).slice();
    let keys = (0..999).map(|number| Key::new(&format!("{number}")).expect("a valid key"));
    let (same, others): (Vec<Key>, Vec<Key>) = keys.partition(|key| slice(key) == slice(&one.key));
    assert!(one.oracle.mint(Time::ZERO, &same[0], dot(1), &vector(&[]), None).is_some(), "of another key");
    assert!(one.oracle.mint(Time::ZERO, &others[0], dot(1), &vector(&[]), None).is_none(), "of another slice");
}

#[test]
fn a_strict_read_sees_the_writes_acknowledged_before_it_began() {
    let two = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).acknowledged(2);
    for (known, before, broken) in [
        (&[1, 2][..], 2, None),
        (&[1], 1, None),
        (&[1], 2, Some(Invariant::StrictReadsAreFresh)),
        (&[2], 2, Some(Invariant::StrictReadsAreFresh)),
        (&[], 0, None),
    ] {
        assert_eq!(two.read(known, before), broken, "{known:?}, {before} before");
    }
    let set = set(&[50], &[]);
    let shown = ReadResult { key: &two.key, set: &set, strict: false, region: None, before: 2 };
    assert!(two.oracle.check_read(Time::ZERO, shown, |_| false).is_none(), "sloppy reads have no guarantee");
    let shown = ReadResult { strict: true, ..shown };
    let read = |forgotten: fn(Dot) -> bool| two.oracle.check_read(Time::ZERO, shown, forgotten).is_none();
    assert!(!read(|_| true), "a live write cannot be collected, even if every owner has seen it");
    let deleted = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).deleted(2);
    let read = |forgotten: fn(Dot) -> bool| deleted.oracle.check_read(Time::ZERO, shown, forgotten).is_none();
    assert_eq!((read(|_| true), read(|_| false)), (true, false), "a deleted one can");
    let first = Fixture::new().named(1, &[], Some(7)).write(2, &[1]);
    for (name, may_be) in [(7, true), (8, false)] {
        let again = first.clone().named(3, &[], Some(name)).acknowledged(3);
        let read = again.oracle.check_read(Time::ZERO, ReadResult { before: 1, ..shown }, |_| true);
        assert_eq!(read.is_none(), may_be, "a retry of a write superseded under its first dot");
    }
    let twice = Fixture::new().named(1, &[], Some(7)).named(2, &[], Some(7)).acknowledged(1);
    for (known, forgotten, expected) in [(&[2][..], true, true), (&[2], false, false), (&[], true, false)] {
        let set = self::set(known, &[]);
        let shown = ReadResult { key: &twice.key, set: &set, strict: true, region: None, before: 1 };
        let read = twice.oracle.check_read(Time::ZERO, shown, |_| forgotten);
        assert_eq!(read.is_none(), expected, "acknowledged under one dot, and live under another: {known:?}");
    }
}

#[test]
fn widened_writes_must_not_replace_each_other_in_a_cycle_of_any_length() {
    for length in 2..=4 {
        let Fixture { mut oracle, key } = Fixture::new();
        for counter in 1..=length {
            assert_eq!(oracle.propose(Time::ZERO, &crate::node_name(0), &key, dot(counter), &vector(&[])), None);
        }
        for counter in 1..=length {
            let found = oracle.mint(Time::ZERO, &key, dot(counter), &vector(&[counter % length + 1]), None);
            assert_eq!(found.is_some(), counter == length, "write {counter} of {length}");
        }
    }
}

#[test]
fn a_listed_context_may_lack_only_what_a_proposal_that_it_covers_was_widened_to_replace() {
    let mut fixture = Fixture::new().write(1, &[]);
    let coordinator = crate::node_name(0);
    assert_eq!(fixture.oracle.propose(Time::ZERO, &coordinator, &fixture.key, dot(2), &vector(&[1])), None);
    let fixture = fixture.write(6, &[]).write(3, &[6]).write(4, &[]).write(2, &[1, 3, 6]).write(5, &[2]);
    let cases = [
        ("the proposal is live", 3, set(&[2], &[1]), true),
        ("the proposal was overwritten", 3, set(&[5], &[1, 2]), true),
        ("the set has not seen the proposal", 3, set(&[1], &[]), false),
        ("the set shows what the write replaced", 3, set(&[2, 6], &[1]), false),
        ("the write is concurrent", 4, set(&[2], &[1]), false),
        ("every form of the proposal replaces the write", 1, set(&[2], &[]), false),
    ];
    for (case, lacking, listed, is_excused) in cases {
        assert_eq!(fixture.oracle.is_superseded_by_widening(&fixture.key, dot(lacking), &listed), is_excused, "{case}");
    }
}
