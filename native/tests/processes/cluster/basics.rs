//! Basic behaviour of a three-node cluster, as a new user would try it.

use std::thread;
use std::time::{Duration, Instant};

use crate::support::{Cluster, Node, START_TIMEOUT, TIMEOUT, eventually, wait_until};
use serde_json::{Value, json};

/// Reads a key and returns its values, sorted.
fn values(node: &Node, key: &str) -> Vec<Value> {
    let response = node.read(key);
    assert_eq!(response.status, 200, "{}", response.message());
    let body = response.json();
    let mut values = match body["siblings"].as_array() {
        Some(siblings) => siblings.iter().map(|sibling| sibling["value"].clone()).collect(),
        None => vec![body["value"].clone()],
    };
    values.sort_by_key(ToString::to_string);
    values
}

fn conflicts(node: &Node) -> Vec<Value> {
    node.get("/api/v1/vector-clock").json()["conflicts"].as_array().expect("a list").clone()
}

#[test]
fn a_write_through_one_node_is_readable_through_all() {
    let cluster = Cluster::start(3, &[]);
    let response = cluster.nodes[0].write("user:123", &json!("John Doe"));
    assert_eq!(response.status, 200);
    let body = response.json();
    assert_eq!(body["key"], "user:123");
    assert_eq!(body["value"], "John Doe");
    assert_eq!(body["replication_result"]["quorum_achieved"], true);
    assert_eq!(body["replication_nodes"].as_array().map(Vec::len), Some(3));
    assert!(body["event_count"].as_u64() >= Some(1) && body["layout_version"].as_u64() >= Some(1));
    assert_eq!(response.header("x-quorate-context"), body["context"].as_str());
    for node in &cluster.nodes {
        assert_eq!(values(node, "user:123"), [json!("John Doe")]);
    }
}

#[test]
fn the_ring_has_150_virtual_nodes_for_each_node_and_names_the_replicas_of_a_key() {
    for count in [2, 3] {
        let cluster = Cluster::start(count, &[]);
        let rings: Vec<Value> = cluster.nodes.iter().map(|node| node.get("/api/v1/ring?key=user:123").json()).collect();
        let ring = &rings[0];
        assert_eq!(ring["virtual_nodes"], 150 * count);
        assert_eq!(ring["tokens"].as_array().map(Vec::len), Some(150 * count));
        assert_eq!(ring["replicas"].as_array().map(Vec::len), Some(count));
        assert_eq!(ring["key"], "user:123");
        for (node, listed) in cluster.nodes.iter().zip(ring["nodes"].as_array().expect("a list")) {
            assert_eq!(listed["node_id"], json!(node.id));
            assert_eq!(listed["address"], json!(node.address()));
            assert_eq!(listed["tokens"], 150);
        }
        assert!(rings.iter().all(|other| other["replicas"] == ring["replicas"] && other["tokens"] == ring["tokens"]));
    }
}

#[test]
fn sequential_writes_through_different_nodes_do_not_conflict() {
    let cluster = Cluster::start(3, &[]);
    for round in 0..10 {
        for node in &cluster.nodes {
            let value = json!(format!("{} in round {round}", node.id));
            assert_eq!(node.write("key", &value).status, 200);
            assert_eq!(values(&cluster.nodes[round % 3], "key"), [value]);
        }
    }
    assert!(cluster.nodes.iter().all(|node| conflicts(node).is_empty()));
}

#[test]
fn concurrent_writes_conflict_and_a_write_with_their_context_resolves_it() {
    let cluster = Cluster::start(3, &[]);
    let [one, two, three] = &cluster.nodes[..] else { unreachable!("three were started") };
    assert_eq!(one.write("key", &json!("base")).status, 200);
    let context = one.read("key").context();
    for (node, value) in [(one, "left"), (two, "right")] {
        assert_eq!(node.put("key", &json!({ "value": value, "context": context })).status, 200);
    }
    for node in &cluster.nodes {
        assert_eq!(values(node, "key"), [json!("left"), json!("right")]);
        wait_until("each owner lists the key", || conflicts(node).len() == 1);
        assert_eq!(conflicts(node)[0]["siblings"], 2);
    }
    let raw = three.request("GET", "/api/v1/data/key", &[("Accept", "application/octet-stream")], b"");
    assert_eq!((raw.status, raw.code().as_str()), (409, "siblings"));
    assert_eq!(raw.json()["error"]["siblings"].as_array().map(Vec::len), Some(2));
    let both = three.read("key").context();
    assert_eq!(three.put("key", &json!({ "value": "both", "context": both, "merged": true })).status, 200);
    for node in &cluster.nodes {
        assert_eq!(values(node, "key"), [json!("both")]);
        wait_until("no owner lists the key", || conflicts(node).is_empty());
    }
}

#[test]
fn a_conflict_is_reported_until_it_is_resolved_or_deleted_through_any_node() {
    let cluster = Cluster::start(3, &[]);
    let [one, two, three] = &cluster.nodes[..] else { unreachable!("three were started") };
    let summary = || one.get("/api/v1/cluster/health").json()["siblings"].as_array().expect("a list").len();
    for key in ["resolved", "deleted"] {
        let context = one.read(key).context();
        for node in [one, two] {
            assert_eq!(node.put(key, &json!({ "value": node.id, "context": context })).status, 200);
        }
    }
    wait_until("a node that saw no request lists both", || conflicts(three).len() == 2);
    assert_eq!(summary(), 2);
    assert_eq!(three.write("resolved", &json!(1)).status, 200);
    assert_eq!(three.request("DELETE", "/api/v1/data/deleted", &[], b"").status, 200);
    wait_until("neither is reported", || summary() == 0 && cluster.nodes.iter().all(|node| conflicts(node).is_empty()));
}

#[test]
fn a_killed_node_is_declared_dead_and_rejoins_with_its_data() {
    let mut cluster = Cluster::start(3, &[]);
    for number in 0..20 {
        assert_eq!(cluster.nodes[1].write(&format!("before-{number}"), &json!(number)).status, 200);
    }
    let kept = |node: &Node| node.get("/status").json()["storage"]["keys"].as_u64();
    wait_until("node-2 has every key", || kept(&cluster.nodes[1]) == Some(20));
    cluster.nodes[1].kill();
    let [one, _, three] = &cluster.nodes[..] else { unreachable!("three were started") };
    let killed_at = Instant::now();
    for number in 0..20 {
        assert_eq!(one.write(&format!("during-{number}"), &json!(number)).status, 200);
        assert_eq!(values(three, &format!("before-{number}")), [json!(number)]);
    }
    for node in [one, three] {
        node.wait_status("node-2", "dead", Duration::from_secs(8).saturating_sub(killed_at.elapsed()));
        assert_eq!(node.member_status("node-2"), ("dead".into(), false));
    }
    assert!(one.log().contains("node-2 dead: "), "one line for the transition");
    for number in 0..20 {
        assert_eq!(values(one, &format!("during-{number}")), [json!(number)]);
    }
    let seed = vec![three.address()];
    let restarted_at = Instant::now();
    cluster.nodes[1].start(&seed);
    for node in [&cluster.nodes[0], &cluster.nodes[2]] {
        node.wait_status("node-2", "alive", Duration::from_secs(3).saturating_sub(restarted_at.elapsed()));
    }
    cluster.nodes[1].wait_ready();
    assert!(kept(&cluster.nodes[1]) >= Some(20));
    for number in 0..20 {
        assert_eq!(values(&cluster.nodes[1], &format!("during-{number}")), [json!(number)]);
    }
}

#[test]
fn a_graceful_shutdown_is_reported_immediately_as_dead_and_stopped() {
    let mut cluster = Cluster::start(3, &[]);
    let stopped_at = Instant::now();
    let status = cluster.nodes[2].terminate();
    assert_eq!(status.code(), Some(0));
    assert!(stopped_at.elapsed() < Duration::from_secs(10));
    for node in &cluster.nodes[..2] {
        eventually(&format!("{} has seen the shutdown", node.id), Duration::from_secs(1), || {
            (node.member_status("node-3") == ("dead".into(), true)).then_some(())
        });
    }
    assert_eq!(cluster.nodes[0].write("key", &json!(1)).status, 200);
}

#[test]
fn acknowledged_writes_survive_killing_all_nodes() {
    let mut cluster = Cluster::start(3, &[]);
    let mut written: Vec<(String, Value)> = Vec::new();
    for round in 0..3 {
        for (index, node) in cluster.nodes.iter().enumerate() {
            let (key, value) = (format!("key-{round}-{index}"), json!({ "round": round, "node": node.id }));
            assert_eq!(node.write(&key, &value).status, 200);
            written.push((key, value));
        }
        cluster.nodes.iter_mut().for_each(Node::kill);
        match round {
            0 => cluster.restart_all(),
            _ => {
                // Start the nodes one by one, in a different order each round.
                let seeds = cluster.addresses();
                for step in 0..3 {
                    cluster.nodes[(round * 2 + step * 2) % 3].start(&seeds);
                }
                cluster.wait_converged();
            }
        }
        for (key, value) in &written {
            for node in &cluster.nodes {
                assert_eq!(values(node, key), std::slice::from_ref(value), "{key} at {}", node.id);
            }
        }
    }
}

#[test]
fn acknowledged_writes_survive_a_kill_under_load() {
    let mut cluster = Cluster::start(3, &[]);
    let ports: Vec<u16> = cluster.nodes.iter().map(|node| node.port).collect();
    let writers: Vec<_> = ports
        .into_iter()
        .enumerate()
        .map(|(writer, port)| {
            thread::spawn(move || {
                let mut acknowledged = Vec::new();
                for number in 0_u64.. {
                    let (path, body) = (format!("/api/v1/data/w{writer}-{number}"), format!("{{\"value\":{number}}}"));
                    let headers = [("Content-Type", "application/json")];
                    match crate::support::http::send(port, "PUT", &path, &headers, body.as_bytes()) {
                        Ok(response) if response.status == 200 => {
                            acknowledged.push((format!("w{writer}-{number}"), number));
                        }
                        // The write was rejected or its node is gone, so nothing is guaranteed.
                        Ok(_) => {}
                        Err(_) => return acknowledged,
                    }
                }
                unreachable!("the node is killed before the counter overflows")
            })
        })
        .collect();
    for node in &cluster.nodes {
        wait_until("every node works", || node.get("/status").json()["storage"]["keys"].as_u64() > Some(60));
    }
    cluster.nodes.iter_mut().for_each(Node::kill);
    let acknowledged: Vec<(String, u64)> =
        writers.into_iter().flat_map(|writer| writer.join().expect("no panic")).collect();
    assert!(acknowledged.len() > 30, "{} writes were acknowledged", acknowledged.len());
    cluster.restart_all();
    for (index, (key, number)) in acknowledged.iter().enumerate() {
        assert_eq!(values(&cluster.nodes[index % 3], key), [json!(number)], "{key}");
    }
}

#[test]
fn a_node_bootstraps_a_cluster_only_without_seeds() {
    let root = tempfile::tempdir().expect("a directory");
    let alone = Node::started(root.path(), "alone", &[]);
    assert_eq!(alone.write("key", &json!([1, 2])).status, 200);
    assert_eq!(values(&alone, "key"), [json!([1, 2])]);

    let mut waiting = Node::new(root.path(), "waiting", &[]);
    let nobody = Node::new(root.path(), "nobody", &[]);
    waiting.start(&[nobody.address()]);
    let response = eventually("the node responds", START_TIMEOUT, || waiting.try_get("/ready"));
    assert_eq!((response.status, response.code().as_str()), (503, "not_ready"));
    assert!(response.message().contains(&nobody.address()), "{}", response.message());
    let rejected = waiting.write("key", &json!(1));
    assert_eq!((rejected.status, rejected.code().as_str()), (503, "not_ready"));
    assert_eq!(waiting.get("/health").status, 200);
}

#[test]
fn an_empty_node_joins_another_cluster_on_request() {
    let root = tempfile::tempdir().expect("a directory");
    let [one, two] = ["node-1", "node-2"].map(|id| Node::started(root.path(), id, &[]));
    assert_eq!(one.write("key", &json!("mine")).status, 200);
    let address = format!("localhost:{}", two.port);
    for wrong in [
        json!({ "action": "add", "node_id": "other", "address": address }),
        json!({ "action": "replace", "node_id": "node-1", "new_node_id": "other", "address": address }),
        json!({ "action": "replace", "node_id": "other", "address": address }),
    ] {
        let response = one.post("/api/v1/cluster/members", &wrong);
        assert_eq!(response.json()["error"]["may_have_taken_effect"], false, "{wrong}: {response:?}");
        assert_eq!(one.get("/gossip/members").json()["total_members"], 1, "{wrong}");
    }
    let join = || one.post("/gossip/join", &json!({ "node_id": "node-2", "address": address }));
    let response = join();
    assert_eq!(response.status, 200, "{}", response.message());
    two.wait_status("node-1", "alive", TIMEOUT);
    wait_until("node-2 serves the key written to node-1", || {
        let response = two.read("key");
        response.status == 200 && response.json()["value"] == "mine"
    });
    let cluster_id = |node: &Node| node.get("/status").json()["cluster"]["id"].clone();
    assert_eq!(cluster_id(&one), cluster_id(&two));
    assert_eq!(join().status, 200, "it is a member already");
}

#[test]
fn the_shard_count_may_change_and_the_operation_log_is_kept() {
    let root = tempfile::tempdir().expect("a directory");
    let mut written = 0;
    for shards in ["1", "7", "64", "2"] {
        let mut node = Node::started(root.path(), "node", &["--shards", shards]);
        for number in 0..written {
            assert_eq!(values(&node, &format!("key-{number}")), [json!(number)]);
        }
        for number in written..written + 20 {
            assert_eq!(node.write(&format!("key-{number}"), &json!(number)).status, 200);
        }
        written += 20;
        assert_eq!(node.terminate().code(), Some(0));
    }
    let node = Node::started(root.path(), "node", &[]);
    let puts = |path: &str| -> Vec<Value> {
        let events = node.get(path).json()["event_log"]["events"].as_array().expect("a list").clone();
        events.into_iter().filter(|event| event["type"] == "put").collect()
    };
    let all = puts("/api/v1/vector-clock");
    assert_eq!(all.len(), 80);
    assert_eq!(all[79]["key"], "key-79");
    assert_eq!(all[79]["value"], 79);
    let after = puts(&format!("/api/v1/vector-clock?since={}", all[77]["id"]));
    assert_eq!(after, all[78..]);
}
