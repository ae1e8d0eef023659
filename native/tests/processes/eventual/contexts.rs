//! What a context lets its next write do: replace siblings only after a merge, and never succeed without effect.

use quorate::Client;
use quorate::client::{ErrorKind, WriteOptions};
use serde_json::{Value, json};

use crate::support::{Cluster, Node, wait_until};

const BATCH: &str = "/api/v1/batch";

/// Gives a key two values.
fn write_siblings(node: &Node, key: &str) {
    let context = node.write(key, &json!("base")).context();
    for value in ["milk", "eggs"] {
        assert_eq!(node.put(key, &json!({ "value": value, "context": context })).status, 200);
    }
}

fn batch_result(node: &Node, operation: &Value) -> Value {
    node.post(BATCH, &json!({ "operations": [operation] })).json()["results"][0].take()
}

#[test]
fn a_put_replaces_siblings_only_if_it_says_that_it_has_merged_them() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    super::changes::retain(&cluster, "1h");
    let cursor = node.get("/api/v1/changes?since=now").json()["cursor"].take();
    write_siblings(node, "cart");
    let raw = node.request("GET", "/api/v1/data/cart", &[("Accept", "application/octet-stream")], b"");
    let feed = format!("/api/v1/changes?wait_ms=30000&since={}", cursor.as_str().expect("a cursor"));
    wait_until("the feed has both values", || node.get(&feed).json()["changes"][0]["values"][1].is_object());
    for context in [
        node.read("cart").json()["context"].take(),
        json!(raw.header("x-quorate-context")),
        node.get("/kv/get?key=cart").json()["context"].take(),
        batch_result(node, &json!({ "get": "cart" }))["context"].take(),
        node.get("/api/v1/keys?values=true").json()["keys"][0]["context"].take(),
        node.get("/api/v1/keys?values=true&order=key").json()["keys"][0]["context"].take(),
        node.get(&feed).json()["changes"][0]["context"].take(),
    ] {
        let header = [("X-Quorate-Context", context.as_str().expect("a context"))];
        for response in [
            node.put("cart", &json!({ "value": "tea", "context": context })),
            node.request("PUT", "/api/v1/data/cart?merged=false", &header, b"tea"),
            node.post("/kv/set", &json!({ "key": "cart", "value": "tea", "context": context })),
        ] {
            assert_eq!((response.status, response.code().as_str()), (409, "siblings"), "{response:?}");
            assert!(response.message().contains("?merged=true"), "{response:?}");
            assert_eq!(response.json()["error"]["may_have_taken_effect"], false);
        }
        assert_eq!(batch_result(node, &json!({ "put": "cart", "value": "tea", "context": context }))["status"], 409);
    }
    assert_eq!(node.put("cart", &node.read("cart").json()).status, 409, "the read is sent back");
    assert_eq!(node.read("cart").json()["siblings"].as_array().map(Vec::len), Some(2), "nothing was changed");

    let merges: [&dyn Fn(String); 4] = [
        &|context| _ = node.put("cart?merged=true", &json!({ "value": "both", "context": context })),
        &|context| _ = node.post("/kv/set?merged=true", &json!({ "key": "cart", "value": "both", "context": context })),
        &|context| {
            _ = batch_result(node, &json!({ "put": "cart", "value": "both", "context": context, "merged": true }));
        },
        &|context| _ = node.cli(&["put", "cart", "both", "--context", &context]),
    ];
    for merge in merges {
        write_siblings(node, "cart");
        merge(node.read("cart").context());
        let read = node.read("cart").json();
        assert_eq!((&read["value"], read.get("siblings")), (&json!("both"), None));
        assert_eq!(node.put("cart", &read).status, 200, "one value needs no flag");
    }
    write_siblings(node, "cart");
    node.post("/kv/delete", &json!({ "key": "cart", "context": node.read("cart").context() }));
    assert_eq!(node.read("cart").status, 404, "a delete needs no flag");
}

#[tokio::test]
async fn the_client_shows_no_sibling_as_the_value_and_sends_the_flag_itself() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let client = Client::connect([node.address()]).await.expect("connects");
    for is_batch in [false, true] {
        write_siblings(node, "cart");
        let found = client.get("cart").await.expect("read");
        assert_eq!(found.value().map_err(|error| error.kind()), Err(ErrorKind::Siblings));
        assert_eq!(client.get_counter("cart").await.map_err(|error| error.kind()), Err(ErrorKind::Siblings));
        let context = Some(found.context);
        let written = if is_batch {
            client.put_many_with([("cart", "both", context)], WriteOptions::default()).await.remove(0)
        } else {
            client.put_with("cart", "both", WriteOptions { context, ..WriteOptions::default() }).await
        };
        written.expect("merged");
        assert_eq!(client.get("cart").await.expect("read").values, ["both".into()]);
    }
}

#[test]
fn a_change_that_does_not_return_the_value_returns_no_context() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    node.write("login", &json!("ada"));
    // The first and the last have no effect.
    for change in
        [json!({ "ttl_s": null }), json!({ "ttl_s": 600 }), json!({ "ttl_s": null }), json!({ "ttl_s": null })]
    {
        let response = node.post("/api/v1/data/login", &change);
        assert_eq!((response.status, response.header("x-quorate-context")), (200, None), "{change}");
        assert_eq!(response.json().get("context"), None, "{change}");
        let result = batch_result(node, &json!({ "post": "login", "change": change }));
        assert_eq!(
            (&result["status"], result.get("context"), result["body"].get("context")),
            (&json!(200), None, None)
        );
    }
    let as_rust_client = node.request("POST", "/api/v1/data/login?ttl_s=600", &[("X-Quorate-Layout", "1")], b"");
    assert_eq!(as_rust_client.json()["context"], "", "the client of 0.3.0 needs the field");

    assert_eq!(node.request("DELETE", "/api/v1/data/login", &[("X-Quorate-Context", "")], b"").status, 400);
    assert_eq!(batch_result(node, &json!({ "delete": "login", "context": "" }))["status"], 400);
    node.cli(&["delete", "login", "--context", ""]).expect_err("rejected");
    assert_eq!(node.post("/kv/delete", &json!({ "key": "login", "context": null })).status, 200);
    assert_eq!(node.read("login").status, 404, "a delete without a context removes the value");
}
