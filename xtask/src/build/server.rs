//! Builds the server in its variants: development, test, optimised and static.
//!
//! It does not start nodes.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::support::progress::Progress;
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

/// The features of all non-release builds. They are the same everywhere, because any other set would rebuild most of
/// the workspace.
pub(crate) const DEV_FEATURES: [&str; 2] = ["--no-default-features", "--features=quorate/planted"];
/// The packages that Cargo builds for tests, fixed for the same reason.
const TEST_PACKAGES: [&str; 6] = [
    "--workspace",
    "--exclude=xtask",
    "--exclude=xtask-bindgen",
    "--exclude=xtask-others",
    DEV_FEATURES[0],
    DEV_FEATURES[1],
];
/// The variable that holds the seed of the property tests.
const PROPERTY_SEED: &str = "PROPTEST_RNG_SEED";
/// The unit tests of all packages.
pub(crate) const UNITS: &[&str] = &["--lib"];
/// The core's integration tests.
pub(crate) const PROTOCOL: &[&str] = &["--test=protocol"];
/// The process tests, along with which the server is built.
pub(crate) const PROCESSES: &[&str] = &["--test=processes"];

/// Returns the `cargo test` command for some of these targets. All share one build.
pub(crate) fn tests(workspace: &Workspace, targets: &[&str]) -> Command {
    let mut cargo = workspace.cargo_for_tests();
    cargo.args(["test", "--no-fail-fast"]).args(TEST_PACKAGES).args(targets);
    // Fixed, like the simulator's seeds, so that a rerun cannot hide a failure.
    if env::var_os(PROPERTY_SEED).is_none() {
        cargo.env(PROPERTY_SEED, "1");
    }
    cargo
}

/// Builds the server as quickly as possible: unoptimised, and reading the web UI from `dist/`.
pub(crate) fn for_dev(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("server, not optimised", |_| {
        let mut cargo = workspace.cargo();
        // Users wait for the first build, which incremental compilation slows down.
        cargo.env("CARGO_INCREMENTAL", "0");
        command::run(cargo.args(["build", "--package=quorate", "--bin=quorate"]).args(DEV_FEATURES))
    })?;
    Ok(debug(workspace))
}

/// Builds the server that the process tests run, with a core that is fast enough to simulate minutes.
pub(crate) fn for_tests(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("server, test build", |_| command::run(tests(workspace, PROCESSES).arg("--no-run")))?;
    Ok(debug(workspace))
}

/// Builds an example of any package, reusing the test build.
pub(crate) fn example_for_tests(workspace: &Workspace, name: &str) -> Result<PathBuf> {
    let mut cargo = workspace.cargo_for_tests();
    command::run(cargo.args(["build", "--profile=test"]).args(TEST_PACKAGES).arg(format!("--example={name}")))?;
    Ok(workspace.target().join("debug/examples").join(name))
}

fn debug(workspace: &Workspace) -> PathBuf {
    workspace.target().join("debug/quorate")
}

/// Builds an optimised server without the web UI, in which bugs can be planted. It has its own directory, so that it is
/// not mistaken for a release.
pub(crate) fn fast(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("server, optimised", |_| {
        let mut cargo = workspace.cargo();
        command::run(
            cargo.args(["build", "--profile=planted", "--package=quorate", "--bin=quorate"]).args(DEV_FEATURES),
        )
    })?;
    Ok(workspace.target().join("planted/quorate"))
}

/// Builds a statically linked development server, for trial images.
pub(crate) fn static_for_dev(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    let target = tools::ensure_musl_target(progress)?;
    let mut cargo = tools::cargo_auditable(workspace, progress)?;
    cargo.args(["build", "--package=quorate", "--bin=quorate", "--target", &target]).args(DEV_FEATURES);
    progress.part("server, statically linked", |_| command::run(&mut cargo))?;
    Ok(workspace.target().join(target).join("debug/quorate"))
}

/// Builds an example of the server's package with the release profile, and without the web UI.
pub(crate) fn release_example(workspace: &Workspace, progress: &mut Progress, name: &str) -> Result<PathBuf> {
    progress.part(&format!("{name}, optimised"), |_| {
        let mut cargo = workspace.cargo();
        cargo.args(["build", "--release", "--package=quorate", "--example", name]);
        command::run(cargo.arg("--no-default-features"))
    })?;
    Ok(workspace.target().join("release/examples").join(name))
}

/// Builds the load generator for other stores.
pub(crate) fn other_stores_client(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("load generator for other stores", |_| {
        command::run(workspace.cargo().args(["build", "--release", "--package=xtask-others"]))
    })?;
    Ok(workspace.target().join("release/xtask-others"))
}

/// Returns the version that a server binary reports.
pub(crate) fn version(binary: &Path) -> Result<String> {
    let version = command::output(Command::new(binary).arg("--version"))?;
    version.split_whitespace().nth(1).map(str::to_owned).context("`quorate --version` printed no version")
}

/// Returns the given binary, or else the one that `build` produces.
pub(crate) fn given_or(given: Option<&PathBuf>, build: impl FnOnce() -> Result<PathBuf>) -> Result<PathBuf> {
    given.map_or_else(build, |binary| Ok(binary.clone()))
}
