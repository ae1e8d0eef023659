//! Typed trace events, linked by `cause`. Following those links explains an event, and a visualisation derives its
//! logical clocks from them. Events never affect behaviour.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::causality::{Dot, VersionVector};
use crate::id::{ActorId, ClusterId, Key, NodeId, RequestKey};
use crate::membership::Change;
use crate::time::Time;

/// The id of an event: its origin and a sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EventId {
    /// The origin: the upper half of a hash of node id, boot number and state machine.
    pub origin: u32,
    /// The sequence number within that origin.
    pub number: u32,
}

/// A trace event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The event's id.
    pub id: EventId,
    /// The causing event, on this node or on the sender of the message.
    pub cause: Option<EventId>,
    /// The time on the node's monotonic clock.
    pub at: Time,
    /// The node on which it happened.
    pub node: NodeId,
    /// The kind and details.
    pub kind: EventKind,
}

/// The category of a message. It only affects how the message is displayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageKind {
    /// A client's request.
    Client,
    /// The response to a client.
    #[serde(rename = "client_answer")]
    ClientResponse,
    /// A write to a replica.
    Write,
    /// A replica's response to a write.
    #[serde(rename = "write_answer")]
    WriteResponse,
    /// A read from a replica.
    Read,
    /// A replica's response to a read.
    #[serde(rename = "read_answer")]
    ReadResponse,
    /// A client's request, forwarded to a node of the preference list.
    Forward,
    /// The response to a forwarded request.
    #[serde(rename = "forward_answer")]
    ForwardResponse,
    /// A write to a fallback node, to be stored as a hint for an unreachable owner.
    Hint,
    /// The handoff of a hint to an owner that is reachable again.
    HandOff,
    /// Read repair: the merged set for a stale replica.
    Repair,
    /// An anti-entropy request, which compares Merkle trees.
    Exchange,
    /// An anti-entropy response.
    #[serde(rename = "exchange_answer")]
    ExchangeResponse,
    /// The owners' agreement on tombstone garbage collection.
    Collection,
    /// A new owner's request for a range.
    Transfer,
    /// A page of a range.
    #[serde(rename = "transfer_answer")]
    TransferResponse,
    /// Membership gossip.
    Gossip,
    /// A failure detector probe.
    Probe,
    /// The response to a probe.
    #[serde(rename = "probe_answer")]
    ProbeResponse,
    /// A join request or its response.
    Join,
    /// A starting node's check of its store identity against the one that its peers remember.
    #[serde(rename = "life")]
    StoreIdentity,
    /// Layout agreement and dissemination.
    Layout,
    /// Cluster-wide events and queries.
    Talk,
    /// A Raft vote request.
    RequestVote,
    /// The response to a vote request.
    Vote,
    /// Raft log entries, or a heartbeat from the leader.
    AppendEntries,
    /// The response to an append.
    Appended,
    /// Raft membership management and leader discovery.
    #[serde(rename = "seat")]
    Membership,
    /// A Raft snapshot of the strong keys.
    Snapshot,
    /// A forwarded client request for strong keys.
    StrongRequest,
    /// The response to a forwarded request for strong keys.
    #[serde(rename = "strong_answer")]
    StrongResponse,
    /// A request to renew the lease of a forwarded write, or its response.
    Lease,
}

impl MessageKind {
    /// Returns `true` for messages between control planes.
    #[must_use]
    pub const fn is_for_control_plane(self) -> bool {
        matches!(
            self,
            Self::Gossip
                | Self::Probe
                | Self::ProbeResponse
                | Self::Join
                | Self::StoreIdentity
                | Self::Layout
                | Self::Talk
        )
    }

    /// Returns `true` for messages about strong keys.
    #[must_use]
    pub const fn is_for_strong_keys(self) -> bool {
        matches!(
            self,
            Self::RequestVote
                | Self::Vote
                | Self::AppendEntries
                | Self::Appended
                | Self::Membership
                | Self::Snapshot
                | Self::StrongRequest
                | Self::StrongResponse
        )
    }

    /// Returns `true` for read repair, anti-entropy and transfer messages.
    #[must_use]
    pub const fn is_for_repair(self) -> bool {
        matches!(self, Self::Repair | Self::Exchange | Self::ExchangeResponse | Self::Transfer | Self::TransferResponse)
    }
}

/// The kind of a client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OperationKind {
    /// Read a key.
    Get,
    /// Write a key.
    Put,
    /// Write a tombstone.
    Delete,
}

/// The reason why a message was not delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LossReason {
    /// Random packet loss.
    Loss,
    /// A network partition.
    Cut,
    /// The receiver was down.
    Down,
    /// The link's queue was full.
    Full,
}

/// The kinds of trace events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// The process started.
    Started {
        /// This store's boot counter, which increases at every start.
        boot: u64,
    },
    /// The process crashed (simulator only).
    Crashed,
    /// The process shut down gracefully.
    Stopped,
    /// This node bootstrapped a new cluster.
    #[serde(rename = "founded")]
    Bootstrapped {
        /// The cluster's id.
        cluster: ClusterId,
    },
    /// This node joined a cluster.
    JoinedCluster {
        /// The cluster's id.
        cluster: ClusterId,
        /// The member that admitted it.
        through: NodeId,
    },
    /// A join was rejected, either by this node or by the other one.
    JoinRefused {
        /// The other node.
        other: NodeId,
        /// The human-readable reason.
        reason: String,
    },
    /// A message was sent.
    Sent {
        /// The receiver.
        to: NodeId,
        /// The kind of message.
        message: MessageKind,
        /// The key that it concerns, if any.
        key: Option<Key>,
    },
    /// A message arrived.
    Delivered {
        /// The sender.
        from: NodeId,
        /// The kind of message.
        message: MessageKind,
    },
    /// A message was lost in transit (simulator only).
    Lost {
        /// The intended receiver.
        to: NodeId,
        /// The kind of message.
        message: MessageKind,
        /// The cause of the loss.
        reason: LossReason,
    },
    /// A client's request arrived.
    Requested {
        /// The operation.
        operation: OperationKind,
        /// The key.
        key: Key,
    },
    /// A response was sent to a client.
    Replied {
        /// The operation.
        operation: OperationKind,
        /// The key.
        key: Key,
        /// The error code, or `None` on success.
        error: Option<String>,
    },
    /// A replica's response counted towards the quorum.
    VoteCounted {
        /// The key.
        key: Key,
        /// The replica.
        from: NodeId,
        /// Responses so far.
        votes: u8,
        /// Responses needed.
        needed: u8,
    },
    /// The quorum was reached.
    QuorumMet {
        /// The operation.
        operation: OperationKind,
        /// The key.
        key: Key,
        /// The nodes that had responded.
        by: Vec<NodeId>,
    },
    /// The request ended without a quorum.
    QuorumMissed {
        /// The operation.
        operation: OperationKind,
        /// The key.
        key: Key,
        /// The nodes that had responded.
        by: Vec<NodeId>,
        /// Responses needed.
        needed: u8,
    },
    /// A sibling set was written locally. It is not exposed until it is durable.
    Stored {
        /// The key.
        key: Key,
    },
    /// A write has left a key with several concurrent live values. Only its first live owner reports that.
    Conflict {
        /// The key.
        key: Key,
        /// The number of values.
        siblings: u32,
    },
    /// A write was assigned its dot.
    Minted {
        /// The key.
        key: Key,
        /// The dot.
        dot: Dot,
        /// The context that the write replaces.
        replaces: VersionVector,
        /// The idempotency key. A retried write may be assigned a second dot.
        request: Option<RequestKey>,
    },
    /// A request was sent to a fallback node in place of an unreachable owner.
    #[serde(rename = "stand_in_asked")]
    SentToFallback {
        /// The key.
        key: Key,
        /// The fallback node.
        fallback: NodeId,
        /// The unreachable owner.
        target: NodeId,
    },
    /// A response was slow, so the request was also sent to another node.
    Hedged {
        /// The key.
        key: Key,
        /// The additional node.
        to: NodeId,
    },
    /// This node stored a hint for an unreachable owner.
    HintStored {
        /// The key.
        key: Key,
        /// The owner.
        target: NodeId,
    },
    /// This node rejected a hint, because it is at the hint limit for that owner.
    HintRefused {
        /// The key.
        key: Key,
        /// The owner.
        target: NodeId,
    },
    /// A hint was handed off durably and deleted here.
    HintDelivered {
        /// The key.
        key: Key,
        /// The receiver.
        to: NodeId,
    },
    /// Two owners ran anti-entropy on a slice.
    Compared {
        /// The other owner.
        peer: NodeId,
        /// The slice number.
        slice: u8,
        /// The number of keys that differed.
        differing: u32,
    },
    /// The Merkle tree of a slice did not match its objects and was rebuilt.
    TreeRebuilt {
        /// The slice number.
        slice: u8,
    },
    /// A stored object is corrupt: it does not match its checksum.
    #[serde(rename = "damaged")]
    Corrupt {
        /// The key.
        key: Key,
    },
    /// A corrupt object was repaired from its other owners.
    Healed {
        /// The key.
        key: Key,
    },
    /// The GC watermark was raised. Every owner has seen everything below it, so tombstones below it can be removed.
    FloorRaised {
        /// The slice number.
        slice: u8,
    },
    /// A tombstone was garbage collected.
    TombstoneCollected {
        /// The key.
        key: Key,
    },
    /// This store has a new actor for its dots.
    ActorMinted {
        /// The new actor.
        actor: ActorId,
        /// The human-readable reason.
        reason: String,
    },
    /// Read repair sent the merged set to a stale replica.
    Repaired {
        /// The key.
        key: Key,
        /// The replica.
        replica: NodeId,
    },
    /// A replica rejected a fresh dot that it already had as superseded. The coordinator issues another.
    DotRefused {
        /// The key.
        key: Key,
    },
    /// This node's view of a member changed.
    MemberChanged {
        /// The member, the transition, the observer and the reason.
        change: Change,
    },
    /// This node acknowledged a new layout.
    LayoutChanged {
        /// Its version.
        version: u64,
        /// The number of owners.
        owners: u32,
    },
    /// Another node has a different layout with the same version. Operators have forced both.
    TwoLayouts {
        /// The other node.
        other: NodeId,
        /// The version.
        version: u64,
    },
    /// A slice has been rebalanced to the owners of this layout version, so other nodes no longer need their data for
    /// it. An embedding application can use this as its hook for ownership changes.
    SlicePassed {
        /// The slice number, 0 to 63.
        slice: u8,
        /// The version.
        version: u64,
    },
    /// This node no longer owns anything and is handing off its data.
    Leaving,
    /// This node has handed off all its data and left permanently.
    Left,
    /// An object that this node does not own was dropped, because all its owners hold it.
    LeftoverDropped {
        /// Its key.
        key: Key,
    },
    /// A replica rejected a request for a layout version other than its own.
    LayoutRefused {
        /// The version in the request.
        named: u64,
        /// The version that this node has.
        own: u64,
    },
    /// This node holds everything that it owns.
    Synced {
        /// The number of objects that it pulled.
        objects: u64,
    },
    /// A peer's message was rejected.
    Rejected {
        /// The sender.
        from: NodeId,
        /// The human-readable reason.
        reason: String,
    },
    /// A storage operation failed.
    StorageFailed {
        /// The error message.
        reason: String,
    },
    /// The process was paused or resumed (simulator only).
    Paused {
        /// Set if it is now paused.
        paused: bool,
    },
    /// The wall clock was changed (simulator only).
    ClockSet {
        /// Its offset from the true time, in milliseconds.
        offset_ms: i64,
    },
    /// A disk fault was injected (simulator only).
    DiskFault {
        /// The human-readable description.
        what: String,
    },
    /// An ownership change was skipped because the cluster could not tolerate it (simulator only).
    ChangeSpared {
        /// The human-readable reason.
        reason: String,
    },
    /// This node became the Raft leader (simulator only).
    Led {
        /// The term.
        term: u64,
    },
    /// This node stepped down as Raft leader (simulator only).
    LedNoMore {
        /// The term in which it led.
        term: u64,
        /// The higher term that it saw, or `None` if it lost contact with a majority for too long.
        newer: Option<u64>,
    },
    /// The Raft configuration changed (simulator only).
    #[serde(rename = "seated")]
    Reconfigured {
        /// The voters.
        nodes: Vec<NodeId>,
    },
    /// A write without a context was sent to the other owners without a read. [`Self::Minted`] follows once it is known
    /// what it replaces.
    Proposed {
        /// The key.
        key: Key,
        /// The dot.
        dot: Dot,
        /// The context of the coordinator's replica.
        replaces: VersionVector,
    },
}

impl EventKind {
    /// Returns `true` for the milestones of a run: events about node lifecycle, membership and leadership.
    #[must_use]
    pub const fn is_turning_point(&self) -> bool {
        matches!(
            self,
            Self::Started { .. }
                | Self::Crashed
                | Self::Stopped
                | Self::Bootstrapped { .. }
                | Self::JoinedCluster { .. }
                | Self::ActorMinted { .. }
                | Self::MemberChanged { .. }
                | Self::LayoutChanged { .. }
                | Self::TwoLayouts { .. }
                | Self::Leaving
                | Self::Left
                | Self::StorageFailed { .. }
                | Self::Paused { .. }
                | Self::ClockSet { .. }
                | Self::DiskFault { .. }
                | Self::ChangeSpared { .. }
                | Self::Led { .. }
                | Self::LedNoMore { .. }
                | Self::Reconfigured { .. }
        )
    }

    /// Returns the key that the event concerns, if any.
    #[must_use]
    pub const fn key(&self) -> Option<&Key> {
        match self {
            Self::Requested { key, .. }
            | Self::Replied { key, .. }
            | Self::VoteCounted { key, .. }
            | Self::QuorumMet { key, .. }
            | Self::QuorumMissed { key, .. }
            | Self::Stored { key }
            | Self::Conflict { key, .. }
            | Self::Minted { key, .. }
            | Self::Proposed { key, .. }
            | Self::SentToFallback { key, .. }
            | Self::Hedged { key, .. }
            | Self::HintStored { key, .. }
            | Self::HintRefused { key, .. }
            | Self::HintDelivered { key, .. }
            | Self::Corrupt { key }
            | Self::Healed { key }
            | Self::TombstoneCollected { key }
            | Self::Repaired { key, .. }
            | Self::LeftoverDropped { key }
            | Self::DotRefused { key } => Some(key),
            Self::Sent { key, .. } => key.as_ref(),
            _ => None,
        }
    }

    /// Returns the message kind, if the event is about a message.
    #[must_use]
    pub const fn message(&self) -> Option<MessageKind> {
        match self {
            Self::Sent { message, .. } | Self::Delivered { message, .. } | Self::Lost { message, .. } => Some(*message),
            _ => None,
        }
    }
}
