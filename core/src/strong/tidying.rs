//! The removal of rows that nobody can read any more: the history before the floor, and the names of old transactions.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use super::draft::{Draft, decode};
use super::map::{ChangesRow, Map, NAMES_MS, NameRow, number, rows};
use super::rows::{Table, within_table};
use crate::id::RequestKey;
use crate::limits;
use crate::storage::{Space, Storage, StorageError};
use crate::transaction::Revision;

/// The time of the last transaction of each name, as far as this voter has read their rows. A search for old names then reads
/// none. It finds the same ones in either case, so that the rows of all voters stay equal.
#[derive(Clone, Debug)]
pub(super) struct KnownNames {
    times_ms: BTreeMap<u128, u64>,
    /// The names before this id are known; `None` if all are.
    before: Option<u128>,
}

impl Default for KnownNames {
    fn default() -> Self {
        Self { times_ms: BTreeMap::new(), before: Some(0) }
    }
}

impl KnownNames {
    /// Takes note of a transaction.
    pub(super) fn note(&mut self, id: RequestKey, clock_ms: u64) {
        if self.before.is_none_or(|before| id.0 < before) {
            self.times_ms.insert(id.0, clock_ms);
            self.bound();
        }
    }

    /// Takes note of the names that a search has found from an id on, and of the id at which the next search begins.
    fn learn(&mut self, from: u128, found: &[(u128, u64)], next: Option<u128>) {
        if self.before == Some(from) {
            self.times_ms.extend(found.iter().copied());
            self.before = next;
            self.bound();
        }
    }

    /// Forgets all if there are too many.
    fn bound(&mut self) {
        if self.times_ms.len() > limits::STRONG_NAMES_KNOWN_MAX {
            *self = Self::default();
        }
    }
}

impl Map {
    /// Removes some rows of the history, and some names.
    pub(super) fn tidy<S: Storage>(&mut self, draft: &mut Draft<'_, S>) -> Result<(), StorageError> {
        self.state.tidied = self.state.revision;
        self.drop_history(draft)?;
        self.drop_names(draft)
    }

    fn drop_history<S: Storage>(&mut self, draft: &mut Draft<'_, S>) -> Result<(), StorageError> {
        // The rows of a revision show what was there before it, so those of the floor itself go too. Revision 0 has none.
        let (from, to) = (self.state.dropped.max(Revision(1)), self.state.floor.next());
        if from >= to {
            return Ok(());
        }
        let (from, to) = (self.generation.changes(from), self.generation.changes(to));
        let old = draft.storage.scan(Space::Strong, &from, Some(&to), rows(limits::STRONG_DROPPED_MAX))?;
        for (row, content) in old.rows {
            let revision = Revision(number(&within_table(&row)));
            // The old values of a corrupt revision stay. They are below the floor, where no request reads them.
            let keys = decode(&content).map_or_else(|_| Vec::new(), |row: ChangesRow| row.keys);
            keys.iter().for_each(|key| draft.remove(&self.generation.past(key, revision)));
            draft.remove(&row);
            self.state.dropped = revision.next();
        }
        Ok(())
    }

    /// Removes the old ones among the next names.
    fn drop_names<S: Storage>(&mut self, draft: &mut Draft<'_, S>) -> Result<(), StorageError> {
        let from = self.state.names_after;
        let (found, more) = if self.names.before.is_none() {
            let mut names = self.names.times_ms.range(from..).map(|(id, time_ms)| (*id, *time_ms));
            (names.by_ref().take(limits::STRONG_DROPPED_MAX as usize).collect(), names.next().is_some())
        } else {
            self.next_names(draft.storage, from)?
        };
        let next = found.last().filter(|_| more).map(|(id, _)| id.saturating_add(1));
        self.names.learn(from, &found, next);
        self.state.names_after = next.unwrap_or(0);
        for (id, time_ms) in found {
            if time_ms + NAMES_MS < self.state.clock_ms {
                draft.remove(&self.generation.name(id));
                self.names.times_ms.remove(&id);
            }
        }
        Ok(())
    }

    /// Reads the next names with the times of their last transactions. True if there are more.
    fn next_names<S: Storage>(&self, storage: &S, from: u128) -> Result<(Vec<(u128, u64)>, bool), StorageError> {
        let (from, end) = (self.generation.name(from), self.generation.end(Table::Names));
        let page = storage.scan(Space::Strong, &from, Some(&end), rows(limits::STRONG_DROPPED_MAX))?;
        let name = |(key, row): &(Bytes, Bytes)| {
            let id = within_table(key).first_chunk().map_or(0, |id| u128::from_be_bytes(*id));
            self.tolerate(decode::<NameRow>(row).map(|row| row.clock_ms), 0).map(|clock_ms| (id, clock_ms))
        };
        Ok((page.rows.iter().map(name).collect::<Result<_, _>>()?, page.more))
    }
}
