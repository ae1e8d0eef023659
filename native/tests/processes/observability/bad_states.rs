//! Puts real clusters into bad states, and compares the diagnosis with what clients experience.

use std::thread;
use std::time::Duration;

use quorate_api::{AlertSeverity, ClusterHealthResponse, HealthVerdict};
use serde_json::json;

use crate::cluster::under_load::wait_settled;
use crate::regions::started_with;
use crate::storage::disks::Mount;
use crate::support::{Cluster, Node, TIMEOUT, eventually, skip, wait_until};

/// Enough for each pair of five owners to share one.
const KEYS: usize = 24;

/// The keys that fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Failing {
    eventual: bool,
    strong: bool,
}

const NONE: Failing = Failing { eventual: false, strong: false };
const EVENTUAL: Failing = Failing { eventual: true, strong: false };
const STRONG: Failing = Failing { eventual: false, strong: true };
const BOTH: Failing = Failing { eventual: true, strong: true };

fn health(node: &Node) -> ClusterHealthResponse {
    serde_json::from_value(node.get("/api/v1/cluster/health").json()).expect("the cluster's health")
}

fn load(node: &Node) {
    (0..KEYS).for_each(|number| assert_eq!(node.write(&format!("old-{number}"), &json!(1)).status, 200));
}

/// Reads the old keys, and writes new ones and a strong key.
fn experienced(node: &Node) -> Failing {
    let write = |path: String| node.request("PUT", &path, &[], br#"{"value": 1}"#).status != 200;
    thread::scope(|scope| {
        let read = |number| node.read(&format!("old-{number}")).status != 200;
        let eventual = |number| scope.spawn(move || read(number) | write(format!("/api/v1/data/new-{number}")));
        let eventual: Vec<_> = (0..KEYS).map(eventual).collect();
        let strong = write("/api/v1/strong/data/probe".into());
        let failures = eventual.into_iter().map(|request| request.join().expect("no panic")).filter(|failed| *failed);
        Failing { eventual: failures.count() > 0, strong }
    })
}

/// Waits for an alert with `title`, and checks the diagnosis on every surface against the outcomes of requests.
#[track_caller]
fn check(node: &Node, title: &str, failing: Failing) -> ClusterHealthResponse {
    let expected = [Some(failing.eventual), Some(failing.strong)];
    let mut seen = None;
    let found = quorate_local::poll(2 * TIMEOUT, Duration::from_millis(200), || {
        let health = health(node);
        let diagnosis = seen.insert(health.diagnosis.clone()?);
        let findings = [diagnosis.eventual_unavailable.affected, diagnosis.strong_unavailable.affected];
        (findings == expected && diagnosis.alerts.iter().any(|alert| alert.title.contains(title))).then_some(health)
    });
    let health = found.unwrap_or_else(|| panic!("no alert {title:?} with {failing:?} in {seen:#?}"));
    let diagnosis = health.diagnosis.as_ref().expect("it was found");
    // A Raft leader learns only from a write that a follower's disk is full. No request may fail unannounced, though.
    wait_until(title, || {
        let Failing { eventual, strong } = experienced(node);
        assert!(eventual <= failing.eventual && strong <= failing.strong, "{title}: a request fails: {diagnosis:#?}");
        Failing { eventual, strong } == failing
    });

    assert_eq!(health.status, "degraded", "{title}");
    assert!(failing == NONE || diagnosis.verdict == HealthVerdict::Unavailable, "{title}");
    assert!(diagnosis.alerts[0].severity <= AlertSeverity::Warning, "{title}");
    for first in diagnosis.alerts.iter().map(|alert| &alert.steps[0]) {
        assert!(!first.command.contains("force") && !first.command.contains("remove"), "{title}: {first:?} is first");
    }
    let checked = node.cli(&["health"]);
    assert_eq!(checked.is_ok(), failing == NONE, "{title}: {checked:?}");
    for printed in [checked.unwrap_or_else(|errors| errors), node.cli(&["status"]).expect("a status")] {
        assert!(printed.contains(title), "{title} is not in:\n{printed}");
    }
    health
}

fn started(count: usize) -> Cluster {
    let cluster = Cluster::settled(count);
    cluster.wait_voters();
    load(&cluster.nodes[0]);
    cluster
}

#[track_caller]
fn wait_logged_as(node: &Node, level: &str, text: &str) {
    wait_until(text, || node.log().lines().any(|line| line.contains(level) && line.contains(text)));
}

#[test]
fn nodes_of_three_are_stopped_paused_and_killed() {
    let mut cluster = started(3);
    wait_until("the cluster is healthy", || health(&cluster.nodes[0]).status == "ok");
    cluster.nodes[2].terminate();
    check(&cluster.nodes[0], "node-3 was shut down gracefully", NONE);
    cluster.restart(2);
    cluster.nodes[2].pause();
    check(&cluster.nodes[0], "node-3 has been dead for", NONE);
    cluster.nodes[1].kill();
    check(&cluster.nodes[0], "node-1 cannot reach node-2 and node-3", BOTH);
    wait_logged_as(&cluster.nodes[0], "ERROR", "without node-2 and node-3, eventual keys on 100");
    wait_logged_as(&cluster.nodes[0], "WARN", "no longer ready to serve");
    assert_eq!(cluster.nodes[0].metric(r#"quorate_warnings{code="keys_unavailable"}"#), 1);
}

#[test]
fn nodes_of_five_are_killed() {
    let mut cluster = started(5);
    cluster.nodes[3..].iter_mut().for_each(Node::kill);
    check(&cluster.nodes[0], "node-4 and node-5 have been dead", EVENTUAL);
    cluster.nodes[0].cli(&["layout", "apply", "--weight", "node-1=3", "--yes"]).expect("it is accepted");
    check(&cluster.nodes[0], "Rebalancing is blocked by node-4 and node-5", EVENTUAL);
    cluster.nodes[2].kill();
    check(&cluster.nodes[0], "Strong keys have no Raft", BOTH);
}

#[test]
fn disks_fill_up() {
    let mut cluster = Cluster::stopped(3, &[]);
    let mounts: Option<Vec<Mount>> = cluster.nodes[1..].iter().map(|node| Mount::new(node.directory.clone())).collect();
    let Some(mounts) = mounts else { return };
    cluster.restart_all();
    cluster.wait_voters();
    let first = &cluster.nodes[0];
    let set_quorum = |w| {
        first.cli(&["layout", "apply", "--write-quorum", w, "--yes"]).expect("it is accepted");
        wait_settled(&cluster.nodes.iter().collect::<Vec<_>>());
    };
    load(first);
    check(first, "node-2 and node-3 are low on disk space", NONE);
    set_quorum("3");
    mounts[1].remount("size=150m");
    check(first, "The disk of node-3 is full", EVENTUAL);
    wait_logged_as(&cluster.nodes[2], "ERROR", "rejects writes with 507");
    assert_eq!(cluster.nodes[2].metric(r#"quorate_warnings{code="disk_full"}"#), 1);
    mounts[1].remount("size=1g");
    set_quorum("2");
    mounts[1].remount("size=150m");
    check(first, "The disk of node-3 is full", NONE);
    mounts[0].remount("size=150m");
    check(first, "The disks of node-2 and node-3 are full", BOTH);
    // The file systems are busy until the nodes end.
    cluster.nodes.iter_mut().for_each(Node::kill);
}

#[test]
fn three_disks_of_five_fill_up() {
    let mut cluster = Cluster::stopped(5, &[]);
    let mounts: Option<Vec<Mount>> = cluster.nodes[2..].iter().map(|node| Mount::new(node.directory.clone())).collect();
    let Some(mounts) = mounts else { return };
    cluster.restart_all();
    cluster.wait_voters();
    load(&cluster.nodes[0]);
    mounts.iter().for_each(|mount| mount.remount("size=150m"));
    check(&cluster.nodes[0], "The disks of node-3, node-4 and node-5 are full", STRONG);
    cluster.nodes.iter_mut().for_each(Node::kill);
}

#[test]
fn disks_hang() {
    let cluster = started(3);
    let [first, second, third] = &cluster.nodes[..] else { unreachable!("there are three") };
    let hang = |node: &Node| {
        node.set_disk_stuck(true);
        first.request("PUT", "/api/v1/data/any?w=1", &[], br#"{"value": 1}"#);
    };
    hang(third);
    check(first, "The disk of node-3 is hung", NONE);
    assert_eq!(third.get("/ready").status, 503, "no other node may be stopped");
    first.cli(&["layout", "apply", "--read-quorum", "3", "--yes"]).expect("it is accepted");
    eventually("the change names the node that stalls it", TIMEOUT, || {
        let health = health(first);
        let is_named = health.diagnosis?.alerts.iter().any(|alert| alert.title == "Rebalancing is stalled by node-3");
        (is_named && health.layout.waits_for == ["node-3"]).then_some(())
    });
    hang(second);
    check(first, "The disks of node-2 and node-3 are hung", BOTH);
}

#[test]
fn owners_leave_until_one_replica_is_left() {
    let mut cluster = started(3);
    let refused = cluster.nodes[2].cli(&["leave"]).expect_err("it needs a confirmation");
    assert!(refused.contains("--yes"), "{refused}");
    assert_eq!(cluster.nodes[2].post("/gossip/leave?node_id=node-2", &json!({})).status, 409);
    assert_eq!(cluster.nodes[2].post("/gossip/leave?base=0", &json!({})).status, 409, "its plan is outdated");
    for (leaver, left) in [(2, "2 replicas instead of 3"), (1, "1 replica instead of 2")] {
        let printed = cluster.nodes[leaver].cli(&["leave", "--yes"]).expect("it leaves");
        assert!(printed.contains(left), "{printed}");
        cluster.nodes[leaver].wait_exit_within(2 * TIMEOUT);
        check(&cluster.nodes[0], "Keys have too few replicas", NONE);
    }
    let last = &cluster.nodes[0];
    assert!(last.cli(&["status"]).expect("a status").contains("n=1 r=1 w=1 in effect"));
    assert_eq!(last.metric("quorate_replicas"), 1);
    let single = ["--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1"];
    assert!(last.cli(&["status"]).expect("a status").contains(&single.join(" ")));
    last.cli(&[&["layout", "apply", "--yes"][..], &single].concat()).expect("it is accepted");
    wait_until("the remedy ends the warning", || health(last).status == "ok");
}

#[test]
fn a_clock_is_wrong() {
    let Some(library) = quorate_local::libfaketime() else { return skip("libfaketime is missing") };
    let mut cluster = started(3);
    cluster.nodes[2].terminate();
    let mut command = cluster.nodes[2].command(&cluster.addresses());
    command.env("LD_PRELOAD", library).env("FAKETIME", "+1h").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    cluster.nodes[2].spawn(command);
    check(&cluster.nodes[0], "The clock of node-3 is skewed", NONE);
    assert_eq!(cluster.nodes[2].put("session", &json!({ "value": 1, "ttl_s": 60 })).code(), "clock_off");
}

#[test]
fn nodes_of_two_regions_are_killed() {
    let (mut nodes, _root) = started_with(&[("eu", 3), ("us", 2)]);
    wait_until("all vote", || nodes.iter().all(|node| node.get("/api/v1/strong/status").json()["votes"] == true));
    load(&nodes[0]);
    let plan = nodes[0].cli(&["layout", "plan", "--remove", "us-2"]).expect("a plan");
    assert!(plan.contains("In the region us: Redundancy: each key would have 1 replica instead of 2"), "{plan}");
    assert!(plan.lines().any(|row| row.starts_with("eu-1") && row.matches("33.33%").count() == 2), "{plan}");
    wait_until("us has the keys", || health(&nodes[0]).regions.iter().all(|region| region.pending_keys == 0));

    // The nodes of another region are no fallback nodes.
    nodes[1..3].iter_mut().for_each(Node::kill);
    let in_eu = check(&nodes[0], "eu-2 and eu-3 have been dead", EVENTUAL);
    assert!(in_eu.affected.is_some_and(|keys| keys.writes_refused.ring_percent > 99.9));
    check(&nodes[3], "Eventual keys are unavailable in the region eu", NONE);

    nodes[0].kill();
    let in_us = check(&nodes[3], "us-1 cannot reach eu-1, eu-2 and eu-3", STRONG);
    let [eu, us] = &in_us.regions[..] else { unreachable!("there are two") };
    assert_eq!((eu.unwritable_percent, us.missing_reports.len()), (None, 3), "what eu knew is unknown");
}
