//! `cargo xtask sim`: runs an optimised simulator with any arguments of `quorate sim`. Also holds the short run for CI.
//!
//! This module only chooses seeds; the invariants are defined by the simulator.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use clap::Args;
use sha2::{Digest as _, Sha256};

use crate::progress::{Outcome, Progress};
use crate::workspace::Workspace;
use crate::{command, package, page, server, tools};

/// The number of seeds that CI runs for each kind of swarm: a minute and a half on two cores.
const SLICE: [(Option<&str>, u64); 5] =
    [(None, 60), (Some("--liveness"), 30), (Some("--reconfigure"), 12), (Some("--strong"), 60), (Some("--crdt"), 100)];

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

/// Runs some seeds of each kind of swarm. The seeds are derived from the core's sources. So a change to the core gets
/// new seeds, other changes are not blocked by failures they did not cause, and CI failures reproduce everywhere.
pub(crate) fn slice(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let binary = server::for_tests(workspace, progress)?;
    let mut first = first_seed(&workspace.root().join("core/src"))?;
    for (mode, count) in SLICE {
        let mut sim = Command::new(&binary);
        sim.args(["sim", "--seed", &first.to_string(), "--seeds", &count.to_string()]).args(mode);
        command::run(&mut sim)?;
        first += count;
    }
    Ok(Outcome::Passed)
}

/// Hashes the contents of a directory into a seed that is short enough to type.
fn first_seed(directory: &Path) -> Result<u64> {
    let mut digest = Sha256::new();
    for name in page::list(directory)? {
        let path = directory.join(&name);
        digest.update(name);
        digest.update(fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?);
    }
    let [a, b, c, d, ..]: [u8; 32] = digest.finalize().into();
    Ok(u32::from_be_bytes([a, b, c, d]).into())
}

fn wasm_bench(workspace: &Workspace, progress: &mut Progress, seconds: u32) -> Result<()> {
    let node = tools::node()?;
    let package = package::release(workspace, progress, "release")?;
    let mut bench = Command::new(node);
    bench.arg(workspace.root().join("wasm/bench.mjs")).arg(seconds.to_string());
    command::run(bench.env("QUORATE_PACKAGE", package))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_of_the_sources_has_its_own_seeds() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut seeds = Vec::new();
        for (name, text) in [("a.rs", "one"), ("a.rs", "two"), ("b.rs", "two"), ("b.rs", "")] {
            fs::write(directory.path().join(name), text).expect("written");
            seeds.push(first_seed(directory.path()).expect("read"));
            assert_eq!(seeds.last(), first_seed(directory.path()).ok().as_ref());
        }
        let count = seeds.len();
        seeds.sort_unstable();
        seeds.dedup();
        assert_eq!(seeds.len(), count);
    }
}
