//! `quorate sim` as people and scripts use it: its last line of output and its exit code.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::run_within;

/// Time allowed for a simulation while other tests run in parallel.
const SIM_TIMEOUT: Duration = Duration::from_secs(180);

struct Outcome {
    code: Option<i32>,
    out: String,
    err: String,
}

impl Outcome {
    fn last(&self) -> &str {
        self.out.lines().last().unwrap_or_default()
    }
}

fn sim(directory: &Path, arguments: &[&str]) -> Outcome {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    let output = run_within(SIM_TIMEOUT, command.arg("sim").args(arguments).current_dir(directory));
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    Outcome { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
}

#[test]
fn passing_seeds_end_with_a_hash_that_does_not_depend_on_threads() {
    let directory = tempfile::tempdir().expect("a directory");
    let run = |threads| sim(directory.path(), &["--seed", "1", "--seeds", "2", "--threads", threads]);
    let alone = run("1");
    // Standard error is not checked, because progress is printed only on a slow machine.
    assert_eq!(alone.code, Some(0), "{}", alone.err);
    assert!(alone.out.starts_with("seeds 1 to 2, safety\n"), "{}", alone.out);
    assert!(alone.last().starts_with("2 seeds from 1: every invariant held; hash "), "{}", alone.last());
    assert_eq!(run("2").last(), alone.last());
    assert_ne!(sim(directory.path(), &["--seed", "2", "--seeds", "2"]).last(), alone.last());
}

#[test]
fn a_trace_is_json_lines_and_does_not_change_the_run() {
    let directory = tempfile::tempdir().expect("a directory");
    let traced = sim(directory.path(), &["--seed", "1", "--seeds", "1", "--trace", "events.jsonl"]);
    let events = std::fs::read_to_string(directory.path().join("events.jsonl")).expect("written");
    let first = events.lines().next().expect("there are events");
    let first: serde_json::Value = serde_json::from_str(first).expect("JSON");
    assert!(first["kind"].is_object() && first["node"].is_string(), "{first}");
    assert_eq!(traced.last(), sim(directory.path(), &["--seed", "1", "--seeds", "1"]).last());
}

#[test]
fn invalid_arguments_are_rejected() {
    let directory = tempfile::tempdir().expect("a directory");
    let usage: [(&[&str], &str); 6] = [
        (&["--seeds", "0"], "0 is not in 1.."),
        (&["--seed", "x"], "invalid digit found in string"),
        (&["--trace", "events"], "--trace needs --scenario or --seeds 1"),
        (&["--seed", "18446744073709551615", "--seeds", "2"], "seeds end at 18446744073709551615"),
        (&["--scenario", "nowhere.json"], "nowhere.json: No such file or directory"),
        (&["--scenario", "nowhere.json", "--liveness"], "cannot be used with"),
    ];
    for (arguments, reason) in usage {
        let run = sim(directory.path(), arguments);
        assert_eq!((run.code, run.out.as_str()), (Some(2), ""), "{arguments:?}");
        assert!(run.err.contains(reason), "{arguments:?}: {}", run.err);
    }
}

#[cfg(feature = "planted")]
#[test]
fn a_violation_prints_its_history_a_minimal_schedule_and_a_replay_command() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let command = "quorate sim --seed 1 --seeds 1 --bug keep_newest";
    let run = sim(path, &["--seed", "1", "--seeds", "1", "--bug", "keep_newest"]);
    assert_eq!(run.code, Some(1), "{}", run.out);
    assert!(run.out.contains("Broken at ") && run.out.contains(&format!("\nReproduce: {command}\n")), "{}", run.out);
    assert!(run.last().contains(&format!("again with `{command}`")), "{}", run.last());
    // Use a schedule that is already short, because minimising a long one is slow.
    std::fs::write(path.join("short.json"), include_str!("keep_newest.json")).expect("written");
    let shorter = sim(path, &["--scenario", "short.json", "--minimize"]);
    assert_eq!(shorter.code, Some(1), "{}", shorter.out);
    assert!(shorter.out.contains("Minimised to 3 of 3 steps"), "{}", shorter.out);
    let again = sim(path, &["--scenario", "quorate-violation-1.json"]);
    assert_eq!(again.code, Some(1), "{}", again.out);
    assert!(again.last().starts_with("quorate-violation-1.json: it broke acknowledged_is_kept"), "{}", again.last());
}
