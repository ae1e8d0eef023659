//! The demo's nodes: a local cluster on consecutive ports, in regions.

use std::io;
use std::net::{Ipv4Addr, TcpListener};

use quorate_core::id::Address;
use quorate_local::{Cluster, Node};
use quorate_server::config::Endpoint;

use super::DemoError;

/// A node has a port for HTTP, and two for the Redis protocol.
const PORTS_PER_NODE: u16 = 3;

/// The nodes, in start order.
#[derive(Debug)]
pub(super) struct Nodes {
    pub(super) cluster: Cluster,
    next_port: u16,
    /// The most nodes that will be started.
    capacity: u16,
    /// The region of each node.
    regions: Vec<Option<&'static str>>,
}

impl Nodes {
    /// Checks that the ports of `capacity` nodes are free, and creates the directory.
    pub(super) fn new(first_port: u16, capacity: u16) -> Result<Self, DemoError> {
        let needed = PORTS_PER_NODE * capacity;
        let last = first_port.checked_add(needed - 1).ok_or(DemoError::PortTooHigh { port: first_port, needed })?;
        for port in first_port..=last {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| match error.kind() {
                io::ErrorKind::AddrInUse => DemoError::PortInUse(port),
                _ => DemoError::System(error),
            })?;
        }
        let cluster = Cluster::new(std::env::current_exe()?)?;
        Ok(Self { cluster, next_port: first_port, capacity, regions: Vec::new() })
    }

    pub(super) fn running(&self) -> impl Iterator<Item = &Node> {
        self.cluster.nodes().iter().filter(|node| node.is_running())
    }

    pub(super) fn endpoints(&self) -> Vec<Endpoint> {
        self.running().map(endpoint).collect()
    }

    pub(super) fn endpoints_in(&self, region: Option<&str>) -> Vec<Endpoint> {
        let nodes = self.indexes_in(region).into_iter().map(|index| &self.cluster.nodes()[index]);
        nodes.filter(|node| node.is_running()).map(endpoint).collect()
    }

    pub(super) fn indexes_in(&self, region: Option<&str>) -> Vec<usize> {
        (0..self.regions.len()).filter(|index| self.regions[*index] == region).collect()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.running().map(|node| node.id.clone()).collect()
    }

    pub(super) fn directory(&self) -> String {
        self.cluster.directory().display().to_string()
    }

    /// Starts another node. The first one bootstraps the cluster.
    pub(super) fn start(&mut self, region: Option<&'static str>) -> Result<&Node, DemoError> {
        let port = self.next_port;
        self.next_port += 1;
        self.regions.push(region);
        let mut flags = vec!["--cluster=demo".into(), "--evict-after=5s".into()];
        flags.extend(region.map(|name| format!("--region={name}")));
        Ok(self.cluster.add(port, [port + self.capacity, port + 2 * self.capacity], flags)?)
    }

    /// Kills a node with SIGKILL, and returns its name.
    pub(super) fn kill(&mut self, index: usize) -> String {
        self.cluster.kill(index);
        self.cluster.nodes()[index].id.clone()
    }
}

fn endpoint(node: &Node) -> Endpoint {
    Endpoint(Address::new(&node.address.to_string()).expect("an address"))
}
