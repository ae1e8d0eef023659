//! Logging to a rotated file, to a full disk, and to the systemd journal.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::{Cluster, Node, TIMEOUT, eventually, wait_until, write_file};

const WRITES: usize = 60;

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

#[test]
fn a_rotated_log_continues_in_a_new_file_and_loses_no_line() {
    let root = tempfile::tempdir().expect("a directory");
    let log = root.path().join("logs/quorate.log");
    let mut node = Node::new(root.path(), "node", &["--log-file", log.to_str().expect("text")]);
    node.log_filter = "quorate=debug";
    node.start_and_wait(&[]);
    let moved = |number: usize| log.with_extension(format!("log.{number}"));
    for number in 0..WRITES {
        assert_eq!(node.write(&format!("key-{number}-"), &json!(number)).status, 200);
        if number % 20 == 10 {
            fs::rename(&log, moved(number)).expect("moves");
            // Every other time, the node must notice the rotation without a signal.
            if number % 40 == 10 {
                node.signal("HUP");
            }
            wait_until("a new log file is opened", || read(&log).contains("opened a new log file"));
        }
    }
    let all: String = [10, 30, 50].map(moved).iter().chain([&log]).map(|path| read(path)).collect();
    for number in 0..WRITES {
        assert_eq!(all.matches(&format!("put \"key-{number}-\": done")).count(), 1, "{number}");
    }
    assert!(all.contains("listens on") && all.lines().all(|line| line.starts_with("20")), "each line has a timestamp");
    assert_eq!(node.log(), "", "nothing is also logged to standard error");

    let taken = node.port.to_string();
    let mut second =
        Node::new(root.path(), "second", &["--log-file", log.to_str().expect("text"), "--kv-port", &taken]);
    second.start(&[]);
    assert_eq!(second.wait_exit().code(), Some(1));
    for log in [read(&log), second.log()] {
        assert!(log.contains("is in use"), "a fatal error goes to the file and to standard error: {log}");
    }
}

#[test]
fn a_node_serves_while_its_log_cannot_be_written() {
    let root = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(root.path(), "node", &["--log-file", "/dev/full"]);
    node.log_filter = "quorate=trace";
    node.start_and_wait(&[]);
    for number in 0..20 {
        assert_eq!(node.write("key", &json!(number)).status, 200);
    }
    assert_eq!(node.log().matches("cannot write the log file /dev/full").count(), 1, "{}", node.log());
    assert_eq!(node.terminate().code(), Some(0));
}

#[test]
fn the_journal_gets_priorities_and_no_timestamps() {
    let root = tempfile::tempdir().expect("a directory");
    for format in ["text", "json"] {
        let tokens = write_file(&root, "tokens", "read a-token-0123456789");
        let flags = ["--log-format", format, "--tokens-file", &tokens];
        let mut node = Node::new(root.path(), format, &flags);
        let log = fs::File::create(node.log_path()).and_then(|file| file.metadata()).expect("a file");
        let mut command = node.command(&[]);
        command.env("JOURNAL_STREAM", format!("{}:{}", log.dev(), log.ino()));
        node.spawn(command);
        node.wait_ready();
        fs::write(&tokens, "").expect("writes");
        let complaint = eventually("the error is logged", TIMEOUT, || {
            node.log().lines().find(|line| line.contains("valid tokens are accepted")).map(str::to_owned)
        });
        assert!(complaint.starts_with("<3>"), "{complaint}");
        for line in node.log().lines() {
            let (priority, text) = line.split_at(3);
            assert!(["<3>", "<4>", "<6>"].contains(&priority), "{line}");
            let is_good = match format {
                "text" => !text.starts_with("20"),
                _ => serde_json::from_str::<Value>(text).is_ok_and(|event| event["level"].is_string()),
            };
            assert!(is_good, "{line}");
        }
    }
}

#[test]
fn an_outage_is_logged_at_a_level_that_an_operator_filters_for() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.wait_voters();
    let wait_line = |node: &Node, level: &str, text: &str| {
        wait_until(text, || node.log().lines().any(|line| line.contains(level) && line.contains(text)));
    };
    wait_line(&cluster.nodes[0], " INFO ", concat!("starting Quorate ", env!("CARGO_PKG_VERSION")));
    for node in &cluster.nodes {
        wait_line(node, " INFO ", " is the Raft leader in term ");
    }
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    wait_line(&cluster.nodes[0], " WARN ", "node-2 dead: ");
    wait_line(&cluster.nodes[0], " ERROR ", "the strong keys have lost their quorum");
    cluster.nodes[1].start(&[]);
    wait_line(&cluster.nodes[0], " INFO ", "the strong keys have a quorum again");
}
