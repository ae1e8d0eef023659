//! The oracle: the true history of each key, that is, every write and the writes that it superseded. It is kept apart
//! from the nodes and by different means. It checks responses and final states, and never influences a node.
//!
//! A write is a dot that a shard reported as minted. Its causal past is every earlier write of the key that it
//! superseded. That alone determines which versions must survive, which must not, and which may be siblings.
//!
//! Monotonic reads are not checked. They hold only if a read waits for its read repair, which no simulated request asks
//! for.

mod key_history;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quorate_core::causality::{Content, Dot, SiblingSet, Version, VersionVector};
use quorate_core::hash::{Position, Slice, StableHasher};
use quorate_core::id::{ActorId, Key, NodeId, RequestKey};
use quorate_core::layout::RegionId;
use quorate_core::time::{Time, WallTime};
use quorate_core::value::Value;

pub(crate) use self::key_history::{Acknowledged, do_quorums_meet};
use self::key_history::{History, Minted, PRUNED_AFTER};
use super::exemption::{Excuses, Exemption};
use crate::{Invariant, Violation};

/// The maximum number of writes in the history. Beyond it, checks against the history stop.
const WRITES_MAX: usize = 200_000;
/// The number of writes from which long-superseded ones are pruned, in runs without an end.
const PRUNED_FROM: usize = 256;

/// A write without an idempotency key, identified by its value.
#[derive(Clone, Debug, Default)]
struct UnkeyedWrite {
    /// The number of requests that clients have sent for it; the time of the last one follows.
    requests: usize,
    sent_at: Time,
    /// The dots that it got.
    dots: Vec<Dot>,
}

/// The histories of all keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct Oracle {
    keys: BTreeMap<Key, History>,
    /// The writes without an idempotency key, by key and value hash; `None` is a delete.
    unnamed: BTreeMap<Key, BTreeMap<Option<u64>, UnkeyedWrite>>,
    /// Counters are per slice, so a dot may occur once in each.
    dots: BTreeMap<Slice, VersionVector>,
    /// The proposed writes that have not been decided, and may never be.
    /// Each has its key, and its coordinator for as long as that process runs.
    undecided: BTreeMap<(Slice, Dot), (Key, Option<NodeId>)>,
    writes: u64,
    /// The number of writes that are tracked individually.
    remembered: usize,
    acknowledgements: u64,
    /// True if stores may forget idempotency keys early: a clock was wrong, or contexts did not carry them yet.
    pub(super) forgets_requests: bool,
}

/// The result of a read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadResult<'a> {
    pub(crate) key: &'a Key,
    pub(crate) set: &'a SiblingSet,
    /// True if a read quorum of owners responded.
    pub(crate) strict: bool,
    /// The region of that quorum; `None` for all.
    pub(crate) region: Option<RegionId>,
    /// The value of [`Oracle::acknowledgements`] when it began.
    pub(crate) before: u64,
}

impl Oracle {
    /// Returns the number of acknowledgements so far.
    pub(crate) const fn acknowledgements(&self) -> u64 {
        self.acknowledgements
    }

    /// Returns the number of writes that are tracked individually.
    pub(crate) const fn remembered(&self) -> usize {
        self.remembered
    }

    /// Returns true if the history has overflowed, and is no longer checked.
    pub(super) const fn is_full(&self) -> bool {
        self.remembered >= WRITES_MAX
    }

    /// Returns the time at which a write got its dot, and its idempotency key.
    pub(super) fn origin(&self, key: &Key, dot: Dot) -> Option<(Time, Option<RequestKey>)> {
        self.keys.get(key)?.minted.get(&dot).map(|minted| (minted.at, minted.request))
    }

    /// Returns the write with this idempotency key that was decided last among those that a context covers.
    pub(super) fn last_in(&self, key: &Key, context: &VersionVector, request: Option<RequestKey>) -> Option<Dot> {
        let covered = self
            .keys
            .get(key)?
            .minted
            .iter()
            .filter(|(dot, minted)| context.covers(**dot) && minted.request == request);
        covered
            .max_by_key(|(_, minted)| minted.widened.as_ref().map_or(minted.number, |(number, _)| *number))
            .map(|(dot, _)| *dot)
    }

    /// Returns the keys that were written.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.keys.keys()
    }

    /// Returns the time at which a write got its dot.
    pub(super) fn minted_at(&self, key: &Key, dot: Dot) -> Option<Time> {
        let history = self.keys.get(key)?;
        history.minted.get(&dot).map(|minted| minted.at).or_else(|| history.is_settled(dot).then_some(Time::ZERO))
    }

    /// Returns true if a context covers a write that got its dot after the given time.
    pub(super) fn has_minted_after(&self, key: &Key, context: &VersionVector, at: Time) -> bool {
        let mut minted = self.keys.get(key).into_iter().flat_map(|history| history.minted.iter());
        minted.any(|(dot, minted)| minted.at > at && context.covers(*dot))
    }

    /// Returns true if `dot` was superseded by `of`.
    pub(super) fn is_past(&self, key: &Key, dot: Dot, of: Dot) -> bool {
        self.keys.get(key).is_some_and(|history| history.is_past(dot, of))
    }

    /// Returns true if a write other than `except` has superseded `dot`.
    pub(super) fn is_replaced(&self, key: &Key, dot: Dot, except: Option<Dot>) -> bool {
        let Some(history) = self.keys.get(key) else { return false };
        history.minted.keys().any(|newer| Some(*newer) != except && history.is_past(dot, *newer))
    }

    /// Returns true if a write may be garbage-collected once every owner has seen it.
    pub(super) fn may_be_forgotten(&self, key: &Key, dot: Dot) -> bool {
        self.keys.get(key).is_some_and(|history| history.may_be_forgotten(dot))
    }

    /// Returns true if any node has garbage-collected a tombstone of the key.
    pub(super) fn is_collected(&self, key: &Key) -> bool {
        self.keys.get(key).is_some_and(|history| history.collected)
    }

    /// Records that a shard has assigned a dot to a write.
    pub(super) fn mint(
        &mut self,
        now: Time,
        key: &Key,
        dot: Dot,
        replaces: &VersionVector,
        request: Option<RequestKey>,
    ) -> Option<Violation> {
        if self.remembered >= WRITES_MAX {
            return None;
        }
        self.writes += 1;
        let place = (Position::of(key).slice(), dot);
        if matches!(self.undecided.get(&place), Some((proposed, Some(_))) if proposed == key) {
            self.undecided.remove(&place);
            return self.decide(now, key, dot, replaces);
        }
        let fresh = self.dots.entry(Position::of(key).slice()).or_default().insert(dot);
        self.remembered += usize::from(fresh);
        let (replaces, deletes, timestamp, deadline) = (replaces.clone(), None, None, None);
        let minted =
            Minted { number: self.writes, replaces, widened: None, request, deletes, at: now, timestamp, deadline };
        self.keys.entry(key.clone()).or_default().minted.entry(dot).or_insert_with(|| Arc::new(minted));
        (!fresh).then(|| violation(Invariant::DotsAreUnique, now, key, dot, "a second write got this dot"))
    }

    /// Records what a proposed write replaces in the end, and checks that nothing in its causal past replaces it in
    /// turn.
    fn decide(&mut self, now: Time, key: &Key, dot: Dot, replaces: &VersionVector) -> Option<Violation> {
        let history = self.keys.get_mut(key)?;
        let minted = history.minted.get_mut(&dot).filter(|minted| minted.replaces != *replaces)?;
        Arc::make_mut(minted).widened = Some((self.writes, replaces.clone()));
        let mut newer =
            history.minted.keys().filter(|other| **other != dot && history.is_past(dot, **other)).peekable();
        let past = newer.peek().map(|_| history.reaches([dot].into_iter()))?;
        let other = newer.find(|other| past.contains(other))?;
        Some(violation(Invariant::AcknowledgedIsKept, now, key, dot, &format!("it and {other} replace each other")))
    }

    /// Records that a node has restarted, and can no longer decide its proposals.
    pub(super) fn abandon_proposals(&mut self, node: &NodeId) {
        self.undecided.values_mut().for_each(|(_, open)| _ = open.take_if(|coordinator| coordinator == node));
    }

    /// Records that a shard has proposed a write. [`Self::mint`] decides it.
    pub(super) fn propose(
        &mut self,
        now: Time,
        node: &NodeId,
        key: &Key,
        dot: Dot,
        replaces: &VersionVector,
    ) -> Option<Violation> {
        let place = (Position::of(key).slice(), dot);
        // A second proposal with this dot is not a decision.
        self.undecided.remove(&place);
        let found = self.mint(now, key, dot, replaces, None);
        self.undecided.insert(place, (key.clone(), Some(node.clone())));
        found
    }

    /// Yields the writes of the key that an actor has proposed and not stored.
    pub(super) fn undecided(&self, key: &Key, actor: ActorId) -> impl Iterator<Item = Dot> {
        let place = |counter| (Position::of(key).slice(), Dot { actor, counter });
        let of_actor = self.undecided.range(place(0)..=place(u64::MAX));
        of_actor.filter(move |(_, (proposed, _))| proposed == key).map(|((_, dot), _)| *dot)
    }

    /// Records that a client sends a write without an idempotency key, at most `times` times.
    pub(crate) fn request(&mut self, now: Time, key: &Key, value: Option<&Value>, times: usize) {
        if self.remembered < WRITES_MAX {
            let writes = self.unnamed.entry(key.clone()).or_default();
            let write = writes.entry(value.map(hash_of)).or_default();
            (write.requests, write.sent_at) = (write.requests + times, now);
        }
    }

    /// Prunes long-superseded writes once there are many, so that a long run is checked like a short one.
    pub(crate) fn settle(&mut self, now: Time) {
        if self.remembered < PRUNED_FROM {
            return;
        }
        for (key, history) in &mut self.keys {
            self.remembered -= history.settle(now);
            let Some(unnamed) = self.unnamed.get_mut(key) else { continue };
            unnamed.retain(|_, write| {
                write.sent_at + PRUNED_AFTER > now || write.dots.iter().any(|dot| history.minted.contains_key(dot))
            });
        }
    }

    /// Returns true if this write was acknowledged.
    pub(super) fn is_acknowledged(&self, key: &Key, dot: Dot) -> bool {
        self.keys.get(key).is_some_and(|history| history.acknowledged.iter().any(|write| write.dot == dot))
    }

    /// Returns true if a write quorum of owners has acknowledged this write.
    pub(super) fn is_strict(&self, key: &Key, dot: Dot) -> bool {
        self.keys
            .get(key)
            .is_some_and(|history| history.acknowledged.iter().any(|write| write.dot == dot && write.strict))
    }

    /// Returns true if a reader may have got `held` through an unacknowledged write that `stored` has never seen. A
    /// reader is not shown the tombstones of an absent key.
    pub(super) fn has_lost_unacknowledged(&self, key: &Key, held: &SiblingSet, stored: &SiblingSet) -> bool {
        let Some(history) = self.keys.get(key) else { return false };
        let has_seen = |set: &SiblingSet, dot: Dot| set.context().covers(dot);
        let is_seen = |dot: Dot| if held.is_empty() { history.may_be_deletion(dot) } else { has_seen(held, dot) };
        let is_deleted = |dot: Dot| stored.is_empty() && self.is_past_of_acknowledged(key, history, dot);
        let is_lost = |dot: Dot| !self.is_acknowledged(key, dot) && !has_seen(stored, dot) && !is_deleted(dot);
        history.minted.keys().any(|dot| is_seen(*dot) && is_lost(*dot))
    }

    /// Returns true if `held` is behind `stored` only by writes that no strict quorum has acknowledged.
    pub(super) fn lacks_only_sloppy_writes(&self, key: &Key, held: &SiblingSet, stored: &SiblingSet) -> bool {
        let Some(history) = self.keys.get(key) else { return false };
        let is_stored =
            |dot: &Dot| if stored.is_empty() { history.may_be_deletion(*dot) } else { stored.contains(*dot) };
        let missed = || history.minted.keys().copied().filter(is_stored).filter(|dot| !held.context().covers(*dot));
        missed().next().is_some() && !missed().any(|dot| self.is_strict(key, dot))
    }

    fn is_past_of_acknowledged(&self, key: &Key, history: &History, dot: Dot) -> bool {
        history.minted.keys().any(|of| history.is_past(dot, *of) && self.is_acknowledged(key, *of))
    }

    /// Returns true if a write's own dot is known, or that of a retry with the same idempotency key.
    pub(super) fn is_known(&self, key: &Key, dot: Dot, knows: impl Fn(Dot) -> bool) -> bool {
        knows(dot) || self.keys.get(key).is_some_and(|history| history.duplicates_of(dot).any(knows))
    }

    /// Returns true if a set has seen this write, possibly under the dot of another attempt.
    pub(super) fn is_seen_by(&self, key: &Key, dot: Dot, set: &SiblingSet) -> bool {
        self.keys.get(key).is_some_and(|history| history.dots_of(dot).any(|dot| set.context().covers(dot)))
    }

    /// Returns true if a set has seen a proposal that superseded this write only when it was widened, and shows nothing
    /// that the write had superseded.
    pub(super) fn is_superseded_by_widening(&self, key: &Key, dot: Dot, set: &SiblingSet) -> bool {
        let Some(history) = self.history(key) else { return false };
        let mut seen = history.minted.keys().filter(|newer| set.context().covers(**newer));
        seen.any(|newer| history.is_past(dot, *newer) && !history.is_past_from_start(dot, *newer))
            && !set.live().any(|(shown, _)| history.is_past(shown, dot))
    }

    /// Returns the keys that have had no write since `since`.
    pub(super) fn idle_keys(&self, since: Time) -> impl Iterator<Item = &Key> {
        let is_idle = move |history: &History| history.minted.values().all(|minted| minted.at < since);
        self.keys.iter().filter(move |(_, history)| is_idle(history)).map(|(key, _)| key)
    }

    /// Drops these keys, and the writes before `before` of keys that are not checked here.
    pub(super) fn prune(&mut self, gone: &BTreeSet<Key>, before: Time) {
        self.keys.retain(|key, _| !gone.contains(key));
        self.unnamed.retain(|key, _| !gone.contains(key));
        for history in self.keys.values_mut().filter(|history| history.is_exempt) {
            history.minted.retain(|_, minted| minted.at >= before);
            history.acknowledged.retain(|write| write.at >= before);
        }
        self.remembered = self.keys.values().map(|history| history.minted.len()).sum();
    }

    /// Checks the dot of a write without an idempotency key. If it was sent only once, a second dot must not supersede
    /// anything newer than the first. If clients sent equal writes, the dots may belong to different requests.
    pub(super) fn check_effect(&mut self, now: Time, key: &Key, dot: Dot, value: Option<&Value>) -> Option<Violation> {
        let history = self.keys.get(key).filter(|history| !history.is_exempt)?;
        let write = self.unnamed.get_mut(key)?.get_mut(&value.map(hash_of))?;
        write.dots.push(dot);
        let (UnkeyedWrite { requests: 1, dots, .. }, true) = (&*write, write.dots.len() > 1) else { return None };
        let first = history.minted.get(&dots[0])?.number;
        let is_newer = |(other, minted): &(&Dot, &Arc<Minted>)| minted.number > first && !dots.contains(other);
        let newer = history.minted.iter().filter(is_newer).map(|(other, _)| *other);
        // A proposal that was widened may supersede writes that are newer than its dot. A second dot also covers what
        // other writes had superseded by then, which has no effect.
        let was_live =
            |other: &Dot| !history.minted.keys().any(|by| !dots[1..].contains(by) && history.is_past(*other, *by));
        let replaced = newer.filter(|other| history.is_past(*other, dot)).find(was_live)?;
        let detail = format!("its only request already got {}, and now it supersedes the newer {replaced}", dots[0]);
        Some(violation(Invariant::OneEffect, now, key, dot, &detail))
    }

    /// Stops checking the responses for a key.
    pub(super) fn exempt(&mut self, key: &Key) {
        self.keys.entry(key.clone()).or_default().is_exempt = true;
    }

    /// Checks the dot ranges in the store of a dot's actor just after the write.
    pub(super) fn check_ranges(
        &self,
        now: Time,
        key: &Key,
        dot: Dot,
        set: &SiblingSet,
        max: usize,
    ) -> Option<Violation> {
        let history = self.history(key)?;
        // One step may mint several dots, and each is checked with the events before it.
        let ranges = set.context().ranges_of(dot.actor).filter(|range| range.after < dot.counter).count();
        let detail = || format!("its actor has {ranges} dot ranges after {} writes", history.minted.len());
        (ranges > max).then(|| violation(Invariant::OneSpanEach, now, key, dot, &detail()))
    }

    /// Records the version of a write as a node has revealed it.
    pub(super) fn know_version(&mut self, key: &Key, dot: Dot, version: &Version) {
        if let Some(minted) = self.keys.get_mut(key).and_then(|history| history.minted.get_mut(&dot)) {
            let minted = Arc::make_mut(minted);
            (minted.timestamp, minted.deadline) = (Some(version.stamp), version.value.expires_at());
            minted.deletes = minted.deletes.or(Some(version.value == Content::Deleted));
        }
    }

    /// Returns the expiry time with which a value was written.
    pub(crate) fn deadline(&self, key: &Key, dot: Dot) -> Option<WallTime> {
        self.keys.get(key).filter(|history| !history.is_exempt)?.minted.get(&dot)?.deadline
    }

    /// Returns true if a value with an expiry time was ever written.
    pub(crate) fn has_deadlines(&self) -> bool {
        self.keys.values().flat_map(|history| history.minted.values()).any(|minted| minted.deadline.is_some())
    }

    /// Records that a node has garbage-collected a key that held only tombstones, and values that had expired on all
    /// nodes by the given time.
    pub(crate) fn collect(&mut self, key: &Key, expired_by: WallTime) {
        if let Some(history) = self.keys.get_mut(key) {
            history.collected = true;
            history.collected_upto = history.collected_upto.max(expired_by);
        }
    }

    /// Checks that a node that collected a key discarded no value that has not expired on every node. `expired_by` maps
    /// a value's write time to the time by which it must have expired.
    pub(super) fn check_collected(
        &self,
        now: Time,
        key: &Key,
        expired_by: impl Fn(Time) -> WallTime,
        is_gone: impl Fn(Dot) -> bool,
    ) -> Option<Violation> {
        let history = self.history(key)?;
        let (write, ..) = history.expiring().find(|(write, minted, at)| {
            *at > expired_by(minted.at) && is_gone(write.dot) && history.stands_alone(write.dot)
        })?;
        let detail = "it was garbage-collected before it had expired on every node";
        Some(violation(Invariant::DeadlinesAreKept, now, key, write.dot, detail))
    }

    /// Checks that under last-writer-wins an expired value permanently hides older ones.
    pub(super) fn check_newest(&self, now: Time, read: ReadResult<'_>) -> Option<Violation> {
        let history = self.history(read.key).filter(|_| read.strict)?;
        let (shown, version) = read.set.live().next().filter(|(_, version)| version.value.value().is_some())?;
        let mut before =
            history.expiring().filter(|(write, ..)| write.binds(read.region) && write.order <= read.before);
        let is_newer = |minted: &Minted| minted.timestamp.is_some_and(|timestamp| timestamp > version.stamp);
        let (newer, ..) = before.find(|(write, minted, _)| {
            is_newer(minted) && read.set.context().covers(write.dot) && history.stands_alone(write.dot)
        })?;
        let detail = format!("it was returned, although the newer {} must hide it even after expiring", newer.dot);
        Some(violation(Invariant::EndedStaysEnded, now, read.key, shown, &detail))
    }

    /// Records that a write was acknowledged to a client.
    pub(super) fn acknowledge(&mut self, now: Time, key: &Key, dot: Dot, value: Option<&Value>, strict: bool) {
        self.acknowledgements += 1;
        let order = self.acknowledgements;
        let value = value.map(hash_of);
        let history = self.keys.entry(key.clone()).or_default();
        history.acknowledged.push(Acknowledged { dot, value, strict, strict_w: None, region: None, order, at: now });
    }

    /// Records the quorum of the last acknowledged write of a key: its region, and [`Acknowledged::strict_w`].
    pub(super) fn note_quorum(&mut self, key: &Key, region: Option<RegionId>, strict_w: Option<u8>) {
        if let Some(write) = self.keys.get_mut(key).and_then(|history| history.acknowledged.last_mut()) {
            write.region = region;
            write.strict_w = strict_w;
        }
    }

    /// Checks that the versions in one response, or one replica, are consistent with the history.
    pub(super) fn check_set(&self, now: Time, key: &Key, set: &SiblingSet) -> Vec<Violation> {
        let Some(history) = self.history(key) else { return Vec::new() };
        let mut found = Vec::new();
        for (dot, version) in set.live() {
            if !history.minted.contains_key(&dot) && !history.is_settled(dot) {
                found.push(violation(Invariant::SiblingsFollowHistory, now, key, dot, "no client wrote this version"));
            }
            if let Some((newer, _)) = set.live().find(|(newer, _)| history.is_past_from_start(dot, *newer)) {
                let detail = format!("it is a sibling of {newer}, which superseded it");
                found.push(violation(Invariant::SiblingsFollowHistory, now, key, dot, &detail));
            }
            let value = version.value.value().map(hash_of);
            let is_dropped = matches!(version.value, Content::Ended(_));
            let mut acknowledged = history.acknowledged.iter().filter(|_| !is_dropped);
            let other = acknowledged.find(|write| write.dot == dot && write.value != value);
            if let Some(write) = other {
                let detail = format!("its value differs from the one acknowledged at {}", write.at);
                found.push(violation(Invariant::AcknowledgedIsKept, now, key, dot, &detail));
            }
        }
        found
    }

    /// Checks that a strict read sees every strict write acknowledged before it began. Superseded or deleted writes are
    /// exempt once they may be garbage-collected: `forgotten` returns true for those that every owner has seen. If a
    /// write has two dots and one is live, the other counts as superseded.
    pub(super) fn check_read(
        &self,
        now: Time,
        read: ReadResult<'_>,
        forgotten: impl Fn(Dot) -> bool,
    ) -> Option<Violation> {
        self.check_seen(now, read, |write| write.binds(read.region), forgotten)
    }

    /// Like [`Self::check_read`], by the quorums that the clients asked for instead of those that the nodes reported:
    /// the read must see the strict writes with a `w` of at least `least_w`.
    pub(super) fn check_requested_quorums(
        &self,
        now: Time,
        read: ReadResult<'_>,
        least_w: u8,
        forgotten: impl Fn(Dot) -> bool,
    ) -> Option<Violation> {
        let binds =
            |write: &Acknowledged| write.strict_w >= Some(least_w) && do_quorums_meet(write.region, read.region);
        self.check_seen(now, read, binds, forgotten)
    }

    fn check_seen(
        &self,
        now: Time,
        read: ReadResult<'_>,
        binds: impl Fn(&Acknowledged) -> bool,
        forgotten: impl Fn(Dot) -> bool,
    ) -> Option<Violation> {
        let history = self.history(read.key).filter(|_| read.strict)?;
        let mut before = history.acknowledged.iter().take_while(|write| write.order <= read.before);
        let missed = before.find(|write| {
            let missed = binds(write) && !read.set.context().covers(write.dot);
            let stands = |name: Dot| read.set.live().any(|(live, _)| live == name);
            let is_past = || history.may_be_forgotten(write.dot) || history.dots_of(write.dot).any(stands);
            missed && !(is_past() && forgotten(write.dot))
        })?;
        let detail = format!("a read missed it, although it was acknowledged at {}", missed.at);
        Some(violation(Invariant::StrictReadsAreFresh, now, read.key, missed.dot, &detail))
    }

    /// Checks that no strict write acknowledged before a write began is live in that write's set.
    pub(super) fn check_replaced(&self, now: Time, written: ReadResult<'_>) -> Option<Violation> {
        let history = self.history(written.key).filter(|_| written.strict)?;
        let mut before = history.acknowledged.iter().take_while(|write| write.order <= written.before);
        let left = before.find(|write| write.binds(written.region) && written.set.contains(write.dot))?;
        let detail = format!("it is still live, although it was acknowledged at {}", left.at);
        Some(violation(Invariant::SiblingsFollowHistory, now, written.key, left.dot, &detail))
    }

    /// Checks the final state of a key, after all faults are healed.
    pub(super) fn check_end(&self, now: Time, key: &Key, set: &SiblingSet, excuses: &mut Excuses) -> Vec<Violation> {
        let Some(history) = self.history(key) else { return Vec::new() };
        let mut found = self.check_set(now, key, set);
        let live: Vec<Dot> = set.live().map(|(dot, _)| dot).collect();
        let mut lost = history.lost(&live, |dot| history.is_revealed(dot) && history.may_be_deletion(dot));
        if !lost.is_empty() {
            excuses.note(Exemption::UnknownOutcome, key);
            lost = history.lost(&live, |dot| history.may_be_deletion(dot));
        }
        for write in lost {
            let detail = format!("acknowledged at {} but lost: no remaining version supersedes it", write.at);
            found.push(violation(Invariant::AcknowledgedIsKept, now, key, write.dot, &detail));
        }
        for dot in live {
            if let Some((deletion, is_recognisable)) = history.undone_by(dot)
                && !excuses.excuse(key, &[(Exemption::LateDuplicate, !is_recognisable || self.forgets_requests)])
            {
                let detail = format!("it is a late duplicate of the write that {deletion} deleted");
                found.push(violation(Invariant::DeletedStaysDeleted, now, key, dot, &detail));
            }
            let newer = history.acknowledged.iter().find(|write| history.is_past(dot, write.dot));
            if let Some(newer) = newer {
                let deleted = history.is_deletion(newer.dot);
                let invariant = if deleted { Invariant::DeletedStaysDeleted } else { Invariant::SiblingsFollowHistory };
                let detail =
                    format!("it was resurrected after {}, acknowledged at {}, superseded it", newer.dot, newer.at);
                found.push(violation(invariant, now, key, dot, &detail));
            }
        }
        found
    }

    /// Returns true if the key has a value throughout a listing that began after `before` acknowledgements. That
    /// requires a strict write acknowledged before it, and no later delete or value that `may_expire`. Under
    /// last-writer-wins, a concurrent one with a newer timestamp also hides the write.
    pub(super) fn stands(
        &self,
        key: &Key,
        (before, region): (u64, Option<RegionId>),
        last_writer_wins: bool,
        may_expire: impl Fn(Dot, WallTime) -> bool,
    ) -> bool {
        let Some(history) = self.history(key) else { return false };
        let has_deadlines = self.has_deadlines();
        // A write whose version no node has revealed may have an expiry time.
        let may_lapse = |dot: Dot| {
            let minted = history.minted.get(&dot);
            has_deadlines
                && minted.is_none_or(|minted| {
                    minted.deadline.is_some_and(|at| may_expire(dot, at)) || minted.timestamp.is_none()
                })
        };
        let is_kept = |write: &Acknowledged| {
            let first =
                history.dots_of(write.dot).filter_map(|dot| history.minted.get(&dot)).map(|minted| minted.number).min();
            let is_later = |minted: &Minted| {
                let number = minted.widened.as_ref().map_or(minted.number, |(number, _)| *number);
                first.is_none_or(|first| number > first)
            };
            let own = history.minted.get(&write.dot).and_then(|minted| minted.timestamp);
            let is_older = |minted: &Minted| minted.timestamp.zip(own).is_some_and(|(timestamp, own)| timestamp < own);
            let hides = |dot, minted| last_writer_wins && !history.is_past(dot, write.dot) && !is_older(minted);
            let takes_away = |dot| history.may_be_deletion(dot) || may_lapse(dot);
            let mut others = history.minted.iter().filter(|(dot, _)| **dot != write.dot);
            let is_taken = others.any(|(dot, minted)| (is_later(minted) || hides(*dot, minted)) && takes_away(*dot));
            let has_ttl = history.minted.get(&write.dot).is_some_and(|minted| minted.deadline.is_some());
            let expires = may_lapse(write.dot) || has_ttl && history.surviving_dots(write.dot).any(may_lapse);
            !expires && !is_taken
        };
        let mut values = history.acknowledged.iter().take_while(|write| write.order <= before);
        values.any(|write| write.binds(region) && write.value.is_some() && is_kept(write))
    }

    /// Returns true if every value that the key ever had was superseded by a strict write among the first `before`
    /// acknowledgements.
    pub(crate) fn is_gone(&self, key: &Key, (before, region): (u64, Option<RegionId>)) -> bool {
        let Some(history) = self.history(key) else { return false };
        let settled = || history.acknowledged.iter().take_while(|write| write.order <= before && write.strict);
        let is_past = |dot: Dot| settled().any(|write| write.binds(region) && history.is_past(dot, write.dot));
        history.minted.keys().all(|dot| history.is_deletion(*dot) || is_past(*dot))
    }

    /// Returns true if the key was ever written. Once the history has overflowed, any key may have been.
    pub(crate) fn is_written(&self, key: &Key) -> bool {
        self.remembered >= WRITES_MAX || self.keys.get(key).is_some_and(|history| !history.minted.is_empty())
    }

    fn history(&self, key: &Key) -> Option<&History> {
        self.keys.get(key).filter(|history| !history.is_exempt && self.remembered < WRITES_MAX)
    }
}

pub(super) fn hash_of(value: &Value) -> u64 {
    let mut hasher = StableHasher::new();
    hasher.bytes(&value.bytes);
    hasher.finish()
}

pub(super) fn violation(invariant: Invariant, at: Time, key: &Key, dot: Dot, detail: &str) -> Violation {
    let detail = format!("{dot} of {key:?}: {detail}");
    Violation { invariant, at, key: Some(key.clone()), dot: Some(dot), detail }
}
