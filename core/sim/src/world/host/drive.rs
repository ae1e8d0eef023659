//! The disk faults of a host: slow, full, unreadable or corrupt.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::rng::Rng;
use quorate_core::storage::{MemoryStore, SpaceClass};
use quorate_core::time::Time;

use super::{Host, SHARDS, STRONG};
use crate::world::disk::{Corruption, CorruptionTarget, SimStore};

/// The minimum fsync latency.
const SYNC_MIN: Duration = Duration::from_micros(500);

/// The fault state of a host's disks.
#[derive(Clone, Debug)]
pub(super) struct Drive {
    pub(super) rng: Rng,
    /// The minimum fsync latency.
    sync_min: Duration,
    /// The maximum fsync latency.
    sync_max: Duration,
    pub(super) unreadable: bool,
    /// True while its capacity is limited.
    pub(super) full: bool,
    pub(super) has_corrupt_block: bool,
    /// The backup and its time. Clones of a simulation share it.
    pub(super) copy: Option<(Time, Arc<Vec<MemoryStore>>)>,
}

impl Drive {
    pub(super) const fn new(rng: Rng, sync_max: Duration) -> Self {
        Self { rng, sync_min: SYNC_MIN, sync_max, unreadable: false, full: false, has_corrupt_block: false, copy: None }
    }
}

impl Host {
    /// Chooses a disk and a row on it to corrupt.
    pub(crate) fn choose_rot(&mut self) -> Option<(usize, CorruptionTarget)> {
        let mut rng = self.drive.rng.fork();
        let shard = 1 + usize::try_from(rng.below(u64::from(SHARDS))).expect("few shards");
        Some((shard, self.stores()[shard].choose_rot(&mut rng)?))
    }

    /// Chooses a row of the strong keys to corrupt.
    pub(crate) fn choose_strong_rot(&mut self) -> Option<(usize, CorruptionTarget)> {
        let (disk, mut rng) = (usize::try_from(STRONG).expect("few parts"), self.drive.rng.fork());
        Some((disk, self.stores().get(disk)?.choose_strong_rot(&mut rng)?))
    }

    /// Returns true if rows of the strong keys or of the Raft log are corrupt.
    pub(crate) fn has_corrupt_strong_rows(&self) -> bool {
        self.stores().get(usize::try_from(STRONG).expect("few parts")).is_some_and(|store| store.has_corrupt_rows())
    }

    pub(crate) fn rot(&mut self, disk: usize, CorruptionTarget { space, key, corruption }: &CorruptionTarget) {
        self.forgot_writes = true;
        self.drive.has_corrupt_block |= *corruption == Corruption::Block;
        self.stores_mut()[disk].corrupt(*space, key, *corruption);
    }

    /// Limits the capacity of each store so that it has `free_bytes` left.
    pub(crate) fn limit_capacity(&mut self, free_bytes: u64) {
        self.set_drive(false, true);
        self.stores_mut().into_iter().for_each(|store| store.set_capacity(Some(store.used_bytes() + free_bytes)));
    }

    pub(crate) fn set_drive(&mut self, unreadable: bool, full: bool) {
        (self.drive.unreadable, self.drive.full) = (unreadable, full);
        self.forgot_writes |= unreadable;
        for store in self.stores_mut() {
            store.unreadable = unreadable;
            store.set_capacity(full.then_some(0));
        }
    }

    /// Leaves each store only its reserve, which does not run out.
    pub(crate) fn leave_only_reserve(&mut self) {
        self.set_drive(false, true);
        self.stores_mut().into_iter().for_each(SimStore::leave_only_reserve);
    }

    pub(crate) const fn set_sync_max(&mut self, sync_max: Duration) {
        (self.drive.sync_min, self.drive.sync_max) = (SYNC_MIN, sync_max);
    }

    /// Sets a constant fsync latency.
    pub(crate) const fn set_sync(&mut self, sync: Duration) {
        (self.drive.sync_min, self.drive.sync_max) = (sync, sync);
    }

    /// Returns the current maximum fsync latency.
    pub(crate) const fn longest_sync(&self) -> Duration {
        self.drive.sync_max
    }

    /// Returns true if the disks are readable and accept batches with this space requirement.
    pub(crate) fn disk_accepts(&self, space_class: SpaceClass) -> bool {
        let lasts = || space_class != SpaceClass::Values && self.stores().into_iter().all(SimStore::has_only_reserve);
        !self.drive.unreadable && !self.drive.has_corrupt_block && (!self.drive.full || lasts())
    }

    /// Clears all disk faults.
    pub(crate) fn clear_disk_faults(&mut self) {
        self.set_drive(false, false);
        if core::mem::take(&mut self.drive.has_corrupt_block) {
            self.stores_mut().into_iter().for_each(SimStore::repair_blocks);
        }
        self.set_sync_max(self.sync_max);
    }

    /// Draws the latency of the next fsync.
    pub(crate) fn sync_takes(&mut self) -> Duration {
        let ns = |duration: Duration| u64::try_from(duration.as_nanos()).expect("a short duration");
        let takes = self.drive.rng.between(ns(self.drive.sync_min), ns(self.drive.sync_max.max(self.drive.sync_min)));
        Duration::from_nanos(takes)
    }
}
