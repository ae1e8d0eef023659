//! A lost node disappears from every report once it has been taken out of the layout.

use serde_json::json;

use crate::support::{Cluster, Node, TIMEOUT, wait_until};

const LOST: &str = "node-4";

fn wait_forgotten(node: &Node) {
    let lists = ["/gossip/members", "/api/v1/cluster/members", "/api/v1/upgrade", "/api/v1/status", "/metrics"];
    for path in lists {
        wait_until(&format!("{path} omits the node"), || !String::from_utf8_lossy(&node.get(path).body).contains(LOST));
    }
    wait_until("the cluster is healthy", || {
        let health = node.get("/api/v1/cluster/health").json();
        health["status"] == "ok" && health["members"] == 3
    });
    assert_eq!(node.metric(r#"quorate_members{status="dead"}"#), 0);
    assert_eq!(node.get("/gossip/status").json()["gossip_status"]["cluster_size"], 3);
}

/// Eviction is a row in the table of `settings`.
#[test]
fn a_lost_node_is_not_reported_after_its_removal_or_a_later_restart() {
    for command in [&["remove", LOST][..], &["replace", LOST, "node-3"], &["layout", "force", LOST]] {
        let mut cluster = Cluster::settled(4);
        cluster.nodes.pop().expect("the last node").terminate();
        let first = &cluster.nodes[0];
        first.wait_status(LOST, "dead", TIMEOUT);
        // These writes leave hints for the lost node.
        (0..8).for_each(|key| assert_eq!(first.write(&key.to_string(), &json!(1)).status, 200));
        first.cli(&[command, &["--yes"]].concat()).expect("is accepted");
        cluster.nodes.iter().for_each(wait_forgotten);
        cluster.nodes[1].terminate();
        cluster.restart(1);
        wait_forgotten(&cluster.nodes[1]);
    }
}
