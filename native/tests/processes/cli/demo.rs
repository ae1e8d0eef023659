//! `quorate demo` with real processes: it completes, loses no writes, and cleans up.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use quorate_local::{Ports, Process, Signal};

use crate::support::{outcome, quorate, spawn_with_lines};

/// Time allowed for the whole demo on a busy machine.
const DEMO_TIMEOUT: Duration = Duration::from_secs(150);

/// A running demo. Dropping it sends SIGINT.
pub(crate) struct Demo {
    child: Process,
    lines: Receiver<String>,
    seen: Vec<String>,
    first_port: u16,
}

impl Demo {
    pub(crate) fn start(root: &Path, nodes: u16, flags: &[&str]) -> Self {
        let first_port = Ports::TESTS.take(3 * (2 * nodes + 1)).expect("free ports");
        let (nodes, port) = (nodes.to_string(), first_port.to_string());
        let mut command = quorate(&["demo", "--nodes", &nodes, "--port", &port, "--keys", "200"]);
        let (child, lines) = spawn_with_lines(command.args(flags).env("TMPDIR", root));
        Self { child, lines, seen: Vec::new(), first_port }
    }

    /// Waits for a line that contains `text`, and returns it.
    pub(crate) fn wait_line(&mut self, text: &str) -> String {
        loop {
            let line = self.lines.recv_timeout(DEMO_TIMEOUT);
            let line = line.unwrap_or_else(|_| panic!("no line with {text:?} after {}", self.seen.join("\n")));
            self.seen.push(line.clone());
            if line.contains(text) {
                return line;
            }
        }
    }

    /// Sends SIGINT and waits for the demo to exit.
    fn interrupt(&mut self) -> ExitStatus {
        self.child.signal(Signal::INT).expect("the signal is sent");
        self.child.wait_within(DEMO_TIMEOUT).expect("the child can be polled").expect("the demo exits")
    }

    /// Asserts that no node is still listening and no data is left.
    fn check_nothing_is_left(&self, root: &Path, ports: u16) {
        for port in self.first_port..self.first_port + ports {
            TcpListener::bind(("127.0.0.1", port)).unwrap_or_else(|error| panic!("port {port}: {error}"));
        }
        assert_eq!(fs::read_dir(root).expect("a directory").count(), 0, "the data directories are removed");
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        self.interrupt();
    }
}

#[test]
fn the_demo_loses_no_writes_and_stays_up_until_interrupted() {
    let root = tempfile::tempdir().expect("a directory");
    let mut demo = Demo::start(root.path(), 4, &["--keep"]);
    for part in ["4 nodes formed a cluster: http://127.0.0.1:", "node-3 killed", "node-5 started", "PHASE"] {
        demo.wait_line(part);
    }
    for (row, figure) in [("lost writes", "0"), ("stale reads", "0")] {
        let line = demo.wait_line(row);
        assert_eq!(line.split_whitespace().last(), Some(figure), "{line}");
    }
    let acknowledged =
        demo.seen.iter().find(|line| line.starts_with("acknowledged writes")).expect("the count is printed");
    let number = acknowledged.split_whitespace().last().and_then(|number| number.parse::<u64>().ok());
    assert!(number > Some(300), "{acknowledged}");
    demo.wait_line("The cluster is running at http://127.0.0.1:");
    demo.wait_line(&format!("`redis-cli -p {}` for strong keys", demo.first_port + 5));
    let response = crate::support::http::send(demo.first_port, "GET", "/gossip/members", &[], b"").expect("it is up");
    assert_eq!(response.json()["alive_members"], 4);
    let status = demo.interrupt();
    assert_eq!(status.code(), Some(0), "{}", demo.seen.join("\n"));
    demo.check_nothing_is_left(root.path(), 15);
}

#[test]
fn an_interrupted_demo_cleans_up() {
    let root = tempfile::tempdir().expect("a directory");
    let mut demo = Demo::start(root.path(), 3, &[]);
    demo.wait_line("3 nodes formed a cluster");
    assert_eq!(demo.interrupt().code(), Some(130));
    demo.check_nothing_is_left(root.path(), 12);
}

#[test]
fn a_port_in_use_is_reported_before_any_node_starts() {
    let first = Ports::TESTS.take(12).expect("free ports");
    let taken = TcpListener::bind(("127.0.0.1", first + 3)).expect("it is free");
    let port = taken.local_addr().expect("an address").port();
    let (code, _, message) = outcome(&mut quorate(&["demo", "--nodes", "3", "--port", &first.to_string()]));
    assert_eq!(code, 1);
    assert!(message.contains(&format!("port {port} is in use")) && message.contains("--port"), "{message}");
    let (_, _, message) = outcome(&mut quorate(&["demo", "--port", "65535"]));
    assert!(message.contains("18 consecutive ports are needed"));
}
