//! The locks on keys that the leader keeps, and the queues in which requests wait for them. An evaluation holds its
//! keys exclusively. Unapplied transactions share theirs, because the log orders them.
//!
//! A free key goes to the request with the lowest number. That order is the same for all keys, so no request deadlocks
//! or starves. A program may overtake others only by joining the evaluation that already holds the key.

use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};

use super::request::RequestNumber;
use crate::transaction::StrongKey;

/// The id of the evaluation that holds a key.
pub(super) type Holder = u64;

/// How a request needs its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// A transaction.
    Shared,
    /// A program.
    Exclusive,
}

/// The lock on a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lock {
    /// The number of unapplied writes.
    Shared(usize),
    Exclusive(Holder),
}

/// The keys that are held, and the requests that wait for keys.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyQueues {
    locks: BTreeMap<StrongKey, Lock>,
    waiting: BTreeSet<(StrongKey, RequestNumber)>,
    requests: BTreeMap<RequestNumber, (Access, BTreeSet<StrongKey>)>,
    /// The requests that may have become ready.
    candidates: BTreeSet<RequestNumber>,
}

impl KeyQueues {
    /// Returns whether a transaction must wait for a key.
    pub(super) fn is_contended(&self, key: &StrongKey) -> bool {
        matches!(self.locks.get(key), Some(Lock::Exclusive(_))) || self.first_from(key, 0).is_some()
    }

    /// Returns the first request that waits for a key, from a number on.
    fn first_from(&self, key: &StrongKey, from: RequestNumber) -> Option<RequestNumber> {
        if self.waiting.is_empty() {
            return None;
        }
        let (found, number) = self.waiting.range((key.clone(), from)..).next()?;
        (found == key).then_some(*number)
    }

    pub(super) fn enqueue(&mut self, number: RequestNumber, access: Access, keys: BTreeSet<StrongKey>) {
        self.waiting.extend(keys.iter().map(|key| (key.clone(), number)));
        self.requests.insert(number, (access, keys));
        self.candidates.insert(number);
    }

    /// Returns the keys that a request waits for.
    pub(super) fn keys(&self, number: RequestNumber) -> Option<&BTreeSet<StrongKey>> {
        self.requests.get(&number).map(|(_, keys)| keys)
    }

    /// Returns whether each key of a request is either held by `holder`, or available with this request first in line.
    pub(super) fn is_ready(&self, number: RequestNumber, holder: Option<Holder>) -> bool {
        let Some((access, keys)) = self.requests.get(&number) else { return false };
        keys.iter().all(|key| match self.locks.get(key) {
            Some(Lock::Exclusive(held)) => Some(*held) == holder,
            Some(Lock::Shared(_)) if *access == Access::Exclusive => false,
            Some(Lock::Shared(_)) | None => self.first_from(key, 0) == Some(number),
        })
    }

    /// Returns the requests that wait directly behind a request.
    pub(super) fn behind(&self, number: RequestNumber) -> impl Iterator<Item = RequestNumber> {
        self.keys(number).into_iter().flatten().filter_map(move |key| self.first_from(key, number + 1))
    }

    pub(super) fn has_candidates(&self) -> bool {
        !self.candidates.is_empty()
    }

    /// Returns a request that is ready. The caller must grant it its keys, or remove it.
    pub(super) fn next_ready(&mut self) -> Option<RequestNumber> {
        while let Some(number) = self.candidates.pop_first() {
            if self.is_ready(number, None) {
                return Some(number);
            }
        }
        None
    }

    /// Lets `holder` hold the keys of a ready program.
    pub(super) fn grant(&mut self, number: RequestNumber, holder: Holder) {
        let keys = self.dequeue(number);
        self.locks.extend(keys.into_iter().map(|key| (key, Lock::Exclusive(holder))));
    }

    /// Locks a key for an unapplied write. Returns false if an evaluation holds it.
    pub(super) fn share(&mut self, key: &StrongKey) -> bool {
        let Lock::Shared(writes) = self.locks.entry(key.clone()).or_insert(Lock::Shared(0)) else { return false };
        *writes += 1;
        true
    }

    /// Removes a request from its queues, if it is in any.
    pub(super) fn remove(&mut self, number: RequestNumber) {
        self.dequeue(number).iter().for_each(|key| self.wake(key));
    }

    /// Undoes one [`Self::grant`] or [`Self::share`] of each key.
    pub(super) fn release<'a>(&mut self, keys: impl IntoIterator<Item = &'a StrongKey>) {
        for key in keys {
            let Entry::Occupied(mut lock) = self.locks.entry(key.clone()) else { continue };
            if let Lock::Shared(writes @ 2..) = lock.get_mut() {
                *writes -= 1;
            } else {
                lock.remove();
                self.wake(key);
            }
        }
    }

    fn dequeue(&mut self, number: RequestNumber) -> BTreeSet<StrongKey> {
        let keys = self.requests.remove(&number).map(|(_, keys)| keys).unwrap_or_default();
        keys.iter().for_each(|key| _ = self.waiting.remove(&(key.clone(), number)));
        keys
    }

    fn wake(&mut self, key: &StrongKey) {
        let first = self.first_from(key, 0);
        self.candidates.extend(first);
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec::Vec;

    use super::*;
    use crate::rng::Rng;

    type Request = (Access, BTreeSet<StrongKey>);

    fn key(number: u64) -> StrongKey {
        StrongKey::new(number.to_string()).expect("a valid key")
    }

    #[test]
    fn a_request_is_ready_exactly_if_no_conflicting_holder_and_no_earlier_request_shares_a_key() {
        for seed in 0..200 {
            let (mut rng, mut queues) = (Rng::labelled(seed, "key queues"), KeyQueues::default());
            let (mut waiting, mut held) = (BTreeMap::<RequestNumber, Request>::new(), Vec::<Request>::new());
            for _ in 0..60 {
                let number = rng.below(40);
                if !held.is_empty() && rng.chance(300_000) {
                    queues.release(&held.remove(0).1);
                } else if waiting.remove(&number).is_some() {
                    queues.remove(number);
                } else {
                    let access = if rng.chance(500_000) { Access::Shared } else { Access::Exclusive };
                    let keys: BTreeSet<_> = (0..number % 4).map(|_| key(rng.below(5))).collect();
                    queues.enqueue(number, access, keys.clone());
                    waiting.insert(number, (access, keys));
                }
                loop {
                    let is_ready = |(number, (access, keys)): &(&RequestNumber, &Request)| {
                        let conflicting = held.iter().filter(|(other, _)| [*other, *access] != [Access::Shared; 2]);
                        let earlier = waiting.range(..**number).map(|(_, request)| request);
                        earlier.chain(conflicting).all(|(_, other)| other.is_disjoint(keys))
                    };
                    let expected = waiting.iter().find(is_ready).map(|(number, _)| *number);
                    assert_eq!(queues.next_ready(), expected, "seed {seed}");
                    let Some((number, (access, keys))) = expected.and_then(|number| waiting.remove_entry(&number))
                    else {
                        break;
                    };
                    if access == Access::Shared {
                        queues.remove(number);
                        assert!(keys.iter().all(|key| queues.share(key)));
                    } else {
                        queues.grant(number, number);
                    }
                    held.push((access, keys));
                }
            }
        }
    }

    #[test]
    fn a_program_overtakes_others_only_for_keys_that_its_evaluation_holds() {
        let mut queues = KeyQueues::default();
        queues.enqueue(1, Access::Exclusive, [key(0)].into());
        queues.enqueue(2, Access::Shared, [key(0), key(1)].into());
        queues.enqueue(3, Access::Exclusive, [key(0), key(1)].into());
        queues.enqueue(4, Access::Exclusive, [key(0), key(2)].into());
        queues.grant(1, 7);
        assert_eq!([3, 4].map(|number| queues.is_ready(number, Some(7))), [false, true]);
        assert_eq!(queues.next_ready(), None);
    }
}
