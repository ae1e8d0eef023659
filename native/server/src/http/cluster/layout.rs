//! The layout routes: show ownership, preview a change, and propose one. The owners decide on proposals.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::{
    LayoutForceRequest, LayoutOwner, LayoutProgress, LayoutReplication, LayoutResponse, LayoutVersionResponse,
    PlanBasis, PlanNode, PlanResponse, PlanTransfer, RebalancingStatus,
};
use quorate_core::config::Replication;
use quorate_core::hash::SLICES;
use quorate_core::id::NodeId;
use quorate_core::layout::{Change, ChangeError, LayoutId, Move, Plan, Progress, Role};
use quorate_core::node::{LayoutRequest, Node};
use quorate_core::ring::Place;
use quorate_storage::Store;

use super::layout_change::{self, ChangesBody, removal};
use super::plan_warnings::Side;
use super::risk::Risk;
use super::{plan_warnings, rebalancing, strong_remedy};
use crate::http::App;
use crate::http::common::convert::{percent, strings};
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::response;
use crate::http::middleware::cluster_id::authorization;

/// The maximum body size of a change, enough to list every node of the largest cluster.
const BODY_BYTES_MAX: usize = 64 * 1_024;

impl App {
    /// Proposes a layout change to the owners.
    pub(crate) async fn propose_layout(&self, request: LayoutRequest) -> Result<LayoutId, ApiError> {
        Ok(self.runtime.request_layout_change(request).await.ok_or_else(ApiError::interrupted)??)
    }
}

/// Returns the newest layout and the progress of rebalancing.
pub(crate) async fn show(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let (mut layout, rings, layout_snapshot) =
        app.runtime.node(|node| (newest_layout(node), node.rings().clone(), node.layout_snapshot())).await?;
    for (owner, node) in layout.owners.iter_mut().zip(rings.layout().owners()) {
        owner.region = rings.layout().region_of(node).map(String::from);
    }
    let RebalancingStatus { waits_for, remedy } = rebalancing::status(&layout_snapshot);
    Ok(response::json(&LayoutResponse {
        waits_for,
        remedy,
        replication: Some(numbers(rings.replication())),
        home_region: Some(rings.layout().home_region().into()),
        feed_retention_s: Some(rings.layout().feed_retention().as_secs()),
        ..layout
    }))
}

const fn numbers(Replication { n, r, w }: Replication) -> LayoutReplication {
    LayoutReplication::new(n.get(), r.get(), w.get())
}

/// Describes the newest layout as the cluster's health does, except for the nodes that rebalancing waits for.
pub(crate) fn newest_layout(node: &Node<Store>) -> LayoutResponse {
    let layout = node.rings().layout();
    let Progress { active, synced, read, passed } = node.progress();
    let owner = |(id, role): (&NodeId, &Role)| LayoutOwner {
        node_id: id.to_string(),
        zone: role.zone.to_string(),
        weight: role.weight.get(),
        place: place_text(&role.place),
        slices_synced: synced.get(id).copied().unwrap_or(0),
        region: None,
    };
    let owners = layout.roles().map(owner).collect();
    let synced = synced.into_iter().map(|(id, slices)| (id.into(), slices)).collect();
    let LayoutVersionResponse { version, epoch, hash, .. } = version_of(layout.id());
    let strategies = node.cluster_config().strategies;
    LayoutResponse {
        version,
        epoch,
        hash,
        owners,
        level: layout.cluster_version().number(),
        strategies: strategies.iter().map(|(prefix, strategy)| (prefix.into(), strategy.as_str().into())).collect(),
        active_versions: active,
        progress: LayoutProgress { slices: SLICES.into(), synced, read, passed },
        not_ready: node.not_ready(),
        ..LayoutResponse::default()
    }
}

/// Formats a place as the name of its original node. That node's later places also have a number.
fn place_text(place: &Place) -> String {
    if place.turn == 0 { place.node.to_string() } else { format!("{}#{}", place.node, place.turn) }
}

/// Formats a layout id. The hash is a string, because many JSON parsers would lose digits of a number.
fn version_of(id: LayoutId) -> LayoutVersionResponse {
    LayoutVersionResponse { version: id.version, epoch: id.epoch, hash: format!("{:016x}", id.hash), remedy: None }
}

/// Previews the data movement that changes would cause, without applying them.
pub(crate) async fn plan(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let token = authorization(request.headers());
    let body: ChangesBody = app.read_json(request, BODY_BYTES_MAX).await?;
    let (plan, layout_snapshot, before, after) = app
        .runtime
        .node(move |node| {
            let changes = layout_change::changes(&body, node)?;
            let current = node.rings().id.version;
            if let Some(planned) = body.base.filter(|base| *base != current) {
                return Err(ChangeError::Stale { planned, current }.into());
            }
            let (layout, plan) = node.plan_all(&changes)?;
            let before = (node.rings().replication(), node.rings().layout().clone());
            let after = (changes.replication.unwrap_or(before.0), layout);
            Ok::<_, ApiError>((plan, node.layout_snapshot(), before, after))
        })
        .await??;
    let layout = &after.1;
    let mut shown = plan_response(&app, &plan, [&before, &after], &layout_snapshot.blockers_of(layout));
    shown.reduces_replicas = Some(plan_warnings::reduces_replicas(&before, &after));
    shown.warnings = plan_warnings::of_replication(&before, &after);
    shown.warnings.extend(plan_warnings::of_regions(&before.1, layout, after.0));
    shown.warnings.extend(plan_warnings::of_voters(&before.1, layout));
    let retention = [&before.1, layout].map(|layout| layout.feed_retention().as_secs());
    if retention[0] != retention[1] {
        shown.feed_retention_s = Some(retention[1]);
    }
    let changes_replication = before.0 != after.0;
    shown.warnings.extend(plan_warnings::of_feed(retention, changes_replication));
    if changes_replication {
        shown.replication = Some(numbers(after.0));
        shown.note += "; owners also compare the ranges that they keep, and copy what they lack";
        shown.warnings.extend(plan_warnings::full_disks(&app, after.1, token.as_deref()).await?);
    }
    Ok(response::json(&shown))
}

fn plan_response(app: &App, plan: &Plan, [before, after]: [&Side; 2], blockers: &[NodeId]) -> PlanResponse {
    let me = &app.settings.node_id;
    let stored_bytes = app.runtime.store().disk_bytes();
    let own_ppm = plan.moves.get(me).map_or(0, |own| own.before_ppm);
    // A share is relative to all replicas in the node's region, under its own layout.
    let replicas = |node: &NodeId, (replication, layout): &Side| {
        u128::from(replication.among(layout.roles_in(layout.region_id_of(node)).count()).n.get())
    };
    let estimate = |ppm: u64, of_node: u128| {
        let own_part = u128::from(own_ppm.max(1)) * replicas(me, before);
        let bytes = u128::from(stored_bytes) * u128::from(ppm) * of_node / own_part;
        (own_ppm > 0 && stored_bytes > 0).then(|| u64::try_from(bytes).unwrap_or(u64::MAX))
    };
    let transfer =
        |ppm, ranges, replicas| PlanTransfer { percent: percent(ppm), ranges, bytes: estimate(ppm, replicas) };
    let node = |(id, moved): (&NodeId, &Move)| PlanNode {
        node_id: id.to_string(),
        share_before_percent: percent(moved.before_ppm),
        share_after_percent: percent(moved.after_ppm),
        takes: transfer(moved.takes_ppm, moved.ranges_taken, replicas(id, after)),
        gives: transfer(moved.gives_ppm, moved.ranges_given, replicas(id, before)),
    };
    let note = "dry run: no data has moved; bytes are estimated from the stored size and ring share of the node in \
                estimated_from, and are null if it stores nothing on disk or owns nothing";
    PlanResponse {
        base: plan.from,
        version: after.1.version(),
        nodes: plan.moves.iter().map(node).collect(),
        waits_for: strings(blockers),
        estimated_from: PlanBasis { node_id: me.to_string(), stored_bytes, share_percent: percent(own_ppm) },
        note: note.into(),
        ..PlanResponse::default()
    }
}

/// Applies changes, provided that the layout still has the version that they were planned for.
pub(crate) async fn apply(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let body: ChangesBody = app.read_json(request, BODY_BYTES_MAX).await?;
    let Some(base) = body.base else {
        return Err(ApiError::invalid(
            "the body has no \"base\": set it to the layout version that the change was planned for, as \
             returned by POST /api/v1/layout/plan",
        ));
    };
    let changes = app.runtime.node(move |node| layout_change::changes(&body, node)).await??;
    let id = app.runtime.change_layout(base, changes).await.ok_or_else(ApiError::interrupted)??;
    Ok(response::json(&version_of(id)))
}

/// Reverts all layout changes in progress.
pub(crate) async fn revert(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    Ok(response::json(&version_of(app.propose_layout(LayoutRequest::Revert).await?)))
}

impl Form<'_> for LayoutForceRequest<NodeId> {
    const FORMAT: &'static str = r#"{"lost": [NODE, ..], "i_know_what_is_lost": true}"#;
}

/// Removes nodes without the owners' agreement, because a majority is lost or rebalancing is blocked on those nodes.
pub(crate) async fn force(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let token = authorization(request.headers());
    let LayoutForceRequest::<NodeId> { mut lost, i_know_what_is_lost } = app.read_json(request, BODY_BYTES_MAX).await?;
    lost.sort_unstable();
    lost.dedup();
    if lost.is_empty() || lost.contains(&app.settings.node_id) {
        return Err(ApiError::invalid(format!(
            "\"lost\" must list the permanently lost nodes, and cannot include this node, {}: send the request to a \
             surviving node",
            app.settings.node_id
        )));
    }
    app.check_layout_force(lost.clone(), token.as_deref()).await?;
    let changes: Vec<Change> = lost.iter().cloned().map(removal).collect();
    let planned = changes.clone();
    let risk = move |node: &Node<Store>| node.plan_force(&planned).map(|forced| (Risk::of(node, &lost), forced));
    let (mut risk, forced) = app.runtime.node(risk).await??;
    if let Some(advice) = strong_remedy::advice(&app, forced, token.as_deref()).await? {
        risk.0.warnings.push(advice.warning);
        risk.0.remedy = advice.remedy;
    }
    if !i_know_what_is_lost {
        return Err(ApiError::unacknowledged(&risk));
    }
    let id = app.propose_layout(LayoutRequest::Force { changes }).await?;
    tracing::warn!("the layout was forced to version {}: {risk}", id.version);
    Ok(response::json(&LayoutVersionResponse { remedy: risk.0.remedy, ..version_of(id) }))
}
