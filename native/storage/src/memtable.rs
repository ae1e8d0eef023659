//! The memtable: the in-memory changes of one table, in key order. Rows of one kind share a long key prefix, which
//! every comparison would read again. So this is a trie of B-trees. Each node skips the common prefix of its keys and
//! compares the next seven bytes as an integer (Mao et al., "Cache Craftiness for Fast Multicore Key-Value Storage").

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use super::change::Change;

/// The maximum number of keys with the same head that are kept without a node. A node costs as much memory as a dozen
/// keys.
const FEW_MAX: usize = 12;
/// The number of key bytes in a head.
const HEAD_BYTES: usize = 7;

/// The changes of a table.
#[derive(Debug, Default)]
pub(super) struct Changes {
    root: Node,
    len: usize,
}

/// The changes of keys with a common prefix.
#[derive(Debug, Default)]
struct Node {
    /// The common prefix. Its length is a multiple of [`HEAD_BYTES`], so that nodes can be inserted between others.
    shared: Box<[u8]>,
    by_head: BTreeMap<Head, Slot>,
}

/// The next bytes of a key as a zero-padded integer. The last byte holds the number of bytes that came from the key.
/// Keys with the same head either share all of these bytes or are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Head(u64);

/// The changes of all keys with the same head.
#[derive(Debug)]
enum Slot {
    One(Change),
    /// Sorted by key.
    Few(Vec<Change>),
    Many(Box<Node>),
}

impl Head {
    fn of(key: &[u8], at: usize) -> Self {
        let rest = key.get(at..).unwrap_or_default();
        let mut head = rest.first_chunk().copied().unwrap_or_else(|| {
            let mut short = [0; HEAD_BYTES + 1];
            short[..rest.len()].copy_from_slice(rest);
            short
        });
        head[HEAD_BYTES] = u8::try_from(rest.len().min(HEAD_BYTES)).expect("at most seven");
        Self(u64::from_be_bytes(head))
    }
}

/// Returns the length of the common prefix of two keys, rounded down to whole heads.
fn shared_bytes(a: &[u8], b: &[u8]) -> usize {
    let length = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    length / HEAD_BYTES * HEAD_BYTES
}

impl Changes {
    /// Records a change, replacing an earlier one of the same key.
    pub(super) fn set(&mut self, change: Change) {
        self.len += usize::from(self.root.set(change));
    }

    /// Finds the change of a key.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Change> {
        let mut node = &self.root;
        loop {
            match node.by_head.get(&Head::of(key, node.shared.len()))? {
                Slot::One(change) => return (change.key() == key).then_some(change),
                Slot::Few(changes) => {
                    let position = changes.binary_search_by(|other| other.key().cmp(key)).ok()?;
                    return Some(&changes[position]);
                }
                Slot::Many(below) if key.starts_with(&below.shared) => node = below,
                Slot::Many(_) => return None,
            }
        }
    }

    /// Returns all changes, in order.
    pub(super) fn to_vec(&self) -> Vec<&Change> {
        let mut all = Vec::with_capacity(self.len);
        self.root.list(&mut all);
        all
    }

    /// Returns the changes from `from` (inclusive) to `to` (exclusive; `None` is unbounded), in order.
    pub(super) fn range<'a>(
        &'a self,
        from: &'a [u8],
        to: Option<&'a [u8]>,
    ) -> impl DoubleEndedIterator<Item = &'a Change> {
        self.root.range(from, to)
    }
}

impl Node {
    /// Records a change. Returns true if the key is new.
    fn set(&mut self, change: Change) -> bool {
        match self.by_head.entry(Head::of(change.key(), self.shared.len())) {
            Entry::Vacant(position) => {
                position.insert(Slot::One(change));
                true
            }
            Entry::Occupied(slot) => slot.into_mut().set(change),
        }
    }

    /// Builds a node from sorted changes whose keys have the same head.
    fn of(changes: Vec<Change>) -> Self {
        let (first, last) = (changes[0].key(), changes[changes.len() - 1].key());
        let mut node = Self { shared: first[..shared_bytes(first, last)].into(), by_head: BTreeMap::new() };
        for change in changes {
            node.set(change);
        }
        node
    }

    /// Inserts a parent above this node, for a key that diverges within the node's common prefix.
    fn split(&mut self, key: &[u8]) {
        let shared = Box::<[u8]>::from(&self.shared[..shared_bytes(&self.shared, key)]);
        let head = Head::of(&self.shared, shared.len());
        let below = std::mem::replace(self, Self { shared, by_head: BTreeMap::new() });
        self.by_head.insert(head, Slot::Many(Box::new(below)));
    }

    /// Appends all changes, in order. Unlike `range`, it reads no keys.
    fn list<'a>(&'a self, all: &mut Vec<&'a Change>) {
        for slot in self.by_head.values() {
            match slot {
                Slot::One(change) => all.push(change),
                Slot::Few(changes) => all.extend(changes),
                Slot::Many(node) => node.list(all),
            }
        }
    }

    fn range<'a>(
        &'a self,
        from: &'a [u8],
        to: Option<&'a [u8]>,
    ) -> Box<dyn DoubleEndedIterator<Item = &'a Change> + 'a> {
        let at = self.shared.len();
        // A bound that diverges within the common prefix lies before or after all keys of this node.
        let first = match from.get(..at) {
            Some(start) if *start == *self.shared => Bound::Included(Head::of(from, at)),
            _ if from > &self.shared[..] => return Box::new(std::iter::empty()),
            _ => Bound::Unbounded,
        };
        let last = match to {
            Some(to) if to <= from || to <= &self.shared[..] => return Box::new(std::iter::empty()),
            Some(to) if to.starts_with(&self.shared) => Bound::Included(Head::of(to, at)),
            _ => Bound::Unbounded,
        };
        Box::new(self.by_head.range((first, last)).flat_map(move |(_, slot)| slot.range(from, to)))
    }
}

impl Slot {
    /// Records a change. Returns true if the key is new.
    fn set(&mut self, change: Change) -> bool {
        match self {
            Self::One(before) if before.key() == change.key() => {
                *before = change;
                false
            }
            Self::One(other) => {
                let mut changes = vec![other.clone(), change];
                changes.sort_unstable_by(|a, b| a.key().cmp(b.key()));
                *self = Self::Few(changes);
                true
            }
            Self::Few(changes) => match changes.binary_search_by(|other| other.key().cmp(change.key())) {
                Ok(position) => {
                    changes[position] = change;
                    false
                }
                Err(position) => {
                    changes.insert(position, change);
                    if changes.len() > FEW_MAX {
                        *self = Self::Many(Box::new(Node::of(std::mem::take(changes))));
                    }
                    true
                }
            },
            Self::Many(node) => {
                if !change.key().starts_with(&node.shared) {
                    node.split(change.key());
                }
                node.set(change)
            }
        }
    }

    /// Returns the changes from `from` (inclusive) to `to` (exclusive), in order.
    fn range<'a>(&'a self, from: &'a [u8], to: Option<&'a [u8]>) -> impl DoubleEndedIterator<Item = &'a Change> {
        let (few, many) = match self {
            Self::One(change) => (std::slice::from_ref(change), None),
            Self::Few(changes) => (&changes[..], None),
            Self::Many(node) => (&[][..], Some(node.range(from, to))),
        };
        let is_in = move |change: &&Change| change.key() >= from && to.is_none_or(|to| change.key() < to);
        few.iter().filter(is_in).chain(many.into_iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Generates keys that share long prefixes, end inside a head, or continue with zeros.
    fn key() -> impl Strategy<Value = Bytes> {
        let part = prop::sample::select(vec!["a", "\0", "\0\0\0\0\0\0\0", "oneheads", "onehead", "b"]);
        vec(part, 0..6).prop_map(|parts| Bytes::from(parts.concat()))
    }

    proptest! {
        #[test]
        fn changes_are_found_and_listed_as_in_a_sorted_map(
            writes in vec((key(), proptest::option::of(Just(Bytes::from_static(b"row")))), 0..400),
            ends in vec((key(), proptest::option::of(key())), 1..20),
        ) {
            let (mut changes, mut expected) = (Changes::default(), BTreeMap::new());
            for (key, row) in writes {
                let change = Change::new(&key, row.as_deref());
                changes.set(change.clone());
                expected.insert(key, change);
            }
            prop_assert_eq!(changes.len, expected.len());
            prop_assert!(changes.to_vec().into_iter().eq(expected.values()));
            for (from, to) in ends {
                prop_assert_eq!(changes.get(&from), expected.get(&from));
                let is_in = |key: &Bytes| *key >= from && to.as_ref().is_none_or(|to| key < to);
                let found = changes.range(&from, to.as_deref());
                prop_assert!(found.eq(expected.iter().filter(|(key, _)| is_in(key)).map(|(_, change)| change)));
            }
        }
    }
}
