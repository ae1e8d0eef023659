//! A client that has gone holds nothing. One that has only closed its sending side is still served.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::time::Duration;

use quorate_core::limits::OUTGOING_QUERIES_MAX;
use quorate_server::limits::{LISTENERS_MAX, VIEWERS_MAX};
use serde_json::json;

use crate::eventual::changes::retain;
use crate::strong::watch::read_until;
use crate::support::{Cluster, Node, TIMEOUT, eventually, wait_until};

/// Less than the 10 s after which an idle stream sends something, which would also reveal that its client has gone.
const SOON: Duration = Duration::from_secs(9);
const WATCH: &str = "GET /api/v1/strong/watch?prefix=k";
const EVENTS: &str = "GET /gossip/events";

fn send(node: &Node, line: &str, rest: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.address()).expect("connects");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    stream.write_all(format!("{line} HTTP/1.1\r\nHost: localhost\r\n{rest}").as_bytes()).expect("writes");
    stream
}

fn status(node: &Node, line: &str, rest: &str) -> String {
    let mut start = [0; 12];
    send(node, line, rest).read_exact(&mut start).expect("a response");
    String::from_utf8_lossy(&start[9..]).into()
}

fn long_poll(cluster: &Cluster) -> String {
    retain(cluster, "1h");
    let now = cluster.nodes[0].get("/api/v1/changes?since=now").json();
    format!("GET /api/v1/changes?wait_ms=60000&since={}", now["cursor"].as_str().expect("a cursor"))
}

#[test]
fn the_slots_of_clients_that_have_gone_are_free_at_once() {
    let hanging = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let handler = format!("--query-handler=hangs=http://{}/", hanging.local_addr().expect("bound"));
    let cluster = Cluster::start(1, &[&handler]);
    let node = &cluster.nodes[0];

    let poll = send(node, &long_poll(&cluster), "\r\n");
    let mut watch = send(node, WATCH, "\r\n");
    // Unread bytes would make the close a reset.
    read_until(&mut watch, "\n\n\r\n");
    wait_until("both wait", || node.metric("quorate_strong_watches") == 2);
    drop((poll, watch));
    eventually("both have ended", SOON, || (node.metric("quorate_strong_watches") == 0).then_some(()));

    let query = |name: &str| {
        let body = json!({ "name": name, "timeout_ms": 60_000 }).to_string();
        format!("Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}", body.len())
    };
    let upgrade = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                   Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
    // The request that holds a slot, and the end of what it receives at once.
    for (line, rest, slots, received) in [
        (EVENTS, "\r\n", LISTENERS_MAX, ":\n\n\r\n"),
        ("GET /ws", upgrade, VIEWERS_MAX, "\r\n\r\n"),
        ("POST /gossip/query", &query("hangs"), OUTGOING_QUERIES_MAX, ""),
    ] {
        let mut handled = Vec::new();
        let mut clients = Vec::new();
        for _ in 0..slots {
            let mut client = send(node, line, rest);
            match received {
                "" => handled.push(hanging.accept().expect("the handler is called")),
                _ => read_until(&mut client, received),
            }
            clients.push(client);
        }
        assert_eq!(status(node, line, rest), "429", "{line}");
        drop(clients);
        let rest = rest.replace("60000", "    1");
        eventually(line, SOON, || (status(node, line, &rest) != "429").then_some(()));
    }
}

#[test]
fn a_client_that_closes_only_its_sending_side_keeps_waiting() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let [mut poll, mut watch, mut events] = [&long_poll(&cluster), WATCH, EVENTS].map(|line| {
        let stream = send(node, line, "\r\n");
        stream.shutdown(Shutdown::Write).expect("it is open");
        stream
    });
    // Each has been probed before anything changes.
    poll.peek(&mut [0]).expect("a probe");
    read_until(&mut watch, "\r\n:\n\r\n");
    read_until(&mut events, "\r\n:\n\r\n");
    assert_eq!(node.write("k", &json!("eventual")).status, 200);
    assert_eq!(node.request("PUT", "/api/v1/strong/data/k", &[], br#"{"value": "strong"}"#).status, 200);
    assert_eq!(node.post("/gossip/event", &json!({ "name": "deployed" })).status, 202);
    let mut response = String::new();
    poll.read_to_string(&mut response).expect("a response");
    assert!(response.starts_with("HTTP/1.1 200 OK\r\n") && response.contains("eventual"), "{response}");
    read_until(&mut watch, r#""key":"k""#);
    read_until(&mut events, "deployed");
}
