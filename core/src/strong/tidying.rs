//! The removal of rows that nobody can read any more: the history before the floor, and the names of old transactions.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use super::draft::{Draft, decode, decode_with};
use super::idempotency::{NAMES_MS, NameRow, NameSuffix};
use super::map::{ChangesRow, Map, number, rows};
use super::rows::{Table, within_table};
use crate::limits;
use crate::storage::{PageLimit, Space, Storage, StorageError};
use crate::transaction::Revision;

/// The revisions that make it worth a command to raise the floor.
const COMPACT_REVISIONS: u64 = 1_000;
/// The bytes of revisions that one command reads to drop them.
const DROPPED_BYTES_MAX: u32 = 256 * 1_024;
/// The old values after which one command drops no further revision.
const DROPPED_VALUES_MAX: usize = 256;

/// The last use of a name.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NameUse {
    pub(super) clock_ms: u64,
    pub(super) results_bytes: u64,
}

/// The last use of each name, as far as this voter has read their rows. A search for old names then reads
/// none. It finds the same ones in either case, so that the rows of all voters stay equal.
#[derive(Clone, Debug)]
pub(super) struct KnownNames {
    last_uses: BTreeMap<u128, NameUse>,
    /// The names before this id are known; `None` if all are.
    before: Option<u128>,
}

impl Default for KnownNames {
    fn default() -> Self {
        Self { last_uses: BTreeMap::new(), before: Some(0) }
    }
}

impl KnownNames {
    /// Takes note of a transaction.
    pub(super) fn note(&mut self, id: u128, last: NameUse) {
        if self.before.is_none_or(|before| id < before) {
            self.last_uses.insert(id, last);
            self.bound();
        }
    }

    /// Takes note of the names that a search has found from an id on, and of the id at which the next search begins.
    fn learn(&mut self, from: u128, found: &[(u128, NameUse)], next: Option<u128>) {
        if self.before == Some(from) {
            self.last_uses.extend(found.iter().copied());
            self.before = next;
            self.bound();
        }
    }

    /// Forgets all if there are too many.
    fn bound(&mut self) {
        if self.last_uses.len() > limits::STRONG_NAMES_KNOWN_MAX {
            *self = Self::default();
        }
    }
}

impl Map {
    /// True if a transaction should first remove old rows, so that they go faster than they come.
    pub(super) const fn is_tidying_due(&self) -> bool {
        let since = if self.is_bounded { self.progress.untidied } else { self.state.revision.0 - self.state.tidied.0 };
        since >= limits::STRONG_TIDY_INTERVAL
    }

    /// True in the middle of a search through more names than are remembered.
    pub(super) const fn is_sweeping_names(&self) -> bool {
        self.names.before.is_some() && self.state.names_after != 0
    }

    /// True if rows wait for their removal: history below the floor, or names that are all old.
    pub(super) fn has_compaction_backlog(&self, clock_ms: u64) -> bool {
        let may_have_names = self.names.before.is_some() || !self.names.last_uses.is_empty();
        let last_name_ms = self.progress.last_name_ms;
        self.state.dropped.max(Revision(1)) <= self.state.floor
            || may_have_names && last_name_ms > 0 && last_name_ms + NAMES_MS < clock_ms
    }

    /// The floor that keeps the history within its age, its revisions and its bytes. It rises in steps that are worth a command.
    pub(super) fn next_floor<S: Storage>(
        &self,
        storage: &S,
        clock_ms: u64,
        history_ms: u64,
    ) -> Result<Revision, StorageError> {
        let (floor, last, bytes_max) = (self.state.floor.0, self.state.revision.0, limits::STRONG_HISTORY_BYTES_MAX);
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
        let is_overdue = is_old(floor + 1, history_ms + history_ms / 10, bytes_max)?;
        let is_overdue = is_overdue && last - floor <= limits::STRONG_HISTORY_MAX;
        if !is_overdue && !is_old(floor + COMPACT_REVISIONS, history_ms, bytes_max)? {
            return Ok(self.state.floor);
        }
        let (mut low, mut high) = (floor, last);
        while low < high {
            let middle = low + (high - low).div_ceil(2);
            if is_old(middle, history_ms, bytes_max - bytes_max / 16)? { low = middle } else { high = middle - 1 }
        }
        Ok(Revision(low))
    }

    /// The time of a revision, and the bytes of history up to it; `None` if its row is missing or corrupt.
    fn revision_row<S: Storage>(&self, storage: &S, revision: Revision) -> Result<Option<(u64, u64)>, StorageError> {
        let row = match storage.get(Space::Strong, &self.generation.changes(revision)) {
            Ok(Some(row)) if !row.is_empty() => row,
            Ok(_) | Err(StorageError::Corrupt(_)) => return Ok(None),
            Err(error) => return Err(error),
        };
        let (row, bytes): (ChangesRow, Option<u64>) = decode_with(&row)?;
        // Rows of older levels are not counted.
        let uncounted = if self.is_bounded { 0 } else { u64::MAX };
        Ok(Some((row.clock_ms, bytes.unwrap_or(uncounted))))
    }

    /// Removes some rows of the history, and some names.
    pub(super) fn tidy<S: Storage>(&mut self, draft: &mut Draft<'_, S>) -> Result<(), StorageError> {
        (self.state.tidied, self.progress.untidied) = (self.state.revision, 0);
        self.drop_history(draft)?;
        self.drop_names(draft)
    }

    fn drop_history<S: Storage>(&mut self, draft: &mut Draft<'_, S>) -> Result<(), StorageError> {
        // The rows of a revision show what was there before it, so those of the floor itself go too. Revision 0 has none.
        let (from, to) = (self.state.dropped.max(Revision(1)), self.state.floor.next());
        if from >= to {
            return Ok(());
        }
        let (bytes, values_max) =
            if self.is_bounded { (DROPPED_BYTES_MAX, DROPPED_VALUES_MAX) } else { (u32::MAX, usize::MAX) };
        let [first, end] = [from, to].map(|revision| self.generation.changes(revision));
        let limit = PageLimit { rows: limits::STRONG_DROPPED_MAX, bytes };
        let old = draft.storage.scan(Space::Strong, &first, Some(&end), limit)?;
        let mut values = 0;
        for (row, content) in old.rows {
            if values >= values_max {
                return Ok(());
            }
            let revision = Revision(number(&within_table(&row)));
            // The old values of a corrupt revision stay. They are below the floor, where no request reads them.
            let keys = decode(&content).map_or_else(|_| Vec::new(), |row: ChangesRow| row.keys);
            keys.iter().for_each(|key| draft.remove(&self.generation.past(key, revision)));
            draft.remove(&row);
            self.state.dropped = revision.next();
            values += keys.len();
        }
        if !old.more && self.is_bounded {
            // Revisions that were skipped have no rows.
            self.state.dropped = to;
        }
        Ok(())
    }

    /// Removes the old ones among the next names.
    fn drop_names<S: Storage>(&mut self, draft: &mut Draft<'_, S>) -> Result<(), StorageError> {
        let from = self.state.names_after;
        let (found, more) = if self.names.before.is_none() {
            let mut names = self.names.last_uses.range(from..).map(|(id, last)| (*id, *last));
            (names.by_ref().take(limits::STRONG_DROPPED_MAX as usize).collect(), names.next().is_some())
        } else {
            self.next_names(draft.storage, from)?
        };
        let next = found.last().filter(|_| more).map(|(id, _)| id.saturating_add(1));
        self.names.learn(from, &found, next);
        self.state.names_after = next.unwrap_or(0);
        for (id, last) in found {
            if last.clock_ms + NAMES_MS < self.state.clock_ms {
                draft.remove(&self.generation.name(id));
                self.drop_results(draft, id, last.results_bytes);
                self.names.last_uses.remove(&id);
            }
        }
        Ok(())
    }

    /// Reads the next names with their last uses. True if there are more.
    fn next_names<S: Storage>(&self, storage: &S, from: u128) -> Result<(Vec<(u128, NameUse)>, bool), StorageError> {
        let (from, end) = (self.generation.name(from), self.generation.end(Table::Names));
        let page = storage.scan(Space::Strong, &from, Some(&end), rows(limits::STRONG_DROPPED_MAX))?;
        let name = |(key, row): &(Bytes, Bytes)| {
            let id = within_table(key).first_chunk().map_or(0, |id| u128::from_be_bytes(*id));
            let last = decode_with(row).map(|(row, suffix): (NameRow, Option<NameSuffix>)| NameUse {
                clock_ms: row.clock_ms,
                results_bytes: suffix.map_or(0, |suffix| suffix.results_bytes),
            });
            self.tolerate(last, NameUse { clock_ms: 0, results_bytes: self.is_bounded.into() }).map(|last| (id, last))
        };
        Ok((page.rows.iter().map(name).collect::<Result<_, _>>()?, page.more))
    }
}
