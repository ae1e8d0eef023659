//! Objects: how one is read, and how a set from outside is merged into it. Never overwrites one, and mints no dot.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Context, rows};
use crate::causality::{self, ClientContext, SiblingSet, VersionVector};
use crate::config::Strategy;
use crate::hash::{Position, Slice};
use crate::id::Key;
use crate::level::Level;
use crate::limits;
use crate::node::FromShard;
use crate::planted::PlantedBug;
use crate::shard::task::Task;
use crate::storage::{Batch, PageLimit, Space, Storage, StorageError};
use crate::time::WallTime;

/// A key that may be collected, as an index lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::shard) struct Over {
    pub(in crate::shard) key: Key,
    /// The last deadline; `None` if only deletions are left.
    pub(in crate::shard) ended_at: Option<WallTime>,
}

impl<S: Storage> Context<S> {
    /// The set that this store holds of a key, as short as its floor allows. A damaged object begins to be healed.
    ///
    /// # Errors
    /// [`StorageError`]: an error is never an absence.
    pub(in crate::shard) fn load(&mut self, key: &Key) -> Result<SiblingSet, StorageError> {
        let mut held = rows::load(&self.storage, key);
        match &mut held {
            Ok(set) => self.fold(key, set),
            Err(StorageError::Corrupt(_)) => self.later(Task::Heal(key.clone())),
            Err(_) => {}
        }
        held
    }

    /// The set as it is stored. It changes nothing.
    ///
    /// # Errors
    /// [`StorageError`]: an error is never an absence.
    pub(in crate::shard) fn peek(&self, key: &Key) -> Result<SiblingSet, StorageError> {
        rows::load(&self.storage, key)
    }

    /// A page of objects from one place to another. Damaged ones begin to be healed.
    ///
    /// # Errors
    /// [`StorageError`] when the page cannot be read.
    pub(in crate::shard) fn scan(
        &mut self,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<rows::Objects, StorageError> {
        let page = rows::scan(&self.storage, from, to, limit)?;
        page.damaged.iter().for_each(|key| self.later(Task::Heal(key.clone())));
        Ok(page)
    }

    /// As [`Self::scan`], but damaged objects stay as they are.
    ///
    /// # Errors
    /// [`StorageError`] when the page cannot be read.
    pub(in crate::shard) fn peek_page(
        &self,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<rows::Objects, StorageError> {
        rows::scan(&self.storage, from, to, limit)
    }

    /// Keys of which nothing is left but deletions, and values whose deadlines have come at a time; and the place after
    /// them if there are more.
    ///
    /// # Errors
    /// [`StorageError`] when they cannot be read.
    pub(in crate::shard) fn over_keys(
        &self,
        slice: Slice,
        from: Option<&[u8]>,
        at: WallTime,
        rows: u32,
    ) -> Result<(Vec<Over>, Option<Vec<u8>>), StorageError> {
        let (ending, _) = rows::ending_bounds(slice, at);
        let mut keys = Vec::new();
        if from.is_none_or(|from| from < &ending[..]) {
            let (first, end) = rows::deleted_bounds(slice);
            let limit = PageLimit { rows, bytes: limits::PAGE_BYTES_MAX };
            let page = self.storage.scan(Space::Meta, from.unwrap_or(&first), Some(&end), limit)?;
            let next = page.rows.last().filter(|_| page.more).map(|(place, _)| rows::place_after(place));
            let deleted = |place: &[u8]| rows::deleted_key_in(place).map(|key| Over { key, ended_at: None });
            keys = page.rows.iter().map(|(place, _)| deleted(place)).collect::<Result<_, _>>()?;
            if next.is_some() {
                return Ok((keys, next));
            }
        }
        let left = rows.saturating_sub(u32::try_from(keys.len()).unwrap_or(u32::MAX)).max(1);
        let from = from.filter(|from| *from > &ending[..]).unwrap_or(&ending);
        let (ended, next) = self.ending_keys(slice, from, at, left)?;
        keys.extend(ended.into_iter().map(|ending| Over { key: ending.key, ended_at: Some(ending.at) }));
        Ok((keys, next))
    }

    /// Keys whose last deadline has come at a time, the earliest first; and the place after them if there are more.
    ///
    /// # Errors
    /// [`StorageError`] when they cannot be read.
    pub(in crate::shard) fn ending_keys(
        &self,
        slice: Slice,
        from: &[u8],
        at: WallTime,
        rows: u32,
    ) -> Result<(Vec<rows::Ending>, Option<Vec<u8>>), StorageError> {
        let limit = PageLimit { rows, bytes: limits::PAGE_BYTES_MAX };
        let end = rows::ending_bounds(slice, at).1;
        if from >= &end[..] {
            // The clock was set back.
            return Ok((Vec::new(), None));
        }
        let page = self.storage.scan(Space::Meta, from, Some(&end), limit)?;
        let next = page.rows.last().filter(|_| page.more).map(|(place, _)| rows::place_after(place));
        Ok((page.rows.iter().filter_map(|(place, row)| rows::ending_in(place, row)).collect(), next))
    }

    /// The keys whose last deadline came last, and at a time at the latest: so many at most.
    ///
    /// # Errors
    /// [`StorageError`] when they cannot be read.
    pub(in crate::shard) fn latest_ended(
        &self,
        slice: Slice,
        at: WallTime,
        count: u32,
    ) -> Result<Vec<Over>, StorageError> {
        let page = |from| self.ending_keys(slice, &rows::ending_from(slice, from), at, count);
        let (mut keys, mut next) = page(WallTime::default())?;
        let (mut from, mut end) = (keys.first().map_or(at, |ending| ending.at), at);
        // Halves the time until the rest of it has no more keys than that.
        while next.is_some() && from.0 + 1 < end.0 {
            let middle = WallTime(from.0 + (end.0 - from.0) / 2);
            let later = page(middle)?;
            if later.0.is_empty() {
                end = middle;
            } else {
                (keys, next) = later;
                from = middle;
            }
        }
        Ok(keys.into_iter().map(|ending| Over { key: ending.key, ended_at: Some(ending.at) }).collect())
    }

    /// Removes the row that lists a key by a deadline, if its object has another one: the row is left from an object that
    /// was damaged.
    pub(in crate::shard) fn unlist(&mut self, key: &Key, set: &SiblingSet, at: WallTime) -> Result<(), StorageError> {
        if set.ends_at() == Some(at) {
            return Ok(());
        }
        let mut batch = Batch::default();
        rows::remove_ending(&mut batch, key, at);
        self.apply(batch).map(drop)
    }

    /// Merges a set from outside into what is held, and returns the merge.
    ///
    /// # Errors
    /// [`StorageError`]: nothing was changed.
    pub(in crate::shard) fn merge(&mut self, key: &Key, set: &SiblingSet) -> Result<SiblingSet, StorageError> {
        let before = self.load(key)?;
        self.merge_into(key, before, set)
    }

    /// As [`Self::merge`], where `before` has just been read.
    pub(in crate::shard) fn merge_into(
        &mut self,
        key: &Key,
        before: SiblingSet,
        set: &SiblingSet,
    ) -> Result<SiblingSet, StorageError> {
        let slice = Position::of(key).slice();
        let set = self.strip(Position::of(key), &before, set);
        // A write that was minted here a moment ago always knows more than what is held.
        let is_own = self.unstored.is_some_and(|(of, minted)| of == slice && set.contains(minted))
            && !self.has_bug(PlantedBug::ObserveOwnWrite);
        if !set.is_empty() && !is_own {
            self.observe(slice, &before, &set);
        }
        self.tell_of_forgotten_dots(slice, &set);
        let set = if self.has_bug(PlantedBug::ReviveEnded) {
            let mut revived = set.into_owned();
            revived.revive(self.wall_now());
            Cow::Owned(revived)
        } else {
            set
        };
        let mut merged = before.clone();
        // Of a key that was collected here, the context that others still have is not worth a row.
        if (before.is_empty() && set.is_empty()) || !rows::merge(&mut merged, &set)? {
            return Ok(before);
        }
        if self.has_bug(PlantedBug::KeepNewest) {
            merged = merged.collapsed();
        }
        self.drop_deleted_duplicates(&mut merged);
        self.forget_requests(&mut merged);
        self.fold(key, &mut merged);
        if merged == before {
            // Everything new lies below the floor.
            return Ok(before);
        }
        if self.lost.contains_key(key) {
            self.store_over_damaged(key, &merged)?;
            self.lost.remove(key);
        } else {
            self.store(key, &before, &merged)?;
        }
        self.tell_of_conflict(key, &before, &merged);
        Ok(merged)
    }

    /// True if every node recognises a deleted write by the idempotency key that the deletion's context carried.
    fn has_keys_in_contexts(&self) -> bool {
        self.routing().rings.layout().level() >= Level::RECOVERY && !self.has_bug(PlantedBug::ContextWithoutKeys)
    }

    /// The context for a client that has seen these versions of a set.
    pub(in crate::shard) fn context_text(&self, key: &Key, set: &SiblingSet, seen: &VersionVector) -> String {
        let secret = &self.routing().secret;
        match self.has_keys_in_contexts() {
            true => ClientContext::encode(secret, key, seen, set),
            false => causality::encode(secret, key, seen),
        }
    }

    /// Applies [`SiblingSet::drop_deleted_duplicates`]. Older binaries mark a write that got a second dot as overwritten.
    pub(in crate::shard) fn drop_deleted_duplicates(&self, set: &mut SiblingSet) {
        if set.len() > 1 && self.has_keys_in_contexts() {
            set.drop_deleted_duplicates();
        }
    }

    /// Writes a key's set in place of `before`. Visible at once, shown to nobody before it is durable.
    ///
    /// # Errors
    /// [`StorageError`]: nothing was changed.
    pub(in crate::shard) fn store(
        &mut self,
        key: &Key,
        before: &SiblingSet,
        set: &SiblingSet,
    ) -> Result<(), StorageError> {
        self.replace(key, before, Some(set))
    }

    /// Removes a key whose set is `before`.
    ///
    /// # Errors
    /// [`StorageError`]: nothing was changed.
    pub(in crate::shard) fn remove(&mut self, key: &Key, before: &SiblingSet) -> Result<(), StorageError> {
        self.replace(key, before, None)
    }

    /// Tells the control plane that one value has come to stand beside another. The first living owner of the key does. A
    /// key that comes here with all its values at once is an old conflict.
    fn tell_of_conflict(&mut self, key: &Key, before: &SiblingSet, merged: &SiblingSet) {
        if before.live().count() != 1 || merged.live().count() < 2 {
            return;
        }
        let picture = self.routing();
        let siblings = merged.value_count();
        let primaries = picture.rings.ring().preference_list(Position::of(key)).primaries();
        let teller = primaries.iter().find(|owner| !picture.down.contains(*owner));
        if siblings > 1 && teller == Some(&self.start.node) && picture.config.strategies.of(key) == Strategy::Siblings {
            self.tell(FromShard::Conflict { key: key.clone(), siblings });
        }
    }
}
