//! `quorate import`, from real Redis servers.

mod changes;
mod sources;
mod values;

use std::net::TcpStream;
use std::process::{Command, Stdio};

use quorate_local::Process;
use tempfile::TempDir;

use super::client::{Client, Value};
use super::{eventual_port, strong_port};
use crate::support::{Node, TIMEOUT, eventually, free_port, has_program, outcome, quorate, wait_until};

/// A running `redis-server`.
struct Redis {
    port: u16,
    _process: Process,
    _directory: TempDir,
}

impl Redis {
    /// Returns `None` if Redis is not installed.
    fn start(flags: &[&str]) -> Option<Self> {
        has_program("redis-server").then(|| {
            let (directory, port) = (tempfile::tempdir().expect("a directory"), free_port());
            let mut command = Command::new("redis-server");
            command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""]).args(flags);
            let process = Process::spawn(command.current_dir(&directory).stdout(Stdio::null())).expect("it starts");
            wait_until("redis-server listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());
            let redis = Self { port, _process: process, _directory: directory };
            redis.run(&["PING"]);
            redis
        })
    }

    fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    fn run(&self, lines: &[&str]) -> Value {
        run(self.port, lines)
    }
}

/// Runs commands with percent-encoded arguments, and returns the last response. Repeats them during an election.
#[track_caller]
fn run(port: u16, lines: &[&str]) -> Value {
    eventually(&format!("{:.200} succeeds", lines.join("; ")), TIMEOUT, || {
        let mut client = Client::connect(port);
        lines.iter().try_fold(Value::Null, |_, line| {
            let decode = |word| percent_encoding::percent_decode_str(word).collect::<Vec<u8>>();
            let response = client.call(&line.split(' ').map(decode).collect::<Vec<_>>());
            (!matches!(response, Value::Error(_))).then_some(response)
        })
    })
}

/// Returns the flags for each kind of key, and the port that serves it.
fn keyspaces(node: &Node) -> [(&'static [&'static str], u16); 2] {
    [(&[], strong_port(node)), (&["--eventual"], eventual_port(node))]
}

fn import(node: &Node, url: &str, flags: &[&str]) -> Command {
    let mut command = quorate(&["import", url, "--endpoint", &node.address()]);
    command.args(flags);
    command
}

/// Runs a command, and checks its exit code and parts of its output. Returns standard output and error.
#[track_caller]
fn check(mut command: Command, expected: i32, parts: &[&str]) -> String {
    let (code, output, errors) = outcome(&mut command);
    let output = output + &errors;
    assert!(
        code == expected && parts.iter().all(|part| output.contains(part)),
        "{command:?}: {code}, {parts:?}\n{output}"
    );
    output
}
