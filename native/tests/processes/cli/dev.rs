//! `quorate dev`.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::process::Stdio;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use quorate_local::{Process, Signal, http};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{TIMEOUT, quorate, spawn_with_lines, wait_until};

struct Dev {
    process: Process,
    lines: Receiver<String>,
    nodes: Vec<Value>,
    temporary: TempDir,
}

impl Dev {
    fn start(nodes: &str) -> Self {
        let temporary = tempfile::tempdir().expect("a directory");
        let mut command = quorate(&["dev", "--nodes", nodes]);
        let (process, lines) = spawn_with_lines(command.env("TMPDIR", temporary.path()).stdin(Stdio::piped()));
        let ready: Value = serde_json::from_str(&lines.recv_timeout(TIMEOUT).expect("a line")).expect("JSON");
        Self { process, lines, nodes: ready["nodes"].as_array().expect("nodes").clone(), temporary }
    }

    fn send(&mut self, command: &str) -> String {
        write!(self.process.stdin.as_ref().expect("a pipe"), "\n{command}\r\n").expect("writes");
        self.lines.recv_timeout(TIMEOUT).expect("a response")
    }

    fn address(&self, index: usize, port: &str) -> SocketAddr {
        self.nodes[index][port].as_str().and_then(|address| address.parse().ok()).expect("an address")
    }

    fn writes(&self, index: usize, path: &str) -> bool {
        let request = format!("PUT /api/v1/{path}?timeout_ms=1000");
        http::send_json(self.address(index, "http"), &request, &[], Some(&json!({ "value": 1 })), TIMEOUT).is_ok()
    }

    fn listens(&self, index: usize) -> bool {
        TcpStream::connect(self.address(index, "http")).is_ok()
    }
}

#[test]
fn each_fault_takes_effect_and_ends() {
    let mut dev = Dev::start("3");
    for index in 0..3 {
        assert!(http::get_json(dev.address(index, "http"), "/api/v1/changes?since=now", TIMEOUT).is_ok());
        assert!(["redis", "redis_eventual"].iter().all(|port| TcpStream::connect(dev.address(index, port)).is_ok()));
    }
    assert_eq!(dev.send("kill node-1"), "ok");
    assert!(!dev.listens(0));
    wait_until("the other two are a majority", || dev.writes(1, "strong/data/k"));
    assert_eq!(dev.send("pause node-1"), "error: node-1 is not running: restart it");
    assert_eq!(dev.send("restart node-1"), "ok");
    wait_until("it serves again", || dev.writes(0, "strong/data/k"));

    for fault in ["isolate node-2", "restart node-2"] {
        assert_eq!(dev.send(fault), "ok");
        assert!(dev.listens(1) && !dev.writes(1, "strong/data/k") && !dev.writes(1, "data/isolated"), "{fault}");
        wait_until("the majority continues", || dev.writes(2, "strong/data/k"));
        let found = http::get_json(dev.address(2, "http"), "/api/v1/data/isolated", TIMEOUT);
        assert!(found.is_err(), "nothing leaves the isolated node: {found:?}");
    }
    assert_eq!(dev.send("heal"), "ok");
    wait_until("the partition has ended", || dev.writes(1, "strong/data/k"));

    assert_eq!([dev.send("pause node-3"), dev.send("pause node-3")], ["ok", "ok"]);
    assert!(dev.listens(2) && http::get_json(dev.address(2, "http"), "/health", Duration::from_millis(200)).is_err());
    assert_eq!(dev.send("resume node-3"), "ok");
    wait_until("it continues", || dev.writes(2, "data/k"));
    for (command, part) in
        [("kill node-4", "node-1, node-2, node-3"), ("kill", "is not a command"), ("heal all", "or heal")]
    {
        let response = dev.send(command);
        assert!(response.starts_with("error: ") && response.contains(part), "{response}");
    }
}

#[test]
fn the_nodes_end_with_the_input_or_a_signal_also_while_paused() {
    let killed = cfg!(target_os = "linux").then_some(Some(Signal::KILL));
    for signal in [None, Some(Signal::INT), Some(Signal::TERM), Some(Signal::HUP)].into_iter().chain(killed) {
        let mut dev = Dev::start("1");
        assert_eq!(dev.send("pause node-1"), "ok");
        match signal {
            Some(signal) => dev.process.signal(signal).expect("it runs"),
            None => drop(dev.process.stdin.take()),
        }
        let status = dev.process.wait_within(TIMEOUT).expect("waits").expect("it exits");
        wait_until("the node has ended", || !dev.listens(0));
        if signal != Some(Signal::KILL) {
            assert!(status.success(), "{signal:?}");
            assert_eq!(dev.temporary.path().read_dir().expect("lists").count(), 0, "{signal:?}");
        }
    }
}
