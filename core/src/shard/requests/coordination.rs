//! The state of one request that this node coordinates or has forwarded. It sends nothing.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::quorum::{Reach, Requirements, Round, RoundKind};
use super::retry::Retry;
use crate::causality::{ClientContext, Content, Dot, FreshDot, GcWatermark, SiblingSet, Timestamp, VersionVector};
use crate::change::Changed;
use crate::config::Replication;
use crate::error::{FallbackNode, RequestError};
use crate::event::{EventId, OperationKind};
use crate::id::{NodeId, RequestId, Token};
use crate::lease::Lease;
use crate::limits;
use crate::planted::{Planted, planted};
use crate::request::{Operation, Quorum, Request};
use crate::sorted::SortedMap;
use crate::time::{Time, WallTime};

/// The largest difference between the deadlines of combined requests, which all end with the first one.
const DEADLINES_WITHIN: Duration = Duration::from_millis(250);

/// The recipient of the reply.
#[derive(Clone, Debug)]
pub(super) enum Origin {
    /// A client of this node.
    Client(Token),
    /// Another node, which forwarded its client's request.
    Peer { node: NodeId, request: RequestId, hops: u8 },
}

/// An in-flight request.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Coordination {
    pub(super) id: RequestId,
    pub(super) origin: Origin,
    pub(super) lease: Lease,
    pub(super) request: Request,
    pub(super) reach: Reach,
    /// The trace event that all work for the request is attributed to.
    pub(super) cause: Option<EventId>,
    /// The time at which it ends, with or without a reply.
    pub(super) deadline: Time,
    /// The time at which its timer fires.
    pub(super) due: Time,
    pub(super) stage: Stage,
    /// The client's decoded context.
    pub(super) context: Option<ClientContext>,
    /// Set if an owner has sealed the write's first dot. The second dot then replaces the first one and everything that
    /// it replaced.
    pub(super) replacing: Option<VersionVector>,
    /// Set if the write has had to renew its lease after its read.
    pub(super) before_renewal: Option<Box<BeforeRenewal>>,
    /// Set from when the write is proposed until it is accepted or widened.
    pub(super) proposal: Option<Box<Proposal>>,
    /// True if the write replaces more than its proposal did.
    pub(super) is_widened: bool,
    /// True if the other owners did not respond to its proposal in time.
    pub(super) has_late_owners: bool,
    /// The value bytes in the request and in the responses received.
    pub(super) value_bytes: u64,
    /// True if its expiry time was set while no other member could be asked for the time.
    pub(super) has_unchecked_expiry: bool,
    /// True if a replica rejected it for lack of space.
    pub(super) disk_full: bool,
    /// True once some node may have stored the write.
    pub(super) may_be_stored: bool,
    pub(super) confirmation: Confirmation,
    /// True once it has requested a read of the owners in all regions.
    pub(super) has_background_read: bool,
    /// The fallbacks that responded to the read before a write.
    pub(super) read_fallbacks: Vec<FallbackNode>,
    /// The changes that share the rounds of this one, or the puts that will replace it.
    pub(super) combined: Vec<CombinedWrite>,
    /// The puts that this one has replaced before they were stored.
    pub(super) overwritten: Vec<Overwritten>,
    /// The result of this change and of each combined one, once they are applied.
    pub(super) applied: Vec<Result<AppliedChange, RequestError>>,
    /// The dots of the versions that they wrote.
    pub(super) written: Vec<Dot>,
}

/// The state of a write's read of all owners.
#[derive(Clone, Debug)]
pub(super) enum Confirmation {
    NotTried,
    /// In progress, with the result of the preceding read, and a time that all clocks had passed when it began.
    Reading(Option<Box<SiblingSet>>, WallTime),
    /// All owners have responded after this time.
    Complete(WallTime),
    Failed,
}

/// A change or put that another request coordinates.
#[derive(Clone, Debug)]
pub(super) struct CombinedWrite {
    pub(super) origin: Origin,
    pub(super) lease: Lease,
    pub(super) request: Request,
    pub(super) cause: Option<EventId>,
}

/// A put that waits for the quorum of the one that has replaced it, with its client's view of the key.
#[derive(Clone, Debug)]
pub(super) struct Overwritten {
    pub(super) origin: Origin,
    pub(super) cause: Option<EventId>,
    pub(super) set: SiblingSet,
    pub(super) context: String,
}

/// The kinds of request that can share their rounds with others of the same kind.
#[derive(PartialEq)]
enum Combinable {
    Change,
    Put,
    /// Its read needs more owners than that of a permanent put.
    PutWithTtl,
}

impl Combinable {
    fn of(request: &Request) -> Option<Self> {
        match &request.operation {
            // A change that replaces the key needs a stricter read than the others.
            Operation::Change { change, .. } if !change.replace && change.whole().is_none() => Some(Self::Change),
            // A context says what its put replaces, and an idempotency key must be looked up first.
            Operation::Write { value, context: None, request_key: None, .. } => match value {
                Content::Value(_) => Some(Self::Put),
                Content::Until(..) => Some(Self::PutWithTtl),
                Content::Deleted | Content::Ended(_) | Content::Part(_) => None,
            },
            Operation::Get | Operation::Change { .. } | Operation::Write { .. } => None,
        }
    }
}

/// A client's view of a key just after its change.
#[derive(Clone, Debug, Default)]
pub(super) struct AppliedChange {
    pub(super) set: SiblingSet,
    pub(super) context: String,
    pub(super) changed: Changed,
}

/// The stage of a request, which determines what it is waiting for.
#[derive(Clone, Debug)]
pub(super) enum Stage {
    /// Waiting for the clock check that precedes converting a TTL to an expiry time.
    CheckingClock,
    /// Waiting in its key's write queue.
    Queued,
    /// Waiting for the node that it was forwarded to.
    Forwarded(Box<Forwarded>),
    /// Waiting for replicas to respond to a read, or to the read before a write.
    Reading(Box<Round>),
    /// Waiting for confirmations that the clients of the write still wait.
    Renewing(Box<Renewing>),
    /// Waiting for a lease of dots.
    Leasing { seen: Option<SiblingSet> },
    /// Waiting for replicas to acknowledge the write.
    Writing { round: Box<Round>, write: Box<Write> },
    /// Finished.
    Finished,
}

/// A write whose dot has been minted.
#[derive(Clone, Debug)]
pub(super) struct Write {
    /// The set that the coordinator stores and sends to the other replicas.
    pub(super) set: SiblingSet,
    /// The dot.
    pub(super) fresh: Dot,
    /// The context returned to the writer: its own version and all superseded ones, but not the other siblings.
    pub(super) seen: VersionVector,
    /// True if the write already existed under its idempotency key, so nothing was minted.
    pub(super) is_retry: bool,
}

/// A write that was minted without a read, and that other owners may have accepted.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub(super) fresh: FreshDot,
    pub(super) write: Box<Write>,
    /// The context of the coordinator's replica at the time.
    pub(super) replaces: VersionVector,
    /// The layout version that served reads at the time.
    pub(super) read_version: u64,
    pub(super) proposed_at: Time,
    /// The owners that could neither store it nor return a synced replica.
    pub(super) rejected_by: Vec<NodeId>,
}

/// The state of a write that waits for the renewal of its leases.
#[derive(Clone, Debug)]
pub(super) struct Renewing {
    /// The result of its read.
    pub(super) seen: Option<SiblingSet>,
    pub(super) due: Time,
}

/// The moment as of which a renewed write takes effect. A renewal proves only that the client was waiting when it was
/// requested: whatever has been written since may be that client's next write.
#[derive(Clone, Debug)]
pub(super) struct BeforeRenewal {
    /// The context of the local replica.
    pub(super) held: VersionVector,
    /// The local replica, merged with the result of the write's read.
    pub(super) state: SiblingSet,
    /// The timestamp of that moment, or of the last version that the write has added since.
    pub(super) timestamp: Timestamp,
    /// The time by which expiry is judged.
    pub(super) time: WallTime,
    pub(super) removable: Removable,
}

/// What the owners have agreed may be removed from a key. That holds only for a state from after their agreement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Removable {
    pub(super) watermark: GcWatermark,
    pub(super) horizon: WallTime,
    /// The time up to which all regions have confirmed the key's expired data.
    pub(super) confirmed: Option<WallTime>,
}

/// The state of a forwarded request.
#[derive(Clone, Debug)]
pub(super) struct Forwarded {
    /// Nodes that may still respond.
    pub(super) awaiting: Vec<NodeId>,
    /// All nodes that it was forwarded to, with the time of the first attempt.
    pub(super) tried: SortedMap<NodeId, Time>,
    /// The time at which to hedge to another owner; `None` after hedging, or if hedging is unsafe.
    pub(super) hedge_at: Option<Time>,
    pub(super) retry: Retry,
    /// The error from one node, held back while another may still succeed.
    pub(super) deferred_error: Option<RequestError>,
    pub(super) purpose: Purpose,
}

/// Why a request was forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// This node cannot coordinate it.
    Ownership,
    /// Another owner orders the changes of its key. None has held its lease, so it has not taken effect.
    OrderWithheld,
    /// That owner has got the lease.
    OrderGranted,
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
        lease: Lease,
        request: Request,
        cause: Option<EventId>,
        deadline: Time,
    ) -> Self {
        Self {
            id,
            origin,
            lease,
            value_bytes: request.value_bytes(),
            request,
            reach: Reach::Local,
            context: None,
            cause,
            deadline,
            due: deadline,
            stage: Stage::Queued,
            replacing: None,
            before_renewal: None,
            proposal: None,
            is_widened: false,
            has_late_owners: false,
            has_unchecked_expiry: false,
            disk_full: false,
            may_be_stored: false,
            confirmation: Confirmation::NotTried,
            has_background_read: false,
            read_fallbacks: Vec::new(),
            combined: Vec::new(),
            overwritten: Vec::new(),
            applied: Vec::new(),
            written: Vec::new(),
        }
    }

    /// Returns true if a waiting request can share the rounds of this one.
    pub(super) fn can_combine(&self, other: &Self) -> bool {
        let kind = Combinable::of(&self.request);
        let has_same_kind = kind.is_some() && kind == Combinable::of(&other.request);
        // One round acknowledges them all, so it must give each the quorum that it has requested.
        let quorum = |one: &Self| (one.request.quorum, one.request.primaries, one.request.sloppy, one.reach);
        let deadline_gap = self.deadline.max(other.deadline).since(self.deadline.min(other.deadline));
        // Only the first request's clock check is run.
        let has_same_clock_check = self.has_unchecked_expiry == other.has_unchecked_expiry;
        has_same_kind && quorum(self) == quorum(other) && deadline_gap <= DEADLINES_WITHIN && has_same_clock_check
    }

    /// Returns the request's quorum: the client's choice, or else the cluster default.
    pub(super) fn requirements(&self) -> Requirements {
        let is_read = self.request.kind() == OperationKind::Get;
        let votes = self.request.quorum.map(|quorum| match quorum {
            Quorum::Count(count) => count,
            Quorum::All => limits::REPLICATION_MAX,
        });
        let primaries = match self.request.primaries {
            Some(chosen) => chosen,
            // A read of all owners must find every acknowledged change, so hints alone are not enough.
            None if self.request.change().is_some() => 1,
            None => 0,
        };
        Requirements {
            votes,
            primaries,
            kind: if is_read { RoundKind::Read } else { RoundKind::Write },
            sloppy: self.request.sloppy,
        }
    }

    /// Returns the quorum for the read before a write, which finds the versions to replace.
    /// A version that this read misses survives as a sibling.
    pub(super) fn pre_read_requirements(&self, replication: Replication, bugs: Planted) -> Requirements {
        let votes = replication.r.get();
        let requirements = Requirements {
            votes: Some(votes),
            primaries: 0,
            kind: RoundKind::ReadBeforeWrite,
            sloppy: self.request.sloppy,
        };
        planted!(bugs, EmptyFallbackVotes, return requirements);
        match &self.request.operation {
            // The context says what to replace.
            _ if self.context.is_some() => requirements,
            // A sibling next to a permanent value is harmless, so one owner is enough.
            Operation::Write { value: Content::Value(_), .. } => Requirements { primaries: 1, ..requirements },
            // A change merges with what it misses, so it needs no more responses to read than to write.
            Operation::Change { change, .. } if !change.replace && change.whole().is_none() => {
                let required = self.requirements().votes.unwrap_or(votes);
                Requirements { votes: Some(votes.min(required)), primaries: 1, ..requirements }
            }
            // A missed version would outlive a delete, a value with a TTL or the copy of a whole key. So these need a
            // read quorum of owners, as a `404` does.
            _ => Requirements { primaries: votes, sloppy: false, ..requirements },
        }
    }

    /// Returns the smaller quorum for which the read before a write settles, if too few nodes respond. A client that
    /// accepts `w` copies has chosen availability. Only a delete without a context still needs R, because it would
    /// otherwise succeed and leave the value.
    pub(super) fn reduced_pre_read(&self, usual: Requirements) -> Option<Requirements> {
        let w = self.requirements().votes?;
        let is_blind_delete = self.request.kind() == OperationKind::Delete && self.context.is_none();
        let is_smaller = Some(w) < usual.votes;
        if usual.kind != RoundKind::ReadBeforeWrite || is_blind_delete || !is_smaller {
            return None;
        }
        Some(Requirements { votes: Some(w), primaries: usual.primaries.min(w), ..usual })
    }

    pub(super) const fn round(&mut self) -> Option<&mut Round> {
        match &mut self.stage {
            Stage::Reading(round) | Stage::Writing { round, .. } => Some(round),
            Stage::CheckingClock
            | Stage::Queued
            | Stage::Forwarded(_)
            | Stage::Renewing(_)
            | Stage::Leasing { .. }
            | Stage::Finished => None,
        }
    }

    /// Returns true if the request only waits for late responses.
    pub(super) const fn is_replied(&self) -> bool {
        match &self.stage {
            Stage::Reading(round) | Stage::Writing { round, .. } => round.replied,
            Stage::CheckingClock
            | Stage::Queued
            | Stage::Forwarded(_)
            | Stage::Renewing(_)
            | Stage::Leasing { .. }
            | Stage::Finished => false,
        }
    }
}
