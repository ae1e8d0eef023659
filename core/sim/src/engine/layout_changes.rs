//! The operator of a simulated cluster: requests the layout changes of a schedule, except those beyond what the protocol
//! claims to tolerate.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::config::Strategy;
use quorate_core::event::EventKind;
use quorate_core::id::NodeId;
use quorate_core::layout::{Change, ChangeSet, ExclusionReason, RegionChange, RegionId};
use quorate_core::node::LayoutRequest;

use super::World;
use crate::world::HostIndex;
use crate::{Fault, FeedAction, LayoutChange, RegionAction};

/// The time within which the removal of an owner has either completed or been abandoned.
const REMOVAL_WITHIN: Duration = Duration::from_secs(20);
/// The cluster never shrinks below this many owners: with two, every decision would need both.
const OWNERS_MIN: usize = 3;
const TOO_FEW_VOTES: &str = "too few of the remaining owners would still have their layout votes";

impl World {
    /// Requests a layout change, unless the cluster could not tolerate it.
    pub(super) fn change_layout(&mut self, host: HostIndex, change: &LayoutChange) {
        // A new node and a consumer start whatever the state of the node that the step names.
        let needs_process =
            !matches!(change, LayoutChange::Region(RegionAction::Start(_)) | LayoutChange::Feed(FeedAction::Follow(_)));
        if needs_process && (!self.cluster.hosts[host].is_running() || self.cluster.hosts[host].paused) {
            return self.spare(host, "its process is not running".into());
        }
        match self.record_removal(host, change) {
            Ok(()) => self.request_change(host, change),
            Err(reason) => self.spare(host, reason),
        }
    }

    fn change_regions(&mut self, host: HostIndex, change: RegionChange) {
        let layout = self.layout().cloned().unwrap_or_default();
        let goes =
            |owner: &NodeId| layout.region_of(owner).is_some_and(|region| change == RegionChange::Remove(region));
        if layout.owners().any(goes) && !self.can_decide(|_| false, goes) {
            return self.spare(host, TOO_FEW_VOTES.into());
        }
        self.request_changes(host, change.into());
    }

    fn request_changes(&mut self, host: HostIndex, changes: ChangeSet) {
        let outputs = self.cluster.hosts[host].change_layout(self.cluster.now, changes);
        self.execute_outputs(host, outputs);
    }

    /// Records the owner that a change removes, if any. Fails if too few would be left for all replicas of a key, or
    /// for a majority.
    fn record_removal(&mut self, host: HostIndex, change: &LayoutChange) -> Result<(), String> {
        let leaving = match change {
            LayoutChange::Leave => self.cluster.host_name(host).clone(),
            LayoutChange::Remove { node } | LayoutChange::Replace { old: node, .. } => node.clone(),
            _ => return Ok(()),
        };
        let region = self.cluster.region_of(&leaving);
        if !self.has_spare_owner(region) {
            let n = usize::from(self.cluster.replication().n.get());
            let owners = self.staying_owners(region);
            let owners = match owners {
                1 => "there is only 1 owner".into(),
                _ => format!("there are only {owners} owners"),
            };
            return Err(if n < OWNERS_MIN {
                format!("{owners}, and with fewer, a majority would need all of them")
            } else {
                format!("each key has {n} replicas, and {owners}")
            });
        }
        if !self.can_decide(|_| false, |owner| *owner == leaving) {
            return Err(TOO_FEW_VOTES.into());
        }
        self.removals.insert(leaving, self.cluster.now);
        Ok(())
    }

    fn request_change(&mut self, host: HostIndex, change: &LayoutChange) {
        let changes = |changes: Vec<Change>| LayoutRequest::Changes { base: None, changes: changes.into() };
        let remove = |node: &NodeId| Change::Remove { node: node.clone(), why: ExclusionReason::Removed };
        let (fault, request) = match change {
            LayoutChange::Leave => {
                self.checker.note(Fault::Leave);
                let outputs = self.cluster.hosts[host].leave(self.cluster.now);
                return self.execute_outputs(host, outputs);
            }
            LayoutChange::Replication(replication) => {
                self.checker.note(Fault::Replication);
                return self.request_changes(host, (*replication).into());
            }
            LayoutChange::Region(RegionAction::Start(region)) => return self.add_in(region),
            LayoutChange::Region(RegionAction::Change(change)) => return self.change_regions(host, change.clone()),
            LayoutChange::Feed(FeedAction::Follow(options)) => return self.start_consumer(host, options.clone()),
            LayoutChange::Feed(FeedAction::Retain(seconds)) => {
                let feed_retention = Some(Duration::from_secs((*seconds).into()));
                return self.request_changes(host, ChangeSet { feed_retention, ..ChangeSet::default() });
            }
            LayoutChange::Remove { node } => (Fault::Remove, changes([remove(node)].into())),
            LayoutChange::Replace { old, new } => {
                let Some(store) = self.cluster.store_id(new) else { return };
                let (old, new) = (old.clone(), new.clone());
                (Fault::Replace, changes([Change::Replace { old, new, store }].into()))
            }
            LayoutChange::Weigh { node, weight } => {
                let change = Change::Adjust { node: node.clone(), zone: None, weight: Some(*weight) };
                (Fault::Weigh, changes([change].into()))
            }
            LayoutChange::Raise => (Fault::Raise, changes([Change::Raise { level: ClusterVersion::NEWEST }].into())),
            LayoutChange::Strategy { prefix, strategy } => {
                if *strategy == Strategy::Lww {
                    self.cluster.lww_prefixes.push(prefix.clone());
                }
                let change = Change::Strategy { prefix: prefix.clone(), strategy: *strategy };
                (Fault::Strategy, changes([change].into()))
            }
            LayoutChange::Revert => (Fault::Revert, LayoutRequest::Revert),
            LayoutChange::Force { lost } => {
                (Fault::Force, LayoutRequest::Force { changes: lost.iter().map(remove).collect() })
            }
        };
        self.checker.note(fault);
        let outputs = self.cluster.hosts[host].request_layout_change(self.cluster.now, request);
        self.execute_outputs(host, outputs);
    }

    /// Returns true if the operator may remove an owner of a region.
    pub(super) fn has_spare_owner(&mut self, region: RegionId) -> bool {
        self.staying_owners(region) > usize::from(self.cluster.replication().n.get()).max(OWNERS_MIN)
    }

    /// Returns the number of owners in a region whose removal has not been requested recently.
    fn staying_owners(&mut self, region: RegionId) -> usize {
        let now = self.cluster.now;
        self.removals.retain(|_, since| now.since(*since) < REMOVAL_WITHIN);
        let stays = |owner: &&NodeId| !self.removals.contains_key(*owner) && self.cluster.region_of(owner) == region;
        self.cluster.rings().map_or(0, |rings| rings.layout().owners().filter(stays).count())
    }

    /// Reports why a layout change was skipped.
    pub(super) fn spare(&mut self, host: HostIndex, reason: String) {
        self.own_event(host, None, EventKind::ChangeSpared { reason });
    }
}
