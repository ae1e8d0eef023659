//! The outcome of a request: the reply once its quorum is met or missed, then the repair of owners that the late
//! answers show to be behind. Repairs mint no dots.
//!
//! Only this node's clock decides if a deadline has come, and only here. Stores, merges, repairs and hash trees treat a
//! value that has ended like any other: engines that drop such values by themselves have them brought back by repairs.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use super::coordinator::Coordinator;
use super::operation::Stage;
use super::quorum::Question;
use crate::causality::{SiblingSet, Version};
use crate::config::Strategy;
use crate::error::RequestError;
use crate::event::{EventKind, OperationKind};
use crate::hash::Position;
use crate::id::NodeId;
use crate::message::ShardMessage;
use crate::node::Picture;
use crate::planted::PlantedBug;
use crate::request::Success;
use crate::storage::{Storage, StorageError};

/// The time after the reply in which late answers are still used, to repair owners that are behind.
pub(in crate::shard) const LATE_ANSWERS: Duration = Duration::from_millis(500);

impl<S: Storage> Coordinator<'_, S> {
    pub(super) fn note_quorum(&mut self) {
        self.operation.cause = self.context.effects.detail_as_cause(|| {
            let (operation, key) = (self.operation.request.kind(), self.operation.request.key.clone());
            let by = self.operation.round().map(|round| round.voters()).unwrap_or_default();
            EventKind::QuorumMet { operation, key, by }
        });
    }

    /// Answers a request whose quorum is met. After that it only waits for late answers.
    pub(super) fn succeed(&mut self) {
        let until = self.context.effects.now + LATE_ANSWERS;
        let written = match &self.operation.stage {
            Stage::Writing { write, .. } => Some(write.set.clone()),
            _ => None,
        };
        let unmerged = self.context.has_bug(PlantedBug::AnswerWithoutMerging);
        let Some(round) = self.operation.round() else { return };
        let lingered = round.linger_until.take().is_some();
        round.replied = true;
        let set = written.unwrap_or_else(|| {
            let one = unmerged.then(|| round.set_of(round.voters().first()?)).flatten();
            one.cloned().unwrap_or_else(|| round.merged())
        });
        self.desk.answered.insert(self.operation.id);
        self.operation.deadline = until;
        if !lingered {
            self.note_quorum();
            self.leave_turn();
        }
        let set = self.shown(set);
        let success = self.success(set);
        self.reply(Ok(success));
        self.reschedule();
        self.judge();
    }

    /// Returns the part of a set that a reader is shown. Where the last writer wins, the newest version is chosen first: if
    /// it has ended, nothing is left, and no older one comes back.
    fn shown(&self, mut set: SiblingSet) -> SiblingSet {
        let request = &self.operation.request;
        let now = self.context.reading_time(self.at().slice(), [&set]);
        if request.kind() == OperationKind::Get {
            self.context.drop_deleted_duplicates(&mut set);
        }
        if self.context.has_bug(PlantedBug::JudgeBeforeNewest) {
            let ended: Vec<_> =
                set.live().filter(|(_, version)| version.value.is_over(now)).map(|(dot, _)| dot).collect();
            set.bury(|dot| ended.contains(&dot));
        }
        let mut shown = match self.picture.config.strategies.of(&request.key) {
            Strategy::Lww if request.kind() == OperationKind::Get => set.collapsed(),
            Strategy::Lww | Strategy::Siblings => set,
        };
        shown.end(now);
        shown
    }

    fn success(&mut self, set: SiblingSet) -> Success {
        let (picture, at, view) = (self.picture, self.at(), self.view);
        let mut answers = self.operation.round().map(|round| round.answers(view)).unwrap_or_default();
        for pair in mem::take(&mut self.operation.read_stand_ins) {
            if answers.stand_ins.iter().all(|other| other.fallback != pair.fallback) {
                answers.stand_ins.push(pair);
            }
        }
        let request = &self.operation.request;
        let seen = match &self.operation.stage {
            Stage::Writing { write, .. } => &write.seen,
            _ => set.context(),
        };
        let mut issuers = BTreeMap::new();
        for span in set.context().iter() {
            issuers.extend(picture.issuers.get(&span.actor).map(|node| (span.actor, node.clone())));
        }
        Success {
            context: self.context.context_text(&request.key, &set, seen),
            coordinator: picture.me.clone(),
            replicas: shown_owners(picture, at, request.kind()).to_vec(),
            answers,
            layout_version: picture.rings.id.version,
            issuers,
            set,
        }
    }

    /// Ends a request whose quorum cannot be met any more, or whose time is over.
    pub(super) fn miss(&mut self) {
        let (picture, at, view) = (self.picture, self.at(), self.view);
        let (operation, key) = (self.operation.request.kind(), self.operation.request.key.clone());
        let Some(round) = self.operation.round() else { return };
        let (needed, answers) = (round.needed(view), round.answers(view));
        // The one owner that the read before a write needs is worth naming only if none answered.
        let is_implied = round.needs.question == Question::ReadToWrite
            && round.needs.primaries == 1
            && answers.successful.len() > answers.stand_ins.len();
        let primaries = if is_implied { 0 } else { round.needs.primaries };
        let by = answers.successful.clone();
        self.context.effects.detail_as_cause(|| EventKind::QuorumMissed { operation, key, by, needed });
        let write = operation != OperationKind::Get;
        if write && self.operation.disk_full {
            return self.end(Err(RequestError::Storage(StorageError::Full)));
        }
        let replicas = shown_owners(picture, at, operation).to_vec();
        self.end(Err(RequestError::QuorumNotMet { write, needed, primaries, answers, replicas }));
    }

    /// Sends the merge of all answers to each owner that is behind it, once every answer has come or time is over.
    /// Fallbacks deliver their hints by themselves.
    pub(super) fn finish_late(&mut self) {
        let Stage::Reading(round) = self.close() else { return };
        let (trace, layout, at) = (self.operation.request.trace, self.picture.rings.id, self.at());
        let key = &self.operation.request.key;
        self.context.effects.cause = self.operation.cause;
        if round.is_unanimous() {
            return;
        }
        let merged = round.merged();
        let now = self.context.reading_time(at.slice(), [&merged]);
        let ended = |set: &SiblingSet| {
            let has_ended = |version: &Version| version.value.deadline().is_some_and(|deadline| deadline <= now);
            let mut left = set.live().any(|(_, version)| has_ended(version)).then(|| set.clone());
            left.iter_mut().for_each(|left| _ = left.end(now));
            left
        };
        let left = ended(&merged);
        for (replica, set) in round.into_sets() {
            // Request keys may differ, because each store forgets old ones by its own clock. Dots below the floor may
            // differ too, and so may values that have ended: a store drops them when it likes.
            let lacks = match &left {
                Some(left) => ended(&set).as_ref().unwrap_or(&set).live().ne(left.live()),
                None => set.live().ne(merged.live()),
            };
            let is_behind = lacks || !self.context.is_known_by(at, &merged, &set);
            if !is_behind || !self.picture.rings.owns(&replica, at) {
                continue;
            }
            self.context.effects.event(|| EventKind::Repaired { key: key.clone(), replica: replica.clone() });
            if replica == self.picture.me {
                self.context.serve_repair(&replica, layout, key, &merged);
            } else {
                let repair = ShardMessage::Repair { layout, key: key.clone(), set: merged.clone() };
                self.context.send_for(trace, replica, at.slice(), repair);
            }
        }
    }
}

/// The owners named in replies: those that a read asks, or those of the newest layout for a write.
fn shown_owners(picture: &Picture, at: Position, kind: OperationKind) -> &[NodeId] {
    let rings = &picture.rings;
    let ring = if kind == OperationKind::Get { &rings.reading(at.slice()).ring } else { rings.ring() };
    ring.preference_list(at).primaries()
}
