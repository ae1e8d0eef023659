//! Tests that no request waits for a slow owner that its quorum can do without.

use super::*;
use crate::change::Edit;

/// Sends a request, and returns its result and the milliseconds that it took.
fn timed(cluster: &mut Cluster, at: &str, request: Request) -> (String, u128) {
    let begun = cluster.now;
    let reply = cluster.send_request(at, request);
    let took = cluster.now.since(begun);
    // The late responses arrive meanwhile. A test's requests all fall within the time for which latencies are remembered.
    cluster.run(400);
    (describe(&reply), took.as_millis())
}

#[test]
fn a_lone_write_waits_only_for_an_owner_that_has_recently_been_almost_as_fast() {
    let cases = [
        (Duration::ZERO, "1 by a, b, c", 5),
        (Duration::from_micros(400), "1 by a, b, c", 6),
        (Duration::from_millis(2), "1 by a, b", 5),
        (Duration::from_secs(3_600), "1 by a, b", 5),
    ];
    for (delay, result, ms) in cases {
        let (mut cluster, key) = start(&["a", "b", "c"]);
        timed(&mut cluster, "a", put(&key, "1"));
        cluster.distant = Some((node("c"), delay));
        for _ in 0..5 {
            assert!(timed(&mut cluster, "a", put(&key, "1")).1 <= 6, "{delay:?}");
        }
        assert_eq!(timed(&mut cluster, "a", put(&key, "1")), (result.into(), ms), "{delay:?}");
    }
}

#[test]
fn a_busy_node_reads_from_a_fast_owner_until_the_slow_one_has_recovered() {
    let change = |key: &Key| Request::change_of(key.clone(), Edit::Add(1).into());
    for request in [get, change] {
        for delay in [Duration::from_millis(2), Duration::from_millis(100), Duration::from_secs(3_600)] {
            let (mut cluster, key) = start_with(&["a", "b", "c"], Config { busy_from: 0, ..Config::default() });
            let mut run = |distant| {
                cluster.distant = distant;
                for _ in 0..40 {
                    timed(&mut cluster, "a", request(&key));
                }
                cluster.sent.clear();
                let slowest = (0..16).map(|_| timed(&mut cluster, "a", request(&key)).1).max();
                let reads_of_b = cluster.sent.iter().filter_map(|(_, to, message)| match message {
                    ShardMessage::Read { request, .. } if *to == node("b") => Some(*request),
                    _ => None,
                });
                (slowest, reads_of_b.collect::<BTreeSet<_>>().len())
            };
            let (usual, reads_of_b) = run(None);
            assert_eq!(reads_of_b, 16);
            assert_eq!(run(Some((node("b"), delay))), (usual, 2), "{delay:?}");
            assert_eq!(run(None), (usual, 16), "after {delay:?}");
        }
    }
}

#[test]
fn a_request_is_forwarded_to_a_fast_owner() {
    for request in [get, |key: &Key| put(key, "1")] {
        let (mut cluster, key) = start(&FIVE);
        cluster.distant = Some((node("a"), Duration::from_millis(20)));
        // `d` measures the others as it coordinates its own keys.
        for number in 0..40 {
            timed(&mut cluster, "d", request(&Key::new(&format!("other-{number}")).expect("a valid key")));
        }
        assert_eq!(cluster.send_request("d", request(&key)).expect("it succeeds").coordinator, node("b"));
    }
}

#[test]
fn a_change_to_a_large_set_mostly_reads_no_more_replicas_than_it_needs() {
    for (members, reads) in [(10, 16), (900, 9)] {
        let (mut cluster, key) = start(&["a", "b", "c"]);
        let insert = |numbers: core::ops::Range<u32>| {
            let insert = numbers.map(|number| format!("member-{number}").into()).collect();
            Request::change_of(key.clone(), Edit::Set { insert, remove: BTreeSet::new() }.into())
        };
        timed(&mut cluster, "a", insert(0..members));
        cluster.sent.clear();
        for number in 0..8 {
            cluster.send_request("a", insert(number..number + 1)).expect("it is changed");
        }
        assert_eq!(cluster.count_sent(|message| matches!(message, ShardMessage::Read { .. })), reads, "{members}");
    }
}
