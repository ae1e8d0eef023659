//! A cluster of node processes on 127.0.0.1, and its faults. Dropping it kills the nodes, and deletes their data.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::http;
use crate::network::Network;
use crate::poll::poll;
use crate::ports::Ports;
use crate::process::{Process, die_with_parent, log_tail, redis_flags, serve, terminate};

/// The timeout of a wait. It allows for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const FEED_RETENTION_S: u64 = 3_600;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A node of a [`Cluster`].
#[derive(Debug)]
pub struct Node {
    /// `node-1`, `node-2` and so on.
    pub id: String,
    /// Its HTTP address, which clients reach also while it is isolated.
    pub address: SocketAddr,
    /// Its Redis ports, for strong and for eventual keys.
    pub redis_ports: [u16; 2],
    /// Its flags, besides those for its id, addresses and directory.
    pub flags: Vec<String>,
    /// The address of its relay, if it has one.
    advertised: SocketAddr,
    process: Option<Process>,
}

impl Node {
    /// Returns false if it was killed.
    #[must_use]
    pub const fn is_running(&self) -> bool {
        self.process.is_some()
    }

    fn process(&mut self) -> io::Result<&mut Process> {
        self.process.as_mut().ok_or_else(|| io::Error::other(format!("{} is not running: restart it", self.id)))
    }

    fn get(&self, path: &str) -> Option<Value> {
        http::get_json(self.address, path, REQUEST_TIMEOUT).ok()
    }
}

/// The nodes, in the order of their first start. They are also killed if the thread that started them ends.
#[derive(Debug)]
pub struct Cluster {
    program: PathBuf,
    /// Declared before the directory, so that they are killed before it is removed.
    nodes: Vec<Node>,
    network: Network,
    directory: TempDir,
}

impl Cluster {
    /// Creates a cluster without nodes.
    pub fn new(program: impl Into<PathBuf>) -> io::Result<Self> {
        let directory = tempfile::Builder::new().prefix("quorate-cluster-").tempdir()?;
        Ok(Self { program: program.into(), nodes: Vec::new(), network: Network::default(), directory })
    }

    /// Starts nodes that can be isolated, on free ports and with the change feed. Returns once the cluster is idle, and
    /// tolerates as many failures as its size allows.
    pub fn start(program: impl Into<PathBuf>, count: usize, ports: &Ports, flags: &[&str]) -> io::Result<Self> {
        let mut cluster = Self::new(program)?;
        for _ in 0..count {
            // The relay's port is bound throughout, so no other cluster takes the ports of a node that is down.
            let relay = ports.bind_first_of(4)?;
            let first = relay.local_addr()?.port();
            let flags = flags.iter().map(ToString::to_string).collect();
            cluster.add_node(first + 1, [first + 2, first + 3], flags, Some(relay))?;
        }
        cluster.wait(0, "all nodes had joined", |node| enable_feed(node, count).is_some())?;
        cluster.wait_for_all("it served the feed", |node| node.get("/api/v1/changes?since=now").is_some())?;
        cluster.wait_for_all("it was ready", |node| is_settled(node) == Some(true))?;
        cluster.wait_for_voters()?;
        Ok(cluster)
    }

    /// Starts another node, without waiting for it.
    pub fn add(&mut self, port: u16, redis_ports: [u16; 2], flags: Vec<String>) -> io::Result<&Node> {
        self.add_node(port, redis_ports, flags, None)
    }

    fn add_node(
        &mut self,
        port: u16,
        redis_ports: [u16; 2],
        flags: Vec<String>,
        relay: Option<TcpListener>,
    ) -> io::Result<&Node> {
        let index = self.nodes.len();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let advertised = match relay {
            Some(relay) => self.network.add(relay, address)?,
            None => address,
        };
        let id = format!("node-{}", index + 1);
        self.nodes.push(Node { id, address, redis_ports, flags, advertised, process: None });
        self.restart(index)?;
        Ok(&self.nodes[index])
    }

    /// Returns all nodes, also those that were killed. Faults take an index into them.
    #[must_use]
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the directory with the data and the logs.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Keeps that directory from being removed.
    pub fn keep_directory(&mut self) {
        self.directory.disable_cleanup(true);
    }

    /// Kills a node with SIGKILL, if it runs.
    pub fn kill(&mut self, index: usize) {
        self.nodes[index].process = None;
    }

    /// Kills a node, and starts it again on its data, without waiting for it.
    pub fn restart(&mut self, index: usize) -> io::Result<()> {
        self.kill(index);
        let node = &self.nodes[index];
        let mut seeds: Vec<_> =
            self.nodes.iter().filter(|other| other.is_running()).map(|other| other.advertised).collect();
        // A node that is its own seed bootstraps a cluster at once, unless it has data.
        if seeds.is_empty() {
            seeds.push(node.advertised);
        }
        let mut command = serve(&self.program, &node.id, node.address.port(), &self.directory().join(&node.id), &seeds);
        command.args(["--advertise", &node.advertised.to_string()]).args(redis_flags(node.redis_ports));
        // The user's environment must not configure these nodes.
        command.args(&node.flags).env_clear();
        die_with_parent(&mut command);
        self.nodes[index].process = Some(Process::spawn_logged(&mut command, &self.log(index))?);
        Ok(())
    }

    /// Stops a node with SIGSTOP. Its ports stay open.
    pub fn pause(&mut self, index: usize) -> io::Result<()> {
        self.check_node(index)?;
        self.nodes[index].process()?.pause()
    }

    /// Continues a node that was paused.
    pub fn resume(&mut self, index: usize) -> io::Result<()> {
        self.nodes[index].process()?.resume()
    }

    /// Cuts a node of [`Self::start`] off from all others, also after its restart.
    pub fn isolate(&self, index: usize) {
        self.network.isolate(self.nodes[index].advertised);
    }

    /// Ends all isolation.
    pub fn heal(&self) {
        self.network.heal();
    }

    /// Waits until a node responds. It may lack a quorum.
    pub fn wait_for_node(&mut self, index: usize) -> io::Result<()> {
        self.wait(index, "it responded", |node| node.get("/health").is_some())
    }

    /// Fails if a node has exited by itself.
    pub fn check(&mut self) -> io::Result<()> {
        (0..self.nodes.len()).try_for_each(|index| self.check_node(index))
    }

    /// Shuts all nodes down gracefully, and kills those that do not exit in time.
    pub fn stop(&mut self) -> io::Result<()> {
        terminate(self.nodes.iter_mut().filter_map(|node| node.process.take()).collect()).map(drop)
    }

    fn log(&self, index: usize) -> PathBuf {
        self.directory().join(format!("{}.log", self.nodes[index].id))
    }

    fn check_node(&mut self, index: usize) -> io::Result<()> {
        let Some(process) = &mut self.nodes[index].process else { return Ok(()) };
        match process.try_wait()? {
            Some(status) => {
                self.kill(index);
                Err(self.failure(index, &format!("exited unexpectedly ({status})")))
            }
            None => Ok(()),
        }
    }

    fn failure(&self, index: usize, what: &str) -> io::Error {
        let log = self.log(index);
        io::Error::other(format!(
            "{} {what}; last lines of {}:\n{}",
            self.nodes[index].id,
            log.display(),
            log_tail(&log)
        ))
    }

    fn wait(&mut self, index: usize, what: &str, holds: impl Fn(&Node) -> bool) -> io::Result<()> {
        let result = poll(TIMEOUT, POLL_INTERVAL, || match self.check() {
            Ok(()) => holds(&self.nodes[index]).then_some(Ok(())),
            error => Some(error),
        });
        result.unwrap_or_else(|| Err(self.failure(index, &format!("timed out before {what}"))))
    }

    fn wait_for_all(&mut self, what: &str, holds: impl Fn(&Node) -> bool) -> io::Result<()> {
        (0..self.nodes.len()).try_for_each(|index| self.wait(index, what, &holds))
    }

    /// Waits until the strong keys have all their voters. Only a node's own status shows that its vote is committed.
    fn wait_for_voters(&mut self) -> io::Result<()> {
        let expected = match self.nodes.len() {
            4 => 3,
            count => count.min(5),
        };
        let addresses: Vec<_> = self.nodes.iter().map(|node| node.address).collect();
        let votes = |address: &&SocketAddr| {
            http::get_json(**address, "/api/v1/strong/status", REQUEST_TIMEOUT)
                .is_ok_and(|status| status["votes"] == true)
        };
        self.wait(0, "the strong keys had their voters", |_| addresses.iter().filter(votes).count() >= expected)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.network.close();
    }
}

/// Enables the change feed, if the layout has this many owners.
fn enable_feed(node: &Node, owners: usize) -> Option<Value> {
    let layout = node.get("/api/v1/layout")?;
    if layout["owners"].as_array()?.len() < owners {
        return None;
    }
    let change = json!({ "base": layout["version"], "feed_retention_s": FEED_RETENTION_S });
    http::send_json(node.address, "POST /api/v1/layout/apply", &[], Some(&change), TIMEOUT).ok()
}

/// Returns true if a node is ready, and knows of no rebalancing.
fn is_settled(node: &Node) -> Option<bool> {
    node.get("/ready")?;
    Some(node.get("/api/v1/layout")?["active_versions"].as_array()?.len() == 1)
}
