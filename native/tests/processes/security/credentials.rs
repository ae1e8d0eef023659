//! Tokens protect the data from unauthorised nodes and from clients whose token is revoked.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use crate::support::{Cluster, Node, TIMEOUT, wait_until, write_file};

const ADMIN: &str = "admin-token-0123456789";
const AS_ADMIN: [(&str, &str); 1] = [("Authorization", "Bearer admin-token-0123456789")];

fn start(root: &tempfile::TempDir, id: &str, tokens: &str, seeds: &[String]) -> Node {
    let flags = ["--tokens-file", &write_file(root, &format!("{id}.tokens"), tokens)];
    let mut node = Node::new(root.path(), id, if tokens.is_empty() { &[] } else { &flags });
    node.start(seeds);
    node
}

#[test]
fn only_a_node_with_an_admin_token_joins() {
    let root = tempfile::tempdir().expect("a directory");
    let first = start(&root, "first", &format!("admin {ADMIN}\nwrite writer-token-0123456789"), &[]);
    first.wait_ready();
    assert_eq!(first.request("PUT", "/api/v1/data/pin", &AS_ADMIN, b"1234").status, 200);
    for (id, tokens) in [("stranger", ""), ("writer", "admin writer-token-0123456789")] {
        let node = start(&root, id, tokens, &[first.address()]);
        node.wait_log("--tokens-file");
        assert_eq!(node.get("/ready").status, 503);
    }
    let second = start(&root, "second", &format!("admin {ADMIN}"), &[first.address()]);
    second.wait_ready();
    let members = first.request("GET", "/gossip/members", &AS_ADMIN, b"").json();
    assert_eq!(members["total_members"], 2, "{members}");
}

#[test]
fn only_their_owner_can_read_the_files_that_name_keys() {
    let root = tempfile::tempdir().expect("a directory");
    let log = root.path().join("log");
    let node = Node::started(root.path(), "a", &["--log-file", log.to_str().expect("text")]);
    let recording = write_file(&root, "recording", "an earlier one");
    fs::set_permissions(&recording, fs::Permissions::from_mode(0o644)).expect("sets");
    node.cli(&["record", "--out", &recording, "--for", "100ms"]).expect("records");
    for path in [log, recording.into(), node.directory.clone()] {
        assert_eq!(fs::metadata(&path).expect("exists").permissions().mode() & 0o077, 0, "{}", path.display());
    }
}

#[test]
fn tokens_can_be_enabled_node_by_node() {
    let mut cluster = Cluster::start(2, &[]);
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, format!("admin {ADMIN}")).expect("writes");
    let node = &mut cluster.nodes[0];
    node.terminate();
    node.set_flags(&["--tokens-file", file.path().to_str().expect("text")]);
    node.start_and_wait(&[]);
    wait_until("both replicas accept a write", || cluster.nodes[1].put("k?pw=2", &json!({ "value": 1 })).status == 200);
}

#[test]
fn the_streams_of_a_revoked_token_end() {
    let root = tempfile::tempdir().expect("a directory");
    let node = start(&root, "a", &format!("admin {ADMIN}\nread reader-token-0123456789"), &[]);
    node.wait_ready();
    wait_until("strong keys", || node.request("GET", "/api/v1/strong/list", &AS_ADMIN, b"").status == 200);
    let upgrade = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==";
    let streams =
        [("/api/v1/strong/watch", "Connection: close"), ("/gossip/events", "Connection: close"), ("/ws", upgrade)];
    let streams = streams.map(|(path, headers)| {
        let mut stream = TcpStream::connect(node.address()).expect("connects");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        let token = "Authorization: Bearer reader-token-0123456789";
        write!(stream, "GET {path} HTTP/1.1\r\nHost: a\r\n{token}\r\n{headers}\r\n\r\n").expect("writes");
        let mut status = [0; 12];
        stream.read_exact(&mut status).expect("a response");
        assert!(matches!(&status[9..], b"200" | b"101"), "{path}");
        (path, stream)
    });
    fs::write(root.path().join("a.tokens"), format!("admin {ADMIN}")).expect("writes");
    for (path, mut stream) in streams {
        wait_until(path, || stream.read(&mut [0; 65_536]).expect("the stream ends") == 0);
    }
}
