//! A disk read that never returns affects only the requests that need it.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::{Cluster, Node, run};

fn large(name: &str) -> Value {
    json!(name.repeat(8_000))
}

fn keys(prefix: &str) -> impl Iterator<Item = String> {
    (0..8).map(move |number| format!("{prefix}-{number}"))
}

fn write_all(node: &Node, prefix: &str) {
    for key in keys(prefix) {
        assert_eq!(node.write(&key, &large(&key)).status, 200, "{key}");
    }
}

fn read_all(node: &Node, prefix: &str) {
    for key in keys(prefix) {
        assert!(node.read(&key).json()["value"] == large(&key), "{key}");
    }
}

/// Stops a node, and replaces its value files with named pipes, which block every thread that opens them.
fn hang_values(node: &mut Node) {
    node.terminate();
    let files: Vec<_> = fs::read_dir(node.directory.join("values")).expect("lists").flatten().collect();
    assert!(!files.is_empty());
    for file in files {
        fs::remove_file(file.path()).expect("removes");
        assert!(run(Command::new("mkfifo").arg(file.path())).status.success());
    }
}

#[test]
fn a_node_starts_and_serves_other_keys() {
    let root = tempfile::tempdir().expect("a directory");
    for storage in ["lsm", "btree"] {
        let mut node = Node::started(root.path(), storage, &["--storage", storage, "--shards", "1"]);
        write_all(&node, "hung");
        hang_values(&mut node);
        node.start_and_wait(&[]);
        write_all(&node, "intact");
        node.kill();
        node.start_and_wait(&[]);
        for key in keys("hung") {
            let path = format!("/api/v1/data/{key}?timeout_ms=50");
            assert_eq!(node.get(&path).json()["error"]["code"], "quorum_not_met");
            assert_eq!(node.request("DELETE", &path, &[], b"").json()["error"]["may_have_taken_effect"], false);
        }
        read_all(&node, "intact");
        write_all(&node, "intact");
    }
}

#[test]
fn the_other_replicas_serve_the_keys_that_hang() {
    let mut cluster = Cluster::settled(3);
    write_all(&cluster.nodes[0], "hung");
    hang_values(&mut cluster.nodes[0]);
    cluster.restart(0);
    cluster.nodes.iter().for_each(|node| read_all(node, "hung"));
    write_all(&cluster.nodes[1], "hung");
    cluster.nodes[2].kill();
    write_all(&cluster.nodes[0], "intact");
    read_all(&cluster.nodes[0], "intact");
}
