//! The true history of one key: its writes, their causal order, and the acknowledgements.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::causality::{Dot, Timestamp, VersionVector};
use quorate_core::id::{ActorId, RequestKey};
use quorate_core::layout::RegionId;
use quorate_core::sorted::SortedMap;
use quorate_core::time::{Time, WallTime};

/// A write may be pruned this long after a superseding write was acknowledged. No request runs that long.
pub(super) const PRUNED_AFTER: Duration = Duration::from_secs(10);
/// The number of acknowledged writes per key that are tried as superseding writes when pruning.
const PRUNED_BY: usize = 32;
/// A duplicate is checked only if it gets its dot within this time: no swarm collects tombstones or idempotency keys
/// sooner.
const DUPLICATE_WITHIN: Duration = Duration::from_secs(15);

/// A write that got its dot.
#[derive(Clone, Debug)]
pub(super) struct Minted {
    /// A sequence number over all keys. A write's causal past has lower numbers.
    pub(super) number: u64,
    pub(super) replaces: VersionVector,
    /// What a proposed write replaces in the end, and the sequence number at that time. An owner that accepted the
    /// proposal may still hold it without that.
    pub(super) widened: Option<(u64, VersionVector)>,
    /// Its idempotency key. A retried write may have several dots, of which one is kept.
    pub(super) request: Option<RequestKey>,
    /// True for a delete, if that is known without an acknowledgement.
    pub(super) deletes: Option<bool>,
    pub(super) at: Time,
    /// Its timestamp and its value's expiry time, once a node has revealed them.
    pub(super) timestamp: Option<Timestamp>,
    pub(super) deadline: Option<WallTime>,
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
    /// Its `w`, if its client asked for a strict quorum of at least the cluster's W.
    pub(super) strict_w: Option<u8>,
    /// The region of its quorum; `None` for all.
    pub(super) region: Option<RegionId>,
    /// The sequence number of the acknowledgement. A read must see the writes acknowledged before it began.
    pub(super) order: u64,
    pub(super) at: Time,
}

impl Acknowledged {
    /// Returns true if a strict read in a region, or in all for `None`, must see it.
    pub(super) fn binds(&self, reader: Option<RegionId>) -> bool {
        self.strict && do_quorums_meet(self.region, reader)
    }
}

/// Returns true if two quorums have a region in common. `None` stands for all.
pub(crate) fn do_quorums_meet(one: Option<RegionId>, other: Option<RegionId>) -> bool {
    one.zip(other).is_none_or(|(one, other)| one == other)
}

/// The history of one key.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// True if the key has had a change, so that a response no longer shows its versions. `crdt` checks it instead.
    pub(super) is_exempt: bool,
    /// The writes. Clones of a simulation share them.
    pub(super) minted: BTreeMap<Dot, Arc<Minted>>,
    pub(super) acknowledged: Vec<Acknowledged>,
    /// True if any node has garbage-collected one of its tombstones.
    pub(super) collected: bool,
    /// Values that had expired by this time may have been collected with it.
    pub(super) collected_upto: WallTime,
    /// For each actor, the highest counter of a pruned write. All pruned writes had been superseded.
    pub(super) settled: SortedMap<ActorId, u64>,
}

impl History {
    /// Returns true if `dot` was superseded by `of`.
    pub(super) fn is_past(&self, dot: Dot, of: Dot) -> bool {
        let widened = self.minted.get(&of).and_then(|newer| newer.widened.as_ref());
        self.is_past_from_start(dot, of)
            || widened.is_some_and(|(number, replaces)| self.is_before(dot, *number) && replaces.covers(dot))
    }

    /// Returns true if `dot` is superseded in every set that has `of`.
    pub(super) fn is_past_from_start(&self, dot: Dot, of: Dot) -> bool {
        self.minted.get(&of).is_some_and(|newer| self.is_before(dot, newer.number) && newer.replaces.covers(dot))
    }

    fn is_before(&self, dot: Dot, number: u64) -> bool {
        self.minted.get(&dot).map_or_else(|| self.is_settled(dot), |older| older.number < number)
    }

    /// Returns true if the write was superseded and has been pruned.
    pub(super) fn is_settled(&self, dot: Dot) -> bool {
        self.settled.get(&dot.actor).is_some_and(|upto| dot.counter <= *upto) && !self.minted.contains_key(&dot)
    }

    /// Prunes writes that were superseded long ago. Anything that a response must show of them, it must also show of
    /// the superseding write, which is retained.
    pub(super) fn settle(&mut self, now: Time) -> usize {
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
    pub(super) fn dots_of(&self, dot: Dot) -> impl Iterator<Item = Dot> {
        let named = self.minted.get(&dot).filter(|minted| minted.request.is_some());
        let same = move |other: &Minted| {
            named.is_some_and(|minted| minted.request == other.request && minted.replaces == other.replaces)
        };
        core::iter::once(dot).chain(self.minted.iter().filter(move |(_, other)| same(other)).map(|(other, _)| *other))
    }

    /// Returns the dots under which the stores may keep a write. They keep the greatest, with that attempt's expiry time.
    pub(super) fn surviving_dots(&self, dot: Dot) -> impl Iterator<Item = Dot> {
        self.dots_of(dot).filter(move |other| *other >= dot)
    }

    /// Returns the roots and their transitive causal past.
    pub(super) fn reaches(&self, roots: impl Iterator<Item = Dot>) -> BTreeSet<Dot> {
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
    pub(super) fn duplicates_of(&self, dot: Dot) -> impl Iterator<Item = Dot> {
        let request = self.minted.get(&dot).and_then(|minted| minted.request);
        let all = request.into_iter().flat_map(|_| &self.minted);
        all.filter(move |(other, minted)| minted.request == request && **other != dot).map(|(other, _)| *other)
    }

    /// Returns the acknowledged writes that are neither live, nor superseded by a live version or a collected delete.
    pub(super) fn lost(&self, live: &[Dot], deletes: impl Fn(Dot) -> bool) -> Vec<&Acknowledged> {
        let forgotten = self.minted.keys().filter(|dot| self.collected && deletes(**dot));
        let reached = self.reaches(live.iter().chain(forgotten).copied());
        self.acknowledged.iter().filter(|write| !self.dots_of(write.dot).any(|dot| reached.contains(&dot))).collect()
    }

    /// Returns true if a store or an acknowledgement has shown whether a write is a delete.
    pub(super) fn is_revealed(&self, dot: Dot) -> bool {
        self.minted[&dot].deletes.is_some() || self.acknowledged.iter().any(|write| write.dot == dot)
    }

    /// Returns the acknowledged delete that a live duplicate has undone, and whether the stores had to recognise the
    /// duplicate: it came soon, no other value was written to the key, and it has either seen the delete or replaced the
    /// same versions as the first attempt.
    pub(super) fn undone_by(&self, dot: Dot) -> Option<(Dot, bool)> {
        let late = self.minted.get(&dot).filter(|late| late.deletes != Some(true))?;
        let is_alone =
            self.minted.values().all(|minted| minted.request == late.request || minted.deletes == Some(true));
        let undone = self.duplicates_of(dot).filter_map(|first| {
            let delete =
                self.acknowledged.iter().find(|write| write.value.is_none() && self.is_past(first, write.dot))?;
            let is_soon = self.minted[&first].at + DUPLICATE_WITHIN >= late.at;
            let is_same_write = self.is_past(delete.dot, dot) || self.minted[&first].replaces == late.replaces;
            Some((delete.dot, is_alone && is_soon && is_same_write))
        });
        undone.max_by_key(|(_, is_recognisable)| *is_recognisable)
    }

    /// Returns true if a write may be garbage-collected once every owner has seen it: it is a delete, has expired, or was
    /// superseded under any of its dots.
    pub(super) fn may_be_forgotten(&self, dot: Dot) -> bool {
        if self.is_settled(dot) {
            return true;
        }
        let was_replaced = |dot: Dot| self.minted.keys().any(|newer| self.is_past(dot, *newer));
        self.is_deletion(dot)
            || self.surviving_dots(dot).any(|kept| self.has_expired(kept))
            || self.dots_of(dot).any(was_replaced)
    }

    /// Returns true if the value may have been garbage-collected because it had expired.
    fn has_expired(&self, dot: Dot) -> bool {
        let deadline = self.minted.get(&dot).and_then(|minted| minted.deadline);
        self.collected && deadline.is_some_and(|deadline| deadline <= self.collected_upto)
    }

    /// Returns the acknowledged values that have an expiry time.
    pub(super) fn expiring(&self) -> impl Iterator<Item = (&Acknowledged, &Minted, WallTime)> {
        self.acknowledged.iter().filter_map(|write| {
            let minted: &Minted = self.minted.get(&write.dot)?;
            Some((write, minted, minted.deadline?))
        })
    }

    /// Returns true if a write has not been superseded and has no other dot.
    pub(super) fn stands_alone(&self, dot: Dot) -> bool {
        let is_replaced = self.minted.keys().any(|newer| self.is_past(dot, *newer));
        !is_replaced && self.dots_of(dot).all(|name| name == dot)
    }

    /// Returns true if a write may have been a delete. For an unacknowledged write that may be unknown.
    pub(super) fn may_be_deletion(&self, dot: Dot) -> bool {
        if self.has_expired(dot) {
            return true;
        }
        if let Some(deletes) = self.minted.get(&dot).and_then(|minted| minted.deletes) {
            return deletes;
        }
        self.acknowledged.iter().find(|write| write.dot == dot).is_none_or(|write| write.value.is_none())
    }

    pub(super) fn is_deletion(&self, dot: Dot) -> bool {
        self.acknowledged.iter().any(|write| write.dot == dot && write.value.is_none())
    }
}
