//! Tracks how long nodes were considered dead, to tell which removed nodes a rebalancing may have left behind.

use alloc::collections::BTreeMap;
use core::time::Duration;

use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::membership::{Change, ChangeKind};
use quorate_core::time::Time;

use crate::world::{Cluster, HostIndex};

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

    /// Returns true if a running node was removed, and others considered it dead for so long that they no longer wait
    /// for it.
    pub(super) fn is_abandoned(&self, cluster: &Cluster, node: &NodeId) -> bool {
        let is_long = |(start, end): &(Time, Option<Time>)| end.unwrap_or(cluster.now).since(*start) >= ABANDONED_AFTER;
        self.0.get(node).is_some_and(|outages| outages.values().any(is_long))
            && cluster.rings().is_some_and(|newest| !newest.layout().is_owner(node))
            && cluster.index(node).is_some_and(|host| cluster.hosts[host].control().is_some())
    }

    /// Returns true if a host still routes the reads of a key to an abandoned node.
    pub(super) fn routes_to_abandoned(&self, cluster: &Cluster, host: HostIndex, key: &Key) -> bool {
        let (Some(control), at) = (cluster.hosts[host].control(), Position::of(key)) else { return false };
        let owners = control.rings().reading(at.slice()).ring.preference_list(at).primaries();
        owners.iter().any(|node| self.is_abandoned(cluster, node))
    }
}
