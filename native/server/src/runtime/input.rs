//! The inputs of a node's threads: peer messages, client requests, and events between the state machines.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::broadcast::{EventTimestamp, QueryId, QueryRequest, QueryResult};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::id::{Address, EventName, NodeId};
use quorate_core::layout::{ChangeError, ChangeSet, LayoutId, PlanError};
use quorate_core::listing::{ListError, WalkPage, WalkRequest};
use quorate_core::message::Envelope;
use quorate_core::node::discovery::Listing;
use quorate_core::node::{BroadcastSendError, Invitee, JoinError, LayoutRequest, Node, NodeEvent, ShardEvent};
use quorate_core::shard::{Request, Shard};
use quorate_core::strong::Strong;
use quorate_core::transaction::{Evaluated, StrongReply, StrongRequest};
use quorate_storage::Store;
use tokio::sync::oneshot;

use super::arrival::Arrival;
use super::callers::{Caller, ReplyBudget, TimedReply};
use super::machine::Inspection;
use super::waiters::Waiter;
use crate::observability::spans::Recording;

pub(super) type PageSender = oneshot::Sender<Result<WalkPage, ListError>>;

/// The regions in which a request needs its quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Regions {
    Local,
    All,
}

/// An input of the control plane's thread.
pub(super) enum ControlInput {
    /// A message from a peer.
    Message { from: NodeId, envelope: Box<Envelope> },
    /// The highest cluster version that a peer supports.
    PeerVersion { node: NodeId, cluster_version: ClusterVersion },
    /// The result of a lookup in the discovery service.
    Listed(Listing),
    /// The peer at `address` has rejected this node's connections.
    Refused { node: NodeId, address: Address, reason: String },
    /// An event from a shard.
    Shard(NodeEvent),
    /// An operator's request to add a node.
    Introduce { invitee: Invitee, outcome: oneshot::Sender<Result<(), JoinError>> },
    /// An operator's request for a layout change.
    LayoutRequest { request: LayoutRequest, outcome: oneshot::Sender<Result<LayoutId, ChangeError>> },
    /// Like [`Self::LayoutRequest`], for changes that were planned for version `base`.
    ChangeLayout { base: u64, changes: ChangeSet, outcome: oneshot::Sender<Result<LayoutId, PlanError>> },
    /// A request to leave the cluster permanently. `outcome` is sent once the node starts to leave.
    Leave { outcome: oneshot::Sender<Result<LayoutId, ChangeError>> },
    /// A user event to broadcast. `outcome` receives its timestamp.
    Fire { name: EventName, payload: Bytes, outcome: oneshot::Sender<Result<EventTimestamp, BroadcastSendError>> },
    /// A user query to members. `outcome` receives their responses.
    Query { request: QueryRequest, outcome: oneshot::Sender<Result<QueryResult, BroadcastSendError>> },
    /// The caller of a query has stopped waiting.
    CancelAbandonedQueries,
    /// The response of an application to a query from `to`.
    Respond { to: NodeId, id: QueryId, payload: Bytes },
    /// The application has failed to respond to a query.
    QueryFailed { from: NodeId, id: QueryId },
    /// A graceful shutdown. `notify` fires once the announcement has reached the transport.
    Stop { notify: oneshot::Sender<()> },
    /// An inspection of the state machine.
    Inspect(Inspection<Node<Store>>),
    /// The sampling interval for step-by-step tracing of operations that start here; `None` disables it.
    Follow(Option<Duration>),
}

/// An input of a shard.
pub(super) enum ShardInput {
    /// Messages from a peer.
    Messages(Arrival),
    /// A client request.
    Request { request: Request, regions: Regions, caller: Caller, waiter: Waiter, recording: Option<Recording> },
    /// Concurrent client requests. `replies` receives all their replies, in request order.
    Batch {
        requests: Vec<Request>,
        regions: Regions,
        budget: ReplyBudget,
        waiter: Waiter,
        replies: oneshot::Sender<Vec<TimedReply>>,
        recording: Option<Recording>,
    },
    /// A request for a page of a listing or of the feed.
    List { request: WalkRequest, page: PageSender, recording: Option<Recording> },
    /// An event from the control plane.
    Control(ShardEvent),
    /// An inspection of the state machine.
    Inspect(Inspection<Shard<Store>>),
    /// The sampling interval for step-by-step tracing of requests; `None` disables it.
    Follow(Option<Duration>),
    /// A graceful shutdown. `notify` fires once the shard has recorded it.
    Stop { notify: oneshot::Sender<()> },
}

/// An input of the strong keys' thread.
pub(super) enum StrongInput {
    /// Messages from a peer.
    Messages(Arrival),
    /// A client request.
    Request {
        request: StrongRequest,
        reply: oneshot::Sender<StrongReply>,
        waiter: Waiter,
        recording: Option<Recording>,
    },
    /// An event from the control plane.
    Control(ShardEvent),
    /// The results of evaluations.
    Evaluated(Vec<Evaluated>),
    /// An inspection of the state machine.
    Inspect(Inspection<Strong<Store>>),
    /// A graceful shutdown. `notify` fires, or is dropped, once another node can lead.
    Stop { notify: oneshot::Sender<()> },
}
