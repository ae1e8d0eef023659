//! Counters, hashes, sets and TTLs on the eventual port. `differential` compares their responses with those of Redis.

use std::collections::BTreeSet;
use std::thread;
use std::time::Instant;

use super::databases::scan;
use super::{Client, Value, eventual, start};
use crate::support::{Node, TIMEOUT, wait_until};

const FULL: &str = "-ERR the set or map would have 1001 members";

#[test]
fn one_node_serves_counters_hashes_and_sets() {
    let cluster = start(1, &[]);
    let node = &cluster.nodes[0];
    each_type_is_scanned_and_readable_over_http(node);
    a_window_keeps_its_ttl_and_starts_afresh(node);
    a_counter_that_a_read_found_expired_never_continues(node);
    a_full_set_allows_reads_and_removals(node);
    simultaneous_increments_each_count_once(node);
}

fn each_type_is_scanned_and_readable_over_http(node: &Node) {
    let mut client = eventual(node);
    client.expect(&[("SET n 40", "+OK"), ("INCRBY n 2", ":42"), ("HSET h name Ada age 36", ":2"), ("SADD s é", ":1")]);
    assert_eq!(client.call(&[&b"SADD"[..], b"s", b"\xff"]), Value::Integer(1));
    for (key, type_name, json) in [
        ("n", "string", "42"),
        ("h", "hash", r#"{"age":"36","name":"Ada"}"#),
        ("s", "set", r#"["quorate-base64:/w==","é"]"#),
    ] {
        let path = format!("/api/v1/data/redis%2F0%2F{key}");
        assert_eq!(node.request("GET", &path, &[("accept", "application/octet-stream")], b"").body, json.as_bytes());
        assert_eq!(scan(|| eventual(node), &["TYPE", type_name]), [key]);
    }
    client.expect(&[("FLUSHDB", "+OK"), ("EXISTS n h s", ":0"), ("INCR n", ":1")]);
}

fn a_window_keeps_its_ttl_and_starts_afresh(node: &Node) {
    let mut client = eventual(node);
    client.expect(&[
        ("MULTI", "+OK"),
        ("INCR window", "+QUEUED"),
        ("EXPIRE window 1000", "+QUEUED"),
        ("EXEC", "[:1, :1]"),
        ("INCR window", ":2"),
        ("PERSIST window", ":1"),
        ("EXPIRE window 1000000000", "-ERR invalid expire time: a TTL may have at most"),
        ("PEXPIRE window 1", ":1"),
    ]);
    wait_until("the window ends", || client.run("GET window") == "nil");
    client.expect(&[("INCR window", ":1"), ("TTL window", ":-1")]);
}

/// The increment must follow within a millisecond, so the reads do not pause.
fn a_counter_that_a_read_found_expired_never_continues(node: &Node) {
    let mut client = eventual(node);
    for window in 0..200 {
        client.expect(&[
            (&format!("INCRBY w{window} 2"), ":2"),
            (&format!("PEXPIRE w{window} {}", 1 + window % 3), ":1"),
        ]);
        let start = Instant::now();
        while client.run(&format!("GET w{window}")) != "nil" {
            assert!(start.elapsed() < TIMEOUT, "the window ends");
        }
        client.expect(&[(&format!("INCR w{window}"), ":1")]);
    }
}

fn a_full_set_allows_reads_and_removals(node: &Node) {
    let mut client = eventual(node);
    let members: String = (0..1_000).map(|number| format!(" {number:064}")).collect();
    client.expect(&[
        (&format!("SADD full{members}"), ":1000"),
        ("SADD full more", FULL),
        // Large enough for a worker thread.
        ("SINTERCARD 4 full full full full", ":1000"),
        (&format!("SREM full {:064}", 7), ":1"),
        ("SADD full more", ":1"),
    ]);
    let chosen: BTreeSet<_> = (0..10).map(|_| client.run("SRANDMEMBER full")).collect();
    assert!(chosen.len() > 1, "{chosen:?}");
}

fn simultaneous_increments_each_count_once(node: &Node) {
    let count = |mut client: Client| (0..25).map(|_| client.call(&["INCR", "hot"])).collect::<Vec<_>>();
    let clients = [(); 8].map(|()| eventual(node)).map(|client| thread::spawn(move || count(client)));
    let seen: BTreeSet<_> = clients.into_iter().flat_map(|client| client.join().expect("no panic")).collect();
    assert_eq!(seen, (1..=200).map(Value::Integer).collect());
}

/// One node and the other two run in turns, so neither side sees the changes of the other, as in a network partition.
#[test]
fn concurrent_changes_on_two_sides_merge() {
    let mut cluster = start(3, &["--read-quorum", "1", "--write-quorum", "1"]);
    let versions = |node: &Node| node.get("/api/v1/layout").json()["active_versions"].as_array().map(Vec::len);
    wait_until("the rebalancing completes", || cluster.nodes.iter().all(|node| versions(node) == Some(1)));
    let before =
        [("INCRBY n 10", ":10"), ("SADD cart eggs milk", ":2"), ("HSET user a 0", ":1"), ("SET login 1", "+OK")];
    eventual(&cluster.nodes[0]).expect(&before);
    for node in &mut cluster.nodes[1..] {
        wait_until("the keys are replicated", || eventual(node).run("EXISTS n cart user login") == ":4");
        node.terminate();
    }
    eventual(&cluster.nodes[0]).expect(&[
        ("INCRBY n 5", ":15"),
        ("SREM cart eggs milk", ":2"),
        ("HSET user b 1", ":1"),
        ("DEL login", ":1"),
    ]);
    cluster.nodes[0].signal("STOP");
    let seeds = cluster.addresses();
    cluster.nodes[1..].iter_mut().for_each(|node| node.start(&seeds));
    cluster.nodes[1..].iter().for_each(Node::wait_ready);
    eventual(&cluster.nodes[1]).expect(&[
        ("DECR n", ":9"),
        ("SADD cart milk tea", ":1"),
        ("HSET user c 2", ":1"),
        ("EXPIRE login 1000", ":1"),
    ]);

    cluster.nodes[0].signal("CONT");
    let merged = [r#"["14", nil]"#, r#"["milk", "tea"]"#, r#"["a", "0", "b", "1", "c", "2"]"#];
    for mut client in cluster.nodes.iter().map(eventual) {
        let mut read = || ["MGET n login", "SMEMBERS cart", "HGETALL user"].map(|line| client.run(line));
        wait_until("the changes merge", || read() == merged);
    }
}
