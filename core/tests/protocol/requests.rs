//! Idempotency keys: a retry is the same write on any coordinator, whatever happened to the first attempt, and even
//! after it was overwritten. Also covers reads under last-write-wins.

use std::time::Duration;

use quorate_core::config::{Repair, Strategies, Strategy};
use quorate_core::id::{Key, RequestKey};
use quorate_core::shard::{Operation, Request, Success};
use quorate_core::value::Value;
use quorate_protocol::node;
use quorate_sim::{Action, CrashEffect, Setting, World};

fn world(repair: Repair) -> World {
    let mut world = World::new(&Setting { nodes: 3, repair, ..Setting::default() });
    world.run_until(world.now() + Duration::from_secs(10));
    world
}

fn key() -> Key {
    Key::new("cart").expect("a valid key")
}

fn write(value: Option<&str>, context: Option<&str>, name: Option<u128>) -> Request {
    let value = value.map(|text| Value::json(text.to_owned()));
    let mut request = Request::write(key(), value, context.map(String::from));
    if let Operation::Write { request_key, .. } = &mut request.operation {
        *request_key = name.map(RequestKey);
    }
    request
}

#[track_caller]
fn send_request(world: &mut World, at: &str, request: Request) -> Success {
    world.send_request(&node(at), request).expect("a response")
}

#[track_caller]
fn values(world: &mut World, at: &str) -> Vec<String> {
    let set = send_request(world, at, Request::get(key())).set;
    let text = |value: &Value| String::from_utf8(value.bytes.to_vec()).expect("text");
    let mut values: Vec<_> = set.values().iter().filter_map(|(_, version)| version.value.value()).map(text).collect();
    values.sort();
    values
}

#[test]
fn a_retry_through_another_coordinator_issues_no_dot() {
    for (value, context) in [(Some("1"), false), (Some("1"), true), (None, false), (None, true)] {
        let mut world = world(Repair::default());
        send_request(&mut world, "A", write(Some("0"), None, None));
        let context = context.then(|| send_request(&mut world, "A", Request::get(key())).context);
        let request = write(value, context.as_deref(), Some(7));
        let first = send_request(&mut world, "A", request.clone()).set;
        for at in ["B", "C", "A"] {
            let again = send_request(&mut world, at, request.clone()).set;
            assert_eq!((again.context(), again.digest()), (first.context(), first.digest()), "{value:?} at {at}");
        }
    }
}

#[test]
fn a_retry_of_an_overwritten_write_resurrects_nothing() {
    for value in [Some("1"), None] {
        for overwrite in [Some("2"), None] {
            let mut world = world(Repair::default());
            send_request(&mut world, "A", write(value, None, Some(7)));
            let after = send_request(&mut world, "B", write(overwrite, None, Some(8))).set;
            for at in ["A", "B", "C"] {
                let again = send_request(&mut world, at, write(value, None, Some(7))).set;
                assert_eq!((again.context(), again.digest()), (after.context(), after.digest()));
            }
            assert_eq!(values(&mut world, "C"), overwrite.into_iter().collect::<Vec<_>>());
        }
    }
}

/// The context returned for a retry covers that write, but not its concurrent siblings.
#[test]
fn the_context_of_a_retry_does_not_cover_siblings() {
    let mut world = world(Repair::default());
    let nothing = send_request(&mut world, "A", Request::get(key())).context;
    send_request(&mut world, "A", write(Some("1"), Some(&nothing), Some(7)));
    send_request(&mut world, "B", write(Some("2"), Some(&nothing), None));
    let again = send_request(&mut world, "C", write(Some("1"), Some(&nothing), Some(7))).context;
    assert_eq!(values(&mut world, "A"), ["1", "2"]);
    send_request(&mut world, "A", write(Some("3"), Some(&again), None));
    assert_eq!(values(&mut world, "B"), ["2", "3"]);
}

#[test]
fn an_idempotency_key_expires_after_its_write_is_overwritten() {
    for (wait, expires) in [(1, false), (3, true)] {
        let mut world = world(Repair { request_memory: Duration::from_secs(2), ..Repair::default() });
        send_request(&mut world, "A", write(Some("1"), None, Some(7)));
        send_request(&mut world, "A", write(Some("2"), None, None));
        world.run_until(world.now() + Duration::from_secs(wait));
        // A store drops expired idempotency keys when it writes the key.
        send_request(&mut world, "B", write(Some("3"), None, None));
        send_request(&mut world, "C", write(Some("1"), None, Some(7)));
        assert_eq!(values(&mut world, "A") == ["1"], expires, "after {wait} s");
    }
}

/// Partitions the first coordinator at each point of the write, and retries on another. One version must remain,
/// although both coordinators may have issued a dot if the partition came before the second one responded.
#[test]
fn a_retry_leaves_one_version_whenever_the_first_coordinator_is_partitioned() {
    let mut twice = 0;
    for cut_after in (0..40).map(|half_ms| Duration::from_micros(500 * half_ms)) {
        for overwritten in [false, true] {
            let mut world = world(Repair::default());
            send_request(&mut world, "B", write(Some("0"), None, None));
            let request = write(Some("1"), None, Some(7));
            world.submit(&node("A"), request.clone());
            world.run_until(world.now() + cut_after);
            world.apply(&Action::Partition { groups: vec![vec![node("A")]] });
            let again = send_request(&mut world, "B", request.clone()).set;
            if overwritten {
                send_request(&mut world, "C", write(Some("2"), None, None));
            }
            world.run_until(world.now() + Duration::from_secs(6));
            world.apply(&Action::Heal);
            world.run_until(world.now() + Duration::from_secs(30));
            let expected = if overwritten { "2" } else { "1" };
            // Any two of the three nodes may lack the third one's version, so read from all.
            let mut everything = Request::get(key());
            everything.quorum = Some(quorate_core::shard::Quorum::All);
            let set = send_request(&mut world, "B", everything).set;
            assert_eq!(set.len(), 1, "cut after {cut_after:?}: {set:?}");
            assert_eq!(values(&mut world, "C"), [expected], "cut after {cut_after:?}");
            twice += u32::from(!overwritten && set.digest() != again.digest() || set.requests_remembered() > 1);
        }
    }
    assert!(twice > 0, "in no run did both coordinators mint a dot: this tests nothing");
}

/// The first attempt reaches only one replica, which later loses its disk. The retry must have replicated the write.
#[test]
fn a_retry_is_acknowledged_only_when_enough_replicas_hold_the_write() {
    let mut found = 0;
    for cut_after in (0..40).map(|half_ms| Duration::from_micros(500 * half_ms)) {
        let mut world = world(Repair::default());
        let request = write(Some("1"), None, Some(7));
        world.submit(&node("A"), request.clone());
        world.run_until(world.now() + cut_after);
        world.apply(&Action::Partition { groups: vec![vec![node("A")]] });
        world.run_until(world.now() + Duration::from_secs(6));
        world.apply(&Action::Heal);
        world.run_until(world.now() + Duration::from_secs(30));
        let alone = send_request(&mut world, "B", Request::get(key())).set.is_empty();
        let again = send_request(&mut world, "A", request).set;
        found += u32::from(alone && again.find_request(RequestKey(7)).is_some());
        world.apply(&Action::Crash { node: node("A"), disk: CrashEffect::Lost });
        assert_eq!(values(&mut world, "B"), ["1"], "cut after {cut_after:?}");
    }
    assert!(found > 0);
}

/// Two clients write concurrently.
#[test]
fn last_write_wins_returns_one_value_and_the_next_write_supersedes_all() {
    let strategies = Strategies::new([("ca".to_owned(), Strategy::Lww)]).expect("valid");
    let mut world = World::new(&Setting { nodes: 3, strategies, ..Setting::default() });
    world.run_until(world.now() + Duration::from_secs(10));
    world.submit(&node("A"), write(Some("1"), None, None));
    world.submit(&node("B"), write(Some("2"), None, None));
    world.run_until(world.now() + Duration::from_secs(1));
    let read = send_request(&mut world, "C", Request::get(key())).set;
    assert_eq!((read.len(), read.context().len()), (1, 2), "one is returned, and the context covers both");
    for at in ["A", "B"] {
        assert_eq!(
            send_request(&mut world, at, Request::get(key())).set.live().next(),
            read.live().next(),
            "all nodes agree"
        );
    }
    let after = send_request(&mut world, "C", write(Some("3"), None, None)).set;
    assert_eq!((after.len(), after.context().descends(read.context())), (1, true));
}
