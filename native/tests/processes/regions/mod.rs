//! Regions on real nodes. The commands of `docs/regions.md` run as printed.

mod runbook;

use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::cli::demo::Demo;
use crate::cluster::under_load::{Clients, wait_settled};
use crate::docs::manual;
use crate::eventual::crdt::partition::connect;
use crate::eventual::crdt::partition::network::LinkFault;
use crate::releases;
use crate::support::{Cluster, Node, TIMEOUT, eventually, wait_until};

/// Creates the nodes of some regions, named `eu-1` and so on.
fn create(root: &Path, regions: &[&str], size: usize) -> Vec<Node> {
    let node = |region: &str, number| Node::new(root, &format!("{region}-{number}"), &["--region", region]);
    regions.iter().flat_map(|region| (1..=size).map(move |number| node(region, number))).collect()
}

fn settle(nodes: &[Node]) {
    nodes.iter().for_each(Node::wait_ready);
    wait_settled(&nodes.iter().collect::<Vec<_>>());
}

fn wait_members(node: &Node, count: usize) {
    node.wait_ready();
    wait_until("all are members", || node.get("/gossip/members").json()["alive_members"] == count);
}

/// Starts the nodes, and adds their regions in turn. The first is the home region.
fn start(nodes: &mut [Node], seed: &str) {
    nodes.iter_mut().for_each(|node| node.start(&[seed.to_owned()]));
    wait_members(&nodes[0], nodes.len());
    let mut owners = 0;
    for region in nodes.chunk_by(|one, other| one.flag("--region") == other.flag("--region")) {
        if owners > 0 {
            let add = ["layout", "apply", "--add-region", region[0].flag("--region"), "--yes"];
            wait_until("the region is added", || nodes[0].cli(&add).is_ok());
        }
        owners += region.len();
        settle(&nodes[..owners]);
    }
}

/// Starts regions of these sizes.
pub(crate) fn started_with(regions: &[(&str, usize)]) -> (Vec<Node>, TempDir) {
    let root = tempfile::tempdir().expect("a directory");
    let mut nodes: Vec<Node> = regions.iter().flat_map(|(name, size)| create(root.path(), &[name], *size)).collect();
    let seed = nodes[0].address();
    start(&mut nodes, &seed);
    (nodes, root)
}

/// Runs some of the command blocks of a section of the manual against a node, and returns their output.
fn run_section(heading: &str, blocks: &[usize], node: &Node) -> String {
    let page = manual::read("docs/regions.md");
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).expect(heading);
    let all: Vec<&str> = section.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let commands: String = blocks.iter().map(|block| all[*block]).collect();
    manual::run_script(heading, &format!("set -e; export QUORATE_ENDPOINT={}\n{commands}", node.address()))
}

/// Returns the last entry of `regions` in a node's status.
fn last_region(node: &Node) -> Value {
    node.get("/api/v1/status").json()["regions"].as_array().and_then(|all| all.last().cloned()).unwrap_or_default()
}

fn wait_delivered(nodes: &[Node]) {
    let is_empty = |node: &Node| {
        let status = node.get("/api/v1/status").json();
        status["regions"].as_array().is_some_and(|all| all.iter().all(|region| region["pending_keys"] == 0))
    };
    wait_until("the outboxes are empty", || nodes.iter().all(is_empty));
}

/// Waits until the strong keys have this many voters in each region.
fn wait_voters(node: &Node, wanted: &[(&str, usize)]) {
    wait_until(&format!("the voters are {wanted:?}"), || {
        let members = node.get("/api/v1/strong/status").json()["seats"].as_array().cloned().unwrap_or_default();
        let is_in = |member: &Value, region| member["node_id"].as_str().is_some_and(|id| id.starts_with(region));
        let voters = |region| members.iter().filter(|member| member["votes"] == true && is_in(member, region)).count();
        wanted.iter().all(|(region, count)| voters(*region) == *count)
    });
}

fn strong_put(node: &Node, value: &str) {
    wait_until("a strong key is written", || node.cli(&["strong", "put", "lock", value]).is_ok());
}

fn assert_strong(node: &Node, value: &str) {
    wait_until("a strong key is read", || node.cli(&["strong", "get", "lock"]).is_ok_and(|it| it.trim() == value));
}

#[test]
fn a_released_cluster_is_upgraded_gains_a_region_and_gives_one_up_under_load() {
    let root = releases::unpack("09c4ff0");
    let fixture = root.path().join("stopped-lsm");
    let flags = ["--strategy", "last:=lww"];
    let mut cluster = Cluster::start_with(3, &flags, |node| node.directory = fixture.join(&node.id));
    let clients = Clients::start(&cluster.nodes);
    let plan = |node: &Node, change| node.post("/api/v1/layout/plan", &change);
    wait_until("the upgrade finishes", || cluster.nodes[0].cli(&["upgrade", "finish"]).is_ok());

    let seeds = cluster.addresses();
    for mut node in create(root.path(), &["us"], 3) {
        node.add_flags(&flags);
        node.start(&seeds);
        cluster.nodes.push(node);
    }
    let nodes = &mut cluster.nodes;
    wait_members(&nodes[0], 6);
    assert!(nodes[3].wait_rejection().contains("--add-region us"), "{}", nodes[3].wait_rejection());
    for (change, status, part) in [
        (json!({ "replace": { "node-1": "us-1" } }), 409, "--region default"),
        (json!({ "add_region": "usa" }), 409, "no live member"),
        (json!({ "add_region": "" }), 400, "region"),
        (json!({ "remove_region": "default" }), 409, "home region"),
        (json!({ "home_region": "us" }), 404, "no region us"),
    ] {
        let response = plan(&nodes[0], change);
        assert!(response.status == status && response.message().contains(part), "{response:?}");
    }
    assert!(nodes[0].cli(&["members"]).is_ok_and(|text| text.lines().filter(|row| row.ends_with(" us")).count() == 3));
    wait_until("it can be added", || plan(&nodes[0], json!({ "add_region": "us" })).status == 200);
    let misdirected = plan(&nodes[3], json!({ "add_region": "us" }));
    assert!(misdirected.message().contains("send the request to an owner"), "{misdirected:?}");
    run_section("Adding a region", &[0], &nodes[0]);
    settle(nodes);
    nodes[0].wait_log("Set --region eu");
    let emptied = plan(&nodes[0], json!({ "remove": ["us-1", "us-2", "us-3"] }));
    assert!(emptied.message().contains("--remove-region us"), "{}", emptied.message());
    releases::assert_reads(&nodes[3], &fixture, &releases::CONTENT);
    clients.wait_writes(20);

    clients.set_nodes(&nodes[3..]);
    run_section("Removing a region", &[0], &nodes[3]);
    nodes[..3].iter_mut().for_each(|node| assert_eq!(node.wait_exit_within(TIMEOUT * 2).code(), Some(0)));
    settle(&nodes[3..]);
    clients.wait_writes(20);
    assert_eq!(clients.read_back(&nodes[3..].iter().collect::<Vec<_>>(), 40).missed, 0);
    releases::assert_reads(&nodes[4], &fixture, &releases::CONTENT);
}

#[test]
fn a_region_with_a_silent_member_is_rejected_without_effect() {
    let root = tempfile::tempdir().expect("a directory");
    let mut nodes = create(root.path(), &["eu", "us"], 1);
    let seeds = [nodes[0].address()];
    for node in &mut nodes {
        // No member is suspected during the test.
        node.add_flags(&["--probe-interval", "60s", "--probe-timeout", "30s"]);
        node.start(&seeds);
    }
    wait_members(&nodes[0], 2);
    let plan = || nodes[0].post("/api/v1/layout/plan", &json!({ "add_region": "us" }));
    wait_until("it can be added", || plan().status == 200);
    let add = || nodes[0].cli(&["layout", "apply", "--add-region", "us", "--yes"]);
    nodes[1].signal("STOP");
    // An automatic change may outdate a plan.
    wait_until("the member is named", || {
        let base = nodes[0].get("/api/v1/layout").json()["version"].clone();
        let response = nodes[0].post("/api/v1/layout/apply", &json!({ "add_region": "us", "base": base }));
        let error = &response.json()["error"];
        assert_eq!(response.status, 409, "{error}");
        error["retryable"] == true
            && error["message"].as_str().is_some_and(|text| text.contains("us-1 did not respond"))
    });
    nodes[1].signal("CONT");
    wait_until("the region is added", || add().is_ok());
}

#[test]
fn a_region_that_lacks_its_data_is_not_ready_without_the_home_region() {
    let (root, runtime) = (tempfile::tempdir().expect("a directory"), Runtime::new().expect("threads"));
    let mut nodes = create(root.path(), &["eu", "us"], 2);
    let network = connect(&mut nodes, &runtime);
    let seeds = [network.address(0).to_string()];
    nodes.iter_mut().for_each(|node| node.start(&seeds));
    wait_members(&nodes[0], 4);
    settle(&nodes[..2]);
    assert_eq!(nodes[0].write("key", &json!(1)).status, 200);
    // The new region needs both owners to finish its copy.
    for us in [2, 3] {
        network.link_fault(1, us, LinkFault::Cut);
        network.link_fault(us, 1, LinkFault::Cut);
    }
    wait_until("the region is added", || nodes[0].cli(&["layout", "apply", "--add-region", "us", "--yes"]).is_ok());
    let (eu, us) = nodes.split_at_mut(2);
    wait_until("it has the layout", || us[0].get("/api/v1/ring").json()["nodes"][0]["node_id"] == "us-1");

    eu.iter_mut().for_each(Node::kill);
    wait_until("it has no quorum", || us[0].get("/api/v1/status").json()["replication"]["quorum_available"] == false);
    assert_eq!(us[0].get("/ready").status, 503);

    network.heal();
    eu.iter_mut().for_each(|node| node.start(&seeds));
    settle(&nodes);
    assert_eq!(nodes[2].read("key").json()["value"], 1);
}

#[test]
fn both_regions_serve_during_a_partition_and_merge_afterwards() {
    let (root, runtime) = (tempfile::tempdir().expect("a directory"), Runtime::new().expect("threads"));
    let mut nodes = create(root.path(), &["eu", "us"], 2);
    let network = connect(&mut nodes, &runtime);
    start(&mut nodes, &network.address(0).to_string());
    let (eu, us) = (&nodes[0], &nodes[2]);
    assert_eq!(eu.write("deleted?regions=all", &json!(1)).status, 200);
    assert_eq!(us.read("deleted").json()["value"], 1);
    assert_eq!(us.get("/api/v1/ring").json()["nodes"].as_array().map(Vec::len), Some(2));
    assert_eq!(us.get("/api/v1/replicas?key=deleted").json()["replicas"].as_array().map(Vec::len), Some(4));

    for (one, other) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        network.link_fault(one, other, LinkFault::Cut);
        network.link_fault(other, one, LinkFault::Cut);
    }
    assert_eq!(us.request("DELETE", "/api/v1/data/deleted", &[], b"").status, 200);
    for node in [eu, us] {
        assert_eq!(node.write("cart", &json!(node.id)).status, 200);
        (0..10).for_each(|_| assert_eq!(node.post("/api/v1/data/visits", &json!({ "add": 1 })).status, 200));
    }
    assert!(eu.read("cart?regions=all&timeout_ms=200").status >= 500);
    wait_until("us lags", || last_region(eu)["alive"] == 0 && last_region(eu)["lag_ms"].as_u64() > Some(0));
    assert!(eu.metric(r#"quorate_region_pending_keys{region="us"}"#) >= 2);
    assert!(eu.cli(&["status"]).is_ok_and(|text| text.contains("us: 0 of 2 owners alive")));
    assert!(nodes.iter().all(|node| node.get("/ready").status == 200));

    network.heal();
    wait_delivered(&nodes);
    for node in &nodes {
        assert_eq!(node.read("visits").json()["value"], 20);
        assert_eq!(node.read("cart").json()["siblings"].as_array().map(Vec::len), Some(2));
        assert_eq!(node.read("deleted").status, 404);
    }
}

/// Kills the region eu, and follows the runbook.
fn lose_eu(regions: [&str; 2]) {
    let (mut nodes, _root) = started_with(&regions.map(|name| (name, 3)));
    nodes.sort_by_key(|node| node.id.clone());
    wait_voters(&nodes[3], &[(regions[0], 3), (regions[1], 2)]);
    strong_put(&nodes[0], "1");
    nodes[3..].iter().for_each(|node| assert_strong(node, "1"));
    nodes[0].cli(&["put", "kept", "1", "--all-regions"]).expect("it is written");
    let enable = ["layout", "apply", "--feed-retention", "1h", "--yes"];
    wait_until("the feed is enabled", || nodes[0].cli(&enable).is_ok());
    let changes = |node: &Node, since: &str| node.get(&format!("/api/v1/changes?since={since}"));
    wait_until("all serve it", || nodes.iter().all(|node| changes(node, "now").status == 200));
    settle(&nodes);
    let cursor = changes(&nodes[0], "now").json()["cursor"].as_str().expect("a cursor").to_owned();
    assert_eq!(changes(&nodes[3], &cursor).status, 400);

    nodes[..3].iter_mut().for_each(Node::kill);
    assert_eq!(nodes[3].write("later", &json!(2)).status, 200);
    nodes[..3].iter().for_each(|lost| nodes[3].wait_status(&lost.id, "dead", TIMEOUT));
    let risk = nodes[3].post("/api/v1/layout/force", &json!({ "lost": ["eu-1", "eu-2", "eu-3"] })).message();
    assert!(
        risk.contains("the region eu is removed") && risk.contains("strong force") == (regions[0] == "eu"),
        "{risk}"
    );
    runbook::finish(&run_section("A region is lost", &[0], &nodes[3]), &nodes[3..]);
    assert_eq!(nodes[4].get("/api/v1/layout").json()["home_region"], "us");
    assert_eq!(["kept", "later"].map(|key| nodes[4].read(key).status), [200, 200]);
    assert_eq!(changes(&nodes[4], &cursor).status, 410);
    assert_strong(&nodes[4], "1");
    strong_put(&nodes[5], "2");
    wait_delivered(&nodes[3..]);
}

#[test]
fn the_runbook_recovers_from_the_loss_of_the_home_region() {
    lose_eu(["eu", "us"]);
}

#[test]
fn the_runbook_recovers_from_the_loss_of_another_region() {
    lose_eu(["us", "eu"]);
}

#[test]
fn strong_keys_survive_the_loss_of_any_one_of_three_regions() {
    let (mut nodes, _root) = started_with(&[("eu", 2), ("us", 2), ("asia", 2)]);
    let seeds: Vec<String> = nodes.iter().map(Node::address).collect();
    strong_put(&nodes[0], "0");
    for (round, first) in [0, 2, 4].into_iter().enumerate() {
        let survivor = (first + 2) % nodes.len();
        wait_voters(&nodes[survivor], &[("eu", 2), ("us", 2), ("asia", 1)]);
        nodes[first..first + 2].iter_mut().for_each(Node::kill);
        assert_strong(&nodes[survivor], &round.to_string());
        strong_put(&nodes[survivor], &(round + 1).to_string());
        nodes[first..first + 2].iter_mut().for_each(|node| node.start(&seeds));
        nodes.iter().for_each(Node::wait_ready);
    }
}

#[test]
fn a_plan_names_the_region_that_the_strong_keys_depend_on() {
    let (mut nodes, root) = started_with(&[("eu", 4), ("us", 1)]);
    let mut third = create(root.path(), &["asia"], 1).remove(0);
    third.start(&[nodes[0].address()]);
    wait_members(&nodes[0], 6);
    for (change, expected) in [
        ("--home-region us", &["loss of the region eu. It has 4 of their 5"][..]),
        ("--remove eu-3,eu-4", &["loss of the home region, eu. It has 2 of their 3", "falls from 5 to 3"]),
        ("--remove eu-2,eu-3,eu-4", &["loss of the home region, eu", "loss of the region us", "falls from 5 to 2"]),
        ("--weight eu-1=2", &[]),
        ("--add-region asia", &["falls from 5 to 3"]),
    ] {
        let arguments: Vec<&str> = ["layout", "plan"].into_iter().chain(change.split(' ')).collect();
        let plan = eventually("it can be planned", TIMEOUT, || nodes[0].cli(&arguments).ok());
        let found: Vec<&str> = plan.lines().filter(|line| line.contains("voters")).collect();
        assert!(found.len() == expected.len() && expected.iter().all(|part| plan.contains(part)), "{change}: {plan}");
    }

    wait_voters(&nodes[4], &[("eu", 4), ("us", 1)]);
    wait_until("the region is added", || nodes[0].cli(&["layout", "apply", "--add-region", "asia", "--yes"]).is_ok());
    wait_voters(&nodes[4], &[("eu", 1), ("us", 1), ("asia", 1)]);
    wait_until("the change is committed", || third.get("/api/v1/strong/status").json()["votes"] == true);
    nodes[..4].iter_mut().for_each(Node::kill);
    strong_put(&third, "1");
}

#[test]
fn the_demo_with_two_regions_loses_no_writes() {
    let root = tempfile::tempdir().expect("a directory");
    let mut demo = Demo::start(root.path(), 3, &["--regions", "2", "--keep"]);
    for part in ["region us added", "us declared dead", "us restarted and caught up"] {
        demo.wait_line(part);
    }
    for line in ["lost writes", "stale reads"].map(|row| demo.wait_line(row)) {
        assert_eq!(line.split_whitespace().last(), Some("0"), "{line}");
    }
    demo.wait_line("Region us: --endpoint");
}
