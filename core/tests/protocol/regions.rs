//! Clusters with several regions. Nodes A to C are the home region, D to F are `us`, and G to I are `asia`.

mod independence;

use std::time::Duration;

use quorate_core::change::{Change, Edit, Expiry};
use quorate_core::config::Repair;
use quorate_core::event::EventKind;
use quorate_core::id::{Key, NodeId, Region};
use quorate_core::layout::{Layout, RegionChange};
use quorate_core::planted::PlantedBug;
use quorate_core::view::{OutcomeView, TreePair};
use quorate_protocol::node;
use quorate_sim::{
    Action, ClientOperation, CrashEffect, DiskFault, Feature, LayoutChange, Mode, Network, RegionAction,
    RequestOptions, Schedule, Setting, StrongOperation, World,
};

use crate::support::{blind_put, key, last_outcome, poll, request_as, run, send, settled, wait};

const SEED: u64 = 8_000_000_000_000;
const SECOND: Duration = Duration::from_secs(1);
const ROUND_TRIP: Duration = Duration::from_millis(80);
const NEVER: Duration = Duration::from_secs(1_000_000);
const MEMBERS: [(&str, &str); 3] = [("default", "ABC"), ("us", "DEF"), ("asia", "GHI")];

fn region(name: &str) -> Region {
    Region::new(name).expect("a valid region")
}

fn nodes(names: &str) -> Vec<NodeId> {
    names.chars().map(|name| node(&name.to_string())).collect()
}

fn keys() -> impl Iterator<Item = Key> {
    (0..12).map(|number| key(&format!("key {number}")))
}

/// Returns a setting without anti-entropy, so that only outboxes and pulls carry data between the regions.
fn setting() -> Setting {
    let repair = Repair { exchange_interval: NEVER, ..Repair::default() };
    Setting { seed: SEED, nodes: 3, repair, ..Setting::sandbox().with_optimistic_writes() }
}

fn collecting() -> Setting {
    let repair = Repair { collect_interval: SECOND, collect_after: 2 * SECOND, ..setting().repair };
    Setting { repair, ..setting() }
}

fn act(world: &mut World, at: &str, action: &RegionAction) {
    world.apply(&Action::Layout { node: node(at), change: LayoutChange::Region(action.clone()) });
}

fn regions(world: &World) -> Vec<String> {
    world.layout().expect("there is a cluster").regions().iter().map(ToString::to_string).collect()
}

fn start_nodes(world: &mut World, name: &str, count: usize) {
    (0..count).for_each(|_| act(world, "A", &RegionAction::Start(region(name))));
    run(world, 5 * SECOND);
}

#[track_caller]
fn add(world: &mut World, name: &str) {
    act(world, "A", &RegionAction::Change(RegionChange::Add(region(name))));
    wait(world, "it is added", |world| regions(world).contains(&name.into()) && world.is_settled());
}

#[track_caller]
pub(crate) fn cluster(setting: &Setting, count: usize) -> World {
    let mut world = settled(setting);
    for (name, members) in &MEMBERS[1..count] {
        start_nodes(&mut world, name, members.len());
        add(&mut world, name);
    }
    world
}

fn isolate(world: &mut World, names: &str) {
    world.apply(&Action::Partition { groups: vec![nodes(names)] });
}

fn set_link(world: &mut World, (from, to): (&str, &str), cut: bool, latency: Duration) {
    for (from, to) in nodes(from).into_iter().flat_map(|from| nodes(to).into_iter().map(move |to| (from.clone(), to))) {
        world.apply(&Action::Link { from, to, cut, loss_per_million: 0, latency });
    }
}

/// Sends a request to A that needs a quorum in every region.
fn send_to_all_regions(world: &mut World, operation: ClientOperation) {
    let options = RequestOptions { all_regions: true, ..RequestOptions::default() };
    world.apply(&Action::Client { client: "bob".into(), node: node("A"), operation, options });
}

#[track_caller]
fn request_in_all_regions(world: &mut World, operation: ClientOperation) -> OutcomeView {
    send_to_all_regions(world, operation);
    last_outcome(world, 5, 7 * SECOND)
}

fn crash(world: &mut World, names: &str, disk: CrashEffect) {
    nodes(names).into_iter().for_each(|node| world.apply(&Action::Crash { node, disk }));
}

fn restart(world: &mut World, names: &str) {
    nodes(names).into_iter().for_each(|node| world.apply(&Action::Restart { node }));
}

#[track_caller]
fn write(world: &mut World, at: &str, operation: ClientOperation) {
    assert_eq!(request_as(world, "alice", &node(at), operation), OutcomeView::Written);
}

#[track_caller]
fn write_all(world: &mut World, at: &str, value: &str) {
    keys().for_each(|key| write(world, at, blind_put(key, value)));
}

#[track_caller]
fn read_as(world: &mut World, client: &str, at: &str, key: Key) -> Vec<String> {
    match request_as(world, client, &node(at), ClientOperation::Get { key }) {
        OutcomeView::Found(values) => {
            values.into_iter().collect::<std::collections::BTreeSet<_>>().into_iter().collect()
        }
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn assert_reads(world: &mut World, at: &str, expected: &[&str]) {
    keys().for_each(|key| assert_eq!(read_as(world, "alice", at, key.clone()), expected, "{key} at {at}"));
    assert_eq!(world.violations(), []);
}

/// Returns the number of these nodes that store anything of a key.
fn replicas(world: &World, key: &Key, names: &str) -> usize {
    let replicas = world.key_view(key).expect("there is a ring").replicas;
    replicas.iter().filter(|replica| names.contains(replica.node.as_str()) && !replica.versions.is_empty()).count()
}

fn drain(world: &mut World) {
    wait(world, "the outboxes are empty", |world| world.is_settled() && world.are_outboxes_empty());
}

#[test]
fn a_write_waits_for_no_other_region_and_crosses_each_link_once() {
    let mut world = cluster(&setting(), 3);
    write_all(&mut world, "B", "0");
    drain(&mut world);
    world.take_events();
    for key in keys() {
        let began = world.now();
        write(&mut world, "B", blind_put(key.clone(), "1"));
        assert!(world.now().since(began) < ROUND_TRIP);
        run(&mut world, ROUND_TRIP);
        ["E", "I"].into_iter().for_each(|at| assert_eq!(read_as(&mut world, "alice", at, key.clone()), ["1"]));
    }
    drain(&mut world);
    let events = world.take_events();
    for (_, members) in &MEMBERS[1..] {
        let crossings = events.iter().filter(|event| {
            matches!(&event.kind, EventKind::Sent { to, key: Some(_), .. }
                if members.contains(to.as_str()) && !members.contains(event.node.as_str()))
        });
        assert_eq!(crossings.count(), keys().count(), "to {members}");
    }
}

#[test]
fn each_region_serves_during_a_partition_and_they_merge_afterwards() {
    let mut world = cluster(&collecting(), 2);
    let (deleted, counter) = (key("deleted"), key("counter"));
    write(&mut world, "A", blind_put(deleted.clone(), "old"));
    drain(&mut world);
    isolate(&mut world, "DEF");
    write(&mut world, "A", ClientOperation::Delete { key: deleted.clone(), informed: false });
    for (at, value) in [("A", "eu"), ("D", "us")].repeat(5) {
        write_all(&mut world, at, value);
        let change = Change { edit: Edit::Add(1), expiry: Expiry::Keep, replace: false };
        write(&mut world, at, ClientOperation::Change { key: counter.clone(), change });
        assert!(world.is_ready(&node(at)));
        run(&mut world, 3 * SECOND);
    }
    assert_eq!(replicas(&world, &deleted, "ABC"), 3, "the tombstone stays while the other region has the value");
    world.apply(&Action::Heal);
    drain(&mut world);
    wait(&mut world, "the tombstone is collected", |world| replicas(world, &deleted, "ABCDEF") == 0);
    for at in ["B", "E"] {
        assert_reads(&mut world, at, &["eu", "us"]);
        assert_eq!(read_as(&mut world, "alice", at, counter.clone()), ["10"]);
    }
}

#[test]
fn outboxes_deliver_despite_crashes_and_a_lost_store() {
    let mut base = cluster(&setting(), 2);
    isolate(&mut base, "DEF");
    crash(&mut base, "C", CrashEffect::Kept);
    write_all(&mut base, "A", "1");
    for (lost, down) in [("A", ""), ("B", "D"), ("A", "E"), ("B", "F")] {
        let mut world = base.clone();
        crash(&mut world, lost, CrashEffect::Lost);
        crash(&mut world, &format!("AB{down}"), CrashEffect::Kept);
        restart(&mut world, "ABC");
        world.apply(&Action::Heal);
        wait(&mut world, "the outboxes are empty", World::are_outboxes_empty);
        keys().for_each(|key| assert!(replicas(&world, &key, "DEF") >= 2, "{key} without {lost} and {down}"));
    }
}

/// Each proposal would be accepted in its region, receive the other, and be widened over it.
#[test]
fn concurrent_writes_in_two_regions_never_replace_each_other() {
    let loses_both = |mut world: World, delay| {
        // Each coordinator does not hear from one owner, and reaches the other while the outboxes exchange the writes.
        for (coordinator, silent, late) in [("A", "B", "C"), ("D", "E", "F")] {
            set_link(&mut world, (silent, coordinator), true, Duration::ZERO);
            set_link(&mut world, (coordinator, late), false, Duration::from_millis(delay));
            keys().for_each(|key| send(&mut world, coordinator, &node(coordinator), blind_put(key, coordinator)));
        }
        run(&mut world, 3 * SECOND);
        world.apply(&Action::Heal);
        run(&mut world, 5 * SECOND);
        let mut reads = keys().map(|key| request_as(&mut world, "alice", &node("B"), ClientOperation::Get { key }));
        reads.any(|read| !matches!(read, OutcomeView::Found(values) if !values.is_empty()))
    };
    let is_ever_lost = |planted| {
        let mut world = cluster(&Setting { planted, ..setting() }, 2);
        // A node's first write to a slice is never proposed.
        ["A", "D"].into_iter().for_each(|at| write_all(&mut world, at, "0"));
        drain(&mut world);
        [1_300, 1_500, 1_700].into_iter().any(|delay| loses_both(world.clone(), delay))
    };
    assert!(!is_ever_lost(None));
    assert!(is_ever_lost(Some(PlantedBug::ProposeAcrossRegions)));
}

#[test]
fn a_key_that_changes_while_it_is_confirmed_stays_in_the_outbox() {
    let (latency_min, latency_max) = (Duration::from_millis(1), Duration::from_millis(2));
    let network = Network { latency_min, latency_max, ..setting().network };
    let is_ever_lost = |planted| {
        let base = cluster(&Setting { network, planted, ..setting() }, 2);
        (1_000..1_600).step_by(30).any(|ms| {
            let mut world = base.clone();
            write(&mut world, "A", blind_put(key("cart"), "1"));
            run(&mut world, Duration::from_millis(ms));
            // Responses to earlier offers still arrive, but the second write is not pushed.
            set_link(&mut world, ("ABC", "DEF"), true, Duration::ZERO);
            write(&mut world, "A", blind_put(key("cart"), "2"));
            run(&mut world, 2 * ROUND_TRIP);
            world.apply(&Action::Heal);
            drain(&mut world);
            read_as(&mut world, "alice", "D", key("cart")) != ["2"]
        })
    };
    assert!(!is_ever_lost(None));
    assert!(is_ever_lost(Some(PlantedBug::RemoveChangedRow)));
}

#[test]
fn tombstones_are_collected_under_steady_writes() {
    let mut world = cluster(&collecting(), 2);
    keys().for_each(|key| write(&mut world, "D", ClientOperation::Delete { key, informed: false }));
    let until = world.now() + 60 * SECOND;
    for (at, number) in ["A", "E"].into_iter().cycle().zip(0..) {
        if keys().all(|key| replicas(&world, &key, "ABCDEF") == 0) {
            break;
        }
        assert!(world.now() < until, "tombstones are left");
        (0..20).for_each(|hot| {
            send(&mut world, at, &node(at), blind_put(key(&format!("hot {}", (number * 7 + hot) % 200)), at));
        });
        run(&mut world, Duration::from_millis(100));
    }
    assert_eq!(world.violations(), []);
}

#[test]
fn a_request_for_all_regions_meets_every_local_quorum() {
    let mut world = cluster(&Setting { strict: true, ..setting() }, 2);
    assert_eq!(request_in_all_regions(&mut world, blind_put(key("written"), "1")), OutcomeView::Written);
    assert!(replicas(&world, &key("written"), "DEF") >= 2);
    isolate(&mut world, "DEF");
    write(&mut world, "D", blind_put(key("read"), "2"));
    for operation in [ClientOperation::Get { key: key("written") }, blind_put(key("written"), "3")] {
        let outcome = request_in_all_regions(&mut world, operation);
        assert!(matches!(&outcome, OutcomeView::Failed { code, .. } if code == "quorum_not_met"), "{outcome:?}");
    }
    assert_eq!(read_as(&mut world, "alice", "A", key("read")), [""; 0]);
    world.apply(&Action::Heal);
    wait(&mut world, "all are alive", World::is_settled);
    let read = request_in_all_regions(&mut world, ClientOperation::Get { key: key("read") });
    assert_eq!(read, OutcomeView::Found(vec!["2".into()]));
}

#[test]
fn a_write_for_all_regions_does_not_hold_up_a_local_one() {
    let mut world = cluster(&setting(), 2);
    isolate(&mut world, "DEF");
    send_to_all_regions(&mut world, blind_put(key("cart"), "global"));
    run(&mut world, Duration::from_millis(20));
    let began = world.now();
    write(&mut world, "A", blind_put(key("cart"), "local"));
    assert!(world.now().since(began) < ROUND_TRIP);
}

#[test]
fn the_backlog_is_counted_also_after_a_restart() {
    let mut world = cluster(&setting(), 2);
    let backlog = |world: &World| world.regions().iter().map(|region| region.pending_keys).collect::<Vec<_>>();
    isolate(&mut world, "DEF");
    ["1", "2"].into_iter().for_each(|value| write_all(&mut world, "A", value));
    run(&mut world, 30 * SECOND);
    assert_eq!(backlog(&world), [0, 3 * 12], "each owner has each key once");
    crash(&mut world, "ABC", CrashEffect::Kept);
    restart(&mut world, "ABC");
    wait(&mut world, "it is counted again", |world| backlog(world) == [0, 3 * 12]);
    assert!(world.regions()[1].lag >= 30 * SECOND);
    world.apply(&Action::Heal);
    drain(&mut world);
    assert!(world.regions().iter().all(|region| region.pending_keys == 0 && region.lag.is_zero()));
}

/// A rate limiter: each window is a counter that expires. Unconfirmed ones would pile up until the limit drops some.
#[test]
fn expired_data_of_a_busy_key_is_removed_without_waiting_for_another_region() {
    let (mut world, limiter) = (cluster(&setting(), 2), key("limiter"));
    for _ in 0..12 {
        let began = world.now();
        let change = Change { edit: Edit::Add(1), expiry: Expiry::Keep, replace: false };
        let operation = ClientOperation::Change { key: limiter.clone(), change };
        let options = RequestOptions { ttl_s: Some(1), ..RequestOptions::default() };
        world.apply(&Action::Client { client: "alice".into(), node: node("A"), operation, options });
        run(&mut world, ROUND_TRIP / 2);
        let outcome = world.view().operations.last().and_then(|operation| operation.outcome.clone());
        assert_eq!(outcome, Some(OutcomeView::Written), "at {began}");
        run(&mut world, 3 * SECOND);
    }
    let replicas = world.key_view(&limiter).expect("there is a ring").replicas;
    assert!(replicas.iter().all(|replica| replica.versions.len() <= 6), "{replicas:#?}");
}

#[test]
fn the_leader_returns_to_the_home_region() {
    let mut world = cluster(&Setting { strong: true, ..setting() }, 2);
    run(&mut world, 30 * SECOND);
    for (home, members) in [MEMBERS[1], MEMBERS[0]] {
        act(&mut world, "A", &RegionAction::Change(RegionChange::MoveHome(region(home))));
        wait(&mut world, "it leads there", |world| {
            world.view().strong.is_some_and(|group| group.leader().is_some_and(|it| members.contains(it.node.as_str())))
        });
    }
    assert_eq!(world.violations(), []);
}

/// The home region's disks are full, so the writes stay in the outboxes of `us`, which have no rows for a later region.
#[test]
fn a_change_of_the_regions_carries_the_writes_that_only_one_has() {
    let set_disks = |world: &mut World, fault| {
        nodes("ABC").into_iter().for_each(|node| world.apply(&Action::Disk { node, fault }));
    };
    let mut base = cluster(&setting(), 2);
    set_disks(&mut base, DiskFault::OnlyReserve);
    write_all(&mut base, "D", "1");
    // A new region pulls them from `us`. A leaving one waits until the home region has done so.
    let cases = [(RegionChange::Add(region("asia")), false, "G"), (RegionChange::Remove(region("us")), true, "A")];
    for (change, waits, reader) in cases {
        let mut world = base.clone();
        start_nodes(&mut world, "asia", 3);
        act(&mut world, "A", &RegionAction::Change(change));
        run(&mut world, 20 * SECOND);
        assert_ne!(regions(&world).len(), 2);
        assert_eq!(world.view().handover.is_some_and(|change| change.passed < 64), waits);
        assert_reads(&mut world, "E", &["1"]);
        set_disks(&mut world, DiskFault::Healthy);
        wait(&mut world, "it completes", World::is_settled);
        assert_reads(&mut world, reader, &["1"]);
        drain(&mut world);
        assert_reads(&mut world, "A", &["1"]);
    }
}

#[test]
fn the_first_copy_sends_each_value_over_the_link_once() {
    const VALUE_BYTES: u64 = 20_000;
    // As on a connection, no request overtakes the inventory that precedes it.
    let network = Network { latency_max: setting().network.latency_min, ..setting().network };
    let mut world = settled(&Setting { network, ..setting() });
    write_all(&mut world, "A", &"x".repeat(VALUE_BYTES as usize));
    start_nodes(&mut world, "us", 3);
    add(&mut world, "us");
    let links = nodes("ABC").into_iter().flat_map(|from| nodes("DEF").into_iter().map(move |to| [from.clone(), to]));
    let sent: u64 = links.filter_map(|nodes| world.trees_view(&TreePair { slice: 0, nodes }).bytes).sum();
    let data = 12 * VALUE_BYTES;
    assert!((data..data * 3 / 2).contains(&sent), "{sent} bytes for {data}");
    assert!(keys().all(|key| replicas(&world, &key, "DEF") == 3));
}

#[test]
fn a_node_of_an_unknown_region_owns_nothing_until_that_is_added() {
    let mut world = settled(&setting());
    write_all(&mut world, "A", "1");
    start_nodes(&mut world, "us", 3);
    run(&mut world, 10 * SECOND);
    assert!(!world.is_ready(&node("D")) && keys().all(|key| replicas(&world, &key, "DEF") == 0));
    assert_reads(&mut world, "D", &["1"]);
    add(&mut world, "us");
    assert!(keys().all(|key| replicas(&world, &key, "DEF") == 3));
    start_nodes(&mut world, "us", 1);
    assert_eq!(world.layout().and_then(|layout| layout.region_of(&node("G"))), Some(region("us")));
}

#[test]
fn a_member_that_has_just_died_does_not_become_an_owner_of_a_new_region() {
    for (members, dead) in [(1, "D"), (1, "CD"), (2, "DE"), (3, "E"), (3, "DEF")] {
        let mut world = settled(&setting());
        start_nodes(&mut world, "us", members);
        crash(&mut world, dead, CrashEffect::Lost);
        // A message that is still in flight would count as a response.
        run(&mut world, ROUND_TRIP);
        act(&mut world, "A", &RegionAction::Change(RegionChange::Add(region("us"))));
        run(&mut world, 10 * SECOND);
        let owners = |world: &World| {
            let layout = world.layout().expect("there is a cluster");
            layout.owners().filter(|node| layout.region_of(node) == Some(region("us"))).cloned().collect::<Vec<_>>()
        };
        assert!(nodes(dead).iter().all(|node| !owners(&world).contains(node)), "{dead} of {members}");
        restart(&mut world, dead);
        run(&mut world, 10 * SECOND);
        add(&mut world, "us");
        wait(&mut world, "all members are owners", |world| owners(world).len() == members);
    }
}

#[test]
fn an_unreachable_region_is_neither_evicted_nor_removed() {
    let mut world = cluster(&Setting { nodes: 5, evict_after: Some(10 * SECOND), ..setting() }, 1);
    start_nodes(&mut world, "us", 4);
    add(&mut world, "us");
    let before = world.layout().cloned();
    isolate(&mut world, "FGHI");
    act(&mut world, "A", &RegionAction::Change(RegionChange::Remove(region("us"))));
    run(&mut world, 40 * SECOND);
    assert_eq!(world.layout(), before.as_ref());
    world.apply(&Action::Heal);
    isolate(&mut world, "I");
    run(&mut world, 9 * SECOND);
    assert_eq!(world.layout(), before.as_ref(), "the delay starts when the region returns");
    crash(&mut world, "I", CrashEffect::Kept);
    wait(&mut world, "one dead node is evicted", |world| world.layout().is_some_and(|layout| layout.len() == 8));
}

#[test]
fn no_node_is_evicted_while_its_region_is_suspected() {
    // The eviction is due after about 15 s. The later the region fails, the fewer of its nodes are declared dead by then.
    for others_fail_after in 9..=13 {
        let mut world = cluster(&Setting { nodes: 5, evict_after: Some(10 * SECOND), ..setting() }, 1);
        start_nodes(&mut world, "us", 4);
        add(&mut world, "us");
        crash(&mut world, "I", CrashEffect::Kept);
        run(&mut world, others_fail_after * SECOND);
        isolate(&mut world, "FGHI");
        run(&mut world, 20 * SECOND);
        let is_owner = world.layout().is_some_and(|layout| layout.is_owner(&node("I")));
        assert!(is_owner, "it is evicted if the region fails after {others_fail_after} s");
    }
}

#[test]
fn a_lost_home_region_is_forced_out() {
    let mut world = cluster(&collecting(), 3);
    write_all(&mut world, "A", "1");
    drain(&mut world);
    crash(&mut world, "ABC", CrashEffect::Lost);
    world.apply(&Action::Layout { node: node("G"), change: LayoutChange::Force { lost: nodes("ABC") } });
    run(&mut world, 10 * SECOND);
    assert_eq!(regions(&world), ["us", "asia"]);
    assert_eq!(world.layout().map(Layout::home_region), Some(region("asia")));
    assert_reads(&mut world, "D", &["1"]);
    keys().for_each(|key| write(&mut world, "D", ClientOperation::Delete { key, informed: false }));
    wait(&mut world, "collection resumes", |world| keys().all(|key| replicas(world, &key, "DEFGHI") == 0));
}

#[test]
fn the_only_node_of_a_region_recovers_from_the_others() {
    let mut world = settled(&collecting());
    start_nodes(&mut world, "us", 1);
    add(&mut world, "us");
    write_all(&mut world, "A", "1");
    drain(&mut world);
    crash(&mut world, "D", CrashEffect::Lost);
    restart(&mut world, "D");
    wait(&mut world, "it has recovered", World::is_settled);
    assert_reads(&mut world, "D", &["1"]);
}

#[test]
fn strong_keys_survive_the_loss_of_any_one_of_three_regions() {
    let mut base = cluster(&Setting { strong: true, ..setting() }, 3);
    run(&mut base, 30 * SECOND);
    for (index, (name, members)) in MEMBERS.into_iter().enumerate() {
        let mut world = base.clone();
        crash(&mut world, members, CrashEffect::Kept);
        run(&mut world, 10 * SECOND);
        let operation = StrongOperation::Put { key: "lock".into(), value: "1".into(), informed: false, ttl_ms: None };
        let node = nodes(MEMBERS[(index + 1) % 3].1).remove(0);
        world.apply(&Action::Strong { client: "alice".into(), node, operation, retry: Vec::new() });
        run(&mut world, 2 * SECOND);
        let outcome = world.view().operations.last().and_then(|operation| operation.outcome.clone());
        assert_eq!(outcome, Some(OutcomeView::Written), "without {name}");
    }
}

#[test]
fn swarms_with_regions_hold() {
    use Feature::{Regions, SlowReads};
    for (offset, mode, features) in [
        (0, Mode::Crdt, &[Regions][..]),
        (1, Mode::Crdt, &[Regions]),
        (3, Mode::Crdt, &[Regions, SlowReads]),
        (89, Mode::Crdt, &[Regions]),
        (0, Mode::Safety, &[Regions]),
    ] {
        let schedule = Schedule::swarm_with(SEED + offset, mode, features);
        let saved = serde_json::to_string(&schedule).expect("it is serialisable");
        assert_eq!(serde_json::from_str::<Schedule>(&saved).expect("it is valid"), schedule);
        assert_eq!(schedule.run_and_check().violations, [], "{offset}, {mode:?}");
    }
}
