//! `/ready` during a rollout, and seeds that lead to one cluster or to another.

use std::fs;

use serde_json::json;

use crate::support::{Cluster, Node, wait_until};

const KEY: &str = "/api/v1/strong/data/key";
const REMEDY: &str = "correct --seed-nodes";

#[test]
fn replacing_every_disk_loses_nothing_if_each_waits_for_ready() {
    let mut cluster = Cluster::settled(3);
    let seeds = cluster.addresses();
    let headers = [("Content-Type", "application/json")];
    wait_until("a write succeeds", || cluster.nodes[0].request("PUT", KEY, &headers, br#"{"value":1}"#).status < 300);
    assert_eq!(cluster.nodes[0].write("key", &json!(2)).status, 200);
    for node in &mut cluster.nodes {
        node.terminate();
        fs::remove_dir_all(&node.directory).expect("removes");
        node.start_and_wait(&seeds);
        assert_eq!(node.get("/api/v1/strong/status").json()["votes"], true, "{}", node.id);
    }
    wait_until("the strong key is read", || cluster.nodes[0].get(KEY).json()["value"] == 1);
    wait_until("the eventual key is read", || cluster.nodes[0].read("key").json()["value"] == 2);
}

#[test]
fn a_member_that_restarts_empty_and_without_seeds_serves_no_key_until_it_is_added_again() {
    let mut cluster = Cluster::settled(3);
    cluster.wait_voters();
    let headers = [("Content-Type", "application/json"), ("If-None-Match", "*")];
    let lock = |node: &Node| node.request("PUT", KEY, &headers, br#"{"value":1}"#);
    assert_eq!(lock(&cluster.nodes[1]).status, 200);
    let node = &mut cluster.nodes[0];
    node.terminate();
    fs::remove_dir_all(&node.directory).expect("removes");
    node.start(&[]);
    let node = &cluster.nodes[0];
    let mut new = cluster.node("new", &[]);
    new.start(&[node.address()]);
    wait_until("it listens", || node.try_get("/health").is_some());
    for response in [lock(node), node.read("key"), node.write("key", &json!(1)), node.get("/api/v1/keys")] {
        assert!(response.status == 503 && response.message().contains("--seed-nodes"), "{response:?}");
    }
    assert_eq!(new.get("/ready").status, 503, "no new node turns it into a second cluster");
    cluster.nodes[1].cli(&["join", &node.address()]).expect("it is added");
    wait_until("it knows the lock", || lock(node).status == 412);
}

#[test]
fn empty_nodes_that_name_each_other_become_one_cluster() {
    for ran_alone in [0, 1, 3] {
        let root = tempfile::tempdir().expect("a directory");
        let mut nodes = ["c", "b", "a"].map(|id| Node::new(root.path(), id, &[]));
        for node in &mut nodes[..ran_alone] {
            node.start_and_wait(&[]);
            node.terminate();
        }
        let seeds = nodes.each_ref().map(Node::address);
        nodes.iter_mut().for_each(|node| node.start(&seeds));
        for node in &nodes {
            node.wait_ready();
            wait_until(&format!("all are owners after {ran_alone} ran alone"), || {
                node.metric("quorate_layout_owners") == 3
            });
        }
    }
}

#[test]
fn seeds_in_another_cluster_are_reported_and_only_the_smaller_side_is_unready() {
    let mut cluster = Cluster::settled(2);
    let mut single = cluster.node("single", &[]);
    single.start_and_wait(&[]);
    assert_eq!(single.write("key", &json!(1)).status, 200);
    single.terminate();
    single.start(&cluster.addresses()[..1]);
    cluster.nodes[1].terminate();
    cluster.nodes[1].start(&[single.address()]);

    for (node, through, is_ready) in [(&single, &single, false), (&cluster.nodes[1], &cluster.nodes[0], true)] {
        node.wait_log(REMEDY);
        wait_until("`quorate health` gives the remedy", || match node.cli(&["health"]) {
            Ok(text) => is_ready && text.contains(REMEDY),
            Err(text) => !is_ready && text.contains(REMEDY),
        });
        let ready = node.get("/ready");
        assert_eq!((ready.status == 200, ready.json().to_string().contains(REMEDY)), (is_ready, true));
        assert_eq!((node.metric("quorate_foreign_seeds"), node.metric("quorate_ready")), (1, is_ready.into()));
        assert_eq!(node.read("key").status == 503, !is_ready, "only the larger side serves keys");
        let health = through.get("/api/v1/cluster/health").json();
        let warning = &health["warnings"][0];
        assert!(health["status"] == "degraded" && warning["code"] == "foreign_seeds", "{health}");
        assert_eq!(warning["node_id"], node.id);
    }
}
