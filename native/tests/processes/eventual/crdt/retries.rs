//! Nothing resends a change that a node may have executed.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_api::CrdtType;
use quorate_client::{Change, Client, Value};
use quorate_local::Process;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Cluster, Node, free_port, http, outcome, quorate, skip, wait_until, write_file};

/// Relays requests to a node, and loses the response to the first write.
struct Relay {
    port: u16,
    writes: Arc<AtomicUsize>,
}

impl Relay {
    async fn start(node: &Node) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let (port, writes) = (listener.local_addr().expect("an address").port(), Arc::<AtomicUsize>::default());
        let (target, counted) = (node.port, writes.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(relay(BufReader::new(stream), [port, target], counted.clone()));
            }
        });
        Self { port, writes }
    }

    /// Returns the number of writes since the last call. The next write loses its response again.
    fn take_writes(&self) -> usize {
        self.writes.swap(0, Ordering::SeqCst)
    }
}

async fn relay(mut stream: BufReader<TcpStream>, ports: [u16; 2], writes: Arc<AtomicUsize>) -> Option<()> {
    let mut head = String::new();
    while stream.read_line(&mut head).await.ok()? > 2 {}
    let header = |name: &str| head.lines().find_map(|line| Some(line.to_lowercase().strip_prefix(name)?.to_owned()));
    let mut body = vec![0; header("content-length: ").map_or(0, |length| length.parse().expect("a number"))];
    stream.read_exact(&mut body).await.ok()?;
    let mut words = head.split(' ');
    let (method, path) = (words.next()?, words.next()?);
    let response = http::send(ports[1], method, path, &[], &body).ok()?;
    if method != "GET" && writes.fetch_add(1, Ordering::SeqCst) == 0 {
        return None;
    }
    // Clients must not learn the node's own address.
    let [own, target] = ports.map(|port| format!("127.0.0.1:{port}"));
    let (status, body) = (response.status, String::from_utf8_lossy(&response.body).replace(&target, &own));
    let headers = format!("connection: close\r\nx-quorate-context: c\r\ncontent-length: {}", body.len());
    stream.write_all(format!("HTTP/1.1 {status} \r\n{headers}\r\n\r\n{body}").as_bytes()).await.ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_whose_response_is_lost_is_not_resent() {
    let cluster = Cluster::start(1, &[]);
    let relay = Relay::start(&cluster.nodes[0]).await;
    let endpoint = format!("127.0.0.1:{}", relay.port);
    let client = Client::connect([&endpoint]).await.expect("connects");
    let check = |error: Option<quorate_client::Error>| {
        assert_eq!((error.map(|error| error.may_appear()), relay.take_writes()), (Some(true), 1));
    };
    for change in [Change::increment(1), Change::insert(["a"]), Change::remove(["a"]), Change::persist()] {
        check(client.change("k", change.clone()).await.err());
        check(client.change_many([("k", change)]).await.remove(0).err());
    }
    let counter = Value { content_type: CrdtType::Counter.content_type().into(), bytes: "1".into() };
    check(client.put("k", counter.clone()).await.err());
    check(client.put_many([("k", counter)]).await.remove(0).err());
    assert_eq!((client.put("k", json!(1)).await.is_ok(), relay.take_writes()), (true, 2), "a plain write is retried");
    for line in ["counter add k", "set add k a", "set remove k a", "map set k a=1", "expire k 1h", "persist k"] {
        let (code, _, error) = outcome(quorate(&[]).args(line.split(' ')).args(["--endpoint", &endpoint]));
        assert_eq!((code, relay.take_writes()), (3, 1), "{line}: {error}");
    }
}

/// Starts an example load balancer. `ports` are its own, and those of its three nodes.
fn start_balancer(root: &tempfile::TempDir, name: &str, ports: [u16; 4]) -> Option<Process> {
    let mut text = crate::docs::deploy::read(&format!("load-balancers/{name}"));
    for (old, new) in [8000, 8081, 8082, 8083].into_iter().zip(ports) {
        text = text.replace(&format!(":{old}"), &format!(":{new}"));
    }
    let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
    let file =
        write_file(root, name, &text.replace("\nhttp {", &format!("\nhttp {{ access_log off; {}", paths.concat())));
    let (program, _) = name.split_once('.')?;
    let arguments: &[&str] = match program {
        "nginx" => &["-p", ".", "-e", "stderr", "-g", "daemon off; master_process off; pid pid;", "-c"],
        _ => &["-db", "-f"],
    };
    let mut command = Command::new(program);
    let process = Process::spawn_logged(command.current_dir(root).args(arguments).arg(file), &root.path().join("log"));
    let process = process.inspect_err(|_| skip(&format!("{program} is not installed"))).ok()?;
    wait_until("the load balancer starts", || http::send(ports[0], "GET", "/ready", &[], b"").is_ok());
    Some(process)
}

#[tokio::test(flavor = "multi_thread")]
async fn load_balancers_resend_only_plain_writes_with_an_idempotency_key() {
    let (cluster, root) = (Cluster::start(1, &[]), tempfile::tempdir().expect("a directory"));
    let relay = Relay::start(&cluster.nodes[0]).await;
    let (key, crdt) = (("Idempotency-Key", "a"), ("Content-Type", "Application/VND.quorate.set+json; charset=utf-8"));
    for name in ["haproxy.cfg", "nginx.conf"] {
        let port = free_port();
        let Some(_running) = start_balancer(&root, name, [port, relay.port, relay.port, relay.port]) else { continue };
        for (method, path, headers, attempts) in [
            ("POST", "/api/v1/data/k", &[key][..], 1),
            ("POST", "/api/v1/data/..%2F..%2F..%2Fkv%2Fset", &[key], 1),
            ("POST", "/api/v1/batch", &[key], 1),
            ("POST", "/gossip/event", &[key], 1),
            ("PUT", "/api/v1/data/k", &[key, crdt], 1),
            ("PUT", "/api/v1/data/k", &[], 1),
            ("POST", "/kv/set", &[], 1),
            ("PUT", "/api/v1/data/k", &[key], 2),
            ("DELETE", "/api/v1/data/k", &[key], 2),
            ("POST", "/kv/set?w=1", &[key], 2),
            ("POST", "/api/v1/strong/transaction", &[key], 2),
        ] {
            http::send(port, method, path, headers, b"1").expect("a response");
            assert_eq!(relay.take_writes(), attempts, "{name}: {method} {path} {headers:?}");
        }
        let (port, alive) = (free_port(), cluster.nodes[0].port);
        let _with_a_dead_node = start_balancer(&root, name, [port, alive, free_port(), alive]);
        for count in 1..=3 {
            let response = http::send(port, "POST", &format!("/api/v1/data/{name}"), &[], br#"{"add": 1}"#);
            assert_eq!(response.expect("a response").json()["value"], count, "{name} fails over");
        }
    }
}
