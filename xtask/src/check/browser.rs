//! Runs scripts from `web/tests` against the built web UI in the installed Chromium, to check performance budgets and
//! take screenshots. Each script reports its own results.

use std::process::Command;

use anyhow::Result;
use clap::Args;

use crate::build::page::Quality;
use crate::build::{page, server};
use crate::check::components;
use crate::pgo;
use crate::support::progress::Progress;
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

#[derive(Args)]
pub(crate) struct Screenshots {
    /// Output directory, relative to the repository root
    #[arg(long, default_value = "docs/page")]
    into: String,
}

/// Takes the manual's screenshots in both themes.
pub(crate) fn screenshots(workspace: &Workspace, progress: &mut Progress, options: &Screenshots) -> Result<()> {
    let into = workspace.root().join(&options.into);
    let mut script = script(workspace, progress, "screenshots.mjs")?;
    script.env("QUORATE_BINARY", server::for_tests(workspace, progress)?);
    command::run(script.arg(&into).env("QUORATE_PAGE", page::build(workspace, progress, Quality::Tested)?))?;
    progress.log(&format!("the screenshots are in {}", into.display()));
    Ok(())
}

/// Checks the web UI against its budgets, standalone and on real nodes. Fails if one is exceeded.
pub(crate) fn budgets(workspace: &Workspace, progress: &mut Progress) -> Result<()> {
    let components = components::fast(workspace)?;
    // This installs wasm-opt, which optimises the web UI that the server embeds.
    let mut script = script(workspace, progress, "budgets.mjs")?;
    script.arg(components).env("QUORATE_PAGE", Quality::Release.directory(workspace));
    command::run(script.env("QUORATE_BINARY", pgo::server(workspace, progress)?))
}

/// Installs the browser and the npm packages, and returns the command that runs a script.
fn script(workspace: &Workspace, progress: &mut Progress, name: &str) -> Result<Command> {
    let (node, chromium) = (tools::node()?, tools::chromium(progress)?);
    tools::ensure_npm_packages(workspace, progress)?;
    let mut script = Command::new(node);
    script.arg(workspace.browser_tests().join(name)).current_dir(workspace.root()).env("CHROMIUM", chromium);
    Ok(script)
}
