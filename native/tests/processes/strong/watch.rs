//! Watches of strong keys on real nodes.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use quorate::Client;
use quorate::client::strong::KeyEvent;
use serde_json::json;

use crate::support::{Cluster, Node, TIMEOUT, wait_until};

const WATCH: &str = "/api/v1/strong/watch";

/// Opens a watch, and reads its first event.
pub(crate) fn open(node: &Node, query: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.address()).expect("connects");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let request = format!("GET {WATCH}?{query} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", node.address());
    stream.write_all(request.as_bytes()).expect("writes");
    read_until(&mut stream, "\nid: ");
    stream
}

pub(crate) fn read_until(stream: &mut TcpStream, wanted: &str) {
    let (mut text, mut byte) = (Vec::new(), [0]);
    while !text.ends_with(wanted.as_bytes()) {
        assert!(stream.read_exact(&mut byte).is_ok(), "no {wanted:?} in {}", String::from_utf8_lossy(&text));
        text.extend(byte);
    }
}

fn votes(node: &Node) -> Option<bool> {
    node.get("/api/v1/strong/status").json()["votes"].as_bool()
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_with_and_without_a_replica_distinguish_expiry_from_deletion_and_end_without_a_leader() {
    let mut cluster = Cluster::start(4, &[]);
    wait_until("three nodes vote, and one has no replica", || {
        cluster.nodes.sort_by_cached_key(votes);
        cluster.nodes.iter().map(votes).eq([None, Some(true), Some(true), Some(true)])
    });
    let strong = Client::connect(cluster.addresses()).await.expect("connects").strong();
    let mut changes = strong.watch("job/", None).await.expect("watches");
    let mut streams = [0, 1].map(|index| open(&cluster.nodes[index], "prefix=job/"));
    strong.put_for("job/deleted", "x", Duration::from_secs(600)).await.expect("written");
    strong.delete("job/deleted").await.expect("deleted");
    strong.put_for("job/expired", "x", Duration::from_secs(1)).await.expect("written");
    let mut events = Vec::new();
    while events.len() < 4 {
        events.extend(changes.next_event().await.expect("an event").keys);
    }
    assert_eq!(events[1], KeyEvent::Deleted("job/deleted".into()));
    assert_eq!(events[3], KeyEvent::Expired("job/expired".into()));
    for stream in &mut streams {
        read_until(stream, r#"{"key":"job/deleted","deleted":true}"#);
        read_until(stream, r#"{"key":"job/expired","deleted":true,"expired":true}"#);
    }

    cluster.nodes[2..].iter_mut().for_each(Node::kill);
    let node = &cluster.nodes[1];
    let [plain, browser] = std::thread::scope(|scope| {
        let watch = |accept| scope.spawn(move || node.request("GET", WATCH, &[("Accept", accept)], b""));
        ["*/*", "text/event-stream"].map(watch).map(|thread| thread.join().expect("no panic"))
    });
    assert_eq!((plain.status, plain.code()), (503, "quorum_not_met".into()));
    assert!(browser.status == 200 && browser.body.starts_with(b"retry: "), "{browser:?}");
    for mut stream in streams {
        read_until(&mut stream, ": quorum_not_met");
        stream.read_to_end(&mut Vec::new()).expect("the stream ends");
    }
}

#[test]
fn watchers_share_the_requests_and_the_memory_for_a_change() {
    const WATCHERS: usize = 200;
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let key = "k".repeat(WATCHERS);
    let put = |key: &str, value: &[u8]| {
        let headers = [("Content-Type", "application/octet-stream")];
        let written = node.request("PUT", &format!("/api/v1/strong/data/{key}"), &headers, value);
        written.json()["revision"].as_u64().expect("written")
    };
    let since = put("other", b"");
    let mut streams: Vec<_> = (0..WATCHERS).map(|length| open(node, &format!("prefix={}", &key[..length]))).collect();
    assert_eq!(node.metric("quorate_strong_watches"), WATCHERS);
    let requests = node.get("/api/v1/strong/status").json()["requests"].clone();
    assert!(requests == json!(0) || requests == json!(1), "{requests}");

    let before = node.peak_resident_bytes();
    put(&key, &vec![7; 1 << 20]);
    // These watches read the change from the history. No watcher reads the whole event.
    streams.extend((0..10).map(|_| open(node, &format!("prefix=k&since={since}"))));
    streams.iter_mut().for_each(|stream| read_until(stream, "value_base64"));
    let grown = node.peak_above(before);
    assert!(grown < 64 << 20, "{grown} bytes");
}
