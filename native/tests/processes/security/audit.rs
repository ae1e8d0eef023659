//! The audit log has a line for each change and admin action, and no value or token.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use crate::support::{Node, wait_until};

const TOKENS: &str = "admin secret-admin-0123456789 name=ops
write secret-shop-0123456789 name=shop prefix=s
read secret-reader-0123456789";

/// Each request with its token and body, and below it the lines that it adds.
const CASES: &str = r#"
shop PUT /api/v1/data/s1 {"value": "secret"}
  shop put eventual s1 ok
shop GET /api/v1/data/s1
shop PUT /api/v1/data/x {"value": "secret"}
  shop put eventual x forbidden
nobody DELETE /api/v1/data/s1
  delete eventual s1 unauthenticated
reader DELETE /api/v1/strong/data/s1
  token on line 3 delete strong s1 forbidden
shop POST /kv/set {"key": "s\"\n2", "value": "secret"}
  shop put eventual s"\n2 ok
shop POST /api/v1/batch {"operations": [{"get": "s1"}, {"put": "s3", "value": "secret"}, {"delete": "s1"}]}
  shop put eventual s3 ok
  shop delete eventual s1 ok
shop POST /api/v1/data/s7 {"insert": ["secret"]}
  shop change eventual s7 ok
shop POST /api/v1/data/s8 {"ttl_s": 5}
  shop change eventual s8 not_found
reader POST /api/v1/data/s7 {"add": 1}
  token on line 3 change eventual s7 forbidden
shop POST /api/v1/batch {"operations": [{"post": "x", "change": {"add": 1}}, {"post": "s7", "change": {"add": 1}}]}
  shop change eventual x forbidden
  shop change eventual s7 wrong_type
reader POST /api/v1/batch {"operations": [{"get": "s1"}]}
reader POST /api/v1/batch {"operations": [{"delete": "s1"}]}
  token on line 3 delete eventual s1 forbidden
shop POST /api/v1/batch {"operations": [{"get": "x"}, {"delete": "y"}]}
  shop delete eventual y forbidden
shop POST /api/v1/strong/transaction {"then": [{"put": "s"}]}
  shop strong/transaction invalid_argument
shop POST /api/v1/strong/transaction {"then": [{"get": "s"}, {"renew": "s", "ttl_s": 5}]}
  shop renew strong s not_found
shop POST /api/v1/strong/transaction {"then": [{"put": "s4", "value": "secret"}, {"add": "s5"}], "else": [{"delete": "s6"}]}
  shop put strong s4 ok
  shop add strong s5 ok
shop POST /api/v1/strong/transaction {"if": [{"key": "s4", "revision": 0}], "then": [{"delete": "s5"}], "else": [{"delete": "s4"}]}
  shop delete strong s5 precondition_failed
  shop delete strong s4 ok
shop DELETE /api/v1/strong/keys?prefix=s
  shop delete strong s5 {"prefix":"s"} ok
admin DELETE /api/v1/keys?prefix=s3
  ops delete eventual s3 {"prefix":"s3"} ok
admin POST /gossip/event {"name": "deploy", "payload": "secret", "other": "secret"}
  ops gossip/event {"name":"deploy"} invalid_argument
admin POST /gossip/event {"name": "deploy", "payload": "secret"}
  ops gossip/event {"name":"deploy"} ok
admin POST /api/v1/layout/apply {"base": 99, "weight": {"a": 2}}
  ops layout/apply {"base":99,"weight":{"a":2}} conflict
admin POST /api/v1/upgrade/finish
  ops upgrade/finish ok
shop POST /api/v1/upgrade/finish
  shop upgrade/finish forbidden
"#;

fn summary(line: &str) -> String {
    let line: Value = serde_json::from_str(line).expect("JSON");
    assert!(["time", "node", "request_id", "client"].iter().all(|name| line[name].is_string()), "{line}");
    let text = |name: &str| match &line[name] {
        Value::Null => None,
        Value::String(text) => Some(text.replace('\n', "\\n")),
        other => Some(other.to_string()),
    };
    ["who", "action", "keyspace", "key", "parameters", "result"]
        .into_iter()
        .filter_map(text)
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn each_change_and_admin_action_has_one_line() {
    let root = tempfile::tempdir().expect("a directory");
    let [tokens, log] = ["tokens", "audit.jsonl"].map(|name| root.path().join(name).to_str().expect("text").to_owned());
    fs::write(&tokens, TOKENS).expect("writes");
    let node = Node::started(root.path(), "a", &["--tokens-file", &tokens, "--audit-log", &log]);
    let send = |request: &str| {
        let words: Vec<&str> = request.splitn(4, ' ').collect();
        let token = format!("Bearer secret-{}-0123456789", words[0]);
        let headers = [("Authorization", &*token), ("Content-Type", "application/json")];
        node.request(words[1], words[2], &headers, words.get(3).unwrap_or(&"").as_bytes())
    };
    wait_until("strong keys", || send("admin GET /api/v1/strong/list").status == 200);
    let (mut found, mut seen) = (String::from("\n"), 0);
    for request in CASES.lines().filter(|line| !line.is_empty() && !line.starts_with(' ')) {
        let (mut response, mut is_paged) = (send(request), false);
        // On a busy machine, deleting by prefix takes several pages.
        while let Some(after) = response.json()["after"].as_str() {
            response = send(&format!("{request}&after={after}"));
            is_paged = true;
        }
        let text = fs::read_to_string(&log).expect("reads");
        assert!(!text.contains("secret"), "{text}");
        found += &format!("{request}\n");
        let lines = text[seen..].lines().map(|line| format!("  {}\n", summary(line)));
        let is_empty_page = |line: &String| is_paged && line.contains("delete_prefix") && line.ends_with(" ok\n");
        found.extend(lines.filter(|line| !is_empty_page(line)));
        seen = text.len();
    }
    assert_eq!(found, CASES);
    assert_eq!(fs::metadata(&log).expect("exists").permissions().mode() & 0o777, 0o600);
}

#[test]
fn unwritten_lines_are_counted_during_the_failure_and_at_shutdown() {
    let root = tempfile::tempdir().expect("a directory");
    // The main log is on the same full disk.
    let mut node = Node::started(root.path(), "a", &["--audit-log", "/dev/full", "--log-file", "/dev/full"]);
    let puts: Vec<Value> = (0..500).map(|number| json!({"put": format!("{number:01000}"), "value": 1})).collect();
    for _ in 0..8 {
        assert_eq!(node.post("/api/v1/batch", &json!({"operations": puts})).status, 200);
    }
    let [lost, buffered] = ["lost_total", "buffered"].map(|name| node.metric(&format!("quorate_audit_lines_{name}")));
    assert!(lost > 0 && lost + buffered == 4_000, "{lost} lost, {buffered} buffered");
    node.wait_log(&format!("; {lost} lines are lost, and {buffered} are buffered"));
    assert_eq!(node.terminate().code(), Some(0));
    node.wait_log("; 4000 lines are lost, and 0 are buffered");
}
