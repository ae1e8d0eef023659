//! Profiles processes with `perf`, reporting each function's own time and its time including callees.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_local::{Process, Signal};

use crate::support::command;

/// Samples per second. Not a round number, to avoid aliasing with work that runs every millisecond.
const FREQUENCY: &str = "997";
/// Functions below this percentage of the time are omitted.
const SHARE_MIN: &str = "2";

/// A running `perf record`.
pub(super) struct Profile {
    perf: Process,
    file: PathBuf,
}

impl Profile {
    /// Starts profiling the processes `ids`.
    pub(super) fn start(ids: &[u32], file: PathBuf) -> Result<Self> {
        let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        let mut perf = Command::new("perf");
        perf.args(["record", "-g", "-F", FREQUENCY, "-p", &ids.join(","), "-o"]).arg(&file);
        perf.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let perf = Process::spawn(&mut perf).with_context(|| format!("cannot start `{}`", command::line(&perf)))?;
        Ok(Self { perf, file })
    }

    /// Stops profiling and returns the table of functions.
    pub(super) fn end(mut self) -> Result<String> {
        self.perf.signal(Signal::INT)?;
        self.perf.wait()?;
        let mut report = Command::new("perf");
        report.args(["report", "--stdio", "--children", "--call-graph=none", "--sort=symbol"]);
        let output =
            report.args(["--percent-limit", SHARE_MIN, "-i"]).arg(&self.file).output().context("cannot start perf")?;
        ensure!(output.status.success(), "`{}` failed ({})", command::line(&report), output.status);
        Ok(functions(&String::from_utf8_lossy(&output.stdout)))
    }
}

/// Returns the report's data lines, without padding.
fn functions(report: &str) -> String {
    let lines = report.lines().map(str::trim).filter(|line| line.starts_with(|first: char| first.is_ascii_digit()));
    lines.map(|line| line.trim_end_matches(['-', ' ']).to_owned() + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_functions_of_a_report_are_kept() {
        let report = "# Samples: 2K\n#\n    48.90%     0.00%  [.] start_thread      -      -\n\n     2.02%     1.10%  [k] tcp_ack\n";
        assert_eq!(functions(report), "48.90%     0.00%  [.] start_thread\n2.02%     1.10%  [k] tcp_ack\n");
    }
}
