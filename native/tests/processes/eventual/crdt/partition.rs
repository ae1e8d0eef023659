//! Five nodes, with clients that count and add on both sides of a partition while nodes are killed.

#[expect(dead_code, reason = "only the judge delays links")]
#[path = "../../../../judge/src/cluster/network.rs"]
pub(crate) mod network;

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::thread;

use serde_json::{Value, json};

use self::network::{LinkFault, Network};
use crate::support::{Node, TIMEOUT, http, wait_until};

const SIDES: [&[usize]; 2] = [&[0, 1, 2], &[3, 4]];
/// The number of counters, and of sets.
const KEYS: usize = 8;
/// The changes that each side must get acknowledged in each phase.
const PHASE_CHANGES: usize = 40;
/// The errors after which a change may have been applied.
const UNKNOWN: [&str; 2] = ["timeout", "quorum_not_met"];

/// What the clients know of one counter and one set.
#[derive(Debug, Default)]
struct Known {
    acknowledged: i64,
    unknown: i64,
    members: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct History {
    keys: Mutex<[Known; KEYS]>,
    acknowledged: [AtomicUsize; 2],
}

impl History {
    fn wait_for_progress(&self) {
        let counts = || self.acknowledged.each_ref().map(|count| count.load(Ordering::Relaxed));
        let before = counts();
        wait_until("both sides accept changes", || (0..2).all(|side| counts()[side] >= before[side] + PHASE_CHANGES));
    }
}

/// Sends a change once. Returns `None` if its outcome is unknown, and otherwise whether it was applied.
fn send(port: u16, target: &str, body: &Value) -> Option<bool> {
    match http::send(port, "POST", &format!("/api/v1/data/{target}"), &[], body.to_string().as_bytes()) {
        Ok(response) if UNKNOWN.contains(&response.code().as_str()) => None,
        Ok(response) => Some(response.status == 200),
        Err(error) => (error.kind() == ErrorKind::ConnectionRefused).then_some(false),
    }
}

/// Changes the keys through the nodes of one side, for as long as `running` exists.
fn run_client(side: usize, ports: &[u16], history: &History, running: &Weak<()>) {
    for turn in (0..).take_while(|_| running.strong_count() > 0) {
        let (port, key, member) = (ports[turn / KEYS % ports.len()], turn % KEYS, format!("{side}-{turn}"));
        let query = format!("?timeout_ms=500&w={}", if turn % 5 == 0 { 2 } else { 1 });
        let counted = send(port, &format!("counter{key}{query}"), &json!({ "add": 1 }));
        let added = send(port, &format!("set{key}{query}"), &json!({ "insert": [member] })) == Some(true);
        let known = &mut history.keys.lock().expect("no client panics")[key];
        known.acknowledged += i64::from(counted == Some(true));
        known.unknown += i64::from(counted.is_none());
        known.members.extend(added.then_some(member));
        history.acknowledged[side].fetch_add(usize::from(counted == Some(true) && added), Ordering::Relaxed);
    }
}

/// Returns the value of a key once all its replicas have it, and every node returns it.
fn converged(nodes: &[Node], key: &str) -> Value {
    let mut value = Value::Null;
    wait_until(&format!("the replicas of {key} converge"), || {
        let read = |node: &Node| node.read(&format!("{key}?r=all&sloppy=false")).json()["value"].take();
        value = read(&nodes[0]);
        let replicas = nodes[0].get(&format!("/api/v1/replicas?key={key}")).json()["replicas"].take();
        let is_stored = replicas.as_array().is_some_and(|all| all.iter().all(|replica| replica["value"] == value));
        !value.is_null() && is_stored && nodes.iter().all(|node| read(node) == value)
    });
    value
}

fn inject_faults(nodes: &mut [Node], network: &Network, seeds: &[String], history: &History) {
    history.wait_for_progress();
    for (one, other) in SIDES[0].iter().flat_map(|one| SIDES[1].iter().map(move |other| (*one, *other))) {
        network.link_fault(one, other, LinkFault::Cut);
        network.link_fault(other, one, LinkFault::Cut);
    }
    nodes[0].wait_status("node-4", "dead", TIMEOUT);
    history.wait_for_progress();
    for victim in [1, 4] {
        nodes[victim].kill();
    }
    history.wait_for_progress();
    // One node restarts within the partition, and the other after it.
    nodes[1].start(seeds);
    history.wait_for_progress();
    network.heal();
    nodes[4].start(seeds);
    nodes.iter().for_each(Node::wait_ready);
    history.wait_for_progress();
}

/// Routes the traffic between the nodes through proxies, before they start.
pub(crate) fn connect(nodes: &mut [Node], runtime: &tokio::runtime::Runtime) -> Network {
    let addresses: Vec<SocketAddr> = nodes.iter().map(|node| node.address().parse().expect("an address")).collect();
    let network = runtime.block_on(Network::start(&addresses)).expect("proxies");
    for (index, node) in nodes.iter_mut().enumerate() {
        node.add_flags(&["--advertise", &network.address(index).to_string()]);
    }
    network
}

#[test]
fn no_acknowledged_change_is_lost_or_counted_twice() {
    let (root, runtime) =
        (tempfile::tempdir().expect("a directory"), tokio::runtime::Runtime::new().expect("a runtime"));
    let mut nodes: Vec<Node> = (0..5).map(|index| Node::new(root.path(), &format!("node-{index}"), &[])).collect();
    let network = connect(&mut nodes, &runtime);
    let seeds: Vec<String> = (0..5).map(|index| network.address(index).to_string()).collect();
    for (index, node) in nodes.iter_mut().enumerate() {
        node.start(&seeds[..index.min(1)]);
    }
    nodes.iter().for_each(Node::wait_ready);
    let has = |node: &Node, path, field, count| node.get(path).json()[field].as_array().map(Vec::len) == Some(count);
    let is_settled = |node| has(node, "/api/v1/ring", "nodes", 5) && has(node, "/api/v1/layout", "active_versions", 1);
    wait_until("the rebalancing completes", || nodes.iter().all(is_settled));

    let history = History::default();
    thread::scope(|scope| {
        // A panic drops it too, which stops the clients.
        let running = Arc::new(());
        for (side, members) in SIDES.iter().enumerate() {
            let ports: Vec<u16> = members.iter().map(|index| nodes[*index].port).collect();
            let (history, running) = (&history, Arc::downgrade(&running));
            scope.spawn(move || run_client(side, &ports, history, &running));
        }
        inject_faults(&mut nodes, &network, &seeds, &history);
    });

    for (key, known) in history.keys.into_inner().expect("no client panics").into_iter().enumerate() {
        let Known { acknowledged, unknown, members } = known;
        let total = converged(&nodes, &format!("counter{key}")).as_i64().expect("a number");
        assert!((acknowledged..=acknowledged + unknown).contains(&total), "{total}, of {acknowledged} + {unknown}");
        let found: BTreeSet<String> = serde_json::from_value(converged(&nodes, &format!("set{key}"))).expect("a set");
        assert_eq!(members.difference(&found).next(), None, "a member of set{key} is lost");
    }
}
