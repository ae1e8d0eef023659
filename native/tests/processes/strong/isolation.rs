//! Strong keys belong to their cluster, and idempotency keys to their caller.

use serde_json::{Value, json};

use crate::support::http::Response;
use crate::support::{Node, TIMEOUT, eventually, write_file};

const KEY: &str = "/api/v1/strong/data/key";

#[test]
fn a_node_with_only_strong_keys_keeps_them_when_it_meets_an_empty_one() {
    let root = tempfile::tempdir().expect("a directory");
    let [mut holder, empty] = ["holder", "empty"].map(|id| Node::started(root.path(), id, &[]));
    let json = [("Content-Type", "application/json")];
    assert_eq!(holder.request("PUT", KEY, &json, br#"{"value": "kept"}"#).status, 200);
    holder.kill();
    holder.start(&[empty.address()]);
    eventually("both nodes vote", TIMEOUT, || {
        let members = empty.get("/api/v1/strong/status").json()["seats"].as_array()?.clone();
        (members.iter().filter(|member| member["votes"] == true).count() == 2).then_some(())
    });
    for node in [&holder, &empty] {
        assert_eq!(node.get(KEY).json()["value"], "kept");
    }
}

#[test]
fn an_idempotency_key_belongs_to_one_token_and_one_request() {
    let root = tempfile::tempdir().expect("a directory");
    let [one, other] = ["one-token-0123456789", "other-token-0123456789"];
    let file = write_file(&root, "tokens", &format!("write {one}\nwrite {other}\n"));
    let node = Node::started(root.path(), "node", &["--tokens-file", &file]);
    let send = |scheme: &str, token: &str, step: Value| -> Response {
        let token = format!("{scheme} {token}");
        let headers =
            [("Authorization", &*token), ("Idempotency-Key", "order-1"), ("Content-Type", "application/json")];
        node.request("POST", "/api/v1/strong/transaction", &headers, json!({ "then": [step] }).to_string().as_bytes())
    };
    let sum = |scheme, token| send(scheme, token, json!({ "add": "counter" })).json()["results"][0]["sum"].clone();
    assert_eq!([sum("Bearer", one), sum("Bearer", other), sum("bearer", one)], [1, 2, 1]);
    let reused = send("Bearer", one, json!({ "add": "another" }));
    assert_eq!((reused.status, reused.code()), (400, "invalid_argument".into()));
    assert!(!String::from_utf8_lossy(&reused.body).contains("counter"), "{reused:?}");
}
