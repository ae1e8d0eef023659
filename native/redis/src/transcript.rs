//! Test support: runs commands, and compares their responses with a transcript.

use bytes::Bytes;
use quorate_core::limits::VALUE_BYTES_DEFAULT;
use quorate_core::time::WallTime;
use quorate_core::transaction::{Snapshot, Write};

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
    let empty = Snapshot { clock_ms: 7_000, wall: WallTime(1_000_000), ..Snapshot::default() };
    let (mut snapshot, mut replies) = (empty.clone(), Vec::new());
    for (line, expected) in transcript {
        let execution = batch(vec![command(line)]).run(&snapshot);
        let reply = String::from_utf8_lossy(&execution.reply).replace("\r\n", " ");
        if expected.starts_with('-') {
            assert!(reply.starts_with(expected) && execution.writes.is_empty(), "{line}: {reply}");
        } else {
            assert_eq!(reply, format!("{expected} "), "{line}");
        }
        replies.extend_from_slice(&execution.reply);
        for (key, write) in execution.writes {
            match write {
                Write::Put(item) => drop(snapshot.items.insert(key, item)),
                Write::Expire(deadline_ms) => snapshot.items.get_mut(&key).unwrap().deadline_ms = deadline_ms,
                Write::Delete => drop(snapshot.items.remove(&key)),
            }
        }
    }
    assert_eq!(batch(transcript.iter().map(|(line, _)| command(line)).collect()).run(&empty).reply, replies);
}
