//! Combines the puts without a context that wait for one key, so that they share two rounds and one fsync.
//!
//! They take effect in their order of arrival. Each gets its own dot, and replaces the one before it, as if that had
//! been stored. Only the last one is replicated, and its quorum acknowledges them all: its history covers their dots,
//! so no owner that has stored it can return a version that any of them has replaced.

use alloc::vec::Vec;
use core::mem;

use super::coordination::{CombinedWrite, Overwritten};
use super::coordinator::Coordinator;
use crate::causality::{Dot, FreshDot, SiblingSet, UpdateError, VersionVector};
use crate::request::{Reply, Success};
use crate::storage::Storage;

impl<S: Storage> Coordinator<'_, S> {
    /// Adds the combined puts to a set, after the request's own write, which has the dot `last` and has replaced
    /// `replaces`. The last put then takes the request's place, so that it is the one to be minted again. Returns its
    /// dot.
    pub(super) fn overwrite_in_turn(
        &mut self,
        set: &mut SiblingSet,
        mut last: Dot,
        mut replaces: VersionVector,
        dots: Vec<FreshDot>,
    ) -> Result<Dot, UpdateError> {
        for fresh in dots {
            let (view, context) = self.writer_view(set.clone(), &set.context_of(last));
            let next = self.operation.combined.remove(0);
            let CombinedWrite { origin, cause, .. } = self.operation.exchange(next);
            self.operation.overwritten.push(Overwritten { origin, cause, set: view, context });
            replaces.insert(last);
            let version = self.new_version(set, &replaces);
            set.update(&replaces, fresh, version)?;
            last = fresh.dot();
            self.context.effects.cause = self.operation.cause;
            self.context.note_minted(self.position().slice(), &self.operation.request.key, last);
            self.note_minted(last, replaces.clone(), None);
        }
        Ok(last)
    }

    /// Replies to the puts that share the outcome of the request: those that it has replaced, or those that were still
    /// waiting for their dots when it failed.
    pub(super) fn reply_to_combined_puts(&mut self, reply: &Reply) {
        let own_cause = self.context.effects.cause;
        let operation = &mut *self.operation;
        let request = &operation.request;
        for Overwritten { origin, cause, set, context } in mem::take(&mut operation.overwritten) {
            self.context.effects.cause = cause;
            // Its context does not cover the later puts, which its client has not seen.
            let reply = reply.clone().map(|success| Success { set, context, ..success });
            self.shared.reply(self.context, &origin, request.kind(), &request.key, reply);
        }
        for CombinedWrite { origin, cause, .. } in mem::take(&mut operation.combined) {
            assert!(reply.is_err(), "a put without a dot has not succeeded");
            self.context.effects.cause = cause;
            self.shared.reply(self.context, &origin, request.kind(), &request.key, reply.clone());
        }
        self.context.effects.cause = own_cause;
    }
}
