//! The clients for Python and TypeScript: their static checks, their shared scenarios, and the recipes of the manual.

use std::process::Command;

use anyhow::{Context as _, Result};

use crate::build::server;
use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

const PYTHON: &str = "native/client/python";
const TYPESCRIPT: &str = "native/client/typescript/quorate.ts";
const TESTS: &str = "native/tests/clients";

/// Runs ruff, mypy and tsc. ESLint has a step of its own.
pub(crate) fn lint(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    if let Err(missing) = tools::node().and_then(|_| tools::pip(progress)) {
        return tools::skip_or_fail(progress, &missing);
    }
    let ruff = tools::python_package(workspace, progress, "ruff", "0.17.9")?.join("bin/ruff");
    let rules = ["check", "--isolated", "--no-cache", "--line-length=130", "--select=E,F,W,B,I,UP,SIM", PYTHON, TESTS];
    command::run(Command::new(ruff).args(rules).current_dir(workspace.root()))?;
    let mypy = tools::python_package(workspace, progress, "mypy", "2.5.0")?;
    let mut python = Command::new("python3");
    python.args(["-m", "mypy", "--strict", PYTHON, "--cache-dir"]).arg(workspace.target().join("tmp/mypy"));
    command::run(python.env("PYTHONPATH", mypy).current_dir(workspace.root()))?;
    command::run(tsc(workspace, progress)?.arg("--noEmit")).map(|()| Outcome::Passed)
}

/// Runs the scenarios and the recipes against `quorate dev`.
pub(crate) fn check(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    if let Err(missing) = tools::node().and_then(|_| tools::pip(progress)) {
        return tools::skip_or_fail(progress, &missing);
    }
    let compiled = tempfile::tempdir()?;
    std::fs::write(compiled.path().join("package.json"), r#"{"type": "module"}"#)?;
    command::run(tsc(workspace, progress)?.arg("--outDir").arg(compiled.path()))?;
    let binary = server::for_tests(workspace, progress)?;
    let directory = binary.parent().context("the binary has no directory")?.to_owned();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths([directory].into_iter().chain(std::env::split_paths(&path)))?;
    let mut python = Command::new("python3");
    python.args(["-B", "-m", "unittest", "scenarios", "recipes"]).current_dir(workspace.root().join(TESTS));
    python.env("PATH", path).env("PYTHONPATH", workspace.root().join(PYTHON));
    command::run(python.env("COMPILED_CLIENT", compiled.path().join("quorate.js"))).map(|()| Outcome::Passed)
}

/// Returns the command that compiles the TypeScript client, with the strictest options that a user's project may have.
fn tsc(workspace: &Workspace, progress: &mut Progress) -> Result<Command> {
    let mut tsc = strict_tsc(workspace, progress)?;
    tsc.args(["--noUncheckedIndexedAccess", "--exactOptionalPropertyTypes", "--erasableSyntaxOnly", TYPESCRIPT]);
    Ok(tsc)
}

/// Returns the TypeScript compiler, in strict mode.
pub(super) fn strict_tsc(workspace: &Workspace, progress: &mut Progress) -> Result<Command> {
    tools::ensure_npm_packages(workspace, progress)?;
    let mut tsc = Command::new(tools::node()?);
    tsc.arg(workspace.browser_tests().join("node_modules/typescript/bin/tsc")).current_dir(workspace.root());
    tsc.args(["--strict", "--target", "es2022", "--module", "es2022"]);
    Ok(tsc)
}
