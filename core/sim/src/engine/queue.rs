//! The future events that the queue holds.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quorate_core::event::{EventId, LossReason, MessageKind};
use quorate_core::id::{Key, Token};
use quorate_core::storage::Seq;
use quorate_core::time::Time;
use quorate_core::transaction::Evaluated;

use crate::clients::{
    ClientCall, ClientReply, ClientRequest, PageReply, PageRequest, StrongArrival, StrongInFlight, StrongReplyInFlight,
};
use crate::world::{HostIndex, Part};

/// A future event. Large payloads are shared between clones of a simulation.
#[derive(Clone, Debug)]
pub(super) enum Item {
    /// A message arrives, or its loss takes effect.
    Message(Arc<Flight>),
    /// A client's request arrives at a node.
    Request(Arc<ClientRequest>),
    /// A reply arrives at a client.
    Reply(Arc<ClientReply>),
    /// The background workload with this number sends its next request.
    WorkloadDriver(u64),
    /// A client retries on the next node.
    Retry(Arc<ClientCall>, usize),
    /// A client stops waiting for the response to an attempt, if it still does.
    GiveUp(Token),
    /// A request for strong keys arrives at a node.
    Strong(Arc<StrongArrival>),
    /// A reply about strong keys arrives at a client.
    StrongResponse(Arc<StrongReplyInFlight>),
    /// A client retries a request for strong keys on the next node.
    StrongRetry(Arc<StrongInFlight>, HostIndex),
    /// A request for a page of keys arrives at a node.
    List(Arc<PageRequest>),
    /// A page of keys arrives at a client.
    Listed(Arc<PageReply>),
    /// The consumer of the change feed with this index sends its next request.
    Follow(usize),
    /// An fsync completes.
    Durable { host: HostIndex, boot: u64, part: Part, upto: Seq },
    /// An evaluation of programs completes.
    Evaluated { host: HostIndex, boot: u64, result: Arc<Evaluated> },
    /// The registry responds.
    LookedUp { host: HostIndex, boot: u64 },
    /// A timer of a state machine fires.
    Wake { host: HostIndex, boot: u64, part: Part, at: Time },
    /// A graceful shutdown completes.
    End { host: HostIndex, boot: u64 },
    /// The supervisor restarts a failed process.
    Supervise { host: HostIndex, boot: u64 },
    /// A delayed input of a slow process.
    Late(Box<Self>),
}

/// An in-flight message.
#[derive(Clone, Debug)]
pub(super) struct Flight {
    pub(super) id: u64,
    pub(super) from: HostIndex,
    pub(super) to: HostIndex,
    pub(super) bytes: Vec<u8>,
    pub(super) cause: Option<EventId>,
    pub(super) kind: MessageKind,
    pub(super) key: Option<Key>,
    pub(super) sent_at: Time,
    pub(super) due_at: Time,
    pub(super) lost: Option<(Time, LossReason)>,
}
