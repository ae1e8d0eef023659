//! Compares the strong Redis port of three nodes with Valkey, and with HTTP on the same nodes. Clients connect to the
//! leader, as they do to Valkey's primary.
//!
//! `valkey-benchmark` cannot follow each `SET` with `WAIT`. So it measures Valkey without waiting for a replica, which
//! favours Valkey, and the load generator for other stores measures both sides with equal durability.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use quorate_local::Ports;
use quorate_local::usage;
use serde_json::{Value, json};

use super::leaders::leader;
use super::others::start_valkey;
use super::speed::{Line, Servers};
use super::{CONNECTIONS, KEYS, Run, SIZE, STRONG_READS, STRONG_WRITES, VALUE_BYTES};
use crate::bench::load::Client;
use crate::bench::table::Statistics;
use crate::support::cluster::Plan;
use crate::support::command;
use crate::support::progress::Progress;

/// The requests of one run of `valkey-benchmark`, which has no option for a duration.
const REQUESTS: u32 = 50_000;

impl Run<'_> {
    /// Measures `SET`, `GET`, and `INCR` on one key.
    pub(in crate::bench) fn redis(&mut self, progress: &mut Progress, program: &Path) -> Result<()> {
        let first_port = Ports::XTASK.take(2 * SIZE)?;
        let plan = Plan { first_redis_port: Some(first_port), ..self.plan(SIZE, "redis-protocol", &[])? };
        let nodes = progress.part("nodes, Valkey", |_| self.start_plan(&plan))?;
        let valkey = start_valkey(&self.data.join("valkey-primary"))?;
        self.run_rounds(progress, |run| {
            let number: u16 = leader(&nodes.addresses)?.trim_start_matches("node-").parse()?;
            let port = [SocketAddr::from((Ipv4Addr::LOCALHOST, first_port + number - 1))];
            let http = Servers { addresses: &nodes.addresses[usize::from(number - 1)..][..1], ..run.nodes_of(&nodes) };
            let own = Servers { client: Client::Other(program, "quorate"), addresses: &port, ids: http.ids.clone() };
            let mut lines = run.compare_valkey(&own, &valkey.servers(program, "redis"))?;
            if !run.is_brief {
                lines.extend(run.compare_http(&own, &http)?);
                lines.extend(hot_counter("strong", &own)?);
                let eventual = [SocketAddr::new(port[0].ip(), port[0].port() + SIZE)];
                lines.extend(hot_counter("eventual", &Servers { addresses: &eventual, ..own })?);
            }
            Ok(lines)
        })?;
        self.remarks.push(format!("Redis commands without `WAIT 1`: {REQUESTS} requests by `valkey-benchmark`"));
        nodes.cluster.stop()
    }

    fn compare_valkey(&self, own: &Servers<'_>, valkey: &Servers<'_>) -> Result<Vec<Line>> {
        let mut lines = self
            .measure_pairs(own, &[(("SET, against Valkey with WAIT 1", &[]), ("Valkey: SET, WAIT 1", &[]), valkey)])?;
        for (what, test) in [("SET, against Valkey without WAIT", "set"), ("GET", "get")] {
            let (ours, theirs) = (benchmark(own, test)?, benchmark(valkey, test)?);
            lines.extend([
                (what.into(), ours, Some(theirs)),
                (format!("Valkey: {}", test.to_uppercase()), theirs, None),
            ]);
        }
        Ok(lines)
    }

    fn compare_http(&self, own: &Servers<'_>, http: &Servers<'_>) -> Result<Vec<Line>> {
        let mut lines = Vec::new();
        for (test, what, flags) in
            [("set", "HTTP: strong writes", STRONG_WRITES), ("get", "HTTP: strong reads", STRONG_READS)]
        {
            let (port, http) = (benchmark(own, test)?, self.measure_load(http, what, CONNECTIONS, flags)?);
            lines.extend([
                (format!("{}, against HTTP", test.to_uppercase()), port, Some(http)),
                (what.into(), http, None),
            ]);
        }
        Ok(lines)
    }
}

/// Compares increments of one counter with plain writes of many keys.
fn hot_counter(port: &str, servers: &Servers<'_>) -> Result<[Line; 2]> {
    let (incr, set) = (benchmark(servers, "incr")?, benchmark(servers, "set")?);
    Ok([(format!("{port} INCR on one key"), incr, Some(set)), (format!("{port} SET"), set, None)])
}

/// Runs one test of `valkey-benchmark`, which fails at the first error response.
fn benchmark(servers: &Servers<'_>, test: &str) -> Result<Statistics> {
    let mut benchmark = Command::new("valkey-benchmark");
    benchmark.args(["-p", &servers.addresses[0].port().to_string(), "-t", test, "-n", &REQUESTS.to_string()]);
    benchmark.args(["-c", &CONNECTIONS.to_string(), "-d", &VALUE_BYTES.to_string()]);
    if test != "incr" {
        benchmark.args(["-r", &KEYS.to_string()]);
    }
    let before = usage::cpu_time(&servers.ids)?;
    let report = command::output(&mut benchmark)?;
    let used = usage::cpu_time(&servers.ids)?.saturating_sub(before);
    let statistics = parse_report(&report).and_then(|statistics| Statistics::of(&statistics, used));
    statistics.with_context(|| format!("the output of valkey-benchmark lacks the expected figures:\n{report}"))
}

/// Converts a report of `valkey-benchmark` to the form of `quorate bench --json`.
fn parse_report(report: &str) -> Option<Value> {
    let number = |text: &str| text.split_whitespace().next()?.parse::<f64>().ok();
    let latency_us = |percentile: f64| {
        let buckets = report.lines().filter_map(|line| line.split_once("% <= "));
        let reached = buckets.filter(|(share, _)| number(share).is_some_and(|share| share >= percentile));
        reached.filter_map(|(_, bound_ms)| Some((number(bound_ms)? * 1e3).round() as u64)).min()
    };
    Some(json!({
        "operations": REQUESTS,
        "operations_per_second": number(report.split_once("throughput summary:")?.1)?,
        "failed": 0,
        "never_begun": 0,
        "writes": { "p50_us": latency_us(50.0)?, "p99_us": latency_us(99.0)?, "p99_9_us": latency_us(99.9)? },
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_bucket_that_reaches_a_percentile_is_its_latency() {
        let report = "50.000% <= 0.503 milliseconds (cumulative count 5)\n99.219% <= 2.015 milliseconds\n\
                      100.000% <= 9.007 milliseconds\n\n99.100% <= 1.903 milliseconds\n\
                      Summary:\n  throughput summary: 41666.67 requests per second\n";
        let statistics = parse_report(report).expect("a report");
        assert_eq!(statistics["operations_per_second"], 41_666.67);
        assert_eq!(statistics["writes"], json!({ "p50_us": 503, "p99_us": 1_903, "p99_9_us": 9_007 }));
        assert_eq!(parse_report("Error from server"), None);
    }
}
