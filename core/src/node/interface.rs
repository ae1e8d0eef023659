//! The inputs and outputs of the control plane, and the messages between it and its shards.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::discovery::{Discovery, Listing};
use crate::broadcast::{BroadcastError, EventTimestamp, Notification, QueryId, QueryRequest, RefusedError};
use crate::causality::ContextSecret;
use crate::cluster_version::ClusterVersion;
use crate::config::{ClusterConfig, Config};
use crate::event::Event;
use crate::hash::Slice;
use crate::id::{ActorId, Address, ClusterId, EventName, GroupId, Key, NodeId, Token};
use crate::layout::{Change, ChangeError, ChangeSet, Group, Layout, LayoutId, Rings};
use crate::message::{AddressBookEntry, Envelope};
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{Seq, StorageError};
use crate::time::{Time, WallTime};

/// An input of the control plane.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "passed one at a time and never stored")]
pub enum Input {
    /// A message from a peer.
    Message {
        /// The sender.
        from: NodeId,
        /// The message with its envelope.
        envelope: Envelope,
    },
    /// The cluster version that a peer's binary supports. Must precede the first message from each of its processes.
    PeerVersion {
        /// The peer.
        node: NodeId,
        /// The highest cluster version that its binary supports.
        level: ClusterVersion,
    },
    /// A peer rejects this node's connections.
    Refused {
        /// The peer.
        node: NodeId,
        /// The address at which it was reached.
        address: Address,
        /// The human-readable reason.
        reason: String,
    },
    /// The timer requested with [`Output::Wake`] has fired. Spurious or early timers are harmless.
    Timer,
    /// Every batch up to this one is durable.
    Durable {
        /// The last durable batch.
        upto: Seq,
    },
    /// An event from a shard of this process.
    Shard(NodeEvent),
    /// The result of [`Output::LookUp`].
    Listed(Listing),
    /// An operator's request to invite a node into the cluster. The response is [`Output::Introduced`].
    Introduce {
        /// Echoed in the response.
        token: Token,
        /// That node.
        invitee: Invitee,
    },
    /// An operator's request to change the layout. The response is [`Output::LayoutChanged`].
    ChangeLayout {
        /// Echoed in the response.
        token: Token,
        /// The change.
        request: LayoutRequest,
    },
    /// A request to leave the cluster permanently: the node hands off its data, then emits [`Output::Left`]. The
    /// response is [`Output::LayoutChanged`], sent when the handoff begins.
    Leave {
        /// Echoed in the response.
        token: Token,
    },
    /// A request to broadcast a user event. The response is [`Output::Fired`].
    Fire {
        /// Echoed in the response.
        token: Token,
        /// The event name.
        name: EventName,
        /// The payload, at most [`crate::limits::EVENT_BYTES_MAX`].
        payload: Bytes,
    },
    /// A request to send a query to members. The response is [`Output::QuerySent`]; the members' responses arrive as
    /// [`Notification::Responses`].
    Query {
        /// Echoed in the response.
        token: Token,
        /// The query and its target members.
        request: QueryRequest,
    },
    /// No caller waits for these queries of this node any more. They end without a result.
    CancelQueries {
        /// The query ids.
        ids: Vec<QueryId>,
    },
    /// The application's response to a query that it received as [`Notification::Query`]. Confirmed by
    /// [`Output::Responded`].
    Respond {
        /// Echoed in the confirmation.
        token: Token,
        /// The node that sent the query.
        requester: NodeId,
        /// The query id.
        id: QueryId,
        /// The response, at most [`crate::limits::EVENT_BYTES_MAX`].
        payload: Bytes,
    },
    /// The application has failed to respond to a query that it received as [`Notification::Query`].
    QueryFailed {
        /// The node that sent the query.
        requester: NodeId,
        /// The query id.
        id: QueryId,
    },
    /// The process is shutting down gracefully. The node notifies the other members.
    Stop,
}

/// An output of the control plane. The runtime must execute outputs in order.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a message to a member. Delivery is best-effort.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message with its envelope.
        envelope: Envelope,
    },
    /// Send a message to an address. Delivery is best-effort.
    Contact {
        /// The address.
        address: Address,
        /// The message with its envelope.
        envelope: Envelope,
    },
    /// Make every batch up to this one durable, then confirm it with [`Input::Durable`].
    Sync {
        /// The last batch.
        upto: Seq,
    },
    /// Deliver [`Input::Timer`] at this time. Replaces any earlier timer.
    Wake {
        /// The time.
        at: Time,
    },
    /// Ask the discovery service for its nodes, and deliver [`Input::Listed`]. It may be skipped while one is in flight.
    LookUp,
    /// The new address of a node.
    Address(AddressBookEntry),
    /// The minimum cluster versions that binaries must support from now on.
    Level {
        /// Binaries below this version cannot read the store. Record it before the next batch becomes durable.
        stored: ClusterVersion,
        /// Binaries below this version cannot participate: do not send to them, and drop their messages.
        needed: ClusterVersion,
    },
    /// Deliver this event to every shard of this process.
    Shards(ShardEvent),
    /// The outcome of an introduction.
    Introduced {
        /// The token of the input.
        token: Token,
        /// Success if the node is a member.
        result: Result<(), JoinError>,
    },
    /// The outcome of a layout request.
    LayoutChanged {
        /// The token of the input.
        token: Token,
        /// The layout that satisfies the request.
        result: Result<LayoutId, ChangeError>,
    },
    /// The outcome of broadcasting a user event.
    Fired {
        /// The token of the input.
        token: Token,
        /// The event's Lamport timestamp, which is the same on every node.
        result: Result<EventTimestamp, BroadcastSendError>,
    },
    /// The outcome of sending a query.
    QuerySent {
        /// The token of the input.
        token: Token,
        /// The id under which its responses arrive.
        result: Result<QueryId, BroadcastSendError>,
    },
    /// The outcome of responding to a query. Success does not imply that the querying node was still waiting.
    Responded {
        /// The token of the input.
        token: Token,
        /// An error if the response was not sent.
        result: Result<(), BroadcastError>,
    },
    /// An event, a query or the responses to a query, for the application.
    Notification(Notification),
    /// This node has left the cluster permanently. The process should exit.
    Left,
    /// The store failed to persist state that this node must not lose. The process must stop.
    Failed(StorageError),
    /// An event for the trace.
    Event(Event),
}

impl From<Event> for Output {
    fn from(event: Event) -> Self {
        Self::Event(event)
    }
}

/// An operator's request to change the layout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LayoutRequest {
    /// Several changes, applied in order, in one version.
    Changes {
        /// The version that the changes were planned for; `None` for the current one.
        base: Option<u64>,
        /// The changes. If they are rejected, [`super::Node::explain`] says what is wrong with a region.
        changes: ChangeSet,
    },
    /// Reverts to the layout before all changes in progress.
    Revert,
    /// Applies changes without a vote, because a majority of the owners is permanently lost. Data that only they hold
    /// is lost. If they are in fact alive, they are overruled.
    Force {
        /// The changes.
        changes: Vec<Change>,
    },
}

/// The node that was found at an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitee {
    /// Its name.
    pub node: NodeId,
    /// The address, as the operator has spelled it.
    pub address: Address,
    /// Its cluster, if it has one.
    pub cluster: Option<ClusterId>,
}

/// The reason why a node did not become a member. Neither cluster was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// One of the two nodes rejected the join.
    #[error("{0}")]
    Refused(String),
    /// The other node did not respond.
    #[error("the node at {0} has not become a member within 5 s: see its log")]
    NoResponse(Address),
    /// No node was found at the address, so none was invited.
    #[error("no node responds at {address}: {cause}")]
    Unreachable {
        /// The address.
        address: Address,
        /// Why the connection has failed.
        cause: String,
    },
    /// This node has no cluster itself, or too many introductions are in progress.
    #[error("{0}")]
    NotNow(&'static str),
}

/// The reason why an event or a query was not sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BroadcastSendError {
    /// The node has no cluster to send it to.
    #[error("this node is not yet a member of a cluster")]
    NoCluster,
    /// It is invalid, or too many are in flight.
    #[error(transparent)]
    Refused(#[from] RefusedError),
}

/// A message from the control plane to its shards. Opaque to the runtime, which only delivers it.
#[derive(Clone, Debug)]
pub struct ShardEvent(pub ToShard);

/// The content of a [`ShardEvent`].
#[derive(Clone, Debug)]
pub enum ToShard {
    /// A new routing snapshot, to be used from now on.
    RoutingSnapshot(Arc<RoutingSnapshot>),
    /// The reason why clients get no keys from now on, because this node may be part of a second cluster; or `None`.
    Closed(Option<String>),
    /// This store bootstraps a cluster with this layout, so it lacks no data.
    Bootstrapped(LayoutId),
    /// This store joins another cluster, so it may lack data.
    Entered,
    /// This store has a new actor, under which it issues dots from now on. It may lack data.
    Reborn {
        /// The new actor.
        actor: ActorId,
        /// The number of the current start.
        boot: u64,
    },
    /// This store turned out to be a stale copy, and minted this actor. The last such event is repeated at every start,
    /// because a crash may have undone its effect.
    FoundStale(ActorId),
}

/// A message from a shard to its control plane. Opaque to the runtime, which only delivers it.
#[derive(Clone, Debug)]
pub struct NodeEvent(pub(crate) FromShard);

#[derive(Clone, Debug)]
pub(crate) enum FromShard {
    /// The store durably holds everything that this node owns of a slice under this layout. If it `is_behind`, it has
    /// yet to catch up with the other regions.
    Synced { cluster: ClusterId, actor: ActorId, slice: Slice, layout: LayoutId, is_behind: bool, objects: u64 },
    /// These slices (a bitmask) are no longer read under a layout older than this one.
    Moved { layout: LayoutId, slices: u64 },
    /// `cleared` is the subset of `slices` that holds no objects owned only by other nodes under this layout.
    Cleared { layout: LayoutId, slices: u64, cleared: u64 },
    /// A peer has dots of this actor that the store does not remember issuing, so the store has lost state.
    Forgotten { actor: ActorId },
    /// A pull cannot finish its slice, because a key is corrupt on the source node.
    WaitsForCorrupt { key: Key, giver: NodeId },
    /// This store holds objects.
    HoldsData,
    /// A peer uses a different layout than this node, or reads a slice under an older one.
    LayoutDiffers(NodeId),
    /// A peer did not respond in time.
    NoResponse(NodeId),
    /// This store has become, or ceased to be, a member of the Raft group.
    RaftMembership { is_member: bool },
    /// This node leads the group, and a first entry is committed. `was_open` is true if the group has served clients.
    GroupLeads { group: GroupId, was_open: bool },
    /// An operator bootstraps a new group, to recover the strong keys from quorum loss.
    GroupWanted(Group),
    /// A key has acquired siblings, and this node is its first live owner.
    Conflict { key: Key, siblings: usize },
}

/// The routing snapshot of the shards: immutable, replaced as a whole.
#[derive(Debug)]
pub struct RoutingSnapshot {
    /// This node.
    pub me: NodeId,
    /// The cluster that it belongs to.
    pub cluster: ClusterId,
    /// The key that authenticates contexts.
    pub secret: ContextSecret,
    /// The configuration that the cluster agreed on.
    pub config: ClusterConfig,
    /// The owners of all keys.
    pub rings: Arc<Rings>,
    /// Members that are known to be dead or to have left, and removed owners that are no longer members.
    pub down: SortedSet<NodeId>,
    /// Members that have left permanently, with their last stores. Other nodes hold all data of those stores.
    pub left: SortedMap<NodeId, ActorId>,
    /// The node of each known actor.
    pub issuers: BTreeMap<ActorId, NodeId>,
}

/// The id and the secret of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Identity {
    pub(crate) cluster: ClusterId,
    pub(crate) secret: [u8; 32],
}

/// The settings that a node starts with.
#[derive(Clone, Debug)]
pub struct Start {
    /// The node's name.
    pub node: NodeId,
    /// The address at which other nodes reach it.
    pub address: Address,
    /// The operator's settings.
    pub config: Config,
    /// Addresses of possible members. The node's own address is skipped.
    pub seeds: Vec<Address>,
    /// Further sources of seeds, and the nodes that may bootstrap.
    pub discovery: Discovery,
    /// The wall-clock time, which initialises the event clock.
    pub wall: WallTime,
}

impl Start {
    /// Replaces the configured replication with the one that the cluster was bootstrapped with, if a layout overrides
    /// it. It applies to the layouts before the first change, which all nodes must interpret alike.
    pub(super) fn adopt_replication(&mut self, layout: Option<&Layout>) {
        if let Some(replication) = layout.and_then(Layout::bootstrap_replication) {
            self.config.cluster.replication = replication;
        }
    }
}
