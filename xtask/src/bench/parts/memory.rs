//! Memory and disk usage of three nodes while the same keys are overwritten throughout the measurement.

use anyhow::Result;
use quorate_local::usage;

use super::{CONNECTIONS, KEYS, Run, SIZE, STRONG_WRITES, WRITES, mebibytes};
use crate::bench::load::Load;
use crate::support::progress::Progress;

/// Number of samples to print.
const SHOWN: usize = 10;

impl Run<'_> {
    /// Uses blind writes, so that the data size stays constant. With contexts, concurrent writes would leave siblings
    /// that no client reads and resolves.
    pub(in crate::bench) fn memory(&mut self, progress: &mut Progress) -> Result<()> {
        self.overwrite(progress, "the same keys", KEYS, WRITES)
    }

    /// Overwrites a single strong key, so that only its history can grow.
    pub(in crate::bench) fn history(&mut self, progress: &mut Progress) -> Result<()> {
        self.overwrite(progress, "one strong key", 1, STRONG_WRITES)
    }

    fn overwrite(&mut self, progress: &mut Progress, what: &str, keys: u32, flags: &[&str]) -> Result<()> {
        progress.part(&format!("overwriting {what}"), |_| {
            let nodes = self.start(SIZE, "memory", &[])?;
            let ids = nodes.cluster.process_ids();
            let mut sizes = Vec::new();
            let load = Load { keys, ..self.load(&nodes.addresses, CONNECTIONS, self.length, flags) };
            let outcome = load.run(
                &ids,
                || Ok(()),
                |_| {
                    sizes.push((usage::resident_bytes(&ids)?, usage::disk_bytes(&self.data)?));
                    Ok(())
                },
            )?;
            self.add(&format!("overwriting {what}"), &outcome)?;
            let step = sizes.len().div_ceil(SHOWN).max(1);
            let shown = |size: fn(&(u64, u64)) -> u64| {
                let some = sizes.iter().skip(step - 1).step_by(step);
                some.map(|sizes| mebibytes(size(sizes))).collect::<Vec<_>>().join(", ")
            };
            self.remarks.push(format!("memory of the three nodes over time: {}", shown(|(memory, _)| *memory)));
            self.remarks.push(format!("their disk usage: {}", shown(|(_, files)| *files)));
            nodes.cluster.stop()
        })
    }
}
