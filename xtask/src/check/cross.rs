//! Type-checks what the manual offers on macOS and Windows. Nothing is linked or run.

use anyhow::Result;

use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

/// Each target with its packages. The playground is WebAssembly, so only the tools that build it run on the host.
const TARGETS: [(&str, &[&str]); 2] = [
    ("aarch64-apple-darwin", &["quorate", "xtask"]),
    ("x86_64-pc-windows-gnu", &["quorate-client", "xtask", "xtask-bindgen"]),
];

/// Installs the standard libraries of the targets.
pub(crate) fn install(progress: &mut Progress) -> Result<()> {
    TARGETS.iter().try_for_each(|(target, _)| tools::ensure_target(progress, target))
}

pub(crate) fn check(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    install(progress)?;
    for (target, packages) in TARGETS {
        let mut cargo = workspace.cargo();
        cargo
            .args(["check", "--quiet", "--no-default-features", "--target", target])
            .args(packages.iter().map(|name| format!("--package={name}")));
        // Without linking, the dependencies' C code is not needed, and neither is a cross-compiler.
        cargo.envs([("TARGET_CC", "true"), ("TARGET_AR", "true")]);
        command::run(&mut cargo)?;
    }
    Ok(Outcome::Passed)
}
