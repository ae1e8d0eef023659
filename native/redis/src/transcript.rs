//! Test support: runs commands, and compares their responses with a transcript.

use bytes::Bytes;
use quorate_core::limits::VALUE_BYTES_DEFAULT;
use quorate_core::time::WallTime;
use quorate_core::transaction::{Execution, Snapshot, Write};

use crate::batch::{Batch, Command, Step};

/// Parses a command whose arguments are separated by single spaces.
pub(crate) fn command(line: &str) -> Step {
    let args = line.split(' ').map(|arg| Bytes::copy_from_slice(arg.as_bytes())).collect();
    Step::Command(Command { database: 0, args })
}

pub(crate) fn batch(steps: Vec<Step>) -> Batch {
    Batch { string_bytes_max: VALUE_BYTES_DEFAULT, steps, ..Batch::default() }
}

/// Runs commands at the Unix time of 1,000 s: each in a batch of its own, and then all in one. An expected response is
/// RESP2 with spaces for line ends. That of an error may omit its end.
#[track_caller]
pub(crate) fn check(transcript: &[(&str, &str)]) {
    let mut empty = Snapshot { clock_ms: 7_000, wall: WallTime(1_000_000), ..Snapshot::default() };
    let (mut snapshot, mut replies) = (empty.clone(), Vec::new());
    for (line, expected) in transcript {
        let execution = apply(batch(vec![command(line)]), &mut snapshot);
        let reply = String::from_utf8_lossy(&execution.reply).replace("\r\n", " ");
        if expected.starts_with('-') {
            assert!(reply.starts_with(expected) && execution.writes.is_empty(), "{line}: {reply}");
        } else {
            assert_eq!(reply, format!("{expected} "), "{line}");
        }
        replies.extend_from_slice(&execution.reply);
    }
    let all = batch(transcript.iter().map(|(line, _)| command(line)).collect());
    assert_eq!(apply(all, &mut empty).reply, replies);
}

/// Runs a batch, or its halves if it must be split, and applies its writes.
pub(crate) fn apply(mut batch: Batch, snapshot: &mut Snapshot) -> Execution {
    let execution = batch.run(snapshot);
    if Batch::must_split(&execution) {
        let second = Batch { steps: batch.steps.split_off(batch.steps.len() / 2), ..batch };
        let [first, second] = [batch, second].map(|half| apply(half, snapshot));
        return Execution {
            writes: [first.writes, second.writes].concat(),
            reply: [first.reply, second.reply].concat().into(),
        };
    }
    for (key, write) in execution.writes.clone() {
        match write {
            Write::Put(item) => drop(snapshot.items.insert(key, item)),
            Write::Expire(deadline_ms) => snapshot.items.get_mut(&key).unwrap().deadline_ms = deadline_ms,
            Write::Delete => drop(snapshot.items.remove(&key)),
        }
    }
    execution
}
