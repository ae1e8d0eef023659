//! Three nodes that each hold up to ten million eventual keys: throughput, memory, disk usage, a restart, and a
//! replacement node that catches up under load.

use std::fs;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_local::usage;
use quorate_local::{Signal, http};

use super::{
    CONNECTIONS, KEYS, MANY_KEYS, Nodes, OVERWRITES, REQUEST_TIMEOUT, REREADS, Run, SIZE, STEADY, is_ready, mebibytes,
    wait_until,
};
use crate::bench::load::Load;
use crate::bench::table::{Row, Statistics};
use crate::support::cluster::Plan;
use crate::support::progress::Progress;

const MOST_KEYS: u32 = 10 * MANY_KEYS;
const BATCH_KEYS: u32 = 500;
const BATCH_ATTEMPTS: usize = 5;
const WRITERS: usize = 6;
const REPLACED: &str = "node-3";
const RESTART_TIMEOUT: Duration = Duration::from_secs(120);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3_600);

pub(super) const LOADS: [(&str, &[&str]); 2] = [("reads", REREADS), ("writes", OVERWRITES)];

/// Returns a key and a session-like value of about 100 bytes, half of which are random digits.
fn entry(number: u32) -> (String, String) {
    let random = |factor: u64| (u64::from(number) + 1).wrapping_mul(factor);
    let (token, expires) = ([random(0x9e37_79b9_7f4a_7c15), random(0xc2b2_ae3d_27d4_eb4f)], random(7_919));
    let token = format!("{:016x}{:016x}", token[0], token[1]);
    (
        format!("bench-{number}"),
        format!(r#"{{"user":{number},"token":"{token}","expires":{expires},"plan":"standard"}}"#),
    )
}

/// Returns the size of the first `count` keys and their values.
pub(super) fn raw_bytes(count: u32) -> u64 {
    (0..count).map(entry).map(|(key, value)| (key.len() + value.len()) as u64).sum()
}

/// Works on text, because this program is not optimised and JSON trees would be slower than the nodes.
fn write_batch(address: SocketAddr, keys: Range<u32>) -> Result<()> {
    let puts: Vec<String> =
        keys.map(entry).map(|(key, value)| format!(r#"{{"put":"{key}","value":{value}}}"#)).collect();
    let body = format!(r#"{{"operations":[{}]}}"#, puts.join(","));
    let send = || {
        let headers = [("Content-Type", "application/json")];
        let response =
            http::send(address, "POST /api/v1/batch HTTP/1.0", &headers, body.as_bytes(), REQUEST_TIMEOUT * 10)?;
        let stored = String::from_utf8_lossy(&response.body)
            .split('{')
            .filter(|object| object.starts_with(r#""status":200"#))
            .count();
        ensure!(stored == puts.len(), "a batch stored only {stored} of {} keys", puts.len());
        Ok(())
    };
    (1..BATCH_ATTEMPTS).fold(send(), |result, _| result.or_else(|_| send()))
}

pub(super) fn fill(addresses: &[SocketAddr], keys: Range<u32>) -> Result<()> {
    let next = AtomicU32::new(keys.start);
    let write = |address: &SocketAddr| {
        let firsts = std::iter::repeat_with(|| next.fetch_add(BATCH_KEYS, Ordering::Relaxed));
        let mut firsts = firsts.take_while(|first| *first < keys.end);
        firsts.try_for_each(|first| write_batch(*address, first..keys.end.min(first + BATCH_KEYS)))
    };
    thread::scope(|scope| {
        let writers: Vec<_> = addresses.iter().cycle().take(WRITERS).map(|at| scope.spawn(|| write(at))).collect();
        writers.into_iter().try_for_each(|writer| writer.join().expect("writers do not panic"))
    })
}

impl Run<'_> {
    /// The baseline of each row is the same load on the first 20,000 keys of a cluster that has no others.
    pub(in crate::bench) fn scale(&mut self, progress: &mut Progress) -> Result<()> {
        let plan = self.plan(SIZE, "scale", &[])?;
        let (mut nodes, small) = (self.start_plan(&plan)?, self.start(SIZE, "small", &[])?);
        fill(&small.addresses, 0..KEYS)?;
        for keys in [0..MANY_KEYS, MANY_KEYS..MOST_KEYS] {
            progress.part(&format!("{} keys", keys.end), |_| fill(&nodes.addresses, keys.clone()))?;
            let (files, count) = (usage::disk_bytes(&plan.data.join(REPLACED))?, keys.end);
            self.run_rounds(progress, |run| {
                let compare = |(what, flags): (&str, &[&str])| {
                    let what = format!("{count} keys: {what}");
                    let own = run.on_keys(&nodes, &what, count, flags)?;
                    Ok((what, own, Some(run.on_keys(&small, "baseline", KEYS, flags)?)))
                };
                LOADS.into_iter().map(compare).collect()
            })?;
            self.remarks.push(format!(
                "{count} keys, per node: {} of memory; {} on disk for {} of keys and values",
                mebibytes(usage::resident_bytes(&nodes.cluster.process_ids())? / u64::from(SIZE)),
                mebibytes(files),
                mebibytes(raw_bytes(count))
            ));
        }
        small.cluster.stop()?;
        progress.part("restarts", |_| self.restarts(&mut nodes, &plan))?;
        progress.part("a replacement node", |_| self.replacement(&mut nodes, &plan))?;
        nodes.cluster.stop()
    }

    pub(super) fn on_keys(&self, nodes: &Nodes, what: &str, keys: u32, flags: &[&str]) -> Result<Statistics> {
        let load = Load { keys, ..self.load(&nodes.addresses, CONNECTIONS, self.length, flags) };
        self.measure_profiled(&nodes.cluster.process_ids(), what, &load)
    }

    fn restarts(&mut self, nodes: &mut Nodes, plan: &Plan) -> Result<()> {
        let address = *nodes.addresses.last().context("there are nodes")?;
        for (how, signal) in [("kill -9", Signal::KILL), ("a graceful shutdown", Signal::TERM)] {
            nodes.cluster.end(REPLACED, signal)?;
            let began = Instant::now();
            nodes.cluster.restart_node(plan, REPLACED)?;
            wait_until("the node is ready", RESTART_TIMEOUT, || is_ready(&address))?;
            self.remarks.push(format!("ready {:.2} s after {how}", began.elapsed().as_secs_f64()));
        }
        Ok(())
    }

    /// Wipes a node, and measures a steady load on the other two until it is ready.
    fn replacement(&mut self, nodes: &mut Nodes, plan: &Plan) -> Result<()> {
        nodes.cluster.end(REPLACED, Signal::KILL)?;
        fs::remove_dir_all(plan.data.join(REPLACED))?;
        let began = Instant::now();
        nodes.cluster.restart_node(plan, REPLACED)?;
        let (replaced, others) = nodes.addresses.split_last().context("there are nodes")?;
        let load = Load { keys: MOST_KEYS, ..self.load(others, CONNECTIONS, self.length, STEADY) };
        let mut rounds = Vec::new();
        while rounds.is_empty() || !is_ready(replaced) {
            ensure!(began.elapsed() < CATCH_UP_TIMEOUT, "{REPLACED} has not caught up within {CATCH_UP_TIMEOUT:?}");
            rounds.push(self.measure_profiled(&nodes.cluster.process_ids(), "catch-up", &load)?);
        }
        self.remarks.push(format!(
            "a replacement node caught up in {} s; the highest p99 of {} measurements was {:.1} ms",
            began.elapsed().as_secs(),
            rounds.len(),
            rounds.iter().map(Statistics::p99_us).max().unwrap_or_default() as f64 / 1e3
        ));
        self.rows.push(Row { what: "1,000/s during catch-up".into(), rounds, baseline: Vec::new() });
        Ok(())
    }
}
