//! Tombstone GC: a tombstone is purged only once no replica needs it, and deleted values are never resurrected.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::config::Repair;
use quorate_core::event::EventKind;
use quorate_core::id::NodeId;
use quorate_core::view::OutcomeView;
use quorate_protocol::node;
use quorate_sim::{Action, ClientOperation, CrashEffect, RequestOptions, Setting, World, node_name};

use crate::nodes::SECONDS;
use crate::support::{blind_put, key, request_as, run, send, wait_within};

/// Returns a cluster that runs GC every second, on tombstones older than two seconds.
fn world(nodes: u8) -> World {
    world_with_anti_entropy(nodes, SECONDS(1))
}

fn world_with_anti_entropy(nodes: u8, exchange_interval: Duration) -> World {
    let repair = Repair {
        collect_interval: SECONDS(1),
        collect_after: SECONDS(2),
        request_memory: SECONDS(2),
        hint_interval: Duration::from_millis(100),
        exchange_interval,
        ..Repair::default()
    };
    let mut world = World::new(&Setting { nodes, repair, ..Setting::default() });
    wait_within(&mut world, SECONDS(10), "one cluster", World::is_settled);
    world
}

#[track_caller]
fn put(world: &mut World, at: &NodeId, name: &str, value: &str) {
    assert_eq!(request_as(world, "alice", at, blind_put(key(name), value)), OutcomeView::Written);
}

#[track_caller]
fn delete(world: &mut World, at: &NodeId, name: &str) {
    let operation = ClientOperation::Delete { key: key(name), informed: false };
    assert_eq!(request_as(world, "alice", at, operation), OutcomeView::Written);
}

#[track_caller]
fn get(world: &mut World, at: &NodeId, name: &str) -> Vec<String> {
    match request_as(world, "bob", at, ClientOperation::Get { key: key(name) }) {
        OutcomeView::Found(values) => values,
        other => panic!("{other:?}"),
    }
}

/// Returns the versions of a key on each node, with `None` for a tombstone.
fn held(world: &World, name: &str) -> BTreeMap<NodeId, Vec<Option<String>>> {
    let view = world.key_view(&key(name)).expect("there is a ring");
    let values = |versions: Vec<quorate_core::view::VersionView>| versions.into_iter().map(|version| version.value);
    view.replicas.into_iter().map(|replica| (replica.node, values(replica.versions).collect())).collect()
}

fn owners(world: &World, name: &str) -> Vec<NodeId> {
    world.key_view(&key(name)).expect("there is a ring").primaries
}

fn is_collected(world: &World, name: &str) -> bool {
    held(world, name).is_empty()
}

fn events(world: &mut World) -> (usize, usize) {
    let events = world.take_events();
    let raised = events.iter().filter(|event| matches!(event.kind, EventKind::FloorRaised { .. })).count();
    let gone = events.iter().filter(|event| matches!(event.kind, EventKind::TombstoneCollected { .. })).count();
    (raised, gone)
}

#[test]
fn a_deleted_key_is_purged_from_all_owners_and_can_be_written_again() {
    for nodes in [1, 2, 3, 5] {
        let mut world = world(nodes);
        for round in 0..3 {
            for number in 0..5 {
                put(&mut world, &node("A"), &format!("cart {number}"), &format!("milk {round}"));
            }
            run(&mut world, SECONDS(1));
            for number in 0..5 {
                delete(&mut world, &node("A"), &format!("cart {number}"));
            }
            let _ = events(&mut world);
            wait_within(&mut world, SECONDS(20), &format!("{nodes} nodes, round {round}"), |world| {
                (0..5).all(|number| is_collected(world, &format!("cart {number}")))
            });
            let (raised, gone) = events(&mut world);
            assert!(raised >= usize::from(nodes) && gone == 5 * usize::from(nodes.min(3)), "{raised} {gone}");
            assert!(get(&mut world, &node_name(nodes - 1), "cart 0").is_empty());
        }
        put(&mut world, &node("A"), "cart 0", "eggs");
        run(&mut world, SECONDS(20));
        assert_eq!(get(&mut world, &node_name(nodes - 1), "cart 0"), ["eggs"]);
    }
}

#[test]
fn gc_keeps_recent_tombstones_and_live_values() {
    let mut world = world(3);
    put(&mut world, &node("A"), "kept", "milk");
    put(&mut world, &node("A"), "gone", "milk");
    delete(&mut world, &node("A"), "gone");
    run(&mut world, Duration::from_millis(1_500));
    assert_eq!(held(&world, "gone").len(), 3);
    wait_within(&mut world, SECONDS(20), "collected", |world| is_collected(world, "gone"));
    assert_eq!(held(&world, "kept").len(), 3);
    assert_eq!(get(&mut world, &node("C"), "kept"), ["milk"]);
}

/// Otherwise the owners would collect at different times, and repair each other meanwhile.
#[test]
fn a_lost_announcement_is_repeated_to_all_members_once_one_needs_it() {
    let mut world = world_with_anti_entropy(5, SECONDS(3_600));
    delete(&mut world, &node("A"), "cart");
    let raised = |world: &mut World, step| -> Vec<NodeId> {
        run(world, step);
        let events = world.take_events().into_iter();
        events.filter(|event| matches!(event.kind, EventKind::FloorRaised { .. })).map(|event| event.node).collect()
    };
    let first = |world: &mut World| (0..100_000).find_map(|_| raised(world, Duration::from_micros(100)).pop());
    let leader = first(&mut world).expect("the watermark is raised");
    world.apply(&Action::Partition { groups: vec![vec![leader]] });
    assert_eq!(raised(&mut world, Duration::from_millis(100)), []);
    world.apply(&Action::Heal);
    first(&mut world).expect("an owner requests the watermark");
    assert_eq!(raised(&mut world, Duration::from_millis(100)).len(), 3);
}

/// A member that is down may hold a hint, a replica or an unsent message with the old value.
#[test]
fn nothing_is_collected_while_a_member_is_down() {
    let mut world = world(5);
    put(&mut world, &node("A"), "cart", "milk");
    let owners = owners(&world, "cart");
    let other = (0..5).map(node_name).find(|node| !owners.contains(node)).expect("two of five are not owners");
    for down in [other, owners[2].clone()] {
        world.apply(&Action::Crash { node: down.clone(), disk: CrashEffect::Kept });
        delete(&mut world, &owners[0], "cart");
        let _ = events(&mut world);
        run(&mut world, SECONDS(60));
        assert_eq!(events(&mut world), (0, 0), "{down} is down");
        assert!(held(&world, "cart").values().all(|versions| *versions == [None]), "the tombstone is kept");
        world.apply(&Action::Restart { node: down.clone() });
        wait_within(&mut world, SECONDS(60), "it rejoins", World::is_settled);
        assert!(get(&mut world, &owners[0], "cart").is_empty());
        wait_within(&mut world, SECONDS(60), "collected", |world| is_collected(world, "cart"));
        put(&mut world, &owners[0], "cart", "milk");
    }
}

/// A5. An owner misses the delete; if there is a fallback, it stores a hint. The other owners must keep the tombstone
/// until that owner has it. The key is then written again, and late messages do no harm.
#[test]
fn kv679_tombstone() {
    for nodes in [3, 5] {
        let mut world = world(nodes);
        put(&mut world, &node("A"), "cart", "milk");
        run(&mut world, SECONDS(1));
        let owners = owners(&world, "cart");
        world.apply(&Action::Partition { groups: vec![vec![owners[2].clone()]] });
        run(&mut world, SECONDS(20));
        delete(&mut world, &owners[0], "cart");
        run(&mut world, SECONDS(20));
        assert!(!is_collected(&world, "cart"), "the third owner has not seen the delete");
        assert!(held(&world, "cart")[&owners[2]].contains(&Some("milk".into())));
        world.apply(&Action::Heal);
        wait_within(&mut world, SECONDS(90), "healed", World::is_settled);
        assert!(get(&mut world, &owners[0], "cart").is_empty());
        wait_within(&mut world, SECONDS(60), "collected", |world| is_collected(world, "cart"));
        put(&mut world, &owners[1], "cart", "eggs");
        run(&mut world, SECONDS(30));
        for owner in &owners {
            assert_eq!(get(&mut world, owner, "cart"), ["eggs"]);
            assert_eq!(held(&world, "cart")[owner], [Some("eggs".into())]);
        }
    }
}

/// A6. Like A5, but the owner crashes and restarts.
#[test]
fn kv679_tombstone2() {
    let mut world = world(5);
    put(&mut world, &node("A"), "cart", "milk");
    run(&mut world, SECONDS(1));
    let owners = owners(&world, "cart");
    world.apply(&Action::Crash { node: owners[2].clone(), disk: CrashEffect::Kept });
    run(&mut world, SECONDS(20));
    delete(&mut world, &owners[0], "cart");
    put(&mut world, &owners[1], "cart", "eggs");
    delete(&mut world, &owners[1], "cart");
    run(&mut world, SECONDS(20));
    world.apply(&Action::Restart { node: owners[2].clone() });
    wait_within(&mut world, SECONDS(60), "it rejoins", World::is_settled);
    assert!(get(&mut world, &owners[2], "cart").is_empty());
    wait_within(&mut world, SECONDS(60), "collected", |world| is_collected(world, "cart"));
    put(&mut world, &owners[2], "cart", "bread");
    run(&mut world, SECONDS(30));
    for owner in &owners {
        assert_eq!(held(&world, "cart")[owner], [Some("bread".into())]);
    }
}

/// Other keys in the same slices are written continuously, so the digests of the slices keep changing.
#[test]
fn gc_makes_progress_under_concurrent_writes() {
    let mut world = world(3);
    for number in 0..20 {
        put(&mut world, &node("A"), &format!("gone {number}"), "milk");
        delete(&mut world, &node("B"), &format!("gone {number}"));
    }
    let begin = world.now();
    let mut number = 0_u64;
    while !(0..20).all(|number| is_collected(&world, &format!("gone {number}"))) {
        assert!(world.now() < begin + SECONDS(60), "GC stalls under concurrent writes");
        let operation = blind_put(key(&format!("busy {}", number % 200)), &number.to_string());
        send(&mut world, "carol", &node_name(0), operation);
        number += 1;
        run(&mut world, Duration::from_millis(5));
    }
    assert!(number > 200, "only {number} concurrent writes");
}

/// A restart skips counters, and never issues one below the GC watermark.
#[test]
fn a_power_failure_resurrects_nothing_and_new_writes_survive() {
    let mut world = world(3);
    for number in 0..10 {
        put(&mut world, &node("A"), &format!("cart {number}"), "milk");
        delete(&mut world, &node("A"), &format!("cart {number}"));
    }
    wait_within(&mut world, SECONDS(20), "collected", |world| {
        (0..10).all(|n| is_collected(world, &format!("cart {n}")))
    });
    (0..3).for_each(|index| world.apply(&Action::Crash { node: node_name(index), disk: CrashEffect::Kept }));
    (0..3).for_each(|index| world.apply(&Action::Restart { node: node_name(index) }));
    wait_within(&mut world, SECONDS(30), "back", World::is_settled);
    for number in 0..10 {
        let name = format!("cart {number}");
        assert!(get(&mut world, &node("C"), &name).is_empty());
        put(&mut world, &node("A"), &name, "eggs");
    }
    run(&mut world, SECONDS(10));
    for number in 0..10 {
        let held = held(&world, &format!("cart {number}"));
        assert!(held.len() == 3 && held.values().all(|versions| *versions == [Some("eggs".into())]), "{held:?}");
    }
}

/// While a node is down, its value is overwritten by one that expires. The node must not return the old value
/// afterwards.
#[test]
fn a_node_that_was_down_past_an_expiry_resurrects_nothing() {
    let mut world = world(3);
    put(&mut world, &node("A"), "session", "old");
    run(&mut world, SECONDS(1));
    world.apply(&Action::Crash { node: node("C"), disk: CrashEffect::Kept });
    world.apply(&Action::Client {
        client: "alice".into(),
        node: node("A"),
        operation: ClientOperation::Put { key: key("session"), value: "new".into(), informed: false },
        options: RequestOptions { ttl_s: Some(3), ..RequestOptions::default() },
    });
    run(&mut world, SECONDS(2));
    assert_eq!(get(&mut world, &node("B"), "session"), ["new"]);
    run(&mut world, SECONDS(30));
    assert!(get(&mut world, &node("B"), "session").is_empty());
    assert!(!is_collected(&world, "session"), "a node that is down blocks GC");
    world.apply(&Action::Restart { node: node("C") });
    wait_within(&mut world, SECONDS(60), "the key is purged everywhere", |world| is_collected(world, "session"));
    for at in ["A", "B", "C"] {
        assert!(get(&mut world, &node(at), "session").is_empty(), "{at}");
    }
}
