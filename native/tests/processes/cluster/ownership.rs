//! Ownership changes: nodes join, leave, are removed and are replaced without losing a key.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use crate::support::http::{Response, send};
use crate::support::{Cluster, Node, TIMEOUT, eventually, quorate, run, wait_until};
use serde_json::{Value, json};

/// Enough keys to cover most slices.
const KEYS: usize = 120;

/// Writes every key through the nodes in turn.
fn fill(nodes: &[Node]) {
    for number in 0..KEYS {
        let response = nodes[number % nodes.len()].write(&format!("key-{number}"), &json!(number));
        assert_eq!(response.status, 200, "{}", response.message());
    }
}

/// Reads every key from all its owners, through the nodes in turn.
#[track_caller]
fn check(nodes: &[&Node]) {
    for number in 0..KEYS {
        let node = nodes[number % nodes.len()];
        let response = node.get(&format!("/api/v1/data/key-{number}?r=all"));
        assert_eq!((response.status, &response.json()["value"]), (200, &json!(number)), "key-{number} at {}", node.id);
    }
}

fn layout(node: &Node) -> Value {
    node.get("/api/v1/layout").json()
}

fn owners(layout: &Value) -> Vec<&str> {
    layout["owners"].as_array().into_iter().flatten().filter_map(|owner| owner["node_id"].as_str()).collect()
}

/// Waits until a node sees exactly these owners, all fully synced, and no rebalancing in progress.
#[track_caller]
fn wait_settled(node: &Node, expected: &[&str]) -> Value {
    eventually(&format!("{} sees {expected:?} own everything", node.id), TIMEOUT, || {
        // Enabling the strong keys creates a new layout version.
        let is_open = node.get("/api/v1/strong/status").json()["open"] == true;
        let seen = layout(node);
        let synced = seen["progress"]["synced"].as_object()?.values().all(|slices| *slices == 64);
        let passed = seen["progress"]["passed"] == 64 && seen["active_versions"] == json!([seen["version"]]);
        (owners(&seen) == expected && synced && passed && is_open).then_some(seen)
    })
}

/// Makes a node leave. That node itself must have seen the layout settle, since only four versions can be active.
#[track_caller]
fn leave(node: &Node) {
    let response = node.post("/gossip/leave", &json!({}));
    assert_eq!(response.status, 202, "{}", response.message());
}

#[track_caller]
fn rejected(response: &Response, status: u16, code: &str) -> String {
    assert_eq!((response.status, response.code().as_str()), (status, code), "{response:?}");
    response.message()
}

#[test]
fn data_is_rebalanced_when_a_node_joins_and_when_one_leaves() {
    let mut cluster = Cluster::start(3, &[]);
    fill(&cluster.nodes);
    cluster.grow(&[]);
    for node in &cluster.nodes {
        wait_settled(node, &["node-1", "node-2", "node-3", "node-4"]);
    }
    check(&cluster.nodes.iter().collect::<Vec<_>>());
    assert!(cluster.nodes[3].get("/status").json()["storage"]["keys"].as_u64() > Some(0));

    assert_eq!(cluster.nodes[1].get("/status").json()["leaving"], false);
    let response = cluster.nodes[1].post("/gossip/leave", &json!({}));
    assert_eq!(response.status, 202, "{}", response.message());
    assert_eq!(response.json()["leaving"], true);
    let status = cluster.nodes[1].wait_exit_within(TIMEOUT);
    assert_eq!(status.code(), Some(0), "{}", cluster.nodes[1].log());
    let rest = [&cluster.nodes[0], &cluster.nodes[2], &cluster.nodes[3]];
    for node in rest {
        wait_settled(node, &["node-1", "node-3", "node-4"]);
        node.wait_status("node-2", "left", TIMEOUT);
    }
    check(&rest);
}

#[test]
fn a_killed_node_is_removed_and_every_key_is_readable() {
    let mut cluster = Cluster::settled(3);
    fill(&cluster.nodes);
    cluster.nodes[1].kill();
    let [one, _, three] = &cluster.nodes[..] else { unreachable!("three were started") };
    let response = one.post("/api/v1/cluster/members", &json!({ "action": "remove", "node_id": "node-2" }));
    assert_eq!(response.status, 200, "{}", response.message());
    wait_settled(one, &["node-1", "node-3"]);
    wait_settled(three, &["node-1", "node-3"]);
    check(&[one, three]);
    rejected(
        &one.post("/api/v1/cluster/members", &json!({ "action": "remove", "node_id": "node-2" })),
        404,
        "not_found",
    );
}

#[test]
fn a_replacement_inherits_the_ranges_of_a_killed_node() {
    let mut cluster = Cluster::settled(3);
    fill(&cluster.nodes);
    cluster.nodes[1].kill();
    let seeds = vec![cluster.nodes[0].address()];
    let stranger = json!({ "action": "replace", "node_id": "node-2", "new_node_id": "node-9" });
    let message = rejected(&cluster.nodes[0].post("/api/v1/cluster/members", &stranger), 404, "not_found");
    assert!(message.contains("node-9 is not a member"), "{message}");
    let mut node = cluster.node("node-4", &[]);
    node.start(&seeds);
    cluster.nodes[0].wait_status("node-4", "alive", TIMEOUT);
    let body = json!({ "action": "replace", "node_id": "node-2", "address": node.address() });
    let response = cluster.nodes[0].post("/api/v1/cluster/members", &body);
    assert_eq!((response.status, &response.json()["new_node_id"]), (200, &json!("node-4")), "{}", response.message());
    for node in [&cluster.nodes[0], &cluster.nodes[2], &node] {
        let seen = wait_settled(node, &["node-1", "node-3", "node-4"]);
        assert_eq!(seen["owners"][2]["place"], "node-2");
    }
    node.wait_ready();
    check(&[&cluster.nodes[0], &cluster.nodes[2], &node]);
}

#[test]
fn a_node_dead_for_too_long_is_evicted_and_rejoins_as_a_new_one() {
    let mut cluster = Cluster::start(4, &["--evict-after", "0s"]);
    fill(&cluster.nodes);
    wait_settled(&cluster.nodes[0], &["node-1", "node-2", "node-3", "node-4"]);
    cluster.nodes[2].kill();
    wait_settled(&cluster.nodes[0], &["node-1", "node-2", "node-4"]);
    check(&[&cluster.nodes[0], &cluster.nodes[1], &cluster.nodes[3]]);
    cluster.restart(2);
    wait_settled(&cluster.nodes[2], &["node-1", "node-2", "node-3", "node-4"]);
    check(&cluster.nodes.iter().collect::<Vec<_>>());
}

/// Spawns a thread that writes its own keys until `stop` is set, and returns the acknowledged keys.
fn spawn_writer(port: u16, name: &'static str, stop: Arc<AtomicBool>) -> JoinHandle<Vec<String>> {
    thread::spawn(move || {
        let mut acknowledged = Vec::new();
        for number in 0_u64.. {
            if stop.load(Ordering::Relaxed) {
                break;
            }
            let key = format!("{name}-{number}");
            let (path, body) = (format!("/api/v1/data/{key}"), json!({ "value": key }).to_string());
            let headers = [("Content-Type", "application/json")];
            match send(port, "PUT", &path, &headers, body.as_bytes()) {
                Ok(response) if response.status == 200 => acknowledged.push(key),
                // A retryable rejection guarantees nothing.
                response => {
                    assert!(response.is_ok_and(|response| response.json()["error"]["retryable"] == true), "{key}");
                }
            }
        }
        acknowledged
    })
}

#[test]
fn writes_continue_while_nodes_join_leave_and_are_replaced() {
    let mut cluster = Cluster::start(3, &[]);
    let stop = Arc::new(AtomicBool::new(false));
    let writers =
        [(0, "left"), (2, "right")].map(|(index, name)| spawn_writer(cluster.nodes[index].port, name, stop.clone()));
    cluster.grow(&[]);
    wait_settled(&cluster.nodes[1], &["node-1", "node-2", "node-3", "node-4"]);
    leave(&cluster.nodes[1]);
    assert_eq!(cluster.nodes[1].wait_exit_within(TIMEOUT).code(), Some(0));
    wait_settled(&cluster.nodes[0], &["node-1", "node-3", "node-4"]);
    cluster.grow(&[]);
    wait_settled(&cluster.nodes[0], &["node-1", "node-3", "node-4", "node-5"]);
    cluster.nodes[3].kill();
    let body = json!({ "action": "replace", "node_id": "node-4", "new_node_id": "node-5" });
    let response = cluster.nodes[0].post("/api/v1/cluster/members", &body);
    assert_eq!(response.status, 200, "{}", response.message());
    wait_settled(&cluster.nodes[0], &["node-1", "node-3", "node-5"]);
    stop.store(true, Ordering::Relaxed);
    let written: Vec<String> = writers.into_iter().flat_map(|writer| writer.join().expect("no panic")).collect();
    assert!(written.len() > 50, "{} writes were acknowledged", written.len());
    let rest = [&cluster.nodes[0], &cluster.nodes[2], &cluster.nodes[4]];
    for (index, key) in written.iter().enumerate() {
        let response = rest[index % 3].read(key);
        assert_eq!((response.status, &response.json()["value"]), (200, &json!(key)), "of {}", written.len());
    }
}

#[test]
fn a_plan_moves_nothing_and_only_the_planned_version_is_changed() {
    let cluster = Cluster::start(2, &[]);
    let [one, two] = &cluster.nodes[..] else { unreachable!("two were started") };
    let before = wait_settled(one, &["node-1", "node-2"]);
    wait_settled(two, &["node-1", "node-2"]);
    let mut change = json!({ "weight": { "node-2": 3 }, "zone": { "node-1": "a" } });
    let plan = one.post("/api/v1/layout/plan", &change);
    assert_eq!(plan.status, 200, "{}", plan.message());
    let plan = plan.json();
    assert_eq!((&plan["base"], plan["nodes"].as_array().map(Vec::len)), (&before["version"], Some(2)));
    assert_eq!(plan["version"].as_u64(), before["version"].as_u64().map(|version| version + 1));
    assert_eq!(layout(one), before);

    change["base"] = plan["base"].clone();
    let applied = two.post("/api/v1/layout/apply", &change);
    assert_eq!((applied.status, &applied.json()["version"]), (200, &plan["version"]), "{}", applied.message());
    // Both nodes have accepted the layout, but so far only node-2 knows that it is decided.
    wait_until("node-1 has the new layout", || layout(one)["version"] == plan["version"]);
    let after = wait_settled(one, &["node-1", "node-2"]);
    assert_eq!((&after["owners"][1]["weight"], &after["owners"][0]["zone"]), (&json!(3), &json!("a")));

    let stale = json!({ "base": plan["base"], "remove": ["node-2"] });
    for route in ["plan", "apply"] {
        let message = rejected(&one.post(&format!("/api/v1/layout/{route}"), &stale), 409, "conflict");
        assert!(message.contains("plan again"), "{message}");
    }
    rejected(&one.post("/api/v1/layout/revert", &json!({})), 409, "conflict");
    let again = json!({ "base": after["version"], "weight": { "node-2": 3 } });
    rejected(&one.post("/api/v1/layout/apply", &again), 409, "conflict");
    assert_eq!(layout(one), after);
}

#[test]
fn the_last_node_cannot_leave_and_invalid_changes_are_rejected() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let version = &layout(node)["version"];
    for (path, body) in [
        ("/gossip/leave", json!({})),
        ("/api/v1/cluster/members", json!({ "action": "remove", "node_id": "node-1" })),
        ("/api/v1/layout/plan", json!({ "remove": ["node-1"] })),
        ("/api/v1/layout/apply", json!({ "base": version, "remove": ["node-1"] })),
    ] {
        let message = rejected(&node.post(path, &body), 409, "conflict");
        assert!(message.contains("last owner"), "{path}: {message}");
    }
    for (path, body, part) in [
        ("/api/v1/layout/plan", json!({}), "no change"),
        ("/api/v1/layout/plan", json!(7), "JSON"),
        ("/api/v1/layout/plan", json!({ "removes": ["node-1"] }), "unknown field"),
        ("/api/v1/layout/plan", json!({ "remove": ["a b"] }), "A-Z"),
        ("/api/v1/layout/plan", json!({ "weight": { "node-1": 0 } }), "1 to 100"),
        ("/api/v1/layout/plan", json!({ "weight": { "node-1": 101 } }), "1 to 100"),
        ("/api/v1/layout/apply", json!({ "weight": { "node-1": 2 } }), "\"base\""),
        ("/api/v1/layout/force", json!({}), "lost"),
        ("/api/v1/layout/force", json!({ "lost": [] }), "lost"),
        ("/api/v1/layout/force", json!({ "lost": ["node-1"] }), "node-1"),
        ("/api/v1/cluster/members", json!({ "action": "destroy" }), "add"),
        ("/api/v1/cluster/members", json!({ "action": "add" }), "\"address\""),
        ("/api/v1/cluster/members", json!({ "action": "add", "address": "x" }), "host:port"),
        ("/api/v1/cluster/members", json!({ "action": "remove" }), "\"node_id\""),
        ("/api/v1/cluster/members", json!({ "action": "replace", "node_id": "node-1" }), "new_node_id"),
    ] {
        let message = rejected(&node.post(path, &body), 400, "invalid_argument");
        assert!(message.contains(part), "{path} {body}: {message}");
    }
    for body in [json!({ "remove": ["node-2"] }), json!({ "zone": { "node-2": "a" } })] {
        rejected(&node.post("/api/v1/layout/plan", &body), 404, "not_found");
    }
    assert_eq!(&layout(node)["version"], version);
    assert_eq!(node.write("still", &json!("works")).status, 200);
}

#[test]
fn forcing_a_layout_after_quorum_loss_needs_the_risk_to_be_acknowledged() {
    let mut cluster = Cluster::start(3, &[]);
    fill(&cluster.nodes);
    wait_settled(&cluster.nodes[0], &["node-1", "node-2", "node-3"]);
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let one = &cluster.nodes[0];
    let mut body = json!({ "lost": ["node-2", "node-3"] });
    let response = one.post("/api/v1/layout/force", &body);
    let message = rejected(&response, 400, "invalid_argument");
    assert!(message.contains("i_know_what_is_lost") && message.contains("100%"), "{message}");
    assert_eq!(response.json()["error"]["risk"]["no_copy_left_percent"], 0.0);
    assert_eq!(response.json()["error"]["risk"]["last_writes_at_risk_percent"], 100.0);
    body["i_know_what_is_lost"] = json!(true);
    let forced = one.post("/api/v1/layout/force", &body);
    assert_eq!((forced.status, &forced.json()["epoch"]), (200, &json!(1)), "{}", forced.message());
    wait_settled(one, &["node-1"]);
    check(&[one]);
}

const FIVE: [&str; 5] = ["node-1", "node-2", "node-3", "node-4", "node-5"];

/// Starts five nodes, waits for their layout to settle, and writes all keys.
fn five_filled() -> Cluster {
    let cluster = Cluster::start(5, &[]);
    cluster.nodes.iter().for_each(|node| drop(wait_settled(node, &FIVE)));
    fill(&cluster.nodes);
    cluster
}

#[test]
fn the_risk_of_a_force_includes_owners_that_have_not_refilled() {
    let mut cluster = five_filled();
    let seeds = cluster.addresses();
    cluster.nodes[4].kill();
    for index in 0..2 {
        let before = layout(&cluster.nodes[2])["version"].clone();
        let node = &mut cluster.nodes[index];
        node.kill();
        std::fs::remove_dir_all(&node.directory).expect("removed");
        node.start(&seeds);
        wait_until("the new store is readmitted", || layout(&cluster.nodes[2])["version"] != before);
    }
    let response = cluster.nodes[2].post("/api/v1/layout/force", &json!({ "lost": ["node-5"] }));
    let message = rejected(&response, 400, "invalid_argument");
    for share in ["no_copy_left_percent", "last_writes_at_risk_percent"] {
        assert!(response.json()["error"]["risk"][share].as_f64() > Some(0.0), "{message}");
    }
}

#[test]
fn the_risk_of_a_force_includes_wiped_owners_that_no_majority_can_readmit() {
    let mut cluster = five_filled();
    let seeds = cluster.addresses();
    [0, 1, 4].into_iter().for_each(|index| cluster.nodes[index].kill());
    for node in &mut cluster.nodes[..2] {
        std::fs::remove_dir_all(&node.directory).expect("removed");
        node.start(&seeds);
    }
    let risk =
        |node: &Node| node.post("/api/v1/layout/force", &json!({ "lost": ["node-5"] })).json()["error"]["risk"].take();
    wait_until("keys count as lost", || risk(&cluster.nodes[2])["no_copy_left_percent"].as_f64() > Some(0.0));
    cluster.nodes[0].kill();
    wait_until("a wiped owner is down", || risk(&cluster.nodes[2])["also_down"] == json!(["node-1"]));
    assert!(risk(&cluster.nodes[2])["no_copy_left_percent"].as_f64() > Some(0.0));
}

/// Runs a command against a node. Returns whether it succeeded, and all that it printed.
fn command(node: &Node, arguments: &str) -> (bool, String) {
    let arguments: Vec<&str> = arguments.split(' ').collect();
    let output = run(quorate(&arguments).env("QUORATE_ENDPOINT", node.address()));
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Runs the command suggested in `text` verbatim, with `--yes`.
#[track_caller]
fn run_suggested(text: &str) {
    let suggested = text.split('`').find_map(|part| part.strip_prefix("quorate ")).expect(text);
    let output = run(quorate(&suggested.split(' ').collect::<Vec<_>>()).arg("--yes"));
    assert!(output.status.success(), "{suggested}: {output:?}");
}

#[test]
fn a_removal_that_could_not_complete_is_rejected_with_a_command_that_works() {
    let mut cluster = five_filled();
    cluster.nodes[3..].iter_mut().for_each(Node::kill);
    let one = &cluster.nodes[0];
    let before = layout(one)["version"].clone();
    // No node has noticed the crashes yet.
    let response = one.post("/api/v1/cluster/members", &json!({ "action": "remove", "node_id": "node-5" }));
    rejected(&response, 409, "conflict");
    assert_eq!(response.json()["error"]["waits_for"], json!(["node-4", "node-5"]));
    assert_eq!(response.json()["error"]["remedy"], "quorate layout force node-4 node-5");
    let (is_accepted, printed) = command(one, "layout apply --remove node-4,node-5 --yes");
    assert!(!is_accepted && layout(one)["version"] == before, "{printed}");
    run_suggested(&printed);
    cluster.nodes[..3].iter().for_each(|node| drop(wait_settled(node, &FIVE[..3])));
    check(&cluster.nodes[..3].iter().collect::<Vec<_>>());
}

#[test]
fn a_change_names_the_nodes_that_it_waits_for_and_force_ends_it() {
    let mut cluster = five_filled();
    // node-4 responds to pings, so the removal is accepted, but it syncs nothing.
    cluster.nodes[3].set_disk_stuck(true);
    cluster.nodes[4].kill();
    let (is_accepted, printed) = command(&cluster.nodes[0], "remove node-5 --yes");
    assert!(is_accepted, "{printed}");
    cluster.nodes[3].kill();
    let one = &cluster.nodes[0];
    wait_until("the change waits for both", || {
        let seen = layout(one);
        seen["waits_for"] == json!(["node-4", "node-5"]) && seen["remedy"].is_string()
    });
    let [(_, status), (_, shown)] = ["status", "layout show"].map(|arguments| command(one, arguments));
    assert!([&status, &shown].iter().all(|text| text.contains("waits for node-4, node-5 (down")), "{status}{shown}");
    // The newest layout no longer has node-5.
    run_suggested(&shown);
    cluster.nodes[..3].iter().for_each(|node| drop(wait_settled(node, &FIVE[..3])));
    assert_eq!(layout(one)["waits_for"], json!([]));
    check(&cluster.nodes[..3].iter().collect::<Vec<_>>());
}

#[test]
fn cluster_health_gathers_the_views_of_all_members() {
    let mut cluster = Cluster::start(3, &[]);
    let healthy = eventually("the cluster is healthy", TIMEOUT, || {
        let response = cluster.nodes[0].get("/api/v1/cluster/health").json();
        (response["status"] == "ok").then_some(response)
    });
    assert_eq!((&healthy["members"], &healthy["answered"]), (&json!(3), &json!(3)));
    assert_eq!(healthy["disagreements"], json!([]));
    for node in &cluster.nodes {
        let view = &healthy["nodes"][&node.id];
        assert_eq!((&view["status"], &view["ready"]), (&json!("alive"), &json!(true)), "{healthy}");
        assert_eq!(view["lag"], json!({ "hints_for_it": 0, "layout_versions": 0 }));
    }
    cluster.nodes[2].kill();
    let sick = cluster.nodes[0].get("/api/v1/cluster/health").json();
    assert_eq!((&sick["status"], &sick["answered"]), (&json!("degraded"), &json!(2)), "{sick}");
    assert!(sick["nodes"]["node-3"]["error"].is_string(), "{sick}");
    let members = cluster.nodes[0].get("/api/v1/cluster/members").json();
    assert_eq!(members["members"].as_array().map(Vec::len), Some(3));
    assert_eq!((&members["members"][2]["node_id"], &members["members"][2]["owner"]), (&json!("node-3"), &json!(true)));
}

#[test]
fn a_node_discovers_its_seeds_through_dns() {
    let cluster = Cluster::start(1, &[]);
    let seed = &cluster.nodes[0];
    let port = seed.port;
    let mut joiner = cluster.node("joiner", &["--discovery-service", &format!("dns://localhost:{port}")]);
    joiner.start_and_wait(&[]);
    seed.wait_status("joiner", "alive", TIMEOUT);

    let mut alone = cluster.node("alone", &[]);
    alone.set_flags(&["--discovery-service", &format!("dns://{}", alone.address())]);
    alone.start_and_wait(&[]);
    assert_eq!(alone.write("key", &json!("it has founded a cluster of its own")).status, 200);
}

#[test]
fn initial_nodes_bootstrap_one_cluster_and_a_wiped_one_rejoins_it() {
    let root = tempfile::tempdir().expect("a directory");
    let flags = ["--initial-nodes", "a,b,c"];
    let mut nodes = ["a", "b", "c"].map(|name| Node::new(root.path(), name, &flags));
    let addresses: Vec<String> = nodes.iter().map(Node::address).collect();
    for node in &mut nodes[..2] {
        node.start(&addresses);
    }
    eventually("the first waits for the last", TIMEOUT, || {
        nodes[0].try_get("/ready")?.message().contains("not yet a member").then_some(())
    });
    nodes[2].start(&addresses);
    let cluster_of = |node: &Node| node.get("/status").json()["cluster"]["id"].clone();
    nodes.iter().for_each(Node::wait_ready);
    let cluster = cluster_of(&nodes[0]);
    assert!(nodes.iter().all(|node| cluster_of(node) == cluster), "there is one cluster");

    nodes[0].kill();
    std::fs::remove_dir_all(root.path().join("a")).expect("removed");
    nodes[0].start_and_wait(&addresses);
    assert_eq!(cluster_of(&nodes[0]), cluster, "the wiped node has not bootstrapped another cluster");
}

#[test]
fn stay_when_left_keeps_a_departed_node_running() {
    let cluster = Cluster::start(3, &[]);
    let mut guest = cluster.node("guest", &["--stay-when-left"]);
    guest.start_and_wait(&cluster.addresses());
    wait_settled(&guest, &["guest", "node-1", "node-2", "node-3"]);
    leave(&guest);
    guest.wait_log("waiting for the process to be stopped");
    wait_settled(&cluster.nodes[0], &["node-1", "node-2", "node-3"]);
    assert!(guest.is_running());
    assert_eq!((guest.get("/health").status, guest.get("/ready").status), (200, 503));
    assert_eq!(guest.terminate().code(), Some(0));
}

#[test]
fn the_conflict_strategy_changes_on_a_running_cluster() {
    let cluster = Cluster::start(2, &[]);
    let upgrade = cluster.nodes[0].get("/api/v1/upgrade").json();
    assert_eq!(
        (&upgrade["finished"], &upgrade["level"]),
        (&json!(true), &upgrade["newest"]),
        "a new cluster is at the newest cluster version"
    );
    let again = cluster.nodes[0].post("/api/v1/upgrade/finish", &json!({}));
    assert_eq!((again.status, again.json()["finished"].as_bool()), (200, Some(true)));

    let before = wait_settled(&cluster.nodes[0], &["node-1", "node-2"]);
    let change = json!({ "base": before["version"], "strategy": { "cache-": "lww" } });
    let response = cluster.nodes[0].post("/api/v1/layout/apply", &change);
    assert_eq!(response.status, 200, "{}", response.message());
    for node in &cluster.nodes {
        let seen = wait_settled(node, &["node-1", "node-2"]);
        assert_eq!(seen["strategies"], json!({ "cache-": "lww" }), "at {}", node.id);
    }
    // Two concurrent writes with the same context.
    for (key, values) in [("cache-a", 1), ("cart", 2)] {
        let context = cluster.nodes[0].write(key, &json!(0)).json()["context"].clone();
        for value in [1, 2] {
            let body = json!({ "value": value, "context": context });
            let response = cluster.nodes[1].put(key, &body);
            assert_eq!(response.status, 200, "{}", response.message());
        }
        let shown = cluster.nodes[1].read(key).json();
        assert_eq!(shown["siblings"].as_array().map_or(1, Vec::len), values, "{key}: {shown}");
    }
}
