//! `cargo xtask test`: runs every check, some of them in the background. `--all` adds the exhaustive repetitions. Each
//! check can also run alone.
//!
//! A failed step does not stop the others. A step that cannot run on this machine is reported as skipped, and fails in
//! CI.

use std::process::{Command, ExitCode};

use anyhow::Result;
use clap::{Args, ValueEnum};

use crate::build::page::{self, Quality};
use crate::build::server;
use crate::check::background::{self, Background};
use crate::check::suites::{self, Depth};
use crate::check::{clients, cross, demo_test, deploy, generated_clients, lint, redis_failover, sim, trunk};
use crate::judge;
use crate::support::progress::{Outcome, Progress, again};
use crate::support::tools;
use crate::support::workspace::{Workspace, this_binary};

#[derive(Args)]
pub(crate) struct Options {
    /// Add the exhaustive repetitions: more seeds, every variant in the browser, rustdoc, other systems
    #[arg(long)]
    all: bool,

    /// Run a single step
    #[arg(long, value_name = "STEP")]
    only: Option<Step>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Step {
    /// Formatting with rustfmt
    Format,
    /// Repository structure, and xtask's own tests
    Tidy,
    /// Licences and sources of dependencies
    Deny,
    /// JavaScript and TypeScript lints
    Eslint,
    /// Lints and types of the Python client, and types of the TypeScript client
    ClientLints,
    /// Build of the server and of all native tests
    Build,
    /// Unit and property tests of all crates
    Unit,
    /// Integration tests of the core: whole clusters in the simulator, and the planted bugs
    Protocol,
    /// Fixed simulator seeds in every mode
    Sim,
    /// Build of the web UI
    Page,
    /// The simulator as WebAssembly, in Node
    Wasm,
    /// The server as real processes, and the data of every release
    Cluster,
    /// TypeScript and Python clients generated from the OpenAPI document, against a node
    Generated,
    /// The scenarios of the Python and TypeScript clients, and the recipes, against `quorate dev`
    Clients,
    /// Redis clients in cluster mode, while one of three nodes is killed
    Failover,
    /// The demo, run twice on the same data
    Demo,
    /// The playground from `cargo xtask serve` and `trunk serve`, in headless Chromium
    Serve,
    /// Validation of the Kubernetes, Prometheus and load balancer files in `deploy/`
    Deploy,
    /// The judge's rules, and real nodes killed, paused, partitioned and wiped under load for a minute
    Torture,
    /// Compiler and clippy lints
    Clippy,
    /// Documentation build and its links
    Doc,
    /// Type check for macOS and Windows
    Cross,
    /// The web UI, its components and the package in headless Chromium, served by a node and as static files
    Browser,
}

/// When a step runs. The background has the lowest priority, so its steps must not depend on the clock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// First, one after another.
    Preparation,
    /// In the background from the start. These steps share few artefacts with the tests.
    Lints,
    /// In the background, once the tests are built.
    Simulations,
    /// One after another, once the tests are built.
    Tests,
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<ExitCode> {
    let depth = if options.all { Depth::Exhaustive } else { Depth::Usual };
    match options.only {
        Some(step) => step.check(workspace, progress, depth),
        None => run_all(workspace, progress, depth)?,
    }
    Ok(progress.summary(|step| again(step) + if options.all { " --all" } else { "" }))
}

fn run_all(workspace: &Workspace, progress: &mut Progress, depth: Depth) -> Result<()> {
    // Two rustup processes must not run at once. A step that lacks its target reports that itself.
    let _ = tools::ensure_wasm_target(progress);
    if depth == Depth::Exhaustive {
        let _ = cross::install(progress);
    }
    let xtask = this_binary()?;
    let steps = |phase: Phase| {
        let all = Step::value_variants().iter().copied();
        all.filter(move |step| step.phase() == phase && step.depth() <= depth)
    };
    let command = |step: Step| {
        let mut command = background::nice(&xtask);
        command.args(["test", "--only", &step.name()]).args((depth == Depth::Exhaustive).then_some("--all"));
        (step.name(), command)
    };
    let lint = |step: Step| {
        let (name, mut command) = command(step);
        prepare_lint(workspace, &mut command);
        (name, command)
    };

    let mut background = vec![Background::start(steps(Phase::Lints).map(lint).collect())];
    steps(Phase::Preparation).for_each(|step| step.check(workspace, progress, depth));
    background.extend(steps(Phase::Simulations).map(|step| Background::start(vec![command(step)])));
    steps(Phase::Tests).for_each(|step| step.check(workspace, progress, depth));
    background.into_iter().for_each(|running| running.finish(progress));
    Ok(())
}

/// Gives a lint its own target directory, because Cargo locks one while it builds.
fn prepare_lint(workspace: &Workspace, command: &mut Command) {
    command.env("CARGO_TARGET_DIR", workspace.target().join("background")).env("CARGO_INCREMENTAL", "0");
    // Nothing is linked there, so the dependencies' C code is not needed.
    command.envs([("CC", "true"), ("AR", "true")]);
}

impl Step {
    fn check(self, workspace: &Workspace, progress: &mut Progress, depth: Depth) {
        progress.check(&self.name(), |progress| self.run(workspace, progress, depth));
    }

    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    const fn phase(self) -> Phase {
        match self {
            Self::Format | Self::Tidy | Self::Deny | Self::Eslint | Self::ClientLints | Self::Build => {
                Phase::Preparation
            }
            Self::Clippy | Self::Doc | Self::Cross => Phase::Lints,
            Self::Protocol | Self::Sim => Phase::Simulations,
            Self::Unit
            | Self::Page
            | Self::Wasm
            | Self::Cluster
            | Self::Generated
            | Self::Clients
            | Self::Failover
            | Self::Demo
            | Self::Serve
            | Self::Deploy
            | Self::Torture
            | Self::Browser => Phase::Tests,
        }
    }

    /// Returns the least depth that includes the step.
    const fn depth(self) -> Depth {
        match self {
            // They repeat the type check: for the documentation, and for other systems.
            Self::Doc | Self::Cross => Depth::Exhaustive,
            _ => Depth::Usual,
        }
    }

    fn run(self, workspace: &Workspace, progress: &mut Progress, depth: Depth) -> Result<Outcome> {
        match self {
            Self::Format => lint::format(workspace),
            Self::Tidy => lint::tidy(workspace),
            Self::Deny => lint::deny(workspace, progress),
            Self::Eslint => lint::eslint(workspace, progress),
            Self::ClientLints => clients::lint(workspace, progress),
            Self::Build => suites::build(workspace),
            Self::Unit => suites::native(workspace, server::UNITS, depth),
            Self::Protocol => suites::native(workspace, server::PROTOCOL, depth),
            Self::Sim => sim::slice(workspace, progress, depth),
            Self::Page => page::build(workspace, progress, Quality::Tested).map(|_| Outcome::Passed),
            Self::Wasm => suites::wasm(workspace, progress, depth),
            Self::Cluster => suites::cluster(workspace, progress, depth),
            Self::Generated => generated_clients::check(workspace, progress),
            Self::Clients => clients::check(workspace, progress),
            Self::Failover => redis_failover::check(workspace, progress),
            Self::Demo => demo_test::run(workspace, progress).map(|()| Outcome::Passed),
            Self::Serve => trunk::check_serve(workspace, progress),
            Self::Deploy => deploy::check(workspace, progress),
            Self::Torture => judge::check(workspace, progress),
            Self::Clippy => lint::clippy(workspace),
            Self::Doc => lint::doc(workspace),
            Self::Cross => cross::check(workspace, progress),
            Self::Browser => suites::browser(workspace, progress, depth),
        }
    }
}
