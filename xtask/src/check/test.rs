//! `cargo xtask test`: runs the checks that every change needs or, with `--all`, all checks, some of them in the
//! background. Each check can also run alone.
//!
//! A failed step does not stop the others. A step that cannot run on this machine is reported as skipped, and fails in
//! CI.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};

use crate::build::page::Quality;
use crate::build::server::{PROCESSES, TEST_PACKAGES};
use crate::build::{js_package, page, server};
use crate::check::background::{self, Background};
use crate::check::{
    components, cross, demo_test, deploy, generated_clients, lint, redis_failover, sim, torture, trunk,
};
use crate::support::progress::{Outcome, Progress, again};
use crate::support::workspace::{Workspace, this_binary};
use crate::support::{command, tools};

#[derive(Args)]
pub(crate) struct Options {
    /// Run every check, as required before merging
    #[arg(long, conflicts_with = "only")]
    all: bool,

    /// Run only the protocol tests and a few of real nodes, which need neither root nor a browser
    #[arg(long, conflicts_with_all = ["all", "only"])]
    quick: bool,

    /// Run a single step
    #[arg(long, value_name = "STEP")]
    only: Option<Step>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Step {
    /// Formatting with rustfmt
    Format,
    /// Repository structure, and xtask's own tests
    Tidy,
    /// Licences and sources of dependencies
    Deny,
    /// JavaScript lints
    Eslint,
    /// Unit and property tests of the core
    Unit,
    /// Integration tests of the core: whole clusters in the simulator
    Protocol,
    /// Unit tests of the server, the client, the web UI and the JavaScript package
    Packages,
    /// Build of the web UI
    Page,
    /// The simulator as WebAssembly, in Node
    Wasm,
    /// The server as real processes
    Cluster,
    /// TypeScript and Python clients generated from the OpenAPI document, against a node
    Generated,
    /// Redis clients in cluster mode, while one of three nodes is killed
    Failover,
    /// Real nodes killed, paused, partitioned and wiped under load, for a minute
    Torture,
    /// The demo, run twice on the same data
    Demo,
    /// Fixed simulator seeds in every mode
    Sim,
    /// Compiler and clippy lints
    Clippy,
    /// Documentation build and its links
    Doc,
    /// Type check for macOS and Windows
    Cross,
    /// The playground from `cargo xtask serve` and `trunk serve`, in headless Chromium
    Serve,
    /// Validation of the Kubernetes, Prometheus and load balancer files in `deploy/`
    Deploy,
    /// Smoke test of the web UI in headless Chromium
    Smoke,
    /// The web UI, its components and the package in headless Chromium, served by a node and as static files
    Browser,
}

/// The environment variable in which `.ci/run` passes xtask's build time, in seconds.
const BUILD_SECONDS: &str = "XTASK_BUILD_SECONDS";

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<ExitCode> {
    if let Some(seconds) = env::var(BUILD_SECONDS).ok().and_then(|text| text.parse().ok()) {
        progress.note("xtask, built", Outcome::Passed, Duration::from_secs(seconds));
        progress.expect(Duration::from_secs(16));
    }
    if let Some(step) = options.only {
        step.check(workspace, progress);
        return Ok(progress.summary(again));
    }
    if options.all {
        run_all(workspace, progress)?;
    } else {
        let wanted: &[Step] = if options.quick { &[Step::Protocol] } else { &FOR_EACH_CHANGE };
        wanted.iter().for_each(|step| step.check(workspace, progress));
        if options.quick {
            progress.check("cluster", |progress| process_tests(workspace, progress, &QUICK_PROCESS_TESTS, Vec::new()));
        }
        for step in Step::value_variants().iter().filter(|step| !wanted.contains(step)) {
            let name = if *step == Step::Cluster { "most of cluster".into() } else { step.name() };
            progress.note(&name, Outcome::Skipped("`cargo xtask test --all` runs it".into()), Duration::ZERO);
        }
    }
    Ok(progress.summary(again))
}

/// The process tests that `--quick` runs after the protocol tests, whose build they share.
const QUICK_PROCESS_TESTS: [&str; 3] = ["cluster::basics::", "releases::", "redis::transactions::"];
/// The steps that catch what most changes break.
const FOR_EACH_CHANGE: [Step; 9] = [
    Step::Format,
    Step::Tidy,
    Step::Unit,
    Step::Protocol,
    Step::Packages,
    Step::Page,
    Step::Cluster,
    Step::Smoke,
    Step::Clippy,
];
/// Steps that are CPU-bound, are never skipped, and share few build artefacts with the others.
const IN_BACKGROUND: [Step; 3] = [Step::Clippy, Step::Doc, Step::Cross];
/// The step that runs beside the rest of the background steps, which mostly use a single core.
const BESIDE_BACKGROUND: Step = Step::Unit;
/// Steps that other load would make flaky.
const UNDISTURBED: [Step; 2] = [Step::Smoke, Step::Browser];

fn run_all(workspace: &Workspace, progress: &mut Progress) -> Result<()> {
    // Two rustup processes must not run at once. A step that lacks its target reports that itself.
    let _ = tools::ensure_wasm_target(progress).and_then(|()| cross::install(progress));
    let xtask = this_binary()?;
    let command = |step: Step, target: &Path| {
        let mut command = background::nice(&xtask);
        command.args(["test", "--only", &step.name()]).env_remove(BUILD_SECONDS).env("CARGO_TARGET_DIR", target);
        (step.name(), command)
    };
    // Cargo locks its target directory while it builds.
    let target = workspace.target().join("background");
    let background = Background::start(IN_BACKGROUND.map(|step| command(step, &target)).into());
    progress.log(&format!("in the background: {}", IN_BACKGROUND.map(Step::name).join(", ")));
    let is_next =
        |step: &&Step| !IN_BACKGROUND.contains(step) && **step != BESIDE_BACKGROUND && !UNDISTURBED.contains(step);
    Step::value_variants().iter().filter(is_next).for_each(|step| step.check(workspace, progress));
    Background::start(vec![command(BESIDE_BACKGROUND, workspace.target())]).finish(progress);
    background.finish(progress);
    UNDISTURBED.into_iter().for_each(|step| step.check(workspace, progress));
    Ok(())
}

impl Step {
    fn check(self, workspace: &Workspace, progress: &mut Progress) {
        progress.check(&self.name(), |progress| self.run(workspace, progress));
        progress.expect(self.usual());
    }

    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns the typical duration from a fresh clone on two idle cores.
    fn usual(self) -> Duration {
        Duration::from_secs(match self {
            Self::Format => 1,
            Self::Deny => 2,
            Self::Tidy => 5,
            Self::Eslint => 6,
            Self::Unit => 209,
            Self::Protocol => 344,
            Self::Packages => 164,
            Self::Page => 187,
            Self::Wasm => 59,
            Self::Cluster => 315,
            Self::Smoke => 34,
            Self::Browser => 613,
            Self::Generated => 28,
            Self::Failover => 12,
            Self::Torture => 85,
            Self::Demo => 3,
            Self::Sim => 80,
            Self::Clippy => 187,
            Self::Doc => 58,
            Self::Cross => 107,
            Self::Serve => 32,
            Self::Deploy => 29,
        })
    }

    fn run(self, workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
        match self {
            Self::Format => lint::format(workspace),
            Self::Clippy => lint::clippy(workspace),
            Self::Doc => lint::doc(workspace),
            Self::Tidy => lint::tidy(workspace),
            Self::Deny => lint::deny(workspace, progress),
            Self::Cross => cross::check(workspace, progress),
            Self::Serve => trunk::check_serve(workspace, progress),
            Self::Eslint => lint::eslint(workspace, progress),
            Self::Page => page::build(workspace, progress, Quality::Tested).map(|_| Outcome::Passed),
            Self::Unit => command::run(&mut core_units(workspace)).map(|()| Outcome::Passed),
            Self::Packages => packages(workspace),
            Self::Protocol => protocol(workspace),
            Self::Cluster => cluster(workspace, progress),
            Self::Wasm => wasm(workspace, progress),
            Self::Sim => sim::slice(workspace, progress),
            Self::Smoke => browser(workspace, progress, true),
            Self::Browser => browser(workspace, progress, false),
            Self::Generated => generated_clients::check(workspace, progress),
            Self::Failover => redis_failover::check(workspace, progress),
            Self::Torture => torture::slice(workspace, progress),
            Self::Demo => demo_test::run(workspace, progress).map(|()| Outcome::Passed),
            Self::Deploy => deploy::check(workspace, progress),
        }
    }
}

/// Unit tests simulate little, so a less optimised core saves more build time than it costs in run time.
const CORE_FOR_UNITS: &str = "--config=profile.test.package.quorate-core.opt-level=1";

/// The server's unit tests compile it a second time, and are too short to repay its optimisation.
const SERVER_FOR_UNITS: &str = "--config=profile.test.package.quorate.opt-level=0";

/// Returns the command that runs the core's unit tests.
pub(crate) fn core_units(workspace: &Workspace) -> Command {
    let mut tests = workspace.cargo();
    tests.args(["test", CORE_FOR_UNITS, "--package=quorate-core", "--features=planted", "--lib"]);
    tests
}

/// Runs the unit tests of the other packages, reusing the core that the protocol tests built.
fn packages(workspace: &Workspace) -> Result<Outcome> {
    command::run(workspace.cargo().args(["test", SERVER_FOR_UNITS, "--lib"]).args(TEST_PACKAGES))
        .map(|()| Outcome::Passed)
}

/// Returns the command that runs the core's integration tests.
pub(crate) fn protocol_tests(workspace: &Workspace) -> Command {
    let mut tests = workspace.cargo();
    tests.arg("test").args(TEST_PACKAGES).arg("--test=protocol");
    tests
}

fn protocol(workspace: &Workspace) -> Result<Outcome> {
    // Also build the server's binaries, which later steps run.
    command::run(
        workspace.cargo().args(["test", "--no-run"]).args(TEST_PACKAGES).arg("--test=protocol").args(PROCESSES),
    )?;
    command::run(&mut protocol_tests(workspace))?;
    Ok(Outcome::Passed)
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

fn cluster(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let missing = PROCESS_TEST_TOOLS.into_iter().filter(|(program, _)| tools::on_path(program).is_none());
    let packages: Vec<&str> = missing.map(|(_, package)| package).collect();
    if !packages.is_empty() {
        tools::install_from_debian(progress, &packages)?;
    }
    let variables = counterparts(workspace, progress)?;
    process_tests(workspace, progress, &[], variables)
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

/// Runs the process tests whose names contain one of the filters, or all of them.
fn process_tests(
    workspace: &Workspace,
    progress: &mut Progress,
    filters: &[&str],
    variables: Vec<(&str, OsString)>,
) -> Result<Outcome> {
    let mut tests = workspace.cargo();
    tests.arg("test").args(TEST_PACKAGES).args(PROCESSES).envs(variables);
    // Nodes mostly wait for each other, so one test per core would leave the CPUs half idle.
    tests.arg("--").args(filters).arg(format!("--test-threads={}", 2 * thread::available_parallelism()?.get()));
    // The test harness hides the output of a test that passes, so one that cannot run reports itself in this file.
    let skipped = tempfile::NamedTempFile::new()?;
    command::run(tests.env("SKIPPED_TESTS", skipped.path()))?;
    for (test, reason) in fs::read_to_string(&skipped)?.lines().filter_map(|line| line.split_once(' ')) {
        progress.note(test, Outcome::Skipped(reason.to_owned()), Duration::ZERO);
    }
    Ok(Outcome::Passed)
}

fn wasm(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let node = match tools::node() {
        Ok(node) => node,
        Err(missing) => return tools::skip_or_fail(progress, &missing),
    };
    tools::ensure_wasm_target(progress)?;
    let package = js_package::for_tests(workspace)?;
    let mut tests = Command::new(node);
    tests.arg("--test").args(test_files(&workspace.root().join("wasm/tests"))?).current_dir(workspace.root());
    tests.env("QUORATE_PACKAGE", package);
    tests.env("QUORATE_FINGERPRINTS", server::example_for_tests(workspace, "fingerprints")?);
    command::run(&mut tests).map(|()| Outcome::Passed)
}

/// Runs the smoke test, or else all other browser tests.
fn browser(workspace: &Workspace, progress: &mut Progress, is_smoke: bool) -> Result<Outcome> {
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
    let mut files = test_files(&workspace.browser_tests())?;
    files.retain(|file| file.ends_with("smoke.test.mjs") == is_smoke);
    tests.args(files).current_dir(workspace.root());
    tests.env("CHROMIUM", chromium);
    tests.env("QUORATE_BINARY", server).env("QUORATE_PAGE", page);
    if !is_smoke {
        tests.env("QUORATE_PACKAGE", js_package::for_tests(workspace)?);
        tests.env("QUORATE_COMPONENTS", components::for_tests(workspace)?);
    }
    command::run(&mut tests).map(|()| Outcome::Passed)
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
