//! Static checks: formatting, compiler and clippy lints, documentation, repository structure and dependencies.
//!
//! None of them modifies a file.

use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Result;

use crate::support::progress::{Outcome, Progress, again};
use crate::support::tools::Tool;
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

const CARGO_DENY: Tool<'_> = Tool { name: "cargo-deny", version: "0.19.0", whole: true };

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress) -> Result<ExitCode> {
    progress.check("format", |_| format(workspace));
    progress.check("clippy", |_| clippy(workspace));
    progress.check("doc", |_| doc(workspace));
    progress.check("tidy", |_| tidy(workspace));
    progress.check("deny", |progress| deny(workspace, progress));
    progress.check("eslint", |progress| eslint(workspace, progress));
    progress.check("client-lints", |progress| super::clients::lint(workspace, progress));
    Ok(progress.summary(again))
}

pub(crate) fn format(workspace: &Workspace) -> Result<Outcome> {
    cargo(workspace, &["fmt", "--all", "--check"])
}

/// Runs clippy on everything, including code that runs only as WebAssembly, which is compiled for lints on every
/// platform. Also checks the core without features, as the server's data plane could be built.
pub(crate) fn clippy(workspace: &Workspace) -> Result<Outcome> {
    let runs: [&[&str]; 2] = [&["--workspace", "--all-targets", "--all-features"], &["--package=quorate-core"]];
    for selection in runs {
        let mut arguments = vec!["clippy", "--quiet"];
        arguments.extend(selection);
        arguments.extend(["--", "--deny=warnings"]);
        cargo(workspace, &arguments)?;
    }
    Ok(Outcome::Passed)
}

/// Checks that the documentation builds and has no broken links.
pub(crate) fn doc(workspace: &Workspace) -> Result<Outcome> {
    let mut cargo = workspace.cargo();
    cargo
        .args(["doc", "--quiet", "--keep-going", "--workspace", "--all-features", "--no-deps"])
        .env("RUSTDOCFLAGS", "--deny=warnings");
    command::run(&mut cargo).map(|()| Outcome::Passed)
}

/// Runs xtask's own tests, which include the rules for the repository's structure (`xtask/tests/tidy/`).
pub(crate) fn tidy(workspace: &Workspace) -> Result<Outcome> {
    cargo(workspace, &["test", "--quiet", "--package=xtask"])
}

/// Checks licences, banned and duplicate crates, and crate sources (`deny.toml`).
pub(crate) fn deny(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    match CARGO_DENY.ensure(workspace, progress) {
        Ok(tool) => run_deny(workspace, &tool, &["check", "--hide-inclusion-graph", "licenses", "bans", "sources"]),
        Err(missing) => tools::skip_or_fail(progress, &missing),
    }
}

/// Checks the dependencies against the RustSec advisory database. It needs the network, so only a release runs it.
pub(crate) fn advisories(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let tool = CARGO_DENY.ensure(workspace, progress)?;
    match run_deny(workspace, &tool, &["fetch", "db"]) {
        Ok(_) => run_deny(workspace, &tool, &["check", "--hide-inclusion-graph", "advisories"]),
        Err(offline) => tools::skip_or_fail(progress, &offline),
    }
}

fn run_deny(workspace: &Workspace, tool: &Path, arguments: &[&str]) -> Result<Outcome> {
    command::run(Command::new(tool).args(arguments).current_dir(workspace.root())).map(|()| Outcome::Passed)
}

/// Lints the JavaScript of the web UI and the package, including their demos and tests, and the TypeScript client.
pub(crate) fn eslint(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let node = match tools::node() {
        Ok(node) => node,
        Err(missing) => return tools::skip_or_fail(progress, &missing),
    };
    tools::ensure_npm_packages(workspace, progress)?;
    let tests = workspace.browser_tests();
    let mut eslint = Command::new(node);
    eslint.arg(tests.join("node_modules/eslint/bin/eslint.js")).arg("--config").arg(tests.join("eslint.config.mjs"));
    command::run(
        eslint.args(["--max-warnings=0", "web", "wasm", "native/tests", "native/client"]).current_dir(workspace.root()),
    )
    .map(|()| Outcome::Passed)
}

fn cargo(workspace: &Workspace, arguments: &[&str]) -> Result<Outcome> {
    command::run(workspace.cargo().args(arguments)).map(|()| Outcome::Passed)
}
