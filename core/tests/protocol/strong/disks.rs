//! Strong keys on full disks and slow links.

use std::time::Duration;

use quorate_core::view::OutcomeView;
use quorate_protocol::node;
use quorate_sim::{Action, CrashEffect, DiskFault, Setting, StrongOperation, World};

use super::{found, get, has_vote, put, retry_until_ok, status, submit, wait_for_member};

const ALL: [&str; 3] = ["A", "B", "C"];

fn delete(key: &str) -> StrongOperation {
    StrongOperation::Delete { key: key.into() }
}

/// Returns a cluster of three voters that holds the key `kept`, and their names with the leader first.
fn three_voters() -> (World, [&'static str; 3]) {
    let mut world = World::new(&Setting { nodes: 3, strong: true, ..Setting::default() });
    ALL.iter().for_each(|name| wait_for_member(&mut world, name, has_vote));
    assert_eq!(retry_until_ok(&mut world, "A", &put("kept", "value")), OutcomeView::Written);
    let mut names = ALL;
    names.sort_by_key(|name| !status(&world, name).leads);
    (world, names)
}

fn set_disks(world: &mut World, names: &[&str], fault: DiskFault) {
    names.iter().for_each(|name| world.apply(&Action::Disk { node: node(name), fault }));
    world.run_until(world.now() + Duration::from_millis(300));
}

/// Returns the outcome of a single attempt.
fn send_request(world: &mut World, at: &str, operation: StrongOperation) -> OutcomeView {
    submit(world, "alice", at, operation);
    loop {
        world.run_until(world.now() + Duration::from_millis(500));
        if let Some(outcome) = world.view().operations.last().and_then(|operation| operation.outcome.clone()) {
            return outcome;
        }
    }
}

#[track_caller]
fn assert_full(outcome: &OutcomeView) {
    assert!(matches!(outcome, OutcomeView::Failed { code, .. } if code == "disk_full"), "{outcome:?}");
}

#[test]
fn full_disks_reject_puts_and_serve_reads_deletes_and_elections() {
    let (mut world, [leader, follower, _]) = three_voters();
    assert_eq!(send_request(&mut world, follower, put("deleted", "value")), OutcomeView::Written);
    set_disks(&mut world, &ALL, DiskFault::Full);
    assert_full(&send_request(&mut world, follower, put("new", "value")));
    world.apply(&Action::Crash { node: node(leader), disk: CrashEffect::Kept });
    assert_eq!(retry_until_ok(&mut world, follower, &delete("deleted")), OutcomeView::Written);
    world.apply(&Action::Restart { node: node(leader) });
    for name in ALL {
        assert_eq!(retry_until_ok(&mut world, name, &get("kept")), found("value"));
        assert_eq!(retry_until_ok(&mut world, name, &get("deleted")), OutcomeView::Found(Vec::new()));
    }
    set_disks(&mut world, &ALL, DiskFault::Healthy);
    assert_eq!(send_request(&mut world, follower, put("new", "value")), OutcomeView::Written);
    assert_eq!(world.conclude().violations, []);
}

#[test]
fn a_full_leader_transfers_leadership_and_gets_puts_only_before_a_delete_or_for_the_quorum() {
    let (mut world, [full, ..]) = three_voters();
    set_disks(&mut world, &[full], DiskFault::Full);
    assert!(status(&world, full).leads, "a new leader stays for 3 s");
    world.run_until(world.now() + Duration::from_secs(3));
    let before = status(&world, full);
    assert!(!before.leads);
    assert_eq!(send_request(&mut world, full, put("first", "value")), OutcomeView::Written);
    assert_eq!(send_request(&mut world, full, get("first")), found("value"));
    assert_eq!(status(&world, full).revision, before.revision, "the read was forwarded");

    assert_eq!(send_request(&mut world, full, delete("first")), OutcomeView::Written);
    assert_eq!(status(&world, full).revision, before.revision.next().next());

    assert_eq!(send_request(&mut world, full, put("second", "value")), OutcomeView::Written);
    let leader = status(&world, full).leader.expect("another node leads");
    world.apply(&Action::Crash { node: leader.clone(), disk: CrashEffect::Kept });
    assert_eq!(retry_until_ok(&mut world, full, &get("second")), found("value"));
    world.run_until(world.now() + Duration::from_secs(1));
    assert_full(&send_request(&mut world, full, put("third", "value")));
    world.apply(&Action::Restart { node: leader });
    set_disks(&mut world, &[full], DiskFault::Healthy);
    assert_eq!(world.conclude().violations, []);
}

#[test]
fn a_follower_serves_reads_over_slow_links() {
    for round_trip_ms in [300, 1_000] {
        let (mut world, _) = three_voters();
        for (from, to) in ALL.into_iter().flat_map(|from| ALL.map(|to| (node(from), node(to)))) {
            let latency = Duration::from_millis(round_trip_ms / 2);
            world.apply(&Action::Link { from, to, cut: false, loss_per_million: 0, latency });
        }
        // The sudden latency may trigger an election.
        world.run_until(world.now() + Duration::from_secs(20));
        for name in ALL {
            assert_eq!(send_request(&mut world, name, get("kept")), found("value"), "at {name}, {round_trip_ms} ms");
        }
    }
}
