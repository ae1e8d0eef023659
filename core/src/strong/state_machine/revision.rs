//! Writes one revision: the changed keys, their history, their rows in the expiry index, and the garbage that they leave.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;

use super::rows::number;
use super::state::{ChangesRow, StateMachine};
use super::write_buffer::{Before, WriteBuffer};
use crate::sorted::SortedMap;
use crate::storage::Storage;
use crate::transaction::{PagesId, Stored, StrongKey};
use crate::value::Value;

/// A key that a revision writes.
pub(super) struct Touched {
    pub(super) before: Before,
    pub(super) after: Option<Stored>,
    pub(super) has_changed: bool,
}

impl Touched {
    pub(super) const fn removed(before: Before) -> Self {
        Self { before, after: None, has_changed: true }
    }
}

/// Returns the ids whose pages a revision leaves without a root. A renamed root keeps its pages. A root that was created
/// and deleted within one entry shows only in the pages that it has written.
fn orphaned_pages(touched: &SortedMap<StrongKey, Touched>) -> BTreeSet<PagesId> {
    let id_of = |stored: &Option<Stored>| PagesId::of_root(&stored.as_ref()?.value);
    let mut orphaned = BTreeSet::new();
    for (key, Touched { before, after, .. }) in touched.iter() {
        if let Before::Known(before) = before {
            orphaned.extend(id_of(before));
        }
        orphaned.extend(PagesId::of_page(key).filter(|_| after.is_some()));
    }
    if !orphaned.is_empty() {
        touched.values().filter_map(|touched| id_of(&touched.after)).for_each(|id| _ = orphaned.remove(&id));
    }
    orphaned
}

impl StateMachine {
    /// Writes keys, as one revision if any of them has changed.
    pub(super) fn write<S: Storage>(
        &mut self,
        buffer: &mut WriteBuffer<'_, S>,
        mut touched: SortedMap<StrongKey, Touched>,
    ) {
        let (generation, revision) = (self.generation, self.state.revision.next());
        for id in orphaned_pages(&touched) {
            let value = Value::json("");
            let after = Some(Stored { revision, created: revision, deadline_ms: None, value });
            touched.insert(id.garbage(0), Touched { before: Before::Known(None), after, has_changed: true });
        }
        let (mut keys, mut history_bytes) = (Vec::new(), 0);
        for (key, Touched { before, after, has_changed }) in touched {
            self.update_catalog(buffer, &key, &before, after.as_ref());
            let before = match before {
                Before::Known(before) => before,
                // The row of its expiry time stays, because that time is unknown. `expire` removes it.
                Before::Corrupt => {
                    buffer.remove(&generation.now(&key));
                    buffer.put_lost(&generation.past(&key, revision));
                    None
                }
            };
            let deadline = |stored: &Option<Stored>| stored.as_ref().and_then(|stored| stored.deadline_ms);
            self.update_expiry_index(buffer, &key, deadline(&before), deadline(&after));
            match &after {
                Some(stored) => _ = buffer.put(&generation.now(&key), stored),
                None if before.is_some() => buffer.remove(&generation.now(&key)),
                None => {}
            }
            if has_changed {
                if let Some(stored) = before {
                    history_bytes += buffer.put_history(&generation.past(&key, revision), &stored, None);
                }
                history_bytes += key.as_bytes().len();
                keys.push(key);
            }
        }
        if keys.is_empty() {
            return;
        }
        (self.state.revision, self.progress.revision_ms) = (revision, self.state.clock_ms);
        self.progress.since_compaction += keys.len() as u64 - 1;
        self.progress.history_bytes += u64::try_from(history_bytes).expect("a length fits 64 bits");
        let row = ChangesRow { clock_ms: self.state.clock_ms, keys };
        let suffix = self.is_bounded.then_some(&self.progress.history_bytes);
        buffer.put_history(&generation.changes(revision), &row, suffix);
    }

    /// Updates the table `ends` for a key.
    fn update_expiry_index<S: Storage>(
        &mut self,
        buffer: &mut WriteBuffer<'_, S>,
        key: &StrongKey,
        from: Option<u64>,
        to: Option<u64>,
    ) {
        if from == to {
            return;
        }
        if let Some(deadline_ms) = from {
            buffer.remove(&self.generation.ends(deadline_ms, key));
        }
        if let Some(deadline_ms) = to {
            buffer.put(&self.generation.ends(deadline_ms, key), &());
            let progress = &mut self.progress;
            progress.last_deadline_ms = progress.last_deadline_ms.max(Some(deadline_ms));
            if deadline_ms <= number(&progress.expiry_cursor) {
                progress.expiry_cursor = Bytes::copy_from_slice(&deadline_ms.to_be_bytes());
            }
        }
    }
}
