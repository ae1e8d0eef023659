//! The changes that no write causes. If the generations of a CRDT expire at different times, its merged value changes
//! before the expiry time that it shows. Each such time has a row, `slice ‖ time ‖ key`, and is logged once it is due.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::causality::SiblingSet;
use crate::hash::Slice;
use crate::id::Key;
use crate::salvage::FEED_ROWS;
use crate::shard::store::Context;
use crate::storage::{Batch, Page, PageLimit, Space, Storage, StorageError};
use crate::time::WallTime;

/// The delay of such an entry, so that the node that reads the key has passed the time too.
const SKEW: Duration = Duration::from_secs(5);
/// The byte after [`FEED_ROWS`], which is no slice's number.
const TAG: u8 = u8::MAX - 1;
const PAGE: PageLimit = PageLimit { rows: 16, bytes: 16 * 1_024 };

fn row_key(slice: Slice, at: WallTime, key: &[u8]) -> Vec<u8> {
    [FEED_ROWS, &[TAG, slice.number()], &at.0.to_be_bytes(), key].concat()
}

impl<S: Storage> Context<S> {
    /// Updates the rows of a key. They are kept without a feed too, since one may be enabled before they are due.
    pub(in crate::shard::store) fn schedule_changes(
        &self,
        batch: &mut Batch,
        slice: Slice,
        key: &Key,
        sets: [Option<&SiblingSet>; 2],
    ) {
        let [old, new] = sets.map(|set| set.map(SiblingSet::partial_expiries).unwrap_or_default());
        if old == new {
            return;
        }
        let row = |at: &WallTime| row_key(slice, *at, key.as_bytes());
        old.difference(&new).for_each(|at| batch.index(row(at), None));
        let is_pending = |at: &&WallTime| **at >= self.due_until();
        new.difference(&old).filter(is_pending).for_each(|at| batch.index(row(at), Some(Bytes::new())));
    }

    /// Returns true if a part of a set is live at `now`, but may have expired by the other members' clocks. A lag within
    /// [`SKEW`] does not count, because the expiry is logged that much later.
    pub(in crate::shard) fn may_lag_behind_expiry(&self, set: &SiblingSet, now: WallTime) -> bool {
        let Some(next) = set.partial_expiries().into_iter().find(|at| *at > now) else { return false };
        let median = self.clocks.upper_median(self.effects.now);
        self.is_clock_unchecked() || (next <= median && now.after(SKEW) < median)
    }

    fn due_until(&self) -> WallTime {
        self.clocks.cautious(self.effects.now).before(SKEW)
    }

    /// Logs the next keys of a slice that are due. Returns true if it must be called again. An error changes nothing.
    pub(in crate::shard) fn log_due_changes(&mut self, slice: Slice) -> Result<bool, StorageError> {
        let [from, due, end] =
            [WallTime::default(), self.due_until(), WallTime(u64::MAX)].map(|at| row_key(slice, at, &[]));
        let scan = || self.storage.scan(Space::Meta, &from, Some(&end), PAGE);
        if !self.is_loaded(scan) {
            return Ok(true);
        }
        let Page { rows, more, .. } = scan()?;
        for (row, _) in rows {
            if *row >= *due {
                return Ok(false);
            }
            let key = row.get(from.len()..).and_then(|key| Key::new(core::str::from_utf8(key).ok()?).ok());
            let mut batch = Batch::default();
            batch.index(row, None);
            let logged = key.and_then(|key| self.log_change(&mut batch, slice, &key));
            self.apply(batch)?;
            self.note_logged(slice, logged);
        }
        Ok(more)
    }
}
