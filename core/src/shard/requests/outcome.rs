//! Completes a request: replies once its quorum is met or missed, then read-repairs the owners that the responses,
//! including late ones, show to be stale. Repairs mint no dots.
//!
//! Expiry is checked only here, against the coordinator's clock. Stores, merges, repairs and Merkle trees treat an
//! expired value like any other: if engines dropped such values independently, repairs would bring them back. A
//! reader's view comes from [`SiblingSet::resolved`], which hides what has expired by then.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::mem;
use core::time::Duration;

use super::coordination::Stage;
use super::coordinator::Coordinator;
use super::quorum::{Reach, RoundKind};
use crate::causality::{SiblingSet, Version, VersionVector};
use crate::error::RequestError;
use crate::event::{EventKind, OperationKind};
use crate::hash::Position;
use crate::id::NodeId;
use crate::message::ShardMessage;
use crate::node::RoutingSnapshot;
use crate::planted::planted;
use crate::request::Success;
use crate::shard::task::Task;
use crate::storage::{Storage, StorageError};
use crate::time::WallTime;

/// The time after the reply during which late responses are still used for read repair.
pub(in crate::shard) const READ_REPAIR_WINDOW: Duration = Duration::from_millis(500);

impl<S: Storage> Coordinator<'_, S> {
    pub(super) fn note_quorum(&mut self) {
        self.operation.cause = self.context.effects.detail_as_cause(|| {
            let operation = self.operation.request.kind();
            let key = self.operation.request.key.clone();
            let by = self.operation.round().map(|round| round.voters()).unwrap_or_default();
            EventKind::QuorumMet { operation, key, by }
        });
    }

    /// Replies to a request whose quorum is met. Afterwards it only waits for late responses.
    pub(super) fn succeed(&mut self) {
        let until = self.context.effects.now + READ_REPAIR_WINDOW;
        let written = match &self.operation.stage {
            Stage::Writing { write, .. } => Some(write.set.clone()),
            _ => None,
        };
        if let Some(set) = &written
            && self.has_unreached_regions()
        {
            self.context.queue_task(Task::Acknowledged { key: self.operation.request.key.clone(), set: set.clone() });
        }
        let Some(round) = self.operation.round() else { return };
        let lingered = round.linger_until.take().is_some();
        round.replied = true;
        planted!(
            self.context.bugs(),
            RespondWithoutMerging,
            written = written.or_else(|| round.set_of(round.voters().first()?).cloned())
        );
        let set = written.unwrap_or_else(|| round.merged());
        self.shared.replied.insert(self.operation.id, ());
        self.operation.deadline = until;
        if !lingered {
            self.note_quorum();
            self.dequeue();
        }
        let (set, context) = self.client_view(set);
        let success = self.build_success(set, context);
        self.reply(Ok(success));
        self.reschedule();
        self.evaluate();
    }

    fn has_unreached_regions(&self) -> bool {
        self.operation.reach == Reach::Local && self.routing.rings.remote_rings().next().is_some()
    }

    /// Returns the client's view of a set, and its context.
    fn client_view(&self, set: SiblingSet) -> (SiblingSet, String) {
        match &self.operation.stage {
            // Each change has its own view already.
            Stage::Writing { .. } if self.operation.request.change().is_some() => (SiblingSet::new(), String::new()),
            Stage::Writing { write, .. } => self.writer_view(set, &write.seen),
            _ => {
                let now = self.view_time(&set);
                self.context.resolve(&self.operation.request.key, set, now)
            }
        }
    }

    /// Returns a writer's view of a set, and a context that covers only `seen`.
    pub(super) fn writer_view(&self, set: SiblingSet, seen: &VersionVector) -> (SiblingSet, String) {
        let now = self.view_time(&set);
        let now = if set.has_parts() { set.caught_up(now) } else { now };
        let set = set.resolved(now, false);
        let context = self.context.encode_context(&self.operation.request.key, &set, seen);
        (set, context)
    }

    /// Never earlier than the agreed horizon: a slow clock must not show what other owners may have collected.
    fn view_time(&self, set: &SiblingSet) -> WallTime {
        self.context.expiry_check_time(self.position().slice(), [set])
    }

    pub(super) fn build_success(&mut self, set: SiblingSet, context: String) -> Success {
        let routing = self.routing;
        let view = self.view;
        let mut responders = self.operation.round().map(|round| round.responders(view)).unwrap_or_default();
        for pair in mem::take(&mut self.operation.read_fallbacks) {
            if responders.fallbacks.iter().all(|other| other.fallback != pair.fallback) {
                responders.fallbacks.push(pair);
            }
        }
        let request = &self.operation.request;
        let mut issuers = BTreeMap::new();
        let mut changed = self.operation.applied.iter().flatten().map(|applied| &applied.set);
        for range in changed.next_back().unwrap_or(&set).context().iter() {
            issuers.extend(routing.issuers.get(&range.actor).map(|node| (range.actor, node.clone())));
        }
        Success {
            context,
            coordinator: routing.me.clone(),
            replicas: reported_owners(routing, view.position, request.kind()).to_vec(),
            responders,
            layout_version: routing.rings.id.version,
            issuers,
            set,
            changed: None,
        }
    }

    /// Fails a request that can no longer meet its quorum or has timed out.
    pub(super) fn fail_quorum(&mut self) {
        let view = self.view;
        let operation = self.operation.request.kind();
        let key = self.operation.request.key.clone();
        let Some(round) = self.operation.round() else { return };
        let needed = round.votes_missed(view);
        let responders = round.responders(view);
        // The read before a write needs one owner. Mention that in the error only if no owner responded.
        let is_implied = round.requirements.kind == RoundKind::ReadBeforeWrite
            && round.requirements.primaries == 1
            && responders.successful.len() > responders.fallbacks.len();
        let primaries = if is_implied { 0 } else { round.requirements.primaries };
        let by = responders.successful.clone();
        self.context.effects.detail_as_cause(|| EventKind::QuorumMissed { operation, key, by, needed });
        let write = operation != OperationKind::Get;
        if write && self.operation.disk_full {
            return self.end(Err(RequestError::Storage(StorageError::Full)));
        }
        let replicas = reported_owners(self.routing, view.position, operation).to_vec();
        self.end(Err(RequestError::QuorumNotMet { write, needed, primaries, responders, replicas }));
    }

    /// Performs read repair once all responses have arrived or the wait is over: sends the merged set to each stale
    /// owner (Dynamo, section 5). Fallbacks deliver their hints independently.
    pub(super) fn close_and_read_repair(&mut self) {
        self.note_silent_nodes();
        let Stage::Reading(round) = self.close() else { return };
        let trace = self.operation.request.trace;
        let layout = self.routing.rings.id;
        let at = self.position();
        let key = &self.operation.request.key;
        self.context.effects.cause = self.operation.cause;
        if round.is_unanimous() {
            return;
        }
        let merged = round.merged();
        let now = self.context.expiry_check_time(at.slice(), [&merged]);
        let unexpired = without_expired(&merged, now);
        for (replica, set) in round.into_sets() {
            // Idempotency keys may differ, because each store forgets old ones by its own clock. So may dots below the
            // GC watermark, and expired values, which each store drops on its own schedule.
            let lacks = match &unexpired {
                Some(unexpired) => without_expired(&set, now).as_ref().unwrap_or(&set).live().ne(unexpired.live()),
                None => set.live().ne(merged.live()),
            };
            let is_behind = lacks || !self.context.is_known_by(at, &merged, &set);
            // A fallback would keep a repair as a replica of a key that it does not own.
            let is_owner = || self.routing.rings.owns(&replica, at);
            if !is_behind || !is_owner() {
                continue;
            }
            self.context.effects.event(|| EventKind::Repaired { key: key.clone(), replica: replica.clone() });
            if replica == self.routing.me {
                self.context.serve_repair(&replica, layout, key, &merged);
            } else {
                let repair = ShardMessage::Repair { layout, key: key.clone(), set: merged.clone() };
                self.context.send_for(trace, replica, at.slice(), repair);
            }
        }
    }
}

/// Returns a copy of the set without the values that have expired by `now`, or `None` if no expiry time has passed.
fn without_expired(set: &SiblingSet, now: WallTime) -> Option<SiblingSet> {
    let has_expired = |version: &Version| version.value.expires_at().is_some_and(|expiry| expiry <= now);
    if !set.live().any(|(_, version)| has_expired(version)) {
        return None;
    }
    let mut unexpired = set.clone();
    unexpired.expire(now);
    Some(unexpired)
}

/// Returns the owners listed in a reply: those that serve reads, or for a write those of the newest layout.
fn reported_owners(routing: &RoutingSnapshot, at: Position, kind: OperationKind) -> &[NodeId] {
    let rings = &routing.rings;
    let ring = if kind == OperationKind::Get { &rings.reading(at.slice()).ring } else { rings.ring() };
    ring.preference_list(at).primaries()
}
