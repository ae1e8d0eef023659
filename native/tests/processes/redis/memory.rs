//! Many clients at once send the small requests for strong keys that take the most memory.

use std::sync::Barrier;
use std::thread;

use serde_json::json;

use super::client::Value;
use super::{start, strong};
use crate::support::{Node, wait_until};

const MIB: u64 = 1 << 20;
/// The number of clients, and of values of 1 MB.
const CLIENTS: usize = 64;
/// `--client-memory`, `--cache-size`, and the rows that the strong keys are loading, as in `docs/limits.md`.
const DOCUMENTED_BYTES: u64 = (64 + 16 + 64) * MIB;

/// Returns `count` keys, starting with the client's own.
fn keys(client: usize, count: usize) -> impl Iterator<Item = String> {
    (0..count).map(move |offset| ((client + offset) % CLIENTS).to_string())
}

fn redis(node: &Node, name: &str, args: impl Iterator<Item = String>) -> String {
    match strong(node).call(&[name.to_owned()].into_iter().chain(args).collect::<Vec<_>>()) {
        Value::Error(error) => error,
        _ => "ok".into(),
    }
}

fn get(node: &Node, path: &str) -> String {
    node.get(&format!("/api/v1/strong/{path}&timeout_ms=30000")).status.to_string()
}

fn transaction(node: &Node, keys: impl Iterator<Item = String>) -> String {
    let steps = keys.map(|key| json!({ "get": format!("redis/0/{key}") })).chain([json!({ "add": "readers" })]);
    let body = json!({ "then": steps.collect::<Vec<_>>() });
    node.post("/api/v1/strong/transaction?timeout_ms=30000", &body).status.to_string()
}

#[test]
fn requests_for_many_strong_keys_or_large_values_wait_or_are_rejected_within_the_documented_memory() {
    let mut cluster = start(1, &["--client-memory", "64MiB", "--cache-size", "16MiB"]);
    let mut client = strong(&cluster.nodes[0]);
    keys(0, CLIENTS).for_each(|key| client.expect(&[(&format!("SETRANGE {key} 999999 x"), ":1000000")]));
    cluster.nodes[0].terminate();
    cluster.restart(0);
    let node = &cluster.nodes[0];
    wait_until("the strong port serves keys", || strong(node).run("GET absent") == "nil");

    type Request = fn(&Node, usize) -> String;
    let too_large = "ERR a command or transaction may read at most";
    let cases: [(&str, Request, &str); 9] = [
        ("EXISTS", |node, client| redis(node, "EXISTS", keys(client, 1)), "ok"),
        ("MGET", |node, client| redis(node, "MGET", keys(client, 2)), "ok"),
        ("MGET of all", |node, client| redis(node, "MGET", keys(client, CLIENTS)), too_large),
        ("MGET of absent keys", |node, _| redis(node, "MGET", (0..2_000).map(|key| format!("-{key}"))), "ok"),
        ("MSET of all", |node, client| redis(node, "MSET", keys(client, CLIENTS)), too_large),
        ("SCAN", |node, _| redis(node, "SCAN", ["0".into()].into_iter()), "ok"),
        ("get", |node, client| get(node, &format!("data/redis%2F0%2F{client}?stale=true")), "200"),
        ("list", |node, client| get(node, &format!("keys?from=redis/0/{client}&limit=1")), "200"),
        ("transaction", |node, client| transaction(node, keys(client, CLIENTS)), "413"),
    ];
    let mut peaks = Vec::new();
    let before = node.resident_bytes();
    for (name, request, expected) in cases {
        let together = Barrier::new(CLIENTS);
        let send = |client| {
            together.wait();
            request(node, client)
        };
        let responses: Vec<String> = thread::scope(|scope| {
            let clients: Vec<_> = (0..CLIENTS).map(|client| scope.spawn(move || send(client))).collect();
            clients.into_iter().map(|client| client.join().expect("a response")).collect()
        });
        let is_overloaded = |response: &str| response.starts_with("TRYAGAIN") || response == "429";
        let (served, others): (Vec<_>, Vec<_>) = responses.iter().partition(|response| response.starts_with(expected));
        assert!(!served.is_empty() && others.iter().all(|response| is_overloaded(response)), "{name}: {others:?}");
        let grown = node.peak_above(before);
        peaks.push((name, grown / MIB));
    }
    assert!(peaks.iter().all(|(_, grown)| grown * MIB < DOCUMENTED_BYTES), "MiB after each load: {peaks:?}");
}
