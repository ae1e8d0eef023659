//! Tests of writes without a context that are proposed without a read.

use super::*;
use crate::change::{Change as Crdt, Edit};
use crate::message::ReplicaResponse;

const THREE: [&str; 3] = ["a", "b", "c"];

fn optimistic(names: &[&str]) -> (Cluster, Key) {
    let (mut cluster, key) = start_with(names, Config { optimistic_writes: true, ..Config::default() });
    // The first write of each node waits for a lease of dots.
    for name in THREE {
        cluster.send_request(name, put(&key, "0")).expect("it is written");
    }
    cluster.run(100);
    cluster.sent.clear();
    (cluster, key)
}

/// Returns the number of reads, proposals and writes sent since the last call.
fn sent(cluster: &mut Cluster) -> [usize; 3] {
    let counts = [
        cluster.count_sent(|message| matches!(message, ShardMessage::Read { .. })),
        cluster.count_sent(|message| matches!(message, ShardMessage::Propose { .. })),
        cluster.count_sent(|message| matches!(message, ShardMessage::Write { .. })),
    ];
    cluster.sent.clear();
    counts
}

/// Completes a write through `b` that `a` misses.
fn behind_the_back_of_a(cluster: &mut Cluster, request: Request) {
    cluster.silent(&["a"]);
    cluster.send_request("b", request).expect("two owners are a quorum");
    cluster.run(1_000);
    cluster.silent(&[]);
    cluster.sent.clear();
}

fn everywhere(cluster: &mut Cluster, key: &Key) -> [String; 3] {
    cluster.run(20);
    THREE.map(|name| cluster.holds(name, key).join(","))
}

fn with_context(context: String, mut request: Request) -> Request {
    let Operation::Write { context: own, .. } = &mut request.operation else { panic!("a write") };
    *own = Some(context);
    request
}

#[test]
fn only_an_unnamed_write_among_live_owners_skips_the_read() {
    type Case = (&'static str, fn(&Key) -> Request, &'static [&'static str], [usize; 3]);
    let cases: [Case; 5] = [
        ("put", |key| put(key, "1"), &[], [0, 2, 0]),
        ("delete", delete, &[], [0, 2, 0]),
        ("w=3", |key| of(3, put(key, "1")), &[], [0, 2, 0]),
        ("idempotency key", |key| idempotent(key, "1", 7), &[], [2, 0, 2]),
        ("an owner is down", |key| put(key, "1"), &["c"], [1, 0, 1]),
    ];
    for (what, request, down, expected) in cases {
        let (mut cluster, key) = optimistic(&THREE);
        cluster.down(down);
        let success = cluster.send_request("a", request(&key)).expect(what);
        assert_eq!(success.answers.successful.len(), 3 - down.len(), "{what}");
        assert_eq!(sent(&mut cluster), expected, "{what}");
    }
}

#[test]
fn a_stale_coordinator_replaces_what_it_missed_in_a_second_round() {
    let increment = |key: &Key| Request::change_of(key.clone(), Crdt::from(Edit::Add(5)));
    let missed: [fn(&Key) -> Request; 3] = [|key| put(key, "1"), delete, increment];
    for (missed, silent) in missed.into_iter().flat_map(|missed| [(missed, &[][..]), (missed, &["c"])]) {
        for (request, expected) in [((|key| put(key, "2")) as fn(&Key) -> Request, "2"), (delete, "absent")] {
            let (mut cluster, key) = optimistic(&THREE);
            behind_the_back_of_a(&mut cluster, missed(&key));
            cluster.silent(silent);
            cluster.send_request("a", request(&key)).expect("it is written");
            assert_eq!(sent(&mut cluster), [0, 2, 2]);
            cluster.silent(&[]);
            assert_eq!(describe(&cluster.send_request("c", of(3, get(&key)))), format!("{expected} by a, b, c"));
        }
    }
}

#[test]
fn a_stale_owner_accepts_and_one_that_holds_more_gets_an_ordinary_write() {
    let (mut cluster, key) = optimistic(&THREE);
    behind_the_back_of_a(&mut cluster, put(&key, "1"));
    assert_eq!(describe(&cluster.send_request("c", put(&key, "2"))), "2 by a, b, c");
    assert_eq!(sent(&mut cluster), [0, 2, 0]);
    let context = cluster.send_request("c", get(&key)).expect("it is read").context;
    cluster.silent(&["c"]);
    cluster.request("c", with_context(context, put(&key, "alone")));
    cluster.run(10);
    cluster.silent(&[]);
    assert_eq!(describe(&cluster.send_request("a", of(3, put(&key, "3")))), "3 by a, b, c");
}

#[test]
fn simultaneous_writes_never_replace_each_other() {
    let losses: [fn(&ShardMessage) -> bool; 2] = [
        |_| false,
        |message| {
            matches!(
                message,
                ShardMessage::Answer { result: Ok(ReplicaResponse::Accepted | ReplicaResponse::Written), .. }
            )
        },
    ];
    for loses in losses {
        for (gaps, order) in (0..25).flat_map(|gaps| [(gaps, THREE), (gaps, ["c", "b", "a"])]) {
            let (mut cluster, key) = optimistic(&THREE);
            cluster.loses = loses;
            let tokens = [0, gaps / 5, gaps % 5].into_iter().zip(order).map(|(gap, name)| {
                cluster.run(gap);
                cluster.request(name, put(&key, name))
            });
            let tokens: Vec<Token> = tokens.collect();
            cluster.run(20);
            cluster.loses = |_| false;
            cluster.run(2_000);
            assert!(tokens.iter().all(|token| cluster.replies[token].is_ok()), "{gaps} {order:?}");
            let left = texts(&cluster.send_request("a", of(3, get(&key))).expect("it is read").set);
            assert!(!left.is_empty() && !left.contains(&"0".into()), "{gaps} {order:?}: {left:?}");
        }
    }
}

#[test]
fn a_proposal_that_was_accepted_and_deleted_unnoticed_does_not_return() {
    let (mut cluster, key) = optimistic(&THREE);
    cluster.loses = |message| matches!(message, ShardMessage::Answer { .. });
    let token = cluster.request("a", put(&key, "1"));
    cluster.run(10);
    assert_eq!(everywhere(&mut cluster, &key), ["0", "1", "1"]);
    cluster.loses = |_| false;
    behind_the_back_of_a(&mut cluster, delete(&key));
    assert!(cluster.wait_for(|cluster| cluster.replies.remove(&token)).is_ok());
    assert_eq!(describe(&cluster.send_request("a", of(3, get(&key)))), "absent by a, b, c");
}

#[test]
fn a_write_with_a_context_does_not_cover_an_undecided_proposal() {
    let (mut cluster, key) = optimistic(&THREE);
    let context = cluster.send_request("a", get(&key)).expect("it is read").context;
    cluster.request("a", put(&key, "proposed"));
    cluster.request("a", with_context(context, put(&key, "informed")));
    assert_eq!(everywhere(&mut cluster, &key), ["informed,proposed"; 3]);
    let set = cluster.shards[&node("a")].peek(&key).expect("the disk can be read");
    assert_eq!(set.context().len(), 3, "one dot range for each node");
}

#[test]
fn fallbacks_keep_a_key_writable_while_both_other_owners_are_silent() {
    let (mut cluster, key) = optimistic(&FIVE);
    cluster.silent(&["b", "c"]);
    assert!(describe(&cluster.send_request("a", put(&key, "1"))).starts_with("1 by a, d for b"));
    assert!(describe(&cluster.send_request("a", delete(&key))).starts_with("quorum_not_met"));
    assert_eq!(cluster.holds("a", &key), ["1"], "a delete needs a read quorum of owners");
}
