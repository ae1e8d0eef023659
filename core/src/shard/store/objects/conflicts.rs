//! The keys with siblings in this store, and the report of a write that adds one. Coordinators cannot tell: in a race,
//! neither sees the other write. The list is in memory and only for display, so it starts empty and reads refill it.

use alloc::vec::Vec;

use crate::causality::SiblingSet;
use crate::config::Strategy;
use crate::event::EventKind;
use crate::hash::Position;
use crate::id::Key;
use crate::limits;
use crate::node::FromShard;
use crate::shard::store::Context;
use crate::shard::store::state::parts::ListedConflict;
use crate::storage::Storage;
use crate::time::{Time, WallTime};

/// A key of which a store holds several different plain values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The key.
    pub key: Key,
    /// The number of values that have not expired.
    pub siblings: usize,
    /// When the store last read or wrote the key.
    pub seen_at: Time,
}

impl<S: Storage> Context<S> {
    /// Returns the listed keys that still have siblings, in key order.
    pub(in crate::shard) fn conflicts(&self, now: Time) -> Vec<Conflict> {
        let wall = self.clocks.corrected(now);
        let current = |(key, listed): (&Key, &ListedConflict)| {
            let siblings = listed.expiries.iter().filter(|expiry| expiry.is_none_or(|at| at > wall)).count();
            (siblings > 1 && self.keeps_siblings(key)).then(|| Conflict {
                key: key.clone(),
                siblings,
                seen_at: listed.seen_at,
            })
        };
        self.objects.conflicts.iter().filter_map(current).collect()
    }

    /// Updates the list after a key was written, or removed if `set` is `None`.
    pub(super) fn list_written_conflict(&mut self, key: &Key, set: Option<&SiblingSet>) {
        let expiries = set.and_then(|set| self.sibling_expiries(key, set));
        let conflicts = &mut self.objects.conflicts;
        let Some(expiries) = expiries else {
            conflicts.remove(key);
            return;
        };
        conflicts.insert(key.clone(), ListedConflict { expiries, seen_at: self.effects.now });
        if conflicts.len() > limits::CONFLICTS_LISTED_MAX
            && let Some(oldest) = conflicts.iter().min_by_key(|(_, listed)| listed.seen_at).map(|(key, _)| key.clone())
        {
            conflicts.remove(&oldest);
        }
    }

    /// Updates the list after a key was read. A read displaces no other key.
    pub(super) fn list_read_conflict(&mut self, key: &Key, set: &SiblingSet) {
        if set.value_count() < 2 {
            return;
        }
        if let Some(listed) = self.objects.conflicts.get_mut(key) {
            listed.seen_at = self.effects.now;
        } else if self.objects.conflicts.len() < limits::CONFLICTS_LISTED_MAX {
            self.list_written_conflict(key, Some(set));
        }
    }

    /// Reports a merge that has added a value and left siblings. Only the key's first owner that is up does that, so
    /// the cluster counts it once.
    pub(super) fn report_conflict(&mut self, key: &Key, before: &SiblingSet, merged: &SiblingSet) {
        let siblings = self.sibling_count(merged);
        if siblings < 2 || !self.keeps_siblings(key) {
            return;
        }
        let at = Position::of(key);
        let routing = self.routing();
        let primaries = routing.rings.ring().preference_list(at).primaries();
        if primaries.iter().find(|owner| !routing.down.contains(*owner)) != Some(&self.start.node) {
            return;
        }
        let has_new_value =
            merged.live().any(|(dot, version)| version.value.value().is_some() && !before.contains(dot));
        // A key that a rebalancing brings with all its siblings is an old conflict.
        let is_pulled = before.is_empty() && !self.is_synced_under_newest(at.slice());
        if has_new_value && !is_pulled {
            let siblings = u32::try_from(siblings).unwrap_or(u32::MAX);
            self.effects.event(|| EventKind::Conflict { key: key.clone(), siblings });
        }
        // The cluster hears only of a single value that gains a sibling.
        if before.live().count() == 1 {
            self.notify_control_plane(FromShard::Conflict { key: key.clone(), siblings });
        }
    }

    /// Returns the number of different plain values that have not expired, if there may be several.
    fn sibling_count(&self, set: &SiblingSet) -> usize {
        match set.value_count() {
            count @ ..2 => count,
            count => count.min(set.clone().resolved(self.expiry_clock(), false).value_count()),
        }
    }

    /// Returns the expiry time of each sibling, or `None` if the key has no siblings.
    fn sibling_expiries(&self, key: &Key, set: &SiblingSet) -> Option<Vec<Option<WallTime>>> {
        if set.value_count() < 2 || !self.keeps_siblings(key) {
            return None;
        }
        let resolved = set.clone().resolved(self.expiry_clock(), false);
        let values = resolved.values();
        (values.len() > 1).then(|| values.iter().map(|(_, version)| version.value.expires_at()).collect())
    }

    fn keeps_siblings(&self, key: &Key) -> bool {
        self.routing.as_ref().is_some_and(|routing| routing.config.strategies.of(key) == Strategy::Siblings)
    }
}
