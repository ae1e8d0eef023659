//! The fault budget for data loss. The simulator never injects more faults than the protocol claims to tolerate, or its
//! findings would prove nothing. Of the stores that acknowledged a write, directly or through a fallback, at most W-1
//! may lose it before all its owners have it.
//!
//! Only this module decides that, and it does so from the acknowledgements that clients received. It does not look at
//! what the stores hold, since that could mask their bugs. The one exception is a write that is on the disks of all its
//! owners: it is fully replicated, so its budget is reset.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use quorate_core::causality::Dot;
use quorate_core::config::Replication;
use quorate_core::id::{Key, Token};
use quorate_core::sorted::{SortedMap, SortedSet};
use quorate_core::time::Time;

use crate::world::HostIndex;

/// An acknowledged write.
#[derive(Clone, Debug)]
struct AcknowledgedWrite {
    dot: Dot,
    /// The stores that acknowledged it, or will get it from a fallback that did.
    stores: SortedSet<HostIndex>,
    /// The stores that have lost it since.
    lost: SortedSet<HostIndex>,
    /// The number of stores that may lose it.
    tolerated: usize,
    is_strict: bool,
}

impl AcknowledgedWrite {
    /// Returns true if a store other than this one has the write. In a cluster with one owner, writes have one replica.
    fn is_elsewhere(&self, store: HostIndex) -> bool {
        self.stores.iter().any(|other| *other != store && !self.lost.contains(other))
    }
}

/// A write that is still in flight. A store that loses data meanwhile may already have acknowledged it.
#[derive(Clone, Debug)]
struct Open {
    key: Key,
    lost: SortedSet<HostIndex>,
    tolerated: usize,
}

/// The loss budget of every write.
#[derive(Clone, Debug)]
pub(crate) struct Losses {
    /// W-1. During a change of the replication, the least of all layouts involved.
    each_write: usize,
    /// The maximum number of stores that may lack data at the same time. Each must recover it from others that have it.
    at_once: usize,
    /// Set during a change of the replication: true while no store has lacked data since it began.
    change: Option<bool>,
    promises: BTreeMap<Key, Vec<AcknowledgedWrite>>,
    open: SortedMap<Token, Open>,
    /// Stores that lost all data and have not been seen recovered since.
    pulling: SortedSet<HostIndex>,
    /// The time of each store's latest loss of one key, or of unknown keys for `None`.
    lost_at: BTreeMap<(HostIndex, Option<Key>), Time>,
    /// Rows that were corrupted and have not been seen repaired since.
    corrupt: BTreeSet<(HostIndex, Key)>,
}

/// The extent of a data loss.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// One key.
    Key(Key),
    /// Unknown data: any durable write may be affected, for a while.
    Some,
    /// All data, which the store must pull again.
    Store,
}

impl Losses {
    pub(crate) fn new(replication: Replication) -> Self {
        let (r, w) = (usize::from(replication.r.get()), usize::from(replication.w.get()));
        // A store pulls from enough others to intersect every earlier quorum. With too few intact stores, two
        // recovering stores would wait for each other.
        let at_once = (w - 1).min((r.min(w) - 1).max(1));
        Self {
            each_write: w - 1,
            at_once,
            change: None,
            promises: BTreeMap::new(),
            open: SortedMap::new(),
            pulling: SortedSet::new(),
            lost_at: BTreeMap::new(),
            corrupt: BTreeSet::new(),
        }
    }

    /// Lowers the budget to what both the old and the new replication tolerate.
    pub(super) fn begin_change(&mut self, replication: Replication) {
        let Self { each_write, at_once, .. } = Self::new(replication);
        (self.each_write, self.at_once) = (self.each_write.min(each_write), self.at_once.min(at_once));
        self.change.get_or_insert(self.pulling.is_empty() && self.corrupt.is_empty());
        let promised = self.promises.values_mut().flatten().map(|promise| &mut promise.tolerated);
        for tolerated in promised.chain(self.open.values_mut().map(|open| &mut open.tolerated)) {
            *tolerated = each_write.min(*tolerated);
        }
    }

    /// Adopts the budget of the new replication, also for earlier strict writes: the change has copied them to a write
    /// quorum of their stores' `heirs`. A store that lost data meanwhile may have been counted in that quorum.
    pub(super) fn complete_change(
        &mut self,
        replication: Replication,
        heirs: impl Fn(&Key, HostIndex) -> Vec<HostIndex>,
    ) {
        let Some(was_intact) = self.change.take() else { return };
        Self { each_write: self.each_write, at_once: self.at_once, .. } = Self::new(replication);
        for (key, promises) in self.promises.iter_mut().filter(|_| was_intact) {
            for promise in promises.iter_mut().filter(|promise| promise.is_strict && promise.lost.is_empty()) {
                promise.stores = promise.stores.iter().flat_map(|store| heirs(key, *store)).collect();
                promise.tolerated = self.each_write;
            }
        }
    }

    /// Records that a client has sent a write. With a `w` below the cluster's W, it tolerates fewer losses.
    pub(crate) fn begin(&mut self, token: Token, key: Key, w: Option<u8>) {
        let tolerated = match w {
            Some(w) => self.each_write.min(usize::from(w.saturating_sub(1))),
            None => self.each_write,
        };
        self.open.insert(token, Open { key, lost: SortedSet::new(), tolerated });
    }

    /// Records that a write got no response, or one that guarantees nothing.
    pub(crate) fn give_up(&mut self, token: Token) {
        self.open.remove(&token);
    }

    /// Records that a write was acknowledged because these stores have it or are about to. From now on, protecting it
    /// also protects the writes that it superseded.
    pub(crate) fn promise(
        &mut self,
        token: Token,
        (dot, is_strict): (Dot, bool),
        stores: SortedSet<HostIndex>,
        replaced: impl Fn(Dot) -> bool,
    ) {
        let Some(open) = self.open.remove(&token) else { return };
        let lost = stores.iter().copied().filter(|store| open.lost.contains(store)).collect();
        let promises = self.promises.entry(open.key).or_default();
        promises.retain(|promise| promise.dot != dot && !replaced(promise.dot));
        promises.push(AcknowledgedWrite { dot, stores, lost, tolerated: open.tolerated, is_strict });
    }

    /// Records that a store has dropped one key, or all keys, because its `heirs` have the data. They take over
    /// its responsibility, except for a sloppy write that it has lost: its pull may have preceded the hinted handoff.
    pub(super) fn hand_over(&mut self, store: HostIndex, key: Option<&Key>, heirs: impl Fn(&Key) -> Vec<HostIndex>) {
        let promises = self.promises.iter_mut().filter(|(of, _)| key.is_none_or(|key| key == *of));
        for (key, promises) in promises {
            let held = promises.iter_mut().filter(|promise| promise.stores.contains(&store));
            for promise in held.filter(|promise| promise.is_strict || !promise.lost.contains(&store)) {
                promise.stores.remove(&store);
                promise.lost.remove(&store);
                promise.stores.extend(heirs(key));
            }
        }
    }

    /// Returns true if more stores lack a write than the protocol claims to tolerate. Stores for which `is_without`
    /// holds count as lacking it.
    pub(crate) fn is_beyond(&self, key: &Key, dot: Dot, is_without: impl Fn(HostIndex) -> bool) -> bool {
        let promise = self.promises.get(key).and_then(|promises| promises.iter().find(|promise| promise.dot == dot));
        promise.is_some_and(|promise| {
            let without = promise.stores.iter().filter(|store| promise.lost.contains(*store) || is_without(**store));
            // In a region with few nodes, the write quorum is smaller than W.
            without.count() > promise.tolerated.min(promise.stores.len().saturating_sub(1))
        })
    }

    /// Drops the writes that the oracle no longer tracks.
    pub(super) fn prune(&mut self, is_tracked: impl Fn(&Key, Dot) -> bool) {
        self.promises.retain(|key, promises| {
            promises.retain(|promise| is_tracked(key, promise.dot));
            !promises.is_empty()
        });
    }

    /// Yields the acknowledged writes that nothing has replaced.
    pub(super) fn promised(&self) -> impl Iterator<Item = (&Key, Dot)> {
        self.promises.iter().flat_map(|(key, promises)| promises.iter().map(move |promise| (key, promise.dot)))
    }

    /// Records the time of a loss that [`Self::lose`] has allowed.
    pub(crate) fn note_loss(&mut self, store: HostIndex, scope: &Scope, now: Time) {
        let key = match scope {
            Scope::Key(key) => Some(key.clone()),
            Scope::Some | Scope::Store => None,
        };
        self.lost_at.insert((store, key), now);
    }

    /// Returns true if a store may have lost its replica of a key at or after a time.
    pub(super) fn has_lost_since(&self, store: HostIndex, key: &Key, since: Time) -> bool {
        [None, Some(key.clone())].into_iter().any(|key| self.lost_at.get(&(store, key)) >= Some(&since))
    }

    /// Returns true if no store has lost anything during the run.
    pub(super) fn is_nothing_lost(&self) -> bool {
        self.lost_at.is_empty()
    }

    /// Returns true if a write is in flight.
    pub(crate) fn is_awaited(&self) -> bool {
        !self.open.is_empty()
    }

    /// Returns the stores that lost all data and have not been seen recovered since.
    pub(crate) fn pulling(&self) -> impl Iterator<Item = HostIndex> {
        self.pulling.iter().copied()
    }

    /// Records that a store has recovered from losing all its data.
    pub(crate) fn is_whole(&mut self, store: HostIndex) {
        self.pulling.remove(&store);
    }

    /// Forgets the corrupted rows that have been repaired.
    pub(crate) fn retain_corrupt(&mut self, is_corrupt: impl Fn(HostIndex, &Key) -> bool) {
        self.corrupt.retain(|(store, key)| is_corrupt(*store, key));
    }

    /// Returns the stores that are missing data within `scope`.
    fn incomplete(&self, scope: &Scope) -> SortedSet<HostIndex> {
        let touches = |key: &Key| !matches!(scope, Scope::Key(only) if only != key);
        let corrupt = self.corrupt.iter().filter(|(_, key)| touches(key)).map(|(store, _)| *store);
        corrupt.chain(self.pulling.iter().copied()).collect()
    }

    /// Returns true if a store may lose the data in `scope`, and if so records the loss. `owners` returns the owners of
    /// a key if all of them have the write, or one that superseded it, on disk.
    pub(crate) fn lose(
        &mut self,
        store: HostIndex,
        scope: &Scope,
        owners: impl Fn(&Key, Dot) -> Option<SortedSet<HostIndex>>,
    ) -> bool {
        let touches = |key: &Key| !matches!(scope, Scope::Key(only) if only != key);
        let others_incomplete = self.incomplete(scope).into_iter().filter(|other| *other != store).count();
        if *scope != Scope::Some && others_incomplete >= self.at_once {
            return false;
        }
        let may =
            |lost: &SortedSet<HostIndex>, tolerated| lost.len() + usize::from(!lost.contains(&store)) <= tolerated;
        if self.open.values().any(|open| touches(&open.key) && !may(&open.lost, open.tolerated)) {
            return false;
        }
        for (key, promises) in self.promises.iter_mut().filter(|(key, _)| touches(key)) {
            for promise in promises {
                let may_go =
                    |promise: &AcknowledgedWrite| may(&promise.lost, promise.tolerated) && promise.is_elsewhere(store);
                if promise.stores.contains(&store)
                    && !may_go(promise)
                    && let Some(owners) = owners(key, promise.dot)
                {
                    (promise.stores, promise.lost, promise.tolerated) = (owners, SortedSet::new(), self.each_write);
                }
                if promise.stores.contains(&store) && !may_go(promise) {
                    return false;
                }
            }
        }
        for open in self.open.values_mut().filter(|open| touches(&open.key)) {
            open.lost.insert(store);
        }
        for (_, promises) in self.promises.iter_mut().filter(|(key, _)| touches(key)) {
            let broken = promises.iter_mut().filter(|promise| promise.stores.contains(&store));
            broken.for_each(|promise| _ = promise.lost.insert(store));
        }
        self.change = self.change.map(|_| false);
        match scope {
            Scope::Key(key) => _ = self.corrupt.insert((store, key.clone())),
            Scope::Some => {}
            Scope::Store => _ = self.pulling.insert(store),
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixtures::{cart, dot};

    const A: HostIndex = 0;
    const B: HostIndex = 1;
    const C: HostIndex = 2;

    /// Returns the budget after these stores have acknowledged one write, with the given N, R and W.
    fn promised(n: u8, r: u8, w: u8, stores: &[HostIndex]) -> Losses {
        let mut losses = Losses::new(Replication::new(n, r, w).expect("valid quorums"));
        losses.begin(Token(1), cart(), None);
        losses.promise(Token(1), (dot(1), true), stores.iter().copied().collect(), |_| false);
        losses
    }

    const NOT_EVERYWHERE: fn(&Key, Dot) -> Option<SortedSet<HostIndex>> = |_, _| None;

    #[test]
    fn at_most_w_minus_one_stores_lose_a_write() {
        for (n, r, w, stores, allowed) in [
            (3, 2, 2, &[A, B][..], &[true, false][..]),
            (3, 2, 2, &[A, B, C], &[true, false, false]),
            (3, 2, 2, &[A], &[false]),
            (3, 3, 1, &[A], &[false]),
            (5, 3, 3, &[A, B, C], &[true, true, false]),
        ] {
            let mut losses = promised(n, r, w, stores);
            let given: Vec<bool> =
                [A, B, C].into_iter().map(|store| losses.lose(store, &Scope::Key(cart()), NOT_EVERYWHERE)).collect();
            assert_eq!(given[..stores.len()], *allowed, "{n}, {r}, {w}, {stores:?}");
            let other = Scope::Key(Key::new("other").expect("a valid key"));
            let spared = losses.lose(A, &other, NOT_EVERYWHERE);
            assert_eq!(spared, w > 1, "another key has no acknowledged write, but may have only one replica");
        }
    }

    #[test]
    fn a_fully_replicated_write_resets_its_budget() {
        let mut losses = promised(3, 2, 2, &[A, B]);
        assert!(losses.lose(A, &Scope::Some, NOT_EVERYWHERE));
        assert!(!losses.is_beyond(&cart(), dot(1), |store| store == A) && losses.is_beyond(&cart(), dot(1), |_| true));
        assert!(!losses.lose(B, &Scope::Some, NOT_EVERYWHERE));
        assert!(losses.lose(B, &Scope::Some, |_, _| Some([A, B, C].into())));
        assert!(!losses.lose(C, &Scope::Some, NOT_EVERYWHERE), "it has been lost once since");
    }

    #[test]
    fn a_store_does_not_hand_over_a_sloppy_write_that_it_has_lost() {
        for (is_strict, was_lost, may_lose) in [(true, true, true), (false, false, true), (false, true, false)] {
            let mut losses = Losses::new(Replication::default());
            losses.begin(Token(1), cart(), None);
            losses.promise(Token(1), (dot(1), is_strict), [A, B].into(), |_| false);
            assert!(!was_lost || losses.lose(A, &Scope::Some, NOT_EVERYWHERE));
            losses.hand_over(A, Some(&cart()), |_| [B, C].into());
            assert_eq!(losses.lose(B, &Scope::Some, NOT_EVERYWHERE), may_lose, "strict {is_strict}, lost {was_lost}");
        }
    }

    #[test]
    fn a_change_of_the_replication_spreads_a_write_only_to_the_heirs_of_its_stores() {
        for (heirs, may_lose) in [(&[A][..], false), (&[A, B, C], true)] {
            let mut losses = promised(3, 2, 2, &[A]);
            let replication = Replication::new(3, 1, 3).expect("valid quorums");
            losses.begin_change(replication);
            losses.complete_change(replication, |_, _| heirs.to_vec());
            assert_eq!(losses.lose(A, &Scope::Store, NOT_EVERYWHERE), may_lose, "{heirs:?}");
        }
    }

    #[test]
    fn losses_during_an_in_flight_write_count() {
        let mut losses = Losses::new(Replication::default());
        losses.begin(Token(1), cart(), None);
        assert!(losses.lose(A, &Scope::Some, NOT_EVERYWHERE));
        assert!(!losses.lose(B, &Scope::Some, NOT_EVERYWHERE), "both may have acknowledged it already");
        losses.promise(Token(1), (dot(1), true), [A, B].into(), |_| false);
        assert!(!losses.lose(B, &Scope::Some, NOT_EVERYWHERE));
    }

    #[test]
    fn a_write_with_one_vote_tolerates_no_loss() {
        let mut losses = Losses::new(Replication::default());
        losses.begin(Token(1), cart(), Some(1));
        assert!(!losses.lose(A, &Scope::Some, NOT_EVERYWHERE));
    }

    #[test]
    fn a_loss_affects_only_earlier_writes_of_its_keys_on_its_store() {
        let mut losses = Losses::new(Replication::default());
        let other = Key::new("other").expect("a valid key");
        losses.note_loss(A, &Scope::Key(cart()), Time(5));
        losses.note_loss(B, &Scope::Store, Time(5));
        for (store, key, written_at, is_affected) in [
            (A, &cart(), 4, true),
            (A, &cart(), 6, false),
            (A, &other, 4, false),
            (B, &other, 4, true),
            (C, &other, 4, false),
        ] {
            assert_eq!(
                losses.has_lost_since(store, key, Time(written_at)),
                is_affected,
                "{store}, {key}, {written_at}"
            );
        }
    }

    #[test]
    fn a_superseded_write_is_protected_through_its_successor() {
        let mut losses = promised(3, 2, 2, &[A, B]);
        assert!(losses.lose(A, &Scope::Some, NOT_EVERYWHERE));
        losses.begin(Token(2), cart(), None);
        losses.promise(Token(2), (dot(2), true), [B, C].into(), |replaced| replaced == dot(1));
        assert!(losses.lose(B, &Scope::Some, NOT_EVERYWHERE));
        assert!(!losses.lose(C, &Scope::Some, NOT_EVERYWHERE));
    }

    #[test]
    fn recovering_stores_need_intact_ones() {
        let mut losses = Losses::new(Replication::default());
        assert!(losses.lose(A, &Scope::Store, NOT_EVERYWHERE));
        assert!(!losses.lose(B, &Scope::Store, NOT_EVERYWHERE));
        losses.is_whole(A);
        assert!(losses.lose(B, &Scope::Store, NOT_EVERYWHERE));
        assert_eq!(losses.pulling().collect::<Vec<_>>(), [B]);
    }

    #[test]
    fn a_corrupt_row_stays_intact_elsewhere() {
        let mut losses = Losses::new(Replication::default());
        assert!(losses.lose(A, &Scope::Key(cart()), NOT_EVERYWHERE));
        for scope in [Scope::Key(cart()), Scope::Store] {
            assert!(!losses.lose(B, &scope, NOT_EVERYWHERE));
        }
        losses.retain_corrupt(|_, _| false);
        assert!(losses.lose(B, &Scope::Store, NOT_EVERYWHERE));
    }
}
