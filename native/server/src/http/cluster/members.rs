//! The routes for planned membership changes: adding, removing and replacing nodes, and decommissioning this one.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use hyper::{StatusCode, Uri};
use quorate_api::{ClusterMember, ClusterMembersResponse, LeaveResponse, MemberChangeRequest, MemberChangeResponse};
use quorate_core::id::{Address, NodeId};
use quorate_core::layout::{ChangeError, Role};
use quorate_core::membership::Member;
use quorate_core::node::{LayoutRequest, Node};
use quorate_storage::Store;
use serde::Deserialize;

use super::layout_change::{check_regions, removal, replacement};
use crate::config::{Endpoint, UnitError};
use crate::diagnosis::roster;
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::observability::trace::state_text;

/// The maximum body size.
const BODY_BYTES_MAX: usize = 4_096;

impl App {
    /// Invites the node at an address, and returns its id once it is a member. A node with an unexpected id is not
    /// invited.
    pub(crate) async fn introduce(
        &self,
        address: &str,
        expected: Option<NodeId>,
    ) -> Result<(NodeId, Address), ApiError> {
        if !self.settings.gossip {
            return Err(ApiError::conflict(
                "this node was started with --gossip false and does not connect to other nodes",
            ));
        }
        let Endpoint(address) = address.parse().map_err(|error: UnitError| ApiError::invalid(error.to_string()))?;
        let invitee = self.runtime.identify(address.clone()).await?;
        let found = invitee.node.clone();
        if let Some(expected) = expected.filter(|expected| *expected != found) {
            return Err(ApiError::conflict(format!(
                "the node at {address} is {found}, not {expected}; nothing was changed"
            )));
        }
        self.runtime.introduce(invitee).await?;
        Ok((found, address))
    }
}

/// Lists the members and their ownership.
pub(crate) async fn list(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let members = app
        .runtime
        .node(|node| {
            let layout = node.rings().layout();
            let known: Vec<_> = roster::members(node).collect();
            let members: BTreeMap<&NodeId, &Member> =
                known.iter().map(|known| (&known.member.node, &*known.member)).collect();
            let unknown = layout.roles().filter(|(owner, _)| !members.contains_key(owner));
            let listed = members
                .values()
                .map(|member| cluster_member(&member.node, Some(member), layout.role(&member.node)))
                .chain(unknown.map(|(owner, role)| cluster_member(owner, None, Some(role))))
                .collect();
            ClusterMembersResponse { layout_version: layout.version(), members: listed }
        })
        .await?;
    Ok(response::json(&members))
}

fn cluster_member(node: &NodeId, member: Option<&Member>, role: Option<&Role>) -> ClusterMember {
    ClusterMember {
        node_id: node.to_string(),
        address: member.map(|member| member.address.to_string()),
        status: member.map_or("unknown", |member| state_text(member.state)).into(),
        stopped: member.is_some_and(|member| member.stopped),
        owner: role.is_some(),
        zone: role.map(|role| &role.zone).or_else(|| member.map(|member| &member.zone)).map(ToString::to_string),
        weight: role.map(|role| role.weight.get()),
    }
}

/// A kind of membership change.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Add,
    Remove,
    Replace,
}

impl Form<'_> for MemberChangeRequest<Action, NodeId> {
    const FORMAT: &'static str = r#"{"action": "add", "address": "HOST:PORT"}, {"action": "remove", "node_id": NODE} or {"action": "replace", "node_id": NODE, "new_node_id": NODE}"#;
}

/// Adds, removes or replaces one node.
pub(crate) async fn change(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let MemberChangeRequest::<Action, NodeId> { action, node_id, new_node_id, address, http_address } =
        app.read_json(request, BODY_BYTES_MAX).await?;
    let address = http_address.or(address);
    match action {
        Action::Add | Action::Remove if new_node_id.is_some() => {
            Err(ApiError::invalid("\"new_node_id\" belongs to the action \"replace\"; nothing was changed"))
        }
        Action::Add => add(&app, node_id, address).await,
        Action::Remove => remove(&app, named(node_id, "the node to remove")?).await,
        Action::Replace => replace(&app, named(node_id, "the node to replace")?, new_node_id, address).await,
    }
}

fn named(node: Option<NodeId>, meaning: &str) -> Result<NodeId, ApiError> {
    node.ok_or_else(|| ApiError::invalid(format!("the body has no \"node_id\": set it to {meaning}")))
}

async fn add(app: &App, expected: Option<NodeId>, address: Option<String>) -> Result<Response, ApiError> {
    let address =
        address.ok_or_else(|| ApiError::invalid("the body has no \"address\": set it to the new node's HOST:PORT"))?;
    let (node, address) = app.introduce(&address, expected).await?;
    let address = Some(address.into());
    let status = Some("alive".into());
    Ok(response::json(&MemberChangeResponse { address, status, ..changed("add", node) }))
}

fn changed(action: &str, node: NodeId) -> MemberChangeResponse {
    MemberChangeResponse { action: action.into(), node_id: node.into(), ..MemberChangeResponse::default() }
}

async fn remove(app: &App, node: NodeId) -> Result<Response, ApiError> {
    let id =
        app.propose_layout(LayoutRequest::Changes { base: None, changes: vec![removal(node.clone())].into() }).await?;
    Ok(response::json(&MemberChangeResponse { layout_version: Some(id.version), ..changed("remove", node) }))
}

/// Replaces `old` with an existing member, or with the node at an address.
async fn replace(app: &App, old: NodeId, new: Option<NodeId>, address: Option<String>) -> Result<Response, ApiError> {
    let joins = address.is_some();
    let new = match (address, new) {
        (Some(address), expected) => {
            check_owner(app, old.clone()).await?;
            app.introduce(&address, expected).await?.0
        }
        (None, Some(new)) => new,
        (None, None) => {
            return Err(ApiError::invalid(
                "the body has no replacement node: set \"new_node_id\" to a live member, or give its \"address\"",
            ));
        }
    };
    let proposal = async {
        let old = old.clone();
        let new = new.clone();
        let change = app.runtime.node(move |node| replacement(node, &old, &new)).await??;
        app.propose_layout(LayoutRequest::Changes { base: None, changes: vec![change].into() }).await
    };
    let joined = |error: ApiError| error.taking_effect(true).with(|body| body.message += "; the new node has joined");
    let id = proposal.await.map_err(|error| if joins { joined(error) } else { error })?;
    let new_node_id = Some(new.into());
    let layout_version = Some(id.version);
    Ok(response::json(&MemberChangeResponse { new_node_id, layout_version, ..changed("replace", old) }))
}

/// Fails unless a node is an owner, so that no replacement joins for a request that fails.
async fn check_owner(app: &App, old: NodeId) -> Result<(), ApiError> {
    let check = move |node: &Node<Store>| match node.rings().layout().is_owner(&old) {
        true => Ok(()),
        false => Err(ChangeError::NotAnOwner(old)),
    };
    Ok(app.runtime.node(check).await??)
}

/// Decommissions this node: it hands off its data, and then its process exits.
pub(crate) async fn leave(State(app): State<Arc<App>>, uri: Uri) -> Result<Response, ApiError> {
    let me = &app.settings.node_id;
    let query = Query::of(&uri)?;
    // Behind a load balancer, the request may reach another node than the one whose plan was confirmed.
    if let Some(meant) = query.get("node_id").filter(|meant| *meant != me.as_str()) {
        return Err(ApiError::conflict(format!(
            "this is {me}, not {meant}. Nothing was changed: send the request to that node, or run `quorate remove {meant}`"
        )));
    }
    app.runtime.node(|node| check_regions(node, &vec![removal(node.id().clone())].into())).await??;
    let id = match query.number("base")? {
        // A running node leaves once a layout has removed it.
        Some(base) => {
            let changes = vec![removal(me.clone())].into();
            app.runtime.change_layout(base, changes).await.ok_or_else(ApiError::interrupted)??
        }
        None => app.runtime.leave().await.ok_or_else(ApiError::interrupted)??,
    };
    let leaving =
        LeaveResponse { node_id: app.settings.node_id.to_string(), leaving: true, layout_version: id.version };
    Ok(response::json_with(StatusCode::ACCEPTED, &leaving))
}
