//! The cost of larger values, and the disk's raw throughput.

use std::fs::{self, File};
use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::{CONNECTIONS, KEYS, READS, Run, SIZE, VALUE_BYTES, WRITES};
use crate::bench::load::Load;
use crate::support::progress::Progress;

/// Value sizes, from a counter to an image. Larger values use fewer keys, so that the total stays within
/// `ALL_VALUES_BYTES`.
const VALUE_SIZES: [u32; 5] = [VALUE_BYTES, 1_000, 10_000, 100_000, 1_000_000];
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
        progress.part("values of other sizes", |_| {
            let nodes = self.start(SIZE, "values", &[])?;
            let mut shares = Vec::new();
            for value_bytes in VALUE_SIZES {
                for (what, flags) in [("durable writes", WRITES), ("reads", READS)] {
                    let connections = if value_bytes < LARGE_BYTES { CONNECTIONS } else { LARGE_VALUE_CONNECTIONS };
                    let load = self.load(&nodes.addresses, connections, self.length, flags);
                    let load = Load { keys: KEYS.min(ALL_VALUES_BYTES / value_bytes), value_bytes, ..load };
                    let outcome = load.run(&nodes.cluster.process_ids(), || Ok(()), |_| Ok(()))?;
                    if flags == WRITES {
                        let a_second = outcome.figures["operations_per_second"].as_f64().unwrap_or_default();
                        shares.push(format!("{value_bytes}: {:.1}", a_second * f64::from(value_bytes) / 1e6));
                    }
                    self.add(&format!("{value_bytes} bytes: {what}"), &outcome)?;
                }
            }
            nodes.cluster.stop()?;
            self.remarks.push(format!(
                "write throughput in MB/s, by value size: {}; raw disk: {:.0}",
                shares.join(", "),
                self.disk_speed()? / 1e6
            ));
            Ok(())
        })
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
