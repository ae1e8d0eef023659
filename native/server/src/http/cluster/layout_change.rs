//! Parses layout changes from a request body into the core's types. The core decides whether a change is possible.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::time::Duration;

use quorate_api::{LayoutChanges, ReplicationChange};
use quorate_core::config::{Replication, Strategy};
use quorate_core::id::{NodeId, Region, Zone};
use quorate_core::layout::{Change, ChangeError, ChangeSet, ExclusionReason, PlanError, RegionChange, RegionError};
use quorate_core::limits::FEED_RETENTION_S_MAX;
use quorate_core::membership::State as MemberState;
use quorate_core::node::Node;
use quorate_storage::Store;

use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;

/// The maximum weight of a node.
const WEIGHT_MAX: u16 = 100;

/// The body of a layout change, with validated names.
pub(crate) type ChangesBody = LayoutChanges<NodeId, Zone, Strategy>;

impl Form<'_> for ChangesBody {
    const FORMAT: &'static str = r#"{"remove": [NODE, ..], "replace": {OLD: NEW}, "weight": {NODE: NUMBER}, "zone": {NODE: ZONE}, "strategy": {PREFIX: "siblings" or "lww"}, "replication": {"n": N, "r": R, "w": W}, "add_region": REGION, "remove_region": REGION, "home_region": REGION, "rename_region": {OLD: NEW}, "feed_retention_s": SECONDS, "base": VERSION}, where each field is optional"#;
}

/// Converts the body to the core's changes.
pub(crate) fn changes(body: &ChangesBody, node: &Node<Store>) -> Result<ChangeSet, ApiError> {
    let mut changes: Vec<Change> = body.remove.iter().cloned().map(removal).collect();
    for (old, new) in &body.replace {
        changes.push(replacement(node, old, new)?);
    }
    let adjusted: BTreeSet<&NodeId> = body.weight.keys().chain(body.zone.keys()).collect();
    for owner in adjusted {
        let weight = body.weight.get(owner).map(|weight| checked_weight(owner, *weight)).transpose()?;
        changes.push(Change::Adjust { node: owner.clone(), zone: body.zone.get(owner).cloned(), weight });
    }
    for (prefix, &strategy) in &body.strategy {
        changes.push(Change::Strategy { prefix: prefix.clone(), strategy });
    }
    let replication = body.replication.filter(|change| *change != ReplicationChange::default());
    let regions = region_changes(body)?;
    if changes.is_empty() && replication.is_none() && regions.is_empty() && body.feed_retention_s.is_none() {
        return Err(ApiError::invalid(
            "the body contains no change: set at least one of \"remove\": [NODE], \"replace\": {OLD: NEW}, \
             \"weight\": {NODE: 2}, \"zone\": {NODE: ZONE}, \"strategy\": {PREFIX: \"lww\"}, \
             \"replication\": {\"n\": 5, \"r\": 3, \"w\": 3}, \"add_region\": REGION, \"feed_retention_s\": 86400",
        ));
    }
    let current = node.rings().id.version;
    if let Some(planned) = body.base.filter(|base| *base != current && replication.is_some()) {
        // The omitted numbers would come from another layout than the one that the operator has seen.
        return Err(ChangeError::Stale { planned, current }.into());
    }
    let mut set = ChangeSet::from(changes);
    set.replication = replication.map(|change| changed_replication(node.rings().replication(), change)).transpose()?;
    set.regions = regions;
    set.feed_retention = body.feed_retention_s.map(checked_retention).transpose()?;
    check_regions(node, &set)?;
    Ok(set)
}

fn region_changes(body: &ChangesBody) -> Result<Vec<RegionChange>, ApiError> {
    let region = |name: &String| Region::new(name).map_err(|error| ApiError::invalid(error.to_string()));
    let renames = body.rename_region.iter();
    let renames = renames.map(|(from, to)| Ok(RegionChange::Rename { from: region(from)?, to: region(to)? }));
    let change = |name: &Option<String>, kind: fn(Region) -> RegionChange| name.as_ref().map(|it| region(it).map(kind));
    renames
        .chain(change(&body.add_region, RegionChange::Add))
        .chain(change(&body.home_region, RegionChange::MoveHome))
        .chain(change(&body.remove_region, RegionChange::Remove))
        .collect()
}

/// Rejects changes for a reason that concerns regions, which the owners' response could not describe.
pub(super) fn check_regions(node: &Node<Store>, set: &ChangeSet) -> Result<(), ApiError> {
    let layout = node.rings().layout();
    let stays = |owner: &&NodeId| !set.changes.contains(&removal((*owner).clone()));
    let kept: Vec<Region> = layout.owners().filter(stays).filter_map(|owner| layout.region_of(owner)).collect();
    if let Some(emptied) = layout.regions().iter().find(|it| layout.has_several_regions() && !kept.contains(it)) {
        return Err(ApiError::conflict(format!(
            "the region {emptied} would have no owner left: to give it up, run `quorate layout apply --remove-region \
             {emptied}`"
        )));
    }
    let concerns_regions = !set.regions.is_empty() || layout.has_several_regions();
    match concerns_regions.then(|| node.plan_all(set)) {
        // Members report their stores to the owners only.
        Some(Err(PlanError::Region(RegionError::Empty(_)))) if !layout.is_owner(node.id()) => Err(ApiError::conflict(
            format!("{} is not an owner, so it cannot add a region: send the request to an owner", node.id()),
        )),
        Some(Err(error @ PlanError::Region(_))) => Err(error.into()),
        _ => Ok(()),
    }
}

fn changed_replication(before: Replication, change: ReplicationChange) -> Result<Replication, ApiError> {
    let [n, r, w] = [(change.n, before.n), (change.r, before.r), (change.w, before.w)]
        .map(|(given, before)| given.unwrap_or_else(|| before.get()));
    Replication::new(n, r, w).map_err(|error| {
        ApiError::invalid(format!("{error}. Nothing was changed. Omitted numbers keep their values, now {before}"))
    })
}

/// Returns the change that removes a node from the ring.
pub(crate) const fn removal(node: NodeId) -> Change {
    Change::Remove { node, why: ExclusionReason::Removed }
}

/// Returns the change that replaces `old`. The new node must be alive, which proves that its store exists.
pub(crate) fn replacement(node: &Node<Store>, old: &NodeId, new: &NodeId) -> Result<Change, ApiError> {
    let Some(known) = node.membership().member(new) else {
        return Err(ApiError::not_found(format!(
            "{new} is not a member of this cluster, so it cannot replace {old}: start it with a seed node of this \
             cluster, or add it with `quorate join ADDRESS`, then retry"
        )));
    };
    if known.member.state != MemberState::Alive {
        return Err(ApiError::conflict(format!(
            "{new} is not alive, so it cannot replace {old}: start it, then retry"
        )));
    }
    if let Some(region) =
        node.rings().layout().region_of(old).filter(|it| node.region_of(&known.member).as_ref() != Some(it))
    {
        return Err(ApiError::conflict(format!(
            "{new} is not in the region {region}, so it cannot replace {old}: start it with --region {region}"
        )));
    }
    let change = Change::Replace { old: old.clone(), new: new.clone(), store: known.member.actor };
    check_regions(node, &vec![change.clone()].into())?;
    Ok(change)
}

fn checked_retention(seconds: u64) -> Result<Duration, ApiError> {
    if seconds > FEED_RETENTION_S_MAX {
        let range = format!("0 to {FEED_RETENTION_S_MAX} seconds (a year)");
        return Err(ApiError::invalid(format!("the retention of the feed must be {range}, not {seconds}")));
    }
    Ok(Duration::from_secs(seconds))
}

fn checked_weight(node: &NodeId, weight: u16) -> Result<NonZeroU16, ApiError> {
    NonZeroU16::new(weight).filter(|weight| weight.get() <= WEIGHT_MAX).ok_or_else(|| {
        ApiError::invalid(format!(
            "the weight of {node} must be 1 to {WEIGHT_MAX}, not {weight}; to drain the node, remove it"
        ))
    })
}
