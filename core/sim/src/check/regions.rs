//! Checks that the outboxes deliver: an acknowledged write is in every region, or on its way there. Anti-entropy would
//! repair a lost write later, so this is checked throughout the run.

use alloc::format;
use alloc::string::String;

use quorate_core::causality::Dot;
use quorate_core::hash::Position;
use quorate_core::id::Key;
use quorate_core::layout::{Layout, RegionId};
use quorate_core::shard;

use super::checker::Checker;
use super::exemption::Exemption;
use crate::world::{Cluster, Host};
use crate::{Fault, Invariant};

impl Checker {
    pub(crate) fn check_outboxes(&mut self, cluster: &Cluster) {
        let Some(rings) = cluster.rings() else { return };
        self.region_added.retain(|region, _| rings.layout().region_name(*region).is_some());
        // Without a budget, losses are not recorded. A force gives up the replicas and outboxes of any number of nodes.
        let is_forced = self.tally.faults.contains_key(&Fault::Force);
        if !rings.layout().has_several_regions() || cluster.setting.unsparing || is_forced {
            return;
        }
        if !cluster
            .hosts()
            .filter_map(Host::control)
            .any(|node| node.rings().id == rings.id && node.rings().is_all_settled())
        {
            return;
        }
        rings.layout().region_ids().for_each(|region| _ = self.region_added.entry(region).or_insert(cluster.now));
        if let Some(detail) = self.undelivered_write(cluster, rings.layout()) {
            self.breaks(Invariant::AcknowledgedIsKept, cluster.now, detail);
        }
    }

    /// Records the regions for which a write's coordinator has no outbox, because it was cut off while they were added.
    pub(super) fn note_unknown_regions(&mut self, host: &Host, key: &Key, dot: Dot) {
        let Some(layout) = host.control().map(|node| node.rings().layout()) else { return };
        for region in self.region_added.keys().filter(|region| layout.region_name(**region).is_none()) {
            self.minted_without_region.insert((*region, key.clone(), dot));
            self.excuses.note(Exemption::UnknownRegion, key);
        }
    }

    fn undelivered_write(&self, cluster: &Cluster, layout: &Layout) -> Option<String> {
        layout.region_ids().find_map(|region| {
            let hosts = || layout.roles_in(region).filter_map(|(node, _)| cluster.index(node));
            // It may have lost the write after its delivery.
            if hosts().any(|host| self.losses.has_ever_lost(host)) {
                return None;
            }
            let is_missing = |(key, dot): &(&Key, Dot)| {
                // A region pulls earlier writes from a quorum, and anti-entropy brings those that fewer owners had.
                self.oracle.minted_at(key, *dot) > self.region_added.get(&region).copied()
                    && !self.oracle.is_known(key, *dot, |dot| hosts().any(|host| cluster.hosts[host].knows(key, dot)))
                    && !cluster.hosts().any(|host| host.will_send(key, *dot, region))
                    && (self.oracle.is_strict(key, *dot)
                        || !self.minted_without_region.contains(&(region, (*key).clone(), *dot)))
            };
            let (key, dot) = self.losses.promised().find(is_missing)?;
            let name = layout.region_name(region)?;
            Some(format!("the acknowledged write {dot:?} of {key:?} is neither in {name} nor in an outbox for it"))
        })
    }
}

impl Host {
    /// Returns true if it has a write in its outbox for a region, or in a hint whose recipient will.
    fn will_send(&self, key: &Key, dot: Dot, region: RegionId) -> bool {
        let memory = self.store_of(Position::of(key).slice()).memory();
        shard::is_queued(memory, region, key) && self.knows(key, dot)
            || shard::hinted(memory, key).any(|(_, set)| set.context().covers(dot))
    }
}
