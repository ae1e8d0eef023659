//! The results of disk reads: recorded on the pool, and replayed on a state machine's thread.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::storage::StorageError;

use crate::engine::Keys;
use crate::source::{Range, Row, Source, TableVersion};
use crate::table::{Table, Tail};
use crate::values::Pointer;

/// The size at which a generation of the buffer is full, and about the most that one job records.
pub(super) const GENERATION_BYTES: usize = 8 * 1_024 * 1_024;
/// The size that an entry counts for, beyond its rows.
const ENTRY_BYTES: usize = 1_024;
/// The number of preceding extents that are tried for a key.
const OVERLAPS_MAX: usize = 4;

/// All rows of the engine in a range of keys.
pub(super) struct Extent {
    merges: u64,
    rows: Vec<(Bytes, Bytes)>,
    /// The exclusive end; `None` is unbounded.
    end: Option<Bytes>,
    /// The error that followed the rows.
    error: Option<StorageError>,
}

impl Extent {
    /// Orders extents by how far they reach.
    fn reach(&self) -> (u64, bool, Option<&Bytes>) {
        (self.merges, self.end.is_none(), self.end.as_ref())
    }

    /// Yields the rows of a range that starts in this extent, and then `missing` if the range ends beyond it.
    pub(super) fn replay<M: FnOnce() -> StorageError>(
        self: Arc<Self>,
        from: &[u8],
        to: Option<&[u8]>,
        missing: M,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), StorageError>> + use<M> {
        let position = |bound: &[u8]| self.rows.partition_point(|(key, _)| key < bound);
        let rows = position(from)..to.map_or(self.rows.len(), position);
        let error = self.error.clone().filter(|_| rows.end == self.rows.len());
        let is_covered = self.end.as_ref().is_none_or(|end| to.is_some_and(|to| to <= end));
        let last = std::iter::once_with(move || error.or_else(|| (!is_covered).then(missing)));
        rows.map(move |index| Ok(self.rows[index].clone())).chain(last.flatten().map(Err))
    }
}

pub(super) enum Entry {
    Row(TableVersion, Bytes, Row),
    Extent(Table, Bytes, Extent),
    Tail(u64, Tail, Keys),
    Value(Pointer, Row),
}

pub(super) fn row_bytes(row: &Row) -> usize {
    row.as_ref().map_or(0, |row| row.as_ref().map_or(0, Bytes::len))
}

impl Entry {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Row(_, _, row) | Self::Value(_, row) => row_bytes(row),
            Self::Extent(_, _, extent) => extent.rows.iter().map(|(key, row)| key.len() + row.len()).sum(),
            Self::Tail(_, _, keys) => keys.iter().flatten().map(Bytes::len).sum(),
        }
    }

    pub(super) fn weight(&self) -> usize {
        self.bytes() + ENTRY_BYTES
    }
}

/// Records the disk reads of one get or scan.
#[derive(Default)]
pub(super) struct Recorder {
    entries: RefCell<Vec<Entry>>,
    /// The scan, and whether it has ended.
    scan: RefCell<Option<(Table, Bytes, Extent, bool)>>,
}

impl Recorder {
    pub(super) fn finish(self) -> Vec<Entry> {
        self.end_scan();
        self.entries.into_inner()
    }

    fn end_scan(&self) {
        if let Some((table, from, mut extent, has_ended)) = self.scan.take() {
            if !has_ended {
                let after_last = extent.rows.last().map(|(key, _)| [&key[..], &[0]].concat().into());
                extent.end = after_last.or_else(|| Some(from.clone()));
            }
            self.entries.borrow_mut().push(Entry::Extent(table, from, extent));
        }
    }

    fn note(&self, next: Option<&Result<(Bytes, Bytes), StorageError>>) {
        let Some((_, _, extent, has_ended)) = &mut *self.scan.borrow_mut() else { return };
        match next {
            Some(Ok(row)) => extent.rows.push(row.clone()),
            Some(Err(error)) => (extent.error, *has_ended) = (Some(error.clone()), true),
            None => *has_ended = true,
        }
    }
}

impl Source for Recorder {
    fn row(&self, version: TableVersion, key: &[u8], read: impl FnOnce() -> Row) -> Row {
        let row = read();
        self.entries.borrow_mut().push(Entry::Row(version, Bytes::copy_from_slice(key), row.clone()));
        row
    }

    fn range<'a>(
        &'a self,
        version: TableVersion,
        from: &[u8],
        to: Option<&[u8]>,
        read: impl FnOnce() -> Range<'a>,
    ) -> Range<'a> {
        let extent =
            Extent { merges: version.merges, rows: Vec::new(), end: to.map(Bytes::copy_from_slice), error: None };
        // A scan across many removals reads several ranges.
        self.end_scan();
        self.scan.replace(Some((version.table, Bytes::copy_from_slice(from), extent, false)));
        let mut rows = read().inspect_err(|error| self.note(Some(&Err(error.clone()))))?;
        Ok(Box::new(std::iter::from_fn(move || {
            let next = rows.next();
            self.note(next.as_ref());
            next
        })))
    }

    fn tail(&self, merges: u64, tail: &Tail, read: impl FnOnce() -> Keys) -> Keys {
        let keys = read();
        self.entries.borrow_mut().push(Entry::Tail(merges, tail.clone(), keys.clone()));
        keys
    }

    fn value(&self, pointer: Pointer, read: impl FnOnce() -> Row) -> Row {
        let row = read();
        self.entries.borrow_mut().push(Entry::Value(pointer, row.clone()));
        row
    }
}

#[derive(Default)]
struct Generation {
    rows: [HashMap<Bytes, (u64, Row)>; Table::ALL.len()],
    extents: [BTreeMap<Bytes, Arc<Extent>>; Table::ALL.len()],
    tails: HashMap<(u64, Tail), Keys>,
    values: BTreeMap<Pointer, Row>,
    bytes: usize,
}

/// The latest results, newer generation first. Unlike a cache, it never turns an entry away: some work waits for each.
#[derive(Default)]
pub(super) struct Buffer([Generation; 2]);

impl Buffer {
    /// Returns whether further entries evict the older generation.
    pub(super) const fn is_full(&self) -> bool {
        self.0[0].bytes >= GENERATION_BYTES
    }

    /// Adds entries, which are later evicted together.
    pub(super) fn extend(&mut self, entries: impl IntoIterator<Item = Entry>) {
        let is_full = self.is_full();
        let [newer, older] = &mut self.0;
        if is_full {
            *older = std::mem::take(newer);
        }
        for entry in entries {
            newer.bytes += entry.weight();
            match entry {
                Entry::Row(version, key, row) => {
                    _ = newer.rows[version.table.number()].insert(key, (version.merges, row));
                }
                Entry::Tail(merges, tail, keys) => _ = newer.tails.insert((merges, tail), keys),
                Entry::Value(pointer, row) => _ = newer.values.insert(pointer, row),
                Entry::Extent(table, from, extent) => {
                    let extents = &mut newer.extents[table.number()];
                    if extents.get(&from).is_none_or(|other| other.reach() <= extent.reach()) {
                        extents.insert(from, Arc::new(extent));
                    }
                }
            }
        }
    }

    /// Drops all but the empty extents of each table's latest version, which spare an idle node its loads.
    pub(super) fn expire(&mut self) {
        for generation in &mut self.0 {
            let mut extents = std::mem::take(generation).extents;
            for table in &mut extents {
                let latest = table.values().map(|extent| extent.merges).max();
                table.retain(|_, extent| {
                    Some(extent.merges) == latest && extent.rows.is_empty() && extent.error.is_none()
                });
                generation.bytes += table.len() * ENTRY_BYTES;
            }
            generation.extents = extents;
        }
    }

    pub(super) fn row(&self, version: TableVersion, key: &[u8]) -> Option<Row> {
        let mut rows = self.0.iter().filter_map(|generation| generation.rows[version.table.number()].get(key));
        rows.find(|(merges, _)| *merges == version.merges).map(|(_, row)| row.clone()).or_else(|| {
            let rows = &self.extent(version, key).filter(|extent| extent.error.is_none())?.rows;
            let index = rows.binary_search_by(|(other, _)| other[..].cmp(key)).ok();
            Some(Ok(index.map(|index| rows[index].1.clone())))
        })
    }

    /// Returns the extent that contains a key and reaches furthest.
    pub(super) fn extent(&self, version: TableVersion, key: &[u8]) -> Option<&Arc<Extent>> {
        let candidates = self.0.iter().flat_map(|generation| {
            let extents = &generation.extents[version.table.number()];
            extents.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).rev().take(OVERLAPS_MAX)
        });
        // A later scan may start beyond the cause of an error.
        let valid = candidates
            .filter(|(from, extent)| extent.merges == version.merges && (extent.error.is_none() || *from == key));
        let furthest = valid.map(|(_, extent)| extent).max_by_key(|extent| extent.reach());
        furthest.filter(|extent| extent.end.as_ref().is_none_or(|end| key < end))
    }

    pub(super) fn tail(&self, merges: u64, tail: &Tail) -> Option<Keys> {
        self.0.iter().find_map(|generation| generation.tails.get(&(merges, tail.clone()))).cloned()
    }

    pub(super) fn value(&self, pointer: Pointer) -> Option<Row> {
        self.0.iter().find_map(|generation| generation.values.get(&pointer)).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moving_scan_leaves_only_the_empty_extent_of_the_latest_version() {
        let version = |merges: u8| TableVersion { table: Table::Meta, merges: merges.into() };
        let mut buffer = Buffer::default();
        for merges in 0..100 {
            let empty = Extent { merges: merges.into(), rows: Vec::new(), end: None, error: None };
            buffer.extend([Entry::Extent(Table::Meta, vec![merges].into(), empty)]);
            buffer.expire();
        }
        let kept: Vec<u8> = (0..100).filter(|merges| buffer.extent(version(*merges), &[*merges]).is_some()).collect();
        assert_eq!(kept, [99]);
    }
}
