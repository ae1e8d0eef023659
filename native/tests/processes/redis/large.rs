//! Collections that are stored in pages, together with the other features.

use std::collections::BTreeSet;
use std::thread;

use serde_json::json;

use super::client::{Client, Value};
use super::{open_ports, start, strong};
use crate::support::{Cluster, Node, TIMEOUT, eventually, wait_until};

const MEMBERS: usize = 4_000;
/// The command that adds to each key, and the arguments of a member.
const KEYS: [(&str, &str); 4] = [("HSET h", " m# v#"), ("SADD s", " m#"), ("RPUSH l", " m#"), ("ZADD z", " # m#")];
const READS: [&str; 4] = ["HGETALL h", "SMEMBERS s", "LRANGE l 0 -1", "ZRANGE z 0 -1 WITHSCORES"];

fn fill(client: &mut Client) {
    for (command, member) in KEYS {
        let members: String = (0..MEMBERS).map(|number| member.replace('#', &number.to_string())).collect();
        assert_eq!(client.run(&format!("{command}{members}")), format!(":{MEMBERS}"));
    }
}

fn contents(node: &Node) -> [String; 4] {
    READS.map(|read| strong(node).run(read))
}

#[test]
fn only_the_root_is_visible_and_its_pages_are_swept_however_it_goes() {
    let cluster = Cluster::start_with(1, &[], |node| {
        open_ports(node);
        node.log_filter = "info,quorate_server::redis::sweeper=debug";
    });
    let node = &cluster.nodes[0];
    wait_until("the strong port serves keys", || strong(node).run("GET absent") == "nil");
    let mut client = strong(node);
    fill(&mut client);
    client.expect(&[("DBSIZE", ":4"), ("TYPE z", "+zset"), ("WATCH h", "+OK")]);
    assert_eq!(node.get("/api/v1/strong/keys").json()["keys"].as_array().map(Vec::len), Some(4));
    strong(node).expect(&[("HSET h m3999 changed", ":0")]);
    client.expect(&[("MULTI", "+OK"), ("HLEN h", "+QUEUED"), ("EXEC", "*nil")]);

    let root = node.get("/api/v1/strong/data/redis%2F0%2Fs").json();
    let copy = json!({ "then": [{ "put": "copy", "value_base64": root["value_base64"], "content_type": root["content_type"] }] });
    let refused = node.post("/api/v1/strong/transaction", &copy);
    assert!(refused.status == 400 && refused.message().contains("the root of a large"), "{refused:?}");
    let part = node.get("/api/v1/strong/collection/redis%2F0%2Fl?from=3998&limit=1").json();
    assert_eq!((&part["members"], &part["next"]), (&json!(MEMBERS), &json!(3_999)));
    assert_eq!(part["value_base64"], "KjENCiQ1DQptMzk5OA0K", "*1 $5 m3998");

    let swept = |count: usize| wait_until("the pages are swept", || node.log().matches("swept").count() == count);
    client.expect(&[("RENAME s renamed", "+OK"), ("DEL h", ":1"), ("PEXPIRE z 1", ":1"), ("LTRIM l 2000 -1", "+OK")]);
    swept(3);
    assert_eq!(node.request("DELETE", "/api/v1/strong/data/redis%2F0%2Fl", &[], b"").status, 200);
    swept(4);
    let mut members = BTreeSet::new();
    let mut cursor = b"0".to_vec();
    while members.is_empty() || cursor != b"0" {
        let Value::Array(reply) = client.call(&[&b"SSCAN"[..], b"renamed", &cursor]) else { panic!("not a page") };
        let Ok([Value::Bulk(next), Value::Array(page)]) = <[Value; 2]>::try_from(reply) else { panic!("not a page") };
        assert!(page.len() < MEMBERS / 4);
        members.extend(page);
        cursor = next;
    }
    assert_eq!(members.len(), MEMBERS);
}

#[test]
fn a_backup_restores_large_collections_whole() {
    let cluster = start(1, &[]);
    let node = &cluster.nodes[0];
    let root = tempfile::tempdir().expect("a directory");
    let path = root.path().join("backup").display().to_string();
    let mut client = strong(node);
    fill(&mut client);
    for field in ["a", "b", "c"] {
        assert_eq!(client.call(&["HSET", "h", field, &field.repeat(1 << 20)]), Value::Integer(1));
    }
    client.expect(&[("EXPIRE z 9000", ":1")]);
    let before = contents(node);
    node.cli(&["backup", &path]).expect("saved");
    node.cli(&["backup", "--verify", &path]).expect("complete");
    client.expect(&[("DEL h s z", ":3"), ("LPOP l", "\"m0\"")]);
    for (flags, counts) in
        [(&[][..], [r#""written":3"#, r#""kept":1"#]), (&["--replace"], [r#""written":1"#, r#""same":3"#])]
    {
        let output = node.cli(&[&["restore", &path, "--json"], flags].concat()).unwrap_or_else(|error| error);
        assert!(counts.iter().all(|count| output.contains(count)), "{output}");
    }
    assert!(contents(node) == before);
    assert!(matches!(client.call(&["TTL", "z"]), Value::Integer(8_000..=9_000)));
    client.expect(&[("ZINCRBY z 0.5 m7", "\"7.5\""), ("ZRANK z m7", ":7"), ("HDEL h m1 b", ":2")]);
}

#[test]
fn concurrent_changes_survive_a_snapshot_and_the_death_of_the_leader() {
    let mut cluster = start(3, &["--raft-log-size", "1MiB"]);
    cluster.wait_voters();
    let leader = || cluster.nodes.iter().position(|node| node.get("/api/v1/strong/status").json()["leader"] == node.id);
    let leader = eventually("a leader", TIMEOUT, leader);
    let (behind, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.nodes[behind].kill();
    fill(&mut strong(&cluster.nodes[other]));
    thread::scope(|scope| {
        for _ in 0..4 {
            let mut client = strong(&cluster.nodes[other]);
            scope.spawn(move || {
                for number in (0..MEMBERS).step_by(40) {
                    assert!(!client.run(&format!("ZINCRBY z 1000 m{number}")).starts_with('-'));
                }
            });
        }
    });
    let expected = contents(&cluster.nodes[other]);
    let seeds = [cluster.nodes[other].address()];
    cluster.nodes[behind].start_and_wait(&seeds);
    cluster.nodes[leader].kill();
    let node = &cluster.nodes[behind];
    wait_until("the others serve", || strong(node).run("ZCOUNT z 4000 inf") == ":100");
    assert!(contents(node) == expected);
}
