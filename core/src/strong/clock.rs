//! The group's clock, and the entries by which the leader expires keys and compacts the history.

use super::Strong;
use super::map::{Action, Command, NAMES_MS, rows};
use super::rows::Table;
use super::seat::Seat;
use crate::limits;
use crate::raft::Payload;
use crate::storage::{Space, Storage, StorageError};
use crate::transaction::Revision;

/// The time for which the history of the strong keys is kept, in milliseconds of the group's clock.
const HISTORY_MS: u64 = 600_000;
/// The changes after which it is worth an entry of the log to drop old ones, or the time in milliseconds.
const PASS_AFTER: (u64, u64) = (1_000, 60_000);

impl<S: Storage> Strong<S> {
    /// The clock of the group, if this node leads it: the last one that an entry has, and the time since then.
    pub(super) fn clock_ms(&self) -> u64 {
        let Some(seat) = &self.seat else { return 0 };
        let passed = seat.clock.map_or(0, |(_, ms, since)| {
            ms + u64::try_from(self.effects.now.since(since).as_millis()).unwrap_or(u64::MAX)
        });
        passed.max(seat.map.state.clock_ms)
    }

    /// Proposes an entry that ends keys whose deadline has come, and drops old history.
    pub(super) fn let_time_pass(&mut self) -> Result<(), StorageError> {
        let (now, clock_ms, level) = (self.effects.now, self.clock_ms(), self.level());
        let Some(Seat { map, raft, .. }) = &mut self.seat else { return Ok(()) };
        if raft.commit_index() > map.state.applied.index {
            // The last such entry may not be applied yet.
            return Ok(());
        }
        let state = &map.state;
        let (from, to) = (map.generation.row(Table::Ends, &[]), map.generation.ends_after(clock_ms));
        let is_due = !self.storage.scan(Space::Strong, &from, Some(&to), rows(1))?.rows.is_empty();
        let (changes_min, time_min) = PASS_AFTER;
        let waited = clock_ms.saturating_sub(state.clock_ms) >= time_min;
        let oldest = Revision(state.revision.0.saturating_sub(limits::STRONG_HISTORY_MAX));
        let floor = if clock_ms > HISTORY_MS && state.floor < state.revision {
            map.revision_before(&self.storage, clock_ms - HISTORY_MS)?.max(oldest)
        } else {
            state.floor.max(oldest)
        };
        let is_old = floor.0 >= state.floor.0 + changes_min || waited && floor > state.floor;
        let names = self.storage.scan(
            Space::Strong,
            &map.generation.name(0),
            Some(&map.generation.end(Table::Names)),
            rows(1),
        )?;
        let has_names = clock_ms.saturating_sub(state.clock_ms) > NAMES_MS && !names.rows.is_empty();
        if is_due || is_old || has_names {
            let command = Command { level, clock_ms, action: Action::Pass { floor } };
            raft.propose(now, Payload::Command(crate::wire::encode(&command).into()));
        }
        Ok(())
    }
}
