//! `--audit-chain` and `quorate audit verify`.

use std::fs;
use std::io::Write as _;
use std::thread;

use serde_json::json;
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::support::{Node, outcome, quorate, write_file};

fn verify(root: &TempDir, arguments: &[&str]) -> (i32, String) {
    let (code, output, error) = outcome(quorate(&["audit", "verify"]).args(arguments).current_dir(root.path()));
    (code, output + &error)
}

fn write(node: &Node, count: usize) {
    thread::scope(|scope| {
        for key in 0..count {
            scope.spawn(move || assert_eq!(node.write(&format!("key-{key}"), &json!(1)).status, 200));
        }
    });
}

#[test]
fn the_chain_continues_across_rotations_restarts_and_crashes() {
    let root = tempfile::tempdir().expect("a directory");
    let log = write_file(&root, "audit", "{\"before\":\"the chain\"}\n");
    write_file(&root, "audit.4", "{}\n{}\n");
    let rotate = |name: &str| fs::rename(&log, root.path().join(name)).expect("moves");
    let mut node = Node::started(root.path(), "a", &["--audit-log", &log, "--audit-chain"]);
    write(&node, 8);
    rotate("audit.3");
    node.wait_log("opened a new log file");
    write(&node, 2);
    node.kill();
    rotate("audit.2");
    node.start_and_wait(&[]);
    write(&node, 2);
    node.kill();
    // A line that the crash has cut short.
    fs::File::options().append(true).open(&log).and_then(|mut file| file.write_all(b"{\"pre")).expect("appends");
    node.start_and_wait(&[]);
    write(&node, 2);
    node.terminate();
    let (code, report) = verify(&root, &["audit", "audit.2", "audit.3", "audit.4"]);
    assert!(code == 1 && report.contains("2 lines have no hash"), "{report}");
    let (code, report) = verify(&root, &["audit", "audit.2", "audit.3"]);
    assert!(code == 0 && report.contains("15 lines are intact"), "{report}");
    let (code, report) = verify(&root, &["audit"]);
    assert!(code == 0 && report.contains("not checked: the lines before seq 11"), "{report}");
    let (code, report) = verify(&root, &["audit.3", "audit"]);
    assert!(code == 1 && report.contains("missing before line 1 of audit:"), "{report}");
}

#[test]
fn the_first_changed_missing_or_reordered_line_is_named() {
    let root = tempfile::tempdir().expect("a directory");
    let log = write_file(&root, "audit", "");
    let mut node = Node::new(root.path(), "a", &["--audit-log", &log, "--audit-chain"]);
    node.log_filter = "warn";
    node.start_and_wait(&[]);
    assert_eq!(verify(&root, &["audit"]), (0, "the log is empty\n".into()));
    write(&node, 6);
    node.terminate();
    let lines: Vec<String> = fs::read_to_string(&log).expect("reads").lines().map(Into::into).collect();
    let hash = |line: &str| Sha256::digest(line).iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let last = hash(&lines[5]);
    assert!(lines[1].contains(&hash(&lines[0])) && node.log().contains(&format!("seq 6 with the hash {last}")));
    type Edit = fn(&mut Vec<String>);
    let cases: [(Edit, &str); 10] = [
        (|lines| lines[2] = lines[2].replace("put", "get"), "line 3 of copy was changed"),
        (|lines| lines[0] = lines[0].replace("put", "get"), "line 1 of copy was changed"),
        (|lines| lines[2].replace_range(9..73, &"0".repeat(64)), "line 3 of copy was changed"),
        (|lines| lines[2] = lines[2].replace("\"seq\":3", "\"seq\":9"), "line 3 of copy was changed"),
        (|lines| lines.insert(2, "{}".into()), "line 3 of copy was changed or inserted"),
        (|lines| drop(lines.remove(2)), "missing before line 3 of copy"),
        (|lines| lines.swap(2, 3), "line 3 of copy is reordered"),
        (|lines| lines.insert(3, lines[2].clone()), "line 4 of copy is reordered or repeated"),
        (|lines| drop(lines.pop()), "rewritten or truncated"),
        (Vec::clear, "rewritten or truncated"),
    ];
    assert_eq!(verify(&root, &["audit", "--hash", &last]).0, 0);
    for (edit, expected) in cases {
        let mut copy = lines.clone();
        edit(&mut copy);
        write_file(&root, "copy", &copy.join("\n"));
        let (code, report) = verify(&root, &["copy", "--hash", &last]);
        assert!(code == 1 && report.contains(expected), "{expected}: {report}");
    }

    // A user with write access can claim the kept hash as a predecessor, or continue the chain.
    let forged = lines[0].replacen(&"0".repeat(64), &last, 1);
    write_file(&root, "copy", &forged);
    let (code, report) = verify(&root, &["copy", "--hash", &last]);
    assert!(code == 1 && report.contains("rewritten or truncated"), "{report}");
    assert!(verify(&root, &["audit", "--hash", &hash(&lines[3])]).1.contains("the lines after seq 4"));

    // A restart hides neither a line that a full disk has lost, nor one that was removed.
    write_file(&root, "audit", &(lines[..5].join("\n") + "\n"));
    node.start_and_wait(&[]);
    write(&node, 1);
    assert!(verify(&root, &["audit"]).1.contains("missing before line 6"));
}
