//! Discovery through a real Consul with ACLs, and a real etcd with TLS and a password.

use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_local::{Process, http};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::security::trust::Certificates;
use crate::support::{Node, TIMEOUT, free_port, has_program, wait_until, write_file};

const SECRET: &str = "8d5c6f2e-1b1a-4c55-9d0e-3f6f1a2b3c4d";

/// A registry with its credentials, which has lost its entries whenever it starts.
struct Registry {
    program: &'static str,
    ports: [u16; 3],
    flags: Vec<String>,
    root: TempDir,
    process: Option<Process>,
}

impl Registry {
    fn new(program: &'static str) -> Self {
        let (root, ports) = (tempfile::tempdir().expect("a directory"), [(); 3].map(|()| free_port()));
        let mut flags =
            vec![format!("--discovery-service={program}://127.0.0.1:{}/shop", ports[usize::from(program == "etcd")])];
        let credentials = if program == "etcd" { format!("root:{SECRET}\n") } else { format!("{SECRET}\r\n") };
        flags.push(format!("--discovery-token-file={}", write_file(&root, "token", &credentials)));
        if program == "etcd" {
            flags.push(format!("--discovery-tls-ca={}", Certificates::make(root.path(), "etcd").authority.display()));
        }
        Self { program, ports, flags, root, process: None }
    }

    fn start(&mut self) {
        self.launch();
        self.enable_authentication();
    }

    fn launch(&mut self) {
        let [plain, second, third] = self.ports;
        let arguments = if self.program == "etcd" {
            let (clients, peers) =
                (format!("http://127.0.0.1:{plain},https://127.0.0.1:{second}"), format!("http://127.0.0.1:{third}"));
            format!(
                "--data-dir={} --listen-client-urls={clients} --advertise-client-urls={clients} --listen-peer-urls={peers} \
                 --initial-advertise-peer-urls={peers} --initial-cluster=default={peers} --cert-file=etcd-cert.pem \
                 --key-file=etcd-key.pem --bcrypt-cost=4",
                free_port()
            )
        } else {
            let ports =
                json!({ "http": plain, "server": second, "serf_lan": third, "serf_wan": -1, "dns": -1, "grpc": -1 });
            let acl =
                json!({ "enabled": true, "default_policy": "deny", "tokens": { "master": SECRET, "agent": SECRET } });
            write_file(
                &self.root,
                "consul.json",
                &json!({ "ports": ports, "acl": acl, "disable_update_check": true }).to_string(),
            );
            "agent -dev -bind=127.0.0.1 -config-file=consul.json".into()
        };
        let mut command = Command::new(self.program);
        command.args(arguments.split_whitespace()).current_dir(self.root.path());
        self.process = Some(Process::spawn_logged(&mut command, &self.root.path().join("log")).expect("starts"));
    }

    fn enable_authentication(&self) {
        if self.program == "consul" {
            return wait_until("Consul has a leader", || {
                self.send("GET", "/v1/acl/token/self", &Value::Null, SECRET).is_some()
            });
        }
        for (path, body) in [
            ("/v3/auth/user/add", json!({ "name": "root", "password": SECRET })),
            ("/v3/auth/role/add", json!({ "name": "root" })),
            ("/v3/auth/user/grant", json!({ "user": "root", "role": "root" })),
            ("/v3/auth/enable", json!({})),
        ] {
            wait_until(path, || self.send("POST", path, &body, "").is_some());
        }
    }

    fn send(&self, method: &str, path: &str, body: &Value, token: &str) -> Option<Value> {
        let header = [(if self.program == "etcd" { "Authorization" } else { "X-Consul-Token" }, token)];
        let (address, headers) = (([127, 0, 0, 1], self.ports[0]).into(), &header[..usize::from(!token.is_empty())]);
        // An HTTP/1.0 response is never chunked.
        let response =
            http::send(address, &format!("{method} {path} HTTP/1.0"), headers, body.to_string().as_bytes(), TIMEOUT);
        response
            .ok()
            .filter(|response| response.status == 200)
            .map(|response| serde_json::from_slice(&response.body).unwrap_or_default())
    }

    fn etcd(&self, path: &str, body: &Value) -> Value {
        let session = self.send("POST", "/v3/auth/authenticate", &json!({ "name": "root", "password": SECRET }), "");
        self.send("POST", path, body, session.expect("signs in")["token"].as_str().expect("a token")).expect(path)
    }

    fn add(&self, node: &str, host: &str, port: u16) {
        if self.program == "etcd" {
            let [key, value] = [format!("shop/{node}"), format!("{host}:{port}")].map(|text| STANDARD.encode(text));
            self.etcd("/v3/kv/put", &json!({ "key": key, "value": value }));
        } else {
            let service = json!({ "ID": node, "Name": "shop", "Address": host, "Port": port, "Meta": { "quorate_node_id": node } });
            self.send("PUT", "/v1/agent/service/register", &service, SECRET).expect("registers");
        }
    }

    fn lists(&self, node: &Node) -> bool {
        if self.program == "etcd" {
            let range = self.etcd("/v3/kv/range", &json!({ "key": STANDARD.encode(format!("shop/{}", node.id)) }));
            return range["kvs"][0]["value"] == STANDARD.encode(node.address());
        }
        let services = self.send("GET", "/v1/catalog/service/shop", &Value::Null, SECRET).expect("lists");
        let is_node = |service: &Value| {
            service["ServiceID"] == format!("shop:{}", node.id) && service["ServicePort"] == node.port
        };
        services.as_array().expect("a list").iter().any(is_node)
    }

    fn node(&self, id: &str, flags: &[&str]) -> Node {
        Node::new(
            self.root.path(),
            id,
            &self.flags.iter().map(String::as_str).chain(flags.iter().copied()).collect::<Vec<_>>(),
        )
    }
}

fn bootstraps(nodes: &[&Node]) -> usize {
    nodes.iter().map(|node| node.log().matches("bootstrapped cluster").count()).sum()
}

fn wait_cluster(nodes: &[&Node]) {
    for node in nodes {
        node.wait_ready();
        wait_until("all are members", || node.get("/gossip/members").json()["alive_members"] == nodes.len());
    }
    assert_eq!(bootstraps(nodes), 1);
}

fn nodes_form_one_cluster_and_keep_it(program: &'static str) {
    if !has_program(program) {
        return;
    }
    let mut registry = Registry::new(program);
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(|id| registry.node(id, &["--initial-nodes=a,b,c"]));
    [&mut a, &mut b, &mut c].into_iter().for_each(|node| node.start(&[]));
    a.wait_log("cannot look up peers");
    registry.start();
    // Stale entries: of a node that is gone, and of one whose address now leads to b.
    registry.add("gone", "127.0.0.1", free_port());
    registry.add("former", "localhost", b.port);
    wait_cluster(&[&a, &b, &c]);
    assert_eq!(a.write("key", &json!(1)).status, 200);

    let mut d = registry.node("d", &[]);
    d.start(&[]);
    wait_cluster(&[&a, &b, &c, &d]);
    assert!(registry.lists(&d));
    d.cli(&["leave"]).expect("leaves");
    assert!(d.wait_exit_within(TIMEOUT).success());
    wait_until("it has deregistered", || !registry.lists(&d));

    // All move at once, so only the registry knows where they are.
    for node in [&mut a, &mut b, &mut c] {
        node.kill();
        node.port = free_port();
    }
    [&mut a, &mut b, &mut c].into_iter().for_each(|node| node.start(&[]));
    wait_cluster(&[&a, &b, &c]);

    registry.process = None;
    b.terminate();
    b.start_and_wait(&[]);
    assert_eq!(b.read("key").json()["value"], 1);

    // The first node loses its disk while the registry is empty, and then finds a member that has registered again.
    a.kill();
    std::fs::remove_dir_all(&a.directory).expect("removes");
    registry.start();
    a.start(&[]);
    wait_cluster(&[&a, &b, &c]);
    assert_eq!(a.read("key").json()["value"], 1);

    // All initial nodes of another list are new, and must join the listed members.
    let mut new = ["x", "y"].map(|id| registry.node(id, &["--initial-nodes=x,y"]));
    new.iter_mut().for_each(|node| node.start(&[]));
    wait_cluster(&[&a, &b, &c, &new[0], &new[1]]);
}

#[test]
fn nodes_form_one_cluster_through_consul() {
    nodes_form_one_cluster_and_keep_it("consul");
}

#[test]
fn nodes_form_one_cluster_through_etcd() {
    nodes_form_one_cluster_and_keep_it("etcd");
}

#[test]
fn a_node_that_consul_denies_does_not_bootstrap_and_names_the_cause() {
    if !has_program("consul") {
        return;
    }
    let mut registry = Registry::new("consul");
    registry.start();
    let mut node = Node::started(registry.root.path(), "a", &[]);
    node.terminate();
    node.set_flags(&[&registry.flags[0], "--initial-nodes=a"]);
    node.start(&[]);
    node.wait_log("the registry does not list this node: status 403");
    assert_eq!(node.read("key").status, 503);
}

#[test]
fn only_an_initial_node_bootstraps_and_only_the_larger_of_two_listed_clusters_serves() {
    if !has_program("etcd") {
        return;
    }
    let mut registry = Registry::new("etcd");
    // Nodes get their credentials before the operator enables authentication.
    registry.launch();
    let (mut first, mut plain) = (registry.node("first", &["--initial-nodes=first"]), registry.node("plain", &[]));
    plain.start(&[]);
    plain.wait_log("to bootstrap a new cluster, set --initial-nodes");
    wait_until("it has registered", || plain.get("/ready").message().contains("set --initial-nodes"));
    registry.enable_authentication();
    assert!(registry.lists(&plain));
    plain.kill();
    first.start(&[]);
    first.wait_log(&format!("{} is listed, but has not responded", plain.address()));
    assert_eq!(bootstraps(&[&first, &plain]), 0);
    plain.start(&[]);
    wait_cluster(&[&first, &plain]);

    // A cluster with data finds the others under its name.
    let mut other = Node::started(registry.root.path(), "other", &[]);
    assert_eq!(other.write("key", &json!(1)).status, 200);
    other.terminate();
    other.add_flags(&registry.flags.iter().map(String::as_str).collect::<Vec<_>>());
    other.start(&[]);
    wait_until("it has registered", || registry.lists(&other));
    first.terminate();
    first.start_and_wait(&[]);
    wait_cluster(&[&first, &plain]);
    [&first, &other].iter().for_each(|node| node.wait_log("another cluster runs at its seeds"));
    assert_eq!([&first, &other].map(|node| node.read("key").status), [404, 503]);
}
