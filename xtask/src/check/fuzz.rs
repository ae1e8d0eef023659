//! `cargo xtask fuzz`: runs a coverage-guided fuzzer on all untrusted input (`native/server/src/untrusted.rs`). An input that
//! causes a crash is saved, and fails the command.
//!
//! Builds and findings go to `target/fuzz`. So does the corpus, from which the next run continues.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::support::progress::{Outcome, Progress};
use crate::support::tools::{self, Tool};
use crate::support::workspace::Workspace;
use crate::support::{command, directory};

const CARGO_FUZZ_VERSION: &str = "0.13.2";
/// The fuzz targets. Each has a file in `fuzz/`.
const TARGETS: [&str; 6] = ["peer_frame", "context", "target", "body", "redis_request", "record"];
/// Maximum input length in bytes, enough for every structured format.
const INPUT_BYTES_MAX: u32 = 4_096;
/// Memory limits of the whole process and of one allocation, in MiB.
const MEMORY_MIB_MAX: u32 = 1_024;
const ALLOCATION_MIB_MAX: u32 = 64;
/// Timeout of one input, in seconds.
const SECONDS_MAX: u32 = 5;

#[derive(Args)]
pub(crate) struct Options {
    /// Targets to fuzz [default: all]
    #[arg(value_name = "TARGET", value_parser = TARGETS)]
    targets: Vec<String>,
    /// Number of inputs per target
    #[arg(long, default_value_t = 10_000_000)]
    runs: u64,
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<ExitCode> {
    let directory = workspace.target().join("fuzz");
    let fuzz = Tool { name: "cargo-fuzz", version: CARGO_FUZZ_VERSION, whole: true };
    let fuzz = fuzz.ensure(workspace, progress)?;
    // Use the workspace's dependency versions. Cargo adds those that only the fuzzer needs.
    fs::copy(workspace.root().join("Cargo.lock"), workspace.root().join("fuzz/Cargo.lock"))?;
    let path = tools::path_with(&fuzz.with_file_name(""))?;
    progress.part("build", |_| command::run(&mut cargo_fuzz(workspace, &path, "build", &directory)))?;
    let is_wanted = |target: &&str| options.targets.is_empty() || options.targets.iter().any(|named| named == *target);
    for target in TARGETS.into_iter().filter(is_wanted) {
        progress.check(target, |progress| {
            let log = directory.join(format!("{target}.log"));
            let outcome = fuzz_target(workspace, &path, &directory, target, options.runs, &log);
            let text = fs::read_to_string(&log).unwrap_or_default();
            outcome.with_context(|| format!("see {}; its last lines: {}", log.display(), end_of(&text)))?;
            progress.log(&statistics(&text)?);
            Ok(Outcome::Passed)
        });
    }
    Ok(progress.summary(|target| format!("cargo xtask fuzz {target}")))
}

fn cargo_fuzz(workspace: &Workspace, path: &OsString, what: &str, directory: &Path) -> Command {
    let mut cargo = workspace.cargo();
    // The fuzzer needs unstable compiler flags, which the stable compiler also has.
    cargo.env("PATH", path).env("RUSTC_BOOTSTRAP", "1");
    // The targets have no unsafe code for a sanitizer to check, and fuzzing is several times faster without one.
    cargo.args(["fuzz", what, "--dev", "--sanitizer", "none", "--target-dir"]).arg(directory);
    cargo
}

/// Fuzzes one target, and writes the fuzzer's output to `log`.
fn fuzz_target(
    workspace: &Workspace,
    path: &OsString,
    directory: &Path,
    target: &str,
    runs: u64,
    log: &Path,
) -> Result<()> {
    let [corpus, found] = ["corpus", "found"].map(|kind| directory.join(kind).join(target));
    for directory in [&corpus, &found] {
        directory::create(directory)?;
    }
    let output = File::create(log).with_context(|| format!("cannot write {}", log.display()))?;
    let mut cargo = cargo_fuzz(workspace, path, "run", directory);
    cargo.arg(target).arg(corpus).arg("--").arg(format!("-runs={runs}")).args([
        format!("-max_len={INPUT_BYTES_MAX}"),
        format!("-rss_limit_mb={MEMORY_MIB_MAX}"),
        format!("-malloc_limit_mb={ALLOCATION_MIB_MAX}"),
        format!("-timeout={SECONDS_MAX}"),
        "-print_final_stats=1".into(),
        // Crashing inputs are saved here, for reproduction.
        format!("-artifact_prefix={}/", found.display()),
    ]);
    let status =
        cargo.stdin(Stdio::null()).stdout(Stdio::null()).stderr(output).status().context("cannot start Cargo")?;
    ensure!(status.success(), "the fuzzer found a crashing input");
    Ok(())
}

/// Summarises the fuzzer's statistics.
fn statistics(log: &str) -> Result<String> {
    let figure = |name: &str| {
        let line = log.lines().find_map(|line| line.strip_prefix("stat::")?.strip_prefix(name)?.strip_prefix(':'));
        line.map(str::trim).with_context(|| format!("the fuzzer did not report {name}"))
    };
    Ok(format!(
        "{} inputs, {} per second, {} added to the corpus, peak {} MiB",
        figure("number_of_executed_units")?,
        figure("average_exec_per_sec")?,
        figure("new_units_added")?,
        figure("peak_rss_mb")?
    ))
}

/// Returns the last lines of the log, where the fuzzer reports why it stopped.
fn end_of(log: &str) -> String {
    const LINES: usize = 12;
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(LINES)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_are_parsed_from_the_fuzzer_log() {
        let log = "#2\tINITED\nstat::number_of_executed_units: 100\nstat::average_exec_per_sec:     50\n\
                   stat::new_units_added:          3\nstat::slowest_unit_time_sec:    0\nstat::peak_rss_mb:              40\n";
        let summary = statistics(log).expect("all statistics are present");
        assert_eq!(summary, "100 inputs, 50 per second, 3 added to the corpus, peak 40 MiB");
        assert!(statistics("").is_err());
    }
}
