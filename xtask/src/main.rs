//! Everything that a person or CI runs on this repository, as one program: `cargo xtask COMMAND`.
//!
//! It is the only place of automation: CI and the README call nothing else. It is never part of the product, and the
//! product never depends on it.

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
mod deploy;
mod fuzz;
mod http;
mod image;
mod kubernetes;
mod lint;
mod package;
mod page;
mod progress;
mod rehearsal;
mod release;
mod server;
mod sim;
mod small;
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
    /// Build everything and run three real nodes on this machine, until Ctrl-C
    Demo(demo::Options),
    /// Run every check: lints, unit, property and cluster tests, WebAssembly, the page in a browser
    Test(test::Options),
    /// Build the page, which unoptimised servers read from dist/
    Web(page::Options),
    /// Build the simulated cluster as a package for JavaScript, with demos, into target/package
    Package,
    /// Measure the page in a browser, and fail where it exceeds a budget
    Budgets,
    /// Write down what a first visit to the page calls: a release loads that first
    FirstVisit,
    /// Take a picture of every view of the page in both themes, for the documentation
    Screenshots(browser::Screenshots),
    /// Check format, lints, the shape of the code and its dependencies
    Lint,
    /// Build and run the simulated world, with any arguments of `quorate sim`
    Sim(sim::Options),
    /// Measure three release nodes on this machine, beside a bare quorum in the same run
    Bench(bench::Options),
    /// Kill, pause, cut off and wipe real nodes under clients, and check that nothing promised is lost
    Torture(torture::Options),
    /// Feed everything that comes from outside with what a fuzzer makes up
    Fuzz(fuzz::Options),
    /// Plant each known bug in turn, see it found, and write core/tests/planted.md
    Bugs(bugs::Options),
    /// Work on the page: serve it on port 3000, and build it anew at each change
    Serve,
    /// Build what users install, try it, and put it into an archive
    Release,
    /// Build a container image, which podman, docker and skopeo load
    Image(image::Options),
    /// Rehearse the manifests for Kubernetes without a cluster: first starts, growth, an upgrade, lost volumes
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
        Task::FirstVisit => page::first_visit::write_lists(&workspace, &mut progress).map(|()| ExitCode::SUCCESS),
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
        Task::Serve => trunk::serve(&workspace, &mut progress).map(|()| ExitCode::SUCCESS),
        Task::Release => release::run(&workspace, &mut progress),
        Task::Kubernetes(options) => kubernetes::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
        Task::Image(options) => image::run(&workspace, &mut progress, &options).map(|()| ExitCode::SUCCESS),
    }
}
