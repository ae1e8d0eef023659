//! The oracle: the true history of each key, that is, every write and the writes that it superseded. It is kept apart
//! from the nodes and by different means. It checks responses and final states, and never influences a node.
//!
//! A write is a dot that a shard reported as minted. Its causal past is every earlier write of the key that it
//! superseded. That alone determines which versions must survive, which must not, and which may be siblings.
//!
//! Monotonic reads are not checked. They hold only if a read waits for its read repair, which no simulated request asks
//! for.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use crate::causality::{Content, Dot, SiblingSet, Stamp, Version, VersionVector};
use crate::hash::{Position, Slice, StableHasher};
use crate::id::{ActorId, Key, NodeId, RequestKey};
use crate::sim::{Invariant, Violation};
use crate::sorted::SortedMap;
use crate::time::{Time, WallTime};
use crate::value::Value;

/// The maximum number of writes in the history. Beyond it, checks against the history stop.
pub(crate) const WRITES_MAX: usize = 200_000;
/// The number of writes from which long-superseded ones are pruned, in runs without an end.
const PRUNED_FROM: usize = 256;
/// A write may be pruned this long after a superseding write was acknowledged. No request runs that long.
const PRUNED_AFTER: Duration = Duration::from_secs(10);
/// The number of acknowledged writes per key that are tried as superseding writes when pruning.
const PRUNED_BY: usize = 32;

/// A duplicate is checked only if it gets its dot within this time: no swarm collects tombstones or idempotency keys
/// sooner.
const DUPLICATE_WITHIN: Duration = Duration::from_secs(15);

/// A write that got its dot.
#[derive(Clone, Debug)]
struct Minted {
    /// A sequence number over all keys. A write's causal past has lower numbers.
    number: u64,
    replaces: VersionVector,
    /// What a proposed write replaces in the end, and the sequence number at that time. An owner that accepted the
    /// proposal may still hold it without that.
    widened: Option<(u64, VersionVector)>,
    /// Its idempotency key. A retried write may have several dots, of which one is kept.
    request: Option<RequestKey>,
    /// True for a delete, if that is known without an acknowledgement.
    deletes: Option<bool>,
    at: Time,
    /// Its timestamp and its value's expiry time, once a node has revealed them.
    stamp: Option<Stamp>,
    deadline: Option<WallTime>,
}

/// An acknowledged write.
#[derive(Clone, Debug)]
pub(crate) struct Acknowledged {
    /// Its dot.
    pub(crate) dot: Dot,
    /// The hash of the value; `None` for a delete.
    pub(crate) value: Option<u64>,
    /// True if a write quorum of owners had it when it was acknowledged.
    pub(crate) strict: bool,
    /// The sequence number of the acknowledgement. A read must see the writes acknowledged before it began.
    order: u64,
    at: Time,
}

/// A write without an idempotency key, identified by its value.
#[derive(Clone, Debug, Default)]
struct UnkeyedWrite {
    /// The number of requests that clients have sent for it; the time of the last one follows.
    requests: usize,
    sent_at: Time,
    /// The dots that it got.
    dots: Vec<Dot>,
}

/// The history of one key.
#[derive(Clone, Debug, Default)]
struct History {
    /// True if a replica rejected one of its dots.
    refused: bool,
    /// True if the key has had a change, so that a response no longer shows its versions. `crdt` checks it instead.
    is_exempt: bool,
    /// The writes. Clones of a simulation share them.
    minted: BTreeMap<Dot, Arc<Minted>>,
    acknowledged: Vec<Acknowledged>,
    /// True if any node has garbage-collected one of its tombstones.
    collected: bool,
    /// Values that had expired by this time may have been collected with it.
    collected_upto: WallTime,
    /// For each actor, the highest counter of a pruned write. All pruned writes had been superseded.
    settled: SortedMap<ActorId, u64>,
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
    /// Each has its key and its coordinator for as long as that process runs.
    undecided: BTreeMap<(Slice, Dot), Option<(Key, NodeId)>>,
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
    /// The value of [`Oracle::acknowledgements`] when it began.
    pub(crate) before: u64,
}

impl History {
    /// Returns true if `dot` was superseded by `of`.
    fn is_past(&self, dot: Dot, of: Dot) -> bool {
        let widened = self.minted.get(&of).and_then(|newer| newer.widened.as_ref());
        self.is_past_from_start(dot, of)
            || widened.is_some_and(|(number, replaces)| self.is_before(dot, *number) && replaces.covers(dot))
    }

    /// Returns true if `dot` is superseded in every set that has `of`.
    fn is_past_from_start(&self, dot: Dot, of: Dot) -> bool {
        self.minted.get(&of).is_some_and(|newer| self.is_before(dot, newer.number) && newer.replaces.covers(dot))
    }

    fn is_before(&self, dot: Dot, number: u64) -> bool {
        self.minted.get(&dot).map_or_else(|| self.is_settled(dot), |older| older.number < number)
    }

    /// Returns true if the write was superseded and has been pruned.
    fn is_settled(&self, dot: Dot) -> bool {
        self.settled.get(&dot.actor).is_some_and(|upto| dot.counter <= *upto) && !self.minted.contains_key(&dot)
    }

    /// Prunes writes that were superseded long ago. Anything that a response must show of them, it must also show of
    /// the superseding write, which is retained.
    fn settle(&mut self, now: Time) -> usize {
        let is_old = |at: Time| at + PRUNED_AFTER <= now;
        let acknowledged = self.acknowledged.iter().rev().filter(|write| write.strict && is_old(write.at));
        let newer: Vec<Dot> = acknowledged.map(|write| write.dot).take(PRUNED_BY).collect();
        let is_over = |(dot, minted): &(&Dot, &Arc<Minted>)| {
            let is_plain = minted.request.is_none() && minted.deadline.is_none();
            is_plain && is_old(minted.at) && newer.iter().any(|of| self.is_past(**dot, *of))
        };
        let mut gone: BTreeSet<Dot> = self.minted.iter().filter(is_over).map(|(dot, _)| *dot).collect();
        // Also retain the writes between a retained one and a newer one.
        let stays: Vec<Dot> = self.minted.keys().filter(|dot| !gone.contains(dot)).copied().collect();
        gone.retain(|dot| !stays.iter().any(|older| self.is_past(*older, *dot)));
        for dot in &gone {
            self.minted.remove(dot);
            let upto = self.settled.entry(dot.actor).or_default();
            *upto = dot.counter.max(*upto);
        }
        self.acknowledged.retain(|write| !gone.contains(&write.dot));
        gone.len()
    }

    /// Returns the dots of a write: its own, and those of retries whose coordinator had seen the same versions.
    fn dots_of(&self, dot: Dot) -> impl Iterator<Item = Dot> {
        let named = self.minted.get(&dot).filter(|minted| minted.request.is_some());
        let same = move |other: &Minted| {
            named.is_some_and(|minted| minted.request == other.request && minted.replaces == other.replaces)
        };
        core::iter::once(dot).chain(self.minted.iter().filter(move |(_, other)| same(other)).map(|(other, _)| *other))
    }

    /// Returns the roots and their transitive causal past.
    fn reaches(&self, roots: impl Iterator<Item = Dot>) -> BTreeSet<Dot> {
        let mut reached: BTreeSet<Dot> = BTreeSet::new();
        let mut waiting: Vec<Dot> = roots.collect();
        while let Some(dot) = waiting.pop() {
            if reached.insert(dot) {
                let past = self.minted.keys().filter(|past| !reached.contains(past) && self.is_past(**past, dot));
                waiting.extend(past.copied());
            }
        }
        reached
    }

    /// Returns the other dots with the same idempotency key as a write, whatever they superseded.
    fn duplicates_of(&self, dot: Dot) -> impl Iterator<Item = Dot> {
        let request = self.minted.get(&dot).and_then(|minted| minted.request);
        let all = request.into_iter().flat_map(|_| &self.minted);
        all.filter(move |(other, minted)| minted.request == request && **other != dot).map(|(other, _)| *other)
    }

    /// Returns true if this write was superseded under another of its dots and the key was deleted. Both dots are one
    /// write, so this one may be dropped.
    fn is_deleted_duplicate(&self, dot: Dot) -> bool {
        let others =
            || self.minted.keys().filter(|other| **other != dot && self.duplicates_of(dot).all(|same| same != **other));
        self.duplicates_of(dot).any(|first| others().any(|newer| self.is_past(first, *newer)))
            && others().any(|other| self.minted[other].deletes == Some(true) || self.is_deletion(*other))
    }

    /// Returns the acknowledged delete that a live duplicate has undone, for a key to which only that one value was
    /// written.
    fn undone_by(&self, dot: Dot) -> Option<Dot> {
        let late = self.minted.get(&dot).filter(|late| late.deletes != Some(true))?;
        let is_alone =
            self.minted.values().all(|minted| minted.request == late.request || minted.deletes == Some(true));
        let is_soon = |first: &Dot| self.minted[first].at + DUPLICATE_WITHIN >= late.at;
        let deletes = |write: &&Acknowledged| {
            write.value.is_none() && self.duplicates_of(dot).filter(is_soon).any(|first| self.is_past(first, write.dot))
        };
        self.acknowledged.iter().find(deletes).filter(|_| is_alone).map(|write| write.dot)
    }

    /// Returns true if a write may be garbage-collected once every owner has seen it: it is a delete, or was superseded
    /// under any of its dots.
    fn may_be_forgotten(&self, dot: Dot) -> bool {
        if self.is_settled(dot) {
            return true;
        }
        let was_replaced = |dot: Dot| self.minted.keys().any(|newer| self.is_past(dot, *newer));
        self.is_deletion(dot)
            || self.has_expired(dot)
            || self.dots_of(dot).any(was_replaced)
            || self.is_deleted_duplicate(dot)
    }

    /// Returns true if the value may have been garbage-collected because it had expired.
    fn has_expired(&self, dot: Dot) -> bool {
        let deadline = self.minted.get(&dot).and_then(|minted| minted.deadline);
        self.collected && deadline.is_some_and(|deadline| deadline <= self.collected_upto)
    }

    /// Returns the acknowledged values that have an expiry time.
    fn expiring(&self) -> impl Iterator<Item = (&Acknowledged, &Minted, WallTime)> {
        self.acknowledged.iter().filter_map(|write| {
            let minted: &Minted = self.minted.get(&write.dot)?;
            Some((write, minted, minted.deadline?))
        })
    }

    /// Returns true if a write has not been superseded and has no other dot.
    fn stands_alone(&self, dot: Dot) -> bool {
        let is_replaced = self.minted.keys().any(|newer| self.is_past(dot, *newer));
        !is_replaced && self.dots_of(dot).all(|name| name == dot) && !self.is_deleted_duplicate(dot)
    }

    /// Returns true if a write may have been a delete. For an unacknowledged write that may be unknown.
    fn may_be_deletion(&self, dot: Dot) -> bool {
        if self.has_expired(dot) {
            return true;
        }
        if let Some(deletes) = self.minted.get(&dot).and_then(|minted| minted.deletes) {
            return deletes;
        }
        self.acknowledged.iter().find(|write| write.dot == dot).is_none_or(|write| write.value.is_none())
    }

    fn is_deletion(&self, dot: Dot) -> bool {
        self.acknowledged.iter().any(|write| write.dot == dot && write.value.is_none())
    }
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

    /// Returns the keys that were written.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.keys.keys()
    }

    /// Returns the time at which a write got its dot.
    pub(super) fn minted_at(&self, key: &Key, dot: Dot) -> Option<Time> {
        let history = self.keys.get(key)?;
        history.minted.get(&dot).map(|minted| minted.at).or_else(|| history.is_settled(dot).then_some(Time::ZERO))
    }

    /// Returns true if `dot` was superseded by `of`.
    pub(super) fn is_past(&self, key: &Key, dot: Dot, of: Dot) -> bool {
        self.keys.get(key).is_some_and(|history| history.is_past(dot, of))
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
        if matches!(self.undecided.get(&place), Some(Some((proposed, _))) if proposed == key) {
            self.undecided.remove(&place);
            return self.decide(now, key, dot, replaces);
        }
        let fresh = self.dots.entry(Position::of(key).slice()).or_default().insert(dot);
        self.remembered += usize::from(fresh);
        let (replaces, deletes, stamp, deadline) = (replaces.clone(), None, None, None);
        let minted =
            Minted { number: self.writes, replaces, widened: None, request, deletes, at: now, stamp, deadline };
        self.keys.entry(key.clone()).or_default().minted.entry(dot).or_insert_with(|| Arc::new(minted));
        (!fresh).then(|| violation(Invariant::DotsAreUnique, now, key, dot, "a second write got this dot"))
    }

    /// Records what a proposed write replaces in the end, and checks that none of that replaces it in turn.
    fn decide(&mut self, now: Time, key: &Key, dot: Dot, replaces: &VersionVector) -> Option<Violation> {
        let history = self.keys.get_mut(key)?;
        let minted = history.minted.get_mut(&dot).filter(|minted| minted.replaces != *replaces)?;
        Arc::make_mut(minted).widened = Some((self.writes, replaces.clone()));
        let other =
            history.minted.keys().find(|other| history.is_past(**other, dot) && history.is_past(dot, **other))?;
        Some(violation(Invariant::AcknowledgedIsKept, now, key, dot, &format!("it and {other} replace each other")))
    }

    /// Records that a node has restarted, and can no longer decide its proposals.
    pub(super) fn abandon_proposals(&mut self, node: &NodeId) {
        self.undecided.values_mut().for_each(|open| _ = open.take_if(|(_, coordinator)| coordinator == node));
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
        self.undecided.insert(place, Some((key.clone(), node.clone())));
        found
    }

    /// Returns true if an actor has proposed a write in the key's slice that it has not stored.
    pub(super) fn has_undecided(&self, key: &Key, actor: ActorId) -> bool {
        let place = |counter| (Position::of(key).slice(), Dot { actor, counter });
        self.undecided.range(place(0)..=place(u64::MAX)).next().is_some()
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

    /// Returns true if a set holds this write, possibly under the dot of a retry.
    pub(super) fn is_live_in(&self, key: &Key, dot: Dot, set: &SiblingSet) -> bool {
        self.keys.get(key).is_some_and(|history| history.dots_of(dot).any(|dot| set.contains(dot)))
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
        let mut newer = history.minted.iter().filter(is_newer).map(|(other, _)| *other);
        // A proposal that was widened may supersede writes that are newer than its dot.
        let replaced = newer.find(|other| history.is_past(*other, dot) && !history.is_past(*other, dots[0]))?;
        let detail = format!("its only request already got {}, and now it supersedes the newer {replaced}", dots[0]);
        Some(violation(Invariant::OneEffect, now, key, dot, &detail))
    }

    /// Stops checking the responses for a key.
    pub(super) fn exempt(&mut self, key: &Key) {
        self.keys.entry(key.clone()).or_default().is_exempt = true;
    }

    pub(super) fn has_refused_dots(&self, key: &Key) -> bool {
        self.keys.get(key).is_some_and(|history| history.refused)
    }

    /// Records that a replica has rejected a dot of the key.
    pub(super) fn refuse(&mut self, key: &Key) {
        if let Some(history) = self.keys.get_mut(key) {
            history.refused = true;
        }
    }

    /// Checks the dot ranges in the store of a dot's actor just after the write. `whole` is true if that store has
    /// every dot that the actor issued.
    pub(super) fn check_spans(
        &self,
        now: Time,
        key: &Key,
        dot: Dot,
        set: &SiblingSet,
        whole: bool,
    ) -> Option<Violation> {
        let history = self.history(key).filter(|history| whole && !history.refused && !history.collected)?;
        let spans = set.context().spans_of(dot.actor).count();
        let detail = format!("its actor has {spans} dot ranges after {} writes", history.minted.len());
        (spans > 1).then(|| violation(Invariant::OneSpanEach, now, key, dot, &detail))
    }

    /// Records whether a write is a delete, even if it is never acknowledged.
    pub(super) fn know(&mut self, key: &Key, dot: Dot, deletes: bool) {
        if let Some(minted) = self.keys.get_mut(key).and_then(|history| history.minted.get_mut(&dot)) {
            Arc::make_mut(minted).deletes = Some(deletes);
        }
    }

    /// Records the version of a write as a node has revealed it.
    pub(super) fn know_version(&mut self, key: &Key, dot: Dot, version: &Version) {
        if let Some(minted) = self.keys.get_mut(key).and_then(|history| history.minted.get_mut(&dot)) {
            let minted = Arc::make_mut(minted);
            (minted.stamp, minted.deadline) = (Some(version.stamp), version.value.deadline());
            minted.deletes = minted.deletes.or((version.value == Content::Deleted).then_some(true));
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
        let mut before = history.expiring().filter(|(write, ..)| write.strict && write.order <= read.before);
        let is_newer = |minted: &Minted| minted.stamp.is_some_and(|stamp| stamp > version.stamp);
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
        history.acknowledged.push(Acknowledged { dot, value, strict, order, at: now });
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
        let history = self.history(read.key).filter(|_| read.strict)?;
        let mut before = history.acknowledged.iter().take_while(|write| write.order <= read.before);
        let missed = before.find(|write| {
            let missed = write.strict && !read.set.context().covers(write.dot);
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
        let left = before.find(|write| write.strict && written.set.contains(write.dot))?;
        let detail = format!("it is still live, although it was acknowledged at {}", left.at);
        Some(violation(Invariant::SiblingsFollowHistory, now, written.key, left.dot, &detail))
    }

    /// Checks the final state of a key, after all faults are healed.
    pub(super) fn check_end(&self, now: Time, key: &Key, set: &SiblingSet) -> Vec<Violation> {
        let Some(history) = self.history(key) else { return Vec::new() };
        let mut found = self.check_set(now, key, set);
        let live: Vec<Dot> = set.live().map(|(dot, _)| dot).collect();
        let minted = history.minted.keys().copied();
        let forgotten = minted
            .filter(|dot| history.collected && history.may_be_deletion(*dot) || history.is_deleted_duplicate(*dot));
        let reached = history.reaches(live.iter().copied().chain(forgotten));
        let is_kept = |write: &&Acknowledged| history.dots_of(write.dot).any(|dot| reached.contains(&dot));
        for write in history.acknowledged.iter().filter(|write| !is_kept(write)) {
            let detail = format!("acknowledged at {} but lost: no remaining version supersedes it", write.at);
            found.push(violation(Invariant::AcknowledgedIsKept, now, key, write.dot, &detail));
        }
        for dot in live {
            if let Some(deletion) = history.undone_by(dot).filter(|_| !self.forgets_requests) {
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
        before: u64,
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
                    minted.deadline.is_some_and(|at| may_expire(dot, at)) || minted.stamp.is_none()
                })
        };
        let is_kept = |write: &Acknowledged| {
            let first =
                history.dots_of(write.dot).filter_map(|dot| history.minted.get(&dot)).map(|minted| minted.number).min();
            let is_later = |minted: &Minted| {
                let number = minted.widened.as_ref().map_or(minted.number, |(number, _)| *number);
                first.is_none_or(|first| number > first)
            };
            let own = history.minted.get(&write.dot).and_then(|minted| minted.stamp);
            let is_older = |minted: &Minted| minted.stamp.zip(own).is_some_and(|(stamp, own)| stamp < own);
            let hides = |dot, minted| last_writer_wins && !history.is_past(dot, write.dot) && !is_older(minted);
            let takes_away = |dot| history.may_be_deletion(dot) || may_lapse(dot);
            let mut others = history.minted.iter().filter(|(dot, _)| **dot != write.dot);
            let is_taken = others.any(|(dot, minted)| (is_later(minted) || hides(*dot, minted)) && takes_away(*dot));
            !may_lapse(write.dot) && !is_taken && !history.is_deleted_duplicate(write.dot)
        };
        let mut values = history.acknowledged.iter().take_while(|write| write.order <= before);
        values.any(|write| write.strict && write.value.is_some() && is_kept(write))
    }

    /// Returns true if every value that the key ever had was superseded by a strict write among the first `before`
    /// acknowledgements.
    pub(crate) fn is_gone(&self, key: &Key, before: u64) -> bool {
        let Some(history) = self.history(key) else { return false };
        let settled = || history.acknowledged.iter().take_while(|write| write.order <= before && write.strict);
        let is_past = |dot: Dot| settled().any(|write| history.is_past(dot, write.dot));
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

fn hash_of(value: &Value) -> u64 {
    let mut hasher = StableHasher::new();
    hasher.bytes(&value.bytes);
    hasher.finish()
}

fn violation(invariant: Invariant, at: Time, key: &Key, dot: Dot, detail: &str) -> Violation {
    let detail = format!("{dot} of {key:?}: {detail}");
    Violation { invariant, at, key: Some(key.clone()), dot: Some(dot), detail }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causality::Issuer;
    use crate::sim::check::fixtures::{cart, dot, value, vector};

    /// A key whose writes are identified by the counters of one actor.
    #[derive(Clone)]
    struct Fixture {
        oracle: Oracle,
        key: Key,
    }

    /// Builds a sibling set as a store would, with these live writes and a context that also covers `known`.
    fn set(live: &[u64], known: &[u64]) -> SiblingSet {
        let mut set = SiblingSet::new();
        let mut issuer = Issuer::new(ActorId(1));
        issuer.extended(10_000);
        for counter in live {
            let fresh = issuer.next(counter - 1).expect("leased");
            let version = Version { stamp: Stamp::default(), value: Content::Value(value(*counter)), request: None };
            set.update(&vector(known), fresh, version).expect("it is fresh");
        }
        set
    }

    impl Fixture {
        fn new() -> Self {
            Self { oracle: Oracle::default(), key: cart() }
        }

        fn write(self, counter: u64, replaces: &[u64]) -> Self {
            self.named(counter, replaces, None)
        }

        fn named(mut self, counter: u64, replaces: &[u64], request: Option<u128>) -> Self {
            let request = request.map(RequestKey);
            let broken = self.oracle.mint(Time::ZERO, &self.key, dot(counter), &vector(replaces), request);
            assert!(broken.is_none());
            self
        }

        fn acknowledged(mut self, counter: u64) -> Self {
            self.oracle.acknowledge(Time::ZERO, &self.key, dot(counter), Some(&value(counter)), true);
            self
        }

        fn deleted(mut self, counter: u64) -> Self {
            self.oracle.acknowledge(Time::ZERO, &self.key, dot(counter), None, true);
            self
        }

        fn end(&self, live: &[u64]) -> Vec<Invariant> {
            let found = self.oracle.check_end(Time::ZERO, &self.key, &set(live, &[]));
            found.into_iter().map(|violation| violation.invariant).collect()
        }

        fn read(&self, known: &[u64], before: u64) -> Option<Invariant> {
            let set = set(&[9_000], known);
            let shown = ReadResult { key: &self.key, set: &set, strict: true, before };
            self.oracle.check_read(Time::ZERO, shown, |_| false).map(|violation| violation.invariant)
        }
    }

    #[test]
    fn a_request_that_was_sent_once_supersedes_nothing_newer_under_a_second_dot() {
        let effect = |mut fixture: Fixture, counter, value: &Value| {
            let broken = fixture.oracle.check_effect(Time::ZERO, &fixture.key, dot(counter), Some(value));
            (fixture, broken.map(|violation| violation.invariant))
        };
        for (requests, replaces, expected) in [
            (1, &[1, 2][..], Some(Invariant::OneEffect)),
            (1, &[1], None),
            // Two clients wrote the same value, or one of them retried.
            (2, &[1, 2], None),
        ] {
            let (mut fixture, sent) = (Fixture::new(), value(1));
            fixture.oracle.request(Time::ZERO, &fixture.key, Some(&sent), requests);
            let (fixture, first) = effect(fixture.write(1, &[]), 1, &sent);
            let (_, second) = effect(fixture.write(2, &[1]).write(3, replaces), 3, &sent);
            assert_eq!((first, second), (None, expected), "{requests} requests, {replaces:?}");
        }
    }

    #[test]
    fn a_store_that_has_every_write_of_its_actor_has_one_dot_range() {
        let fixture = Fixture::new().write(1, &[]).write(3, &[1]);
        let check = |known: &[u64], whole| {
            let found = fixture.oracle.check_spans(Time::ZERO, &fixture.key, dot(3), &set(&[3], known), whole);
            found.map(|violation| violation.invariant)
        };
        assert_eq!(check(&[1, 2], true), None);
        assert_eq!(check(&[1], true), Some(Invariant::OneSpanEach));
        assert_eq!(check(&[1], false), None, "it may have lost the dot in between");
    }

    #[test]
    fn an_acknowledged_write_is_live_or_superseded_by_a_live_one() {
        use Invariant::AcknowledgedIsKept;
        let one = Fixture::new().write(1, &[]).acknowledged(1);
        assert_eq!((one.end(&[1]), one.end(&[])), (alloc::vec![], alloc::vec![AcknowledgedIsKept]));
        let replaced = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]);
        assert_eq!((replaced.end(&[2]), replaced.end(&[])), (alloc::vec![], alloc::vec![AcknowledgedIsKept]));
        let chain = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).write(3, &[2]);
        assert_eq!(chain.end(&[3]), [], "superseded transitively");
        let beside = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[]).acknowledged(2);
        assert_eq!((beside.end(&[1, 2]), beside.end(&[2])), (alloc::vec![], alloc::vec![AcknowledgedIsKept]));
        let unanswered = Fixture::new().write(1, &[]);
        assert_eq!(unanswered.end(&[]), [], "it was never acknowledged");
    }

    #[test]
    fn a_retried_write_is_kept_under_any_of_its_dots() {
        let again = |one, other, seen: &[u64]| {
            let first = Fixture::new().write(9, &[]).named(1, &[9], one).write(2, &[1]);
            first.named(3, seen, other).acknowledged(3).end(&[2])
        };
        assert_eq!(again(Some(7), Some(7), &[9]), []);
        for (one, other, seen) in [(Some(7), Some(8), [9]), (None, None, [9]), (Some(7), Some(7), [1])] {
            assert_eq!(
                again(one, other, &seen),
                [Invariant::AcknowledgedIsKept],
                "another idempotency key, or another causal past"
            );
        }
    }

    #[test]
    fn a_superseded_write_is_not_resurrected() {
        let replaced = Fixture::new().write(1, &[]).write(2, &[1]).acknowledged(2);
        let beside = [Invariant::SiblingsFollowHistory; 2];
        assert_eq!(replaced.end(&[1, 2]), beside, "both a sibling and resurrected");
        let deleted = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).deleted(2);
        assert!(deleted.end(&[1]).contains(&Invariant::DeletedStaysDeleted));
    }

    #[test]
    fn a_tombstone_may_be_gone_only_where_one_was_collected() {
        let mut deleted = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).deleted(2);
        assert_eq!(deleted.end(&[]), [Invariant::AcknowledgedIsKept; 2]);
        deleted.oracle.collect(&deleted.key, WallTime::default());
        assert_eq!(deleted.end(&[]), []);
        assert_eq!(deleted.end(&[1]), [Invariant::DeletedStaysDeleted]);
    }

    #[test]
    fn phantom_writes_and_changed_values_are_detected() {
        let one = Fixture::new().write(1, &[]).acknowledged(1);
        assert_eq!(one.end(&[1, 7]), [Invariant::SiblingsFollowHistory]);
        let mut other = Fixture::new().write(1, &[]);
        other.oracle.acknowledge(Time::ZERO, &other.key, dot(1), Some(&value(9)), true);
        assert_eq!(other.end(&[1]), [Invariant::AcknowledgedIsKept]);
    }

    /// Builds a chain of acknowledged writes, each superseding the previous one, plus a concurrent write that is never
    /// superseded.
    fn long_run() -> Fixture {
        let count = 3_000;
        let mut fixture = Fixture::new().write(1, &[]).acknowledged(1);
        let mut seen = VersionVector::new();
        for counter in 2..count {
            let at = Time::from_ms(counter * 10);
            assert!(fixture.oracle.mint(at, &fixture.key, dot(counter), &seen, None).is_none());
            fixture.oracle.acknowledge(at, &fixture.key, dot(counter), Some(&value(counter)), true);
            seen.insert(dot(counter));
        }
        fixture
    }

    #[test]
    fn pruning_a_long_history_does_not_change_the_checks() {
        let whole = long_run();
        let mut settled = whole.clone();
        settled.oracle.settle(Time::from_ms(30_000));
        assert!((1_000..1_200).contains(&settled.oracle.remembered), "{}", settled.oracle.remembered);
        for live in [&[1, 2_999][..], &[2_999], &[1], &[1, 5], &[1, 2_999, 7_000], &[1, 2_500]] {
            let first = |fixture: &Fixture| fixture.end(live).first().copied();
            assert_eq!(first(&settled).is_some(), first(&whole).is_some(), "{live:?} at the end");
            let shown =
                |fixture: &Fixture| fixture.oracle.check_set(Time::ZERO, &fixture.key, &set(live, &[])).is_empty();
            assert_eq!(shown(&settled), shown(&whole), "{live:?} in a response");
        }
        let all: Vec<u64> = (1..3_000).collect();
        for known in [&all[..], &all[1..], &all[..2_000], &all[..500]] {
            assert_eq!(settled.read(known, 2_998), whole.read(known, 2_998), "a read that covers {} dots", known.len());
        }
        let again = settled.oracle.mint(Time::ZERO, &settled.key, dot(77), &vector(&[]), None);
        assert_eq!(again.map(|violation| violation.invariant), Some(Invariant::DotsAreUnique));
        for (older, newer) in [(5, 2_999), (1, 2_999), (2_999, 5)] {
            let is_past = |fixture: &Fixture| fixture.oracle.is_past(&fixture.key, dot(older), dot(newer));
            assert_eq!(is_past(&settled), is_past(&whole), "{older} and {newer}");
        }
    }

    #[test]
    fn a_dot_is_minted_once_in_a_slice() {
        let mut one = Fixture::new().write(1, &[]);
        let again = one.oracle.mint(Time::ZERO, &one.key, dot(1), &vector(&[]), None);
        assert_eq!(again.map(|violation| violation.invariant), Some(Invariant::DotsAreUnique));
        let slice = |key: &Key| Position::of(key).slice();
        let keys = (0..999).map(|number| Key::new(&format!("{number}")).expect("a valid key"));
        let (same, others): (Vec<Key>, Vec<Key>) = keys.partition(|key| slice(key) == slice(&one.key));
        assert!(one.oracle.mint(Time::ZERO, &same[0], dot(1), &vector(&[]), None).is_some(), "of another key");
        assert!(one.oracle.mint(Time::ZERO, &others[0], dot(1), &vector(&[]), None).is_none(), "of another slice");
    }

    #[test]
    fn a_strict_read_sees_the_writes_acknowledged_before_it_began() {
        let two = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).acknowledged(2);
        for (known, before, broken) in [
            (&[1, 2][..], 2, None),
            (&[1], 1, None),
            (&[1], 2, Some(Invariant::StrictReadsAreFresh)),
            (&[2], 2, Some(Invariant::StrictReadsAreFresh)),
            (&[], 0, None),
        ] {
            assert_eq!(two.read(known, before), broken, "{known:?}, {before} before");
        }
        let set = set(&[50], &[]);
        let shown = ReadResult { key: &two.key, set: &set, strict: false, before: 2 };
        assert!(two.oracle.check_read(Time::ZERO, shown, |_| false).is_none(), "sloppy reads have no guarantee");
        let shown = ReadResult { strict: true, ..shown };
        let read = |forgotten: fn(Dot) -> bool| two.oracle.check_read(Time::ZERO, shown, forgotten).is_none();
        assert!(!read(|_| true), "a live write cannot be collected, even if every owner has seen it");
        let deleted = Fixture::new().write(1, &[]).acknowledged(1).write(2, &[1]).deleted(2);
        let read = |forgotten: fn(Dot) -> bool| deleted.oracle.check_read(Time::ZERO, shown, forgotten).is_none();
        assert_eq!((read(|_| true), read(|_| false)), (true, false), "a deleted one can");
        let first = Fixture::new().named(1, &[], Some(7)).write(2, &[1]);
        for (name, may_be) in [(7, true), (8, false)] {
            let again = first.clone().named(3, &[], Some(name)).acknowledged(3);
            let read = again.oracle.check_read(Time::ZERO, ReadResult { before: 1, ..shown }, |_| true);
            assert_eq!(read.is_none(), may_be, "a retry of a write superseded under its first dot");
        }
        let twice = Fixture::new().named(1, &[], Some(7)).named(2, &[], Some(7)).acknowledged(1);
        for (known, forgotten, expected) in [(&[2][..], true, true), (&[2], false, false), (&[], true, false)] {
            let set = self::set(known, &[]);
            let shown = ReadResult { key: &twice.key, set: &set, strict: true, before: 1 };
            let read = twice.oracle.check_read(Time::ZERO, shown, |_| forgotten);
            assert_eq!(read.is_none(), expected, "acknowledged under one dot, and live under another: {known:?}");
        }
    }
}
