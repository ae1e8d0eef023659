//! `quorate bench`: measures the throughput and latency of a running cluster. In a closed loop, each connection sends
//! its next operation after the previous response. In an open loop, operations are scheduled at a fixed rate, and
//! latency is measured from the scheduled time. A stall then shows in every operation that it delays, which avoids
//! coordinated omission.
//!
//! Failed operations are counted, not retried.

mod batch;
mod choice;
mod connection;
mod link;
mod pace;
mod progress;
mod report;
mod route;
mod tally;
mod values;

use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Args, value_parser};
use futures_util::future::join_all;
use quorate_client::raw::TRY_MAX;
use quorate_client::transport::{self, Access, ConnectionError};
use quorate_server::config::{DurationSetting, Endpoint, Size};
use quorate_server::security::tls::TlsError;
use tokio::task::JoinSet;

use self::choice::Mix;
use self::connection::{Connection, Shared};
use self::pace::Pace;
use self::progress::Progress;
use self::report::Report;
use self::route::Nodes;
use self::tally::Tally;
use self::values::Values;
use crate::cli::console;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;

/// The timeout of one operation.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum number of connections that preload the keys for a batched run.
const BATCH_PREPARERS: u32 = 64;
/// The maximum duration of a run.
const LENGTH_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The largest value that any node accepts.
const VALUE_MAX_BYTES: usize = 16 * 1_024 * 1_024;
/// Above this exponent, practically every operation uses the first key.
const ZIPFIAN_MAX: f64 = 10.0;

/// The arguments of `quorate bench`.
#[derive(Args, Clone, Debug)]
pub(crate) struct BenchArguments {
    /// Number of connections, spread over the endpoints; each has one request in flight
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = value_parser!(u32).range(1..=10_000))]
    connections: u32,
    /// Run an open loop at this many operations per second, regardless of responses [default: closed loop]
    #[arg(long, value_name = "OPS", value_parser = value_parser!(u32).range(1..=1_000_000))]
    rate: Option<u32>,
    /// Duration of the measurement
    #[arg(long = "for", value_name = "DURATION", default_value = "10s", value_parser = parse_length)]
    length: Duration,
    /// Number of keys (bench-0, bench-1, ...); they are preloaded before the run and not deleted afterwards
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = value_parser!(u64).range(1..=10_000_000))]
    keys: u64,
    /// Draw keys from a Zipfian distribution with this exponent [default: uniform]
    #[arg(long, value_name = "EXPONENT", value_parser = parse_exponent)]
    zipfian: Option<f64>,
    /// Fraction of operations that are reads, from 0 to 1
    #[arg(long, value_name = "SHARE", default_value_t = 0.5, value_parser = parse_share)]
    read_share: f64,
    /// Length of each value, at most 16MiB; as a JSON string it takes 2 bytes more of --max-value-size
    #[arg(long, value_name = "SIZE", default_value = "100", value_parser = parse_value_size)]
    value_size: usize,
    /// TTL of each written value, rounded up to whole seconds [default: no expiry]
    #[arg(long, value_name = "DURATION")]
    ttl: Option<DurationSetting>,
    /// Use the keys as they are, for example from an earlier run; reading a missing key counts as a failure
    #[arg(long)]
    no_preload: bool,
    /// Send each write with the context of the last write of its key [default: without a context]
    #[arg(long, conflicts_with = "strong")]
    contexts: bool,
    /// Send each operation directly to an owner of its key, as quorate::Client does [default: to the endpoints]
    #[arg(long)]
    direct: bool,
    /// Send up to N operations on distinct keys per request, at most 1,000; each is counted, with the latency of its
    /// batch [default: no batching]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1_000), conflicts_with_all = ["rate", "direct"])]
    batch: Option<u16>,
    /// Use strong keys; with --direct, writes go to the Raft leader
    #[arg(long, conflicts_with = "batch")]
    strong: bool,
    /// The connection options.
    #[command(flatten)]
    client: ClientArguments,
}

fn parse_length(text: &str) -> Result<Duration, String> {
    let DurationSetting(length) = text.parse().map_err(|error: quorate_server::config::UnitError| error.to_string())?;
    if length.is_zero() || length > LENGTH_MAX {
        return Err("the duration must be above 0 and at most 24h".into());
    }
    Ok(length)
}

fn parse_exponent(text: &str) -> Result<f64, String> {
    let fits = text.parse().ok().filter(|exponent: &f64| *exponent > 0.0 && *exponent <= ZIPFIAN_MAX);
    fits.ok_or_else(|| format!("the exponent must be above 0 and at most {ZIPFIAN_MAX}, for example 0.99"))
}

fn parse_share(text: &str) -> Result<f64, String> {
    let fits = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    fits.ok_or_else(|| "the share must be from 0 to 1, for example 0.95".into())
}

fn parse_value_size(text: &str) -> Result<usize, String> {
    let Size(bytes) = text.parse().map_err(|error: quorate_server::config::UnitError| error.to_string())?;
    if bytes > VALUE_MAX_BYTES {
        return Err("the value size must be at most 16MiB".into());
    }
    Ok(bytes)
}

/// An error that prevents a benchmark result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BenchError {
    /// Preloading failed.
    #[error("cannot preload {key}: {reason}")]
    Prepare {
        /// The key.
        key: String,
        /// The error of the last attempt.
        reason: String,
    },
    /// No endpoint returned the layout.
    #[error("cannot fetch the layout from any endpoint: {0}")]
    Layout(String),
    /// Every operation failed.
    #[error("no operation succeeded; example error: {0}")]
    AllFailed(String),
    /// TLS could not be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// Writing to standard output or spawning a thread failed.
    #[error("operating system error: {0}")]
    System(#[from] io::Error),
}

/// Preloads the keys, runs the benchmark and prints the report.
pub(crate) async fn run(arguments: &BenchArguments, out: &mut impl Write) -> Result<(), BenchError> {
    let client = &arguments.client;
    let tls = client.tls().map_err(|error| match error {
        ClientError::Tls(error) => BenchError::Tls(error),
        error => BenchError::AllFailed(error.to_string()),
    })?;
    let (token, is_strong) = (client.token(), arguments.strong);
    let access = Access { token, tls, pin: Some(client.pin()) };
    let mix = Mix::new(arguments.keys, arguments.zipfian, arguments.read_share);
    let nodes = Nodes::new(&responsive(client, &access).await, access, is_strong);
    let nodes = if arguments.direct { nodes.fetch_layout().await? } else { nodes };
    let values = Values::new(arguments.value_size, arguments.ttl.map(|DurationSetting(ttl)| ttl));
    let shared = Arc::new(Shared::new(nodes, mix, values, arguments.contexts));
    if !arguments.no_preload {
        prepare(&shared, arguments).await?;
    }
    // External tools that monitor the nodes start their measurements at this line.
    let state = if arguments.no_preload { "assumed to exist" } else { "preloaded" };
    console::note(format_args!("{} keys {state}; measuring", arguments.keys));

    let begin = Instant::now();
    let pace = Arc::new(Pace::start(begin, arguments.length, arguments.rate)?);
    let progress = Progress::start(shared.clone(), "operations");
    let (mut connections, batch) = (JoinSet::new(), arguments.batch);
    for number in 0..arguments.connections {
        let (connection, pace) = (Connection::new(shared.clone(), number), pace.clone());
        connections.spawn(async move {
            match batch {
                Some(size) => connection.measure_batches(&pace, size.into()).await,
                None => connection.measure(pace).await,
            }
        });
    }
    let mut tally = Tally::default();
    while let Some(ended) = connections.join_next().await {
        tally.merge(&ended.expect("a connection does not panic"));
    }
    let report = Report { arguments, tally, never_begun: pace.never_begun(), took: begin.elapsed() };
    progress.end();
    let text = if client.json { report.json().to_string() + "\n" } else { report.text() };
    out.write_all(text.as_bytes())?;
    out.flush()?;
    match report.tally.reason() {
        Some(reason) if report.tally.operations() == 0 => Err(BenchError::AllFailed(reason.into())),
        _ => Ok(()),
    }
}

/// Returns the endpoints that neither hang nor belong to another cluster, or all of them if none is left.
async fn responsive(client: &ClientArguments, access: &Access) -> Vec<Endpoint> {
    let endpoints = client.endpoints();
    // This pins the cluster in the order of the endpoints.
    if client.responsive().await.is_err() {
        return endpoints;
    }
    let faults = join_all(endpoints.iter().map(|endpoint| fault_of(endpoint, access))).await;
    if !faults.contains(&None) {
        return endpoints;
    }
    let keep = |(endpoint, fault): (Endpoint, Option<&str>)| {
        let Some(fault) = fault else { return Some(endpoint) };
        console::note(format_args!("quorate: warning: {} {fault}; skipping it", endpoint.0));
        None
    };
    endpoints.into_iter().zip(faults).filter_map(keep).collect()
}

async fn fault_of(endpoint: &Endpoint, access: &Access) -> Option<&'static str> {
    if transport::is_hanging(endpoint, access.tls.as_ref()).await {
        return Some("does not respond");
    }
    let opened = transport::Connection::new(endpoint, access.clone()).open(TRY_MAX).await;
    matches!(opened, Err(ConnectionError::WrongCluster { .. })).then_some("belongs to another cluster")
}

/// Writes every key once, so that reads return a value and writes can have a context.
async fn prepare(shared: &Arc<Shared>, arguments: &BenchArguments) -> Result<(), BenchError> {
    let progress = Progress::start(shared.clone(), "keys written");
    let mut connections = JoinSet::new();
    // A batched run needs few connections to saturate the nodes, but preloading is not batched.
    let least = if arguments.batch.is_some() { BATCH_PREPARERS } else { 0 };
    for number in 0..arguments.connections.max(least) {
        connections.spawn(Connection::new(shared.clone(), number).prepare());
    }
    while let Some(ended) = connections.join_next().await {
        ended.expect("a connection does not panic")?;
    }
    progress.end();
    shared.reset_progress();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_arguments_are_rejected_with_the_valid_range() {
        assert_eq!(parse_length("1m 30s"), Ok(Duration::from_secs(90)));
        for wrong in ["0s", "25h"] {
            assert!(parse_length(wrong).expect_err(wrong).contains("at most 24h"));
        }
        assert!(parse_length("10").expect_err("no unit").contains("200ms"));
        assert_eq!(parse_share("0.95"), Ok(0.95));
        for wrong in ["-0.1", "1.1", "NaN", "half"] {
            assert!(parse_share(wrong).expect_err(wrong).contains("from 0 to 1"));
        }
        assert_eq!(parse_exponent("0.99"), Ok(0.99));
        for wrong in ["0", "NaN", "inf", "11"] {
            assert!(parse_exponent(wrong).expect_err(wrong).contains("above 0"));
        }
        assert_eq!(parse_value_size("1KiB"), Ok(1_024));
        assert!(parse_value_size("17MiB").expect_err("too large").contains("16MiB"));
    }
}
