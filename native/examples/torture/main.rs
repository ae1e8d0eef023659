//! A fault-injection test of real nodes. Clients run while nodes are killed, paused, partitioned, slowed and wiped, and
//! the simulator's oracle then checks their history. `cargo xtask torture` builds and runs it. It is not shipped.

mod checker;
mod clients;
mod crdts;
mod faults;
mod history;
mod http;
mod network;
mod nodes;
mod report;
mod strong;
mod upgrade;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Parser;
use quorate_core::rng::Rng;
use tokio::time::{Instant, sleep};

use checker::FinalState;
use clients::{Clients, execute, outcome};
use crdts::Changers;
use faults::{Nemesis, Tally};
use history::{Action, Operation, Outcome};
use network::Network;
use nodes::{Nodes, free_addresses, kill_all};
use report::Report;
use strong::Counters;

/// The timeouts for the cluster to bootstrap, and to settle at the end.
const BOOTSTRAPPED_WITHIN: Duration = Duration::from_secs(60);
const SETTLED_WITHIN: Duration = Duration::from_secs(180);
/// The timeout for one final read, including retries.
const READ_WITHIN: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The maximum factor by which a run is extended until clients have completed enough operations.
const EXTENSION_MAX: u32 = 4;
/// The interval between progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Parser)]
#[command(name = "cargo xtask torture", about = "Injects faults into real nodes and checks their guarantees")]
struct Arguments {
    /// Total duration of fault injection
    #[arg(long = "for", value_name = "DURATION", default_value = "10m")]
    length: humantime::Duration,
    /// Number of nodes [default: 3 for half of the time, then 5]
    #[arg(long, value_parser = clap::value_parser!(u8).range(3..=9))]
    nodes: Option<u8>,
    /// Number of clients
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    clients: u64,
    /// Seed for faults and operations [default: the current time]
    #[arg(long)]
    seed: Option<u64>,
    /// The server binary
    #[arg(long, value_name = "PATH")]
    binary: PathBuf,
    /// An older server binary: start the nodes with it and test a rolling upgrade under load, without other faults
    #[arg(long, value_name = "PATH")]
    older: Option<PathBuf>,
    /// Directory for data and logs; emptied first, and kept if the run fails
    #[arg(long, value_name = "PATH")]
    data: PathBuf,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        default_hook(panic);
        let _blocks_starts = kill_all();
        std::process::exit(101);
    }));
    let interrupted = ctrlc::set_handler(|| {
        let _blocks_starts = kill_all();
        eprintln!("interrupted: killed all nodes");
        std::process::exit(130);
    });
    let outcome =
        interrupted.map_err(io::Error::other).and_then(|()| tokio::runtime::Runtime::new()?.block_on(run(&arguments)));
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}; logs and data: {}", arguments.data.display());
            ExitCode::FAILURE
        }
    }
}

/// Runs every phase. Returns whether the test passed.
async fn run(arguments: &Arguments) -> io::Result<bool> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_err(io::Error::other)?;
    let seed = arguments.seed.unwrap_or(now.as_secs());
    let length = Duration::from(arguments.length);
    println!("seed {seed}, {} clients, {length:?}", arguments.clients);
    if arguments.data.exists() {
        fs::remove_dir_all(&arguments.data)?;
    }
    let sizes: &[u8] = arguments.nodes.as_ref().map_or(&[3, 5], std::slice::from_ref);
    let each = length / u32::try_from(sizes.len()).expect("at most two sizes");
    // An upgrade test has no fixed duration.
    let mut report = Report::new(if arguments.older.is_some() { Duration::ZERO } else { length });
    for size in sizes {
        let data = arguments.data.join(format!("{size}-nodes"));
        fs::create_dir_all(&data)?;
        let phase = Phase { arguments, data: &data, size: usize::from(*size), seed };
        phase.run(each, &mut report).await?;
    }
    println!("\n{report}");
    let good = report.is_good();
    if good {
        fs::remove_dir_all(&arguments.data)?;
    } else {
        println!("seed {seed}; logs, data and histories: {}", arguments.data.display());
    }
    Ok(good)
}

/// The run of one cluster, from bootstrap to the final check.
struct Phase<'a> {
    arguments: &'a Arguments,
    data: &'a Path,
    size: usize,
    seed: u64,
}

impl Phase<'_> {
    async fn run(&self, length: Duration, report: &mut Report) -> io::Result<()> {
        let addresses = free_addresses(self.size)?;
        let network = Arc::new(Network::start(&addresses).await?);
        let newer = &self.arguments.binary;
        let first = self.arguments.older.as_ref().unwrap_or(newer);
        let mut nodes = Nodes::new(first, self.data, &addresses, &network);
        nodes.bootstrap()?;
        nodes.wait_settled(BOOTSTRAPPED_WITHIN).await.map_err(io::Error::other)?;
        self.log("cluster formed: starting clients and faults");

        let names = nodes.all.iter().map(|node| (node.name.clone(), node.address)).collect();
        let clients = Clients::start(names, self.arguments.clients, length, self.seed);
        let counters = Counters::start(&addresses, self.seed);
        let changers = Changers::start(&addresses, self.seed);
        let tally = Arc::new(Mutex::new(Tally::default()));
        let nemesis = Nemesis {
            tally: tally.clone(),
            network: network.clone(),
            links: Arc::default(),
            until: Instant::now() + length,
            latest: Instant::now() + length * EXTENSION_MAX,
            acknowledged: clients.acknowledged(),
            acknowledged_min: report::acknowledged_min(length),
        };
        let progress = || {
            let faults = tally.lock().unwrap_or_else(PoisonError::into_inner).faults();
            format!("{faults} faults, {} operations acknowledged", clients.acknowledged().load(Ordering::Relaxed))
        };
        let mut nodes = self.watch(self.inject_faults(nemesis, nodes), progress).await?;
        let began = clients.began();
        let (operations, counted, changed) = tokio::join!(clients.stop(), counters.stop(), changers.stop());
        network.heal();
        let mut tally = std::mem::take(&mut *tally.lock().unwrap_or_else(PoisonError::into_inner));
        self.log("all faults are healed");
        if self.arguments.older.is_some() {
            let failures = upgrade::failed_again(&operations, began.into(), &tally);
            tally.anomalies.extend(failures);
        }
        let settled =
            self.watch(nodes.wait_settled(SETTLED_WITHIN), || "waiting for the cluster to settle".into()).await;
        tally.anomalies.extend(settled.err().map(|anomaly| format!("at the end: {anomaly}")));
        self.log(&format!("checking {} responses for strong keys", counted.responses()));
        report.excuse("strong increments, unknown", counted.increments());
        report.excuse("CRDT items, unknown", changed.items().map(|stays| stays.is_none()));
        tally.anomalies.extend(counted.check().await);
        let reading = self.read_all(&nodes, &operations, &mut tally);
        let left = self.watch(reading, || "reading every key at every node".into()).await;
        tally.anomalies.extend(self.watch(changed.check(&addresses), || "reading the CRDTs".into()).await);
        drop(nodes);

        self.log(&format!("checking {} operations", operations.len()));
        self.write_history(&operations)?;
        let checking = tokio::task::spawn_blocking(move || (checker::check(&operations, &left), operations));
        let (verdict, operations) = self.watch(checking, || "checking".into()).await.map_err(io::Error::other)?;
        report.add(&operations, &tally, verdict);
        Ok(())
    }

    /// Injects the faults, or performs the upgrade, and returns the nodes.
    async fn inject_faults(&self, nemesis: Nemesis, nodes: Nodes) -> io::Result<Nodes> {
        if let Some(older) = &self.arguments.older {
            return Ok(nemesis.upgrade(nodes, older, &self.arguments.binary).await);
        }
        let links = tokio::spawn(nemesis.clone().inject_network_faults(Rng::labelled(self.seed, "wires"), self.size));
        let processes = tokio::spawn(nemesis.inject_process_faults(Rng::labelled(self.seed, "processes"), nodes));
        let (links, processes) = tokio::join!(links, processes);
        links.map_err(io::Error::other)?;
        processes.map_err(io::Error::other)
    }

    /// Awaits `work` and prints progress periodically.
    async fn watch<T>(&self, work: impl Future<Output = T>, progress: impl Fn() -> String) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                () = sleep(PROGRESS_INTERVAL) => self.log(&progress()),
            }
        }
    }

    fn log(&self, text: &str) {
        println!("{} nodes: {text}", self.size);
    }

    /// Reads every key from every node.
    async fn read_all(&self, nodes: &Nodes, operations: &[Operation], tally: &mut Tally) -> Vec<FinalState> {
        let keys: BTreeSet<&str> = operations.iter().map(|operation| operation.key.as_str()).collect();
        let action = Action::Get { strict: true };
        let mut left = Vec::new();
        for node in &nodes.all {
            let mut session = http::Session::new(node.address, READ_WITHIN);
            for key in &keys {
                let deadline = Instant::now() + READ_WITHIN;
                let shown = loop {
                    let shown = outcome(&action, execute(&mut session, key, &action).await);
                    if matches!(shown, Outcome::Shown { .. }) || Instant::now() > deadline {
                        break shown;
                    }
                    sleep(RETRY_PAUSE).await;
                };
                let (node, key) = (node.name.clone(), (*key).to_owned());
                match shown {
                    Outcome::Shown { values, context } => left.push(FinalState { node, key, values, context }),
                    other => tally.anomalies.push(format!("{node} cannot read {key} after healing: {other:?}")),
                }
            }
        }
        left
    }

    fn write_history(&self, operations: &[Operation]) -> io::Result<()> {
        let mut file = io::BufWriter::new(fs::File::create(self.data.join("history.jsonl"))?);
        for operation in operations {
            serde_json::to_writer(&mut file, operation)?;
            file.write_all(b"\n")?;
        }
        file.flush()
    }
}
