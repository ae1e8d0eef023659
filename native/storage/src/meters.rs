//! The Prometheus metrics of a store. The server registers them.

use prometheus::{Counter, Histogram, HistogramOpts, IntCounter, IntGauge, Opts};

/// Bucket bounds for round trips within a data centre and for fsyncs, in seconds.
pub const LATENCY_BUCKETS: [f64; 14] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// The metrics of an on-disk store. The store creates them, because it is opened before everything else.
#[derive(Clone, Debug)]
pub struct StoreMeters {
    /// The latency of fsyncs.
    pub fsync: Histogram,
    /// The level 0 runs of all tables.
    pub compaction_backlog: IntGauge,
    /// Reads that hit a checksum mismatch.
    pub corrupt_reads: IntCounter,
    /// Reads that a state machine made from the disk, because their rows were not prefetched.
    pub blocking_reads: IntCounter,
    /// The markers of removed rows that scans have passed one by one.
    pub scanned_tombstones: IntCounter,
    /// The delay of acknowledgements for lack of free space.
    pub throttled: Counter,
}

impl StoreMeters {
    pub(crate) fn new() -> Self {
        let help = "Latency of the store's fsyncs. One fsync serves all writes that are waiting for it.";
        let fsync = HistogramOpts::new("quorate_fsync_duration_seconds", help).buckets(LATENCY_BUCKETS.to_vec());
        let help = "Sorted runs of the lsm engine that await their first compaction, in all tables.";
        let backlog = Opts::new("quorate_compaction_backlog_runs", help);
        let corrupt =
            Opts::new("quorate_damaged_reads_total", "Reads in which the storage engine detected a checksum mismatch.");
        let blocking = Opts::new(
            "quorate_blocking_reads_total",
            "Disk reads that held up other keys, because they were not prefetched.",
        );
        let scanned = Opts::new(
            "quorate_scanned_tombstones_total",
            "Markers of removed rows that scans of the store have passed one by one.",
        );
        let throttled = Opts::new(
            "quorate_disk_throttled_seconds_total",
            "Time for which writes were delayed because free space was short.",
        );
        Self {
            throttled: Counter::with_opts(throttled).expect("a good name"),
            blocking_reads: IntCounter::with_opts(blocking).expect("a good name"),
            scanned_tombstones: IntCounter::with_opts(scanned).expect("a good name"),
            compaction_backlog: IntGauge::with_opts(backlog).expect("a good name"),
            fsync: Histogram::with_opts(fsync).expect("a good name"),
            corrupt_reads: IntCounter::with_opts(corrupt).expect("a good name"),
        }
    }
}
