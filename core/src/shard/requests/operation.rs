//! The state of one request that this node coordinates or has handed on. It sends nothing.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::quorum::{Needs, Question, Round};
use super::retry::Retry;
use crate::causality::{ClientContext, Content, Dot, SiblingSet, VersionVector};
use crate::config::Replication;
use crate::error::{RequestError, StandIn};
use crate::event::{EventId, OperationKind};
use crate::id::{NodeId, RequestId, Token};
use crate::request::{Operation, Quorum, Request};
use crate::sorted::SortedMap;
use crate::time::Time;

/// The receiver of the answer.
#[derive(Clone, Debug)]
pub(super) enum Origin {
    /// A client of this node.
    Client(Token),
    /// Another node, which handed its client's request on.
    Peer { node: NodeId, request: RequestId, hops: u8 },
}

/// A request under way.
#[derive(Clone, Debug)]
pub(super) struct Coordination {
    pub(super) id: RequestId,
    pub(super) origin: Origin,
    pub(super) request: Request,
    /// The event that caused everything that is done for it.
    pub(super) cause: Option<EventId>,
    /// The time at which it ends, answered or not.
    pub(super) deadline: Time,
    /// The time of its timer.
    pub(super) due: Time,
    pub(super) stage: Stage,
    /// The versions that the client's context stands for.
    pub(super) context: Option<ClientContext>,
    /// For a write whose first dot was sealed by an owner: the second one replaces what the first one replaced, and the first
    /// one itself.
    pub(super) replacing: Option<VersionVector>,
    /// Bytes of values that it has brought and been answered.
    pub(super) value_bytes: u64,
    /// True if a replica had no room for it.
    pub(super) disk_full: bool,
    /// The fallbacks that answered the read before a write.
    pub(super) read_stand_ins: Vec<StandIn>,
}

/// The thing that a request waits for.
#[derive(Clone, Debug)]
pub(super) enum Stage {
    /// A comparison of this node's clock with those of other members, before a TTL becomes an expiry time.
    CheckingClock,
    /// Its turn at the key.
    Queued,
    /// The answer of a node that it was handed to.
    Forwarded(Box<Forwarded>),
    /// Answers of replicas to a read, or to the read before a write.
    Reading(Box<Round>),
    /// Dots that may be issued.
    Leasing { seen: Option<SiblingSet> },
    /// Acknowledgements of replicas.
    Writing { round: Box<Round>, write: Box<Write> },
    /// Nothing: it has ended.
    Over,
}

/// A write that has its dot.
#[derive(Clone, Debug)]
pub(super) struct Write {
    /// The set that the coordinator stores and asks the others to merge.
    pub(super) set: SiblingSet,
    /// The dot.
    pub(super) fresh: Dot,
    /// The versions that the writer has seen once it is answered: its own and all superseded ones, not the other siblings.
    pub(super) seen: VersionVector,
    /// True if the write was there already, under the name that its client gave it. Then nothing was minted.
    pub(super) again: bool,
}

/// The state of a request that was handed on.
#[derive(Clone, Debug)]
pub(super) struct Forwarded {
    /// Nodes that may still answer.
    pub(super) to: Vec<NodeId>,
    /// All nodes that it was handed to, each with the time of the first try.
    pub(super) tried: SortedMap<NodeId, Time>,
    /// The time at which it is handed to another owner too; `None` once it was, or if it must not be.
    pub(super) hedge_at: Option<Time>,
    pub(super) retry: Retry,
    /// The error of a node that could not do it, while another one still may.
    pub(super) failed: Option<RequestError>,
}

impl Forwarded {
    pub(super) fn due(&self) -> Time {
        self.retry.at.min(self.hedge_at.unwrap_or(self.retry.at))
    }
}

impl Coordination {
    pub(super) fn new(
        id: RequestId,
        origin: Origin,
        request: Request,
        context: Option<ClientContext>,
        cause: Option<EventId>,
        deadline: Time,
    ) -> Self {
        let value_bytes = request.value_bytes();
        let (due, stage, replacing, disk_full) = (deadline, Stage::Queued, None, false);
        let read_stand_ins = Vec::new();
        Self {
            id,
            origin,
            request,
            context,
            cause,
            deadline,
            due,
            stage,
            replacing,
            value_bytes,
            disk_full,
            read_stand_ins,
        }
    }

    /// The quorum of its answer: what the client asked for, else the cluster's default.
    pub(super) fn needs(&self, replication: Replication) -> Needs {
        let is_read = self.request.kind() == OperationKind::Get;
        let default = if is_read { replication.r } else { replication.w };
        let votes = match self.request.quorum {
            None => default.get(),
            Some(Quorum::Count(count)) => count,
            Some(Quorum::All) => replication.n.get(),
        };
        Needs {
            votes,
            primaries: self.request.primaries.unwrap_or(0),
            question: if is_read { Question::Read } else { Question::Write },
            sloppy: self.request.sloppy,
        }
    }

    /// The quorum of the read before a write, which finds the versions that the write replaces.
    ///
    /// A version that this read misses stays as a sibling. Beside a new value that is harmless, so one owner is enough. It
    /// would outlive a deletion or a value with a TTL, so these need a read quorum of owners, as a `404` does.
    pub(super) fn needs_to_write(&self, replication: Replication, planted: bool) -> Needs {
        let votes = replication.r.get();
        let needs = Needs { votes, primaries: 0, question: Question::ReadToWrite, sloppy: self.request.sloppy };
        match &self.request.operation {
            _ if self.context.is_some() || planted => needs,
            Operation::Write { value: Content::Value(_), .. } => Needs { primaries: 1, ..needs },
            _ => Needs { primaries: votes, sloppy: false, ..needs },
        }
    }

    pub(super) const fn round(&mut self) -> Option<&mut Round> {
        match &mut self.stage {
            Stage::Reading(round) | Stage::Writing { round, .. } => Some(round),
            Stage::CheckingClock | Stage::Queued | Stage::Forwarded(_) | Stage::Leasing { .. } | Stage::Over => None,
        }
    }

    /// True if it waits for nothing but late answers.
    pub(super) const fn is_replied(&self) -> bool {
        match &self.stage {
            Stage::Reading(round) | Stage::Writing { round, .. } => round.replied,
            Stage::CheckingClock | Stage::Queued | Stage::Forwarded(_) | Stage::Leasing { .. } | Stage::Over => false,
        }
    }
}
