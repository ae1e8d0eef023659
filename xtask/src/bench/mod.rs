//! `cargo xtask bench`: runs `quorate bench` against three local release nodes and, in the same run, against a bare
//! quorum. Every ratio therefore compares figures taken under the same conditions.
//!
//! There is no pass or fail: it prints a table and the machine's load average. `--publish` writes the results into the
//! manual.

#[cfg(unix)]
pub(super) mod bare_quorum;
mod load;
mod parts;
mod profile;
mod publish;
mod table;

use std::path::{Path, PathBuf};
use std::sync::mpsc;

use anyhow::Result;
use clap::{Args, ValueEnum};
use quorate_local::usage;

use self::parts::Run;
use crate::build::server;
use crate::demo::interruption;
use crate::support::progress::Progress;
use crate::support::workspace::Workspace;
use crate::support::{command, directory};

/// Duration of each workload in [`train_pgo`].
const TRAINING_LENGTH: &str = "3s";

#[derive(Args)]
pub(crate) struct Options {
    /// Regenerate the tables of docs/performance.md and README.md from the plain release build; takes about ten
    /// minutes, in 3 rounds of 2s by default, and needs etcd and Valkey
    #[arg(long, conflicts_with_all = ["parts", "nodes", "profile"])]
    publish: bool,
    /// Duration of each measurement
    #[arg(long = "for", default_value = "10s", default_value_if("publish", "true", "2s"), value_name = "DURATION")]
    length: String,
    /// Number of times that each comparison is measured; the table shows the medians
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100))]
    #[arg(default_value_if("publish", "true", "3"))]
    rounds: u32,
    /// A release binary to measure, for example an older one [default: build it from this repository]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Measure the plain release build, as `cargo install` makes it, instead of the PGO build
    #[arg(long, conflicts_with = "binary")]
    plain: bool,
    /// A bare quorum binary [default: build it from this repository]
    #[arg(long, value_name = "PATH")]
    bare: Option<PathBuf>,
    /// Benchmarks to run, separated by commas
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Part::Speed, Part::Sizes, Part::Loss])]
    parts: Vec<Part>,
    /// Cluster sizes of the part `growth`, separated by commas
    #[arg(long, value_delimiter = ',', default_values_t = [10, 30, 100], value_parser = clap::value_parser!(u16).range(4..=1_000))]
    nodes: Vec<u16>,
    /// Measure only the rows of the part `features` whose names contain one of these texts, in any case
    #[arg(long, value_delimiter = ',', value_name = "TEXT", conflicts_with = "publish")]
    only: Vec<String>,
    /// Seed of the inputs of the part `features` [default: random, and printed]
    #[arg(long, conflicts_with = "publish")]
    seed: Option<u64>,
    /// Profile the nodes with `perf`, which slows them down, and print the hot functions of each measurement [needs a
    /// binary built with the profile `profiling` and frame pointers]
    #[arg(long)]
    profile: bool,
}

/// The available benchmarks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Three nodes and the bare quorum, back to back under each workload; also the nodes' memory usage
    Speed,
    /// Three nodes and the bare quorum under the loads of clients that send no context
    Installed,
    /// Three nodes with one million and ten million keys each, and a replacement node; takes twenty minutes
    Scale,
    /// Both storage engines with more data than their caches hold, with and without the page cache; takes minutes
    Engines,
    /// Three nodes, then etcd and Valkey, which must be installed
    Others,
    /// Strong keys on three nodes, then etcd, which must be installed
    Strong,
    /// The strong Redis port on three nodes, then Valkey, which must be installed, and HTTP
    Redis,
    /// Strong keys on five nodes under load, with the leader killed and stopped twenty times each; takes minutes
    Leaders,
    /// A node that lost its disk catches up on a million strong keys while clients write; takes minutes
    Newcomer,
    /// Memory and disk usage of three nodes while the same keys are overwritten
    Memory,
    /// Memory and disk usage of three nodes while one strong key is overwritten
    History,
    /// CPU time per operation with 3, 5 and 7 nodes
    Sizes,
    /// Growth from 3 nodes to each size of `--nodes`, idle CPU time and memory, and crash detection; takes minutes
    Growth,
    /// Cost per unit of every feature through each interface, at a usual size and at ten times that; takes minutes
    Features,
    /// Single-key requests compared with batches, on three nodes
    Batches,
    /// CPU time of listing ten keys among a thousand and among a million, on three nodes
    Listing,
    /// Three nodes with values of 100 bytes to 1 MB
    Values,
    /// Three nodes with a million keys that expire within minutes and are garbage collected; takes twenty minutes
    Ends,
    /// One of three nodes is killed under load
    Loss,
    /// Five nodes with and without a viewer attached
    Watched,
    /// Latency of `GET /health` under full load
    Health,
    /// Memory usage and startup time of one node with a million keys; takes minutes
    Million,
}

/// Benchmarks the given binary, or else the one that `release` builds.
pub(crate) fn run(
    workspace: &Workspace,
    progress: &mut Progress,
    options: &Options,
    release: impl FnOnce(&mut Progress) -> Result<PathBuf>,
) -> Result<()> {
    let binary = server::given_or(options.binary.as_ref(), || match options.plain || options.publish {
        true => plain_build(workspace, progress),
        false => release(progress),
    })?;
    let runs_any = |parts: &[Part]| options.publish || parts.iter().any(|part| options.parts.contains(part));
    let bare =
        server::given_or(options.bare.as_ref(), || match runs_any(&[Part::Speed, Part::Installed, Part::Sizes]) {
            true => server::release_example(workspace, progress, "bare_quorum"),
            false => Ok(PathBuf::new()),
        })?;
    let other_client = match runs_any(&[Part::Others, Part::Strong, Part::Redis]) {
        true => server::other_stores_client(workspace, progress)?,
        false => PathBuf::new(),
    };
    let interrupted = interruption()?;
    // One directory per process, so that concurrent runs do not delete each other's data.
    let data = workspace.target().join(format!("bench-{}", std::process::id()));
    let before = usage::load_average()?;
    let mut run = Run::new(binary, bare, data, options, &interrupted);
    let mut measure = |run: &mut Run<'_>, part| measure(run, progress, part, &other_client, options);
    let measured = match options.publish {
        true => publish::run(workspace.root(), options, &mut run, measure),
        false => options.parts.iter().try_for_each(|part| measure(&mut run, *part)),
    };
    directory::remove(&run.data)?;
    // Print the results so far, even after a failure.
    if !run.rows.is_empty() {
        println!("\n{}", table::table(&run.rows));
    }
    run.remarks.iter().for_each(|remark| println!("{remark}"));
    let (after, cores) = (usage::load_average()?, std::thread::available_parallelism()?);
    if options.parts != [Part::Features] {
        print!("{} each; ", options.length);
    }
    println!("{cores} CPUs, load average {before} before and {after} after");
    measured
}

fn measure(
    run: &mut Run<'_>,
    progress: &mut Progress,
    part: Part,
    other_client: &Path,
    options: &Options,
) -> Result<()> {
    match part {
        Part::Speed => run.speed(progress),
        Part::Installed => run.installed(progress),
        Part::Scale => run.scale(progress),
        Part::Engines => run.engines(progress),
        Part::Others => run.others(progress, other_client),
        Part::Strong => run.strong(progress, other_client),
        Part::Redis => run.redis(progress, other_client),
        Part::Leaders => run.leaders(progress),
        Part::Newcomer => run.newcomer(progress),
        Part::Memory => run.memory(progress),
        Part::History => run.history(progress),
        Part::Sizes => run.sizes(progress),
        Part::Growth => run.growth(progress, &options.nodes),
        Part::Features => run.features(progress, &options.only, options.seed),
        Part::Listing => run.listing(progress),
        Part::Batches => run.batches(progress),
        Part::Values => run.values(progress),
        Part::Ends => run.ends(progress),
        Part::Loss => run.loss(progress),
        Part::Watched => run.watched(progress),
        Part::Health => run.health(progress),
        Part::Million => run.million(progress),
    }
}

/// Builds the server with the settings of the bare quorum, and without the web UI.
fn plain_build(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    progress.part("server, optimised", |_| {
        command::run(workspace.cargo().args(["build", "--release", "--package=quorate", "--no-default-features"]))
    })?;
    Ok(workspace.target().join("release/quorate"))
}

/// Runs the PGO training workload on three nodes: every workload of [`Part::Speed`], and requests for strong keys.
pub(crate) fn train_pgo(workspace: &Workspace, progress: &mut Progress, binary: &Path) -> Result<()> {
    let data = workspace.target().join("exercise");
    directory::remove(&data)?;
    let length = TRAINING_LENGTH.into();
    let options = Options {
        publish: false,
        length,
        rounds: 1,
        binary: None,
        plain: false,
        bare: None,
        parts: Vec::new(),
        nodes: Vec::new(),
        only: Vec::new(),
        seed: None,
        profile: false,
    };
    // No handler is needed: Ctrl-C terminates this process, and the nodes with it.
    let (_never, interrupted) = mpsc::channel();
    let mut run = Run::new(binary.to_owned(), PathBuf::new(), data, &options, &interrupted);
    run.nodes_alone(progress)?;
    directory::remove(&run.data)
}
