//! `MULTI`, `EXEC` and `WATCH` on the strong port.

use super::{start, strong};
use crate::support::wait_until;

#[test]
fn transactions_queue_run_and_abort_as_in_redis() {
    let cluster = start(1, &[]);
    let aborted = "-EXECABORT Transaction discarded because of previous errors.";
    strong(&cluster.nodes[0]).expect(&[
        ("EXEC", "-ERR EXEC without MULTI"),
        ("DISCARD", "-ERR DISCARD without MULTI"),
        // An error at run time does not undo the other commands.
        ("MULTI", "+OK"),
        ("MULTI", "-ERR MULTI calls can not be nested"),
        ("WATCH k", "-ERR WATCH inside MULTI is not allowed"),
        ("SET k text", "+QUEUED"),
        ("INCR k", "+QUEUED"),
        ("PING", "+QUEUED"),
        ("SELECT 1", "+QUEUED"),
        ("INCR k", "+QUEUED"),
        ("EXEC", "[+OK, -ERR value is not an integer or out of range, +PONG, +OK, :1]"),
        // An error while queueing discards all.
        ("MULTI", "+OK"),
        ("INCR k", "+QUEUED"),
        ("GET", "-ERR wrong number of arguments for 'get' command"),
        ("EXEC", aborted),
        ("MULTI", "+OK"),
        ("HELLO 3", "-ERR Command not allowed inside a transaction"),
        ("EXEC", aborted),
        ("MULTI", "+OK"),
        ("INCR k", "+QUEUED"),
        ("DISCARD", "+OK"),
        ("MULTI", "+OK"),
        ("EXEC", "[]"),
        // The pipeline's own write aborts the transaction, including its SELECT.
        ("WATCH k", "+OK"),
        ("INCR k", ":2"),
        ("MULTI", "+OK"),
        ("SELECT 0", "+QUEUED"),
        ("EXEC", "*nil"),
        // A write before WATCH does not.
        ("INCR k", ":3"),
        ("WATCH k", "+OK"),
        ("MULTI", "+OK"),
        ("INCR k", "+QUEUED"),
        ("EXEC", "[:4]"),
    ]);
}

#[test]
fn any_change_through_another_node_aborts_a_watching_transaction() {
    let cluster = start(2, &[]);
    let (mut watcher, mut other) = (strong(&cluster.nodes[1]), strong(&cluster.nodes[0]));
    // What the other client does before and after WATCH, and whether EXEC runs.
    let cases: [(&str, &[&str], bool); 7] = [
        ("SET k 1", &["GET k", "SET unrelated 1"], true),
        ("SET k 1", &["SET k 1"], false),
        ("SET k 1", &["EXPIRE k 1000"], false),
        ("SET k 1", &["DEL k"], false),
        ("DEL k", &["DEL k"], true),
        ("DEL k", &["SET k 1"], false),
        ("DEL k", &["SET k 1", "DEL k"], false),
    ];
    for (before, between, runs) in cases {
        other.run(before);
        assert_eq!(watcher.run("WATCH k"), "+OK");
        between.iter().for_each(|command| assert!(!other.run(command).starts_with('-'), "{command}"));
        watcher.expect(&[("MULTI", "+OK"), ("SET done 1", "+QUEUED")]);
        assert_eq!(watcher.run("EXEC"), if runs { "[+OK]" } else { "*nil" }, "{before}, then {between:?}");
    }
    other.run("SET k 1 PX 1");
    wait_until("the key has expired", || other.run("GET k") == "nil");
    watcher.expect(&[("WATCH k", "+OK"), ("MULTI", "+OK"), ("GET k", "+QUEUED"), ("EXEC", "[nil]")]);
}

#[test]
fn a_transaction_does_not_run_after_its_watch_has_failed() {
    let cluster = start(1, &[]);
    let too_many = (0..10_001).fold("WATCH".to_owned(), |line, key| format!("{line} {key}"));
    let with_key_of = |bytes| format!("WATCH k {}", "x".repeat(bytes));
    let too_long = "-ERR key is too long: with its prefix 'redis/DB/' it may have 1024 bytes";
    for failure in [
        (&*too_many, "-ERR a connection may watch at most 10000 keys"),
        (&with_key_of(1_100), too_long),
        (&with_key_of(2_000_000), "-ERR the keys of WATCH are too large, so the next EXEC will abort"),
    ] {
        strong(&cluster.nodes[0]).expect(&[
            failure,
            ("MULTI", "+OK"),
            ("SET k 1", "+QUEUED"),
            ("EXEC", "*nil"),
            ("GET k", "nil"),
        ]);
    }
}

#[test]
fn a_key_that_one_pipeline_creates_and_deletes_aborts_its_watchers() {
    let cluster = start(1, &[]);
    let mut watcher = strong(&cluster.nodes[0]);
    watcher.expect(&[("WATCH k", "+OK")]);
    strong(&cluster.nodes[0]).expect(&[("SET k 1", "+OK"), ("DEL k", ":1")]);
    watcher.expect(&[("MULTI", "+OK"), ("SET other 1", "+QUEUED"), ("EXEC", "*nil")]);
}
