//! Builds the release server with profile-guided optimisation (PGO): first an instrumented binary, which is profiled
//! under load, and then the optimised one.
//!
//! PGO costs one more build, and reduces the CPU time per operation by a quarter to a third.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::build::page::{self, Quality};
use crate::support::progress::Progress;
use crate::support::workspace::Workspace;
use crate::support::{command, directory, tools};
use crate::{bench, judge};

/// Builds the release server, with the web UI embedded, and returns its path.
pub(crate) fn server(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    server_for(workspace, progress, &tools::host()?)
}

/// Like [`server`], for any target whose binaries run on this machine.
pub(crate) fn server_for(workspace: &Workspace, progress: &mut Progress, target: &str) -> Result<PathBuf> {
    let page = page::build(workspace, progress, Quality::Release)?;
    tools::ensure_llvm_tools(progress)?;
    let directory = workspace.target().join("trained");
    let counts = directory.join("counts");
    let instrumented = progress.part("server, instrumented for PGO", |progress| {
        build(workspace, progress, target, &directory, &page, &format!("-Cprofile-generate={}", counts.display()))
    })?;
    let mut hasher = DefaultHasher::new();
    fs::read(&instrumented).with_context(|| format!("cannot read {}", instrumented.display()))?.hash(&mut hasher);
    // Cargo compares the profile's name, not its contents, so a new profile needs a new name.
    let profile = directory.join(format!("{:016x}.profdata", hasher.finish()));
    if !profile.exists() {
        progress.part("PGO training run", |progress| {
            directory::remove(&counts)?;
            bench::train_pgo(workspace, progress, &instrumented)?;
            judge::train_pgo(workspace, progress, &instrumented)?;
            simulate(&instrumented)?;
            let mut merge = Command::new(tools::profdata()?);
            command::run(merge.arg("merge").arg("--output").arg(&profile).arg(&counts))
        })?;
    }
    progress.part("server, optimised with PGO", |progress| {
        build(workspace, progress, target, &directory, &page, &format!("-Cprofile-use={}", profile.display()))
    })
}

/// Runs a few simulator seeds. Without profile data, the simulator's code would be optimised for size.
fn simulate(binary: &Path) -> Result<()> {
    for swarm in [None, Some("--strong")] {
        command::output(Command::new(binary).args(["sim", "--seed=1", "--seeds=6", "--threads=1"]).args(swarm))?;
    }
    Ok(())
}

/// Builds the server with these compiler flags. An explicit target keeps the flags from applying to build scripts.
fn build(
    workspace: &Workspace,
    progress: &mut Progress,
    target: &str,
    directory: &Path,
    page: &Path,
    flags: &str,
) -> Result<PathBuf> {
    let mut cargo = tools::cargo_auditable(workspace, progress)?;
    cargo.args(["build", "--release", "--package=quorate", "--bin=quorate", "--target", target]);
    cargo.env("CARGO_TARGET_DIR", directory).env("RUSTFLAGS", flags).env("QUORATE_PAGE_DIRECTORY", page);
    command::run(&mut cargo)?;
    Ok(directory.join(target).join("release/quorate"))
}
