//! `cargo xtask soak`: hours of mixed load on two regions of three real nodes, with restarts. It fails unless nothing is
//! lost, and memory, disk use, file descriptors, CPU use and p99 latency stay flat.
//!
//! `workloads` check for losses, `window` measures the nodes, and `flatness` judges the measurements.

mod api;
mod clients;
mod connection;
mod flatness;
mod regions;
mod resp;
mod window;
mod workloads;

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use quorate_local::{Ports, Signal};

use self::clients::Clients;
use self::regions::Regions;
use self::window::{Footprint, Window};
use self::workloads::Client;
use crate::build::server;
use crate::demo::interruption;
use crate::support::cluster::{self, Cluster, Plan, SIZE};
use crate::support::directory;
use crate::support::progress::Progress;
use crate::support::workspace::Workspace;

/// The duration of a window. A short run has shorter ones, so that it still restarts nodes.
const WINDOW: Duration = Duration::from_secs(60);
const WINDOWS_MIN: u32 = 12;
const WINDOWS_PER_RESTART: u32 = 5;
/// Memory and disk use follow the flushes of the WAL, which also come about once a minute. A single sample per window
/// would drift through that sawtooth, and show it as slow growth.
const SAMPLES_PER_WINDOW: u32 = 20;
/// A restart would hide a leak, so one node of each region never restarts. `node-1` is the first Raft leader.
const RESTARTS: [(usize, Signal); 6] =
    [(0, Signal::KILL), (3, Signal::TERM), (1, Signal::TERM), (4, Signal::KILL), (0, Signal::TERM), (1, Signal::KILL)];
/// A cache that is still filling looks like a leak, so the nodes get the smallest one.
const FLAGS: [&str; 2] = ["--cache-size", "16MiB"];
const TRAINING_LENGTH: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Args)]
pub(crate) struct Options {
    /// Duration of the test; flatness is judged from 1h on
    #[arg(long = "for", default_value = "2h", value_name = "DURATION", value_parser = humantime::parse_duration)]
    length: Duration,
    /// The binary to test [default: build it from this repository]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    let built = server::given_or(options.binary.as_ref(), || server::fast(workspace, progress))?;
    let plan = plan(workspace, &built)?;
    progress.log(&format!("{} on six nodes in {}", humantime::format_duration(options.length), plan.data.display()));
    soak(&plan, options.length)
        .with_context(|| format!("the soak test failed; logs and data are in {}", plan.data.display()))?;
    directory::remove(&plan.data)
}

/// Runs the mix at full speed for a few seconds. PGO would otherwise optimise the Redis ports, CRDTs, watches and the
/// value log for size.
pub(crate) fn train_pgo(workspace: &Workspace, binary: &Path) -> Result<()> {
    let plan = plan(workspace, binary)?;
    let mut cluster = plan.start()?;
    // No handler is needed: Ctrl-C terminates this process, and the nodes with it.
    let (_never, interrupted) = mpsc::channel();
    cluster.wait_until_ready(&interrupted)?;
    let unthrottled = |client| Client { steps_per_second: u32::MAX, ..client };
    let mut clients = Clients::start([(&plan, workloads::mix().into_iter().map(unthrottled).collect())]);
    thread::sleep(TRAINING_LENGTH);
    clients.finish()?;
    cluster.stop()?;
    directory::remove(&plan.data)
}

fn plan(workspace: &Workspace, built: &Path) -> Result<Plan> {
    let data = workspace.target().join(format!("soak-{}", std::process::id()));
    directory::remove(&data)?;
    directory::create(&data)?;
    // Nodes restart from a copy, because a build may replace the original during the run.
    let binary = data.join("quorate");
    fs::copy(built, &binary).with_context(|| format!("cannot copy {}", built.display()))?;
    let (first_port, first_redis_port) = (Ports::XTASK.take(regions::NODES)?, Some(Ports::XTASK.take(2 * SIZE)?));
    let flags = FLAGS.map(Into::into).into();
    Ok(Plan { binary, first_port, first_redis_port, size: SIZE, flags, data })
}

fn soak(plan: &Plan, length: Duration) -> Result<()> {
    let interrupted = interruption()?;
    let regions = Regions::of(plan);
    let cluster = regions.start(&interrupted)?;
    let [mut home, remote] = workloads::feeds();
    home.extend(workloads::mix());
    let clients = Clients::start([(plan, home), (&regions.remote_endpoints(), remote)]);
    let mut run = Run { regions, clients, cluster, interrupted, began: Instant::now() };
    let windows = run.measure(length)?;
    let (report, flat) = flatness::judge(&window::series(&windows), length);
    println!("\n{report}");
    println!("{}", run.clients.finish()?);
    run.cluster.stop()?;
    flat
}

struct Run<'a> {
    regions: Regions<'a>,
    clients: Clients,
    cluster: Cluster,
    interrupted: Receiver<()>,
    began: Instant,
}

impl Run<'_> {
    /// Prints and returns a measurement for each window, and restarts nodes between them.
    fn measure(&mut self, length: Duration) -> Result<Vec<Window>> {
        let count = u32::try_from(length.as_secs() / WINDOW.as_secs())?.max(WINDOWS_MIN);
        let (each, mut restarts, mut windows) = (length / count, RESTARTS.iter().cycle(), Vec::new());
        println!("{}", window::header());
        for number in 1..=count {
            let mut remark = String::new();
            if number % WINDOWS_PER_RESTART == 0
                && let Some(&(node, signal)) = restarts.next()
            {
                self.restart(node, signal, each / 6)?;
                let name = cluster::name(node);
                remark = format!("  {name} {}", if signal == Signal::KILL { "killed" } else { "restarted" });
            }
            let footprint = self.sample(self.began + each * (number - 1), each)?;
            let requests = self.clients.take_requests();
            let window = Window::measure(&self.cluster, windows.last(), each * number, requests, &footprint)?;
            println!("{window}{remark}");
            windows.push(window);
        }
        Ok(windows)
    }

    /// Samples the nodes until the end of a window.
    fn sample(&mut self, start: Instant, length: Duration) -> Result<Footprint> {
        let mut footprint = Footprint::default();
        for sample in 1..=SAMPLES_PER_WINDOW {
            self.wait_until(start + length * sample / SAMPLES_PER_WINDOW)?;
            footprint.sample(&self.regions.all, &self.cluster)?;
        }
        Ok(footprint)
    }

    fn restart(&mut self, node: usize, signal: Signal, downtime: Duration) -> Result<()> {
        let name = cluster::name(node);
        self.cluster.end(&name, signal)?;
        self.wait_until(Instant::now() + downtime)?;
        self.cluster.restart_node(self.regions.plan_of(node), &name)?;
        self.cluster.wait_until_ready(&self.interrupted)
    }

    /// Fails early if a node exits, a client finds a violation, or the user interrupts.
    fn wait_until(&mut self, deadline: Instant) -> Result<()> {
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            ensure!(self.interrupted.recv_timeout(left.min(POLL_INTERVAL)).is_err(), "interrupted");
            if let Some(exited) = self.cluster.take_exited()?.first() {
                bail!("{} exited with {}", exited.name, exited.status);
            }
            self.clients.check()?;
        }
        Ok(())
    }
}
