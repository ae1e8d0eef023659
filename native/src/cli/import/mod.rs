//! `quorate import`: copies the keys of a running Redis or Valkey into a cluster, through its HTTP API.
//!
//! ```text
//! source      the flags and the URL of the source
//! connection  pipelines, whose responses take bounded memory
//! topology    the source's primaries and databases
//! reader      scans a database, and measures each key before it reads it
//! target      what the cluster accepts, and how it stores values
//! writer      concurrent batches of writes
//! report      progress, skipped keys and the summary
//! ```

mod connection;
mod reader;
mod report;
mod source;
mod target;
mod topology;
mod writer;

use std::ffi::OsString;
use std::io;
use std::process::ExitCode;

use clap::Args;
use tokio::task::LocalSet;

use self::reader::Reader;
use self::report::Report;
use self::source::{Source, SourceArguments};
use self::target::Target;
use self::topology::{Primary, Topology};
use self::writer::Writer;
use super::remote::arguments::ClientArguments;
use super::remote::error::ClientError;

/// The arguments of `quorate import`.
#[derive(Args, Debug)]
pub(super) struct ImportArguments {
    /// Write eventual keys, for --redis-eventual-port, instead of strong keys
    #[arg(long)]
    eventual: bool,
    /// Only keys that match this pattern, as in SCAN
    #[arg(long, visible_alias = "match", value_name = "PATTERN", default_value = "*")]
    pattern: OsString,
    /// Write nothing, and list the keys that would be skipped
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(super) source: SourceArguments,
    #[command(flatten)]
    client: ClientArguments,
}

/// The reason why an import failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ImportError {
    #[error("the source {0} cannot be read, and nothing was imported: {1}")]
    Source(String, io::Error),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("{0}")]
    Incomplete(String),
}

/// Runs `quorate import`.
pub(super) async fn run(arguments: &ImportArguments, source: &Source) -> Result<ExitCode, ImportError> {
    let unreadable = |error| ImportError::Source(source.address.as_ref().into(), error);
    let topology = Topology::discover(source).await.map_err(unreadable)?;
    let cluster = arguments.client.connect().await?;
    let target = Target::inspect(&arguments.client, &cluster, arguments.eventual).await?;
    let report = Report::new(arguments.dry_run, arguments.client.json);
    let writer = Writer::new((!arguments.dry_run).then_some(cluster), &target, &report);
    let pattern = arguments.pattern.as_encoded_bytes();
    let (import, tasks) = (Import { source, pattern, target: &target, report: &report, writer }, LocalSet::new());
    tokio::select! {
        () = tasks.run_until(import.copy(&topology)) => {}
        () = report.show_progress() => {}
    }
    report.finish().map(|()| ExitCode::SUCCESS).map_err(ImportError::Incomplete)
}

/// An import in progress.
struct Import<'a> {
    source: &'a Source,
    pattern: &'a [u8],
    target: &'a Target,
    report: &'a Report,
    writer: Writer<'a>,
}

impl Import<'_> {
    async fn copy(mut self, topology: &Topology) {
        topology.gaps.iter().for_each(|gap| self.report.gap(gap));
        for primary in &topology.primaries {
            if !self.writer.has_failed()
                && let Err(error) = self.copy_server(primary).await
            {
                self.report.gap(format_args!("the remaining keys of {primary} were not read: {error}"));
            }
        }
        self.writer.finish().await;
        if topology.is_cluster() && !Topology::discover(self.source).await.is_ok_and(|now| now == *topology) {
            self.report.gap("the source's slots may have moved during the import, so keys may be missing");
        }
    }

    async fn copy_server(&mut self, primary: &Primary) -> io::Result<()> {
        let (mut connection, address) = (self.source.connect(&primary.address).await?, primary.address.as_ref());
        if let Some(state) = topology::instability(&mut connection, primary).await? {
            self.report.gap(format_args!("{address} {state}, so keys may be missing"));
        }
        let mut databases = topology::databases(&mut connection).await?.unwrap_or_else(|| {
            if self.source.database.is_none() {
                self.report.gap(format_args!(
                    "only database 0 of {address} was read: allow the user to run INFO or SELECT, or pass --db 0"
                ));
            }
            [(0, 0)].into()
        });
        if let Some(chosen) = self.source.database {
            let keys = databases.remove(&chosen).unwrap_or(0);
            for (other, keys) in databases.iter().filter(|(_, keys)| **keys > 0) {
                self.report.note(format_args!("database {other} of {address} has {keys} keys, and is not selected"));
            }
            databases = [(chosen, keys)].into();
        }
        for (database, keys) in databases {
            let size = if keys > 0 { format!(", which has {keys} keys") } else { String::new() };
            self.report.note(format_args!("reading database {database} of {address}{size}"));
            let mut reader = Reader::begin(&mut connection, database, self.pattern, self.target, self.report).await?;
            while let Some(entries) = reader.next().await? {
                self.writer.write(entries).await;
                if self.writer.has_failed() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}
