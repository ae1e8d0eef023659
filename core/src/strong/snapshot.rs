//! Snapshots: all rows of the strong keys, sent page by page to a seat whose next entry the log no longer has.
//!
//! Writes go on meanwhile. Rows that change after their page was sent are sent again with a later one. So the copy is exact
//! when the last page arrives: it shows the keys as of the last entry that the sender had applied then. No history has to be
//! kept for it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use super::draft::{Change, corrupt_row};
use super::rows::Generation;
use crate::id::{GroupId, SeatId};
use crate::message::SnapshotPage;
use crate::storage::{Batch, PageLimit, Space, Storage, StorageError};
use crate::time::Time;

/// The size of one page.
const PAGE: PageLimit = PageLimit { rows: 512, bytes: 512 * 1_024 };

/// A snapshot on its way to another seat.
#[derive(Clone, Debug)]
pub(super) struct Sending {
    id: u64,
    number: u32,
    /// The last row that was sent.
    after: Vec<u8>,
    /// Rows that have changed since they were sent.
    news: BTreeMap<Bytes, Option<Bytes>>,
    /// The page that was sent last. It is sent again if no answer comes.
    page: Option<SnapshotPage>,
    pub(super) sent_at: Time,
}

/// A snapshot that arrives here.
#[derive(Clone, Debug)]
pub(super) struct Receiving {
    pub(super) id: u64,
    pub(super) copy: Generation,
    pub(super) next: u32,
}

/// The part of a row's key behind its generation.
fn without_generation(key: &Bytes) -> Bytes {
    key.slice(size_of::<Generation>()..)
}

impl Sending {
    pub(super) const fn new(id: u64, now: Time) -> Self {
        Self { id, number: 0, after: Vec::new(), news: BTreeMap::new(), page: None, sent_at: now }
    }

    pub(super) const fn is(&self, id: u64) -> bool {
        self.id == id
    }

    /// Notes rows that have changed.
    pub(super) fn note(&mut self, changes: &[Change]) {
        for (key, row) in changes {
            if **key <= *self.after {
                self.news.insert(without_generation(key), row.clone());
            }
        }
    }

    /// The page to send now: the next one, or once more the last one if it has no answer.
    pub(super) fn page<S: Storage>(
        &mut self,
        storage: &S,
        copy: Generation,
        (group, seat): (GroupId, SeatId),
        is_corrupt: impl Fn(&Bytes, &[u8]) -> bool,
    ) -> Result<SnapshotPage, StorageError> {
        if let Some(page) = &self.page {
            return Ok(page.clone());
        }
        let from = if self.after.is_empty() { copy.first() } else { [&self.after[..], &[0]].concat() };
        let end = copy.after();
        let found = storage.scan(Space::Strong, &from, Some(&end), PAGE)?;
        if found.rows.iter().any(|(key, row)| is_corrupt(key, row)) {
            return Err(corrupt_row());
        }
        self.after = found.rows.last().map_or(from, |(key, _)| key.to_vec());
        let news = core::mem::take(&mut self.news);
        let rows = found.rows.into_iter().map(|(key, row)| (without_generation(&key), Some(row)));
        let rows = news.into_iter().chain(rows).collect();
        let page = SnapshotPage { group, seat, snapshot: self.id, number: self.number, rows, is_last: !found.more };
        self.page = Some(page.clone());
        Ok(page)
    }

    /// The receiver has a page. Returns true if it was the last one that was sent.
    pub(super) fn stored(&mut self, id: u64, number: u32) -> bool {
        let is_last_sent = id == self.id && number == self.number && self.page.take().is_some();
        self.number += u32::from(is_last_sent);
        is_last_sent
    }
}

impl Receiving {
    /// Writes the rows of a page, beside the copy in use.
    pub(super) fn store<S: Storage>(&mut self, storage: &mut S, page: SnapshotPage) -> Result<(), StorageError> {
        let mut batch = Batch::default();
        for (key, row) in page.rows {
            let key = [&self.copy.first()[..], &key].concat();
            match row {
                Some(row) => batch.put(Space::Strong, key, row),
                None => batch.remove(Space::Strong, key),
            }
        }
        self.next += 1;
        storage.apply(batch).map(drop)
    }
}
