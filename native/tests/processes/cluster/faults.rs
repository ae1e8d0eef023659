//! Operational scenarios: a slow node, object limits, hint overflow and crashes. Full disks and other disk faults are
//! in `storage.rs`. The crashes here only kill the process; power loss is tested on the stores alone.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::{Cluster, Node, TIMEOUT, eventually, http, wait_until};
use serde_json::{Value, json};

/// Maximum latency of a request that does not need the slow node.
const UNAFFECTED: Duration = Duration::from_secs(2);
/// Maximum latency of a request that is rejected because it needs a node known to be down.
const REJECTED_WITHIN: Duration = Duration::from_secs(1);
/// Several anti-entropy intervals.
const REPAIRED_WITHIN: Duration = Duration::from_secs(150);

/// Returns the number at a JSON pointer into the node's status.
fn status(node: &Node, path: &str) -> Option<u64> {
    node.get("/status").json().pointer(path).and_then(Value::as_u64)
}

#[test]
fn a_slow_node_delays_no_others_and_requests_that_need_it_fail_fast() {
    let cluster = Cluster::settled(3);
    let [one, two, slow] = &cluster.nodes[..] else { unreachable!("three nodes") };
    slow.signal("STOP");
    // Requests must be fast from the start, before any node detects the failure.
    for number in 0..100 {
        let node = if number % 2 == 0 { one } else { two };
        let begin = Instant::now();
        assert_eq!(node.write(&format!("key-{number}"), &json!(number)).status, 200);
        assert_eq!(node.read(&format!("key-{number}")).json()["value"], json!(number));
        assert!(begin.elapsed() < 2 * UNAFFECTED, "{number} took {:?}", begin.elapsed());
    }
    one.wait_status("node-3", "dead", TIMEOUT);
    let all = |node: &Node| {
        let headers = [("Content-Type", "application/json")];
        node.request("PUT", "/api/v1/data/all?pw=all", &headers, br#"{"value": 1}"#)
    };
    let begin = Instant::now();
    let rejected = all(one);
    assert_eq!(rejected.status, 503, "{rejected:?}");
    assert!(begin.elapsed() < REJECTED_WITHIN, "it took {:?}", begin.elapsed());
    assert_eq!(rejected.json()["error"]["retryable"], true);
    slow.signal("CONT");
    wait_until("all owners accept writes again", || all(one).status == 200);
}

#[test]
fn object_limits_apply_to_clients_and_never_block_replication() {
    const VALUE_BYTES: usize = 1_024 * 1_024;
    let mut cluster = Cluster::settled(3);
    cluster.nodes[2].kill();
    let one = &cluster.nodes[0];
    one.wait_status("node-3", "dead", TIMEOUT);
    let context = one.read("siblings").context();
    for number in 0..100 {
        assert_eq!(one.put("siblings", &json!({ "value": number, "context": context })).status, 200);
    }
    assert_eq!(one.put("siblings", &json!({ "value": "more", "context": context })).code(), "too_many_siblings");
    assert_eq!(one.request("PUT", "/api/v1/data/large", &[], &vec![7; VALUE_BYTES + 1]).code(), "too_large");
    assert_eq!(one.request("PUT", "/api/v1/data/large", &[], &vec![7; VALUE_BYTES]).status, 200);
    // The third node has an even lower limit for its own clients.
    let seeds = cluster.addresses();
    cluster.nodes[2].set_flags(&["--max-value-size", "1KiB"]);
    cluster.nodes[2].start(&seeds);
    let third = &cluster.nodes[2];
    third.wait_ready();
    eventually("the third node has both keys", REPAIRED_WITHIN, || {
        (status(third, "/storage/keys") == Some(2)).then_some(())
    });
    assert_eq!(third.request("PUT", "/api/v1/data/more", &[], &vec![7; VALUE_BYTES]).code(), "too_large");
    // It was killed early, so it may still have slices to pull, and it does not vote for their keys until then.
    eventually("the third node is synced", REPAIRED_WITHIN, || {
        (third.get("/api/v1/layout").json()["progress"]["synced"]["node-3"] == 64).then_some(())
    });
    cluster.nodes[0].kill();
    cluster.nodes[1].kill();
    let third = &cluster.nodes[2];
    let alone = third.get("/api/v1/data/siblings?r=1").json();
    assert_eq!(alone["siblings"].as_array().map(Vec::len), Some(100), "{alone}");
    let raw = third.request("GET", "/api/v1/data/large?r=1", &[("Accept", "application/octet-stream")], b"");
    assert_eq!(raw.status, 200, "{}", String::from_utf8_lossy(&raw.body));
    assert!(raw.body == vec![7; VALUE_BYTES], "{} bytes", raw.body.len());
}

#[test]
fn hints_beyond_the_cap_fail_no_write_are_counted_and_repaired_by_anti_entropy() {
    const CAP: u64 = 5;
    const KEYS: u64 = 200;
    let flags = ["--hints-max", "5", "--shards", "1"];
    let mut cluster = Cluster::start(4, &flags);
    cluster.nodes[3].kill();
    cluster.nodes[0].wait_status("node-4", "dead", TIMEOUT);
    for number in 0..KEYS {
        let node = &cluster.nodes[usize::try_from(number % 3).expect("below three")];
        assert_eq!(node.write(&format!("key-{number}"), &json!(number)).status, 200);
    }
    let up = &cluster.nodes[..3];
    for node in up {
        assert!(status(node, "/hints/total").is_some_and(|kept| kept <= CAP), "{}", node.get("/status").json());
    }
    let rejected = |node: &Node| node.metric(r#"quorate_hints_total{outcome="refused"}"#);
    assert!(up.iter().map(rejected).sum::<usize>() > 0, "some hints were rejected");
    let seeds = cluster.addresses();
    cluster.nodes[3].start_and_wait(&seeds);
    // With three replicas of each key on four nodes, each node lacks the keys that the other three own.
    eventually("every key has three replicas and no hint is left", REPAIRED_WITHIN, || {
        let sum = |path: &str| cluster.nodes.iter().map(|node| status(node, path)).sum::<Option<u64>>();
        (sum("/storage/keys") == Some(3 * KEYS) && sum("/hints/total") == Some(0)).then_some(())
    });
    let repaired: u64 = cluster.nodes.iter().filter_map(|node| status(node, "/anti_entropy/keys_repaired")).sum();
    assert!(repaired > 0, "hints alone cannot have delivered all keys");
}

/// Writes to a node until strace kills it at the given fsync. Returns the acknowledged keys.
fn write_until_killed(node: &mut Node, strace: &str, fsync: u32) -> Vec<String> {
    let kill = format!("inject=fsync,fdatasync:signal=KILL:when={fsync}");
    node.start_under(strace, &["-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e", &kill]);
    let (mut acknowledged, mut number) = (Vec::new(), 0);
    wait_until("the node is killed", || {
        let write = |key: &str| http::send(node.port, "PUT", &format!("/api/v1/data/{key}"), &[], key.as_bytes());
        loop {
            let key = format!("key-{fsync}-{number}");
            number += 1;
            match write(&key) {
                Ok(response) if response.status == 200 => acknowledged.push(key),
                Ok(_) => {}
                Err(_) => break,
            }
        }
        !node.is_running()
    });
    node.wait_exit();
    acknowledged
}

#[test]
fn a_crash_at_any_fsync_loses_no_acknowledged_write() {
    const STRACE: &str = "/usr/bin/strace";
    if !Path::new(STRACE).exists() {
        crate::support::skip("strace is not installed");
        return;
    }
    let root = tempfile::tempdir().expect("a directory");
    for storage in ["lsm", "btree"] {
        let mut node = Node::new(root.path(), storage, &["--storage", storage, "--shards", "1"]);
        // The first fsyncs occur while the store is being created; a partial store must not prevent the next start.
        let fsyncs = (1..240).step_by(30).chain(1..=12);
        let acknowledged: Vec<String> = fsyncs.flat_map(|fsync| write_until_killed(&mut node, STRACE, fsync)).collect();
        assert!(acknowledged.len() > 10, "only {} writes were acknowledged", acknowledged.len());
        node.start_and_wait(&[]);
        for key in &acknowledged {
            let bytes = [("Accept", "application/octet-stream")];
            let found = node.request("GET", &format!("/api/v1/data/{key}"), &bytes, b"");
            assert_eq!((found.status, found.body), (200, key.clone().into_bytes()), "{storage}");
        }
    }
}

#[test]
fn responses_name_fallback_nodes_and_strict_requests_do_not_use_them() {
    let mut cluster = Cluster::settled(4);
    let owners = cluster.nodes[0].request("PUT", "/api/v1/data/k?w=3", &[], b"old").json()["replication_nodes"].clone();
    let is_owner = |node: &Node| owners.as_array().expect("a list").contains(&json!(node.id));
    cluster.nodes.sort_by_key(is_owner);
    let [fallback, owner, dead @ ..] = &mut cluster.nodes[..] else { unreachable!("four nodes") };
    dead.iter_mut().for_each(Node::kill);
    dead.iter().for_each(|node| owner.wait_status(&node.id, "dead", TIMEOUT));
    let written = owner.write("k", &json!("new"));
    let read = owner.read("k");
    let raw = owner.request("GET", "/api/v1/data/k", &[("Accept", "application/octet-stream")], b"");
    for response in [&written, &read, &raw] {
        assert_eq!(
            (response.status, response.header("x-quorate-fallback")),
            (200, Some(&*fallback.id)),
            "{response:?}"
        );
    }
    assert_eq!(read.json()["stand_ins"][0]["node_id"], json!(fallback.id));
    for (method, path) in [
        ("GET", "/api/v1/data/k?sloppy=false"),
        ("GET", "/kv/get?key=k&sloppy=false"),
        ("PUT", "/api/v1/data/k?sloppy=false"),
        ("PUT", "/api/v1/data/k?ttl_s=60"),
        ("DELETE", "/api/v1/data/k"),
    ] {
        assert_eq!(owner.request(method, path, &[], b"").code(), "quorum_not_met", "{method} {path}");
    }
    let batch = owner.post("/api/v1/batch?sloppy=false", &json!({ "operations": [{ "get": "k" }] }));
    assert_eq!(batch.json()["results"][0]["status"], 503);
    assert_eq!(owner.request("DELETE", "/api/v1/data/k", &[("X-Quorate-Context", &read.context())], b"").status, 200);
}
