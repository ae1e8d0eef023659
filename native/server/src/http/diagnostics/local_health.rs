//! The part of the cluster's health that the querying node knows by itself, even about members that do not respond.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::{ClusterHealthResponse, LayoutResponse, RebalancingStatus, RegionHealth, UpgradeResponse};
use quorate_core::id::{NodeId, Region};
use quorate_core::layout::{LayoutSnapshot, Plan, Rings};
use quorate_core::membership::MemberEntry;
use quorate_core::node::Node;
use quorate_core::outage::Outage;
use quorate_core::time::Time;
use quorate_storage::Store;

use crate::diagnosis::{quorum, redundancy, roster};
use crate::http::cluster::{layout, rebalancing, upgrade};
use crate::http::common::convert::percent;

/// A snapshot of the control plane.
pub(crate) struct LocalFacts {
    members: Vec<MemberEntry>,
    down: BTreeSet<NodeId>,
    rings: Arc<Rings>,
    layout_snapshot: LayoutSnapshot,
    layout: LayoutResponse,
    upgrade: UpgradeResponse,
}

impl LocalFacts {
    pub(crate) fn of(node: &Node<Store>) -> Self {
        Self {
            members: roster::members(node).collect(),
            down: quorum::down(node),
            rings: node.rings().clone(),
            layout_snapshot: node.layout_snapshot(),
            layout: layout::newest_layout(node),
            upgrade: upgrade::progress(node),
        }
    }

    /// Walks the whole ring, so it is not called on the thread of the control plane.
    pub(crate) fn add_to(self, health: &mut ClusterHealthResponse, now: Time) {
        let layout = self.rings.layout();
        let newest = self.rings.regional(self.rings.newest());
        let shares = Plan::between(newest, newest).moves;
        for MemberEntry { member, since, .. } in &self.members {
            let Some(row) = health.nodes.get_mut(member.node.as_str()) else { continue };
            row.status_for_s = Some(Duration::from_nanos(now.0.saturating_sub(since.0)).as_secs());
            row.stopped = member.stopped;
            row.zone = Some(member.zone.to_string());
            row.share_percent = Some(shares.get(&member.node).map_or(0.0, |share| percent(share.before_ppm)));
        }
        health.regions = health.regions.iter().map(|region| self.complete(region.clone(), health)).collect();
        health.voters_wanted = layout.preferred_voters(|_| true, |_| false).len();
        let RebalancingStatus { waits_for, remedy } = rebalancing::status(&self.layout_snapshot);
        health.layout = LayoutResponse { waits_for, remedy, ..self.layout };
        health.upgrade = self.upgrade;
    }

    /// Adds a region's redundancy and availability, and the reports that its backlog lacks.
    fn complete(&self, mut region: RegionHealth, health: &ClusterHealthResponse) -> RegionHealth {
        let Some(rings) = Region::new(&region.name).ok().and_then(|name| self.rings.of_region(&name)) else {
            return region;
        };
        let has_responded = |name: &str| health.nodes.get(name).is_some_and(|member| member.error.is_none());
        let owners = rings.layout().owners().map(NodeId::to_string);
        region.missing_reports = owners.filter(|name| !region.nodes.contains(name) && !has_responded(name)).collect();
        region.in_effect = redundancy::in_effect(rings.newest());
        if !region.nodes.iter().any(|name| has_responded(name)) {
            return region;
        }
        let is_down = |owner: &NodeId| self.down.contains(owner);
        let outage = Outage::with_blocked_pulls(&rings, &self.layout_snapshot, is_down);
        let (unreadable, for_failures) = quorum::unavailable_percent(&outage);
        let stores_nothing = |owner: &NodeId| is_down(owner) || health.cannot_store(owner.as_str());
        let (_, for_disks) = quorum::unavailable_percent(&Outage::of_writes(&rings, stores_nothing));
        region.unreadable_percent = Some(unreadable);
        region.unwritable_percent = Some(for_failures.max(for_disks));
        region
    }
}
