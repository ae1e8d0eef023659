//! The regions as this node sees them, and what it has yet to replicate to each.

use quorate_api::{RegionHealth, RegionStatus};
use quorate_core::id::{NodeId, Region};
use quorate_core::membership::State;
use quorate_core::node::Node;
use quorate_core::shard::Shard;
use quorate_storage::Store;

use super::roster;
use crate::runtime::{NoResponse, Runtime};

/// The lag from which a region is reported, as in the alert `QuorateRegionLagging`.
const LAGGING_AFTER_MS: u64 = 300_000;

/// Returns this node's region.
pub(crate) fn own(node: &Node<Store>) -> Region {
    node.region_of(node.membership().me()).unwrap_or_default()
}

/// Describes the regions of the layout, without their backlogs.
pub(crate) fn of_layout(node: &Node<Store>) -> Vec<RegionHealth> {
    let layout = node.rings().layout();
    let describe = |name: Region| {
        let is_in = |region: Option<Region>| region.as_ref() == Some(&name);
        let owners: Vec<&NodeId> = layout.owners().filter(|owner| is_in(layout.region_of(owner))).collect();
        let members = roster::members(node).map(|known| known.member).filter(|member| member.state != State::Left);
        let known = owners.iter().filter_map(|owner| node.membership().member(owner));
        RegionHealth {
            name: name.to_string(),
            owners: owners.len(),
            alive: known.filter(|known| known.member.state == State::Alive).count(),
            home: name == layout.home_region(),
            nodes: members.filter(|it| is_in(node.region_of(it))).map(|it| it.node.to_string()).collect(),
            ..RegionHealth::default()
        }
    };
    if layout.is_empty() { Vec::new() } else { layout.regions().into_iter().map(describe).collect() }
}

/// Describes the regions, with this node's backlog for each.
pub(crate) async fn statuses(runtime: &Runtime) -> Result<Vec<RegionStatus>, NoResponse> {
    let backlogs: Vec<_> = runtime.shards(Shard::backlogs).await?.into_iter().flatten().collect();
    let with_backlog = |RegionHealth { name, owners, alive, .. }| {
        let mut status = RegionStatus { name, owners, alive, pending_keys: 0, lag_ms: 0 };
        for backlog in backlogs.iter().filter(|backlog| backlog.region.as_str() == status.name) {
            status.pending_keys += backlog.keys;
            status.lag_ms = status.lag_ms.max(backlog.lag.as_millis().try_into().unwrap_or(u64::MAX));
        }
        status
    };
    Ok(runtime.node(of_layout).await?.into_iter().map(with_backlog).collect())
}

/// Describes the first region that lags.
pub(super) fn describe_lag(regions: &[RegionStatus]) -> Option<String> {
    let RegionStatus { name, pending_keys, lag_ms, .. } = regions.iter().find(|it| it.lag_ms >= LAGGING_AFTER_MS)?;
    Some(format!(
        "the region {name} is {} minutes behind, with {pending_keys} keys pending. Check the link to it, and that its \
         nodes are running and have free disk space",
        lag_ms / 60_000
    ))
}
