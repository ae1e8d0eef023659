//! Expiry (TTL) through HTTP, the CLI and the client library.

use std::time::Duration;

use quorate::Client;
use quorate::client::WriteOptions;
use serde_json::json;

use crate::support::{Cluster, Node, quorate, run, wait_until};

const JSON: &[(&str, &str)] = &[("Content-Type", "application/json")];

/// Waits until every node returns 404 for a key.
fn wait_until_expired(nodes: &[Node], key: &str) {
    wait_until("the value expires on every node", || nodes.iter().all(|node| node.read(key).status == 404));
}

#[test]
fn a_value_expires_on_every_node_and_leaves_a_context() {
    let cluster = Cluster::start(3, &[]);
    let nodes = &cluster.nodes;
    let written = nodes[0].request("PUT", "/api/v1/data/session?ttl_s=2", JSON, br#"{"value":"x"}"#);
    assert_eq!(written.status, 200, "{written:?}");
    let found = nodes[1].read("session").json();
    assert!(found["value"] == "x" && (1..=2).contains(&found["ttl_s"].as_u64().expect("seconds")), "{found}");
    wait_until_expired(nodes, "session");
    assert!(nodes[2].read("session").json()["context"].is_string());
    // A value without a TTL does not inherit the TTL of its predecessor.
    nodes[2].write("session", &json!("stays"));
    assert!(nodes[0].read("session").json().get("ttl_s").is_none());
}

#[test]
fn every_kind_of_write_accepts_a_ttl() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let long = |key: &str| node.read(key).json()["ttl_s"].as_u64().is_some_and(|left| (3_500..=3_600).contains(&left));
    node.put("body", &json!({ "value": 1, "ttl_s": 3_600 }));
    node.request("POST", "/kv/set", &[], br#"{"key":"short","value":1,"ttl_s":3600}"#);
    let batch =
        json!({ "operations": [{ "put": "batch", "value": 1, "ttl_s": 3_600 }, { "put": "other", "value": 1 }] });
    node.request("POST", "/api/v1/batch", &[], batch.to_string().as_bytes());
    run(quorate(&["put", "command", "1", "--ttl", "1h"]).args(["--endpoint", &node.address()]));
    for key in ["body", "short", "batch", "command"] {
        assert!(long(key), "{key}: {:?}", node.read(key));
    }
    assert!(node.read("other").json().get("ttl_s").is_none());
    let raw = node.request("GET", "/api/v1/data/body", &[("Accept", "application/octet-stream")], b"");
    assert!(raw.header("x-quorate-ttl-s").is_some(), "{raw:?}");
}

#[test]
fn invalid_ttls_are_rejected_and_change_nothing() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    node.write("k", &json!("before"));
    for query in ["ttl_s=0", "ttl_s=-1", "ttl_s=1.5", "ttl_s=315360001", "ttl_s=5&ttl=5"] {
        let response = node.request("PUT", &format!("/api/v1/data/k?{query}"), JSON, br#"{"value":1}"#);
        assert_eq!((response.status, response.code()), (400, "invalid_argument".into()), "{query}");
    }
    let both = node.request("PUT", "/api/v1/data/k?ttl_s=5", JSON, br#"{"value":1,"ttl_s":6}"#);
    assert_eq!(both.status, 400);
    assert_eq!(node.read("k").json()["value"], "before");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_library_writes_with_a_ttl() {
    let cluster = Cluster::start(1, &[]);
    let client = Client::connect(cluster.addresses()).await.expect("connects");
    let options = WriteOptions::default();
    client.put_for("k", "x", Duration::from_millis(900), options).await.expect("the TTL is rounded up to a second");
    assert!(client.get("k").await.expect("read").value().expect("no siblings").is_some());
    wait_until_expired(&cluster.nodes, "k");
    assert!(client.get("k").await.expect("read").value().expect("no siblings").is_none());
}
