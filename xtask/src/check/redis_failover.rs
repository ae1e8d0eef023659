//! Runs `native/tests/failover`, which kills nodes under real Redis clients in cluster mode.

use std::process::Command;

use anyhow::Result;
use quorate_local::Ports;

use crate::build::server;
use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

/// The test, relative to the workspace.
const PROGRAM: &str = "native/tests/failover/failover.py";
/// Three nodes, each with a port for HTTP and two for the Redis protocol.
const PORTS: u16 = 18;

pub(crate) fn check(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    if let Err(missing) = tools::node().and_then(|_| tools::pip(progress)) {
        return tools::skip_or_fail(progress, &missing);
    }
    tools::ensure_npm_packages(workspace, progress)?;
    let redis_py = tools::python_package(workspace, progress, "redis", "8.2.1")?;
    let binary = server::for_tests(workspace, progress)?;
    let mut test = Command::new("python3");
    test.arg(workspace.root().join(PROGRAM)).arg(binary).arg(Ports::XTASK.take(PORTS)?.to_string());
    test.env("PYTHONPATH", redis_py).env("NODE_PATH", workspace.browser_tests().join("node_modules"));
    command::run(&mut test).map(|()| Outcome::Passed)
}
