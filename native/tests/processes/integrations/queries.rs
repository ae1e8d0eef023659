//! Applications respond to the cluster's queries.

use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::http::StatusCode;
use serde_json::{Value, json};

use super::Server;
use crate::support::Cluster;

#[test]
fn a_handler_gives_its_node_s_response_or_else_the_node_is_missing() {
    let application = Server::start(|path, body| match path {
        "/echo" => Some((StatusCode::OK, body)),
        "/empty" => Some((StatusCode::NO_CONTENT, "".into())),
        "/text" => Some((StatusCode::OK, Bytes::from_static(b"\"\xff\""))),
        "/large" => Some((StatusCode::OK, json!("x".repeat(8_191)).to_string().into())),
        "/fails" => Some((StatusCode::INTERNAL_SERVER_ERROR, "{}".into())),
        _ => None,
    });
    let names = ["echo", "empty", "text", "large", "fails", "hangs"];
    let handlers = names.map(|name| format!("--query-handler={name}={}/{name}?a=b", application.url));
    let mut cluster = Cluster::start(1, &[]);
    cluster.grow(&handlers.each_ref().map(String::as_str));
    cluster.wait_converged();
    let query = |name: &str, payload: &Value, timeout_ms: u32| {
        cluster.nodes[0]
            .post("/gossip/query", &json!({ "name": name, "payload": payload, "timeout_ms": timeout_ms }))
            .json()
    };
    let largest = json!("x".repeat(8_190));
    for (name, payload, expected) in [
        ("echo", json!({ "é": [1] }), json!({ "é": [1] })),
        ("echo", largest.clone(), largest),
        ("empty", json!(1), json!(null)),
        ("other", json!(1), json!(null)),
    ] {
        let result = query(name, &payload, 30_000);
        let responses = ["node-1", "node-2"].map(|node| &result["answers"][node]["payload"]);
        assert_eq!((responses, &result["missing"]), ([&Value::Null, &expected], &json!([])), "{name}");
    }
    let (target, headers, _) = application.requests.recv().expect("a request");
    assert_eq!((&*target, headers["x-quorate-from"].as_bytes()), ("/echo?a=b", &b"node-1"[..]));
    let begun = Instant::now();
    for _ in 0..20 {
        assert_eq!(query("fails", &json!(1), 20_000)["missing"], json!(["node-2"]));
        assert!(begun.elapsed() < Duration::from_secs(20), "a failed handler does not cost the timeout");
    }
    for (name, cause) in [
        ("text", "not JSON"),
        ("large", "exceeds 8192 bytes"),
        ("fails", "status 500"),
        ("hangs", "no response within"),
    ] {
        crate::support::wait_until(cause, || {
            assert!(
                query(name, &json!(1), 500)["missing"].as_array().expect("a list").contains(&json!("node-2")),
                "{name}"
            );
            cluster.nodes[1].log().contains(cause)
        });
    }
}
