//! Compares strong keys on three nodes with etcd, and with eventual keys on the same nodes. In all three cases a write
//! is synced to disk on a majority. Clients send strong writes and etcd requests directly to the leader.

use std::path::Path;

use anyhow::Result;

use super::others::{OTHER_READS, start_etcd};
use super::{Run, SIZE, STRONG_READS, STRONG_WRITES, WRITES};
use crate::support::progress::Progress;

impl Run<'_> {
    /// Measures durable writes and linearizable reads.
    pub(in crate::bench) fn strong(&mut self, progress: &mut Progress, program: &Path) -> Result<()> {
        let nodes = progress.part("nodes, etcd", |_| self.start(SIZE, "strong", &[]))?;
        let etcd = start_etcd(&self.data.join("etcd"))?;
        self.run_rounds(progress, |run| {
            let (own, etcd, led) = (run.nodes_of(&nodes), etcd.servers(program, "etcd"), etcd.etcd_leader(program)?);
            let pairs = [
                (("strong writes", STRONG_WRITES), ("etcd: writes", &[][..]), &led),
                (("strong reads", STRONG_READS), ("etcd: linearizable reads", OTHER_READS), &etcd),
                (("strong writes, then eventual keys", STRONG_WRITES), ("eventual keys: durable writes", WRITES), &own),
            ];
            run.measure_pairs(&own, if run.is_brief { &pairs[..2] } else { &pairs })
        })?;
        nodes.cluster.stop()
    }
}
