//! Peer-to-peer messages, and the validation of received ones. [`crate::wire`] encodes them.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::tombstone_gc::ArcDigest;
pub use self::tombstone_gc::{SealedStore, TombstoneGcMessage};
use crate::broadcast::BroadcastMessage;
use crate::causality::{Content, Dot, GcWatermark, SiblingSet};
use crate::change::Changed;
use crate::cluster_version::ClusterVersion;
use crate::config::ClusterConfig;
use crate::event::{EventId, MessageKind};
use crate::hash::{Position, Slice};
use crate::id::{ActorId, Address, ClusterId, Key, NodeId, RequestId, TraceId};
use crate::layout::{LayoutGossip, LayoutGossipDigest, LayoutId, PaxosMessage, PaxosPayload};
use crate::lease::{Grant, Renewal};
use crate::limits;
use crate::membership::{Member, MembershipMessage};
use crate::merkle::Sum;
use crate::request::{Operation, Reply, Request, Success};
use crate::storage::StorageError;

mod anti_entropy;
mod feed;
mod lane;
mod listing;
mod seeds;
mod strong;
mod tombstone_gc;

pub use anti_entropy::{
    AntiEntropyMessage, AntiEntropyRequest, AntiEntropyResponse, Difference, Entry, Listing, NodeDigests,
};
pub use feed::FeedMessage;
pub use lane::Lane;
pub(crate) use listing::Listed;
pub use listing::{ListFilter, ListMessage, ListPart, ListResponse};
pub use seeds::SeedReport;
pub use strong::{ClockReport, SnapshotPage, StrongMessage, StrongReplicaState};

/// A message with the header fields that all messages share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The sender's cluster, or `None` if it has none yet. Messages from another cluster are rejected.
    pub cluster: Option<ClusterId>,
    /// The trace event of the send, if the sender traces.
    pub cause: Option<EventId>,
    /// The log id of the client request that caused the message, if any.
    pub trace: Option<TraceId>,
    /// The payload.
    pub message: Message,
    /// A cluster version that the receiver is known to support, which selects the encoding. It is not sent.
    #[serde(skip)]
    pub cluster_version: Option<ClusterVersion>,
}

impl Envelope {
    /// Wraps a message that no traced event has caused.
    #[must_use]
    pub const fn new(cluster: Option<ClusterId>, message: Message) -> Self {
        Self { cluster, cause: None, trace: None, message, cluster_version: None }
    }
}

/// A message, tagged by the state machine that handles it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// For the control plane.
    Node(NodeMessage),
    /// For the shard that holds a slice.
    Shard(Slice, ShardMessage),
    /// For the state machine of the strong keys.
    Strong(Box<StrongMessage>),
}

/// A message between control planes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeMessage {
    /// A request to join the cluster.
    Join(Box<JoinRequest>),
    /// The acceptance of a join request.
    Welcome(Box<JoinResponse>),
    /// The rejection of a join request.
    Refused {
        /// The human-readable reason.
        reason: String,
    },
    /// An invitation, triggered by an operator, to send a join request to the sender.
    Invite {
        /// The sender's address.
        address: Address,
    },
    /// Failure detection and membership gossip.
    Membership(MembershipMessage),
    /// The sender's layout state.
    Layout(LayoutGossip),
    /// A digest of the sender's layout state. A receiver whose state differs responds with its own.
    LayoutDigest(LayoutGossipDigest),
    /// A Paxos message about the next layout.
    Decision(Box<PaxosMessage>),
    /// The sender's store identity. The receiver checks whether it remembers a later one.
    StoreIdentity {
        /// The actor under which the store issues dots.
        actor: ActorId,
        /// The store's boot counter, which increases at every start.
        boot: u64,
        /// Distinguishes this process from another with the same node id.
        nonce: u64,
        /// A counter that the store increments periodically and persists before sending.
        tick: u64,
    },
    /// The response to [`Self::StoreIdentity`].
    StoreIdentityResponse {
        /// The actor from the request.
        actor: ActorId,
        /// The nonce from the request.
        nonce: u64,
        /// The result of the check.
        verdict: IdentityVerdict,
    },
    /// Cluster-wide events and queries.
    Broadcast(BroadcastMessage),
    /// A poll of a seed, or its response. The two nodes need not be in the same cluster, or in any.
    SeedPoll(Box<SeedReport>),
    /// The sender's progress in pulling the writes of a leaving region.
    CaughtUp {
        /// The sender's newest layout.
        layout: LayoutId,
        /// Bitmap of the slices that it has pulled.
        slices: u64,
    },
}

/// The result of checking a peer's store identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IdentityVerdict {
    /// No later identity is known, and this one has been recorded durably.
    Confirmed,
    /// A later identity is known: the store is an old copy or a clone.
    Stale {
        /// The greatest boot number that is remembered.
        boot: u64,
    },
}

/// A request to join a cluster, or to rejoin it as a returning member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    /// The joining node.
    pub member: Member,
    /// A random number drawn at each start, which distinguishes two processes with the same node id.
    pub nonce: u64,
    /// The destination address, so that a node can detect that it has contacted itself.
    pub sent_to: Address,
    /// The joining node's cluster configuration.
    pub config: ClusterConfig,
    /// Set if its cluster has other nodes or holds data.
    pub established: bool,
}

/// The state that a new member needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinResponse {
    /// The cluster's identity.
    pub(crate) cluster: ClusterId,
    /// The secret that authenticates contexts.
    pub(crate) secret: [u8; 32],
    /// All members known to the sender.
    pub(crate) members: Vec<Member>,
    /// The layout state. The new member is added to the layout afterwards.
    pub(crate) layout: LayoutGossip,
}

/// A message between the shards that hold one slice on different nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardMessage {
    /// A request to read a key from a replica.
    Read {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The sender's layout.
        layout: LayoutId,
        /// The layout version under whose owners the sender reads.
        under: u64,
        /// The key.
        key: Key,
    },
    /// A request to merge a sibling set into a replica.
    Write {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The coordinator's layout.
        layout: LayoutId,
        /// The key.
        key: Key,
        /// The whole set.
        set: SiblingSet,
        /// The dot that was minted for this write.
        fresh: Dot,
    },
    /// The response to a request about a key.
    Response {
        /// The id of the request.
        request: RequestId,
        /// The result.
        result: Result<ReplicaResponse, Rejection>,
    },
    /// Read repair: a set for a stale replica to merge. There is no response.
    Repair {
        /// The sender's layout.
        layout: LayoutId,
        /// The key.
        key: Key,
        /// The whole set.
        set: SiblingSet,
    },
    /// A request to store a set as a hint for an unreachable owner, and hand it off once the owner is back.
    Hint {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The coordinator's layout.
        layout: LayoutId,
        /// The owner.
        target: NodeId,
        /// The key.
        key: Key,
        /// The whole set.
        set: SiblingSet,
        /// The dot that was minted for this write.
        fresh: Dot,
    },
    /// The handoff of a hint that was stored for the receiver or for a previous owner. The receiver merges it.
    HandOff {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The layout under which the receiver owns the key.
        layout: LayoutId,
        /// The key.
        key: Key,
        /// The whole set.
        set: SiblingSet,
    },
    /// A forwarded client request. A retry has the same request id and is executed only once.
    Forward {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The number of times that it has been forwarded.
        hops: u8,
        /// The client's request.
        body: Box<Request>,
        /// Set for a retry under the same id.
        is_retransmission: bool,
        /// Set if the request needs a quorum in every region.
        in_all_regions: bool,
        /// The lease of a write, from `ClusterVersion::KEPT_WRITES` on.
        grant: Option<Box<Grant>>,
    },
    /// The response to [`Self::Forward`].
    ForwardResponse {
        /// The id of the request.
        request: RequestId,
        /// The response for the client.
        reply: Box<Reply>,
    },
    /// A request for the next page of the objects that the sender owns in this slice.
    Pull {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The layout under which the sender owns them.
        layout: LayoutId,
        /// The layout version from whose owners the sender pulls.
        under: u64,
        /// The layout since which the sender holds everything that it has owned continuously; `None` if it cannot be
        /// sure of holding anything. It equals `layout` if `under` no longer serves reads, and the receiver is a
        /// former owner that must have been synced under it.
        since: Option<LayoutId>,
        /// The object after which the page starts; `None` for the first page.
        after: Option<(Position, Key)>,
        /// Set if a store that is not synced itself should still send what it has.
        bare: bool,
    },
    /// The response to [`Self::Pull`].
    Pulled {
        /// The id of the request.
        request: RequestId,
        /// The result.
        result: Result<TransferPage, Rejection>,
    },
    /// A check that the receiver holds the same versions of some objects, before the sender drops its leftovers or the
    /// rows of its outbox.
    Verify {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The layout under which the receiver owns them.
        layout: LayoutId,
        /// The keys and the sums of their live versions, in ring order.
        entries: Vec<(Key, Sum)>,
    },
    /// The response to [`Self::Verify`]: the keys that differ. The receiver durably holds the same versions of all
    /// others.
    Verified {
        /// The id of the request.
        request: RequestId,
        /// The result.
        result: Result<Vec<Key>, Rejection>,
    },
    /// Tombstone garbage collection.
    Collection(TombstoneGcMessage),
    /// Anti-entropy.
    Exchange(AntiEntropyMessage),
    /// Key listing.
    List(ListMessage),
    /// The response to a [`Self::Forward`] with a successful change.
    ChangeResponse {
        /// The id of the request.
        request: RequestId,
        /// The response for the client.
        success: Box<Success>,
        /// The effect of the change.
        changed: Changed,
    },
    /// A write without a context. An owner stores it only if it replaces everything that the owner holds, and otherwise
    /// responds as to a read.
    Propose {
        /// The id of the round.
        request: RequestId,
        /// The sender's layout.
        layout: LayoutId,
        /// The layout version that serves reads.
        under: u64,
        /// The key.
        key: Key,
        /// The coordinator's set after the write.
        set: SiblingSet,
        /// The dot of the write.
        fresh: Dot,
        /// True to request [`ReplicaResponse::Accepted`] before the write is durable.
        early: bool,
    },
    /// A request to renew the lease of a forwarded write.
    RenewLease(Renewal),
    /// The response to [`Self::RenewLease`].
    LeaseResponse {
        /// The request.
        renewal: Renewal,
        /// The time until the write times out; `None` if its client no longer waits.
        left: Option<Duration>,
    },
    /// A read of a change log.
    Feed(FeedMessage),
    /// A check whether the sender's earlier requests about this slice are lost.
    Probe {
        /// The request id, echoed in the response.
        request: RequestId,
    },
    /// The response to [`Self::Probe`]. It follows the responses to all requests that arrived before the probe.
    Probed {
        /// The id of the request.
        request: RequestId,
    },
    /// The objects that the next page of a [`Self::Pull`] may omit, because the sender has them. There is no response.
    Inventory {
        /// The id of the pull that follows.
        request: RequestId,
        /// The keys, and the sums of their versions and contexts.
        entries: Vec<(Key, Sum)>,
    },
    /// An offer to hand off a large object. The response is [`ReplicaResponse::Accepted`] to request it, or
    /// [`ReplicaResponse::Written`] if the receiver has it already.
    Offer {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The fingerprint of the layout under which the receiver owns the key.
        layout_fingerprint: u64,
        /// The key.
        key: Key,
        /// The whole set, without the bytes of its values.
        set: SiblingSet,
    },
}

/// One page of a slice transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferPage {
    /// Objects in ring order. If the page is `damaged`, a corrupt key may follow, with an empty set.
    pub(crate) objects: Vec<(Key, SiblingSet)>,
    /// The cursor for the next page, or `None` at the end.
    pub(crate) next: Option<(Position, Key)>,
    /// The sender's GC watermark. A version below it that is not live in this page is superseded.
    pub(crate) floor: GcWatermark,
    /// Set if the sender omitted objects that it currently cannot read, so that the transfer is incomplete.
    pub(crate) is_incomplete: bool,
    /// Set if the sender holds everything that it owns. Otherwise a missing key is unknown rather than absent.
    pub(crate) synced: bool,
}

/// A replica's response to a successful request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaResponse {
    /// The response to a read: the replica's durable state of the key.
    Holds {
        /// The whole set; empty if it holds nothing.
        set: SiblingSet,
        /// Set if it holds everything that it owns of the slice. Otherwise missing data is unknown rather than absent.
        synced: bool,
    },
    /// The replica has merged the set durably.
    Written,
    /// The proposal is accepted, and [`Self::Written`] follows once it is durable.
    Accepted,
}

/// The reason why a replica rejected a request. It changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rejection {
    /// The replica has another layout, or reads under a newer one. The two nodes then exchange their layouts.
    Layout,
    /// The enclosed set, which the replica holds, already supersedes the fresh dot. The coordinator must mint another.
    CoveredDot(SiblingSet),
    /// The dot is below a seal: all owners have agreed that no such write is still in flight. The coordinator must mint
    /// another dot.
    Sealed,
    /// The replica has not finished pulling the slice.
    NotSynced,
    /// The replica is at the hint limit for that owner.
    HintsFull,
    /// Its disk failed.
    Storage(StorageError),
}

impl Message {
    /// Returns the message's category, for display.
    #[must_use]
    pub const fn kind(&self) -> MessageKind {
        match self {
            Self::Node(message) => match message {
                NodeMessage::Join(_)
                | NodeMessage::Welcome(_)
                | NodeMessage::Refused { .. }
                | NodeMessage::Invite { .. }
                | NodeMessage::SeedPoll(_) => MessageKind::Join,
                NodeMessage::Membership(message) => match message {
                    MembershipMessage::Ping { .. } | MembershipMessage::PingRequest { .. } => MessageKind::Probe,
                    MembershipMessage::Ack { .. } | MembershipMessage::Nack { .. } => MessageKind::ProbeResponse,
                    MembershipMessage::Gossip { .. }
                    | MembershipMessage::Summary(_)
                    | MembershipMessage::Digest(_)
                    | MembershipMessage::Records { .. } => MessageKind::Gossip,
                },
                NodeMessage::Layout(_)
                | NodeMessage::LayoutDigest(_)
                | NodeMessage::CaughtUp { .. }
                | NodeMessage::Decision(_) => MessageKind::Layout,
                NodeMessage::StoreIdentity { .. } | NodeMessage::StoreIdentityResponse { .. } => {
                    MessageKind::StoreIdentity
                }
                NodeMessage::Broadcast(_) => MessageKind::Talk,
            },
            Self::Shard(_, message) => match message {
                ShardMessage::Read { .. } => MessageKind::Read,
                ShardMessage::Write { .. } | ShardMessage::Propose { .. } => MessageKind::Write,
                ShardMessage::Response { result: Ok(ReplicaResponse::Holds { .. }), .. } => MessageKind::ReadResponse,
                ShardMessage::Response { .. } => MessageKind::WriteResponse,
                ShardMessage::Repair { .. } => MessageKind::Repair,
                ShardMessage::Hint { .. } => MessageKind::Hint,
                ShardMessage::HandOff { .. }
                | ShardMessage::Offer { .. }
                | ShardMessage::Verify { .. }
                | ShardMessage::Verified { .. } => MessageKind::HandOff,
                ShardMessage::Forward { .. } => MessageKind::Forward,
                ShardMessage::ForwardResponse { .. } | ShardMessage::ChangeResponse { .. } => {
                    MessageKind::ForwardResponse
                }
                ShardMessage::RenewLease(_) | ShardMessage::LeaseResponse { .. } => MessageKind::Lease,
                ShardMessage::Pull { .. } | ShardMessage::Inventory { .. } => MessageKind::Transfer,
                ShardMessage::Pulled { .. } => MessageKind::TransferResponse,
                ShardMessage::Probe { .. } => MessageKind::Probe,
                ShardMessage::Probed { .. } => MessageKind::ProbeResponse,
                ShardMessage::Collection(_) => MessageKind::Collection,
                ShardMessage::Exchange(AntiEntropyMessage::Request { .. }) => MessageKind::Exchange,
                ShardMessage::Exchange(AntiEntropyMessage::Response { .. }) => MessageKind::ExchangeResponse,
                ShardMessage::List(
                    ListMessage::Request { .. } | ListMessage::Lookup { .. } | ListMessage::Scan { .. },
                )
                | ShardMessage::Feed(FeedMessage::Query { .. }) => MessageKind::Read,
                ShardMessage::List(ListMessage::Response { .. } | ListMessage::Scanned { .. })
                | ShardMessage::Feed(FeedMessage::Page { .. }) => MessageKind::ReadResponse,
            },
            Self::Strong(message) => message.kind(),
        }
    }

    /// Returns the key that the message concerns, if any.
    #[must_use]
    pub const fn key(&self) -> Option<&Key> {
        match self {
            Self::Shard(
                _,
                ShardMessage::Read { key, .. }
                | ShardMessage::Write { key, .. }
                | ShardMessage::Propose { key, .. }
                | ShardMessage::Repair { key, .. }
                | ShardMessage::Hint { key, .. }
                | ShardMessage::HandOff { key, .. }
                | ShardMessage::Offer { key, .. },
            ) => Some(key),
            Self::Shard(_, ShardMessage::Forward { body, .. }) => Some(&body.key),
            _ => None,
        }
    }

    /// Returns the message's class of traffic.
    #[must_use]
    pub fn lane(&self) -> Lane {
        match self {
            Self::Strong(message) => message.lane(),
            Self::Shard(_, ShardMessage::RenewLease(_) | ShardMessage::LeaseResponse { .. }) => Lane::Raft,
            // User traffic and polls must not delay failure detection.
            Self::Shard(..) | Self::Node(NodeMessage::Broadcast(_) | NodeMessage::SeedPoll(_)) => Lane::Data,
            Self::Node(_) => Lane::Membership,
        }
    }

    /// Checks that a correct member may have sent the message.
    pub(crate) fn validate(&self) -> Result<(), String> {
        match self {
            Self::Node(message) => message.validate(),
            Self::Shard(slice, message) => message.validate(*slice),
            Self::Strong(message) => message.validate(),
        }
    }
}

impl NodeMessage {
    fn validate(&self) -> Result<(), String> {
        let text = |error: &dyn core::fmt::Display| alloc::format!("{error}");
        let check_counter = |count: u64| {
            if count < limits::COUNTER_MAX { Ok(()) } else { Err(alloc::format!("counter {count} is out of range")) }
        };
        match self {
            Self::Join(join) => join.member.check().map_err(|error| text(&error)),
            Self::Welcome(welcome) => {
                welcome.layout.validate().map_err(|error| text(&error))?;
                welcome.members.iter().try_for_each(|member| member.check().map_err(|error| text(&error)))
            }
            Self::Refused { .. }
            | Self::Invite { .. }
            | Self::LayoutDigest(_)
            | Self::SeedPoll(_)
            | Self::CaughtUp { .. } => Ok(()),
            // Membership and broadcast validate their own messages, because that requires the sender.
            Self::Membership(_) | Self::Broadcast(_) => Ok(()),
            Self::Layout(gossip) => gossip.validate().map_err(|error| text(&error)),
            Self::Decision(decision) => match &decision.verdict {
                PaxosPayload::Accept { layout } | PaxosPayload::Promise { accepted: Some((_, layout)) } => {
                    layout.validate().map_err(|error| text(&error))
                }
                PaxosPayload::Prepare
                | PaxosPayload::Promise { accepted: None }
                | PaxosPayload::Accepted
                | PaxosPayload::Outbid => Ok(()),
            },
            Self::StoreIdentity { boot, tick, .. } => check_counter(*boot).and_then(|()| check_counter(*tick)),
            Self::StoreIdentityResponse { verdict: IdentityVerdict::Stale { boot }, .. } => check_counter(*boot),
            Self::StoreIdentityResponse { verdict: IdentityVerdict::Confirmed, .. } => Ok(()),
        }
    }
}

impl ShardMessage {
    /// Returns the response to a forwarded request.
    pub(crate) fn reply_to(request: RequestId, reply: Reply) -> Self {
        match reply {
            Ok(success @ Success { changed: Some(changed), .. }) => {
                Self::ChangeResponse { request, success: Box::new(success), changed }
            }
            reply => Self::ForwardResponse { request, reply: Box::new(reply) },
        }
    }

    fn validate(&self, slice: Slice) -> Result<(), String> {
        let check_slice = |key: &Key| {
            let found = Position::of(key).slice();
            if found == slice { Ok(()) } else { Err(alloc::format!("key {key:?} is not in slice {slice:?}")) }
        };
        match self {
            Self::Exchange(message) => message.validate(slice),
            Self::Feed(message) => message.validate(),
            Self::List(message) => message.validate(slice),
            Self::Read { key, .. }
            | Self::Write { key, .. }
            | Self::Propose { key, .. }
            | Self::Repair { key, .. }
            | Self::Hint { key, .. }
            | Self::HandOff { key, .. }
            | Self::Offer { key, .. } => check_slice(key),
            Self::Forward { body, .. } => match body.operation {
                Operation::Write { value: Content::Ended(_) | Content::Part(_), .. } => {
                    Err(String::from("a write of an expired value, or of a part of a CRDT"))
                }
                _ => check_slice(&body.key),
            },
            Self::Pulled { result: Ok(page), .. } => page.objects.iter().try_for_each(|(key, _)| check_slice(key)),
            Self::Collection(message) => message.validate(slice),
            Self::Verify { entries, .. } | Self::Inventory { entries, .. } => {
                entries.iter().try_for_each(|(key, _)| check_slice(key))
            }
            Self::Verified { result: Ok(keys), .. } => keys.iter().try_for_each(check_slice),
            Self::Response { .. }
            | Self::Pull { .. }
            | Self::Pulled { result: Err(_), .. }
            | Self::Verified { result: Err(_), .. }
            | Self::ForwardResponse { .. }
            | Self::ChangeResponse { .. }
            | Self::RenewLease(_)
            | Self::LeaseResponse { .. }
            | Self::Probe { .. }
            | Self::Probed { .. } => Ok(()),
        }
    }
}

/// The current address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressBookEntry {
    /// The node.
    pub node: NodeId,
    /// Its current address.
    pub address: Address,
}
