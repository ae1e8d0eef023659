//! Generates TypeScript and Python clients from a node's `/openapi.json` with the usual generators, and runs the programs
//! in `native/tests/generated` with them against that node.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_local::{Ports, Process, http, poll};

use crate::build::server;
use crate::support::progress::{Outcome, Progress};
use crate::support::tools;
use crate::support::workspace::Workspace;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The programs, relative to the workspace.
const PROGRAMS: &str = "native/tests/generated";

/// Finds Node and Java, and checks that pip is there.
fn programs(progress: &mut Progress) -> Result<(PathBuf, PathBuf)> {
    let node = tools::node()?;
    let java = tools::from_debian(progress, "java", "default-jre-headless")?;
    tools::pip(progress)?;
    Ok((node, java))
}

pub(crate) fn check(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let (node, java) = match programs(progress) {
        Ok(found) => found,
        Err(missing) => return tools::skip_or_fail(progress, &missing),
    };
    tools::ensure_npm_packages(workspace, progress)?;
    let generator = tools::python_package(workspace, progress, "openapi-generator-cli", "7.26.0")?;
    let python_generator = tools::python_package(workspace, progress, "openapi-python-client", "0.29.1")?;
    let temporary = tempfile::tempdir()?;
    let directory = temporary.path();
    let (_server, url) = start(&server::for_tests(workspace, progress)?, directory)?;
    for program in ["typescript.js", "python.py"] {
        fs::copy(workspace.root().join(PROGRAMS).join(program), directory.join(program))?;
    }
    let run = |command: &mut Command, arguments: &str| {
        let command = command.args(arguments.split(' ')).current_dir(directory);
        // The generators print hundreds of lines, which matter only after a failure.
        let output = command.env("PYTHONPATH", &python_generator).output()?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        ensure!(output.status.success(), "`{arguments}` failed:\n{text}");
        Ok(())
    };

    let jar = generator.join("openapi_generator_cli/openapi-generator.jar");
    run(Command::new(java).arg("-jar").arg(jar), "generate -g typescript-fetch -i openapi.json -o typescript")?;
    let tsc = workspace.browser_tests().join("node_modules/typescript/bin/tsc");
    let compile = "--strict --allowJs --checkJs --target es2022 --module commonjs --outDir out typescript.js";
    run(Command::new(&node).arg(tsc), compile)?;
    run(&mut Command::new(&node), &format!("-e require('./out/typescript.js').run('{url}')"))?;

    fs::write(directory.join("options.json"), r#"{"post_hooks": []}"#)?;
    let generate =
        "generate --path openapi.json --config options.json --meta none --output-path quorate --fail-on-warning";
    run(Command::new("python3").args(["-m", "openapi_python_client"]), generate)?;
    run(Command::new("python3").arg("python.py"), &url).map(|()| Outcome::Passed)
}

/// Starts a node and saves its `openapi.json`. Its revisions exceed 32 bits, so that a client that rounds them fails.
fn start(binary: &Path, directory: &Path) -> Result<(Process, String)> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, Ports::XTASK.take(1)?));
    let mut serve = quorate_local::serve(binary, "node", address.port(), &directory.join("data"), &[""; 0]);
    let process = Process::spawn_logged(&mut serve, &directory.join("log"))?;
    let advance = || http::send_json(address, "POST /api/v1/strong/advance?beyond=4294967296", &[], None, TIMEOUT).ok();
    poll(TIMEOUT, Duration::from_millis(50), advance).with_context(|| {
        format!("the node serves no strong keys:\n{}", quorate_local::log_tail(&directory.join("log")))
    })?;
    fs::write(directory.join("openapi.json"), http::get_json(address, "/openapi.json", TIMEOUT)?.to_string())?;
    Ok((process, format!("http://{address}")))
}
