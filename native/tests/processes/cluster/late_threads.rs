//! A node's threads start in any order. A preloaded library holds a shard's event loop until the test releases them.

use std::fs;

use quorate_core::hash::Position;
use quorate_core::id::Key;
use serde_json::json;

use crate::support::{Cluster, c_library, wait_until, write_file};

const KEY: &str = "/api/v1/data/key";

/// A thread names itself first. The one named `$THREAD` then waits while the file `$GATE` exists.
const GATE: &str = r#"
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
int pthread_setname_np(pthread_t thread, const char *name) {
    while (!strcmp(name, getenv("THREAD")) && !access(getenv("GATE"), F_OK)) usleep(1000);
    return 0;
}
"#;

#[test]
fn a_restarted_node_with_data_joins_no_other_cluster() {
    let root = tempfile::tempdir().expect("a directory");
    let library = c_library(&root, GATE);
    let cluster = Cluster::settled(2);
    let mut single = cluster.node("single", &["--shards", "64"]);
    single.start_and_wait(&[]);
    assert_eq!(single.write("key", &json!(1)).status, 200);
    single.terminate();

    let (mut command, gate) = (single.command(&cluster.addresses()), write_file(&root, "gate", ""));
    let shard = Position::of(&Key::new("key").expect("a key")).slice().number();
    assert!(shard > 8, "the first loops accept the seeds' connections");
    command.env("LD_PRELOAD", &library).env("GATE", &gate).env("THREAD", format!("loop-{shard}"));
    single.spawn(command);
    single.wait_log("two clusters with data cannot be merged");
    fs::remove_file(gate).expect("the test wrote it");

    single.wait_log("another cluster runs at its seeds");
    single.terminate();
    single.start_and_wait(&[]);
    wait_until("the key is served", || single.get(KEY).status == 200);
    assert_eq!(cluster.nodes[0].get(KEY).status, 404);
}
