//! Requests that become log entries, from proposal to response.

use alloc::vec::Vec;

use super::Requests;
use super::corrupt_keys::{hide_added_deletes, overwrite, unreadable_keys};
use super::programs::keys_to_lock;
use super::request::{Request, RequestNumber};
use crate::raft::{Entry, LogId};
use crate::storage::{Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::replica::Replica;
use crate::strong::replica::clock::rounded_up;
use crate::strong::state_machine::{Action, Applied, StateMachine, fingerprint};
use crate::time::WallTime;
use crate::transaction::{
    Op, ResponsePayload, Revision, StrongError, StrongIdempotencyKey, StrongQuery, StrongResponse, Transaction,
};

/// A jump goes to the wall-clock time in microseconds. No cluster makes a million revisions per second, so that is
/// beyond any earlier history, even an unknown one.
const REVISIONS_PER_MS: u64 = 1_000;
/// The jump if the wall clock is slightly behind the known revisions.
pub(in crate::strong) const BUMP_MIN: u64 = 1_000_000;
/// The jump if the wall clock is wrong.
const FALLBACK_BUMP: u64 = 1_000_000_000;
/// The number of revisions (one minute) by which a clock must be behind to count as wrong.
const SKEW_MAX: u64 = 60_000 * REVISIONS_PER_MS;
/// The plausible wall-clock readings: the years 2001 to 2112. JSON numbers are exact up to twice the maximum.
const CLOCK_MIN: u64 = 1_000_000_000_000_000;
const BUMP_TARGET_MAX: u64 = 1 << 52;

/// Returns the revision at which a new history starts, if a lost one reached at least `known`. With correct clocks it
/// is never ahead of them, because a later jump that is unaware of this one must still pass it.
fn bumped_revision(Revision(known): Revision, WallTime(wall_ms): WallTime) -> Revision {
    let by_clock = wall_ms.saturating_mul(REVISIONS_PER_MS);
    let is_wrong = !(CLOCK_MIN..=BUMP_TARGET_MAX).contains(&by_clock) || by_clock + SKEW_MAX < known;
    if is_wrong {
        return Revision(known.saturating_add(FALLBACK_BUMP));
    }
    Revision(if by_clock > known { by_clock } else { known + BUMP_MIN })
}

/// Returns the action that starts a new history, beyond both a lost one and this replica's.
pub(in crate::strong) fn advance_beyond(map: &StateMachine, beyond: Revision, wall: WallTime) -> Action {
    Action::Advance { to: bumped_revision(beyond, wall).max(map.state.revision.next()) }
}

/// Returns the reason why the revision cannot be advanced past `beyond`, if there is one.
pub(super) fn advance_rejection(beyond: Revision) -> Option<StrongError> {
    let future = StrongError::Future { revision: beyond, last: Revision(BUMP_TARGET_MAX) };
    (beyond.0 > BUMP_TARGET_MAX).then_some(future)
}

/// Makes the TTLs of a transaction count from the [rounded-up](rounded_up) clock. Replicas add them to the reading itself.
fn round_up_ttls(transaction: &mut Transaction) {
    for op in transaction.then.iter_mut().chain(&mut transaction.otherwise) {
        if let Op::Put { ttl_ms, .. } | Op::Renew { ttl_ms, .. } = op {
            *ttl_ms = ttl_ms.map(rounded_up);
        }
    }
}

impl Requests {
    /// Appends a request to this leader's log, rejects it, or defers it.
    pub(in crate::strong) fn propose<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: RequestNumber,
    ) -> Result<(), StorageError> {
        if self.queue_for_keys(number, context.bugs()) { Ok(()) } else { self.append(context, replica, number) }
    }

    /// Like [`Self::propose`], for a request that need not wait for its keys.
    pub(super) fn append<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: RequestNumber,
    ) -> Result<(), StorageError> {
        let action = match self.pending.get(number).map(|request| request.query.clone()) {
            Some(StrongQuery::Transact { name: idempotency_key, transaction }) => {
                self.admit(context, replica, number, idempotency_key, transaction)?
            }
            Some(StrongQuery::Advance { beyond }) => {
                Some(advance_beyond(replica.state_machine(), beyond, context.wall))
            }
            _ => None,
        };
        let Some(action) = action else { return Ok(()) };
        let keys = keys_to_lock(&action, context.bugs());
        match replica.append(context, action) {
            Some(entry) => {
                self.pending.propose([number], entry);
                self.programs.note_transaction(entry.index, keys);
            }
            // Leadership is being transferred.
            None => self.pending.wait(number),
        }
        Ok(())
    }

    /// Checks that this leader can apply a transaction, before every replica has to. Returns its action, or `None` if
    /// the request has failed or is deferred.
    fn admit<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: RequestNumber,
        idempotency_key: Option<StrongIdempotencyKey>,
        mut transaction: Transaction,
    ) -> Result<Option<Action>, StorageError> {
        if replica.lacks_space_for(context, &transaction) {
            self.pending.finish(context, number, Err(StrongError::Full));
            return Ok(None);
        }
        if replica.must_wait(context, &transaction) {
            self.pending.wait(number);
            return Ok(None);
        }
        let fingerprint = fingerprint(&transaction);
        round_up_ttls(&mut transaction);
        let mut corrupt = Vec::new();
        for (key, error) in unreadable_keys(replica.state_machine(), &context.storage, &transaction) {
            if replica.has_intact_peer(context.now())
                || !overwrite(replica.state_machine(), &context.storage, &mut transaction, &key)
            {
                return self.pending.fail_over(context, replica, number, error, Some(key)).map(|()| None);
            }
            corrupt.push(key);
        }
        Ok(Some(match idempotency_key {
            Some(idempotency_key) => Action::Request { name: idempotency_key, fingerprint, transaction, corrupt },
            None => Action::Transact { name: None, transaction },
        }))
    }

    /// Responds to the requests of applied entries, and to the watches that they concern.
    pub(in crate::strong) fn on_applied<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        entries: &[(LogId, Entry)],
        results: Vec<Applied>,
    ) -> Result<(), StorageError> {
        for ((log_id, _), result) in entries.iter().zip(results) {
            let clock_ms = rounded_up(replica.state_machine().state.clock_ms);
            if let Applied::Programs(results) = result {
                for result in results {
                    match (self.pending.applied(*log_id), result) {
                        (Some(number), Some(result)) => self.respond_to_applied(context, number, result, clock_ms),
                        (Some(number), None) => self.pending.retry_without_effect(number),
                        (None, _) => break,
                    }
                }
            } else {
                while let Some(number) = self.pending.applied(*log_id) {
                    self.respond_to_applied(context, number, result.clone(), clock_ms);
                }
            }
        }
        self.advance_watches(context, replica)
    }

    fn respond_to_applied<S>(
        &mut self,
        context: &mut Context<S>,
        number: RequestNumber,
        result: Applied,
        clock_ms: u64,
    ) {
        let reply = match result {
            Applied::Nothing | Applied::Programs(_) => return,
            Applied::Forgotten => Err(StrongError::NoMajority { write: true }),
            Applied::Superseded => Err(StrongError::Superseded),
            Applied::Outcome(Err(error)) => Err(StrongError::Transaction(error)),
            Applied::Corrupt => Err(StrongError::Corrupt { key: None }),
            Applied::Outcome(Ok(mut outcome)) => {
                if let Some(Request { query: StrongQuery::Transact { transaction, .. }, .. }) = self.pending.get(number)
                {
                    hide_added_deletes(&mut outcome, transaction);
                }
                Ok(StrongResponse { revision: outcome.revision, clock_ms, found: ResponsePayload::Outcome(outcome) })
            }
        };
        self.pending.finish(context, number, reply);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_history_begins_at_the_wall_clock_unless_that_is_wrong() {
        const NOW_MS: u64 = 1_800_000_000_000;
        const NOW: u64 = NOW_MS * 1_000;
        for (known, wall_ms, target) in [
            (0, NOW_MS, NOW),
            (41, NOW_MS, NOW),
            (NOW - 5, NOW_MS, NOW),
            (NOW + 5, NOW_MS, NOW + 5 + BUMP_MIN),
            (NOW + 2 * SKEW_MAX, NOW_MS, NOW + 2 * SKEW_MAX + FALLBACK_BUMP),
            (41, 0, 41 + FALLBACK_BUMP),
            (41, u64::MAX, 41 + FALLBACK_BUMP),
        ] {
            assert_eq!(bumped_revision(Revision(known), WallTime(wall_ms)), Revision(target), "{known} at {wall_ms}");
        }
    }
}
