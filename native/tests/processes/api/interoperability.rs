//! Common habits of users and HTTP clients that must work with Quorate too.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Stdio;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::support::http::send_bytes;
use crate::support::{Cluster, Node, TIMEOUT, quorate, run, wait_until, write_file};

const JSON: (&str, &str) = ("Content-Type", "application/json");
const BYTES: (&str, &str) = ("Accept", "application/octet-stream");

/// A start command was copied without changing its `--node-id`.
#[test]
fn a_duplicate_node_id_is_rejected_while_the_original_is_alive() {
    let mut cluster = Cluster::start(3, &[]);
    let root = tempfile::tempdir().expect("a directory");
    let mut duplicate = Node::new(root.path(), "node-1", &[]);
    // The seeds are all nodes except the original.
    duplicate.start(&cluster.addresses()[1..]);
    wait_until("both seeds reject the duplicate id", || {
        let log = duplicate.log();
        ["node-2", "node-3"].iter().all(|by| log.contains(&format!("and {by}: the name node-1 is taken")))
    });
    assert_eq!(cluster.nodes[0].get("/ready").status, 200);
    assert_eq!(cluster.nodes[1].member_status("node-1").0, "alive");

    // Once the original is dead, the duplicate takes its place. Once the duplicate is gone, the original rejoins,
    // although it has no seeds and the others know it under another address.
    cluster.nodes[0].kill();
    duplicate.wait_ready();
    assert!(duplicate.terminate().success());
    cluster.nodes[0].start_and_wait(&[]);
    cluster.nodes[1].wait_status("node-1", "alive", TIMEOUT);
}

/// `nc` sends a request, shuts down its sending side and waits.
#[test]
fn a_half_closed_connection_gets_its_response() {
    let root = tempfile::tempdir().expect("a directory");
    let node = Node::started(root.path(), "node", &[]);
    for number in 0..20 {
        let put = format!(
            "PUT /api/v1/data/k{number} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 2\r\nConnection: close\r\n\r\nhi"
        );
        for request in ["GET /ready HTTP/1.0\r\n\r\n", &put] {
            let response = send_bytes(node.port, request.as_bytes()).expect("a response");
            assert!(response.starts_with(b"HTTP/1.") && response[8..].starts_with(b" 200"), "{request:?}");
        }
    }
}

/// A client that writes its whole request before reading must get the response, not a connection reset.
#[test]
fn a_request_rejected_before_its_body_is_read_gets_its_response() {
    let root = tempfile::tempdir().expect("a directory");
    let tokens = write_file(&root, "tokens", "write a-token-0123456789");
    let node = Node::started(root.path(), "node", &["--tokens-file", &tokens]);
    let token = ("Authorization", "Bearer a-token-0123456789");
    let body = vec![b'x'; 16 * 1_024 * 1_024];
    for _ in 0..5 {
        assert_eq!(node.request("PUT", "/api/v1/data/key", &[], &body).status, 401);
        assert_eq!(node.request("PUT", &format!("/api/v1/data/{}", "k".repeat(2_000)), &[token], &body).status, 400);
        assert_eq!(node.request("PUT", "/nowhere", &[token], &body).status, 404);
        assert_eq!(node.request("PUT", "/api/v1/data/key", &[token], &body).status, 413);
    }
}

#[test]
fn expect_continue_is_rejected_before_the_body_is_sent() {
    let root = tempfile::tempdir().expect("a directory");
    let node = Node::started(root.path(), "node", &[]);
    let mut stream = TcpStream::connect(("127.0.0.1", node.port)).expect("connects");
    let head =
        "PUT /api/v1/data/key HTTP/1.1\r\nHost: 127.0.0.1\r\nExpect: 100-continue\r\nContent-Length: 33554432\r\n\r\n";
    stream.write_all(head.as_bytes()).expect("writes");
    let mut response = [0; 12];
    stream.read_exact(&mut response).expect("a response");
    assert_eq!(&response, b"HTTP/1.1 413");
}

#[test]
fn a_body_may_be_gzipped_start_with_a_bom_or_use_the_curl_default_type() {
    let root = tempfile::tempdir().expect("a directory");
    let node = Node::started(root.path(), "node", &[]);
    let compress = |content: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(content).and_then(|()| encoder.finish()).expect("writing to memory succeeds")
    };
    let (gzip, form) = (("Content-Encoding", "gzip"), ("Content-Type", "application/x-www-form-urlencoded"));
    let text = ("Content-Type", "text/plain");
    for (headers, body, stored) in [
        (&[text, gzip][..], compress(b"hello"), &b"hello"[..]),
        (&[JSON, gzip], compress(br#"{"value":1}"#), b"1"),
        (&[JSON], b"\xef\xbb\xbf{\"value\":[1.50]}".to_vec(), b"[1.50]"),
        (&[form], br#"{"value":["milk"]}"#.to_vec(), br#"["milk"]"#),
        (&[form], b"a=1&b=2".to_vec(), b"a=1&b=2"),
    ] {
        let response = node.request("PUT", "/api/v1/data/key", headers, &body);
        assert_eq!(response.status, 200, "{}", response.message());
        let read = node.request("GET", "/api/v1/data/key", &[BYTES], b"");
        assert_eq!(read.body, stored, "{headers:?}");
        assert_eq!(read.header("cache-control"), Some("no-store"));
    }
    for (headers, body, status, part) in [
        (&[JSON][..], &b"\xff\xfe{\0}\0"[..], 400, "UTF-16"),
        (&[JSON, ("Content-Encoding", "br")], b"x", 415, "gzip"),
        (&[text, gzip], b"hello", 400, "not valid gzip"),
    ] {
        let rejected = node.request("PUT", "/api/v1/data/key", headers, body);
        assert_eq!(rejected.status, status);
        assert!(rejected.message().contains(part), "{}", rejected.message());
    }
}

/// Values round-trip through the CLI byte for byte, even those that a JSON parser or a terminal would alter.
#[test]
fn the_command_line_keeps_every_byte() {
    let root = tempfile::tempdir().expect("a directory");
    let node = Node::started(root.path(), "node", &[]);
    let quorate = |arguments: &[&str], input: Option<&[u8]>| {
        let mut command = quorate(arguments);
        command.args(["--endpoint", &node.address()]);
        if let Some(input) = input {
            let path = root.path().join("input");
            std::fs::write(&path, input).expect("writes");
            command.stdin(Stdio::from(std::fs::File::open(path).expect("opens")));
        }
        let output = run(&mut command);
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        output
    };
    for value in ["12345678901234567890123", "-0", "1e400", r#"{"b":1,"a":2,"b":3}"#, r#""Party \ud83d""#] {
        assert_eq!(quorate(&["put", "key", value], None).stdout, b"durable on node\n");
        assert_eq!(quorate(&["get", "key"], None).stdout, format!("{value}\n").as_bytes());
    }
    let image = b"\x89PNG\r\n\x1a\n\xff\xd8";
    let put = quorate(&["put", "picture", "-"], Some(image));
    assert!(String::from_utf8_lossy(&put.stderr).contains("--raw"), "the hint explains how to read binary values");
    assert_eq!(quorate(&["get", "picture", "--raw"], None).stdout, image);
    quorate(&["put", "marked", "-"], Some(b"\xef\xbb\xbf{\"a\":1}\r\n"));
    assert_eq!(quorate(&["get", "marked"], None).stdout, b"{\"a\":1}\n");
}
