//! Adjusts the checks to changes of N, R and W.

use quorate_core::config::Replication;
use quorate_core::layout::Rings;
use quorate_core::node::Node;

use super::checker::Checker;
use crate::world::Cluster;

impl Checker {
    /// Returns true if read and write quorums have overlapped (R + W > N) in every layout so far.
    pub(super) fn overlapping(&self) -> bool {
        self.replications.all().all(Replication::quorums_overlap)
    }

    /// Records the replication of a new layout.
    pub(super) fn note_replication(&mut self, rings: &Rings) {
        if self.replications.note(rings.id.version, rings.replication()) {
            self.losses.begin_change(rings.replication());
        }
    }

    /// Adopts the fault budget of the newest replication, once some node has completed the change to it.
    pub(crate) fn note_completed_change(&mut self, cluster: &Cluster) {
        let Some(newest) = cluster.rings() else { return };
        let mut known = cluster.hosts().filter_map(|host| host.control()).map(Node::rings);
        if known.any(|rings| rings.id == newest.id && rings.is_all_settled()) {
            let replication = newest.replication().among(newest.layout().len());
            self.losses.complete_change(replication, |key, store| cluster.heirs_of(key, store));
        }
    }
}
