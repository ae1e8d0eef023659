//! Black-box tests of a whole cluster in the simulator.

use std::thread;
use std::time::Duration;

use quorate_core::membership::State;
use quorate_core::view::OutcomeView;
use quorate_protocol::{node, repetitions};
use quorate_sim::{
    Action, ClientOperation, CrashEffect, Fault, Feature, Mode, Schedule, Setting, Tally, World, fingerprint, node_name,
};

use crate::support::{key, request_as, wait_within};

/// Returns a cluster that has settled within ten seconds.
#[track_caller]
fn cluster(nodes: u8) -> World {
    let mut world = World::new(&Setting { nodes, ..Setting::default() });
    wait_within(&mut world, Duration::from_secs(10), "one cluster", World::is_settled);
    world
}

#[track_caller]
fn put(world: &mut World, client: &str, at: &str, name: &str, value: &str, informed: bool) {
    let operation = ClientOperation::Put { key: key(name), value: value.into(), informed };
    assert_eq!(request_as(world, client, &node(at), operation), OutcomeView::Written);
}

#[track_caller]
fn get(world: &mut World, client: &str, at: &str, name: &str) -> Vec<String> {
    match request_as(world, client, &node(at), ClientOperation::Get { key: key(name) }) {
        OutcomeView::Found(mut values) => {
            values.sort();
            values
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_single_node_serves_requests() {
    let mut world = World::new(&Setting { nodes: 1, ..Setting::default() });
    wait_within(&mut world, Duration::from_secs(1), "ready", World::is_settled);
    put(&mut world, "alice", "A", "cart", "milk", false);
    assert_eq!(get(&mut world, "bob", "A", "cart"), ["milk"]);
}

#[test]
fn nodes_join_and_every_one_serves_every_key() {
    for nodes in [2, 3, 5, 16] {
        let mut world = cluster(nodes);
        put(&mut world, "alice", "A", "cart", "milk", false);
        for index in 0..nodes {
            assert_eq!(get(&mut world, "bob", node_name(index).as_str(), "cart"), ["milk"]);
        }
    }
}

#[test]
fn sequential_writes_through_any_nodes_never_conflict() {
    let mut world = cluster(3);
    for (number, at) in ["A", "B", "C", "B", "A", "C"].into_iter().enumerate() {
        put(&mut world, "alice", at, "cart", &format!("value {number}"), false);
        assert_eq!(get(&mut world, "bob", "C", "cart"), [format!("value {number}")]);
    }
}

#[test]
fn concurrent_writes_become_siblings_and_a_write_that_saw_both_resolves_them() {
    let mut world = cluster(3);
    put(&mut world, "alice", "A", "cart", "milk", false);
    for client in ["alice", "bob"] {
        assert_eq!(get(&mut world, client, "B", "cart"), ["milk"]);
    }
    put(&mut world, "alice", "B", "cart", "eggs", true);
    put(&mut world, "bob", "C", "cart", "bread", true);
    assert_eq!(get(&mut world, "carol", "A", "cart"), ["bread", "eggs"]);
    put(&mut world, "carol", "A", "cart", "bread and eggs", true);
    assert_eq!(get(&mut world, "alice", "C", "cart"), ["bread and eggs"]);
}

#[test]
fn a_deleted_key_is_absent_and_can_be_written_again() {
    let mut world = cluster(3);
    put(&mut world, "alice", "A", "cart", "milk", false);
    let outcome =
        request_as(&mut world, "alice", &node("B"), ClientOperation::Delete { key: key("cart"), informed: false });
    assert_eq!(outcome, OutcomeView::Written);
    assert!(get(&mut world, "bob", "C", "cart").is_empty());
    put(&mut world, "bob", "C", "cart", "eggs", false);
    assert_eq!(get(&mut world, "alice", "A", "cart"), ["eggs"]);
}

/// Returns the state and the `stopped` flag of a node, as seen by each other running node.
fn states(world: &World, of: &str) -> Vec<(State, bool)> {
    let view = world.view();
    let others = view.nodes.iter().filter(|node| node.node.as_str() != of);
    others
        .flat_map(|node| &node.members)
        .filter(|member| member.node.as_str() == of)
        .map(|member| (member.state, member.stopped))
        .collect()
}

#[test]
fn a_crashed_node_is_declared_dead_within_eight_seconds_and_alive_three_after_its_restart() {
    let mut world = cluster(3);
    put(&mut world, "alice", "A", "cart", "milk", false);
    world.apply(&Action::Crash { node: node("B"), disk: CrashEffect::Kept });
    put(&mut world, "alice", "C", "cart", "eggs", false);
    wait_within(&mut world, Duration::from_secs(8), "B is listed dead", |world| {
        states(world, "B") == [(State::Dead, false); 2]
    });
    assert_eq!(get(&mut world, "bob", "A", "cart"), ["eggs"]);
    world.apply(&Action::Restart { node: node("B") });
    wait_within(&mut world, Duration::from_secs(3), "B is alive again", |world| {
        states(world, "B") == [(State::Alive, false); 2] && world.is_settled()
    });
    assert_eq!(get(&mut world, "bob", "B", "cart"), ["eggs"]);
}

#[test]
fn a_gracefully_stopped_node_is_listed_as_dead_and_stopped_immediately() {
    let mut world = cluster(3);
    world.apply(&Action::Stop { node: node("B") });
    wait_within(&mut world, Duration::from_millis(300), "B is listed as stopped", |world| {
        states(world, "B") == [(State::Dead, true); 2]
    });
}

#[test]
fn acknowledged_writes_survive_a_crash_of_all_nodes() {
    let mut world = cluster(3);
    for number in 0..20 {
        put(&mut world, "alice", node_name(number % 3).as_str(), &format!("key {number}"), "kept", false);
    }
    for action in [|node| Action::Crash { node, disk: CrashEffect::Kept }, |node| Action::Restart { node }] {
        (0..3).for_each(|index| world.apply(&action(node_name(index))));
    }
    wait_within(&mut world, Duration::from_secs(10), "one cluster again", World::is_settled);
    for number in 0..20 {
        assert_eq!(get(&mut world, "bob", "B", &format!("key {number}")), ["kept"]);
    }
}

#[test]
fn a_node_that_lost_its_disk_pulls_its_data_before_it_counts_for_quorums() {
    let mut world = cluster(3);
    (0..20).for_each(|number| put(&mut world, "alice", "A", &format!("key {number}"), "kept", false));
    world.apply(&Action::Crash { node: node("B"), disk: CrashEffect::Lost });
    world.apply(&Action::Restart { node: node("B") });
    for number in 0..20 {
        assert_eq!(get(&mut world, "bob", "C", &format!("key {number}")), ["kept"]);
    }
    wait_within(&mut world, Duration::from_secs(10), "one cluster again", World::is_settled);
    let keys: Vec<u64> = world.view().nodes.iter().map(|node| node.keys).collect();
    assert_eq!(keys, [20; 3]);
}

#[test]
fn a_node_that_joins_a_cluster_with_data_hides_none_of_it() {
    let mut world = cluster(1);
    (0..20).for_each(|number| put(&mut world, "alice", "A", &format!("key {number}"), "kept", false));
    for joined in 2..=6 {
        world.apply(&Action::Add);
        wait_within(&mut world, Duration::from_secs(10), "it is settled", World::is_settled);
        for number in 0..20 {
            let at = node_name(number % joined);
            assert_eq!(get(&mut world, "bob", at.as_str(), &format!("key {number}")), ["kept"]);
        }
    }
}

#[test]
fn a_minority_rejects_reads_and_the_cluster_converges_after_healing() {
    let mut world = cluster(3);
    world.apply(&Action::Partition { groups: vec![vec![node("A")]] });
    let refused = request_as(&mut world, "alice", &node("A"), ClientOperation::Get { key: key("cart") });
    assert!(matches!(refused, OutcomeView::Failed { .. }), "{refused:#?}");
    put(&mut world, "bob", "B", "cart", "milk", false);
    world.run_until(world.now() + Duration::from_secs(60));
    world.apply(&Action::Heal);
    wait_within(&mut world, Duration::from_secs(60), "all nodes are alive again", |world| {
        ["A", "B", "C"].iter().all(|name| states(world, name) == [(State::Alive, false); 2])
    });
    assert_eq!(get(&mut world, "alice", "A", "cart"), ["milk"]);
}

/// Checks the schedules of these seeds for violations, and returns their combined tally. Half of them run on a second
/// thread, because each takes seconds in a test build.
fn swarm(mode: Mode, features: &[Feature], first: u64, count: u64) -> Tally {
    let seeds = first..first + count;
    let judge = |part: &mut dyn Iterator<Item = u64>| {
        let mut total = Tally::default();
        for seed in part {
            let verdict = Schedule::swarm_with(seed, mode, features).run_and_check();
            assert!(verdict.violations.is_empty(), "seed {seed}, {mode:?}: {:#?}", verdict.violations);
            total.add(&verdict.tally);
        }
        total
    };
    let (mut even, mut odd) = (seeds.clone().step_by(2), seeds.skip(1).step_by(2));
    thread::scope(|scope| {
        let other = scope.spawn(|| judge(&mut odd));
        let mut total = judge(&mut even);
        total.add(&other.join().expect("no invariant was violated"));
        total
    })
}

#[test]
fn all_invariants_hold_under_any_faults() {
    let seeds = repetitions(12, 40);
    let tally = swarm(Mode::Safety, &[], 0, seeds);
    let written = tally.outcomes.get("written").copied().unwrap_or_default();
    assert!(written > 500 * seeds, "only {written} writes were acknowledged: the schedules test nothing");
    let kinds = tally.faults.len();
    assert!(kinds >= 18, "only {kinds} kinds of faults: {:?}", tally.faults);
}

#[test]
fn all_invariants_hold_while_the_registry_is_late_empty_partial_or_denying() {
    for mode in [Mode::Safety, Mode::Strong] {
        swarm(mode, &[Feature::Registry], 10_000_000_000_000, repetitions(2, 8));
    }
}

#[test]
fn all_invariants_hold_while_work_waits_for_slow_reads() {
    for mode in [Mode::Safety, Mode::Liveness, Mode::Reconfiguration, Mode::Strong, Mode::Crdt] {
        swarm(mode, &[Feature::SlowReads, Feature::KeyDiscovery], 7_000_000_000_000, repetitions(1, 4));
    }
}

#[test]
fn all_invariants_hold_with_differing_raft_settings() {
    swarm(Mode::Strong, &[Feature::RaftSettings], 6_000_000_000_000, 8);
}

#[test]
fn all_invariants_hold_with_any_raft_timeouts() {
    swarm(Mode::Strong, &[Feature::RaftTimeouts], 0, repetitions(4, 8));
}

#[test]
fn healed_nodes_make_progress_although_others_never_recover() {
    let tally = swarm(Mode::Liveness, &[], 0, repetitions(4, 15));
    assert!(tally.faults.contains_key(&Fault::Crash), "{:?}", tally.faults);
}

#[test]
fn healthy_regions_make_progress_although_another_never_recovers() {
    swarm(Mode::Liveness, &[Feature::Regions], 0, repetitions(2, 12));
}

#[test]
fn verdicts_are_deterministic() {
    for mode in [Mode::Safety, Mode::Liveness] {
        for seed in 0..repetitions(1, 3) {
            let schedule = Schedule::swarm(seed, mode);
            assert_eq!(schedule.run_and_check(), schedule.run_and_check(), "seed {seed}, {mode:?}");
        }
    }
}

#[test]
fn a_schedule_is_recorded_and_replayed() {
    let schedule = Schedule::swarm(3, Mode::Liveness);
    let text = serde_json::to_string(&schedule).expect("it is plain data");
    assert_eq!(serde_json::from_str::<Schedule>(&text).expect("it reads back"), schedule);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..repetitions(3, 20) {
        assert_eq!(fingerprint(seed), fingerprint(seed), "seed {seed}");
    }
    assert_ne!(fingerprint(1), fingerprint(2));
}

#[test]
fn a_clone_continues_like_the_original() {
    let mut world = Schedule::swarm(7, Mode::Safety).run();
    let mut clone = world.clone();
    let end = world.now() + Duration::from_secs(10);
    world.run_until(end);
    clone.run_until(end);
    assert_eq!(world.hash(), clone.hash());
}
