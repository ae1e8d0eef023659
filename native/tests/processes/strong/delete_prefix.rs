//! Deletion of strong keys by prefix.

use serde_json::{Value, json};

use crate::support::{Cluster, Node, quorate, run, write_file};

const ADMIN: &str = "admin-token-0123456789";
const SHOP: &str = "shop-token-0123456789";
const READER: &str = "read-token-0123456789";

fn send(node: &Node, token: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
    let headers = [("Authorization", &*format!("Bearer {token}")), ("Content-Type", "application/json")];
    let response = node.request(method, &format!("/api/v1/strong/{path}"), &headers, body.as_bytes());
    (response.status, response.json())
}

#[test]
fn only_keys_with_the_prefix_are_deleted_and_only_with_permission() {
    let root = tempfile::tempdir().expect("a directory");
    let tokens = write_file(&root, "tokens", &format!("admin {ADMIN}\nwrite {SHOP} prefix=shop/\nread {READER}\n"));
    let node = Node::started(root.path(), "node", &["--tokens-file", &tokens]);
    let keys: Vec<String> =
        (0..300).map(|number| format!("shop/{number} ä")).chain(["shop".into(), "shop0".into()]).collect();
    for keys in keys.chunks(128) {
        let puts: Vec<Value> = keys.iter().map(|key| json!({ "put": key, "value": 1 })).collect();
        assert_eq!(send(&node, ADMIN, "POST", "transaction", &json!({ "then": puts }).to_string()).0, 200);
    }
    for (token, query, status) in
        [(ADMIN, "", 400), (READER, "prefix=shop/", 403), (SHOP, "prefix=shop", 403), (SHOP, "all=true", 403)]
    {
        assert_eq!(send(&node, token, "DELETE", &format!("keys?{query}"), "").0, status, "{token} {query}");
    }
    let below_prefix = send(&node, SHOP, "DELETE", "keys?prefix=shop/0&from=a", "");
    assert_eq!(below_prefix, (200, json!({ "deleted": 1, "next": null })));

    let delete = |token, flags: &[&str]| {
        let mut command = quorate(&["strong", "delete", "--endpoint", &node.address(), "--token", token]);
        String::from_utf8(run(command.args(flags).stdin(std::process::Stdio::null())).stdout).expect("text")
    };
    assert_eq!(delete(SHOP, &["--prefix", "shop/"]), "", "nothing is deleted without confirmation");
    assert_eq!(delete(SHOP, &["--prefix", "shop/", "--yes"]), "299 strong keys deleted\n");
    assert_eq!(delete(ADMIN, &["--all", "--yes"]), "2 strong keys deleted\n");
}

#[tokio::test]
async fn more_bytes_are_deleted_than_one_transaction_may_read() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    for number in 0..10 {
        let (path, bytes) =
            (format!("/api/v1/strong/data/large-{number}"), [("Content-Type", "application/octet-stream")]);
        assert_eq!(node.request("PUT", &path, &bytes, &vec![0; 1_000_000]).status, 200);
    }
    let strong = quorate::Client::connect(cluster.addresses()).await.expect("connects").strong();
    assert_eq!(strong.delete_prefix("large-").await.expect("deleted"), 10);
    assert!(strong.list("").next().await.is_none());
}
