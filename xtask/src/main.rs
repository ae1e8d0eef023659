//! Development and CI tasks for this repository: `cargo xtask COMMAND`.
//!
//! All automation lives here: CI and the README call nothing else. The product does not link to it, but a release
//! build runs it to build the embedded web UI.

#![cfg_attr(not(unix), allow(dead_code, reason = "the tasks that run nodes use the rest"))]

mod build;
mod serve;
mod support;

// These run nodes, which need Unix.
#[cfg(unix)]
mod bench;
#[cfg(unix)]
mod check;
#[cfg(unix)]
mod demo;
#[cfg(unix)]
mod image;
#[cfg(unix)]
mod judge;
#[cfg(unix)]
mod node_tasks;
#[cfg(unix)]
mod pgo;
#[cfg(unix)]
mod release;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};

use crate::support::progress::Progress;
use crate::support::workspace::Workspace;

#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", about = "Builds, checks and runs Quorate")]
struct Arguments {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Serve the playground on port 3000, and rebuild it on every change
    Serve(serve::Options),
    /// Build the web UI, which unoptimised servers read from dist/
    Web(build::page::Options),
    /// Build the playground and the manual as a static site, into target/site
    Site,
    /// Build the simulator as a JavaScript package, with demos, into target/package
    Package,
    /// Add the manual, as HTML, to a build of the web UI
    #[command(hide = true)]
    Manual(build::page::Manual),
    #[cfg(unix)]
    #[command(flatten)]
    Nodes(node_tasks::Task),
    #[cfg(not(unix))]
    #[command(external_subcommand)]
    Nodes(Vec<String>),
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match run(arguments.command) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(task: Task) -> Result<ExitCode> {
    let (workspace, progress) = (&Workspace::find()?, &mut Progress::start());
    match task {
        Task::Serve(options) => serve::run(workspace, progress, &options),
        Task::Web(options) => build::page::run(workspace, progress, &options),
        Task::Site => build::page::site(workspace, progress),
        Task::Package => build::js_package::run(workspace, progress),
        Task::Manual(options) => build::page::add_manual(workspace, &options),
        #[cfg(unix)]
        Task::Nodes(task) => return node_tasks::run(workspace, progress, task),
        #[cfg(not(unix))]
        Task::Nodes(words) => anyhow::bail!(
            "there is no task `{}` on Windows: the server needs WSL, and `cargo xtask serve` runs the playground",
            words[0]
        ),
    }?;
    Ok(ExitCode::SUCCESS)
}
