//! Unknown query parameters and body fields.

use crate::support::Cluster;
use serde_json::json;

const JSON: (&str, &str) = ("Content-Type", "application/json");
const FORM: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");
const TEXT: (&str, &str) = ("Content-Type", "text/plain");

#[test]
fn old_routes_report_ignored_names_and_new_routes_reject_them() {
    let cluster = Cluster::start(1, &["--allow-origin", "https://shop.example.org"]);
    let node = &cluster.nodes[0];
    let (key, set, batch) = ("/api/v1/data/k", "/kv/set", "/api/v1/batch");
    let get = r#"{"operations": [{"get": "k"}]}"#;
    for (method, path, content_type, body, status, ignored) in [
        ("PUT", key, JSON, r#"{"value": 1}"#, 200, None),
        ("PUT", "/api/v1/data/k?w=1&colour=red", JSON, r#"{"value": 1, "size": 2}"#, 200, Some("colour, size")),
        ("PUT", key, FORM, r#"{"value": 1, "size": 2}"#, 200, Some("size")),
        ("PUT", key, TEXT, r#"{"value": 1, "size": 2, "ttl": 5}"#, 200, None),
        ("GET", "/api/v1/data/missing?w=1", JSON, "", 404, Some("w")),
        ("GET", "/api/v1/status?verbose", JSON, "", 200, Some("verbose")),
        ("POST", set, TEXT, r#"{"key": "k", "value": 1, "size": 2}"#, 200, Some("size")),
        ("POST", batch, JSON, get, 200, None),
        ("POST", "/api/v1/batch?colour=red", JSON, get, 400, None),
        ("POST", batch, JSON, r#"{"operations": [{"get": "k"}], "size": 2}"#, 400, None),
        // Ignoring a misspelt TTL would store the value for ever, so these are rejected.
        ("PUT", "/api/v1/data/k?ttl=5", JSON, r#"{"value": "old"}"#, 400, None),
        ("PUT", key, JSON, r#"{"value": "old", "expires": 5}"#, 400, None),
        ("PUT", key, FORM, r#"{"value": "old", "px": 5}"#, 400, None),
        ("POST", set, TEXT, r#"{"key": "k", "value": "old", "ex": 5}"#, 400, None),
        ("POST", batch, TEXT, r#"{"operations": [{"put": "k", "value": "old", "ttl": 5}]}"#, 400, None),
        ("GET", "/api/v1/data/k?ttl=5", JSON, "", 400, None),
        ("GET", "/playground?scenario=x", JSON, "", 200, None),
    ] {
        let response = node.request(method, path, &[content_type], body.as_bytes());
        let found = (response.status, response.header("x-quorate-ignored"));
        assert_eq!(found, (status, ignored), "{method} {path} {body}: {}", response.message());
    }
    assert_eq!(node.read("k").json()["value"], json!(1), "rejected requests changed nothing");
    let page = node.request("GET", "/api/v1/status?a", &[("Origin", "https://shop.example.org")], b"");
    let readable = page.header("access-control-expose-headers").expect("a list");
    assert!(readable.contains("x-quorate-ignored"), "{readable}");
}
