//! Removes the logs of former Raft members and the rows of unused replicas, one page per step.

use alloc::vec::Vec;

use crate::id::RaftMemberId;
use crate::limits;
use crate::raft::Index;
use crate::storage::{Batch, PageLimit, Space, Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::replica::{LOG, LOG_END, Replica, log_key};
use crate::strong::state_machine::{Generation, successor};

/// The limit on the rows removed in one step.
const PAGE: PageLimit = PageLimit { rows: limits::STRONG_DROPPED_MAX, bytes: 4 * limits::PAGE_BYTES_MAX };

/// A key range whose rows are unused.
#[derive(Clone, Debug)]
struct Range {
    space: Space,
    /// Advances with each page, so that no scan walks over the tombstones of an earlier one.
    from: Vec<u8>,
    to: Option<Vec<u8>>,
}

/// The ranges that are left to remove.
#[derive(Clone, Debug, Default)]
pub(super) struct Cleanup {
    /// The member and the replicas that the ranges exclude.
    kept: (Option<RaftMemberId>, Vec<Generation>),
    ranges: Vec<Range>,
    /// False if there may be unused rows outside the ranges.
    is_planned: bool,
}

impl Cleanup {
    /// Plans to remove everything except the log of one member and the given replicas, which must be in ascending
    /// order.
    fn new(kept: (Option<RaftMemberId>, Vec<Generation>)) -> Self {
        let (member_id, generations) = &kept;
        let log = |from: &[u8], to: &[u8]| Range { space: Space::Meta, from: from.into(), to: Some(to.into()) };
        let mut ranges = match *member_id {
            Some(member_id) => {
                [log(LOG, &log_key(member_id, Index(0))), log(&log_key(member_id, Index(u64::MAX)), LOG_END)].to_vec()
            }
            None => [log(LOG, LOG_END)].to_vec(),
        };
        let starts = [Vec::new()].into_iter().chain(generations.iter().map(|generation| generation.after()));
        let ends = generations.iter().map(|generation| Some(generation.first())).chain([None]);
        ranges.extend(starts.zip(ends).map(|(from, to)| Range { space: Space::Strong, from, to }));
        ranges.retain(|range| range.to.as_ref().is_none_or(|to| range.from < *to));
        Self { kept, ranges, is_planned: true }
    }

    /// Records that further rows may have become unused.
    pub(super) const fn request(&mut self) {
        self.is_planned = false;
    }

    pub(super) const fn is_done(&self) -> bool {
        self.is_planned && self.ranges.is_empty()
    }

    /// Removes one page of the rows that `replica` does not use.
    pub(super) fn run<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: Option<&Replica>,
    ) -> Result<(), StorageError> {
        if self.is_done() {
            return Ok(());
        }
        let mut generations: Vec<Generation> = replica.into_iter().flat_map(Replica::generations).collect();
        generations.sort_unstable();
        let kept = (replica.map(|replica| replica.raft.id()), generations);
        if !self.is_planned || kept != self.kept {
            *self = Self::new(kept);
        }
        if !self.is_loaded(context) {
            return Ok(());
        }
        match self.step(&mut context.storage) {
            // No request reads these rows. The next start retries.
            Err(StorageError::Corrupt(_)) => self.ranges.clear(),
            result => result?,
        }
        // The next page loads during the pause.
        self.is_loaded(context);
        Ok(())
    }

    fn is_loaded<S: Storage>(&self, context: &mut Context<S>) -> bool {
        context.is_loaded(|storage| {
            let scan = |range: &Range| storage.scan(range.space, &range.from, range.to.as_deref(), PAGE);
            self.ranges.iter().rev().map(scan).all(|page| page.is_ok_and(|page| page.rows.is_empty()))
        })
    }

    /// Removes the next page of rows, if there is one.
    fn step<S: Storage>(&mut self, storage: &mut S) -> Result<(), StorageError> {
        let mut batch = Batch::default();
        while batch.changes.is_empty()
            && let Some(Range { space, from, to }) = self.ranges.last_mut()
        {
            let page = storage.scan(*space, from, to.as_deref(), PAGE)?;
            for (key, _) in page.rows {
                *from = successor(&key);
                if *space == Space::Meta { batch.index(key, None) } else { batch.remove(*space, key) }
            }
            if !page.more {
                self.ranges.pop();
            }
        }
        if batch.changes.is_empty() { Ok(()) } else { storage.apply(batch).map(drop) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use bytes::Bytes;

    use super::*;
    use crate::rng::Rng;
    use crate::storage::MemoryStore;

    #[test]
    fn unused_rows_are_removed_in_bounded_steps_and_no_key_is_scanned_twice() {
        let (mut storage, mut batch) = (MemoryStore::default(), Batch::default());
        let mut rng = Rng::labelled(1, "copies");
        let mut generations = [(); 3].map(|()| Generation::random(&mut rng));
        generations.sort_unstable();
        let large = Bytes::from(vec![7; 100_000]);
        for (member_id, generation) in (1..).map(RaftMemberId).zip(generations) {
            for number in 0..300_u64 {
                batch.put(Space::Meta, log_key(member_id, Index(number)), "entry");
                batch.put(Space::Strong, [&generation.first()[..], &number.to_be_bytes()].concat(), large.clone());
            }
        }
        storage.apply(batch).expect("writes");
        let mut cleanup = Cleanup::new((Some(RaftMemberId(2)), [generations[1]].into()));
        while !cleanup.ranges.is_empty() {
            let before = storage.clone();
            cleanup.step(&mut storage).expect("removes");
            assert!(before.bytes() - storage.bytes() <= PAGE.bytes as usize + 2 * large.len());
            for Range { space, from, to } in &cleanup.ranges {
                let next =
                    |store: &MemoryStore| store.scan(*space, from, to.as_deref(), PageLimit { rows: 1, bytes: 0 });
                assert!(next(&before) == next(&storage), "a range begins with a removed row");
            }
        }
        assert!(storage.rows(Space::Strong).all(|(key, _)| key.starts_with(&generations[1].first())));
        assert!(
            storage
                .rows(Space::Meta)
                .map(|(key, _)| key.to_vec())
                .eq((0..300).map(|n| log_key(RaftMemberId(2), Index(n))))
        );
        assert_eq!(storage.len(Space::Strong), 300);
    }
}
