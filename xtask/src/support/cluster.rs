//! A local cluster of real nodes, three by default: starts them, waits until they have joined, and stops them.
//!
//! The nodes are also stopped when the cluster is dropped, so no process is left behind.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use quorate_local::{Process, STOP_TIMEOUT, Signal, http, log_tail, redis_flags, serve, terminate};
use serde_json::Value;

use crate::support::directory;

/// Default number of nodes.
pub(crate) const SIZE: u16 = 3;

/// Timeout for the cluster to form.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The binary, ports and data directory of a cluster.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) binary: PathBuf,
    pub(crate) first_port: u16,
    /// The first Redis port for strong keys, if the nodes serve that protocol. Those for eventual keys follow the last.
    pub(crate) first_redis_port: Option<u16>,
    /// Number of nodes.
    pub(crate) size: u16,
    /// Extra flags for every node.
    pub(crate) flags: Vec<String>,
    pub(crate) data: PathBuf,
}

struct Node {
    name: String,
    address: SocketAddr,
    log: PathBuf,
    /// The command line that restarts this node while the others are running.
    restart: String,
    process: Process,
}

/// A node that exited while the cluster was running.
pub(crate) struct Exited {
    pub(crate) name: String,
    pub(crate) status: ExitStatus,
    pub(crate) restart: String,
}

/// Running nodes.
pub(crate) struct Cluster {
    nodes: Vec<Node>,
}

impl Plan {
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        (0..self.size).map(|index| (Ipv4Addr::LOCALHOST, self.first_port + index).into()).collect()
    }

    /// Returns a node's Redis ports for strong and for eventual keys.
    pub(crate) fn redis_ports(&self, index: u16) -> Option<[u16; 2]> {
        self.first_redis_port.map(|first| [first + index, first + self.size + index])
    }

    /// # Errors
    /// Names the first port that is in use.
    pub(crate) fn check_ports(&self) -> Result<()> {
        let size = self.size;
        let redis = self.first_redis_port.map(|first| ("--redis-port", first, 2 * size));
        for (flag, first, count) in [("--port", self.first_port, size)].into_iter().chain(redis) {
            let last = first.checked_add(count - 1);
            for port in first..=last.with_context(|| format!("{flag} {first} is too high for {size} nodes"))? {
                TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map(drop).with_context(|| {
                    format!("port {port} cannot be used: stop what listens there, or choose another with {flag}")
                })?;
            }
        }
        Ok(())
    }

    /// Starts every node. On the first start, the first node bootstraps the cluster. On later starts the nodes rejoin
    /// it, in any order.
    pub(crate) fn start(&self) -> Result<Cluster> {
        directory::create(&self.data)?;
        let known: Vec<bool> = (0..self.size.into()).map(|index| self.data.join(name(index)).exists()).collect();
        let mut cluster = Cluster { nodes: Vec::new() };
        for index in 0..known.len() {
            cluster.nodes.push(self.start_node(index, seeds(index, &known, &self.addresses()))?);
        }
        Ok(cluster)
    }

    fn start_node(&self, index: usize, seeds: &[SocketAddr]) -> Result<Node> {
        let (name, mut others) = (name(index), self.addresses());
        let address = others.remove(index);
        let redis_flags = self.redis_ports(index.try_into()?).map(redis_flags);
        let command = |seeds| {
            let mut command = serve(&self.binary, &name, address.port(), &self.data.join(&name), seeds);
            command.args(redis_flags.iter().flatten());
            command
        };
        let log = self.data.join(format!("{name}.log"));
        File::create(&log).with_context(|| format!("cannot write {}", log.display()))?;
        let process = Process::spawn_logged(command(seeds).args(&self.flags), &log)
            .with_context(|| format!("cannot start {}", self.binary.display()))?;
        // All other nodes are seeds, so that it can join through any live one.
        let restart = typed(&command(&others));
        Ok(Node { name, address, log, restart, process })
    }
}

/// Returns the name of a node, which is also that of its data directory.
pub(crate) fn name(index: usize) -> String {
    format!("node-{}", index + 1)
}

/// Formats a command with the full path of its program.
fn typed(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}

/// Returns a node's seeds. The first node bootstraps the cluster, unless it has no data and another node does.
fn seeds<'a>(index: usize, known: &[bool], addresses: &'a [SocketAddr]) -> &'a [SocketAddr] {
    match index {
        0 if !known[0] && known.contains(&true) => &addresses[1..],
        1.. if known[index] => addresses,
        _ => &addresses[..1],
    }
}

impl Cluster {
    /// Waits until every node reports all nodes as alive.
    ///
    /// # Errors
    /// A node exited, the timeout passed, or `interrupted` fired. The first two errors point to the node's log.
    pub(crate) fn wait_until_ready(&mut self, interrupted: &Receiver<()>) -> Result<()> {
        let (deadline, size) = (Instant::now() + READY_TIMEOUT, self.nodes.len());
        for index in 0..self.nodes.len() {
            loop {
                self.check_processes()?;
                let node = &self.nodes[index];
                let state = match http::get_json(node.address, "/api/v1/status", REQUEST_TIMEOUT) {
                    Ok(status) if is_complete(&status, size) => break,
                    Ok(status) => format!("it reports {}", status["cluster"]),
                    Err(error) => format!("{error:#}"),
                };
                if Instant::now() >= deadline {
                    let seconds = READY_TIMEOUT.as_secs();
                    bail!(
                        "{} is not in a cluster of {size} after {seconds} s ({state}); its log: {}",
                        node.name,
                        node.log.display()
                    );
                }
                match interrupted.recv_timeout(POLL_INTERVAL) {
                    Err(RecvTimeoutError::Timeout) => {}
                    Ok(()) | Err(RecvTimeoutError::Disconnected) => bail!("interrupted"),
                }
            }
        }
        Ok(())
    }

    /// # Errors
    /// Names the first node that has exited, with the tail of its log.
    fn check_processes(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            if let Some(status) = node.process.try_wait()? {
                let last = log_tail(&node.log).replace('\n', "\n  ");
                bail!("{} exited ({status}); last lines of its log, {}:\n  {last}", node.name, node.log.display());
            }
        }
        Ok(())
    }

    /// Removes and returns the nodes that have exited since the last call. If the user restarts one, the user must also
    /// stop it.
    pub(crate) fn take_exited(&mut self) -> Result<Vec<Exited>> {
        let mut ended = Vec::new();
        for mut node in std::mem::take(&mut self.nodes) {
            match node.process.try_wait()? {
                Some(status) => ended.push(Exited { name: node.name, status, restart: node.restart }),
                None => self.nodes.push(node),
            }
        }
        Ok(ended)
    }

    /// Returns the process IDs of the running nodes.
    pub(crate) fn process_ids(&self) -> Vec<u32> {
        self.nodes.iter().map(|node| node.process.id()).collect()
    }

    /// Returns the number of running nodes.
    pub(crate) fn running(&self) -> usize {
        self.nodes.len()
    }

    /// Sends a signal to a node and waits for its process to exit.
    pub(crate) fn end(&mut self, name: &str, by: Signal) -> Result<()> {
        let place = self.nodes.iter().position(|node| node.name == name).context("no such node is running")?;
        let mut node = self.nodes.remove(place);
        node.process.signal(by)?;
        node.process.wait()?;
        Ok(())
    }

    /// Restarts a node that has exited.
    pub(crate) fn restart_node(&mut self, plan: &Plan, name: &str) -> Result<()> {
        let number = name.rsplit('-').next().and_then(|number| number.parse::<usize>().ok());
        let index = number.and_then(|number| number.checked_sub(1)).context("nodes are numbered from 1")?;
        self.nodes.push(plan.start_node(index, &plan.addresses())?);
        Ok(())
    }

    /// Starts the further nodes of a larger plan, with the first node as their seed.
    pub(crate) fn grow(&mut self, plan: &Plan) -> Result<()> {
        for index in self.nodes.len()..plan.size.into() {
            self.nodes.push(plan.start_node(index, &plan.addresses()[..1])?);
        }
        Ok(())
    }

    /// Kills the last node, without a graceful shutdown.
    pub(crate) fn kill_last(&mut self) -> Result<()> {
        self.nodes.pop().map(drop).context("no node is running")
    }

    /// Shuts all nodes down gracefully and waits for them. A node that does not stop is killed, which is an error.
    pub(crate) fn stop(mut self) -> Result<()> {
        self.stop_all()
    }

    fn stop_all(&mut self) -> Result<()> {
        let (names, processes): (Vec<_>, _) = self.nodes.drain(..).map(|node| (node.name, node.process)).unzip();
        let failure = |(name, status): (String, Option<ExitStatus>)| match status {
            Some(status) if status.success() => None,
            Some(status) => Some(format!("{name} exited with {status}")),
            None => Some(format!("{name} did not stop within {} s and was killed", STOP_TIMEOUT.as_secs())),
        };
        let failures: Vec<String> = names.into_iter().zip(terminate(processes)?).filter_map(failure).collect();
        ensure!(failures.is_empty(), "{}", failures.join("; "));
        Ok(())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if let Err(error) = self.stop_all() {
            eprintln!("while stopping: {error:#}");
        }
    }
}

/// Returns true if a node's status reports `size` members, all alive.
fn is_complete(status: &Value, size: usize) -> bool {
    ["size", "alive"].iter().all(|field| status["cluster"][field] == size)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn plan(first_port: u16) -> Plan {
        Plan {
            binary: "false".into(),
            first_port,
            first_redis_port: None,
            size: SIZE,
            flags: Vec::new(),
            data: "data".into(),
        }
    }

    #[test]
    fn every_start_leads_to_one_cluster() {
        let addresses = plan(8081).addresses();
        let all = "127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083";
        let table = [
            ([false, false, false], ["127.0.0.1:8081", "127.0.0.1:8081", "127.0.0.1:8081"], "the first bootstraps"),
            ([true, true, true], ["127.0.0.1:8081", all, all], "all rejoin"),
            ([true, true, false], ["127.0.0.1:8081", all, "127.0.0.1:8081"], "one is new"),
            ([false, true, true], ["127.0.0.1:8082,127.0.0.1:8083", all, all], "the first lost its data"),
        ];
        for (known, expected, why) in table {
            for (index, expected) in expected.into_iter().enumerate() {
                let seeds: Vec<String> = seeds(index, &known, &addresses).iter().map(ToString::to_string).collect();
                assert_eq!(seeds.join(","), expected, "{why}: node-{}", index + 1);
            }
        }
    }

    #[test]
    fn a_port_in_use_is_named_before_anything_starts() {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let port = taken.local_addr().expect("bound").port();
        let first = port.min(u16::MAX - 2);
        let error = format!("{:#}", plan(first).check_ports().expect_err("it is taken"));
        assert!(error.contains("cannot be used") && error.contains("--port"), "{error}");
        let error = plan(u16::MAX).check_ports().expect_err("out of range").to_string();
        assert_eq!(error, "--port 65535 is too high for 3 nodes");
    }

    #[test]
    fn a_cluster_is_complete_when_all_are_alive() {
        let status = |size: u16, alive: u16| serde_json::json!({"cluster": {"size": size, "alive": alive}});
        assert!(is_complete(&status(3, 3), 3) && is_complete(&status(5, 5), 5));
        for incomplete in [status(3, 2), status(2, 2), status(4, 3), serde_json::json!({}), Value::Null] {
            assert!(!is_complete(&incomplete, 3), "{incomplete}");
        }
    }

    /// Writes a shell script that replaces the server. A child process writes it, because a file that is open for
    /// writing cannot be executed, and a test that forks at that moment would keep it open.
    fn program(directory: &Path, commands: &str) -> PathBuf {
        let binary = directory.join("quorate");
        let write = r#"printf '#!/bin/sh\n%s' "$1" > "$0" && chmod 755 "$0""#;
        let written = Command::new("sh").arg("-c").arg(write).arg(&binary).arg(commands).status();
        assert!(written.expect("a shell").success());
        binary
    }

    #[test]
    fn a_node_that_exits_is_reported_with_its_log() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let binary = program(directory.path(), "echo \"the disk is on fire\"\nexit 3\n");
        let plan = Plan { binary, first_port: 1, data: directory.path().join("data"), ..plan(1) };
        let mut cluster = plan.start().expect("started");
        let (_never, interrupted) = std::sync::mpsc::channel();
        let error = cluster.wait_until_ready(&interrupted).expect_err("the nodes exit").to_string();
        assert!(error.contains("exited (exit status: 3)") && error.contains("the disk is on fire"), "{error}");
    }

    #[test]
    fn a_killed_node_is_reported_once_and_the_others_keep_running() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let binary = program(directory.path(), "exec sleep 600\n");
        let plan = Plan { binary, data: directory.path().join("data"), ..plan(8081) };
        let mut cluster = plan.start().expect("started");
        assert!(cluster.take_exited().expect("polled").is_empty());
        cluster.nodes[1].process.kill().expect("it runs");
        cluster.nodes[1].process.wait().expect("it exits");
        let [ended] = &cluster.take_exited().expect("polled")[..] else { panic!("one has exited") };
        assert_eq!(ended.name, "node-2");
        assert!(ended.restart.contains("--node-id node-2 --port 8082"), "{}", ended.restart);
        assert!(ended.restart.ends_with("--seed-nodes 127.0.0.1:8081,127.0.0.1:8083"), "{}", ended.restart);
        assert!(cluster.take_exited().expect("polled").is_empty());
        assert_eq!(cluster.running(), 2);
        for node in &mut cluster.nodes {
            node.process.kill().expect("it runs");
        }
    }
}
