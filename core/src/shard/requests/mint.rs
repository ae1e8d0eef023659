//! Mints the dot of a write: determines the versions that it replaces and issues a counter, which may first need a
//! lease. It sends nothing and counts no votes.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::vec::Vec;

use super::coordination::Write;
use super::coordinator::{Coordinator, MissingDots};
use crate::causality::{
    Content, Counter, Dot, FreshDot, IdempotencyKey, IssueError, SiblingSet, Timestamp, UpdateError, Version,
    VersionVector,
};
use crate::change::{NewVersion, Overwrite, Resolution, tombstone_scope};
use crate::config::Strategy;
use crate::error::RequestError;
use crate::event::{EventKind, OperationKind};
use crate::hash::Slice;
use crate::id::RequestKey;
use crate::limits;
use crate::planted::planted;
use crate::request::Operation;
use crate::shard::store::rows;
use crate::storage::{Storage, StorageError};
use crate::time::WallTime;

/// The outcome of minting a dot.
pub(super) enum Minted {
    Write(Box<Write>),
    /// The changes are rejected, or have no effect on a key that was never written.
    Nothing,
}

/// The reason why no dot was minted. No state changes.
pub(super) enum MintError {
    LeaseNeeded {
        slice: Slice,
        upto: u64,
    },
    /// This store has written the key during the renewal of an increment, whose run may have grown.
    RunOutdated,
    /// The write should read all owners first.
    ConfirmationNeeded,
    /// The owners in all regions should be read, for a later write.
    BackgroundReadNeeded,
    Failed(RequestError),
}

impl From<RequestError> for MintError {
    fn from(error: RequestError) -> Self {
        Self::Failed(error)
    }
}

impl<S: Storage> Coordinator<'_, S> {
    /// Returns the key's set with the write added under a fresh dot. `seen` is the result of the preceding read, if
    /// any.
    pub(super) fn mint(&mut self, seen: Option<&SiblingSet>) -> Result<Minted, MintError> {
        let replacing = self.operation.replacing.clone();
        let request_key = self.operation.request.request_key();
        let (mut set, seen) = self.prepare_to_mint(seen)?;
        if let Some(kept) = self.decide_unwidened(&set) {
            return kept;
        }
        // If the client retried, another owner may have executed the write in the meantime.
        let earlier_attempt = request_key.and_then(|idempotency_key| set.find_request(idempotency_key));
        // An attempt under a sealed dot does not count: the owners reject it, which is why it is minted again.
        let is_sealed = |dot: Dot| replacing.as_ref().is_some_and(|replaced| replaced.covers(dot));
        if let Some(dot) = earlier_attempt
            && !is_sealed(dot)
        {
            // Mint nothing, and replicate the existing set until enough replicas hold the write.
            let seen = set.context_of(dot);
            return Ok(Minted::Write(Box::new(Write { set, fresh: dot, seen, is_retry: true })));
        }
        let is_rewrite = replacing.is_some();
        let mut replaces = self.replaced_versions(&set, seen.as_deref(), replacing);
        let parts = self.replace_parts(&mut set, &mut replaces, is_rewrite)?;
        check_siblings(&set, &replaces, self.context.expiry_clock())?;
        let scope = if self.writes_scoped_tombstone() { tombstone_scope(&set, &replaces, &parts) } else { None };
        let fresh = match &self.operation.proposal {
            // An owner may have accepted the proposal. Under a second dot, the write would exist twice.
            Some(proposal) => proposal.fresh,
            None => self.next_dot(&set, &replaces)?,
        };
        let part_dots: Vec<FreshDot> =
            parts.iter().map(|_| self.next_dot(&set, &replaces)).collect::<Result<_, _>>()?;
        let combined_dots: Vec<FreshDot> =
            (0..self.operation.combined.len()).map(|_| self.next_dot(&set, &replaces)).collect::<Result<_, _>>()?;
        let version = self.new_version(&set, &replaces);
        let timestamp = version.stamp;
        let unknown = self.operation.context.as_ref().map(|context| context.requests_unknown_to(&set, request_key));
        // The dots are above all covered ones, so this fails only if the context has more actors than a key may have.
        let invalid = |error: UpdateError| RequestError::InvalidContext(error.to_string());
        set.update(&replaces, fresh, version).map_err(invalid)?;
        set.set_scope(fresh.dot(), scope);
        set.remember_replaced(&replaces, unknown.unwrap_or_default());
        match self.end_proposal() {
            Some(proposal) => {
                rows::merge(&mut set, &proposal.write.set).map_err(|_| self.unknown_outcome())?;
                self.operation.is_widened = replaces != proposal.replaces;
            }
            None => self.context.note_minted(self.position().slice(), &self.operation.request.key, fresh.dot()),
        }
        self.note_minted(fresh.dot(), replaces.clone(), request_key);
        for (fresh, part) in part_dots.into_iter().zip(parts) {
            let version = Version { stamp: part.timestamp.unwrap_or(timestamp), value: part.content, request: None };
            set.update(&VersionVector::new(), fresh, version).map_err(invalid)?;
            set.set_scope(fresh.dot(), part.scope);
            self.note_minted(fresh.dot(), VersionVector::new(), None);
        }
        let fresh = self.overwrite_in_turn(&mut set, fresh.dot(), replaces, combined_dots).map_err(invalid)?;
        // Include superseded versions, or each response's context would have one more gap than the last.
        let seen = set.context_of(fresh);
        Ok(Minted::Write(Box::new(Write { set, fresh, seen, is_retry: false })))
    }

    /// Returns the version that a plain write adds to a set.
    pub(super) fn new_version(&mut self, set: &SiblingSet, replaces: &VersionVector) -> Version {
        let proposed = self.operation.proposal.as_ref().and_then(|proposal| proposal.write.set.live().next());
        // A version never changes under its dot, because anti-entropy compares only dots.
        if let Some((_, version)) = proposed {
            return version.clone();
        }
        let Operation::Write { value, request_key, .. } = &self.operation.request.operation else {
            unreachable!("changes have their own versions");
        };
        let value = value.clone();
        let request = request_key.map(|idempotency_key| IdempotencyKey::new(idempotency_key, replaces));
        self.observe_timestamps(set);
        let mut timestamp = self.timestamp(&value);
        let expired_at = self.operation.context.as_ref().and_then(|context| context.expired_at);
        if set.has_parts() || expired_at.is_some() {
            // With a clock that is behind, the value would seem to overlap an expired counter, and extend it.
            let now = self.effective_time();
            let earliest = match expired_at {
                // A time further ahead comes from a faulty clock, which must not spread.
                Some(at) if at <= now.after(limits::CLOCK_DRIFT_MAX) => now.max(at),
                _ => now,
            };
            timestamp.wall_ms = timestamp.wall_ms.max(earliest.0);
            // A TTL that stays must not apply to the value, however far ahead its writer's clock was.
            let left = set.live().filter(|(dot, version)| !replaces.covers(*dot) && version.value.is_ttl());
            timestamp = left.map(|(_, ttl)| ttl.stamp.next()).fold(timestamp, Timestamp::max);
        }
        Version { stamp: timestamp, value, request }
    }

    /// Returns the state that the write builds on, and `seen` stripped of dead versions. It first brings the store's
    /// records of its dots and idempotency keys up to date.
    pub(super) fn prepare_to_mint<'a>(
        &mut self,
        seen: Option<&'a SiblingSet>,
    ) -> Result<(SiblingSet, Option<Cow<'a, SiblingSet>>), RequestError> {
        let (mut set, seen) = self.merge_with_local(seen).map_err(RequestError::Storage)?;
        self.context.notice_unstored();
        self.missing_dots = MissingDots::None;
        let issuer = self.context.issuer(self.position().slice());
        let has_own_dots_of =
            |one: &SiblingSet, other: &SiblingSet| one.context().descends_for(issuer.actor(), other.context());
        let is_change = self.operation.request.change().is_some();
        if let Some(seen) = seen.as_deref().filter(|_| is_change && self.may_hold_dead_versions()) {
            if !has_own_dots_of(seen, &set) {
                self.missing_dots = MissingDots::Unknown(issuer.issued());
            }
            set = seen.clone();
        } else if let Some(earlier) = self.overtaken_state() {
            if !has_own_dots_of(&set, &earlier) {
                // The row has been handed off, possibly with dots that were minted during the renewal.
                self.missing_dots = MissingDots::Unknown(issuer.issued());
            } else if !has_own_dots_of(&earlier, &set) {
                self.missing_dots = MissingDots::Stored(set.context().get(issuer.actor()));
            }
            set = earlier;
        }
        self.context.prune_idempotency_keys(&mut set);
        Ok((set, seen))
    }

    /// Returns the key's state as of the write's request for a renewal, if the local replica has changed since. What
    /// has arrived may be the client's next write, which must stay concurrent.
    fn overtaken_state(&self) -> Option<SiblingSet> {
        let before = self.operation.before_renewal.as_ref()?;
        let is_overtaken = self.local_set.as_ref().is_none_or(|local| *local.context() != before.held);
        is_overtaken.then(|| before.state.clone())
    }

    pub(super) fn next_dot(&mut self, set: &SiblingSet, replaces: &VersionVector) -> Result<FreshDot, MintError> {
        let slice = self.position().slice();
        match self.context.next_dot(slice, &self.operation.request.key, set, replaces) {
            Ok(fresh) => Ok(match self.missing_dots {
                MissingDots::None => fresh,
                MissingDots::Stored(last) => fresh.skipping(last),
                MissingDots::Unknown(upto) => fresh.forgetting(upto),
            }),
            Err(IssueError::LeaseNeeded { upto }) => Err(MintError::LeaseNeeded { slice, upto }),
            Err(error @ IssueError::Exhausted) => {
                Err(RequestError::Storage(StorageError::Io(error.to_string())).into())
            }
        }
    }

    pub(super) fn observe_timestamps(&mut self, set: &SiblingSet) {
        let now = self.context.wall_now();
        for (_, version) in set.live() {
            // A timestamp too far ahead comes from a broken clock and is ignored for ordering.
            let _ = self.shared.clock.observe(version.stamp, now);
        }
    }

    /// Returns a timestamp that follows the earlier ones of the write.
    pub(super) fn next_timestamp(&mut self) -> Timestamp {
        match &mut self.operation.before_renewal {
            Some(before) => {
                before.timestamp = before.timestamp.next();
                before.timestamp
            }
            None => self.shared.clock.now(self.context.wall_now()),
        }
    }

    /// Returns the timestamp for a new version.
    pub(super) fn timestamp(&mut self, value: &Content) -> Timestamp {
        let mut timestamp = self.next_timestamp();
        if *value == Content::Deleted {
            // With a clock that is behind, the tombstone would immediately be old enough for garbage collection.
            timestamp.wall_ms = timestamp.wall_ms.max(self.effective_time().0);
        }
        timestamp
    }

    /// Returns true if the write is a delete on the Redis port. Its tombstone records the timestamp of what it deletes,
    /// so that an older sibling which that value was hiding does not appear instead.
    pub(super) fn writes_scoped_tombstone(&self) -> bool {
        let request = &self.operation.request;
        request.kind() == OperationKind::Delete
            && Resolution::of(&self.routing.config.strategies, &request.key) == Resolution::Newest
            && self.operation.proposal.is_none()
    }

    /// Adjusts what a plain write replaces in a key with parts or expired values. Returns the parts that it writes too.
    fn replace_parts(
        &self,
        set: &mut SiblingSet,
        replaces: &mut VersionVector,
        is_rewrite: bool,
    ) -> Result<Vec<NewVersion>, MintError> {
        let rules = self.rules(set);
        let context = self.operation.context.as_ref();
        let replaces_all = context.is_none() || rules.resolution == Resolution::LastWriterWins;
        // No context covers expired values, so they would pile up unless the write removes them itself.
        let leaves_expired = !replaces_all && !set.is_plain_and_live(rules.now.max(rules.confirmed));
        let has_parts = set.has_parts() || context.is_some_and(|context| context.counter.is_some());
        planted!(self.context.bugs(), DeletedCounterIsNotReset, return Ok(Vec::new()));
        if !has_parts && !leaves_expired {
            return Ok(Vec::new());
        }
        let is_put = self.operation.request.kind() == OperationKind::Put;
        // A delete adds no data, and a rewrite must replace only what its first dots did. A store that may hold dead
        // versions cannot tell which TTLs still apply.
        let cleans_up = is_put && !is_rewrite && !self.may_hold_dead_versions();
        if cleans_up && leaves_expired {
            let mut left = set.clone();
            left.supersede(|dot| replaces.covers(dot) && !has_parts);
            self.confirm_expired(&left, &rules)?;
        }
        let increments = self.deleted_increments(set, replaces, replaces_all, is_rewrite)?;
        Ok(Overwrite { increments, cleans_up, is_rewrite }.plan(set, replaces, &rules))
    }

    /// Returns the increments that a put or delete removes: those that its client has read, or else all.
    fn deleted_increments(
        &self,
        set: &SiblingSet,
        replaces: &VersionVector,
        replaces_all: bool,
        is_rewrite: bool,
    ) -> Result<Counter, RequestError> {
        let read = self.operation.context.as_ref().and_then(|context| context.counter.as_ref());
        let held = set.counter();
        let watermark = self.context.watermark(self.position().slice());
        let mut deleted = read.cloned().unwrap_or_default();
        // A run that has been collected must not come back shorter, or its store would continue it from there.
        let is_collected = |first| !held.has_run(first) && !self.may_hold_dead_versions() && watermark.covers(first);
        deleted.retain_runs(|first| !is_collected(first));
        // The first dots have reset what the write deletes. Any further increment came after it.
        if is_rewrite {
            return Ok(deleted);
        }
        let was_too_large_for_context = read.is_some_and(|read| read.runs() == 0);
        if replaces_all {
            deleted.join(&held);
        } else if was_too_large_for_context {
            // Then only the dots tell what the client has read. Resetting a newer state would delete unseen increments.
            let has_changed = set.counters().any(|(dot, state)| !replaces.covers(dot) && !state.is_reset());
            if has_changed {
                let reason =
                    "the counter did not fit into it, and has changed since: read it again, or send no context";
                return Err(RequestError::InvalidContext(reason.into()));
            }
            deleted.join(&held);
        }
        Ok(deleted)
    }

    /// Returns the local set merged with `seen`, and `seen` stripped of dead versions.
    pub(super) fn merge_with_local<'a>(
        &mut self,
        seen: Option<&'a SiblingSet>,
    ) -> Result<(SiblingSet, Option<Cow<'a, SiblingSet>>), StorageError> {
        let at = self.position();
        let key = &self.operation.request.key;
        let mut set = self.context.load_to_write(key)?;
        self.local_set = Some(set.clone());
        // A stale replica may return versions whose tombstone has been collected. Merging them would undo the delete.
        let seen = seen.map(|seen| self.context.strip(at, &set, seen));
        if let Some(seen) = seen.as_deref() {
            // The read may show that this store has lost some of its own dots, which the merge would conceal.
            self.context.observe(at.slice(), key, &set, seen);
            self.context.report_forgotten_dots(at.slice(), seen);
            rows::merge(&mut set, seen)?;
            self.context.fold(key, &mut set);
        }
        Ok((set, seen))
    }

    /// Returns the versions that the write replaces: those in the client's context, or else those that the read
    /// returned.
    fn replaced_versions(
        &self,
        set: &SiblingSet,
        seen: Option<&SiblingSet>,
        replacing: Option<VersionVector>,
    ) -> VersionVector {
        let at = self.position();
        let key = &self.operation.request.key;
        // The read has ignored this store, but the write is added to its versions, and must not keep them as siblings.
        let was_ignored =
            replacing.is_none() && self.operation.context.is_none() && seen.is_some() && self.may_hold_dead_versions();
        let mut replaces = match (replacing, &self.operation.context, seen) {
            (Some(replacing), ..) => replacing,
            (None, Some(context), _) => {
                let mut context = context.versions.clone();
                // A context that covered dots which are not issued yet would supersede those future writes.
                self.context.issuer(at.slice()).clamp(&mut context);
                context
            }
            (None, None, Some(seen)) => seen.context().clone(),
            (None, None, None) => VersionVector::default(),
        };
        planted!(self.context.bugs(), ReplaceUnseen, replaces.merge(set.context()));
        // An owner that has accepted the proposal has dropped these versions already.
        if let Some(proposal) = &self.operation.proposal {
            replaces.merge(&proposal.replaces);
        }
        // The last writer replaces every local version, regardless of its context and the timestamps.
        if was_ignored || self.routing.config.strategies.of(key) == Strategy::Lww {
            replaces.merge(set.context());
        }
        if replaces.len() > limits::DOT_RANGES_GROWN {
            self.context.fold_context(at, set, &mut replaces);
        }
        replaces
    }

    pub(super) fn note_minted(&mut self, dot: Dot, replaces: VersionVector, request: Option<RequestKey>) {
        let key = &self.operation.request.key;
        self.context.effects.event(|| EventKind::Minted { key: key.clone(), dot, replaces, request });
    }
}

/// Rejects a write that would add a sibling to a key at its sibling count or size limit. A write that replaces siblings
/// is allowed. Values that have expired by `now` do not count, because no context covers them.
fn check_siblings(set: &SiblingSet, replaces: &VersionVector, now: WallTime) -> Result<(), RequestError> {
    let live = set.lifetimes().filter(|(.., lifetime)| !lifetime.has_expired(now));
    let left = live.filter(|(dot, version, _)| !replaces.covers(*dot) && version.value.part().is_none());
    let sizes = left.map(|(_, version, _)| version.value.bytes());
    let (left, bytes) = sizes.fold((0, 0), |(count, bytes), size| (count + 1, bytes + size));
    let are_too_many = left >= limits::SIBLINGS_MAX;
    // Two values of the maximum size may always coexist.
    let are_too_large = left > 1 && bytes > limits::SIBLING_BYTES_MAX;
    if are_too_many || are_too_large {
        return Err(RequestError::TooManySiblings { siblings: u32::try_from(left).unwrap_or(u32::MAX) });
    }
    Ok(())
}
