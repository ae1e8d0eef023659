//! Tests of puts that wait for one key, and are combined.

use super::*;

const THREE: [&str; 3] = ["a", "b", "c"];

fn started(optimistic_writes: bool) -> (Cluster, Key) {
    let (mut cluster, key) = start_with(&THREE, Config { optimistic_writes, ..Config::default() });
    cluster.send_request("a", of(3, put(&key, "0"))).expect("it is written");
    cluster.run(100);
    cluster.events.clear();
    (cluster, key)
}

/// Sends the puts of 1 to `count` at once through `a`.
fn send_at_once(cluster: &mut Cluster, count: u8, request: impl Fn(u8, &str) -> Request) -> Vec<Token> {
    (1..=count).map(|number| cluster.request("a", request(number, &number.to_string()))).collect()
}

#[test]
fn waiting_puts_are_stored_once_unless_they_differ_in_kind() {
    type Case = (&'static str, fn(&Key, u8, &str) -> Request, usize);
    let cases: [Case; 5] = [
        ("plain", |key, _, value| put(key, value), 2),
        ("with a TTL", |key, number, value| with_ttl(100 + u64::from(number), put(key, value)), 2),
        (
            "the later half with a TTL",
            |key, number, value| Request { ttl_s: (number > 10).then_some(9), ..put(key, value) },
            3,
        ),
        ("the later half with w=3", |key, number, value| of(if number > 10 { 3 } else { 2 }, put(key, value)), 3),
        ("with idempotency keys", |key, number, value| idempotent(key, value, number.into()), 20),
    ];
    for optimistic_writes in [false, true] {
        for (what, request, writes) in cases {
            let (mut cluster, key) = started(optimistic_writes);
            // The clocks must have been compared before a TTL is accepted.
            cluster.send_request("a", with_ttl(100, put(&key, "0"))).expect("it is written");
            cluster.run(100);
            cluster.events.clear();
            let tokens = send_at_once(&mut cluster, 20, |number, value| request(&key, number, value));
            cluster.run(500);
            for (token, number) in tokens.iter().zip(1..) {
                let success = cluster.replies[token].as_ref().expect(what);
                assert_eq!(texts(&success.set), [format!("{number}")], "{what}");
            }
            assert_eq!(THREE.map(|name| cluster.holds(name, &key).join(",")), ["20"; 3], "{what}");
            assert_eq!(cluster.count(|event| matches!(event, EventKind::Stored { .. })), 3 * writes, "{what}");
        }
    }
}

#[test]
fn the_context_of_a_combined_put_covers_no_later_one() {
    for (index, expected) in [(2, "next,5"), (3, "next,5"), (4, "next")] {
        let (mut cluster, key) = started(true);
        let tokens = send_at_once(&mut cluster, 5, |_, value| put(&key, value));
        cluster.run(100);
        let context = cluster.replies[&tokens[index]].clone().expect("it is written").context;
        let next = Request::write(key.clone(), Some(Value::json("next")), Some(context));
        cluster.send_request("b", of(3, next)).expect("it is written");
        assert_eq!(cluster.holds("a", &key).join(","), expected);
    }
}

#[test]
fn a_combined_put_whose_client_has_given_up_is_left_out() {
    for (index, expected) in [(1, "4"), (2, "4"), (3, "3")] {
        let (mut cluster, key) = started(true);
        let tokens = send_at_once(&mut cluster, 4, |_, value| put(&key, value));
        cluster.step("a", Input::Abandoned { token: tokens[index] });
        cluster.run(100);
        for (token, other) in tokens.iter().zip(0..) {
            assert_eq!(cluster.replies[token].clone().err(), (other == index).then_some(RequestError::Abandoned));
        }
        assert_eq!(cluster.holds("b", &key), [expected]);
    }
}

#[test]
fn combined_puts_fail_together_and_say_whether_they_may_be_stored() {
    let loses_reads: fn(&ShardMessage) -> bool = |message| matches!(message, ShardMessage::Read { .. });
    let loses_writes: fn(&ShardMessage) -> bool = |message| matches!(message, ShardMessage::Write { .. });
    for (loses, stored) in [(loses_reads, "1"), (loses_writes, "4")] {
        let (mut cluster, key) = started(true);
        cluster.loses = loses;
        let tokens = send_at_once(&mut cluster, 4, |_, value| put(&key, value));
        cluster.run(6_000);
        assert_eq!(cluster.holds("a", &key), [stored]);
        for token in &tokens[1..] {
            let error = cluster.replies[token].clone().expect_err("it has no quorum");
            assert!(error.may_have_taken_effect() || stored == "1", "{error}");
        }
    }
}
