//! The cost of larger values, and the disk's raw throughput.

use std::fs::{self, File};
use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::{CONNECTIONS, KEYS, OVERWRITES, REREADS, Run, SIZE, VALUE_BYTES, WRITES};
use crate::bench::load::Load;
use crate::support::progress::Progress;

/// Value sizes, from a counter to an image. Larger values use fewer keys, so that the total stays within
/// `ALL_VALUES_BYTES`.
const VALUE_SIZES: [u32; 5] = [VALUE_BYTES, 1_000, 10_000, 100_000, 1_000_000];
const BRIEF_VALUE_SIZES: [u32; 2] = [100_000, 1_000_000];
const ALL_VALUES_BYTES: u32 = 300_000_000;
/// Connections for large values. With about as many connections as keys, most writes would conflict with another.
const LARGE_VALUE_CONNECTIONS: u32 = 16;
/// The size from which a value counts as large.
const LARGE_BYTES: u32 = 1_000_000;

/// Bytes written between two fsyncs in the disk test, and the test's duration.
const BETWEEN_SYNCS_BYTES: usize = 16 * 1_024 * 1_024;
const DISK_TEST_DURATION: Duration = Duration::from_secs(2);

impl Run<'_> {
    pub(in crate::bench) fn values(&mut self, progress: &mut Progress) -> Result<()> {
        let nodes = self.start(SIZE, "values", &[])?;
        let sizes: &[u32] = if self.is_brief { &BRIEF_VALUE_SIZES } else { &VALUE_SIZES };
        for &value_bytes in sizes {
            let size = format!("{} kB", f64::from(value_bytes) / 1e3);
            progress.log(&format!("values of {size}"));
            let connections = if value_bytes < LARGE_BYTES { CONNECTIONS } else { LARGE_VALUE_CONNECTIONS };
            for round in 0..self.rounds {
                for (what, flags) in [("writes", if round == 0 { WRITES } else { OVERWRITES }), ("reads", REREADS)] {
                    let what = format!("{what} of {size}, {connections} connections");
                    let load = self.load(&nodes.addresses, connections, self.length, flags);
                    let load = Load { keys: KEYS.min(ALL_VALUES_BYTES / value_bytes), value_bytes, ..load };
                    let statistics = self.measure_profiled(&nodes.cluster.process_ids(), &what, &load)?;
                    self.add_rows(vec![(what, statistics, None)]);
                }
            }
        }
        nodes.cluster.stop()?;
        self.remarks.push(format!("sequential writes to the disk alone: {:.0} MB/s", self.disk_speed()? / 1e6));
        Ok(())
    }

    /// Returns the write throughput to a periodically synced file, in bytes per second.
    fn disk_speed(&self) -> Result<f64> {
        let path = self.data.join("disk-speed");
        let mut file = File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
        let (bytes, began, mut written) = (vec![7; BETWEEN_SYNCS_BYTES], Instant::now(), 0.0);
        while began.elapsed() < DISK_TEST_DURATION {
            file.write_all(&bytes)?;
            file.sync_data()?;
            written += BETWEEN_SYNCS_BYTES as f64;
        }
        let took = began.elapsed().as_secs_f64();
        fs::remove_file(&path)?;
        Ok(written / took)
    }
}
