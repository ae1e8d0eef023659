//! `cargo xtask sim` runs an optimised simulator with any arguments of `quorate sim`. Also holds CI's fixed seeds, and the
//! sweep of fresh ones.
//!
//! This module only chooses seeds; the invariants are defined by the simulator.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::build::{js_package, server};
use crate::check::suites::Depth;
use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, directory, tools};

/// A mode of `quorate sim`, with its numbers of seeds.
struct Mode {
    flag: Option<&'static str>,
    /// Fixed seeds, in the tests.
    usual: u64,
    /// Fixed seeds, with `--all`.
    exhaustive: u64,
    /// Fixed seeds with all features, in the tests.
    combined: u64,
    /// Fresh seeds, in a sweep.
    sweep: u64,
    /// The share of the histories, in percent, that an exemption may excuse with the fixed seeds.
    excused_max: u8,
}

/// The protocol tests already run many seeds of the first two modes.
const MODES: [Mode; 5] = [
    Mode { flag: None, usual: 2, exhaustive: 60, combined: 0, sweep: 10_000, excused_max: 10 },
    Mode { flag: Some("--liveness"), usual: 2, exhaustive: 30, combined: 0, sweep: 1_000, excused_max: 15 },
    Mode { flag: Some("--reconfigure"), usual: 2, exhaustive: 12, combined: 0, sweep: 1_000, excused_max: 15 },
    Mode { flag: Some("--strong"), usual: 16, exhaustive: 60, combined: 2, sweep: 2_000, excused_max: 10 },
    Mode { flag: Some("--crdt"), usual: 24, exhaustive: 100, combined: 3, sweep: 5_000, excused_max: 12 },
];
/// The number of `--slow-links` seeds in a sweep. The protocol tests run fixed ones.
const SLOW_LINK_SEEDS: u64 = 1_000;
/// The feature flags of `quorate sim`, except `--raft-timeouts`, whose long elections would leave the others little to do.
const FEATURES: [&str; 6] = ["--regions", "--feed", "--raft-settings", "--slow-reads", "--key-discovery", "--registry"];
/// The features that a sweep runs together. Each occurs without the others too, so that none hides a fault of another.
const COMBINATIONS: [&[&str]; 9] = [
    &["--regions"],
    &["--feed"],
    &["--raft-settings"],
    &["--raft-timeouts"],
    &["--slow-reads", "--key-discovery"],
    &["--registry"],
    &["--regions", "--feed"],
    &["--regions", "--feed", "--slow-reads"],
    &FEATURES,
];
/// Every seed that has failed, with its flags.
const FAILED_SEEDS: &str = "core/tests/failed-seeds.txt";
/// The regression schedules.
const SCHEDULES: &str = "core/tests/schedules";

#[derive(Args)]
pub(crate) struct Sweep {
    /// Number of fresh seeds in each mode [default: 1,000 to 10,000, which takes hours]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
}

#[derive(Args)]
pub(crate) struct Options {
    /// Benchmark the simulator as WebAssembly in Node, for this many simulated seconds
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "600", conflicts_with = "arguments")]
    wasm_bench: Option<u32>,
    /// The arguments of `quorate sim`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    if let Some(seconds) = options.wasm_bench {
        return wasm_bench(workspace, progress, seconds);
    }
    let binary = server::fast(workspace, progress)?;
    // Replace this process, so that the simulator receives Ctrl-C and sets the exit code.
    let error = Command::new(binary).arg("sim").args(&options.arguments).exec();
    Err(error).context("cannot start quorate sim")
}

/// Runs seeds of each mode, above those of the protocol tests. They are fixed, so that no unrelated edit hides a failure.
pub(crate) fn slice(workspace: &Workspace, progress: &mut Progress, depth: Depth) -> Result<Outcome> {
    let binary = server::for_tests(workspace, progress)?;
    let mut batches = Vec::new();
    for mode in &MODES {
        let seeds = match depth {
            Depth::Usual => mode.usual,
            Depth::Exhaustive => mode.exhaustive,
        };
        let fixed = |seeds| vec!["--seed=101".to_owned(), format!("--seeds={seeds}")];
        let mut arguments = fixed(seeds);
        arguments.push(format!("--excused-max={}", mode.excused_max));
        batches.push(Batch { flags: mode.flags_with(&[]), arguments });
        if mode.combined > 0 {
            batches.push(Batch { flags: mode.flags_with(&FEATURES), arguments: fixed(mode.combined) });
        }
    }
    run_batches(workspace, &binary, &batches)
}

impl Mode {
    /// Returns its flag and those of the features.
    fn flags_with(&self, features: &[&'static str]) -> Vec<&'static str> {
        self.flag.into_iter().chain(features.iter().copied()).collect()
    }
}

/// One invocation of `quorate sim`.
struct Batch {
    /// The mode and the features, which determine the schedule of a seed.
    flags: Vec<&'static str>,
    /// The seeds and the limits.
    arguments: Vec<String>,
}

impl Sweep {
    /// Runs each mode from a random seed, without features and with each combination of them.
    pub(crate) fn run(&self, workspace: &Workspace, binary: &Path) -> Result<Outcome> {
        let seeds = format!("--seeds={}", self.seeds.unwrap_or(SLOW_LINK_SEEDS));
        let status =
            Command::new(binary).args(["sim", "--slow-links", &seeds]).status().context("cannot start quorate sim")?;
        ensure!(status.success(), "a transfer over slow links failed");
        let mut batches = Vec::new();
        for mode in &MODES {
            batches.push(Batch { flags: mode.flags_with(&[]), arguments: self.arguments(mode.sweep) });
            for features in COMBINATIONS {
                batches.push(Batch { flags: mode.flags_with(features), arguments: self.arguments(mode.sweep / 8) });
            }
        }
        run_batches(workspace, binary, &batches)
    }

    fn arguments(&self, default_seeds: u64) -> Vec<String> {
        vec![format!("--seeds={}", self.seeds.unwrap_or(default_seeds))]
    }
}

fn run_batches(workspace: &Workspace, binary: &Path, batches: &[Batch]) -> Result<Outcome> {
    let (scratch, mut failures) = (workspace.target().join("sweep"), Vec::new());
    directory::remove(&scratch)?;
    directory::create(&scratch)?;
    for Batch { flags, arguments } in batches {
        let mut sim = Command::new(binary);
        sim.args(["sim", "--minimize", "--minimize-runs=200"]).args(arguments).args(flags);
        let output = sim.current_dir(&scratch).stderr(Stdio::inherit()).output().context("cannot start quorate sim")?;
        let report = String::from_utf8_lossy(&output.stdout);
        print!("{report}");
        let verdict = report.lines().last().unwrap_or_default();
        if let Some((seed, _)) = violation(verdict) {
            keep_failure(workspace.root(), &scratch, seed, flags)?;
            println!("Commit the changes in core/tests: the tests now fail until seed {seed} is fixed.");
        }
        failures.extend((!output.status.success()).then(|| format!("{verdict} ({})", output.status)));
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(Outcome::Passed)
}

/// Parses the seed and the invariant from the last line of a sweep: `… seed 17 broke acknowledged_is_kept, again with …`.
pub(crate) fn violation(line: &str) -> Option<(u64, String)> {
    let (seed, rest) = line.split_once("seed ")?.1.split_once(" broke ")?;
    Some((seed.parse().ok()?, rest.split_once(',')?.0.replace("an ", "")))
}

/// Adds a failed seed to the regression tests, with its schedule, which no change to the generator can alter.
fn keep_failure(root: &Path, scratch: &Path, seed: u64, flags: &[&str]) -> Result<()> {
    let line = format!("{seed} {}", flags.join(" ")).trim_end().to_owned();
    let known = fs::read_to_string(root.join(FAILED_SEEDS))?;
    if !known.lines().any(|known| known == line) {
        fs::write(root.join(FAILED_SEEDS), format!("{known}{line}\n"))?;
    }
    let found = scratch.join(format!("quorate-violation-{seed}.json"));
    let saved = root.join(SCHEDULES).join(format!("seed_{}.json", line.replace(" --", "_")));
    if !saved.exists() {
        fs::copy(found, &saved).with_context(|| format!("cannot save {}", saved.display()))?;
    }
    Ok(())
}

fn wasm_bench(workspace: &Workspace, progress: &mut Progress, seconds: u32) -> Result<()> {
    let node = tools::node()?;
    let package = js_package::release(workspace, progress, "release")?;
    let mut bench = Command::new(node);
    bench.arg(workspace.root().join("wasm/bench.mjs")).arg(seconds.to_string());
    command::run(bench.env("QUORATE_PACKAGE", package))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_violation_is_parsed_from_the_last_line_of_a_sweep() {
        let line = "17 seeds from 1: seed 17 broke one_reply, again with `quorate sim --seed 17 --seeds 1`; hash 0a";
        assert_eq!(violation(line), Some((17, "one_reply".into())));
        let line = "seed 107 broke an assertion, again with `quorate sim --seed 107 --seeds 1`";
        assert_eq!(violation(line), Some((107, "assertion".into())));
        assert_eq!(violation("1000 seeds from 1: every invariant held; hash 0a"), None);
    }

    #[test]
    fn a_failure_is_kept_once_with_its_first_schedule() {
        let root = tempfile::tempdir().expect("a directory");
        let root = root.path();
        fs::create_dir_all(root.join(SCHEDULES))
            .and_then(|()| fs::write(root.join(FAILED_SEEDS), "1\n"))
            .expect("written");
        let combined = &["--crdt", "--feed"][..];
        for (flags, schedule) in [(combined, "first"), (combined, "second"), (&[], "third")] {
            fs::write(root.join("quorate-violation-7.json"), schedule).expect("written");
            keep_failure(root, root, 7, flags).expect("kept");
        }
        let files = [FAILED_SEEDS, &format!("{SCHEDULES}/seed_7_crdt_feed.json"), &format!("{SCHEDULES}/seed_7.json")];
        assert_eq!(
            files.map(|name| fs::read_to_string(root.join(name)).expect(name)),
            ["1\n7 --crdt --feed\n7\n", "first", "third"]
        );
    }
}
