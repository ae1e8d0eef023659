//! Builds the web UI's component tests into a page that runs them. This replaces `wasm-bindgen-test-runner`, and reuses
//! the bindings library and the browser of the other tests.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::build::bindings;
use crate::build::wasm::{self, Artifacts};
use crate::support::workspace::Workspace;

/// The document to which the tests write their results.
const DOCUMENT: &str = "<!doctype html><title>Components</title><pre id=\"output\"></pre>\n";

/// Builds the component tests with the test profile, and returns the page's directory.
pub(crate) fn for_tests(workspace: &Workspace) -> Result<PathBuf> {
    assemble(workspace, &wasm::for_tests(workspace)?)
}

/// Builds the component tests with the web UI's release profile, for measurements.
pub(crate) fn fast(workspace: &Workspace) -> Result<PathBuf> {
    let mut cargo = workspace.cargo();
    cargo.args(["build", "--profile=web", "--package=quorate-web", "--test=components"]);
    assemble(workspace, &Artifacts::of(cargo)?)
}

fn assemble(workspace: &Workspace, built: &Artifacts) -> Result<PathBuf> {
    let tests = built.file(&workspace.root().join("web/Cargo.toml"), "components")?;
    let out = workspace.target().join("components");
    bindings::make(&bindings::tool(workspace)?, &tests, &out, "components", bindings::TESTS)?;
    let document = out.join("index.html");
    fs::write(&document, DOCUMENT).with_context(|| format!("cannot write {}", document.display()))?;
    Ok(out)
}
