//! The settings of Raft's log and of the history.

use serde_json::json;

use crate::support::{Cluster, wait_until};

#[test]
fn a_short_history_keeps_idempotency_keys_and_a_short_log_leads_to_a_snapshot() {
    let mut cluster = Cluster::start(3, &["--strong-history=1s", "--raft-log-size=1MiB"]);
    cluster.wait_voters();
    cluster.nodes[2].terminate();
    let node = &cluster.nodes[0];
    let put = |key: &str, bytes: usize| {
        let (headers, body) = ([("Content-Type", "text/plain"), ("Idempotency-Key", key)], vec![b'x'; bytes]);
        let response = node.request("PUT", &format!("/api/v1/strong/data/{key}?timeout_ms=30000"), &headers, &body);
        response.json()["revision"].as_u64().unwrap_or_else(|| panic!("{response:?}"))
    };
    let first = put("first", 1);
    let last = ["a", "b", "c", "d"].map(|key| put(key, 500_000))[3];
    wait_until("the revision is compacted", || {
        node.get(&format!("/api/v1/strong/data/first?at={first}")).status == 410
    });
    assert_eq!(put("first", 1), first);

    let log = node.get("/api/v1/strong/log?from=1").json()["seat"]["log"].to_string();
    assert!(log.contains(r#""key":"d""#) && !log.contains(r#""key":"a""#), "the stopped node lacks it: {log}");
    cluster.restart(2);
    wait_until("it catches up", || cluster.nodes[2].get("/api/v1/strong/status").json()["revision"] == json!(last));
}
