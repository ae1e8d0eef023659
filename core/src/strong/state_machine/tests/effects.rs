//! Tests of the effects of programs against the model, mixed with transactions, expiry and compaction.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;

use super::super::command::{Action, Applied, Command, ProgramReply};
use super::super::expiry::position_after;
use super::super::model::Model;
use super::super::rows::{Generation, Table};
use super::{ALL, apply, check, entry_of, key, op, ttl, value};
use crate::cluster_version::ClusterVersion;
use crate::id::RequestKey;
use crate::planted::Planted;
use crate::raft::RaftConfiguration;
use crate::storage::{MemoryStore, Space, Storage as _};
use crate::strong::state_machine::state::StateMachine;
use crate::transaction::{
    Compare, Condition, Op, Revision, Stored, StrongIdempotencyKey, StrongKey, Transaction, Watched,
};
use crate::value::Value;

/// What programs do to one key.
#[derive(Clone, Debug)]
enum Change {
    None,
    Put(Value, Option<u64>),
    Renew(Option<u64>),
    /// Deletes the key, after creating it if it is absent.
    Delete,
}

#[derive(Clone, Debug)]
enum Step {
    Transact(Op),
    Maintain,
    /// The changes, the age in steps of the versions that were read, and each program's sequence number and reply size.
    Effects(BTreeMap<StrongKey, Change>, usize, BTreeMap<u128, (u64, usize)>),
}

fn step() -> impl Strategy<Value = Step> {
    let change = prop_oneof![
        Just(Change::None),
        (value(), ttl()).prop_map(|(value, ttl_ms)| Change::Put(value, ttl_ms)),
        ttl().prop_map(Change::Renew),
        Just(Change::Delete),
    ];
    let programs = btree_map(0_u128..200, (0_u64..3, prop::sample::select([1_usize, 2_000].to_vec())), 1..4);
    let effects = (btree_map(key(), change, 0..3), 0_usize..3, programs);
    prop_oneof![
        2 => op().prop_map(Step::Transact),
        1 => Just(Step::Maintain),
        4 => effects.prop_map(|(changes, age, programs)| Step::Effects(changes, age, programs)),
    ]
}

/// Returns the effects of programs that have read `model`.
fn effects(model: &Model, changes: BTreeMap<StrongKey, Change>, programs: BTreeMap<u128, (u64, usize)>) -> Action {
    let mut transaction = Transaction::default();
    for (key, change) in changes {
        let is_live = |stored: &&Stored| stored.deadline_ms.is_none_or(|at| at > model.clock_ms);
        let version = model.now().get(&key).filter(is_live).map(Stored::version);
        transaction
            .conditions
            .push(Condition { key: key.clone(), test: version.map_or(Compare::Exists(false), Compare::Version) });
        match change {
            Change::None => {}
            Change::Put(value, ttl_ms) => transaction.then.push(Op::Put { key, value, ttl_ms }),
            Change::Renew(ttl_ms) => transaction.then.push(Op::Renew { key, ttl_ms }),
            Change::Delete => {
                let create = Op::Put { key: key.clone(), value: Value::json("null"), ttl_ms: None };
                transaction.then.extend(version.is_none().then_some(create).into_iter().chain([Op::Delete(key)]));
            }
        }
    }
    let reply = |(id, (number, bytes)): (u128, (u64, usize))| ProgramReply {
        name: StrongIdempotencyKey { id: RequestKey(id), number },
        fingerprint: bytes as u64,
        bytes: Bytes::from(alloc::vec![7; bytes]),
    };
    Action::Effects { transaction, replies: programs.into_iter().map(reply).collect() }
}

/// Checks, for each key that is absent now and was so at an earlier revision, whether it has existed in between.
fn check_watches(map: &StateMachine, storage: &MemoryStore, model: &Model, keys: &[StrongKey]) {
    for key in keys.iter().filter(|key| !model.now().contains_key(key)) {
        for (&at, _) in model.maps.range(model.compaction_revision..).filter(|(_, keys)| !keys.contains_key(key)) {
            let has_existed = |(revision, keys): (&Revision, &BTreeMap<StrongKey, Stored>)| {
                keys.contains_key(key) || model.transient.contains(&(*revision, key.clone()))
            };
            let expected = model.maps.range(at.next()..).any(has_existed);
            let watched = Watched { key: key.clone(), at, version: None };
            assert_eq!(map.has_existed_since(storage, &watched, &mut 0), Ok(expected), "{key:?} since {at}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn effects_match_the_model_and_leave_no_history_behind(
        steps in vec((0_u64..100, step()), 1..60),
        watched in vec(key(), 2),
    ) {
        let mut storage = MemoryStore::default();
        let mut map = StateMachine::read(&storage, Generation::default(), RaftConfiguration::default(), Planted::default()).expect("reads");
        let mut models = Vec::from([Model::default()]);
        let last = steps.len() as u64 + 1;
        for (number, (passed, step)) in (1..).zip(steps.into_iter().chain([(0, Step::Maintain)])) {
            let mut model = models[0].clone();
            let clock_ms = model.clock_ms + passed;
            let action = match step {
                Step::Transact(op) => Action::Transact { name: None, transaction: Transaction::of([op].into()) },
                Step::Maintain if number == last => Action::Maintain { compaction_revision: model.revision(), expire_before: Bytes::new() },
                Step::Maintain => {
                    let compaction_revision = Revision(model.revision().0.saturating_sub(10));
                    Action::Maintain { compaction_revision, expire_before: position_after(clock_ms) }
                }
                Step::Effects(changes, age, programs) => effects(&models[age.min(models.len() - 1)], changes, programs),
            };
            let command = Command { cluster_version: ClusterVersion::NEWEST, clock_ms, action };
            let expected: Applied = model.apply(&command);
            prop_assert_eq!(apply(&mut map, &mut storage, &[entry_of(number, &command)]), [expected]);
            check(&map, &storage, &model);
            check_watches(&map, &storage, &model, &watched);
            models.insert(0, model);
            models.truncate(3);
        }
        let (from, to) = (map.generation.row(Table::Past, &[]), map.generation.end(Table::Past));
        prop_assert!(storage.scan(Space::Strong, &from, Some(&to), ALL).expect("reads").rows.is_empty());
    }
}
