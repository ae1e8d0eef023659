//! Test harness for real nodes on this machine. Each node is a process with its own port and directory, and is killed
//! when its test ends. Tests wait for conditions with a timeout instead of sleeping.

pub(crate) mod http;
pub(crate) mod socket;

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use quorate_local::{Ports, Process, STOP_TIMEOUT, poll, serve};
use serde_json::{Value, json};
use tempfile::TempDir;

use http::Response;

/// Time allowed for a node to become ready on a busy machine.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Default timeout for waits.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// A node process.
pub(crate) struct Node {
    pub(crate) id: String,
    pub(crate) port: u16,
    pub(crate) directory: PathBuf,
    /// The value of `RUST_LOG`.
    pub(crate) log_filter: &'static str,
    flags: Vec<String>,
    child: Option<Process>,
}

impl Node {
    /// Creates a node without starting it.
    pub(crate) fn new(root: &Path, id: &str, flags: &[&str]) -> Self {
        let (id, port, directory) = (id.to_owned(), free_port(), root.join(id));
        let mut node = Self { id, port, directory, log_filter: "warn,quorate=info", flags: Vec::new(), child: None };
        node.set_flags(flags);
        node
    }

    /// Starts a node without seeds, and waits until it is ready.
    pub(crate) fn started(root: &Path, id: &str, flags: &[&str]) -> Self {
        let mut node = Self::new(root, id, flags);
        node.start_and_wait(&[]);
        node
    }

    /// Sets the flags other than the node's id, port and directory.
    pub(crate) fn set_flags(&mut self, flags: &[&str]) {
        self.flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    }

    pub(crate) fn add_flags(&mut self, flags: &[&str]) {
        self.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
    }

    /// Returns the value of a flag that was set.
    pub(crate) fn flag(&self, name: &str) -> &str {
        self.flags.iter().skip_while(|flag| *flag != name).nth(1).expect(name)
    }

    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Starts the process without waiting for it to become ready.
    pub(crate) fn start(&mut self, seeds: &[String]) {
        let command = self.command(seeds);
        self.spawn(command);
    }

    /// Starts the process and waits until it is ready.
    pub(crate) fn start_and_wait(&mut self, seeds: &[String]) {
        self.start(seeds);
        self.wait_ready();
    }

    /// Starts the node under a wrapper program, which gets the node's command as its last arguments.
    pub(crate) fn start_under(&mut self, program: &str, arguments: &[&str]) {
        let node = self.command(&[]);
        let mut command = Command::new(program);
        command.args(arguments).arg(node.get_program()).args(node.get_args()).env_clear();
        self.spawn(command);
    }

    /// Returns the command that starts the node.
    pub(crate) fn command(&self, seeds: &[String]) -> Command {
        let mut command = serve(env!("CARGO_BIN_EXE_quorate"), &self.id, self.port, &self.directory, seeds);
        command.args(&self.flags).env_clear().env("RUST_BACKTRACE", "1").env("RUST_LOG", self.log_filter);
        command.env("PLANTED_STUCK_DISK", self.directory.with_extension("stuck"));
        command
    }

    /// Starts the node with a custom command.
    pub(crate) fn spawn(&mut self, mut command: Command) {
        assert!(self.child.is_none(), "{} is already running", self.id);
        let log = File::options().create(true).append(true).open(self.log_path()).expect("a log file");
        self.child = Some(Process::spawn(command.stderr(log)).expect("the binary starts"));
    }

    /// Kills the process with SIGKILL.
    pub(crate) fn kill(&mut self) {
        drop(self.child.take().expect("the process is running"));
    }

    /// Stalls or resumes the node's disk. Writes block during a stall.
    pub(crate) fn set_disk_stuck(&self, is_stuck: bool) {
        let file = self.directory.with_extension("stuck");
        if is_stuck { fs::write(file, "") } else { fs::remove_file(file) }.expect("the directory of the test");
    }

    /// Flips a bit in each occurrence of `text` in the store's file. The node must be stopped and use `btree`.
    pub(crate) fn corrupt_text(&self, text: &str) {
        let file = self.directory.join("store/rows.redb");
        let mut content = fs::read(&file).expect("reads");
        let offsets = content.windows(text.len()).enumerate().filter(|(_, part)| *part == text.as_bytes());
        let offsets: Vec<usize> = offsets.map(|(at, _)| at).collect();
        assert!(!offsets.is_empty(), "the engine stores the text verbatim");
        offsets.into_iter().for_each(|at| content[at] ^= 1);
        fs::write(&file, content).expect("writes");
    }

    /// Shuts the node down gracefully and waits for it to exit.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.send_sigterm();
        self.wait_exit()
    }

    /// Sends SIGTERM without waiting for the process to exit.
    pub(crate) fn send_sigterm(&self) {
        self.signal("TERM");
    }

    /// Sends the named signal without waiting for its effect.
    pub(crate) fn signal(&self, name: &str) {
        let id = self.child.as_ref().expect("the process is running").id();
        send_signal(id, name);
    }

    /// Stops the process, and waits until all its threads have stopped. On a busy machine they run on for a while.
    pub(crate) fn pause(&self) {
        self.child.as_ref().expect("the process is running").pause().expect("it is our child");
    }

    /// Waits for the process to exit after SIGTERM.
    pub(crate) fn wait_exit(&mut self) -> ExitStatus {
        self.wait_exit_within(STOP_TIMEOUT)
    }

    /// Waits up to `timeout` for the process to exit.
    pub(crate) fn wait_exit_within(&mut self, timeout: Duration) -> ExitStatus {
        let mut child = self.child.take().expect("the process is running");
        eventually("the process exits", timeout, || child.try_wait().expect("the child can be polled"))
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.try_wait().expect("the child can be polled").is_none())
    }

    /// Returns the resident set size of the process.
    pub(crate) fn resident_bytes(&self) -> u64 {
        self.memory_bytes("VmRSS:")
    }

    /// Returns the peak resident set size of the process.
    pub(crate) fn peak_resident_bytes(&self) -> u64 {
        self.memory_bytes("VmHWM:")
    }

    /// Returns by how many bytes the peak exceeds an earlier size. The kernel counts lazily, so a peak can shrink a little.
    pub(crate) fn peak_above(&self, before: u64) -> u64 {
        self.peak_resident_bytes().saturating_sub(before)
    }

    fn memory_bytes(&self, field: &str) -> u64 {
        let id = self.child.as_ref().expect("the process is running").id();
        let status = fs::read_to_string(format!("/proc/{id}/status")).expect("the process status is readable");
        let line = status.lines().find_map(|line| line.strip_prefix(field)).expect("the field exists");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1_024
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    #[track_caller]
    pub(crate) fn wait_log(&self, text: &str) {
        wait_until(&format!("{} logs {text:?}", self.id), || self.log().contains(text));
    }

    /// Runs a command against this node. Returns its output or its error message.
    pub(crate) fn cli(&self, arguments: &[&str]) -> Result<String, String> {
        into_result(run(quorate(arguments).args(["--endpoint", &self.address()])))
    }

    /// Returns the path of the file that receives standard error.
    pub(crate) fn log_path(&self) -> PathBuf {
        self.directory.with_extension("log")
    }

    pub(crate) fn request(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Response {
        http::send(self.port, method, path, headers, body)
            .unwrap_or_else(|error| panic!("{method} {path} at {}: {error}\n{}", self.id, self.log()))
    }

    pub(crate) fn get(&self, path: &str) -> Response {
        self.request("GET", path, &[], b"")
    }

    /// Like `get`, but returns `None` while the node is not listening.
    pub(crate) fn try_get(&self, path: &str) -> Option<Response> {
        http::send(self.port, "GET", path, &[], b"").ok()
    }

    /// Returns the value of a series in `/metrics`, given its name and labels as written.
    pub(crate) fn metric(&self, series: &str) -> usize {
        self.try_metric(series).expect(series)
    }

    /// Like `metric`, for a series that may be absent.
    pub(crate) fn try_metric(&self, series: &str) -> Option<usize> {
        let text = String::from_utf8(self.get("/metrics").body).expect("text");
        text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    /// Reads a key. The response includes its context.
    pub(crate) fn read(&self, key: &str) -> Response {
        self.get(&format!("/api/v1/data/{key}"))
    }

    /// Writes a JSON value without a context.
    pub(crate) fn write(&self, key: &str, value: &Value) -> Response {
        self.put(key, &json!({ "value": value }))
    }

    /// Writes with a JSON body.
    pub(crate) fn put(&self, key: &str, body: &Value) -> Response {
        let path = format!("/api/v1/data/{key}");
        self.request("PUT", &path, &[("Content-Type", "application/json")], body.to_string().as_bytes())
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Response {
        self.request("POST", path, &[("Content-Type", "application/json")], body.to_string().as_bytes())
    }

    /// Waits until the node is ready.
    pub(crate) fn wait_ready(&self) {
        let ready = || self.try_get("/ready").filter(|response| response.status == 200);
        eventually(&format!("{} is ready", self.id), START_TIMEOUT, ready);
    }

    /// Waits until the node reports why it was rejected, and returns the reason.
    pub(crate) fn wait_rejection(&self) -> String {
        let is_rejected = |ready: &Response| ready.status == 503 && !ready.message().contains("no seed has responded");
        eventually("the node is rejected", TIMEOUT, || self.try_get("/ready").filter(is_rejected)).message()
    }

    /// Returns a member's status as seen by this node, and whether the member shut down gracefully.
    pub(crate) fn member_status(&self, member: &str) -> (String, bool) {
        let members = self.get("/gossip/members").json();
        let entry = &members["cluster_members"][member];
        (entry["status"].as_str().unwrap_or("unknown").into(), entry["stopped"] == true)
    }

    pub(crate) fn wait_status(&self, member: &str, status: &str, timeout: Duration) {
        eventually(&format!("{} sees {member} as {status}", self.id), timeout, || {
            (self.member_status(member).0 == status).then_some(())
        });
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.child = None;
        if thread::panicking() {
            eprintln!("--- log of {} ---\n{}", self.id, self.log());
        }
    }
}

/// A set of nodes that all use the first as their seed, including the first itself.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    root: TempDir,
}

impl Cluster {
    /// Starts nodes `node-1`, `node-2` and so on, and waits until they form a ready cluster.
    pub(crate) fn start(count: usize, flags: &[&str]) -> Self {
        Self::start_with(count, flags, |_| {})
    }

    /// Like `start`, but also waits for the first rebalancing. Until then, requests also need the owners of a smaller
    /// layout, and a write may leave a replica on a former owner.
    pub(crate) fn settled(count: usize) -> Self {
        let cluster = Self::start(count, &[]);
        let versions = |node: &Node| node.get("/api/v1/layout").json()["active_versions"].as_array().map(Vec::len);
        wait_until("the rebalancing completes", || cluster.nodes.iter().all(|node| versions(node) == Some(1)));
        cluster
    }

    /// Like `start`, but calls `prepare` on each node before starting it.
    pub(crate) fn start_with(count: usize, flags: &[&str], prepare: impl Fn(&mut Node)) -> Self {
        let mut cluster = Self::stopped(count, flags);
        let seed = vec![cluster.nodes[0].address()];
        for node in &mut cluster.nodes {
            prepare(node);
            node.start(&seed);
        }
        cluster.wait_converged();
        cluster
    }

    /// Creates nodes `node-1`, `node-2` and so on, without starting them.
    pub(crate) fn stopped(count: usize, flags: &[&str]) -> Self {
        let root = tempfile::tempdir().expect("a directory");
        let nodes = (1..=count).map(|number| Node::new(root.path(), &format!("node-{number}"), flags)).collect();
        Self { nodes, root }
    }

    /// Creates a node without starting it.
    pub(crate) fn node(&self, id: &str, flags: &[&str]) -> Node {
        Node::new(self.root.path(), id, flags)
    }

    /// Adds a node with all others as seeds, and waits until it is ready.
    pub(crate) fn grow(&mut self, flags: &[&str]) {
        let mut node = self.node(&format!("node-{}", self.nodes.len() + 1), flags);
        node.start_and_wait(&self.addresses());
        self.nodes.push(node);
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(Node::address).collect()
    }

    /// Waits until every node is ready and sees all nodes as live owners.
    pub(crate) fn wait_converged(&self) {
        self.nodes.iter().for_each(Node::wait_ready);
        let count = self.nodes.len();
        for node in &self.nodes {
            eventually(&format!("{} sees the whole cluster", node.id), START_TIMEOUT, || {
                let alive = node.get("/gossip/members").json()["alive_members"] == json!(count);
                let owners = node.get("/api/v1/ring").json()["nodes"].as_array().map(Vec::len) == Some(count);
                (alive && owners && node.get("/ready").status == 200).then_some(())
            });
        }
    }

    /// Waits until every node votes on the strong keys.
    pub(crate) fn wait_voters(&self) {
        for node in &self.nodes {
            wait_until("every node votes", || node.get("/api/v1/strong/status").json()["votes"] == true);
        }
    }

    /// Starts a stopped node with all nodes as seeds, and waits until the cluster has converged.
    pub(crate) fn restart(&mut self, index: usize) {
        let seeds = self.addresses();
        self.nodes[index].start(&seeds);
        self.wait_converged();
    }

    /// Starts all stopped nodes at once, each with all nodes as seeds.
    pub(crate) fn restart_all(&mut self) {
        let seeds = self.addresses();
        self.nodes.iter_mut().for_each(|node| node.start(&seeds));
        self.wait_converged();
    }
}

/// Reports that this machine cannot run a test. In CI, fails the test instead.
#[track_caller]
pub(crate) fn skip(reason: &str) {
    assert!(!std::env::var("CI").is_ok_and(|value| value == "true"), "{reason}");
    eprintln!("skipped: {reason}");
    if let Some(path) = std::env::var_os("SKIPPED_TESTS") {
        let line = format!("{}\t{reason}\n", thread::current().name().unwrap_or("unnamed"));
        File::options().append(true).open(path).and_then(|mut file| file.write_all(line.as_bytes())).expect("written");
    }
}

/// Returns true if a program is installed. Otherwise, reports the test as skipped.
#[track_caller]
pub(crate) fn has_program(name: &str) -> bool {
    let is_installed = Command::new(name).arg("--version").output().is_ok();
    if !is_installed {
        skip(&format!("{name} is not installed"));
    }
    is_installed
}

/// Sends a signal such as `TERM` to a process.
pub(crate) fn send_signal(process: u32, name: &str) {
    let signal: nix::sys::signal::Signal = format!("SIG{name}").parse().expect("a signal");
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(process.cast_signed()), signal).expect("the process exists");
}

/// Returns a command that runs the binary with these arguments in a clean environment.
pub(crate) fn quorate(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(arguments).env_clear().env("RUST_BACKTRACE", "1");
    command
}

/// Runs a command to completion within the default timeout.
pub(crate) fn run(command: &mut Command) -> Output {
    run_within(TIMEOUT, command)
}

/// Runs a command to completion within `timeout`.
pub(crate) fn run_within(timeout: Duration, command: &mut Command) -> Output {
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    // Read the output concurrently: a pipe holds 64 KiB, and a command that writes more would block.
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || sender.send(child.wait_with_output()));
    receiver.recv_timeout(timeout).expect("the command exits in time").expect("its output can be read")
}

/// Runs a command and returns its exit code, standard output and standard error.
pub(crate) fn outcome(command: &mut Command) -> (i32, String, String) {
    let (output, text) = (run(command), |bytes| String::from_utf8(bytes).expect("text"));
    (output.status.code().expect("an exit code"), text(output.stdout), text(output.stderr))
}

/// Starts a command, and returns it with the lines of its standard output.
pub(crate) fn spawn_with_lines(command: &mut Command) -> (Process, mpsc::Receiver<String>) {
    let mut child = Process::spawn(command.stdout(Stdio::piped())).expect("the binary starts");
    let output = BufReader::new(child.stdout.take().expect("a pipe"));
    let (sender, lines) = mpsc::channel();
    // The thread exits with the command.
    thread::spawn(move || output.lines().try_for_each(|line| sender.send(line.expect("text"))));
    (child, lines)
}

/// Returns the standard output of a command that succeeded, or the standard error of one that failed.
pub(crate) fn into_result(output: Output) -> Result<String, String> {
    let text = |bytes| String::from_utf8(bytes).expect("text");
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

/// Writes a file into a test's directory, and returns its path.
pub(crate) fn write_file(root: &TempDir, name: &str, text: &str) -> String {
    let path = root.path().join(name);
    fs::write(&path, text).expect("writes");
    path.to_str().expect("text").to_owned()
}

/// Compiles C source to a library for `LD_PRELOAD` in a test's directory, and returns its path.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(crate) fn c_library(root: &TempDir, source: &str) -> PathBuf {
    let (source, library) = (write_file(root, "library.c", source), root.path().join("library.so"));
    into_result(run(Command::new("cc").args(["-shared", "-fPIC", &source, "-o"]).arg(&library))).expect("compiles");
    library
}

/// Polls a condition until it holds. Panics after the default timeout.
#[track_caller]
pub(crate) fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    eventually(what, TIMEOUT, || condition().then_some(()));
}

/// Polls a condition until it returns a value. Panics after `timeout`.
#[track_caller]
pub(crate) fn eventually<T>(what: &str, timeout: Duration, condition: impl FnMut() -> Option<T>) -> T {
    let Some(found) = poll(timeout, Duration::from_millis(10), condition) else {
        panic!("timed out after {timeout:?} waiting until {what}")
    };
    found
}

/// Returns a port that no other test gets.
pub(crate) fn free_port() -> u16 {
    Ports::TESTS.take(1).expect("a free port")
}
