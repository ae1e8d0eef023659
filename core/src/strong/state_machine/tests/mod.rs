//! Tests of the state machine against a naive model that keeps a whole map for each revision.

mod catalog;
mod effects;
mod pages;
mod rules;

use alloc::vec::Vec;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;

use super::changes::Events;
use super::command::{Action, Applied, Command};
use super::idempotency::{IdempotencyRow, IdempotencySuffix, fingerprint};
use super::idempotency_cache::IdempotencyCache;
use super::model::Model;
use super::rows::Generation;
use super::state::{Catalog, ChangesRow, Progress, State, StateMachine};
use crate::cluster_version::ClusterVersion;
use crate::id::RequestKey;
use crate::planted::Planted;
use crate::raft::{Entry, Index, LogId, Payload, RaftConfiguration, Term};
use crate::rng::Rng;
use crate::storage::{MemoryStore, PageLimit, Space, Storage as _};
use crate::strong::replica::MemberRow;
use crate::transaction::{
    Compare, Condition, KeyRange, KeySummary, Op, Revision, Stored, StrongIdempotencyKey, StrongKey, Transaction,
};
use crate::value::Value;
use crate::wire::tests::check as check_form;

fn key() -> impl Strategy<Value = StrongKey> {
    let bytes = prop::sample::select([&b"a"[..], b"a\0", b"ab", b"\xff", b"\0"].to_vec());
    bytes.prop_map(|bytes| StrongKey::new(bytes.to_vec()).expect("a valid key"))
}

fn value() -> impl Strategy<Value = Value> {
    prop::sample::select(["1", "2", "text"].to_vec()).prop_map(Value::json)
}

fn ttl() -> impl Strategy<Value = Option<u64>> {
    prop_oneof![2 => Just(None), 1 => (1_u64..500).prop_map(Some)]
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        key().prop_map(Op::Get),
        (key(), value(), ttl()).prop_map(|(key, value, ttl_ms)| Op::Put { key, value, ttl_ms }),
        key().prop_map(Op::Delete),
        (key(), -5_i64..5).prop_map(|(key, amount)| Op::Add { key, amount }),
        (key(), ttl()).prop_map(|(key, ttl_ms)| Op::Renew { key, ttl_ms }),
    ]
}

fn condition() -> impl Strategy<Value = Condition> {
    let test = prop_oneof![
        (0_u64..20).prop_map(|revision| Compare::Revision(Revision(revision))),
        value().prop_map(Compare::Value),
        any::<bool>().prop_map(Compare::Exists),
        (-2_i64..3, 0_i64..4).prop_map(|(min, max)| Compare::Between { min, max }),
    ];
    (key(), test).prop_map(|(key, test)| Condition { key, test })
}

fn transaction() -> impl Strategy<Value = Transaction> {
    (vec(condition(), 0..3), vec(op(), 0..4), vec(op(), 0..2)).prop_map(|(conditions, then, otherwise)| Transaction {
        conditions,
        then,
        otherwise,
    })
}

/// Generates elapsed time, usually followed by a transaction with an optional idempotency key.
fn command() -> impl Strategy<Value = (u64, Option<(Option<StrongIdempotencyKey>, Transaction)>)> {
    let name = |(id, number): (u128, u64)| StrongIdempotencyKey { id: RequestKey(id), number };
    let name = proptest::option::of((0_u128..3, 0_u64..4).prop_map(name));
    (0_u64..100, proptest::option::weighted(0.8, (name, transaction())))
}

const ALL: PageLimit = PageLimit { rows: 1_000, bytes: u32::MAX };

/// Reads all pages of a descending listing.
fn descending(
    map: &StateMachine,
    storage: &MemoryStore,
    mut range: KeyRange,
    at: Revision,
    limit: PageLimit,
) -> Vec<(StrongKey, Stored)> {
    let mut keys = Vec::new();
    loop {
        let page = map.list_descending(storage, &range, at, limit).expect("lists");
        assert!(page.keys.len() <= limit.rows as usize);
        keys.extend(page.keys);
        match page.next {
            Some(next) => range.to = Some(next),
            None => return keys,
        }
    }
}

fn check(map: &StateMachine, storage: &MemoryStore, model: &Model) {
    let everything = KeyRange::with_prefix(Bytes::new());
    for (&at, keys) in model.maps.range(map.state.compaction_revision..) {
        let page = map.list(storage, &everything, at, ALL).expect("lists");
        let expected: Vec<_> = keys.clone().into_iter().collect();
        // A renewal creates no revision, so it also affects past revisions. Compare without expiry times.
        let shown = |keys: Vec<(StrongKey, Stored)>| -> Vec<_> {
            keys.into_iter().map(|(key, stored)| (key, stored.revision, stored.created, stored.value)).collect()
        };
        let range = KeyRange { from: Bytes::from_static(b"a"), to: Some(Bytes::from_static(b"ab")) };
        let within = keys.clone().into_iter().filter(|(key, _)| range.has(key)).collect();
        assert_eq!(shown(map.list(storage, &range, at, ALL).expect("lists").keys), shown(within), "a range at {at}");
        for (range, rows, bytes) in
            [(&everything, 9, 999), (&everything, 2, 999), (&everything, 9, 1), (&range, 1, 999)]
        {
            let found = descending(map, storage, range.clone(), at, PageLimit { rows, bytes });
            let expected = expected.iter().rev().filter(|(key, _)| range.has(key)).cloned().collect();
            assert_eq!(shown(found), shown(expected), "{range:?} at {at}, in descending pages of {rows}");
        }
        assert_eq!(shown(page.keys), shown(expected), "all keys at {at}");
    }
    let now: Vec<_> = model.now().clone().into_iter().collect();
    assert_eq!(map.list(storage, &everything, map.state.revision, ALL).expect("lists").keys, now);
    let Events { changes, upto, .. } =
        map.events(storage, &everything, map.state.compaction_revision, ALL, true).expect("reads");
    assert_eq!(upto, model.revision());
    for (revision, changed) in changes {
        for (key, stored) in changed {
            let plain = |stored: Option<&Stored>| stored.map(|stored| (stored.revision, stored.value.clone()));
            assert_eq!(plain(stored.as_ref()), plain(model.maps[&revision].get(&key)), "{key:?} after {revision}");
        }
    }
}

fn entry(number: u64, clock_ms: u64, action: Action) -> (LogId, Entry) {
    entry_of(number, &Command { cluster_version: ClusterVersion::NEWEST, clock_ms, action })
}

fn entry_of(number: u64, command: &Command) -> (LogId, Entry) {
    let content = Payload::Command(postcard::to_allocvec(command).expect("serialises").into());
    (LogId { term: Term(1), index: Index(number) }, Entry { term: Term(1), content })
}

/// Applies all entries, in as many steps as that takes.
fn apply(map: &mut StateMachine, storage: &mut MemoryStore, mut entries: &[(LogId, Entry)]) -> Vec<Applied> {
    let mut results = Vec::new();
    while !entries.is_empty() {
        let (applied, _) = map.apply(storage, entries, false).expect("applies");
        entries = &entries[applied.len()..];
        results.extend(applied);
    }
    results
}

#[test]
fn stored_forms_have_not_changed() {
    check_form::<MemberRow>("strong/seat");
    check_form::<Entry>("strong/log");
    check_form::<Command>("strong/command");
    check_form::<State>("strong/state");
    check_form::<Stored>("strong/now");
    check_form::<ChangesRow>("strong/changes");
    check_form::<IdempotencyRow>("strong/name");
    check_form::<IdempotencySuffix>("strong/name-suffix");
    check_form::<Progress>("strong/state-suffix");
    check_form::<Catalog>("strong/state-catalog");
    check_form::<KeySummary>("strong/catalog");
}

/// A voter that caches idempotency keys must end up with the same rows as one that reads them each time.
#[test]
fn old_idempotency_keys_are_removed_identically_by_a_voter_that_has_just_started() {
    for names in [1, 100, 300, 2_000] {
        let mut rng = Rng::labelled(names, "names");
        let mut voters = [MemoryStore::default(), MemoryStore::default()].map(|storage| {
            let map =
                StateMachine::read(&storage, Generation::default(), RaftConfiguration::default(), Planted::default());
            (map.expect("reads"), storage)
        });
        let mut clock_ms = 0;
        for number in 1..6_000 {
            clock_ms += rng.below(2_000);
            let name = StrongIdempotencyKey { id: RequestKey(rng.below(names).into()), number };
            let then = Vec::from([Op::Delete(StrongKey::new("none").expect("a valid key"))]);
            let transaction = Transaction { conditions: Vec::new(), then, otherwise: Vec::new() };
            let pass = Action::Pass { compaction_revision: Revision::default() };
            let action = if number % 8 == 0 { pass } else { Action::Transact { name: Some(name), transaction } };
            let entry = entry(number, clock_ms, action);
            for (map, storage) in &mut voters {
                apply(map, storage, core::slice::from_ref(&entry));
            }
            voters[1].0.idempotency = IdempotencyCache::default();
        }
        let everything = PageLimit { rows: u32::MAX, bytes: u32::MAX };
        let [one, other] =
            voters.map(|(_, storage)| storage.scan(Space::Strong, &[], None, everything).expect("reads"));
        assert_eq!(one.rows, other.rows, "{names} names");
        assert!(one.rows.len() < 1_000, "{} rows of {names} names", one.rows.len());
    }
}

/// The corrupt version has a TTL that the replica can no longer read. It must not expire the next version.
#[test]
fn a_replica_with_a_corrupt_key_deletes_and_expires_it_like_an_intact_one() {
    let key = StrongKey::new("key").expect("a valid key");
    let put = |ttl_ms| Op::Put { key: key.clone(), value: Value::json("1"), ttl_ms };
    let name = StrongIdempotencyKey { id: RequestKey(1), number: 1 };
    let corrupt = || Vec::from([key.clone()]);
    let transact =
        |ops| Action::Request { name, fingerprint: 0, transaction: Transaction::of(ops), corrupt: corrupt() };
    let first = Action::Transact { name: None, transaction: Transaction::of([put(Some(100))].into()) };
    let pass = Action::Pass { compaction_revision: Revision::default() };
    for next in [
        pass.clone(),
        transact([Op::Delete(key.clone())].into()),
        transact([Op::Delete(key.clone()), put(None)].into()),
        transact([Op::Delete(key.clone()), put(Some(500))].into()),
    ] {
        let [intact, corrupt] = [false, true].map(|is_corrupt| {
            let mut storage = MemoryStore::default();
            let mut map =
                StateMachine::read(&storage, Generation::default(), RaftConfiguration::default(), Planted::default())
                    .expect("reads");
            apply(&mut map, &mut storage, &[entry(1, 0, first.clone())]);
            if is_corrupt {
                storage.corrupt(Space::Strong, &map.generation.now(&key), Bytes::new());
            }
            let results = apply(&mut map, &mut storage, &[entry(2, 50, next.clone()), entry(3, 200, pass.clone())]);
            (results, map.state.revision, map.get(&storage, &key, map.state.revision))
        });
        assert_eq!(corrupt, intact, "{next:?}");
    }
}

#[test]
fn only_a_single_replica_may_fail_a_transaction_that_reads_a_corrupt_key() {
    let key = StrongKey::new("key").expect("a valid key");
    let add =
        Action::Transact { name: None, transaction: Transaction::of([Op::Add { key: key.clone(), amount: 1 }].into()) };
    for (is_only_replica, expected) in [(true, Some(Vec::from([Applied::Corrupt]))), (false, None)] {
        let mut storage = MemoryStore::default();
        let mut map =
            StateMachine::read(&storage, Generation::default(), RaftConfiguration::default(), Planted::default())
                .expect("reads");
        apply(&mut map, &mut storage, &[entry(1, 0, add.clone())]);
        storage.corrupt(Space::Strong, &map.generation.now(&key), Bytes::new());
        map.is_only_replica = is_only_replica;
        let applied = map.apply(&mut storage, &[entry(2, 0, add.clone())], false);
        assert_eq!((applied.ok().map(|(results, _)| results), map.state.revision), (expected, Revision(1)));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn the_keys_match_a_naive_model_at_every_revision(
        commands in vec(command(), 1..150),
        together in 1_usize..9,
        upgraded_at in 0_u64..100,
    ) {
        let mut storage = MemoryStore::default();
        let mut map = StateMachine::read(&storage, Generation::default(), RaftConfiguration::default(), Planted::default()).expect("reads");
        let mut model = Model::default();
        let (mut entries, mut expected) = (Vec::new(), Vec::new());
        for (number, (passed, action)) in (1..).zip(commands) {
            let (clock_ms, compaction_revision) = (model.clock_ms + passed, Revision(model.revision().0.saturating_sub(10)));
            let is_upgraded = number >= upgraded_at;
            let action = match action {
                Some((Some(name), transaction)) if is_upgraded => {
                    Action::Request { name, fingerprint: fingerprint(&transaction), transaction, corrupt: Vec::new() }
                }
                Some((name, transaction)) => Action::Transact { name, transaction },
                None if !is_upgraded => Action::Pass { compaction_revision },
                None if passed < 10 => Action::Advance { to: Revision(model.revision().0 + passed) },
                None => {
                    let expire_before = Bytes::copy_from_slice(&(clock_ms + 1 - passed / 2).to_be_bytes());
                    Action::Maintain { compaction_revision, expire_before }
                }
            };
            let command = Command { cluster_version: if is_upgraded { ClusterVersion::NEWEST } else { crate::migrate::UNBOUNDED }, clock_ms, action };
            expected.push(model.apply(&command));
            entries.push(entry_of(number, &command));
            if entries.len() == together {
                let actual = apply(&mut map, &mut storage, &core::mem::take(&mut entries));
                prop_assert_eq!(actual, core::mem::take(&mut expected));
                check(&map, &storage, &model);
                if number % 3 == 0 {
                    map.reload(&storage).expect("reads");
                }
            }
        }
        let actual = apply(&mut map, &mut storage, &entries);
        prop_assert_eq!(actual, expected);
        check(&map, &storage, &model);
    }
}
