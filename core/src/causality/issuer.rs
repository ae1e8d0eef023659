//! Dot allocation for one actor in one slice. A dot is never reused, even across crashes: counters are leased durably
//! in blocks before use, and a restart skips the rest of the last block. The caller persists each lease and reports
//! when it is durable.

use super::{Dot, VersionVector};
use crate::id::ActorId;
use crate::limits;

/// An unused dot, for one write at the actor's own store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FreshDot {
    dot: Dot,
    remembered_after: u64,
    /// The counter of an earlier write of the key that the set lacks, or 0.
    skipped: u64,
}

impl FreshDot {
    /// Returns the dot.
    #[must_use]
    pub const fn dot(&self) -> Dot {
        self.dot
    }

    /// Returns the same dot, for a set that may lack the actor's dots up to a counter.
    pub(crate) fn forgetting(self, upto: u64) -> Self {
        Self { remembered_after: self.remembered_after.max(upto), ..self }
    }

    /// Returns the same dot, for a write that must not cover the actor's concurrent write with this counter.
    pub(crate) fn skipping(self, skipped: u64) -> Self {
        Self { skipped: self.skipped.max(skipped), ..self }
    }

    pub(super) const fn skipped(&self) -> u64 {
        self.skipped
    }

    /// Returns the counter above which the actor's store holds, for each key, every dot that the actor has issued.
    pub(super) const fn remembered_after(&self) -> u64 {
        self.remembered_after
    }
}

/// The reason why no dot was issued. No state changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IssueError {
    /// The current lease is used up.
    #[error("the dots up to {upto} must be reserved durably first")]
    LeaseNeeded {
        /// The counter to reserve durably and then report with [`Issuer::extended`].
        upto: u64,
    },
    /// The counters are exhausted, which only a false claim by a peer can cause. The store needs a new actor.
    #[error("no dot is left below {}: this store needs a new actor", limits::COUNTER_MAX)]
    Exhausted,
}

/// The dot allocator of one actor in one slice of the ring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    actor: ActorId,
    /// Upper bound of the counters issued so far.
    issued: u64,
    /// End of the durable lease. Counters up to here may be issued.
    leased: u64,
    /// The store holds every dot of this actor above this counter.
    remembered_after: u64,
}

impl Issuer {
    /// Creates the issuer for a newly minted actor of an empty, restored or cloned store.
    #[must_use]
    pub const fn new(actor: ActorId) -> Self {
        Self { actor, issued: 0, leased: 0, remembered_after: 0 }
    }

    /// Resumes the issuer of an existing store from its last durable lease. The whole lease counts as issued, since
    /// some of its dots may have reached other replicas and been lost here.
    ///
    /// # Panics
    /// Panics if the lease is above [`limits::COUNTER_MAX`], which no valid lease is.
    #[must_use]
    pub const fn resume(actor: ActorId, leased: u64) -> Self {
        assert!(leased <= limits::COUNTER_MAX, "the lease exceeds COUNTER_MAX");
        Self { actor, issued: leased, leased, remembered_after: leased }
    }

    /// Like [`Self::resume`], for a store that has lost nothing since [`Self::close`] returned `remembered_after`.
    pub(crate) const fn resume_closed(actor: ActorId, leased: u64, remembered_after: u64) -> Self {
        Self { remembered_after, ..Self::resume(actor, leased) }
    }

    /// Gives up the unused dots up to `leased`, so that the next dot needs a new lease. Returns the counter above which
    /// the store holds every dot.
    pub(crate) fn close(&mut self, leased: u64) -> u64 {
        self.extended(leased);
        let is_unused_since_loss = self.issued > 0 && self.remembered_after == self.issued;
        if is_unused_since_loss {
            // The last dot may be lost too. Its return from a peer must not look like another loss to the next process.
            self.remembered_after = self.leased;
        }
        self.issued = self.leased;
        self.remembered_after
    }

    /// Returns the actor whose dots are issued.
    #[must_use]
    pub const fn actor(&self) -> ActorId {
        self.actor
    }

    /// Returns the greatest counter that was issued or counts as issued.
    #[must_use]
    pub(crate) const fn issued(&self) -> u64 {
        self.issued
    }

    /// Returns the greatest leased counter.
    #[must_use]
    pub const fn leased(&self) -> u64 {
        self.leased
    }

    /// Issues the next dot above `covered_upto`, the greatest counter of this actor that the key's set and context
    /// already cover ([`VersionVector::get`]).
    ///
    /// # Errors
    /// Returns [`IssueError::LeaseNeeded`] if the dot would be outside the lease, and [`IssueError::Exhausted`] if no
    /// counter is left.
    pub fn next(&mut self, covered_upto: u64) -> Result<FreshDot, IssueError> {
        let counter = self.issued.max(covered_upto).saturating_add(1);
        if counter > limits::COUNTER_MAX {
            return Err(IssueError::Exhausted);
        }
        // A restart resumes after the durable lease, and would issue a dot beyond it a second time.
        if counter > self.leased {
            return Err(IssueError::LeaseNeeded { upto: Self::block_from(counter) });
        }
        self.issued = counter;
        let dot = Dot { actor: self.actor, counter };
        Ok(FreshDot { dot, remembered_after: self.remembered_after, skipped: 0 })
    }

    /// Returns the end of the next block once half of the current one is used, so that it can be leased before a write
    /// has to wait for it.
    #[must_use]
    pub(crate) fn lease_due(&self) -> Option<u64> {
        let upto = Self::block_from(self.leased.saturating_add(1));
        let is_half_used = self.leased - self.issued < limits::DOT_LEASE / 2;
        let has_counters_left = upto > self.leased;
        (is_half_used && has_counters_left).then_some(upto)
    }

    /// Records that the lease up to `upto` is durable.
    ///
    /// # Panics
    /// Panics if `upto` is above [`limits::COUNTER_MAX`], which no valid lease is.
    pub fn extended(&mut self, upto: u64) {
        assert!(upto <= limits::COUNTER_MAX, "the lease exceeds COUNTER_MAX");
        self.leased = self.leased.max(upto);
    }

    /// Removes from a context the dots of this actor that have not been issued, so that future dots are not covered in
    /// advance. Returns `true` if there were any.
    pub fn clamp(&self, context: &mut VersionVector) -> bool {
        context.truncate(self.actor, self.issued)
    }

    /// Detects lost writes. Call it before a merge, with the local and the incoming history of a key. If the peer has
    /// dots of this actor that the store lacks, the store has lost data: from then on, no key's local history is
    /// trusted to be complete until its next write. Returns `true` in that case.
    ///
    /// Dots up to `watermark` are ignored, because they are pruned on purpose. So are those too old to make a history
    /// trusted.
    pub fn observe(&mut self, known: &VersionVector, incoming: &VersionVector, watermark: u64) -> bool {
        let ignored = watermark.max(self.remembered_after.saturating_sub(1));
        let forgotten = !known.descends_above(self.actor, ignored, incoming);
        if forgotten {
            self.forgot();
        }
        forgotten
    }

    /// Records that the store has lost a key, possibly with dots of this actor that no other replica has. From then on,
    /// no key's local history is trusted to be complete until its next write.
    pub(crate) const fn forgot(&mut self) {
        self.remembered_after = self.issued;
    }

    fn block_from(counter: u64) -> u64 {
        (counter - 1).saturating_add(limits::DOT_LEASE).min(limits::COUNTER_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: ActorId = ActorId(1);
    const BLOCK: u64 = limits::DOT_LEASE;

    fn counter(issuer: &mut Issuer, covered_upto: u64) -> Result<u64, IssueError> {
        issuer.next(covered_upto).map(|fresh| fresh.dot().counter)
    }

    fn covering(after: u64, upto: u64) -> VersionVector {
        crate::fixtures::vector(&[(A.0, after, upto)])
    }

    #[test]
    fn no_dot_is_issued_before_its_lease_is_durable() {
        let mut issuer = Issuer::new(A);
        assert_eq!(counter(&mut issuer, 0), Err(IssueError::LeaseNeeded { upto: BLOCK }));
        issuer.extended(2);
        assert_eq!(counter(&mut issuer, 0), Ok(1));
        assert_eq!(counter(&mut issuer, 0), Ok(2));
        assert_eq!(counter(&mut issuer, 0), Err(IssueError::LeaseNeeded { upto: 2 + BLOCK }));
        issuer.extended(1);
        assert_eq!(issuer.leased(), 2, "a stale report does not shrink the lease");
    }

    #[test]
    fn a_restart_skips_the_rest_of_the_lease() {
        let mut issuer = Issuer::new(A);
        issuer.extended(BLOCK);
        let before = counter(&mut issuer, 0).expect("leased");
        let mut issuer = Issuer::resume(A, BLOCK);
        issuer.extended(2 * BLOCK);
        assert_eq!((before, counter(&mut issuer, 0)), (1, Ok(BLOCK + 1)));
    }

    #[test]
    fn the_next_block_is_due_when_half_of_this_one_is_used() {
        let mut issuer = Issuer::new(A);
        assert_eq!(issuer.lease_due(), Some(BLOCK));
        issuer.extended(BLOCK);
        assert_eq!(issuer.lease_due(), None);
        assert_eq!(counter(&mut issuer, BLOCK / 2), Ok(BLOCK / 2 + 1));
        assert_eq!(issuer.lease_due(), Some(2 * BLOCK));
    }

    #[test]
    fn counters_skip_covered_dots_until_they_are_exhausted() {
        let mut issuer = Issuer::new(A);
        assert_eq!(counter(&mut issuer, 70_000), Err(IssueError::LeaseNeeded { upto: 70_000 + BLOCK }));
        issuer.extended(70_000 + BLOCK);
        assert_eq!(counter(&mut issuer, 70_000), Ok(70_001));
        for covered_upto in [limits::COUNTER_MAX, u64::MAX] {
            assert_eq!(counter(&mut issuer, covered_upto), Err(IssueError::Exhausted));
        }
        issuer.extended(limits::COUNTER_MAX);
        assert_eq!(counter(&mut issuer, limits::COUNTER_MAX - 1), Ok(limits::COUNTER_MAX));
        assert_eq!(issuer.lease_due(), None);
    }

    #[test]
    fn a_context_covers_only_what_was_issued() {
        let mut issuer = Issuer::new(A);
        issuer.extended(BLOCK);
        for _ in 0..5 {
            counter(&mut issuer, 0).expect("leased");
        }
        let mut honest = covering(0, 5);
        assert!(!issuer.clamp(&mut honest));
        assert_eq!(honest, covering(0, 5));
        let mut context = covering(0, limits::COUNTER_MAX);
        assert!(issuer.clamp(&mut context));
        assert_eq!(context, covering(0, 5));
        let mut beyond = covering(900, 901);
        assert!(issuer.clamp(&mut beyond));
        assert!(beyond.is_empty());
    }

    #[test]
    fn own_dots_known_only_to_a_peer_reveal_lost_writes() {
        let mut issuer = Issuer::new(A);
        issuer.extended(BLOCK);
        counter(&mut issuer, 8).expect("leased");
        assert!(!issuer.observe(&covering(0, 9), &covering(3, 9), 0));
        assert_eq!(issuer.next(0).expect("leased").remembered_after(), 0);
        assert!(!issuer.observe(&covering(5, 9), &covering(3, 9), 5), "it lies below the watermark");
        assert!(issuer.observe(&VersionVector::new(), &covering(8, 9), 5));
        assert_eq!(issuer.next(0).expect("leased").remembered_after(), 10);
    }
}
