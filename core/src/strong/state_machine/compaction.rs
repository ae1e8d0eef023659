//! Compaction: removes the history before the compaction revision, and old idempotency keys.

use alloc::vec::Vec;

use bytes::Bytes;

use super::codec::{decode, decode_with, if_readable};
use super::idempotency::{IDEMPOTENCY_TTL_MS, IdempotencyRow, IdempotencySuffix};
use super::idempotency_cache::LastUse;
use super::rows::{Table, number, rows, within_table};
use super::state::{ChangesRow, StateMachine};
use super::write_buffer::WriteBuffer;
use crate::limits;
use crate::storage::{PageLimit, Space, Storage, StorageError};
use crate::transaction::Revision;

/// The number of revisions that justifies a command to raise the compaction revision.
const COMPACT_REVISIONS: u64 = 1_000;
/// The longest time by which fewer revisions outlive their retention, in milliseconds.
const OVERDUE_MS_MAX: u64 = 5_000;
/// The maximum bytes of revision rows that one command reads in order to remove them.
const DROPPED_BYTES_MAX: u32 = 256 * 1_024;
/// The number of old values after which a command removes no further revision.
const DROPPED_VALUES_MAX: usize = 256;

impl StateMachine {
    /// Returns whether a transaction should first remove old rows, so that they are removed faster than they are added.
    pub(super) const fn is_compaction_due(&self) -> bool {
        let Self { state, progress, .. } = self;
        let since = if self.is_bounded { progress.since_compaction } else { state.revision.0 - state.compacted_at.0 };
        since >= limits::STRONG_COMPACTION_INTERVAL
    }

    /// Returns whether a sweep is in progress through more idempotency keys than are cached.
    pub(in crate::strong) const fn is_sweeping(&self) -> bool {
        !self.idempotency.is_complete() && self.state.sweep_from != 0
    }

    /// Returns whether rows await removal: history below the compaction revision, or idempotency keys that are all old.
    pub(in crate::strong) fn has_compaction_backlog(&self, clock_ms: u64) -> bool {
        let last_use_ms = self.progress.last_use_ms;
        self.state.dropped.max(Revision(1)) <= self.state.compaction_revision
            || !self.idempotency.is_empty() && last_use_ms > 0 && last_use_ms + IDEMPOTENCY_TTL_MS < clock_ms
    }

    /// Returns the compaction revision that keeps the history within its limits of age, revisions and bytes. It rises
    /// only in steps that justify a command.
    pub(in crate::strong) fn next_compaction_revision<S: Storage>(
        &self,
        storage: &S,
        clock_ms: u64,
        history_ms: u64,
    ) -> Result<Revision, StorageError> {
        let (compaction_revision, last, bytes_max) =
            (self.state.compaction_revision.0, self.state.revision.0, limits::STRONG_HISTORY_BYTES_MAX);
        let is_old = |revision: u64, age_ms: u64, bytes_max: u64| -> Result<bool, StorageError> {
            if revision > last {
                return Ok(false);
            }
            // A watch cannot pass a corrupt revision, so the history may as well begin after it.
            let Some((made_ms, bytes)) = self.revision_row(storage, Revision(revision))? else { return Ok(true) };
            Ok(made_ms + age_ms < clock_ms
                || last - revision >= limits::STRONG_HISTORY_MAX
                || self.progress.history_bytes.saturating_sub(bytes) > bytes_max)
        };
        let is_overdue =
            is_old(compaction_revision + 1, history_ms + (history_ms / 10).min(OVERDUE_MS_MAX), bytes_max)?;
        let is_overdue = is_overdue && last - compaction_revision <= limits::STRONG_HISTORY_MAX;
        if !is_overdue && !is_old(compaction_revision + COMPACT_REVISIONS, history_ms, bytes_max)? {
            return Ok(self.state.compaction_revision);
        }
        let (mut low, mut high) = (compaction_revision, last);
        while low < high {
            let middle = low + (high - low).div_ceil(2);
            if is_old(middle, history_ms, bytes_max - bytes_max / 16)? { low = middle } else { high = middle - 1 }
        }
        Ok(Revision(low))
    }

    /// Returns the time of a revision and the bytes of history up to it, or `None` if its row is missing or corrupt.
    fn revision_row<S: Storage>(&self, storage: &S, revision: Revision) -> Result<Option<(u64, u64)>, StorageError> {
        let row = if_readable(storage.get(Space::Strong, &self.generation.changes(revision)))?.flatten();
        let Some(row) = row.filter(|row| !row.is_empty()) else { return Ok(None) };
        let (row, bytes): (ChangesRow, Option<u64>) = decode_with(&row)?;
        // Rows of older cluster versions are not counted.
        let uncounted = if self.is_bounded { 0 } else { u64::MAX };
        Ok(Some((row.clock_ms, bytes.unwrap_or(uncounted))))
    }

    /// Removes a bounded number of history rows and idempotency keys.
    pub(super) fn compact<S: Storage>(&mut self, buffer: &mut WriteBuffer<'_, S>) -> Result<(), StorageError> {
        (self.state.compacted_at, self.progress.since_compaction) = (self.state.revision, 0);
        self.drop_history(buffer)?;
        self.sweep(buffer)
    }

    fn drop_history<S: Storage>(&mut self, buffer: &mut WriteBuffer<'_, S>) -> Result<(), StorageError> {
        // A revision's rows hold the values before it, so those of the compaction revision go too. Revision 0 has none.
        let (from, to) = (self.state.dropped.max(Revision(1)), self.state.compaction_revision.next());
        if from >= to {
            return Ok(());
        }
        let (bytes, values_max) =
            if self.is_bounded { (DROPPED_BYTES_MAX, DROPPED_VALUES_MAX) } else { (u32::MAX, usize::MAX) };
        let [first, end] = [from, to].map(|revision| self.generation.changes(revision));
        let limit = PageLimit { rows: limits::STRONG_DROPPED_MAX, bytes };
        let old = buffer.storage.scan(Space::Strong, &first, Some(&end), limit)?;
        let mut values = 0;
        for (row, content) in old.rows {
            if values >= values_max {
                return Ok(());
            }
            let revision = Revision(number(&within_table(&row)));
            // The old values of a corrupt revision remain. They are below the compaction revision, so no request reads
            // them.
            let keys = decode(&content).map_or_else(|_| Vec::new(), |row: ChangesRow| row.keys);
            keys.iter().for_each(|key| buffer.remove(&self.generation.past(key, revision)));
            buffer.remove(&row);
            self.state.dropped = revision.next();
            values += keys.len();
        }
        if !old.more && self.is_bounded {
            // Revisions that were skipped have no rows.
            self.state.dropped = to;
        }
        Ok(())
    }

    /// Sweeps the next page of idempotency keys, and removes the old ones.
    fn sweep<S: Storage>(&mut self, buffer: &mut WriteBuffer<'_, S>) -> Result<(), StorageError> {
        let (from, cache) = (self.state.sweep_from, &self.idempotency);
        let (scanned, more) =
            if cache.is_complete() { cache.page(from) } else { self.last_uses(buffer.storage, from)? };
        let next = scanned.last().filter(|_| more).map(|(id, _)| id.saturating_add(1));
        self.idempotency.learn(from, &scanned, next);
        self.state.sweep_from = next.unwrap_or(0);
        for (id, last) in scanned {
            if last.clock_ms + IDEMPOTENCY_TTL_MS < self.state.clock_ms {
                buffer.remove(&self.generation.name(id));
                self.drop_results(buffer, id, last.results_bytes);
                self.idempotency.remove(id);
            }
        }
        Ok(())
    }

    /// Reads the next page of idempotency keys with their last uses. Also returns whether there are more.
    fn last_uses<S: Storage>(&self, storage: &S, from: u128) -> Result<(Vec<(u128, LastUse)>, bool), StorageError> {
        let (from, end) = (self.generation.name(from), self.generation.end(Table::Names));
        let page = storage.scan(Space::Strong, &from, Some(&end), rows(limits::STRONG_DROPPED_MAX))?;
        let name = |(key, row): &(Bytes, Bytes)| {
            let id = within_table(key).first_chunk().map_or(0, |id| u128::from_be_bytes(*id));
            let last = decode_with(row).map(|(row, suffix): (IdempotencyRow, Option<IdempotencySuffix>)| LastUse {
                clock_ms: row.clock_ms,
                results_bytes: suffix.map_or(0, |suffix| suffix.results_bytes),
            });
            self.tolerate(last, LastUse { clock_ms: 0, results_bytes: self.is_bounded.into() }).map(|last| (id, last))
        };
        Ok((page.rows.iter().map(name).collect::<Result<_, _>>()?, page.more))
    }
}
