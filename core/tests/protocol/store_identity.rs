//! Store identity. A store that was wiped, cloned or restored from an old backup gets a new actor, and serves nothing
//! until it has pulled its data again. A store that merely restarts keeps its actor.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::config::Config;
use quorate_core::event::EventKind;
use quorate_core::id::{ActorId, NodeId, Region, Token};
use quorate_core::layout::LayoutGossipDigest;
use quorate_core::membership::{ChangeKind, Member, MemberUpdate, MembershipMessage, State};
use quorate_core::message::{Envelope, Message, NodeMessage};
use quorate_core::node::{Input, LayoutRequest, Node, Output};
use quorate_core::rng::Rng;
use quorate_core::storage::{MemoryStore, Seq};
use quorate_core::time::Time;
use quorate_core::view::{OutcomeView, ProcessState};
use quorate_protocol::node;
use quorate_sim::{
    Action, ClientOperation, CrashEffect, DiskFault, Invariant, LayoutChange, RegionAction, Setting, World,
};

use crate::nodes::{Nodes, SECONDS, name_of, start};
use crate::strong;
use crate::support::{blind_put, key, request, run, send, settled, wait};

/// Returns three members that have run for a while. There are no shards, so no slice is ever reported as synced.
fn three() -> Nodes {
    let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"]), ("c", &["a"])]);
    nodes.run(SECONDS(8));
    assert_eq!(nodes.clusters(), [["a", "b", "c"]]);
    nodes
}

fn actor(nodes: &Nodes, name: &str) -> ActorId {
    nodes.nodes[name].actor()
}

fn copy(nodes: &Nodes, name: &str) -> MemoryStore {
    nodes.nodes[name].storage().clone()
}

fn begin(nodes: &mut Nodes, name: &str, store: MemoryStore) {
    nodes.begin_with(name, &[], Config::default(), store);
}

fn is_unconfirmed(nodes: &Nodes, name: &str) -> bool {
    nodes.nodes[name].not_ready().is_some_and(|reason| reason.contains("confirm its store identity"))
}

/// A7. No two stores ever use the same actor, whatever is done to them.
#[test]
fn kv679_uid() {
    let mut nodes = three();
    let before: Vec<ActorId> = ["a", "b", "c"].map(|name| actor(&nodes, name)).to_vec();
    // Two stores are restored from backups at the same time, and one is wiped.
    let (old_a, old_b) = (copy(&nodes, "a"), copy(&nodes, "b"));
    nodes.run(SECONDS(60));
    for name in ["a", "b", "c"] {
        nodes.stop(name);
    }
    begin(&mut nodes, "a", old_a.clone());
    begin(&mut nodes, "b", old_b);
    nodes.begin_with("c", &["a"], Config::default(), MemoryStore::default());
    nodes.run(SECONDS(8));
    let mut all: BTreeSet<ActorId> = before.into_iter().collect();
    assert_eq!(all.len(), 3, "started together");
    // `a` and `b` are both old backups, so neither remembers a later state of the other.
    all.insert(actor(&nodes, "c"));
    assert_eq!(all.len(), 4, "wiped");
    // Start a clone of the old `a` in place of the current one.
    let running = nodes.stop("a");
    begin(&mut nodes, "a", old_a);
    nodes.run(SECONDS(8));
    assert!(all.insert(actor(&nodes, "a")), "cloned");
    nodes.stop("a");
    begin(&mut nodes, "a", running);
    nodes.run(SECONDS(8));
    assert!(all.insert(actor(&nodes, "a")), "the original, after its clone got another actor");
}

#[test]
fn a_restarted_store_keeps_its_actor_and_is_confirmed_within_a_round_trip() {
    let mut nodes = three();
    let before = actor(&nodes, "b");
    let store = nodes.stop("b");
    begin(&mut nodes, "b", store);
    assert!(is_unconfirmed(&nodes, "b"));
    nodes.run(SECONDS(1) / 20);
    assert!(!is_unconfirmed(&nodes, "b"));
    assert_eq!((actor(&nodes, "b"), nodes.nodes["b"].boot()), (before, 2));
}

#[test]
fn all_may_restart_at_once() {
    let mut nodes = three();
    let before = ["a", "b", "c"].map(|name| actor(&nodes, name));
    let stores = ["a", "b", "c"].map(|name| (name, nodes.stop(name)));
    for (name, store) in stores {
        begin(&mut nodes, name, store);
    }
    nodes.run(SECONDS(1) / 2);
    assert_eq!(["a", "b", "c"].map(|name| actor(&nodes, name)), before);
    assert!(["a", "b", "c"].iter().all(|name| !is_unconfirmed(&nodes, name)));
}

/// The backup was taken during the store's first boot, and is opened as its second. The boot number alone looks like an
/// ordinary restart.
#[test]
fn a_backup_from_the_last_boot_is_detected_by_its_tick() {
    let mut nodes = three();
    let before = actor(&nodes, "b");
    let old = copy(&nodes, "b");
    nodes.run(SECONDS(20));
    nodes.stop("b");
    begin(&mut nodes, "b", old);
    nodes.run(SECONDS(1));
    assert_ne!(actor(&nodes, "b"), before);
    assert!(!is_unconfirmed(&nodes, "b"), "a new actor needs no confirmation");
    let known = nodes.nodes["a"].membership().member(nodes.nodes["b"].id()).expect("a member");
    assert_eq!(known.member.actor, actor(&nodes, "b"), "the others learn of it");
    assert_eq!(nodes.nodes["b"].boot(), 3, "above every boot that any member remembers");
}

/// B's responses are lost, so A keeps reporting its identity while the next tick waits for the disk.
#[test]
fn a_crash_that_loses_a_tick_does_not_make_a_stale_copy() {
    for seed in 0..8 {
        let mut world = World::new(&Setting { seed, nodes: 3, ..Setting::default() });
        let crash = Action::Crash { node: node("A"), disk: CrashEffect::Kept };
        let restart = Action::Restart { node: node("A") };
        let cut = Action::Link { from: node("B"), to: node("A"), cut: true, loss_per_million: 0, latency: SECONDS(0) };
        let disk = |fault| Action::Disk { node: node("A"), fault };
        for (second, actions) in [
            (10, vec![cut, crash.clone(), restart.clone()]),
            (14, vec![disk(DiskFault::Slow { sync_max: SECONDS(600) })]),
            (19, vec![crash, disk(DiskFault::Healthy), Action::Heal, restart]),
        ] {
            world.run_until(Time::ZERO + SECONDS(second));
            for action in &actions {
                world.apply(action);
            }
        }
        drop(world.take_events());
        world.run_until(world.now() + SECONDS(3));
        let minted = world.take_events().into_iter().find(|event| matches!(event.kind, EventKind::ActorMinted { .. }));
        assert!(minted.is_none(), "seed {seed}: {minted:?}");
    }
}

#[test]
fn confirmation_waits_two_seconds_for_a_silent_member() {
    let mut nodes = three();
    let store = nodes.stop("b");
    nodes.stop("c");
    begin(&mut nodes, "b", store);
    nodes.run(SECONDS(1));
    assert!(is_unconfirmed(&nodes, "b"), "c is not declared dead yet");
    nodes.run(SECONDS(2));
    assert!(!is_unconfirmed(&nodes, "b"));
}

#[test]
fn confirmation_waits_indefinitely_if_no_member_responds() {
    let mut nodes = three();
    let store = nodes.stop("b");
    let other = nodes.stop("a");
    nodes.stop("c");
    begin(&mut nodes, "b", store);
    nodes.run(SECONDS(120));
    assert!(is_unconfirmed(&nodes, "b"));
    begin(&mut nodes, "a", other);
    nodes.run(SECONDS(1));
    assert!(!is_unconfirmed(&nodes, "b") && !is_unconfirmed(&nodes, "a"));
}

/// No other member could confirm that a single node's store is not an old backup.
#[test]
fn a_single_node_gets_a_new_actor_on_every_start() {
    let mut nodes = Nodes::started(&[("a", &[])]);
    let mut actors = BTreeSet::from([actor(&nodes, "a")]);
    for _ in 0..3 {
        nodes.run(SECONDS(1));
        let store = nodes.stop("a");
        begin(&mut nodes, "a", store);
        assert!(actors.insert(actor(&nodes, "a")) && !is_unconfirmed(&nodes, "a"));
    }
}

/// A backup from when the node was alone knows no other members. It learns of them when one contacts it.
#[test]
fn a_backup_from_a_single_node_cluster_is_detected_by_the_layout() {
    let mut nodes = Nodes::started(&[("a", &[])]);
    nodes.run(SECONDS(1));
    let old = copy(&nodes, "a");
    nodes.begin("b", &["a"]);
    nodes.run(SECONDS(8));
    nodes.stop("a");
    begin(&mut nodes, "a", old);
    let alone = actor(&nodes, "a");
    nodes.run(SECONDS(60));
    assert_ne!(actor(&nodes, "a"), alone);
    assert_eq!(nodes.nodes["a"].rings().layout().len(), 2);
    assert!(nodes.nodes["a"].not_ready().is_some_and(|reason| reason.contains("pulling")));
}

/// A crash keeps a random prefix of each store's unsynced writes, so some seeds keep the new actor and the old replica.
#[test]
fn a_restored_voter_that_crashes_as_it_is_detected_votes_as_a_new_member_only() {
    for seed in 0..24 {
        let mut world =
            settled(&Setting { seed, nodes: 3, strong: true, unlimited_faults: true, ..Setting::default() });
        strong::wait_for_member(&mut world, "C", strong::has_vote);
        let stale = strong::status(&world, "C").member_id;
        world.apply(&Action::Disk { node: node("C"), fault: DiskFault::Copied });
        strong::retry_until_ok(&mut world, "A", &strong::put("lock", "kept"));
        run(&mut world, SECONDS(12));
        world.apply(&Action::Crash { node: node("C"), disk: CrashEffect::RolledBack });
        world.take_events();
        world.apply(&Action::Restart { node: node("C") });
        let is_detected = |_: &u32| {
            run(&mut world, Duration::from_micros(100));
            world.take_events().iter().any(|event| matches!(event.kind, EventKind::ActorMinted { .. }))
        };
        (0..100_000).find(is_detected).expect("the copy is detected");
        let mut restart = |expected: &str| {
            world.apply(&Action::Crash { node: node("C"), disk: CrashEffect::Kept });
            world.apply(&Action::Restart { node: node("C") });
            wait(&mut world, expected, World::is_settled);
            strong::wait_for_member(&mut world, "C", strong::has_vote);
            strong::status(&world, "C").member_id
        };
        let new = restart("C has rejoined");
        assert_ne!(new, stale, "seed {seed}");
        assert_eq!(restart("C has restarted"), new, "seed {seed}: a later start keeps the new replica");
    }
}

/// Backs up A while it is alone, adds the other nodes, and writes a key of each kind.
fn grown_after_a_backup(seed: u64, joiners: &[&str]) -> World {
    let mut world = settled(&Setting { seed, nodes: 1, strong: true, unlimited_faults: true, ..Setting::default() });
    run(&mut world, SECONDS(2));
    world.apply(&Action::Disk { node: node("A"), fault: DiskFault::Copied });
    for joiner in joiners {
        world.apply(&Action::Add);
        wait(&mut world, joiner, World::is_settled);
    }
    run(&mut world, SECONDS(10));
    strong::retry_until_ok(&mut world, "B", &strong::put("lock", "kept"));
    assert_eq!(request(&mut world, &node("B"), blind_put(key("cart"), "kept")), OutcomeView::Written);
    world
}

#[track_caller]
fn assert_both_keys_are_kept(world: &mut World, nodes: &[&str]) {
    for at in nodes {
        let eventual = request(world, &node(at), ClientOperation::Get { key: key("cart") });
        let strong = strong::retry_until_ok(world, at, &strong::get("lock"));
        assert_eq!([eventual, strong], [strong::found("kept"), strong::found("kept")], "at {at}");
    }
}

/// Restores A from that backup, and starts it `starts` times before it can reach the others.
fn restore_and_isolate_a(world: &mut World, starts: u64) {
    for start in 0..starts {
        let disk = if start == 0 { CrashEffect::RolledBack } else { CrashEffect::Kept };
        world.apply(&Action::Crash { node: node("A"), disk });
        world.apply(&Action::Restart { node: node("A") });
        world.apply(&Action::Partition { groups: [[node("A")].into()].into() });
        run(world, SECONDS(2));
    }
}

/// At every start, such a backup decides a layout and elects itself, so it may be ahead of the cluster in both.
#[test]
fn a_backup_from_a_single_node_cluster_takes_over_neither_the_ring_nor_the_strong_keys() {
    for (seed, starts) in (0..).zip([1, 1, 1, 1, 1, 1, 2, 2, 2, 8, 8, 8]) {
        let mut world = grown_after_a_backup(seed, &["B", "C"]);
        restore_and_isolate_a(&mut world, starts);
        world.take_events();
        world.apply(&Action::Heal);
        wait(&mut world, "one cluster again", World::is_settled);
        for event in world.take_events().into_iter().filter(|event| event.node != node("A")) {
            assert!(!matches!(event.kind, EventKind::LayoutChanged { owners: ..3, .. }), "seed {seed}: {event:?}");
        }
        assert_both_keys_are_kept(&mut world, &["A", "B", "C"]);
        strong::wait_for_member(&mut world, "A", strong::has_vote);
    }
}

#[test]
fn a_backup_from_a_single_node_cluster_does_not_take_over_from_its_only_successor() {
    for seed in 0..4 {
        let mut world = grown_after_a_backup(seed, &["B"]);
        world.apply(&Action::Crash { node: node("A"), disk: CrashEffect::RolledBack });
        run(&mut world, SECONDS(15));
        world.apply(&Action::Layout { node: node("B"), change: LayoutChange::Force { lost: vec![node("A")] } });
        run(&mut world, SECONDS(10));
        restore_and_isolate_a(&mut world, 2);
        world.apply(&Action::Heal);
        run(&mut world, SECONDS(60));
        let mut violations = world.violations().iter();
        assert_eq!(violations.find(|found| found.invariant == Invariant::StrongReplicasAreKept), None, "seed {seed}");
        assert!(world.strong_states().any(|(name, status)| *name == node("B") && status.revision.0 > 0), "seed {seed}");
    }
}

/// C remembers the fourth boot of a store that is lost while C is down. The new store's second boot is no copy of it.
#[test]
fn a_wiped_node_that_has_restarted_is_not_stale_to_a_member_that_was_down() {
    let mut nodes = three();
    let restart = |nodes: &mut Nodes, name| {
        let store = nodes.stop(name);
        begin(nodes, name, store);
        nodes.run(SECONDS(3));
    };
    (0..3).for_each(|_| restart(&mut nodes, "a"));
    let away = nodes.stop("c");
    nodes.stop("a");
    nodes.begin_with("a", &["b"], Config::default(), MemoryStore::default());
    nodes.run(SECONDS(3));
    let (wiped, store) = (actor(&nodes, "a"), nodes.stop("a"));
    begin(&mut nodes, "c", away);
    begin(&mut nodes, "a", store);
    nodes.run(SECONDS(8));
    assert_eq!(actor(&nodes, "a"), wiped);
    assert!(!is_unconfirmed(&nodes, "a"));
}

/// C remembers the fourth boot of a lost store, and gets a report of the new one before it learns of it otherwise.
#[test]
fn a_wiped_node_that_restarts_before_it_joins_is_not_stale() {
    let restart = |nodes: &mut Nodes, seeds: &[&str]| {
        let store = nodes.stop("a");
        nodes.begin_with("a", seeds, Config::default(), store);
        nodes.run(SECONDS(3));
    };
    for (restarts_before, restarts_after) in [(0, 0), (5, 0), (5, 1)] {
        let mut nodes = three();
        (0..3).for_each(|_| restart(&mut nodes, &[]));
        let away = nodes.stop("c");
        nodes.stop("a");
        nodes.begin_with("a", &["unreachable"], Config::default(), MemoryStore::default());
        nodes.run(SECONDS(1));
        (0..restarts_before).for_each(|_| restart(&mut nodes, &["unreachable"]));
        restart(&mut nodes, &["b"]);
        (0..restarts_after).for_each(|_| restart(&mut nodes, &[]));
        let joined = actor(&nodes, "a");
        begin(&mut nodes, "c", away);
        nodes.held = Some(("c".into(), Vec::new()));
        nodes.run(SECONDS(3));
        let (_, mut held) = nodes.held.take().expect("it was set");
        held.retain(|(from, envelope)| {
            *from == name_of("a") && matches!(envelope.message, Message::Node(NodeMessage::StoreIdentity { .. }))
        });
        let (from, envelope) = held.pop().expect("A retries its report");
        nodes.step("c", Input::Message { from, envelope });
        nodes.run(SECONDS(8));
        assert_eq!(actor(&nodes, "a"), joined, "{restarts_before} and {restarts_after} restarts");
    }
}

/// B owns nothing, and proposes a layout. If A decided another after its restart, it could take B's for proof of a stale
/// copy.
#[test]
fn a_sole_owner_keeps_its_vote_whenever_it_crashes() {
    let mut world = settled(&Setting { nodes: 1, ..Setting::default() });
    let change = |at, change| Action::Layout { node: node(at), change };
    let region = Region::new("us").expect("a valid region");
    world.apply(&change("A", LayoutChange::Region(RegionAction::Start(region))));
    run(&mut world, SECONDS(5));
    let before = world.view().ring.layout_version;
    world.apply(&change("B", LayoutChange::Weigh { node: node("A"), weight: 2.try_into().expect("not zero") }));
    while world.view().nodes.iter().any(|view| view.layout_version == before) {
        assert!(world.now() < Time::ZERO + SECONDS(6), "the layout is not decided");
        let mut crashed = world.clone();
        crashed.apply(&Action::Crash { node: node("A"), disk: CrashEffect::Kept });
        crashed.apply(&Action::Restart { node: node("A") });
        run(&mut crashed, SECONDS(1));
        assert_eq!(crashed.violations(), [], "at {}", world.now());
        world.run_until(world.now() + Duration::from_millis(2));
    }
}

/// A message from a lost store is delayed, and arrives after those of its replacement.
#[test]
fn a_late_message_from_a_lost_store_does_not_invalidate_the_current_one() {
    let mut nodes = three();
    let before = actor(&nodes, "c");
    let late = NodeMessage::StoreIdentity { actor: ActorId(99), boot: 1, nonce: 1, tick: 0 };
    for to in ["a", "b"] {
        nodes.step(to, message_from("c", &nodes.nodes["a"], late.clone()));
    }
    nodes.run(SECONDS(20));
    assert_eq!(actor(&nodes, "c"), before);
}

/// The node is paused briefly and has a slow disk, but still refutes the suspicion in time.
#[test]
fn a_live_node_with_a_slow_disk_is_not_declared_dead() {
    let mut world = World::new(&Setting { seed: 7, nodes: 5, ..Setting::default() });
    let slow: NodeId = name_of("B");
    let until = |world: &mut World, seconds| world.run_until(Time::ZERO + SECONDS(seconds));
    until(&mut world, 20);
    world.apply(&Action::Disk { node: slow.clone(), fault: DiskFault::Slow { sync_max: SECONDS(8) } });
    for second in [30, 45, 60] {
        until(&mut world, second);
        world.apply(&Action::Pause { node: slow.clone() });
        until(&mut world, second + 2);
        world.apply(&Action::Resume { node: slow.clone() });
    }
    until(&mut world, 90);
    let (mut suspected, mut declared_dead) = (0, 0);
    for event in world.take_events() {
        if let EventKind::MemberChanged { change } = event.kind
            && change.node == slow
        {
            suspected += u32::from(change.kind == ChangeKind::Suspected);
            declared_dead += u32::from(change.kind == ChangeKind::Died);
        }
    }
    assert!(suspected > 0, "without a suspicion this tests nothing");
    assert_eq!(declared_dead, 0);
}

/// Starts a single node, drains its outputs, and makes all its batches so far durable.
fn lone(store: MemoryStore) -> Node<MemoryStore> {
    let rng = Rng::labelled(1, "a");
    let mut node =
        Node::start(Time::ZERO, start("a", &[], Config::default()), store, rng).expect("memory reads succeed");
    drop(node.step(Time::ZERO, Input::Timer).collect::<Vec<_>>());
    let upto = node.storage_mut().sync(Seq(u64::MAX));
    drop(node.step(Time::ZERO, Input::Durable { upto }).collect::<Vec<_>>());
    node
}

fn message_from(sender: &str, node: &Node<MemoryStore>, message: NodeMessage) -> Input {
    let envelope = Envelope::new(node.cluster(), Message::Node(message));
    Input::Message { from: name_of(sender), envelope }
}

/// The node is suspected repeatedly while its disk hangs. No later process may reuse an incarnation from its
/// refutations.
#[test]
fn no_incarnation_is_reused_although_refutations_do_not_wait_for_the_disk() {
    let mut node = lone(MemoryStore::default());
    let mut shown = Vec::new();
    for _ in 0..40 {
        let suspected = Member { state: State::Suspect, ..node.membership().me().clone() };
        let claims = vec![MemberUpdate { member: suspected.into(), by: name_of("b") }];
        let suspicion = message_from("b", &node, NodeMessage::Membership(MembershipMessage::Gossip { claims }));
        for output in node.step(Time::ZERO, suspicion) {
            if let Output::Send { envelope, .. } = output
                && let Message::Node(NodeMessage::Membership(MembershipMessage::Gossip { claims })) = envelope.message
            {
                let own = claims.iter().filter(|claim| claim.member.node == name_of("a"));
                shown.extend(own.map(|claim| claim.member.incarnation));
            }
        }
    }
    assert!((8..40).contains(&shown.len()), "{}: some refutations go out at once, but not all", shown.len());
    let mut store = node.into_storage();
    store.crash();
    let node = lone(store);
    assert!(shown.iter().all(|shown| *shown < node.membership().me().incarnation), "{shown:?}");
}

/// While the disk hangs, responses queue up behind it. The queue is bounded.
#[test]
fn responses_queued_behind_a_hanging_disk_are_bounded() {
    let mut node = lone(MemoryStore::default());
    // The responses wait for an operator's layout change to become durable.
    let request = LayoutRequest::Force { changes: Vec::new() };
    drop(node.step(Time::ZERO, Input::ChangeLayout { token: Token(1), request }).collect::<Vec<_>>());
    let digest = LayoutGossipDigest { newest: node.rings().id, hash: 1 };
    for ms in 0..20_000 {
        let request = message_from("b", &node, NodeMessage::LayoutDigest(digest));
        let outputs = node.step(Time::ZERO + Duration::from_millis(ms), request);
        assert_eq!(outputs.filter(|output| matches!(output, Output::Send { .. })).count(), 0);
    }
    let outputs = node.step(Time::ZERO + SECONDS(20), Input::Durable { upto: Seq(u64::MAX) });
    let sent = outputs.filter(|output| matches!(output, Output::Send { .. })).count();
    assert!((1_000..5_000).contains(&sent), "{sent}");
}

/// The ring is being rebalanced from the bootstrap node to the nodes that have just joined. Until that completes, reads
/// go only to the bootstrap node, while writes also need the others.
#[test]
fn a_bootstrap_node_that_loses_its_disk_recovers_from_the_first_joiners() {
    let mut lost = 0;
    for seed in 0..20 {
        let sync_max = Duration::from_millis(150);
        let mut world = World::new(&Setting { seed, nodes: 3, sync_max, ..Setting::default() });
        while world.view().nodes.iter().any(|view| view.layout_version < 2) {
            world.run_until(world.now() + Duration::from_millis(1));
        }
        // Rebalancing cannot complete while C is partitioned.
        world.apply(&Action::Partition { groups: [[node("C")].into()].into() });
        for number in 0..8 {
            send(&mut world, "alice", &node("B"), blind_put(key(&format!("key-{number}")), "kept"));
        }
        while world.view().operations.iter().any(|operation| operation.outcome.is_none()) {
            world.run_until(world.now() + Duration::from_millis(1));
        }
        world.apply(&Action::Crash { node: node("A"), disk: CrashEffect::Lost });
        lost += usize::from(world.view().nodes[0].process != ProcessState::Running);
        world.apply(&Action::Heal);
        world.apply(&Action::Restart { node: node("A") });
        for number in 0..400 {
            send(&mut world, "alice", &node("C"), ClientOperation::Get { key: key(&format!("key-{}", number % 8)) });
            world.run_until(world.now() + Duration::from_millis(10));
        }
        assert_eq!(world.conclude().violations, [], "seed {seed}");
    }
    assert!(lost > 10, "the disk was lost {lost} times");
}
