//! A write-ahead log that is missing or empty is corruption.

use std::fs;

use serde_json::json;

use crate::support::{Cluster, Node, TIMEOUT, into_result, quorate, run};

const BOTH: &[&str] = &["journal.0", "journal.1"];

fn lose(node: &Node, names: &[&str], is_emptied: bool) {
    for file in names.iter().map(|name| node.directory.join(name)) {
        if is_emptied { fs::write(file, "") } else { fs::remove_file(file) }.expect("the file exists");
    }
}

#[test]
fn a_single_node_without_its_wal_starts_only_after_a_repair() {
    for engine in ["lsm", "btree"] {
        let mut cluster = Cluster::start(1, &["--storage", engine]);
        let node = &mut cluster.nodes[0];
        // In the first round, the engine has no row yet.
        for (names, is_emptied) in [(BOTH, false), (BOTH, true), (&BOTH[..1], false), (&BOTH[1..], true)] {
            assert_eq!(node.write("k", &json!(1)).status, 200);
            node.kill();
            lose(node, names, is_emptied);
            for _ in 0..2 {
                node.start(&[]);
                assert_eq!(node.wait_exit_within(TIMEOUT).code(), Some(65), "{engine} {names:?} {is_emptied}");
            }
            node.wait_log("quorate repair");
            let report = into_result(run(quorate(&["repair", "--data-dir"]).arg(&node.directory))).expect("repaired");
            assert!(report.contains("unknown: recent writes to any key"), "{report}");
            node.start_and_wait(&[]);
        }
    }
}

#[test]
fn a_member_without_its_wal_pulls_its_keys_from_its_peers() {
    let mut cluster = Cluster::settled(3);
    // The node's identity reaches the engine.
    assert_eq!(cluster.nodes[2].terminate().code(), Some(0));
    cluster.restart(2);
    assert_eq!(cluster.nodes[2].put("k?w=all", &json!({ "value": 1 })).status, 200);
    cluster.nodes[2].kill();
    lose(&cluster.nodes[2], BOTH, false);
    cluster.restart(2);
    let node = &cluster.nodes[2];
    node.wait_log("The node pulls its data from the other replicas");
    assert_eq!(node.get("/api/v1/data/k?r=1").json()["value"], 1);
}
