//! Leader failover: strong keys on five nodes under load, while the Raft leader is repeatedly killed or stopped.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_local::{Signal, http, poll};
use serde_json::Value;

use super::counters::{Clients, Done};
use super::{Nodes, POLL_INTERVAL, REQUEST_TIMEOUT, Run, SETTLE_TIMEOUT};
use crate::support::progress::Progress;

const NODES: u16 = 5;
/// The number of failovers per signal.
const TIMES: usize = 20;
const BRIEF_TIMES: usize = 5;
/// The time for which clients run before and after each signal.
const PAUSE: Duration = Duration::from_secs(2);

/// Waits until all nodes are Raft members and one of them is the leader, and returns its name.
pub(super) fn leader(addresses: &[SocketAddr]) -> Result<String> {
    let status = |address: &SocketAddr| http::get_json(*address, "/api/v1/strong/status", REQUEST_TIMEOUT);
    let is_leader = |status: &Value| {
        let members = status["seats"].as_array().map_or(0, Vec::len);
        status["leader"] == status["node_id"] && members == addresses.len()
    };
    let mut all: Vec<Value> = Vec::new();
    let name = poll(SETTLE_TIMEOUT, POLL_INTERVAL, || {
        all = addresses.iter().filter_map(|address| status(address).ok()).collect();
        let leader = all.iter().find(|status| all.len() == addresses.len() && is_leader(status))?;
        leader["node_id"].as_str().map(str::to_owned)
    });
    name.with_context(|| format!("no leader of all nodes was elected: {all:?}"))
}

/// Returns the time from the signal at `ended` until the first acknowledgement of an increment started after it.
fn outage(done: &[Done], ended: Instant) -> Duration {
    let after = done.iter().filter(|done| done.begun >= ended).map(|done| done.ended.duration_since(ended));
    after.min().unwrap_or(Duration::MAX)
}

/// Returns the maximum latency of the increments that were in flight within `PAUSE` after the signal at `ended`.
fn longest(done: &[Done], ended: Instant) -> Duration {
    let meets = |done: &&Done| done.ended >= ended && done.begun <= ended + PAUSE;
    done.iter().filter(meets).map(|done| done.ended.duration_since(done.begun)).max().unwrap_or_default()
}

/// Formats the median and the largest time, in milliseconds.
fn shown(mut times: Vec<Duration>) -> String {
    times.sort_unstable();
    let at = |place: usize| times.get(place).copied().unwrap_or_default().as_secs_f64() * 1e3;
    format!("median {:.0} ms, maximum {:.0} ms", at(times.len() / 2), at(times.len() - 1))
}

impl Run<'_> {
    /// Kills the leader repeatedly, and then shuts it down gracefully as often.
    pub(in crate::bench) fn leaders(&mut self, progress: &mut Progress) -> Result<()> {
        let plan = self.plan(NODES, "leaders", &[])?;
        let Nodes { mut cluster, addresses } = progress.part("five nodes", |_| self.start_plan(&plan))?;
        leader(&addresses)?;
        let times = if self.is_brief { BRIEF_TIMES } else { TIMES };
        let mut increments = 0;
        for (what, signal) in [("killed", Signal::KILL), ("stopped", Signal::TERM)] {
            let clients = Clients::start(&addresses, what, None);
            let ended = progress.part(&format!("leaders {what}"), |_| {
                let mut ended = Vec::new();
                for _ in 0..times {
                    thread::sleep(PAUSE);
                    let name = leader(&addresses)?;
                    ended.push(Instant::now());
                    cluster.end(&name, signal)?;
                    thread::sleep(PAUSE);
                    cluster.restart_node(&plan, &name)?;
                }
                leader(&addresses)?;
                Ok(ended)
            });
            let done = clients.stop();
            let ended = ended?;
            increments += done.len();
            let outages = ended.iter().map(|at| outage(&done, *at)).collect();
            let waits = ended.iter().map(|at| longest(&done, *at)).collect();
            let (outages, waits) = (shown(outages), shown(waits));
            self.remarks
                .push(format!("leader {what} {times} times: until writes resume, {outages}; slowest write, {waits}"));
        }
        let count = http::get_json(addresses[0], "/api/v1/strong/data/count", REQUEST_TIMEOUT)?;
        self.remarks
            .push(format!("{increments} increments were acknowledged, and the counter is at {}", count["value"]));
        cluster.stop()
    }
}
