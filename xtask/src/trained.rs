//! Builds the server as users get it: once to count under load which ways it takes, and once by these counts.
//!
//! An operation takes a quarter to a third less processor time than without, for one more build.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::page::{self, Quality};
use crate::progress::Progress;
use crate::workspace::Workspace;
use crate::{bench, command, tools};

/// Builds the server as users get it, with the page inside, and returns its path.
pub(crate) fn server(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    let page = page::build(workspace, progress, Quality::Release)?;
    tools::ensure_llvm_tools(progress)?;
    let directory = workspace.target().join("trained");
    let counts = directory.join("counts");
    let counting = progress.part("server, to count under load", |_| {
        build(workspace, &directory, &page, &format!("-Cprofile-generate={}", counts.display()))
    })?;
    let mut hasher = DefaultHasher::new();
    fs::read(&counting).with_context(|| format!("cannot read {}", counting.display()))?.hash(&mut hasher);
    // Cargo compares names, not contents: other counts need another name.
    let profile = directory.join(format!("{:016x}.profdata", hasher.finish()));
    if !profile.exists() {
        progress.part("server, under load", |progress| {
            if counts.exists() {
                fs::remove_dir_all(&counts).with_context(|| format!("cannot empty {}", counts.display()))?;
            }
            bench::exercise(workspace, progress, &counting)?;
            simulate(&counting)?;
            let mut merge = Command::new(tools::profdata()?);
            command::run(merge.arg("merge").arg("--output").arg(&profile).arg(&counts))
        })?;
    }
    progress.part("server, as users get it", |_| {
        build(workspace, &directory, &page, &format!("-Cprofile-use={}", profile.display()))
    })
}

/// Runs a few seeds of the simulated world. Without counts, its code would be optimised for size.
fn simulate(binary: &Path) -> Result<()> {
    for swarm in [None, Some("--strong")] {
        command::output(Command::new(binary).args(["sim", "--seed=1", "--seeds=6", "--threads=1"]).args(swarm))?;
    }
    Ok(())
}

/// Builds the server with these flags for the compiler. Naming the target keeps them from build scripts.
fn build(workspace: &Workspace, directory: &Path, page: &Path, flags: &str) -> Result<PathBuf> {
    let host = tools::host()?;
    let mut cargo = workspace.cargo();
    cargo.args(["build", "--release", "--package=quorate", "--bin=quorate", "--target", &host]);
    cargo.env("CARGO_TARGET_DIR", directory).env("RUSTFLAGS", flags).env("QUORATE_PAGE_DIRECTORY", page);
    command::run(&mut cargo)?;
    Ok(directory.join(host).join("release/quorate"))
}
