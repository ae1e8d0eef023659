//! A cluster of three nodes with both Redis ports, and the ways to reach it.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;

use anyhow::{Context, Result, bail};
use quorate_local::{Ports, http};

use super::http_client::Http;
use super::redis_client::Redis;
use super::refusal::Refusal;
use crate::bench::parts::leaders::leader;
use crate::bench::parts::{REQUEST_TIMEOUT, SETTLE_TIMEOUT, wait_until, wait_until_settled};
use crate::support::cluster::{self, Cluster, Plan, SIZE};

/// The kind of keys, and so the Redis port.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Strong,
    Eventual,
}

pub(super) struct Servers {
    pub(super) plan: Plan,
    pub(super) cluster: Cluster,
    /// The index of the Raft leader. The first client connects to it, so that its requests cost the same at each size.
    leader: usize,
}

impl Servers {
    pub(super) fn start(binary: &Path, data: &Path) -> Result<Self> {
        let plan = Plan {
            binary: binary.to_owned(),
            // One more port, for a node that joins.
            first_port: Ports::XTASK.take(SIZE + 1)?,
            first_redis_port: Some(Ports::XTASK.take(2 * SIZE)?),
            size: SIZE,
            flags: Vec::new(),
            data: data.to_owned(),
        };
        let mut servers = Self { cluster: plan.start()?, plan, leader: 0 };
        servers.wait_until_ready()?;
        Ok(servers)
    }

    /// Waits until every node owns its part of the ring, and is a voter.
    pub(super) fn wait_until_ready(&mut self) -> Result<()> {
        // The caller checks for Ctrl-C after each feature.
        let (_never, interrupted) = mpsc::channel();
        self.cluster.wait_until_ready(&interrupted)?;
        let addresses = self.plan.addresses();
        wait_until_settled(&addresses)?;
        let votes = |node: &SocketAddr| {
            http::get_json(*node, "/api/v1/strong/status", REQUEST_TIMEOUT).is_ok_and(|status| status["votes"] == true)
        };
        wait_until("every node is a voter", SETTLE_TIMEOUT, || addresses.iter().all(votes))?;
        let name = leader(&addresses)?;
        self.leader = (0..addresses.len()).find(|index| cluster::name(*index) == name).context("an unknown leader")?;
        Ok(())
    }

    pub(super) fn ids(&self) -> Vec<u32> {
        self.cluster.process_ids()
    }

    /// Returns the HTTP address for a client. Consecutive clients use different nodes.
    pub(super) fn address(&self, client: usize) -> SocketAddr {
        self.plan.addresses()[self.node_of(client)]
    }

    pub(super) fn redis_address(&self, kind: Kind, client: usize) -> Result<SocketAddr> {
        let ports = self.plan.redis_ports(self.node_of(client).try_into()?).context("the Redis ports are open")?;
        Ok(match kind {
            Kind::Strong => (Ipv4Addr::LOCALHOST, ports[0]).into(),
            Kind::Eventual => (Ipv4Addr::LOCALHOST, ports[1]).into(),
        })
    }

    fn node_of(&self, client: usize) -> usize {
        (self.leader + client) % usize::from(SIZE)
    }

    pub(super) fn http(&self) -> Result<Http> {
        Http::connect(self.address(0))
    }

    pub(super) fn http_clients(&self, count: usize) -> Result<Vec<Http>> {
        (0..count).map(|client| Http::connect(self.address(client))).collect()
    }

    pub(super) fn redis(&self, kind: Kind) -> Result<Redis> {
        Redis::connect(self.redis_address(kind, 0)?)
    }

    pub(super) fn redis_clients(&self, kind: Kind, count: usize) -> Result<Vec<Redis>> {
        (0..count).map(|client| Redis::connect(self.redis_address(kind, client)?)).collect()
    }

    /// Returns a command of the CLI that uses this cluster.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.plan.binary);
        command.args(arguments).env("QUORATE_ENDPOINT", self.address(0).to_string()).stdin(Stdio::null());
        command
    }

    /// Runs a command of the CLI, and returns its standard output.
    pub(super) fn run(&self, arguments: &[&str]) -> Result<String> {
        let output = self.command(arguments).output()?;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            let message = errors.lines().find(|line| line.starts_with("error")).or_else(|| errors.lines().last());
            bail!(Refusal(format!("{} ({})", message.unwrap_or("no message"), output.status)));
        }
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Kills every node with SIGKILL.
    pub(super) fn kill(&mut self) {
        while self.cluster.kill_last().is_ok() {}
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        // The data is discarded, so a graceful shutdown would only take time.
        self.kill();
    }
}
