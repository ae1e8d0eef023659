//! What clients learn about the cluster, the node and their connection.

use std::collections::BTreeSet;

use super::client::{Client, Value};
use super::{eventual, eventual_port, start, strong, strong_port};
use crate::support::wait_until;

/// Returns the ports in `CLUSTER SLOTS`, the primary's first; none without a quorum.
fn advertised(mut client: Client) -> Vec<u16> {
    let response = client.call(&["cluster", "slots"]);
    let Value::Array(ranges) = &response else { return Vec::new() };
    let [Value::Array(range)] = &ranges[..] else { panic!("{response}") };
    assert_eq!(range[..2], [Value::Integer(0), Value::Integer(16_383)]);
    let port = |node: &Value| node.to_string().strip_prefix(r#"["127.0.0.1", :"#)?.split(',').next()?.parse().ok();
    range[2..].iter().map(|node| port(node).expect("an address")).collect()
}

#[test]
fn all_nodes_name_one_primary_and_omit_a_crashed_node_before_it_is_suspected() {
    let mut cluster = start(3, &[]);
    let mut ports = Vec::new();
    wait_until("all nodes agree", || {
        ports = advertised(strong(&cluster.nodes[0]));
        ports.len() == 3 && cluster.nodes.iter().all(|node| advertised(strong(node)) == ports)
    });
    for node in &cluster.nodes {
        wait_until("the eventual ports are named", || {
            BTreeSet::from_iter(advertised(eventual(node))) == cluster.nodes.iter().map(eventual_port).collect()
        });
    }
    cluster.wait_voters();
    wait_until("a write needs a second node", || strong(&cluster.nodes[0]).run("WAIT 2 0") == ":1");
    let primary = cluster.nodes.iter().position(|node| strong_port(node) == ports[0]).expect("a node");
    let mut killed = cluster.nodes.remove(primary);
    killed.kill();
    wait_until("the primary is replaced", || advertised(strong(&cluster.nodes[0])) == ports[1..]);
    assert_eq!(cluster.nodes[0].member_status(&killed.id).0, "alive");
}

#[test]
fn a_node_describes_its_commands_settings_and_clients() {
    let cluster = start(1, &[]);
    let mut client = strong(&cluster.nodes[0]);
    client.expect(&[
        ("COMMAND INFO mset absent", r#"[["mset", :-3, [+write], :1, :-1, :2, [], [], [], []], nil]"#),
        ("COMMAND GETKEYS EVAL return 2 a b c", r#"["a", "b"]"#),
        ("COMMAND GETKEYS PING", "-ERR The command has no key arguments"),
        ("COMMAND LIST FILTERBY PATTERN FLUSH*", r#"["flushdb", "flushall"]"#),
        ("CONFIG GET appendf* save", r#"["appendfsync", "always", "save", ""]"#),
        ("CONFIG SET maxmemory 1", "-ERR CONFIG SET is not supported"),
        ("CLIENT GETNAME", "nil"),
        ("CLIENT SETNAME shop", "+OK"),
        ("CLIENT SETINFO LIB-NAME tests", "+OK"),
        ("CLIENT GETNAME", r#""shop""#),
        ("CLIENT SETNAME", "-ERR wrong number of arguments for 'client|setname' command"),
        ("CLIENT TRACKING on", "-ERR unknown subcommand 'TRACKING'"),
        ("INFO cluster", r##""# Cluster\r\ncluster_enabled:1\r\n""##),
        ("SELECT 3", "+OK"),
        ("INFO cluster", r##""# Cluster\r\ncluster_enabled:0\r\n""##),
        ("SELECT 0", "+OK"),
        ("WAIT 1 0", ":0"),
    ]);
    let listed = eventual(&cluster.nodes[0]).run("CLIENT LIST");
    assert!(listed.contains(" name=shop ") && listed.contains(" lib-name=tests "), "{listed}");
}
