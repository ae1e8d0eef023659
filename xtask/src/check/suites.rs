//! Runs the test suites: those of Cargo, and those of Node for WebAssembly and the browser. It installs what they need.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::build::page::Quality;
use crate::build::server::{PROCESSES, PROTOCOL, UNITS};
use crate::build::{js_package, page, server};
use crate::check::{components, panics};
use crate::judge;
use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

/// How often the tests repeat a check with other seeds, sizes or variants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Depth {
    Usual,
    Exhaustive,
}

impl Depth {
    /// Tells a suite the depth.
    fn pass(self, tests: &mut Command) -> &mut Command {
        match self {
            Self::Usual => tests.env_remove("EXHAUSTIVE_TESTS"),
            Self::Exhaustive => tests.env("EXHAUSTIVE_TESTS", "1"),
        }
    }
}

/// Builds all native tests in one call, which keeps every core busy.
pub(crate) fn build(workspace: &Workspace) -> Result<Outcome> {
    let targets = [UNITS, PROTOCOL, PROCESSES].concat();
    command::run(server::tests(workspace, &targets).arg("--no-run")).map(|()| Outcome::Passed)
}

/// Runs native tests that need no other program.
pub(crate) fn native(workspace: &Workspace, targets: &[&str], depth: Depth) -> Result<Outcome> {
    panics::run(depth.pass(&mut server::tests(workspace, targets))).map(|()| Outcome::Passed)
}

/// The programs that process tests run, each with its Debian package. In CI a test fails without its program.
const PROCESS_TEST_TOOLS: [(&str, &str); 7] = [
    ("curl", "curl"),
    ("strace", "strace"),
    ("systemd-analyze", "systemd"),
    ("haproxy", "haproxy"),
    ("nginx", "nginx-light"),
    ("/usr/lib/nginx/modules/ngx_stream_module.so", "libnginx-mod-stream"),
    ("redis-server", "redis-server"),
];

/// Runs the process tests.
pub(crate) fn cluster(workspace: &Workspace, progress: &mut Progress, depth: Depth) -> Result<Outcome> {
    let missing = PROCESS_TEST_TOOLS.into_iter().filter(|(program, _)| tools::on_path(program).is_none());
    let packages: Vec<&str> = missing.map(|(_, package)| package).collect();
    if !packages.is_empty() {
        tools::install_from_debian(progress, &packages)?;
    }
    judge::install_libfaketime(progress)?;
    let mut tests = server::tests(workspace, PROCESSES);
    depth.pass(&mut tests).envs(counterparts(workspace, progress)?);
    // Nodes mostly wait for each other, so one test per core would leave the CPUs half idle.
    tests.arg("--").arg(format!("--test-threads={}", 2 * thread::available_parallelism()?.get()));
    run_noting_skips(progress, &mut tests, panics::run)
}

/// Runs tests, and adds those that could not run to the summary. Each writes its name, a tab and the reason to a file,
/// because a test harness hides such output.
fn run_noting_skips(
    progress: &mut Progress,
    tests: &mut Command,
    run: fn(&mut Command) -> Result<()>,
) -> Result<Outcome> {
    let skipped = tempfile::NamedTempFile::new()?;
    run(tests.env("SKIPPED_TESTS", skipped.path()))?;
    for (test, reason) in fs::read_to_string(&skipped)?.lines().filter_map(|line| line.split_once('\t')) {
        progress.note(test, Outcome::Skipped(reason.to_owned()), Duration::ZERO);
    }
    Ok(Outcome::Passed)
}

/// Installs the real counterparts of the integrations where possible, and returns the variables that lead to them.
fn counterparts(workspace: &Workspace, progress: &mut Progress) -> Result<Vec<(&'static str, OsString)>> {
    let mut path: Vec<_> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    for program in ["consul", "etcd"] {
        path.extend(tools::from_conda(workspace, progress, program)?.and_then(|file| Some(file.parent()?.to_owned())));
    }
    let mut modules = Vec::new();
    for (name, version) in [("pyjwt[crypto]", "2.15.1"), ("opentelemetry-proto", "1.46.2")] {
        match tools::python_package(workspace, progress, name, version) {
            Ok(directory) => modules.push(directory),
            Err(error) => progress.log(&format!("{error:#}")),
        }
    }
    Ok(vec![("PATH", env::join_paths(path)?), ("PYTHONPATH", env::join_paths(modules)?)])
}

/// Runs the tests of the JavaScript package in Node.
pub(crate) fn wasm(workspace: &Workspace, progress: &mut Progress, depth: Depth) -> Result<Outcome> {
    let node = match tools::node() {
        Ok(node) => node,
        Err(missing) => return tools::skip_or_fail(progress, &missing),
    };
    tools::ensure_wasm_target(progress)?;
    let package = js_package::for_tests(workspace)?;
    // The labs' types come from the declarations that were just generated.
    let mut tsc = super::clients::strict_tsc(workspace, progress)?;
    command::run(tsc.args(["--noEmit", "--checkJs", "--lib", "esnext,dom"]).arg(package.join("lab.js")))?;
    let mut tsc = super::clients::strict_tsc(workspace, progress)?;
    command::run(tsc.args(["--noEmit", "--checkJs", "--lib", "esnext,webworker", "web/lab-sandbox.js"]))?;
    let mut tests = Command::new(node);
    tests.arg("--test").args(test_files(&workspace.root().join("wasm/tests"))?).current_dir(workspace.root());
    tests.env("QUORATE_PACKAGE", package);
    tests.env("QUORATE_FINGERPRINTS", server::example_for_tests(workspace, "fingerprints")?);
    command::run(depth.pass(&mut tests)).map(|()| Outcome::Passed)
}

/// Runs the browser tests.
pub(crate) fn browser(workspace: &Workspace, progress: &mut Progress, depth: Depth) -> Result<Outcome> {
    let (node, chromium) = match tools::node().and_then(|node| Ok((node, tools::chromium(progress)?))) {
        Ok(found) => found,
        Err(missing) => return tools::skip_or_fail(progress, &missing),
    };
    tools::ensure_npm_packages(workspace, progress)?;
    let page = page::build(workspace, progress, Quality::Tested)?;
    let server = server::for_tests(workspace, progress)?;

    let mut tests = Command::new(node);
    // By default Node leaves one core free, but a browser is idle half of the time.
    tests.arg("--test").arg(format!("--test-concurrency={}", thread::available_parallelism()?));
    tests.args(test_files(&workspace.browser_tests())?).current_dir(workspace.root());
    tests.env("CHROMIUM", chromium);
    tests.env("QUORATE_BINARY", server).env("QUORATE_PAGE", page);
    tests.env("QUORATE_PACKAGE", js_package::for_tests(workspace)?);
    tests.env("QUORATE_COMPONENTS", components::for_tests(workspace)?);
    run_noting_skips(progress, depth.pass(&mut tests), command::run)
}

/// Returns the sorted `*.test.mjs` files of a directory. Node's own test discovery differs between versions.
fn test_files(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory).with_context(|| format!("cannot list {}", directory.display()))?;
    let mut files = Vec::new();
    for entry in entries {
        let path = entry?.path();
        if path.to_string_lossy().ends_with(".test.mjs") {
            files.push(path);
        }
    }
    ensure!(!files.is_empty(), "{} has no files *.test.mjs", directory.display());
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_test_files_are_run_and_there_must_be_one() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path();
        fs::write(path.join("harness.mjs"), "").expect("written");
        let error = test_files(path).expect_err("there is no test file").to_string();
        assert!(error.ends_with("has no files *.test.mjs"), "{error}");
        for name in ["b.test.mjs", "a.test.mjs"] {
            fs::write(path.join(name), "").expect("written");
        }
        let files = test_files(path).expect("there are two test files");
        assert_eq!(files, [path.join("a.test.mjs"), path.join("b.test.mjs")]);
    }
}
