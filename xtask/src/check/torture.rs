//! `cargo xtask torture`: kills, pauses, partitions and wipes real nodes under load, and checks the clients' history
//! with the simulator's oracle (`native/examples/torture`). Also holds the one-minute run for CI.
//!
//! This module only builds the binaries and passes the options on.

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use clap::Args;

use crate::build::server;
use crate::support::command;
use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;

#[derive(Args)]
pub(crate) struct Options {
    /// Total duration of the test [default: 10m]
    #[arg(long = "for", value_name = "DURATION")]
    length: Option<String>,
    /// Number of nodes, 3 to 9 [default: 3 for half of the time, then 5]
    #[arg(long, value_name = "N")]
    nodes: Option<u8>,
    /// Number of clients [default: 32]
    #[arg(long, value_name = "N")]
    clients: Option<u64>,
    /// Seed for faults and operations [default: the current time]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The binary to test [default: build it from this repository]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// An older binary: the nodes start with it, and are upgraded, rolled back and upgraded again under load
    #[arg(long, value_name = "PATH")]
    older: Option<PathBuf>,
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    // Replace this process, so that the test receives Ctrl-C and sets the exit code.
    let error = prepare(workspace, progress, options)?.exec();
    Err(error).context("cannot start the torture test")
}

/// Runs for one minute with a fixed seed.
pub(crate) fn slice(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let (length, binary) = (Some("1m".to_owned()), Some(server::for_tests(workspace, progress)?));
    let options = Options { length, nodes: None, clients: None, seed: Some(1), binary, older: None };
    command::run(&mut prepare(workspace, progress, &options)?).map(|()| Outcome::Passed)
}

/// Builds the binaries and returns the command to run.
fn prepare(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<Command> {
    let binary = server::given_or(options.binary.as_ref(), || server::fast(workspace, progress))?;
    // The clients mostly wait for the nodes, so they need no optimised build.
    let mut torture = Command::new(server::example_for_tests(workspace, "torture")?);
    torture.arg("--binary").arg(binary).arg("--data").arg(workspace.target().join("torture"));
    let numbers = [("--nodes", options.nodes.map(u64::from)), ("--clients", options.clients), ("--seed", options.seed)];
    for (flag, number) in numbers {
        if let Some(number) = number {
            torture.args([flag, &number.to_string()]);
        }
    }
    if let Some(length) = &options.length {
        torture.args(["--for", length]);
    }
    if let Some(older) = &options.older {
        torture.arg("--older").arg(older);
    }
    Ok(torture)
}
