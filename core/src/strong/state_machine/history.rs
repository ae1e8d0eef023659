//! Reads of strong keys, at the current or a past revision.

use alloc::vec::Vec;

use bytes::Bytes;

use super::codec::decode;
use super::rows::{Table, read_past, rows, successor, within_table};
use super::state::StateMachine;
use crate::storage::{PageLimit, Space, Storage, StorageError};
use crate::transaction::{KeyPage, KeyRange, ReadConsistency, Revision, Stored, StrongKey};

/// The maximum number of keys that one step examines for a past revision. Each takes up to four rows.
const PAST_KEYS_MAX: u32 = 128;

impl StateMachine {
    /// Reads a key at a revision, which must not be compacted.
    pub(in crate::strong) fn get<S: Storage>(
        &self,
        storage: &S,
        key: &StrongKey,
        at: Revision,
    ) -> Result<Option<Stored>, StorageError> {
        if at < self.state.revision {
            // The first history row after the revision holds the next value that was replaced.
            let from = self.generation.past(key, at.next());
            let to = self.generation.past(key, Revision(u64::MAX));
            if let Some((_, row)) = storage.scan(Space::Strong, &from, Some(&to), rows(1))?.rows.first() {
                let stored: Stored = decode(row)?;
                return Ok(Some(stored).filter(|stored| stored.revision <= at));
            }
        }
        let now = storage.get(Space::Strong, &self.generation.now(key))?;
        let now: Option<Stored> = now.map(|row| decode(&row)).transpose()?;
        Ok(now.filter(|stored| stored.revision <= at))
    }

    /// Lists keys in order at a revision. A page ends before a corrupt key, and fails if it starts with one.
    pub(in crate::strong) fn list<S: Storage>(
        &self,
        storage: &S,
        range: &KeyRange,
        at: Revision,
        limit: PageLimit,
    ) -> Result<KeyPage, StorageError> {
        let to = self.row_of_now(range.end());
        if at >= self.state.revision {
            let page = storage.scan(Space::Strong, &self.row_of_now(&range.from), Some(&to), limit)?;
            let read = |(key, row): &(Bytes, Bytes)| Ok((key_of(key)?, decode(row)?));
            let intact = page.rows.iter().position(|(_, row)| row.is_empty()).map_or(page.rows.len(), |at| at.max(1));
            let keys = page.rows[..intact].iter().map(read).collect::<Result<Vec<_>, StorageError>>()?;
            let next = keys
                .last()
                .filter(|_| page.more || intact < page.rows.len())
                .map(|(key, _)| successor(key.as_bytes()).into());
            return Ok(KeyPage { keys, next });
        }
        let limit_bytes = usize::try_from(limit.bytes).unwrap_or(usize::MAX);
        let (mut page, mut from, mut bytes, mut returned) = (KeyPage::default(), range.from.clone(), 0, 0);
        let mut past = self.next_past(storage, &from, range, &mut bytes)?;
        for _ in 0..limit.rows.min(PAST_KEYS_MAX) {
            if past.as_ref().is_some_and(|key| *key.as_bytes() < from) {
                past = self.next_past(storage, &from, range, &mut bytes)?;
            }
            let Some(key) = self.next_key(storage, &from, range, past.as_ref(), &mut bytes)? else { return Ok(page) };
            let result = match self.get(storage, &key, at) {
                Err(StorageError::Corrupt(_)) if from != range.from => break,
                result => result?,
            };
            from = successor(key.as_bytes()).into();
            if let Some(stored) = result {
                returned += key.as_bytes().len() + stored.value.bytes.len();
                page.keys.push((key, stored));
            }
            if bytes.max(returned) >= limit_bytes {
                break;
            }
        }
        page.next = Some(from);
        Ok(page)
    }

    /// Returns the first key of a range that [`Self::list`] reads.
    pub(in crate::strong) fn first_key<S: Storage>(
        &self,
        storage: &S,
        range: &KeyRange,
        at: ReadConsistency,
    ) -> Option<StrongKey> {
        if matches!(at, ReadConsistency::At(revision) if revision < self.state.revision) {
            let past = self.next_past(storage, &range.from, range, &mut 0).ok()?;
            return self.next_key(storage, &range.from, range, past.as_ref(), &mut 0).ok()?;
        }
        let (from, end) = (self.row_of_now(&range.from), self.generation.end(Table::Now));
        let (row, content) = storage.scan(Space::Strong, &from, Some(&end), rows(1)).ok()?.rows.pop()?;
        key_of(&row).ok().filter(|_| content.is_empty())
    }

    /// Like [`Self::list`], from the end of the range.
    pub(in crate::strong) fn list_descending<S: Storage>(
        &self,
        storage: &S,
        range: &KeyRange,
        at: Revision,
        limit: PageLimit,
    ) -> Result<KeyPage, StorageError> {
        let (keys, reaches_start) = self.last_keys(storage, range, at, limit.rows)?;
        let mut page = KeyPage::default();
        let mut bytes = 0;
        for key in keys {
            if bytes >= limit.bytes as usize {
                return Ok(page);
            }
            let found = match self.get(storage, &key, at) {
                Err(StorageError::Corrupt(_)) if page.next.is_some() => return Ok(page),
                result => result?,
            };
            page.next = Some(key.as_bytes().clone());
            if let Some(stored) = found {
                bytes += key.as_bytes().len() + stored.value.bytes.len();
                page.keys.push((key, stored));
            }
        }
        if reaches_start {
            page.next = None;
        }
        Ok(page)
    }

    /// Returns the first key of a range that [`Self::list_descending`] reads.
    pub(in crate::strong) fn last_key<S: Storage>(
        &self,
        storage: &S,
        range: &KeyRange,
        at: ReadConsistency,
    ) -> Option<StrongKey> {
        let at = if let ReadConsistency::At(revision) = at { revision } else { self.state.revision };
        self.last_keys(storage, range, at, 1).ok()?.0.pop()
    }

    /// Returns the last keys of a range that may exist at a revision, in descending order, and whether they are all.
    fn last_keys<S: Storage>(
        &self,
        storage: &S,
        range: &KeyRange,
        at: Revision,
        count: u32,
    ) -> Result<(Vec<StrongKey>, bool), StorageError> {
        let is_past = at < self.state.revision;
        let count = if is_past { count.min(PAST_KEYS_MAX) } else { count } as usize;
        let now =
            storage.last_keys(Space::Strong, &self.row_of_now(&range.from), &self.row_of_now(range.end()), count)?;
        let mut keys = now.iter().map(key_of).collect::<Result<Vec<_>, _>>()?;
        // Below the last key that a table has returned, that table may have others.
        let mut floor = keys.get(count - 1).cloned();
        if is_past {
            let from = self.generation.first_past(&range.from);
            let past = storage.last_keys(Space::Strong, &from, &self.generation.first_past(range.end()), count)?;
            let key_of_past = |row| read_past(row).ok_or_else(|| StorageError::Corrupt("a history row".into()));
            let past = past.iter().map(|row| Ok(key_of_past(row)?.0)).collect::<Result<Vec<_>, StorageError>>()?;
            floor = floor.max(past.get(count - 1).cloned());
            keys.extend(past);
            keys.sort_unstable_by(|a, b| b.cmp(a));
            keys.dedup();
        }
        let reaches_start = floor.is_none() && keys.len() <= count;
        keys.retain(|key| floor.as_ref().is_none_or(|floor| key >= floor));
        keys.truncate(count);
        Ok((keys, reaches_start))
    }

    fn row_of_now(&self, key: &[u8]) -> Vec<u8> {
        self.generation.row(Table::Now, &[key])
    }

    /// Returns the first key of the range, at or after `from`, that has a history. Adds the bytes read to `bytes`.
    fn next_past<S: Storage>(
        &self,
        storage: &S,
        from: &[u8],
        range: &KeyRange,
        bytes: &mut usize,
    ) -> Result<Option<StrongKey>, StorageError> {
        let end = self.generation.first_past(range.end());
        let row = first_row(storage, &self.generation.first_past(from), &end, bytes)?;
        Ok(row.and_then(|row| read_past(&row)).map(|(key, _)| key))
    }

    /// Returns the first key at or after `from` that exists or has a history; `past` is the first with a history. The
    /// scan stops there, because many deleted keys leave as many storage tombstones beyond it.
    fn next_key<S: Storage>(
        &self,
        storage: &S,
        from: &[u8],
        range: &KeyRange,
        past: Option<&StrongKey>,
        bytes: &mut usize,
    ) -> Result<Option<StrongKey>, StorageError> {
        let end = self.row_of_now(past.map_or_else(|| range.end(), |past| past.as_bytes()));
        let now = first_row(storage, &self.row_of_now(from), &end, bytes)?;
        Ok(now.as_ref().map(key_of).transpose()?.or_else(|| past.cloned()))
    }
}

/// Returns the key of the first row in `[from, to)`. Adds the size of its content to `bytes`.
fn first_row<S: Storage>(
    storage: &S,
    from: &[u8],
    to: &[u8],
    bytes: &mut usize,
) -> Result<Option<Bytes>, StorageError> {
    if from >= to {
        return Ok(None);
    }
    let row = storage.scan(Space::Strong, from, Some(to), rows(1))?.rows.pop();
    *bytes += row.as_ref().map_or(0, |(_, content)| content.len());
    Ok(row.map(|(key, _)| key))
}

fn key_of(row: &Bytes) -> Result<StrongKey, StorageError> {
    StrongKey::new(within_table(row)).map_err(|error| StorageError::Corrupt(alloc::format!("a strong key: {error}")))
}
