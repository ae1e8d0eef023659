//! Whatever the Redis ports and the HTTP API store, a backup restores.

use quorate_core::limits::{CRDT_BYTES_MAX, CRDT_RESTORE_FACTOR};
use serde_json::json;

use super::{eventual, start, strong};
use crate::eventual::crdt::{change, replace};

#[test]
fn values_that_grew_beyond_the_value_size_limit_are_restored() {
    let cluster = start(1, &["--max-value-size", "2", "--client-memory", "32MiB"]);
    let (node, root) = (&cluster.nodes[0], tempfile::tempdir().expect("a directory"));
    let path = root.path().join("backup").display().to_string();
    strong(node).expect(&[("RPUSH l a b", ":2"), ("HSET h a b", ":1"), ("SADD s a", ":1"), ("ZADD z 1 a", ":1")]);
    eventual(node).expect(&[("INCRBY n 1000", ":1000"), ("SADD s ab", ":1"), ("SADD s cd", ":1")]);
    let (absent, escaped) = (node.read("both").context(), "\u{1}".repeat(CRDT_RESTORE_FACTOR * CRDT_BYTES_MAX));
    for response in [
        node.post("/api/v1/strong/transaction", &json!({ "then": [{ "add": "n", "amount": i64::MIN }] })),
        replace(node, "escaped", "set", &json!([escaped]).to_string()),
        node.put("both", &json!({ "value": 0, "context": absent })),
        node.put("both", &json!({ "value": 5, "context": absent })),
        change(node, "both", r#"{"add": 1000}"#),
    ] {
        assert_eq!(response.status, 200, "{}", response.message());
    }
    node.cli(&["backup", &path]).expect("saved");
    node.cli(&["delete", "--all", "--yes"]).expect("deleted");
    node.cli(&["strong", "delete", "--all", "--yes"]).expect("deleted");
    for expected in [r#""written":9"#, r#""same":9"#] {
        let counts = node.cli(&["restore", &path, "--json"]).expect("restored");
        assert!(counts.contains(expected), "{counts}");
    }
    let malformed =
        node.request("PUT", "/api/v1/strong/data/l", &[("Content-Type", "application/x-redis-list")], b"abc");
    assert_eq!(malformed.status, 400);
}
