//! Checks that the outboxes deliver: an acknowledged write is in every region, or on its way there. Anti-entropy would
//! repair a lost write later, so this is checked throughout the run, also during rebalancings and after a force.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use quorate_core::causality::Dot;
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::layout::{Active, RegionId, Rings};
use quorate_core::shard::{self, Shard};

use super::checker::Checker;
use super::exemption::Exemption;
use crate::Invariant;
use crate::world::{Cluster, Host, HostIndex};

impl Checker {
    /// Records the regions of a layout that is newer than all before.
    pub(super) fn note_regions(&mut self, cluster: &Cluster, rings: &Rings) {
        let layout = rings.layout();
        // A revert gives a removed region its ID again, and is an addition like any other.
        self.regions.added_at.retain(|region, _| layout.region_name(*region).is_some());
        for region in layout.region_ids() {
            self.regions.added_at.entry(region).or_insert(cluster.now);
        }
        if cluster.rings().is_some_and(|before| before.id.epoch < rings.id.epoch) {
            // A survivor that runs 0.3.0 does not pull from the other regions.
            let do_survivors_pull = layout.cluster_version() >= ClusterVersion::INDEPENDENT_REGIONS;
            let survives = |(key, dot): &(&Key, Dot)| {
                let mut regions = rings.regional(rings.newest()).rings();
                do_survivors_pull
                    && regions.any(|(_, ring)| has_quorum(cluster, ring, key, |host| host.holds(key, *dot)))
            };
            self.regions.survivors =
                self.losses.promised().filter(survives).map(|(key, dot)| (key.clone(), dot)).collect();
            self.regions.forced_at = Some(cluster.now);
        }
    }

    /// Records the regions for which a write's coordinator has no outbox, because it has not learnt of them.
    pub(super) fn note_unknown_regions(&mut self, host: &Host, key: &Key, dot: Dot) {
        // The control plane knows a layout earlier, and passes it to the shards once it is durable.
        let shard = host.shard_of(Position::of(key).slice());
        let Some(layout) = shard.and_then(Shard::routing).map(|routing| routing.rings.layout()) else { return };
        for region in self.regions.added_at.keys().filter(|region| layout.region_name(**region).is_none()) {
            self.regions.minted_without_region.insert((*region, key.clone(), dot));
        }
    }

    pub(crate) fn check_outboxes(&mut self, cluster: &Cluster) {
        let Some(rings) = cluster.rings() else { return };
        // An experiment may lose any data, and keeps no record of that.
        if !rings.layout().has_several_regions() || cluster.setting.unlimited_faults {
            return;
        }
        let mut regions = rings.regional(rings.newest()).rings();
        if let Some(detail) = regions.find_map(|(region, ring)| self.undelivered_write(cluster, region, ring)) {
            self.breaks(Invariant::WritesReachAllRegions, cluster.now, detail);
        }
    }

    fn undelivered_write(&mut self, cluster: &Cluster, region: RegionId, ring: &Active) -> Option<String> {
        let layout = &ring.layout;
        let has_owned = |node: &NodeId| layout.last_store(node).is_some() && layout.region_id_of(node) == region;
        let members: Vec<HostIndex> =
            (0..cluster.hosts.len()).filter(|host| has_owned(cluster.host_name(*host))).collect();
        let (owners, former_owners): (Vec<&Host>, Vec<&Host>) =
            members.iter().map(|host| &cluster.hosts[*host]).partition(|host| layout.is_owner(&host.node));
        for (key, dot) in self.losses.promised() {
            let is_on =
                |hosts: &[&Host]| self.oracle.is_known(key, dot, |dot| hosts.iter().any(|host| host.knows(key, dot)));
            if is_on(&owners) || cluster.hosts().any(|host| host.will_send(key, dot, region)) {
                continue;
            }
            let history = &self.regions;
            let written_at = self.oracle.minted_at(key, dot).unwrap_or_default();
            let had_no_outbox = history.added_at.get(&region) >= Some(&written_at)
                || history.minted_without_region.contains(&(region, key.clone(), dot));
            // A forced node may keep running, and acknowledge writes on its side.
            let is_writer_out =
                self.writers.get(&dot.actor).is_some_and(|host| !layout.is_owner(cluster.host_name(*host)));
            let is_forced = history.forced_at.is_some_and(|at| written_at <= at || is_writer_out);
            let needs_pull = had_no_outbox || is_writer_out || is_forced || is_on(&former_owners);
            if needs_pull && is_pulling(cluster, ring, key) {
                continue;
            }
            // Its own region's rebalancing may miss a write with a small `w`. The former owners then hand it off.
            let is_written_here = self.writers.get(&dot.actor).is_some_and(|host| members.contains(host));
            let awaits_handoff = is_written_here && is_on(&former_owners);
            let exemptions = [
                (Exemption::SloppyQuorum, awaits_handoff && !self.oracle.is_strict(key, dot)),
                (Exemption::UnknownRegion, had_no_outbox && !self.oracle.is_strict(key, dot)),
                (Exemption::LostStore, members.iter().any(|host| self.losses.has_lost_since(*host, key, written_at))),
                (Exemption::ForcedLayout, is_forced && !history.survivors.contains(&(key.clone(), dot))),
            ];
            if !self.excuses.excuse(key, &exemptions) {
                let name = layout.region_name(region)?;
                return Some(format!(
                    "the acknowledged write {dot:?} of {key:?} is neither in {name} nor in an outbox for it"
                ));
            }
        }
        None
    }
}

/// Returns true if a condition holds for a write quorum of a key's owners in one region's ring.
pub(super) fn has_quorum(cluster: &Cluster, ring: &Active, key: &Key, condition: impl Fn(&Host) -> bool) -> bool {
    let owners = ring.ring.preference_list(Position::of(key)).primaries();
    let count = owners.iter().filter_map(|owner| cluster.index(owner)).filter(|host| condition(&cluster.hosts[*host]));
    count.count() >= usize::from(ring.replication().among(owners.len()).w.get())
}

/// Returns true if an owner of a key in one region's ring has yet to pull its slice.
fn is_pulling(cluster: &Cluster, ring: &Active, key: &Key) -> bool {
    let at = Position::of(key);
    ring.ring.preference_list(at).primaries().iter().any(|owner| {
        cluster.index(owner).zip(ring.layout.role(owner)).is_some_and(|(host, role)| {
            let store = cluster.hosts[host].store_of(at.slice()).memory();
            !shard::had_caught_up_under(store, role.store, at.slice(), ring.id.version)
        })
    })
}

impl Host {
    /// Returns true if its replica of a key has a write, or has superseded it.
    fn holds(&self, key: &Key, dot: Dot) -> bool {
        shard::load(self.store_of(Position::of(key).slice()).memory(), key).is_ok_and(|set| set.context().covers(dot))
    }

    /// Returns true if its outbox for a region has a key.
    pub(super) fn has_queued(&self, key: &Key, region: RegionId) -> bool {
        shard::is_queued(self.store_of(Position::of(key).slice()).memory(), region, key)
    }

    /// Returns true if it has a write in its outbox for a region, or in a hint whose recipient will.
    fn will_send(&self, key: &Key, dot: Dot, region: RegionId) -> bool {
        let memory = self.store_of(Position::of(key).slice()).memory();
        self.has_queued(key, region) && self.knows(key, dot)
            || shard::hinted(memory, key).any(|(_, set)| set.context().covers(dot))
    }
}
