//! View state of a cluster: one schema for the simulator, the WebSocket and the web UI. It is for display only and
//! never affects behaviour.

mod comparison;
mod follow;
mod live;
mod order;
mod raft_activity;
mod regions;
mod strong;
mod version;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::comparison::{ComparedKey, ComparisonView, EntryState, ExchangeStage, ExchangeTraffic, ExchangeView};
pub use self::follow::Follower;
pub use self::live::{LATENCY_BOUNDS_US, LiveKind, LiveMessage, LoadView, ReportView, ServerView, WatchView};
pub use self::order::Order;
pub use self::raft_activity::{
    BallotView, CampaignView, ElectionTimerView, OverwrittenView, RaftActivityView, RaftMessageContent,
    RaftMessageView, VoteDecision,
};
pub use self::regions::{BacklogView, RegionView};
pub use self::strong::{ContentView, EntryView, RaftMemberView, RaftRole, StepView, StrongView, WaitView};
pub use self::version::{PartKind, VersionView};
use crate::causality::{CrdtType, SiblingSet, VersionVector};
use crate::event::{EventId, LossReason, MessageKind, OperationKind};
use crate::hash::Position;
use crate::id::{ActorId, Address, Key, NodeId, Zone};
use crate::layout::Rings;
use crate::membership::{MemberEntry, State};
use crate::time::{Time, WallTime};
use crate::value::Value;

/// Most operations in a view. Beyond that, the oldest is dropped.
pub const OPERATIONS_MAX: usize = 200;

/// A snapshot of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterView {
    /// The time of the snapshot.
    pub now: Time,
    /// The true wall-clock time of the snapshot, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
    /// All nodes, sorted by id.
    pub nodes: Vec<NodeView>,
    /// The ring of the newest layout that any running node has.
    pub ring: RingView,
    /// Messages in flight.
    pub messages: Vec<MessageView>,
    /// Links with a fault.
    pub links: Vec<LinkView>,
    /// Hosts with a fault, whether or not their process is running.
    pub machines: Vec<HostView>,
    /// The rebalancing in progress, if any.
    pub handover: Option<RebalancingView>,
    /// Bytes that nodes have exchanged for anti-entropy, repair and transfers.
    pub repair_bytes: u64,
    /// Client operations that are in flight or completed recently, oldest first.
    pub operations: Vec<OperationView>,
    /// The Raft group of the strong keys; `None` in a cluster without them.
    #[serde(default)]
    pub strong: Option<StrongView>,
    /// The timers, votes and messages of that group; `None` except in the simulator.
    #[serde(default)]
    pub raft_activity: Option<RaftActivityView>,
}

/// The state of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProcessState {
    /// It is running.
    #[default]
    Running,
    /// It has crashed.
    Crashed,
    /// It was shut down gracefully.
    Stopped,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeView {
    /// Its id.
    pub node: NodeId,
    /// Its address.
    pub address: Address,
    /// Its zone.
    pub zone: Zone,
    /// The state of its process.
    pub process: ProcessState,
    /// The reason why it cannot serve yet; `None` if it is ready.
    pub not_ready: Option<String>,
    /// Its incarnation.
    pub incarnation: u64,
    /// Its store's boot counter, which increases at every start.
    pub boot: u64,
    /// The actor under which its store issues dots.
    pub actor: ActorId,
    /// The version of its layout.
    pub layout_version: u64,
    /// Objects in its store.
    pub keys: u64,
    /// Hints in its store, by target owner.
    pub hints: BTreeMap<NodeId, u64>,
    /// Its view of every member, including itself, sorted by id.
    pub members: Vec<MemberView>,
}

/// One node's view of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    /// The member.
    pub node: NodeId,
    /// Its state, as seen by this node.
    pub state: State,
    /// Set if it announced a graceful shutdown.
    pub stopped: bool,
    /// Its incarnation as known here.
    pub incarnation: u64,
    /// The time of the last contact, on the observing node's clock; `None` if there has been none.
    pub last_seen: Option<Time>,
}

impl MemberView {
    /// Builds the view of a member record.
    #[must_use]
    pub fn of(known: &MemberEntry) -> Self {
        Self {
            node: known.member.node.clone(),
            state: known.member.state,
            stopped: known.member.stopped,
            incarnation: known.member.incarnation,
            last_seen: known.last_seen,
        }
    }
}

/// The ring.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingView {
    /// The layout's version.
    pub layout_version: u64,
    /// The replication factor.
    pub n: u8,
    /// The owners, sorted by id.
    pub owners: Vec<NodeId>,
    /// The tokens, sorted by position.
    pub tokens: Vec<TokenView>,
}

impl RingView {
    /// Builds the view of the newest layout's ring.
    #[must_use]
    pub fn of(rings: &Rings) -> Self {
        let ring = rings.ring();
        Self {
            layout_version: rings.id.version,
            n: ring.n().get(),
            owners: ring.owners().iter().map(|owner| owner.node.clone()).collect(),
            tokens: ring
                .tokens()
                .iter()
                .map(|token| TokenView { hash: token.position.short(), owner: token.owner })
                .collect(),
        }
    }
}

/// One token of the ring. Its owner heads the preference list for the keys from the previous token up to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenView {
    /// The first four bytes of its position.
    pub hash: u32,
    /// Index into [`RingView::owners`].
    pub owner: u16,
}

/// A message in flight.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageView {
    /// Its id, unique within the simulation.
    pub id: u64,
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The kind of message.
    pub kind: MessageKind,
    /// The key that it concerns, if any.
    pub key: Option<Key>,
    /// The send time.
    pub sent_at: Time,
    /// The arrival time, or the time at which it would have arrived.
    pub due_at: Time,
    /// The time and cause of its loss, if it is lost.
    pub lost: Option<(Time, LossReason)>,
    /// The trace event of the send.
    pub cause: Option<EventId>,
}

/// The sender or receiver of a message: a node, or a client by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Endpoint {
    /// A node.
    Node(NodeId),
    /// A client.
    Client(String),
}

/// One direction of a link with a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkView {
    /// The sending node.
    pub from: NodeId,
    /// The receiving node.
    pub to: NodeId,
    /// Set if the link is partitioned, so that nothing passes.
    pub cut: bool,
    /// Messages lost, per million.
    pub loss_per_million: u32,
    /// The start of the fault.
    pub since: Time,
}

/// A host with a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostView {
    /// The node that runs on it.
    pub node: NodeId,
    /// Set if the process is paused.
    pub paused: bool,
    /// The delay with which the process handles each input.
    pub slow_by: Duration,
    /// The offset of its wall clock from the true time, in milliseconds; negative if it is behind.
    pub clock_ahead_ms: i64,
}

/// The progress of a rebalancing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RebalancingView {
    /// The target layout version.
    pub layout_version: u64,
    /// The number of fully rebalanced slices, out of 64.
    pub passed: u32,
    /// The number of synced slices, out of 64, for each new owner.
    pub synced: BTreeMap<NodeId, u32>,
}

/// The placement of a key and the state of its replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyView {
    /// The key.
    pub key: Key,
    /// The first four bytes of its position.
    pub hash: u32,
    /// Its owners, in preference list order.
    pub primaries: Vec<NodeId>,
    /// Its fallback nodes, in preference list order.
    pub fallbacks: Vec<NodeId>,
    /// The state of the key on each node that holds any of it.
    pub replicas: Vec<ReplicaView>,
}

impl KeyView {
    /// Builds the view of a key's placement. The caller supplies the replicas' state.
    #[must_use]
    pub fn of(key: &Key, rings: &Rings, replicas: Vec<ReplicaView>) -> Self {
        let at = Position::of(key);
        let list = rings.ring().preference_list(at);
        Self {
            key: key.clone(),
            hash: at.short(),
            primaries: list.primaries().to_vec(),
            fallbacks: list.fallbacks().cloned().collect(),
            replicas,
        }
    }
}

/// One replica's state of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaView {
    /// The replica.
    pub node: NodeId,
    /// Its live versions, tombstones included.
    pub versions: Vec<VersionView>,
}

/// Anti-entropy and repair counters of a node's shards, since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AntiEntropyView {
    /// The end of the last anti-entropy exchange, on the node's monotonic clock.
    pub last_exchange: Option<Time>,
    /// Completed exchanges that this node initiated, each for one slice and one peer.
    pub exchanges: u64,
    /// Stale replicas that those exchanges repaired. One key may count on both sides.
    pub keys_repaired: u64,
    /// Merkle trees that did not match their objects and were rebuilt.
    pub trees_built: u64,
    /// Corrupt objects that were repaired from their other owners.
    pub objects_healed: u64,
}

impl AntiEntropyView {
    /// Combines two sets of counters.
    #[must_use]
    pub fn with(self, other: Self) -> Self {
        Self {
            last_exchange: self.last_exchange.max(other.last_exchange),
            exchanges: self.exchanges + other.exchanges,
            keys_repaired: self.keys_repaired + other.keys_repaired,
            trees_built: self.trees_built + other.trees_built,
            objects_healed: self.objects_healed + other.objects_healed,
        }
    }
}

/// The Merkle tree of one slice at one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MerkleView {
    /// The slice number.
    pub slice: u8,
    /// Set if the tree matches its objects, as far as known. Otherwise it is being rebuilt.
    pub whole: bool,
    /// The non-empty nodes, level by level from the root.
    pub nodes: Vec<MerkleNodeView>,
}

/// One node of a Merkle tree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MerkleNodeView {
    /// Its level: 0 is the root.
    pub level: u8,
    /// Its index within the level, in position order.
    pub index: u16,
    /// The sum of the hashes of the entries below it, in hexadecimal.
    pub digest: String,
    /// Keys below it.
    pub keys: u64,
}

/// The selection of two Merkle trees to display.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreePair {
    /// The slice number, 0 to 63.
    pub slice: u8,
    /// The two nodes.
    pub nodes: [NodeId; 2],
}

/// The trees of one slice at two nodes, over the arcs that both own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreePairView {
    /// The selection.
    pub pair: TreePair,
    /// The trees, in the order of the nodes; `None` for a node that is not running.
    pub trees: [Option<MerkleView>; 2],
    /// Bytes that the two have exchanged for anti-entropy, repair and transfers; `None` if they are not counted.
    pub bytes: Option<u64>,
    /// The keys and the anti-entropy behind the trees; `None` in a real cluster.
    #[serde(default)]
    pub comparison: Option<ComparisonView>,
}

/// A store's expired values that await garbage collection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TombstoneGcView {
    /// Keys whose values have all expired, as of the last count.
    pub ended_keys: u64,
    /// The bytes of those values that still occupy space.
    pub ended_bytes: u64,
    /// The node that blocks garbage collection, if this node leads a stalled agreement.
    pub held_up: Option<GcBlockerView>,
}

impl TombstoneGcView {
    /// Combines two views. Of two blocking nodes, keeps the one that has been blocking for longer.
    #[must_use]
    pub fn with(self, other: Self) -> Self {
        let held_up = self.held_up.into_iter().chain(other.held_up).min_by_key(|held_up| held_up.since);
        Self {
            ended_keys: self.ended_keys + other.ended_keys,
            ended_bytes: self.ended_bytes + other.ended_bytes,
            held_up,
        }
    }
}

/// A node that blocks garbage collection: it is down, is unresponsive, or its clock is far behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GcBlockerView {
    /// The time since which nothing has been collected.
    pub since: WallTime,
    /// The node.
    pub by: NodeId,
}

/// Formats a value for display: its text, without the quotes of a JSON string, truncated to 200 characters. Binary
/// values show their content type and size.
#[must_use]
pub fn value_text(value: &Value) -> String {
    let Ok(text) = core::str::from_utf8(&value.bytes) else {
        return alloc::format!("{}, {} bytes", value.content_type.as_str(), value.bytes.len());
    };
    let bare = text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text);
    bare.chars().take(200).collect()
}

/// A client operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationView {
    /// Its id, unique within the simulation.
    pub id: u64,
    /// The client.
    pub client: String,
    /// The node that received the request.
    pub node: NodeId,
    /// The kind of operation.
    pub operation: OperationKind,
    /// The key.
    pub key: Key,
    /// Set for a strong key, which is unrelated to the eventual key of the same name.
    #[serde(default)]
    pub is_strong: bool,
    /// The value that was written, as text.
    pub value: Option<String>,
    /// The quorum, if the client overrode the cluster's default.
    pub quorum: Option<u8>,
    /// The time at which the client sent the request.
    pub started_at: Time,
    /// The time at which the client received the response.
    pub ended_at: Option<Time>,
    /// The response.
    pub outcome: Option<OutcomeView>,
    /// The reason why a read found nothing.
    pub absence: Option<AbsenceView>,
    /// The expiry time of the values written or read; `None` if any of them never expires.
    pub deadline: Option<ExpiryView>,
    /// The coordinator, if known.
    pub coordinator: Option<NodeId>,
    /// The replicas' responses, in the order in which they were counted.
    pub votes: Vec<VoteView>,
    /// The event of its arrival.
    pub event: Option<EventId>,
    /// The revision of the strong keys in the response.
    #[serde(default)]
    pub revision: Option<u64>,
    /// The causal context in the response (simulator only).
    #[serde(default)]
    pub context: Option<VersionVector>,
    /// Set for a change to a CRDT or a TTL, which `value` then describes (simulator only).
    #[serde(default)]
    pub is_change: bool,
    /// The type of the CRDT in the response (simulator only).
    #[serde(default, rename = "type")]
    pub crdt_type: Option<CrdtType>,
    /// The merged value of that CRDT. It can be large, so it is not serialized.
    #[serde(skip)]
    pub merged: Option<Value>,
}

impl OperationView {
    /// Creates the view of a new operation from its kind, its key and the value that it writes.
    #[must_use]
    pub fn begun(
        started_at: Time,
        id: u64,
        client: &str,
        node: NodeId,
        (operation, key, value): (OperationKind, Key, Option<String>),
    ) -> Self {
        Self {
            id,
            client: client.into(),
            node,
            operation,
            key,
            value,
            started_at,
            quorum: None,
            ended_at: None,
            outcome: None,
            absence: None,
            deadline: None,
            coordinator: None,
            votes: Vec::new(),
            event: None,
            is_strong: false,
            revision: None,
            context: None,
            is_change: false,
            crdt_type: None,
            merged: None,
        }
    }

    /// Records the CRDT in a response, if its newest value is one.
    pub fn note_crdt(&mut self, set: &SiblingSet) {
        let newest = set.values().first().and_then(|(_, version)| version.value.value());
        self.crdt_type = newest.and_then(|value| CrdtType::of(&value.content_type));
        self.merged = self.crdt_type.and(newest).cloned();
    }

    /// Returns `true` if the operation is on this eventual key, rather than on the strong key of the same name.
    #[must_use]
    pub fn is_of(&self, key: &Key) -> bool {
        !self.is_strong && self.key == *key
    }

    /// Returns `true` if both operations are on the same key.
    #[must_use]
    pub fn shares_key(&self, other: &Self) -> bool {
        self.is_strong == other.is_strong && self.key == other.key
    }
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OutcomeView {
    /// A write was acknowledged.
    Written,
    /// A read returned these values. Several are siblings; none means that the key is absent.
    Found(Vec<String>),
    /// The operation failed.
    Failed {
        /// The error code.
        code: String,
        /// The error message.
        message: String,
    },
}

/// The reason why a read found nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AbsenceView {
    /// The responding nodes have no version: the key was never written, or has been garbage collected.
    Unknown,
    /// It was deleted.
    Deleted,
    /// Its value had expired.
    Ended,
}

/// An expiry time, and the clock reading against which it was checked for a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryView {
    /// The expiry time, in milliseconds since the Unix epoch.
    pub deadline_ms: u64,
    /// The coordinator's wall-clock time.
    pub clock_ms: u64,
    /// That clock's offset from the true time, in milliseconds; positive if it was ahead.
    pub clock_ahead_ms: i64,
}

/// One replica's response to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteView {
    /// The replica.
    pub node: NodeId,
    /// The time at which the response was counted.
    pub at: Time,
    /// Responses so far in its round, including this one. A write without a context has a read round and then a write
    /// round.
    pub count: u8,
    /// Set if it completed the quorum.
    pub decisive: bool,
}
