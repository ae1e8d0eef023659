//! Flipped bits in the files of real nodes: none makes a key silently disappear, a cluster repairs them, and a single
//! node keeps serving its intact keys.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use quorate_core::rng::Rng;

use crate::support::http::Response;
use crate::support::{Cluster, Node, TIMEOUT, eventually, into_result, quorate, run, wait_until};

const EVENTUAL: &str = "/api/v1/data";
const STRONG: &str = "/api/v1/strong/data";
/// A value of this size is stored in the engine.
const SMALL_BYTES: usize = 300;
/// A flipped bit in a value of this size cannot be corrected in place.
const LARGE_BYTES: usize = 100_000;

/// Kinds of `lsm` files that validate each other. One is corrupted per round, so each checksum sees one flipped bit.
const MANIFESTS: [&str; 3] = ["/current", "/v", "/version"];

/// The data written by clients: the value at each path, or `None` if it was deleted.
struct Written {
    values: BTreeMap<String, Option<Vec<u8>>>,
    rng: Rng,
}

impl Written {
    fn new(seed: u64) -> Self {
        Self { values: BTreeMap::new(), rng: Rng::labelled(seed, "corruption") }
    }

    /// Writes a random value to all replicas, and returns a substring that locates it in the data files.
    fn put(&mut self, node: &Node, path: &str, bytes: usize) -> Vec<u8> {
        let mut value = vec![0; bytes];
        self.rng.fill(&mut value);
        self.write(node, path, Some(value.clone()));
        value[100..132].to_vec()
    }

    fn write(&mut self, node: &Node, path: &str, value: Option<Vec<u8>>) {
        let method = if value.is_some() { "PUT" } else { "DELETE" };
        let query = if path.starts_with(STRONG) { "" } else { "?w=all" };
        let headers = [("Content-Type", "application/octet-stream"), ("Idempotency-Key", &self.rng.u128().to_string())];
        wait_until(&format!("{method} {path} succeeds"), || {
            let body = value.as_deref().unwrap_or_default();
            node.request(method, &format!("{path}{query}"), &headers, body).status == 200
        });
        self.values.insert(path.into(), value);
    }

    /// Writes small, large and deleted keys of both kinds.
    fn fill(&mut self, node: &Node, name: &str, count: usize) {
        for kind in [EVENTUAL, STRONG] {
            self.put(node, &format!("{kind}/{name}-large"), LARGE_BYTES);
            (0..count).for_each(|number| _ = self.put(node, &format!("{kind}/{name}-{number:03}"), SMALL_BYTES));
            self.write(node, &format!("{kind}/{name}-000"), None);
        }
    }

    /// Reads a key from all its replicas. Returns false for an error; a wrong value or absence fails the test.
    fn reads(&self, node: &Node, path: &str) -> bool {
        let response = read(node, path);
        if response.status >= 500 {
            return false;
        }
        let expected = self.values[path].as_ref().map_or((404, None), |value| (200, Some(value)));
        let is_right = (response.status, (response.status == 200).then_some(&response.body)) == expected;
        assert!(is_right, "{path} at {} has status {}, but not what was written", node.id, response.status);
        true
    }

    /// Returns the keys that a single node reports as corrupt.
    fn unreadable(&self, node: &Node) -> Vec<String> {
        wait_for_strong_keys(node);
        self.values.keys().filter(|path| !self.reads(node, path)).cloned().collect()
    }

    /// Waits until a node has an intact replica of every key.
    fn wait_intact(&self, node: &Node) {
        for path in self.values.keys() {
            wait_until(&format!("{} reads {path}", node.id), || self.reads(node, path));
        }
        wait_until(&format!("{} has an intact replica of the strong keys", node.id), || {
            node.get("/api/v1/strong/status").json()["corruption"].is_null()
        });
    }
}

fn read(node: &Node, path: &str) -> Response {
    let query = if path.starts_with(STRONG) { "" } else { "?r=all&timeout_ms=500" };
    node.request("GET", &format!("{path}{query}"), &[("Accept", "application/octet-stream")], b"")
}

fn wait_for_strong_keys(node: &Node) {
    wait_until("the strong keys are served", || node.get(&format!("{STRONG}/none")).status == 404);
}

/// Starts nodes, and waits until each has a replica of the strong keys.
fn start(count: usize, engine: &str) -> Cluster {
    let cluster = Cluster::start(count, &["--storage", engine]);
    if count <= 3 {
        cluster.wait_voters();
    }
    cluster
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut all: Vec<PathBuf> = paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    all.sort();
    all
}

fn flip(file: &Path, at: usize, bit: u64) {
    let file = fs::File::options().read(true).write(true).open(file).expect("it opens");
    let mut byte = [0];
    file.read_exact_at(&mut byte, at as u64).expect("the offset is in the file");
    file.write_all_at(&[byte[0] ^ (1 << bit)], at as u64).expect("it is written");
}

fn offsets(content: &[u8], part: &[u8]) -> Vec<usize> {
    (0..content.len()).filter(|at| content[*at] == part[0] && content[*at..].starts_with(part)).collect()
}

/// Flips a bit in every copy of some large values.
fn corrupt_values(node: &Node, parts: &[&[u8]]) {
    let mut flipped = 0;
    for file in files(&node.directory) {
        let content = fs::read(&file).expect("it is readable");
        for at in parts.iter().flat_map(|part| offsets(&content, part)) {
            flip(&file, at, 0);
            flipped += 1;
        }
    }
    assert!(flipped > 0, "{} has none of the values", node.id);
}

/// Flips one bit in each kind of file: within `part` if a file of that kind contains it, otherwise in any non-zero
/// byte. Files are of the same kind if their paths differ only in digits.
fn corrupt_each_kind_of_file(node: &Node, part: Option<&[u8]>, round: usize, rng: &mut Rng) {
    let mut kinds: BTreeMap<String, Vec<(PathBuf, Vec<u8>)>> = BTreeMap::new();
    for file in files(&node.directory) {
        let mut content = fs::read(&file).expect("it is readable");
        let (zeros, _) = content.as_chunks::<4_096>();
        let unused = zeros.iter().rev().take_while(|page| **page == [0; 4_096]).count();
        content.truncate(content.len() - unused.saturating_sub(1) * 4_096);
        let kind = file.to_string_lossy().replace(|letter: char| letter.is_ascii_digit(), "");
        kinds.entry(kind).or_default().push((file, content));
    }
    kinds.retain(|kind, _| MANIFESTS.iter().position(|name| kind.ends_with(name)).is_none_or(|turn| turn == round % 3));
    for files in kinds.values() {
        let find = |find: &dyn Fn(&[u8]) -> Vec<usize>| -> Vec<(&PathBuf, usize)> {
            files.iter().flat_map(|(file, content)| find(content).into_iter().map(move |at| (file, at))).collect()
        };
        let mut targets = part.map_or_else(Vec::new, |part| find(&|content| offsets(content, part)));
        if targets.is_empty() {
            targets = find(&|content| (0..content.len()).filter(|at| content[*at] != 0).collect());
        }
        if let Some((file, at)) = rng.pick(&targets) {
            let bit = rng.below(8);
            println!("flips bit {bit} of byte {at} of {}", file.display());
            flip(file, *at, bit);
        }
    }
}

/// Restarts a node several times, each time with a flipped bit in each kind of file. `QUORATE_SEED` chooses other bits.
fn survives_a_flipped_bit_in_each_kind_of_file(count: usize, engine: &str) {
    let seed = std::env::var("QUORATE_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let (mut cluster, mut written) = (start(count, engine), Written::new(seed));
    let seeds = cluster.addresses();
    let node = &mut cluster.nodes[count - 1];
    written.fill(node, "key", 20);
    let rounds = [("value", false), ("key", false), ("strong", false), ("value", true), ("any", false)];
    for (round, (aim, is_killed)) in rounds.into_iter().enumerate() {
        let name = format!("aimed-at-{aim}-{is_killed}");
        let kind = if aim == "strong" { STRONG } else { EVENTUAL };
        let value = written.put(node, &format!("{kind}/{name}"), SMALL_BYTES);
        written.fill(node, &format!("after-{aim}-{is_killed}"), 2);
        // Only a crash leaves rows in the WAL.
        if is_killed {
            node.kill();
        } else {
            assert_eq!(node.terminate().code(), Some(0));
        }
        let part = if aim == "key" { name.as_bytes() } else { &value };
        corrupt_each_kind_of_file(node, Some(part).filter(|_| aim != "any"), round, &mut written.rng);
        node.start(&seeds);
        wait_until("the node is ready", || {
            assert!(node.is_running(), "a flipped bit has stopped the node");
            node.try_get("/ready").is_some_and(|ready| ready.status == 200)
        });
        if count == 1 {
            let lost = written.unreadable(node);
            assert!(lost.len() <= 2, "a bit in the engine and one in a value file cost {lost:?}");
            lost.iter().for_each(|path| _ = written.put(node, path, SMALL_BYTES));
            assert_eq!(written.unreadable(node), [""; 0]);
        } else {
            written.wait_intact(node);
        }
    }
}

#[test]
fn a_cluster_repairs_a_flipped_bit_in_each_kind_of_lsm_file() {
    survives_a_flipped_bit_in_each_kind_of_file(3, "lsm");
}

#[test]
fn a_cluster_repairs_a_flipped_bit_in_each_kind_of_btree_file() {
    survives_a_flipped_bit_in_each_kind_of_file(3, "btree");
}

#[test]
fn a_single_node_survives_a_flipped_bit_in_each_kind_of_lsm_file() {
    survives_a_flipped_bit_in_each_kind_of_file(1, "lsm");
}

#[test]
fn a_single_node_survives_a_flipped_bit_in_each_kind_of_btree_file() {
    survives_a_flipped_bit_in_each_kind_of_file(1, "btree");
}

/// Writes a large key of each kind between other keys, stops all nodes, and corrupts those values at the first nodes.
fn stop_and_corrupt_large_keys(cluster: &mut Cluster, written: &mut Written, corrupt: usize) -> [String; 2] {
    let paths = [EVENTUAL, STRONG].map(|kind| format!("{kind}/key-001-corrupt"));
    let [eventual, strong] = paths.each_ref().map(|path| written.put(&cluster.nodes[0], path, LARGE_BYTES));
    written.fill(&cluster.nodes[0], "key", 4);
    cluster.nodes.iter().for_each(|node| written.wait_intact(node));
    cluster.nodes.iter().for_each(Node::send_sigterm);
    cluster.nodes.iter_mut().for_each(|node| assert_eq!(node.wait_exit().code(), Some(0)));
    cluster.nodes[..corrupt].iter().for_each(|node| corrupt_values(node, &[&eventual, &strong]));
    paths
}

#[test]
fn one_intact_replica_repairs_all_others_without_a_read() {
    for count in [2, 3] {
        let (mut cluster, mut written) = (start(count, "lsm"), Written::new(1));
        stop_and_corrupt_large_keys(&mut cluster, &mut written, count - 1);
        cluster.restart_all();
        for node in &cluster.nodes[..count - 1] {
            node.wait_log("restored the corrupt object");
            node.wait_log("strong keys no longer have corrupt rows");
        }
        cluster.nodes.iter().for_each(|node| written.wait_intact(node));
    }
}

#[test]
fn without_an_intact_replica_other_keys_are_served_and_a_write_replaces_the_corrupt_one() {
    for (count, value) in [(1, None), (3, Some(b"new".to_vec()))] {
        let (mut cluster, mut written) = (start(count, "lsm"), Written::new(1));
        let paths = stop_and_corrupt_large_keys(&mut cluster, &mut written, count);
        cluster.restart_all();
        let node = &cluster.nodes[0];
        assert_eq!(written.unreadable(node), paths);
        let response = eventually("the error names the strong key", TIMEOUT, || {
            Some(read(node, &paths[1])).filter(|response| response.status == 500)
        });
        assert!(response.message().contains("key-001-corrupt"), "{}", response.message());
        for path in &paths {
            written.write(node, path, value.clone());
        }
        written.fill(node, "later", 2);
        for node in &cluster.nodes {
            wait_until("all keys are readable", || written.unreadable(node).is_empty());
        }
    }
}

#[test]
fn a_repair_names_the_corrupt_keys_and_an_automatic_salvage_what_it_has_not_checked() {
    for engine in ["lsm", "btree"] {
        let (mut cluster, mut written) = (start(1, engine), Written::new(1));
        let paths = stop_and_corrupt_large_keys(&mut cluster, &mut written, 1);
        let output = run(quorate(&["repair", "--data-dir"]).arg(&cluster.nodes[0].directory));
        let report = into_result(output).expect("repairs");
        let expected = ["eventual", "strong"].map(|kind| format!("lost: {kind} key \"key-001-corrupt\""));
        assert_eq!(report.lines().skip(1).collect::<Vec<_>>(), expected, "{report}");
        fs::write(cluster.nodes[0].directory.join("corrupt"), "").expect("marks the store as corrupt");
        cluster.restart_all();
        cluster.nodes[0].wait_log("not checked, and are left to the scrub: 2.");
        assert_eq!(written.unreadable(&cluster.nodes[0]), paths);
    }
}

#[test]
fn a_single_node_backs_up_its_intact_keys_and_names_the_corrupt_ones() {
    let (mut cluster, mut written) = (start(1, "lsm"), Written::new(1));
    let paths = stop_and_corrupt_large_keys(&mut cluster, &mut written, 1);
    cluster.restart_all();
    let node = &cluster.nodes[0];
    wait_for_strong_keys(node);
    let file = node.directory.with_extension("backup");
    let backup = run(quorate(&["backup", "--endpoint", &node.address()]).arg(&file));
    let printed = String::from_utf8_lossy(&[backup.stdout, backup.stderr].concat()).into_owned();
    assert!(!backup.status.success() && printed.matches("key-001-corrupt").count() >= 2, "{printed}");
    let target = start(1, "lsm");
    let restore = run(quorate(&["restore", "--endpoint", &target.nodes[0].address()]).arg(&file));
    written.values.retain(|path, _| !paths.contains(path));
    assert_eq!(written.unreadable(&target.nodes[0]), [""; 0], "{restore:?}");
}

#[test]
fn a_node_with_a_new_disk_names_the_corrupt_key_that_it_waits_for() {
    let (mut cluster, mut written) = (start(3, "lsm"), Written::new(1));
    let paths = stop_and_corrupt_large_keys(&mut cluster, &mut written, 2);
    fs::remove_dir_all(&cluster.nodes[2].directory).expect("it is removed");
    let seeds = cluster.addresses();
    cluster.nodes.iter_mut().for_each(|node| node.start(&seeds));
    let new = &cluster.nodes[2];
    new.wait_log("cannot pull the key \"key-001-corrupt\"");
    wait_until("a warning names the key", || new.get("/api/v1/status").json().to_string().contains("key-001-corrupt"));
    let unauthenticated = new.get("/ready").message();
    assert!(unauthenticated.contains("corrupt key") && !unauthenticated.contains("key-001"), "{unauthenticated}");
    wait_until("the key is written", || cluster.nodes[0].request("DELETE", &paths[0], &[], b"").status == 200);
    new.wait_ready();
    written.values.insert(paths[0].clone(), None);
    written.put(new, &paths[1], SMALL_BYTES);
    wait_until("all keys are readable", || written.unreadable(new).is_empty());
}

#[test]
fn corrupt_hints_are_dropped_and_their_writes_still_reach_the_owner() {
    let (mut cluster, mut written) = (start(4, "lsm"), Written::new(1));
    let seeds = cluster.addresses();
    let [fallback, _, _, owner] = &mut cluster.nodes[..] else { panic!("four nodes") };
    let hints = |node: &Node| -> u64 {
        let metrics = String::from_utf8(node.get("/metrics").body).expect("text");
        let lines = metrics.lines().filter(|line| line.starts_with("quorate_hints{"));
        lines.map(|line| line.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok()).expect("a count")).sum()
    };
    assert_eq!(owner.terminate().code(), Some(0));
    let mut parts = Vec::new();
    wait_until("the fallback node has hints", || {
        parts.push(written.put(fallback, &format!("{EVENTUAL}/key-{}", parts.len()), LARGE_BYTES));
        hints(fallback) >= 2
    });
    assert_eq!(fallback.terminate().code(), Some(0));
    corrupt_values(fallback, &parts.iter().map(Vec::as_slice).collect::<Vec<_>>());
    fallback.start(&seeds);
    owner.start(&seeds);
    cluster.wait_converged();
    wait_until("no hint is left", || hints(&cluster.nodes[0]) == 0);
    written.wait_intact(&cluster.nodes[3]);
}
