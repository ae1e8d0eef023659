//! Grows a cluster from three nodes by starting all others at once. Measures that, the idle cluster, and a crash.

use std::net::SocketAddr;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_local::http;
use quorate_local::usage;
use serde_json::{Value, json};

use super::{Nodes, Run, SIZE, is_ready, mebibytes};
use crate::support::cluster::Plan;
use crate::support::directory;
use crate::support::progress::Progress;

const KEYS: usize = 1_000;
/// The timeout of the growth, and of the detection of a crash.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Long enough for an overloaded node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Long enough that polling adds little to the measured CPU time.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The duration of the idle measurement, and of the pause before it.
const IDLE_DURATION: Duration = Duration::from_secs(15);

impl Run<'_> {
    pub(in crate::bench) fn growth(&mut self, progress: &mut Progress, sizes: &[u16]) -> Result<()> {
        sizes
            .iter()
            .try_for_each(|size| progress.part(&format!("from {SIZE} to {size} nodes"), |_| self.grow_to(*size)))
    }

    fn grow_to(&mut self, size: u16) -> Result<()> {
        let plan = self.plan(size, "growth", &[])?;
        let Nodes { mut cluster, .. } = self.start_plan(&Plan { size: SIZE, ..plan.clone() })?;
        let mut addresses = plan.addresses();
        for key in 0..KEYS {
            let (request, body) = (format!("PUT {}", path(key)), json!({ "value": key }));
            http::send_json(addresses[0], &request, &[], Some(&body), REQUEST_TIMEOUT)?;
        }

        let (began, cpu_before) = (Instant::now(), usage::cpu_time(&cluster.process_ids())?);
        cluster.grow(&plan)?;
        self.wait_for_each(&addresses, "finished rebalancing", |node| has_settled(node, size))?;
        let (grown, ids) = (began.elapsed(), cluster.process_ids());
        let cpu = usage::cpu_time(&ids)?.saturating_sub(cpu_before);
        let idle = self.idle_cores(&ids)? * 100.0 / f64::from(size);
        let memory = mebibytes(usage::resident_bytes(&ids)? / u64::from(size));

        cluster.kill_last()?;
        addresses.pop();
        let killed = Instant::now();
        self.wait_for_each(&addresses, "detected the crash", |node| {
            get(node, "/api/v1/status")["cluster"]["dead"] == 1
        })?;
        let detected = killed.elapsed();
        let reads = (0..KEYS).zip(addresses.iter().cycle());
        let lost = reads.filter(|(key, node)| get(**node, &path(*key))["value"] != *key).count();
        self.remarks.push(format!(
            "{SIZE} to {size} nodes: {grown:.1?} and {cpu:.1?} of CPU time; idle, per node: {idle:.2} % of a core and \
             {memory}; a crash is detected by all in {detected:.1?}; {lost} of {KEYS} keys lost"
        ));
        // Many simultaneous graceful shutdowns could time out on a small machine.
        while cluster.running() > 0 {
            cluster.kill_last()?;
        }
        directory::remove(&plan.data)
    }

    /// Returns the number of cores that the processes use without clients.
    fn idle_cores(&self, ids: &[u32]) -> Result<f64> {
        self.pause(IDLE_DURATION)?;
        let before = usage::cpu_time(ids)?;
        self.pause(IDLE_DURATION)?;
        Ok(usage::cpu_time(ids)?.saturating_sub(before).div_duration_f64(IDLE_DURATION))
    }

    /// Polls one node at a time, until each has met the condition.
    fn wait_for_each(&self, nodes: &[SocketAddr], what: &str, condition: impl Fn(SocketAddr) -> bool) -> Result<()> {
        let began = Instant::now();
        for node in nodes {
            while !condition(*node) {
                ensure!(began.elapsed() < TIMEOUT, "the node at {node} has not {what} within {TIMEOUT:?}");
                self.pause(POLL_INTERVAL)?;
            }
        }
        Ok(())
    }

    fn pause(&self, duration: Duration) -> Result<()> {
        ensure!(self.interrupted.recv_timeout(duration) == Err(RecvTimeoutError::Timeout), "interrupted");
        Ok(())
    }
}

fn path(key: usize) -> String {
    format!("/api/v1/data/growth-{key}")
}

/// Returns null if the request fails.
fn get(node: SocketAddr, path: &str) -> Value {
    http::get_json(node, path, REQUEST_TIMEOUT).unwrap_or_default()
}

pub(super) fn has_settled(node: SocketAddr, size: u16) -> bool {
    let layout = get(node, "/api/v1/layout");
    let count = |field: &str| layout[field].as_array().map_or(0, Vec::len);
    count("owners") == usize::from(size) && count("active_versions") == 1 && is_ready(&node)
}
