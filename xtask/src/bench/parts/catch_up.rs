//! A node that has lost its disk catches up on a million strong keys while clients write.

use std::fs;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_local::{Signal, http};
use serde_json::{Value, json};

use super::counters::{Clients, Done, TRANSACTION};
use super::leaders::leader;
use super::{MANY_KEYS, Nodes, REQUEST_TIMEOUT, Run, SIZE, VALUE_BYTES, wait_until};
use crate::support::cluster::{Cluster, Plan};
use crate::support::progress::Progress;

/// Maximum number of steps in a transaction.
const STEPS: u32 = 128;
const WRITERS: usize = 16;
/// Duration of the baseline, in which the same clients write before the disk is lost.
const BEFORE: Duration = Duration::from_secs(10);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);

/// Preloads all keys, many per transaction.
fn fill(addresses: &[SocketAddr]) -> Result<()> {
    let next = AtomicU32::new(0);
    let value = "x".repeat(usize::try_from(VALUE_BYTES)?);
    let write = |address: SocketAddr| -> Result<()> {
        loop {
            let first = next.fetch_add(STEPS, Ordering::Relaxed);
            if first >= MANY_KEYS {
                return Ok(());
            }
            let puts = (first..first + STEPS).map(|key| json!({ "put": format!("key-{key}"), "value": value }));
            let body = json!({ "then": puts.collect::<Vec<Value>>() });
            http::send_json(address, TRANSACTION, &[], Some(&body), REQUEST_TIMEOUT * 5)
                .context("a transaction failed")?;
        }
    };
    thread::scope(|scope| {
        let writers: Vec<_> = (0..WRITERS)
            .map(|number| {
                let address = addresses[number % addresses.len()];
                scope.spawn(move || write(address))
            })
            .collect();
        writers.into_iter().try_for_each(|writer| writer.join().expect("writers do not panic"))
    })
}

/// Formats the rate of increments, and their p50 and p99.9 latency.
fn shown(done: &[Done], from: Instant, upto: Instant) -> String {
    let mut times: Vec<Duration> = done
        .iter()
        .filter(|done| done.begun >= from && done.ended <= upto)
        .map(|done| done.ended.duration_since(done.begun))
        .collect();
    times.sort_unstable();
    let at =
        |per_mille: usize| times.get(times.len() * per_mille / 1_000).copied().unwrap_or_default().as_secs_f64() * 1e3;
    let rate = times.len() as f64 / upto.duration_since(from).as_secs_f64();
    format!("{rate:.0}/s, P50 {:.1} ms, P99.9 {:.1} ms", at(500), at(999))
}

impl Run<'_> {
    /// Measures how long a new voter takes to catch up, and the write latency meanwhile, at a fixed rate and at full
    /// speed.
    pub(in crate::bench) fn newcomer(&mut self, progress: &mut Progress) -> Result<()> {
        let plan = self.plan(SIZE, "newcomer", &[])?;
        let mut nodes = progress.part("nodes", |_| self.start_plan(&plan))?;
        leader(&nodes.addresses)?;
        let began = Instant::now();
        progress.part("a million strong keys", |_| fill(&nodes.addresses))?;
        let filled = began.elapsed().as_secs_f64();
        self.remarks.push(format!("a million strong keys of {VALUE_BYTES} bytes were written in {filled:.0} s"));
        for (what, rate) in [("strong writes, 1,000/s", Some(1_000)), ("strong writes by 32 clients", None)] {
            let remark = progress.part(what, |_| lose_disk(&mut nodes, &plan, what, rate))?;
            self.remarks.push(format!("{what}, {remark}"));
        }
        nodes.cluster.stop()
    }
}

/// Wipes a follower's disk, and reports write latency before the wipe and while the node catches up.
fn lose_disk(nodes: &mut Nodes, plan: &Plan, what: &str, rate: Option<u32>) -> Result<String> {
    let Nodes { cluster, addresses } = nodes;
    let clients = Clients::start(addresses, what, rate);
    let begun = Instant::now();
    thread::sleep(BEFORE);
    let lost = if leader(addresses)? == "node-3" { "node-2" } else { "node-3" };
    let lost_at = Instant::now();
    let replace = |cluster: &mut Cluster| {
        cluster.end(lost, Signal::KILL)?;
        fs::remove_dir_all(plan.data.join(lost))?;
        cluster.restart_node(plan, lost)?;
        wait_for_catch_up(addresses)
    };
    let caught_up = replace(cluster);
    let done = clients.stop();
    let caught_up = caught_up?;
    Ok(format!(
        "before: {}; while a wiped node caught up, for {:.0} s: {}",
        shown(&done, begun, lost_at),
        caught_up.duration_since(lost_at).as_secs_f64(),
        shown(&done, lost_at, caught_up)
    ))
}

/// Waits until every node has caught up and is a voter.
fn wait_for_catch_up(addresses: &[SocketAddr]) -> Result<Instant> {
    let is_caught_up = |address: &SocketAddr| {
        let status = http::get_json(*address, "/api/v1/strong/status", REQUEST_TIMEOUT).unwrap_or_default();
        let votes = status["seats"]
            .as_array()
            .map_or(0, |members| members.iter().filter(|member| member["votes"] == true).count());
        votes == addresses.len() && status["revision"].as_u64() > Some(u64::from(MANY_KEYS / STEPS))
    };
    wait_until("the new voter has caught up", CATCH_UP_TIMEOUT, || addresses.iter().all(is_caught_up))?;
    Ok(Instant::now())
}
