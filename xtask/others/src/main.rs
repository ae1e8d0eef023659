//! A closed-loop load generator for the stores that Quorate is benchmarked against: each connection sends its next
//! operation when the previous one completes. The results use the field names of `quorate bench --json`.

mod etcd;
mod redis;

use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use hdrhistogram::Histogram;
use serde_json::{Value, json};
use tokio::task::JoinSet;

/// Timeout of one operation.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Parser)]
struct Arguments {
    /// Store to benchmark
    store: Store,
    /// Server addresses, assigned to connections round-robin
    #[arg(long, value_delimiter = ',', required = true)]
    endpoint: Vec<SocketAddr>,
    /// Number of connections
    #[arg(long, default_value_t = 64)]
    connections: usize,
    /// Number of keys; each is written once before the measurement starts
    #[arg(long, default_value_t = 10_000)]
    keys: u64,
    /// Size of a value in bytes
    #[arg(long, default_value_t = 100)]
    value_size: usize,
    /// Read instead of writing
    #[arg(long)]
    reads: bool,
    /// Duration of the measurement
    #[arg(long = "for", default_value = "10s", value_name = "DURATION")]
    length: humantime::Duration,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Store {
    /// gRPC; reads are linearizable
    Etcd,
    /// A write completes once one replica has acknowledged it
    Redis,
    /// Quorate's Redis port, whose writes need no WAIT
    Quorate,
}

/// A connection to either store.
enum Connection {
    Etcd(etcd::Connection),
    Redis(redis::Connection),
}

impl Connection {
    async fn open(store: Store, address: SocketAddr) -> Result<Self> {
        Ok(match store {
            Store::Etcd => Self::Etcd(etcd::Connection::open(address).await?),
            Store::Redis => Self::Redis(redis::Connection::open(address, true).await?),
            Store::Quorate => Self::Redis(redis::Connection::open(address, false).await?),
        })
    }

    async fn put(&mut self, key: &str, value: &[u8]) -> Result<()> {
        match self {
            Self::Etcd(connection) => connection.put(key, value).await,
            Self::Redis(connection) => connection.put(key, value).await,
        }
    }

    async fn get(&mut self, key: &str) -> Result<()> {
        match self {
            Self::Etcd(connection) => connection.get(key).await,
            Self::Redis(connection) => connection.get(key).await,
        }
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arc::new(Arguments::parse());
    let next = Arc::new(AtomicU64::new(0));
    let mut preparing = JoinSet::new();
    for number in 0..arguments.connections {
        preparing.spawn(prepare(arguments.clone(), number, next.clone()));
    }
    let mut connections = Vec::new();
    while let Some(prepared) = preparing.join_next().await {
        connections.push(prepared??);
    }
    eprintln!("{} keys written; measuring", arguments.keys);

    let begin = Instant::now();
    let end = begin + *arguments.length;
    let mut measuring = JoinSet::new();
    for (number, connection) in connections.into_iter().enumerate() {
        measuring.spawn(measure(arguments.clone(), number, connection, end));
    }
    let mut latencies = Histogram::<u64>::new(3)?;
    while let Some(measured) = measuring.join_next().await {
        latencies += measured??;
    }
    let statistics = statistics(&latencies, arguments.reads, begin.elapsed());
    std::io::stdout().write_all(statistics.to_string().as_bytes())?;
    Ok(())
}

/// Opens a connection and preloads keys on it until all have been written.
async fn prepare(arguments: Arc<Arguments>, number: usize, next: Arc<AtomicU64>) -> Result<Connection> {
    let address = arguments.endpoint[number % arguments.endpoint.len()];
    let mut connection = Connection::open(arguments.store, address).await?;
    let value = vec![b'x'; arguments.value_size];
    loop {
        let key = next.fetch_add(1, Ordering::Relaxed);
        if key >= arguments.keys {
            return Ok(connection);
        }
        with_timeout(connection.put(&name(key), &value)).await?;
    }
}

async fn measure(
    arguments: Arc<Arguments>,
    number: usize,
    mut connection: Connection,
    end: Instant,
) -> Result<Histogram<u64>> {
    let mut latencies = Histogram::new(3)?;
    let value = vec![b'y'; arguments.value_size];
    // Connections start far apart. The odd increment makes the generator visit every state before it repeats.
    let mut key = u64::try_from(number)? * 7_919;
    while Instant::now() < end {
        key = key.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let name = name((key >> 32) % arguments.keys);
        let began = Instant::now();
        match arguments.reads {
            true => with_timeout(connection.get(&name)).await?,
            false => with_timeout(connection.put(&name, &value)).await?,
        }
        latencies.record(u64::try_from(began.elapsed().as_micros())?.max(1))?;
    }
    Ok(latencies)
}

async fn with_timeout(operation: impl Future<Output = Result<()>>) -> Result<()> {
    tokio::time::timeout(TIMEOUT, operation).await.context("the request timed out")?
}

fn name(key: u64) -> String {
    format!("bench-{key}")
}

fn statistics(latencies: &Histogram<u64>, are_reads: bool, took: Duration) -> Value {
    let at = |quantile| latencies.value_at_quantile(quantile);
    let some = json!({ "p50_us": at(0.5), "p99_us": at(0.99), "p99_9_us": at(0.999) });
    let none = json!({ "p50_us": null, "p99_us": null, "p99_9_us": null });
    let (reads, writes) = if are_reads { (some, none) } else { (none, some) };
    let count = latencies.len();
    json!({
        "operations": count,
        // Counts far below 2^53.
        "operations_per_second": count as f64 / took.as_secs_f64(),
        "failed": 0,
        "never_begun": 0,
        "reads": reads,
        "writes": writes,
    })
}

/// Fails with the server's response unless `is_expected`.
fn expect(found: &[u8], is_expected: bool) -> Result<()> {
    ensure!(is_expected, "unexpected response from the server: {:?}", String::from_utf8_lossy(found));
    Ok(())
}
