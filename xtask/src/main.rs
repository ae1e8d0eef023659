//! Development and CI tasks for this repository: `cargo xtask COMMAND`.
//!
//! All automation lives here: CI and the README call nothing else. It is not part of the product, and the product does
//! not depend on it.

mod background;
mod bare;
mod bench;
mod bindings;
mod browser;
mod bugs;
mod cluster;
mod command;
mod components;
mod demo;
mod demo_test;
mod deploy;
mod directory;
mod failover;
mod fuzz;
mod generated;
mod image;
mod kubernetes;
mod lint;
mod package;
mod page;
mod progress;
mod redis_suite;
mod release;
mod server;
mod sim;
mod small;
mod soak;
mod test;
mod tools;
mod torture;
mod trained;
mod trunk;
mod usage;
mod wasm;
mod wasm_opt;
mod workspace;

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
    /// Build everything and run three local nodes until Ctrl-C
    Demo(demo::Options),
    /// Run the checks: lints, unit, property and cluster tests, WebAssembly, and the web UI in a browser
    Test(test::Options),
    /// Build the web UI, which unoptimised servers read from dist/
    Web(page::Options),
    /// Build the simulator as a JavaScript package, with demos, into target/package
    Package,
    /// Measure the web UI in a browser, and fail if it exceeds a budget
    Budgets,
    /// Take the screenshots of the README and the manual, in both themes
    Screenshots(browser::Screenshots),
    /// Check formatting, lints, repository structure and dependencies
    Lint,
    /// Build and run the simulator, with any arguments of `quorate sim`
    Sim(sim::Options),
    /// Benchmark three local release nodes against a bare quorum in the same run
    Bench(bench::Options),
    /// Kill, pause, partition and wipe real nodes under load, and check that the guarantees hold
    Torture(torture::Options),
    /// Run mixed load on real nodes for hours, and check that nothing is lost and resource use stays flat
    Soak(soak::Options),
    /// Run the tests of a Redis source tree against the strong port, and count the results
    RedisSuite(redis_suite::Options),
    /// Fuzz all untrusted input
    Fuzz(fuzz::Options),
    /// Plant each known bug in turn, check that it is found, and write core/tests/planted.md
    Bugs(bugs::Options),
    /// Serve the web UI on port 3000 for development, and rebuild it on every change
    Serve,
    /// Add the manual, as HTML, to a build of the web UI
    #[command(hide = true)]
    Manual(page::Manual),
    /// Build, test and package a release
    Release,
    /// Build a container image that podman, docker and skopeo can load
    Image(image::Options),
    /// Test the Kubernetes manifests without a cluster: first starts, scaling, an upgrade, lost volumes
    Kubernetes(kubernetes::Options),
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
    let workspace = Workspace::find()?;
    let mut progress = Progress::start();
    match task {
        Task::Demo(options) => demo::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::Test(options) => test::run(&workspace, &mut progress, &options),
        Task::Web(options) => page::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::Package => package::run(&workspace, &mut progress).map(|()| ExitCode::SUCCESS),
        Task::Budgets => browser::budgets(&workspace, &mut progress).map(|()| ExitCode::SUCCESS),
        Task::Screenshots(options) => {
            browser::screenshots(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS)
        }
        Task::Lint => lint::run(&workspace, &mut progress),
        Task::Sim(options) => sim::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::Bench(options) => {
            bench::run(&workspace, &mut progress, &options, |progress| trained::server(&workspace, progress))
                .map(|()| ExitCode::SUCCESS)
        }
        Task::Bugs(options) => bugs::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::Fuzz(options) => fuzz::run(&workspace, &mut progress, &options),
        Task::Torture(options) => torture::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::Soak(options) => soak::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::RedisSuite(options) => redis_suite::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::Serve => trunk::serve(&workspace, &mut progress).map(|()| ExitCode::SUCCESS),
        Task::Manual(options) => page::add_manual(&workspace, &options).map(|()| ExitCode::SUCCESS),
        Task::Release => release::run(&workspace, &mut progress),
        Task::Kubernetes(options) => kubernetes::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::Image(options) => image::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
    }
}
