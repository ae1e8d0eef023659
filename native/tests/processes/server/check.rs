//! `quorate serve --check` agrees with a start, and changes nothing.

use std::fs;

use crate::support::{Node, outcome, quorate, wait_until, write_file};

/// Checks a node's settings with one more flag, and returns the exit code and standard error.
fn check(node: &Node, flag: &str) -> (i32, String) {
    let mut command = quorate(&["serve", "--check", flag]);
    let (code, _, errors) = outcome(command.env("NODE_ID", &node.id).env("QUORATE_DATA_DIR", &node.directory));
    (code, errors)
}

#[test]
fn a_check_creates_nothing() {
    let root = tempfile::tempdir().expect("a directory");
    let flags = ["serve", "--check", "--log-file=logs/log", "--audit-log=logs/audit", "--audit-chain"];
    let (code, output, errors) = outcome(quorate(&flags).args(["--initial-nodes=a"]).current_dir(&root));
    assert_eq!((code, &*output), (0, "the configuration is valid\n"), "{errors}");
    assert!(errors.contains("--initial-nodes has no effect"), "{errors}");
    assert_eq!(fs::read_dir(&root).expect("lists").count(), 0);
}

#[test]
fn a_check_reads_the_files_that_the_settings_name() {
    let root = tempfile::tempdir().expect("a directory");
    write_file(&root, "tokens", "admin admin-token-01234567890");
    write_file(&root, "junk", "junk");
    write_file(&root, "fraction", "zone = 1.10");
    write_file(&root, "twice", "seed-node = 'a:1'\nseed-nodes = 'b:1'");
    for (flags, cause) in [
        ("--config junk", "not TOML"),
        ("--tokens-file junk", "line 1"),
        ("--tokens-file tokens --jwt-keys-file junk --jwt-issuer a --jwt-audience b", "JSON Web Key Set"),
        ("--peer-secret-file missing", "missing"),
        ("--tls-cert junk --tls-key junk --tls-ca junk", "PRIVATE KEY"),
        ("--discovery-service etcd://localhost:1/a --discovery-token-file missing", "--discovery-token-file"),
        ("--log-file junk/log", "--log-file junk/log cannot be written"),
        ("--audit-log .", "--audit-log . cannot be written"),
        ("--audit-log /dev/null --audit-chain", "regular file"),
        ("--data-dir junk/data", "--data-dir junk/data cannot be written"),
        ("--data-dir .", "not a data directory"),
        ("--data-dir new --log-file new/log", "a new data directory must be empty"),
        ("--port 7001 --redis-port 7000 --redis-standby-offset 1", "7001 is given twice"),
        ("--config fraction", "put it in quotes"),
        ("--config twice", "another key sets"),
        // This address is reserved for documentation, so no host has it.
        ("--listen 192.0.2.1 --insecure", "cannot listen on 192.0.2.1"),
    ] {
        let (code, _, errors) = outcome(quorate(&["serve", "--check"]).args(flags.split(' ')).current_dir(&root));
        assert!(code == 2 && errors.contains(cause), "{flags}: {errors}");
    }
}

#[test]
fn a_command_does_not_guess_the_endpoint_of_a_node_whose_settings_are_unreadable() {
    let (code, _, errors) = outcome(quorate(&["status"]).env("QUORATE_CONFIG", "/missing/quorate.toml"));
    assert!(code == 2 && errors.contains("/missing/quorate.toml"), "{errors}");
}

#[test]
fn a_check_beside_the_running_node_rejects_what_its_restart_would() {
    let root = tempfile::tempdir().expect("a directory");
    let mut node = Node::started(root.path(), "node", &[]);
    wait_until("the cluster's settings are recorded", || check(&node, "--cluster=other").0 == 2);
    assert_eq!(check(&node, &format!("--port={}", node.port)), (0, String::new()));
    let always = ["--node-id=other", "--cluster=other", "--placement=tokens:9", "--storage=btree", "--storage=memory"];
    let until_changed = ["--replication-factor=2", "--read-quorum=1", "--write-quorum=1", "--strategy=a=lww"];
    for flag in always.into_iter().chain(until_changed) {
        let (code, errors) = check(&node, flag);
        assert!(code == 2 && errors.contains(flag.split('=').next().expect("a name")), "{flag}: {errors}");
    }

    node.cli(&["layout", "apply", "--strategy", "a=lww", "--yes"]).expect("is applied");
    wait_until("the layout decides the strategies", || check(&node, "--strategy=b=lww").0 == 0);
    node.cli(&["layout", "apply", "--replication-factor", "2", "--yes"]).expect("is applied");
    wait_until("the layout decides the quorums", || until_changed.iter().all(|flag| check(&node, flag).0 == 0));
    assert!(always.iter().all(|flag| check(&node, flag).0 == 2));
    node.terminate();
    node.set_flags(&until_changed);
    node.start_and_wait(&[]);

    node.terminate();
    let directory = node.directory.to_str().expect("text");
    assert_eq!(outcome(&mut quorate(&["fork", "--data-dir", directory, "--cluster", "copy", "--yes"])).0, 0);
    let (code, errors) = check(&node, "--cluster=copy");
    assert!(code == 0 && errors.contains("cannot compare"), "{errors}");
}
