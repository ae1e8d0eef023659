//! Programs on the leader, from their queue to their log entry.
//!
//! A key is held by one evaluation at a time, from its read until its effects are applied. The programs that wait for
//! it meanwhile are evaluated together next, so a hot key costs one log entry per round trip. An evaluation also waits
//! for the unapplied transactions on its keys, so only expiry can change what it has read. The conditions of its entry,
//! which are the versions that it has read, detect that.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use super::Requests;
use super::key_queues::{Access, Holder, KeyQueues};
use super::read_set::{KEY_COST_BYTES, ReadSet, Unread};
use super::request::{RequestNumber, State};
use crate::cluster_version::ClusterVersion;
use crate::limits;
use crate::planted::{Planted, planted};
use crate::raft::{Index, Term};
use crate::storage::{Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::interface::Output;
use crate::strong::replica::Replica;
use crate::strong::state_machine::{Action, ProgramReply, fingerprint};
use crate::time::Time;
use crate::transaction::{
    Compare, Condition, Effects, Evaluated, Evaluation, KeyVersion, Op, Snapshot, StrongError, StrongIdempotencyKey,
    StrongKey, StrongQuery, Transaction, TransactionError,
};

/// The time after which the leader gives up on an evaluation, and rejects its programs.
const EVALUATION_TIMEOUT: Duration = Duration::from_secs(2);
/// The size of the replies above which an entry is rejected while disks are full, even if it writes nothing.
const FULL_DISK_REPLY_BYTES_MAX: usize = 64 * 1_024;

/// A request in an evaluation.
#[derive(Clone, Copy, Debug)]
struct Member {
    number: RequestNumber,
    name: StrongIdempotencyKey,
    fingerprint: u64,
}

/// Programs that are evaluated together, and the keys that they hold.
#[derive(Clone, Debug)]
struct Batch {
    members: Vec<Member>,
    versions: BTreeMap<StrongKey, Option<KeyVersion>>,
    /// The size of the values that it has read, or of its effects.
    value_bytes: usize,
}

impl Batch {
    /// Returns the memory that it takes.
    fn bytes(&self) -> usize {
        self.value_bytes + self.versions.len() * KEY_COST_BYTES
    }

    /// Returns the conditions under which its effects are applied.
    fn guards(&self, bugs: Planted) -> Vec<Condition> {
        let guard = |(key, version): (&StrongKey, &Option<KeyVersion>)| {
            let test = version.map_or(Compare::Exists(false), Compare::Version);
            planted!(
                bugs,
                GuardIgnoresDeadline,
                test = version.map_or(test, |version| Compare::Revision(version.revision))
            );
            Condition { key: key.clone(), test }
        };
        planted!(bugs, EffectsWithoutGuards, return Vec::new());
        self.versions.iter().map(guard).collect()
    }
}

/// Returns the keys that a transaction must lock.
fn written_keys(transaction: &Transaction, bugs: Planted) -> impl Iterator<Item = &StrongKey> {
    let writes = move |op: &&Op| {
        planted!(bugs, GuardIgnoresDeadline, return !matches!(op, Op::Get(_) | Op::Renew { .. }));
        match op {
            Op::Get(_) => false,
            Op::Put { .. } | Op::Add { .. } | Op::Renew { .. } | Op::Delete(_) => true,
        }
    };
    transaction.ops().filter(writes).map(Op::key)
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

    /// Locks the keys of a transaction that has become the entry at `index`, until that is applied.
    pub(super) fn note_transaction(&mut self, index: Index, mut keys: Vec<StrongKey>) {
        keys.retain(|key| self.queues.share(key));
        if !keys.is_empty() {
            self.proposed.push_back((index, keys));
        }
    }

    const fn may_start(&self) -> bool {
        self.bytes < limits::EVALUATION_BYTES_MAX / 2
    }
}

/// Returns the keys that an action locks while it is unapplied.
pub(super) fn keys_to_lock(action: &Action, bugs: Planted) -> Vec<StrongKey> {
    planted!(bugs, EvaluateBeforeWrites, return Vec::new());
    action.transaction().into_iter().flat_map(|transaction| written_keys(transaction, bugs)).cloned().collect()
}

impl Requests {
    /// Queues a program, or a transaction that shares a key with one. Returns false for any other request.
    pub(super) fn queue_for_keys(&mut self, number: RequestNumber, bugs: Planted) -> bool {
        let queues = &mut self.programs.queues;
        match self.pending.get(number).map(|request| (request.program(), &request.query)) {
            Some((Some(program), _)) => queues.enqueue(number, Access::Exclusive, program.all_keys()),
            Some((_, StrongQuery::Transact { transaction, .. }))
                if written_keys(transaction, bugs).any(|key| queues.is_contended(key)) =>
            {
                queues.enqueue(number, Access::Shared, written_keys(transaction, bugs).cloned().collect());
            }
            _ => return false,
        }
        self.pending.set_state(number, State::Queued);
        true
    }

    /// Releases the keys of applied entries. If this node's leadership has changed, routes all queued requests again.
    pub(super) fn follow_log(&mut self, replica: Option<&Replica>) {
        let leader = replica.filter(|replica| replica.is_ready_leader());
        let (term, programs) = (leader.map(|leader| leader.raft.current_term()), &mut self.programs);
        if term != programs.term {
            *programs = Programs { term, next: programs.next, ..Programs::default() };
            self.pending.retry_queued();
        }
        let applied = leader.map_or(Index(0), |leader| leader.state_machine().state.applied.index);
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

    /// Starts to evaluate a ready program, and those that wait behind it. Returns the cost of that.
    fn evaluate<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        first: RequestNumber,
    ) -> Result<usize, StorageError> {
        let (id, clock_ms) = (self.programs.next, replica.clock_ms(context.now()));
        self.programs.next += 1;
        // A delete must not be rejected together with a put.
        let members_max = if replica.is_short_of_space(context) { 1 } else { limits::EVALUATION_PROGRAMS_MAX };
        let (mut read, mut members, mut programs) = (ReadSet::default(), Vec::<Member>::new(), Vec::new());
        let (mut next, mut cost) = (BTreeSet::from([first]), 0);
        while members.len() < members_max
            && cost < limits::STRONG_STEP_BYTES
            && let Some(number) = next.pop_first()
        {
            let queues = &mut self.programs.queues;
            let Some(keys) = queues.keys(number) else { continue };
            cost += (1 + keys.len()) * KEY_COST_BYTES;
            next.extend(queues.behind(number));
            // A replaced program keeps its position while the rows of its new keys are loaded.
            let Some(request) = self.pending.get(number).filter(|request| request.state == State::Queued) else {
                continue;
            };
            let (StrongQuery::Run { name: Some(name), program: original }, Some(program)) =
                (&request.query, request.program())
            else {
                continue;
            };
            // A retry must see the result of the original.
            if !queues.is_ready(number, Some(id)) || members.iter().any(|member| member.name.id == name.id) {
                continue;
            }
            match read.add((replica.state_machine(), &context.storage), clock_ms, program, keys) {
                Ok(has_changed) => {
                    cost += program.code.len();
                    members.push(Member { number, name: *name, fingerprint: fingerprint(original) });
                    programs.push((program.clone(), has_changed));
                    queues.grant(number, id);
                }
                Err(unread) => {
                    if number == first {
                        self.reject_unread(context, replica, number, unread)?;
                    }
                    break;
                }
            }
        }
        let ReadSet { versions, items, bytes } = read;
        if !members.is_empty() {
            let allows_pages = context.cluster_version() >= ClusterVersion::LARGE_COLLECTIONS;
            let clock_ms = replica.client_clock_ms(context.now());
            let snapshot = Snapshot { clock_ms, wall: context.wall, items, has_watched_change: false, allows_pages };
            let evaluation = Evaluation { id, snapshot, programs, limits: context.program_limits() };
            context.effects.push(Output::Evaluate(Box::new(evaluation)));
            let batch = Batch { members, versions, value_bytes: bytes };
            self.programs.bytes += batch.bytes();
            self.programs.evaluating.insert(id, (context.now() + EVALUATION_TIMEOUT, batch));
        }
        Ok(cost + bytes)
    }

    /// Fails a request whose keys could not be read, or lets it wait for an intact replica.
    pub(super) fn reject_unread<S>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: RequestNumber,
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
        Evaluated { id, effects, replacement }: Evaluated,
    ) {
        let Some((_, mut batch)) = self.programs.evaluating.remove(&id) else { return };
        let is_first_replaced = replacement.is_some() && effects.is_err();
        if let Some(program) = replacement {
            let Member { number, .. } = batch.members[effects.as_ref().map_or(0, |effects| effects.replies.len())];
            let keys = program.all_keys();
            if self.pending.replace_program(number, program) {
                self.programs.queues.enqueue(number, Access::Exclusive, keys);
            }
        }
        let fits = |effects: Effects| {
            let is_within = self.programs.bytes + effects.bytes() <= limits::EVALUATION_BYTES_MAX;
            if is_within { Ok(effects) } else { Err(StrongError::Overloaded) }
        };
        match effects.and_then(fits) {
            Ok(effects) => {
                batch.members.drain(effects.replies.len()..).for_each(|member| self.pending.retry(member.number));
                self.programs.bytes = self.programs.bytes - batch.value_bytes + effects.bytes();
                batch.value_bytes = effects.bytes();
                self.programs.evaluated.push((batch, effects));
                self.programs.has_new_effects = true;
            }
            Err(error) => self.reject_batch(context, &batch, usize::from(!is_first_replaced), &error),
        }
    }

    /// Ends a batch without an entry. Its first `count` requests fail, and the others are queued again.
    fn reject_batch<S>(&mut self, context: &mut Context<S>, batch: &Batch, count: usize, error: &StrongError) {
        self.programs.bytes -= batch.bytes();
        let locked = batch.versions.keys();
        planted!(
            context.bugs(),
            RejectedProgramKeepsKeys,
            locked = if count == 0 { locked } else { Default::default() }
        );
        self.programs.queues.release(locked);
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
        let ops = effects.ops(replica.clock_ms(context.now()), &batch.versions, context.bugs());
        let transaction = Transaction { conditions: batch.guards(context.bugs()), ..Transaction::of(ops) };
        let needs_space = effects.has_put() || effects.reply_bytes > FULL_DISK_REPLY_BYTES_MAX;
        if replica.lacks_space_for(context, &transaction) || needs_space && replica.is_short_of_space(context) {
            // Several programs are evaluated again, one by one.
            return self.reject_batch(context, &batch, usize::from(batch.members.len() == 1), &StrongError::Full);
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
        self.programs.bytes -= batch.bytes();
        self.programs.proposed.push_back((entry.index, batch.versions.into_keys().collect()));
    }
}
