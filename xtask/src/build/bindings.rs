//! Generates the JavaScript bindings of a WebAssembly module with `xtask/bindgen`, which is built on first use.
//!
//! Optimisation is left to `wasm-opt`.

use std::env::consts::EXE_EXTENSION;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::support::workspace::Workspace;
use crate::support::{command, directory};

/// Flags for a module that a web page or a Worker loads. Trunk passes the same flags to the same tool.
pub(crate) const PAGE: &[&str] = &["--no-typescript"];
/// Flags for such a module if `wasm-opt` does not run. They strip function names, which make up at least half its size.
pub(crate) const STRIPPED: &[&str] = &["--no-typescript", "--no-demangle", "--remove-name-section"];
/// Flags for a test page, which calls each exported Rust function by name.
pub(crate) const TESTS: &[&str] = &["--no-typescript", "--tests"];
/// Flags for the package: like those for a web page, but with TypeScript declarations.
pub(crate) const PACKAGE: &[&str] = &[];

/// Builds the `wasm-bindgen` tool and returns its path.
pub(crate) fn tool(workspace: &Workspace) -> Result<PathBuf> {
    command::run(workspace.cargo().args(["build", "--quiet", "--package=xtask-bindgen"]))?;
    Ok(workspace.target().join("debug/bindgen").with_extension(EXE_EXTENSION))
}

/// Writes `NAME.js`, `NAME_bg.wasm` and their dependencies to `out`, which is emptied first.
pub(crate) fn make(tool: &Path, wasm: &Path, out: &Path, name: &str, flags: &[&str]) -> Result<()> {
    directory::remove(out)?;
    let mut bindgen = Command::new(tool);
    bindgen.args(["--target=web", "--out-name", name, "--out-dir"]).arg(out).args(flags).arg(wasm);
    command::run(&mut bindgen)
}
