//! Strong keys during layout changes.

mod disks;
mod expiry;
mod outages;

use std::mem;
use std::time::Duration;

use quorate_core::strong::StrongStatus;
use quorate_core::time::Time;
use quorate_core::view::{OutcomeView, RaftMemberView, RaftRole};
use quorate_protocol::node;
use quorate_sim::{Action, CrashEffect, DiskFault, LayoutChange, Setting, StrongOperation, World};

use crate::support::{settled, wait};
use crate::versions::install;

pub(crate) fn put(key: &str, value: &str) -> StrongOperation {
    StrongOperation::Put { key: key.into(), value: value.into(), informed: false, ttl_ms: None }
}

pub(crate) fn get(key: &str) -> StrongOperation {
    StrongOperation::Get { key: key.into() }
}

pub(crate) fn found(value: &str) -> OutcomeView {
    OutcomeView::Found(vec![value.into()])
}

/// Sends an operation without waiting.
pub(crate) fn submit(world: &mut World, client: &str, at: &str, operation: StrongOperation) {
    world.apply(&Action::Strong { client: client.into(), node: node(at), operation, retry: Vec::new() });
}

/// Retries an operation on a node until it succeeds. Returns `None` on timeout.
pub(crate) fn retry_for(
    world: &mut World,
    at: &str,
    operation: &StrongOperation,
    timeout: Duration,
) -> Option<OutcomeView> {
    let end = world.now() + timeout;
    while world.now() < end {
        submit(world, "alice", at, operation.clone());
        world.run_until(world.now() + Duration::from_millis(500));
        match world.view().operations.last().and_then(|operation| operation.outcome.clone()) {
            Some(OutcomeView::Failed { .. }) | None => {}
            outcome => return outcome,
        }
    }
    None
}

/// Retries an operation on a node until it succeeds. Panics after a minute.
#[track_caller]
pub(crate) fn retry_until_ok(world: &mut World, at: &str, operation: &StrongOperation) -> OutcomeView {
    let outcome = retry_for(world, at, operation, Duration::from_secs(60));
    outcome.unwrap_or_else(|| panic!("{at} fails to serve {operation:?}"))
}

/// Runs until a node's Raft member satisfies the predicate. Panics after a minute.
#[track_caller]
pub(crate) fn wait_for_member(world: &mut World, of: &str, is_wanted: fn(Option<&RaftMemberView>) -> bool) {
    let end = world.now() + Duration::from_secs(60);
    while !is_wanted(world.view().strong.expect("strong keys are enabled").member(&node(of))) {
        assert!(world.now() < end, "timed out waiting for the Raft member on {of}: {:?}", world.view().strong);
        world.run_until(world.now() + Duration::from_millis(10));
    }
}

pub(crate) fn status(world: &World, of: &str) -> StrongStatus {
    world.strong_states().find(|(name, _)| **name == node(of)).expect("the node is running").1
}

pub(crate) fn has_vote(member: Option<&RaftMemberView>) -> bool {
    member.is_some_and(|member| member.role != RaftRole::Learner && member.applied == member.last)
}

/// Three nodes are partitioned before they learn that the strong keys are open, and an operator on their side forces
/// out all other nodes. Those hold every replica, but are no longer owners.
#[test]
fn strong_keys_return_with_the_nodes_that_were_forced_out() {
    let mut world = World::new(&Setting { nodes: 7, strong: true, ..Setting::default() });
    while world.view().nodes.iter().any(|view| view.layout_version < 2) {
        world.run_until(world.now() + Duration::from_millis(1));
    }
    world.apply(&Action::Partition { groups: [["E", "F", "G"].map(node).to_vec()].into() });
    assert_eq!(retry_until_ok(&mut world, "A", &put("key", "kept")), OutcomeView::Written);
    let lost = ["A", "B", "C", "D"].map(node).to_vec();
    world.apply(&Action::Layout { node: node("E"), change: LayoutChange::Force { lost } });
    world.run_until(world.now() + Duration::from_secs(2));
    world.apply(&Action::Heal);
    assert_eq!(retry_until_ok(&mut world, "E", &get("key")), found("kept"));
    assert_eq!(world.conclude().violations, []);
}

/// D receives a snapshot instead of the log, and the only other surviving node has missed the end of that log.
#[test]
fn a_leader_without_the_entries_that_its_quorum_needs_sends_a_snapshot() {
    let mut world = World::new(&Setting { nodes: 4, strong: true, ..Setting::default() });
    for number in 0..20 {
        assert_eq!(retry_until_ok(&mut world, "A", &put("key", &number.to_string())), OutcomeView::Written);
    }
    world.apply(&Action::Partition { groups: [[node("C")].into()].into() });
    assert_eq!(retry_until_ok(&mut world, "A", &put("key", "20")), OutcomeView::Written);
    world.apply(&Action::Layout { node: node("A"), change: LayoutChange::Leave });
    wait_for_member(&mut world, "D", has_vote);
    world.apply(&Action::Crash { node: node("B"), disk: CrashEffect::Kept });
    world.apply(&Action::Heal);
    assert_eq!(retry_until_ok(&mut world, "D", &put("key", "21")), OutcomeView::Written);
    assert_eq!(retry_until_ok(&mut world, "C", &get("key")), found("21"));
}

/// D is detected as an old backup before the leader learns that it has joined the Raft group. It never accepts the same
/// offer again.
#[test]
fn a_store_that_loses_its_raft_membership_before_its_first_entry_is_added_again() {
    let mut world = World::new(&Setting { nodes: 4, strong: true, unlimited_faults: true, ..Setting::default() });
    wait_for_member(&mut world, "C", has_vote);
    let (from, to) = (node("D"), node("A"));
    world.apply(&Action::Link { from, to, cut: true, loss_per_million: 0, latency: Duration::ZERO });
    world.apply(&Action::Layout { node: node("C"), change: LayoutChange::Leave });
    wait_for_member(&mut world, "D", |member| member.is_some());
    world.run_until(world.now() + Duration::from_millis(100));
    world.apply(&Action::Disk { node: node("D"), fault: DiskFault::Copied });
    for disk in [CrashEffect::Kept, CrashEffect::RolledBack] {
        world.apply(&Action::Crash { node: node("D"), disk });
        world.apply(&Action::Restart { node: node("D") });
        world.run_until(world.now() + Duration::from_millis(500));
    }
    wait_for_member(&mut world, "D", |member| member.is_none());
    world.apply(&Action::Heal);
    wait_for_member(&mut world, "D", has_vote);
    assert_eq!(world.conclude().violations, []);
}

/// The disks are lost before, during and after the bootstrap. Two of four owners are no majority, so an operator forces
/// the recovery.
#[test]
fn an_upgraded_cluster_has_one_raft_group_despite_losing_half_of_its_disks() {
    let (all, lost) = (["A", "B", "C", "D"], ["A", "B"]);
    for after_ms in [50, 200, 250, 300, 500, 5_000] {
        let mut world =
            settled(&Setting { nodes: 4, older: 4, strong: true, unlimited_faults: true, ..Setting::default() });
        all.iter().for_each(|name| install(&mut world, &node(name), false));
        world.apply(&Action::Layout { node: node("C"), change: LayoutChange::Raise });
        world.run_until(world.now() + Duration::from_millis(after_ms));
        lost.iter().for_each(|name| world.apply(&Action::Crash { node: node(name), disk: CrashEffect::Lost }));
        world.apply(&Action::Layout { node: node("C"), change: LayoutChange::Force { lost: lost.map(node).into() } });
        lost.iter().for_each(|name| world.apply(&Action::Restart { node: node(name) }));
        wait(&mut world, "all four own the ring", World::is_settled);
        submit(&mut world, "operator", "C", StrongOperation::Recover { nodes: ["C", "D"].map(node).into() });
        assert_eq!(retry_until_ok(&mut world, "D", &put("key", "1")), OutcomeView::Written, "after {after_ms} ms");
        for name in all {
            assert_eq!(retry_until_ok(&mut world, name, &get("key")), found("1"), "at {name}, after {after_ms} ms");
        }
        assert_eq!(world.conclude().violations, [], "after {after_ms} ms");
    }
}

/// Returns the status of the strong keys on all nodes except A.
fn states_of_the_others(world: &World) -> Vec<StrongStatus> {
    world.strong_states().filter(|(name, _)| **name != node("A")).map(|(_, status)| status).collect()
}

/// A bootstraps the Raft group alone, and promotes B and C through a joint configuration, which needs A. The test kills
/// A at each step of that change.
#[test]
fn two_new_voters_survive_the_bootstrap_node_once_they_report_that_they_vote() {
    let mut growing = World::new(&Setting { nodes: 1, strong: true, ..Setting::default() });
    assert_eq!(retry_until_ok(&mut growing, "A", &put("key", "first")), OutcomeView::Written);
    (0..2).for_each(|_| growing.apply(&Action::Add));
    let (mut states, mut stalls_with_three_votes) = (Vec::new(), 0);
    while states.len() < 2 || !states.iter().all(|status: &StrongStatus| status.votes) {
        growing.step().expect("there is always a next event");
        assert!(growing.now() < Time::ZERO + Duration::from_secs(60), "B and C are not promoted: {states:?}");
        if mem::replace(&mut states, states_of_the_others(&growing)) == states {
            continue;
        }
        let mut world = growing.clone();
        world.apply(&Action::Crash { node: node("A"), disk: CrashEffect::Kept });
        let is_available = retry_for(&mut world, "B", &put("other", "meanwhile"), Duration::from_secs(10)).is_some();
        assert!(is_available || !states.iter().all(|status| status.votes), "{states:?}");
        let has_three_votes = |status: &StrongStatus| status.members.iter().filter(|member| member.votes).count() == 3;
        stalls_with_three_votes += usize::from(!is_available && states.iter().all(has_three_votes));
        world.apply(&Action::Restart { node: node("A") });
        assert_eq!(retry_until_ok(&mut world, "C", &get("key")), found("first"), "{states:?}");
        assert_eq!(retry_until_ok(&mut world, "B", &put("key", "second")), OutcomeView::Written, "{states:?}");
        assert_eq!(world.conclude().violations, [], "{states:?}");
    }
    assert!(stalls_with_three_votes > 0, "three listed voters do not imply that A is dispensable");
}

/// Each round corrupts a random row of the keys, their history or the log, on the leader or on a follower that
/// restarts.
#[test]
fn a_corrupt_replica_is_repaired_under_client_traffic() {
    let mut world = World::new(&Setting { nodes: 3, strong: true, ..Setting::default() });
    ["A", "B", "C"].iter().for_each(|name| wait_for_member(&mut world, name, has_vote));
    let mut noticed = 0;
    for (round, name) in ["A", "B", "C"].into_iter().cycle().take(24).enumerate() {
        let (key, value) = (format!("key-{}", round % 4), round.to_string());
        world.apply(&Action::Disk { node: node(name), fault: DiskFault::CorruptStrong });
        if round % 2 == 0 {
            world.apply(&Action::Crash { node: node(name), disk: CrashEffect::Kept });
            world.apply(&Action::Restart { node: node(name) });
        }
        let end = world.now() + Duration::from_secs(10);
        submit(&mut world, "bob", name, put(&key, &value));
        let mut is_noticed = false;
        while world.now() < end {
            world.run_until(world.now() + Duration::from_millis(20));
            assert_eq!(world.strong_states().count(), 3, "corruption crashes no process");
            is_noticed |= world.strong_states().any(|(_, status)| status.corruption.is_some());
        }
        noticed += usize::from(is_noticed);
        assert_eq!(retry_until_ok(&mut world, name, &put(&key, &value)), OutcomeView::Written);
        assert_eq!(retry_until_ok(&mut world, name, &get(&key)), found(&value));
    }
    assert!(noticed >= 8, "only {noticed} rounds had corruption");
    assert_eq!(world.conclude().violations, []);
}

/// The new replica notices the corrupt rows of its snapshot before its slow disk lets it acknowledge that.
#[test]
fn a_new_disk_gets_a_vote_although_every_other_replica_is_corrupt() {
    let mut world = World::new(&Setting { nodes: 3, strong: true, unlimited_faults: true, ..Setting::default() });
    ["A", "B", "C"].iter().for_each(|name| wait_for_member(&mut world, name, has_vote));
    for number in 0..40 {
        assert_eq!(retry_until_ok(&mut world, "A", &put(&format!("key-{number}"), "1")), OutcomeView::Written);
    }
    world.apply(&Action::Crash { node: node("C"), disk: CrashEffect::Lost });
    for name in ["A", "B"] {
        (0..3).for_each(|_| world.apply(&Action::Disk { node: node(name), fault: DiskFault::CorruptStrong }));
        world.apply(&Action::Crash { node: node(name), disk: CrashEffect::Kept });
    }
    ["A", "B", "C"].iter().for_each(|name| world.apply(&Action::Restart { node: node(name) }));
    world.apply(&Action::Disk { node: node("C"), fault: DiskFault::AlwaysSlow { sync: Duration::from_millis(600) } });
    wait_for_member(&mut world, "C", has_vote);
    assert!(world.strong_states().all(|(_, status)| status.corruption.is_some()));
}
