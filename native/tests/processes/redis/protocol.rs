//! Connections: the handshake, malformed input, pipelines, and shutdown.

use std::net::Shutdown;

use super::client::{Value, encode};
use super::{start, strong};
use crate::support::wait_until;

#[test]
fn connection_commands_respond_as_in_redis() {
    let cluster = start(1, &[]);
    let mut client = strong(&cluster.nodes[0]);
    client.expect(&[
        ("ping", "+PONG"),
        ("ECHO hi", "\"hi\""),
        ("PING a b", "-ERR wrong number of arguments for 'ping' command"),
        ("NOPE a b", "-ERR unknown command 'NOPE', with args beginning with: 'a' 'b' "),
        ("BLPOP list 0", "-ERR unknown command 'BLPOP': blocking commands are not supported"),
        ("AUTH secret", "-ERR AUTH <password> called without any password configured"),
        ("HELLO 4", "-NOPROTO"),
        ("SET k zero", "+OK"),
        ("SELECT 16", "-ERR DB index is out of range"),
        ("SELECT 15", "+OK"),
        ("GET k", "nil"),
    ]);
    client.send(&[vec!["GET", "k"], vec!["HELLO", "3"], vec!["GET", "k"]]);
    assert_eq!(client.read(), Value::NilBulk);
    assert!(client.read().to_string().contains("\"proto\": :3"));
    assert_eq!(client.read(), Value::Null);
    client.send(&[vec!["RESET"], vec!["GET", "k"], vec!["GET", "absent"], vec!["QUIT"], vec!["SET", "k", "late"]]);
    let responses: Vec<String> = std::iter::from_fn(|| client.try_read()).map(|value| value.to_string()).collect();
    assert_eq!(responses, ["+RESET", "\"zero\"", "nil", "+OK"]);
    assert_eq!(strong(&cluster.nodes[0]).run("GET k"), "\"zero\"");
}

#[test]
fn malformed_input_and_http_close_the_connection() {
    let cluster = start(1, &[]);
    let node = &cluster.nodes[0];
    let cases: [(&str, &[&str]); 4] = [
        ("SET a \"1 2\"\r\n*1\r\n:1\r\nSET b 1\r\n", &["+OK", "-ERR Protocol error: expected '$', got ':'"]),
        ("*1\r\n$x\r\nSET b 1\r\n", &["-ERR Protocol error: invalid bulk length"]),
        ("POST / HTTP/1.1\r\nHost: x\r\n\r\nSET b 1\r\n", &[]),
        ("SET /b HTTP/1.1\r\nHost: x\r\n\r\n", &[]),
    ];
    for (sent, expected) in cases {
        let mut client = strong(node);
        client.send_bytes(sent.as_bytes());
        let responses: Vec<String> = std::iter::from_fn(|| client.try_read()).map(|value| value.to_string()).collect();
        assert_eq!(responses, expected, "{sent}");
    }
    assert_eq!(strong(node).run("MGET a b /b"), "[\"1 2\", nil, nil]");
    wait_until("all connections have closed", || node.metric("quorate_redis_connections{port=\"strong\"}") == 0);
    assert_eq!(node.metric("quorate_redis_commands_total{command=\"set\",outcome=\"ok\",port=\"strong\"}"), 1);
}

#[test]
fn a_pipeline_runs_in_order_in_few_requests_and_survives_a_half_close() {
    let cluster = start(1, &[]);
    let node = &cluster.nodes[0];
    let mut client = strong(node);
    client.send(&vec![vec!["INCR", "n"]; 2_500]);
    client.stream().shutdown(Shutdown::Write).expect("a socket");
    (1..=2_500).for_each(|count| assert_eq!(client.read(), Value::Integer(count)));
    assert_eq!(client.try_read(), None);
    assert!(node.metric("quorate_strong_requests_total{operation=\"transaction\",outcome=\"ok\"}") < 100);
}

#[test]
fn a_client_may_send_more_than_the_sockets_hold_before_it_reads() {
    let cluster = start(1, &[]);
    let (mut client, message) = (strong(&cluster.nodes[0]), vec![b'x'; 100_000]);
    client.send_bytes(&encode(&[&b"ECHO"[..], &message]).repeat(200));
    let expected = Value::Bulk(message);
    assert!((0..200).all(|_| client.read() == expected));
}

#[test]
fn a_shutdown_closes_idle_connections_and_keeps_every_acknowledged_write() {
    let mut cluster = start(1, &[]);
    let (mut idle, mut busy) = (strong(&cluster.nodes[0]), strong(&cluster.nodes[0]));
    assert_eq!([idle.run("PING"), busy.run("INCR n")], ["+PONG", ":1"]);
    busy.send(&vec![vec!["INCR", "n"]; 3_000]);
    assert_eq!(busy.read(), Value::Integer(2));
    assert!(cluster.nodes[0].terminate().success());
    assert_eq!(idle.try_read(), None);
    let acknowledged = 2 + std::iter::from_fn(|| busy.try_read()).count();
    cluster.restart(0);
    wait_until("exactly those were applied", || {
        strong(&cluster.nodes[0]).run("GET n") == format!("\"{acknowledged}\"")
    });
}

#[test]
fn without_a_quorum_a_write_has_an_unknown_outcome_and_closes_the_connection() {
    let mut cluster = start(3, &[]);
    cluster.wait_voters();
    let leader = cluster.nodes[0].get("/api/v1/strong/status").json()["leader"].clone();
    cluster.nodes.retain(|node| leader == node.id);
    let (mut reader, mut writer) = (strong(&cluster.nodes[0]), strong(&cluster.nodes[0]));
    writer.send(&[vec!["INCR", "n"], vec!["PING"]]);
    reader.expect(&[("GET n", "-CLUSTERDOWN"), ("PING", "+PONG")]);
    assert!(writer.read().to_string().starts_with("-ERR the outcome is unknown"));
    assert_eq!(writer.try_read(), None);
}
