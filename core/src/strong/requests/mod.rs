//! The requests in flight on this node, from its own clients and forwarded by other nodes, from arrival to response.
//! They use the local replica if there is one, but never change who is a member.
//!
//! ```text
//! routing  prefetch              accepts a request, and hands it to one of these or to the leader:
//!   proposals  corrupt_keys        writes
//!   programs  read_set  key_queues programs, and the writes that wait for their keys
//!   reads  read_index              linearizable and stale reads
//!   watches                        watches
//! pending  request               the table of requests, with their timeouts and retries
//! forwarded  idempotency_keys    what makes retries safe
//! leases                         drops the writes whose clients have given up
//! known_leader  bootstrap        where requests go, and whether they can be served yet
//! ```

mod bootstrap;
mod corrupt_keys;
mod forwarded;
mod idempotency_keys;
mod key_queues;
mod known_leader;
mod leases;
mod pending;
mod prefetch;
mod programs;
mod proposals;
mod read_index;
mod read_set;
mod reads;
mod request;
mod routing;
mod watches;

use alloc::collections::{BTreeMap, BTreeSet};

pub(super) use self::bootstrap::NotReady;
use self::idempotency_keys::IdempotencyKeys;
pub(super) use self::known_leader::KnownLeader;
use self::pending::Pending;
use self::prefetch::Admitted;
use self::programs::Programs;
pub(super) use self::proposals::{BUMP_MIN, advance_beyond};
use self::read_index::Reads;
use self::request::State;
pub(super) use self::request::{Caller, RequestNumber};
use self::watches::Watches;
use crate::id::{GroupId, NodeId};
use crate::lease::Renewals;
use crate::raft::Term;
use crate::strong::context::Context;
use crate::strong::replica::Replica;
use crate::time::Time;
use crate::transaction::{StrongKey, StrongQuery};

/// The requests in flight, and the leader that they wait for.
#[derive(Clone, Debug)]
pub(super) struct Requests {
    pub(super) pending: Pending,
    reads: Reads,
    watches: Watches,
    programs: Programs,
    renewals: Renewals,
    /// True if a write that waits for a renewal, or behind one, may be able to proceed.
    may_resume_renewing: bool,
    /// The writes that wait for a renewal, and keep later writes of their keys waiting.
    held_up: BTreeMap<RequestNumber, BTreeSet<StrongKey>>,
    admitted: Admitted,
    pub(super) leader: KnownLeader,
}

impl Requests {
    pub(super) fn new<S>(context: &mut Context<S>) -> Self {
        let keys = IdempotencyKeys::new(context.rng.u128());
        let reads = Reads::new(context.rng.u64() >> 1, context.bugs());
        let pending = Pending::new(
            context.rng.u64() >> 1,
            keys,
            context.config().request_timeout,
            &context.settings,
            context.bugs(),
        );
        Self {
            pending,
            reads,
            watches: Watches::default(),
            programs: Programs::default(),
            renewals: Renewals::default(),
            may_resume_renewing: false,
            held_up: BTreeMap::new(),
            admitted: Admitted::default(),
            leader: KnownLeader::default(),
        }
    }

    /// Returns the time at which there is something to dispatch or to time out.
    pub(super) fn next_due<S>(&self, context: &Context<S>, replica: Option<&Replica>) -> Option<Time> {
        let can_request_read_index = |replica: &Replica| {
            if replica.is_leader() {
                // A leader that cannot apply its no-op drops every round that it starts.
                replica.raft.has_committed_in_term() && replica.is_ready_leader()
            } else {
                self.leader.remote(context).is_some()
            }
        };
        let has_reads = self.reads.needs_request() && replica.is_some_and(can_request_read_index)
            || replica.is_some_and(|replica| self.reads.has_ready(replica.state_machine().state.applied.index));
        let is_due = self.pending.has_new()
            || self.may_resume_renewing
            || has_reads
            || self.watches.has_backlog()
            || self.programs.is_due();
        if is_due { Some(context.now()) } else { self.pending.next_timeout() }
    }

    /// Retries the renewals and forwarded requests that got no response in time. Returns false if none was forwarded.
    pub(super) fn retry_overdue(&mut self, now: Time) -> bool {
        self.retry_renewing();
        self.pending.retry_forwarded(|retry_at| now >= retry_at)
    }

    /// Returns whether requests are waiting because no leader is known.
    pub(super) const fn lacks_leader(&self) -> bool {
        self.leader.node().is_none() && self.pending.has_waiting()
    }

    /// Returns the named nodes and the flag `empty`, if this is a request to recover from quorum loss.
    pub(super) fn as_recovery(&self, number: RequestNumber) -> Option<(&[NodeId], bool)> {
        let StrongQuery::Recover { nodes, empty } = &self.pending.get(number)?.query else { return None };
        Some((nodes, *empty))
    }

    pub(super) fn note_recovering(&mut self, number: RequestNumber) {
        self.pending.set_state(number, State::Recovering);
    }

    /// Restarts the read index requests in flight.
    pub(super) fn restart_reads(&mut self, now: Time) {
        self.reads.cancel_stale(now, false, true);
    }

    /// Records a new leader. Requests that were forwarded to another node are retried.
    pub(super) fn note_leader(
        &mut self,
        now: Time,
        replica: Option<&Replica>,
        group: GroupId,
        term: Term,
        node: NodeId,
    ) {
        if self.leader.update(group, term, node) {
            self.redirect(now, replica);
            self.pending.resume_waiting();
        }
    }

    pub(super) fn forget_leader(&mut self, now: Time, replica: Option<&Replica>) {
        self.leader.forget();
        self.redirect(now, replica);
    }

    /// Forgets the term too, which a stale copy may have raised above the group's.
    pub(super) fn forget_leader_and_term(&mut self, now: Time) {
        self.leader = KnownLeader::default();
        self.redirect(now, None);
    }

    /// Retries everything that was sent to the previous leader.
    fn redirect(&mut self, now: Time, replica: Option<&Replica>) {
        self.pending.retry_forwarded(|_| true);
        self.reads.cancel_stale(now, replica.is_some_and(Replica::is_ready_leader), true);
    }

    /// Handles a report that `from` is not the leader and will never lead `term`; the next leader has a higher term.
    /// The report may arrive after the announcement that the node has since won an election.
    pub(super) fn on_not_leader(&mut self, now: Time, replica: Option<&Replica>, from: &NodeId, term: Term) {
        if self.leader.node() == Some(from) && term >= self.leader.term() {
            self.forget_leader(now, replica);
        }
    }

    /// Stops treating this node as the leader once it is not, also if its replica is gone. Otherwise requests would wait
    /// for it, and it would never look for another.
    pub(super) fn forget_lost_leadership<S>(&mut self, context: &Context<S>, replica: Option<&Replica>) {
        if self.leader.node() == Some(context.node()) && !replica.is_some_and(Replica::is_leader) {
            self.forget_leader(context.now(), replica);
        }
    }

    /// Records the leader that the local replica knows.
    pub(super) fn follow_replica<S>(&mut self, context: &Context<S>, replica: &Replica) {
        let (now, raft, leads) = (context.now(), &replica.raft, replica.is_ready_leader());
        if let Some(leader) = raft.leader().and_then(|leader| replica.node_of(leader))
            && (leads || leader != *context.node())
        {
            self.note_leader(now, Some(replica), replica.group(), raft.current_term(), leader);
        }
        if !leads {
            self.reads.cancel_stale(now, false, false);
        }
        self.follow_log(Some(replica));
    }
}
