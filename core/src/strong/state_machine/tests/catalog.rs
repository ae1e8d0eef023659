//! The catalog matches the keys, whatever is written while it is being built.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;

use super::super::command::{Action, Command};
use super::super::expiry::position_after;
use super::super::rows::{Generation, Table};
use super::super::state::StateMachine;
use super::{ALL, apply, entry_of};
use crate::cluster_version::ClusterVersion;
use crate::planted::Planted;
use crate::raft::RaftConfiguration;
use crate::redis_key::database_of;
use crate::rng::Rng;
use crate::storage::{MemoryStore, Space, Storage as _};
use crate::transaction::{
    CatalogQuery, CatalogResponse, KeyCount, KeyRange, KeySummary, Op, Revision, StrongKey, Transaction,
};
use crate::value::{ContentType, Value};

fn random_op(rng: &mut Rng) -> Op {
    let prefixes = ["redis/0/", "redis/0/", "redis/0/a/long/prefix/", "redis/12/%25", "redis/0/%41", "redis/16/", "r"];
    let key = format!("{}{}", rng.pick(&prefixes).expect("a prefix"), rng.below(300));
    let key = StrongKey::new(key).expect("a valid key");
    let ttl_ms = rng.chance(300_000).then(|| rng.between(1, 300));
    let content_type = ContentType::new(rng.pick(&["a/b", "c/d"]).expect("a type")).expect("a valid type");
    match rng.below(5) {
        0 => Op::Delete(key),
        1 => Op::Renew { key, ttl_ms },
        _ => Op::Put { key, value: Value { content_type, bytes: "1".into() }, ttl_ms },
    }
}

/// Applies random commands, and upgrades on the way.
fn random_replica(upgraded_at: u64) -> (StateMachine, MemoryStore) {
    let (mut rng, mut storage) = (Rng::labelled(upgraded_at, "catalog"), MemoryStore::default());
    let mut map = StateMachine::read(&storage, Generation::default(), RaftConfiguration::default(), Planted::default())
        .expect("reads");
    for number in 1..=200 {
        let action = if number % 10 == 0 {
            Action::Maintain { compaction_revision: Revision(0), expire_before: position_after(number) }
        } else {
            Action::Transact {
                name: None,
                transaction: Transaction::of((0..20).map(|_| random_op(&mut rng)).collect()),
            }
        };
        let cluster_version = if number < upgraded_at { ClusterVersion::OLDEST } else { ClusterVersion::NEWEST };
        apply(&mut map, &mut storage, &[entry_of(number, &Command { cluster_version, clock_ms: number, action })]);
        if number > 1 && number <= upgraded_at {
            assert_eq!(map.query_catalog(&storage, &CatalogQuery::Counts), Ok(CatalogResponse::Unavailable));
        }
        map.reload(&storage).expect("reads");
    }
    (map, storage)
}

#[test]
fn counts_names_and_samples_match_the_keys_without_reading_them() {
    for upgraded_at in [1, 41, 101] {
        let (map, mut storage) = random_replica(upgraded_at);
        let everything = KeyRange::with_prefix(Bytes::new());
        let (mut expected, mut counts) = (Vec::new(), BTreeMap::<u8, KeyCount>::new());
        for (key, stored) in map.list(&storage, &everything, map.state.revision, ALL).expect("lists").keys {
            let Some(database) = database_of(key.as_bytes()) else { continue };
            let count = counts.entry(database).or_default();
            count.keys += 1;
            count.expiring += u64::from(stored.deadline_ms.is_some());
            count.deadline_sum_ms += u128::from(stored.deadline_ms.unwrap_or(0));
            expected
                .push((key, KeySummary { content_type: stored.value.content_type, deadline_ms: stored.deadline_ms }));
        }
        let (from, to) = (map.generation.row(Table::Now, &[]), map.generation.end(Table::Now));
        let values = storage.scan(Space::Strong, &from, Some(&to), ALL).expect("reads");
        assert!(!values.more && counts.len() == 2 && counts[&0].keys > 300, "{counts:?}");
        values.rows.iter().for_each(|(row, _)| storage.corrupt(Space::Strong, row, Bytes::new()));

        let names = |query| match map.query_catalog(&storage, &query) {
            Ok(CatalogResponse::Names { keys, next }) => (keys, next),
            other => panic!("{other:?}"),
        };
        let counts = CatalogResponse::Counts(counts.into_iter().collect());
        assert_eq!(map.query_catalog(&storage, &CatalogQuery::Counts), Ok(counts));
        let (mut listed, mut next) = (Vec::new(), Some(Bytes::new()));
        while let Some(from) = next {
            let page = names(CatalogQuery::Names { range: KeyRange { from, to: None }, limit: 1_000 });
            listed.extend(page.0);
            next = page.1;
        }
        assert_eq!(listed, expected);

        let seeds = (0..20).map(|part| u64::MAX / 20 * part);
        let samples = seeds.flat_map(|seed| [0, 12].map(|database| names(CatalogQuery::Sample { database, seed }).0));
        let sampled: BTreeSet<_> = samples.flatten().map(|(key, _)| key).collect();
        assert!(sampled.iter().eq(expected.iter().map(|(key, _)| key)), "each key can be sampled");
    }
}
