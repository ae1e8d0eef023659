//! Checks that a former owner drops a write only once the owners have it. An early drop loses nothing by itself, but
//! leaves fewer replicas than the cluster's tolerance of data loss assumes.

use alloc::format;
use alloc::vec::Vec;

use quorate_core::causality::Dot;
use quorate_core::hash::Position;
use quorate_core::id::Key;
use quorate_core::shard::{self, Shard};

use super::checker::Checker;
use super::exemption::Exemption;
use super::invariant::Invariant;
use super::oracle::violation;
use crate::world::{Cluster, Host, HostIndex};

impl Checker {
    /// Checks a key that a host has just dropped.
    pub(super) fn check_handoff(&mut self, cluster: &Cluster, host: HostIndex, key: &Key) {
        let former = &cluster.hosts[host];
        let Some(rings) = former.shards().iter().find_map(Shard::routing).map(|routing| &routing.rings) else { return };
        // Under a newer layout, the owners that confirmed the key may have handed it on themselves.
        if cluster.rings().is_none_or(|newest| newest.id != rings.id) {
            return;
        }
        let owners = rings.ring().preference_list(Position::of(key)).primaries();
        let owners: Vec<HostIndex> = owners.iter().filter_map(|owner| cluster.index(owner)).collect();
        // A node that leaves does not wait for dead owners.
        let needed = match rings.layout().is_owner(&former.node) {
            true => owners.len(),
            false => owners.len().min(usize::from(rings.replication().w.get())),
        };
        let promised: Vec<Dot> = self.losses.promised().filter(|(of, _)| *of == key).map(|(_, dot)| dot).collect();
        for dot in promised {
            let has = |owner: HostIndex| self.oracle.is_known(key, dot, |dot| cluster.hosts[owner].knows(key, dot));
            let holders = owners.iter().filter(|owner| has(**owner)).count();
            if holders >= needed || !former.had_on_disk(key, dot) {
                continue;
            }
            let written_at = self.oracle.minted_at(key, dot).unwrap_or_default();
            let has_lost = |owner: HostIndex| !has(owner) && self.losses.has_lost_since(owner, key, written_at);
            let losers = owners.iter().filter(|owner| has_lost(**owner)).count();
            if !self.excuses.excuse(key, &[(Exemption::LostStore, holders + losers >= needed)]) {
                let detail = format!("{} dropped it while only {holders} of {needed} owners had it", former.node);
                self.report([violation(Invariant::AcknowledgedIsKept, cluster.now, key, dot, &detail)]);
            }
        }
    }
}

impl Host {
    /// Returns true if a version was live in its store at the last fsync.
    fn had_on_disk(&self, key: &Key, dot: Dot) -> bool {
        let mut disk = self.store_of(Position::of(key).slice()).memory().clone();
        disk.crash();
        shard::load(&disk, key).is_ok_and(|set| set.contains(dot))
    }
}
