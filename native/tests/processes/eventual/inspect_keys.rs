//! The routes that describe keys without returning their values: summaries in listings, and the state of replicas.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Cluster, wait_until};

/// Returns the keys of all pages. On a busy machine, a page ends early.
fn whole_listing(node: &crate::support::Node, path: &str) -> Value {
    let mut page = node.get(path).json();
    let mut keys = Vec::new();
    loop {
        keys.append(page["keys"].as_array_mut().expect("a page"));
        let Some(after) = page["after"].as_str() else { return keys.into() };
        page = node.get(&format!("{path}&after={after}")).json();
    }
}

#[test]
fn a_summary_describes_values_without_returning_them() {
    let cluster = Cluster::settled(1);
    let node = &cluster.nodes[0];
    for (data, list) in [("data", "keys?summary=true&"), ("strong/data", "strong/keys?")] {
        let path = format!("/api/v1/{data}/image?ttl_s=3600");
        wait_until("the write succeeds", || {
            node.request("PUT", &path, &[("Content-Type", "image/png")], &[0xff; 5_000]).status == 200
        });
        let mut listed = whole_listing(node, &format!("/api/v1/{list}prefix=im"));
        assert!(listed[0]["ttl_s"].take().as_u64().is_some_and(|left| left > 3_000), "{list}");
        let expected =
            json!({ "key": "image", "value_count": 1, "bytes": 5_000, "content_type": "image/png", "ttl_s": null });
        assert_eq!(listed, json!([expected]), "{list}");
    }
    let context = node.read("cart").json()["context"].take();
    for value in [1, 22] {
        node.put("cart", &json!({ "value": value, "context": context }));
    }
    let cart = whole_listing(node, "/api/v1/keys?summary=true&prefix=cart")[0].take();
    assert_eq!((&cart["value_count"], &cart["bytes"]), (&json!(2), &json!(3)));
    assert_eq!(node.get("/api/v1/keys?summary=true&values=true").status, 400);
}

#[test]
fn each_replica_reports_its_version_and_a_dead_one_is_unknown() {
    let mut cluster = Cluster::settled(3);
    cluster.nodes[0].write("cart", &json!("milk"));
    let replicas = |cluster: &Cluster| -> Vec<Value> {
        let response = cluster.nodes[0].get("/api/v1/replicas?key=cart").json();
        assert_eq!(response["strategy"], "siblings");
        response["replicas"].as_array().expect("a list").clone()
    };
    wait_until("all three hold the value", || {
        replicas(&cluster).iter().filter(|replica| replica["state"] == "up_to_date" && replica["values"] == 1).count()
            == 3
    });
    let dead = cluster.nodes[2].id.clone();
    cluster.nodes[2].kill();
    cluster.nodes[0].wait_status(&dead, "dead", Duration::from_secs(60));
    let replica = replicas(&cluster).into_iter().find(|replica| replica["node_id"] == dead.as_str()).expect("an owner");
    assert_eq!((&replica["state"], &replica["error"]), (&json!("unknown"), &json!("declared dead")));
    assert!(replica.get("vector_clock").is_none() && replica.get("values").is_none(), "{replica}");
}
