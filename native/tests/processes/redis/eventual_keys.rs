//! The eventual port: its commands, its refusals, and its availability without a majority.

use serde_json::json;

use super::client::Value;
use super::{eventual, start, strong};
use crate::support::{Node, wait_until};

const SYNCS: &str = "quorate_fsync_duration_seconds_count";
const NOT_ATOMIC: &str = "is not atomic on the eventual port, and can lose a concurrent write: use --redis-port, or accept \
                          lost writes with `quorate layout apply --strategy redis/0/=lww`";

#[test]
fn a_pipeline_keeps_the_order_of_each_key() {
    let cluster = start(1, &[]);
    let mut client = eventual(&cluster.nodes[0]);
    client.expect(&[
        ("GET a", "nil"),
        ("SET a 1", "+OK"),
        ("SETEX b 1000 hello", "+OK"),
        ("SET a 2", "+OK"),
        ("MGET a b a c", r#"["2", "hello", "2", nil]"#),
        ("GETRANGE b 1 -2", r#""ell""#),
        ("TTL a", ":-1"),
        ("SET c 1 EXAT 2000000000000", "-ERR invalid expire time"),
        ("SET a 3 EX 0", "-ERR invalid expire time in 'set' command"),
        ("MULTI", "+OK"),
        ("MSET c 3 d 4", "+QUEUED"),
        ("DEL a c c absent", "+QUEUED"),
        ("EXEC", "[+OK, :2]"),
        ("SET d 5 PXAT 1", "+OK"),
        ("EXISTS a b b c d", ":2"),
        ("PSETEX brief 1 x", "+OK"),
    ]);
    let ttl: u64 = client.run("TTL b").trim_start_matches(':').parse().expect("a TTL");
    assert!((900..=1_000).contains(&ttl), "{ttl}");
    wait_until("the key expires", || client.run("GET brief") == "nil");
    assert_eq!(strong(&cluster.nodes[0]).run("GET b"), "nil", "the ports have separate keys");
}

#[test]
fn commands_that_can_lose_a_write_need_last_writer_wins() {
    let cluster = start(1, &[]);
    let (node, mut client) = (&cluster.nodes[0], eventual(&cluster.nodes[0]));
    for line in ["SET k v NX", "SET k v KEEPTTL", "SETNX k v", "EXPIRE k 5 NX", "HSETNX h f v"] {
        assert!(client.run(line).ends_with(NOT_ATOMIC), "{line}");
    }
    let advice: Vec<_> = NOT_ATOMIC.split('`').nth(1).expect("a command").split(' ').skip(1).chain(["--yes"]).collect();
    node.cli(&advice).expect("the advice works");
    wait_until("the strategy applies", || client.run("SET k 1 NX") == "+OK");
    for line in ["HINCRBY h f 1", "SET k v GET", "SPOP s", "APPEND k v", "WATCH k", "EVAL return 0", "GETDEL k"] {
        assert!(client.run(line).contains("--redis-port"), "{line}");
    }
    client.expect(&[
        ("SET k 2 NX", "nil"),
        ("EXPIRE k 1000", ":1"),
        ("SET k 3 XX KEEPTTL", "+OK"),
        ("PERSIST k", ":1"),
        ("GETEX k PXAT 1", r#""3""#),
        ("EXPIRE k 1000", ":0"),
        ("SELECT 1", "+OK"),
        ("SETNX k v", "-ERR SETNX is not atomic"),
    ]);
}

#[test]
fn a_read_returns_the_newest_sibling_and_a_write_replaces_all() {
    let cluster = start(1, &[]);
    let (node, mut client) = (&cluster.nodes[0], eventual(&cluster.nodes[0]));
    let context = node.write("redis%2F0%2Fk", &json!(0)).json()["context"].clone();
    for value in [1, 2] {
        assert_eq!(node.put("redis%2F0%2Fk", &json!({"value": value, "context": context})).status, 200);
    }
    let read = || node.request("GET", "/api/v1/data/redis%2F0%2Fk", &[("accept", "application/octet-stream")], b"");
    assert_eq!(read().json()["error"]["code"], "siblings");
    client.expect(&[("GET k", r#""2""#), ("SET k 3", "+OK")]);
    assert_eq!(read().body, b"3");
}

#[test]
fn large_responses_wait_for_memory() {
    let cluster = start(1, &["--client-memory", "32MiB"]);
    let (mut client, value) = (eventual(&cluster.nodes[0]), "x".repeat(1 << 20));
    let keys: Vec<_> = (0..8).map(|number| number.to_string()).collect();
    keys.iter().for_each(|key| assert_eq!(client.call(&["SET", key, &value]).to_string(), "+OK"));
    client.send(&keys.iter().map(|key| vec!["STRLEN", key]).collect::<Vec<_>>());
    keys.iter().for_each(|key| assert_eq!(client.read().to_string(), ":1048576", "{key}"));
}

#[test]
fn commands_take_ten_thousand_keys_or_megabytes_of_values() {
    let cluster = start(1, &[]);
    let mut client = eventual(&cluster.nodes[0]);
    for (count, bytes) in [(10_000, 10), (100, 20_000), (50, 100_000), (12, 1_000_000)] {
        let value = |key: usize| format!("{key}{}", "v".repeat(bytes));
        let pairs = (0..count).flat_map(|key| [key.to_string(), value(key)]);
        let set: Vec<String> = ["MSET".into()].into_iter().chain(pairs).collect();
        assert_eq!(client.call(&set).to_string(), "+OK", "{count} keys");
        let get: Vec<String> = ["MGET".into()].into_iter().chain((0..count).map(|key| key.to_string())).collect();
        let values = (0..count).map(|key| Value::Bulk(value(key).into())).collect();
        assert!(client.call(&get) == Value::Array(values), "{count} keys");
    }
    let sets = (0..10_000).map(|key| vec!["SET".into(), format!("new{key}"), "v".repeat(500)]);
    let lines: Vec<_> = [vec!["MULTI".into()]].into_iter().chain(sets).chain([vec!["EXEC".to_owned()]]).collect();
    client.send(&lines);
    let executed = lines.iter().map(|_| client.read()).fold(Value::Null, |_, last| last);
    assert!(executed == Value::Array(vec![Value::Status("OK".into()); 10_000]));
    client.expect(&[
        (&format!("MGET{}", " 0".repeat(17)), "-ERR the values of these keys exceed 16777216 bytes"),
        (&format!("MSET{} odd", " k v".repeat(600)), "-ERR wrong number of arguments"),
        ("EXISTS k new9999", ":1"),
    ]);
}

#[test]
fn pipelined_changes_of_a_key_share_their_writes_and_keep_their_order() {
    let cluster = start(3, &[]);
    // All but one of the nodes forward the changes.
    for (round, node) in cluster.nodes.iter().enumerate() {
        let mut client = eventual(node);
        let mut cases = Vec::new();
        cases.extend((1..=300).map(|count| ("INCR n".to_owned(), format!(":{}", 300 * round + count))));
        cases.extend((0..300).map(|field| (format!("HSET h {field} {round}"), format!(":{}", u8::from(round == 0)))));
        let last = [("HDEL h 0", ":1"), ("HSET h 0 x", ":1"), ("HGET h 0", r#""x""#), ("HLEN h", ":300")];
        cases.extend(last.map(|(line, response)| (line.to_owned(), response.to_owned())));
        let before = node.metric(SYNCS);
        client.expect(&cases.iter().map(|(line, response)| (&**line, &**response)).collect::<Vec<_>>());
        let syncs = node.metric(SYNCS) - before;
        assert!(syncs < 150, "600 changes took {syncs} fsyncs");
    }
}

fn wait_rebalanced(nodes: &[Node]) {
    let versions = |node: &Node| node.get("/api/v1/layout").json()["active_versions"].as_array().map(Vec::len);
    wait_until("the rebalancing completes", || nodes.iter().all(|node| versions(node) == Some(1)));
}

/// A paused node neither responds nor closes its connections, like one behind a network partition.
fn signal(nodes: &[Node], name: &str) {
    nodes.iter().for_each(|node| node.signal(name));
}

#[test]
fn a_minority_serves_keys_and_the_majority_gets_its_writes() {
    let cluster = start(3, &["--read-quorum", "1", "--write-quorum", "1"]);
    wait_rebalanced(&cluster.nodes);
    let (minority, majority) = cluster.nodes.split_at(1);
    let mut client = eventual(&minority[0]);
    client.expect(&[("SET old 1 EX 1000", "+OK")]);
    wait_until("the key is replicated", || majority.iter().all(|node| eventual(node).run("EXISTS old") == ":1"));
    signal(majority, "STOP");
    client.expect(&[("GET new", "nil"), ("SET new 2 EX 1000", "+OK"), ("DEL old", ":1"), ("KEYS *", r#"["new"]"#)]);
    signal(majority, "CONT");
    for node in majority {
        wait_until("the writes arrive", || eventual(node).run("MGET old new") == r#"[nil, "2"]"#);
    }
}

#[test]
fn a_write_without_its_quorum_closes_the_connection() {
    let mut cluster = start(2, &["--probe-interval", "100ms", "--probe-timeout", "50ms"]);
    wait_rebalanced(&cluster.nodes);
    cluster.nodes[1].kill();
    let mut client = eventual(&cluster.nodes[0]);
    client.expect(&[
        ("SET k 1", "-ERR the outcome is unknown"),
        ("SET k 2", "-ERR the outcome of an earlier write is unknown, so this command was not executed"),
    ]);
    assert_eq!(client.try_read(), None);
    eventual(&cluster.nodes[0]).expect(&[("GET k", "-CLUSTERDOWN")]);
}
