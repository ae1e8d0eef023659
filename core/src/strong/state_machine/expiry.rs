//! Key expiry (TTL). The table `ends` orders keys by expiry time, and commands remove expired keys in batches. Expiry
//! does not wait for that removal: a key is absent at every revision made after its expiry time.
//!
//! Each renewal leaves a tombstone in that table. Scans start at a cursor, so that they pass each tombstone once.

use alloc::vec::Vec;

use bytes::Bytes;

use super::codec::decode;
use super::revision::Touched;
use super::rows::{Table, number, rows, successor, within_table};
use super::state::{ChangesRow, StateMachine};
use super::write_buffer::{Before, WriteBuffer};
use crate::limits;
use crate::planted::planted;
use crate::sorted::SortedMap;
use crate::storage::{Space, Storage, StorageError};
use crate::transaction::{Revision, Stored, StrongKey};

/// The next batch of keys that the leader proposes to expire.
pub(in crate::strong) struct ExpiryBatch {
    /// The exclusive end of the batch, as a position in the table `ends`.
    pub(in crate::strong) before: Bytes,
    pub(in crate::strong) is_empty: bool,
}

/// Returns the position in the table `ends` after all expiry times up to `clock_ms`.
pub(in crate::strong) fn position_after(clock_ms: u64) -> Bytes {
    Bytes::copy_from_slice(&clock_ms.saturating_add(1).to_be_bytes())
}

/// Returns the position directly after a row of the table `ends`.
fn position_behind(row: &Bytes) -> Bytes {
    successor(&within_table(row)).into()
}

/// Returns the expiry time and the key of a row of the table `ends`.
fn parse(row: &Bytes) -> Result<(u64, StrongKey), StorageError> {
    let row = within_table(row);
    let key = StrongKey::new(row.slice(row.len().min(size_of::<u64>())..));
    Ok((number(&row), key.map_err(|error| StorageError::Corrupt(alloc::format!("{error}")))?))
}

impl StateMachine {
    /// Returns whether a key has expired at this time of the group's clock, although its row still exists.
    pub(in crate::strong) fn is_expired(&self, stored: &Stored, clock_ms: u64) -> bool {
        planted!(self.bugs, ExpiryWaitsInLine, return false);
        self.is_bounded && stored.deadline_ms.is_some_and(|deadline_ms| deadline_ms <= clock_ms)
    }

    /// Returns whether a read at the last revision sees a stored key.
    pub(in crate::strong) fn is_visible(&self, stored: &Stored) -> bool {
        !self.is_expired(stored, self.progress.revision_ms)
    }

    /// Returns the time at which a revision was made. The revision must not be compacted.
    pub(in crate::strong) fn time_of<S: Storage>(&self, storage: &S, revision: Revision) -> Result<u64, StorageError> {
        if revision >= self.state.revision {
            return Ok(self.progress.revision_ms);
        }
        if revision <= self.state.compaction_revision {
            return Ok(self.progress.compacted_at_ms);
        }
        let row = storage.get(Space::Strong, &self.generation.changes(revision))?;
        row.map_or(Ok(0), |row| decode(&row).map(|row: ChangesRow| row.clock_ms))
    }

    /// Removes expired keys before a position, in one revision. Keys beyond the limit wait for the next command.
    pub(super) fn expire<S: Storage>(
        &mut self,
        buffer: &mut WriteBuffer<'_, S>,
        before: Bytes,
    ) -> Result<(), StorageError> {
        self.progress.maintained_ms = self.state.clock_ms;
        let before = before.min(position_after(self.state.clock_ms));
        let (mut cursor, to) = (self.progress.expiry_cursor.clone(), self.generation.row(Table::Ends, &[&before]));
        let (mut touched, mut left) = (SortedMap::new(), limits::STRONG_EXPIRED_MAX);
        let mut due_rows = Vec::new();
        while left > 0 && cursor < before {
            let from = self.generation.row(Table::Ends, &[&cursor]);
            let due = buffer.storage.scan(Space::Strong, &from, Some(&to), rows(left))?;
            for (row, _) in due.rows {
                if let Some((key, before)) = self.expiring(buffer, &row)?.filter(|(key, _)| !touched.contains_key(key))
                {
                    touched.insert(key, Touched::removed(before));
                    left -= 1;
                }
                cursor = position_behind(&row);
                due_rows.push(row);
            }
            if !due.more {
                cursor = before.clone();
            }
        }
        due_rows.iter().for_each(|row| buffer.remove(row));
        self.progress.expiry_cursor = cursor;
        self.write(buffer, touched);
        Ok(())
    }

    /// Returns the key that a row of the table `ends` expires, or `None` if the row is left over from a corrupt version
    /// of the key.
    fn expiring<S: Storage>(
        &self,
        buffer: &WriteBuffer<'_, S>,
        row: &Bytes,
    ) -> Result<Option<(StrongKey, Before)>, StorageError> {
        let (deadline_ms, key) = parse(row)?;
        let before = buffer.get_to_delete(&self.generation.now(&key))?;
        let is_due = match &before {
            Before::Known(stored) => stored.as_ref().is_some_and(|stored| stored.deadline_ms == Some(deadline_ms)),
            Before::Corrupt => true,
        };
        Ok(is_due.then_some((key, before)))
    }

    /// Chooses the next batch of expired keys, starting at `from`. The leader bounds its size in bytes, because a
    /// replica with a corrupt value would count differently from the others.
    pub(in crate::strong) fn next_expiry_batch<S: Storage>(
        &self,
        storage: &S,
        from: &Bytes,
        clock_ms: u64,
    ) -> Result<ExpiryBatch, StorageError> {
        let cursor = &from.max(&self.progress.expiry_cursor)[..];
        planted!(self.bugs, ScanExpiryFromStart, cursor = &[]);
        let mut batch = ExpiryBatch { before: position_after(clock_ms), is_empty: true };
        if *cursor >= *batch.before {
            return Ok(batch);
        }
        let [from, to] = [cursor, &batch.before].map(|position| self.generation.row(Table::Ends, &[position]));
        let due = storage.scan(Space::Strong, &from, Some(&to), rows(limits::STRONG_EXPIRED_MAX))?;
        let mut bytes = 0;
        for (row, _) in &due.rows {
            let value = storage.get(Space::Strong, &self.generation.now(&parse(row)?.1));
            bytes += value.ok().flatten().map_or(0, |value| value.len());
            batch = ExpiryBatch { before: position_behind(row), is_empty: false };
            if bytes >= limits::STRONG_EXPIRED_BYTES_MAX {
                break;
            }
        }
        Ok(batch)
    }

    /// Returns the earliest expiry time in the table `ends`.
    pub(in crate::strong) fn first_deadline<S: Storage>(&self, storage: &S) -> Result<Option<u64>, StorageError> {
        let from = self.generation.row(Table::Ends, &[&self.progress.expiry_cursor]);
        let first = storage.scan(Space::Strong, &from, Some(&self.generation.end(Table::Ends)), rows(1))?;
        Ok(first.rows.first().map(|(row, _)| number(&within_table(row))))
    }

    /// Returns whether the cursor has not yet passed an expiry time.
    pub(in crate::strong) fn is_pending(&self, deadline_ms: u64) -> bool {
        deadline_ms >= number(&self.progress.expiry_cursor)
    }
}
