//! Tests of requests that arrive at a node that does not own their key.

use super::*;
use crate::id::RequestId;
use crate::message::Rejection;

fn is_forward(message: &ShardMessage) -> bool {
    matches!(message, ShardMessage::Forward { .. })
}

#[test]
fn a_forwarded_request_that_is_lost_is_retried() {
    let (mut cluster, key) = start(&FIVE);
    // No earlier process of the owner can have received it.
    cluster.run(66_000);
    cluster.loses = is_forward;
    let token = cluster.request("d", put(&key, "1"));
    cluster.run(300);
    assert_eq!(cluster.count_sent(is_forward), 1);
    cluster.loses = |_| false;
    cluster.run(400);
    assert_eq!(describe(&cluster.replies[&token]), "1 by a, b, c");
    assert_eq!(cluster.count_sent(is_forward), 2);
}

#[test]
fn a_retransmitted_write_is_executed_once() {
    let (mut cluster, key) = start(&FIVE);
    cluster.loses = |message| matches!(message, ShardMessage::ForwardResponse { .. });
    let token = cluster.request("d", put(&key, "1"));
    cluster.run(1_800);
    assert_eq!(cluster.count_sent(is_forward), 3);
    assert_eq!(cluster.count_sent(|message| matches!(message, ShardMessage::ForwardResponse { .. })), 3);
    cluster.loses = |_| false;
    cluster.run(2_000);
    assert_eq!(describe(&cluster.replies[&token]), "1 by a, b, c", "it gets the result of the first attempt");
    let writes = cluster.count_sent(|message| matches!(message, ShardMessage::Write { .. }));
    assert_eq!(writes, 2, "one to b and one to c");
}

#[test]
fn a_write_retransmitted_while_in_flight_is_executed_once() {
    let (mut cluster, key) = start(&FIVE);
    ["b", "c"].iter().for_each(|name| cluster.disk(name).stuck = true);
    let token = cluster.request("d", Request { sloppy: false, ..put(&key, "1") });
    cluster.run(1_800);
    assert_eq!(cluster.count_sent(is_forward), 3);
    ["b", "c"].iter().for_each(|name| cluster.unstick(name));
    cluster.run(100);
    assert_eq!(describe(&cluster.replies[&token]), "1 by a, b, c");
    assert_eq!(cluster.count_sent(|message| matches!(message, ShardMessage::ForwardResponse { .. })), 1);
}

/// The restarted coordinator has no record of executing the write, and another client has since replaced it.
#[test]
fn a_forwarded_write_is_not_executed_again_by_a_restarted_coordinator() {
    let write: [fn(&Key, &str) -> Request; 2] = [put, |key, value| idempotent(key, value, 7)];
    for (request, expected) in write.into_iter().zip(["timeout", "2 by"]) {
        let (mut cluster, key) = start(&FIVE);
        cluster.loses = |message| matches!(message, ShardMessage::ForwardResponse { .. });
        let token = cluster.request("d", request(&key, "1"));
        cluster.run(100);
        cluster.restart("a");
        cluster.send_request("b", put(&key, "2")).expect("it is written");
        cluster.loses = |_| false;
        cluster.run(1_000);
        assert!(describe(&cluster.replies[&token]).starts_with(expected), "{}", describe(&cluster.replies[&token]));
        assert_eq!(["a", "b", "c"].map(|name| cluster.holds(name, &key)), [["2"]; 3], "{expected}");
    }
}

/// The receiving node no longer owns the key and forwards the write. After a restart it must not forward it again.
#[test]
fn a_forwarded_write_is_not_forwarded_again_by_a_restarted_node() {
    let (mut cluster, key) = start(&FIVE);
    let forward = |is_retransmission| {
        let forward = ShardMessage::Forward {
            request: RequestId(70),
            hops: 1,
            body: put(&key, "1").into(),
            is_retransmission,
            in_all_regions: false,
            grant: None,
        };
        Input::Message { from: node("d"), envelope: envelope(&key, forward) }
    };
    cluster.step("e", forward(false));
    cluster.run(100);
    cluster.restart("e");
    cluster.step("e", forward(true));
    cluster.run(100);
    assert_eq!(cluster.count(|kind| matches!(kind, EventKind::Minted { .. })), 1);
}

#[test]
fn a_write_is_never_forwarded_to_two_owners() {
    let (mut cluster, key) = start(&FIVE);
    cluster.silent(&["a"]);
    let reply = cluster.send_request("d", put(&key, "1"));
    assert_eq!(describe(&reply), "timeout");
    assert!(reply.expect_err("it failed").to_string().contains("may still appear later"));
    let contacted: BTreeSet<NodeId> =
        cluster.sent.iter().filter(|(_, _, message)| is_forward(message)).map(|(_, to, _)| to.clone()).collect();
    assert_eq!(contacted, [node("a")].into());
    // The same holds if the owner is declared down after its unresponsiveness has been forgotten.
    cluster.run(3_000);
    let token = cluster.request("d", put(&key, "2"));
    cluster.down(&["a"]);
    cluster.run(600);
    assert_eq!(describe(&cluster.replies[&token]), "timeout");
}

#[test]
fn an_owner_that_has_announced_its_shutdown_finishes_a_forwarded_write() {
    let (mut cluster, key) = start(&FIVE);
    let token = cluster.request("d", put(&key, "1"));
    cluster.down(&["a"]);
    cluster.silent(&[]);
    cluster.run(100);
    assert!(describe(&cluster.replies[&token]).starts_with("1 by"), "{}", describe(&cluster.replies[&token]));
    assert_eq!(cluster.count(|kind| matches!(kind, EventKind::Minted { .. })), 1);
}

#[test]
fn a_slow_read_is_hedged_to_another_owner() {
    let (mut cluster, key) = start(&FIVE);
    cluster.send_request("a", put(&key, "1")).expect("it is written");
    for _ in 0..20 {
        cluster.send_request("d", get(&key)).expect("it is there");
    }
    cluster.silent(&["a"]);
    let begin = cluster.now;
    assert_eq!(describe(&cluster.send_request("d", get(&key))), "1 by b, c");
    let took = cluster.now.since(begin).as_millis();
    assert!((10..100).contains(&took), "{took} ms: slower than nearly all other reads, but still fast");
    assert!(cluster.count(|kind| matches!(kind, EventKind::Hedged { to, .. } if *to == node("b"))) == 1);
}

#[test]
fn an_unresponsive_owner_does_not_inflate_the_hedge_delay() {
    let (mut cluster, key) = start(&FIVE);
    cluster.send_request("a", put(&key, "1")).expect("it is written");
    for _ in 0..20 {
        cluster.send_request("d", get(&key)).expect("it is there");
    }
    cluster.silent(&["a"]);
    for _ in 0..100 {
        cluster.send_request("d", get(&key)).expect("another owner has it");
    }
    let begin = cluster.now;
    cluster.send_request("d", get(&key)).expect("another owner has it");
    let took = cluster.now.since(begin).as_millis();
    assert!(took < 50, "{took} ms, after a hundred reads that the second owner served at once");
}

#[test]
fn a_read_whose_owner_goes_down_fails_over_to_another_one() {
    let (mut cluster, key) = start(&FIVE);
    cluster.send_request("a", put(&key, "1")).expect("it is written");
    cluster.silent(&["a"]);
    let token = cluster.request("d", get(&key));
    cluster.down(&["a"]);
    cluster.run(100);
    assert_eq!(describe(&cluster.replies[&token]), "1 by b, c; failed a");
}

#[test]
fn a_slow_read_is_hedged_to_a_fallback() {
    let (mut cluster, key) = start(&FIVE);
    cluster.down(&["b", "c"]);
    assert_eq!(describe(&cluster.send_request("a", put(&key, "1"))), "1 by a, d for b, e for c; failed b, c");
    // b and c are up again, but hang before any hint is delivered.
    cluster.down(&[]);
    cluster.silent(&["b", "c"]);
    let begin = cluster.now;
    assert_eq!(describe(&cluster.send_request("a", get(&key))), "1 by a, d for b");
    let took = cluster.now.since(begin).as_millis();
    assert!((500..600).contains(&took), "{took} ms: with too few samples the hedge delay is the maximum");
    assert!(cluster.count(|kind| matches!(kind, EventKind::Hedged { .. })) > 0);
}

#[test]
fn a_write_with_an_idempotency_key_is_hedged_to_another_owner() {
    let (mut cluster, key) = start(&FIVE);
    cluster.silent(&["a"]);
    let token = cluster.request("d", idempotent(&key, "1", 7));
    cluster.run(450);
    assert!(!cluster.replies.contains_key(&token));
    cluster.run(400);
    assert!(describe(&cluster.replies[&token]).starts_with("1 by b, c"), "{}", describe(&cluster.replies[&token]));
    // The first owner was slow rather than dead: both owners execute the write, and it counts as one.
    let (mut cluster, key) = start(&FIVE);
    cluster.loses = |message| matches!(message, ShardMessage::ForwardResponse { .. });
    cluster.request("d", idempotent(&key, "1", 7));
    cluster.run(1_800);
    assert!(cluster.sent.iter().any(|(_, to, message)| is_forward(message) && *to == node("b")));
    cluster.loses = |_| false;
    cluster.run(2_000);
    ["a", "b", "c"].iter().for_each(|name| assert_eq!(cluster.holds(name, &key), ["1"], "at {name}"));
}

#[test]
fn an_unresponsive_owner_is_briefly_deprioritised() {
    let (mut cluster, key) = start(&FIVE);
    cluster.silent(&["a"]);
    cluster.request("d", put(&key, "1"));
    cluster.run(600);
    // The first write has no idempotency key, so it waits for its owner. The next one goes elsewhere.
    let token = cluster.request("d", put(&key, "2"));
    cluster.run(400);
    assert!(describe(&cluster.replies[&token]).starts_with("2 by b, c"), "{}", describe(&cluster.replies[&token]));
    cluster.silent(&[]);
    cluster.run(5_000);
    cluster.sent.clear();
    cluster.send_request("d", put(&key, "3")).expect("it is written");
    assert!(cluster.sent.iter().any(|(_, to, message)| is_forward(message) && *to == node("a")));
}

/// The coordinator must mint a new dot, and by then has received the same write from another owner.
#[test]
fn a_write_that_needs_a_new_dot_is_not_repeated_if_another_owner_has_executed_it() {
    for (first, other) in [("a", "b"), ("b", "a")] {
        let (mut cluster, key) = start(&FIVE);
        cluster.loses = |message| matches!(message, ShardMessage::Write { .. });
        let token = cluster.request(first, Request { sloppy: false, ..idempotent(&key, "1", 7) });
        cluster.run(10);
        cluster.loses = |_| false;
        cluster.silent(&[first]);
        let in_flight = cluster.sent.iter().find_map(|(from, _, message)| match message {
            ShardMessage::Write { request, .. } if *from == node(first) => Some(*request),
            _ => None,
        });
        cluster.send_request(other, idempotent(&key, "1", 7)).expect("two owners hold it");
        cluster.silent(&[]);
        cluster.send_request("c", get(&key)).expect("all owners respond");
        cluster.run(100);
        let sealed = ShardMessage::Response { request: in_flight.expect("it waits"), result: Err(Rejection::Sealed) };
        cluster.step(first, Input::Message { from: node(other), envelope: envelope(&key, sealed) });
        cluster.run(1_000);
        assert!(describe(&cluster.replies[&token]).starts_with("1 by"), "{}", describe(&cluster.replies[&token]));
        assert_eq!(["a", "b", "c"].map(|name| cluster.holds(name, &key)), [["1"]; 3]);
    }
}
