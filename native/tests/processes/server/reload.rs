//! SIGHUP reloads files and never terminates a node, in any state.

use std::fs;

use serde_json::json;

use crate::support::{Cluster, Node, free_port, wait_until};

/// The log line of a reload that found no changes.
const UNCHANGED: &str = "reloaded all files; nothing has changed";

/// SIGHUP comes from `systemctl reload`, from logrotate, or from a closed terminal.
#[test]
fn sighup_never_terminates_a_node() {
    let root = tempfile::tempdir().expect("a directory");
    for starter in [None, Some("nohup")] {
        let mut node = Node::new(root.path(), starter.unwrap_or("plain"), &[]);
        let seed = [format!("127.0.0.1:{}", free_port())];
        match starter {
            None => node.start(&seed),
            Some(program) => {
                node.set_flags(&["--seed-node", &seed[0]]);
                node.start_under(program, &[]);
            }
        }
        // The node waits for a seed that never responds.
        node.wait_log("listens on");
        assert_eq!(node.get("/ready").status, 503);
        node.signal("HUP");
        node.wait_log(UNCHANGED);
        for name in ["USR1", "USR2"] {
            node.signal(name);
            node.wait_log(&format!("ignoring SIG{name}"));
        }
        assert!(node.is_running());
        node.send_sigterm();
        node.wait_log("stopping");
        node.signal("HUP");
        assert_eq!(node.wait_exit().code(), Some(0), "{}", node.log());
    }
}

#[test]
fn sighup_applies_reloadable_settings_and_reports_those_that_need_a_restart() {
    let root = tempfile::tempdir().expect("a directory");
    let file = root.path().join("quorate.toml");
    fs::write(&file, "").expect("writes");
    let node = Node::started(root.path(), "node", &["--config", file.to_str().expect("text")]);
    let cross_origin_write = || {
        let headers = [("Origin", "https://shop.example.org"), ("Content-Type", "application/json")];
        node.request("POST", "/kv/set", &headers, br#"{"key":"k","value":1}"#).status
    };
    assert_eq!(cross_origin_write(), 403);
    fs::write(&file, "allow-origin = 'https://shop.example.org'\nzone = 'b'").expect("writes");
    node.signal("HUP");
    node.wait_log("applied now: allow-origin; needs a restart: zone");
    assert_eq!(cross_origin_write(), 200);
    fs::write(&file, "prot = 1").expect("writes");
    node.signal("HUP");
    node.wait_log("unknown key");
    assert_eq!(cross_origin_write(), 200);
}

/// The nodes' secret files change one by one, and a node restarts in between.
#[test]
fn the_secret_is_rotated_while_the_cluster_serves() {
    let root = tempfile::tempdir().expect("a directory");
    let secret = |node: &str| root.path().join(format!("secret-{node}"));
    let write = |node: &str, text: &str| fs::write(secret(node), text).expect("writes");
    let mut cluster = Cluster::start_with(3, &[], |node| {
        write(&node.id, "one secret of many");
        node.set_flags(&["--peer-secret-file", secret(&node.id).to_str().expect("text")]);
    });
    let change = |node: &Node, secrets: &str| {
        let changes = || node.log().matches("the cluster secret has changed").count();
        let before = changes();
        write(&node.id, secrets);
        node.signal("HUP");
        wait_until("it is reloaded", || changes() > before);
    };
    let restart = |cluster: &mut Cluster, index: usize| {
        cluster.nodes[index].kill();
        cluster.restart(index);
        assert_eq!(cluster.nodes[index].write("key", &json!(index)).status, 200);
    };
    for secrets in ["one%20secret%20of%20many\nanother-one-of-many", "another-one-of-many"] {
        for index in 0..3 {
            change(&cluster.nodes[index], secrets);
            restart(&mut cluster, (index + 1) % 3);
        }
    }
}
