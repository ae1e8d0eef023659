//! Unknown query parameters and body fields.

use std::io::{self, Write as _};
use std::net::TcpStream;

use crate::support::Cluster;
use serde_json::json;

const JSON: (&str, &str) = ("Content-Type", "application/json");
const FORM: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");
const TEXT: (&str, &str) = ("Content-Type", "text/plain");

#[test]
fn writes_reject_unknown_names_and_some_reads_report_them() {
    let cluster = Cluster::start(1, &["--allow-origin", "https://shop.example.org"]);
    let node = &cluster.nodes[0];
    let (key, set, batch) = ("/api/v1/data/k", "/kv/set", "/api/v1/batch");
    let get = r#"{"operations": [{"get": "k"}]}"#;
    for (method, path, content_type, body, status, ignored) in [
        ("PUT", key, JSON, r#"{"value": 1}"#, 200, None),
        ("PUT", "/api/v1/data/text", TEXT, r#"{"value": 1, "size": 2, "ttl": 5}"#, 200, None),
        ("PUT", "/api/v1/data/k?context=x", JSON, r#"{"value": 2}"#, 400, None),
        ("PUT", key, JSON, r#"{"value": 2, "ttl_seconds": 60}"#, 400, None),
        ("PUT", key, JSON, r#"{"value": 2, "key": "other"}"#, 400, None),
        ("PUT", key, FORM, r#"{"value": 2, "size": 2}"#, 400, None),
        ("PUT", key, FORM, r#"{"value": 2, "ttl_s": "60"}"#, 400, None),
        ("DELETE", key, JSON, r#"{"if": 2}"#, 400, None),
        ("DELETE", key, JSON, r#"{"merged": true}"#, 400, None),
        ("PUT", "/api/v1/strong/data/k", JSON, r#"{"value": 2, "context": "x"}"#, 400, None),
        ("PUT", "/api/v1/strong/data/k", JSON, r#"{"value": 2, "key": "k"}"#, 400, None),
        ("POST", "/kv/delete?key=k", JSON, r#"{"key": "other"}"#, 400, None),
        ("POST", "/gossip/leave", JSON, r#"{"node_id": "other"}"#, 400, None),
        ("POST", "/api/v1/upgrade/finish", JSON, "19", 400, None),
        ("POST", "/api/v1/upgrade/finish", JSON, "{}", 200, None),
        ("GET", "/api/v1/data/missing?w=1", JSON, "", 404, Some("w")),
        ("GET", "/api/v1/status?verbose", JSON, "", 200, Some("verbose")),
        ("POST", set, TEXT, r#"{"key": "k", "value": 2, "size": 2}"#, 400, None),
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

#[test]
fn every_route_with_a_body_rejects_an_unknown_field_and_lists_the_valid_ones() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    for (path, methods) in node.get("/openapi.json?all=true").json()["paths"].as_object().expect("paths") {
        let methods = methods.as_object().expect("methods");
        for (method, _) in methods.iter().filter(|(_, operation)| operation["requestBody"].is_object()) {
            let body = br#"{"colour": "red", "value": 1}"#;
            let response = node.request(&method.to_uppercase(), &path.replace("{key}", "k"), &[JSON], body);
            let message = response.message();
            assert!(message.starts_with("unknown field \"colour\": expected one of"), "{method} {path}: {message}");
        }
    }
    let bare = node.put("k", &json!({ "colour": "red" })).message();
    assert!(bare.contains("has no \"value\""), "{bare}");
}

#[test]
fn a_chunked_body_is_rejected_by_a_route_that_takes_none() {
    let cluster = Cluster::start(1, &[]);
    for (body, status) in [("d\r\n{\"version\":3}\r\n", 400), ("", 200)] {
        let head = "POST /api/v1/upgrade/finish HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked";
        let request = format!("{head}\r\nConnection: close\r\n\r\n{body}0\r\n\r\n");
        let mut stream = TcpStream::connect(cluster.nodes[0].address()).expect("connects");
        stream.write_all(request.as_bytes()).expect("writes");
        let response = io::read_to_string(stream).expect("a response");
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
    }
}

#[test]
fn a_response_about_a_key_can_be_sent_back() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let absent = node.read("k").context();
    node.post("/api/v1/data/k", &json!({ "insert": ["a"], "ttl_s": 600 }));
    node.put("k", &json!({ "value": 1, "context": absent, "ttl_s": 600 }));
    let written = node.put("k?merged=true", &node.read("k").json());
    assert_eq!(written.status, 200, "{written:?}");
    assert_eq!(node.post("/kv/set", &written.json()).status, 200);
    assert_eq!(node.post("/kv/delete", &node.read("k").json()).status, 200);
    assert_eq!(node.read("k").status, 404);
}

#[test]
fn a_write_accepts_an_r_that_its_read_meets_anyway() {
    let cluster = Cluster::start(1, &[]);
    for (query, status) in [("w=1&r=1", 200), ("r=2", 200), ("w=1&r=2", 400), ("r=all", 400)] {
        let path = format!("/api/v1/data/key?{query}");
        let response =
            cluster.nodes[0].request("PUT", &path, &[("content-type", "application/json")], br#"{"value":1}"#);
        assert_eq!(response.status, status, "{query}");
    }
}
