//! The reads of dry runs; see [`crate::prefetch`].

use alloc::vec::Vec;

use bytes::Bytes;

use super::command::Action;
use super::expiry::position_after;
use super::rows::Table;
use super::state::StateMachine;
use crate::limits;
use crate::storage::{PageLimit, Space, Storage};
use crate::transaction::{KeyPage, KeyRange, Revision, Transaction};

/// The expiry index is loaded ahead of the clock, but not far: renewed TTLs leave many storage tombstones there.
const EXPIRY_AHEAD_MS: u64 = 4_000;

/// An upper bound of the bytes of a key's row beyond its value.
const ROW_OVERHEAD_BYTES: usize = limits::CONTENT_TYPE_BYTES_MAX + 64;

/// Reads rows until their values exceed `bytes_max`. Returns the number of rows read, and a lower bound of that size.
pub(in crate::strong) fn prefetch_rows<S: Storage>(
    storage: &S,
    rows: impl Iterator<Item = impl AsRef<[u8]>>,
    bytes_max: usize,
) -> (usize, usize) {
    let (mut count, mut bytes) = (0, 0);
    for row in rows {
        if bytes > bytes_max {
            break;
        }
        count += 1;
        if let Ok(Some(content)) = storage.get(Space::Strong, row.as_ref()) {
            bytes += content.len().saturating_sub(ROW_OVERHEAD_BYTES);
        }
    }
    (count, bytes)
}

impl StateMachine {
    /// Returns the keys of the rows that an action reads, except in scans.
    pub(in crate::strong) fn rows_of(&self, action: &Action) -> impl Iterator<Item = Vec<u8>> {
        let (name, replies) = match action {
            Action::Transact { name, .. } => (*name, &[][..]),
            Action::Request { name, .. } => (Some(*name), &[][..]),
            Action::Effects { replies, .. } => (None, &replies[..]),
            Action::Pass { .. } | Action::Maintain { .. } | Action::Advance { .. } => (None, &[][..]),
        };
        let names = replies.iter().map(|reply| reply.name).chain(name).map(|name| self.generation.name(name.id.0));
        let keys = action.transaction().into_iter().flat_map(Transaction::distinct_keys);
        let compaction_revision = match action {
            Action::Pass { compaction_revision } | Action::Maintain { compaction_revision, .. } => {
                Some(self.generation.changes(*compaction_revision))
            }
            _ => None,
        };
        names.chain(compaction_revision).chain(keys.map(|key| self.generation.now(key)))
    }

    /// Prefetches a table without an upper bound, so that the rows also serve later and narrower scans.
    fn prefetch_table<S: Storage>(&self, storage: &S, table: Table, from: &[u8], rows: u32) {
        let limit = PageLimit { rows, bytes: limits::PAGE_BYTES_MAX };
        let _ = storage.scan(Space::Strong, from, Some(&self.generation.end(table)), limit);
    }

    /// Prefetches for the compactions among the next commands. `maintenance_ms` is the time of the last maintenance
    /// command among them.
    pub(in crate::strong) fn prefetch_compaction<S: Storage>(
        &self,
        storage: &S,
        commands: u64,
        maintenance_ms: Option<u64>,
    ) {
        // A command counts once, and so does each key that it changes.
        let due = (self.progress.since_compaction + 2 * commands) / limits::STRONG_COMPACTION_INTERVAL;
        let rows =
            (u32::try_from(due.min(4)).unwrap_or(0) + u32::from(maintenance_ms.is_some())) * limits::STRONG_DROPPED_MAX;
        let oldest = self.state.dropped.max(Revision(1));
        if rows > 0 && (oldest <= self.state.compaction_revision || maintenance_ms.is_some()) {
            self.prefetch_table(storage, Table::Changes, &self.generation.changes(oldest), rows);
        }
        if rows > 0 && !self.idempotency.is_complete() {
            self.prefetch_table(storage, Table::Names, &self.generation.name(self.state.sweep_from), rows);
        }
        if let Some(clock_ms) = maintenance_ms {
            self.prefetch_expiry(storage, &Bytes::new(), clock_ms);
            let _ = self.uncatalogued_page(storage);
        }
    }

    /// Prefetches the next expired keys.
    pub(in crate::strong) fn prefetch_expiry<S: Storage>(&self, storage: &S, from: &Bytes, clock_ms: u64) {
        let first = self.generation.row(Table::Ends, &[from.max(&self.progress.expiry_cursor)]);
        let end = self.generation.row(Table::Ends, &[&position_after(clock_ms.next_multiple_of(EXPIRY_AHEAD_MS))]);
        let _ = storage.scan(
            Space::Strong,
            &first,
            Some(&end),
            PageLimit { rows: limits::STRONG_EXPIRED_MAX, bytes: u32::MAX },
        );
        let _ = self.next_expiry_batch(storage, from, clock_ms);
    }

    /// Prefetches a page of [`Self::list`]. At a past revision, that finds each key with a scan of its own.
    pub(in crate::strong) fn prefetch_list<S: Storage>(
        &self,
        storage: &S,
        range: &KeyRange,
        at: Revision,
        limit: PageLimit,
    ) -> KeyPage {
        if at < self.state.revision {
            let rows = limit.rows.min(limits::STEP_ROWS_MAX) + 1;
            self.prefetch_table(storage, Table::Now, &self.generation.row(Table::Now, &[&range.from]), rows);
            self.prefetch_table(storage, Table::Past, &self.generation.first_past(&range.from), 2 * rows);
        }
        self.list(storage, range, at, limit).unwrap_or_default()
    }
}
