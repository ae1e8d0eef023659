//! Drives rounds: sends a request to all replicas of a key in parallel, retries unresponsive ones, and handles the
//! responses. `outcome` builds the reply to the client.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use super::coordination::{Coordination, Stage, Write};
use super::coordinator::Coordinator;
use super::mint::{MintError, Minted};
use super::quorum::{QuorumState, Reach, Requirements, Round, RoundKind};
use super::retry::Retry;
use crate::causality::SiblingSet;
use crate::error::{FallbackNode, RequestError};
use crate::event::{EventKind, OperationKind};
use crate::id::NodeId;
use crate::layout::LayoutId;
use crate::limits;
use crate::message::{Rejection, ReplicaResponse, ShardMessage};
use crate::node::FromShard;
use crate::planted::planted;
use crate::request::Operation;
use crate::shard::load_queue::Waiter;
use crate::shard::replica::{ReplicaWrite, RequestHeader};
use crate::shard::task::Task;
use crate::sorted::SortedSet;
use crate::storage::{Storage, StorageError};
use crate::time::Time;

/// The initial retry interval for an unanswered request.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The time that an owner has to store a write before a fallback is used, if the quorum is not met yet. It is well
/// below what a user notices, and well above disk latency.
const FALLBACK_AFTER: Duration = Duration::from_millis(150);
/// Under load, one in this many reads still queries all owners and repairs stale ones.
const FULL_READ_EVERY: u8 = 8;
/// The retry delay after a request was rejected because of a layout mismatch.
const RETRY_SOON: Duration = Duration::from_millis(20);

impl<S: Storage> Coordinator<'_, S> {
    pub(super) fn begin_reading(&mut self) {
        let requirements = match self.operation.request.operation {
            Operation::Get => self.operation.requirements(),
            Operation::Write { .. } | Operation::Change { .. } => {
                self.end_renewals();
                self.operation.pre_read_requirements(self.view.replication(), self.context.bugs())
            }
        };
        self.begin_round(requirements, Stage::Reading);
    }

    /// Mints the write's dot, stores the write locally and replicates it to the other owners. `seen` is the result of
    /// the preceding read, if any.
    pub(super) fn begin_writing(&mut self, seen: Option<SiblingSet>) {
        if self.is_renewal_outdated() {
            self.end_renewals();
        }
        // Checked after the read, so that what it found was written before any client gave up.
        if !self.holds_leases() {
            return self.begin_renewing(seen);
        }
        let is_change = self.operation.request.change().is_some();
        let minted = if is_change { self.mint_changes(seen.as_ref()) } else { self.mint(seen.as_ref()) };
        match minted {
            Ok(Minted::Nothing) => {
                let success = self.build_success(SiblingSet::new(), String::new());
                self.end(Ok(success));
            }
            Ok(Minted::Write(write)) => {
                // If an owner rejects its dot, it is minted again on the current state.
                self.end_renewals();
                self.replicate(write);
            }
            Err(MintError::LeaseNeeded { slice, upto }) => {
                self.enter(Stage::Leasing { seen });
                if let Err(error) = self.context.lease(slice, upto) {
                    self.forward_or_fail(RequestError::Storage(error));
                }
            }
            Err(MintError::RunOutdated) => self.catch_up_with_run(seen),
            Err(MintError::ConfirmationNeeded) => self.begin_confirming(seen),
            Err(MintError::BackgroundReadNeeded) => {
                self.begin_background_read();
                self.begin_writing(seen);
            }
            Err(MintError::Failed(error)) => self.forward_or_fail(error),
        }
    }

    /// Ends a write that cannot get its dot. If the local disk is full or behind, another owner coordinates it instead.
    pub(super) fn forward_or_fail(&mut self, error: RequestError) {
        let is_rejected = match error {
            RequestError::Storage(StorageError::Full) => true,
            // The key is readable, so it was the write that the disk rejected.
            RequestError::Storage(StorageError::Io(_)) => self.context.peek(&self.operation.request.key).is_ok(),
            _ => false,
        };
        // Another coordinator would execute it a second time.
        let has_been_sent = self.operation.may_be_stored;
        if is_rejected && !has_been_sent && self.can_forward() {
            self.enter(Stage::Queued);
            return self.forward_with_combined();
        }
        self.end(Err(error));
    }

    pub(super) fn replicate(&mut self, write: Box<Write>) {
        self.operation.may_be_stored = true;
        let requirements = self.operation.requirements();
        planted!(
            self.context.bugs(),
            AcknowledgeEarly,
            requirements = Requirements {
                votes: Some(requirements.votes_under(self.view.replication()).saturating_sub(1).max(1)),
                ..requirements
            }
        );
        self.begin_round(requirements, |round| Stage::Writing { round, write });
    }

    pub(super) fn begin_round(&mut self, requirements: Requirements, stage: impl FnOnce(Box<Round>) -> Stage) {
        let round_id = self.context.next_request_id();
        let is_write = requirements.kind == RoundKind::Write;
        let hedge_delay = match (is_write, &self.operation.proposal) {
            (true, None) if !self.operation.has_late_owners => FALLBACK_AFTER,
            // A proposal is a read and a write. Between distant nodes, it must not be given up for taking as long.
            (true, Some(_)) => FALLBACK_AFTER + self.shared.replica_latency.hedge_delay().min(RETRY_INTERVAL),
            _ => self.shared.replica_latency.hedge_delay(),
        };
        let transfer_time = self.transfer_time();
        let retry = Retry::new(self.context.effects.now, RETRY_INTERVAL, transfer_time);
        let mut round = Round::new(round_id, requirements, hedge_delay + transfer_time, retry, self.view);
        // A reserve is counted for one set of owners, so a read in all regions cannot keep one.
        let may_keep_reserve = !is_write && self.operation.reach == Reach::Local;
        if may_keep_reserve && (self.is_busy || self.changes_large_row()) {
            self.shared.busy_reads = (self.shared.busy_reads + 1) % FULL_READ_EVERY;
            if self.shared.busy_reads != 0 {
                self.keep_reserve(&mut round);
            }
        }
        self.enter(stage(Box::new(round)));
        self.shared.rounds.insert(round_id, self.operation.id);
        self.send_round();
    }

    /// Returns true if the request changes a large set or map. Each replica that it reads costs an eighth of its time.
    fn changes_large_row(&self) -> bool {
        let request = &self.operation.request;
        request.change().is_some() && self.context.row_bytes(&request.key) >= limits::LARGE_CRDT_ROW_BYTES
    }

    /// Moves the request to its next stage. Late responses to the previous round are ignored from then on.
    pub(super) fn enter(&mut self, stage: Stage) {
        if let Some(round) = self.operation.round() {
            self.shared.rounds.remove(&round.id);
        }
        self.operation.stage = stage;
    }

    /// Sends the request to every member that has not responded. The round is evaluated in a later task, after this
    /// node's own response.
    fn send_round(&mut self) {
        let view = self.view;
        let Some(round) = self.operation.round() else { return };
        let round_id = round.id;
        let waiting = round.waiting(view).cloned().collect();
        self.send_requests(waiting);
        self.context.queue_task(Task::Advance(round_id));
    }

    /// Sends the round's request to `nodes`, serving this node last.
    pub(super) fn send_requests(&mut self, nodes: Vec<NodeId>) {
        let now = self.context.effects.now;
        self.context.effects.cause = self.operation.cause;
        let slice = self.position().slice();
        let trace = self.operation.request.trace;
        let layout = self.routing.rings.id;
        let is_proposing = self.is_proposing();
        let early = is_proposing && self.awaits_own_vote();
        let mut own = None;
        for node in nodes {
            // The coordinator stores a proposal only once it is decided, so one that no owner accepts stays invisible.
            if is_proposing && node == self.routing.me {
                continue;
            }
            let read_version = match self.operation.reach {
                Reach::Local => self.routing.rings.reads_under(slice),
                Reach::AllRegions => self.routing.rings.reads_under_at(&node, slice),
            };
            let Some(message) = self.operation.message_for(&node, layout, read_version, now) else { continue };
            let message = match message {
                ShardMessage::Write { request, layout, key, set, fresh } if is_proposing => {
                    ShardMessage::Propose { request, layout, under: read_version, key, set, fresh, early }
                }
                message => message,
            };
            if node == self.routing.me {
                own = Some(message);
            } else {
                self.context.send_for(trace, node, slice, message);
            }
        }
        self.reschedule();
        let from = &self.routing.me;
        let key = &self.operation.request.key;
        match own {
            Some(message @ ShardMessage::Read { .. })
                if matches!(self.operation.request.operation, Operation::Get)
                    && (self.context.loading.has_key(key) || !self.context.is_key_loaded(key)) =>
            {
                self.context.wait_for_rows(Waiter::Message { from: from.clone(), slice, message });
            }
            Some(ShardMessage::Write { request, layout, key, set, fresh }) => {
                let write = ReplicaWrite { key: &key, set: &set, fresh };
                self.context.serve_write(RequestHeader { from, request, layout }, write, self.local_set.take());
            }
            Some(ShardMessage::Read { request, layout, under: read_version, key }) => {
                self.context.serve_read(RequestHeader { from, request, layout }, read_version, &key);
            }
            _ => {}
        }
    }

    /// Handles a response to the current round from a replica or fallback, possibly this node.
    pub(super) fn on_response(&mut self, from: &NodeId, result: Result<ReplicaResponse, Rejection>) {
        if self.is_proposing() {
            return self.on_proposal_response(from, result);
        }
        let now = self.context.effects.now;
        let result = self.strip_stale_hints(from, result);
        let Some(round) = self.operation.round() else { return };
        round.expiry_check_time = self.context.expiry_clock();
        match result {
            Ok(ReplicaResponse::Holds { set, synced }) if !round.is_write() => {
                self.note_read_latency(from);
                if !self.record_read(from, set, synced) {
                    return self.end(Err(RequestError::Overloaded));
                }
            }
            Ok(ReplicaResponse::Written) if round.is_write() => {
                if !round.record_vote(from) {
                    return;
                }
                self.note_write_latency(from);
                self.note_vote(from);
            }
            // It did not store the proposal, which another owner has accepted.
            Ok(ReplicaResponse::Holds { .. }) => return self.send_requests(vec![from.clone()]),
            Ok(_) | Err(Rejection::NotSynced) => return,
            Err(Rejection::Storage(error)) => {
                round.record_rejection(from);
                if let StorageError::Corrupt(_) = error {
                    round.note_corrupt(from);
                }
                self.operation.disk_full |= error == StorageError::Full;
            }
            Err(Rejection::HintsFull) => round.record_rejection(from),
            Err(Rejection::Sealed) => return self.on_sealed_dot(),
            Err(Rejection::Layout) => {
                // The two control planes are about to exchange their layouts.
                round.retry.hurry(now + RETRY_SOON);
                return self.reschedule();
            }
            Err(Rejection::CoveredDot(held)) => return self.on_covered_dot(from, &held),
        }
        self.advance();
    }

    /// Records the response to a read. Returns false if there is no memory for it.
    fn record_read(&mut self, from: &NodeId, set: SiblingSet, synced: bool) -> bool {
        // A read that has waited for the disk was admitted before its size was known.
        let is_first_value = self.operation.request.operation == Operation::Get
            && self.operation.value_bytes == 0
            && !self.operation.is_replied()
            && set.value_bytes() > 0;
        if is_first_value && self.shared.value_bytes >= limits::READ_BYTES_IN_FLIGHT_MAX {
            return false;
        }
        let Some(round) = self.operation.round() else { return true };
        // Replicas mostly agree, and then share their memory, which also makes them quick to compare.
        let equal = round.sets().find(|other| **other == set).cloned();
        // The records of a large set or map outweigh its members.
        let has_large_records = equal.is_none() && set.len() > limits::SIBLINGS_MAX;
        let record_bytes = if has_large_records { set.record_bytes() } else { 0 };
        let bytes = if round.set_of(from).is_some() { 0 } else { set.value_bytes() + record_bytes };
        let is_vote = round.record_read(from, equal.unwrap_or(set), synced);
        let held = if round.set_of(from).is_some() { bytes } else { 0 };
        self.hold_bytes(held);
        if is_vote {
            self.note_vote(from);
        }
        true
    }

    /// Strips superseded versions from a fallback's response. A restored fallback may return hints that were delivered
    /// long ago. Unlike this node, it does not own the key and cannot detect which versions are superseded.
    fn strip_stale_hints(
        &self,
        from: &NodeId,
        result: Result<ReplicaResponse, Rejection>,
    ) -> Result<ReplicaResponse, Rejection> {
        let Ok(ReplicaResponse::Holds { set, synced }) = result else { return result };
        let at = self.position();
        if self.routing.rings.owns(from, at) || self.routing.rings.is_remote(from) {
            return Ok(ReplicaResponse::Holds { set, synced });
        }
        if !self.context.is_key_loaded(&self.operation.request.key) {
            // The response is ignored, and the request retried.
            return Err(Rejection::NotSynced);
        }
        let held = self.context.peek(&self.operation.request.key).map_err(Rejection::Storage)?;
        Ok(ReplicaResponse::Holds { set: self.context.strip(at, &held, &set).into_owned(), synced })
    }

    fn note_vote(&mut self, from: &NodeId) {
        let view = self.view;
        let Coordination { request, stage: Stage::Reading(round) | Stage::Writing { round, .. }, .. } = self.operation
        else {
            return;
        };
        self.context.effects.detail_as_cause(|| {
            let votes = round.votes(view);
            let needed = round.votes_needed(view);
            EventKind::VoteCounted { key: request.key.clone(), from: from.clone(), votes, needed }
        });
    }

    /// Handles a replica on which this write's fresh dot is already superseded.
    ///
    /// If the replica's set contains dots of this store that this process never issued, the store has lost track of
    /// them, and the write gets a higher dot. Otherwise a client has already read and replaced this write, which counts
    /// as an acknowledgement.
    fn on_covered_dot(&mut self, from: &NodeId, held: &SiblingSet) {
        let issuer = self.context.issuer(self.position().slice());
        let Stage::Writing { round, write } = &mut self.operation.stage else { return };
        let is_change = self.operation.request.change().is_some();
        // Otherwise the replica may cover the dot because of an earlier write that this store has forgotten.
        let has_issued_all = held.context().get(issuer.actor()) <= issuer.issued();
        // That check vouches only for a dot that was just minted here. The dot of a retry may come from another store.
        let is_newly_minted = write.fresh.actor == issuer.actor() && !write.is_retry;
        let was_replaced_by_client = has_issued_all && (is_change || is_newly_minted);
        if was_replaced_by_client {
            if self.complete_widening(held) {
                return;
            }
            if let Some(round) = self.operation.round()
                && round.record_vote(from)
            {
                self.note_vote(from);
                self.advance();
            }
            return;
        }
        if round.replied {
            return;
        }
        if is_change {
            // Other replicas may have accepted the change, so it cannot be applied again.
            self.context.report_forgotten_dots(self.view.position.slice(), held);
            return self.end(Err(self.unknown_outcome()));
        }
        // A previously stored write is replicated as superseded. Otherwise the rejected dot keeps the idempotency key,
        // so that a retry finds it, and the write continues without one.
        if !write.is_retry
            && let Operation::Write { request_key, .. } = &mut self.operation.request.operation
        {
            *request_key = None;
        }
        if self.context.merge(&self.operation.request.key, held).is_ok() {
            self.begin_writing(Some(held.clone()));
        }
    }

    /// Mints a new dot for the write, because an owner has sealed the first one. The new version replaces the first.
    fn on_sealed_dot(&mut self) {
        let Stage::Writing { round, write } = &self.operation.stage else { return };
        // A quorum has stored the write under its first dot, so it needs no other.
        let has_quorum = round.replied || round.linger_until.is_some();
        if has_quorum {
            return;
        }
        self.operation.replacing = Some(write.seen.clone());
        self.begin_writing(None);
    }

    /// Contacts reserve owners and fallbacks in place of nodes that cannot respond, then evaluates the round.
    pub(super) fn advance(&mut self) {
        if self.is_proposing() {
            // Only a read can use fallbacks.
            let now = self.context.effects.now;
            let view = self.view;
            if self.operation.round().is_some_and(|round| !round.owners_needing_fallback(view, now).is_empty()) {
                self.operation.has_late_owners = true;
                self.begin_reading();
            }
            return;
        }
        self.hedge_read();
        self.contact_fallbacks();
        self.evaluate();
    }

    fn hedge_read(&mut self) {
        let now = self.context.effects.now;
        let view = self.view;
        let cause = self.operation.cause;
        let Some(round) = self.operation.round() else { return };
        let called = round.release_reserve(view, now);
        if called.is_empty() {
            return;
        }
        self.note_silent_nodes();
        self.context.effects.cause = cause;
        for to in &called {
            let key = &self.operation.request.key;
            self.context.effects.event(|| EventKind::Hedged { key: key.clone(), to: to.clone() });
        }
        self.send_requests(called);
    }

    fn contact_fallbacks(&mut self) {
        let now = self.context.effects.now;
        let view = self.view;
        let cause = self.operation.cause;
        let Some(round) = self.operation.round() else { return };
        let vacancies = round.owners_needing_fallback(view, now);
        planted!(self.context.bugs(), NoFallbackWhileRebalancing, {
            if !view.rings.is_settled(view.position.slice()) {
                return;
            }
        });
        if vacancies.is_empty() {
            return;
        }
        let is_write = round.is_write();
        let late: SortedSet<NodeId> = round.waiting(view).cloned().collect();
        let enlisted = round.assign_fallbacks(vacancies, view);
        self.context.effects.cause = cause;
        let key = &self.operation.request.key;
        for FallbackNode { fallback, target } in enlisted.iter().cloned() {
            let key = key.clone();
            let is_hedge = !is_write && late.contains(&target);
            self.context.effects.event(|| match is_hedge {
                true => EventKind::Hedged { key, to: fallback },
                false => EventKind::SentToFallback { key, fallback, target },
            });
        }
        self.send_requests(enlisted.into_iter().map(|pair| pair.fallback).collect());
    }

    /// Advances or ends the request if the round is decided.
    pub(super) fn evaluate(&mut self) {
        let view = self.view;
        let reading_for_write =
            matches!(self.operation.stage, Stage::Reading(_)) && self.operation.request.kind() != OperationKind::Get;
        let Some(round) = self.operation.round() else { return };
        round.expiry_check_time = self.context.expiry_check_time(view.position.slice(), round.sets());
        let complete = round.is_complete(view);
        if round.replied {
            if complete {
                self.close_and_read_repair();
            }
            return;
        }
        let state = round.quorum_state(view);
        if self.is_confirming() {
            if complete {
                self.end_confirming(state == QuorumState::Met);
            }
            return;
        }
        if state == QuorumState::Met {
            // A wrong clock would report a live value as absent. The request continues on the next clock report.
            if self.doubts_expiry() {
                return;
            }
            if !self.confirm_expiry() {
                return;
            }
        }
        // Without a GC watermark, this node cannot tell whether a fallback's hints are dead.
        let needs_owners = self.operation.request.change().is_some() && self.may_hold_dead_versions();
        // A change needs the old value, so it must not hide that the value is lost.
        let overwrites = reading_for_write && self.operation.request.change().is_none_or(|change| change.replace);
        let Some(round) = self.operation.round() else { return };
        match state {
            QuorumState::Pending | QuorumState::Missed if overwrites && round.finds_only_corruption(view) => {
                // If no owner can return the versions to replace, each one decides independently whether to accept the
                // write.
                if round.all_responded(view) {
                    let seen = round.merged();
                    self.begin_writing(Some(seen));
                }
            }
            QuorumState::Pending => {}
            QuorumState::Missed => {
                if self.reduce_pre_read() {
                    self.evaluate();
                } else {
                    self.fail_quorum();
                }
            }
            QuorumState::Met if reading_for_write => {
                let seen = if needs_owners { round.merged_by_owners() } else { round.merged() };
                self.operation.read_fallbacks = round.voting_fallbacks();
                self.begin_writing(Some(seen));
            }
            QuorumState::Met if round.is_write() && !complete => self.linger_or_succeed(),
            QuorumState::Met => self.succeed(),
        }
    }

    /// Replies to a write that is safe already, or first waits briefly for the other owners.
    fn linger_or_succeed(&mut self) {
        let now = self.context.effects.now;
        let linger = self.linger_time();
        if linger.is_zero() {
            return self.succeed();
        }
        if let Some(round) = self.operation.round()
            && round.linger_until.is_none()
        {
            round.linger_until = Some(now + linger);
            self.note_quorum();
            self.dequeue();
            self.reschedule();
        }
    }

    /// Restarts the round after the routing of the key's slice has changed, unless the quorum is already met. Votes
    /// that were given under the old routing need not form a quorum under the new one.
    pub(super) fn restart_round(&mut self) {
        if self.is_confirming() {
            return self.end_confirming(false);
        }
        match &mut self.operation.stage {
            // Its owners may have changed, so only a read can decide the proposal.
            Stage::Writing { .. } if self.operation.proposal.is_some() => self.begin_reading(),
            Stage::Reading(round) if !round.replied => self.begin_reading(),
            // The write keeps its dot, so a replica that gets it twice stores it once.
            Stage::Writing { round, write } if !round.replied && round.linger_until.is_none() => {
                let write = write.clone();
                let requirements = self.operation.requirements();
                self.begin_round(requirements, |round| Stage::Writing { round, write });
            }
            Stage::Forwarded(_) => self.fail_over_forward(),
            Stage::CheckingClock => self.begin(),
            Stage::Reading(_)
            | Stage::Writing { .. }
            | Stage::Queued
            | Stage::Renewing(_)
            | Stage::Leasing { .. }
            | Stage::Finished => {}
        }
    }

    /// Resends the round's request if any of its members went down or came back.
    pub(super) fn on_liveness_change(&mut self, changed: &SortedSet<NodeId>) {
        if matches!(self.operation.stage, Stage::Forwarded(_)) {
            self.fail_over_forward();
        } else if matches!(self.operation.stage, Stage::CheckingClock) {
            self.begin();
        } else if let Some(round) = self.operation.round()
            && changed.iter().any(|node| round.includes(node))
        {
            if self.is_proposing() { self.begin_reading() } else { self.send_round() }
        }
    }

    /// Retries unresponsive nodes when the timer is due, and evaluates the round.
    pub(super) fn round_on_time(&mut self) {
        let now = self.context.effects.now;
        let transfer_time = self.transfer_time();
        let view = self.view;
        let Some(round) = self.operation.round() else { return };
        if round.retry.is_due(now, transfer_time) {
            let silent: Vec<NodeId> = round.waiting(view).cloned().collect();
            silent.into_iter().for_each(|node| self.context.notify_control_plane(FromShard::NoResponse(node)));
            if self.is_confirming() {
                return self.end_confirming(false);
            }
            self.reduce_pre_read();
            return self.send_round();
        }
        self.advance();
    }

    /// Lowers the quorum of the read before a write to the client's `w`. Returns false if that changes nothing.
    fn reduce_pre_read(&mut self) -> bool {
        let Stage::Reading(round) = &self.operation.stage else { return false };
        let Some(reduced) = self.operation.reduced_pre_read(round.requirements) else { return false };
        if let Some(round) = self.operation.round() {
            round.requirements = reduced;
        }
        true
    }
}

impl Coordination {
    /// Builds the current round's message for a node, and records the time of the request.
    fn message_for(&mut self, node: &NodeId, layout: LayoutId, read_version: u64, now: Time) -> Option<ShardMessage> {
        let key = self.request.key.clone();
        match &mut self.stage {
            Stage::Reading(round) => {
                round.record_request_time(node, now);
                Some(ShardMessage::Read { request: round.id, layout, under: read_version, key })
            }
            Stage::Writing { round, write } => {
                round.record_request_time(node, now);
                let request = round.id;
                let set = write.set.clone();
                let fresh = write.fresh;
                Some(match round.target_of(node).cloned() {
                    Some(target) => ShardMessage::Hint { request, layout, target, key, set, fresh },
                    None => ShardMessage::Write { request, layout, key, set, fresh },
                })
            }
            Stage::CheckingClock
            | Stage::Queued
            | Stage::Forwarded(_)
            | Stage::Renewing(_)
            | Stage::Leasing { .. }
            | Stage::Finished => None,
        }
    }
}
