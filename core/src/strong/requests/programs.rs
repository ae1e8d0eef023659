//! Programs on the leader, from their queue to their log entry.
//!
//! A key is held by one evaluation at a time, from its read until its effects are applied. The programs that wait for it
//! meanwhile are evaluated together next, so a hot key costs one log entry per round trip. Holding keys only avoids
//! wasted work. Safety comes from the conditions of the entry, which are the versions that were read.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use super::Requests;
use super::key_queues::{Holder, KeyQueues};
use super::read_set::{ReadSet, Unread};
use super::request::{Number, State};
use crate::limits;
use crate::raft::{Index, Term};
use crate::storage::{Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::interface::Output;
use crate::strong::replica::Replica;
use crate::strong::state_machine::{Action, ProgramReply, fingerprint};
use crate::time::Time;
use crate::transaction::{
    Condition, Effects, Evaluated, Evaluation, KeyVersion, Snapshot, StrongError, StrongKey, StrongQuery, Test,
    Transaction, TransactionError, TransactionName,
};

/// The time after which the leader gives up on an evaluation, and rejects its programs.
const EVALUATION_TIMEOUT: Duration = Duration::from_secs(2);
/// The cost of reading a key, beyond its value, in the budget of a step.
const KEY_COST_BYTES: usize = 1_024;

/// A request in an evaluation.
#[derive(Clone, Copy, Debug)]
struct Member {
    number: Number,
    name: TransactionName,
    fingerprint: u64,
}

/// Programs that are evaluated together, and the keys that they hold.
#[derive(Clone, Debug)]
struct Batch {
    members: Vec<Member>,
    versions: BTreeMap<StrongKey, Option<KeyVersion>>,
    /// The size of the values that it has read, or of its effects.
    bytes: usize,
}

/// The programs of one term as leader.
#[derive(Clone, Debug, Default)]
pub(super) struct Programs {
    term: Option<Term>,
    pub(super) queues: KeyQueues,
    next: Holder,
    /// The batches that the runtime is evaluating, with their timeouts.
    evaluating: BTreeMap<Holder, (Time, Batch)>,
    /// The batches that wait to be admitted to the log.
    evaluated: Vec<(Batch, Effects)>,
    has_new_effects: bool,
    /// The keys that each unapplied entry holds.
    proposed: VecDeque<(Index, Vec<StrongKey>)>,
    /// The size of the batches in `evaluating` and `evaluated`.
    bytes: usize,
}

impl Programs {
    /// Returns whether [`Requests::run_programs`] can make progress.
    pub(super) fn is_due(&self) -> bool {
        self.has_new_effects || self.may_start() && self.queues.has_candidates()
    }

    const fn may_start(&self) -> bool {
        self.bytes < limits::EVALUATION_BYTES_MAX / 2
    }
}

impl Requests {
    /// Queues a program, or a transaction that shares a key with one. Returns false for any other request.
    pub(super) fn queue_for_keys(&mut self, number: Number) -> bool {
        let queues = &mut self.programs.queues;
        let keys = match self.pending.get(number).map(|request| &request.query) {
            Some(StrongQuery::Run { program, .. }) => program.all_keys(),
            Some(StrongQuery::Transact { transaction, .. })
                if transaction.ops().any(|op| queues.is_contended(op.key())) && !transaction.is_read() =>
            {
                transaction.ops().map(|op| op.key().clone()).collect()
            }
            _ => return false,
        };
        queues.enqueue(number, keys);
        self.pending.set_state(number, State::Queued);
        true
    }

    /// Releases the keys of applied entries. If this node's leadership has changed, routes all queued requests anew.
    pub(super) fn follow_log(&mut self, replica: Option<&Replica>) {
        let leader = replica.filter(|replica| replica.leads());
        let (term, programs) = (leader.map(|leader| leader.raft.current_term()), &mut self.programs);
        if term != programs.term {
            *programs = Programs { term, next: programs.next, ..Programs::default() };
            self.pending.retry_queued();
        }
        let applied = leader.map_or(Index(0), |leader| leader.map().state.applied.index);
        while let Some((_, keys)) = programs.proposed.pop_front_if(|(index, _)| *index <= applied) {
            programs.queues.release(&keys);
        }
    }

    /// Proposes finished evaluations, and starts those whose keys are free, up to the budget of one step.
    pub(in crate::strong) fn run_programs<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
    ) -> Result<(), StorageError> {
        while let Some(first) = self.programs.evaluating.first_entry()
            && first.get().0 <= context.now()
        {
            let (_, batch) = first.remove();
            self.reject_batch(context, &batch, batch.members.len(), &StrongError::Overloaded);
        }
        self.programs.has_new_effects = false;
        for (batch, effects) in core::mem::take(&mut self.programs.evaluated) {
            self.propose_effects(context, replica, batch, effects);
        }
        let mut cost = 0;
        while cost < limits::STRONG_STEP_BYTES
            && self.programs.may_start()
            && let Some(number) = self.programs.queues.next_ready()
        {
            if matches!(self.pending.get(number).map(|request| &request.query), Some(StrongQuery::Run { .. })) {
                cost += self.evaluate(context, replica, number)?;
            } else {
                self.programs.queues.remove(number);
                self.pending.set_state(number, State::New);
                self.append(context, replica, number)?;
            }
        }
        Ok(())
    }

    /// Starts to evaluate a ready program, and those that wait directly behind it. Returns the cost of its reads.
    fn evaluate<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        first: Number,
    ) -> Result<usize, StorageError> {
        let (id, clock_ms) = (self.programs.next, replica.clock_ms(context.now()));
        self.programs.next += 1;
        let (mut read, mut members, mut programs) = (ReadSet::default(), Vec::<Member>::new(), Vec::new());
        let mut next = BTreeSet::from([first]);
        while let Some(number) = next.pop_first().filter(|_| members.len() < limits::EVALUATION_PROGRAMS_MAX) {
            let query = self.pending.get(number).map(|request| &request.query);
            let Some(StrongQuery::Run { name: Some(name), program }) = query else { continue };
            let Some(keys) = self.programs.queues.keys_if_ready(number, Some(id)) else { continue };
            // A retry must see the result of the original.
            if members.iter().any(|member| member.name.id == name.id) {
                continue;
            }
            match read.add((replica.map(), &context.storage), clock_ms, program, keys) {
                Ok(has_changed) => {
                    members.push(Member { number, name: *name, fingerprint: fingerprint(program) });
                    programs.push((program.clone(), has_changed));
                    next.append(&mut self.programs.queues.grant(number, id));
                }
                Err(_) if number != first => break,
                Err(unread) => self.reject_unread(context, replica, number, unread)?,
            }
        }
        let ReadSet { versions, items, bytes } = read;
        let cost = bytes + versions.len() * KEY_COST_BYTES;
        if !members.is_empty() {
            let snapshot = Snapshot { clock_ms, wall: context.wall, items, has_watched_change: false };
            context.effects.push(Output::Evaluate(Box::new(Evaluation { id, snapshot, programs })));
            self.programs.bytes += bytes;
            self.programs
                .evaluating
                .insert(id, (context.now() + EVALUATION_TIMEOUT, Batch { members, versions, bytes }));
        }
        Ok(cost)
    }

    fn reject_unread<S>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: Number,
        unread: Unread,
    ) -> Result<(), StorageError> {
        self.programs.queues.remove(number);
        match unread {
            Unread::TooLarge => self.pending.finish(context, number, Err(TransactionError::ReadsTooMuch.into())),
            Unread::Failed(key, error) => self.pending.fail_over(context, replica, number, error, Some(key))?,
        }
        Ok(())
    }

    /// Takes the result of an evaluation, unless the leader has given up on it.
    pub(in crate::strong) fn on_evaluated<S>(
        &mut self,
        context: &mut Context<S>,
        Evaluated { id, effects }: Evaluated,
    ) {
        let Some((_, mut batch)) = self.programs.evaluating.remove(&id) else { return };
        let fits = |effects: Effects| {
            let is_within = self.programs.bytes + effects.bytes() <= limits::EVALUATION_BYTES_MAX;
            if is_within { Ok(effects) } else { Err(StrongError::Overloaded) }
        };
        match effects.and_then(fits) {
            Ok(effects) => {
                batch.members.drain(effects.replies.len()..).for_each(|member| self.pending.retry(member.number));
                self.programs.bytes = self.programs.bytes - batch.bytes + effects.bytes();
                batch.bytes = effects.bytes();
                self.programs.evaluated.push((batch, effects));
                self.programs.has_new_effects = true;
            }
            Err(error) => self.reject_batch(context, &batch, 1, &error),
        }
    }

    /// Ends a batch without an entry. Its first `count` requests fail, and the others are queued again.
    fn reject_batch<S>(&mut self, context: &mut Context<S>, batch: &Batch, count: usize, error: &StrongError) {
        self.programs.bytes -= batch.bytes;
        self.programs.queues.release(batch.versions.keys());
        let (rejected, others) = batch.members.split_at(count);
        rejected.iter().for_each(|member| self.pending.finish(context, member.number, Err(error.clone())));
        others.iter().for_each(|member| self.pending.retry(member.number));
    }

    /// Appends the effects of a batch to the log, rejects them, or defers them.
    fn propose_effects<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        batch: Batch,
        effects: Effects,
    ) {
        // A request that has timed out must not get its first entry afterwards.
        if batch.members.iter().any(|member| self.pending.get(member.number).is_none()) {
            return self.reject_batch(context, &batch, 0, &StrongError::Overloaded);
        }
        let condition = |(key, version): (&StrongKey, &Option<KeyVersion>)| Condition {
            key: key.clone(),
            test: version.map_or(Test::Exists(false), Test::Version),
        };
        let conditions = batch.versions.iter().map(condition).collect();
        let transaction = Transaction { conditions, ..Transaction::of(effects.ops(replica.clock_ms(context.now()))) };
        if replica.lacks_space_for(context, &transaction) {
            return self.reject_batch(context, &batch, batch.members.len(), &StrongError::Full);
        }
        let reply = |(member, bytes): (&Member, &bytes::Bytes)| ProgramReply {
            name: member.name,
            fingerprint: member.fingerprint,
            bytes: bytes.clone(),
        };
        let replies = batch.members.iter().zip(&effects.replies).map(reply).collect();
        let is_admitted = !replica.must_wait(context, &transaction);
        let entry = is_admitted.then(|| replica.append(context, Action::Effects { transaction, replies })).flatten();
        let Some(entry) = entry else { return self.programs.evaluated.push((batch, effects)) };
        self.pending.propose(batch.members.iter().map(|member| member.number), entry);
        self.programs.bytes -= batch.bytes;
        self.programs.proposed.push_back((entry.index, batch.versions.into_keys().collect()));
    }
}
