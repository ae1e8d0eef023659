//! Lost objects: this store's copy is damaged, and no other owner has a readable one. A read fails, because an error is
//! never an absence. A client's write replaces what is left, so that the key can be used again.
//!
//! The store may vote for the key afterwards. It lacks only writes that no owner can show any more.

use super::Context;
use crate::causality::SiblingSet;
use crate::hash::Position;
use crate::id::{Key, NodeId};
use crate::limits;
use crate::sorted::SortedSet;
use crate::storage::{Storage, StorageError};

impl<S: Storage> Context<S> {
    /// Returns the other owners of a key, under every layout that writes need.
    pub(in crate::shard) fn other_owners(&self, key: &Key) -> SortedSet<NodeId> {
        let Some(picture) = &self.picture else { return SortedSet::new() };
        let at = Position::of(key);
        let rings = picture.rings.writing(at.slice());
        let owners = rings.iter().flat_map(|active| active.ring.preference_list(at).primaries());
        owners.filter(|node| **node != picture.me).cloned().collect()
    }

    /// As [`Self::load`], for a client's write. Of a lost object it returns the versions that are left.
    ///
    /// # Errors
    /// [`StorageError`]: an error is never an absence.
    pub(in crate::shard) fn load_to_write(&mut self, key: &Key) -> Result<SiblingSet, StorageError> {
        let held = self.load(key);
        if !matches!(held, Err(StorageError::Corrupt(_))) {
            return held;
        }
        if !self.lost.contains_key(key) && self.other_owners(key).is_empty() {
            self.note_unreadable(key, SiblingSet::default());
        }
        let Some(left) = self.lost.get(key).cloned() else { return held };
        // Before the write gets its dot: the damaged row may have been the only one with some of this store's dots.
        self.note_lost(Position::of(key).slice(), &left);
        Ok(left)
    }

    /// Notes that no owner has a readable copy of a key, but for these versions.
    pub(in crate::shard) fn note_unreadable(&mut self, key: &Key, left: SiblingSet) {
        if self.lost.len() >= limits::HEALS_MAX && !self.lost.contains_key(key) {
            // It is found again when it is written.
            let other = self.lost.keys().next().cloned();
            other.into_iter().for_each(|other| _ = self.lost.remove(&other));
        }
        self.lost.insert(key.clone(), left);
    }

    /// Forgets which objects are lost: under another layout other owners may have them.
    pub(in crate::shard) fn forget_lost(&mut self) {
        self.lost.clear();
    }
}
