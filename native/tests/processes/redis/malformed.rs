//! No HTTP write stores a collection that the Redis ports cannot read.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::client::encode;
use super::{eventual, start, strong};
use crate::support::{Node, outcome, quorate};

const STRONG_PATH: &str = "/api/v1/strong/data/redis%2F0%2Fput";

/// Writes a value through every route that takes a content type, and returns the bodies of the responses.
fn write_everywhere(node: &Node, content_type: &str, bytes: &[u8]) -> [String; 5] {
    let put = |path| node.request("PUT", path, &[("Content-Type", content_type)], bytes);
    let step = json!({ "put": "redis/0/step", "value_base64": STANDARD.encode(bytes), "content_type": content_type });
    let other = json!({ "put": "redis/0/other", "value": 1 });
    [
        put(STRONG_PATH),
        put("/api/v1/data/redis%2F0%2Fput"),
        node.post("/api/v1/batch", &json!({ "operations": [step] })),
        node.post("/api/v1/strong/transaction", &json!({ "then": [other, step] })),
        node.post("/api/v1/strong/transaction", &json!({ "then": [other], "else": [step] })),
    ]
    .map(|response| String::from_utf8_lossy(&response.body).into_owned())
}

#[test]
fn every_route_rejects_a_malformed_collection() {
    let cluster = start(1, &[]);
    let node = &cluster.nodes[0];
    for (kind, bytes, cause) in [
        ("hash", Vec::new(), "not a RESP array"),
        ("HASH ; charset=utf-8", br#"{"value":1}"#.to_vec(), "not a RESP array"),
        ("hash", b"*2\r\n$4\r\nplan\r\n$5\r\npremium\r\n".to_vec(), "bulk string 2"),
        ("hash", encode(&["a"]), "odd number"),
        ("hash", encode(&["a", "1", "a", "2"]), "more than once"),
        ("set", b"*0\r\n".to_vec(), "delete the key instead"),
        ("set", encode(&["a".repeat(65_537)]), "split it"),
        ("list", encode(&[""; 1_001]), "split it"),
        ("list", b"*1\r\n$1\r\na\r\n\n".to_vec(), "after the end"),
        ("zset", encode(&["a", "NaN"]), "not a number"),
        ("zset", encode(&["a", "1", "a", "2"]), "more than once"),
        ("zset", encode(&["b", "1", "a", "1"]), "not ordered"),
    ] {
        for body in write_everywhere(node, &format!("application/x-redis-{kind}"), &bytes) {
            assert!(body.contains("invalid_argument") && body.contains(cause), "{kind}, {cause}: {body}");
        }
    }
    for (kind, bytes) in [("set", "[]"), ("set", "[1]"), ("map", "text")] {
        let content_type = format!("application/vnd.quorate.{kind}+json");
        assert_eq!(node.request("PUT", STRONG_PATH, &[("Content-Type", &content_type)], bytes.as_bytes()).status, 400);
    }
    for mut client in [strong(node), eventual(node)] {
        client.expect(&[("EXISTS put step other", ":0")]);
    }

    let condition = json!({ "key": "k", "value_base64": "", "content_type": "application/x-redis-hash" });
    let transaction = json!({ "if": [condition], "then": [{ "delete": "k" }] });
    assert_eq!(node.post("/api/v1/strong/transaction", &transaction).status, 200);

    write_everywhere(node, "Application/X-Redis-Hash; charset=utf-8", &encode(&["a", "1"]));
    for mut client in [strong(node), eventual(node)] {
        client.expect(&[("HGET put a", "\"1\""), ("HGET step a", "\"1\"")]);
    }
}

#[test]
fn malformed_collections_of_an_earlier_release_are_restored_as_strings() {
    let cluster = start(1, &[]);
    let node = &cluster.nodes[0];
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/redis/malformed.backup");
    for (expected, warnings) in [(r#""written":7"#, 5), (r#""same":7"#, 0)] {
        let (code, counts, log) = outcome(&mut quorate(&["restore", path, "--json", "--endpoint", &node.address()]));
        assert!(code == 0 && counts.contains(expected), "{counts} {log}");
        assert_eq!(log.matches("not a valid Redis collection").count(), warnings, "{log}");
    }
    for mut client in [strong(node), eventual(node)] {
        client.expect(&[
            ("GET broken", "\"abc\""),
            ("STRLEN spelling", ":11"),
            ("SMEMBERS unordered", r#"["a", "b"]"#),
        ]);
    }
    strong(node).expect(&[("GET merged", "\"[]\"")]);
}
