//! Runs a load generator once, and measures the servers' CPU time during the run.

use std::io::{BufRead as _, BufReader, Read as _};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_local::usage;
use serde_json::Value;

use super::table::Statistics;
use crate::support::command;

/// Text that the load generators print once the keys are preloaded.
const READY_MARKER: &str = "measuring";

/// The load generator.
#[derive(Clone, Copy)]
pub(super) enum Client<'a> {
    /// `quorate bench`, for both nodes and the bare quorum.
    Quorate(&'a Path),
    /// The load generator for other stores, and the name of the store.
    Other(&'a Path, &'a str),
}

/// A workload.
pub(super) struct Load<'a> {
    pub(super) client: Client<'a>,
    pub(super) addresses: &'a [SocketAddr],
    pub(super) connections: u32,
    pub(super) keys: u32,
    pub(super) value_bytes: u32,
    pub(super) length: &'a str,
    pub(super) flags: &'a [&'a str],
}

/// The result of running a workload.
pub(super) struct Outcome {
    /// The load generator's JSON output.
    pub(super) statistics: Value,
    /// CPU time of the servers during the measurement.
    pub(super) cpu_time: Duration,
}

impl Outcome {
    /// Returns the figures for the table.
    pub(super) fn statistics(&self) -> Result<Statistics> {
        Statistics::of(&self.statistics, self.cpu_time)
            .context("the load generator's output lacks the expected figures")
    }
}

impl Load<'_> {
    /// Runs the workload and measures the CPU time of the processes `ids`. Calls `begins` once the keys are preloaded,
    /// and `each_second` with each per-second progress line of the load generator.
    pub(super) fn run(
        &self,
        ids: &[u32],
        begins: impl FnOnce() -> Result<()>,
        mut each_second: impl FnMut(&str) -> Result<()>,
    ) -> Result<Outcome> {
        let mut bench = self.command();
        let mut running = bench.spawn().with_context(|| format!("cannot start `{}`", command::line(&bench)))?;
        let mut stderr_lines = BufReader::new(running.stderr.take().context("its standard error is a pipe")?).lines();
        let mut lines = Vec::new();
        while let Some(line) = stderr_lines.next().transpose()? {
            let is_prepared = line.contains(READY_MARKER);
            lines.push(line);
            if is_prepared {
                break;
            }
        }
        begins()?;
        let before = usage::cpu_time(ids)?;
        for line in stderr_lines {
            let line = line?;
            each_second(&line)?;
            lines.push(line);
        }
        let mut output = String::new();
        running.stdout.take().context("its output is a pipe")?.read_to_string(&mut output)?;
        let status = running.wait()?;
        ensure!(status.success(), "`{}` failed ({status}):\n{}", command::line(&bench), lines.join("\n"));
        let cpu_time = usage::cpu_time(ids)?.saturating_sub(before);
        Ok(Outcome { statistics: serde_json::from_str(&output)?, cpu_time })
    }

    fn command(&self) -> Command {
        let mut bench = match self.client {
            Client::Quorate(program) => {
                let mut bench = Command::new(program);
                bench.args(["bench", "--json"]);
                bench
            }
            Client::Other(program, store) => {
                let mut bench = Command::new(program);
                bench.arg(store);
                bench
            }
        };
        let endpoints: Vec<String> = self.addresses.iter().map(SocketAddr::to_string).collect();
        bench.args(["--connections", &self.connections.to_string(), "--keys", &self.keys.to_string()]);
        bench
            .args(["--value-size", &self.value_bytes.to_string(), "--for", self.length])
            .args(self.flags)
            .args(["--endpoint", &endpoints.join(",")]);
        bench.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        bench
    }
}

/// Parses the operations per second from a progress line.
pub(super) fn rate_in(line: &str) -> Option<f64> {
    line.split(", ").find_map(|part| part.strip_suffix("/s"))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_parsed_from_a_progress_line() {
        assert_eq!(rate_in("3 s: 18000 operations, 6012/s, 4 failed"), Some(6_012.0));
        assert_eq!(rate_in("measuring for 10 s"), None);
    }
}
