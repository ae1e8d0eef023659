//! How nodes send clients elsewhere. `tests/failover` kills nodes under real clients.

use quorate_local::{Ports, redis_flags};

use super::client::{Client, Value};
use super::{eventual, eventual_port, start, strong, strong_port};
use crate::support::{Cluster, Node, wait_until};

#[test]
fn a_lower_read_quorum_does_not_count_until_its_change_has_taken_effect() {
    let mut cluster = start(3, &[]);
    crate::cluster::under_load::wait_settled(&cluster.nodes.iter().collect::<Vec<_>>());
    cluster.nodes[2].set_disk_stuck(true);
    cluster.nodes[0].cli(&["layout", "apply", "--read-quorum", "1", "--write-quorum", "3", "--yes"]).expect("applied");
    cluster.nodes.truncate(1);
    let mut client = eventual(&cluster.nodes[0]);
    wait_until("the quorum is lost", || client.run("CLUSTER INFO").contains("cluster_state:fail"));
}

#[test]
fn a_node_without_a_quorum_rejects_commands_and_discovery_until_it_is_back() {
    let mut cluster = start(3, &[]);
    cluster.wait_voters();
    for node in &mut cluster.nodes[1..] {
        node.kill();
    }
    let refused = "-CLUSTERDOWN this node cannot reach a quorum";
    for port in [strong, eventual] {
        let mut client = port(&cluster.nodes[0]);
        wait_until("the quorum is lost", || client.run("CLUSTER INFO").contains("cluster_state:fail"));
        let commands = ["SET k v", "GET k", "DBSIZE", "FLUSHDB", "CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER SHARDS"];
        client.expect(&commands.map(|command| (command, refused)));
        client.expect(&[("MULTI", "+OK"), ("INCR k", refused), ("EXEC", "-EXECABORT"), ("PING", "+PONG")]);
        assert!(client.run("INFO").ends_with(r#"# Keyspace\r\n""#));
    }
    let seeds = cluster.addresses();
    cluster.nodes[1].start(&seeds);
    for port in [strong, eventual] {
        wait_until("the port works, and nothing was written", || port(&cluster.nodes[0]).run("GET k") == "nil");
    }
}

/// Returns the slots and the port of each primary, as phpredis asks for them.
fn primaries(port: u16) -> Vec<([i64; 2], u16)> {
    let Value::Array(shards) = Client::connect(port).call(&["CLUSTER", "SLOTS"]) else { return Vec::new() };
    let primary = |shard: &Value| {
        let Value::Array(shard) = shard else { return None };
        let [Value::Integer(first), Value::Integer(last), Value::Array(node), ..] = &shard[..] else { return None };
        Some(([*first, *last], node[1].to_string().strip_prefix(':')?.parse().ok()?))
    };
    shards.iter().map(|shard| primary(shard).expect("a shard")).collect()
}

#[test]
fn a_node_has_no_standby_port_unless_it_is_asked_to() {
    let cluster = start(2, &[]);
    assert_eq!(primaries(strong_port(&cluster.nodes[0])).len(), 1);
    assert!(!cluster.nodes[0].log().contains("standby"));
}

#[test]
fn a_standby_port_is_a_primary_that_lists_no_keys_and_redirects_to_a_replica() {
    let cluster = Cluster::start_with(2, &["--redis-standby-offset=2"], |node| {
        let first = Ports::TESTS.take(4).expect("free ports");
        node.add_flags(&redis_flags([first, first + 1]).each_ref().map(String::as_str));
    });
    cluster.wait_voters();
    for number in [strong_port as fn(&Node) -> u16, eventual_port] {
        let (ports, mut found) = (cluster.nodes.iter().map(number).collect::<Vec<_>>(), Vec::new());
        wait_until("both nodes have a standby", || {
            found = primaries(ports[0]);
            found.len() > 2
        });
        assert_eq!(found.iter().map(|([first, last], _)| last + 1 - first).sum::<i64>(), 16_384);
        let [standby, last_standby, primary] = [0, 1, 2].map(|at| found[at].1);
        let replica = usize::from(ports[0] == primary);
        // A node's id is a key in the slot of its standby.
        let set = |at: usize| format!("SET {} v", Client::connect(ports[at]).run("CLUSTER MYID").trim_matches('"'));
        let moved = |slot: i64| format!("-MOVED {slot} 127.0.0.1:{}", ports[replica]);
        for (port, command, expected) in [
            (standby, set(replica).as_str(), "+OK"),
            (standby, "SET a v", &moved(15_495)),
            (standby, &set(1 - replica), &moved(found[1].0[0])),
            (last_standby, &set(replica), &moved(found[0].0[0])),
            (standby, "DBSIZE", ":0"),
            (standby, "KEYS *", "[]"),
            (standby, "SCAN 0", r#"["0", []]"#),
            (primary, "DBSIZE", ":1"),
            (ports[replica], "DBSIZE", ":1"),
        ] {
            wait_until(command, || Client::connect(port).run(command) == expected);
        }
    }
}
