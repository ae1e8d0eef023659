//! Storage on real nodes: durability across kills, and full, corrupt and read-only disks.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::support::{Cluster, Node, TIMEOUT, eventually, free_port, into_result, outcome, quorate, run, wait_until};
use serde_json::json;

#[test]
fn acknowledged_writes_survive_a_kill_with_every_engine_and_durability() {
    let root = tempfile::tempdir().expect("a directory");
    for storage in ["lsm", "btree"] {
        for durability in ["sync", "interval:1h", "os"] {
            let name = format!("{storage}-{}", durability.replace(':', "-"));
            let mut node = Node::started(root.path(), &name, &["--storage", storage, "--durability", durability]);
            let status = node.get("/status").json();
            assert_eq!(
                (&status["storage"]["engine"], &status["storage"]["durability"]),
                (&json!(storage), &json!(durability))
            );
            for number in 0..20 {
                assert_eq!(node.write(&format!("key-{number}"), &json!(number)).status, 200);
            }
            assert_eq!(node.request("DELETE", "/api/v1/data/key-0", &[], b"").status, 200);
            node.kill();
            node.start_and_wait(&[]);
            assert_eq!(node.read("key-0").status, 404);
            for number in 1..20 {
                assert_eq!(node.read(&format!("key-{number}")).json()["value"], json!(number), "{name}");
            }
            assert_eq!(node.terminate().code(), Some(0));
        }
    }
}

#[test]
fn a_directory_of_another_engine_is_rejected_with_the_fix() {
    let root = tempfile::tempdir().expect("a directory");
    let mut node = Node::started(root.path(), "node", &["--storage", "btree"]);
    assert_eq!(node.terminate().code(), Some(0));
    let directory = node.directory.to_str().expect("text");
    let rejected = startup_error(directory, 2);
    for part in [directory, "--storage btree", "not lsm", "--data-dir"] {
        assert!(rejected.contains(part), "{part:?} is not in {rejected}");
    }
}

/// Starts a node with the default engine on a directory that it must reject, and returns the error.
fn startup_error(directory: &str, exit_code: i32) -> String {
    let port = free_port().to_string();
    let (code, _, errors) =
        outcome(&mut quorate(&["serve", "--node-id", "node", "--port", &port, "--data-dir", directory]));
    assert_eq!(code, exit_code, "{errors}");
    errors
}

/// A tmpfs mount. Tests that need one are skipped without permission to mount.
pub(crate) struct Mount(pub(crate) PathBuf);

impl Mount {
    pub(crate) fn new(path: PathBuf) -> Option<Self> {
        fs::create_dir(&path).expect("makes");
        let made = mount(&["-t", "tmpfs", "-o", "size=1g", "tmpfs"], &path);
        if !made {
            crate::support::skip("this user may not mount a file system");
        }
        made.then_some(Self(path))
    }

    pub(crate) fn remount(&self, options: &str) {
        assert!(mount(&["-o", &format!("remount,{options}")], &self.0));
    }
}

fn mount(arguments: &[&str], path: &Path) -> bool {
    let mut command = Command::new("mount");
    command.args(arguments).arg(path).stderr(Stdio::null()).status().is_ok_and(|status| status.success())
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Best effort: otherwise the mount goes with its directory, or stays until the machine shuts down.
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

#[test]
fn a_full_disk_rejects_writes_and_serves_reads_and_deletes() {
    let root = tempfile::tempdir().expect("a directory");
    for storage in ["lsm", "btree"] {
        let Some(disk) = Mount::new(root.path().join(storage)) else { return };
        let mut node = Node::started(&disk.0, "node", &["--storage", storage]);
        for key in ["kept", "deleted"] {
            assert_eq!(node.write(key, &json!(1)).status, 200);
        }
        // The layout that names the Raft group cannot be stored once another program has taken the reserve.
        wait_until("the node votes", || node.get("/api/v1/strong/status").json()["votes"] == true);
        disk.remount("size=150m");
        for key in ["new", "kept"] {
            let rejected = node.write(key, &json!(2));
            assert_eq!((rejected.status, rejected.code().as_str()), (507, "disk_full"), "{rejected:?}");
        }
        assert_eq!(node.read("kept").json()["value"], json!(1));
        assert_eq!(node.read("new").status, 404);
        for _ in 0..2 {
            assert_eq!(node.request("DELETE", "/api/v1/data/deleted", &[], b"").status, 200);
        }
        assert_eq!(node.read("deleted").status, 404);
        // No merge starts within the last 32 MiB, and one that is in progress ends in the first round.
        fs::write(disk.0.join("another program"), vec![1; 130 << 20]).expect("the file fits");
        for round in 0..=4 {
            if round == 1 {
                fs::write(disk.0.join("a third program"), vec![1; 20 << 20]).expect_err("the file fills the disk");
            }
            assert_eq!(count_readable(&node, "", &vec!["kept".into(); 1_000]), 1_000);
            assert_eq!(node.write("new", &json!(2)).status, 507);
        }
        disk.remount("size=1g");
        assert_eq!(node.write("new", &json!(2)).status, 200);
        assert_eq!(node.terminate().code(), Some(0));
    }
}

#[test]
fn a_node_with_a_full_disk_can_still_hand_off_its_data_and_leave() {
    let root = tempfile::tempdir().expect("a directory");
    let Some(disk) = Mount::new(root.path().join("disk")) else { return };
    let one_replica = ["--replication-factor", "1"];
    let stays = Node::started(root.path(), "stays", &one_replica);
    let mut leaves = Node::new(&disk.0, "leaves", &one_replica);
    leaves.start_and_wait(&[stays.address()]);
    wait_until("both are owners", || stays.get("/api/v1/ring").json()["nodes"].as_array().map(Vec::len) == Some(2));
    let keys: Vec<String> = (0..40).map(|number| format!("key-{number}")).collect();
    for key in &keys {
        assert_eq!(stays.write(key, &json!(key)).status, 200);
    }
    assert!(leaves.get("/status").json()["storage"]["keys"].as_u64() > Some(0));
    disk.remount("size=150m");
    assert_eq!(leaves.post("/gossip/leave", &json!({})).status, 202);
    assert_eq!(leaves.wait_exit_within(TIMEOUT).code(), Some(0), "{}", leaves.log());
    for key in &keys {
        assert_eq!(stays.read(key).json()["value"], json!(key));
    }
}

#[test]
fn a_read_only_disk_is_rejected_at_startup_with_the_fix() {
    let root = tempfile::tempdir().expect("a directory");
    let Some(disk) = Mount::new(root.path().join("disk")) else { return };
    let mut node = Node::started(&disk.0, "node", &[]);
    assert_eq!(node.terminate().code(), Some(0));
    disk.remount("ro");
    for directory in [node.directory.clone(), disk.0.join("another")] {
        let rejected = startup_error(directory.to_str().expect("text"), 1);
        for part in ["cannot be written", "Read-only file system", "--data-dir"] {
            assert!(rejected.contains(part), "{part:?} is not in {rejected}");
        }
    }
}

#[test]
fn a_corrupt_object_is_repaired_from_other_replicas_and_counted() {
    let mut cluster = Cluster::start(3, &["--storage", "btree"]);
    let value = "as it was written ".repeat(20);
    assert_eq!(cluster.nodes[0].request("PUT", "/api/v1/data/key?w=3", &[], value.as_bytes()).status, 200);
    // A restart flushes the WAL to the engine.
    assert_eq!(cluster.nodes[1].terminate().code(), Some(0));
    cluster.restart(1);
    assert_eq!(cluster.nodes[1].terminate().code(), Some(0));
    cluster.nodes[1].corrupt_text("as it was written ");
    cluster.restart(1);
    wait_until("the object is repaired", || {
        assert!(matches!(cluster.nodes[1].read("key").status, 200 | 503));
        cluster.nodes[1].metric("quorate_healed_objects_total") > 0
    });
    assert!(cluster.nodes[1].metric("quorate_damaged_objects_total") > 0);
    let alone = cluster.nodes[1].request("GET", "/api/v1/data/key?r=3", &[("Accept", "application/octet-stream")], b"");
    assert_eq!((alone.status, alone.body), (200, value.into_bytes()));
}

/// Zeroes each occurrence of `text` in a stopped node's files, which no checksum can correct. Returns the count.
fn overwrite(directory: &Path, text: &str) -> usize {
    let in_file = |path: PathBuf| {
        let mut content = fs::read(&path).expect("reads");
        let offsets: Vec<_> = (0..content.len()).filter(|at| content[*at..].starts_with(text.as_bytes())).collect();
        offsets.iter().for_each(|at| content[*at..at + text.len()].fill(0));
        fs::write(path, content).expect("writes");
        offsets.len()
    };
    let entries = fs::read_dir(directory).expect("lists").map(|entry| entry.expect("reads").path());
    entries.map(|path| if path.is_dir() { overwrite(&path, text) } else { in_file(path) }).sum()
}

const VICTIM: &str = "the-key-that-is-overwritten";

/// Writes enough keys for several blocks, and returns them.
fn write_keys(node: &Node, query: &str) -> Vec<String> {
    let keys: Vec<_> = (0..100).map(|number| format!("key-{number}")).chain([VICTIM.into()]).collect();
    let puts: Vec<_> = keys.iter().map(|key| json!({"put": key, "value": "value ".repeat(50)})).collect();
    assert_eq!(count_ok(node, query, puts), keys.len());
    keys
}

fn count_ok(node: &Node, query: &str, operations: Vec<serde_json::Value>) -> usize {
    let response = node.post(&format!("/api/v1/batch{query}"), &json!({"operations": operations})).json();
    response["results"].as_array().map_or(0, |results| results.iter().filter(|result| result["status"] == 200).count())
}

fn count_readable(node: &Node, query: &str, keys: &[String]) -> usize {
    count_ok(node, query, keys.iter().map(|key| json!({"get": key})).collect())
}

#[test]
fn a_node_that_has_lost_rows_pulls_them_from_its_peers_without_an_operator() {
    for storage in ["lsm", "btree"] {
        let mut cluster = Cluster::start(3, &["--storage", storage]);
        let keys = write_keys(&cluster.nodes[0], "?w=3&pw=3");
        let node = &mut cluster.nodes[0];
        assert_eq!(node.terminate().code(), Some(0));
        assert!(overwrite(&node.directory.join("store"), VICTIM) > 0);
        node.start(&[]);
        node.wait_log("pulls its data");
        node.wait_ready();
        wait_until("the node has every key again", || node.get("/status").json()["storage"]["keys"] == keys.len());
        wait_until("all replicas respond", || count_readable(node, "?r=3&pr=3", &keys) == keys.len());
        assert!(node.is_running() && node.directory.join("corrupt.1").exists());
    }
}

const STRONG_KEY: &str = "/api/v1/strong/data/key";

fn write_strong(node: &Node, value: &str) {
    let (body, json) = (json!({"value": value}).to_string(), [("Content-Type", "application/json")]);
    wait_until("the strong write succeeds", || node.request("PUT", STRONG_KEY, &json, body.as_bytes()).status == 200);
}

fn read_strong(node: &Node) -> serde_json::Value {
    eventually("the strong read succeeds", TIMEOUT, || node.get(STRONG_KEY).json().get("value").cloned())
}

#[test]
fn a_node_that_has_lost_only_eventual_keys_keeps_its_vote_and_its_strong_keys() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.wait_voters();
    write_keys(&cluster.nodes[0], "?w=3&pw=3");
    let [salvaged, behind, lost] = &mut cluster.nodes[..] else { unreachable!("three nodes") };
    behind.kill();
    write_strong(salvaged, "acknowledged");
    lost.kill();
    assert_eq!(salvaged.terminate().code(), Some(0));
    assert!(overwrite(&salvaged.directory.join("store"), VICTIM) > 0);
    salvaged.start(&[]);
    behind.start_and_wait(&[]);
    assert_eq!(read_strong(behind), "acknowledged");
    assert!(salvaged.directory.join("corrupt.1").exists());
}

#[test]
fn the_strong_keys_are_recovered_from_nodes_that_have_all_lost_wal_records() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.wait_voters();
    write_strong(&cluster.nodes[0], "acknowledged");
    // Each key has its own WAL record. A later record proves that it was durable.
    let keys = ["first-key", "second-key", "third-key", "last-key"].map(String::from);
    for key in &keys {
        assert_eq!(count_ok(&cluster.nodes[0], "?w=3&pw=3", vec![json!({"put": key, "value": 1})]), 1);
    }
    cluster.nodes.iter_mut().for_each(Node::kill);
    for (node, key) in cluster.nodes.iter_mut().zip(&keys) {
        assert!(overwrite(&node.directory, key) > 0);
        node.start(&[]);
    }
    for node in &cluster.nodes {
        node.wait_log("gives up its vote");
    }
    let node = &cluster.nodes[0];
    cluster.nodes.iter().for_each(|node| node.wait_log("to readmit its new store"));
    let force = |arguments: &[&str]| run(quorate(arguments).args(["--yes", "--endpoint", &node.address()])).status;
    assert!(force(&["layout", "force", "node-3"]).success());
    wait_until("the group is recovered", || force(&["strong", "force", "node-1", "node-2", "node-3"]).success());
    assert_eq!(read_strong(node), "acknowledged");
    cluster.wait_voters();
    cluster.nodes.iter().for_each(Node::wait_ready);
    wait_until("every key is back", || count_readable(node, "?r=3", &keys) == keys.len());
}

#[test]
fn a_single_node_that_has_lost_rows_exits_with_a_command_that_recovers_the_rest() {
    let root = tempfile::tempdir().expect("a directory");
    for storage in ["lsm", "btree"] {
        let mut node = Node::started(root.path(), storage, &["--storage", storage]);
        let keys = write_keys(&node, "");
        assert_eq!(node.terminate().code(), Some(0));
        assert!(overwrite(&node.directory.join("store"), VICTIM) > 0);
        node.start(&[]);
        assert_eq!(node.wait_exit().code(), Some(65), "{}", node.log());
        let log = node.log();
        let command = log.split('`').find_map(|part| part.strip_prefix("quorate ")).expect("a command");
        let report = into_result(run(&mut quorate(&command.split(' ').collect::<Vec<_>>()))).expect("repaired");
        assert!(report.contains("Keys may be missing"), "{report}");
        node.start_and_wait(&[]);
        assert!((80..keys.len()).contains(&count_readable(&node, "", &keys)));
        assert_eq!(node.write(VICTIM, &json!(1)).status, 200);
        assert_eq!(node.terminate().code(), Some(0));
    }
}
