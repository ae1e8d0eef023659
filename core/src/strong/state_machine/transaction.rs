//! Executes one transaction: reads its keys, tests its conditions, and writes its changes as one revision.

use alloc::vec::Vec;

use super::revision::Touched;
use super::state::StateMachine;
use super::write_buffer::{Before, WriteBuffer};
use crate::limits;
use crate::planted::planted;
use crate::sorted::SortedMap;
use crate::storage::{Storage, StorageError};
use crate::transaction::{
    Compare, Condition, Op, OpResult, Outcome, Revision, Stored, StrongKey, Transaction, TransactionError,
};
use crate::value::Value;

/// The reason why a transaction aborts before writing anything.
enum Abort {
    Rejected(TransactionError),
    Storage(StorageError),
}

/// The keys that a transaction has read.
#[derive(Default)]
struct ReadSet {
    keys: SortedMap<StrongKey, Before>,
    /// The expired keys. They are absent in `keys`.
    expired: SortedMap<StrongKey, Touched>,
    bytes: usize,
}

impl ReadSet {
    fn get(&self, key: &StrongKey) -> Option<&Stored> {
        match self.keys.get(key)? {
            Before::Known(stored) => stored.as_ref(),
            Before::Corrupt => None,
        }
    }

    fn holds(&self, Condition { key, test }: &Condition) -> Result<bool, TransactionError> {
        let current = self.get(key);
        Ok(match test {
            Compare::Revision(revision) => current.is_some_and(|stored| stored.revision == *revision),
            Compare::Value(value) => current.is_some_and(|stored| stored.value == *value),
            Compare::Version(version) => current.is_some_and(|stored| stored.version() == *version),
            Compare::Exists(exists) => current.is_some() == *exists,
            Compare::Between { min, max } => (*min..=*max).contains(&number_of(key, current)?),
        })
    }
}

impl StateMachine {
    /// Executes a transaction. `corrupt` are keys that it deletes although the leader could not read them.
    pub(super) fn transact<S: Storage>(
        &mut self,
        buffer: &mut WriteBuffer<'_, S>,
        transaction: &Transaction,
        corrupt: &[StrongKey],
    ) -> Result<Result<Outcome, TransactionError>, StorageError> {
        let (succeeded, ReadSet { keys, expired, .. }) = match self.read_keys(buffer, transaction, corrupt) {
            Ok(read) => read,
            Err(Abort::Rejected(error)) => return Ok(Err(error)),
            Err(Abort::Storage(error)) => return Err(error),
        };
        self.write(buffer, expired);
        let ops = if succeeded { &transaction.then } else { &transaction.otherwise };
        let (revision, clock_ms) = (self.state.revision.next(), self.state.clock_ms);
        let mut execution = Execution { revision, clock_ms, read: keys, touched: SortedMap::new() };
        let results = match ops.iter().map(|op| execution.execute(op)).collect::<Result<Vec<_>, _>>() {
            Ok(results) => results,
            Err(error) => return Ok(Err(error)),
        };
        let returned = returned_bytes(&results);
        if self.has_budget() && returned > limits::TRANSACTION_RETURNED_BYTES_MAX {
            return Ok(Err(TransactionError::ReturnsTooMuch));
        }
        buffer.charge(returned);
        self.write(buffer, execution.touched);
        Ok(Ok(Outcome { succeeded, revision: self.state.revision, results }))
    }

    fn has_budget(&self) -> bool {
        planted!(self.bugs, UnboundedTransaction, return false);
        self.is_bounded
    }

    /// Reads the keys of the conditions, then those of the selected branch. Also returns whether all conditions hold.
    fn read_keys<S: Storage>(
        &self,
        buffer: &WriteBuffer<'_, S>,
        transaction: &Transaction,
        corrupt: &[StrongKey],
    ) -> Result<(bool, ReadSet), Abort> {
        let mut read = ReadSet::default();
        for Condition { key, .. } in &transaction.conditions {
            self.read_key(buffer, &mut read, key)?;
        }
        let mut succeeded = true;
        // All are tested, so that their order does not decide whether a wrong value is reported.
        for condition in &transaction.conditions {
            succeeded &= read.holds(condition).map_err(Abort::Rejected)?;
        }
        for op in if succeeded { &transaction.then } else { &transaction.otherwise } {
            let key = op.key();
            // Budget and expiry depend on the content, so all replicas must agree on the keys that they do not read.
            let is_blind = matches!(op, Op::Delete(_)) && (!self.is_bounded || corrupt.contains(key));
            if is_blind && !read.keys.contains_key(key) {
                let before = buffer.get_to_delete(&self.generation.now(key)).map_err(Abort::Storage)?;
                read.keys.insert(key.clone(), before);
            }
            self.read_key(buffer, &mut read, key)?;
        }
        Ok((succeeded, read))
    }

    fn read_key<S: Storage>(
        &self,
        buffer: &WriteBuffer<'_, S>,
        read: &mut ReadSet,
        key: &StrongKey,
    ) -> Result<(), Abort> {
        if read.keys.contains_key(key) {
            return Ok(());
        }
        let mut current: Option<Stored> = buffer.get(&self.generation.now(key)).map_err(Abort::Storage)?;
        read.bytes += current.as_ref().map_or(0, |stored| stored.value.bytes.len());
        if self.has_budget() && read.bytes > limits::TRANSACTION_READ_BYTES_MAX {
            return Err(Abort::Rejected(TransactionError::ReadsTooMuch));
        }
        if let Some(expired) = current.take_if(|stored| self.is_expired(stored, self.state.clock_ms)) {
            read.expired.insert(key.clone(), Touched::removed(Before::Known(Some(expired))));
        }
        read.keys.insert(key.clone(), Before::Known(current));
        Ok(())
    }
}

/// Returns the size of the values in a transaction's results.
pub(super) fn returned_bytes(results: &[OpResult]) -> usize {
    let bytes = |done: &OpResult| match done {
        OpResult::Found(Some(stored)) => stored.value.bytes.len(),
        OpResult::Reply(reply) => reply.len(),
        _ => 0,
    };
    results.iter().map(bytes).sum()
}

/// The operations of one transaction in progress, before anything is written.
struct Execution {
    /// The revision that its changes get.
    revision: Revision,
    clock_ms: u64,
    read: SortedMap<StrongKey, Before>,
    touched: SortedMap<StrongKey, Touched>,
}

impl Execution {
    fn execute(&mut self, op: &Op) -> Result<OpResult, TransactionError> {
        let key = op.key();
        let known = match (self.touched.get(key), self.read.get(key)) {
            (Some(touched), _) => touched.after.clone(),
            (None, Some(Before::Known(known))) => known.clone(),
            (None, None) => None,
            // Only a delete reads a corrupt key.
            (None, Some(Before::Corrupt)) => {
                self.touched.insert(key.clone(), Touched::removed(Before::Corrupt));
                return Ok(OpResult::Deleted(true));
            }
        };
        let clock_ms = self.clock_ms;
        let deadline = |ttl_ms: &Option<u64>| ttl_ms.map(|ttl| clock_ms.saturating_add(ttl));
        Ok(match op {
            Op::Get(_) => OpResult::Found(known),
            Op::Put { value, ttl_ms, .. } => OpResult::Put(self.set(key, known, value.clone(), deadline(ttl_ms))),
            Op::Add { amount, .. } => {
                let sum = number_of(key, known.as_ref())?.checked_add(*amount);
                let sum = sum.ok_or_else(|| TransactionError::NoNumber(key.clone()))?;
                let deadline_ms = known.as_ref().and_then(|stored| stored.deadline_ms);
                self.set(key, known, Value::json(alloc::format!("{sum}")), deadline_ms);
                OpResult::Sum(sum)
            }
            Op::Delete(_) => {
                let existed = known.is_some();
                if existed {
                    self.touch(key, known, None, true);
                }
                OpResult::Deleted(existed)
            }
            Op::Renew { ttl_ms, .. } => {
                let renewed = known.clone().map(|stored| Stored { deadline_ms: deadline(ttl_ms), ..stored });
                let exists = renewed.is_some();
                if exists {
                    self.touch(key, known, renewed, false);
                }
                OpResult::Renewed(exists)
            }
        })
    }

    /// Sets a key. Returns the revision that created it.
    fn set(&mut self, key: &StrongKey, known: Option<Stored>, value: Value, deadline_ms: Option<u64>) -> Revision {
        let revision = self.revision;
        let created = known.as_ref().map_or(revision, |stored| stored.created);
        self.touch(key, known, Some(Stored { revision, created, deadline_ms, value }), true);
        created
    }

    fn touch(&mut self, key: &StrongKey, known: Option<Stored>, after: Option<Stored>, changes: bool) {
        let untouched = || Touched { before: Before::Known(known), after: None, has_changed: false };
        let touched = self.touched.entry(key.clone()).or_insert_with(untouched);
        touched.after = after;
        touched.has_changed |= changes;
    }
}

/// Parses the value of a key as an integer, in JSON or plain text. An absent key counts as 0.
fn number_of(key: &StrongKey, stored: Option<&Stored>) -> Result<i64, TransactionError> {
    let Some(stored) = stored else { return Ok(0) };
    let text = core::str::from_utf8(&stored.value.bytes).ok();
    text.and_then(|text| text.trim().parse().ok()).ok_or_else(|| TransactionError::NoNumber(key.clone()))
}
