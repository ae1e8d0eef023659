//! Rounds: puts one question to all replicas of a key at once, repeats it where no answer came, and acts on the
//! answers. The reply to the client is made in `outcome`.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use super::coordinator::Coordinator;
use super::mint::Minted;
use super::operation::{Coordination, Stage};
use super::quorum::{Needs, Question, Round, Standing};
use super::retry::Retry;
use crate::causality::SiblingSet;
use crate::error::{RequestError, StandIn};
use crate::event::{EventKind, OperationKind};
use crate::id::NodeId;
use crate::layout::LayoutId;
use crate::message::{Answer, Refusal, ShardMessage};
use crate::node::FromShard;
use crate::planted::PlantedBug;
use crate::request::Operation;
use crate::shard::replica::{Asked, Copy};
use crate::shard::task::Task;
use crate::sorted::SortedSet;
use crate::storage::{Storage, StorageError};
use crate::time::Time;

/// The time after which a question without an answer is asked again, at first.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The time that an owner may take to store a write before a fallback stands in, while the quorum is missing. It is far
/// below what a person notices, and far above what a disk needs.
const STAND_IN_AFTER: Duration = Duration::from_millis(150);
/// While a node is busy, one read in so many still asks all owners, and repairs those that are behind.
const READS_TO_ALL: u8 = 8;
/// The time after which a question is asked again if it was refused because the two nodes know different layouts.
const RETRY_SOON: Duration = Duration::from_millis(20);

impl<S: Storage> Coordinator<'_, S> {
    pub(super) fn begin_reading(&mut self) {
        let replication = self.picture.config.replication;
        let needs = match self.operation.request.operation {
            Operation::Get => self.operation.needs(replication),
            Operation::Write { .. } => {
                self.operation.needs_to_write(replication, self.context.has_bug(PlantedBug::EmptyFallbackVotes))
            }
        };
        self.begin_round(needs, Stage::Reading);
    }

    /// Mints the write's dot, stores the write here and asks the other owners to store copies. `seen` is the result of
    /// the read before it, if there was one.
    pub(super) fn begin_writing(&mut self, seen: Option<SiblingSet>) {
        match self.mint(seen.as_ref()) {
            Ok(Minted::Fresh(write)) => {
                let mut needs = self.operation.needs(self.picture.config.replication);
                if self.context.has_bug(PlantedBug::AcknowledgeEarly) {
                    needs.votes = needs.votes.saturating_sub(1).max(1);
                }
                self.begin_round(needs, |round| Stage::Writing { round, write });
            }
            Ok(Minted::LeaseNeeded { slice, upto }) => {
                self.enter(Stage::Leasing { seen });
                if let Err(error) = self.context.lease(slice, upto) {
                    self.end(Err(RequestError::Storage(error)));
                }
            }
            Err(error) => self.end(Err(error)),
        }
    }

    fn begin_round(&mut self, needs: Needs, stage: impl FnOnce(Box<Round>) -> Stage) {
        let name = self.context.new_request();
        let is_write = needs.question == Question::Write;
        let patience = if is_write { STAND_IN_AFTER } else { self.desk.replica_latency.patience() };
        let burden = self.burden();
        let retry = Retry::new(self.context.effects.now, RETRY_INTERVAL, burden);
        let mut round = Round::new(name, needs, patience + burden, retry, self.view);
        if !is_write && self.is_busy {
            self.desk.busy_reads = (self.desk.busy_reads + 1) % READS_TO_ALL;
            if self.desk.busy_reads != 0 {
                round.keep_reserve(self.view);
            }
        }
        self.enter(stage(Box::new(round)));
        self.desk.rounds.insert(name, self.operation.id);
        self.ask();
    }

    /// Puts the request into its next stage. Late answers to the previous round are ignored from now on.
    fn enter(&mut self, stage: Stage) {
        if let Some(round) = self.operation.round() {
            let name = round.name;
            self.desk.rounds.remove(&name);
        }
        self.operation.stage = stage;
    }

    /// Asks every member of the round that has not answered. The round is judged by a later task, after this node's own
    /// answer.
    fn ask(&mut self) {
        let view = self.view;
        let Some(round) = self.operation.round() else { return };
        let (name, waiting) = (round.name, round.waiting(view).cloned().collect());
        self.put_question(waiting);
        self.context.later(Task::Advance(name));
    }

    /// Sends the round's question to these nodes, and to this node last.
    fn put_question(&mut self, nodes: Vec<NodeId>) {
        let now = self.context.effects.now;
        self.context.effects.cause = self.operation.cause;
        let (slice, trace) = (self.at().slice(), self.operation.request.trace);
        let rings = &self.picture.rings;
        let (layout, under) = (rings.id, rings.reads_under(slice));
        let mut own = None;
        for node in nodes {
            let Some(question) = self.operation.question_for(&node, (layout, under), now) else { continue };
            if node == self.picture.me {
                own = Some(question);
            } else {
                self.context.send_for(trace, node, slice, question);
            }
        }
        self.reschedule();
        let from = &self.picture.me;
        match own {
            Some(ShardMessage::Write { request, layout, key, set, fresh }) => {
                let copy = Copy { key: &key, set: &set, fresh };
                self.context.serve_write(Asked { from, request, layout }, copy, self.held.take());
            }
            Some(ShardMessage::Read { request, layout, under, key }) => {
                self.context.serve_read(Asked { from, request, layout }, under, &key);
            }
            _ => {}
        }
    }

    /// Takes the answer of a replica or a fallback, which may be this node, to the current round.
    pub(super) fn on_answer(&mut self, from: &NodeId, result: Result<Answer, Refusal>) {
        let now = self.context.effects.now;
        let result = self.without_dead(from, result);
        let Some(round) = self.operation.round() else { return };
        round.reading_time = self.context.wall_now();
        match result {
            Ok(Answer::Holds { set, synced }) if !round.is_write() => {
                let took = round.waited_for(from, now).filter(|_| *from != self.picture.me);
                let value_bytes = if round.set_of(from).is_some() { 0 } else { set.value_bytes() };
                let is_vote = round.take(from, set, synced);
                let held = if round.set_of(from).is_some() { value_bytes } else { 0 };
                took.into_iter().for_each(|took| self.desk.replica_latency.note(took));
                self.hold_bytes(held);
                if is_vote {
                    self.note_vote(from);
                }
            }
            Ok(Answer::Written) if round.is_write() => {
                if !round.count(from) {
                    return;
                }
                self.note_vote(from);
            }
            Ok(_) | Err(Refusal::NotSynced) => return,
            Err(Refusal::Storage(error)) => {
                round.refuse(from);
                if let StorageError::Corrupt(_) = error {
                    round.note_damaged(from);
                }
                self.operation.disk_full |= error == StorageError::Full;
            }
            Err(Refusal::HintsFull) => round.refuse(from),
            Err(Refusal::Sealed) => return self.on_sealed_dot(),
            Err(Refusal::Layout) => return self.on_layout_refusal(),
            Err(Refusal::CoveredDot(held)) => return self.on_covered_dot(from, &held),
        }
        self.advance();
    }

    /// Drops superseded versions from the answer of a fallback. A restored fallback may show hints that were delivered
    /// long ago. It cannot tell which versions are superseded, because it does not own the key; this node does.
    fn without_dead(&self, from: &NodeId, result: Result<Answer, Refusal>) -> Result<Answer, Refusal> {
        let Ok(Answer::Holds { set, synced }) = result else { return result };
        let at = self.at();
        if self.picture.rings.owns(from, at) {
            return Ok(Answer::Holds { set, synced });
        }
        let held = self.context.peek(&self.operation.request.key).map_err(Refusal::Storage)?;
        Ok(Answer::Holds { set: self.context.strip(at, &held, &set).into_owned(), synced })
    }

    fn note_vote(&mut self, from: &NodeId) {
        let view = self.view;
        let Coordination { request, stage: Stage::Reading(round) | Stage::Writing { round, .. }, .. } = self.operation
        else {
            return;
        };
        self.context.effects.detail_as_cause(|| {
            let (votes, needed) = (round.votes(view), round.needed(view));
            EventKind::VoteCounted { key: request.key.clone(), from: from.clone(), votes, needed }
        });
    }

    /// Asks the question again soon: the two nodes know different layouts, and their control planes are about to
    /// exchange them.
    fn on_layout_refusal(&mut self) {
        let soon = self.context.effects.now + RETRY_SOON;
        if let Some(round) = self.operation.round() {
            round.retry.hurry(soon);
            self.reschedule();
        }
    }

    /// Handles a replica that holds a set in which the fresh dot of this write is superseded.
    ///
    /// If the set contains dots of this store that this process never issued, the store has forgotten them, and the
    /// write gets a higher dot. Otherwise a client has already read this write and replaced it, which counts as a copy.
    fn on_covered_dot(&mut self, from: &NodeId, held: &SiblingSet) {
        let issuer = self.context.issuer(self.at().slice());
        let Stage::Writing { round, write } = &mut self.operation.stage else { return };
        let own = write.fresh.actor == issuer.actor();
        if own && !write.again && held.context().get(issuer.actor()) <= issuer.issued() {
            if round.count(from) {
                self.note_vote(from);
                self.advance();
            }
            return;
        }
        if round.replied {
            return;
        }
        // A write that was stored before is sent on as superseded. Otherwise the refused dot keeps the request key, so
        // that a retry finds it, and the write goes on without one.
        if !write.again
            && let Operation::Write { request_key, .. } = &mut self.operation.request.operation
        {
            *request_key = None;
        }
        if self.context.merge(&self.operation.request.key, held).is_ok() {
            self.begin_writing(Some(held.clone()));
        }
    }

    /// Gives the write another dot, because an owner has promised to accept no write under the first one. The new
    /// version replaces the one under the first dot.
    fn on_sealed_dot(&mut self) {
        let Stage::Writing { round, write } = &self.operation.stage else { return };
        if round.replied || round.linger_until.is_some() {
            return;
        }
        self.operation.replacing = Some(write.seen.clone());
        self.begin_writing(None);
    }

    /// Asks more owners, and fallbacks, where those that were asked cannot answer, then judges the round.
    pub(super) fn advance(&mut self) {
        self.call_reserve();
        self.enlist();
        self.judge();
    }

    fn call_reserve(&mut self) {
        let (now, view) = (self.context.effects.now, self.view);
        let cause = self.operation.cause;
        let Some(round) = self.operation.round() else { return };
        let called = round.call_reserve(view, now);
        if called.is_empty() {
            return;
        }
        self.context.effects.cause = cause;
        for to in &called {
            let key = &self.operation.request.key;
            self.context.effects.event(|| EventKind::Hedged { key: key.clone(), to: to.clone() });
        }
        self.put_question(called);
    }

    fn enlist(&mut self) {
        let now = self.context.effects.now;
        let view = self.view;
        let cause = self.operation.cause;
        let Some(round) = self.operation.round() else { return };
        let vacancies = round.vacancies(view, now);
        let is_planted = || self.context.has_bug(PlantedBug::NoFallbackWhileRebalancing);
        if vacancies.is_empty() || is_planted() && !view.rings.is_settled(view.at.slice()) {
            return;
        }
        let is_write = round.is_write();
        let late: SortedSet<NodeId> = round.waiting(view).cloned().collect();
        let enlisted = round.enlist(vacancies, view);
        self.context.effects.cause = cause;
        let key = &self.operation.request.key;
        for StandIn { fallback, target } in &enlisted {
            let (key, fallback, target) = (key.clone(), fallback.clone(), target.clone());
            let is_hedge = !is_write && late.contains(&target);
            self.context.effects.event(|| match is_hedge {
                true => EventKind::Hedged { key, to: fallback },
                false => EventKind::StandInAsked { key, fallback, target },
            });
        }
        self.put_question(enlisted.into_iter().map(|pair| pair.fallback).collect());
    }

    /// Continues with the request, or ends it, if the round is decided.
    pub(super) fn judge(&mut self) {
        let now = self.context.effects.now;
        let linger = if self.is_busy { Duration::ZERO } else { self.context.start.config.linger };
        let view = self.view;
        let reading_for_write =
            matches!(self.operation.stage, Stage::Reading(_)) && self.operation.request.kind() != OperationKind::Get;
        let Some(round) = self.operation.round() else { return };
        round.reading_time = self.context.reading_time(view.at.slice(), round.sets());
        let complete = round.is_complete(view);
        if round.replied {
            if complete {
                self.finish_late();
            }
            return;
        }
        match round.standing(view) {
            Standing::Open | Standing::Missed if reading_for_write && round.finds_only_damage(view) => {
                // If no owner can show what the write replaces, each one decides for itself if it takes the write.
                let seen = round.has_heard_all(view).then(|| round.merged());
                if seen.is_some() {
                    self.begin_writing(seen);
                }
            }
            Standing::Open => {}
            Standing::Missed => self.miss(),
            Standing::Met if reading_for_write => {
                let (seen, stand_ins) = (round.merged(), round.voting_stand_ins());
                self.operation.read_stand_ins = stand_ins;
                self.begin_writing(Some(seen));
            }
            Standing::Met if round.is_write() && !complete && !linger.is_zero() => {
                let first = round.linger_until.is_none();
                round.linger_until.get_or_insert(now + linger);
                if first {
                    self.note_quorum();
                    self.leave_turn();
                    self.reschedule();
                }
            }
            Standing::Met => self.succeed(),
        }
    }

    /// Begins the round again after the routing of the key's slice has changed, unless the quorum is already met.
    pub(super) fn restart_round(&mut self) {
        let replication = self.picture.config.replication;
        match &mut self.operation.stage {
            Stage::Reading(round) if !round.replied => self.begin_reading(),
            Stage::Writing { round, write } if !round.replied && round.linger_until.is_none() => {
                let write = write.clone();
                let needs = self.operation.needs(replication);
                self.begin_round(needs, |round| Stage::Writing { round, write });
            }
            Stage::Forwarded(_) => self.review_forward(),
            Stage::CheckingClock => self.begin(),
            Stage::Reading(_) | Stage::Writing { .. } | Stage::Queued | Stage::Leasing { .. } | Stage::Over => {}
        }
    }

    /// Asks the members of the round again if any of them went down or came back.
    pub(super) fn review_round(&mut self, changed: &SortedSet<NodeId>) {
        if matches!(self.operation.stage, Stage::Forwarded(_)) {
            self.review_forward();
        } else if matches!(self.operation.stage, Stage::CheckingClock) {
            self.begin();
        } else if let Some(round) = self.operation.round()
            && changed.iter().any(|node| round.includes(node))
        {
            self.ask();
        }
    }

    /// Asks silent nodes again, and judges the round, when it is time.
    pub(super) fn round_on_time(&mut self) {
        let (now, burden) = (self.context.effects.now, self.burden());
        let view = self.view;
        let Some(round) = self.operation.round() else { return };
        if round.retry.is_due(now, burden) {
            let silent: Vec<NodeId> = round.waiting(view).cloned().collect();
            silent.into_iter().for_each(|node| self.context.tell(FromShard::NoAnswer(node)));
            return self.ask();
        }
        self.advance();
    }
}

impl Coordination {
    /// The message that asks a node the current round's question. Notes that the node is asked now.
    fn question_for(&mut self, node: &NodeId, (layout, under): (LayoutId, u64), now: Time) -> Option<ShardMessage> {
        let key = self.request.key.clone();
        match &mut self.stage {
            Stage::Reading(round) => {
                round.note_asked(node, now);
                Some(ShardMessage::Read { request: round.name, layout, under, key })
            }
            Stage::Writing { round, write } => {
                round.note_asked(node, now);
                let (request, set, fresh) = (round.name, write.set.clone(), write.fresh);
                Some(match round.target_of(node).cloned() {
                    Some(target) => ShardMessage::Hint { request, layout, target, key, set, fresh },
                    None => ShardMessage::Write { request, layout, key, set, fresh },
                })
            }
            Stage::CheckingClock | Stage::Queued | Stage::Forwarded(_) | Stage::Leasing { .. } | Stage::Over => None,
        }
    }
}
