//! A naive reference model of the strong keys, which keeps a whole map for each revision. Tests and the simulator check
//! the real implementation against it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::command::{Action, Applied, Command, ProgramReply};
use crate::limits;
use crate::migrate;
use crate::transaction::{
    Compare, Condition, Op, OpResult, Outcome, Revision, Stored, StrongIdempotencyKey, StrongKey, Transaction,
    TransactionError,
};
use crate::value::Value;

/// All keys at one revision.
pub type Keys = BTreeMap<StrongKey, Stored>;

/// All maps so far, by revision.
#[derive(Clone, Debug)]
pub struct Model {
    /// The keys at each revision.
    pub maps: BTreeMap<Revision, Keys>,
    /// The time of each revision that was made under the bounded rules.
    made_ms: BTreeMap<Revision, u64>,
    is_bounded: bool,
    /// The replicated clock, which decides expiry.
    pub clock_ms: u64,
    /// The oldest revision that can still be read.
    pub compaction_revision: Revision,
    /// For each idempotency key, the sequence number and the result of its latest transaction.
    pub names: BTreeMap<u128, (u64, Result<Outcome, TransactionError>)>,
    fingerprints: BTreeMap<u128, Option<u64>>,
    /// The keys that programs created and deleted within one revision.
    pub transient: BTreeSet<(Revision, StrongKey)>,
}

impl Default for Model {
    fn default() -> Self {
        let (made_ms, is_bounded, clock_ms, compaction_revision, names, fingerprints, transient) = Default::default();
        let maps = [(Revision(0), Keys::new())].into();
        Self { maps, made_ms, is_bounded, clock_ms, compaction_revision, names, fingerprints, transient }
    }
}

fn is_due(stored: &Stored, clock_ms: u64) -> bool {
    stored.deadline_ms.is_some_and(|at| at <= clock_ms)
}

impl Model {
    /// Returns the keys at the current revision.
    pub fn now(&self) -> &Keys {
        &self.maps[&self.revision()]
    }

    /// Returns the keys stored at a revision, including expired ones that await removal.
    pub fn at(&self, revision: Revision) -> Option<&Keys> {
        self.maps.get(&revision)
    }

    /// Returns the keys that reads see at a revision.
    #[cfg(feature = "inspection")]
    pub fn visible(&self, revision: Revision) -> Option<Keys> {
        let mut keys = self.at(revision)?.clone();
        keys.retain(|_, stored| self.made_ms.get(&revision).is_none_or(|made_ms| !is_due(stored, *made_ms)));
        Some(keys)
    }

    /// Returns whether a revision changes a key because it has expired.
    #[cfg(feature = "inspection")]
    pub fn expires(&self, key: &StrongKey, revision: Revision) -> bool {
        let before = self.maps.range(..revision).next_back().and_then(|(_, keys)| keys.get(key));
        before.zip(self.made_ms.get(&revision)).is_some_and(|(stored, made_ms)| is_due(stored, *made_ms))
    }

    /// Returns the time since a revision was made, if known.
    #[cfg(feature = "inspection")]
    pub fn age_ms(&self, revision: Revision) -> Option<u64> {
        self.made_ms.get(&revision).map(|made_ms| self.clock_ms.saturating_sub(*made_ms))
    }

    /// Returns the current revision.
    pub fn revision(&self) -> Revision {
        *self.maps.last_key_value().expect("revision 0 is always present").0
    }

    fn push(&mut self, revision: Revision, keys: Keys) {
        self.maps.insert(revision, keys);
        if self.is_bounded {
            self.made_ms.insert(revision, self.clock_ms);
        }
    }

    /// Applies a log entry. If it takes effect for programs, returns the keys before it and the programs' replies.
    #[cfg(feature = "inspection")]
    pub fn apply_entry(&mut self, entry: &crate::raft::Entry) -> Option<(Keys, Vec<bytes::Bytes>)> {
        let command: Command = super::codec::decode(entry.command()?).expect("leaders write commands");
        let Action::Effects { replies, .. } = &command.action else {
            self.apply(&command);
            return None;
        };
        let is_new =
            replies.iter().all(|reply| self.earlier_result(reply.name, Some(reply.fingerprint), false).is_none());
        let before = self.now().clone();
        let has_results = matches!(self.apply(&command), Applied::Programs(results) if !results.contains(&None));
        (is_new && has_results).then(|| (before, replies.iter().map(|reply| reply.bytes.clone()).collect()))
    }

    pub(super) fn apply(&mut self, Command { cluster_version, clock_ms, action }: &Command) -> Applied {
        self.clock_ms = *clock_ms;
        self.is_bounded |= migrate::is_bounded(*cluster_version);
        match action {
            Action::Transact { name, transaction } => self.transact(*name, None, transaction, &[]),
            Action::Request { name, fingerprint, transaction, corrupt } => {
                self.transact(Some(*name), Some(*fingerprint), transaction, corrupt)
            }
            Action::Effects { transaction, replies } => self.apply_effects(transaction, replies),
            Action::Pass { compaction_revision } => self.maintain(*compaction_revision, &u64::MAX.to_be_bytes()),
            Action::Maintain { compaction_revision, expire_before } => {
                self.maintain(*compaction_revision, expire_before)
            }
            Action::Advance { to } => {
                if *to > self.revision() {
                    self.push(*to, self.now().clone());
                    self.compaction_revision = *to;
                }
                Applied::Outcome(Ok(Outcome { succeeded: true, revision: self.revision(), results: Vec::new() }))
            }
        }
    }

    fn maintain(&mut self, compaction_revision: Revision, before: &[u8]) -> Applied {
        self.compaction_revision = self.compaction_revision.max(compaction_revision.min(self.revision()));
        let due = self.now().iter().filter(|(_, stored)| is_due(stored, self.clock_ms));
        let position = |(key, stored): (&StrongKey, &Stored)| {
            ([&stored.deadline_ms.unwrap_or_default().to_be_bytes()[..], key.as_bytes()].concat(), key.clone())
        };
        let due: BTreeMap<Vec<u8>, StrongKey> =
            due.map(position).filter(|(position, _)| **position < *before).collect();
        self.remove(&due.into_values().take(limits::STRONG_EXPIRED_MAX as usize).collect::<Vec<_>>());
        Applied::Nothing
    }

    fn remove(&mut self, expired: &[StrongKey]) {
        if !expired.is_empty() {
            let mut keys = self.now().clone();
            expired.iter().for_each(|key| _ = keys.remove(key));
            self.push(self.revision().next(), keys);
        }
    }

    fn transact(
        &mut self,
        name: Option<StrongIdempotencyKey>,
        fingerprint: Option<u64>,
        transaction: &Transaction,
        corrupt: &[StrongKey],
    ) -> Applied {
        if let Some(result) = name.and_then(|name| self.earlier_result(name, fingerprint, transaction.is_read())) {
            return result;
        }
        let outcome = self.prepare(transaction, corrupt).and_then(|()| self.execute(transaction));
        if let Some(name) = name.filter(|_| self.is_bounded || !transaction.is_read()) {
            self.names.insert(name.id.0, (name.number, outcome.clone()));
            self.fingerprints.insert(name.id.0, fingerprint);
        }
        Applied::Outcome(outcome)
    }

    /// Returns the result of a request whose idempotency key keeps it from being executed.
    fn earlier_result(&self, name: StrongIdempotencyKey, fingerprint: Option<u64>, is_read: bool) -> Option<Applied> {
        let (number, outcome) = self.names.get(&name.id.0).filter(|(number, _)| *number >= name.number)?;
        let recorded = self.fingerprints.get(&name.id.0).copied().flatten();
        if *number > name.number {
            Some(Applied::Superseded)
        } else if recorded.zip(fingerprint).is_some_and(|(recorded, given)| recorded != given) {
            Some(Applied::Outcome(Err(TransactionError::NameReused)))
        } else {
            (!self.is_bounded || !is_read).then(|| Applied::Outcome(outcome.clone()))
        }
    }

    fn apply_effects(&mut self, transaction: &Transaction, replies: &[ProgramReply]) -> Applied {
        let earlier = replies.iter().map(|reply| self.earlier_result(reply.name, Some(reply.fingerprint), false));
        let earlier: Vec<_> = earlier.collect();
        if earlier.iter().any(Option::is_some) {
            return Applied::Programs(earlier);
        }
        let outcome = self.prepare(transaction, &[]).and_then(|()| self.execute(transaction));
        let Ok(Outcome { succeeded: true, revision, .. }) = outcome else { return Applied::Programs(earlier) };
        let put = transaction.then.iter().filter(|op| matches!(op, Op::Put { .. })).map(Op::key);
        let transient = put.filter(|key| !self.now().contains_key(key));
        let transient: Vec<_> = transient.map(|key| (revision, key.clone())).collect();
        self.transient.extend(transient);
        let record = |ProgramReply { name, fingerprint, bytes }: &ProgramReply| {
            let outcome = Ok(Outcome { succeeded: true, revision, results: [OpResult::Reply(bytes.clone())].into() });
            self.names.insert(name.id.0, (name.number, outcome.clone()));
            self.fingerprints.insert(name.id.0, Some(*fingerprint));
            Some(Applied::Outcome(outcome))
        };
        Applied::Programs(replies.iter().map(record).collect())
    }

    /// Checks the budget for the keys that a transaction reads, and removes those of them that have expired.
    fn prepare(&mut self, transaction: &Transaction, corrupt: &[StrongKey]) -> Result<(), TransactionError> {
        if !self.is_bounded {
            return Ok(());
        }
        let live = |key| self.now().get(key).filter(|stored| !is_due(stored, self.clock_ms));
        let succeeded = succeeds(transaction, live);
        let ops = match succeeded {
            Ok(true) => &transaction.then[..],
            Ok(false) => &transaction.otherwise,
            Err(_) => &[],
        };
        let keys = transaction.conditions.iter().map(|condition| &condition.key).chain(ops.iter().map(Op::key));
        let read = keys.filter(|key| !corrupt.contains(key)).filter_map(|key| self.now().get_key_value(key));
        let read: BTreeMap<&StrongKey, &Stored> = read.collect();
        if read.values().map(|stored| stored.value.bytes.len()).sum::<usize>() > limits::TRANSACTION_READ_BYTES_MAX {
            return Err(TransactionError::ReadsTooMuch);
        }
        succeeded?;
        let expired = read.into_iter().filter(|(_, stored)| is_due(stored, self.clock_ms));
        self.remove(&expired.map(|(key, _)| key.clone()).collect::<Vec<_>>());
        Ok(())
    }

    /// Applies a transaction, and returns its outcome.
    pub fn execute(&mut self, transaction: &Transaction) -> Result<Outcome, TransactionError> {
        let mut keys = self.now().clone();
        let succeeded = succeeds(transaction, |key| keys.get(key))?;
        let revision = self.revision().next();
        let (mut changed, mut results) = (false, Vec::new());
        for op in if succeeded { &transaction.then } else { &transaction.otherwise } {
            let known = keys.get(op.key()).cloned();
            let created = known.as_ref().map_or(revision, |stored| stored.created);
            let expiry = |ttl: &Option<u64>| ttl.map(|ttl| self.clock_ms + ttl);
            results.push(match op {
                Op::Get(_) => OpResult::Found(known),
                Op::Put { key, value, ttl_ms } => {
                    let stored = Stored { revision, created, deadline_ms: expiry(ttl_ms), value: value.clone() };
                    keys.insert(key.clone(), stored);
                    changed = true;
                    OpResult::Put(created)
                }
                Op::Delete(key) => {
                    changed |= known.is_some();
                    OpResult::Deleted(keys.remove(key).is_some())
                }
                Op::Add { key, amount } => {
                    let sum = number(key, known.as_ref())?.checked_add(*amount);
                    let sum = sum.ok_or_else(|| TransactionError::NoNumber(key.clone()))?;
                    let deadline_ms = known.as_ref().and_then(|known| known.deadline_ms);
                    let value = Value::json(sum.to_string());
                    keys.insert(key.clone(), Stored { revision, created, deadline_ms, value });
                    changed = true;
                    OpResult::Sum(sum)
                }
                Op::Renew { key, ttl_ms } => {
                    keys.entry(key.clone()).and_modify(|stored| stored.deadline_ms = expiry(ttl_ms));
                    OpResult::Renewed(known.is_some())
                }
            });
        }
        let bytes =
            |done: &OpResult| if let OpResult::Found(Some(stored)) = done { stored.value.bytes.len() } else { 0 };
        if self.is_bounded && results.iter().map(bytes).sum::<usize>() > limits::TRANSACTION_RETURNED_BYTES_MAX {
            return Err(TransactionError::ReturnsTooMuch);
        }
        if changed {
            self.push(revision, keys);
        } else {
            self.maps.insert(self.revision(), keys);
        }
        Ok(Outcome { succeeded, revision: self.revision(), results })
    }
}

/// Returns `true` if all conditions of a transaction hold for the stored keys.
///
/// # Errors
/// If one compares a value that is not an integer.
pub fn succeeds<'a, 'b>(
    transaction: &'a Transaction,
    stored: impl Fn(&'a StrongKey) -> Option<&'b Stored>,
) -> Result<bool, TransactionError> {
    let mut succeeds = true;
    for Condition { key, test } in &transaction.conditions {
        succeeds &= match (test, stored(key)) {
            (Compare::Exists(exists), stored) => *exists == stored.is_some(),
            (Compare::Between { min, max }, stored) => *min <= number(key, stored)? && number(key, stored)? <= *max,
            (Compare::Revision(revision), Some(stored)) => stored.revision == *revision,
            (Compare::Value(value), Some(stored)) => stored.value == *value,
            (Compare::Version(version), Some(stored)) => stored.version() == *version,
            (_, None) => false,
        };
    }
    Ok(succeeds)
}

fn number(key: &StrongKey, stored: Option<&Stored>) -> Result<i64, TransactionError> {
    let text = stored.map_or_else(|| "0".into(), |stored| String::from_utf8_lossy(&stored.value.bytes));
    text.parse().map_err(|_| TransactionError::NoNumber(key.clone()))
}
