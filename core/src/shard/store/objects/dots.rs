//! Issues this store's dots, from one counter per slice. Counters are leased durably before use. If the store turns out
//! to have lost some of its own dots, it notifies the control plane.

use alloc::borrow::Cow;

use crate::causality::{Dot, FreshDot, GcWatermark, IssueError, Issuer, SiblingSet, VersionVector};
use crate::hash::{Position, Slice};
use crate::id::{ActorId, Key};
use crate::limits;
use crate::node::FromShard;
use crate::planted::planted;
use crate::shard::store::barrier::Deferred;
use crate::shard::store::{Context, rows};
use crate::sorted::SortedSet;
use crate::storage::{Batch, Storage, StorageError};

impl<S: Storage> Context<S> {
    pub(in crate::shard) fn issuer(&self, slice: Slice) -> &Issuer {
        &self.dots.issuers[slice]
    }

    /// Issues the next dot for a key. It is above the seal, and above this actor's dots in `set` and `replaces`.
    ///
    /// # Errors
    /// [`IssueError`] if a lease is needed first or the counter is exhausted. No state is changed.
    pub(in crate::shard) fn next_dot(
        &mut self,
        slice: Slice,
        key: &Key,
        set: &SiblingSet,
        replaces: &VersionVector,
    ) -> Result<FreshDot, IssueError> {
        let sealed = self.sealed_upto(slice);
        let issuer = self.dots.issuers.get_mut(slice).expect("requests are routed to the shard of their slice");
        let known = set.context().get(issuer.actor()).max(replaces.get(issuer.actor()));
        let fresh = issuer.next(known.max(sealed))?.forgetting(self.dots.incomplete.get(key).copied().unwrap_or(0));
        planted!(self.bugs(), CoverProposedDot, return Ok(fresh));
        let proposed = self.dots.proposed.get(key);
        Ok(proposed.map_or(fresh, |context| fresh.skipping(context.get(fresh.dot().actor))))
    }

    /// Records a minted dot. Renews the lease once half of it is used, so that no write has to wait for it.
    pub(in crate::shard) fn note_minted(&mut self, slice: Slice, key: &Key, dot: Dot) {
        if let Some(upto) = self.dots.issuers[slice].lease_due() {
            // The current lease still has dots, and the next write retries. The failure is already traced.
            let _ = self.lease(slice, upto);
        }
        self.dots.unstored = Some((key.clone(), dot));
    }

    /// Records a minted dot whose write stays out of the store until it is decided, and the write's context.
    pub(in crate::shard) fn note_proposed(&mut self, key: &Key, dot: Dot, context: VersionVector) {
        self.note_minted(Position::of(key).slice(), key, dot);
        self.dots.unstored = None;
        self.dots.proposed.insert(key.clone(), context);
    }

    /// Returns true if every proposal that this store may have accepted and lost is too old to be widened.
    pub(in crate::shard) fn remembers_proposals(&self) -> bool {
        // Twice the age leaves room for clocks that run at different rates.
        self.dots.lost_rows_at.is_none_or(|at| self.effects.now >= at + 2 * limits::PROPOSAL_AGE_MAX)
    }

    /// Returns true if this store has an undecided proposal for a key.
    pub(in crate::shard) fn is_proposing(&self, key: &Key) -> bool {
        self.dots.proposed.contains_key(key)
    }

    /// Returns true if a watermark would cover the dot of an undecided proposal.
    pub(in crate::shard) fn is_proposing_below(&self, slice: Slice, watermark: &GcWatermark) -> bool {
        let actor = self.start.actor;
        self.dots
            .proposed
            .iter()
            .any(|(key, context)| context.get(actor) <= watermark.get(actor) && Position::of(key).slice() == slice)
    }

    /// Records that a proposed write is about to be stored, or was given up.
    pub(in crate::shard) fn note_decided(&mut self, key: &Key, dot: Dot) {
        self.notice_unstored();
        self.dots.proposed.remove(key);
        self.dots.unstored = Some((key.clone(), dot));
    }

    /// Records that the write of a minted dot is stored locally.
    pub(in crate::shard) fn note_stored_dot(&mut self, key: &Key, dot: Dot) {
        self.dots.unstored.take_if(|(of, minted)| *minted == dot && of == key);
    }

    /// Checks that the write of the last minted dot was stored locally. If not, other nodes may still hold it, so the
    /// key's history is incomplete. That happens if a proposal times out, the disk rejects the write, or the node no
    /// longer owns the key.
    pub(in crate::shard) fn notice_unstored(&mut self) {
        let Some((key, _)) = self.dots.unstored.take() else { return };
        planted!(self.bugs(), RememberRefused, return);
        self.note_incomplete(key);
    }

    /// Records that the key's row may lack any of the dots issued so far.
    fn note_incomplete(&mut self, key: Key) {
        let issued = self.dots.issuers[Position::of(&key).slice()].issued();
        self.dots.incomplete.insert(key, issued);
        if self.dots.incomplete.len() > limits::UNSTORED_KEYS_MAX {
            self.distrust_incomplete_slices();
        }
    }

    /// Forgets which keys are incomplete, and treats all keys of their slices as such.
    fn distrust_incomplete_slices(&mut self) {
        for key in core::mem::take(&mut self.dots.incomplete).keys() {
            if let Some(issuer) = self.dots.issuers.get_mut(Position::of(key).slice()) {
                issuer.forgot();
            }
        }
    }

    /// Compares this store's dots in a peer's set with the local ones. If the peer has more, the store has forgotten
    /// some. Dots below the watermark do not count, because the store drops those deliberately.
    pub(in crate::shard) fn observe(&mut self, slice: Slice, key: &Key, held: &SiblingSet, set: &SiblingSet) {
        let is_unstored = self.dots.unstored.as_ref().is_some_and(|(of, _)| of == key);
        planted!(self.bugs(), ObserveOwnWrite, is_unstored = false);
        if is_unstored {
            self.notice_unstored();
        }
        let actor = self.start.actor;
        let sealed = self.sealed_upto(slice);
        let Some(issuer) = self.dots.issuers.get_mut(slice) else { return };
        let mut known = Cow::Borrowed(held.context());
        if let Some(proposed) = self.dots.proposed.get(key) {
            known.to_mut().merge(proposed);
        }
        // A peer that got the watermark first may have closed gaps below the seal. Only a version proves a loss there.
        let lacks_dots = !known.descends_for(actor, set.context());
        let lacks_version = lacks_dots && set.live().any(|(dot, _)| dot.actor == actor && !known.covers(dot));
        let watermark = self.gc.marks.get(slice).map_or(0, |marks| marks.watermark.get(actor));
        let ignored = if lacks_version { watermark } else { sealed };
        issuer.observe(&known, set.context(), ignored.max(self.dots.incomplete.get(key).copied().unwrap_or(0)));
        // A store that has handed the key off has dropped its later dots too, and may not have pulled them again.
        if lacks_dots && !self.has_seen_all(Position::of(key)) {
            self.note_incomplete(key.clone());
        }
    }

    /// Notifies the control plane if a set contains dots of this store that it has no record of issuing. That means the
    /// store is a stale copy of itself.
    pub(in crate::shard) fn report_forgotten_dots(&mut self, slice: Slice, set: &SiblingSet) {
        planted!(self.bugs(), ReuseDot, return);
        planted!(self.bugs(), TrustOldCopy, return);
        let Some(issuer) = self.dots.issuers.get(slice) else { return };
        let actor = issuer.actor();
        if set.context().get(actor) > issuer.issued() {
            self.notify_control_plane(FromShard::Forgotten { actor });
        }
    }

    /// Records that the store has lost an object, which other nodes hold as `merged`. It may have been the only local
    /// record of some of this store's own dots.
    pub(in crate::shard) fn note_lost(&mut self, slice: Slice, merged: &SiblingSet) {
        if let Some(issuer) = self.dots.issuers.get_mut(slice) {
            issuer.forgot();
        }
        self.report_forgotten_dots(slice, merged);
    }

    /// Reserves dots durably. [`Deferred::Leased`] fires once they may be issued. An error changes nothing.
    pub(in crate::shard) fn lease(&mut self, slice: Slice, upto: u64) -> Result<(), StorageError> {
        if self.dots.leasing.get(&slice).is_some_and(|pending| *pending >= upto) {
            return Ok(());
        }
        let mut batch = Batch::default();
        rows::put_lease(&mut batch, slice, self.start.actor, upto);
        let seq = self.apply(batch)?;
        self.dots.leasing.insert(slice, upto);
        self.barrier.defer(seq, None, Deferred::Leased { slice, upto });
        Ok(())
    }

    /// Records that the store holds all the writes that it has minted, so that a restart adds no dot range to a key and
    /// no run to a counter. The record follows those writes in the log, and the next lease overwrites it.
    pub(in crate::shard) fn close_leases(&mut self) {
        self.notice_unstored();
        let doubtful = self.dots.incomplete.keys().chain(self.dots.proposed.keys());
        let doubtful: SortedSet<Slice> = doubtful.map(|key| Position::of(key).slice()).collect();
        let mut batch = Batch::default();
        for (slice, issuer) in self.dots.issuers.iter_mut() {
            let upto = self.dots.leasing.get(&slice).copied().unwrap_or_default().max(issuer.leased());
            if upto > 0 {
                // Only the record must doubt a whole slice. This process may still write, and knows the keys.
                let mut recorded = issuer.clone();
                if doubtful.contains(&slice) {
                    recorded.forgot();
                }
                issuer.close(upto);
                rows::put_closed_lease(&mut batch, slice, self.start.actor, upto, recorded.close(upto));
            }
        }
        // After a failure, which is already traced, the next start counts as one after a crash.
        if !batch.changes.is_empty() {
            let _ = self.apply(batch);
        }
    }

    /// Activates a lease that has become durable.
    pub(in crate::shard) fn extend_lease(&mut self, slice: Slice, upto: u64) {
        self.dots.leasing.retain(|of, pending| *of != slice || *pending > upto);
        self.dots.issuers.get_mut(slice).expect("a slice of this shard").extended(upto);
    }

    /// Switches to a new actor. The sync marks refer to the old one, so they become invalid.
    pub(in crate::shard) fn switch_identity(&mut self, actor: ActorId, boot: u64) {
        self.start.actor = actor;
        self.start.boot = boot;
        self.reset_request_ids();
        for (slice, issuer) in self.dots.issuers.iter_mut() {
            assert!(issuer.actor() != actor, "a new actor has issued nothing in {slice:?}");
            *issuer = Issuer::new(actor);
        }
        self.dots.incomplete.clear();
        self.dots.leasing.clear();
        self.barrier.forget_leases();
        self.unsync();
    }
}
