//! The metrics of the process, under the names that Prometheus's client libraries use.

use std::time::{Duration, SystemTime};

use nix::time::ClockId;
use prometheus::core::Collector as _;
use prometheus::proto::MetricFamily;
use prometheus::{Counter, Gauge};
use rustix::process::{Resource, getrlimit};

use crate::process::memory::resident_bytes;

/// The directory with an entry for each open file descriptor.
const DESCRIPTORS: &str = if cfg!(target_os = "linux") { "/proc/self/fd" } else { "/dev/fd" };

/// Samples the metrics. One that the system does not report is omitted.
pub(super) fn sample(started_at: SystemTime) -> Vec<MetricFamily> {
    let cpu =
        Counter::new("process_cpu_seconds_total", "User and system CPU time of the process.").expect("a good name");
    // Not through rustix, whose search for the vDSO crashes under Valgrind.
    let used = ClockId::CLOCK_PROCESS_CPUTIME_ID.now().map(Duration::from);
    cpu.inc_by(used.unwrap_or_default().as_secs_f64());
    // The listing includes its own descriptor.
    let open = std::fs::read_dir(DESCRIPTORS).ok().map(|entries| entries.count().saturating_sub(1) as u64);
    let start = started_at.duration_since(SystemTime::UNIX_EPOCH).ok().map(|since| since.as_secs());
    let gauges = [
        ("process_max_fds", "Limit on open file descriptors.", getrlimit(Resource::Nofile).current),
        ("process_open_fds", "Open file descriptors, including connections.", open),
        ("process_resident_memory_bytes", "Resident memory of the process, in bytes.", resident_bytes()),
        ("process_start_time_seconds", "Start time of the node, in seconds since the Unix epoch.", start),
    ];
    let mut families = cpu.collect();
    for (name, help, value) in gauges {
        let Some(value) = value else { continue };
        let gauge = Gauge::new(name, help).expect("a good name");
        gauge.set(value as f64);
        families.extend(gauge.collect());
    }
    families
}
