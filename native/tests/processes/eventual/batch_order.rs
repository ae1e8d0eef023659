//! The operations of a batch on one key run in order.

use quorate::Client;
use quorate::client::{Change, Value as ClientValue};
use serde_json::{Value, json};

use crate::support::{Cluster, Node};

fn results(node: &Node, query: &str, operations: &[Value]) -> Vec<Value> {
    let response = node.post(&format!("/api/v1/batch{query}"), &json!({ "operations": operations }));
    serde_json::from_value(response.json()["results"].take()).expect("results")
}

#[test]
fn each_operation_sees_the_earlier_ones_on_its_key() {
    // The contacted node owns some of the keys, and forwards the others.
    let cluster = Cluster::settled(4);
    let mut operations = Vec::new();
    let mut expected = Vec::new();
    for key in (0..20).map(|number| format!("key-{number}")) {
        for (operation, status, value) in [
            (json!({ "get": key }), 404, Value::Null),
            (json!({ "put": key, "value": "first" }), 200, json!("first")),
            (json!({ "get": key }), 200, json!("first")),
            (json!({ "put": key, "value": 10 }), 200, json!(10)),
            (json!({ "post": key, "change": { "insert": ["x"] } }), 409, Value::Null),
            (json!({ "post": key, "change": { "add": 1 } }), 200, json!(11)),
            (json!({ "post": key, "change": { "add": 2 } }), 200, json!(13)),
            (json!({ "post": key, "change": { "add": 3 } }), 200, json!(16)),
            (json!({ "get": key }), 200, json!(16)),
            (json!({ "delete": key }), 200, Value::Null),
            (json!({ "get": key }), 404, Value::Null),
        ] {
            operations.push(operation);
            expected.push((json!(status), value));
        }
    }
    let results = results(&cluster.nodes[0], "?timeout_ms=30000", &operations);
    let found: Vec<_> = results.iter().map(|one| (one["status"].clone(), one["body"]["value"].clone())).collect();
    assert_eq!(found, expected);
}

#[test]
fn nothing_follows_a_write_with_an_unknown_outcome_on_its_key() {
    let mut cluster = Cluster::settled(3);
    let context = cluster.nodes[0].write("k", &json!(0)).context();
    cluster.nodes[2].kill();
    let node = &cluster.nodes[0];
    let operations = [
        json!({ "put": "k", "value": 1, "context": context }),
        json!({ "put": "k", "value": 2 }),
        json!({ "get": "k" }),
        json!({ "get": "other" }),
    ];
    let results = results(node, "?w=3&timeout_ms=2000", &operations);
    assert_eq!(results[0]["body"]["error"]["may_have_taken_effect"], true, "{results:?}");
    for result in &results[1..3] {
        let error = &result["body"]["error"];
        assert_eq!((&result["status"], &error["code"]), (&json!(424), &json!("skipped")), "{result}");
        assert_eq!((&error["retryable"], &error["may_have_taken_effect"]), (&json!(true), &json!(false)));
    }
    assert_eq!(results[3]["status"], 404, "other keys are not affected");
    assert_ne!(node.read("k").json()["value"], 2, "the second put was not executed");
}

#[tokio::test]
async fn the_client_keeps_the_order_of_a_key_across_its_requests() {
    let cluster = Cluster::start(1, &[]);
    let client = Client::connect([cluster.nodes[0].address()]).await.expect("connects");
    // The large value is sent alone, between two batches.
    let values = ["first".into(), ClientValue::from(vec![7; 600_000]), "last".into()];
    for written in client.put_many(values.map(|value| ("k", value))).await {
        written.expect("written");
    }
    assert_eq!(client.get("k").await.expect("read").values, ["last".into()]);

    let changed = client.change_many((0..600).map(|_| ("n", Change::increment(1)))).await;
    let sum = |changed: quorate::client::Changed| changed.value.expect("a counter").parse().expect("a number");
    let sums: Vec<u32> = changed.into_iter().map(|changed| sum(changed.expect("added"))).collect();
    assert_eq!(sums, Vec::from_iter(1..=600));
}
