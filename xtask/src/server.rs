//! Builds the server: soon, fast, or as users get it.
//!
//! Never starts it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::page::{self, Quality};
use crate::progress::Progress;
use crate::workspace::Workspace;
use crate::{command, tools};

/// Features of what is built to be tried. They are the same everywhere: each other choice would have most of it built anew.
pub(crate) const TRIED: [&str; 2] = ["--no-default-features", "--features=quorate/planted"];
/// The packages that Cargo builds for tests: always the same ones, for the same reason. The core's own tests are built by
/// themselves, for they are not optimised.
pub(crate) const TESTED: [&str; 7] = [
    "--workspace",
    "--exclude=xtask",
    "--exclude=xtask-bindgen",
    "--exclude=xtask-others",
    "--exclude=quorate-core",
    TRIED[0],
    TRIED[1],
];
/// The programs that tests run: the server, which comes with the tests of its processes, and what torments it.
pub(crate) const PROCESSES: [&str; 2] = ["--test=processes", "--example=torture"];

/// The server as soon as it can be had: unoptimised, with a page that it reads from `dist/`.
pub(crate) fn for_trial(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("server, not optimised", |_| {
        let mut cargo = workspace.cargo();
        // The first build is the one that people wait for, and incremental compilation slows it down.
        cargo.env("CARGO_INCREMENTAL", "0");
        command::run(cargo.args(["build", "--package=quorate", "--bin=quorate"]).args(TRIED))
    })?;
    Ok(debug(workspace))
}

/// The server that the tests of processes run, with a core that is fast enough for simulated minutes.
pub(crate) fn for_tests(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("server, as tested", |_| {
        command::run(workspace.cargo().args(["test", "--no-run"]).args(TESTED).args(PROCESSES))
    })?;
    Ok(debug(workspace))
}

/// An example of any package, built with what the tests have built.
pub(crate) fn example_for_tests(workspace: &Workspace, name: &str) -> Result<PathBuf> {
    let mut cargo = workspace.cargo();
    command::run(cargo.args(["build", "--profile=test"]).args(TESTED).arg(format!("--example={name}")))?;
    Ok(workspace.target().join("debug/examples").join(name))
}

fn debug(workspace: &Workspace) -> PathBuf {
    workspace.target().join("debug/quorate")
}

/// A fast server without the page, in which bugs can be put on purpose. It has a directory of its own, so that nobody takes it for
/// a release.
pub(crate) fn fast(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("server, optimised", |_| {
        let mut cargo = workspace.cargo();
        command::run(cargo.args(["build", "--profile=planted", "--package=quorate", "--bin=quorate"]).args(TRIED))
    })?;
    Ok(workspace.target().join("planted/quorate"))
}

/// The server as a program that needs no library, for images: as users get it, or for a trial as soon as it can be had.
pub(crate) fn standalone(workspace: &Workspace, progress: &mut Progress, is_trial: bool) -> Result<PathBuf> {
    let target = tools::ensure_standalone_target(progress)?;
    let mut cargo = workspace.cargo();
    cargo.args(["build", "--package=quorate", "--bin=quorate", "--target", &target]);
    if is_trial {
        cargo.args(TRIED);
    } else {
        if tools::node().is_ok() {
            // They bring wasm-opt, without which the page is larger.
            tools::ensure_npm_packages(workspace, progress)?;
        }
        let page = page::build(workspace, progress, Quality::Release)?;
        cargo.arg("--release").env("QUORATE_PAGE_DIRECTORY", page);
    }
    progress.part("server without libraries", |_| command::run(&mut cargo))?;
    let profile = if is_trial { "debug" } else { "release" };
    Ok(workspace.target().join(target).join(profile).join("quorate"))
}

/// An example of the server's package, optimised as a release is.
pub(crate) fn release_example(workspace: &Workspace, progress: &mut Progress, name: &str) -> Result<PathBuf> {
    let mut page = Quality::Release.directory(workspace);
    if !page.exists() {
        // The package holds the page, though the example does not.
        page = page::build(workspace, progress, Quality::Release)?;
    }
    progress.part(&format!("{name}, optimised"), |_| {
        let mut cargo = workspace.cargo();
        cargo.args(["build", "--release", "--package=quorate", "--example", name]);
        command::run(cargo.env("QUORATE_PAGE_DIRECTORY", page))
    })?;
    Ok(workspace.target().join("release/examples").join(name))
}

/// The program that puts other stores under load.
pub(crate) fn load_of_others(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("load for other stores", |_| {
        command::run(workspace.cargo().args(["build", "--release", "--package=xtask-others"]))
    })?;
    Ok(workspace.target().join("release/xtask-others"))
}

/// The version that a built server names.
pub(crate) fn version(binary: &Path) -> Result<String> {
    let version = command::output(Command::new(binary).arg("--version"))?;
    version.split_whitespace().nth(1).map(str::to_owned).context("`quorate --version` names none")
}

/// The binary that was given, or else the one that `build` makes.
pub(crate) fn given_or(given: Option<&PathBuf>, build: impl FnOnce() -> Result<PathBuf>) -> Result<PathBuf> {
    given.map_or_else(build, |binary| Ok(binary.clone()))
}
