//! The Redis protocol, on real nodes.

mod access;
mod backup;
pub(crate) mod client;
mod crdts;
mod databases;
mod differential;
mod discovery;
mod eventual_keys;
mod failover;
mod import;
mod info;
mod interplay;
mod large;
mod large_commands;
mod late_writes;
mod limits;
mod malformed;
mod memory;
mod protocol;
mod scripts;
mod siblings;
mod transactions;

use self::client::{Client, Value};
use crate::support::{Cluster, Node, free_port, wait_until};

/// Starts a cluster with both Redis ports on every node, and waits until each strong port serves keys.
fn start(count: usize, flags: &[&str]) -> Cluster {
    let cluster = Cluster::start_with(count, flags, open_ports);
    for node in &cluster.nodes {
        wait_until("the strong port serves keys", || strong(node).run("GET absent") == "nil");
    }
    cluster
}

/// Gives a node both Redis ports, from its next start.
pub(crate) fn open_ports(node: &mut Node) {
    node.add_flags(&["--redis-port", &free_port().to_string(), "--redis-eventual-port", &free_port().to_string()]);
}

fn strong_port(node: &Node) -> u16 {
    node.flag("--redis-port").parse().expect("a port")
}

fn eventual_port(node: &Node) -> u16 {
    node.flag("--redis-eventual-port").parse().expect("a port")
}

/// Connects to the strong port.
pub(crate) fn strong(node: &Node) -> Client {
    Client::connect(strong_port(node))
}

/// Connects to the eventual port.
pub(crate) fn eventual(node: &Node) -> Client {
    Client::connect(eventual_port(node))
}

/// Returns the name, group and summary of each command.
pub(crate) fn command_docs(node: &Node) -> Vec<[String; 3]> {
    let Value::Array(docs) = strong(node).call(&["COMMAND", "DOCS"]) else { panic!("not a map in RESP2") };
    let text = |value: &Value| value.to_string().trim_matches('"').to_owned();
    let entry = |entry: &[Value]| match entry {
        [name, Value::Array(fields)] => [name, &fields[3], &fields[1]].map(text),
        _ => panic!("not a command with its fields: {entry:?}"),
    };
    docs.chunks(2).map(entry).collect()
}
