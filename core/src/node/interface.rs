//! Inputs and outputs of the control plane, and the messages between it and its shards. Plain data.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{JoinError, TalkError, Wish};
use crate::broadcast::{Asked, BroadcastError, Heard, QuestionId, Stamp};
use crate::causality::ContextSecret;
use crate::config::{ClusterConfig, Config};
use crate::event::Event;
use crate::hash::Slice;
use crate::id::{ActorId, Address, ClusterId, EventName, GroupId, Key, NodeId, Token};
use crate::layout::{ChangeError, Group, LayoutId, Rings};
use crate::level::Level;
use crate::message::{AddressBookEntry, Envelope};
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{Seq, StorageError};
use crate::time::{Time, WallTime};

/// An input of the control plane.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "handed over one at a time and never kept")]
pub enum Input {
    /// A message from a peer.
    Message {
        /// The sender.
        from: NodeId,
        /// The message with its envelope.
        envelope: Envelope,
    },
    /// The level of a peer's program. Must come before the first message of each of its processes.
    Speaks {
        /// The peer.
        node: NodeId,
        /// The address at which it was reached, or which it names as its own.
        address: Address,
        /// The level of its program.
        level: Level,
    },
    /// A peer refuses connections of this node.
    Refused {
        /// The peer.
        node: NodeId,
        /// The address at which it was reached.
        address: Address,
        /// Its reason, for people.
        reason: String,
    },
    /// The time asked for with [`Output::Wake`] has come. Extra or early timers do no harm.
    Timer,
    /// Every batch up to this one is durable.
    Durable {
        /// The last durable batch.
        upto: Seq,
    },
    /// A shard of this process reports.
    Shard(NodeEvent),
    /// An operator introduces a node, which is then invited. Answered by [`Output::Introduced`].
    Introduce {
        /// Returned with the answer.
        token: Token,
        /// The address of that node.
        address: Address,
    },
    /// An operator asks for another layout. Answered by [`Output::LayoutChanged`].
    Wish {
        /// Returned with the answer.
        token: Token,
        /// The change.
        wish: Wish,
    },
    /// This node must leave for good: it hands over its data, and ends with [`Output::Left`]. Answered by
    /// [`Output::LayoutChanged`] once that begins.
    Leave {
        /// Returned with the answer.
        token: Token,
    },
    /// A user sends an event to the whole cluster. Answered by [`Output::Fired`].
    Fire {
        /// Returned with the answer.
        token: Token,
        /// The kind of event.
        name: EventName,
        /// The content: at most [`crate::limits::EVENT_BYTES_MAX`].
        payload: Bytes,
    },
    /// A user sends a question to members. Answered by [`Output::Asked`]; the members' answers come as
    /// [`Heard::Answers`].
    Ask {
        /// Returned with the answer.
        token: Token,
        /// The question, and the members that it is for.
        asked: Asked,
    },
    /// The application answers a question that it received as [`Heard::Question`]. Answered by [`Output::Answered`].
    Answer {
        /// Returned with the answer.
        token: Token,
        /// The node that asked.
        asker: NodeId,
        /// The id of the question.
        id: QuestionId,
        /// The answer: at most [`crate::limits::EVENT_BYTES_MAX`].
        payload: Bytes,
    },
    /// The process is about to stop: tell the other members.
    Stop,
}

/// An output of the control plane. Carry them out in their order.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send this to a member; it may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message with its envelope.
        envelope: Envelope,
    },
    /// Send this to the node at an address; it may be lost.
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
    /// Give [`Input::Timer`] at this time. Replaces the time asked for before.
    Wake {
        /// The time.
        at: Time,
    },
    /// The new address of a node.
    Address(AddressBookEntry),
    /// The levels that programs need from now on.
    Level {
        /// Programs below this level cannot read the store. Record it before the next batch is made durable.
        stored: Level,
        /// Programs below this level cannot take part: do not send to them, and drop their messages.
        needed: Level,
    },
    /// Give this to every shard of this process.
    Shards(ShardEvent),
    /// The outcome of an introduction.
    Introduced {
        /// The token of the input.
        token: Token,
        /// The new member's name.
        result: Result<NodeId, JoinError>,
    },
    /// The outcome of a wish.
    LayoutChanged {
        /// The token of the input.
        token: Token,
        /// The layout that fulfils it.
        result: Result<LayoutId, ChangeError>,
    },
    /// The outcome of an event that a user has sent.
    Fired {
        /// The token of the input.
        token: Token,
        /// The stamp with which every node receives it.
        result: Result<Stamp, TalkError>,
    },
    /// The outcome of a question that a user has sent.
    Asked {
        /// The token of the input.
        token: Token,
        /// The id under which its answers will come.
        result: Result<QuestionId, TalkError>,
    },
    /// The outcome of an answer to a question. It does not show that the asker was still waiting.
    Answered {
        /// The token of the input.
        token: Token,
        /// An error if the answer was not sent.
        result: Result<(), BroadcastError>,
    },
    /// An event, a question or the answers to one, for the application.
    Heard(Heard),
    /// This node has left the cluster for good: end the process.
    Left,
    /// The store failed to save state that this node must not forget: stop the process.
    Failed(StorageError),
    /// An event for the trace.
    Event(Event),
}

impl From<Event> for Output {
    fn from(event: Event) -> Self {
        Self::Event(event)
    }
}

/// A message of the control plane to its shards. Opaque to the shell, which only carries it.
#[derive(Clone, Debug)]
pub struct ShardEvent(pub(crate) ToShard);

#[derive(Clone, Debug)]
pub(crate) enum ToShard {
    /// A new picture: route by it from now on.
    Picture(Arc<Picture>),
    /// This store founds a cluster under this layout: data that it does not hold does not exist.
    Founded(LayoutId),
    /// This store enters another cluster: it may lack data.
    Entered,
    /// This store has a new actor: it issues dots under it from now on, and may lack data. `forgot` is true if it is an old
    /// copy.
    Reborn { actor: ActorId, boot: u64, forgot: bool },
}

/// A message of a shard to its control plane. Opaque to the shell, which only carries it.
#[derive(Clone, Debug)]
pub struct NodeEvent(pub(crate) FromShard);

#[derive(Clone, Debug)]
pub(crate) enum FromShard {
    /// The store holds all that this node owns of a slice under this layout, durably.
    Synced { cluster: ClusterId, actor: ActorId, slice: Slice, layout: LayoutId, objects: u64 },
    /// These slices, one bit each, are no longer read under an older layout than this one.
    Moved { layout: LayoutId, slices: u64 },
    /// Of these slices, `cleared` are those without objects that only other nodes own under this layout.
    Cleared { layout: LayoutId, slices: u64, cleared: u64 },
    /// A peer knows dots of this actor that the store never issued: the store has forgotten them.
    Forgotten { actor: ActorId },
    /// A pull cannot finish its slice, because a key is corrupt at the node that it asks.
    WaitsForCorrupt { key: Key, giver: NodeId },
    /// This store holds objects.
    HoldsData,
    /// A peer acts under another layout than this node, or reads a slice under an older one.
    LayoutDiffers(NodeId),
    /// A peer did not answer in time.
    NoAnswer(NodeId),
    /// This store has a seat in the group that keeps the strong keys, or has none any more.
    Seated { is_seated: bool },
    /// This node leads the group, and a first entry is committed. `was_open` is true if the group has served clients.
    GroupLeads { group: GroupId, was_open: bool },
    /// An operator founds the group again, because the strong keys have lost their majority.
    GroupWanted(Group),
    /// A key has got several values. This node is its first living owner.
    Conflict { key: Key, siblings: usize },
}

/// The routing snapshot of the shards: immutable, replaced as a whole.
#[derive(Debug)]
pub struct Picture {
    /// This node.
    pub me: NodeId,
    /// The cluster that it belongs to.
    pub cluster: ClusterId,
    /// The key that contexts are sealed with.
    pub secret: ContextSecret,
    /// The configuration that the cluster agreed on.
    pub config: ClusterConfig,
    /// The owners of all keys.
    pub rings: Arc<Rings>,
    /// Members that are known to be dead or gone.
    pub down: SortedSet<NodeId>,
    /// Members that have left for good, with the stores that they had. Other nodes hold all data of those stores.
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
    /// Its name.
    pub node: NodeId,
    /// The address at which other nodes reach it.
    pub address: Address,
    /// The operator's settings.
    pub config: Config,
    /// Addresses of possible members. The node's own address is skipped.
    pub seeds: Vec<Address>,
    /// The time of day, from which the clock of its events begins.
    pub wall: WallTime,
}
