//! Tests of scripts, as a client sees them.

mod api;
mod libraries;
mod sandbox;

use bytes::Bytes;
use quorate_core::transaction::Snapshot;

use super::STACK_BYTES;
use crate::key::strong_key;
use crate::{Batch, Command, Protocol, Step};

fn command(args: &[&str]) -> Step {
    Step::Command(Command { database: 0, args: args.iter().map(|arg| Bytes::from(arg.to_string())).collect() })
}

/// Returns an `EVAL` with the keys `a` and `b`, and the argument `x`.
fn eval(script: &str) -> Step {
    command(&["EVAL", script, "2", "a", "b", "x"])
}

fn batch(protocol: Protocol, steps: Vec<Step>) -> Batch {
    Batch { protocol, string_bytes_max: 1 << 20, seed: 1, steps }
}

/// Runs a batch on one thread. Returns its responses with spaces for line breaks, and whether it writes the key `a`.
fn run(protocol: Protocol, steps: Vec<Step>) -> (String, bool) {
    let mut snapshot = Snapshot { wall: quorate_core::time::WallTime(1_700_000_000_123), ..Snapshot::default() };
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let execution =
        thread.spawn(move || crate::transcript::apply(batch(protocol, steps), &mut snapshot)).unwrap().join().unwrap();
    let writes_a = execution.writes.iter().any(|(key, _)| *key == strong_key(0, b"a").unwrap());
    (String::from_utf8_lossy(&execution.reply).replace("\r\n", " ").trim_end().to_owned(), writes_a)
}

/// Checks the response to each script. `…` stands for any text.
fn check(protocol: Protocol, cases: &[(&str, &str)]) {
    let failure = |(script, expected): &(&str, &str)| {
        let (response, _) = run(protocol, vec![eval(script)]);
        let is_expected = match expected.split_once('…') {
            Some((start, rest)) => response.starts_with(start) && response.contains(rest.trim_end_matches('…')),
            None => response == *expected,
        };
        (!is_expected).then(|| format!("{script}\n  expected {expected}\n  got      {response:.300}"))
    };
    let failures: Vec<_> = cases.iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
