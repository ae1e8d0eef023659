//! CLI commands against a real node.

use crate::support::{Cluster, Node, TIMEOUT, free_port, outcome, quorate, spawn_with_lines, wait_until};
use serde_json::{Value, json};

/// Runs a command. Returns its standard output, or its standard error and exit code if it fails.
fn cli(node: &Node, arguments: &[&str]) -> Result<String, (String, i32)> {
    let (code, output, errors) = outcome(quorate(arguments).args(["--endpoint", &node.address()]));
    if code == 0 { Ok(output) } else { Err((errors, code)) }
}

#[test]
fn data_and_status_commands_match_the_api() {
    let root = tempfile::tempdir().expect("a directory");
    let node = Node::started(root.path(), "node", &[]);
    let shown = |arguments: &[&str]| cli(&node, arguments).expect("it works");

    assert_eq!(shown(&["put", "a/b", "{\"n\": 1}"]), "durable on node\n");
    assert_eq!(shown(&["get", "a/b"]), "{\"n\": 1}\n");
    assert_eq!(shown(&["put", "raw", "-1", "--raw", "--w", "all"]), "durable on node\n");
    assert_eq!(shown(&["get", "raw", "--raw", "--r", "1"]), "-1");
    let response: Value = serde_json::from_str(&shown(&["get", "a/b", "--json"])).expect("JSON");
    let context = response["context"].as_str().expect("a context");
    shown(&["put", "a/b", "left", "--context", context]);
    shown(&["put", "a/b", "right", "--context", context]);
    assert_eq!(shown(&["get", "a/b"]), "\"right\"\n\"left\"\n");
    // A concurrent write of the same value is shown once.
    shown(&["put", "a/b", "left", "--context", context]);
    assert_eq!(shown(&["get", "a/b"]), "\"left\"\n\"right\"\n");
    shown(&["delete", "a/b"]);
    let (message, code) = cli(&node, &["get", "a/b"]).expect_err("it is gone");
    assert_eq!(code, 1);
    assert_eq!(message, "quorate: key \"a/b\" not found (not_found)\n");

    let status = shown(&["status"]);
    assert!(status.contains("quorum available") && status.contains("1 alive, 0 suspected, 0 dead"), "{status}");
    let members = shown(&["members"]);
    assert!(members.starts_with("NODE") && members.contains(&node.address()), "{members}");
    let ring = shown(&["ring", "--key", "a/b"]);
    assert!(ring.contains("150 virtual nodes") && ring.contains("is owned by node"), "{ring}");
}

#[test]
fn unreachable_endpoints_are_reported_and_a_reachable_one_is_used() {
    let (nobody, other) = (free_port(), free_port());
    let endpoints = format!("127.0.0.1:{nobody},127.0.0.1:{other}");
    let (code, _, text) = outcome(&mut quorate(&["status", "--endpoint", &endpoints]));
    assert_eq!(code, 1);
    assert!(text.contains(&nobody.to_string()) && text.contains(&other.to_string()), "{text}");

    let root = tempfile::tempdir().expect("a directory");
    let node = Node::started(root.path(), "node", &["--storage", "memory"]);
    let endpoints = format!("127.0.0.1:{nobody},{}", node.address());
    let (code, _, text) = outcome(quorate(&["get", "absent"]).env("QUORATE_ENDPOINT", endpoints));
    assert!(code == 1 && text.contains("not_found"), "{text}");
}

#[test]
fn layout_changes_are_planned_first_and_need_confirmation() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let shown = |arguments: &[&str]| cli(node, arguments).expect("it works");
    let failed = |arguments: &[&str]| cli(node, arguments).expect_err("it fails");

    // Bootstrapping the strong keys makes the second layout.
    wait_until("the second layout is the only one", || {
        let layout = node.get("/api/v1/layout").json();
        layout["active_versions"] == json!([2]) && layout["not_ready"].is_null()
    });
    let layout = shown(&["layout", "show"]);
    assert!(layout.starts_with("NODE") && layout.contains("64 of 64") && layout.contains("layout 2 "), "{layout}");
    let plan = shown(&["layout", "plan", "--weight", "node-1=2"]);
    assert!(plan.contains("100.00%") && plan.contains("planned for layout 2, which would become 3"), "{plan}");
    assert_eq!(shown(&["layout", "show"]), layout);

    assert!(failed(&["layout", "revert"]).0.contains("nothing to revert"));
    let change = ["layout", "apply", "--weight", "node-1=2", "--zone", "node-1=a"];
    assert_eq!(failed(&change), ("quorate: nothing was changed: add --yes to confirm\n".into(), 1));
    assert_eq!(shown(&["layout", "show"]), layout);
    let (message, _) = failed(&[&change[..], &["--base", "7", "--yes"]].concat());
    assert!(message.contains("plan again"), "{message}");
    let changed = shown(&[&change[..], &["--yes"]].concat());
    assert!(changed.contains("TAKES") && changed.contains("the layout is at version 3 now"), "{changed}");
    let json: Value = serde_json::from_str(&shown(&["layout", "show", "--json"])).expect("JSON");
    assert_eq!((&json["owners"][0]["weight"], &json["owners"][0]["zone"]), (&2.into(), &"a".into()));

    for (arguments, part) in [
        (vec!["layout", "force", "node-1", "--yes"], "send the request to a surviving node"),
        (vec!["leave"], "last owner"),
        (vec!["remove", "node-1", "--yes"], "last owner"),
        (vec!["remove", "node-2", "--yes"], "owns no part of the ring"),
        (vec!["replace", "node-1", "node-2", "--yes"], "node-2 is not a member"),
    ] {
        let (message, code) = failed(&arguments);
        assert!(code == 1 && message.contains(part), "{arguments:?}: {message}");
    }
    for (arguments, part) in [
        (vec!["layout", "plan"], "--remove"),
        (vec!["layout", "plan", "--weight", "node-1=0"], "1 to 100"),
        (vec!["join", "nowhere"], "host:port"),
        (vec!["remove", "a b"], "A-Z a-z 0-9"),
    ] {
        let (message, code) = failed(&arguments);
        assert!(code == 2 && message.contains(part), "{arguments:?}: {message}");
    }
}

#[test]
fn events_are_shown_as_a_table_as_json_and_as_a_stream() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let shown = |arguments: &[&str]| cli(node, arguments).expect("it works");
    let broadcast = |name: &str| {
        assert_eq!(node.post("/gossip/event", &json!({ "name": name, "payload": { "at": 1 } })).status, 202);
    };
    broadcast("deploy");
    wait_until("the node has reported its own join", || shown(&["events"]).contains("quorate.member"));
    let table = shown(&["events"]);
    assert!(table.starts_with("EVENT") && table.contains("deploy") && table.contains("{\"at\":1}"), "{table}");
    assert!(table.contains("\"node\":\"node-1\",\"status\":\"joined\""), "{table}");
    let json = shown(&["events", "--json", "--name", "deploy"]);
    let event: Value = serde_json::from_str(&json).expect("one line of JSON");
    assert_eq!((&event["name"], &event["node_id"]), (&json!("deploy"), &json!("node-1")));
    let exact = br#"{"name":"payment","payload":[12345678901234567890123,1.50]}"#;
    assert_eq!(node.request("POST", "/gossip/event", &[], exact).status, 202);
    wait_until("no number is rounded", || shown(&["events"]).contains("[12345678901234567890123,1.50]"));
    assert_eq!(shown(&["events", "--name", "no such"]), "EVENT  FROM  PAYLOAD\n");
    let (message, code) = cli(node, &["events", "--name", ""]).expect_err("no name");
    assert!(code == 1 && message.contains("invalid_argument"), "{message}");

    let (_following, lines) = spawn_with_lines(&mut quorate(&["events", "--follow", "--endpoint", &node.address()]));
    let wait_line = |prefix: &str| while !lines.recv_timeout(TIMEOUT).expect("a line in time").starts_with(prefix) {};
    wait_line("deploy");
    broadcast("rollback");
    wait_line("rollback");
}

#[test]
fn nodes_join_and_leave_through_the_cli() {
    let mut cluster = Cluster::start(1, &[]);
    let mut newcomer = cluster.node("newcomer", &[]);
    newcomer.start_and_wait(&[]);
    let joined = cli(&cluster.nodes[0], &["join", &newcomer.address()]).expect("it joins");
    assert_eq!(joined, format!("newcomer at {} is a member now\n", newcomer.address()));
    cluster.nodes.push(newcomer);
    cluster.wait_converged();
    let leaves = cli(&cluster.nodes[1], &["leave", "--yes"]).expect("it leaves");
    assert!(leaves.contains("newcomer is leaving with layout "), "{leaves}");
    assert_eq!(cluster.nodes[1].wait_exit_within(TIMEOUT).code(), Some(0));
    cluster.nodes[0].wait_status("newcomer", "left", TIMEOUT);
}
