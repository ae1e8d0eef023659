//! A node's Prometheus metrics. Names, labels and meanings are stable, because alerts depend on them. Labels never
//! contain keys, values or anything else that clients choose.

use std::io::Write as _;
use std::time::{Duration, SystemTime};

use prometheus::core::{Collector, Metric as _};
use prometheus::proto::MetricFamily;
use prometheus::{
    Encoder as _, Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry, TextEncoder,
};
use quorate_core::event::{EventKind, OperationKind};
use quorate_core::membership::ChangeKind;
use quorate_core::transaction::StrongQuery;
use quorate_core::view::{LATENCY_BOUNDS_US, LoadView};
use quorate_storage::{LATENCY_BUCKETS, StoreMeters};

use super::process_metrics;
use super::trace::operation_text;

/// The content type of the text format.
pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Bucket bounds for the number of siblings of a key.
const SIBLINGS: [f64; 8] = [1.0, 2.0, 3.0, 5.0, 10.0, 25.0, 50.0, 100.0];

/// The `outcome` label of a successful request.
const SUCCEEDED: &str = "ok";

/// The series that every data request updates, cached to avoid a lookup by label.
#[derive(Debug)]
struct CachedSeries {
    succeeded: IntCounter,
    took: Histogram,
}

impl CachedSeries {
    fn of(operation: &str, requests: &IntCounterVec, durations: &HistogramVec) -> Self {
        let succeeded = requests.with_label_values(&[operation, SUCCEEDED]);
        Self { succeeded, took: durations.with_label_values(&[operation]) }
    }
}

/// All metrics of one node.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    started_at: SystemTime,
    responses: IntCounterVec,
    requests: IntCounterVec,
    durations: HistogramVec,
    usual: [CachedSeries; 3],
    siblings: Histogram,
    hints: IntCounterVec,
    repaired: IntCounter,
    conflicts: IntCounter,
    hedged: IntCounter,
    corrupt: IntCounter,
    corrupt_reads: Option<IntCounter>,
    collected: IntCounter,
    layout_refusals: IntCounter,
    rejected: IntCounter,
    transitions: IntCounterVec,
    /// Cached series for the frequent operations on strong keys.
    usual_strong: [(&'static str, CachedSeries); 2],
    strong_requests: IntCounterVec,
    strong_durations: HistogramVec,
    pub(crate) redis: RedisMeters,
    pub(crate) spans_dropped: IntCounter,
    /// Metrics that are sampled at scrape time.
    pub(crate) looked_up: LookedUp,
}

/// The metrics of the Redis ports. Their requests also count in those of eventual and strong keys.
#[derive(Debug)]
pub(crate) struct RedisMeters {
    pub(crate) commands: IntCounterVec,
    open: IntGaugeVec,
    accepted: IntCounterVec,
}

impl RedisMeters {
    fn new(names: &Registrar) -> Self {
        let meters = Self {
            commands: names.counters(
                "redis_commands_total",
                "Redis commands that this node has completed. The outcome is ok, error, denied, aborted, unavailable or \
                 unknown.",
                &["port", "command", "outcome"],
            ),
            open: names.gauges("redis_connections", "Open connections to a Redis port: strong or eventual.", "port"),
            accepted: names.counters("redis_connections_total", "Connections that a Redis port has accepted.", &["port"]),
        };
        for port in ["strong", "eventual"] {
            meters.commands.with_label_values(&[port, "get", SUCCEEDED]);
            meters.open.with_label_values(&[port]);
            meters.accepted.with_label_values(&[port]);
        }
        meters
    }

    /// Returns the open connections of a port, and all that it has accepted.
    pub(crate) fn connections(&self, port: &str) -> (i64, u64) {
        (self.open.with_label_values(&[port]).get(), self.accepted.with_label_values(&[port]).get())
    }

    /// Counts a new connection, and returns the gauge to decrement when it closes.
    pub(crate) fn connected(&self, port: &str) -> IntGauge {
        self.accepted.with_label_values(&[port]).inc();
        let open = self.open.with_label_values(&[port]);
        open.inc();
        open
    }
}

/// Values that are maintained elsewhere and copied here at scrape time.
#[derive(Debug)]
pub(crate) struct LookedUp {
    pub(crate) uptime: IntGauge,
    pub(crate) diagnosis: DiagnosisGauges,
    pub(crate) members: IntGaugeVec,
    pub(crate) rumors: IntGauge,
    pub(crate) local_health: IntGauge,
    pub(crate) messages: IntCounterVec,
    pub(crate) layout_version: IntGauge,
    pub(crate) layout_active: IntGauge,
    pub(crate) layout_owners: IntGauge,
    pub(crate) virtual_nodes: IntGauge,
    pub(crate) slices: IntGaugeVec,
    pub(crate) affected_ring: GaugeVec,
    pub(crate) affected_keys: IntGaugeVec,
    pub(crate) hints_kept: IntGaugeVec,
    pub(crate) expired_keys: IntGauge,
    pub(crate) expired_bytes: IntGauge,
    pub(crate) held_up: IntGaugeVec,
    pub(crate) clock_off: IntGauge,
    pub(crate) anti_entropy_exchanges: IntCounter,
    pub(crate) anti_entropy_repairs: IntCounter,
    pub(crate) trees_built: IntCounter,
    pub(crate) healed: IntCounter,
    pub(crate) keys: IntGauge,
    pub(crate) disk_used: IntGauge,
    pub(crate) disk_free: IntGauge,
    pub(crate) queues: IntGaugeVec,
    pub(crate) http_in_flight: IntGauge,
    pub(crate) client_memory: IntGaugeVec,
    pub(crate) coordinated: IntGauge,
    pub(crate) strong: StrongGauges,
}

/// The node's readiness, and the causes of its warnings.
#[derive(Debug)]
pub(crate) struct DiagnosisGauges {
    pub(crate) ready: IntGauge,
    pub(crate) warnings: IntGaugeVec,
    pub(crate) replicas: IntGauge,
    pub(crate) foreign_seeds: IntGauge,
    pub(crate) transfer_stalled: IntGauge,
    pub(crate) key_index: Gauge,
    pub(crate) feed_log: IntGauge,
    pub(crate) feed_age: IntGauge,
    pub(crate) region_pending: IntGaugeVec,
    pub(crate) region_lag: GaugeVec,
    pub(crate) region_clock_skew: IntGaugeVec,
    pub(crate) certificate_expiry: IntGaugeVec,
    pub(crate) audit_buffered: IntGauge,
    pub(crate) audit_lost: IntCounter,
}

/// The state of the strong keys, as this node sees it.
#[derive(Debug)]
pub(crate) struct StrongGauges {
    pub(crate) leads: IntGauge,
    pub(crate) term: IntGauge,
    pub(crate) raft_members: IntGaugeVec,
    pub(crate) revision: IntGauge,
    pub(crate) lag: IntGauge,
    pub(crate) watches: IntGauge,
    pub(crate) voters_wanted: IntGauge,
    pub(crate) voters_reachable: IntGauge,
    pub(crate) replication_lag: IntGaugeVec,
}

impl Metrics {
    /// Registers all metrics. `store` holds the store's metrics, if it is on disk.
    ///
    /// # Panics
    /// If a name is registered twice, which is a bug in this file.
    #[must_use]
    pub(crate) fn new(commit: &str, store: Option<StoreMeters>) -> Self {
        let names = Registrar(Registry::new());
        let corrupt_reads = store.as_ref().map(|store| store.corrupt_reads.clone());
        store.into_iter().for_each(|store| register_store(store, &names));
        Self::add_build_info(commit, &names);
        let durations = names.durations(
            "request_duration_seconds",
            "Latency of requests for eventual keys, from arrival at this node until quorum or failure.",
        );
        let requests = names.counters(
            "requests_total",
            "Requests for eventual keys that this node has completed. The outcome is ok or an error code.",
            &["operation", "outcome"],
        );
        let usual = [OperationKind::Get, OperationKind::Put, OperationKind::Delete]
            .map(|kind| CachedSeries::of(operation_text(kind), &requests, &durations));
        let strong_requests = names.counters(
            "strong_requests_total",
            "Requests for strong keys that this node has completed. The outcome is ok or an error code.",
            &["operation", "outcome"],
        );
        let strong_durations = names.durations(
            "strong_request_duration_seconds",
            "Latency of requests for strong keys at this node; for a transaction, until a majority has stored it.",
        );
        let usual_strong =
            ["get", "transaction"].map(|kind| (kind, CachedSeries::of(kind, &strong_requests, &strong_durations)));
        let metrics = Self {
            responses: names.counters(
                "http_responses_total",
                "HTTP responses sent by this node.",
                &["method", "path", "status"],
            ),
            spans_dropped: names
                .counter("spans_dropped_total", "Spans that the trace collector did not accept in time, or at all."),
            requests,
            durations,
            corrupt_reads,
            usual,
            siblings: Self::add_siblings(&names),
            hints: Self::add_hints(&names),
            repaired: names
                .counter("repaired_copies_total", "Stale replicas that were sent the merged siblings of a key."),
            conflicts: names.counter(
                "conflicts_total",
                "Writes that left a key with more than one sibling. Only its first live owner counts them.",
            ),
            hedged: names
                .counter("hedged_requests_total", "Requests also sent to another node because a response was slow."),
            corrupt: names.counter("damaged_objects_total", "Corrupt objects detected by a checksum mismatch."),
            collected: names.counter("tombstones_collected_total", "Tombstones removed by garbage collection."),
            layout_refusals: names
                .counter("layout_refusals_total", "Replica requests rejected because of a different layout version."),
            rejected: names.counter("rejected_messages_total", "Messages from other nodes rejected as invalid."),
            transitions: names.counters(
                "member_transitions_total",
                "Changes of members' states, as observed by this node.",
                &["transition"],
            ),
            usual_strong,
            strong_requests,
            strong_durations,
            redis: RedisMeters::new(&names),
            looked_up: LookedUp::new(&names),
            registry: names.0,
            started_at: SystemTime::now(),
        };
        metrics.initialise_at_zero();
        metrics
    }

    fn add_hints(names: &Registrar) -> IntCounterVec {
        let help = "Hinted handoff: hints that this node has stored, delivered, or refused because it held too many.";
        names.counters("hints_total", help, &["outcome"])
    }

    fn add_siblings(names: &Registrar) -> Histogram {
        let siblings = HistogramOpts::new("quorate_siblings", "Number of siblings (concurrent values) per key read.");
        names.add(Histogram::with_opts(siblings.buckets(SIBLINGS.to_vec())).expect("a good name"))
    }

    fn add_build_info(commit: &str, names: &Registrar) {
        let build = options("build_info", "Always 1. The labels name the release and the commit of the binary.");
        let build = names.add(IntGaugeVec::new(build, &["version", "commit"]).expect("a good name"));
        build.with_label_values(&[crate::build::RELEASE, commit]).set(1);
    }

    /// Creates series at zero before their first event, so that an alert on an increase has a baseline.
    fn initialise_at_zero(&self) {
        for operation in ["get", "put", "delete"] {
            self.requests.with_label_values(&[operation, "quorum_not_met"]);
        }
        for operation in ["get", "list", "transaction"] {
            for outcome in [SUCCEEDED, "quorum_not_met", "overloaded", "disk_full", "storage_failed", "not_ready"] {
                self.strong_requests.with_label_values(&[operation, outcome]);
            }
            self.strong_durations.with_label_values(&[operation]);
        }
        for outcome in ["stored", "delivered", "refused"] {
            self.hints.with_label_values(&[outcome]);
        }
        for kind in [ChangeKind::Joined, ChangeKind::Suspected, ChangeKind::Died, ChangeKind::Refuted] {
            self.transitions.with_label_values(&[transition(kind)]);
        }
    }

    /// Counts an HTTP response. `path` is the route's pattern.
    pub(crate) fn count_response(&self, method: &str, path: &str, status: u16) {
        self.responses.with_label_values(&[method, path, &status.to_string()]).inc();
    }

    /// Returns the counter for a route's responses with status 200.
    pub(crate) fn ok_responses(&self, method: &str, path: &str) -> IntCounter {
        self.responses.with_label_values(&[method, path, "200"])
    }

    /// Records a completed data request. `failure` is its error code, if any.
    pub(crate) fn requested(&self, kind: OperationKind, failure: Option<&str>, took: Duration) {
        let usual = match kind {
            OperationKind::Get => &self.usual[0],
            OperationKind::Put => &self.usual[1],
            OperationKind::Delete => &self.usual[2],
        };
        match failure {
            None => usual.succeeded.inc(),
            Some(code) => self.requests.with_label_values(&[operation_text(kind), code]).inc(),
        }
        usual.took.observe(took.as_secs_f64());
    }

    /// Returns the label `operation` of a query.
    pub(crate) const fn strong_operation(query: &StrongQuery) -> &'static str {
        match query {
            StrongQuery::Get { .. } | StrongQuery::Read { .. } => "get",
            StrongQuery::List { .. } | StrongQuery::ListDescending { .. } | StrongQuery::Catalog(_) => "list",
            StrongQuery::Transact { .. } | StrongQuery::Run { .. } => "transaction",
            StrongQuery::Recover { .. } => "force",
            StrongQuery::Advance { .. } => "advance",
            StrongQuery::Watch { .. } | StrongQuery::Events { .. } => "watch",
        }
    }

    /// Records a completed request for strong keys. `failure` is its error code, if any.
    pub(crate) fn strong_requested(&self, operation: &str, failure: Option<&str>, took: Duration) {
        if let (None, Some((_, usual))) = (failure, self.usual_strong.iter().find(|(kind, _)| *kind == operation)) {
            usual.succeeded.inc();
            return usual.took.observe(took.as_secs_f64());
        }
        self.strong_requests.with_label_values(&[operation, failure.unwrap_or(SUCCEEDED)]).inc();
        self.strong_durations.with_label_values(&[operation]).observe(took.as_secs_f64());
    }

    /// Records the number of siblings that a read returned.
    pub(crate) fn found(&self, siblings: usize) {
        self.siblings.observe(f64::from(u32::try_from(siblings).unwrap_or(u32::MAX)));
    }

    /// Counts an event of the core.
    pub(crate) fn happened(&self, kind: &EventKind) {
        match kind {
            EventKind::HintStored { .. } => self.hints.with_label_values(&["stored"]).inc(),
            EventKind::HintDelivered { .. } => self.hints.with_label_values(&["delivered"]).inc(),
            EventKind::HintRefused { .. } => self.hints.with_label_values(&["refused"]).inc(),
            EventKind::Repaired { .. } => self.repaired.inc(),
            EventKind::Conflict { .. } => self.conflicts.inc(),
            EventKind::Hedged { .. } => self.hedged.inc(),
            EventKind::Corrupt { .. } => self.corrupt.inc(),
            EventKind::TombstoneCollected { .. } => self.collected.inc(),
            EventKind::LayoutRefused { .. } => self.layout_refusals.inc(),
            EventKind::Rejected { .. } => self.rejected.inc(),
            EventKind::MemberChanged { change } => {
                self.transitions.with_label_values(&[transition(change.kind)]).inc();
            }
            _ => {}
        }
    }

    /// Lists the sources of requests that the history covers: each one's name, its counters with the label `outcome`,
    /// and its latencies. A request must be counted by only one source.
    pub(super) const fn request_sources(&self) -> [(&'static str, &IntCounterVec, &HistogramVec); 2] {
        [("eventual", &self.requests, &self.durations), ("strong", &self.strong_requests, &self.strong_durations)]
    }

    /// Returns the number of checksum mismatches since the process started.
    pub(super) fn corruptions(&self) -> u64 {
        self.corrupt.get() + self.corrupt_reads.as_ref().map_or(0, IntCounter::get)
    }

    /// Returns the load figures for the dashboard.
    pub(crate) fn load(&self) -> LoadView {
        let mut load = LoadView {
            succeeded: self.usual.each_ref().map(|usual| usual.succeeded.get()),
            latencies: vec![0; LATENCY_BOUNDS_US.len() + 1],
            conflicts: self.conflicts.get(),
            repaired: self.repaired.get() + self.hints.with_label_values(&["delivered"]).get(),
            ..LoadView::default()
        };
        let mut completed = 0;
        for usual in &self.usual {
            let metric = usual.took.metric();
            let took = metric.get_histogram();
            completed += took.get_sample_count();
            let below = took.get_bucket().iter().map(prometheus::proto::Bucket::cumulative_count);
            let mut before = 0;
            for (class, upto) in load.latencies.iter_mut().zip(below.chain([took.get_sample_count()])) {
                // Other threads update the buckets during this read, so one may briefly be ahead of the next.
                *class += upto.saturating_sub(before);
                before = upto;
            }
        }
        load.failed = completed.saturating_sub(load.succeeded.iter().sum());
        load
    }

    /// Renders all metrics in the Prometheus text format. Metrics without samples are listed too, so that authors of
    /// alerts can find them.
    pub(crate) fn text(&self) -> Vec<u8> {
        let mut families = self.registry.gather();
        families.extend(self.looked_up.without_samples());
        families.extend(process_metrics::sample(self.started_at));
        families.sort_by(|one, other| one.name().cmp(other.name()));
        let mut text = Vec::new();
        for family in &families {
            let written = if family.get_metric().is_empty() {
                writeln!(text, "# HELP {0} {1}\n# TYPE {0} gauge", family.name(), family.help()).map_err(Into::into)
            } else {
                TextEncoder::new().encode(std::slice::from_ref(family), &mut text)
            };
            written.expect("writing to memory cannot fail");
        }
        text
    }
}

impl LookedUp {
    /// Returns the gauges that are empty. They have samples only while another node is failing, or with TLS.
    fn without_samples(&self) -> impl Iterator<Item = MetricFamily> {
        let optional = [&self.hints_kept, &self.held_up, &self.diagnosis.certificate_expiry];
        let gauges = optional.into_iter().flat_map(Collector::collect);
        gauges.filter(|family| family.get_metric().is_empty())
    }

    fn new(names: &Registrar) -> Self {
        Self {
            uptime: names.gauge("uptime_seconds", "Time since this node started."),
            diagnosis: DiagnosisGauges::new(names),
            members: names.gauges("members", "Cluster members by status, as seen by this node.", "status"),
            rumors: names.gauge("gossip_rumors", "Membership updates that this node is currently gossiping."),
            local_health: names
                .gauge("gossip_local_health", "Health score: 0 if this node keeps up with its probes, higher if not."),
            messages: names.counters(
                "peer_messages_total",
                "Messages between nodes, by outcome: sent, dropped (could not be sent), received or malformed.",
                &["outcome"],
            ),
            layout_version: names.gauge("layout_version", "Newest layout version that this node knows."),
            layout_active: names
                .gauge("layout_active_versions", "Active layout versions; more than 1 during rebalancing."),
            layout_owners: names.gauge("layout_owners", "Nodes that own a part of the ring."),
            virtual_nodes: names.gauge("virtual_nodes", "Tokens (virtual nodes) on the hash ring."),
            slices: names.gauges(
                "layout_slices",
                "Rebalancing progress under the newest layout, in slices out of 64: synced to this node (synced), read \
                 under that layout (read), and moved to it (passed).",
                "state",
            ),
            affected_ring: names.ratios(
                "affected_ring_ratio",
                "Fraction of the ring (0 to 1) affected by owners that are down, by state: reads return only newer \
                 writes or are rejected; writes need fallback nodes or are rejected.",
                "state",
            ),
            affected_keys: names.gauges(
                "affected_keys",
                "Keys affected by owners that are down, by state. Each key is counted by one node, so the sum over all \
                 nodes is the cluster's total.",
                "state",
            ),
            hints_kept: names.gauges(
                "hints",
                "Pending hints: writes that this node holds for unreachable owners, by target node.",
                "target",
            ),
            expired_keys: names.gauge("ended_keys", "Keys whose values have all expired, awaiting garbage collection."),
            expired_bytes: names.gauge("ended_bytes", "Bytes of expired values that await garbage collection."),
            held_up: names.gauges(
                "collection_held_up_seconds",
                "Time for which tombstone garbage collection has been blocked, by the node that blocks it.",
                "node",
            ),
            clock_off: names.gauge(
                "clock_off_milliseconds",
                "This node's clock minus the median of its region's clocks; beyond 60,000 it rejects TTL writes.",
            ),
            anti_entropy_exchanges: names.counter(
                "anti_entropy_exchanges_total",
                "Completed anti-entropy exchanges. Each compares one slice with another owner.",
            ),
            anti_entropy_repairs: names
                .counter("anti_entropy_repairs_total", "Stale replicas of keys repaired by anti-entropy."),
            trees_built: names
                .counter("hash_trees_rebuilt_total", "Merkle trees rebuilt because they did not match their objects."),
            healed: names.counter("healed_objects_total", "Corrupt objects restored from their other owners."),
            keys: names.gauge("keys", "Keys stored on this node, including tombstones."),
            disk_used: names.gauge("disk_used_bytes", "Size of the store's files, in bytes."),
            disk_free: names.gauge("disk_free_bytes", "Free bytes on the store's file system; 0 without a disk."),
            queues: names.gauges("queue_length", "Inputs queued for each thread of this node.", "thread"),
            http_in_flight: names.gauge("http_requests_in_progress", "HTTP requests in flight on this node."),
            client_memory: names.gauges("client_memory_bytes", "Bytes of --client-memory in use, by share.", "share"),
            coordinated: names
                .gauge("coordinated_requests_in_progress", "In-flight requests that this node coordinates."),
            strong: StrongGauges::new(names),
        }
    }
}

impl DiagnosisGauges {
    fn new(names: &Registrar) -> Self {
        Self {
            ready: names.gauge("ready", "1 if the node serves requests and the next node may be stopped, else 0."),
            warnings: names.gauges("warnings", "Warnings of this node, by code. Most codes are absent at 0.", "code"),
            replicas: names
                .gauge("replicas", "Replicas of each eventual key in this node's region: N, or its owners if fewer."),
            foreign_seeds: names.gauge("foreign_seeds", "Seeds of this node that belong to another cluster."),
            certificate_expiry: names.gauges(
                "certificate_expiry_timestamp_seconds",
                "Unix time at which this node's certificate chain or its CA expires, by file: tls-cert or tls-ca.",
                "file",
            ),
            audit_buffered: names
                .gauge("audit_lines_buffered", "Audit log lines held in memory because the file is unwritable."),
            audit_lost: names
                .counter("audit_lines_lost_total", "Audit log lines dropped because the file was unwritable."),
            key_index: names.ratio("key_index_ratio", "Share of this node's store that is in the key index."),
            feed_log: names.gauge("feed_log_bytes", "Size of this node's log for the change feed."),
            feed_age: names
                .gauge("feed_oldest_entry_seconds", "Age of the oldest entry in that log; 0 if it is empty."),
            region_pending: names.gauges(
                "region_pending_keys",
                "Keys with writes on this node that a region has yet to confirm; 0 for its own.",
                "region",
            ),
            region_clock_skew: names.gauges(
                "region_clock_skew_milliseconds",
                "The median of a region's clocks minus that of this node's region; 0 for its own.",
                "region",
            ),
            region_lag: names.ratios(
                "region_lag_seconds",
                "Age of the oldest write on this node that a region has yet to confirm.",
                "region",
            ),
            transfer_stalled: names.gauge(
                "transfer_stalled_seconds",
                "Longest time without progress of a rebalancing, hinted handoff or Raft snapshot on this node.",
            ),
        }
    }
}

impl StrongGauges {
    fn new(names: &Registrar) -> Self {
        Self {
            leads: names.gauge("strong_leader", "1 if this node is the Raft leader of the strong keys, else 0."),
            term: names.gauge("strong_term", "Current Raft term of the strong keys, as seen by this node."),
            raft_members: names.gauges(
                "strong_seats",
                "Raft members by kind (voter or learner), as seen by this node; 0 at nodes without a replica.",
                "kind",
            ),
            revision: names.gauge("strong_revision", "Latest revision of the strong keys on this node."),
            lag: names.gauge("strong_lag_entries", "Committed Raft log entries that this node has not applied yet."),
            watches: names
                .gauge("strong_watches", "Open watches of strong keys, and requests that wait for the change feed."),
            voters_wanted: names.gauge("strong_voters_wanted", "Raft voters that the layout calls for."),
            voters_reachable: names.gauge(
                "strong_voters_reachable",
                "Raft voters that this node's failure detector reports as alive; 0 at nodes without a replica.",
            ),
            replication_lag: names.gauges(
                "strong_replication_lag_entries",
                "Raft log entries that a voter or learner has not acknowledged. Only the leader reports other nodes.",
                "node",
            ),
        }
    }
}

/// Sets a counter whose value is maintained elsewhere.
pub(crate) fn set(counter: &IntCounter, value: u64) {
    counter.reset();
    counter.inc_by(value);
}

/// Converts a count to a gauge value, saturating.
pub(crate) fn gauged(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

const fn transition(kind: ChangeKind) -> &'static str {
    match kind {
        ChangeKind::Joined => "joined",
        ChangeKind::Suspected => "suspected",
        ChangeKind::Died => "died",
        ChangeKind::Refuted => "refuted",
        ChangeKind::Revived => "revived",
        ChangeKind::Left => "left",
        ChangeKind::Updated => "updated",
    }
}

/// Creates metrics and registers each under its name.
struct Registrar(Registry);

impl Registrar {
    fn add<M: Collector + Clone + 'static>(&self, meter: M) -> M {
        self.0.register(Box::new(meter.clone())).expect("metric names are unique");
        meter
    }

    fn counter(&self, name: &str, help: &str) -> IntCounter {
        self.add(IntCounter::with_opts(options(name, help)).expect("a good name"))
    }

    fn counters(&self, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
        self.add(IntCounterVec::new(options(name, help), labels).expect("a good name"))
    }

    fn gauge(&self, name: &str, help: &str) -> IntGauge {
        self.add(IntGauge::with_opts(options(name, help)).expect("a good name"))
    }

    fn gauges(&self, name: &str, help: &str, label: &str) -> IntGaugeVec {
        self.add(IntGaugeVec::new(options(name, help), &[label]).expect("a good name"))
    }

    fn ratio(&self, name: &str, help: &str) -> Gauge {
        self.add(Gauge::with_opts(options(name, help)).expect("a good name"))
    }

    fn ratios(&self, name: &str, help: &str, label: &str) -> GaugeVec {
        self.add(GaugeVec::new(options(name, help), &[label]).expect("a good name"))
    }

    /// Registers a histogram of durations in seconds, by operation.
    fn durations(&self, name: &str, help: &str) -> HistogramVec {
        let options = HistogramOpts::new(format!("quorate_{name}"), help).buckets(LATENCY_BUCKETS.to_vec());
        self.add(HistogramVec::new(options, &["operation"]).expect("a good name"))
    }
}

fn register_store(store: StoreMeters, names: &Registrar) {
    names.add(store.blocking_reads);
    names.add(store.compaction_backlog);
    names.add(store.fsync);
    names.add(store.scanned_tombstones);
    names.add(store.throttled);
    names.add(store.corrupt_reads);
}

fn options(name: &str, help: &str) -> Opts {
    Opts::new(format!("quorate_{name}"), help)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_load_view_matches_the_metrics() {
        for (seconds, bound_us) in LATENCY_BUCKETS.iter().zip(LATENCY_BOUNDS_US) {
            assert_eq!(Duration::from_secs_f64(*seconds), Duration::from_micros(bound_us));
        }
        let metrics = Metrics::new("unknown", None);
        let ms = Duration::from_millis;
        metrics.requested(OperationKind::Get, None, ms(3));
        metrics.requested(OperationKind::Put, None, ms(4));
        metrics.requested(OperationKind::Put, None, ms(20_000));
        metrics.requested(OperationKind::Delete, Some("timeout"), ms(1));
        let load = metrics.load();
        assert_eq!((load.succeeded, load.failed), ([1, 2, 0], 1));
        let classes: Vec<_> = load.latencies.iter().enumerate().filter(|(_, count)| **count > 0).collect();
        assert_eq!(classes, [(1, &1), (3, &2), (14, &1)]);
    }
}
