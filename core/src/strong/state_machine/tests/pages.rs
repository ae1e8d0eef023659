//! The pages of a root become garbage exactly when no root has their id any more, and no client sees them.

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::super::command::Action;
use super::super::expiry::position_after;
use super::super::rows::Generation;
use super::super::state::StateMachine;
use super::{ALL, apply, entry};
use crate::planted::Planted;
use crate::raft::RaftConfiguration;
use crate::storage::MemoryStore;
use crate::transaction::{KeyRange, Op, PagesId, ROOT_TYPE_PREFIX, Revision, StrongKey, Transaction};
use crate::value::{ContentType, Value};

fn key(name: &'static str) -> StrongKey {
    StrongKey::new(name).expect("a valid key")
}

fn put_root(name: &'static str, id: u128) -> Op {
    let content_type = ContentType::new(ROOT_TYPE_PREFIX).expect("a valid type");
    let value = Value { content_type, bytes: Bytes::copy_from_slice(&id.to_be_bytes()) };
    Op::Put { key: key(name), value, ttl_ms: Some(100) }
}

fn put(key: StrongKey) -> Op {
    Op::Put { key, value: Value::json("1"), ttl_ms: None }
}

fn transact(ops: Vec<Op>) -> Action {
    Action::Transact { name: None, transaction: Transaction::of(ops) }
}

#[test]
fn a_revision_that_leaves_pages_without_a_root_records_them_as_garbage() {
    let page = |id| PagesId(id).page(1);
    let expire = Action::Maintain { compaction_revision: Revision(0), expire_before: position_after(500) };
    let cases: [(&str, u64, Action, &[u128]); 10] = [
        ("a change", 2, transact(vec![put_root("a", 1), put(page(1))]), &[]),
        ("a renewal", 2, transact(vec![Op::Renew { key: key("a"), ttl_ms: None }]), &[]),
        ("a rename", 2, transact(vec![Op::Delete(key("a")), put_root("b", 1)]), &[]),
        ("a sweep", 2, transact(vec![Op::Delete(page(1))]), &[]),
        ("a delete", 2, transact(vec![Op::Delete(key("a"))]), &[1]),
        ("a plain value", 2, transact(vec![put(key("a"))]), &[1]),
        ("another root", 2, transact(vec![put_root("a", 2), put(page(2))]), &[1]),
        ("a root that lived within the entry", 2, transact(vec![put(page(2))]), &[2]),
        ("the leader's expiry", 500, expire, &[1]),
        ("a read after the expiry", 500, transact(vec![Op::Get(key("a"))]), &[1]),
    ];
    for (name, clock_ms, action, expected) in cases {
        let mut storage = MemoryStore::default();
        let map = StateMachine::read(&storage, Generation::default(), RaftConfiguration::default(), Planted::default());
        let mut map = map.expect("reads");
        let create = transact(vec![put_root("a", 1), put(page(1))]);
        apply(&mut map, &mut storage, &[entry(1, 1, create), entry(2, clock_ms, action)]);
        let list = |range, at| map.list(&storage, range, at, ALL).expect("lists").keys.into_iter().map(|(key, _)| key);
        let all_garbage = PagesId::all_garbage();
        let garbage: Vec<_> = expected.iter().map(|id| PagesId(*id).garbage(0)).collect();
        assert_eq!(list(&all_garbage, map.state.revision).collect::<Vec<_>>(), garbage, "{name}");

        let everything = KeyRange::with_prefix(Bytes::new());
        let changes = map.events(&storage, &everything, Revision(0), ALL, true).expect("reads").changes;
        let watched = changes.into_iter().flat_map(|(_, keys)| keys).map(|(key, _)| key);
        let mut seen = list(&everything, Revision(1)).chain(list(&everything, map.state.revision)).chain(watched);
        assert!(seen.all(|key| !key.is_reserved()), "{name}");
    }
}
