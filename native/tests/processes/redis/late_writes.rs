//! Writes that are held up until their clients have given up, on every interface.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::thread;
use std::time::Duration;

use serde_json::json;

use super::client::{encode, socket};
use super::{eventual, eventual_port, start, strong, strong_port};
use crate::support::{Cluster, Node, TIMEOUT, wait_until};

/// The time for which a client waits before it gives up.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(400);

fn http(method: &str, path: &str, body: &str) -> Vec<u8> {
    let head = "Host: localhost\r\nContent-Type: application/json\r\nConnection: close";
    format!("{method} {path} HTTP/1.1\r\n{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into()
}

fn send(port: u16, request: &[u8]) -> TcpStream {
    let mut stream = socket(port);
    stream.write_all(request).expect("it is sent");
    stream
}

/// Waits for a response that does not come.
fn time_out(stream: &mut TcpStream) {
    stream.set_read_timeout(Some(CLIENT_TIMEOUT)).expect("a timeout");
    stream.read(&mut [0]).expect_err("nothing can respond");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
}

fn response(stream: &mut TcpStream) -> String {
    stream.shutdown(Shutdown::Write).expect("it is open");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("a response");
    text
}

/// Returns a node that is not the Raft leader, and the others. It first waits for the end of any earlier pause, which
/// may have caused an election, and after which a node rejects writes for a moment.
fn follower(cluster: &Cluster) -> (&Node, Vec<&Node>) {
    for node in &cluster.nodes {
        wait_until("the node accepts writes", || strong(node).run("SET awake 1") == "+OK");
    }
    let leader = cluster.nodes[0].get("/api/v1/strong/status").json()["leader"].clone();
    let follower = cluster.nodes.iter().find(|node| leader != node.id).expect("two nodes follow");
    (follower, cluster.nodes.iter().filter(|node| node.id != follower.id).collect())
}

#[test]
fn a_write_takes_effect_only_while_its_client_waits() {
    let cluster = start(3, &[]);
    cluster.wait_voters();
    simultaneous_increments_return_different_numbers(&cluster);
    a_node_that_wakes_rejects_the_writes_in_its_sockets(&cluster);
    a_client_gives_up_by_closing_its_connection_but_not_by_closing_it_at_once(&cluster);
    nothing_that_a_client_sends_before_its_close_hides_that(&cluster);
}

fn simultaneous_increments_return_different_numbers(cluster: &Cluster) {
    let increments = |mut client: super::Client| move || [(); 50].map(|()| client.run("INCR id"));
    let numbers: BTreeSet<String> = thread::scope(|scope| {
        let clients: Vec<_> = cluster.nodes.iter().map(|node| scope.spawn(increments(eventual(node)))).collect();
        clients.into_iter().flat_map(|client| client.join().expect("it has not panicked")).collect()
    });
    assert_eq!(numbers, (1..=150).map(|number| format!(":{number}")).collect());
}

fn a_node_that_wakes_rejects_the_writes_in_its_sockets(cluster: &Cluster) {
    let (paused, others) = follower(cluster);
    let other = others[0];
    paused.pause();
    let mut late = [
        send(paused.port, &http("PUT", "/api/v1/data/put", r#"{"value":1}"#)),
        send(paused.port, &http("DELETE", "/api/v1/data/deleted", "")),
        send(paused.port, &http("POST", "/api/v1/batch", r#"{"operations":[{"put":"batched","value":1}]}"#)),
        send(paused.port, &http("PUT", "/api/v1/strong/data/put", r#"{"value":1}"#)),
        send(strong_port(paused), &encode(&["SET", "set", "1"])),
        send(eventual_port(paused), &encode(&["SET", "set", "1"])),
        send(eventual_port(paused), &encode(&["HSET", "hash", "field", "1"])),
    ];
    time_out(&mut late[0]);
    let paths = ["/api/v1/data/put", "/api/v1/data/deleted", "/api/v1/data/batched", "/api/v1/strong/data/put"];
    for path in paths {
        let written = other.request("PUT", path, &[("content-type", "application/json")], br#"{"value":2}"#);
        assert_eq!(written.status, 200, "{path}");
    }
    strong(other).expect(&[("SET set 2", "+OK")]);
    eventual(other).expect(&[("SET set 2", "+OK"), ("HSET hash field 2", ":1")]);
    paused.signal("CONT");
    for stream in &mut late {
        let response = response(stream);
        assert!(response.contains("it was dropped. Nothing was changed"), "{response}");
    }
    for path in paths {
        let read = other.get(path).json();
        assert_eq!((&read["value"], &read["siblings"]), (&json!(2), &json!(null)), "{path}");
    }
    strong(other).expect(&[("GET set", r#""2""#)]);
    eventual(other).expect(&[("GET set", r#""2""#), ("HGET hash field", r#""2""#)]);
}

fn a_client_gives_up_by_closing_its_connection_but_not_by_closing_it_at_once(cluster: &Cluster) {
    let (contacted, others) = follower(cluster);
    others.iter().for_each(|node| node.pause());
    let ports = [strong_port(contacted), eventual_port(contacted)];
    let mut impatient = ports.map(|port| send(port, &encode(&["INCRBY", "n", "10"])));
    let mut patient = ports.map(|port| send(port, &encode(&["INCR", "n"])));
    patient.iter().for_each(|stream| stream.shutdown(Shutdown::Write).expect("it is open"));
    time_out(&mut impatient[0]);
    impatient.iter().for_each(|stream| stream.shutdown(Shutdown::Write).expect("it is open"));
    time_out(&mut patient[0]);
    others.iter().for_each(|node| node.signal("CONT"));
    for stream in impatient.iter_mut().chain(&mut patient) {
        stream.read_to_end(&mut Vec::new()).expect("it ends");
    }
    strong(contacted).expect(&[("GET n", r#""1""#)]);
    eventual(contacted).expect(&[("GET n", r#""1""#)]);
}

/// TLS also sends a last record before it closes.
fn nothing_that_a_client_sends_before_its_close_hides_that(cluster: &Cluster) {
    let (contacted, others) = follower(cluster);
    let large_pipeline = encode(&["ECHO", &"x".repeat(10_000)]).repeat(150);
    let cases = [("farewell", Vec::new(), encode(&["PING"])), ("pipeline", large_pipeline, Vec::new())];
    others.iter().for_each(|node| node.pause());
    let mut streams = Vec::new();
    for (key, at_once, at_last) in &cases {
        for port in [strong_port(contacted), eventual_port(contacted)] {
            streams.push((send(port, &[&encode(&["INCR", key])[..], at_once].concat()), at_last));
        }
    }
    time_out(&mut streams.last_mut().expect("four").0);
    for (stream, at_last) in &mut streams {
        stream.write_all(at_last).expect("it is sent");
        stream.shutdown(Shutdown::Write).expect("it is open");
    }
    time_out(&mut send(strong_port(contacted), &encode(&["GET", "other"])));
    others.iter().for_each(|node| node.signal("CONT"));
    for (stream, _) in &mut streams {
        stream.read_to_end(&mut Vec::new()).expect("it ends");
    }
    for mut client in [strong(contacted), eventual(contacted)] {
        client.expect(&[("GET farewell", "nil"), ("GET pipeline", "nil")]);
    }
}
