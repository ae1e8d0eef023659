//! The commands on whole databases, on both ports.

use std::collections::BTreeSet;

use super::client::{Client, Value};
use super::{eventual, open_ports, start, strong};
use crate::support::{Node, wait_until, write_file};

/// Iterates with `SCAN`, on a new connection for each call, and returns the keys in sorted order.
pub(super) fn scan(connect: impl Fn() -> Client, options: &[&str]) -> Vec<String> {
    let text = |value: &Value| value.to_string().trim_matches('"').to_owned();
    let (mut cursor, mut keys) = ("0".to_owned(), Vec::new());
    loop {
        let response = connect().call(&[&["SCAN", &cursor], options].concat());
        let Value::Array(parts) = &response else { panic!("{response}") };
        let [next, Value::Array(page)] = &parts[..] else { panic!("{response}") };
        keys.extend(page.iter().map(text));
        // As a JavaScript client would.
        cursor = text(next).parse::<f64>().expect("a number").to_string();
        if cursor == "0" {
            keys.sort();
            return keys;
        }
    }
}

#[test]
fn a_scan_returns_each_key_once_and_a_flush_deletes_only_redis_keys() {
    let cluster = start(1, &[]);
    let node = &cluster.nodes[0];
    let others = ["/api/v1/data/redis", "/api/v1/strong/data/redis"];
    others.iter().for_each(|path| assert_eq!(node.request("PUT", path, &[], b"kept").status, 200));
    let keys: BTreeSet<String> = (0..300).map(|number| format!("{}%{number}", ["a", "b"][number % 2])).collect();
    let matching = |test: fn(&str) -> bool| keys.iter().filter(|key| test(key)).cloned().collect::<Vec<_>>();
    for port in [strong, eventual] {
        let (connect, mut client) = (|| port(node), port(node));
        let pairs = keys.iter().flat_map(|key| [key.as_str(), "v"]);
        assert_eq!(client.call(&["MSET"].into_iter().chain(pairs).collect::<Vec<_>>()).to_string(), "+OK");
        assert_eq!(scan(connect, &[]), matching(|_| true));
        let pattern = ["MATCH", "a%*0", "COUNT", "70", "TYPE", "string"];
        assert_eq!(scan(connect, &pattern), matching(|key| key.starts_with('a') && key.ends_with('0')));
        assert_eq!(scan(connect, &["TYPE", "hash", "COUNT", "1000"]), [""; 0]);
        assert!(keys.contains(client.run("RANDOMKEY").trim_matches('"')));
        client.expect(&[
            ("SCAN 18446744073709551615", "-ERR invalid cursor"),
            ("SCAN 0 COUNT 0", "-ERR syntax error"),
            ("KEYS b%29[9]", r#"["b%299"]"#),
            ("SELECT 1", "+OK"),
            ("RANDOMKEY", "nil"),
            ("SET k v", "+OK"),
            ("RANDOMKEY", r#""k""#),
            ("FLUSHDB", "+OK"),
            ("DBSIZE", ":0"),
            ("SELECT 0", "+OK"),
            ("DBSIZE", ":300"),
            ("FLUSHALL ASYNC", "+OK"),
            ("DBSIZE", ":0"),
        ]);
    }
    others.iter().for_each(|path| assert_eq!(node.get(path).status, 200, "{path}"));
}

#[test]
fn a_token_with_prefixes_sees_and_deletes_only_its_keys() {
    let root = tempfile::tempdir().expect("a directory");
    let tokens = "admin admin-token-0123456789\nwrite shop-token-0123456789 prefix=redis/0/a prefix=redis/0/c\n";
    let mut node = Node::new(root.path(), "node", &["--tokens-file", &write_file(&root, "tokens", tokens)]);
    open_ports(&mut node);
    node.start_and_wait(&[]);
    for (port, flushed, left) in [(strong as fn(&Node) -> Client, "+OK", ":2"), (eventual, "-NOPERM", ":4")] {
        let connect = |token: &str| {
            let mut client = port(&node);
            assert_eq!(client.call(&["AUTH", token]).to_string(), "+OK");
            client
        };
        let (mut admin, shop) = (connect("admin-token-0123456789"), || connect("shop-token-0123456789"));
        wait_until("the port serves keys", || admin.run("MSET a1 v b1 v c1 v d1 v") == "+OK");
        assert_eq!(scan(shop, &["COUNT", "1"]), ["a1", "c1"]);
        wait_until("all keys are counted", || admin.run("INFO").contains("db0:keys=4,"));
        assert!(!shop().run("INFO").contains("db0:keys=4,"));
        wait_until("the token's keys are counted", || shop().run("INFO").contains("db0:keys=2,"));
        shop().expect(&[
            ("KEYS b*", "[]"),
            ("DBSIZE", ":2"),
            ("FLUSHALL", flushed),
            ("SELECT 1", "+OK"),
            ("DBSIZE", "-NOPERM"),
        ]);
        assert_eq!(admin.run("DBSIZE"), left);
    }
}
