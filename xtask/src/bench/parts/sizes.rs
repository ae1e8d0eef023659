//! The total cost of an operation at several cluster sizes, compared with a bare quorum of the same size.

use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_local::usage;

use super::{CONNECTIONS, OVERWRITES, REREADS, Run, SIZE, STEADY, WRITES, mebibytes};
use crate::bench::bare_quorum::Bare;
use crate::support::progress::Progress;

/// The cluster sizes to compare. The replication factor is always three.
const SIZES: [u16; 3] = [SIZE, 5, 7];
const BRIEF_SIZES: [u16; 2] = [SIZE, 7];
/// Duration for which idle CPU usage is measured.
const IDLE: Duration = Duration::from_secs(2);

impl Run<'_> {
    pub(in crate::bench) fn sizes(&mut self, progress: &mut Progress) -> Result<()> {
        let sizes: &[u16] = if self.is_brief { &BRIEF_SIZES } else { &SIZES };
        for &size in sizes {
            progress.part(&format!("{size} nodes"), |_| self.size(size))?;
        }
        Ok(())
    }

    fn size(&mut self, size: u16) -> Result<()> {
        let nodes = self.start(size, &format!("size-{size}"), &[])?;
        let bare = Bare::start(&self.bare, size, Some(&self.data.join(format!("bare-{size}"))))?;
        let mut lines = Vec::new();
        for round in 0..self.rounds {
            // The last workload is light enough that nodes handle each request alone at any cluster size, so batching
            // saves nothing.
            let loads = [
                ("writes", if round == 0 { WRITES } else { OVERWRITES }),
                ("reads", REREADS),
                ("1,000/s, half writes", STEADY),
            ];
            for &(load, flags) in if self.is_brief { &loads[..2] } else { &loads } {
                let what = format!("{size} nodes: {load}");
                let direct: Vec<&str> = flags.iter().copied().chain(["--direct"]).collect();
                let own = self.measure_load(&self.nodes_of(&nodes), &what, CONNECTIONS, &direct)?;
                let other = self.measure_load(&self.bare_of(&bare), &what, CONNECTIONS, flags)?;
                lines.push((what, own, Some(other)));
            }
        }
        self.add_rows(lines);
        let ids = nodes.cluster.process_ids();
        let (before, began) = (usage::cpu_time(&ids)?, Instant::now());
        std::thread::sleep(IDLE);
        let used = usage::cpu_time(&ids)?.saturating_sub(before).as_secs_f64() / began.elapsed().as_secs_f64();
        let memory = mebibytes(usage::resident_bytes(&ids)? / u64::from(size));
        self.remarks.push(format!(
            "{size} nodes, idle afterwards: {:.1} % of a core in total, {memory} of memory each",
            used * 100.0
        ));
        nodes.cluster.stop()
    }
}
