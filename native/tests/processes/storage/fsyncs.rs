//! Reads never wait for an fsync. A preloaded library holds each fsync of a node until the test releases it.

use std::io::Read as _;
use std::os::unix::net::UnixListener;
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use crate::support::{Node, TIMEOUT, c_library};

/// While the socket `$GATE` accepts connections, each fsync sends its file's path and waits for the connection to close.
const GATE: &str = r#"
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
int fsync(int file) {
    struct sockaddr_un address = {AF_UNIX};
    char link[64], path[4096];
    snprintf(address.sun_path, sizeof address.sun_path, "%s", getenv("GATE"));
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    int gate = socket(AF_UNIX, SOCK_STREAM, 0);
    if (!connect(gate, (struct sockaddr *)&address, sizeof address)) {
        send(gate, path, readlink(link, path, sizeof path), MSG_NOSIGNAL);
        shutdown(gate, SHUT_WR);
        recv(gate, path, 1, 0);
    }
    return close(gate);
}
int fdatasync(int file) { return fsync(file); }
"#;

/// Together, the writers fill both files of the WAL, so a whole merge happens before they finish.
const WRITERS: usize = 12;
const WRITES: usize = 100;

fn write(node: &Node, writer: usize) {
    for number in 0..WRITES {
        // The larger values go directly to a value file.
        let value = vec![7; if number % 50 == 0 { 40_000 } else { 31_000 }];
        let (path, headers) = (
            format!("/api/v1/data/{writer}-{number}?timeout_ms=30000"),
            [("Content-Type", "application/octet-stream")],
        );
        assert_eq!(node.request("PUT", &path, &headers, &value).status, 200);
    }
}

/// Reads an uncached key during each fsync that the writers cause. Returns the paths of the files, one per line.
fn read_during_fsyncs(node: &Node, gate: UnixListener) -> String {
    gate.set_nonblocking(true).expect("a socket");
    thread::scope(move |scope| {
        let writers: Vec<_> = (0..WRITERS).map(|writer| scope.spawn(move || write(node, writer))).collect();
        let next = || match gate.accept() {
            Ok((held, _)) => Some(Some(held)),
            Err(_) => writers.iter().all(ScopedJoinHandle::is_finished).then_some(None),
        };
        let mut paths = String::new();
        while let Some(mut held) = quorate_local::poll(TIMEOUT, Duration::from_millis(1), next).expect("progress") {
            held.read_to_string(&mut paths).expect("a path");
            let status = node.try_get(&format!("/api/v1/data/absent-{}", paths.len())).map(|response| response.status);
            assert_eq!(status, Some(404), "{} during an fsync of {:?}", node.id, paths.lines().last());
            paths.push('\n');
        }
        paths
    })
}

#[test]
fn reads_are_served_during_every_fsync() {
    let root = tempfile::tempdir().expect("a directory");
    let library = c_library(&root, GATE);
    for (storage, durability) in [("lsm", "sync"), ("lsm", "os"), ("btree", "interval:100ms")] {
        let name = format!("{storage}-{}", durability.replace(':', "-"));
        let flags = ["--storage", storage, "--durability", durability, "--shards=1"];
        let mut node = Node::new(root.path(), &name, &flags);
        let (mut command, gate) = (node.command(&[]), node.directory.with_extension("gate"));
        command.env("LD_PRELOAD", &library).env("GATE", &gate);
        node.spawn(command);
        node.wait_ready();
        let paths = read_during_fsyncs(&node, UnixListener::bind(gate).expect("listens"));
        for part in ["/journal", "/store/", "/values/", "/values\n"] {
            assert!(paths.contains(part), "{name} has not fsynced {part:?}");
        }
    }
}
