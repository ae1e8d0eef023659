//! The HTTP API of a single node: its responses and its rejections. No input may take the node down.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use crate::support::http::{Response, send_bytes};
use crate::support::{Node, TIMEOUT, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

/// A ready node. Dropping it asserts that it still serves requests.
struct SingleNode {
    node: Node,
    _root: TempDir,
}

impl SingleNode {
    fn start(flags: &[&str]) -> Self {
        let root = tempfile::tempdir().expect("a directory");
        let mut node = Node::new(root.path(), "node", flags);
        node.start(&[]);
        node.wait_ready();
        Self { node, _root: root }
    }
}

impl Drop for SingleNode {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            assert!(self.node.is_running(), "{}", self.node.log());
            assert_eq!(self.node.get("/health").status, 200);
            assert_eq!(self.node.write("still", &json!("works")).status, 200);
        }
    }
}

/// Asserts that a response is an error in the standard format, and returns its message.
#[track_caller]
fn rejected(response: &Response, status: u16, code: &str) -> String {
    assert_eq!((response.status, response.code().as_str()), (status, code), "{response:?}");
    assert!(response.json()["error"]["retryable"].is_boolean(), "{response:?}");
    assert!(!response.message().is_empty());
    response.message()
}

#[test]
fn a_key_is_written_read_and_deleted_again() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    for value in [json!(null), json!(1), json!("text"), json!([1, {"a": []}]), json!({ "deep": { "er": true } })] {
        assert_eq!(node.write("key", &value).json()["value"], value);
        let response = node.read("key");
        let body = response.json();
        assert_eq!((response.status, &body["value"]), (200, &value));
        assert!(body["timestamp"].as_u64() > Some(1_600_000_000) && body["version"].as_u64() > Some(0));
        assert_eq!(body["replicas"], json!(["node"]));
        assert!(body["siblings"].is_null());
        assert_eq!(response.header("x-quorate-context"), body["context"].as_str());
    }
    let head = node.request("HEAD", "/api/v1/data/key", &[], b"");
    assert_eq!((head.status, head.body.len()), (200, 0));
    assert!(head.header("x-quorate-context").is_some());
    let deleted = node.request("DELETE", "/api/v1/data/key", &[], b"");
    assert_eq!(deleted.status, 200);
    for response in [node.read("key"), node.read("never-written"), node.request("HEAD", "/api/v1/data/key", &[], b"")] {
        assert_eq!(response.status, 404);
        assert!(response.header("x-quorate-context").is_some_and(|context| !context.is_empty()));
    }
    rejected(&node.read("key"), 404, "not_found");
    let context = node.read("never-written").context();
    assert_eq!(node.put("never-written", &json!({ "value": 1, "context": context })).status, 200);
    assert_eq!(node.request("DELETE", "/api/v1/data/absent", &[], b"").status, 200);
}

#[test]
fn a_number_round_trips_digit_for_digit() {
    let single = SingleNode::start(&[]);
    let text = r#"{"value": {"n": 123456789012345678901234567890.10, "s": "\u00e4"}}"#;
    let headers = [("Content-Type", "application/json")];
    assert_eq!(single.node.request("PUT", "/api/v1/data/n", &headers, text.as_bytes()).status, 200);
    let response = String::from_utf8(single.node.read("n").body).expect("text");
    assert!(response.contains(r#""value":{"n": 123456789012345678901234567890.10, "s": "\u00e4"}"#), "{response}");
}

#[test]
fn bytes_of_any_content_type_round_trip() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    let bytes: Vec<u8> = (0..=255).collect();
    for content_type in ["image/png", "text/html; charset=utf-8", "application/x-www-form-urlencoded"] {
        let path = "/api/v1/data/bytes";
        assert_eq!(node.request("PUT", path, &[("Content-Type", content_type)], &bytes).status, 200);
        let raw = node.request("GET", path, &[("Accept", "application/octet-stream")], b"");
        assert_eq!((raw.status, &raw.body), (200, &bytes));
        assert_eq!(raw.header("content-type"), Some(content_type));
        assert_eq!(raw.header("x-content-type-options"), Some("nosniff"));
        let body = node.read("bytes").json();
        assert_eq!(body["content_type"], content_type);
        assert!(body["value_base64"].as_str().is_some_and(|text| text.starts_with("AAECAwQF")));
        assert!(body.get("value").is_none());
    }
    let empty = node.request("PUT", "/api/v1/data/empty", &[], b"");
    assert_eq!(empty.status, 200);
    let raw = node.request("GET", "/api/v1/data/empty", &[("Accept", "application/octet-stream")], b"");
    assert_eq!((raw.status, raw.body.len()), (200, 0));
}

#[test]
fn keys_are_any_text_of_1_to_1024_bytes() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    for key in ["a%2Fb", "%20", "%C3%A4", "a+b", "user:1", &"k".repeat(1_024)] {
        assert_eq!(node.write(key, &json!(key)).status, 200, "{key}");
        assert_eq!(node.read(key).json()["value"], json!(key));
    }
    assert_eq!(node.read("a/b").json()["value"], "a%2Fb", "a slash needs no encoding");
    for (key, part) in [
        (&*"k".repeat(1_025), "1 to 1024 bytes long, this one has 1025"),
        ("", "1 to 1024 bytes long, this one has 0"),
        ("%zz", "percent-encoded"),
        ("%FF", "UTF-8"),
    ] {
        let message = rejected(&node.write(key, &json!(1)), 400, "invalid_argument");
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn a_malformed_body_is_rejected() {
    let single = SingleNode::start(&[]);
    for body in
        ["", "{", r#"{"value":}"#, r#"{"val":1}"#, "[]", "\u{0}", r#"{"value":1}}"#, r#"{"value":1,"context":7}"#]
    {
        let headers = [("Content-Type", "application/json")];
        let response = single.node.request("PUT", "/api/v1/data/key", &headers, body.as_bytes());
        rejected(&response, 400, "invalid_argument");
        rejected(&single.node.request("POST", "/kv/set", &headers, body.as_bytes()), 400, "invalid_argument");
        if !body.is_empty() {
            rejected(&single.node.request("POST", "/gossip/join", &headers, body.as_bytes()), 400, "invalid_argument");
        }
    }
    assert_eq!(single.node.read("key").status, 404);
}

#[test]
fn an_oversized_value_gets_a_response_and_no_reset() {
    let single = SingleNode::start(&["--max-value-size", "1MiB"]);
    let node = &single.node;
    let mib = 1_024 * 1_024;
    for content_type in ["application/octet-stream", "application/json"] {
        for size in [mib + 1, 2 * mib, 6 * mib] {
            let body = format!("{{\"value\":\"{}\"}}", "v".repeat(size));
            let response =
                node.request("PUT", "/api/v1/data/large", &[("Content-Type", content_type)], body.as_bytes());
            assert!(rejected(&response, 413, "too_large").contains("1048576"));
        }
    }
    let whole = vec![7; mib];
    assert_eq!(node.request("PUT", "/api/v1/data/large", &[], &whole).status, 200);
    let raw = node.request("GET", "/api/v1/data/large", &[("Accept", "application/octet-stream")], b"");
    assert!(raw.body == whole);
}

#[test]
fn parameters_out_of_range_are_rejected_with_the_range() {
    let single = SingleNode::start(&[]);
    for (method, query, part) in [
        ("PUT", "w=0", "w must be 1 to 3"),
        ("PUT", "w=4", "w must be 1 to 3"),
        ("PUT", "w=many", "w must be 1 to 3"),
        ("PUT", "pw=9", "pw must be 1 to 3"),
        ("GET", "r=0", "r must be 1 to 3"),
        ("GET", "pr=4", "pr must be 1 to 3"),
        ("GET", "timeout_ms=0", "timeout_ms must be 1 to 60000"),
        ("GET", "timeout_ms=60001", "timeout_ms must be 1 to 60000"),
        ("GET", "timeout_ms=soon", "timeout_ms must be a whole number"),
        ("GET", "r=%zz", "percent-encoded"),
    ] {
        let response = single.node.request(method, &format!("/api/v1/data/key?{query}"), &[], b"1");
        let message = rejected(&response, 400, "invalid_argument");
        assert!(message.contains(part), "{message}");
    }
    assert_eq!(
        single.node.request("PUT", "/api/v1/data/key?w=all&pw=1&timeout_ms=1000&sloppy=false", &[], b"1").status,
        200
    );
    assert_eq!(single.node.get("/api/v1/data/key?r=1&pr=1").status, 200);
    rejected(&single.node.get("/api/v1/vector-clock?since=yesterday"), 400, "invalid_argument");
    rejected(&single.node.get("/kv/get"), 400, "invalid_argument");
}

#[test]
fn an_invalid_or_forged_context_is_rejected_and_harms_no_later_write() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    node.write("key", &json!("kept"));
    node.write("other", &json!("other"));
    let real = node.read("key").context();
    let mut forged = real.clone().into_bytes();
    let middle = forged.len() / 2;
    forged[middle] = if forged[middle] == b'A' { b'B' } else { b'A' };
    let forged = String::from_utf8(forged).expect("text");
    let of_another_key = node.read("other").context();
    let long = "A".repeat(60_000);
    for context in ["x", "", "AAAA", "ä", &*long, &real[1..], &*forged, &*of_another_key] {
        let response = node.put("key", &json!({ "value": "harm", "context": context }));
        rejected(&response, 400, "invalid_argument");
    }
    let headers = [("X-Quorate-Context", forged.as_str())];
    rejected(&node.request("DELETE", "/api/v1/data/key", &headers, b""), 400, "invalid_argument");
    let both = [("X-Quorate-Context", real.as_str()), ("Content-Type", "application/json")];
    let body = json!({ "value": 1, "context": "another" }).to_string();
    let message = rejected(&node.request("PUT", "/api/v1/data/key", &both, body.as_bytes()), 400, "invalid_argument");
    assert!(message.contains("different contexts"), "{message}");
    assert_eq!(node.read("key").json()["value"], "kept");
    assert_eq!(node.write("key", &json!("later")).status, 200);
    assert_eq!(node.read("key").json()["value"], "later");
}

#[test]
fn a_repeated_write_with_one_idempotency_key_is_one_write() {
    let single = SingleNode::start(&[]);
    let headers = [("Idempotency-Key", "order-7"), ("Content-Type", "text/plain")];
    let clocks: Vec<Value> = (0..3)
        .map(|_| single.node.request("PUT", "/api/v1/data/key", &headers, b"once").json()["vector_clock"].clone())
        .collect();
    assert_eq!(clocks[0], json!({ "clocks": { "node": 1 } }));
    assert!(clocks.iter().all(|clock| *clock == clocks[0]), "{clocks:?}");
    // A retry after an overwrite must not resurrect the old value.
    assert_eq!(single.node.write("key", &json!("after")).status, 200);
    let late = single.node.request("PUT", "/api/v1/data/key", &headers, b"once");
    assert_eq!((late.status, single.node.read("key").json()["value"].clone()), (200, json!("after")));
    let delete = || single.node.request("DELETE", "/api/v1/data/key", &[("Idempotency-Key", "drop-7")], b"");
    assert_eq!(delete().status, 200);
    assert_eq!(single.node.write("key", &json!("again")).status, 200);
    assert_eq!((delete().status, single.node.read("key").json()["value"].clone()), (200, json!("again")));
    let long = "k".repeat(256);
    let response = single.node.request("PUT", "/api/v1/data/key", &[("Idempotency-Key", &long)], b"x");
    rejected(&response, 400, "invalid_argument");
}

/// Writes with an empty context up to the sibling limit, then merges with the context of a read.
#[test]
fn too_many_siblings_are_rejected_logged_and_merged() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    let nothing = node.read("key").context();
    for number in 0..100 {
        // Each value is written twice; identical siblings are shown once.
        assert_eq!(node.put("key", &json!({ "value": number / 2, "context": nothing })).status, 200);
    }
    let body = node.read("key").json();
    assert_eq!(body["value"], 49);
    let shown: Vec<u64> =
        body["siblings"].as_array().expect("a list").iter().filter_map(|sibling| sibling["value"].as_u64()).collect();
    assert_eq!(shown, (0..50).rev().collect::<Vec<_>>());
    let rejection = node.put("key", &json!({ "value": "more", "context": nothing }));
    assert!(rejected(&rejection, 422, "too_many_siblings").contains("100 siblings"));
    assert_eq!(rejection.json()["error"]["retryable"], false);
    assert_eq!(node.log().matches("clients are writing it without the context of a read").count(), 1, "{}", node.log());
    let raw = node.request("GET", "/api/v1/data/key", &[("Accept", "application/octet-stream")], b"");
    rejected(&raw, 409, "siblings");
    let head = node.request("HEAD", "/api/v1/data/key", &[], b"");
    assert_eq!((head.status, head.header("x-quorate-context")), (200, body["context"].as_str()));
    assert_eq!(node.put("key?merged=true", &json!({ "value": "all", "context": body["context"] })).status, 200);
    assert!(node.read("key").json()["siblings"].is_null());
}

#[test]
fn last_writer_wins_keeps_a_single_value() {
    let single = SingleNode::start(&["--strategy", "session/=lww", "--strategy", "session/kept/=siblings"]);
    let node = &single.node;
    for (key, siblings) in [("session%2F1", None), ("session%2Fkept%2F1", Some(2)), ("cart", Some(2))] {
        let nothing = node.read(key).context();
        for value in ["first", "last"] {
            assert_eq!(node.put(key, &json!({ "value": value, "context": nothing })).status, 200);
        }
        let body = node.read(key).json();
        assert_eq!((&body["value"], body["siblings"].as_array().map(Vec::len)), (&json!("last"), siblings), "{key}");
    }
}

#[test]
fn the_kv_routes_match_the_data_routes() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    // As `curl -d` sends it: JSON with the content type of a form.
    let headers = [("Content-Type", "application/x-www-form-urlencoded")];
    let set = node.request("POST", "/kv/set", &headers, br#"{"key":"a b","value":{"n":1}}"#);
    assert_eq!(set.status, 200, "{set:?}");
    let got = node.get("/kv/get?key=a%20b").json();
    assert_eq!((&got["key"], &got["value"]), (&json!("a b"), &json!({ "n": 1 })));
    assert_eq!(node.get("/kv/stats").json()["keys"], 1);
    assert_eq!(node.request("POST", "/kv/delete?key=a+b", &[], b"").status, 200);
    rejected(&node.get("/kv/get?key=a+b"), 404, "not_found");
    rejected(&node.request("POST", "/kv/delete", &[], b""), 400, "invalid_argument");
    rejected(&node.request("POST", "/kv/set", &[], br#"{"value":1}"#), 400, "invalid_argument");
}

#[test]
fn status_routes_have_the_documented_format() {
    let single = SingleNode::start(&["--zone", "east", "--tag", "rack=7"]);
    let node = &single.node;
    node.write("key", &json!(1));
    let status = node.get("/api/v1/status").json();
    assert_eq!(status["node_id"], "node");
    assert_eq!(status["version"], env!("CARGO_PKG_VERSION"));
    let version = crate::support::run(&mut crate::support::quorate(&["--version"])).stdout;
    let commit = status["commit"].as_str().expect("a commit");
    assert_eq!(String::from_utf8_lossy(&version), format!("quorate {} ({commit})\n", env!("CARGO_PKG_VERSION")));
    assert_eq!(status["cluster"]["id"].as_str().map(str::len), Some(32));
    assert_eq!((&status["cluster"]["size"], &status["cluster"]["alive"]), (&json!(1), &json!(1)));
    let in_effect = json!({ "n": 1, "r": 1, "w": 1 });
    assert_eq!(
        status["replication"],
        json!({ "n": 3, "r": 2, "w": 2, "quorum_available": true, "in_effect": in_effect })
    );
    assert_eq!((&status["storage"]["keys"], &status["storage"]["engine"]), (&json!(1), &json!("lsm")));
    assert_eq!(status["ring"]["virtual_nodes"], 150);
    assert_eq!(node.get("/status").json()["node_id"], "node");
    let gossip = node.get("/gossip/status").json();
    assert_eq!(gossip["gossip_status"]["cluster_size"], 1);
    assert_eq!(gossip["config"]["gossip_interval"], "200ms");
    assert_eq!(gossip["config"]["probe_interval"], "600ms");
    assert_eq!(gossip["config"]["suspicion_timeout"], "3s 600ms");
    let members = node.get("/gossip/members").json();
    assert_eq!((&members["total_members"], &members["alive_members"]), (&json!(1), &json!(1)));
    let me = &members["cluster_members"]["node"];
    assert_eq!((&me["status"], &me["zone"], &me["tags"]), (&json!("alive"), &json!("east"), &json!({ "rack": "7" })));
    assert!(me["last_seen"].as_str().is_some_and(|time| time.ends_with('Z') && time.contains('T')));
    assert!(node.get("/gossip/rumors").json()["rumors"].is_array());
    let event = &node.get("/api/v1/vector-clock").json()["event_log"]["events"][0];
    assert_eq!((&event["type"], &event["key"], &event["value"]), (&json!("put"), &json!("key"), &json!(1)));
    assert_eq!(event["causal_hash"].as_str().map(str::len), Some(32));
    let page = node.get("/");
    assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
    // The dashboard is the playground's document with a marked root element and another script.
    let playground = String::from_utf8(node.get("/playground").body).expect("text");
    assert_eq!(node.get("/playground/").header("location"), Some("../playground"));
    let marked = playground.replacen("<html ", "<html data-live ", 1);
    assert_eq!(String::from_utf8(page.body), Ok(marked.replace("./quorate-web", "./dashboard")));
}

#[test]
fn other_origins_may_frame_the_playground_but_not_the_dashboard() {
    let single = SingleNode::start(&[]);
    for (path, ancestors) in [("/", "frame-ancestors 'none'"), ("/playground", "frame-ancestors *")] {
        let response = single.node.get(path);
        let policy = response.header("content-security-policy").expect("a policy");
        assert!(policy.split("; ").any(|directive| directive == ancestors), "{path}: {policy}");
    }
}

#[test]
fn routing_errors_use_the_standard_error_format() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    rejected(&node.get("/api/v2/data/key"), 404, "not_found");
    rejected(&node.get("/..%2f..%2fetc%2fpasswd"), 404, "not_found");
    let response = node.request("PATCH", "/api/v1/data/key", &[], b"");
    rejected(&response, 405, "method_not_allowed");
    assert!(response.header("allow").is_some_and(|allow| allow.contains("PUT")), "{response:?}");
    rejected(&node.request("DELETE", "/status", &[], b""), 405, "method_not_allowed");
    rejected(&node.get("/internal/peer"), 426, "upgrade_required");
    let page = [("Origin", "http://example.org")];
    rejected(&node.request("POST", "/kv/set", &page, br#"{"key":"k","value":1}"#), 403, "forbidden");
    let nobody = json!({ "address": format!("127.0.0.1:{}", crate::support::free_port()) });
    rejected(&node.post("/gossip/join", &nobody), 504, "timeout");
    rejected(&node.post("/gossip/join", &json!({ "address": "nowhere" })), 400, "invalid_argument");
}

#[test]
fn the_openapi_document_covers_every_route() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    let response = node.get("/openapi.json?all=true");
    assert_eq!((response.status, response.header("content-type")), (200, Some("application/json")));
    let document = response.json();
    assert_eq!((&document["openapi"], &document["info"]["title"]), (&json!("3.1.0"), &json!("Quorate")));
    let paths = document["paths"].as_object().expect("paths");
    for (path, operations) in paths {
        // The router's `Allow` header lists the methods of a path.
        let routed = node.request("OPTIONS", &path.replace("{key}", "k").replace("{node}", "n"), &[], b"");
        rejected(&routed, 405, "method_not_allowed");
        let methods = routed.header("allow").expect("a list").to_ascii_lowercase();
        let mut routed: Vec<&str> = methods.split(',').map(str::trim).filter(|method| *method != "head").collect();
        let mut described: Vec<&str> = operations.as_object().expect("operations").keys().map(String::as_str).collect();
        routed.sort_unstable();
        described.sort_unstable();
        assert_eq!(described, routed, "{path}");
    }
    for path in [
        "/api/v1/data/{key}",
        "/api/v1/status",
        "/status",
        "/api/v1/cluster/health",
        "/api/v1/ring",
        "/api/v1/vector-clock",
        "/api/v1/merkle-tree",
        "/api/v1/merkle-tree/compare/{node}",
        "/debug/pprof/profile",
        "/gossip/status",
        "/gossip/members",
        "/gossip/rumors",
        "/gossip/join",
        "/gossip/leave",
        "/gossip/event",
        "/gossip/events",
        "/gossip/query",
        "/api/v1/cluster/members",
        "/health",
        "/ready",
        "/metrics",
        "/kv/set",
        "/kv/get",
        "/kv/delete",
        "/kv/stats",
        "/ws",
        "/openapi.json",
        "/",
        "/playground",
    ] {
        assert!(paths.contains_key(path), "{path} is documented");
    }
    let put = &document["paths"]["/api/v1/data/{key}"]["put"];
    let names: Vec<&Value> = put["parameters"].as_array().expect("a list").iter().map(|one| &one["name"]).collect();
    for name in ["key", "w", "pw", "sloppy", "timeout_ms", "X-Quorate-Context", "Idempotency-Key"] {
        assert!(names.contains(&&json!(name)), "{name} in {names:?}");
    }
    assert_eq!(put["x-role"], "write");
}

/// Returns the places in which a value differs from a schema of the document. An undeclared field is a difference.
fn mismatches(document: &Value, schema: &Value, found: &Value, place: &str) -> Vec<String> {
    if let Some(path) = schema["$ref"].as_str() {
        return mismatches(document, document.pointer(&path[1..]).expect(path), found, place);
    }
    let fits = match (schema.get("oneOf").unwrap_or_else(|| &schema["anyOf"]), &schema["type"]) {
        (Value::Array(choices), _) => choices.iter().any(|one| mismatches(document, one, found, place).is_empty()),
        (_, Value::Null) => !schema.is_null(),
        (_, kinds) => kinds.to_string().contains(match found {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(number) if number.is_i64() && kinds.to_string().contains("integer") => "integer",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        }),
    };
    if !fits || schema["type"].is_null() {
        return (!fits).then(|| format!("{place} is {found}")).into_iter().collect();
    }
    let items = found.as_array().into_iter().flatten();
    let items = items.flat_map(|item| mismatches(document, &schema["items"], item, place));
    let fields = found.as_object().into_iter().flatten().flat_map(|(name, field)| {
        let own = schema["properties"].get(name).unwrap_or_else(|| &schema["additionalProperties"]);
        mismatches(document, own, field, &format!("{place}/{name}"))
    });
    let required = schema["required"].as_array().filter(|_| found.is_object()).into_iter().flatten();
    let missing = required.filter_map(Value::as_str).filter(|name| found.get(name).is_none());
    items.chain(fields).chain(missing.map(|name| format!("{place}/{name} is missing"))).collect()
}

#[test]
fn responses_match_their_openapi_schemas() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    assert_eq!(node.write("k", &json!({ "any": ["json"] })).status, 200);
    eventually("strong keys are served", TIMEOUT, || {
        let json = [("Content-Type", "application/json")];
        let put = node.request("PUT", "/api/v1/strong/data/k", &json, br#"{ "value": 1 }"#);
        (put.status == 200).then_some(())
    });
    let list = [("Content-Type", "application/x-redis-list")];
    assert_eq!(node.request("PUT", "/api/v1/strong/data/list", &list, b"*1\r\n$1\r\na\r\n").status, 200);
    let enable = ["layout", "apply", "--feed-retention", "1h", "--yes"];
    node.cli(&enable).expect("the feed is enabled");
    let since = eventually("the feed is served", TIMEOUT, || {
        let page = node.get("/api/v1/changes?since=now").json();
        Some(format!("?since={}", page["cursor"].as_str()?))
    });
    node.write("changed", &json!(1));
    let document = node.get("/openapi.json?all=true").json();
    let schema = |path: &str, method: &str, status: &str| {
        document["paths"][path][method]["responses"][status]["content"]["application/json"]["schema"].clone()
    };
    let check = |path: &str, method: &str, status: &str, response: &Response| {
        assert_eq!(response.status.to_string(), status, "{method} {path}: {response:?}");
        let schema = schema(path, method, status);
        assert!(schema["$ref"].is_string(), "{method} {path} is not described");
        assert_eq!(mismatches(&document, &schema, &response.json(), ""), Vec::<String>::new(), "{method} {path}");
    };
    for (path, operations) in document["paths"].as_object().expect("paths") {
        let has_other_type = schema(path, "get", "200").is_null();
        if operations.get("get").is_none() || has_other_type || path == "/openapi.json" || path.ends_with("{node}") {
            continue;
        }
        let takes_key = path == "/kv/get" || path == "/api/v1/ring" || path.starts_with("/api/v1/replicas");
        let query = if path == "/api/v1/changes" { &since } else { ["", "?key=k"][usize::from(takes_key)] };
        let key = if path.starts_with("/api/v1/strong/collection") { "list" } else { "k" };
        check(path, "get", "200", &node.get(&format!("{}{query}", path.replace("{key}", key))));
    }
    for (path, status, body) in [
        ("/kv/set", "200", json!({ "key": "k", "value": 2 })),
        ("/kv/delete", "200", json!({ "key": "k" })),
        ("/api/v1/batch", "200", json!({ "operations": [{ "get": "k" }, { "put": "k", "value": 2 }] })),
        ("/api/v1/strong/transaction", "200", json!({ "then": [{ "add": "k" }, { "get": "k" }] })),
        ("/gossip/event", "202", json!({ "name": "deployed", "payload": 7 })),
        ("/gossip/query", "200", json!({ "name": "who" })),
        ("/api/v1/layout/plan", "200", json!({ "weight": { node.id.clone(): 2 } })),
    ] {
        check(path, "post", status, &node.post(path, &body));
    }
    check("/api/v1/keys", "get", "200", &node.get("/api/v1/keys?values=true"));
    check("/api/v1/keys", "get", "200", &node.get("/api/v1/keys?summary=true"));
    check("/api/v1/merkle-tree", "get", "200", &node.get("/api/v1/merkle-tree?shared_with=node"));
    check("/api/v1/data/{key}", "put", "200", &node.write("k", &json!(1)));
    check("/api/v1/data/{key}", "delete", "200", &node.request("DELETE", "/api/v1/data/k", &[], b""));
}

#[test]
fn bytes_that_are_not_http_are_harmless() {
    let single = SingleNode::start(&[]);
    let port = single.node.port;
    let long_head = format!("GET / HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n", "x".repeat(1_000_000));
    for bytes in [&b"\x16\x03\x01\x02\x00\x01"[..], b"GET", b"\r\n\r\n\r\n", &[0; 100_000], long_head.as_bytes()] {
        // The server may respond or close the connection; both occur.
        let _ = send_bytes(port, bytes);
    }
}

/// Opens a peer connection that supports a range of cluster versions, and returns it once the server has accepted the
/// upgrade.
pub(crate) fn peer_connection(port: u16, versions: &str) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("connects");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("sets");
    let head = format!(
        "GET /internal/peer HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: quorate/1\r\n\
                Quorate-Speaks: {versions}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).expect("writes");
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).expect("a response");
        response.push(byte[0]);
    }
    assert!(response.starts_with(b"HTTP/1.1 101"), "{}", String::from_utf8_lossy(&response));
    stream
}

pub(crate) fn framed(content: &[u8]) -> Vec<u8> {
    let mut frame = u32::try_from(content.len()).expect("short").to_be_bytes().to_vec();
    frame.extend(content);
    frame
}

/// Reads until the server closes the connection. It resets the connection if it leaves bytes unread.
#[track_caller]
pub(crate) fn read_until_closed(mut stream: TcpStream) -> String {
    let mut rest = Vec::new();
    if let Err(error) = stream.read_to_end(&mut rest) {
        assert!(matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted), "{error}");
    }
    String::from_utf8_lossy(&rest).into_owned()
}

#[test]
fn a_misbehaving_peer_is_disconnected_with_a_reason_where_possible() {
    let single = SingleNode::start(&[]);
    let node = &single.node;
    let send = |bytes: &[u8]| {
        let mut stream = peer_connection(node.port, "18-999");
        stream.write_all(bytes).expect("writes");
        stream
    };
    read_until_closed(send(&framed(b"nonsense")));
    read_until_closed(send(&[255; 64]));
    let response = read_until_closed(send(&framed(&[0, 9, 1, 2, 3])));
    assert!(response.contains("version 9") && response.contains("version 2"), "{response}");
    let truncated = send(&[0, 0, 0, 200, 1]);
    truncated.shutdown(Shutdown::Write).expect("the server waits for the rest of the frame");
    read_until_closed(truncated);
    // A valid handshake, then an invalid message.
    let hello = hello_of_stranger();
    // The last two address a shard and the strong keys, whose own threads detect that the rest is malformed.
    let malformed = [&[255; 1_000][..], &[0, 0, 0, 0], &[0, 0, 0, 1, 5, 127], &[0, 0, 0, 2, 127]].map(framed);
    for message in malformed.into_iter().chain([u32::MAX.to_be_bytes().to_vec()]) {
        let mut stream = send(&framed(&hello));
        let mut length = [0; 4];
        stream.read_exact(&mut length).expect("a handshake");
        stream.write_all(&message).expect("writes");
        read_until_closed(stream);
    }
    eventually("the malformed messages are counted", TIMEOUT, || {
        (node.get("/status").json()["messages"]["malformed"].as_u64() >= Some(4)).then_some(())
    });
    assert!(node.log().matches("stranger sent a malformed message").count() == 1, "{}", node.log());
}

/// Returns a valid handshake frame: version 2; cluster, node, instance, address, lane, nonce, no secret.
pub(crate) fn hello_of_stranger() -> Vec<u8> {
    let mut hello = vec![0, 2];
    for text in ["quorate", "stranger"] {
        hello.push(u8::try_from(text.len()).expect("short"));
        hello.extend(text.as_bytes());
    }
    hello.push(7);
    hello.extend(b"\x0b127.0.0.1:1");
    hello.extend([0; 34]);
    hello
}

#[test]
fn a_node_with_gossip_disabled_rejects_peers() {
    let single = SingleNode::start(&["--gossip", "false"]);
    let headers = [("Connection", "upgrade"), ("Upgrade", "quorate/1")];
    rejected(&single.node.request("GET", "/internal/peer", &headers, b""), 403, "forbidden");
    rejected(&single.node.post("/gossip/join", &json!({ "address": "127.0.0.1:1" })), 409, "conflict");
}

#[test]
fn many_idle_connections_do_not_block_requests() {
    let single = SingleNode::start(&[]);
    let idle: Vec<TcpStream> =
        (0..600).map(|_| TcpStream::connect(("127.0.0.1", single.node.port)).expect("connects")).collect();
    for number in 0..20 {
        assert_eq!(single.node.write("key", &json!(number)).status, 200);
    }
    drop(idle);
}

#[test]
fn shutdown_rejects_new_requests_and_finishes_those_in_flight() {
    let root = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(root.path(), "node", &[]);
    node.start(&[]);
    node.wait_ready();
    let mut slow = TcpStream::connect(("127.0.0.1", node.port)).expect("connects");
    slow.set_read_timeout(Some(Duration::from_secs(20))).expect("sets");
    let head = "PUT /api/v1/data/slow HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 8\r\n\r\nhalf";
    slow.write_all(head.as_bytes()).expect("writes");
    // The count includes the slow request and the status request itself.
    eventually("the request is in flight", TIMEOUT, || {
        (node.get("/status").json()["requests"]["http"] == json!(2)).then_some(())
    });
    node.send_sigterm();
    eventually("new requests are rejected", Duration::from_secs(5), || {
        (node.get("/status").code() == "shutting_down").then_some(())
    });
    rejected(&node.write("late", &json!(1)), 503, "shutting_down");
    slow.write_all(b"done").expect("writes");
    let mut response = String::new();
    slow.read_to_string(&mut response).expect("a response");
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert_eq!(node.wait_exit().code(), Some(0));
    node.start(&[]);
    node.wait_ready();
    let raw = node.request("GET", "/api/v1/data/slow", &[("Accept", "application/octet-stream")], b"");
    assert_eq!(raw.body, b"halfdone");
    assert_eq!(node.read("late").status, 404);
}
