//! Programs of two versions in one cluster: upgraded one node after the other, put back, and taken to the next level.

use std::time::Duration;

use quorate_core::config::Strategy;
use quorate_core::id::{Key, NodeId};
use quorate_core::level::Level;
use quorate_core::sim::{Action, ClientOperation, DiskFate, LayoutChange, RequestOptions, Setting, World, node_name};
use quorate_core::view::OutcomeView;

use crate::waiting::wait;

const NODES: u8 = 3;

fn nodes() -> impl Iterator<Item = NodeId> {
    (0..NODES).map(node_name)
}

/// A cluster of older programs.
fn older(setting: Setting) -> World {
    let mut world = World::new(&Setting { nodes: NODES, older: NODES, ..setting });
    wait(&mut world, "one cluster", World::is_settled);
    world
}

/// Stops a node and starts another program there.
pub(crate) fn install(world: &mut World, node: &NodeId, older: bool) {
    world.apply(&Action::Install { node: node.clone(), older });
    world.apply(&Action::Crash { node: node.clone(), disk: DiskFate::Kept });
    world.apply(&Action::Restart { node: node.clone() });
    wait(world, "it is back", World::is_settled);
}

fn wish(world: &mut World, change: LayoutChange) {
    world.apply(&Action::Layout { node: node_name(0), change });
    world.run_until(world.now() + Duration::from_secs(20));
}

fn newest_wins(prefix: &str) -> LayoutChange {
    LayoutChange::Strategy { prefix: prefix.into(), strategy: Strategy::Lww }
}

fn levels(world: &World) -> Vec<u16> {
    nodes().map(|node| world.level(&node).expect("it runs").number()).collect()
}

/// Two clients write without having seen each other; says how many values a reader is shown.
fn values_after_two_writes(world: &mut World, key: &str) -> usize {
    let key = Key::new(key).expect("a good key");
    let get = ClientOperation::Get { key: key.clone() };
    for client in ["alice", "bob"] {
        ask(world, client, get.clone());
    }
    world.run_until(world.now() + Duration::from_secs(1));
    for client in ["alice", "bob"] {
        ask(world, client, ClientOperation::Put { key: key.clone(), value: client.into(), informed: true });
    }
    world.run_until(world.now() + Duration::from_secs(1));
    ask(world, "carol", get);
    world.run_until(world.now() + Duration::from_secs(1));
    match &world.view().operations.last().expect("it was sent").outcome {
        Some(OutcomeView::Found(values)) => values.len(),
        other => panic!("{other:?}"),
    }
}

fn ask(world: &mut World, client: &str, operation: ClientOperation) {
    let options = RequestOptions::default();
    world.apply(&Action::Client { client: client.into(), node: node_name(1), operation, options });
}

#[test]
fn a_new_cluster_begins_at_the_newest_level() {
    let mut world = World::new(&Setting { nodes: NODES, ..Setting::default() });
    wait(&mut world, "one cluster", World::is_settled);
    assert_eq!(levels(&world), [Level::NEWEST.number(); 3]);
    assert_eq!(values_after_two_writes(&mut world, "cache/1"), 2);
    wish(&mut world, newest_wins("cache/"));
    assert_eq!(values_after_two_writes(&mut world, "cache/2"), 1);
    assert_eq!(values_after_two_writes(&mut world, "cart"), 2);
}

#[test]
fn the_level_rises_once_every_node_is_upgraded_and_an_operator_says_so() {
    let mut world = older(Setting::default());
    for node in nodes() {
        wish(&mut world, LayoutChange::Raise);
        wish(&mut world, newest_wins("cache/"));
        assert_eq!(levels(&world), [Level::FIRST.number(); 3], "before {node} is upgraded");
        install(&mut world, &node, false);
    }
    assert_eq!(values_after_two_writes(&mut world, "cache/1"), 2);
    wish(&mut world, LayoutChange::Raise);
    assert_eq!(levels(&world), [Level::NEWEST.number(); 3]);
    wish(&mut world, newest_wins("cache/"));
    assert_eq!(values_after_two_writes(&mut world, "cache/2"), 1);
    assert_eq!(world.violations(), []);
}

#[test]
fn until_then_the_older_program_can_be_put_back_and_afterwards_it_does_not_start() {
    let mut world = older(Setting::default());
    for is_older in [false, true, false] {
        nodes().for_each(|node| install(&mut world, &node, is_older));
    }
    assert_eq!(levels(&world), [Level::FIRST.number(); 3]);
    wish(&mut world, LayoutChange::Raise);
    install(&mut world, &node_name(1), true);
    assert_eq!(world.speaks(&node_name(1)), Some(Level::NEWEST), "the newer program had to be started again");
    assert_eq!(world.violations(), []);
}

#[test]
fn the_level_rises_by_itself_once_every_node_has_been_upgraded_for_long() {
    let day = Duration::from_secs(60);
    let mut world = older(Setting { raise_after: Some(day), ..Setting::default() });
    nodes().for_each(|node| install(&mut world, &node, false));
    world.run_until(world.now() + day / 2);
    assert_eq!(levels(&world), [Level::FIRST.number(); 3]);
    world.run_until(world.now() + day);
    assert_eq!(levels(&world), [Level::NEWEST.number(); 3]);
}

#[test]
fn newer_programs_join_a_cluster_at_its_level() {
    let mut world = World::new(&Setting { nodes: NODES, older: 1, ..Setting::default() });
    wait(&mut world, "one cluster", World::is_settled);
    assert_eq!(levels(&world), [Level::FIRST.number(); 3]);
}

#[test]
fn an_older_program_does_not_join_a_cluster_that_needs_a_newer_one() {
    let mut world = World::new(&Setting { nodes: NODES, ..Setting::default() });
    wait(&mut world, "one cluster", World::is_settled);
    let node = node_name(2);
    world.apply(&Action::Crash { node: node.clone(), disk: DiskFate::Lost });
    world.apply(&Action::Install { node: node.clone(), older: true });
    world.apply(&Action::Restart { node: node.clone() });
    world.run_until(world.now() + Duration::from_secs(20));
    assert!(!world.is_settled(), "nobody talks to it");
    install(&mut world, &node, false);
    assert_eq!(levels(&world), [Level::NEWEST.number(); 3]);
    assert_eq!(world.violations(), []);
}
