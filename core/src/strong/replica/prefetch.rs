//! Loads the rows of log entries while they are replicated, so that applying them does not block.

use alloc::vec::Vec;
use core::cell::Cell;

use super::Replica;
use crate::limits;
use crate::raft::Index;
use crate::storage::Storage;
use crate::strong::context::Context;
use crate::strong::state_machine::{Command, decode, prefetch_rows};

/// The number of entries by which loading may be ahead of applying, and about the rows that are loaded together.
const AHEAD_MAX: u32 = 512;

#[derive(Clone, Debug, Default)]
pub(super) struct EntryRows {
    /// The last entry whose rows are loaded.
    loaded: Index,
    /// The last entry whose rows are in `keys`. Later ones wait, so that a busy log cannot starve earlier ones.
    requested: Index,
    keys: Vec<(Index, Vec<u8>)>,
    /// The size of the values that were loaded since applying last caught up.
    loaded_bytes: usize,
    /// The last maintenance command, and its time.
    maintenance: (Index, u64),
    /// True if the next entry waits for rows.
    pub(super) is_waiting: bool,
}

impl EntryRows {
    /// Makes the dry run of the requested entries, and returns true if they are loaded. It reads no more than one
    /// transaction may, and leaves the entries beyond that to a later request.
    fn load<S: Storage>(&mut self, context: &mut Context<S>) -> bool {
        let (read, bytes_max) = (Cell::new((0, 0)), limits::TRANSACTION_READ_BYTES_MAX);
        let rows = || self.keys.iter().map(|(_, row)| row);
        if !context.is_loaded(|storage| read.set(prefetch_rows(storage, rows(), bytes_max))) {
            return false;
        }
        let (count, bytes) = read.get();
        if bytes > bytes_max {
            let (first, last) = (self.keys[0].0, self.keys[count - 1].0);
            // An entry that exceeds the limit by itself reads no further when it is applied.
            self.requested = last.before().max(first);
        }
        self.loaded_bytes += bytes;
        self.keys.clear();
        true
    }
}

impl Replica {
    pub(in crate::strong) fn prefetch_entries<S: Storage>(&mut self, context: &mut Context<S>) {
        if !context.prefetcher.is_enabled() {
            return;
        }
        let (rows, applied) = (&mut self.entry_rows, self.state_machine.state.applied.index);
        while rows.load(context) {
            // A snapshot or a new leader may have changed the log.
            rows.loaded = rows.requested.min(self.raft.log().last().index).max(applied);
            rows.requested = rows.loaded;
            if rows.loaded == applied {
                rows.loaded_bytes = 0;
            } else if rows.loaded_bytes > limits::TRANSACTION_READ_BYTES_MAX {
                // Further rows would evict these before their use.
                return;
            }
            let mut bytes = 0;
            for (index, entry) in self.raft.log().from(rows.loaded.next()) {
                let is_full = rows.keys.len() >= AHEAD_MAX as usize || bytes >= limits::STRONG_STEP_BYTES;
                if is_full || index.0 > applied.0 + u64::from(AHEAD_MAX) {
                    break;
                }
                (rows.requested, bytes) = (index, bytes + entry.bytes());
                let Some(Ok(command)) = entry.command().map(|command| decode::<Command>(command)) else { continue };
                rows.keys.extend(self.state_machine.rows_of(&command.action).map(|row| (index, row)));
                if command.action.transaction().is_none() {
                    rows.maintenance = (index, command.clock_ms);
                }
            }
            if rows.requested == rows.loaded {
                return;
            }
        }
    }

    /// Returns the last entry that can be applied without waiting for the disk.
    pub(super) fn loaded_index<S: Storage>(&mut self, context: &mut Context<S>) -> Index {
        let (applied, committed) = (self.state_machine.state.applied.index, self.raft.commit_index());
        self.entry_rows.is_waiting = false;
        if !context.prefetcher.is_enabled() || committed <= applied {
            return committed;
        }
        if self.entry_rows.loaded <= applied {
            self.prefetch_entries(context);
        }
        let (loaded, (maintenance, clock_ms)) = (self.entry_rows.loaded.min(committed), self.entry_rows.maintenance);
        let maintenance_ms = (maintenance > applied).then_some(clock_ms);
        let is_loaded = loaded > applied
            && context.is_loaded(|storage| {
                self.state_machine.prefetch_compaction(storage, loaded.0 - applied.0, maintenance_ms);
            });
        self.entry_rows.is_waiting = !is_loaded;
        if is_loaded { loaded } else { applied }
    }
}
