//! Operations on a cluster under load: clients see no failure that outlasts a second of retries, and no acknowledged
//! write is lost.

use std::time::Duration;

use crate::support::{Cluster, Node, TIMEOUT, eventually, wait_until};
use quorate::cli::load::{Load, Pace, Statistics, Written};
use quorate_server::config::Endpoint;
use serde_json::json;
use tokio::runtime::Runtime;

/// A load light enough for a debug build on a busy machine.
const PACE: Pace = Pace { clients: 3, pause: Duration::from_millis(10) };

/// Clients that generate load on their own threads.
pub(crate) struct Clients {
    runtime: Runtime,
    load: Option<Load>,
}

impl Clients {
    pub(crate) fn start(nodes: &[Node]) -> Self {
        let runtime = Runtime::new().expect("threads");
        let load = runtime.block_on(async { Load::start("key", endpoints(nodes), PACE) });
        Self { runtime, load: Some(load) }
    }

    fn load(&self) -> &Load {
        self.load.as_ref().expect("the clients are running")
    }

    pub(crate) fn set_nodes(&self, nodes: &[Node]) {
        self.load().set_endpoints(endpoints(nodes));
    }

    /// Waits until `count` more writes have been acknowledged.
    pub(crate) fn wait_writes(&self, count: usize) {
        let before = self.load().written().count();
        wait_until("the clients make progress", || self.load().written().count() >= before + count);
    }

    /// Like `read_back`, and no request may have been late.
    #[track_caller]
    fn check(self, nodes: &[&Node], least: usize) -> Statistics {
        let statistics = self.read_back(nodes, least);
        assert!(statistics.is_good(), "{statistics:?}");
        statistics
    }

    /// Stops the clients and reads back every acknowledged write.
    #[track_caller]
    pub(crate) fn read_back(mut self, nodes: &[&Node], least: usize) -> Statistics {
        let load = self.load.take().expect("the clients are running");
        let endpoints: Vec<Endpoint> = nodes.iter().map(|node| endpoint(node)).collect();
        let (written, statistics, lost) = self.runtime.block_on(async {
            let (written, statistics): (Written, Statistics) = load.stop().await;
            let lost = written.read_back(&endpoints).await;
            (written, statistics, lost)
        });
        assert!(lost.is_empty(), "{} of {} were lost: {lost:?}", lost.len(), written.count());
        assert!(written.count() >= least, "only {} writes were acknowledged", written.count());
        println!("{statistics:?}");
        statistics
    }
}

fn endpoint(node: &Node) -> Endpoint {
    node.address().parse().expect("an address")
}

fn endpoints(nodes: &[Node]) -> Vec<Endpoint> {
    nodes.iter().map(endpoint).collect()
}

/// Waits until each of these nodes sees exactly them as the owners, all fully synced.
#[track_caller]
pub(crate) fn wait_settled(nodes: &[&Node]) {
    let mut names: Vec<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    names.sort_unstable();
    for node in nodes {
        eventually(&format!("{} sees {names:?} own everything", node.id), TIMEOUT * 2, || {
            let layout = node.get("/api/v1/layout").json();
            let owners = layout["owners"].as_array()?.iter().map(|owner| owner["node_id"].as_str());
            let settled = owners.eq(names.iter().map(|name| Some(*name)))
                && layout["progress"]["synced"].as_object()?.values().all(|slices| *slices == 64)
                && layout["progress"]["passed"] == 64
                && layout["active_versions"] == json!([layout["version"]]);
            settled.then_some(())
        });
    }
}

#[test]
fn a_rolling_restart_fails_no_client_for_more_than_a_second() {
    let mut cluster = Cluster::start(5, &[]);
    wait_settled(&cluster.nodes.iter().collect::<Vec<_>>());
    let clients = Clients::start(&cluster.nodes);
    clients.wait_writes(20);
    for index in 0..cluster.nodes.len() {
        assert_eq!(cluster.nodes[index].terminate().code(), Some(0), "{}", cluster.nodes[index].log());
        clients.wait_writes(20);
        cluster.restart(index);
    }
    clients.wait_writes(20);
    let statistics = clients.check(&cluster.nodes.iter().collect::<Vec<_>>(), 140);
    assert!(statistics.retried > 0, "the clients of a stopped node had to retry: {statistics:?}");
}

#[test]
fn a_cluster_keeps_serving_while_it_grows_from_three_nodes_to_six_and_shrinks() {
    let mut cluster = Cluster::start(3, &[]);
    let clients = Clients::start(&cluster.nodes);
    clients.wait_writes(100);
    for _ in 0..3 {
        cluster.grow(&[]);
        clients.set_nodes(&cluster.nodes);
        wait_settled(&cluster.nodes.iter().collect::<Vec<_>>());
        clients.wait_writes(20);
    }
    // Remove the original nodes, so that every key has to move.
    let mut nodes: Vec<&mut Node> = cluster.nodes.iter_mut().collect();
    for _ in 0..3 {
        let leaver = nodes.remove(0);
        assert_eq!(leaver.post("/gossip/leave", &json!({})).status, 202);
        assert_eq!(leaver.wait_exit_within(TIMEOUT * 2).code(), Some(0), "{}", leaver.log());
        clients.load().set_endpoints(nodes.iter().map(|node| endpoint(node)).collect());
        wait_settled(&nodes.iter().map(|node| &**node).collect::<Vec<_>>());
        clients.wait_writes(20);
    }
    clients.check(&nodes.iter().map(|node| &**node).collect::<Vec<_>>(), 220);
}
