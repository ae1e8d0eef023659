//! Changes of N, R and W on real nodes.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread::{self, JoinHandle};

use serde_json::{Value, json};

use super::under_load::wait_settled;
use crate::storage::disks::Mount;
use crate::support::http::{self, Response};
use crate::support::{Cluster, Node, TIMEOUT, eventually, wait_until};

const CLIENTS: usize = 3;
const KEYS_PER_CLIENT: usize = 20;

/// A key with a single writer.
#[derive(Clone)]
struct Register {
    key: String,
    /// What strict reads may return, where `None` is absence: the last acknowledged write, and a failed one after it.
    allowed: BTreeSet<Option<u64>>,
}

/// A client that writes, deletes and verifies its own keys with strict quorums, through all nodes in turn.
struct Client {
    name: usize,
    ports: Vec<u16>,
    requests: u64,
    registers: Vec<Register>,
    /// The keys with a failed write. It may still take effect, and would then replace any later write.
    in_doubt: Vec<Register>,
}

impl Register {
    fn new(client: usize, number: usize) -> Self {
        Self { key: format!("{client}:{number:02}"), allowed: [None].into() }
    }
}

impl Client {
    /// Sends a request for a key until one may have had an effect. Returns `None` if its outcome is unknown. A write's
    /// value is the number of the request.
    fn send(&mut self, method: &str, key: &str) -> Option<Response> {
        let path = format!("/api/v1/data/{key}?sloppy=false&timeout_ms=1000");
        eventually("a request is accepted", TIMEOUT, || {
            self.requests += 1;
            let port = self.ports[usize::try_from(self.requests).expect("few") % self.ports.len()];
            let body = if method == "PUT" { json!({ "value": self.requests }).to_string() } else { String::new() };
            match http::send(port, method, &path, &[("Content-Type", "application/json")], body.as_bytes()) {
                Ok(response) if response.status < 500 && response.status != 429 => Some(Some(response)),
                Ok(response) if response.json()["error"]["may_have_taken_effect"] == false => None,
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => None,
                Ok(_) | Err(_) => Some(None),
            }
        })
    }

    fn verify(&mut self, Register { key, allowed }: &Register) {
        let response = eventually("a read succeeds", TIMEOUT, || self.send("GET", key));
        let body = response.json();
        let versions = body["siblings"].as_array().map_or_else(|| vec![&body], |siblings| siblings.iter().collect());
        let found: Vec<_> = versions.into_iter().map(|version| version["value"].as_u64()).collect();
        let is_allowed = !found.is_empty() && found.iter().all(|value| allowed.contains(value));
        assert!([200, 404].contains(&response.status) && is_allowed, "expected {allowed:?} in {key}: {body}");
    }

    /// Writes a key between two reads. If the write fails, a new key takes its place.
    fn change(&mut self, index: usize, method: &str) {
        let mut register = self.registers[index].clone();
        self.verify(&register);
        let response = self.send(method, &register.key);
        if let Some(response) = &response {
            assert!(response.status == 200 || (method, response.status) == ("DELETE", 404), "{response:?}");
            register.allowed.clear();
        }
        register.allowed.insert((method == "PUT").then_some(self.requests));
        self.verify(&register);
        if response.is_none() {
            let next = Register::new(self.name, KEYS_PER_CLIENT + self.in_doubt.len());
            self.in_doubt.push(std::mem::replace(&mut register, next));
        }
        self.registers[index] = register;
    }
}

#[derive(Default)]
struct Progress {
    acknowledged_writes: AtomicUsize,
    is_stopped: AtomicBool,
}

fn spawn_client(name: usize, nodes: &[Node], progress: Arc<Progress>) -> JoinHandle<()> {
    let ports = nodes.iter().map(|node| node.port).collect();
    let registers = (0..KEYS_PER_CLIENT).map(|number| Register::new(name, number)).collect();
    let mut client = Client { name, ports, requests: 0, registers, in_doubt: Vec::new() };
    thread::spawn(move || {
        for round in (0..).take_while(|_| !progress.is_stopped.load(SeqCst)) {
            let failures = client.in_doubt.len();
            client.change(round % KEYS_PER_CLIENT, if round % 3 == 0 { "DELETE" } else { "PUT" });
            progress.acknowledged_writes.fetch_add(usize::from(client.in_doubt.len() == failures), SeqCst);
            if let Some(index) = round.checked_rem(failures) {
                client.verify(&client.in_doubt[index].clone());
            }
        }
        for register in [client.registers.clone(), client.in_doubt.clone()].concat() {
            client.verify(&register);
        }
    })
}

fn change(node: &Node, command: &str, numbers: [u8; 3]) -> Result<String, String> {
    let [n, r, w] = numbers.map(|number| number.to_string());
    let flags = ["layout", command, "--replication-factor", &n, "--read-quorum", &r, "--write-quorum", &w];
    node.cli(&[&flags[..], if command == "apply" { &["--yes"] } else { &[] }].concat())
}

fn numbers(body: &Value) -> [u8; 3] {
    ["n", "r", "w"].map(|name| serde_json::from_value(body["replication"][name].clone()).expect("a number"))
}

fn settle(cluster: &Cluster) {
    wait_settled(&cluster.nodes.iter().collect::<Vec<_>>());
}

#[test]
fn five_nodes_change_their_quorums_under_load_and_survive_a_kill_during_each_change() {
    let (mut cluster, progress) = (Cluster::settled(5), Arc::new(Progress::default()));
    let clients: Vec<_> = (0..CLIENTS).map(|name| spawn_client(name, &cluster.nodes, progress.clone())).collect();
    let wait_for_load = || {
        let wanted = progress.acknowledged_writes.load(SeqCst) + CLIENTS * KEYS_PER_CLIENT;
        wait_until("the clients make progress", || {
            assert!(!clients.iter().any(JoinHandle::is_finished), "a client has failed");
            progress.acknowledged_writes.load(SeqCst) >= wanted
        });
    };
    for (wanted, victim) in [[5, 3, 3], [3, 1, 3], [3, 2, 2]].into_iter().zip(1..) {
        wait_for_load();
        // With its disk stalled, the victim cannot finish its part before it is killed.
        cluster.nodes[victim].set_disk_stuck(true);
        let applied = change(&cluster.nodes[0], "apply", wanted);
        let layout = cluster.nodes[0].get("/api/v1/layout").json();
        cluster.nodes[victim].kill();
        cluster.nodes[victim].set_disk_stuck(false);
        assert!(
            applied.is_ok() && layout["active_versions"].as_array().expect("a list").len() > 1,
            "{applied:?}: {layout}"
        );
        cluster.restart(victim);
        settle(&cluster);
        for (node, path) in cluster.nodes.iter().flat_map(|node| ["layout", "status"].map(|path| (node, path))) {
            assert_eq!(numbers(&node.get(&format!("/api/v1/{path}")).json()), wanted, "{path} of {}", node.id);
        }
    }
    wait_for_load();
    progress.is_stopped.store(true, SeqCst);
    clients.into_iter().for_each(|client| client.join().expect("every read was correct"));
}

#[test]
fn a_plan_shows_the_data_moved_and_what_becomes_weaker_and_a_rejected_change_changes_nothing() {
    let mut cluster = Cluster::start(3, &["--replication-factor", "2", "--read-quorum", "1"]);
    settle(&cluster);
    let node = &cluster.nodes[0];
    let version = node.get("/api/v1/layout").json()["version"].clone();
    let plan = node.post("/api/v1/layout/plan", &json!({ "replication": { "n": 3 } })).json();
    let taken = plan["nodes"].as_array().expect("a list").iter().filter_map(|node| node["takes"]["percent"].as_f64());
    assert!((33.0..34.0).contains(&taken.sum::<f64>()), "a third of all replicas would be new: {plan}");
    assert_eq!(numbers(&plan), [3, 1, 2]);
    assert_eq!(
        plan["warnings"],
        json!(["R + W = 3 is not above N = 3: even a strict read may miss an acknowledged write."])
    );
    assert!(change(node, "plan", [1, 1, 1]).expect("a plan").contains("warning: Redundancy"));

    for (replication, status, part) in [
        (json!({ "n": 1 }), 400, "now N=2 R=1 W=2"),
        (json!({ "n": 17 }), 400, "16"),
        (json!({ "r": 0 }), 400, "quorums must be 1 to"),
        (json!({ "n": 300 }), 400, "300"),
        (json!({ "x": 1 }), 400, "unknown field"),
        (json!({}), 400, "contains no change"),
        (json!({ "n": 2 }), 409, "nothing to change"),
    ] {
        let response = node.post("/api/v1/layout/apply", &json!({ "base": version, "replication": replication }));
        assert!(response.status == status && response.message().contains(part), "{replication}: {response:?}");
    }
    cluster.nodes[2].kill();
    let blocked = change(&cluster.nodes[0], "apply", [3, 1, 3]).expect_err("a dead owner blocks it");
    assert!(blocked.contains("could not complete without node-3"), "{blocked}");
    assert_eq!(cluster.nodes[0].get("/api/v1/layout").json()["version"], version);
}

#[test]
fn a_change_waits_for_an_owner_with_a_full_disk_and_names_it() {
    let root = tempfile::tempdir().expect("a directory");
    let Some(disk) = Mount::new(root.path().join("disk")) else { return };
    let one_replica = ["--replication-factor", "1"];
    let other = Node::started(root.path(), "other", &one_replica);
    let mut full = Node::new(&disk.0, "full", &one_replica);
    full.start_and_wait(&[other.address()]);
    wait_settled(&[&other, &full]);
    (0..40).for_each(|number| assert_eq!(other.write(&format!("key-{number}"), &json!(number)).status, 200));
    disk.remount("size=150m");
    let plan = || change(&other, "plan", [2, 1, 2]).expect("a plan");
    wait_until("the plan warns", || plan().contains("warning: The disk of full is full"));
    assert!(!plan().contains("disk of other"));
    change(&other, "apply", [2, 1, 2]).expect("it is applied");
    wait_until("only it is awaited", || other.get("/api/v1/layout").json()["waits_for"] == json!(["full"]));
    assert!(full.get("/status").json()["storage"]["keys"].as_u64() < Some(40));
    disk.remount("size=1g");
    wait_settled(&[&other, &full]);
    assert_eq!(full.get("/status").json()["storage"]["keys"], json!(40));
}

#[test]
fn nodes_are_not_ready_while_writes_need_a_removed_owner() {
    let mut cluster = Cluster::start(3, &["--read-quorum", "1", "--write-quorum", "3"]);
    settle(&cluster);
    cluster.nodes[2].kill();
    let node = &cluster.nodes[0];
    wait_until("it misses the owner", || node.get("/ready").status == 503);
    node.cli(&["layout", "apply", "--remove", "node-3", "--yes"]).expect("it is removed");
    // Writes resume 30 s after the owner's death, and then stay available.
    let status = node.get("/api/v1/status").json();
    let claims = [&status["ready"], &status["replication"]["quorum_available"]].map(|claim| claim == true);
    assert!(claims == [false; 2] || node.write("key", &json!(1)).status == 200, "{status}");
    // This only shortens the wait, and is rejected if that is over already.
    drop(node.cli(&["layout", "force", "node-3", "--yes"]));
    node.wait_ready();
    wait_until("writes resume", || node.write("key", &json!(2)).status == 200);
}

#[test]
fn after_a_change_the_layout_overrides_the_flags() {
    let mut cluster = Cluster::start(2, &["--replication-factor", "1"]);
    settle(&cluster);
    assert_eq!(cluster.nodes[0].write("k", &json!(1)).status, 200);
    assert_eq!(cluster.nodes[0].read("k?r=3").status, 400);
    change(&cluster.nodes[0], "apply", [3, 2, 2]).expect("it is applied");
    settle(&cluster);
    cluster.nodes[1].kill();
    cluster.nodes[1].set_flags(&["--replication-factor", "4"]);
    cluster.restart(1);
    cluster.grow(&["--replication-factor", "5", "--write-quorum", "4"]);
    settle(&cluster);
    for (node, flag) in cluster.nodes.iter().zip([
        "apply --replication-factor 1 --read-quorum 1 --write-quorum 1`",
        "--replication-factor 4",
        "--write-quorum 4",
    ]) {
        node.wait_log(flag);
        assert_eq!(["k?r=4", "k?pr=4"].map(|path| node.read(path).status), [400, 400]);
        let read = node.read("k?r=3&pr=3").json();
        assert_eq!((&read["value"], numbers(&node.get("/api/v1/status").json())), (&json!(1), [3, 2, 2]), "{read}");
    }
}
