//! The state machine of one replica, and the metadata that it stores beside the keys.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::codec::decode_with;
use super::idempotency_cache::IdempotencyCache;
use super::rows::{Generation, Table, is_in, number, read_past, within_table};
use crate::planted::Planted;
use crate::raft::{LogId, RaftConfiguration};
use crate::storage::{Space, Storage, StorageError};
use crate::transaction::{KeyCount, Revision, StrongKey};

/// The metadata of the state machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::strong) struct State {
    /// The last applied log entry.
    pub(in crate::strong) applied: LogId,
    /// The Raft configuration as of that entry.
    pub(in crate::strong) configuration: RaftConfiguration,
    pub(in crate::strong) revision: Revision,
    pub(in crate::strong) clock_ms: u64,
    /// The compaction revision: the oldest one that can still be read.
    pub(in crate::strong) compaction_revision: Revision,
    /// The oldest revision whose history rows still exist.
    pub(in crate::strong) dropped: Revision,
    /// The revision at which old rows were last removed.
    pub(in crate::strong) compacted_at: Revision,
    /// The id at which the sweep for old idempotency keys resumes.
    pub(in crate::strong) sweep_from: u128,
}

/// The suffix of [`State`]. Before the bounded rules apply, it is not stored, and no result depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::strong) struct Progress {
    /// The time at which the last revision was made.
    pub(super) revision_ms: u64,
    /// The time at which the compaction revision was made.
    pub(super) compacted_at_ms: u64,
    /// The time of the last command that checked for expired keys.
    pub(in crate::strong) maintained_ms: u64,
    /// The table `ends` has no row before this position.
    pub(super) expiry_cursor: Bytes,
    /// The latest expiry time that was set.
    pub(in crate::strong) last_deadline_ms: Option<u64>,
    /// The time at which an idempotency key was last used.
    pub(super) last_use_ms: u64,
    /// The total bytes ever added to the history.
    pub(super) history_bytes: u64,
    /// The size of the values in the table `results`.
    pub(super) results_bytes: u64,
    /// The number of commands and changed keys since old rows were last removed.
    pub(super) since_compaction: u64,
}

/// The progress and the totals of the catalog of the Redis keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Catalog {
    /// The keys from this one on are not in the catalog yet. `None` once it is complete.
    pub(super) missing_from: Option<Bytes>,
    pub(super) counts: BTreeMap<u8, KeyCount>,
}

/// The changes of one revision. Its suffix is the value of `Progress::history_bytes` after that revision.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ChangesRow {
    pub(super) clock_ms: u64,
    pub(super) keys: Vec<StrongKey>,
}

/// The state machine of one replica.
#[derive(Clone, Debug)]
pub(in crate::strong) struct StateMachine {
    pub(in crate::strong) generation: Generation,
    pub(in crate::strong) state: State,
    /// True from the first command for which `migrate::is_bounded` holds. The bounded rules then apply to all
    /// commands.
    pub(in crate::strong) is_bounded: bool,
    pub(in crate::strong) progress: Progress,
    /// The suffix after `progress`, from the first command of `ClusterVersion::CATALOG`.
    pub(super) catalog: Option<Catalog>,
    pub(super) idempotency: IdempotencyCache,
    /// The last command applied, or else the last entry at the time of [`Self::read`].
    pub(in crate::strong) last_command: LogId,
    /// True if no other replica applies the log. Only then may an entry fail because of a corrupt row.
    pub(in crate::strong) is_only_replica: bool,
    pub(in crate::strong) bugs: Planted,
}

impl StateMachine {
    /// Reads the state of a replica. An empty replica starts with the initial configuration `first`.
    pub(in crate::strong) fn read<S: Storage>(
        storage: &S,
        generation: Generation,
        first: RaftConfiguration,
        bugs: Planted,
    ) -> Result<Self, StorageError> {
        let row = storage.get(Space::Strong, &generation.state())?;
        let (state, progress): (State, Option<Progress>) = match &row {
            Some(row) => decode_with(row)?,
            None => (State { configuration: first, ..State::default() }, None),
        };
        let is_bounded = progress.is_some();
        let catalog = match &row {
            Some(row) if is_bounded => decode_with::<(State, Progress), Catalog>(row)?.1,
            _ => None,
        };
        let progress = progress.unwrap_or_else(|| Progress { last_use_ms: state.clock_ms, ..Progress::default() });
        let (idempotency, last_command) = (IdempotencyCache::default(), state.applied);
        Ok(Self {
            generation,
            state,
            is_bounded,
            progress,
            catalog,
            idempotency,
            last_command,
            is_only_replica: false,
            bugs,
        })
    }

    /// Reverts to the last written state, after [`Self::apply`] has failed.
    pub(in crate::strong) fn reload<S: Storage>(&mut self, storage: &S) -> Result<(), StorageError> {
        *self = Self::read(storage, self.generation, self.state.configuration.clone(), self.bugs)?;
        Ok(())
    }

    /// Returns whether a scanned row is corrupt and may still be read.
    pub(in crate::strong) fn is_corrupt(&self, row: &Bytes, content: &[u8]) -> bool {
        if !content.is_empty() || is_in(Table::Ends, row) {
            return false;
        }
        if is_in(Table::Past, row) {
            return read_past(row).is_some_and(|(_, until)| until > self.state.compaction_revision);
        }
        !is_in(Table::Changes, row) || Revision(number(&within_table(row))) > self.state.compaction_revision
    }

    /// Replaces a corruption error with `instead`, if there is no other replica that could diverge.
    pub(super) fn tolerate<T>(&self, result: Result<T, StorageError>, instead: T) -> Result<T, StorageError> {
        match result {
            Err(StorageError::Corrupt(_)) if self.is_only_replica => Ok(instead),
            result => result,
        }
    }
}
