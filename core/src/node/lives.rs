//! Lives of other nodes' stores, as this node remembers them, and the verdict on a store that asks if it is still the
//! same. It sends nothing.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::id::ActorId;
use crate::message::LifeVerdict;

/// Most actors remembered for one node.
const ACTORS_REMEMBERED: usize = 8;

/// One life of a store, as another member remembers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Remembered {
    pub(super) actor: ActorId,
    pub(super) boot: u64,
    /// The process; `None` if another member only told about it.
    pub(super) nonce: Option<u64>,
    pub(super) tick: u64,
}

/// The remembered lives of one node: one for each actor, the latest actor last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lives(pub(super) Vec<Remembered>);

impl Lives {
    fn newest_boot(&self) -> Option<u64> {
        self.0.iter().map(|life| life.boot).max()
    }

    pub(super) fn knows(&self, actor: ActorId) -> bool {
        self.0.iter().any(|life| life.actor == actor)
    }

    /// True if the store itself has told this node of its life.
    pub(super) fn is_confirmed(&self, actor: ActorId) -> bool {
        self.0.iter().any(|life| life.actor == actor && life.nonce.is_some())
    }

    /// True if the actor is known by [`Self::note_order`] alone.
    pub(super) fn lacks_boot(&self, actor: ActorId) -> bool {
        self.0.iter().any(|life| life.actor == actor && life.boot == 0)
    }

    pub(super) fn forget(&mut self, actor: ActorId) {
        self.0.retain(|life| life.actor != actor);
    }

    /// Takes over the actor and boot of a member record. True if they were new.
    pub(super) fn hear(&mut self, actor: ActorId, boot: u64) -> bool {
        match self.0.iter_mut().find(|life| life.actor == actor) {
            Some(life) if boot > life.boot => {
                (life.boot, life.nonce) = (boot, None);
                true
            }
            Some(_) => false,
            None => {
                self.push(Remembered { actor, boot, nonce: None, tick: 0 });
                true
            }
        }
    }

    /// Notes that the node had one store before another. True if that was new.
    pub(super) fn note_order(&mut self, old: ActorId, new: ActorId) -> bool {
        let has_room = !self.knows(old) && self.0.len() < ACTORS_REMEMBERED;
        if has_room {
            self.0.insert(0, Remembered { actor: old, boot: 0, nonce: None, tick: 0 });
        }
        self.hear(new, 0) || has_room
    }

    /// True if the node is known to have had this store before the other one.
    pub(super) fn is_before(&self, store: ActorId, other: ActorId) -> bool {
        let place = |actor| self.0.iter().position(|life| life.actor == actor);
        place(store).zip(place(other)).is_some_and(|(store, other)| store < other)
    }

    /// Judges the life of a store that asks. If it is confirmed, its boot and tick are remembered.
    pub(super) fn judge(&mut self, asked: Remembered) -> LifeVerdict {
        let newest = self.newest_boot();
        let stale = LifeVerdict::Stale { boot: newest.unwrap_or(0) };
        let Some(place) = self.0.iter().position(|life| life.actor == asked.actor) else {
            // An unknown actor is new: its store has just begun, or was told to take one with the next boot. With an
            // older boot, it is an actor that this node has forgotten.
            if asked.boot > 1 && newest.is_some_and(|newest| asked.boot <= newest) {
                return stale;
            }
            self.push(asked);
            return LifeVerdict::Confirmed;
        };
        if place + 1 < self.0.len() {
            // The node has had another store, or another actor, since.
            return stale;
        }
        let life = &mut self.0[place];
        if life.boot == asked.boot && life.nonce == asked.nonce {
            life.tick = life.tick.max(asked.tick);
            return LifeVerdict::Confirmed;
        }
        let seen_twice = life.boot == asked.boot && life.nonce.is_some();
        if asked.boot < life.boot || seen_twice || asked.tick < life.tick {
            return stale;
        }
        *life = asked;
        LifeVerdict::Confirmed
    }

    fn push(&mut self, life: Remembered) {
        if self.0.len() == ACTORS_REMEMBERED {
            // The life with the greatest boot is kept, because it shows which ones are old.
            let newest = self.newest_boot();
            let oldest = self.0.iter().position(|life| Some(life.boot) < newest);
            self.0.remove(oldest.unwrap_or(0));
        }
        self.0.push(life);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn life(actor: u128, boot: u64, nonce: u64, tick: u64) -> Remembered {
        Remembered { actor: ActorId(actor), boot, nonce: Some(nonce), tick }
    }

    /// For each case: the remembered lives, the life that asks, and for an old copy the boot above which its new actor
    /// must begin.
    #[test]
    fn an_old_copy_and_a_clone_are_found_and_a_restart_is_not() {
        let past = |lives: &[Remembered]| Lives(lives.to_vec());
        let heard = |actor, boot, tick| Remembered { nonce: None, ..life(actor, boot, 0, tick) };
        for (name, lives, asked, stale) in [
            ("the first time", past(&[]), life(1, 5, 1, 3), None),
            ("asked again", past(&[life(1, 5, 1, 3)]), life(1, 5, 1, 3), None),
            ("a late message", past(&[life(1, 5, 1, 3)]), life(1, 5, 1, 2), None),
            ("a restart", past(&[life(1, 5, 1, 3)]), life(1, 6, 2, 3), None),
            ("a restart that had told nobody its last tick", past(&[life(1, 5, 1, 3)]), life(1, 6, 2, 4), None),
            ("a restart that gossip ran ahead of", past(&[heard(1, 6, 3)]), life(1, 6, 2, 3), None),
            ("an emptied store", past(&[life(1, 5, 1, 3)]), life(2, 1, 2, 0), None),
            ("a store that was told to take a new actor", past(&[life(1, 5, 1, 3)]), life(2, 6, 2, 1), None),
            ("a clone", past(&[life(1, 5, 1, 3)]), life(1, 5, 2, 3), Some(5)),
            ("a copy from an earlier boot", past(&[life(1, 5, 1, 3)]), life(1, 4, 2, 1), Some(5)),
            ("a copy from the last boot", past(&[life(1, 5, 1, 3)]), life(1, 6, 2, 2), Some(5)),
            ("such a copy after gossip", past(&[heard(1, 6, 3)]), life(1, 6, 2, 2), Some(6)),
            ("a copy from before a new actor", past(&[life(1, 5, 1, 3), life(2, 6, 2, 0)]), life(1, 7, 3, 3), Some(6)),
            (
                "a copy from before the store was emptied",
                past(&[life(1, 5, 1, 3), life(2, 1, 2, 0)]),
                life(1, 6, 3, 3),
                Some(5),
            ),
            ("a copy with a forgotten actor", past(&[life(2, 6, 2, 0)]), life(1, 3, 3, 0), Some(6)),
        ] {
            let mut lives = lives;
            let before = lives.clone();
            match stale {
                None => {
                    assert_eq!(lives.judge(asked), LifeVerdict::Confirmed, "{name}");
                    assert_eq!(lives.judge(asked), LifeVerdict::Confirmed, "{name}, asked again");
                    let other = Remembered { nonce: Some(77), ..asked };
                    assert!(matches!(lives.judge(other), LifeVerdict::Stale { .. }), "{name}, then a clone of it");
                }
                Some(boot) => {
                    assert_eq!(lives.judge(asked), LifeVerdict::Stale { boot }, "{name}");
                    assert_eq!(lives, before, "{name}: what is stale leaves nothing behind");
                }
            }
        }
    }

    #[test]
    fn the_order_of_stores_is_known_in_whatever_order_they_were_heard_of() {
        let (old, new, other) = (ActorId(1), ActorId(2), ActorId(3));
        for heard in [&[][..], &[old], &[new], &[old, new], &[new, other]] {
            let mut lives = Lives::default();
            heard.iter().for_each(|actor| _ = lives.hear(*actor, 1));
            lives.note_order(old, new);
            assert!(lives.is_before(old, new) && !lives.is_before(new, old), "{heard:?}");
            assert!(!lives.note_order(old, new), "{heard:?}");
            assert!(!lives.is_before(old, ActorId(9)));
        }
    }

    #[test]
    fn only_so_many_actors_are_remembered_and_the_newest_boot_is_among_them() {
        let mut lives = Lives::default();
        assert_eq!(lives.judge(life(1, 100, 1, 0)), LifeVerdict::Confirmed);
        for actor in 2..50 {
            assert_eq!(lives.judge(life(actor, 1, 1, 0)), LifeVerdict::Confirmed);
            assert!(lives.0.len() <= ACTORS_REMEMBERED);
        }
        assert_eq!(lives.judge(life(60, 99, 1, 0)), LifeVerdict::Stale { boot: 100 });
    }
}
