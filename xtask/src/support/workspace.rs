//! Locates the repository root and Cargo's target directory, and prepares Cargo commands.
//!
//! Nothing here modifies a file.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::support::command;

/// Returns the path of the running binary. The workspace's tests may rebuild and replace the file meanwhile, so this
/// uses /proc, with the process ID so that the path also works in other processes.
pub(crate) fn this_binary() -> Result<PathBuf> {
    let running = PathBuf::from(format!("/proc/{}/exe", std::process::id()));
    if running.exists() {
        return Ok(running);
    }
    env::current_exe().context("cannot locate the running binary")
}

/// The repository in which xtask was started.
#[derive(Debug)]
pub(crate) struct Workspace {
    root: PathBuf,
    target: PathBuf,
}

impl Workspace {
    /// Queries Cargo, so that `CARGO_TARGET_DIR` and configuration files are respected.
    pub(crate) fn find() -> Result<Self> {
        let mut metadata = cargo();
        metadata.args(["metadata", "--format-version=1", "--no-deps"]);
        let metadata: Value = serde_json::from_str(&command::output(&mut metadata)?)?;
        let path = |field: &str| {
            let path = metadata[field].as_str().map(PathBuf::from);
            path.with_context(|| format!("`cargo metadata` has no {field}"))
        };
        let root = path("workspace_root")?;
        let target = path("target_directory")?;
        Ok(Self { root, target })
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns Cargo's target directory, where all generated files belong.
    pub(crate) fn target(&self) -> &Path {
        &self.target
    }

    /// Returns the directory of the browser tests' npm package.
    pub(crate) fn browser_tests(&self) -> PathBuf {
        self.root.join("web/tests")
    }

    /// Returns a Cargo command that runs at the repository root.
    pub(crate) fn cargo(&self) -> Command {
        let mut cargo = cargo();
        cargo.current_dir(&self.root);
        cargo
    }

    /// Like [`Self::cargo`], for a build with the test profile.
    pub(crate) fn cargo_for_tests(&self) -> Command {
        let mut cargo = self.cargo();
        self.prepare_for_tests(&mut cargo);
        cargo
    }

    /// Makes a command, and any Cargo that it starts, share the build of the tests.
    pub(crate) fn prepare_for_tests(&self, command: &mut Command) {
        command.env("RUSTC_WORKSPACE_WRAPPER", self.root.join("xtask/rustc-for-tests"));
    }
}

/// Returns a command for the Cargo that runs xtask.
fn cargo() -> Command {
    without_package(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()).into())
}

/// Returns a command without Cargo's variables for this package, because build scripts that watch them would rerun every
/// time.
pub(crate) fn without_package(program: PathBuf) -> Command {
    let mut command = Command::new(program);
    for (name, _) in env::vars_os() {
        let name = name.to_string_lossy();
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&*name);
        }
    }
    command
}
