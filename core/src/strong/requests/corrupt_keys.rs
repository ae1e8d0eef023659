//! Transactions on corrupt keys. If no replica is intact, a write or delete replaces the key without reading it.

use alloc::vec::Vec;

use crate::limits;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{Space, Storage, StorageError};
use crate::strong::state_machine::{StateMachine, corrupt_row, is_corrupt_row};
use crate::transaction::{Op, OpResult, Outcome, StrongKey, Transaction};

/// Returns the keys of a transaction whose rows are unreadable. Reads as many keys of each branch as applying would.
pub(super) fn unreadable_keys<S: Storage>(
    map: &StateMachine,
    storage: &S,
    transaction: &Transaction,
) -> Vec<(StrongKey, StorageError)> {
    /// The maximum size of a transaction's rows, excluding their values.
    const OVERHEAD_BYTES: usize = 64 * 1_024;
    let (mut sizes, mut unreadable) = (SortedMap::new(), Vec::new());
    let mut read = |key: &StrongKey| {
        let row = storage.get(Space::Strong, &map.generation.now(key));
        match row.map(|row| row.map(|row| row.len())) {
            Ok(Some(0)) => unreadable.push((key.clone(), corrupt_row())),
            Ok(bytes) => return bytes.unwrap_or(0),
            Err(error) => unreadable.push((key.clone(), error)),
        }
        0
    };
    for ops in [&transaction.then, &transaction.otherwise] {
        let (mut seen, mut bytes) = (SortedSet::new(), 0);
        let keys = transaction.conditions.iter().map(|condition| &condition.key).chain(ops.iter().map(Op::key));
        for key in keys.filter(|key| seen.insert(*key)) {
            bytes += *sizes.entry(key).or_insert_with(|| read(key));
            if map.is_bounded && bytes > limits::TRANSACTION_READ_BYTES_MAX + OVERHEAD_BYTES {
                break;
            }
        }
    }
    unreadable
}

/// Rewrites a transaction so that it overwrites a corrupt key without reading it. A put keeps the key's creation
/// revision, so a delete precedes it: all replicas then reach the same result. Returns false if the transaction needs
/// the old value.
pub(super) fn overwrite<S: Storage>(
    map: &StateMachine,
    storage: &S,
    transaction: &mut Transaction,
    key: &StrongKey,
) -> bool {
    let is_tested = transaction.conditions.iter().any(|condition| condition.key == *key);
    if is_tested || !is_corrupt_row(storage, &map.generation.now(key)) {
        return false;
    }
    let otherwise = (!transaction.conditions.is_empty()).then_some(&mut transaction.otherwise);
    [&mut transaction.then].into_iter().chain(otherwise).all(|ops| {
        match ops.iter().find(|op| op.key() == key) {
            Some(Op::Put { .. }) => ops.insert(0, Op::Delete(key.clone())),
            Some(Op::Delete(_)) | None => {}
            Some(Op::Get(_) | Op::Add { .. } | Op::Renew { .. }) => return false,
        }
        true
    })
}

/// Removes the results of the deletes that [`overwrite`] has added to a client's transaction.
pub(super) fn hide_added_deletes(outcome: &mut Outcome, original: &Transaction) {
    let ops = if outcome.succeeded { &original.then } else { &original.otherwise };
    let added = outcome.results.len().saturating_sub(ops.len());
    if outcome.results[..added].iter().all(|done| matches!(done, OpResult::Deleted(_))) {
        outcome.results.drain(..added);
    }
}
