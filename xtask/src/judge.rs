//! `cargo xtask torture` and `cargo xtask soak`, the short torture test of CI, and the training run of PGO.
//!
//! This module only builds the binaries. The judge (`native/judge`) parses the options and does the rest.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use clap::Args;

use crate::build::server;
use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

/// One round with every fault. Of four nodes, one is not an owner of a key, so it forwards requests and takes hints.
const SHORT_RUN: [&str; 3] = ["--nodes=4", "--seed=1", "--for=1s"];

#[derive(Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Options {
    /// The options of the judge; `--help` lists them. Without `--binary`, the server is built from this repository
    #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
    arguments: Vec<String>,
}

/// Runs the judge in the mode `torture` or `soak`.
pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, mode: &str, options: &Options) -> Result<()> {
    let is_given = |flag| options.arguments.iter().any(|argument| argument.split('=').next() == Some(flag));
    let mut judge = judge(workspace, progress, mode)?;
    if !is_given("--help") && !is_given("-h") {
        if mode == "torture" {
            install_libfaketime(progress)?;
        }
        if !is_given("--binary") {
            judge.arg("--binary").arg(server::fast(workspace, progress)?);
        }
    }
    // Replace this process, so that the judge receives Ctrl-C and sets the exit code.
    Err(judge.args(&options.arguments).exec()).context("cannot start the judge")
}

/// Tests the judge's rules, and then the server for one round.
pub(crate) fn check(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    command::run(workspace.cargo().args(["test", "--quiet", "--profile=dev", "--package=quorate-judge"]))?;
    install_libfaketime(progress)?;
    if quorate_local::libfaketime().is_none() {
        return tools::skip_or_fail(progress, &anyhow::anyhow!("libfaketime is missing: install `faketime`"));
    }
    let binary = server::for_tests(workspace, progress)?;
    command::run(judge(workspace, progress, "torture")?.args(SHORT_RUN).arg("--binary").arg(binary))?;
    Ok(Outcome::Passed)
}

/// Runs the load of the soak test against an instrumented server.
pub(crate) fn train_pgo(workspace: &Workspace, progress: &mut Progress, binary: &Path) -> Result<()> {
    command::run(judge(workspace, progress, "train")?.arg("--binary").arg(binary))
}

pub(crate) fn install_libfaketime(progress: &mut Progress) -> Result<()> {
    if quorate_local::libfaketime().is_none() {
        tools::install_from_debian(progress, &["faketime"])?;
    }
    Ok(())
}

fn judge(workspace: &Workspace, progress: &mut Progress, mode: &str) -> Result<Command> {
    let mut judge = Command::new(build(workspace, progress)?);
    judge.args([mode, "--data"]).arg(workspace.target().join(mode));
    Ok(judge)
}

/// The clients mostly wait for the nodes, so they need no optimised build.
fn build(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("judge", |_| command::run(workspace.cargo().args(["build", "--package=quorate-judge"])))?;
    Ok(workspace.target().join("debug/quorate-judge"))
}
