//! Tokens, the audit log and TLS on the Redis ports.

use std::fs;

use serde_json::Value;

use super::client::{Client, socket};
use super::{eventual, open_ports, strong, strong_port};
use crate::security::trust::{Certificates, tls_client};
use crate::support::{Node, wait_until, write_file};

const TOKENS: &str = "read reader-0123456789\nwrite writer-0123456789 name=shop prefix=redis/0/cart:\n";

/// Starts a node with [`TOKENS`] and an audit log.
fn start_with_tokens(root: &tempfile::TempDir) -> Node {
    let (tokens, audit) = (write_file(root, "tokens", TOKENS), write_file(root, "audit", ""));
    let mut node = Node::new(root.path(), "node", &["--tokens-file", &tokens, "--audit-log", &audit]);
    open_ports(&mut node);
    node.start_and_wait(&[]);
    let mut reader = strong(&node);
    assert_eq!(reader.run("AUTH reader-0123456789"), "+OK");
    wait_until("the strong port serves keys", || reader.run("GET absent") == "nil");
    node
}

#[test]
fn roles_and_prefixes_apply_on_both_ports_and_changes_are_audited() {
    let root = tempfile::tempdir().expect("a directory");
    let node = start_with_tokens(&root);
    for mut client in [strong(&node), eventual(&node)] {
        client.expect(&[
            ("PING", "-NOAUTH Authentication required."),
            ("HELLO 3", "-NOAUTH"),
            ("AUTH wrong", "-WRONGPASS"),
            ("AUTH anyone reader-0123456789", "+OK"),
            ("SET cart:1 secret", "-NOPERM the 'set' command requires the write role"),
            ("AUTH writer-0123456789", "+OK"),
            ("SET cart:1 secret", "+OK"),
            ("MGET cart:1 other", "-NOPERM the token is limited to keys that begin with \"redis/0/cart:\""),
            ("MULTI", "+OK"),
            ("SELECT 1", "+QUEUED"),
            ("GET cart:1", "-NOPERM"),
            ("EXEC", "-EXECABORT"),
            ("GET cart:1", "\"secret\""),
            ("RESET", "+RESET"),
            ("GET cart:1", "-NOAUTH"),
        ]);
        assert_eq!(client.run("MGET 1 2 3 4 5 6 7 8 9 10"), "-ERR Protocol error: unauthenticated multibulk length");
    }
    let log = fs::read_to_string(node.flag("--audit-log")).expect("reads");
    let summary = |line: &str| {
        let line: Value = serde_json::from_str(line).expect("JSON");
        ["keyspace", "role", "action", "key", "result"].map(|field| line[field].as_str().expect(field)).join(" ")
    };
    let expected = ["strong", "eventual"].map(|keyspace| {
        [format!("{keyspace} read set redis/0/cart:1 denied"), format!("{keyspace} write set redis/0/cart:1 ok")]
    });
    assert_eq!(log.lines().map(summary).collect::<Vec<_>>(), expected.concat());
    assert!(log.contains("\"who\":\"shop\"") && !log.contains("secret") && !log.contains("0123456789"), "{log}");
}

#[test]
fn undeclared_keys_are_checked_and_audited_and_a_denial_discards_all_writes() {
    let root = tempfile::tempdir().expect("a directory");
    let node = start_with_tokens(&root);
    strong(&node).expect(&[
        ("AUTH writer-0123456789", "+OK"),
        ("EVAL return(redis.call('incr','cart:1')) 0", ":1"),
        ("EVAL redis.call('incr','cart:1');pcall(redis.pcall,'get','other') 0", "-NOPERM the key \"redis/0/other\""),
        ("EVAL_RO redis.call('select',1);redis.call('get','cart:1') 0", "-NOPERM"),
        ("EVAL redis.call('move','cart:1',1) 1 cart:1", "-NOPERM"),
        ("MULTI", "+OK"),
        ("INCR cart:1", "+QUEUED"),
        ("SCRIPT FLUSH", "+QUEUED"),
        ("EXEC", "-EXECABORT Transaction discarded because of: NOPERM"),
        ("GET cart:1", "\"1\""),
    ]);
    let log = fs::read_to_string(node.flag("--audit-log")).expect("reads");
    let first: Value = serde_json::from_str(log.lines().next().expect("a line")).expect("JSON");
    assert_eq!([&first["action"], &first["key"], &first["result"]], ["eval", "redis/0/cart:1", "ok"]);
}

#[test]
fn a_reload_changes_the_rights_of_open_connections_or_closes_them() {
    let root = tempfile::tempdir().expect("a directory");
    let node = start_with_tokens(&root);
    let (mut reader, mut writer) = (strong(&node), strong(&node));
    assert!(reader.run("HELLO 2 AUTH default reader-0123456789").contains("\"proto\", :2"));
    writer.expect(&[("AUTH writer-0123456789", "+OK"), ("MULTI", "+OK"), ("SET cart:1 1", "+QUEUED")]);
    write_file(&root, "tokens", "read writer-0123456789\n");
    wait_until("the token is revoked", || reader.run("PING").starts_with("-NOAUTH the token has been revoked"));
    assert_eq!(reader.try_read(), None);
    writer.expect(&[("EXEC", "-EXECABORT Transaction discarded because of: NOPERM"), ("GET cart:1", "nil")]);
}

#[test]
fn a_node_with_a_certificate_serves_only_tls() {
    let root = tempfile::tempdir().expect("a directory");
    let certificates = Certificates::make(root.path(), "cluster");
    let mut node = Node::new(root.path(), "node", &certificates.flags());
    open_ports(&mut node);
    node.start(&[]);
    node.wait_log("serving the Redis protocol for strong keys");
    let mut client = Client::over(tls_client(&certificates.authority, socket(strong_port(&node))));
    wait_until("the strong port serves keys", || client.run("GET absent") == "nil");
    let value = "v".repeat(300_000);
    client.expect(&[(&format!("SET k {value}"), "+OK"), ("GET k", &format!("\"{value}\""))]);
    assert!(strong(&node).run("PING").starts_with("-ERR this port requires TLS"));
}
