//! Reads the changes of strong keys from the history, for watches.

use alloc::vec::Vec;

use super::draft::decode;
use super::map::{ChangesRow, Map, number};
use super::rows::{Table, within_table};
use crate::storage::{PageLimit, Space, Storage, StorageError};
use crate::transaction::{Changed, KeyRange, Revision};

impl Map {
    /// The changes after a revision, and the revision up to which they are all there.
    pub(super) fn changes<S: Storage>(
        &self,
        storage: &S,
        range: &KeyRange,
        since: Revision,
        limit: PageLimit,
    ) -> Result<(Vec<Changed>, Revision), StorageError> {
        let (from, to) = (self.generation.changes(since.next()), self.generation.end(Table::Changes));
        let page = storage.scan(Space::Strong, &from, Some(&to), PageLimit { rows: limit.rows, bytes: u32::MAX })?;
        let limit_bytes = usize::try_from(limit.bytes).unwrap_or(usize::MAX);
        let (mut changes, mut upto, mut bytes) = (Vec::new(), since, 0);
        for (row, content) in &page.rows {
            let revision = Revision(number(&within_table(row)));
            let ChangesRow { keys, .. } = decode(content)?;
            let mut changed = Vec::new();
            for key in keys.into_iter().filter(|key| range.has(key)) {
                let stored = self.get(storage, &key, revision)?;
                bytes += stored.as_ref().map_or(0, |stored| stored.value.bytes.len());
                changed.push((key, stored));
            }
            if !changed.is_empty() {
                changes.push((revision, changed));
            }
            upto = revision;
            if bytes >= limit_bytes {
                return Ok((changes, upto));
            }
        }
        let upto = if page.more { upto } else { upto.max(self.state.revision) };
        Ok((changes, upto))
    }
}
