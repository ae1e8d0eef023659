//! Applies log entries to the state machine.

use alloc::vec::Vec;

use super::codec::decode;
use super::command::{Action, Applied, Command};
use super::expiry::position_after;
use super::idempotency::Idempotent;
use super::state::{Progress, StateMachine};
use super::write_buffer::{Change, WriteBuffer};
use crate::limits;
use crate::migrate;
use crate::raft::{Entry, LogId, Payload};
use crate::storage::{Storage, StorageError};
use crate::transaction::{Outcome, Revision};

/// The number of rows after which a step applies no further entry.
const STEP_ROWS: usize = 256;

impl StateMachine {
    /// Applies log entries in order, up to the budget of one step. Returns their results and, if `tracks_changes`, the
    /// changed rows for a snapshot in progress.
    ///
    /// # Errors
    /// Returns a [`StorageError`] if the store fails. A prefix of the entries may have been applied in that case.
    pub(in crate::strong) fn apply<S: Storage>(
        &mut self,
        storage: &mut S,
        entries: &[(LogId, Entry)],
        tracks_changes: bool,
    ) -> Result<(Vec<Applied>, Vec<Change>), StorageError> {
        let buffer_bytes = entries.iter().map(|(_, entry)| buffer_bytes(entry)).sum::<usize>();
        let mut buffer = WriteBuffer::new(storage, buffer_bytes.min(limits::STRONG_STEP_BYTES), tracks_changes);
        let mut results = Vec::with_capacity(entries.len());
        let mut rows = 0;
        for (point, entry) in entries {
            if rows >= STEP_ROWS || buffer.bytes() >= limits::STRONG_STEP_BYTES {
                break;
            }
            let result = match &entry.content {
                Payload::Empty => Applied::Nothing,
                Payload::Configuration(configuration) => {
                    self.state.configuration = configuration.clone();
                    Applied::Nothing
                }
                Payload::Command(command) => {
                    buffer.charge(command.len());
                    let command: Command = decode(command)?;
                    rows += command.action.transaction().map_or(STEP_ROWS, |transaction| 1 + transaction.keys());
                    if let Action::Effects { replies, .. } = &command.action {
                        rows += replies.len();
                    }
                    self.last_command = *point;
                    let result = self.execute(&mut buffer, &command);
                    self.tolerate(result, Applied::Corrupt)?
                }
            };
            self.state.applied = *point;
            results.push(result);
        }
        self.save_state(&mut buffer)?;
        Ok((results, buffer.end()))
    }

    fn save_state<S: Storage>(&self, buffer: &mut WriteBuffer<'_, S>) -> Result<(), StorageError> {
        let key = self.generation.state();
        if self.is_bounded {
            buffer.put_with(&key, &(&self.state, &self.progress), self.catalog.as_ref());
        } else {
            buffer.put(&key, &self.state);
        }
        buffer.write()
    }

    fn execute<S: Storage>(
        &mut self,
        buffer: &mut WriteBuffer<'_, S>,
        command: &Command,
    ) -> Result<Applied, StorageError> {
        let compaction_revision = match command.action {
            Action::Pass { compaction_revision } | Action::Maintain { compaction_revision, .. } => {
                Some(compaction_revision)
            }
            Action::Transact { .. } | Action::Request { .. } | Action::Advance { .. } | Action::Effects { .. } => None,
        };
        let raises = !self.is_bounded && migrate::is_bounded(command.cluster_version);
        let compacts = compaction_revision.is_some() || !raises && self.is_compaction_due();
        if compacts && !buffer.is_empty() {
            // Scans see only written rows. Save the state too, so that it records the entries applied so far.
            self.save_state(buffer)?;
        }
        self.state.clock_ms = command.clock_ms;
        if raises {
            // Before this version, each replica counted from its own start.
            self.progress = Progress { last_use_ms: command.clock_ms, ..Progress::default() };
            self.is_bounded = true;
        }
        self.begin_catalog(command.cluster_version);
        if compaction_revision.is_some() {
            let result = self.extend_catalog(buffer);
            self.tolerate(result, ())?;
        }
        if compacts {
            if let Some(compaction_revision) = compaction_revision
                .map(|compaction_revision| compaction_revision.min(self.state.revision))
                .filter(|new| *new > self.state.compaction_revision)
            {
                self.progress.compacted_at_ms = self.time_of(buffer.storage, compaction_revision).unwrap_or_default();
                self.state.compaction_revision = compaction_revision;
            }
            let result = self.compact(buffer);
            self.tolerate(result, ())?;
        }
        self.progress.since_compaction += 1;
        match &command.action {
            Action::Transact { name: None, transaction } => {
                self.transact(buffer, transaction, &[]).map(Applied::Outcome)
            }
            Action::Transact { name: Some(name), transaction } => {
                self.transact_once(buffer, Idempotent::of(*name, None, transaction), transaction, &[])
            }
            Action::Request { name, fingerprint, transaction, corrupt } => {
                self.transact_once(buffer, Idempotent::of(*name, Some(*fingerprint), transaction), transaction, corrupt)
            }
            Action::Pass { .. } => self.expire(buffer, position_after(command.clock_ms)).map(|()| Applied::Nothing),
            Action::Maintain { expire_before, .. } => {
                self.expire(buffer, expire_before.clone()).map(|()| Applied::Nothing)
            }
            Action::Advance { to } => Ok(self.advance(*to)),
            Action::Effects { transaction, replies } => self.apply_effects(buffer, transaction, replies),
        }
    }

    /// Skips ahead to `to` and compacts all earlier revisions, so that no client can resume from the old history.
    fn advance(&mut self, to: Revision) -> Applied {
        if to > self.state.revision {
            (self.state.revision, self.state.compaction_revision) = (to, to);
            (self.progress.revision_ms, self.progress.compacted_at_ms) = (self.state.clock_ms, self.state.clock_ms);
        }
        Applied::Outcome(Ok(Outcome { succeeded: true, revision: self.state.revision, results: Vec::new() }))
    }
}

/// Estimates the bytes that an entry writes. A value is written to its key's row, and later to the history.
fn buffer_bytes(entry: &Entry) -> usize {
    const AROUND_VALUES: usize = 320;
    match &entry.content {
        Payload::Command(command) => 2 * command.len() + AROUND_VALUES,
        Payload::Empty | Payload::Configuration(_) => AROUND_VALUES,
    }
}
