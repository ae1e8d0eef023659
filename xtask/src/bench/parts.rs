//! The benchmarks: each starts servers, runs workloads against them, and adds rows to the table.

mod batches;
mod catch_up;
mod counters;
mod engines;
mod expiry;
mod features;
mod growth;
mod health;
mod installed;
mod leaders;
mod listing;
mod memory;
mod others;
mod redis;
mod scale;
mod sizes;
mod speed;
mod strong;
mod values;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_local::usage;
use quorate_local::{Ports, http, poll};

use super::Options;
use super::load::{Client, Load, Outcome, rate_in};
use super::table::Row;
use crate::support::cluster::{Cluster, Plan, SIZE};
use crate::support::progress::Progress;

/// Timeout for all nodes to become ready and own their part of the ring.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Duration for which latency is probed after the node with a million keys has started.
const PROBE_DURATION: Duration = Duration::from_secs(10);

const CONNECTIONS: u32 = 64;
const FEW_CONNECTIONS: u32 = 8;
const KEYS: u32 = 20_000;
const MANY_KEYS: u32 = 1_000_000;
const VALUE_BYTES: u32 = 100;

const WRITES: &[&str] = &["--read-share=0"];
const CAUSAL_WRITES: &[&str] = &["--read-share=0", "--contexts"];
const READS: &[&str] = &["--read-share=1"];
/// Loads on keys that exist already. Preloading would take longer than a short measurement.
const OVERWRITES: &[&str] = &["--read-share=0", "--no-preload"];
const REREADS: &[&str] = &["--read-share=1", "--no-preload"];
const STEADY: &[&str] = &["--read-share=0.5", "--rate=1000", "--no-preload"];
const STRONG_WRITES: &[&str] = &["--read-share=0", "--strong", "--direct"];
const STRONG_READS: &[&str] = &["--read-share=1", "--strong"];
const OPEN: &[&str] = &["--read-share=0.5", "--rate=1000"];
const WATCHED: &[&str] = &["--read-share=0.5", "--rate=2000"];
const HALF_WRITES: &[&str] = &["--read-share=0.5"];

/// The middle of the ten-second run.
const KILLED_AFTER_SECONDS: usize = 5;
const LOSS_LENGTH: &str = "10s";

pub(super) struct Run<'a> {
    pub(super) binary: PathBuf,
    bare: PathBuf,
    pub(super) data: PathBuf,
    length: &'a str,
    /// The number of times that each workload is measured.
    rounds: u32,
    is_profiled: bool,
    /// True if the parts measure only what the manual shows, which keeps `--publish` short.
    is_brief: bool,
    interrupted: &'a Receiver<()>,
    pub(super) rows: Vec<Row>,
    /// Results that are printed below the table.
    pub(super) remarks: Vec<String>,
}

/// A running cluster whose ring has settled.
struct Nodes {
    cluster: Cluster,
    addresses: Vec<SocketAddr>,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        binary: PathBuf,
        bare: PathBuf,
        data: PathBuf,
        options: &'a Options,
        interrupted: &'a Receiver<()>,
    ) -> Self {
        let Options { length, rounds, profile: is_profiled, .. } = options;
        let (rounds, is_profiled, rows, remarks) = (*rounds, *is_profiled, Vec::new(), Vec::new());
        Self { binary, bare, data, length, rounds, is_profiled, is_brief: options.publish, interrupted, rows, remarks }
    }

    /// Kills one of three nodes under load. The client does not retry, and stops using an endpoint that fails.
    pub(super) fn loss(&mut self, progress: &mut Progress) -> Result<()> {
        progress.part("one of three killed", |_| {
            let mut nodes = self.start(SIZE, "loss", &[])?;
            let ids = nodes.cluster.process_ids();
            let mut rates = Vec::new();
            let load = self.load(&nodes.addresses, CONNECTIONS, LOSS_LENGTH, HALF_WRITES);
            let outcome = load.run(
                &ids[..ids.len() - 1],
                || Ok(()),
                |line| {
                    rates.extend(rate_in(line));
                    if rates.len() == KILLED_AFTER_SECONDS && nodes.cluster.running() == ids.len() {
                        nodes.cluster.kill_last()?;
                    }
                    Ok(())
                },
            )?;
            self.add("one of three killed, 10 s around it", &outcome)?;
            let shown: Vec<String> = rates.iter().map(|rate| format!("{rate:.0}")).collect();
            self.remarks.push(format!(
                "one of three killed after {KILLED_AFTER_SECONDS} s: operations per second: {}",
                shown.join(" ")
            ));
            nodes.cluster.stop()
        })
    }

    /// Measures the overhead of a viewer on five nodes at 2,000 operations per second. The same workload runs before,
    /// with and after the viewer, because the machine's background load varies.
    pub(super) fn watched(&mut self, progress: &mut Progress) -> Result<()> {
        progress.part("five nodes, watched", |_| {
            let nodes = self.start(5, "watched", &["--durability", "interval:1s"])?;
            let ids = nodes.cluster.process_ids();
            let (recording, endpoint) = (self.data.join("recording"), nodes.addresses[0].to_string());
            let (mut busy, mut seen) = (Vec::new(), None);
            for is_watched in [false, true, false] {
                let mut viewer = None;
                let begins = || {
                    let mut record = Command::new(&self.binary);
                    record.args(["record", "--for", self.length, "--endpoint", &endpoint, "--out"]).arg(&recording);
                    viewer = is_watched.then(|| record.stdout(Stdio::null()).spawn()).transpose()?;
                    Ok(())
                };
                let began = Instant::now();
                let outcome =
                    self.load(&nodes.addresses, CONNECTIONS, self.length, WATCHED).run(&ids, begins, |_| Ok(()))?;
                if let Some(mut viewer) = viewer {
                    ensure!(viewer.wait()?.success(), "`quorate record` failed");
                    seen = Some((std::fs::metadata(&recording)?.len(), began.elapsed()));
                }
                busy.push(outcome.cpu_time);
                self.add(if is_watched { "2,000/s, watched" } else { "2,000/s" }, &outcome)?;
            }
            let (bytes, took) = seen.context("no run had a viewer")?;
            let [before, watched, after] = busy[..] else { unreachable!("three runs") };
            let more = watched.as_secs_f64() - (before + after).as_secs_f64() / 2.0;
            self.remarks.push(format!(
                "a viewer of five nodes at 2,000 operations/s: {:.1} % of a CPU more in total, {:.0} kB/s",
                more / took.as_secs_f64() * 100.0,
                bytes as f64 / 1e3 / took.as_secs_f64()
            ));
            nodes.cluster.stop()
        })
    }

    /// Measures reads, memory usage and startup time of one node with a million keys.
    pub(super) fn million(&mut self, progress: &mut Progress) -> Result<()> {
        progress.part("a million keys", |_| {
            let plan = self.plan(1, "million", &["--durability", "os"])?;
            let nodes = self.start_plan(&plan)?;
            let load = Load { keys: MANY_KEYS, ..self.load(&nodes.addresses, CONNECTIONS, self.length, READS) };
            let outcome = load.run(&nodes.cluster.process_ids(), || Ok(()), |_| Ok(()))?;
            self.add("one node, a million keys: reads", &outcome)?;
            let filled = usage::resident_bytes(&nodes.cluster.process_ids())?;
            nodes.cluster.stop()?;
            let began = Instant::now();
            let again = plan.start()?;
            wait_until("the node is ready", SETTLE_TIMEOUT, || is_ready(&nodes.addresses[0]))?;
            let took = began.elapsed().as_secs_f64();
            let started = usage::resident_bytes(&again.process_ids())?;
            let longest = max_read_latency(nodes.addresses[0]);
            self.remarks.push(format!(
                "a node with {MANY_KEYS} keys of 100 bytes: {} after loading, ready {took:.2} s after a restart, \
                 {} at that point; maximum latency in the next {} s: {:.1} ms",
                mebibytes(filled),
                mebibytes(started),
                PROBE_DURATION.as_secs(),
                longest.as_secs_f64() * 1e3
            ));
            again.stop()
        })
    }

    fn plan(&self, size: u16, name: &str, flags: &[&str]) -> Result<Plan> {
        let flags = flags.iter().map(ToString::to_string).collect();
        let first_port = Ports::XTASK.take(size)?;
        Ok(Plan {
            binary: self.binary.clone(),
            first_port,
            first_redis_port: None,
            size,
            flags,
            data: self.data.join(name),
        })
    }

    fn start(&self, size: u16, name: &str, flags: &[&str]) -> Result<Nodes> {
        self.start_plan(&self.plan(size, name, flags)?)
    }

    fn start_plan(&self, plan: &Plan) -> Result<Nodes> {
        let mut cluster = plan.start()?;
        cluster.wait_until_ready(self.interrupted)?;
        let addresses = plan.addresses();
        wait_until_settled(&addresses)?;
        Ok(Nodes { cluster, addresses })
    }

    fn load<'b>(
        &'b self,
        addresses: &'b [SocketAddr],
        connections: u32,
        length: &'b str,
        flags: &'b [&'b str],
    ) -> Load<'b> {
        Load {
            client: Client::Quorate(&self.binary),
            addresses,
            connections,
            keys: KEYS,
            value_bytes: VALUE_BYTES,
            length,
            flags,
        }
    }

    fn add(&mut self, what: &str, outcome: &Outcome) -> Result<()> {
        self.rows.push(Row { what: what.to_owned(), rounds: vec![outcome.statistics()?], baseline: Vec::new() });
        Ok(())
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

/// Returns the maximum latency of sequential reads while the node scans its store in the background. The key does not
/// exist: only the response time matters.
fn max_read_latency(node: SocketAddr) -> Duration {
    let began = Instant::now();
    let mut longest = Duration::ZERO;
    while began.elapsed() < PROBE_DURATION {
        let sent = Instant::now();
        let _ = http::get_json(node, "/api/v1/data/nothing-of-this-name", REQUEST_TIMEOUT);
        longest = longest.max(sent.elapsed());
    }
    longest
}

fn wait_until_settled(addresses: &[SocketAddr]) -> Result<()> {
    let is_settled = |address: &SocketAddr| {
        let ring = http::get_json(*address, "/api/v1/ring", REQUEST_TIMEOUT).unwrap_or_default();
        ring["nodes"].as_array().map_or(0, Vec::len) == addresses.len() && is_ready(address)
    };
    wait_until("the ring has settled", SETTLE_TIMEOUT, || addresses.iter().all(is_settled))
}

fn is_ready(address: &SocketAddr) -> bool {
    http::get_json(*address, "/ready", REQUEST_TIMEOUT).is_ok()
}

fn wait_until(what: &str, timeout: Duration, mut condition: impl FnMut() -> bool) -> Result<()> {
    poll(timeout, POLL_INTERVAL, || condition().then_some(()))
        .with_context(|| format!("timed out after {timeout:?} waiting until {what}"))
}
