//! Nodes lose their disks, return as new actors and write. The key's version vector must not grow with the number of
//! actors.

use std::time::Duration;

use quorate_core::event::EventKind;
use quorate_core::limits;
use quorate_sim::{Action, ClientOperation, CrashEffect, Setting, World, node_name};

use crate::support::{key, poll, run, send};

/// Runs until every node is ready. Panics after a minute.
fn settle(world: &mut World) {
    poll(world, 100, Duration::from_secs(60), "one cluster", World::is_settled);
}

/// Replaces the disks of three nodes in rotation, and writes a key through each new store. Returns the largest number
/// of dot ranges that any of these writes superseded.
fn replace(rounds: u32) -> usize {
    let mut world = World::new(&Setting { nodes: 3, ..Setting::default() });
    settle(&mut world);
    let mut most = 0;
    for round in 0..rounds {
        for index in 0..3 {
            let node = node_name(index);
            world.apply(&Action::Crash { node: node.clone(), disk: CrashEffect::Lost });
            run(&mut world, Duration::from_secs(1));
            world.apply(&Action::Restart { node: node.clone() });
            run(&mut world, Duration::from_secs(1));
            settle(&mut world);
            let operation = ClientOperation::Put { key: key("k"), value: format!("{round}.{index}"), informed: false };
            send(&mut world, "alice", &node, operation);
            run(&mut world, Duration::from_secs(8));
            for event in world.take_events() {
                if let EventKind::Minted { replaces, .. } = event.kind {
                    most = most.max(replaces.len());
                }
            }
        }
    }
    assert!(world.violations().is_empty(), "{:#?}", world.violations());
    most
}

#[test]
fn the_actors_of_lost_disks_are_pruned() {
    let most = replace(20);
    assert!(most > 4, "only {most} dot ranges: the key was not written through new stores");
    assert!(most <= limits::DOT_RANGES_GROWN + 12, "a write replaced {most} dot ranges");
}

#[test]
#[ignore = "slow"]
fn the_actors_of_ten_thousand_lost_disks_are_pruned() {
    assert!(replace(3_334) <= limits::DOT_RANGES_GROWN + 12);
}
