//! Checks TTLs using only the true time of requests and responses: a key never expires early, and its reported TTL
//! counts down until it is gone.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::time::Time;
use quorate_core::transaction::{
    Compare, Condition, Op, OpResult, Outcome, Program, ResponsePayload, Revision, Stored, StrongKey, StrongQuery,
    Transaction,
};

use super::responses::ResponseContext;
use crate::ProgramCommand;
use crate::check::exemption::{Excuses, Exemption};
use crate::clients::{put, reads_the_past};
use crate::world::{Receipt, Script};

/// The maximum delay of an expiry while there is a leader.
const LATE_MAX: Duration = Duration::from_secs(1);
/// The hops allowed for the log entry that expires a key.
const LATE_HOPS: u32 = 4;
/// The TTL assumed for a key that has none: longer than any run.
const NEVER_MS: u64 = 1 << 32;

/// A TTL that was acknowledged.
#[derive(Clone, Copy, Debug)]
struct Lease {
    /// The revision of the response.
    revision: Revision,
    ttl: Duration,
    sent_at: Time,
    acknowledged_at: Time,
    /// The total time for which the group's clock may have stalled when it was sent.
    stalled: Duration,
}

/// The writes of one key.
#[derive(Clone, Debug, Default)]
struct Writes {
    /// The number of writes that may still be applied.
    unresolved: u32,
    /// True if the last one began before all others were acknowledged.
    overlapped: bool,
    /// The time of the last acknowledgement.
    resolved_at: Time,
    /// The TTL, if the last write overlapped no other. Otherwise clients cannot know their order.
    lease: Option<Lease>,
}

/// The writes of all keys.
#[derive(Clone, Debug, Default)]
pub(super) struct Leases(BTreeMap<StrongKey, Writes>);

impl Leases {
    /// Records the first attempt of a transaction.
    pub(crate) fn begin(&mut self, transaction: &Transaction) {
        for (_, step) in writes(transaction).filter(|_| acquired(transaction).is_none()) {
            let writes = self.0.entry(step.key().clone()).or_default();
            (writes.overlapped, writes.lease) = (writes.unresolved > 0, None);
            writes.unresolved += 1;
        }
    }

    /// Drops the keys whose writes were all acknowledged before `before`.
    pub(super) fn prune(&mut self, before: Time) {
        let is_recent =
            |writes: &Writes| writes.lease.map_or(writes.resolved_at, |lease| lease.acknowledged_at) >= before;
        self.0.retain(|_, writes| writes.unresolved > 0 || is_recent(writes));
    }

    fn acknowledge(&mut self, transaction: &Transaction, outcome: &Outcome, lease: Lease) {
        for (index, step) in writes(transaction) {
            let writes = self.0.entry(step.key().clone()).or_default();
            let is_alone = if acquired(transaction).is_some() {
                writes.unresolved == 0 && writes.resolved_at < lease.sent_at
            } else {
                (writes.unresolved, writes.resolved_at) = (writes.unresolved - 1, lease.acknowledged_at);
                !writes.overlapped
            };
            let ttl_ms = match (step, outcome.results.get(index).filter(|_| outcome.succeeded)) {
                (Op::Put { ttl_ms, .. }, Some(_)) | (Op::Renew { ttl_ms, .. }, Some(OpResult::Renewed(true))) => {
                    *ttl_ms
                }
                _ => continue,
            };
            if is_alone && writes.lease.is_none_or(|before| before.revision <= lease.revision) {
                writes.lease = ttl_ms.map(|ttl_ms| Lease { ttl: Duration::from_millis(ttl_ms), ..lease });
            }
        }
    }

    /// Describes a wrong TTL in a response, if there is one. Records the TTLs that the response grants.
    pub(super) fn check_ttls(&mut self, context: ResponseContext<'_>, excuses: &mut Excuses) -> Option<String> {
        let ResponseContext { cluster, request, reply, .. } = context;
        let response = reply.as_ref().ok().filter(|_| request.epoch == context.clients.epoch)?;
        let check = |(key, stored)| self.check_ttl_of(context, key, stored, response.clock_ms, excuses);
        let fault = shown(&request.query, &response.found).into_iter().find_map(check);
        if let ResponsePayload::Outcome(outcome) = &response.found {
            let (sent_at, acknowledged_at, stalled) = (request.sent.first_at, cluster.now, request.sent.stalled);
            let lease = Lease { revision: outcome.revision, ttl: Duration::ZERO, sent_at, acknowledged_at, stalled };
            match &request.query {
                StrongQuery::Transact { transaction, .. } => self.acknowledge(transaction, outcome, lease),
                StrongQuery::Run { program, .. } => {
                    self.acknowledge(&as_transaction(program), &as_outcome(outcome), lease);
                }
                _ => {}
            }
        }
        fault
    }

    fn check_ttl_of(
        &self,
        context: ResponseContext<'_>,
        key: &StrongKey,
        stored: Option<&Stored>,
        clock_ms: u64,
        excuses: &mut Excuses,
    ) -> Option<String> {
        let ResponseContext { cluster, conditions, request, .. } = context;
        let requested_at = request.sent.first_at;
        let lease = self.0.get(key)?.lease.filter(|lease| lease.acknowledged_at < requested_at)?;
        let left = match stored {
            Some(stored) if stored.revision > lease.revision => return None,
            // The clock is rounded up, so the rest of its millisecond is left too.
            Some(stored) => Duration::from_millis(
                stored.deadline_ms.map_or(NEVER_MS, |deadline_ms| (deadline_ms + 1).saturating_sub(clock_ms)),
            ),
            None => Duration::ZERO,
        };
        let stalled = conditions.stalled(cluster.now).saturating_sub(lease.stalled);
        let latest = lease.acknowledged_at + lease.ttl + LATE_MAX + cluster.hop() * LATE_HOPS;
        let is_early = cluster.now + left < lease.sent_at + lease.ttl
            && !excuses.excuse_strong(&[(Exemption::MostClocksJump, conditions.may_have_jumped(lease.sent_at))]);
        let is_late = stored.is_some()
            && requested_at + left > latest
            && !excuses.excuse_strong(&[(Exemption::StalledClock, requested_at + left <= latest + stalled)]);
        (is_early || is_late).then(|| {
            let state = if stored.is_some() { format!("has {left:?} left") } else { "has expired".into() };
            let (ttl, at) = (lease.ttl, lease.acknowledged_at);
            format!("{key:?} {state}: it got a TTL of {ttl:?} at {at}, and the clock may have stalled for {stalled:?}")
        })
    }
}

/// Returns a transaction that grants the same TTL as a program of one command. Any other write ends a known TTL, like a
/// delete.
pub(super) fn as_transaction(program: &Program) -> Transaction {
    let commands = Script::of(program).map(|script| script.commands).unwrap_or_default();
    match (&commands[..], &program.keys[..]) {
        ([ProgramCommand::Acquire { ttl_ms, .. }], [key]) => {
            put(key.clone(), String::new(), Some(Revision(0)), Some(u64::from(*ttl_ms)))
        }
        ([ProgramCommand::Renew { ttl_ms, .. }], [key]) => {
            Transaction::of([Op::Renew { key: key.clone(), ttl_ms: Some(u64::from(*ttl_ms)) }].into())
        }
        (_, keys) => Transaction::of(keys.iter().cloned().map(Op::Delete).collect()),
    }
}

/// Converts the outcome of a program into that of its [`as_transaction`].
fn as_outcome(outcome: &Outcome) -> Outcome {
    let receipt = if let [OpResult::Reply(reply)] = &outcome.results[..] { Receipt::decode(reply) } else { None };
    let done = receipt.and_then(|receipt| match (&receipt.script.commands[..], &receipt.found?[..]) {
        ([ProgramCommand::Acquire { .. }], [None]) => Some(OpResult::Put(outcome.revision)),
        ([ProgramCommand::Renew { .. }], [Some(_)]) => Some(OpResult::Renewed(true)),
        _ => None,
    });
    Outcome { succeeded: done.is_some(), revision: outcome.revision, results: done.into_iter().collect() }
}

/// Returns the key that a transaction writes only if it is absent. Such a write cannot change a running TTL.
fn acquired(transaction: &Transaction) -> Option<&StrongKey> {
    let [Condition { key, test: Compare::Exists(false) }] = &transaction.conditions[..] else { return None };
    let is_put = matches!(&transaction.then[..], [Op::Put { key: put, .. }] if put == key);
    (is_put && transaction.otherwise.iter().all(|step| matches!(step, Op::Get(read) if read == key))).then_some(key)
}

/// Returns the steps that write, with their indices. Those of `otherwise` are numbered after those of `then`.
fn writes(transaction: &Transaction) -> impl Iterator<Item = (usize, &Op)> {
    transaction.then.iter().chain(&transaction.otherwise).enumerate().filter(|(_, step)| !matches!(step, Op::Get(_)))
}

/// Returns the keys that a response reports, whether present or absent.
fn shown<'a>(query: &'a StrongQuery, found: &'a ResponsePayload) -> Vec<(&'a StrongKey, Option<&'a Stored>)> {
    match (query, found) {
        _ if reads_the_past(query) => Vec::new(),
        (StrongQuery::Get { key, .. }, ResponsePayload::Key(stored)) => [(key, stored.as_ref())].into(),
        (StrongQuery::Read { keys, .. }, ResponsePayload::Values(values)) => {
            keys.iter().zip(values.iter().map(Option::as_ref)).collect()
        }
        (_, ResponsePayload::Keys(page)) => page.keys.iter().map(|(key, stored)| (key, Some(stored))).collect(),
        (StrongQuery::Transact { transaction, .. }, ResponsePayload::Outcome(outcome)) => {
            match (acquired(transaction), outcome.results.first()) {
                (Some(key), Some(OpResult::Found(stored))) => [(key, stored.as_ref())].into(),
                (Some(key), _) if outcome.succeeded => [(key, None)].into(),
                _ => Vec::new(),
            }
        }
        _ => Vec::new(),
    }
}
