//! `cargo xtask sim`: the simulated world, optimised, run with any arguments of `quorate sim`; and the slice
//! of it that CI runs.
//!
//! Never chooses what a run must hold; it only chooses seeds.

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

/// What CI runs of each kind of swarm: a minute and a half on two cores.
const SLICE: [(Option<&str>, u64); 4] =
    [(None, 60), (Some("--liveness"), 30), (Some("--reconfigure"), 12), (Some("--strong"), 60)];

#[derive(Args)]
pub(crate) struct Options {
    /// Measure the simulated world as WebAssembly, in Node, for so many simulated seconds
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
    // It takes the place of this program, so that Ctrl-C is its own and so is its exit code.
    let error = Command::new(binary).arg("sim").args(&options.arguments).exec();
    Err(error).context("cannot start quorate sim")
}

/// Some seeds of each kind of swarm. Each version of the core has its own, so that a change of it meets new ones, no other
/// change is held up by what it has not done, and what CI finds is found again everywhere.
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

/// A number that is short enough to be typed, from everything in a directory.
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
