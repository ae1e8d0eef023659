//! Runs some steps of `cargo xtask test` concurrently with the others, at the lowest priority. They use the CPU
//! time that is idle while tests wait for nodes, or while a single crate compiles.
//!
//! The caller chooses the steps.

use std::io::{self, Read as _};
use std::process::{Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::support::command;
use crate::support::progress::{Outcome, Progress};

/// Named commands that run sequentially on a background thread.
pub(crate) struct Background(JoinHandle<Vec<Finished>>);

struct Finished {
    name: String,
    outcome: Outcome,
    output: Vec<u8>,
    took: Duration,
}

/// Returns a command that runs at the lowest priority.
pub(crate) fn nice(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut nice = Command::new("nice");
    nice.args(["-n", "19"]).arg(program);
    nice
}

impl Background {
    pub(crate) fn start(steps: Vec<(String, Command)>) -> Self {
        let finish = |(name, command)| {
            let (began, mut output) = (Instant::now(), Vec::new());
            let outcome = run(command, &mut output).unwrap_or_else(|error| Outcome::Failed(format!("{error:#}")));
            Finished { name, outcome, output, took: began.elapsed() }
        };
        Self(thread::spawn(move || steps.into_iter().map(finish).collect()))
    }

    /// Waits for all steps, prints their output, and records their outcomes.
    pub(crate) fn finish(self, progress: &mut Progress) {
        println!();
        progress.log("waiting for the background steps …");
        for Finished { name, outcome, output, took } in self.0.join().expect("the background thread does not panic") {
            print!("{}", String::from_utf8_lossy(&output));
            progress.note(&name, outcome, took);
        }
    }
}

/// Runs a command, capturing its standard output and standard error interleaved.
fn run(mut command: Command, output: &mut Vec<u8>) -> Result<Outcome> {
    let (line, (mut reader, writer)) = (command::line(&command), io::pipe()?);
    command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.spawn().with_context(|| format!("cannot start `{line}`"))?;
    // The command holds the write ends of the pipe, which would prevent EOF.
    drop(command);
    reader.read_to_end(output)?;
    let status = child.wait()?;
    Ok(if status.success() { Outcome::Passed } else { Outcome::Failed(format!("{status}; its output is above")) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_step_is_reported_with_its_output_and_the_next_one_runs() {
        let step = |script: &str| {
            let mut shell = nice("sh");
            shell.args(["-c", script]);
            (script.to_owned(), shell)
        };
        let finished =
            Background::start(vec![step("echo a; echo b >&2; exit 3"), step("nice")]).0.join().expect("no panic");
        let seen: Vec<_> = finished.iter().map(|step| (step.outcome == Outcome::Passed, &step.output[..])).collect();
        assert_eq!(seen, [(false, &b"a\nb\n"[..]), (true, b"19\n")]);
    }
}
