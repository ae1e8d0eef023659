//! Writes without a context in one round trip. The coordinator mints the write against its own replica and *proposes*
//! it to the other owners. An owner accepts and stores it only if it holds nothing that the write does not replace. It
//! and the coordinator are then a read quorum that agrees, so a read before the write would have changed nothing.
//!
//! Any other owner returns its replica. That is a read quorum too, so the coordinator *widens* the write to replace
//! those versions, and replicates it as usual. The write keeps its dot: the third owner may have accepted it, and a
//! client may already have deleted it there.
//!
//! **Two widened writes never replace each other**, which would lose both:
//!
//! * The coordinator does not store a proposal before it is decided, so one that no owner accepted is invisible.
//! * An owner accepts no proposal for a key while one of its own is undecided. The coordinator and an acceptor are a
//!   majority of at most three owners, so of two accepted proposals, one has replaced the other from the start.
//!   That does not hold across regions, so a cluster with several makes no proposals.
//! * A coordinator that finds its own dot in a response knows that it was accepted, and does not widen it.
//! * The argument needs owners that remember what they accepted. After a restart or the repair of a corrupt object, an
//!   owner neither makes nor accepts proposals until the earlier ones are too old to be widened.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::coordination::{Proposal, Stage, Write};
use super::coordinator::Coordinator;
use super::mint::{MintError, Minted};
use super::quorum::Reach;
use crate::causality::SiblingSet;
use crate::event::EventKind;
use crate::id::NodeId;
use crate::limits;
use crate::message::{Rejection, ReplicaResponse};
use crate::planted::planted;
use crate::request::Operation;
use crate::shard::store::rows;
use crate::storage::Storage;

impl<S: Storage> Coordinator<'_, S> {
    /// Starts a write that has reached the head of its key's queue.
    pub(super) fn begin_queued_write(&mut self) {
        let proposal = if self.may_propose() { self.mint_proposal() } else { None };
        match proposal {
            Some(proposal) => {
                let write = proposal.write.clone();
                self.operation.proposal = Some(Box::new(proposal));
                self.replicate(write);
            }
            None => self.begin_reading(),
        }
    }

    fn may_propose(&self) -> bool {
        self.context.start.config.optimistic_writes
            && self.can_be_proposed()
            && self.is_any_pair_a_quorum()
            && self.is_replica_trusted()
    }

    /// Returns true if this node and any other owner form a read quorum and a majority, and all owners are up.
    fn is_any_pair_a_quorum(&self) -> bool {
        let rings = &self.routing.rings;
        let owners = rings.ring().preference_list(self.position()).primaries();
        // Two regions could each accept a proposal, and widen it over the other.
        let is_only_region = !rings.layout().has_several_regions();
        planted!(self.context.bugs(), ProposeAcrossRegions, is_only_region = true);
        let is_local = is_only_region && self.operation.reach == Reach::Local;
        // The two must find what a read before the write would have found.
        let is_read_quorum = rings.replication().r.get() == 2;
        // Any two such pairs must share an owner, which orders their proposals.
        let is_majority = (2..=3).contains(&owners.len());
        // A proposal cannot go to a fallback, which knows nothing of the key.
        let are_all_up = || owners.iter().all(|owner| !self.routing.down.contains(owner));
        is_local && is_read_quorum && is_majority && are_all_up()
    }

    /// Returns true if the local replica can stand for one vote of a read, and remembers the proposals it has accepted.
    fn is_replica_trusted(&self) -> bool {
        let slice = self.position().slice();
        let is_synced = self.context.is_synced_under(slice, self.routing.rings.reads_under(slice));
        is_synced && self.context.accepts_proposals(slice)
    }

    /// Returns true if the write may take effect at once, and be widened later.
    fn can_be_proposed(&self) -> bool {
        let Operation::Write { request_key, context, .. } = &self.operation.request.operation else { return false };
        // The deduplication of retries relies on a write never changing what it replaces, and a context fixes that too.
        if request_key.is_some() || context.is_some() {
            return false;
        }
        // A widened proposal keeps its one dot, but combined puts need one each.
        if !self.operation.combined.is_empty() {
            return false;
        }
        // The clock and the leases are otherwise checked after the read, which a proposal skips.
        if self.operation.has_unchecked_expiry || !self.holds_leases() {
            return false;
        }
        // The scope of a tombstone depends on what it replaces, which is not known yet.
        !self.writes_scoped_tombstone()
    }

    /// Returns true while the round is that of an undecided proposal.
    pub(super) const fn is_proposing(&self) -> bool {
        self.operation.proposal.is_some() && matches!(self.operation.stage, Stage::Writing { .. })
    }

    /// Returns true if the response to the client may wait for this node's fsync, which should then not have to wait
    /// for that of an acceptor.
    pub(super) fn awaits_own_vote(&self) -> bool {
        let owners = self.routing.rings.ring().preference_list(self.position()).primaries().len();
        let requirements = self.operation.requirements();
        let votes = requirements.votes_under(self.routing.rings.replication());
        !self.is_busy || usize::from(votes.max(requirements.primaries)) >= owners
    }

    /// Handles a response to an undecided proposal.
    pub(super) fn on_proposal_response(&mut self, from: &NodeId, result: Result<ReplicaResponse, Rejection>) {
        let Some(round) = self.operation.round() else { return };
        if !round.includes(from) {
            return;
        }
        let peers = round.waiting(self.view).count().saturating_sub(1);
        match result {
            Ok(response @ (ReplicaResponse::Accepted | ReplicaResponse::Written)) => {
                if response == ReplicaResponse::Accepted {
                    self.note_read_latency(from);
                }
                let Some(proposal) = self.end_proposal() else { return };
                self.note_minted(proposal.fresh.dot(), proposal.replaces, None);
                // Now that it is decided, this node stores it too.
                let mut missing = proposal.rejected_by;
                missing.push(self.routing.me.clone());
                self.send_requests(missing);
                self.on_response(from, Ok(response));
            }
            // That replica and the local one are a read quorum, so the write can be widened.
            Ok(ReplicaResponse::Holds { set, synced: true }) => self.begin_writing(Some(set)),
            // It is no vote for a read. If no other owner is left to decide, the write falls back to an ordinary read.
            Ok(ReplicaResponse::Holds { synced: false, .. }) | Err(_) => {
                let Some(proposal) = &mut self.operation.proposal else { return };
                if !proposal.rejected_by.contains(from) {
                    proposal.rejected_by.push(from.clone());
                }
                if proposal.rejected_by.len() >= peers {
                    self.begin_reading();
                }
            }
        }
    }

    /// Mints the write against the local replica. Returns `None`, with no dot issued, if it needs a read first.
    fn mint_proposal(&mut self) -> Option<Proposal> {
        let mut set = self.context.load(&self.operation.request.key).ok()?;
        // Replacing a counter takes a reset of the increments that a read quorum holds.
        if set.has_parts() {
            return None;
        }
        self.context.notice_unstored();
        self.context.prune_idempotency_keys(&mut set);
        let replaces = set.context().clone();
        let fresh = self.next_dot(&set, &replaces).ok()?;
        let version = self.new_version(&set, &replaces);
        set.update(&replaces, fresh, version).ok()?;
        let key = &self.operation.request.key;
        let dot = fresh.dot();
        self.context.note_proposed(key, dot, set.context().clone());
        self.context.effects.event(|| EventKind::Proposed { key: key.clone(), dot, replaces: replaces.clone() });
        let write = Box::new(Write { seen: set.context().clone(), set, fresh: dot, is_retry: false });
        let read_version = self.routing.rings.reads_under(self.position().slice());
        Some(Proposal {
            fresh,
            write,
            replaces,
            read_version,
            proposed_at: self.context.effects.now,
            rejected_by: Vec::new(),
        })
    }

    /// Decides a proposal that must not be widened, given the result of a read quorum. Returns `None` if it may be.
    pub(super) fn decide_unwidened(&mut self, read: &SiblingSet) -> Option<Result<Minted, MintError>> {
        let proposal = self.operation.proposal.as_ref()?;
        let slice = self.position().slice();
        let dot = proposal.fresh.dot();
        // Below the GC watermark, a context covers dots that no owner has ever held, so it proves no acceptance.
        let is_below_watermark = self.context.watermark(slice).covers(dot);
        if is_below_watermark && !read.contains(dot) {
            return Some(Err(self.unknown_outcome().into()));
        }
        // Later writes may have seen an accepted proposal. Widening it over them would make them replace each other.
        let is_accepted = read.context().covers(dot);
        if !is_accepted {
            // The majorities of different layouts need not intersect.
            let has_same_layout = proposal.read_version == self.routing.rings.reads_under(slice);
            // An owner that has restarted, and forgotten what it accepted, abstains only for a limited time.
            let is_recent = self.context.effects.now <= proposal.proposed_at + limits::PROPOSAL_AGE_MAX;
            if has_same_layout && is_recent {
                return None;
            }
            // Acknowledging it as it is would leave a version that a write without a context promises to replace.
            let misses_version = read.live().any(|(dot, _)| !proposal.replaces.covers(dot));
            if misses_version {
                return Some(Err(self.unknown_outcome().into()));
            }
        }
        let proposal = self.end_proposal()?;
        self.note_minted(proposal.fresh.dot(), proposal.replaces, None);
        Some(Ok(Minted::Write(proposal.write)))
    }

    /// Replicates a widened write again, as superseded, if an owner rejected it without learning what it replaces or
    /// the counter resets that it adds. That owner has only seen the proposal, which a client has replaced since.
    /// Returns false if there is no need to.
    pub(super) fn complete_widening(&mut self, held: &SiblingSet) -> bool {
        let Stage::Writing { round, write } = &self.operation.stage else { return false };
        if !self.operation.is_widened || round.replied {
            return false;
        }
        let is_replaced = |dot| write.seen.covers(dot) && !write.set.contains(dot);
        // If such an owner counted towards the quorum, a later read could return a version that the write replaced.
        let lacks_history = !held.context().descends(write.set.context());
        let holds_replaced_version = || held.live().any(|(dot, _)| is_replaced(dot));
        if !lacks_history && !holds_replaced_version() {
            return false;
        }
        let mut set = write.set.clone();
        let fresh = write.fresh;
        let seen = write.seen.clone();
        if rows::merge(&mut set, held).is_ok() {
            self.replicate(Box::new(Write { set, fresh, seen, is_retry: true }));
        }
        true
    }

    /// Ends the proposal, if there is one. The caller stores the write next, or else its dot counts as forgotten.
    pub(super) fn end_proposal(&mut self) -> Option<Box<Proposal>> {
        let proposal = self.operation.proposal.take()?;
        self.context.note_decided(&self.operation.request.key, proposal.fresh.dot());
        Some(proposal)
    }
}
