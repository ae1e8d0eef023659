//! An ordered map for requests in flight. They mostly arrive in the order of their keys and leave in that order, so a
//! sorted ring buffer needs no search, and moves no entry. Any other change moves the entries up to the nearer end, so
//! keep them small, and their number within a few thousand.

use alloc::collections::VecDeque;

/// A map ordered by key.
#[derive(Clone, Debug)]
pub(crate) struct QueueMap<K, V>(VecDeque<(K, V)>);

/// An ordered set.
pub(crate) type QueueSet<K> = QueueMap<K, ()>;

impl<K, V> Default for QueueMap<K, V> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K: Copy + Ord, V> QueueMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the index of a key, or its insertion point.
    fn find(&self, key: K) -> Result<usize, usize> {
        match (self.0.front(), self.0.back()) {
            (Some((first, _)), _) if *first == key => Ok(0),
            (_, Some((last, _))) if *last == key => Ok(self.len() - 1),
            (_, Some((last, _))) if *last < key => Err(self.len()),
            _ => self.0.binary_search_by(|(other, _)| other.cmp(&key)),
        }
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.find(*key).ok().map(|index| &self.0[index].1)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.find(*key).ok().map(|index| &mut self.0[index].1)
    }

    /// Inserts a value, replacing any existing one.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        match self.find(key) {
            Ok(index) => self.0[index].1 = value,
            Err(index) if index == self.len() => self.0.push_back((key, value)),
            Err(index) => self.0.insert(index, (key, value)),
        }
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let entry = match self.find(*key).ok()? {
            0 => self.0.pop_front(),
            index => self.0.remove(index),
        };
        entry.map(|(_, value)| value)
    }

    /// Returns the least key.
    pub(crate) fn first(&self) -> Option<K> {
        self.0.front().map(|(key, _)| *key)
    }

    /// Iterates in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (K, &V)> {
        self.0.iter().map(|(key, value)| (*key, value))
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_b_tree(changes in prop::collection::vec((0_u8..16, any::<Option<u8>>()), 0..100)) {
            let (mut map, mut oracle) = (QueueMap::default(), BTreeMap::new());
            for (key, value) in changes {
                prop_assert_eq!(map.get(&key), oracle.get(&key));
                if let Some(value) = value {
                    map.insert(key, value);
                    oracle.insert(key, value);
                } else {
                    prop_assert_eq!(map.remove(&key), oracle.remove(&key));
                }
                prop_assert!(map.iter().eq(oracle.iter().map(|(key, value)| (*key, value))));
                prop_assert_eq!(map.first(), oracle.keys().next().copied());
            }
        }
    }
}
