//! A naive model of the strong keys: it keeps a whole map for each revision. Tests and the simulated world hold the real ones
//! to it.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::map::{Action, Applied};
use crate::transaction::{
    Condition, Deed, Done, Outcome, Revision, Stored, StrongKey, Test, Transaction, TransactionError, TransactionName,
};
use crate::value::Value;

/// All keys at one moment.
pub(crate) type Keys = BTreeMap<StrongKey, Stored>;

/// All maps so far, by their revision.
#[derive(Clone, Debug)]
pub(crate) struct Model {
    pub(crate) maps: Vec<Keys>,
    pub(crate) clock_ms: u64,
    pub(crate) floor: Revision,
    pub(crate) names: BTreeMap<u128, (u64, Result<Outcome, TransactionError>)>,
}

impl Default for Model {
    fn default() -> Self {
        Self { maps: Vec::from([Keys::new()]), clock_ms: 0, floor: Revision(0), names: BTreeMap::new() }
    }
}

impl Model {
    pub(crate) fn now(&self) -> &Keys {
        self.maps.last().expect("the empty one")
    }

    pub(crate) fn at(&self, revision: Revision) -> Option<&Keys> {
        self.maps.get(usize::try_from(revision.0).ok()?)
    }

    pub(crate) fn revision(&self) -> Revision {
        Revision(u64::try_from(self.maps.len() - 1).expect("few"))
    }

    /// Carries out a command at a time of the group's clock.
    pub(super) fn apply(&mut self, clock_ms: u64, action: &Action) -> Applied {
        self.clock_ms = clock_ms;
        match action {
            Action::Transact { name, transaction } => self.transact(*name, transaction),
            Action::Pass { floor } => {
                self.floor = self.floor.max(*floor);
                self.end_keys();
                Applied::Nothing
            }
        }
    }

    fn transact(&mut self, name: Option<TransactionName>, transaction: &Transaction) -> Applied {
        if let Some(name) = name
            && let Some((number, outcome)) = self.names.get(&name.id.0)
            && *number >= name.number
        {
            return if *number == name.number { Applied::Outcome(outcome.clone()) } else { Applied::Superseded };
        }
        let outcome = self.carry_out(transaction);
        if let Some(name) = name.filter(|_| !transaction.is_read()) {
            self.names.insert(name.id.0, (name.number, outcome.clone()));
        }
        Applied::Outcome(outcome)
    }

    pub(crate) fn carry_out(&mut self, transaction: &Transaction) -> Result<Outcome, TransactionError> {
        let mut keys = self.now().clone();
        let holds = |Condition { key, test }: &Condition| match (test, keys.get(key)) {
            (Test::Exists(exists), found) => *exists == found.is_some(),
            (Test::Revision(revision), Some(found)) => found.revision == *revision,
            (Test::Value(value), Some(found)) => found.value == *value,
            (_, None) => false,
        };
        let succeeded = transaction.conditions.iter().all(holds);
        let revision = self.revision().next();
        let (mut changed, mut results) = (false, Vec::new());
        for deed in if succeeded { &transaction.then } else { &transaction.otherwise } {
            let known = keys.get(deed.key()).cloned();
            let created = known.as_ref().map_or(revision, |stored| stored.created);
            let end = |ttl: &Option<u64>| ttl.map(|ttl| self.clock_ms + ttl);
            results.push(match deed {
                Deed::Get(_) => Done::Found(known),
                Deed::Put { key, value, ttl_ms } => {
                    let stored = Stored { revision, created, deadline_ms: end(ttl_ms), value: value.clone() };
                    keys.insert(key.clone(), stored);
                    changed = true;
                    Done::Put(created)
                }
                Deed::Delete(key) => {
                    changed |= known.is_some();
                    Done::Deleted(keys.remove(key).is_some())
                }
                Deed::Add { key, amount } => {
                    let text =
                        known.as_ref().map_or_else(|| "0".into(), |known| String::from_utf8_lossy(&known.value.bytes));
                    let sum = text.parse::<i64>().map(|number| number + amount);
                    let sum = sum.map_err(|_| TransactionError::NoNumber(key.clone()))?;
                    let deadline_ms = known.as_ref().and_then(|known| known.deadline_ms);
                    let value = Value::json(sum.to_string());
                    keys.insert(key.clone(), Stored { revision, created, deadline_ms, value });
                    changed = true;
                    Done::Sum(sum)
                }
                Deed::Renew { key, ttl_ms } => {
                    keys.entry(key.clone()).and_modify(|stored| stored.deadline_ms = end(ttl_ms));
                    Done::Renewed(known.is_some())
                }
            });
        }
        if changed {
            self.maps.push(keys);
        } else {
            *self.maps.last_mut().expect("the empty one") = keys;
        }
        Ok(Outcome { succeeded, revision: self.revision(), results })
    }

    fn end_keys(&mut self) {
        let mut keys = self.now().clone();
        keys.retain(|_, stored| stored.deadline_ms.is_none_or(|at| at > self.clock_ms));
        if keys.len() < self.now().len() {
            self.maps.push(keys);
        }
    }
}
