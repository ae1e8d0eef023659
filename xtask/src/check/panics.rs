//! Runs `cargo test`, and quotes the tests' panics in its error. The summary then shows why a step failed, even if the
//! log is too long to read.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::support::command;

/// The lines that are quoted of one panic: its place, and the start of its message.
const PANIC_LINES_MAX: usize = 6;
const LINES_MAX: usize = 10 * PANIC_LINES_MAX;
const LINE_LENGTH_MAX: usize = 400;

/// Runs the tests, and passes their output on.
pub(super) fn run(tests: &mut Command) -> Result<()> {
    let line = command::line(tests);
    let spawned = tests.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
    let mut child = spawned.with_context(|| format!("cannot start `{line}`"))?;
    let output = child.stdout.take().context("the output is piped")?;
    let mut excerpt = Excerpt::default();
    for bytes in BufReader::new(output).split(b'\n') {
        let bytes = bytes?;
        let printed = String::from_utf8_lossy(&bytes);
        println!("{printed}");
        excerpt.add(&printed);
    }
    let status = child.wait()?;
    ensure!(status.success(), "`{line}` failed ({status}){}", excerpt.text);
    Ok(())
}

#[derive(Default)]
struct Excerpt {
    text: String,
    lines: usize,
    /// The lines that may still be quoted of the current panic.
    left: usize,
}

impl Excerpt {
    fn add(&mut self, line: &str) {
        if line.starts_with("thread '") && line.contains(" panicked at ") {
            self.left = PANIC_LINES_MAX;
        }
        if line.is_empty() || line.starts_with("note: run with") {
            self.left = 0;
        }
        if self.left == 0 || self.lines == LINES_MAX {
            return;
        }
        self.left -= 1;
        self.lines += 1;
        self.text.push_str("\n    ");
        self.text.extend(line.chars().take(LINE_LENGTH_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_quotes_each_panic_and_nothing_else() {
        let output = "test a ... FAILED\n\nthread 'a' (7) panicked at a.rs:1:2:\nleft: 1\nnote: run with `RUST_BACKTRACE=1`\n\
            a log\n\nthread 'b' (8) panicked at b.rs:3:4:\ntimed out\n\nfailures:";
        let mut tests = Command::new("sh");
        tests.args(["-c", "echo \"$OUTPUT\"; exit 101"]).env("OUTPUT", output);
        let error = run(&mut tests).expect_err("it fails").to_string();
        let quoted: Vec<&str> = error.lines().skip(1).map(str::trim).collect();
        assert_eq!(
            quoted,
            ["thread 'a' (7) panicked at a.rs:1:2:", "left: 1", "thread 'b' (8) panicked at b.rs:3:4:", "timed out"]
        );
    }
}
