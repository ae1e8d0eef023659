//! The cluster's history of requests, and the parts of its health that the dashboard's overview shows.

use serde_json::{Value, json};

use crate::support::{Cluster, Node, TIMEOUT, wait_until};

/// Sums a counter of one source over all intervals.
fn total(history: &Value, counter: &str, source: &str) -> u64 {
    let intervals = history["intervals"].as_array().expect("a list");
    intervals.iter().filter_map(|interval| interval[counter][source].as_u64()).sum()
}

#[test]
fn the_history_sums_all_members_and_health_counts_under_replicated_keys() {
    let mut cluster = Cluster::settled(3);
    cluster.wait_voters();
    let history = |node: &Node, query: &str| node.get(&format!("/api/v1/cluster/history{query}"));
    for node in &cluster.nodes {
        assert_eq!(node.put(&format!("{}?w=3", node.address()), &json!({ "value": 1 })).status, 200);
        assert_eq!(node.read("absent").status, 404);
        assert_eq!(node.get("/api/v1/strong/data/absent").status, 404);
    }
    wait_until("every node has sampled its requests", || {
        let all = history(&cluster.nodes[0], "").json();
        total(&all, "requests", "eventual") == 6 && total(&all, "requests", "strong") == 3
    });
    let all = history(&cluster.nodes[0], "").json();
    assert_eq!((total(&all, "errors", "eventual"), total(&all, "errors", "strong")), (0, 0), "404 is not an error");
    let one = history(&cluster.nodes[0], "?node=node-2").json();
    assert_eq!((&one["nodes"], total(&one, "requests", "eventual")), (&json!(["node-2"]), 2));
    assert_eq!(history(&cluster.nodes[0], "?node=nobody").status, 404);
    assert_eq!(history(&cluster.nodes[0], "?node=node-2&local=true").status, 400);

    cluster.nodes[2].kill();
    cluster.nodes[..2].iter().for_each(|node| node.wait_status("node-3", "dead", TIMEOUT));
    assert_eq!(cluster.nodes[0].put("late?w=3", &json!({ "value": 1 })).status, 503);
    wait_until("the failure is sampled", || total(&history(&cluster.nodes[0], "").json(), "errors", "eventual") == 1);
    assert_eq!(history(&cluster.nodes[0], "").json()["missing"], json!({ "node-3": "not queried: declared dead" }));

    let health = cluster.nodes[0].get("/api/v1/cluster/health").json();
    let (under_replicated, nodes) = (&health["under_replicated"], &health["nodes"]);
    assert_eq!((&health["affected"], &under_replicated["fewest_replicas"]), (&json!(null), &json!(2)));
    assert!(under_replicated["ring_percent"].as_f64() > Some(99.9), "{under_replicated}");
    assert_eq!(under_replicated["keys"], nodes["node-1"]["load"]["storage"]["keys"]);
    assert_eq!(nodes["node-3"]["share_percent"], nodes["node-1"]["share_percent"], "known although it is dead");
    assert_eq!(nodes["node-2"]["load"]["storage"]["full"], false);
}
