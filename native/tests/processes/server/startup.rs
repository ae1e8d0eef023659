//! Startup errors: each must produce an exit code and one sentence that explains the fix.

use std::fs;
use std::net::TcpListener;

use crate::security::trust::Certificates;
use crate::support::{Cluster, Node, START_TIMEOUT, eventually, free_port, outcome, quorate, wait_until, write_file};
use serde_json::json;

/// Runs a failing command, and returns its standard error and exit code.
fn failure(arguments: &[&str], variables: &[(&str, &str)]) -> (String, i32) {
    let (code, _, errors) = outcome(quorate(arguments).envs(variables.iter().copied()));
    (errors, code)
}

#[test]
fn an_invalid_setting_is_reported_with_the_valid_values() {
    let root = tempfile::tempdir().expect("a directory");
    let file = &*write_file(&root, "quorate.toml", "prot = 8080");
    for (arguments, variables, parts) in [
        (vec!["serve", "--prot", "1"], vec![], vec!["--prot", "--port"]),
        (vec!["serve", "--port", "0"], vec![], vec!["--port", "1..=65535"]),
        (vec!["serve", "--port", "http"], vec![], vec!["--port", "http"]),
        (vec!["serve", "--node-id", "a b"], vec![], vec!["--node-id", "A-Z a-z 0-9"]),
        (vec!["serve", "--seed-node", "localhost"], vec![], vec!["--seed-node", "host:port"]),
        (vec!["serve", "--placement", "tokens:0"], vec![], vec!["--placement", "tokens:150"]),
        (vec!["serve", "--write-quorum", "4"], vec![], vec!["write quorum 4", "replication factor"]),
        (vec!["serve", "--durability", "never"], vec![], vec!["--durability", "sync", "interval:1s", "os"]),
        (vec!["serve", "--max-value-size", "17MiB"], vec![], vec!["--max-value-size", "16MiB"]),
        (vec!["serve", "--probe-timeout", "2s"], vec![], vec!["2s", "shorter than the probe interval"]),
        (vec!["serve", "--listen", "0.0.0.0"], vec![], vec!["--tokens-file", "--insecure", "127.0.0.1"]),
        (vec!["serve", "--tls-cert", "a", "--tls-key", "b"], vec![], vec!["--tls-ca is missing"]),
        (vec!["serve", "--allow-origin", "shop.example.org"], vec![], vec!["--allow-origin", "https://"]),
        (vec!["serve", "--config", file], vec![], vec!["quorate.toml", "prot", "port"]),
        (vec!["serve", "--config", "/nowhere.toml"], vec![], vec!["/nowhere.toml"]),
        (vec!["serve"], vec![("QUORATE_SHARDS", "65")], vec!["QUORATE_SHARDS", "1..=64"]),
        (vec!["serve", "--evict-after", "soon"], vec![], vec!["--evict-after", "24h", "never"]),
        (vec!["serve", "--discovery-service", "a:1"], vec![], vec!["--discovery-service", "dns://NAME:PORT"]),
        (vec!["serve", "--otlp-endpoint", "https://ada:s3cret@a:1"], vec![], vec!["'https://***@a:1'"]),
        (vec!["serve"], vec![("QUORATE_DISCOVERY_SERVICE", "etcd://ada:s3cret@a:1/b")], vec!["'etcd://***@a:1/b'"]),
        (vec!["serve", "--redis-port=50000", "--redis-standby-offset=21000"], vec![], vec!["50000", "65535"]),
        (vec!["serve"], vec![("HTTP_PORT", "x")], vec!["HTTP_PORT"]),
        (vec!["serve"], vec![("PARTITION_COUNT", "63")], vec!["PARTITION_COUNT", "power of two"]),
        (vec!["srve"], vec![], vec!["srve", "serve"]),
    ] {
        let (text, code) = failure(&arguments, &variables);
        assert_eq!(code, 2, "{arguments:?}: {text}");
        for part in parts {
            assert!(text.contains(part), "{arguments:?} must mention {part:?}: {text}");
        }
    }
}

#[test]
fn a_second_port_serves_the_same_api() {
    let root = tempfile::tempdir().expect("a directory");
    let second = free_port();
    let mut node =
        Node::started(root.path(), "node", &["--kv-port", &second.to_string(), "--placement", "partitions:64"]);
    assert_eq!(node.write("key", &json!(1)).status, 200);
    let response = crate::support::http::send(second, "GET", "/kv/get?key=key", &[], b"").expect("a response");
    assert_eq!((response.status, &response.json()["value"]), (200, &json!(1)));
    assert_eq!(node.terminate().code(), Some(0));
}

#[test]
fn an_invalid_tokens_file_is_reported_without_leaking_its_tokens() {
    let root = tempfile::tempdir().expect("a directory");
    let file = write_file(&root, "tokens", "owner sesame-open-sesame");
    let port = free_port().to_string();
    let (text, code) = failure(&["serve", "--port", &port, "--storage", "memory", "--tokens-file", &file], &[]);
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("line 1") && text.contains("read, write or admin") && !text.contains("sesame"), "{text}");
}

#[test]
fn a_port_in_use_is_reported() {
    let root = tempfile::tempdir().expect("a directory");
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    let port = listener.local_addr().expect("an address").port();
    let data = root.path().join("data");
    let (text, code) =
        failure(&["serve", "--port", &port.to_string(), "--data-dir", data.to_str().expect("text")], &[]);
    assert_eq!(code, 1, "{text}");
    assert!(text.contains(&format!("the port {port} is in use")) && text.contains("--port"), "{text}");
    assert!(!data.exists(), "a node that cannot listen touches nothing");
}

#[test]
fn a_locked_foreign_or_newer_data_directory_is_rejected() {
    let root = tempfile::tempdir().expect("a directory");
    let mut owner = Node::started(root.path(), "owner", &[]);
    let photos = root.path().join("photos");
    fs::create_dir(&photos).expect("makes");
    fs::write(photos.join("cat.jpg"), "cat").expect("writes");
    let newer = root.path().join("newer");
    fs::create_dir(&newer).expect("makes");
    fs::write(newer.join("format"), "quorate data directory, format 1000\n").expect("writes");
    let try_start = |node_id: &str, directory: &std::path::Path| {
        let (port, directory) = (free_port().to_string(), directory.to_str().expect("text"));
        failure(&["serve", "--node-id", node_id, "--port", &port, "--data-dir", directory], &[])
    };
    for (directory, expected, part) in [
        (owner.directory.clone(), 1, "in use by another process"),
        (photos, 2, "not a data directory of quorate"),
        (newer, 2, "newer binary"),
    ] {
        let (text, code) = try_start("owner", &directory);
        assert_eq!(code, expected, "{text}");
        assert!(text.contains(part) && text.contains(directory.to_str().expect("text")), "{text}");
    }
    assert_eq!(owner.get("/ready").status, 200, "the running node is unaffected");
    assert_eq!(owner.terminate().code(), Some(0));
    let (text, code) = try_start("thief", &owner.directory);
    assert_eq!(code, 2, "{text}");
    assert!(text.contains("belongs to node owner"), "{text}");
}

#[test]
fn a_flag_overrides_the_environment_which_overrides_the_file() {
    let root = tempfile::tempdir().expect("a directory");
    let file = write_file(&root, "quorate.toml", "zone = 'from-file'\ncluster = 'from-file'\nnode-id = 'from-file'");
    let mut node = Node::new(root.path(), "data", &[]);
    let mut command = quorate(&["serve", "--node-id", "from-flag", "--storage", "memory", "--config", &file]);
    command.arg("--data-dir").arg(&node.directory).env("HTTP_PORT", node.port.to_string());
    command.envs([("QUORATE_CLUSTER", "from-environment"), ("NODE_ID", "from-environment")]);
    node.spawn(command);
    let members = eventually("the node responds", START_TIMEOUT, || node.try_get("/gossip/members")).json();
    let status = node.get("/status").json();
    assert_eq!(status["node_id"], "from-flag");
    assert_eq!(status["cluster"]["name"], "from-environment");
    assert_eq!(members["cluster_members"]["from-flag"]["zone"], "from-file");
    assert_eq!(status["storage"]["engine"], "memory");
    assert!(!node.directory.exists(), "the memory engine creates no directory");
}

#[test]
fn a_node_joins_using_the_environment_variables_of_other_stores() {
    let mut cluster = Cluster::start(1, &[]);
    let mut node = cluster.node("by-variables", &[]);
    let mut command = quorate(&["serve", "--data-dir", node.directory.to_str().expect("text")]);
    command.envs([
        ("NODE_ID", &node.id),
        ("SEED_NODE", &cluster.addresses()[0]),
        ("HTTP_PORT", &node.port.to_string()),
    ]);
    node.spawn(command);
    cluster.nodes.push(node);
    cluster.wait_converged();
    assert_eq!(cluster.nodes[0].member_status("by-variables").0, "alive");
}

/// This is the health check of the image.
#[test]
fn a_command_in_the_environment_of_a_node_reaches_that_node() {
    let root = tempfile::tempdir().expect("a directory");
    let tls = Certificates::of(root.path(), "own", &["localhost"]);
    let [port, other_port, tls_port] = [(); 3].map(|()| free_port().to_string());
    let file = write_file(&root, "quorate.toml", &format!("port = {other_port}"));
    let advertise = format!("localhost:{tls_port}");
    let mut with_tls =
        vec![("QUORATE_LISTEN", "127.0.0.1"), ("HTTP_PORT", &tls_port), ("QUORATE_ADVERTISE", &advertise)];
    let files = tls.flags().into_iter().skip(1).step_by(2);
    with_tls.extend(["QUORATE_TLS_CERT", "QUORATE_TLS_KEY", "QUORATE_TLS_CA"].into_iter().zip(files));
    for variables in [vec![("QUORATE_PORT", &*port)], vec![("QUORATE_CONFIG", &*file)], with_tls] {
        let mut node = Node::new(root.path(), variables[0].0, &[]);
        let mut command = quorate(&["serve", "--storage", "memory"]);
        command.envs(variables.iter().copied());
        node.spawn(command);
        wait_until("the node is healthy", || failure(&["health"], &variables).1 == 0);
    }
    let (_, help, _) = outcome(quorate(&["health", "--help"]).env("HTTP_PORT", "3000"));
    assert!(help.contains("127.0.0.1:8080"), "the variable may be for another program: {help}");
}

#[test]
fn a_node_whose_seed_is_down_reports_the_connection_error() {
    let root = tempfile::tempdir().expect("a directory");
    let mut nodes = ["node-1", "node-2"].map(|id| Node::new(root.path(), id, &[]));
    let addresses = nodes.each_ref().map(Node::address);
    let [first, second] = &mut nodes;
    second.start(&addresses);
    assert_join_fails(second, &format!("it cannot reach {} (cannot connect: Connection refused", addresses[0]));
    first.start(&addresses);
    second.wait_ready();
    assert!(!second.get("/api/v1/status").json()["warnings"].to_string().contains("join_failed"));
}

/// Waits until the log warns of a cause, and checks that `/ready` names it too.
fn assert_join_fails(node: &Node, cause: &str) {
    node.wait_log(&format!("cannot join its cluster: {cause}"));
    assert!(node.log().lines().any(|line| line.contains("WARN") && line.contains(cause)), "{}", node.log());
    let ready = node.get("/ready");
    assert!(ready.status == 503 && ready.message().contains(cause), "{}", ready.message());
    assert!(!ready.message().contains("without seeds"), "{}", ready.message());
}

#[test]
fn a_node_with_a_wrong_advertised_address_reports_that_its_seed_cannot_connect_back() {
    let cluster = Cluster::start(1, &[]);
    let mut nodes = ["new", "has-run-alone"].map(|id| cluster.node(id, &[]));
    nodes[1].start_and_wait(&[]);
    nodes[1].terminate();
    for node in &mut nodes {
        node.add_flags(&["--advertise", &format!("127.0.0.1:{}", free_port())]);
        node.start(&cluster.addresses());
    }
    for node in &nodes {
        let (seed, advertised) = (cluster.nodes[0].address(), node.flag("--advertise"));
        let cause =
            format!("it has reached {seed}, but no connection came back to its advertised address {advertised}");
        assert_join_fails(node, &cause);
    }
}

#[test]
fn a_member_that_restarts_with_a_wrong_advertised_address_reports_that_too() {
    let mut cluster = Cluster::settled(2);
    let node = &mut cluster.nodes[1];
    node.terminate();
    node.add_flags(&["--advertise", &format!("127.0.0.1:{}", free_port())]);
    node.start(&[]);
    let reached = cluster.nodes[0].address();
    assert_join_fails(&cluster.nodes[1], &format!("it has reached {reached}, but no connection came back"));
}

#[test]
fn an_incompatible_node_is_rejected_with_the_reason() {
    let cluster = Cluster::start(1, &[]);
    let root = tempfile::tempdir().expect("a directory");
    for (id, flags, parts) in [
        ("other-copies", vec!["--replication-factor", "5"], vec!["replication factor 3", "replication factor 5"]),
        ("other-cluster", vec!["--cluster", "blue"], vec!["quorate", "blue", "--cluster"]),
        ("node-1", vec![], vec!["node-1", "taken", "--node-id"]),
    ] {
        let mut node = Node::new(root.path(), id, &flags);
        node.start(&cluster.addresses());
        let message = node.wait_rejection();
        for part in parts {
            assert!(message.contains(part), "{id} must report {part:?}: {message}");
        }
        assert!(node.is_running(), "the node keeps retrying");
        assert!(node.log().contains("join rejected between"), "{}", node.log());
    }
    assert_eq!(cluster.nodes[0].get("/gossip/members").json()["total_members"], 1);
}

#[test]
fn two_clusters_with_data_do_not_merge() {
    let root = tempfile::tempdir().expect("a directory");
    let [one, two] = ["node-1", "node-2"].map(|id| Node::started(root.path(), id, &[]));
    for node in [&one, &two] {
        assert_eq!(node.write("key", &json!(node.id)).status, 200);
    }
    let response = one.post("/gossip/join", &json!({ "node_id": "node-2", "address": two.address() }));
    assert_eq!((response.status, response.code().as_str()), (409, "conflict"));
    for node in [&one, &two] {
        let id = node.get("/status").json()["cluster"]["id"].as_str().expect("an id").to_owned();
        assert!(response.message().contains(&id), "{}", response.message());
        assert_eq!(node.read("key").json()["value"], json!(node.id));
        assert_eq!(node.get("/gossip/members").json()["total_members"], 1);
    }
}
