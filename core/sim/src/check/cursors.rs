//! The causes that the manual lists for a `410` of the change feed. They are taken from the decided layouts and the
//! injected faults, not from the cursor.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::feed::FeedError;
use quorate_core::id::NodeId;
use quorate_core::layout::Rings;
use quorate_core::limits::FEED_RETENTION_ON_FULL_DISK;
use quorate_core::time::Time;

use super::verdict::Fault;
use crate::clients::CleanPoint;

/// What can make a cursor fail.
#[derive(Clone, Debug, Default)]
pub(crate) struct CursorHazards {
    /// The layouts since the feed was first enabled, by epoch and version.
    layouts: BTreeMap<(u32, u64), Arc<Rings>>,
    disk_faults: Vec<(Time, NodeId, Fault)>,
}

impl CursorHazards {
    pub(super) fn note_layout(&mut self, rings: &Arc<Rings>) {
        if !self.layouts.is_empty() || !rings.layout().feed_retention().is_zero() {
            self.layouts.insert((rings.id.epoch, rings.id.version), rings.clone());
        }
    }

    pub(crate) fn note_disk_fault(&mut self, at: Time, node: &NodeId, fault: Fault) {
        self.disk_faults.push((at, node.clone(), fault));
    }

    fn layouts_since(&self, since: CleanPoint) -> impl Iterator<Item = &Rings> {
        self.layouts.range((since.layout.epoch, since.layout.version)..).map(|(_, rings)| &**rings)
    }

    /// Returns true if a layout was forced, has disabled the feed, changed the replication, or removed the region.
    fn invalidates(&self, since: CleanPoint) -> bool {
        let replication = self.layouts_since(since).next().map(Rings::replication);
        self.layouts_since(since).any(|rings| {
            rings.id.epoch != since.layout.epoch
                || rings.layout().feed_retention().is_zero()
                || Some(rings.replication()) != replication
                || rings.layout().region_name(since.region).is_none()
        })
    }

    /// Returns the number of gaps that may hide a change.
    fn gap_limit(&self, since: CleanPoint) -> usize {
        let limit = |rings: &Rings| {
            let rings = rings.in_region(since.region);
            let replication = rings.replication().among(rings.ring().owners().len());
            if replication.quorums_overlap() { replication.r.min(replication.w).get() } else { 1 }
        };
        self.layouts_since(since).map(limit).min().unwrap_or(1).into()
    }

    /// Returns the nodes that have rejoined with their disks. Such a log is read from its start, and may have been
    /// trimmed long ago.
    fn rejoined(&self, since: CleanPoint) -> BTreeSet<&NodeId> {
        let mut rejoined = BTreeSet::new();
        for (before, after) in self.layouts_since(since).zip(self.layouts_since(since).skip(1)) {
            for (node, role) in after.layout().roles_in(since.region) {
                if !before.layout().is_owner(node) && before.layout().last_store(node) == Some(role.store) {
                    rejoined.insert(node);
                }
            }
        }
        rejoined
    }

    /// Returns the nodes that were leaving at the clean point and have returned with a new store, if the cursor could not
    /// mark their logs as retired. It then takes that store for a lost log.
    fn returned_unmarked(&self, since: CleanPoint) -> Vec<&NodeId> {
        let Some(first) = self.layouts_since(since).next() else { return Vec::new() };
        let layout = first.layout();
        if layout.cluster_version() >= ClusterVersion::RETIRED_LOGS {
            return Vec::new();
        }
        let regional = first.in_region(since.region);
        let in_use = regional.owners_in_use();
        let was_leaving = |node| in_use.contains(node) && !layout.is_owner(node);
        let roles = self.layouts_since(since).flat_map(|rings| rings.layout().roles_in(since.region));
        let returned = roles.filter(|(node, role)| was_leaving(*node) && layout.last_store(node) != Some(role.store));
        returned.map(|(node, _)| node).collect()
    }

    /// Returns the nodes of the region whose logs may have been trimmed before the retention has ended.
    fn trimmed(&self, since: CleanPoint, age: Duration) -> BTreeSet<&NodeId> {
        let mut trimmed = self.rejoined(since);
        for (_, node, fault) in &self.disk_faults {
            if may_trim(*fault, age) && self.is_in_region(node, since) {
                trimmed.insert(node);
            }
        }
        trimmed
    }

    /// Returns true if a node has been an owner in the cursor's region since the clean point.
    fn is_in_region(&self, node: &NodeId, since: CleanPoint) -> bool {
        self.layouts_since(since).any(|rings| rings.layout().roles_in(since.region).any(|(owner, _)| owner == node))
    }

    /// Counts the stores that have left the region, and its other nodes whose disks may have dropped unread rows.
    fn gaps(&self, since: CleanPoint, age: Duration) -> usize {
        let mut departures: BTreeMap<&NodeId, usize> = BTreeMap::new();
        for (before, after) in self.layouts_since(since).zip(self.layouts_since(since).skip(1)) {
            for (node, role) in before.layout().roles() {
                let has_left = after.layout().role(node).is_none_or(|now| now.store != role.store);
                if has_left && before.layout().region_id_of(node) == since.region {
                    *departures.entry(node).or_default() += 1;
                }
            }
        }
        let mut others = self.trimmed(since, age);
        others.extend(self.returned_unmarked(since));
        for (at, node, fault) in &self.disk_faults {
            let has_lost_rows = matches!(fault, Fault::DiskLost | Fault::DiskRolledBack) && *at >= since.at;
            if has_lost_rows && self.is_in_region(node, since) {
                others.insert(node);
            }
        }
        others.retain(|node| !departures.contains_key(node));
        departures.values().sum::<usize>() + others.len()
    }

    /// Returns true if the manual permits an error. `age` is the greatest age that an unread row may seem to have.
    pub(super) fn justify(&self, error: &FeedError, since: CleanPoint, age: Duration) -> bool {
        // A cursor that has missed a node from its start reads all that this node has ever logged.
        let first = if since.at == Time::ZERO { CleanPoint::default() } else { since };
        let is_outdated = self.layouts_since(first).any(|rings| rings.layout().feed_retention() <= age);
        let has_regions = self.layouts_since(since).any(|rings| rings.layout().has_several_regions());
        let is_trimmed_in_region = has_regions && !self.trimmed(since, age).is_empty();
        match error {
            FeedError::Invalidated => self.invalidates(since),
            FeedError::Gaps { .. } => {
                is_outdated || is_trimmed_in_region || self.gaps(since, age) >= self.gap_limit(since)
            }
            _ => true,
        }
    }
}

/// Returns true if a fault may make a node trim a row of this age before its retention ends.
fn may_trim(fault: Fault, age: Duration) -> bool {
    match fault {
        Fault::DiskFull => age >= FEED_RETENTION_ON_FULL_DISK,
        // It may be noticed much later.
        Fault::BitRot => true,
        _ => false,
    }
}
