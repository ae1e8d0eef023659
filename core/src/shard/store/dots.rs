//! Dots that this store issues, with one counter for each slice. Counters are leased durably before they are used. If
//! the store turns out to have forgotten some of its own dots, it tells the control plane.

use super::barrier::Then;
use super::{Context, rows};
use crate::causality::{Dot, FreshDot, IssueError, Issuer, SiblingSet, VersionVector};
use crate::hash::Slice;
use crate::id::ActorId;
use crate::node::FromShard;
use crate::planted::PlantedBug;
use crate::storage::{Batch, Storage, StorageError};

impl<S: Storage> Context<S> {
    pub(in crate::shard) fn issuer(&self, slice: Slice) -> &Issuer {
        &self.issuers[slice]
    }

    /// Issues the next dot for a key. It lies above the dots of this actor in the key's `set` and in the replaced
    /// versions, and above the seal.
    ///
    /// # Errors
    /// [`IssueError`] when a lease is needed first, or no counter is left. Nothing was changed.
    pub(in crate::shard) fn next_dot(
        &mut self,
        slice: Slice,
        set: &SiblingSet,
        replaces: &VersionVector,
    ) -> Result<FreshDot, IssueError> {
        let sealed = self.sealed_upto(slice);
        let issuer = self.issuers.get_mut(slice).expect("requests come to the shard of their slice");
        let known = set.context().get(issuer.actor()).max(replaces.get(issuer.actor()));
        issuer.next(known.max(sealed))
    }

    /// Notes a minted dot. Asks for the next lease when half of this one is used, so that no write waits for it.
    pub(in crate::shard) fn note_minted(&mut self, slice: Slice, dot: Dot) {
        if let Some(upto) = self.issuers[slice].lease_due() {
            // Dots of this lease are left, and the next write asks again. The failure is already on the trace.
            let _ = self.lease(slice, upto);
        }
        self.unstored = Some((slice, dot));
    }

    /// Notes that this store holds the write of a minted dot.
    pub(in crate::shard) fn note_stored_dot(&mut self, slice: Slice, dot: Dot) {
        self.unstored = self.unstored.filter(|minted| *minted != (slice, dot));
    }

    /// Checks that the store holds the write of the last minted dot. If not, other nodes may hold it, so the dot counts
    /// as forgotten. That happens when the disk refuses the write, or the node no longer owns the key.
    pub(in crate::shard) fn notice_unstored(&mut self) {
        if let Some((slice, _)) = self.unstored.take()
            && !self.has_bug(PlantedBug::RememberRefused)
            && let Some(issuer) = self.issuers.get_mut(slice)
        {
            issuer.forgot();
        }
    }

    /// Compares this store's dots in a peer's set with those that it holds. If the peer knows more, the store has
    /// forgotten some. Dots below the floor do not count: the store forgets those on purpose.
    pub(in crate::shard) fn observe(&mut self, slice: Slice, held: &SiblingSet, set: &SiblingSet) {
        let Some(issuer) = self.issuers.get_mut(slice) else { return };
        let floor = self.marks.get(slice).map_or(0, |marks| marks.floor.get(issuer.actor()));
        issuer.observe(held.context(), set.context(), floor);
    }

    /// Tells the control plane if a set contains dots of this store that it never issued. The store is an old copy
    /// then.
    pub(in crate::shard) fn tell_of_forgotten_dots(&mut self, slice: Slice, set: &SiblingSet) {
        let trusting = self.has_bug(PlantedBug::ReuseDot) || self.has_bug(PlantedBug::TrustOldCopy);
        let Some(issuer) = self.issuers.get(slice).filter(|_| !trusting) else { return };
        let actor = issuer.actor();
        if set.context().get(actor) > issuer.issued() {
            self.tell(FromShard::Forgotten { actor });
        }
    }

    /// Notes that the store has lost an object, which other nodes hold as `merged`. It may have been the only copy of
    /// some of this store's own dots.
    pub(in crate::shard) fn note_lost(&mut self, slice: Slice, merged: &SiblingSet) {
        if let Some(issuer) = self.issuers.get_mut(slice) {
            issuer.forgot();
        }
        self.tell_of_forgotten_dots(slice, merged);
    }

    /// Reserves dots durably. [`Then::Leased`] comes back once they may be issued.
    ///
    /// # Errors
    /// [`StorageError`]: nothing was reserved.
    pub(in crate::shard) fn lease(&mut self, slice: Slice, upto: u64) -> Result<(), StorageError> {
        if self.leasing.get(&slice).is_some_and(|under_way| *under_way >= upto) {
            return Ok(());
        }
        let mut batch = Batch::default();
        rows::put_lease(&mut batch, slice, self.start.actor, upto);
        let seq = self.apply(batch)?;
        self.leasing.insert(slice, upto);
        self.barrier.wait(seq, None, Then::Leased { slice, upto });
        Ok(())
    }

    /// Adds a lease that has become durable.
    pub(in crate::shard) fn extend_lease(&mut self, slice: Slice, upto: u64) {
        self.leasing.retain(|of, under_way| *of != slice || *under_way > upto);
        self.issuers.get_mut(slice).expect("a lease of an own slice").extended(upto);
    }

    /// Begins to issue dots under a new actor. The sync marks name the old one, so they no longer count.
    pub(in crate::shard) fn begin_life(&mut self, actor: ActorId, boot: u64) {
        self.start.actor = actor;
        self.start.boot = boot;
        self.rename_requests();
        for (slice, issuer) in self.issuers.iter_mut() {
            assert!(issuer.actor() != actor, "a new actor has issued nothing in {slice:?}");
            *issuer = Issuer::new(actor);
        }
        self.leasing.clear();
        self.barrier.forget_leases();
        self.unsync();
    }
}
