//! Nothing resends a change that a node may have executed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_client::api::CrdtType;
use quorate_client::{Change, Client, Value};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Cluster, Node, http, outcome, quorate};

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
