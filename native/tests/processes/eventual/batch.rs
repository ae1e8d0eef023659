//! Several keys in one request: `POST /api/v1/batch`.

use std::thread;

use crate::support::http::{self, Response};
use crate::support::{Cluster, Node, wait_until};
use serde_json::{Value, json};

const BATCH: &str = "/api/v1/batch";

fn batch(node: &Node, operations: &[Value]) -> Response {
    node.post(BATCH, &json!({ "operations": operations }))
}

/// Returns the results of an accepted batch.
#[track_caller]
fn outcomes(response: &Response) -> Vec<Value> {
    assert_eq!(response.status, 200, "{response:?}");
    response.json()["results"].as_array().expect("a list").clone()
}

/// Sends a batch, and compares the status of each outcome and a part of its body.
#[track_caller]
fn check(node: &Node, cases: &[(Value, u16, &str, Value)]) -> Vec<Value> {
    let operations: Vec<Value> = cases.iter().map(|(operation, ..)| operation.clone()).collect();
    let outcomes = outcomes(&batch(node, &operations));
    assert_eq!(outcomes.len(), cases.len(), "{outcomes:?}");
    for ((operation, status, part, expected), outcome) in cases.iter().zip(&outcomes) {
        let found = outcome["body"].pointer(part).unwrap_or(&Value::Null);
        assert_eq!((&outcome["status"], found), (&json!(status), expected), "{operation}: {outcome}");
    }
    outcomes
}

#[test]
fn each_operation_has_its_own_result_in_request_order() {
    let cluster = Cluster::start(3, &[]);
    let (here, there) = (&cluster.nodes[0], &cluster.nodes[2]);
    let written = check(
        here,
        &[
            (json!({ "put": "a", "value": { "n": 1.50 } }), 200, "/value/n", json!(1.50)),
            (json!({ "put": "null", "value": null }), 200, "/key", json!("null")),
            (
                json!({ "put": "image", "value_base64": "AP8K", "content_type": "image/png" }),
                200,
                "/key",
                json!("image"),
            ),
            (json!({ "get": "absent" }), 404, "/error/code", json!("not_found")),
            (json!({ "delete": "absent" }), 200, "/key", json!("absent")),
        ],
    );
    let context = &written[0]["context"];
    assert_eq!(*context, written[0]["body"]["context"], "every result has the context at the top level");
    assert!(written[3]["context"].is_string(), "an absent key also has a context");
    let forged = json!("forged");
    check(
        there,
        &[
            (json!({ "get": "a" }), 200, "/value/n", json!(1.50)),
            (json!({ "get": "null" }), 200, "/value", Value::Null),
            (json!({ "get": "image" }), 200, "/value_base64", json!("AP8K")),
            (json!({ "put": "a", "value": 1, "context": forged }), 400, "/error/code", json!("invalid_argument")),
            (json!({ "put": "b" }), 400, "/error/code", json!("invalid_argument")),
            (json!({ "put": "b", "value_base64": "?" }), 400, "/error/code", json!("invalid_argument")),
            (json!({ "get": "a", "value": 1 }), 400, "/error/code", json!("invalid_argument")),
            (json!({ "get": "a", "delete": "a" }), 400, "/error/code", json!("invalid_argument")),
            (json!({}), 400, "/error/code", json!("invalid_argument")),
            (json!({ "get": "" }), 400, "/error/code", json!("invalid_argument")),
            (json!({ "get": "k".repeat(1_025) }), 400, "/error/code", json!("invalid_argument")),
            (json!({ "put": "c", "value": "after all these" }), 200, "/value", json!("after all these")),
        ],
    );
    check(there, &[(json!({ "put": "a", "value": 2, "context": context }), 200, "/value", json!(2))]);
    let both = outcomes(&batch(here, &[json!({ "get": "a" }), json!({ "get": "c" })]));
    // The owners that a read contacts may change just after the cluster starts.
    let without_owners = |mut body: Value| {
        body.as_object_mut().expect("an object").remove("replicas");
        body
    };
    let single = without_owners(here.read("a").json());
    assert_eq!(without_owners(both[0]["body"].clone()), single, "the body matches that of the single-key route");
    assert_eq!(both[0]["body"]["value"], 2);
}

#[test]
fn a_batch_writes_a_thousand_values_of_ten_kilobytes_and_reads_them_back() {
    let cluster = Cluster::start(3, &[]);
    let value = |key: usize| format!("{key:04}").repeat(2_500);
    let send = |node: &Node, operation: &dyn Fn(usize) -> Value| {
        let operations: Vec<Value> = (0..1_000).map(operation).collect();
        outcomes(&node.post(&format!("{BATCH}?timeout_ms=50000"), &json!({ "operations": operations })))
    };
    for written in send(&cluster.nodes[0], &|key| json!({ "put": key.to_string(), "value": value(key) })) {
        assert_eq!(written["status"], 200, "{written}");
    }
    let found = send(&cluster.nodes[1], &|key| json!({ "get": key.to_string() }));
    assert_eq!(found.len(), 1_000);
    for (key, found) in found.iter().enumerate() {
        assert!(found["body"]["value"] == value(key), "{key}: {}", found["body"]["error"]);
    }
}

#[test]
fn a_rejected_batch_changes_nothing() {
    let cluster = Cluster::start(1, &["--max-value-size", "1KiB"]);
    let node = &cluster.nodes[0];
    let write = json!({ "put": "k", "value": 1 });
    let many = |count| json!({ "operations": vec![write.clone(); count] });
    let insert = json!({ "post": "k", "change": { "insert": vec![""; 1_001] } });
    for (query, headers, body, status, part) in [
        ("", vec![], many(0), 400, "1 to 1000 operations, not 0"),
        ("", vec![], many(1_001), 400, "not 1001"),
        ("", vec![], json!([write]), 400, "{\"operations\": ["),
        ("", vec![], json!({ "operations": vec![insert; 1_000] }), 400, "at most 1000000 members and fields"),
        ("?w=4", vec![], many(1), 400, "w must be 1 to 3"),
        ("?timeout_ms=soon", vec![], many(1), 400, "timeout_ms"),
        ("", vec![("X-Quorate-Context", "x")], many(1), 400, "each operation of a batch has its own"),
    ] {
        let response = node.request("POST", &format!("{BATCH}{query}"), &headers, body.to_string().as_bytes());
        assert!(response.status == status && response.message().contains(part), "{query} {part}: {response:?}");
    }
    let response = node.request("POST", BATCH, &[], &vec![b' '; (16 << 20) + 1]);
    assert!(response.status == 413 && response.message().contains("at most 16777216 bytes"), "{response:?}");
    check(
        node,
        &[
            (json!({ "put": "large", "value": "x".repeat(1_100) }), 413, "/error/code", json!("too_large")),
            (json!({ "get": "k" }), 404, "/error/code", json!("not_found")),
        ],
    );
}

#[test]
fn a_batch_retried_with_its_idempotency_key_writes_nothing_twice() {
    let cluster = Cluster::start(3, &[]);
    let body = json!({ "operations": [
        { "put": "a", "value": 1 },
        { "put": "b", "value": 2, "idempotency_key": "of its own" },
    ] });
    let send = |node: &Node| {
        let headers = [("Idempotency-Key", "batch-1"), ("Content-Type", "application/json")];
        outcomes(&node.request("POST", BATCH, &headers, body.to_string().as_bytes()))
    };
    send(&cluster.nodes[0]);
    let version = |key: &str| cluster.nodes[0].read(key).json()["version"].clone();
    let first = [version("a"), version("b")];
    send(&cluster.nodes[0]);
    assert_eq!([version("a"), version("b")], first);
    let named = [("Idempotency-Key", "of its own"), ("Content-Type", "application/json")];
    cluster.nodes[0].request("PUT", "/api/v1/data/b", &named, br#"{"value":2}"#);
    assert_eq!(version("b"), first[1], "the single-key route shares the idempotency keys");
}

#[test]
fn acknowledged_writes_survive_a_node_killed_during_a_batch() {
    let mut cluster = Cluster::start(3, &[]);
    let port = cluster.nodes[0].port;
    let writer = thread::spawn(move || {
        let batch = |round: u32| {
            let write = |number: u32| json!({ "put": format!("{round}-{number}"), "value": round });
            let body = json!({ "operations": (0..200).map(write).collect::<Vec<_>>() });
            let response = http::send(port, "POST", BATCH, &[], body.to_string().as_bytes()).expect("a response");
            outcomes(&response)
        };
        (0..20).map(batch).collect::<Vec<_>>()
    });
    wait_until("a batch is in flight", || cluster.nodes[0].read("1-0").status == 200);
    cluster.nodes[2].kill();
    let rounds = writer.join().expect("every batch gets a response");
    let mut acknowledged = 0;
    for (round, outcomes) in rounds.iter().enumerate() {
        let reads: Vec<Value> = (0..200).map(|number| json!({ "get": format!("{round}-{number}") })).collect();
        let found = self::outcomes(&batch(&cluster.nodes[1], &reads));
        for (written, found) in outcomes.iter().zip(&found) {
            if written["status"] == 200 {
                assert_eq!(found["body"]["value"], round, "{written}");
                acknowledged += 1;
            }
        }
    }
    assert!(acknowledged >= 3_600, "two of three replicas are enough: {acknowledged} of 4000");
}

#[test]
fn reads_beyond_the_response_size_limit_use_no_memory() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    assert_eq!(node.request("PUT", "/api/v1/data/large", &[], &vec![7; 1 << 20]).status, 200);
    let before = node.peak_resident_bytes();
    let mut operations = vec![json!({ "get": "large" }); 600];
    operations.push(json!({ "put": "large", "value": "a write still succeeds" }));
    let outcomes = outcomes(&batch(node, &operations));
    let statuses = [0, 599, 600].map(|place| &outcomes[place]["status"]);
    assert_eq!(statuses, [200, 429, 200]);
    assert!(outcomes[599].to_string().contains("fewer keys"), "{}", outcomes[599]);
    let grown = node.peak_above(before);
    assert!(grown < 300 << 20, "the peak grew by {grown} bytes");
}
