//! Checks that the playground loads in a browser from `trunk serve`, from its substitute `cargo xtask serve`, and from the
//! output of `trunk build --release`.
//!
//! `Trunk.toml` directs the output to `target/trunk`, because servers read `dist/`.

use std::ffi::OsStr;
use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use quorate_local::{Ports, poll};

use crate::build::{bindings, small_std};
use crate::support::process_group::Group;
use crate::support::progress::{Outcome, Progress};
use crate::support::tools::Tool;
use crate::support::workspace::{Workspace, this_binary};
use crate::support::{command, directory, tools};

/// Later versions need a newer compiler. Its default features download tools, which [`trunk`] provides instead.
const TRUNK: Tool<'_> = Tool { name: "trunk", version: "0.21.14", whole: false };
/// The first build may have to compile everything.
const SERVE_TIMEOUT: Duration = Duration::from_secs(1_200);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Checks both development servers, with the profile that the other tests have built.
pub(crate) fn check_serve(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    if let Err(missing) = tools::node().and_then(|_| tools::chromium(progress)) {
        return tools::skip_or_fail(progress, &missing);
    }
    tools::ensure_npm_packages(workspace, progress)?;
    load_from(workspace, progress, Command::new(this_binary()?).args(["serve", "--tested"]))?;
    let mut trunk = trunk(workspace, progress)?;
    workspace.prepare_for_tests(&mut trunk);
    load_from(workspace, progress, trunk.args(["serve", "--cargo-profile=test"]))?;
    ensure!(workspace.root().join("target/trunk/manual/index.html").is_file(), "Trunk's hook did not add the manual");
    Ok(Outcome::Passed)
}

/// Checks the output of `trunk build --release`.
pub(crate) fn check_release(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let mut trunk = trunk(workspace, progress)?;
    small_std::prepare(workspace, &mut trunk)?;
    command::run(trunk.args(["build", "--release"]))?;
    load(workspace, progress, workspace.root().join("target/trunk").as_os_str())?;
    Ok(Outcome::Passed)
}

/// Installs Trunk, and returns a command that finds `wasm-bindgen` and `wasm-opt` without a download.
fn trunk(workspace: &Workspace, progress: &mut Progress) -> Result<Command> {
    // After a failed build, Trunk would serve the earlier one.
    directory::remove(&workspace.root().join("target/trunk"))?;
    let bin = workspace.target().join("tools/bin");
    directory::create(&bin)?;
    fs::copy(bindings::tool(workspace)?, bin.join("wasm-bindgen")).context("cannot install wasm-bindgen")?;
    let (path, npm) = (tools::path_with(&bin)?, workspace.browser_tests().join("node_modules/.bin"));
    let mut trunk = crate::support::workspace::without_package(TRUNK.ensure(workspace, progress)?);
    trunk.current_dir(workspace.root()).env("PATH", env::join_paths(env::split_paths(&path).chain([npm]))?);
    // Share the target directory, so that Trunk reuses what Cargo has already built.
    trunk.env("CARGO_TARGET_DIR", workspace.target()).env("TRUNK_SKIP_VERSION_CHECK", "true");
    // Trunk treats the mere presence of this common variable as an error.
    trunk.env_remove("NO_COLOR");
    Ok(trunk)
}

/// Starts a server on a free port, and loads its page. Both servers listen only after their first build.
fn load_from(workspace: &Workspace, progress: &mut Progress, server: &mut Command) -> Result<()> {
    let port = Ports::XTASK.take(1)?;
    let mut running = Group::start(server.arg(format!("--port={port}")))?;
    let listens = poll(SERVE_TIMEOUT, POLL_INTERVAL, || match running.ended() {
        Ok(None) => TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok().then_some(true),
        _ => Some(false),
    });
    ensure!(listens == Some(true), "`{}` has exited, or does not listen", command::line(server));
    load(workspace, progress, format!("http://127.0.0.1:{port}/").as_ref())
}

/// Loads a page in Chromium, from a URL or a directory.
fn load(workspace: &Workspace, progress: &mut Progress, page: &OsStr) -> Result<()> {
    let mut load = Command::new(tools::node()?);
    load.arg(workspace.browser_tests().join("load.mjs")).arg(page).env("CHROMIUM", tools::chromium(progress)?);
    command::run(&mut load)
}
