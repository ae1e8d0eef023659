//! Picks the first few different items of a sequence.

/// Returns the first item with each key, in order, until there are `most`.
pub(crate) fn distinct_by<T, K: Ord>(items: impl Iterator<Item = T>, most: usize, key: impl Fn(&T) -> K) -> Vec<T> {
    let mut seen = std::collections::BTreeSet::new();
    items.filter(|item| seen.insert(key(item))).take(most).collect()
}
