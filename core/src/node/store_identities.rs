//! The store identities of one node as another remembers them, and the check whether a reported identity is stale.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::id::ActorId;
use crate::message::IdentityVerdict;

/// The maximum number of actors remembered per node.
const ACTORS_REMEMBERED: usize = 8;

/// One store identity, as another member remembers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreIdentity {
    pub(super) actor: ActorId,
    pub(super) boot: u64,
    /// The process. `None` if the store has not reported this identity itself, or must do so again.
    pub(super) nonce: Option<u64>,
    pub(super) tick: u64,
}

/// The remembered store identities of one node: one per actor, the latest last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreIdentities(Vec<StoreIdentity>);

impl StoreIdentities {
    pub(super) fn actors(&self) -> impl Iterator<Item = ActorId> {
        self.0.iter().map(|identity| identity.actor)
    }

    pub(super) fn latest(&self) -> Option<&StoreIdentity> {
        self.0.last()
    }

    fn newest_boot(&self) -> Option<u64> {
        self.0.iter().map(|identity| identity.boot).max()
    }

    pub(super) fn knows(&self, actor: ActorId) -> bool {
        self.place(actor).is_some()
    }

    /// Returns whether the store itself has reported this actor to this node.
    pub(super) fn is_confirmed(&self, actor: ActorId) -> bool {
        self.0.iter().any(|identity| identity.actor == actor && identity.nonce.is_some())
    }

    /// Returns whether the actor is known only through [`Self::note_order`].
    pub(super) fn lacks_boot(&self, actor: ActorId) -> bool {
        self.0.iter().any(|identity| identity.actor == actor && identity.boot == 0)
    }

    pub(super) fn forget(&mut self, actor: ActorId) {
        self.0.retain(|identity| identity.actor != actor);
    }

    /// Records the actor and boot number of a member record. Returns true if they are new.
    pub(super) fn record(&mut self, actor: ActorId, boot: u64) -> bool {
        match self.0.iter_mut().find(|identity| identity.actor == actor) {
            Some(identity) if boot > identity.boot => {
                (identity.boot, identity.nonce) = (boot, None);
                true
            }
            Some(_) => false,
            None => {
                self.insert(self.0.len(), StoreIdentity { actor, boot, nonce: None, tick: 0 });
                true
            }
        }
    }

    /// Records that the store `old` preceded `new`. Returns true if that is new.
    ///
    /// Layouts and the member list overtake each other, so the actors that the list has delivered after `old` may be
    /// older or newer than `new`. They stay last, so that a running store is not called stale, but must report again
    /// before they count as newer ([`Self::may_precede`]).
    pub(super) fn note_order(&mut self, old: ActorId, new: ActorId) -> bool {
        let named = |actor| StoreIdentity { actor, boot: 0, nonce: None, tick: 0 };
        let inserts = !self.knows(old) && self.0.len() < ACTORS_REMEMBERED;
        if inserts {
            self.0.insert(0, named(old));
        }
        if self.knows(new) {
            return inserts;
        }
        let after_old = self.place(old).map_or(0, |place| place + 1);
        self.0[after_old..].iter_mut().for_each(|unordered| unordered.nonce = None);
        self.insert(after_old, named(new));
        true
    }

    /// Returns whether `store` precedes `other`, or might: `other` is known only from a layout, and `store` has not
    /// reported since.
    pub(super) fn may_precede(&self, store: ActorId, other: ActorId) -> bool {
        let is_before = self.place(store).zip(self.place(other)).is_some_and(|(store, other)| store < other);
        is_before || self.lacks_boot(other) && !self.is_confirmed(store)
    }

    fn place(&self, actor: ActorId) -> Option<usize> {
        self.0.iter().position(|identity| identity.actor == actor)
    }

    /// Checks a reported store identity. If it is confirmed, records its boot number and tick.
    pub(super) fn check(&mut self, reported: StoreIdentity) -> IdentityVerdict {
        let newest = self.newest_boot();
        let stale = IdentityVerdict::Stale { boot: newest.unwrap_or(0) };
        let Some(place) = self.place(reported.actor) else {
            // An unknown actor is new if its store was just created, or minted it with the next boot number. With an
            // older boot number, it is an actor that this node has forgotten.
            if reported.boot > 1 && newest.is_some_and(|newest| reported.boot <= newest) {
                return stale;
            }
            self.insert(self.0.len(), reported);
            return IdentityVerdict::Confirmed;
        };
        if place + 1 < self.0.len() {
            // The node has had another store or actor since.
            return stale;
        }
        let identity = &mut self.0[place];
        if identity.boot == reported.boot && identity.nonce == reported.nonce {
            identity.tick = identity.tick.max(reported.tick);
            return IdentityVerdict::Confirmed;
        }
        let seen_twice = identity.boot == reported.boot && identity.nonce.is_some();
        if reported.boot < identity.boot || seen_twice || reported.tick < identity.tick {
            return stale;
        }
        *identity = reported;
        IdentityVerdict::Confirmed
    }

    /// Inserts an identity, and forgets the oldest other one if there are too many.
    fn insert(&mut self, mut place: usize, identity: StoreIdentity) {
        if self.0.len() == ACTORS_REMEMBERED {
            // Keep the identity with the highest boot number, because it is needed to recognise stale ones.
            let newest = self.newest_boot();
            let oldest = self.0.iter().position(|identity| Some(identity.boot) < newest).unwrap_or(0);
            self.0.remove(oldest);
            place -= usize::from(oldest < place);
        }
        self.0.insert(place, identity);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(actor: u128, boot: u64, nonce: u64, tick: u64) -> StoreIdentity {
        StoreIdentity { actor: ActorId(actor), boot, nonce: Some(nonce), tick }
    }

    /// Each case has the remembered identities, the reported one and, for a stale copy, the boot number that its new
    /// actor must exceed.
    #[test]
    fn stale_copies_and_clones_are_detected_but_restarts_are_not() {
        let past = |known: &[StoreIdentity]| StoreIdentities(known.to_vec());
        let gossiped = |actor, boot, tick| StoreIdentity { nonce: None, ..identity(actor, boot, 0, tick) };
        let first = identity(1, 5, 1, 3);
        let (renewed, emptied) = (identity(2, 6, 2, 0), identity(2, 1, 2, 0));
        for (name, mut known, reported, stale) in [
            ("the first time", past(&[]), identity(1, 5, 1, 3), None),
            ("a retry", past(&[first]), identity(1, 5, 1, 3), None),
            ("a late message", past(&[first]), identity(1, 5, 1, 2), None),
            ("a restart", past(&[first]), identity(1, 6, 2, 3), None),
            ("a restart with an unreported last tick", past(&[first]), identity(1, 6, 2, 4), None),
            ("a restart that gossip ran ahead of", past(&[gossiped(1, 6, 3)]), identity(1, 6, 2, 3), None),
            ("an emptied store", past(&[first]), identity(2, 1, 2, 0), None),
            ("a store that had to take a new actor", past(&[first]), identity(2, 6, 2, 1), None),
            ("a clone", past(&[first]), identity(1, 5, 2, 3), Some(5)),
            ("a copy from an earlier boot", past(&[first]), identity(1, 4, 2, 1), Some(5)),
            ("a copy from the last boot", past(&[first]), identity(1, 6, 2, 2), Some(5)),
            ("such a copy after gossip", past(&[gossiped(1, 6, 3)]), identity(1, 6, 2, 2), Some(6)),
            ("a copy from before a new actor", past(&[first, renewed]), identity(1, 7, 3, 3), Some(6)),
            ("a copy from before the store was emptied", past(&[first, emptied]), identity(1, 6, 3, 3), Some(5)),
            ("a copy with a forgotten actor", past(&[renewed]), identity(1, 3, 3, 0), Some(6)),
        ] {
            let before = known.clone();
            match stale {
                None => {
                    assert_eq!(known.check(reported), IdentityVerdict::Confirmed, "{name}");
                    assert_eq!(known.check(reported), IdentityVerdict::Confirmed, "{name}, retried");
                    let other = StoreIdentity { nonce: Some(77), ..reported };
                    assert!(matches!(known.check(other), IdentityVerdict::Stale { .. }), "{name}, then a clone of it");
                }
                Some(boot) => {
                    assert_eq!(known.check(reported), IdentityVerdict::Stale { boot }, "{name}");
                    assert_eq!(known, before, "{name}: a stale identity is not recorded");
                }
            }
        }
    }

    #[test]
    fn the_order_of_stores_does_not_depend_on_the_order_of_updates() {
        let (old, new, other) = (ActorId(1), ActorId(2), ActorId(3));
        for reported in [&[][..], &[old], &[new], &[old, new], &[new, other]] {
            let mut known = StoreIdentities::default();
            reported.iter().for_each(|actor| _ = known.record(*actor, 1));
            known.note_order(old, new);
            assert!(known.may_precede(old, new) && known.place(old) < known.place(new), "{reported:?}");
            assert!(!known.note_order(old, new), "{reported:?}");
            assert!(!known.may_precede(old, ActorId(9)));
        }
    }

    /// Seed 5700004313 of `--strong`: the member list delivered the third actor before a layout named the second.
    #[test]
    fn an_actor_of_unknown_order_is_not_stale_and_counts_as_newer_once_it_reports() {
        let (first, named, listed) = (ActorId(1), ActorId(2), ActorId(3));
        let list: fn(&mut StoreIdentities) = |known| _ = known.record(ActorId(3), 1);
        let report: fn(&mut StoreIdentities) = |known| _ = known.check(identity(3, 1, 3, 0));
        let layout: fn(&mut StoreIdentities) = |known| _ = known.note_order(ActorId(1), ActorId(2));
        for (name, updates) in [
            ("the layout first", &[layout, list][..]),
            ("the member list first", &[list, layout]),
            ("a report before the layout", &[list, report, layout]),
        ] {
            for mut known in [StoreIdentities::default(), StoreIdentities(alloc::vec![identity(1, 1, 1, 0)])] {
                for update in updates {
                    update(&mut known);
                }
                assert!(known.may_precede(listed, named), "{name}: an old member record must not be readmitted");
                assert_eq!(known.check(identity(3, 1, 3, 1)), IdentityVerdict::Confirmed, "{name}");
                assert!(!known.may_precede(listed, named), "{name}: a running store must be readmitted");
                assert_eq!(known.check(identity(1, 2, 4, 0)), IdentityVerdict::Stale { boot: 1 }, "{name}");
                assert!(known.may_precede(first, named), "{name}");
            }
        }
    }

    #[test]
    fn remembered_actors_are_bounded_and_include_the_newest_boot() {
        let mut known = StoreIdentities::default();
        assert_eq!(known.check(identity(1, 100, 1, 0)), IdentityVerdict::Confirmed);
        for actor in 2..50 {
            assert_eq!(known.check(identity(actor, 1, 1, 0)), IdentityVerdict::Confirmed);
            assert!(known.0.len() <= ACTORS_REMEMBERED);
        }
        assert_eq!(known.check(identity(60, 99, 1, 0)), IdentityVerdict::Stale { boot: 100 });
        for (old, new) in [(49, 61), (70, 71)] {
            assert!(known.note_order(ActorId(old), ActorId(new)) && known.lacks_boot(ActorId(new)));
            assert_eq!(known.0.len(), ACTORS_REMEMBERED);
        }
    }
}
