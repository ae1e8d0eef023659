//! Compares batches with the same operations sent one by one, measured back to back.

use anyhow::Result;

use super::{CONNECTIONS, FEW_CONNECTIONS, Nodes, READS, Run, SIZE, WRITES};
use crate::bench::load::Load;
use crate::bench::table::Statistics;
use crate::support::progress::Progress;

const BATCH_KEYS: u32 = 5_000;
const FEW_KEYS: u32 = 500;

/// A row's name, its number of connections, and the flags for `quorate bench`.
type Workload = (&'static str, u32, &'static [&'static str]);

const SINGLE_WRITES: Workload = ("single writes", CONNECTIONS, WRITES);
const SINGLE_READS: Workload = ("single reads", CONNECTIONS, READS);
const ONE_BY_ONE_WRITES: Workload = ("single writes, 1 connection", 1, WRITES);
const ONE_BY_ONE_READS: Workload = ("single reads, 1 connection", 1, READS);

/// Batch workloads and their baselines. A batch is a single request, so a few connections create as much load as many.
const COMPARISONS: &[(Workload, Workload)] = &[
    (("writes, batches of 100", FEW_CONNECTIONS, &["--read-share=0", "--batch=100"]), SINGLE_WRITES),
    (("writes, batches of 1,000", 2, &["--read-share=0", "--batch=1000"]), SINGLE_WRITES),
    (("reads, batches of 100", FEW_CONNECTIONS, &["--read-share=1", "--batch=100"]), SINGLE_READS),
    (("reads, batches of 1,000", 2, &["--read-share=1", "--batch=1000"]), SINGLE_READS),
    (("writes, 1 connection, batches of 100", 1, &["--read-share=0", "--batch=100"]), ONE_BY_ONE_WRITES),
    (("reads, 1 connection, batches of 100", 1, &["--read-share=1", "--batch=100"]), ONE_BY_ONE_READS),
];

impl Run<'_> {
    pub(in crate::bench) fn batches(&mut self, progress: &mut Progress) -> Result<()> {
        let nodes = progress.part("nodes", |_| self.start(SIZE, "batches", &[]))?;
        self.run_rounds(progress, |run| {
            let mut lines = Vec::new();
            for (batches, single) in COMPARISONS {
                let (own, other) = (run.measure_workload(&nodes, batches)?, run.measure_workload(&nodes, single)?);
                lines.extend([(batches.0.to_owned(), own, Some(other)), (single.0.to_owned(), other, None)]);
            }
            Ok(lines)
        })?;
        nodes.cluster.stop()
    }

    fn measure_workload(&self, nodes: &Nodes, (_, connections, flags): &Workload) -> Result<Statistics> {
        // A single connection would take minutes to preload as many keys as the other workloads use.
        let keys = if *connections == 1 { FEW_KEYS } else { BATCH_KEYS };
        let load = Load { keys, ..self.load(&nodes.addresses, *connections, self.length, flags) };
        load.run(&nodes.cluster.process_ids(), || Ok(()), |_| Ok(()))?.statistics()
    }
}
