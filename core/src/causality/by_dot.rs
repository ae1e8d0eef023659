//! An ordered map keyed by dot, whose clones share their entries.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::hash::{Hash, Hasher};
use core::{fmt, iter};

use super::Dot;

/// A map ordered by dot: a sorted vector, which is copied only when a clone changes. Most keys have one version, but a
/// set or map has one for each member, and every request clones them many times.
#[derive(Clone)]
pub(super) struct ByDot<V>(Option<Arc<Vec<(Dot, V)>>>);

impl<V> Default for ByDot<V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<V> ByDot<V> {
    pub(super) const fn new() -> Self {
        Self(None)
    }

    /// Creates a map from entries whose dots increase.
    pub(super) fn of_sorted(entries: Vec<(Dot, V)>) -> Self {
        if entries.is_empty() { Self::new() } else { Self(Some(Arc::new(entries))) }
    }

    pub(super) fn as_slice(&self) -> &[(Dot, V)] {
        match &self.0 {
            Some(entries) => entries,
            None => &[],
        }
    }

    pub(super) fn len(&self) -> usize {
        self.as_slice().len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.as_slice().is_empty()
    }

    pub(super) fn contains_key(&self, dot: Dot) -> bool {
        self.find(dot).is_ok()
    }

    pub(super) fn get(&self, dot: Dot) -> Option<&V> {
        self.find(dot).ok().map(|index| &self.as_slice()[index].1)
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (Dot, &V)> {
        self.as_slice().iter().map(|(dot, value)| (*dot, value))
    }

    pub(super) fn keys(&self) -> impl DoubleEndedIterator<Item = Dot> {
        self.as_slice().iter().map(|(dot, _)| *dot)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.as_slice().iter().map(|(_, value)| value)
    }

    /// Yields each dot for which the two maps differ, with its value in each, by reading both in order.
    pub(super) fn differences<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (Dot, Option<&'a V>, Option<&'a V>)>
    where
        V: PartialEq,
    {
        let mut own = self.as_slice();
        let mut theirs = other.as_slice();
        if self.is_shared_with(other) {
            own = &[];
            theirs = &[];
        }
        iter::from_fn(move || {
            loop {
                let order = match (own, theirs) {
                    ([], []) => return None,
                    ([_, ..], []) => Ordering::Less,
                    ([], [_, ..]) => Ordering::Greater,
                    ([(left, _), ..], [(right, _), ..]) => left.cmp(right),
                };
                let left = if order.is_le() { own.split_off_first() } else { None };
                let right = if order.is_ge() { theirs.split_off_first() } else { None };
                match (left, right) {
                    (Some((_, left)), Some((_, right))) if left == right => {}
                    (Some((dot, _)), _) | (_, Some((dot, _))) => {
                        return Some((*dot, left.map(|(_, value)| value), right.map(|(_, value)| value)));
                    }
                    (None, None) => return None,
                }
            }
        })
    }

    pub(super) fn is_shared_with(&self, other: &Self) -> bool {
        core::ptr::eq(self.as_slice(), other.as_slice())
    }

    fn find(&self, dot: Dot) -> Result<usize, usize> {
        self.as_slice().binary_search_by(|(other, _)| other.cmp(&dot))
    }
}

impl<V: Clone> ByDot<V> {
    fn entries_mut(&mut self) -> &mut Vec<(Dot, V)> {
        Arc::make_mut(self.0.get_or_insert_default())
    }

    /// Inserts a value, replacing any existing one.
    pub(super) fn insert(&mut self, dot: Dot, value: V) {
        match self.find(dot) {
            Ok(index) => self.entries_mut()[index].1 = value,
            Err(index) if let Some(own) = self.0.as_mut().and_then(Arc::get_mut) => own.insert(index, (dot, value)),
            Err(index) => {
                // A clone would be copied again as it grows.
                let (before, after) = self.as_slice().split_at(index);
                let mut entries = Vec::with_capacity(self.len() + 1);
                entries.extend_from_slice(before);
                entries.push((dot, value));
                entries.extend_from_slice(after);
                *self = Self::of_sorted(entries);
            }
        }
    }

    pub(super) fn remove(&mut self, dot: Dot) {
        if let Ok(index) = self.find(dot) {
            self.entries_mut().remove(index);
        }
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(Dot, &V) -> bool) {
        if self.as_slice().iter().any(|(dot, value)| !keeps(*dot, value)) {
            self.entries_mut().retain(|(dot, value)| keeps(*dot, value));
        }
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().flat_map(Arc::make_mut).map(|(_, value)| value)
    }
}

impl<V: Clone> FromIterator<(Dot, V)> for ByDot<V> {
    fn from_iter<I: IntoIterator<Item = (Dot, V)>>(items: I) -> Self {
        let mut map = Self::new();
        items.into_iter().for_each(|(dot, value)| map.insert(dot, value));
        map
    }
}

impl<V: Eq> PartialEq for ByDot<V> {
    fn eq(&self, other: &Self) -> bool {
        self.is_shared_with(other) || self.as_slice() == other.as_slice()
    }
}

impl<V: Eq> Eq for ByDot<V> {}

impl<V: Hash> Hash for ByDot<V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_slice().hash(state);
    }
}

impl<V: fmt::Debug> fmt::Debug for ByDot<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ByDot").field(&self.as_slice()).finish()
    }
}
