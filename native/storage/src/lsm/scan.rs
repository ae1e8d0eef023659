//! Scans of a tree's files. Unlike those of lsm-tree they see the tombstones, so that they can jump over [`Gaps`].

use std::ops::Bound;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use lsm_tree::merge::{BoxedIterator, Merger};
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::{InternalValue, Slice, Table};
use prometheus::IntCounter;

use crate::bits::wide;
use crate::gaps::{GAP_TOMBSTONES, GAPS_MAX, Gaps, successor};
use crate::locked;

/// The files of one version of a tree. It keeps them from being removed.
pub(super) struct Runs {
    /// The files of a run are sorted and disjoint.
    runs: Vec<Vec<Table>>,
    pub(super) gaps: Mutex<Gaps>,
}

impl Runs {
    pub(super) fn new(runs: Vec<Vec<Table>>) -> Arc<Self> {
        Arc::new(Self { runs, gaps: Mutex::new(Gaps::new(GAPS_MAX)) })
    }

    /// Returns the newest item of each key in a range, which may be a tombstone.
    pub(super) fn items(self: &Arc<Self>, from: &[u8], to: Option<&[u8]>) -> BoxedIterator<'static> {
        if to.is_some_and(|to| to <= from) {
            return Box::new(std::iter::empty());
        }
        let end = to.map_or(Bound::Unbounded, |to| Bound::Excluded(Slice::from(to)));
        let bounds = (Bound::Included(Slice::from(from)), end);
        let mut readers = Vec::<BoxedIterator<'static>>::new();
        for (number, run) in self.runs.iter().enumerate() {
            let first = run.partition_point(|file| &file.metadata.key_range.max()[..] < from);
            let end = run.partition_point(|file| to.is_none_or(|to| &file.metadata.key_range.min()[..] < to));
            if first < end {
                let (this, bounds) = (self.clone(), bounds.clone());
                readers
                    .push(Box::new((first..end).flat_map(move |file| this.runs[number][file].range(bounds.clone()))));
            }
        }
        Box::new(MvccStream::new(Merger::new(readers)))
    }
}

/// The live rows of a range, in order.
pub(super) struct Scan {
    items: BoxedIterator<'static>,
    runs: Arc<Runs>,
    to: Option<Bytes>,
    scanned_tombstones: IntCounter,
}

impl Scan {
    /// Starts a scan from `from` (inclusive) to `to` (exclusive; `None` is unbounded).
    pub(super) fn new(runs: Arc<Runs>, from: &[u8], to: Option<Bytes>, scanned_tombstones: IntCounter) -> Self {
        Self { items: runs.items(from, to.as_deref()), runs, to, scanned_tombstones }
    }

    /// Returns the next row after a tombstone.
    fn skip_tombstones(&mut self, first: &Slice) -> Option<lsm_tree::Result<InternalValue>> {
        let mut last = first.clone();
        let mut count = 1;
        let next = loop {
            match self.items.next() {
                Some(Ok(item)) if item.is_tombstone() => last = item.key.user_key,
                next => break next,
            }
            count += 1;
            if count % GAP_TOMBSTONES == 0 {
                let end = locked(&self.runs.gaps).end_of(&last);
                if let Some(end) = end {
                    self.items = self.runs.items(&end, self.to.as_deref());
                }
            }
        };
        if count >= GAP_TOMBSTONES {
            locked(&self.runs.gaps).add(Bytes::copy_from_slice(first), successor(&last));
        }
        self.scanned_tombstones.inc_by(wide(count));
        next
    }
}

impl Iterator for Scan {
    type Item = lsm_tree::Result<InternalValue>;

    fn next(&mut self) -> Option<Self::Item> {
        match self.items.next()? {
            Ok(item) if item.is_tombstone() => self.skip_tombstones(&item.key.user_key),
            next => Some(next),
        }
    }
}
