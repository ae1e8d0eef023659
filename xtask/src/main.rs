//! Development and CI tasks for this repository: `cargo xtask COMMAND`.
//!
//! All automation lives here: CI and the README call nothing else. The product does not link to it, but a release
//! build runs it to build the embedded web UI.

#![cfg_attr(not(unix), allow(dead_code, reason = "the tasks that run nodes use the rest"))]

mod bindings;
mod command;
mod directory;
mod package;
mod page;
mod progress;
mod serve;
mod small;
mod tools;
mod wasm;
mod wasm_opt;
mod workspace;

// These run nodes, which need Unix.
#[cfg(unix)]
mod background;
#[cfg(unix)]
mod bare;
#[cfg(unix)]
mod bench;
#[cfg(unix)]
mod browser;
#[cfg(unix)]
mod bugs;
#[cfg(unix)]
mod cluster;
#[cfg(unix)]
mod components;
#[cfg(unix)]
mod cross;
#[cfg(unix)]
mod demo;
#[cfg(unix)]
mod demo_test;
#[cfg(unix)]
mod deploy;
#[cfg(unix)]
mod failover;
#[cfg(unix)]
mod fuzz;
#[cfg(unix)]
mod generated;
#[cfg(unix)]
mod image;
#[cfg(unix)]
mod kubernetes;
#[cfg(unix)]
mod lint;
#[cfg(unix)]
mod node_tasks;
#[cfg(unix)]
mod process_group;
#[cfg(unix)]
mod redis_suite;
#[cfg(unix)]
mod release;
#[cfg(unix)]
mod server;
#[cfg(unix)]
mod sim;
#[cfg(unix)]
mod soak;
#[cfg(unix)]
mod test;
#[cfg(unix)]
mod torture;
#[cfg(unix)]
mod trained;
#[cfg(unix)]
mod trunk;
#[cfg(unix)]
mod usage;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};

use crate::progress::Progress;
use crate::workspace::Workspace;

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
    Web(page::Options),
    /// Build the playground and the manual as a static site, into target/site
    Site,
    /// Build the simulator as a JavaScript package, with demos, into target/package
    Package,
    /// Add the manual, as HTML, to a build of the web UI
    #[command(hide = true)]
    Manual(page::Manual),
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
        Task::Web(options) => page::run(workspace, progress, &options),
        Task::Site => page::site(workspace, progress),
        Task::Package => package::run(workspace, progress),
        Task::Manual(options) => page::add_manual(workspace, &options),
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
