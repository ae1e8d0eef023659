//! Tracks how long nodes were considered dead, to tell which removed nodes a rebalancing may have left behind.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::id::NodeId;
use crate::membership::{Change, ChangeKind};
use crate::sim::world::{Cluster, HostIndex};
use crate::time::Time;

/// The time after which, by the manual, a rebalancing no longer waits for a removed node that is dead.
const ABANDONED_AFTER: Duration = Duration::from_secs(30);

/// The start and the end of the last time that a node considered another dead, by dead node and observer.
#[derive(Clone, Debug, Default)]
pub(super) struct Outages(BTreeMap<NodeId, BTreeMap<NodeId, (Time, Option<Time>)>>);

impl Outages {
    pub(super) fn note(&mut self, observer: &NodeId, change: &Change, now: Time) {
        match change.kind {
            ChangeKind::Died => {
                _ = self.0.entry(change.node.clone()).or_default().insert(observer.clone(), (now, None));
            }
            ChangeKind::Revived => {
                let outage = self.0.get_mut(&change.node).and_then(|outages| outages.get_mut(observer));
                outage.into_iter().for_each(|(_, end)| _ = end.get_or_insert(now));
            }
            _ => {}
        }
    }

    /// Returns true if a host still routes reads to a running node that was removed, and that others considered dead
    /// for so long that they no longer wait for it.
    pub(super) fn reads_from_abandoned(&self, cluster: &Cluster, host: HostIndex) -> bool {
        let (Some(control), Some(newest)) = (cluster.hosts[host].control(), cluster.rings()) else { return false };
        let is_long = |(start, end): &(Time, Option<Time>)| end.unwrap_or(cluster.now).since(*start) >= ABANDONED_AFTER;
        let is_running =
            |node: &NodeId| cluster.index(node).is_some_and(|host| cluster.hosts[host].control().is_some());
        let mut removed = control.rings().layout().owners().filter(|node| !newest.layout().is_owner(node));
        removed.any(|node| is_running(node) && self.0.get(node).is_some_and(|outages| outages.values().any(is_long)))
    }
}
