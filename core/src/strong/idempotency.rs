//! Executes a named transaction at most once: a retry gets the recorded outcome, and another transaction under the same name
//! is rejected.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use super::draft::{Draft, corrupt_row};
use super::map::{Applied, Map};
use super::tidying::NameUse;
use super::transact::returned_bytes;
use crate::planted::PlantedBug;
use crate::storage::{Storage, StorageError};
use crate::transaction::{Done, Outcome, StrongKey, Transaction, TransactionError, TransactionName};

/// The time for which a name is remembered after its last transaction, in milliseconds of the group's clock.
pub(super) const NAMES_MS: u64 = 600_000;
/// Results with more bytes of values have a row of their own, so that the search for old names reads little.
const INLINE_BYTES_MAX: usize = 1_024;

/// The last transaction of a name.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NameRow {
    number: u64,
    pub(super) clock_ms: u64,
    outcome: Result<Outcome, TransactionError>,
}

/// The suffix of a [`NameRow`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct NameSuffix {
    fingerprint: Option<u64>,
    /// True if the results of the outcome are in the table `results`.
    pub(super) has_results_row: bool,
}

/// A transaction as a command carries it.
#[derive(Clone, Copy)]
pub(super) struct Named<'a> {
    pub(super) name: TransactionName,
    /// `None` in commands before `Level::STRONG_BOUNDS`.
    pub(super) fingerprint: Option<u64>,
    pub(super) transaction: &'a Transaction,
    pub(super) corrupt: &'a [StrongKey],
}

/// Tells the transactions of one caller apart. It need not resist attacks: different callers have different names.
pub(super) fn fingerprint(transaction: &Transaction) -> u64 {
    xxh64(&crate::wire::encode(transaction), 0)
}

impl Map {
    pub(super) fn transact_once<S: Storage>(
        &mut self,
        draft: &mut Draft<'_, S>,
        named: Named<'_>,
    ) -> Result<Applied, StorageError> {
        let Named { name, fingerprint, transaction, corrupt } = named;
        let key = self.generation.name(name.id.0);
        let last = draft.get_with::<NameRow, NameSuffix>(&key);
        if matches!(last, Err(StorageError::Corrupt(_))) && self.is_only_replica {
            // This transaction may be a retry, so it fails. Later ones of the same name must not.
            draft.remove(&key);
        }
        let (last, suffix) = last?.map_or((None, None), |(row, suffix)| (Some(row), suffix));
        let had_results_row = suffix.is_some_and(|suffix| suffix.has_results_row);
        if let Some(last) = last.filter(|last| last.number >= name.number && !self.bugs.has(PlantedBug::RetryTwice)) {
            if last.number > name.number {
                return Ok(Applied::Superseded);
            }
            let recorded = suffix.and_then(|suffix| suffix.fingerprint);
            if recorded.zip(fingerprint).is_some_and(|(recorded, given)| recorded != given)
                && !self.bugs.has(PlantedBug::ReplayOtherRequest)
            {
                return Ok(Applied::Outcome(Err(TransactionError::NameReused)));
            }
            if !self.is_bounded || !transaction.is_read() {
                return self.recorded_outcome(draft, name, last, had_results_row);
            }
        }
        let outcome = self.transact(draft, transaction, corrupt)?;
        // A rejection is recorded too: a duplicate must not succeed after the client has seen it fail.
        if self.is_bounded || !transaction.is_read() {
            self.record(draft, named, outcome.clone(), had_results_row);
        }
        Ok(Applied::Outcome(outcome))
    }

    fn recorded_outcome<S: Storage>(
        &self,
        draft: &Draft<'_, S>,
        name: TransactionName,
        mut row: NameRow,
        has_results_row: bool,
    ) -> Result<Applied, StorageError> {
        if let (Ok(outcome), true) = (&mut row.outcome, has_results_row) {
            outcome.results = draft.get::<Vec<Done>>(&self.generation.results(name.id.0))?.ok_or_else(corrupt_row)?;
        }
        Ok(Applied::Outcome(row.outcome))
    }

    fn record<S: Storage>(
        &mut self,
        draft: &mut Draft<'_, S>,
        Named { name, fingerprint, transaction, .. }: Named<'_>,
        mut outcome: Result<Outcome, TransactionError>,
        had_results_row: bool,
    ) {
        let (id, clock_ms) = (name.id.0, self.state.clock_ms);
        let mut has_results_row = false;
        if let (Ok(Outcome { results, .. }), true) = (&mut outcome, self.is_bounded) {
            if transaction.is_read() {
                // A retry reads again.
                results.clear();
            } else if returned_bytes(results) > INLINE_BYTES_MAX {
                draft.put(&self.generation.results(id), &core::mem::take(results));
                has_results_row = true;
            }
        }
        if had_results_row && !has_results_row {
            draft.remove(&self.generation.results(id));
        }
        let suffix = self.is_bounded.then_some(NameSuffix { fingerprint, has_results_row });
        draft.put_with(&self.generation.name(id), &NameRow { number: name.number, clock_ms, outcome }, suffix.as_ref());
        self.names.note(id, NameUse { clock_ms, has_results_row });
        self.progress.last_name_ms = clock_ms;
    }
}
