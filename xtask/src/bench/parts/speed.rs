//! Runs the same workloads against nodes and a bare quorum back to back, so that both see the same machine conditions.

use std::net::SocketAddr;

use anyhow::Result;
use quorate_local::usage;

use super::{
    CAUSAL_WRITES, CONNECTIONS, FEW_CONNECTIONS, Nodes, OPEN, READS, Run, SIZE, STRONG_READS, STRONG_WRITES, WRITES,
    mebibytes,
};
use crate::bench::bare_quorum::Bare;
use crate::bench::load::{Client, Load};
use crate::bench::profile::Profile;
use crate::bench::table::{Row, Statistics};
use crate::support::progress::Progress;

/// A workload, with the row names for the nodes and for the bare quorum.
struct Comparison {
    what: &'static str,
    bare: &'static str,
    connections: u32,
    flags: &'static [&'static str],
    /// True if each write waits for an fsync.
    is_durable: bool,
}

const fn durable(
    what: &'static str,
    bare: &'static str,
    connections: u32,
    flags: &'static [&'static str],
) -> Comparison {
    Comparison { what, bare, connections, flags, is_durable: true }
}

const BARE_WRITES: &str = "bare: synced writes";
const COMPARISONS: &[Comparison] = &[
    durable("durable writes", BARE_WRITES, CONNECTIONS, WRITES),
    durable("durable writes, 8 connections", "bare: synced writes, 8 connections", FEW_CONNECTIONS, WRITES),
    durable("durable writes with contexts", BARE_WRITES, CONNECTIONS, CAUSAL_WRITES),
    durable("1,000/s, half writes", "bare: 1,000/s, half synced writes", CONNECTIONS, OPEN),
    durable("reads, R=2", "bare: reads", CONNECTIONS, READS),
    Comparison {
        is_durable: false,
        ..durable("writes, synced each second", "bare: writes in memory", CONNECTIONS, WRITES)
    },
];

/// The name of a row, its figures, and those of its baseline if it has one.
pub(super) type Line = (String, Statistics, Option<Statistics>);

/// Servers under load.
pub(super) struct Servers<'a> {
    pub(super) client: Client<'a>,
    pub(super) addresses: &'a [SocketAddr],
    pub(super) ids: Vec<u32>,
}

impl Run<'_> {
    /// Measures three nodes and then the bare quorum, for the requested number of rounds.
    pub(in crate::bench) fn speed(&mut self, progress: &mut Progress) -> Result<()> {
        let (durable, interval) = self.both_clusters(progress)?;
        let synced = Bare::start(&self.bare, SIZE, Some(&self.data.join("bare")))?;
        let in_memory = Bare::start(&self.bare, SIZE, None)?;
        self.run_rounds(progress, |run| {
            let mut lines = Vec::new();
            for comparison in COMPARISONS {
                let (nodes, bare) = if comparison.is_durable { (&durable, &synced) } else { (&interval, &in_memory) };
                let own = run.measure(&run.nodes_of(nodes), comparison)?;
                let other = run.measure(&run.bare_of(bare), comparison)?;
                lines.extend([(comparison.what.into(), own, Some(other)), (comparison.bare.into(), other, None)]);
            }
            Ok(lines)
        })?;
        let bytes = usage::resident_bytes(&durable.cluster.process_ids())?;
        self.remarks.push(format!("memory of the three nodes after the durable runs: {}", mebibytes(bytes)));
        durable.cluster.stop()?;
        interval.cluster.stop()
    }

    /// Runs each workload against three nodes, without a baseline.
    pub(in crate::bench) fn nodes_alone(&mut self, progress: &mut Progress) -> Result<()> {
        let (durable, interval) = self.both_clusters(progress)?;
        for comparison in COMPARISONS {
            let nodes = if comparison.is_durable { &durable } else { &interval };
            self.measure(&self.nodes_of(nodes), comparison)?;
        }
        for (what, flags) in [("strong writes", STRONG_WRITES), ("strong reads", STRONG_READS)] {
            self.measure_load(&self.nodes_of(&durable), what, CONNECTIONS, flags)?;
        }
        durable.cluster.stop()?;
        interval.cluster.stop()
    }

    /// Starts two clusters of three nodes: one that syncs every write, and one that syncs once a second.
    fn both_clusters(&self, progress: &mut Progress) -> Result<(Nodes, Nodes)> {
        progress.part("nodes", |_| {
            let durable = self.start(SIZE, "durable", &[])?;
            Ok((durable, self.start(SIZE, "interval", &["--durability", "interval:1s"])?))
        })
    }

    pub(super) fn nodes_of<'a>(&'a self, nodes: &'a Nodes) -> Servers<'a> {
        let client = Client::Quorate(&self.binary);
        Servers { client, addresses: &nodes.addresses, ids: nodes.cluster.process_ids() }
    }

    pub(super) fn bare_of<'a>(&'a self, bare: &'a Bare) -> Servers<'a> {
        Servers { client: Client::Quorate(&self.binary), addresses: bare.addresses(), ids: bare.process_ids() }
    }

    fn measure(&self, servers: &Servers<'_>, comparison: &Comparison) -> Result<Statistics> {
        self.measure_load(servers, comparison.what, comparison.connections, comparison.flags)
    }

    /// Runs one workload once, with profiling if requested.
    pub(super) fn measure_load(
        &self,
        servers: &Servers<'_>,
        what: &str,
        connections: u32,
        flags: &[&str],
    ) -> Result<Statistics> {
        let load = Load { client: servers.client, ..self.load(servers.addresses, connections, self.length, flags) };
        self.measure_profiled(&servers.ids, what, &load)
    }

    /// Runs a load against the processes `ids`, with profiling if requested.
    pub(super) fn measure_profiled(&self, ids: &[u32], what: &str, load: &Load<'_>) -> Result<Statistics> {
        let (file, mut profile) = (self.data.join("profile"), None);
        let begins = || {
            profile = self.is_profiled.then(|| Profile::start(ids, file)).transpose()?;
            Ok(())
        };
        let outcome = load.run(ids, begins, |_| Ok(()))?;
        if let Some(profile) = profile {
            println!("{what}:\n{}", profile.end()?);
        }
        outcome.statistics()
    }

    /// Calls `measure` once per round, and adds its measurements to the table.
    pub(super) fn run_rounds(
        &mut self,
        progress: &mut Progress,
        measure: impl Fn(&Self) -> Result<Vec<Line>>,
    ) -> Result<()> {
        let mut lines = Vec::new();
        for round in 1..=self.rounds {
            lines.extend(progress.part(&format!("round {round}"), |_| measure(self))?);
        }
        self.add_rows(lines);
        Ok(())
    }

    /// Adds measurements to the table rows, each with its baseline if it has one.
    pub(super) fn add_rows(&mut self, measured: Vec<Line>) {
        for (what, own, other) in measured {
            let known = self.rows.iter().position(|row| row.what == what);
            let index = known.unwrap_or_else(|| {
                self.rows.push(Row { what, rounds: Vec::new(), baseline: Vec::new() });
                self.rows.len() - 1
            });
            self.rows[index].rounds.push(own);
            self.rows[index].baseline.extend(other);
        }
    }
}
