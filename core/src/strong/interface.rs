//! The inputs, outputs and startup settings of the strong state machine.

use alloc::boxed::Box;

use crate::config::Config;
use crate::event::Event;
use crate::id::{ActorId, NodeId, Token};
use crate::message::Envelope;
use crate::node::{NodeEvent, ShardEvent};
use crate::storage::{Seq, StorageError};
use crate::transaction::{Evaluated, Evaluation, StrongReply, StrongRequest};

/// One input of [`super::Strong::step`].
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "most inputs are messages")]
pub enum Input {
    /// A message from a peer about the strong keys.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        envelope: Envelope,
    },
    /// A client request. It gets exactly one [`Output::Reply`].
    Request {
        /// An opaque value that is echoed in the reply.
        token: Token,
        /// The request.
        request: StrongRequest,
    },
    /// The client of a write has given up, or may have while this process was paused. The write is dropped unless it is
    /// in a leader's log already. It still gets its [`Output::Reply`].
    Abandoned {
        /// The token of the request.
        token: Token,
    },
    /// The timer of the last [`Output::Wake`] has fired, or no other input is waiting. The state machine flushes the
    /// requests that it has batched. Early or spurious timers are harmless.
    Timer,
    /// Every batch up to this one is durable.
    Durable {
        /// The last durable batch.
        upto: Seq,
    },
    /// An event that the control plane sends to all state machines.
    Control(ShardEvent),
    /// The process is shutting down, so leadership must be transferred. The response is [`Output::MayStop`].
    Stop,
    /// The result of an [`Output::Evaluate`].
    Evaluated(Evaluated),
}

/// One output of [`super::Strong::step`]. The runtime must execute outputs in order.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a message to a member. Delivery is best-effort.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        envelope: Envelope,
    },
    /// Respond to a client.
    Reply {
        /// The token of the request.
        token: Token,
        /// The response.
        reply: Box<StrongReply>,
    },
    /// Make every batch up to this one durable, then report it with [`Input::Durable`].
    Sync {
        /// The last batch.
        upto: Seq,
    },
    /// Deliver [`Input::Timer`] at this time. Replaces any earlier timer.
    Wake {
        /// The time.
        at: crate::time::Time,
    },
    /// An event for the control plane of this process.
    Control(NodeEvent),
    /// This node is not, or no longer, the leader, so the process may stop.
    MayStop,
    /// The store failed to persist state that this node must not lose. The process must stop.
    Failed(StorageError),
    /// An event for the trace.
    Event(Event),
    /// Run these programs, and pass the result to [`Input::Evaluated`]. If it is late or lost, they are rejected.
    Evaluate(Box<Evaluation>),
}

impl From<Event> for Output {
    fn from(event: Event) -> Self {
        Self::Event(event)
    }
}

/// The settings that the state machine starts with.
#[derive(Clone, Debug)]
pub struct Start {
    /// This node.
    pub node: NodeId,
    /// The actor of its store.
    pub actor: ActorId,
    /// The store's boot counter, which increases at every start.
    pub boot: u64,
    /// The operator's configuration.
    pub config: Config,
}
