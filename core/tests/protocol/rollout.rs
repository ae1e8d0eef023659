//! Rollouts that rely on readiness alone.

use std::time::Duration;

use quorate_core::id::NodeId;
use quorate_sim::{Action, Bandwidth, CrashEffect, Setting, StrongOperation, World, node_name};

fn becomes_ready(world: &mut World, node: &NodeId) -> bool {
    (0..6_000).any(|_| {
        world.run_until(world.now() + Duration::from_millis(10));
        world.is_ready(node)
    })
}

fn restart(world: &mut World, node: &NodeId, disk: CrashEffect) {
    world.apply(&Action::Crash { node: node.clone(), disk });
    world.apply(&Action::Restart { node: node.clone() });
}

fn with_strong_keys(nodes: u8) -> World {
    let mut world = World::unrecorded(&Setting { nodes, strong: true, ..Setting::default() });
    for key in ["a", "b", "c"] {
        world.run_until(world.now() + Duration::from_secs(5));
        let operation =
            StrongOperation::Put { key: key.into(), value: key.repeat(300_000), informed: false, ttl_ms: None };
        world.apply(&Action::Strong { client: key.into(), node: node_name(0), operation, retry: Vec::new() });
    }
    world.run_until(world.now() + Duration::from_secs(1));
    world
}

#[test]
fn replacing_every_disk_in_turn_keeps_all_voters() {
    for (nodes, voters) in [(3, 3), (4, 3), (5, 5), (7, 5)] {
        let mut world = with_strong_keys(nodes);
        world.limit_bandwidth(Bandwidth::new(1_000_000, Duration::from_millis(50)));
        for node in (0..nodes).map(node_name) {
            restart(&mut world, &node, CrashEffect::Lost);
            assert!(becomes_ready(&mut world, &node), "{node} of {nodes}");
            let complete = world.strong_states().filter(|(_, status)| status.revision.0 >= 3).count();
            assert!(complete >= voters, "{complete} replicas after {node} of {nodes}");
        }
        assert_eq!(world.conclude().violations, []);
    }
}

#[test]
fn without_a_raft_quorum_only_a_new_disk_is_unready() {
    let mut world = with_strong_keys(7);
    let (voters, others): (Vec<_>, Vec<_>) =
        world.strong_states().map(|(node, status)| (node.clone(), status.votes)).partition(|(_, votes)| *votes);
    voters[..3]
        .iter()
        .for_each(|(node, _)| world.apply(&Action::Crash { node: node.clone(), disk: CrashEffect::Kept }));
    world.run_until(world.now() + Duration::from_secs(20));
    for (node, _) in [&voters[3], &others[0]] {
        assert!(world.is_ready(node));
        restart(&mut world, node, CrashEffect::Kept);
        assert!(becomes_ready(&mut world, node), "{node}");
    }
    restart(&mut world, &voters[4].0, CrashEffect::Lost);
    assert!(!becomes_ready(&mut world, &voters[4].0));
}
