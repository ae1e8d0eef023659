//! Anti-entropy in whole clusters, with crashes, partitions and client traffic. Tests that match one of Riak's
//! acceptance tests are named after it.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::config::Repair;
use quorate_core::event::{EventKind, MessageKind};
use quorate_core::id::{Key, NodeId};
use quorate_core::storage::Space;
use quorate_core::view::{OutcomeView, ReplicaView};
use quorate_sim::{Action, ClientOperation, CrashEffect, Setting, World, node_name};

use super::flip_a_bit;
use crate::support::{blind_put, request, run, send, settled, wait};

const INTERVAL: Duration = Duration::from_secs(5);

fn key(number: u64) -> Key {
    Key::new(&format!("key {number}")).expect("a valid key")
}

fn world(nodes: u8) -> World {
    let repair = Repair { exchange_interval: INTERVAL, ..Repair::default() };
    settled(&Setting { nodes, repair, ..Setting::default() })
}

/// Writes a key, and retries while unreachable owners have not been declared dead yet.
#[track_caller]
fn put(world: &mut World, at: &NodeId, key: &Key, value: &str) {
    let written = (0..5).any(|_| request(world, at, blind_put(key.clone(), value)) == OutcomeView::Written);
    assert!(written, "{key:?} is not written through {at}");
}

/// Writes `keys` keys, round-robin over all nodes.
fn fill(world: &mut World, keys: u64, value: &str) -> Vec<Key> {
    let nodes = world.view().nodes.len() as u64;
    let keys: Vec<Key> = (0..keys).map(key).collect();
    for (number, key) in (0..).zip(&keys) {
        put(world, &node_name(u8::try_from(number % nodes).expect("few")), key, value);
    }
    keys
}

/// Returns the owners' replicas of a key.
fn replicas(world: &World, key: &Key) -> Vec<ReplicaView> {
    let view = world.key_view(key).expect("there is a ring");
    let mut replicas = view.replicas;
    replicas.retain(|replica| view.primaries.contains(&replica.node));
    replicas
}

/// Returns true if every key has three identical replicas.
fn equal(world: &World, keys: &[Key]) -> bool {
    keys.iter().all(|key| {
        let replicas = replicas(world, key);
        replicas.len() == 3 && replicas.iter().all(|replica| replica.versions == replicas[0].versions)
    })
}

fn repaired(world: &mut World) -> Vec<(Key, NodeId)> {
    let events = world.take_events().into_iter();
    let repaired = events.filter_map(|event| match event.kind {
        EventKind::Repaired { key, replica } => Some((key, replica)),
        _ => None,
    });
    repaired.collect()
}

/// Asserts that a healed cluster without writes keeps running anti-entropy, and repairs nothing.
#[track_caller]
fn assert_idle_repairs_nothing(world: &mut World) {
    run(world, 2 * INTERVAL);
    world.take_events();
    run(world, 3 * INTERVAL);
    let compared = world.take_events();
    let found: Vec<_> = compared
        .iter()
        .filter(|event| match &event.kind {
            EventKind::Repaired { .. } | EventKind::Stored { .. } | EventKind::TreeRebuilt { .. } => true,
            EventKind::Compared { differing, .. } => *differing > 0,
            _ => false,
        })
        .collect();
    assert!(found.is_empty(), "{found:#?}");
    assert!(compared.iter().any(|event| matches!(event.kind, EventKind::Compared { .. })), "no anti-entropy ran");
}

/// Durably removes matching rows of a space from every disk of a stopped node. Returns their number.
fn remove_rows(world: &mut World, node: &NodeId, space: Space, which: impl Fn(&[u8]) -> bool) -> usize {
    world.disks_mut(node).into_iter().map(|disk| super::remove_rows(disk, space, &which)).sum()
}

/// D1, first part. A store silently loses some of its data.
#[test]
fn verify_aae_a_wiped_partition_is_restored_without_a_read() {
    let mut world = world(5);
    let keys = fill(&mut world, 60, "kept");
    let victim = node_name(1);
    world.apply(&Action::Crash { node: victim.clone(), disk: CrashEffect::Kept });
    let lost = remove_rows(&mut world, &victim, Space::Objects, |place| place[0] < 128);
    remove_rows(&mut world, &victim, Space::Tree, |leaf| leaf[0] < 32);
    assert!(lost > 5, "{lost} rows");
    world.apply(&Action::Restart { node: victim });
    wait(&mut world, "all replicas converge", |world| equal(world, &keys));
    assert_idle_repairs_nothing(&mut world);
}

/// D1, second and third parts. Inserts and updates reach fewer than N owners.
#[test]
fn verify_aae_writes_that_missed_an_owner_reach_it_without_a_read() {
    let mut world = world(5);
    let mut keys = fill(&mut world, 30, "old");
    // Isolate E in both directions.
    for other in (0..4).map(node_name) {
        for (from, to) in [(other.clone(), node_name(4)), (node_name(4), other)] {
            world.apply(&Action::Link { from, to, cut: true, loss_per_million: 0, latency: Duration::ZERO });
        }
    }
    let changed: Vec<Key> = keys.iter().step_by(2).cloned().collect();
    let fresh: Vec<Key> = (100..130).map(key).collect();
    for (number, key) in (0_u8..).zip(changed.iter().chain(&fresh)) {
        put(&mut world, &node_name(number % 4), key, "new");
    }
    keys.extend(fresh);
    world.apply(&Action::Heal);
    wait(&mut world, "all replicas converge", |world| equal(world, &keys));
    assert_idle_repairs_nothing(&mut world);
}

/// D2. A node loses all its objects, but keeps its store identity.
#[test]
fn partition_repair_of_a_store_without_objects() {
    let mut world = world(4);
    let keys = fill(&mut world, 60, "kept");
    let victim = node_name(2);
    world.apply(&Action::Crash { node: victim.clone(), disk: CrashEffect::Kept });
    assert!(remove_rows(&mut world, &victim, Space::Objects, |_| true) > 20);
    world.apply(&Action::Restart { node: victim });
    wait(&mut world, "all replicas converge", |world| equal(world, &keys));
    assert_idle_repairs_nothing(&mut world);
}

/// D3. A disk returns corrupt data. The other owners keep serving requests, corrupt objects are repaired when detected,
/// and a joining node gets all its data.
#[test]
fn verify_corruption_filtering() {
    let mut world = world(4);
    let keys = fill(&mut world, 40, "kept");
    let victim = node_name(0);
    let mut corrupt = BTreeSet::new();
    for disk in world.disks_mut(&victim) {
        corrupt.extend(keys.iter().step_by(3).filter(|key| flip_a_bit(disk, key)).cloned());
    }
    assert!(corrupt.len() > 5, "{}", corrupt.len());
    world.take_events();
    for (number, key) in (0_u8..).zip(&keys) {
        let found = request(&mut world, &node_name(1 + number % 3), ClientOperation::Get { key: key.clone() });
        assert_eq!(found, OutcomeView::Found(vec!["kept".into()]), "{key:?}");
    }
    world.apply(&Action::Add);
    wait(&mut world, "all replicas converge", |world| world.is_settled() && equal(world, &keys));
    let healed: BTreeSet<Key> = world
        .take_events()
        .into_iter()
        .filter_map(|event| if let EventKind::Healed { key } = event.kind { Some(key) } else { None })
        .collect();
    assert_eq!(healed, corrupt);
    assert_idle_repairs_nothing(&mut world);
}

/// D4. A Merkle tree that disagrees with the rows is rebuilt, and that repairs no key more than once.
#[test]
fn an_inconsistent_tree_causes_at_most_one_repair_per_key() {
    let mut world = world(3);
    let keys = fill(&mut world, 60, "kept");
    let victim = node_name(1);
    run(&mut world, 2 * INTERVAL);
    world.apply(&Action::Crash { node: victim.clone(), disk: CrashEffect::Kept });
    let leaves = remove_rows(&mut world, &victim, Space::Tree, |leaf| leaf.last().is_some_and(|byte| byte % 2 == 0));
    assert!(leaves > 10, "{leaves} leaves");
    world.take_events();
    world.apply(&Action::Restart { node: victim.clone() });
    run(&mut world, 6 * INTERVAL);
    assert!(world.anti_entropy(&victim).trees_built > 5, "{:?}", world.anti_entropy(&victim));
    let repaired = repaired(&mut world);
    let once: BTreeSet<_> = repaired.iter().collect();
    assert_eq!(repaired.len(), once.len(), "{repaired:?}");
    assert!(equal(&world, &keys));
    assert_idle_repairs_nothing(&mut world);
}

/// D5. Anti-entropy involves only the owners of a key, and ignores hints.
#[test]
fn anti_entropy_ignores_fallbacks() {
    let mut world = world(5);
    let keys = fill(&mut world, 60, "kept");
    world.apply(&Action::Crash { node: node_name(4), disk: CrashEffect::Kept });
    for (number, key) in (0_u8..).zip(&keys) {
        put(&mut world, &node_name(number % 4), key, "newer");
    }
    run(&mut world, 4 * INTERVAL);
    for (key, replica) in repaired(&mut world) {
        let primaries = world.key_view(&key).expect("there is a ring").primaries;
        assert!(primaries.contains(&replica), "{key:?} was repaired at {replica}, which does not own it");
    }
    for key in &keys {
        let view = world.key_view(key).expect("there is a ring");
        for replica in &view.replicas {
            assert!(view.primaries.contains(&replica.node), "{key:?} is an object of {}", replica.node);
        }
    }
}

/// D6. Writes in flight do not count as differences, so they cause no repairs.
#[test]
fn writes_in_flight_are_not_repaired() {
    let mut world = world(5);
    let keys = fill(&mut world, 30, "first");
    world.take_events();
    for number in 0..600_u64 {
        let key = keys[usize::try_from(number * 7 % 30).expect("few")].clone();
        let operation = ClientOperation::Put { key, value: format!("value {number}"), informed: false };
        let node = node_name(u8::try_from(number % 5).expect("few"));
        send(&mut world, &format!("client {}", number % 8), &node, operation);
        run(&mut world, Duration::from_millis(50));
    }
    let events = world.take_events();
    let compared = events.iter().filter(|event| matches!(event.kind, EventKind::Compared { .. })).count();
    let differing = |kind: &EventKind| if let EventKind::Compared { differing, .. } = kind { *differing } else { 0 };
    let differing: u32 = events.iter().map(|event| differing(&event.kind)).sum();
    assert!(compared > 1_000, "{compared} exchanges");
    assert_eq!(differing, 0, "in {compared} exchanges");
}

/// B6. Reads cause no writes while all replicas are up to date.
#[test]
fn verify_no_writes_on_read() {
    let mut world = world(5);
    let keys = fill(&mut world, 30, "kept");
    run(&mut world, 2 * INTERVAL);
    world.take_events();
    for (number, key) in (0_u8..).zip(&keys) {
        let found = request(&mut world, &node_name(number % 5), ClientOperation::Get { key: key.clone() });
        assert_eq!(found, OutcomeView::Found(vec!["kept".into()]));
    }
    run(&mut world, 2 * INTERVAL);
    for event in world.take_events() {
        let writes = match &event.kind {
            EventKind::Stored { .. } | EventKind::Repaired { .. } | EventKind::Minted { .. } => true,
            EventKind::Sent { message, .. } => matches!(message, MessageKind::Write | MessageKind::Repair),
            _ => false,
        };
        assert!(!writes, "{event:?}");
    }
}
