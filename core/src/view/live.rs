//! The live view of a running cluster: the messages of `GET /ws`, which are also the lines of a recording, and the
//! reports that each node sends to the serving node. All times are on the serving node's clock.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{KeyView, MerkleView, NodeView, RingView, VersionView};
use crate::config::Replication;
use crate::event::Event;
use crate::id::{ClusterName, Key, NodeId};
use crate::time::Time;

/// Upper bounds of the latency histogram's buckets, in microseconds. One further bucket counts everything slower.
pub const LATENCY_BOUNDS_US: [u64; 14] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000,
    10_000_000,
];

/// The kind of a live message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LiveKind {
    /// The first message: a full snapshot, independent of any earlier messages.
    Hello,
    /// The changes since the previous message.
    View,
}

/// One message of the live stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveMessage {
    /// Its kind.
    #[serde(rename = "type")]
    pub kind: LiveKind,
    /// The sequence number, one more than the previous message's. A hello has the number of the last message that it
    /// includes.
    pub seq: u64,
    /// The time of the message.
    pub now: Time,
    /// The serving node; only in a hello.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<ServerView>,
    /// The reports of nodes that have changed. Each changed part is sent whole.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<ReportView>,
    /// Nodes that have left the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gone: Vec<NodeId>,
    /// The ring, if it has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ring: Option<RingView>,
    /// The full state of each watched key that has changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<KeyView>,
    /// Trace events, in order for each node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<Event>,
    /// The number of events that were dropped because there were too many.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub events_skipped: u64,
}

const fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl LiveMessage {
    /// Creates a message that holds only its time.
    #[must_use]
    pub fn new(kind: LiveKind, seq: u64, now: Time) -> Self {
        let (nodes, gone, keys, events) = Default::default();
        Self { kind, seq, now, server: None, nodes, gone, ring: None, keys, events, events_skipped: 0 }
    }

    /// Returns `true` if the message holds only its time.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.nodes.is_empty()
            && self.gone.is_empty()
            && self.ring.is_none()
            && self.keys.is_empty()
            && self.events.is_empty()
            && self.events_skipped == 0
    }
}

/// The serving node and its settings. A change of the replication updates it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerView {
    /// The node.
    pub node: NodeId,
    /// The id of this run of the process. Sequence numbers are valid only within one run.
    pub stream: u32,
    /// The zero of its monotonic clock, in milliseconds since the Unix epoch.
    pub epoch_ms: u64,
    /// The cluster's name.
    pub name: ClusterName,
    /// The replication factor and quorums.
    pub replication: Replication,
    /// Set if the web UI may write without a token.
    pub may_write: bool,
}

/// A node's report of the parts of its state that have changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportView {
    /// The reporting node.
    pub node: NodeId,
    /// The time of the report.
    pub at: Time,
    /// Its state and its view of the members. Last-contact times alone trigger no report, so they may lag by seconds.
    pub view: Option<NodeView>,
    /// Its counters since it started.
    pub load: Option<LoadView>,
    /// Its watched Merkle trees, to a limited depth.
    pub trees: Option<Vec<MerkleView>>,
    /// Its versions of the watched keys.
    pub held: Option<BTreeMap<Key, Vec<VersionView>>>,
}

impl ReportView {
    /// Creates an empty report.
    #[must_use]
    pub const fn new(node: NodeId, at: Time) -> Self {
        Self { node, at, view: None, load: None, trees: None, held: None }
    }

    /// Returns `true` if the report is empty.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.view.is_none() && self.load.is_none() && self.trees.is_none() && self.held.is_none()
    }

    /// Merges a later report into this one.
    pub fn learn(&mut self, later: Self) {
        self.at = later.at;
        self.view = later.view.or_else(|| self.view.take());
        self.load = later.load.or_else(|| self.load.take());
        self.trees = later.trees.or_else(|| self.trees.take());
        self.held = later.held.or_else(|| self.held.take());
    }
}

/// A node's counters since it started. They are exact even if events were dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadView {
    /// Successful client reads, writes and deletes.
    pub succeeded: [u64; 3],
    /// Failed client requests.
    pub failed: u64,
    /// The latency histogram: one count for each of [`LATENCY_BOUNDS_US`], and one for slower requests.
    pub latencies: Vec<u64>,
    /// Writes that left a key with several values.
    pub conflicts: u64,
    /// Stale replicas that were repaired.
    pub repaired: u64,
    /// Bytes of the files of its store.
    pub disk_used: u64,
    /// Free bytes on its disk; `None` without a disk.
    pub disk_free: Option<u64>,
    /// The number of requests sampled for step-by-step tracing.
    pub followed: u64,
}

/// A viewer's subscription to data beyond the common stream. Each one replaces the previous one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WatchView {
    /// The keys whose replicas are to be reported.
    pub keys: Vec<Key>,
    /// The slice, 0 to 63, whose Merkle trees are to be reported.
    pub slice: Option<u8>,
}
