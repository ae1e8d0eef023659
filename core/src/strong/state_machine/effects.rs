//! The state machine's part in programs: it reads the keys for an evaluation, and applies the effects at most once.

use alloc::vec::Vec;

use super::codec::decode;
use super::command::{Applied, ProgramReply};
use super::idempotency::Idempotent;
use super::rows::rows;
use super::state::StateMachine;
use super::write_buffer::WriteBuffer;
use crate::planted::planted;
use crate::storage::{Space, Storage, StorageError};
use crate::transaction::{Op, OpResult, Outcome, Revision, Stored, Transaction, Watched};

impl StateMachine {
    /// Applies the effects of programs and records their replies. Changes nothing if a key is no longer as they read
    /// it, or if one of them has already been applied.
    pub(super) fn apply_effects<S: Storage>(
        &mut self,
        buffer: &mut WriteBuffer<'_, S>,
        transaction: &Transaction,
        replies: &[ProgramReply],
    ) -> Result<Applied, StorageError> {
        let request = |reply: &ProgramReply| Idempotent {
            name: reply.name,
            fingerprint: Some(reply.fingerprint),
            is_read: false,
        };
        let earlier = replies.iter().map(|reply| self.look_up(buffer, request(reply)));
        let earlier = earlier.collect::<Result<Vec<_>, _>>()?;
        let is_new = earlier.iter().all(|earlier| earlier.result.is_none());
        if !is_new || !self.transact(buffer, transaction, &[])?.is_ok_and(|outcome| outcome.succeeded) {
            return Ok(Applied::Programs(earlier.into_iter().map(|earlier| earlier.result).collect()));
        }
        self.record_transient_keys(buffer, transaction);
        let mut results = Vec::with_capacity(replies.len());
        for (reply, earlier) in replies.iter().zip(earlier) {
            let done = [OpResult::Reply(reply.bytes.clone())].into();
            let outcome = Outcome { succeeded: true, revision: self.state.revision, results: done };
            self.record(buffer, request(reply), Ok(outcome.clone()), earlier.results_bytes);
            results.push(Some(Applied::Outcome(Ok(outcome))));
        }
        Ok(Applied::Programs(results))
    }

    /// Adds the keys that the last revision both created and deleted to the history, for [`Self::has_existed_since`].
    /// No read sees such a row, because it is valid from a revision until the same one.
    fn record_transient_keys<S: Storage>(&mut self, buffer: &mut WriteBuffer<'_, S>, transaction: &Transaction) {
        let revision = self.state.revision;
        for ops in transaction.then.windows(2) {
            if let [Op::Put { key, value, .. }, Op::Delete(deleted)] = ops
                && key == deleted
            {
                let stored = Stored { revision, created: revision, deadline_ms: None, value: value.clone() };
                self.progress.history_bytes += buffer.put(&self.generation.past(key, revision), &stored) as u64;
            }
        }
    }

    /// Returns whether a key that was absent at its read has existed since, or may have. Adds the bytes that it reads
    /// to `bytes`.
    pub(in crate::strong) fn has_existed_since<S: Storage>(
        &self,
        storage: &S,
        Watched { key, at, .. }: &Watched,
        bytes: &mut usize,
    ) -> Result<bool, StorageError> {
        if !(self.state.compaction_revision..=self.state.revision).contains(at) {
            return Ok(true);
        }
        planted!(self.bugs, WatchMissesDeletion, return Ok(false));
        // The first row may be a value that had expired before the read, and was removed after it.
        let [from, to] = [at.next(), Revision(u64::MAX)].map(|until| self.generation.past(key, until));
        let past = storage.scan(Space::Strong, &from, Some(&to), rows(2))?.rows;
        let expired = storage.get(Space::Strong, &self.generation.now(key))?;
        for row in past.into_iter().map(|(_, row)| row).chain(expired) {
            *bytes += row.len();
            // The history of a key that was overwritten while corrupt stays unreadable until it is compacted.
            if decode::<Stored>(&row).ok().is_none_or(|stored| stored.revision > *at) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
