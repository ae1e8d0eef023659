//! Copies of data directories, forked or not, leave their original cluster unharmed.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::support::{Cluster, Node, free_port, into_result, quorate, run, wait_until};

/// Precedes the commands of a drill. It stops their nodes at the end, and bounds their waits.
const PRELUDE: &str = r"
set -e
trap 'kill -9 $(jobs -p); wait' EXIT
sleep() { [ $SECONDS -lt 45 ] || exit 1; command sleep 0.1; }
";
/// Checks that a drill has the keys from before the copy, and overwrites them.
const CHECKS: &str = r#"
for kind in "" strong; do
  quorate $kind get key | grep before
  quorate $kind put key drill
done
"#;

fn copy(from: &Path, to: &Path) {
    into_result(run(Command::new("cp").arg("-R").args([from, to]))).expect("copied");
}

/// Writes an eventual and a strong key, and waits until every node has them.
fn write(cluster: &Cluster, value: &str) {
    let first = &cluster.nodes[0];
    wait_until("the key is written", || first.cli(&["put", "key", value, "--w", "all"]).is_ok());
    wait_until("the strong key is written", || first.cli(&["strong", "put", "key", value]).is_ok());
    expect(cluster, "strong/data/key?stale=true", value);
}

fn expect(cluster: &Cluster, path: &str, value: &str) {
    for node in &cluster.nodes {
        wait_until(path, || node.get(&format!("/api/v1/{path}")).json()["value"] == value);
    }
}

/// Returns a running cluster, and a cold backup from before its last writes.
fn backed_up() -> (Cluster, TempDir) {
    let (mut cluster, copies) = (Cluster::settled(3), TempDir::new().expect("a directory"));
    cluster.wait_voters();
    write(&cluster, "before");
    for node in &mut cluster.nodes {
        node.kill();
        copy(&node.directory, copies.path());
    }
    cluster.restart_all();
    write(&cluster, "after");
    (cluster, copies)
}

fn assert_unharmed(cluster: &Cluster) {
    cluster.wait_converged();
    expect(cluster, "data/key", "after");
    expect(cluster, "strong/data/key", "after");
    assert!(cluster.nodes.iter().all(|node| node.get("/api/v1/layout").json()["epoch"] == 0));
}

fn force(copy: &Node) -> [Result<String, String>; 2] {
    [copy.cli(&["layout", "force", "node-1", "node-2", "--yes"]), copy.cli(&["strong", "force", "node-3", "--yes"])]
}

#[test]
fn the_restore_drills_of_the_manual_work() {
    let (cluster, copies) = backed_up();
    for (directory, name, reason) in [
        (cluster.nodes[0].directory.clone(), "drill", "in use"),
        (copies.path().join("node-1"), "quorate", "already named"),
        (copies.path().join("node-4"), "drill", "not a data directory"),
    ] {
        let result = into_result(run(quorate(&["fork", "--yes", "--cluster", name, "--data-dir"]).arg(directory)));
        assert!(result.as_ref().is_err_and(|error| error.contains(reason)), "{result:?}");
    }
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/backups.md")).expect("the page");
    let drills: Vec<_> = page.split("```bash").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert_eq!(drills.len(), 2);
    let binaries = Path::new(env!("CARGO_BIN_EXE_quorate")).parent().expect("a directory").display();
    for drill in drills {
        let root = TempDir::new().expect("a directory");
        copy(copies.path(), &root.path().join("drill"));
        let script = format!("PATH='{binaries}':$PATH{PRELUDE}{}{CHECKS}", drill.replace("908", "$PORT"));
        let ports = ["PORT1", "PORT2", "PORT3"].map(|name| (name, free_port().to_string()));
        let result = into_result(run(Command::new("bash").args(["-c", &script]).envs(ports).current_dir(&root)));
        result.unwrap_or_else(|error| panic!("{drill}\n{error}"));
        assert_unharmed(&cluster);
    }
}

#[test]
fn a_copy_of_a_running_node_cannot_be_forced_and_does_not_take_over() {
    let (mut cluster, copies) = backed_up();
    let mut copy = Node::new(copies.path(), "node-3", &[]);
    copy.start(&[]);
    let assert_refused = || {
        for result in force(&copy) {
            assert!(result.as_ref().is_err_and(|error| error.contains("quorate fork")), "{result:?}");
        }
    };
    wait_until("the copy listens", || copy.try_get("/health").is_some());
    wait_until("it finds its original", || copy.get("/ready").message().contains("quorate fork"));
    assert_refused();
    copy.cli(&["delete", "--all", "--yes"]).expect_err("the copy serves nothing");
    cluster.nodes[2].terminate();
    cluster.restart(2);
    cluster.nodes.iter_mut().for_each(Node::kill);
    assert_refused();
    cluster.restart_all();
    assert_unharmed(&cluster);
}

#[test]
fn a_copy_that_was_forced_while_its_cluster_was_stopped_does_not_overrule_it() {
    let (mut cluster, copies) = backed_up();
    cluster.nodes.iter_mut().for_each(Node::kill);
    let mut copy = Node::new(copies.path(), "node-3", &[]);
    copy.start(&[]);
    wait_until("the copy listens", || copy.try_get("/health").is_some());
    for result in force(&copy) {
        result.expect("no other node runs");
    }
    // While the original is down, nothing rejects the copy as a duplicate. It contacts its members as it starts.
    for node in &mut cluster.nodes[..2] {
        node.start(&[]);
    }
    cluster.nodes[..2].iter().for_each(Node::wait_ready);
    copy.terminate();
    copy.start_and_wait(&[]);
    copy.cli(&["strong", "put", "key", "drill"]).expect("written");
    cluster.restart(2);
    assert_unharmed(&cluster);
}
