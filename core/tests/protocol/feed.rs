//! The change feed, as a consumer that follows the manual sees it.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::time::Duration;

use quorate_core::causality::SiblingSet;
use quorate_core::change::{Change, Edit, Expiry};
use quorate_core::config::{Repair, Replication, Strategy};
use quorate_core::feed::{Cursor, FeedError};
use quorate_core::id::Key;
use quorate_core::view::OutcomeView;
use quorate_protocol::node;
use quorate_sim::{
    Action, ClientOperation, Consumer, ConsumerOptions, CrashEffect, DiskFault, Feature, FeedAction, LayoutChange,
    Mode, RequestOptions, Schedule, Setting, World,
};

use crate::support::{blind_put, key, poll, request_as, run, send, settled, wait, wait_within};

const SECOND: Duration = Duration::from_secs(1);
const DAY_S: u32 = 86_400;
/// The pause of a consumer that keeps up, and of one that is away while a test changes the cluster.
const EAGER_MS: u32 = 200;
const AWAY_MS: u32 = 600_000;

fn setting(nodes: u8) -> Setting {
    let repair = Repair { collect_interval: SECOND, collect_after: 2 * SECOND, ..Repair::default() };
    Setting { nodes, repair, ..Setting::sandbox() }
}

fn change_layout(world: &mut World, change: LayoutChange) {
    let version = |world: &World| world.layout().expect("there is a cluster").id();
    let before = version(world);
    world.apply(&Action::Layout { node: node("A"), change });
    wait(world, "the layout has changed", |world| version(world) != before && world.is_settled());
}

fn retain(world: &mut World, seconds: u32) {
    change_layout(world, LayoutChange::Feed(FeedAction::Retain(seconds)));
}

fn follow(world: &mut World, prefix: &str, pause_ms: u32) {
    let options = ConsumerOptions { prefix: prefix.into(), limit: 5, pause_ms, waits: false };
    world.apply(&Action::Layout { node: node("A"), change: LayoutChange::Feed(FeedAction::Follow(options)) });
    wait(world, "it has caught up", |world| consumer(world).caught_up_at.is_some());
}

/// Returns a cluster with twenty keys, and a consumer that holds them.
fn followed(nodes: u8, retention_s: u32, pause_ms: u32) -> World {
    let mut world = settled(&setting(nodes));
    retain(&mut world, retention_s);
    put_all(&mut world, "old");
    follow(&mut world, "", pause_ms);
    world
}

fn consumer(world: &World) -> &Consumer {
    world.consumers().last().expect("one was started")
}

fn names() -> impl Iterator<Item = String> {
    (0..20).map(|number| format!("key {number:02}"))
}

/// Retries a write, which times out while a crashed coordinator is not known to be dead.
#[track_caller]
fn write(world: &mut World, operation: ClientOperation) {
    assert!((0..10).any(|_| request_as(world, "alice", &node("A"), operation.clone()) == OutcomeView::Written));
}

#[track_caller]
fn put_all(world: &mut World, value: &str) {
    names()
        .for_each(|name| write(world, ClientOperation::Put { key: key(&name), value: value.into(), informed: true }));
}

#[track_caller]
fn delete_all(world: &mut World) {
    names().for_each(|name| write(world, ClientOperation::Delete { key: key(&name), informed: true }));
}

/// Waits until the consumer has reached the end of the feed, and returns its keys with their values.
#[track_caller]
fn catch_up(world: &mut World) -> BTreeMap<String, String> {
    let since = Some(world.now());
    wait_within(world, 1_300 * SECOND, "it has caught up", |world| consumer(world).caught_up_at > since);
    let entry = |(key, set): (&Key, &SiblingSet)| {
        let values = set.values().into_iter().filter_map(|(_, version)| version.value.value());
        (key.to_string(), values.map(|value| String::from_utf8_lossy(&value.bytes).replace('"', "")).collect())
    };
    consumer(world).keys.iter().map(entry).collect()
}

fn all(value: &str) -> BTreeMap<String, String> {
    names().map(|name| (name, value.into())).collect()
}

fn crash(world: &mut World, name: &str, disk: CrashEffect) {
    world.apply(&Action::Crash { node: node(name), disk });
}

fn restart(world: &mut World, name: &str) {
    world.apply(&Action::Restart { node: node(name) });
    wait(world, "it has returned", |world| world.is_settled() && world.is_ready(&node(name)));
}

#[test]
fn a_consumer_that_keeps_up_survives_restarts_and_new_disks_without_starting_over() {
    let mut world = followed(5, DAY_S, EAGER_MS);
    for (name, disk) in
        ["B", "C", "D", "E"].into_iter().flat_map(|it| [(it, CrashEffect::Kept), (it, CrashEffect::Lost)])
    {
        let value = format!("without {name}, {disk:?}");
        crash(&mut world, name, disk);
        put_all(&mut world, &value);
        assert_eq!(catch_up(&mut world), all(&value));
        restart(&mut world, name);
        assert_eq!(catch_up(&mut world), all(&value));
    }
    world.apply(&Action::Add);
    change_layout(&mut world, LayoutChange::Remove { node: node("E") });
    delete_all(&mut world);
    assert_eq!((catch_up(&mut world), &consumer(&world).restarts[..]), (BTreeMap::new(), &[][..]));
}

#[test]
fn a_cursor_survives_the_restarts_of_a_single_node() {
    let mut world = followed(1, DAY_S, AWAY_MS);
    for value in ["one", "two", "three"] {
        put_all(&mut world, value);
        crash(&mut world, "A", CrashEffect::Kept);
        restart(&mut world, "A");
    }
    assert_eq!((catch_up(&mut world), &consumer(&world).restarts[..]), (all("three"), &[][..]));
    let entries = consumer(&world).entries;
    crash(&mut world, "A", CrashEffect::Kept);
    restart(&mut world, "A");
    catch_up(&mut world);
    assert_eq!(consumer(&world).entries, entries, "a restart is no change");
}

#[test]
fn what_nodes_have_trimmed_before_they_rejoin_is_no_gap() {
    let mut world = followed(5, 5, EAGER_MS);
    run(&mut world, 30 * SECOND);
    for name in ["D", "E"] {
        change_layout(&mut world, LayoutChange::Remove { node: node(name) });
        run(&mut world, 30 * SECOND);
    }
    ["D", "E"].into_iter().for_each(|name| world.apply(&Action::Restart { node: node(name) }));
    wait(&mut world, "both are owners", |world| world.is_settled() && world.layout().is_some_and(|it| it.len() == 5));
    put_all(&mut world, "new");
    assert_eq!((catch_up(&mut world), &consumer(&world).restarts[..]), (all("new"), &[][..]));
}

#[test]
fn deletes_reach_a_consumer_after_their_tombstones_are_collected() {
    let mut world = followed(5, DAY_S, AWAY_MS);
    delete_all(&mut world);
    let is_collected = |world: &World, name: String| {
        world.key_view(&key(&name)).expect("there is a ring").replicas.iter().all(|it| it.versions.is_empty())
    };
    wait(&mut world, "the tombstones are gone", |world| names().all(|name| is_collected(world, name)));
    assert_eq!(consumer(&world).keys.len(), 20);
    assert_eq!((catch_up(&mut world), &consumer(&world).restarts[..]), (BTreeMap::new(), &[][..]));
}

#[test]
fn the_log_of_a_stale_replica_resurrects_nothing() {
    let mut world = followed(3, DAY_S, AWAY_MS);
    put_all(&mut world, "stale");
    crash(&mut world, "C", CrashEffect::Kept);
    delete_all(&mut world);
    world.apply(&Action::Restart { node: node("C") });
    follow(&mut world, "", EAGER_MS);
    for _ in 0..600 {
        run(&mut world, SECOND);
        assert_eq!(consumer(&world).keys.len(), 0);
    }
    assert_eq!(world.consumers()[0].keys.len(), 0);
}

#[test]
fn a_consumer_starts_over_whenever_changes_may_be_missing() {
    type Case = (&'static str, u32, fn(&mut World), fn(&FeedError) -> bool);
    let is_invalidated = |error: &FeedError| *error == FeedError::Invalidated;
    let cases: [Case; 5] = [
        ("retention", 60, |_| {}, |error| matches!(error, FeedError::Gaps { trimmed: 2.., retired: 0 })),
        (
            "full disks",
            DAY_S,
            |world| {
                for name in ["B", "C"] {
                    world.apply(&Action::Disk { node: node(name), fault: DiskFault::OnlyReserve });
                }
            },
            |error| matches!(error, FeedError::Gaps { trimmed: 2, retired: 0 }),
        ),
        (
            "two new disks",
            DAY_S,
            |world| {
                for name in ["B", "C"] {
                    crash(world, name, CrashEffect::Lost);
                    restart(world, name);
                }
            },
            |error| matches!(error, FeedError::Gaps { trimmed: 2, retired: 0 }),
        ),
        ("disabled", DAY_S, |world| [0, DAY_S].into_iter().for_each(|seconds| retain(world, seconds)), is_invalidated),
        (
            "replication",
            DAY_S,
            |world| change_layout(world, LayoutChange::Replication(Replication::new(3, 1, 3).expect("valid"))),
            is_invalidated,
        ),
    ];
    for (name, retention_s, disturb, is_expected) in cases {
        let mut world = followed(3, retention_s, AWAY_MS);
        delete_all(&mut world);
        disturb(&mut world);
        assert_eq!(catch_up(&mut world), BTreeMap::new(), "{name}");
        let restarts = &consumer(&world).restarts;
        assert!(matches!(&restarts[..], [error] if is_expected(error) && error.is_compacted()), "{name}: {restarts:?}");
    }
}

#[test]
fn one_trimmed_log_ends_a_cursor_only_with_several_regions_and_a_new_disk_never() {
    let fill: fn(&mut World) = |world| world.apply(&Action::Disk { node: node("C"), fault: DiskFault::OnlyReserve });
    let replace: fn(&mut World) = |world| {
        crash(world, "C", CrashEffect::Lost);
        restart(world, "C");
    };
    let trimmed = FeedError::Gaps { trimmed: 1, retired: 0 };
    for (regions, disturb, expected) in [(1, fill, None), (2, fill, Some(trimmed)), (2, replace, None)] {
        let mut world = crate::regions::cluster(&setting(3), regions);
        retain(&mut world, DAY_S);
        put_all(&mut world, "old");
        follow(&mut world, "", AWAY_MS);
        put_all(&mut world, "new");
        disturb(&mut world);
        assert_eq!(catch_up(&mut world), all("new"), "{regions} regions");
        assert_eq!(consumer(&world).restarts, expected.as_slice(), "{regions} regions");
    }
}

#[test]
fn a_new_disk_is_one_gap_even_if_its_log_drops_the_replay() {
    let mut world = followed(3, DAY_S, AWAY_MS);
    crash(&mut world, "C", CrashEffect::Lost);
    restart(&mut world, "C");
    put_all(&mut world, "new");
    world.apply(&Action::Disk { node: node("C"), fault: DiskFault::OnlyReserve });
    assert_eq!((catch_up(&mut world), &consumer(&world).restarts[..]), (all("new"), &[][..]));
}

/// Moves nearly all keys from A, B and C to D, E and F. D cannot reach the former, which stalls the rebalancing, and
/// writes every key meanwhile. Then the links return.
fn write_while_all_replicas_move() -> World {
    let weigh =
        |name, weight| LayoutChange::Weigh { node: node(name), weight: NonZeroU16::new(weight).expect("not 0") };
    let (old, new) = (["A", "B", "C"], ["D", "E", "F"]);
    let mut world = settled(&setting(6));
    old.into_iter().for_each(|name| change_layout(&mut world, weigh(name, 8)));
    retain(&mut world, DAY_S);
    put_all(&mut world, "old");
    names().for_each(|name| _ = request_as(&mut world, "bob", &node("D"), ClientOperation::Get { key: key(&name) }));
    for name in old {
        let (from, to) = (node("D"), node(name));
        world.apply(&Action::Link { from, to, cut: true, loss_per_million: 0, latency: Duration::ZERO });
    }
    for change in new.map(|name| weigh(name, 64)) {
        world.apply(&Action::Layout { node: node("E"), change });
        run(&mut world, SECOND);
    }
    follow(&mut world, "", EAGER_MS);
    for name in names() {
        let operation = ClientOperation::Put { key: key(&name), value: "new".into(), informed: true };
        let options = RequestOptions { strict: true, ..RequestOptions::default() };
        world.apply(&Action::Client { client: "bob".into(), node: node("D"), operation, options });
    }
    run(&mut world, 20 * SECOND);
    assert!(!world.is_settled());
    world.apply(&Action::Heal);
    world
}

#[test]
fn a_write_that_only_the_new_owners_have_stored_is_an_entry() {
    let mut world = write_while_all_replicas_move();
    wait(&mut world, "the rebalancing is complete", World::is_settled);
    let followed = catch_up(&mut world);
    assert_eq!(consumer(&world).restarts, []);
    follow(&mut world, "", EAGER_MS);
    let listed = catch_up(&mut world);
    assert!(listed.values().filter(|value| *value == "new").count() > 5, "{listed:?}");
    assert_eq!(followed, listed);
}

#[test]
fn a_change_of_strategy_is_an_entry_for_each_key_with_siblings() {
    let mut world = followed(3, DAY_S, EAGER_MS);
    let put = |value: &str| ClientOperation::Put { key: key("key 00"), value: value.into(), informed: true };
    ["bob", "carol"].into_iter().for_each(|client| {
        request_as(&mut world, client, &node("A"), ClientOperation::Get { key: key("key 00") });
    });
    ["bob", "carol"].into_iter().for_each(|client| send(&mut world, client, &node("B"), put(client)));
    let siblings = |world: &mut World| {
        catch_up(world);
        consumer(world).keys[&key("key 00")].value_count()
    };
    run(&mut world, 5 * SECOND);
    assert_eq!(siblings(&mut world), 2);
    for (strategy, expected) in [(Strategy::Lww, 1), (Strategy::Siblings, 2)] {
        let entries = consumer(&world).entries;
        change_layout(&mut world, LayoutChange::Strategy { prefix: "key".into(), strategy });
        assert_eq!((siblings(&mut world), &consumer(&world).restarts[..]), (expected, &[][..]));
        assert!(consumer(&world).entries <= entries + 3, "other keys were reported");
    }
}

#[test]
fn a_response_fills_its_limit_among_the_writes_of_other_prefixes() {
    let mut world = followed(3, DAY_S, AWAY_MS);
    follow(&mut world, "price", AWAY_MS);
    for number in 0..1_500 {
        let prefix = if number % 300 == 0 { "price" } else { "other" };
        send(&mut world, "bob", &node("A"), blind_put(key(&format!("{prefix} {number}")), "1"));
        run(&mut world, Duration::from_millis(20));
    }
    poll(&mut world, 1, 600 * SECOND, "a response has entries", |world| consumer(world).entries > 0);
    assert_eq!(consumer(&world).entries, 5);
}

#[test]
fn trimming_what_a_consumer_has_read_is_no_gap() {
    let mut world = followed(3, 5, 1_000);
    for value in ["one", "two", "three"] {
        run(&mut world, 70 * SECOND);
        put_all(&mut world, value);
    }
    assert_eq!((catch_up(&mut world), &consumer(&world).restarts[..]), (all("three"), &[][..]));
}

#[test]
fn a_change_of_the_ttl_is_an_entry_and_expiry_is_not() {
    let mut world = followed(3, DAY_S, EAGER_MS);
    follow(&mut world, "visits", EAGER_MS);
    let change = Change { edit: Edit::Add(1), expiry: Expiry::Keep, replace: false };
    write(&mut world, ClientOperation::Change { key: key("visits"), change });
    put_all(&mut world, "elsewhere");
    assert_eq!(catch_up(&mut world).into_keys().collect::<Vec<_>>(), ["visits"]);

    let change = Change { edit: Edit::Add(1), expiry: Expiry::Keep, replace: false };
    let (operation, options) = (ClientOperation::Change { key: key("visits"), change }, RequestOptions::default());
    let options = RequestOptions { ttl_s: Some(30), ..options };
    world.apply(&Action::Client { client: "alice".into(), node: node("A"), operation, options });
    run(&mut world, 5 * SECOND);
    let entries = consumer(&world).entries;
    assert!(consumer(&world).keys[&key("visits")].values()[0].1.value.expires_at().is_some());
    run(&mut world, 120 * SECOND);
    assert_eq!(consumer(&world).entries, entries);
}

/// The swarm does not check this: it skips the values that have expired by any clock.
#[test]
fn one_clock_that_is_far_ahead_hides_no_value_from_a_consumer() {
    let put_all_for_an_hour = |world: &mut World, value: &str| {
        for name in names() {
            let operation = ClientOperation::Put { key: key(&name), value: value.into(), informed: false };
            let options = RequestOptions { ttl_s: Some(3_600), ..RequestOptions::default() };
            world.apply(&Action::Client { client: "alice".into(), node: node("A"), operation, options });
        }
        run(world, 5 * SECOND);
    };
    for (nodes, delay_ms) in [3, 5].into_iter().flat_map(|nodes| [0, 300, 1_000, 30_000].map(|delay| (nodes, delay))) {
        let mut world = followed(nodes, DAY_S, EAGER_MS);
        put_all_for_an_hour(&mut world, "listed");
        world.apply(&Action::Clock { node: node("B"), jump_ms: i64::from(DAY_S) * 1_000, drift_ppm: 0 });
        run(&mut world, Duration::from_millis(delay_ms));
        follow(&mut world, "", EAGER_MS);
        assert_eq!(catch_up(&mut world), all("listed"), "{nodes} nodes, {delay_ms} ms after the jump");
        put_all_for_an_hour(&mut world, "followed");
        assert_eq!(catch_up(&mut world), all("followed"), "{nodes} nodes, {delay_ms} ms after the jump");
    }
}

#[test]
fn the_expiry_of_one_generation_of_a_counter_is_an_entry() {
    let mut world = followed(3, DAY_S, EAGER_MS);
    follow(&mut world, "visits", EAGER_MS);
    let add = |world: &mut World, at: &str, amount, ttl_s| {
        let change = Change { edit: Edit::Add(amount), expiry: Expiry::Keep, replace: false };
        let operation = ClientOperation::Change { key: key("visits"), change };
        let options = RequestOptions { ttl_s, quorum: Some(1), ..RequestOptions::default() };
        world.apply(&Action::Client { client: at.into(), node: node(at), operation, options });
        run(world, 5 * SECOND);
    };
    // A extends the TTL, while C finds the counter expired and creates a second generation.
    add(&mut world, "A", 1, Some(60));
    world.apply(&Action::Partition { groups: vec![vec![node("C")]] });
    run(&mut world, 30 * SECOND);
    add(&mut world, "A", 1, Some(200));
    run(&mut world, 30 * SECOND);
    add(&mut world, "C", 10, Some(1_000));
    world.apply(&Action::Heal);
    run(&mut world, 100 * SECOND);
    assert_eq!(catch_up(&mut world).get("visits").map(String::as_str), Some("12"));
    run(&mut world, 100 * SECOND);
    assert_eq!(catch_up(&mut world).get("visits").map(String::as_str), Some("10"));
}

#[test]
fn a_cursor_of_a_hundred_nodes_fits_in_a_request_line_of_four_kilobytes() {
    let mut world = followed(7, DAY_S, EAGER_MS);
    let length = |world: &World| consumer(world).cursor.as_ref().expect("it has one").to_string().len();
    run(&mut world, 10 * SECOND);
    let (small, large) = (length(&followed(3, DAY_S, EAGER_MS)), length(&world));
    // Two more bytes hold the uptime of a node that has run for years.
    let per_node = (large - small).div_ceil(4) + 3;
    assert!(small + 97 * per_node < 3_500, "{per_node} characters per node");
}

#[test]
fn a_damaged_cursor_is_malformed() {
    let text = consumer(&followed(3, DAY_S, EAGER_MS)).cursor.as_ref().expect("it has one").to_string();
    assert!(
        text.parse::<Cursor>().is_ok() && text.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_".contains(&it))
    );
    for at in 0..text.len() {
        let changed = format!("{}{}{}", &text[..at], if &text[at..=at] == "A" { 'B' } else { 'A' }, &text[at + 1..]);
        for corrupt in [&text[..at], &changed, &format!("{text}{}", &text[..=at])] {
            assert_eq!(corrupt.parse::<Cursor>(), Err(FeedError::Malformed), "{corrupt}");
        }
    }
}

#[test]
fn swarms_with_consumers_hold() {
    use Feature::{Feed, Regions, SlowReads};
    for (offset, features) in [(0, &[Feed][..]), (1, &[Feed]), (2, &[Feed, Regions]), (3, &[Feed, SlowReads])] {
        let schedule = Schedule::swarm_with(9_000_000_000_000 + offset, Mode::Crdt, features);
        let saved = serde_json::to_string(&schedule).expect("it is serialisable");
        assert_eq!(serde_json::from_str::<Schedule>(&saved).expect("it is valid"), schedule);
        assert_eq!(schedule.run_and_check().violations, [], "{offset}");
    }
}
