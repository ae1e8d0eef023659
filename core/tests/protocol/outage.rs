//! Compares the outage report for each part of the ring with the responses that clients get while nodes are down.

use std::num::NonZeroU8;
use std::time::Duration;

use quorate_core::config::Replication;
use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::outage::Availability;
use quorate_core::shard::Request;
use quorate_core::value::Value;
use quorate_core::view::ProcessState;
use quorate_sim::{Action, CrashEffect, Setting, World, node_name};

use super::support::wait;

const KEYS: usize = 60;

fn keys() -> impl Iterator<Item = Key> {
    (0..KEYS).map(|number| Key::new(&format!("key-{number}")).expect("a valid key"))
}

fn write(key: &Key, sloppy: bool) -> Request {
    Request { sloppy, ..Request::write(key.clone(), Some(Value::json("1")), None) }
}

fn succeeds(world: &mut World, at: &NodeId, request: Request) -> bool {
    world.send_request(at, request).is_ok()
}

/// Returns a cluster that holds all keys and whose last `dead` nodes have crashed, and a live node to send requests to.
fn with_dead(nodes: u8, dead: u8, (n, r, w): (u8, u8, u8)) -> (World, NodeId) {
    let [n, r, w] = [n, r, w].map(|count| NonZeroU8::new(count).expect("above zero"));
    let replication = Replication { n, r, w };
    let mut world = World::new(&Setting { nodes, replication, ..Setting::default() });
    wait(&mut world, "all nodes are ready", |world| {
        let view = world.view();
        view.handover.is_none()
            && view.ring.owners.len() == usize::from(nodes)
            && view.nodes.iter().all(|node| node.not_ready.is_none())
    });
    let target = node_name(0);
    for key in keys() {
        assert!(succeeds(&mut world, &target, write(&key, true)), "{key:?}");
    }
    // Let late replica writes and repairs arrive.
    world.run_until(world.now() + Duration::from_secs(5));
    for number in nodes - dead..nodes {
        world.apply(&Action::Crash { node: node_name(number), disk: CrashEffect::Kept });
    }
    let is_noticed = |world: &World| {
        let view = world.view();
        let living = || view.nodes.iter().take(usize::from(nodes - dead));
        living()
            .all(|node| node.members.iter().filter(|member| !member.state.is_present()).count() == usize::from(dead))
    };
    wait(&mut world, "all deaths are detected", is_noticed);
    (world, target)
}

/// Reads and writes every key, and returns the availability that was reported for each.
fn compare_with_report(world: &mut World, target: &NodeId, case: &str) -> Vec<(Availability, Availability)> {
    let (outage, counted) = world.outage_seen_by(target).expect("the node is running");
    let running = world.view().nodes.into_iter().filter(|view| view.process == ProcessState::Running);
    let live: Vec<NodeId> = running.map(|view| view.node).collect();
    let (mut expected, mut seen) = ([[0; 3]; 2], Vec::new());
    for key in keys() {
        let (reads, writes) = outage.at(Position::of(&key)).expect("an owner is down").service();
        let place = format!("{key:?} with {case}: {reads:?}, {writes:?}");
        let replicas = world.key_view(&key).expect("there is a ring").replicas;
        let is_on_live_node = replicas.iter().any(|replica| live.contains(&replica.node));
        let read = |world: &mut World| succeeds(world, target, Request::get(key.clone()));
        assert_eq!(read(world), reads == Availability::Owners, "read of {place}");
        let is_written = succeeds(world, target, write(&key, false));
        assert_eq!(is_written, writes == Availability::Owners, "strict write of {place}");
        assert_eq!(succeeds(world, target, write(&key, true)), writes != Availability::Nobody, "write of {place}");
        if writes != Availability::Nobody {
            assert_eq!(read(world), reads != Availability::Nobody, "read after the write: {place}");
        }
        if is_on_live_node {
            expected[0][reads as usize] += 1;
            expected[1][writes as usize] += 1;
        }
        seen.push((reads, writes));
    }
    assert_eq!([counted.reads, counted.writes], expected, "keys with {case}");
    seen
}

#[test]
fn every_key_is_as_available_as_the_outage_report_says() {
    let mut seen = Vec::new();
    for (nodes, dead, replication) in [
        (5, 1, (3, 2, 2)),
        (5, 2, (3, 2, 2)),
        (5, 3, (3, 2, 2)),
        (5, 4, (3, 2, 2)),
        (6, 2, (3, 1, 3)),
        (4, 2, (3, 3, 1)),
        (3, 2, (3, 2, 2)),
    ] {
        let (mut world, target) = with_dead(nodes, dead, replication);
        seen.extend(compare_with_report(&mut world, &target, &format!("{dead} of {nodes} down, {replication:?}")));
    }
    for service in Availability::ALL {
        assert!(seen.iter().any(|(reads, _)| *reads == service) && seen.iter().any(|(_, writes)| *writes == service));
    }
}

/// The wiped owner is alive, but serves no reads until it has pulled from the dead ones.
#[test]
fn the_report_includes_an_owner_whose_pull_is_blocked() {
    for (nodes, dead, replication) in [(5, 1, (3, 2, 2)), (3, 1, (3, 2, 2)), (6, 2, (3, 2, 2)), (5, 1, (3, 3, 1))] {
        let (mut world, target) = with_dead(nodes, dead, replication);
        world.apply(&Action::Crash { node: node_name(1), disk: CrashEffect::Lost });
        world.apply(&Action::Restart { node: node_name(1) });
        world.run_until(world.now() + Duration::from_secs(60));
        let seen = compare_with_report(&mut world, &target, &format!("{dead} of {nodes} down, {replication:?}"));
        assert!(seen.iter().any(|(reads, _)| *reads != Availability::Owners));
        (nodes - dead..nodes).for_each(|number| world.apply(&Action::Restart { node: node_name(number) }));
        wait(&mut world, "the outage ends", |world| {
            world.outage_seen_by(&target).is_some_and(|(outage, _)| outage.affected().is_empty())
        });
    }
}
