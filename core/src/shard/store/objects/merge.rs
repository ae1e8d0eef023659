//! Reading objects and merging incoming sets into them. It never overwrites an object, and mints no dots.

use alloc::string::String;
use alloc::vec::Vec;

use crate::causality::{ClientContext, CohortState, CrdtType, SiblingSet, Timeline, VersionVector};
use crate::cluster_version::ClusterVersion;
use crate::config::Strategy;
use crate::hash::{Position, Slice};
use crate::id::Key;
use crate::limits;
use crate::planted::planted;
use crate::shard::store::{Context, rows};
use crate::shard::task::Task;
use crate::storage::{Batch, PageLimit, Space, Storage, StorageError};
use crate::time::WallTime;

/// A candidate for garbage collection, as listed in an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::shard) struct Collectable {
    pub(in crate::shard) key: Key,
    /// The latest expiry time, or `None` if only tombstones are left.
    pub(in crate::shard) expired_at: Option<WallTime>,
}

impl<S: Storage> Context<S> {
    /// Loads a key's set and *folds* it: shortens its context by the history that the GC watermark makes redundant
    /// (`causality/fold.rs`). Schedules a repair if the object is corrupt. An error does not mean that the key is
    /// absent.
    pub(in crate::shard) fn load(&mut self, key: &Key) -> Result<SiblingSet, StorageError> {
        let mut held = rows::load_with(&self.storage, key, &mut self.objects.decoded);
        match &mut held {
            Ok(set) => {
                self.objects.loaded_bytes += set.value_bytes() + set.record_bytes();
                self.fold(key, set);
                self.list_read_conflict(key, set);
            }
            Err(StorageError::Corrupt(_)) => self.queue_task(Task::Repair(key.clone())),
            Err(_) => {}
        }
        held
    }

    /// Returns the memory of all sets that [`Self::load`] has returned.
    pub(in crate::shard) const fn loaded_bytes(&self) -> u64 {
        self.objects.loaded_bytes
    }

    /// Loads a key's set as stored, without side effects. An error does not mean that the key is absent.
    pub(in crate::shard) fn peek(&self, key: &Key) -> Result<SiblingSet, StorageError> {
        rows::load(&self.storage, key)
    }

    /// Returns the size of a key's row, or 0 if it is absent or unreadable.
    pub(in crate::shard) fn row_bytes(&self, key: &Key) -> usize {
        match rows::with_object_key(key, |place| self.storage.get(Space::Objects, place)) {
            Ok(Some(row)) => row.len(),
            Ok(None) | Err(_) => 0,
        }
    }

    /// Reads a page of objects in a storage key range. Schedules a repair for corrupt ones.
    pub(in crate::shard) fn scan(
        &mut self,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<rows::Objects, StorageError> {
        let page = rows::scan(&self.storage, from, to, limit)?;
        page.corrupt.iter().for_each(|key| self.queue_task(Task::Repair(key.clone())));
        Ok(page)
    }

    /// Adds a key's object to a page, as [`Self::scan`] would.
    pub(in crate::shard) fn load_into(&mut self, page: &mut rows::Objects, key: &Key) -> Result<(), StorageError> {
        match rows::load_object(&self.storage, key) {
            Err(StorageError::Corrupt(_)) => {
                self.queue_task(Task::Repair(key.clone()));
                page.corrupt.push(key.clone());
            }
            object => page.found.extend(object?),
        }
        Ok(())
    }

    /// Like [`Self::scan`], but does not repair corrupt objects.
    pub(in crate::shard) fn peek_page(
        &self,
        from: &[u8],
        to: Option<&[u8]>,
        limit: PageLimit,
    ) -> Result<rows::Objects, StorageError> {
        rows::scan(&self.storage, from, to, limit)
    }

    /// Returns keys that hold only tombstones and values expired by `at`, and a cursor if there are more.
    pub(in crate::shard) fn collectable_keys(
        &self,
        slice: Slice,
        from: Option<&[u8]>,
        at: WallTime,
        rows: u32,
    ) -> Result<(Vec<Collectable>, Option<Vec<u8>>), StorageError> {
        let (ending, _) = rows::expiry_bounds(slice, at);
        let mut keys = Vec::new();
        if from.is_none_or(|from| from < &ending[..]) {
            let (first, end) = rows::deleted_bounds(slice);
            let limit = PageLimit { rows, bytes: limits::PAGE_BYTES_MAX };
            let page = self.storage.scan(Space::Meta, from.unwrap_or(&first), Some(&end), limit)?;
            let next = rows::next_page_from(&page);
            let deleted =
                |row_key: &[u8]| rows::deleted_key_in(row_key).map(|key| Collectable { key, expired_at: None });
            keys = page.rows.iter().map(|(row_key, _)| deleted(row_key)).collect::<Result<_, _>>()?;
            if next.is_some() {
                return Ok((keys, next));
            }
        }
        let left = rows.saturating_sub(u32::try_from(keys.len()).unwrap_or(u32::MAX)).max(1);
        let from = from.filter(|from| *from > &ending[..]).unwrap_or(&ending);
        let (expired, next) = self.expired_keys(slice, from, at, left)?;
        keys.extend(expired.into_iter().map(|ending| Collectable { key: ending.key, expired_at: Some(ending.at) }));
        Ok((keys, next))
    }

    /// Returns keys whose values have all expired by `at`, earliest first, and a cursor if there are more.
    pub(in crate::shard) fn expired_keys(
        &self,
        slice: Slice,
        from: &[u8],
        at: WallTime,
        rows: u32,
    ) -> Result<(Vec<rows::ExpiryEntry>, Option<Vec<u8>>), StorageError> {
        let limit = PageLimit { rows, bytes: limits::PAGE_BYTES_MAX };
        let end = rows::expiry_bounds(slice, at).1;
        if from >= &end[..] {
            // The clock was set back.
            return Ok((Vec::new(), None));
        }
        let page = self.storage.scan(Space::Meta, from, Some(&end), limit)?;
        let next = rows::next_page_from(&page);
        Ok((page.rows.iter().filter_map(|(row_key, row)| rows::parse_expiry(row_key, row)).collect(), next))
    }

    /// Returns up to `count` of the keys that expired most recently, as of `at`.
    pub(in crate::shard) fn latest_expired(
        &self,
        slice: Slice,
        at: WallTime,
        count: u32,
    ) -> Result<Vec<Collectable>, StorageError> {
        let page = |from, upto, rows| self.expired_keys(slice, &rows::expiry_from(slice, from), upto, rows);
        let (mut keys, next) = page(WallTime::default(), at, count)?;
        if next.is_some()
            && let Some(known) = keys.last().map(|ending| ending.at)
        {
            // Scans only go forward, so read ever wider time ranges backwards from the last expiry.
            let mut upto = Some(self.last_expiry(slice, known, at)?);
            let mut width = 0_u64;
            let mut left = count;
            keys.clear();
            while let Some(end) = upto
                && left > 0
            {
                let from = WallTime(end.0.saturating_sub(width));
                let (found, _) = page(from, end, left)?;
                left = left.saturating_sub(u32::try_from(found.len()).unwrap_or(u32::MAX));
                keys.extend(found);
                upto = from.0.checked_sub(1).map(WallTime);
                width = width.saturating_mul(2).saturating_add(1);
            }
        }
        Ok(keys.into_iter().map(|ending| Collectable { key: ending.key, expired_at: Some(ending.at) }).collect())
    }

    /// Returns the last expiry time up to `at`, given that a key expires at `known`. Bisects with one row per probe.
    fn last_expiry(&self, slice: Slice, mut known: WallTime, mut at: WallTime) -> Result<WallTime, StorageError> {
        while known < at {
            let middle = WallTime(known.0 + (at.0 - known.0).div_ceil(2));
            match self.expired_keys(slice, &rows::expiry_from(slice, middle), at, 1)?.0.first() {
                Some(ending) => known = ending.at.max(middle),
                None => at = WallTime(middle.0 - 1),
            }
        }
        Ok(known)
    }

    /// Removes a key's expiry index row if the object has a different expiry time. Such a row is left over from a
    /// corrupt object.
    pub(in crate::shard) fn remove_stale_expiry(
        &mut self,
        key: &Key,
        set: &SiblingSet,
        at: WallTime,
    ) -> Result<(), StorageError> {
        if set.expires_at() == Some(at) {
            return Ok(());
        }
        let mut batch = Batch::default();
        rows::remove_expiry(&mut batch, key, at);
        self.apply(batch).map(drop)
    }

    /// Merges an incoming set into the stored one, and returns the result. An error changes nothing.
    pub(in crate::shard) fn merge(&mut self, key: &Key, set: &SiblingSet) -> Result<SiblingSet, StorageError> {
        let before = self.load(key)?;
        self.merge_into(key, before, set)
    }

    /// Like [`Self::merge`], for a caller that has just read the stored set as `before`.
    pub(in crate::shard) fn merge_into(
        &mut self,
        key: &Key,
        before: SiblingSet,
        set: &SiblingSet,
    ) -> Result<SiblingSet, StorageError> {
        let slice = Position::of(key).slice();
        // The tombstone of a dead version may be gone, so the merge alone would bring that version back.
        let set = self.strip(Position::of(key), &before, set);
        // A write that was just minted here always has dots that the stored set lacks.
        let is_own = self.dots.unstored.as_ref().is_some_and(|(of, minted)| of == key && set.contains(*minted));
        planted!(self.bugs(), ObserveOwnWrite, is_own = false);
        if !set.is_empty() && !is_own {
            self.observe(slice, key, &before, &set);
        }
        self.report_forgotten_dots(slice, &set);
        planted!(
            self.bugs(),
            ReviveEnded,
            set = {
                let mut revived = set.into_owned();
                revived.revive(self.wall_now());
                alloc::borrow::Cow::Owned(revived)
            }
        );
        let mut merged = before.clone();
        // If the key was garbage-collected here, the context that other owners still have is not worth a row.
        if (before.is_empty() && set.is_empty()) || !rows::merge(&mut merged, &set)? {
            return Ok(before);
        }
        planted!(self.bugs(), KeepNewest, merged = merged.collapsed());
        self.prune_idempotency_keys(&mut merged);
        self.fold(key, &mut merged);
        if merged == before {
            // Everything new is below the GC watermark.
            return Ok(before);
        }
        if self.objects.lost.contains_key(key) {
            self.overwrite_corrupt(key, &merged)?;
            self.objects.lost.remove(key);
        } else {
            self.store(key, &before, &merged)?;
        }
        self.report_conflict(key, &before, &merged);
        Ok(merged)
    }

    /// Encodes the context for a client that has seen these versions of a set.
    pub(in crate::shard) fn encode_context(&self, key: &Key, set: &SiblingSet, seen: &VersionVector) -> String {
        let secret = &self.routing().secret;
        planted!(self.bugs(), ContextWithoutKeys, return crate::causality::encode(secret, key, seen));
        ClientContext::encode(secret, key, seen, set, None, None)
    }

    /// Encodes the context for a client that is shown some generations of a set at time `now`.
    fn encode_visible_context(
        &self,
        key: &Key,
        set: &SiblingSet,
        timeline: &Timeline,
        now: WallTime,
        is_shown: impl Fn(&CohortState) -> bool,
    ) -> String {
        let (seen, counter) = set.coverage(timeline, is_shown);
        let expiries = timeline.of_type(Some(CrdtType::Counter)).filter_map(|state| state.lifetime.expiry());
        match (counter, expiries.filter(|at| *at <= now).max()) {
            (None, None) => self.encode_context(key, set, &seen),
            (counter, expired_at) => {
                ClientContext::encode(&self.routing().secret, key, &seen, set, counter, expired_at)
            }
        }
    }

    /// Returns a reader's view of a set at time `now`, and its context.
    pub(in crate::shard) fn resolve(&self, key: &Key, set: SiblingSet, now: WallTime) -> (SiblingSet, String) {
        let now = if set.has_parts() { set.caught_up(now) } else { now };
        let is_shown = |state: &CohortState| state.is_live(now);
        let context = (!set.is_plain_and_live(now))
            .then(|| self.encode_visible_context(key, &set, &Timeline::of(&set), now, is_shown));
        let set = self.resolve_values(key, set, now);
        let context = context.unwrap_or_else(|| self.encode_context(key, &set, set.context()));
        if set.value_count() > 1 && self.routing().rings.layout().cluster_version() >= ClusterVersion::KEPT_WRITES {
            // A client that overlooks the other values would erase them with its next put.
            return (set, ClientContext::of_siblings(&self.routing().secret, key, &context));
        }
        (set, context)
    }

    /// Like [`Self::resolve`], for the response to a change. That shows only the newest value, and only if it is a
    /// CRDT.
    pub(in crate::shard) fn resolve_change(&self, key: &Key, set: &SiblingSet, now: WallTime) -> (SiblingSet, String) {
        let resolved = self.resolve_values(key, set.clone(), now);
        let timeline = Timeline::of(set);
        let newest = resolved.values().first().copied();
        let crdt = newest.and_then(|(dot, version)| Some((dot, CrdtType::of(&version.value.value()?.content_type)?)));
        let view = (now, self.routing().config.strategies.of(key) == Strategy::Lww);
        let is_shown = |state: &CohortState| {
            crdt.is_some_and(|(dot, kind)| set.is_part_of(state, (dot, Some(kind)), &timeline, view))
        };
        (resolved, self.encode_visible_context(key, set, &timeline, now, is_shown))
    }

    /// Like [`Self::resolve`], without the context.
    pub(in crate::shard) fn resolve_values(&self, key: &Key, set: SiblingSet, now: WallTime) -> SiblingSet {
        planted!(
            self.bugs(),
            JudgeBeforeNewest,
            set = {
                let mut set = set;
                let expired: Vec<_> =
                    set.live().filter(|(_, one)| one.value.is_expired(now)).map(|(dot, _)| dot).collect();
                set.supersede(|dot| expired.contains(&dot));
                set
            }
        );
        set.resolved(now, self.routing().config.strategies.of(key) == Strategy::Lww)
    }

    /// Replaces a key's set `before` with `set`. The write is visible locally at once, but not exposed until it is
    /// durable. An error changes nothing.
    pub(in crate::shard) fn store(
        &mut self,
        key: &Key,
        before: &SiblingSet,
        set: &SiblingSet,
    ) -> Result<(), StorageError> {
        self.replace(key, before, Some(set))
    }

    /// Removes a key whose stored set is `before`. An error changes nothing.
    pub(in crate::shard) fn remove(&mut self, key: &Key, before: &SiblingSet) -> Result<(), StorageError> {
        self.replace(key, before, None)
    }
}
