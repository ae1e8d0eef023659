//! An idempotency key makes only equal requests one write.

use serde_json::{Value, json};

use crate::support::Cluster;

#[test]
fn a_different_request_with_a_used_idempotency_key_takes_effect() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let send = |method, target: &str, content_type, body: &str| {
        let headers = [("Idempotency-Key", "order-17"), ("Content-Type", content_type)];
        assert_eq!(node.request(method, target, &headers, body.as_bytes()).status, 200, "{method} {target} {body}");
    };
    let json = "application/json";
    let (key, batch) = ("/api/v1/data/k", "/api/v1/batch");
    let of_one = |operation: Value| json!({ "operations": [operation] }).to_string();
    for (method, target, content_type, body, field, expected) in [
        ("PUT", key, json, r#"{"value": 1}"#, "value", json!(1)),
        ("PUT", key, json, r#"{"value": 2}"#, "value", json!(2)),
        ("PUT", key, "text/plain", "2", "content_type", json!("text/plain")),
        ("PUT", key, "text/csv", "2", "content_type", json!("text/csv")),
        ("POST", "/kv/set", json, r#"{"key": "k", "value": 3}"#, "value", json!(3)),
        ("DELETE", key, json, "", "value", Value::Null),
        ("POST", key, json, r#"{"add": 1}"#, "value", json!(1)),
        ("POST", key, json, r#"{"add": 2}"#, "value", json!(3)),
        ("POST", key, json, r#"{"add": 2, "ttl_s": 600}"#, "value", json!(5)),
        ("POST", batch, json, &of_one(json!({ "post": "k", "change": { "add": 10 } })), "value", json!(15)),
        ("POST", batch, json, &of_one(json!({ "put": "k", "value": 4 })), "value", json!(4)),
        ("POST", batch, json, &of_one(json!({ "put": "k", "value": 5, "idempotency_key": "own" })), "value", json!(5)),
        ("POST", batch, json, &of_one(json!({ "put": "k", "value": 6, "idempotency_key": "own" })), "value", json!(6)),
    ] {
        send(method, target, content_type, body);
        let first = node.read("k").json();
        assert_eq!(first[field], expected, "{method} {target} {body}");
        send(method, target, content_type, body);
        assert_eq!(node.read("k").json()["version"], first["version"], "a retry writes nothing: {body}");
    }

    let other = "/api/v1/data/other";
    send("PUT", other, json, r#"{"value": 1}"#);
    send("PUT", other, json, r#"{"value": 1, "ttl_s": 600}"#);
    assert!(node.read("other").json()["ttl_s"].is_u64(), "only the TTL differs");
    for value in [2, 3] {
        let context = node.write("other", &json!(value)).context();
        send("DELETE", other, json, &json!({ "context": context }).to_string());
        assert_eq!(node.read("other").status, 404, "only the context differs");
    }
}
