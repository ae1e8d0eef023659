//! The in-memory overlay on an engine: the rows that were set or removed in each table, in key order. Scans merge the
//! overlay with the engine's rows.

use std::cmp::Ordering;
use std::ops::Deref;

use bytes::Bytes;
use quorate_core::storage::{Page, PageLimit, StorageError};

use super::change::Change;
use super::gaps::{GAP_TOMBSTONES, successor};
use super::memtable::Changes;
use super::table::{Table, Tail};

/// The changes of all tables.
#[derive(Debug, Default)]
pub(super) struct Rows {
    tables: [Changes; Table::ALL.len()],
}

impl Rows {
    /// Records a write, replacing an earlier one of the same key.
    pub(super) fn set(&mut self, table: Table, change: Change) {
        self.tables[table.number()].set(change);
    }

    /// Finds the change of a key; `None` if the key was neither set nor removed.
    pub(super) fn find(&self, table: Table, key: &[u8]) -> Option<&Change> {
        self.tables[table.number()].get(key)
    }

    /// Returns the last keys of a range that were set or removed.
    pub(super) fn last_keys<'a>(&'a self, tail: &'a Tail) -> impl Iterator<Item = Bytes> {
        let changes = self.tables[tail.table.number()].range(&tail.from, Some(&tail.to));
        changes.rev().take(tail.count).map(|change| Bytes::copy_from_slice(change.key()))
    }

    pub(super) fn sorted(&self) -> SortedRows {
        SortedRows::of_disjoint(&[self])
    }
}

/// The changes of a merge: those of each table, in key order.
#[derive(Debug)]
pub(super) struct SortedRows([Vec<Change>; Table::ALL.len()]);

impl SortedRows {
    /// Joins parts of which no two have the same key.
    pub(super) fn of_disjoint(parts: &[impl Deref<Target = Rows>]) -> Self {
        Self(Table::ALL.map(|table| {
            let runs = parts.iter().map(|rows| rows.tables[table.number()].to_vec());
            let mut changes: Vec<Change> = runs.flatten().cloned().collect();
            // This sort takes linear time for a few sorted runs.
            changes.sort_by(|a, b| a.key().cmp(b.key()));
            changes
        }))
    }

    /// Returns the changes of a table.
    pub(super) fn of(&self, table: Table) -> impl ExactSizeIterator<Item = (&[u8], Option<&[u8]>)> {
        self.0[table.number()].iter().map(|change| (change.key(), change.row()))
    }

    /// Returns the changes of all tables, whose rows may be replaced.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (Table, &mut Change)> {
        let tables = Table::ALL.into_iter().zip(&mut self.0);
        tables.flat_map(|(table, changes)| changes.iter_mut().map(move |change| (table, change)))
    }
}

/// Returns the changes of a table from `from` (inclusive) to `to` (exclusive; `None` is unbounded). Changes in `newer`
/// shadow those in `older`.
pub(super) fn changes<'a>(
    [newer, older]: [&'a Rows; 2],
    table: Table,
    from: &'a [u8],
    to: Option<&'a [u8]>,
) -> impl Iterator<Item = &'a Change> {
    let [newer, older] = [newer, older].map(|rows| rows.tables[table.number()].range(from, to));
    overlay(newer, older, |newer, older| newer.key().cmp(older.key()))
}

/// The changes that one part of a scan needs.
pub(super) struct Part {
    changes: Vec<Change>,
    /// The exclusive end, unless that is the scan's own. The scan continues there if its page is not full.
    pub(super) end: Option<Bytes>,
}

impl Part {
    /// Takes as many changes as a page may need, from all that a stripe has before `end`.
    pub(super) fn of<'a>(all: impl Iterator<Item = &'a Change>, end: Option<Bytes>, limit: PageLimit) -> Self {
        let (mut changes, mut budget) = (Vec::new(), Budget::new(limit));
        let mut consecutive_removals = 0;
        for change in all {
            changes.push(change.clone());
            consecutive_removals = if change.row().is_some() { 0 } else { consecutive_removals + 1 };
            // The first row that does not fit is included, because it shows that more follow.
            let is_full = change.row().is_some_and(|row| !budget.consume(change.key(), row));
            if is_full || consecutive_removals == GAP_TOMBSTONES {
                return Self { changes, end: Some(successor(change.key())) };
            }
        }
        Self { changes, end }
    }

    pub(super) fn removals(&self) -> usize {
        self.changes.iter().filter(|change| change.row().is_none()).count()
    }
}

/// A page that is filled part by part.
pub(super) struct PageBuilder {
    pub(super) page: Page,
    budget: Budget,
}

impl PageBuilder {
    pub(super) fn new(limit: PageLimit) -> Self {
        Self { page: Page::default(), budget: Budget::new(limit) }
    }

    /// Merges a part with the engine's rows. `read` maps each key and stored row to the row that is returned. Returns
    /// false if the part has no row at all.
    pub(super) fn add(
        &mut self,
        Part { changes, end }: Part,
        rows: impl Iterator<Item = Result<(Bytes, Bytes), StorageError>>,
        read: impl Fn(&[u8], Bytes) -> Result<Option<Bytes>, StorageError>,
    ) -> Result<bool, StorageError> {
        let rows = rows.take_while(|row| match (row, &end) {
            (Ok((key, _)), Some(end)) => key < end,
            _ => true,
        });
        let rows = rows.map(|row| row.map(|(key, row)| (key, Some(row))));
        let changes = changes.into_iter().map(|change| Ok((Bytes::copy_from_slice(change.key()), change.to_row())));
        let as_changed = overlay(changes, rows, |change, row| match (change, row) {
            (Ok(change), Ok(row)) => change.0.cmp(&row.0),
            // An error comes first.
            _ => Ordering::Greater,
        });
        let mut has_row = false;
        for row in as_changed {
            let (key, Some(row)) = row? else { continue };
            has_row = true;
            // A row that cannot fit is not worth reading.
            let row = if self.budget.is_spent() { Some(row) } else { read(&key, row)? };
            let Some(row) = row else { continue };
            if !self.budget.consume(&key, &row) {
                self.page.more = true;
                break;
            }
            self.page.rows.push((key, row));
        }
        Ok(has_row)
    }
}

/// Merges two sorted sequences. Of two equal items, only the one from `upper` is returned.
fn overlay<T>(
    upper: impl IntoIterator<Item = T>,
    lower: impl IntoIterator<Item = T>,
    compare: impl Fn(&T, &T) -> Ordering,
) -> impl Iterator<Item = T> {
    let (mut upper, mut lower) = (upper.into_iter().peekable(), lower.into_iter().peekable());
    std::iter::from_fn(move || {
        let order = match (upper.peek(), lower.peek()) {
            (Some(above), Some(below)) => compare(above, below),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        if order.is_eq() {
            lower.next();
        }
        if order.is_gt() { lower.next() } else { upper.next() }
    })
}

/// The remaining capacity of a page.
struct Budget {
    rows: u32,
    bytes: u64,
    is_empty: bool,
}

impl Budget {
    fn new(limit: PageLimit) -> Self {
        Self { rows: limit.rows, bytes: limit.bytes.into(), is_empty: true }
    }

    const fn is_spent(&self) -> bool {
        !self.is_empty && (self.rows == 0 || self.bytes == 0)
    }

    /// Accounts for a row and returns whether it fits. The first row always does.
    fn consume(&mut self, key: &[u8], row: &[u8]) -> bool {
        let bytes = u64::try_from(key.len() + row.len()).expect("a length fits 64 bits");
        let fits = self.is_empty || !self.is_spent() && bytes <= self.bytes;
        self.is_empty = false;
        self.rows = self.rows.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
        fits
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn table() -> impl Strategy<Value = BTreeMap<Vec<u8>, Option<&'static str>>> {
        // Keys are longer or shorter than a head. Some contain zeros, which also pad the head of a short key.
        let key = vec(prop_oneof![Just(0_u8), Just(1), Just(255)], 1..11);
        let row = proptest::option::weighted(0.6, prop::sample::select(vec!["", "row", "longer row"]));
        btree_map(prop_oneof![key, vec(0_u8..3, 1..3)], row, 0..20)
    }

    fn rows(table: &BTreeMap<Vec<u8>, Option<&'static str>>) -> Rows {
        let mut rows = Rows::default();
        for (key, row) in table {
            rows.set(Table::Hints, Change::new(key, row.map(str::as_bytes)));
        }
        rows
    }

    proptest! {
        #[test]
        fn a_page_merges_memory_and_engine(
            [newer, older, below] in [table(), table(), table()],
            ends in [vec(0_u8..3, 0..3), vec(0_u8..3, 0..3)],
            is_open in any::<bool>(),
            row_count in 1_u32..6,
            bytes in 0_u32..40,
        ) {
            let [from, to] = if ends[0] < ends[1] { ends } else { [ends[1].clone(), ends[0].clone()] };
            let to = (!is_open).then_some(&to[..]);
            let limit = PageLimit { rows: row_count, bytes };
            let is_in = |key: &[u8]| key >= &from[..] && to.is_none_or(|to| key < to);
            let below: Vec<_> = below.into_iter().filter_map(|(key, row)| Some((key, row?))).filter(|(key, _)| is_in(key)).collect();
            let mut together: BTreeMap<_, _> = below.iter().map(|(key, row)| (key.clone(), Some(*row))).collect();
            together.extend(older.clone());
            together.extend(newer.clone());
            let all = together.into_iter().filter_map(|(key, row)| Some((Bytes::from(key), Bytes::from(row?))));
            let all: Vec<_> = all.filter(|(key, _)| is_in(key)).collect();

            let part = Part::of(changes([&rows(&newer), &rows(&older)], Table::Hints, &from, to), None, limit);
            let stored = below.into_iter().map(|(key, row)| Ok((Bytes::from(key), Bytes::from(row))));
            let mut builder = PageBuilder::new(limit);
            builder.add(part, stored, |_, row| Ok(Some(row))).expect("no errors");
            let page = builder.page;
            prop_assert_eq!(&page.rows[..], &all[..page.rows.len()]);
            prop_assert_eq!(page.more, page.rows.len() < all.len());
            prop_assert!(!page.rows.is_empty() || all.is_empty());
            prop_assert!(page.rows.len() <= usize::try_from(row_count).expect("few"));
        }
    }
}
