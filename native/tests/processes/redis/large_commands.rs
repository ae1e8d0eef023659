//! Commands with many keys or large values on the strong port.

use super::client::{Client, Value};
use super::{open_ports, start, strong};
use crate::releases::unpack;
use crate::support::{Cluster, Node, wait_until};

fn with_keys(name: &str, count: usize, value: Option<&str>) -> Vec<String> {
    let args = (0..count).flat_map(|number| [Some(format!("key:{number}")), value.map(String::from)]).flatten();
    [name.to_owned()].into_iter().chain(args).collect()
}

#[track_caller]
fn assert_all(client: &mut Client, count: usize, value: &str) {
    let found = client.call(&with_keys("MGET", count, None));
    assert!(found == Value::Array(vec![Value::Bulk(value.into()); count]), "{:.200}", found.to_string());
}

fn revision(node: &Node) -> u64 {
    node.get("/api/v1/strong/keys?limit=1").json()["revision"].as_u64().expect("a revision")
}

#[test]
fn large_commands_are_atomic_through_any_node() {
    let cluster = start(2, &[]);
    for (node, other) in [(0, 1), (1, 0)].map(|(node, other)| (&cluster.nodes[node], &cluster.nodes[other])) {
        let (mut client, before) = (strong(node), revision(node));
        let (page, entry) = (node.id.repeat(17_000), node.id.repeat(3_400));
        for (count, value) in [(10_000, &node.id), (100, &entry)] {
            assert_eq!(client.call(&with_keys("MSET", count, Some(value))).to_string(), "+OK");
            assert_all(&mut strong(other), count, value);
        }
        client.expect(&[("MULTI", "+OK")]);
        let sets: Vec<_> = (0..10_000).map(|number| format!("SET key:{number} queued")).collect();
        client.expect(&sets.iter().map(|line| (&**line, "+QUEUED")).collect::<Vec<_>>());
        assert!(client.call(&["EXEC"]) == Value::Array(vec![Value::Status("OK".into()); 10_000]));
        assert_eq!(revision(node), before + 3, "each is one revision");

        (0..50).for_each(|number| client.expect(&[(&format!("SET key:{number} {page}"), "+OK")]));
        assert_all(&mut strong(other), 50, &page);
    }
}

#[test]
fn the_limits_of_the_previous_release_apply_until_the_upgrade_is_finished() {
    let root = unpack("3bf6d2e");
    let cluster = Cluster::start_with(3, &["--strategy", "last:=lww"], |node| {
        node.directory = root.path().join("killed-lsm").join(&node.id);
        open_ports(node);
    });
    let node = &cluster.nodes[0];
    wait_until("the strong port serves keys", || strong(node).run("SETRANGE page 999999 x") == ":1000000");
    let cases = [
        (with_keys("MGET", 1_001, None), "use at most 1000 keys"),
        (with_keys("MSET", 1_001, Some("v")), "use at most 1000 keys"),
        (with_keys("MSET", 100, Some(&"v".repeat(20_000))), "send or write at most 1114112 bytes"),
        ("MGET page page page page page".split(' ').map(String::from).collect(), "return at most 4194304 bytes"),
    ];
    for (command, limit) in &cases {
        let error = strong(node).call(command).to_string();
        assert!(error.contains(&format!("{limit}: split it, or run `quorate upgrade finish`")), "{error:.200}");
    }
    let sizes = |client: &mut Client| ["DBSIZE", "KEYS page", "SCAN 0 COUNT 1000"].map(|line| client.run(line));
    let before = sizes(&mut strong(node));
    wait_until("the upgrade finishes", || node.cli(&["upgrade", "finish"]).is_ok());
    let lists = || node.try_metric(r#"quorate_strong_requests_total{operation="list",outcome="ok"}"#).unwrap_or(0);
    wait_until("the catalog has the old keys", || {
        let earlier = lists();
        assert_eq!(sizes(&mut strong(node)), before);
        lists() == earlier + before.len()
    });
    for (command, limit) in &cases {
        wait_until(limit, || !matches!(strong(node).call(command), Value::Error(_)));
    }
}
