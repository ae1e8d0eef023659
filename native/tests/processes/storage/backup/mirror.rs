//! `quorate mirror` between two clusters.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::eventual::changes::retain;
use crate::support::{Cluster, Node, TIMEOUT, outcome, quorate, spawn_with_lines, wait_until};

struct Pair {
    source: Cluster,
    target: Cluster,
    root: TempDir,
}

impl Pair {
    fn start(target_flags: &[&str]) -> Self {
        let (source, target) = (Cluster::start(1, &[]), Cluster::start(1, target_flags));
        retain(&source, "1h");
        Self { source, target, root: tempfile::tempdir().expect("a directory") }
    }

    fn nodes(&self) -> [&Node; 2] {
        [&self.source.nodes[0], &self.target.nodes[0]]
    }

    fn mirror(&self, [from, to]: [&Node; 2], flags: &[&str]) -> Command {
        let mut command = quorate(&["mirror", "--endpoint", &from.address(), "--to", &to.address()]);
        command.arg("--state").arg(self.root.path().join("state")).args(flags);
        command
    }

    fn once(&self, flags: &[&str]) -> (i32, String, String) {
        outcome(self.mirror(self.nodes(), &["--prefix", "m:", "--once"]).args(flags))
    }

    fn is_equal(&self) -> bool {
        let [source, target] = self.nodes().map(|node| keys(node, "m:"));
        source == target
    }
}

/// Returns the keys with their values in any order, and with their TTLs in hours.
fn keys(node: &Node, prefix: &str) -> BTreeMap<String, Vec<String>> {
    let text = |value: &Value| {
        let hours = value["ttl_s"].as_u64().map(|seconds| (seconds + 1_800) / 3_600);
        json!([value["type"], value["value"], value["value_base64"], value["content_type"], hours]).to_string()
    };
    let entry = |entry: &Value| {
        let mut values: Vec<String> = entry["values"].as_array().expect("values").iter().map(text).collect();
        values.sort();
        (entry["key"].as_str().expect("a key").to_owned(), values)
    };
    let page = node.get(&format!("/api/v1/keys?order=key&values=true&limit=10000&prefix={prefix}")).json();
    assert!(page["after"].is_null());
    page["keys"].as_array().expect("keys").iter().map(entry).collect()
}

fn cli(node: &Node, line: &str) {
    node.cli(&line.split(' ').collect::<Vec<_>>()).expect(line);
}

/// Writes a key of each kind.
fn write_all_kinds(node: &Node, round: u32) {
    for line in [
        "put m:ttl 1 --ttl #h",
        "counter add m:counter #",
        "counter add m:limit #",
        "expire m:limit #h",
        "set add m:set #",
        "map set m:map f#=#",
        "put other #",
    ] {
        cli(node, &line.replace('#', &round.to_string()));
    }
    node.request("PUT", "/api/v1/data/m:bytes", &[("Content-Type", "image/png")], &round.to_be_bytes());
    let context = node.write("m:siblings", &json!(0)).context();
    (1..=round + 1).for_each(|value| _ = node.put("m:siblings", &json!({ "value": value, "context": context })));
}

#[test]
fn it_copies_and_follows_every_kind_of_key_through_outages_of_all_three() {
    let mut pair = Pair::start(&[]);
    write_all_kinds(pair.nodes()[0], 1);
    cli(pair.nodes()[1], "put own 1");
    let start = |pair: &Pair| spawn_with_lines(&mut pair.mirror(pair.nodes(), &["--prefix", "m:"]));
    let mut mirror = start(&pair);
    wait_until("it has copied", || pair.is_equal());
    assert!(pair.once(&[]).2.contains("in use by another mirror"));

    pair.target.nodes[0].kill();
    write_all_kinds(&pair.source.nodes[0], 2);
    pair.source.nodes[0].kill();
    pair.source.restart(0);
    pair.target.restart(0);
    wait_until("it has followed", || pair.is_equal());

    drop(mirror);
    write_all_kinds(pair.nodes()[0], 3);
    cli(pair.nodes()[0], "delete m:bytes");
    mirror = start(&pair);
    wait_until("it has resumed", || pair.is_equal());
    assert!(mirror.1.iter().any(|line| line.starts_with("following: ") && line.contains("; lag ")));
    assert_eq!(pair.nodes()[1].read("m:counter").json()["value"], 6);
    assert_eq!(keys(pair.nodes()[1], "o").into_keys().collect::<Vec<_>>(), ["own"]);

    pair.target.nodes[0].kill();
    fs::remove_dir_all(&pair.target.nodes[0].directory).expect("the target is rebuilt");
    pair.target.restart(0);
    assert_eq!(mirror.0.wait_within(TIMEOUT).expect("a child").and_then(|status| status.code()), Some(1));
}

#[test]
fn after_a_gap_it_compares_all_keys_and_deletes_only_within_its_prefix() {
    let pair = Pair::start(&[]);
    let [source, target] = pair.nodes();
    let batch = |node: &Node, verb: &str, numbers: Vec<u32>| {
        let operation = |number| match verb {
            "put" => json!({ "put": format!("m:{number:04}"), "value": number }),
            _ => json!({ "delete": format!("m:{number:04}") }),
        };
        let operations: Vec<Value> = numbers.into_iter().map(operation).collect();
        assert_eq!(node.post("/api/v1/batch", &json!({ "operations": operations })).status, 200);
    };
    [0..600, 600..1_100].into_iter().for_each(|numbers| batch(source, "put", numbers.collect()));
    ["put m 1", "put m:stray 1", "put m; 1"].into_iter().for_each(|line| cli(target, line));
    assert!(pair.once(&[]).2.contains("--replace"));
    assert!(pair.once(&["--replace"]).1.contains("1100 keys written, 1 deleted"));

    retain(&pair.source, "0");
    batch(source, "delete", vec![0, 999, 1_000, 1_003, 1_099]);
    assert!(pair.once(&[]).2.contains("--feed-retention"));
    retain(&pair.source, "1h");
    let (code, printed, _) = pair.once(&["--json"]);
    let report: Value = serde_json::from_str(printed.lines().last().expect("a line")).expect("JSON");
    assert_eq!((code, &report["written"], &report["deleted"]), (0, &json!(0), &json!(5)));
    assert!(pair.is_equal() && target.read("m").status == 200 && target.read("m;").status == 200);
}

#[test]
fn it_refuses_other_clusters_and_reports_a_rejected_key() {
    let mut pair = Pair::start(&["--max-value-size", "1KiB"]);
    let other = Cluster::start(1, &[]);
    let ([source, target], other) = (pair.nodes(), &other.nodes[0]);
    cli(other, "put m:precious 1");
    assert!(outcome(&mut pair.mirror([source, source], &["--replace"])).2.contains("the same cluster"));
    ["put m:small 1".into(), format!("put m:large {}", "x".repeat(2_000))].iter().for_each(|line| cli(source, line));
    let (code, _, errors) = pair.once(&[]);
    assert!(code == 1 && errors.contains("m:large") && target.read("m:small").status == 200, "{errors}");

    for (nodes, prefix, cause) in [
        ([source, other], "m:", "target cluster"),
        ([other, target], "m:", "source cluster"),
        ([target, source], "m:", "source cluster"),
        ([source, target], "", "prefix"),
    ] {
        let (code, _, errors) = outcome(&mut pair.mirror(nodes, &["--prefix", prefix, "--replace"]));
        assert!(code == 1 && errors.contains(&format!("is for the {cause}")), "{errors}");
    }
    assert_eq!(other.read("m:precious").status, 200);

    pair.target.nodes[0].terminate();
    pair.target.nodes[0].set_flags(&[]);
    pair.target.restart(0);
    assert!(pair.once(&[]).0 == 0 && pair.is_equal());
    fs::write(pair.root.path().join("state"), "precious").expect("writes");
    assert!(pair.once(&["--replace"]).2.contains("is not that of a mirror"));
}
