//! The quorums that a run has had, which decide what its clients were promised.

use alloc::collections::BTreeMap;

use super::checker::Checker;
use crate::config::Replication;
use crate::layout::Rings;
use crate::limits;
use crate::node::Node;
use crate::request::Success;
use crate::sim::clients::Attempt;
use crate::sim::world::Cluster;

/// The replication of a run, by the first layout version of each change.
#[derive(Clone, Debug)]
pub(super) struct Replications(BTreeMap<u64, Replication>);

impl Replications {
    pub(super) fn new(bootstrap: Replication) -> Self {
        Self([(0, bootstrap)].into())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Replication> {
        self.0.values().copied()
    }

    /// Returns true if a response rests on a strict quorum. `quorum` selects R or W.
    pub(super) fn is_strict(&self, open: &Attempt, success: &Success, quorum: fn(Replication) -> u8) -> bool {
        let owners = &success.replicas;
        let responded = success.answers.successful.iter().filter(|node| owners.contains(node)).count();
        let has_owners = |replication| responded >= usize::from(quorum(replication)).min(owners.len());
        // A response does not say which layouts were active, so consider all that may have been.
        let oldest = success.layout_version.saturating_sub(limits::LAYOUTS_MAX as u64);
        let first = self.0.range(..=oldest).next_back().map_or(0, |(version, _)| *version);
        let active = || self.0.range(first..=success.layout_version).map(|(_, replication)| *replication);
        if active().count() == 1 {
            return active().all(has_owners);
        }
        let is_enough = |chosen| active().all(|replication| chosen >= quorum(replication));
        open.call.options.quorum.is_none_or(is_enough)
            && (success.answers.stand_ins.is_empty() || active().all(has_owners))
    }
}

impl Checker {
    /// Returns true if read and write quorums have overlapped (R + W > N) in every layout so far.
    pub(super) fn overlapping(&self) -> bool {
        self.replications.all().all(Replication::quorums_overlap)
    }

    /// Records the replication of a new layout.
    pub(super) fn note_replication(&mut self, rings: &Rings) {
        let before = self.replications.0.range(..=rings.id.version).next_back();
        if before.is_some_and(|(_, before)| *before != rings.replication()) {
            self.replications.0.insert(rings.id.version, rings.replication());
            self.losses.begin_change(rings.replication());
        }
    }

    /// Adopts the fault budget of the newest replication, once some node has completed the change to it.
    pub(crate) fn note_completed_change(&mut self, cluster: &Cluster) {
        let Some(newest) = cluster.rings() else { return };
        let mut known = cluster.hosts().filter_map(|host| host.control()).map(Node::rings);
        if known.any(|rings| rings.id == newest.id && rings.is_all_settled()) {
            let replication = newest.replication().among(newest.layout().len());
            self.losses.complete_change(replication, |key| cluster.owners_of(key).into_iter().collect());
        }
    }
}
