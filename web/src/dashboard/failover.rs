//! Failover for the dashboard: tracks the node that it is connected to, and the next one to try. Pure.

use quorate_core::view::NodeView;
use quorate_core::view::ProcessState;

/// The most nodes that one round of attempts tries.
const ROUND_MAX: usize = 5;

/// The dashboard's connection status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Contact {
    /// No message has arrived yet.
    #[default]
    Connecting,
    /// Events are streaming.
    Connected,
    /// A node responds to requests, but there is no stream.
    Polling,
    /// No node responds.
    Disconnected,
}

impl Contact {
    /// Returns its name.
    #[must_use]
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Connecting => "Connecting",
            Self::Connected => "Connected",
            Self::Polling => "Polling",
            Self::Disconnected => "Disconnected",
        }
    }
}

/// The nodes to connect to, as `host:port`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Endpoints {
    /// The node that served the dashboard comes first.
    known: Vec<String>,
    at: usize,
    /// The number of consecutive failed nodes.
    failures: usize,
}

impl Endpoints {
    /// Starts with the node that served the dashboard.
    #[must_use]
    pub(crate) fn new(own: String) -> Self {
        Self { known: vec![own], at: 0, failures: 0 }
    }

    /// Returns the current node.
    #[must_use]
    pub(crate) fn current(&self) -> &str {
        self.known.get(self.at).map_or("", String::as_str)
    }

    /// Returns true if the current node is the one that served the dashboard.
    #[must_use]
    pub(crate) const fn is_own(&self) -> bool {
        self.at == 0
    }

    /// Records that the current node responded.
    pub(crate) const fn succeeded(&mut self) {
        self.failures = 0;
    }

    /// Records a failure and moves to the next node. Returns true at the end of a round. In a large cluster, each round
    /// tries other nodes, but starts with the one that served the dashboard: it may be the only one within reach.
    pub(crate) fn failed(&mut self) -> bool {
        self.failures += 1;
        if self.failures >= ROUND_MAX && self.known.len() > ROUND_MAX {
            self.known[1..].rotate_left(self.at);
            self.at = 0;
            return true;
        }
        self.at = (self.at + 1) % self.known.len().max(1);
        self.failures >= self.known.len()
    }

    /// Updates the addresses, keeping the current node. Running nodes are tried before those that are down.
    pub(crate) fn learn<'a>(&mut self, nodes: impl Iterator<Item = &'a NodeView>) {
        let current = self.current().to_owned();
        let own = self.known.first().cloned();
        let mut nodes: Vec<_> =
            nodes.map(|node| (node.process != ProcessState::Running, node.address.to_string())).collect();
        nodes.sort_by_key(|(is_down, _)| *is_down);
        self.known = own.into_iter().collect();
        for (_, address) in nodes {
            if !self.known.contains(&address) && !is_loopback_alias(&self.known, &address) {
                self.known.push(address);
            }
        }
        self.at = self.known.iter().position(|address| *address == current).unwrap_or(0);
    }
}

/// Returns true if `address` is a loopback address that is already known under another name.
fn is_loopback_alias(known: &[String], address: &str) -> bool {
    let port_here = |address: &str| {
        let (host, port) = address.rsplit_once(':')?;
        matches!(host, "localhost" | "127.0.0.1" | "[::1]").then(|| port.to_owned())
    };
    port_here(address).is_some_and(|port| known.iter().any(|other| port_here(other).as_deref() == Some(&port)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;

    #[test]
    fn failover_tries_all_nodes_and_running_ones_first() {
        let mut endpoints = Endpoints::new("A:1".into());
        let view = cluster(4).down("B", ProcessState::Crashed).view;
        endpoints.learn(view.nodes.iter());
        let mut contacted = vec![endpoints.current().to_owned()];
        let mut all_tried = Vec::new();
        for _ in 0..4 {
            all_tried.push(endpoints.failed());
            contacted.push(endpoints.current().into());
        }
        assert_eq!(contacted, ["A:1", "C:1", "D:1", "B:1", "A:1"]);
        assert_eq!(all_tried, [false, false, false, true]);
        endpoints.failed();
        endpoints.learn(cluster(4).view.nodes.iter());
        assert_eq!(endpoints.current(), "C:1", "the current node is kept");
    }

    #[test]
    fn each_round_in_a_large_cluster_tries_the_first_node_and_some_others() {
        let mut endpoints = Endpoints::new("A:1".into());
        endpoints.learn(cluster(8).view.nodes.iter());
        let mut tried = String::new();
        for _ in 0..10 {
            tried.push_str(endpoints.current().trim_end_matches(":1"));
            if endpoints.failed() {
                endpoints.succeeded();
                tried.push(' ');
            }
        }
        assert_eq!(tried, "ABCDE AFGHB ");
    }

    #[test]
    fn loopback_aliases_are_deduplicated() {
        let mut endpoints = Endpoints::new("localhost:8081".into());
        let mut nodes = cluster(2).view.nodes;
        for (node, port) in nodes.iter_mut().zip([8_081, 8_082]) {
            node.address = format!("127.0.0.1:{port}").parse().expect("a valid address");
        }
        endpoints.learn(nodes.iter());
        assert_eq!(endpoints.known, ["localhost:8081", "127.0.0.1:8082"]);
    }
}
