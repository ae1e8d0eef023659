//! The inputs of a simulation: its initial configuration and the actions of its schedule. They are explicit and
//! serializable, so a run can be replayed from them. Nothing here is random.

use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU16;
use core::time::Duration;

use quorate_core::change::Change;
use quorate_core::config::{BUSY_FROM, Placement, Repair, Replication, Strategies, Timing};
use quorate_core::event::EventId;
use quorate_core::hash::Slice;
use quorate_core::id::{Key, NodeId};
use quorate_core::planted::PlantedBug;
use serde::{Deserialize, Serialize};

use super::consistency::ConsistencyOptions;
use super::features::Environment;
use super::layout_change::LayoutChange;
use super::regions::RegionAction;
use super::request_options::RequestOptions;
use super::strong_operation::StrongOperation;
use super::workload::Workload;

/// The initial configuration of a simulation. Links encode its fields by position, so a new one needs a new format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Setting {
    /// The seed of all randomness.
    pub seed: u64,
    /// The initial number of nodes, 1 to 64, named `A`, `B`, … `Z`, `A1`, …
    pub nodes: u8,
    /// The replication factor and quorum sizes.
    pub replication: Replication,
    /// The partitioning of the ring.
    pub placement: Placement,
    /// The network between the nodes.
    pub network: Network,
    /// The maximum fsync latency.
    pub sync_max: Duration,
    /// The timing of probes, suspicion and gossip.
    pub timing: Timing,
    /// The background repair settings of every node.
    pub repair: Repair,
    /// The conflict resolution strategies.
    pub strategies: Strategies,
    /// The time after which a dead owner is evicted from the layout; `None` disables eviction.
    pub evict_after: Option<Duration>,
    /// The delay from the last node's upgrade until the cluster version is raised automatically; `None` disables that.
    pub raise_after: Option<Duration>,
    /// The number of nodes, counted from the first, that start on the older release, 0.3.0.
    pub older: u8,
    /// A deliberately injected bug. It takes effect only with the feature `planted`: other builds accept the schedule
    /// and run it without the bug.
    pub planted: Option<PlantedBug>,
    /// The number of unanswered requests per shard above which a node counts as busy and skips optional work.
    pub busy_from: u32,
    /// True if nodes emit trace events. Without them there is nothing to draw.
    pub trace: bool,
    /// True to force strict quorums (no fallback nodes), whatever a request specifies.
    pub strict: bool,
    /// True to lose disks as scheduled, even beyond the faults that the protocol claims to tolerate.
    #[serde(rename = "unsparing")]
    pub unlimited_faults: bool,
    /// True if the cluster bootstraps a Raft group for strong keys.
    pub strong: bool,
    /// True if Raft leaders serve reads without confirming their leadership with a majority. Real nodes never do.
    pub blind_leaders: bool,
    /// True if writes without a context skip the read where that is safe, as on real nodes. Off by default, so that
    /// saved runs replay as they were recorded.
    pub optimistic_writes: bool,
    /// True if only the rules of the textbook decide: a crash keeps no unsynced batch, and a restarted node does not wait
    /// for members that it cannot reach. No file or link has it.
    #[serde(skip)]
    pub is_exercise: bool,
    /// The optional features of the hosts.
    pub environment: Environment,
}

impl Default for Setting {
    /// Five nodes, three replicas, quorums of two, 8 tokens per node, and link latencies of 2 to 8 ms.
    fn default() -> Self {
        Self {
            seed: 1,
            nodes: 5,
            replication: Replication::default(),
            placement: Placement::Tokens(NonZeroU16::new(8).expect("above zero")),
            network: Network::default(),
            sync_max: Duration::from_millis(2),
            timing: Timing::default(),
            repair: Repair::default(),
            strategies: Strategies::default(),
            evict_after: None,
            raise_after: None,
            older: 0,
            planted: None,
            busy_from: BUSY_FROM,
            trace: true,
            strict: false,
            unlimited_faults: false,
            strong: false,
            blind_leaders: false,
            optimistic_writes: false,
            is_exercise: false,
            environment: Environment::default(),
        }
    }
}

impl Setting {
    /// Returns the default setting for experiments: every action is applied, even if it voids the guarantees.
    #[must_use]
    pub fn sandbox() -> Self {
        Self { unlimited_faults: true, ..Self::default() }
    }

    /// Returns the default setting of the playground: a sandbox with strong keys.
    #[must_use]
    pub fn playground() -> Self {
        Self { strong: true, ..Self::sandbox() }
    }

    /// Returns this setting with the write path of real nodes, which every new run should use.
    #[must_use]
    pub fn with_optimistic_writes(self) -> Self {
        Self { optimistic_writes: true, ..self }
    }
}

/// The default behaviour of all links. Each message gets its own latency, so messages can be reordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Network {
    /// The minimum latency.
    pub latency_min: Duration,
    /// The maximum latency outside the tail. Latencies are uniformly distributed between the two bounds.
    pub latency_max: Duration,
    /// Messages in the latency tail, per million.
    pub tail_per_million: u32,
    /// The maximum extra latency of a message in the tail.
    pub tail_max: Duration,
    /// Messages lost, per million.
    pub loss_per_million: u32,
    /// Messages duplicated, per million.
    pub duplicate_per_million: u32,
    /// The capacity of one direction of a link, in messages. Further messages are dropped.
    pub link_messages_max: u32,
}

impl Default for Network {
    fn default() -> Self {
        Self {
            latency_min: Duration::from_millis(2),
            latency_max: Duration::from_millis(8),
            tail_per_million: 0,
            tail_max: Duration::ZERO,
            loss_per_million: 0,
            duplicate_per_million: 0,
            link_messages_max: 10_000,
        }
    }
}

/// The effect of a crash on the node's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CrashEffect {
    /// Durable writes are kept. Of the unsynced ones, a prefix may survive, or none.
    #[default]
    Kept,
    /// All data is lost.
    Lost,
    /// The disk is rolled back to its latest backup. Without a backup nothing happens, and the node keeps running.
    RolledBack,
}

/// A disk fault on a running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskFault {
    /// Reads fail until the disk is healthy again.
    Unreadable,
    /// There is no space for objects and hints until the disk is healthy again. A reserve remains for the node's
    /// metadata.
    Full,
    /// Fsyncs take a random time up to a limit until the disk is healthy again.
    Slow {
        /// The maximum fsync latency.
        sync_max: Duration,
    },
    /// Bit rot: some bytes of one stored row are corrupted.
    Rot,
    /// The durable contents are backed up, for [`CrashEffect::RolledBack`].
    Copied,
    /// The disk works normally again.
    Healthy,
    /// Each store has limited free space until the disk is healthy again. Writes consume it, and deletes free some.
    Fills {
        /// The free bytes.
        free_bytes: u32,
    },
    /// A block of objects, hints or Merkle leaves is corrupt, so scans fail there. Once the disk is healthy again the
    /// store repairs it, except for one row.
    CorruptBlock,
    /// A row of the strong keys or of the Raft log is corrupt.
    CorruptStrong,
    /// Every fsync takes the same long time until the disk is healthy again.
    AlwaysSlow {
        /// The fsync latency.
        sync: Duration,
    },
    /// Values are rejected until the disk is healthy again. The reserve for deletes and metadata never runs out.
    OnlyReserve,
}

/// A client operation on an eventual key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientOperation {
    /// Read a key.
    Get {
        /// The key.
        key: Key,
    },
    /// Write a key.
    Put {
        /// The key.
        key: Key,
        /// The new value, as text.
        value: String,
        /// True to send the context of this client's last read or write of the key, instead of replacing whatever is
        /// there.
        informed: bool,
    },
    /// Delete a key.
    Delete {
        /// The key.
        key: Key,
        /// True to send the client's context, as for a put.
        informed: bool,
    },
    /// Change a key's CRDT or its TTL.
    Change {
        /// The key.
        key: Key,
        /// The change.
        change: Change,
    },
}

impl ClientOperation {
    pub(crate) const fn key(&self) -> &Key {
        let (Self::Get { key } | Self::Put { key, .. } | Self::Delete { key, .. } | Self::Change { key, .. }) = self;
        key
    }
}

/// A manipulation of a single in-flight message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageFault {
    /// Drop the message.
    Drop,
    /// Hold the message in place.
    Hold,
    /// Release a held message: it arrives at its original time, or immediately if that has passed.
    Release,
    /// Deliver the message immediately.
    Deliver,
    /// Deliver the message twice, a moment apart.
    Duplicate,
}

/// A fault injected into the Raft leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaderFault {
    /// The leader crashes and restarts.
    Restart {
        /// The downtime.
        after: Duration,
    },
    /// The leader is partitioned from all but these nodes.
    CutOff {
        /// The nodes on the leader's side.
        with: Vec<NodeId>,
    },
}

/// One action in a schedule. An action on a node that does not exist, or is in the wrong state, has no effect. Append
/// new variants: shared URLs encode them by index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// A client sends a request to a node.
    Client {
        /// The client's name.
        client: String,
        /// The node that receives the request.
        node: NodeId,
        /// The operation.
        operation: ClientOperation,
        /// The request options.
        #[serde(default)]
        options: RequestOptions,
    },
    /// A process crashes.
    Crash {
        /// The node.
        node: NodeId,
        /// The effect on its disk.
        disk: CrashEffect,
    },
    /// All processes crash at once; their disks behave as in [`CrashEffect::Kept`].
    PowerFailure,
    /// A process shuts down gracefully.
    Stop {
        /// The node.
        node: NodeId,
    },
    /// A stopped or crashed process restarts.
    Restart {
        /// The node.
        node: NodeId,
    },
    /// A process is paused; its inputs queue up.
    Pause {
        /// The node.
        node: NodeId,
    },
    /// A paused process resumes.
    Resume {
        /// The node.
        node: NodeId,
    },
    /// All inputs of a process are delayed.
    Slow {
        /// The node.
        node: NodeId,
        /// The delay; zero removes it.
        by: Duration,
    },
    /// The inputs of a process's control plane are delayed while its shards keep running, as if its thread or its
    /// connection had stalled.
    SlowControl {
        /// The node.
        node: NodeId,
        /// The delay; zero removes it.
        by: Duration,
    },
    /// The wall clock of a node jumps and gets a new drift rate.
    Clock {
        /// The node.
        node: NodeId,
        /// The jump in milliseconds; negative is backwards.
        jump_ms: i64,
        /// The drift in parts per million; negative is slow.
        drift_ppm: i32,
    },
    /// A disk fault begins or ends.
    Disk {
        /// The node.
        node: NodeId,
        /// The fault.
        fault: DiskFault,
    },
    /// A new node joins through any running one.
    Add,
    /// An operator requests a layout change.
    Layout {
        /// The node that receives the request.
        node: NodeId,
        /// The change.
        change: LayoutChange,
    },
    /// A network partition: messages pass only within a group. Unlisted nodes form one more group.
    Partition {
        /// The groups.
        groups: Vec<Vec<NodeId>>,
    },
    /// Reconfigures one direction of one link.
    Link {
        /// The sending node.
        from: NodeId,
        /// The receiving node.
        to: NodeId,
        /// True if the link drops all messages.
        cut: bool,
        /// Messages lost, per million, in addition to the network's own loss.
        loss_per_million: u32,
        /// The extra latency.
        #[serde(default)]
        latency: Duration,
    },
    /// Manipulates one message between nodes.
    Message {
        /// The event that sent the message.
        sending: EventId,
        /// The fault to inject.
        #[serde(rename = "fate")]
        fault: MessageFault,
    },
    /// Restores all links to their initial state.
    Heal,
    /// Permanently heals these nodes, their disks and the links between them. From then on they must make progress,
    /// even if faults persist elsewhere.
    HealCore {
        /// The nodes of the healed core.
        core: Vec<NodeId>,
    },
    /// Installs another release on a host, to be run by its next process. The older release refuses to start on a store
    /// that a newer one has raised to a new cluster version.
    Install {
        /// The host.
        node: NodeId,
        /// True for the older release, 0.3.0.
        older: bool,
    },
    /// A client lists all keys, page by page, starting at a slice.
    List {
        /// The first slice.
        from: Slice,
        /// The nodes that it queries, in turn.
        nodes: Vec<NodeId>,
        /// The maximum number of rows that an owner reads per page.
        rows_max: u32,
        /// True to include the values.
        values: bool,
    },
    /// Starts or stops a background client workload.
    Clients {
        /// The workload; `None` stops it.
        workload: Option<Workload>,
    },
    /// A client sends a request for strong keys to a node.
    Strong {
        /// The client's name.
        client: String,
        /// The node that receives the request.
        node: NodeId,
        /// The request.
        operation: StrongOperation,
        /// The nodes on which to retry after a failed attempt, in order.
        #[serde(default)]
        retry: Vec<NodeId>,
    },
    /// Injects a fault into the current Raft leader.
    Leader {
        /// The fault.
        fault: LeaderFault,
    },
    /// A Raft member starts an election immediately, as in a leadership transfer.
    Elect {
        /// The node.
        node: NodeId,
    },
    /// A new node starts without seeds, so it bootstraps its own cluster. Nodes that start later use it as a seed.
    AddApart,
    /// A client lists the eventual keys with a prefix, page by page on one node and without retries.
    ListPrefix {
        /// The ID under which the simulator keeps the response.
        id: u32,
        /// The node that receives the requests.
        node: NodeId,
        /// The key prefix.
        prefix: String,
        /// True to include the values.
        values: bool,
    },
    /// A client lists a prefix or a range, in key order or in ring order. It draws its query from the seed and the time.
    ListRange {
        /// The nodes that it queries, in turn.
        nodes: Vec<NodeId>,
        /// True to include the values.
        values: bool,
    },
}

impl Action {
    /// Returns true if it starts a new node, which gets the next name.
    #[must_use]
    pub fn adds_node(&self) -> bool {
        matches!(
            self,
            Self::Add | Self::AddApart | Self::Layout { change: LayoutChange::Region(RegionAction::Start(_)), .. }
        )
    }
}

impl ConsistencyOptions {
    /// Builds a client action with these options.
    #[must_use]
    pub fn request(self, client: String, node: NodeId, operation: ClientOperation) -> Action {
        let Self { r, w, strict, informed, ttl_s } = self;
        let ttl_s = ttl_s.filter(|_| matches!(operation, ClientOperation::Put { .. } | ClientOperation::Change { .. }));
        let (operation, quorum) = match operation {
            ClientOperation::Get { key } => (ClientOperation::Get { key }, r),
            ClientOperation::Put { key, value, .. } => (ClientOperation::Put { key, value, informed }, w),
            ClientOperation::Delete { key, .. } => (ClientOperation::Delete { key, informed }, w),
            change @ ClientOperation::Change { .. } => (change, w),
        };
        let options = RequestOptions { strict, quorum, ttl_s, ..RequestOptions::default() };
        Action::Client { client, node, operation, options }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_name;

    /// Returns the operation and options of the resulting request.
    fn resulting_request(
        consistency: ConsistencyOptions,
        operation: ClientOperation,
    ) -> (ClientOperation, RequestOptions) {
        match consistency.request("alice".into(), node_name(0), operation) {
            Action::Client { operation, options, .. } => (operation, options),
            other => panic!("expected a client request, got {other:?}"),
        }
    }

    #[test]
    fn reads_and_writes_use_separate_quorums() {
        let key = Key::new("cart").expect("a valid key");
        let consistency = ConsistencyOptions { r: Some(1), w: Some(3), strict: true, informed: true, ttl_s: Some(5) };
        let (_, read) = resulting_request(consistency, ClientOperation::Get { key: key.clone() });
        assert_eq!((read.quorum, read.strict, read.ttl_s), (Some(1), true, None));
        let (delete, written) =
            resulting_request(consistency, ClientOperation::Delete { key: key.clone(), informed: false });
        assert_eq!((delete, written.quorum), (ClientOperation::Delete { key, informed: true }, Some(3)));
    }
}
