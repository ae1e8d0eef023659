//! The queues in which requests wait for their keys on the leader. Each key serves its requests in the order of their
//! numbers. That order is the same for all keys, so no request deadlocks or starves.

use alloc::collections::{BTreeMap, BTreeSet};

use super::request::Number;
use crate::transaction::StrongKey;

/// The id of the evaluation that holds a key.
pub(super) type Holder = u64;

/// The keys that are held, and the requests that wait for keys.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyQueues {
    held: BTreeMap<StrongKey, Holder>,
    waiting: BTreeSet<(StrongKey, Number)>,
    keys_of: BTreeMap<Number, BTreeSet<StrongKey>>,
    /// The requests that may have become ready.
    candidates: BTreeSet<Number>,
}

impl KeyQueues {
    /// Returns whether a key is held or waited for.
    pub(super) fn is_contended(&self, key: &StrongKey) -> bool {
        self.held.contains_key(key) || !self.waiting.is_empty() && self.first(key).is_some()
    }

    /// Returns the first request that waits for a key.
    pub(super) fn first(&self, key: &StrongKey) -> Option<Number> {
        let (found, number) = self.waiting.range((key.clone(), 0)..).next()?;
        (found == key).then_some(*number)
    }

    pub(super) fn enqueue(&mut self, number: Number, keys: BTreeSet<StrongKey>) {
        self.waiting.extend(keys.iter().map(|key| (key.clone(), number)));
        self.keys_of.insert(number, keys);
        self.candidates.insert(number);
    }

    /// Returns a request's keys if it is first in all their queues, and none is held by another than `holder`.
    pub(super) fn keys_if_ready(&self, number: Number, holder: Option<Holder>) -> Option<&BTreeSet<StrongKey>> {
        let is_free = |key| self.held.get(key).is_none_or(|held| Some(*held) == holder);
        self.keys_of.get(&number).filter(|keys| keys.iter().all(|key| is_free(key) && self.first(key) == Some(number)))
    }

    pub(super) fn has_candidates(&self) -> bool {
        !self.candidates.is_empty()
    }

    /// Returns a request that is ready. The caller must grant it its keys, or remove it.
    pub(super) fn next_ready(&mut self) -> Option<Number> {
        while let Some(number) = self.candidates.pop_first() {
            if self.keys_if_ready(number, None).is_some() {
                return Some(number);
            }
        }
        None
    }

    /// Lets `holder` hold the keys of a ready request. Returns the requests that are next in their queues.
    pub(super) fn grant(&mut self, number: Number, holder: Holder) -> BTreeSet<Number> {
        let keys = self.dequeue(number);
        let next = keys.iter().filter_map(|key| self.first(key)).collect();
        self.held.extend(keys.into_iter().map(|key| (key, holder)));
        next
    }

    /// Removes a request from its queues, if it is in any.
    pub(super) fn remove(&mut self, number: Number) {
        self.dequeue(number).iter().for_each(|key| self.wake(key));
    }

    pub(super) fn release<'a>(&mut self, keys: impl IntoIterator<Item = &'a StrongKey>) {
        for key in keys {
            self.held.remove(key);
            self.wake(key);
        }
    }

    fn dequeue(&mut self, number: Number) -> BTreeSet<StrongKey> {
        let keys = self.keys_of.remove(&number).unwrap_or_default();
        keys.iter().for_each(|key| _ = self.waiting.remove(&(key.clone(), number)));
        keys
    }

    fn wake(&mut self, key: &StrongKey) {
        let first = self.first(key);
        self.candidates.extend(first);
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec::Vec;

    use super::*;
    use crate::rng::Rng;

    #[test]
    fn a_request_is_ready_exactly_if_no_holder_and_no_earlier_request_shares_a_key() {
        for seed in 0..200 {
            let (mut rng, mut queues) = (Rng::labelled(seed, "key queues"), KeyQueues::default());
            let mut waiting: BTreeMap<Number, BTreeSet<StrongKey>> = BTreeMap::new();
            let mut held: Vec<BTreeSet<StrongKey>> = Vec::new();
            for _ in 0..60 {
                let number = rng.below(40);
                if !held.is_empty() && rng.chance(300_000) {
                    queues.release(&held.remove(0));
                } else if waiting.remove(&number).is_some() {
                    queues.remove(number);
                } else {
                    let key = |_| StrongKey::new(rng.below(5).to_string()).expect("a valid key");
                    waiting.insert(number, (0..number % 4).map(key).collect());
                    queues.enqueue(number, waiting[&number].clone());
                }
                loop {
                    let is_ready = |(number, keys): &(&Number, &BTreeSet<StrongKey>)| {
                        let earlier = waiting.range(..**number).map(|(_, keys)| keys);
                        earlier.chain(&held).all(|other| other.is_disjoint(keys))
                    };
                    let expected = waiting.iter().find(is_ready).map(|(number, _)| *number);
                    assert_eq!(queues.next_ready(), expected, "seed {seed}");
                    let Some(number) = expected else { break };
                    queues.grant(number, number);
                    held.extend(waiting.remove(&number));
                }
            }
        }
    }
}
