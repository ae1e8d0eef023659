//! Folding: keeps the context of each key short. Crashes and new actors add spans to it without end. Spans below the
//! floor of the slice are folded whenever the key is read, written or repaired. A key that stays long asks for a higher
//! floor.
//!
//! A node that is alone in its layout needs no agreement with others, so it raises its floor at once. It may be
//! restarted too often for a job that takes a while.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Context;
use crate::causality::{Floor, SiblingSet, VersionVector};
use crate::hash::{Position, Slice};
use crate::id::{ActorId, Key};
use crate::node::Picture;
use crate::shard::task::Task;
use crate::storage::Storage;

/// Most long keys whose ended actors are remembered.
const KEYS_MAX: usize = 1_024;
/// Most keys folded in one step; the others are folded when they are written.
const FOLDED_MAX: usize = 100;

/// Actors that long keys may forget once a floor is high enough. Without this list a key that is written all the time
/// would stay long, because some version of it always lies above the floor.
#[derive(Clone, Debug, Default)]
pub(super) struct LongKeys(BTreeMap<Key, Ended>);

/// Actors that had no live version of a key left at some time.
#[derive(Clone, Debug)]
struct Ended {
    /// The context of the key at that time. Once a floor lies above it, no owner shows any of those versions.
    below: Floor,
    actors: Vec<ActorId>,
}

impl LongKeys {
    /// Remembers the ended actors of a key. If the list is full, the next key in order is dropped; it is remembered
    /// again when it is written.
    fn remember(&mut self, key: &Key, ended: Ended) {
        if ended.actors.is_empty() {
            return;
        }
        if self.0.len() >= KEYS_MAX {
            let next = self.0.range(key..).next().or_else(|| self.0.first_key_value());
            let next = next.map(|(next, _)| next.clone());
            next.map(|next| self.0.remove(&next));
        }
        self.0.insert(key.clone(), ended);
    }
}

impl<S: Storage> Context<S> {
    /// Folds the context of a set. The set must include all that this store holds of the key: in any other set, a gap
    /// may be a version that it lacks.
    pub(in crate::shard) fn fold(&mut self, key: &Key, set: &mut SiblingSet) {
        if !set.has_grown() {
            return;
        }
        let at = Position::of(key);
        if let Some(floor) = self.floor_at(at) {
            set.fold(floor, self.start.actor, |actor| self.issues(actor));
        }
        if !set.is_long() || !self.may_collect(at.slice()) {
            return;
        }
        if self.decides_alone(at.slice()) {
            let mut floor = Floor::new();
            floor.raise_above(set.context());
            // This store goes on issuing dots, and needs them above the floor.
            floor.forget(self.start.actor);
            self.adopt_floor(at.slice(), &floor);
            set.fold(&floor, self.start.actor, |actor| self.issues(actor));
            set.forget(&set.ended(|actor| self.issues(actor)), &floor);
        } else {
            self.fold_among_others(key, set);
        }
    }

    /// Forgets actors that had ended before the floor was agreed on, or asks for a floor that lets them be forgotten.
    fn fold_among_others(&mut self, key: &Key, set: &mut SiblingSet) {
        let slice = Position::of(key).slice();
        let floor = self.floor(slice);
        let ended = &mut self.long_keys.0;
        if let Some(reached) = ended.get(key).filter(|ended| floor.descends(&ended.below)) {
            set.forget(&reached.actors, &reached.below);
            if !set.is_long() {
                // The other owners may still know those actors for a while and bring them back, so the entry is kept.
                return;
            }
            ended.remove(key);
        }
        let mut below = Floor::new();
        below.raise_above(set.context());
        if !ended.contains_key(key) {
            let actors = set.ended(|actor| self.issues(actor));
            self.long_keys.remember(key, Ended { below: below.clone(), actors });
        }
        self.later(Task::WantFloor { slice, floor: below });
    }

    /// Folds the keys that waited for the floor of a slice, because no request may ever read them.
    pub(in crate::shard) fn fold_waiting(&mut self, slice: Slice) {
        let floor = self.floor(slice);
        let is_reached =
            |(key, ended): &(&Key, &Ended)| Position::of(key).slice() == slice && floor.descends(&ended.below);
        let reached = self.long_keys.0.iter().filter(is_reached);
        let keys: Vec<Key> = reached.map(|(key, _)| key.clone()).take(FOLDED_MAX).collect();
        for key in keys {
            let Ok(before) = self.load(&key) else { continue };
            let mut set = before.clone();
            self.fold(&key, &mut set);
            if set != before {
                // If the disk refuses a key, it stays long until its next write.
                let _ = self.store(&key, &before, &set);
            }
        }
    }

    /// Folds the context that a writer of a key has sent.
    pub(in crate::shard) fn fold_context(&self, at: Position, set: &SiblingSet, context: &mut VersionVector) {
        if let Some(floor) = self.floor_at(at) {
            set.fold_context(context, floor, |actor| self.issues(actor));
        }
    }

    /// True if a replica lacks nothing of a merge except dots that may be forgotten. The caller has checked that both
    /// show the same versions.
    pub(in crate::shard) fn is_known_by(&self, at: Position, merged: &SiblingSet, set: &SiblingSet) -> bool {
        let is_known = |floor: &Floor| merged.is_known_by(set, floor, |actor| self.issues(actor));
        set.context().descends(merged.context()) || self.floor_at(at).is_some_and(is_known)
    }

    /// The floor of the slice; `None` if this store has not seen everything at that position.
    fn floor_at(&self, at: Position) -> Option<&Floor> {
        let marks = self.marks.get(at.slice()).filter(|_| self.has_seen_all(at));
        marks.map(|marks| &marks.floor)
    }

    /// True if a store of the layout issues dots as this actor.
    fn issues(&self, actor: ActorId) -> bool {
        let is_in_layout = |picture: &Arc<Picture>| picture.rings.layout().roles().any(|(_, role)| role.store == actor);
        actor == self.start.actor || self.picture.as_ref().is_some_and(is_in_layout)
    }

    /// True if this node is the only owner, is synced and keeps no hint, so that it can set the floor without asking
    /// other nodes.
    fn decides_alone(&self, slice: Slice) -> bool {
        let is_alone = self.picture.as_ref().is_some_and(|picture| picture.rings.layout().len() == 1);
        is_alone && self.may_collect(slice) && !self.hints.has_any_in(slice)
    }
}
