//! `quorate demo`: runs a real local cluster under continuous load, kills one node, adds another, and reports the
//! impact on clients. At the end, every acknowledged write is read back to verify the guarantees.

mod nodes;
mod regions;
mod report;
mod ring;
mod script;
mod views;

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, value_parser};
use tokio::signal::unix::{SignalKind, signal};

use self::nodes::Nodes;
use self::script::Demo;

/// The exit code if a guarantee was violated.
const BROKEN: u8 = 1;
/// The conventional exit code for Ctrl-C, used if the demo had not finished.
const INTERRUPTED: u8 = 130;

/// The names of the regions, the home region first.
const REGIONS: [&str; 3] = ["eu", "us", "asia"];

/// The arguments of `quorate demo`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DemoArguments {
    /// Initial number of nodes in each region [default: 5, or 3 with several regions]
    #[arg(long, value_parser = value_parser!(u16).range(3..=20))]
    nodes: Option<u16>,
    /// Number of regions; with several, the demo adds them, kills one and restarts it
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u8).range(1..=3))]
    regions: u8,
    /// First port on 127.0.0.1; each node, including the one that is added later, uses one for HTTP, and two of those
    /// after them for the Redis protocol
    #[arg(long, default_value_t = 8081, value_parser = value_parser!(u16).range(1..))]
    port: u16,
    /// Number of keys to preload
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(1..=10_000_000))]
    keys: u64,
    /// Keep the cluster running after the demo, until Ctrl-C
    #[arg(long)]
    keep: bool,
}

impl DemoArguments {
    fn nodes(&self) -> u16 {
        self.nodes.unwrap_or(if self.regions == 1 { 5 } else { 3 })
    }

    /// Returns the regions, or only `None` for a cluster that names none.
    fn regions(&self) -> Vec<Option<&'static str>> {
        REGIONS[..self.regions.into()].iter().map(|name| (self.regions > 1).then_some(*name)).collect()
    }
}

/// An error that aborts the demo.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DemoError {
    /// Another process is listening on the port.
    #[error("port {0} is in use: stop the process that uses it, or choose another first port with --port")]
    PortInUse(u16),
    /// The port range would exceed 65535.
    #[error("--port {port} is too high: {needed} consecutive ports are needed")]
    PortTooHigh {
        /// The first port.
        port: u16,
        /// The number of ports needed.
        needed: u16,
    },
    /// Waiting for a condition timed out.
    #[error("timed out after {} s waiting for: {what}; logs: {logs}", timeout.as_secs())]
    TooLong {
        /// The condition.
        what: String,
        /// The timeout.
        timeout: Duration,
        /// The directory of the logs.
        logs: String,
    },
    /// A node exited unexpectedly, or an operation on a directory, a process or standard output failed.
    #[error(transparent)]
    System(#[from] io::Error),
}

/// Runs the demo, then stops all the nodes that it started.
pub(crate) async fn run(arguments: &DemoArguments, out: &mut impl Write) -> Result<ExitCode, DemoError> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    // Sent when the terminal is closed.
    let mut hangup = signal(SignalKind::hangup())?;
    // The node that is added later needs ports too.
    let mut demo =
        Demo::new(Nodes::new(arguments.port, arguments.nodes() * u16::from(arguments.regions) + 1)?, arguments);
    let script = async {
        demo.run(out).await?;
        if arguments.keep { demo.stay(out).await } else { Ok(()) }
    };
    let ended = tokio::select! {
        ended = script => ended,
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
        _ = hangup.recv() => Ok(()),
    };
    ended.inspect_err(|_| demo.nodes.cluster.keep_directory())?;
    writeln!(out, "stopping …")?;
    tokio::task::block_in_place(|| demo.nodes.cluster.stop())?;
    Ok(ExitCode::from(demo.verdict.map_or(INTERRUPTED, |is_good| if is_good { 0 } else { BROKEN })))
}
