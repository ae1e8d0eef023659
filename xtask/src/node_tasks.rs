//! The tasks that build or run the server, which Windows does not support.

use std::process::ExitCode;

use anyhow::Result;
use clap::Subcommand;

use crate::check::{browser, bugs, fuzz, kubernetes, lint, redis_suite, sim, test};
use crate::support::progress::Progress;
use crate::support::workspace::Workspace;
use crate::{bench, demo, image, judge, pgo, release};

#[derive(Subcommand)]
pub(crate) enum Task {
    /// Build everything and run three local nodes until Ctrl-C
    Demo(demo::Options),
    /// Run the checks: lints, unit, property and cluster tests, WebAssembly, and the web UI in a browser
    Test(test::Options),
    /// Measure the web UI in a browser, and fail if it exceeds a budget
    Budgets,
    /// Take the screenshots of the README and the manual, in both themes
    Screenshots(browser::Screenshots),
    /// Check formatting, lints, repository structure and dependencies
    Lint,
    /// Build and run the simulator, with any arguments of `quorate sim`
    Sim(sim::Options),
    /// Benchmark three local release nodes against a bare quorum in the same run
    Bench(bench::Options),
    /// Kill, pause, partition and wipe real nodes under load, and check that the guarantees hold
    Torture(judge::Options),
    /// Run mixed load on real nodes for hours, and check that nothing is lost and resource use stays flat
    Soak(judge::Options),
    /// Run the tests of a Redis source tree against the strong port, and count the results
    RedisSuite(redis_suite::Options),
    /// Fuzz all untrusted input
    Fuzz(fuzz::Options),
    /// Plant each known bug in turn, check that it is found, and save its schedule in core/tests/planted
    Bugs(bugs::Options),
    /// Run fresh seeds in every mode of the simulator, and save each failure as a regression test
    Sweep(sim::Sweep),
    /// Build the release archive and the Debian package, into target/archive
    Archive,
    /// Like `archive`, followed by the checks of a release and a sweep
    Release(sim::Sweep),
    /// Build a container image that podman, docker and skopeo can load
    Image(image::Options),
    /// Build the container image, and check its dependencies for known vulnerabilities; needs the internet
    Scan(image::scan::Options),
    /// Test the Kubernetes manifests without a cluster: first starts, scaling, an upgrade, lost volumes
    Kubernetes(kubernetes::Options),
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, task: Task) -> Result<ExitCode> {
    match task {
        Task::Demo(options) => demo::run(workspace, progress, &options),
        Task::Test(options) => return test::run(workspace, progress, &options),
        Task::Budgets => browser::budgets(workspace, progress),
        Task::Screenshots(options) => browser::screenshots(workspace, progress, &options),
        Task::Lint => return lint::run(workspace, progress),
        Task::Sim(options) => sim::run(workspace, progress, &options),
        Task::Bench(options) => bench::run(workspace, progress, &options, |progress| pgo::server(workspace, progress)),
        Task::Bugs(options) => bugs::run(workspace, progress, &options),
        Task::Fuzz(options) => return fuzz::run(workspace, progress, &options),
        Task::Torture(options) => judge::run(workspace, progress, "torture", &options),
        Task::Soak(options) => judge::run(workspace, progress, "soak", &options),
        Task::RedisSuite(options) => redis_suite::run(workspace, progress, &options),
        Task::Sweep(sweep) => sweep.run(workspace, &crate::build::server::fast(workspace, progress)?).map(drop),
        Task::Archive => return release::archives(workspace, progress),
        Task::Release(sweep) => return release::run(workspace, progress, &sweep),
        Task::Kubernetes(options) => kubernetes::run(workspace, progress, &options),
        Task::Image(options) => image::run(workspace, progress, &options),
        Task::Scan(options) => image::scan::run(workspace, progress, &options),
    }?;
    Ok(ExitCode::SUCCESS)
}
