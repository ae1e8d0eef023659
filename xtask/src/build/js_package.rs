//! `cargo xtask package`: builds the simulator as a JavaScript package in `target/package`, with type declarations, a
//! README and demos. The same files work in web pages, Workers and Node. Nothing is published.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::build::wasm::Artifacts;
use crate::build::{bindings, page, small_std, wasm, wasm_opt};
use crate::support::progress::Progress;
use crate::support::tools;
use crate::support::workspace::Workspace;

/// The name of the module that `index.js` and `node.js` load.
const NAME: &str = "quorate";

/// Builds the package for distribution, and prints its location.
pub(crate) fn run(workspace: &Workspace, progress: &mut Progress) -> Result<()> {
    let package = release(workspace, progress, "web")?;
    if let Some(wasm_opt) = tools::wasm_opt(workspace) {
        wasm_opt::run(&wasm_opt, "3", &package.join(format!("{NAME}_bg.wasm")))?;
    }
    progress.log(&format!(
        "the package is in {0}: serve that directory, and open quorums.html or spacetime.html (npx http-server {0})",
        package.display()
    ));
    Ok(())
}

/// Builds the package with an optimising Cargo profile, and returns its directory.
pub(crate) fn release(workspace: &Workspace, progress: &mut Progress, profile: &str) -> Result<PathBuf> {
    tools::ensure_std_source(progress)?;
    let mut cargo = small_std::cargo(workspace)?;
    cargo.args(["build", "--package=quorate-wasm", "--lib", "--profile", profile]);
    assemble(workspace, &Artifacts::of(cargo)?)
}

/// Builds the package with the test profile, and returns its directory.
pub(crate) fn for_tests(workspace: &Workspace) -> Result<PathBuf> {
    assemble(workspace, &wasm::for_tests(workspace)?)
}

fn assemble(workspace: &Workspace, built: &Artifacts) -> Result<PathBuf> {
    let sources = workspace.root().join("wasm");
    let library = built.file(&sources.join("Cargo.toml"), "quorate_wasm")?;
    let out = workspace.target().join("package");
    bindings::make(&bindings::tool(workspace)?, &library, &out, NAME, bindings::PACKAGE)?;
    for file in page::list(&sources.join("package"))? {
        copy(&sources.join("package").join(&file), &out.join(&file))?;
    }
    copy(&sources.join("README.md"), &out.join("README.md"))?;
    Ok(out)
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::copy(from, to).with_context(|| format!("cannot copy {} to {}", from.display(), to.display()))?;
    Ok(())
}
