//! The TTLs of strong keys across outages.

use std::time::Duration;

use quorate_core::view::OutcomeView;
use quorate_protocol::node;
use quorate_sim::{Action, CrashEffect, Setting, StrongOperation, World};

use super::{found, get, has_vote, retry_until_ok, submit, wait_for_member};

const ALL: [&str; 3] = ["A", "B", "C"];
const HOUR_MS: i64 = 3_600_000;

/// Returns an idle cluster with a key `code` that expires in a minute.
fn cluster_with_code(nodes: &[&str]) -> World {
    let mut world =
        World::new(&Setting { nodes: nodes.len().try_into().expect("few"), strong: true, ..Setting::default() });
    for name in nodes {
        wait_for_member(&mut world, name, has_vote);
    }
    let put = StrongOperation::Put { key: "code".into(), value: "7".into(), informed: false, ttl_ms: Some(60_000) };
    assert_eq!(retry_until_ok(&mut world, "A", &put), OutcomeView::Written);
    world
}

fn pass(world: &mut World, seconds: u64) {
    world.run_until(world.now() + Duration::from_secs(seconds));
}

fn crash(world: &mut World, nodes: &[&str]) {
    for name in nodes {
        world.apply(&Action::Crash { node: node(name), disk: CrashEffect::Kept });
    }
}

fn restart(world: &mut World, nodes: &[&str]) {
    for name in nodes {
        world.apply(&Action::Restart { node: node(name) });
    }
}

fn outage(world: &mut World, nodes: &[&str], seconds: u64) {
    crash(world, nodes);
    pass(world, seconds);
    restart(world, nodes);
}

fn jump(world: &mut World, nodes: &[&str], jump_ms: i64) {
    for name in nodes {
        world.apply(&Action::Clock { node: node(name), jump_ms, drift_ppm: 0 });
    }
}

/// Keeps reading the key until the cluster serves, and checks that no read returns it.
#[track_caller]
fn assert_never_returned(world: &mut World, nodes: &[&str]) {
    let began = world.now();
    for round in 0..1_000 {
        for name in nodes {
            submit(world, &format!("{name}{round}"), name, get("code"));
        }
        world.run_until(world.now() + Duration::from_millis(20));
        let view = world.view();
        let recent = view.operations.iter().rev().take((round + 1) * nodes.len());
        let outcomes: Vec<_> = recent.filter_map(|operation| operation.outcome.as_ref()).collect();
        assert!(!outcomes.contains(&&found("7")), "returned after {:?}", world.now().since(began));
        if outcomes.iter().any(|outcome| !matches!(outcome, OutcomeView::Failed { .. })) {
            return;
        }
    }
    panic!("no read succeeds");
}

#[test]
fn no_read_returns_a_key_that_expired_during_an_outage() {
    for (nodes, down, back) in [
        (&ALL[..1], &ALL[..1], &ALL[..1]),
        (&ALL, &ALL, &ALL),
        (&ALL, &ALL, &ALL[1..]),
        (&ALL, &ALL[..2], &ALL[..2]),
        (&ALL, &ALL[1..], &ALL[1..]),
    ] {
        let mut world = cluster_with_code(nodes);
        crash(&mut world, down);
        pass(&mut world, 62);
        restart(&mut world, back);
        assert_never_returned(&mut world, back);
        assert_eq!(world.conclude().violations, []);
    }
}

#[test]
fn each_outage_counts_once_wherever_the_next_one_interrupts_the_recovery() {
    for up_ms in (0..3_000).step_by(250) {
        let mut world = cluster_with_code(&ALL);
        let end = world.now() + Duration::from_secs(61);
        outage(&mut world, &ALL, 20);
        world.run_until(world.now() + Duration::from_millis(up_ms));
        outage(&mut world, &ALL, 25);
        assert_eq!(retry_until_ok(&mut world, "B", &get("code")), found("7"), "up for {up_ms} ms");
        world.run_until(end);
        assert_never_returned(&mut world, &ALL);
    }
}

#[test]
fn one_clock_that_jumps_during_an_outage_changes_no_ttl() {
    for (name, jump_ms) in ALL.into_iter().flat_map(|name| [(name, HOUR_MS), (name, -HOUR_MS)]) {
        let mut world = cluster_with_code(&ALL);
        let end = world.now() + Duration::from_secs(61);
        crash(&mut world, &ALL);
        jump(&mut world, &[name], jump_ms);
        pass(&mut world, 30);
        restart(&mut world, &ALL);
        assert_eq!(retry_until_ok(&mut world, "A", &get("code")), found("7"), "{name} by {jump_ms}");
        world.run_until(end);
        assert_never_returned(&mut world, &ALL);
    }
}

#[test]
fn clocks_that_jumped_before_an_outage_do_not_lengthen_it() {
    let mut world = cluster_with_code(&ALL);
    jump(&mut world, &ALL, HOUR_MS);
    pass(&mut world, 1);
    outage(&mut world, &ALL, 10);
    assert_eq!(retry_until_ok(&mut world, "A", &get("code")), found("7"));
}

#[test]
fn wall_clocks_do_not_count_while_one_voter_keeps_running() {
    for down in [["A", "B"], ["A", "C"], ["B", "C"]] {
        let mut world = cluster_with_code(&ALL);
        crash(&mut world, &down);
        jump(&mut world, &down, HOUR_MS);
        pass(&mut world, 10);
        restart(&mut world, &down);
        assert_eq!(retry_until_ok(&mut world, "A", &get("code")), found("7"), "{down:?}");
    }
}
