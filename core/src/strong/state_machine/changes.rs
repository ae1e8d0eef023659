//! Reads the changes of strong keys from the history, for watches.

use alloc::vec::Vec;

use super::codec::{decode, if_readable};
use super::rows::{Table, number, within_table};
use super::state::{ChangesRow, StateMachine};
use crate::storage::{PageLimit, Space, Storage, StorageError};
use crate::transaction::{Changed, KeyRange, Revision, Stored, StrongKey};

/// A page of the history.
#[derive(Debug)]
pub(in crate::strong) struct Events {
    pub(in crate::strong) changes: Vec<Changed>,
    /// The removals among them that are expiries, in order.
    pub(in crate::strong) expired: Vec<(Revision, StrongKey)>,
    /// The revision up to which the page is complete.
    pub(in crate::strong) upto: Revision,
}

impl Events {
    /// Returns a page without changes.
    pub(in crate::strong) const fn none(upto: Revision) -> Self {
        Self { changes: Vec::new(), expired: Vec::new(), upto }
    }
}

impl StateMachine {
    /// Returns the changes after `since`. Unless `values` is set, reads only their keys. A page never splits a
    /// revision.
    pub(in crate::strong) fn events<S: Storage>(
        &self,
        storage: &S,
        range: &KeyRange,
        since: Revision,
        limit: PageLimit,
        values: bool,
    ) -> Result<Events, StorageError> {
        let (from, to) = (self.generation.changes(since.next()), self.generation.end(Table::Changes));
        let page = storage.scan(Space::Strong, &from, Some(&to), limit)?;
        let limit_bytes = usize::try_from(limit.bytes).unwrap_or(usize::MAX);
        let mut events = Events::none(since);
        let (mut reads, mut bytes) = (0, 0);
        for (row, content) in &page.rows {
            let revision = Revision(number(&within_table(row)));
            let ChangesRow { keys, clock_ms, .. } = decode(content)?;
            let mut changed = Vec::new();
            for key in keys.into_iter().filter(|key| range.has(key)) {
                let stored = if values { self.get(storage, &key, revision)? } else { None };
                let removed = if values && stored.is_none() { self.removed(storage, &key, revision)? } else { None };
                if removed.as_ref().and_then(|removed| removed.deadline_ms).is_some_and(|at| at <= clock_ms) {
                    events.expired.push((revision, key.clone()));
                }
                reads += u32::from(values);
                bytes += stored.as_ref().or(removed.as_ref()).map_or(0, |stored| stored.value.bytes.len());
                changed.push((key, stored));
            }
            if !changed.is_empty() {
                events.changes.push((revision, changed));
            }
            events.upto = revision;
            if bytes >= limit_bytes || reads >= limit.rows {
                return Ok(events);
            }
        }
        if !page.more {
            events.upto = events.upto.max(self.state.revision);
        }
        Ok(events)
    }

    /// Returns the version of a key that a revision removed, or `None` if it is corrupt or there was none.
    fn removed<S: Storage>(&self, storage: &S, key: &StrongKey, at: Revision) -> Result<Option<Stored>, StorageError> {
        let row = storage.get(Space::Strong, &self.generation.past(key, at));
        Ok(if_readable(row.and_then(|row| row.map(|row| decode(&row)).transpose()))?.flatten())
    }
}
