//! Diagnostics: request ids in the logs of all nodes, CPU profiles, and Merkle tree comparison.

use crate::support::{Cluster, Node, TIMEOUT, wait_until};
use serde_json::json;

/// Returns the lines of a node's log that mention a request id.
fn lines(node: &Node, request: &str) -> Vec<String> {
    node.log().lines().filter(|line| line.contains(request)).map(str::to_owned).collect()
}

#[test]
fn a_request_has_the_same_id_in_every_log_and_in_the_response() {
    let cluster = Cluster::start_with(4, &[], |node| node.log_filter = "quorate=debug");
    let ring = cluster.nodes[0].get("/api/v1/ring?key=cart").json();
    let replicas: Vec<&str> =
        ring["replicas"].as_array().expect("a list").iter().filter_map(|id| id.as_str()).collect();
    let non_owner = cluster
        .nodes
        .iter()
        .find(|node| !replicas.contains(&node.id.as_str()))
        .expect("one of four nodes is not an owner");

    let written = non_owner.write("cart", &json!("milk"));
    let request_id = written.header("x-request-id").expect("a request id").to_owned();
    assert!(request_id.len() == 16 && request_id.bytes().all(|byte| byte.is_ascii_hexdigit()), "{request_id}");
    assert!(
        lines(non_owner, &request_id).iter().any(|line| line.contains("put \"cart\": done")),
        "{}",
        non_owner.log()
    );
    for node in cluster.nodes.iter().filter(|node| node.id != non_owner.id) {
        wait_until("each replica logs the request id", || {
            lines(node, &request_id).iter().any(|line| line.contains("\"cart\""))
        });
    }

    let given = [("X-Request-Id", "550e8400-e29b-41d4-a716-446655440000")];
    let read = cluster.nodes[0].request("GET", "/api/v1/data/cart", &given, b"");
    assert_eq!(read.header("x-request-id"), Some("550e8400e29b41d4"));
    let rejected = cluster.nodes[0].request("GET", "/api/v1/data/cart?r=9", &given, b"");
    assert_eq!((rejected.status, rejected.header("x-request-id")), (400, Some("550e8400e29b41d4")));
}

#[test]
fn the_index_lists_the_available_profiles() {
    let cluster = Cluster::start(1, &["--storage", "memory"]);
    let index = cluster.nodes[0].get("/debug/pprof");
    assert!(index.status == 200 && String::from_utf8_lossy(&index.body).contains("/debug/pprof/profile"), "{index:?}");
    assert_eq!(cluster.nodes[0].get("/debug/pprof/").header("location"), Some("../pprof"));
}

#[test]
fn a_cpu_profile_contains_function_and_thread_names() {
    let cluster = Cluster::start(1, &["--storage", "memory"]);
    let node = &cluster.nodes[0];
    let profile = std::thread::scope(|scope| {
        let profile = scope.spawn(|| node.get("/debug/pprof/profile?seconds=2"));
        while !profile.is_finished() {
            node.write("busy", &json!(1));
        }
        profile.join().expect("a response")
    });
    assert_eq!(profile.status, 200, "{profile:?}");
    // Function names appear verbatim in the profile.
    let names = String::from_utf8_lossy(&profile.body);
    assert!(names.contains("quorate_core::shard") && names.contains("loop-"), "{} bytes", profile.body.len());
    for seconds in ["0", "61", "x"] {
        assert_eq!(node.get(&format!("/debug/pprof/profile?seconds={seconds}")).code(), "invalid_argument");
    }
}

#[test]
fn merkle_trees_are_shown_and_compared_between_nodes() {
    let mut cluster = Cluster::start(3, &[]);
    for number in 0..30 {
        let path = format!("/api/v1/data/key-{number}?w=all");
        assert_eq!(cluster.nodes[0].request("PUT", &path, &[], b"value").status, 200);
    }
    let tree = |node: &Node, query: &str| node.get(&format!("/api/v1/merkle-tree{query}")).json();
    let [one, two] = [0, 1].map(|index| tree(&cluster.nodes[index], "?depth=3"));
    assert_eq!((&one["keys"], &one["digest"]), (&json!(30), &two["digest"]));
    let halves =
        ["0", "1", "2", "3", "4", "5", "6", "7"].map(|digit| tree(&cluster.nodes[0], &format!("?prefix={digit}")));
    let keys = halves.iter().map(|half| half["keys"].as_u64().expect("a number")).sum::<u64>();
    assert!((1..30).contains(&keys), "{keys} keys in the first half");
    let first = &two["trees"][0];
    let shared = tree(&cluster.nodes[0], &format!("?node=node-2&shared_with=node-3&slice={}&depth=3", first["slice"]));
    assert_eq!((&shared["node_id"], &shared["trees"]), (&json!("node-2"), &json!([first])));
    for query in ["?slice=0", "?shared_with=node-2&slice=64", "?node=node-2&shared_with=node-3&below=x"] {
        assert_eq!(tree(&cluster.nodes[0], query)["error"]["code"], "invalid_argument", "{query}");
    }

    let compared = |node: &Node, other: &str| node.get(&format!("/api/v1/merkle-tree/compare/{other}")).json();
    let same = compared(&cluster.nodes[0], "node-2");
    assert_eq!((&same["identical"], &same["differing_keys"]), (&json!(true), &json!([])), "{same}");
    assert!(same["bytes_exchanged"].as_u64() > Some(0));

    cluster.nodes[2].kill();
    cluster.nodes[0].wait_status("node-3", "dead", TIMEOUT);
    let away = compared(&cluster.nodes[0], "node-3");
    assert_eq!(away["error"]["code"], "not_ready", "{away}");
    // There is no fallback node, so node-3 lacks this write until the next anti-entropy round.
    assert_eq!(cluster.nodes[0].write("missed", &json!(1)).status, 200);
    cluster.restart(2);
    let differs = compared(&cluster.nodes[2], "node-1");
    assert_eq!((&differs["identical"], &differs["differing_keys"]), (&json!(false), &json!(["missed"])), "{differs}");
    assert_eq!(differs["differing_ranges"].as_array().map(Vec::len), Some(1));
    for (other, code) in [("node-1", "invalid_argument"), ("nobody", "not_found")] {
        assert_eq!(compared(&cluster.nodes[0], other)["error"]["code"], code);
    }
}
