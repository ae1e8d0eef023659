//! The gossip routes: this node's view of the membership, and joining new members. The core owns that state.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::{
    GossipCounts, GossipMember, GossipMembersResponse, GossipRumor, GossipRumorsResponse, GossipStatusResponse,
    GossipTiming, JoinRequest, JoinResponse,
};
use quorate_core::id::NodeId;
use quorate_core::membership::{MemberEntry, Rumor, State as MemberState};

use crate::diagnosis::roster;
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::response;
use crate::observability::trace::state_text;

/// The maximum body size of a join request.
const JOIN_BYTES_MAX: usize = 4_096;

/// Returns the member counts and the gossip timing settings.
pub(crate) async fn status(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let (counts, rumors, suspicion) = app
        .runtime
        .node(|node| {
            let membership = node.membership();
            (roster::counts(node), membership.rumors().count(), membership.suspicion_timeout())
        })
        .await?;
    let timing = app.settings.core.timing;
    Ok(response::json(&GossipStatusResponse {
        gossip_status: GossipCounts {
            current_node: app.settings.node_id.to_string(),
            cluster_size: counts.alive + counts.suspect + counts.dead,
            alive_nodes: counts.alive,
            suspected_nodes: counts.suspect,
            dead_nodes: counts.dead,
            active_rumors: rumors,
        },
        config: GossipTiming {
            gossip_interval: humantime::format_duration(timing.gossip_interval).to_string(),
            probe_interval: humantime::format_duration(timing.probe_interval).to_string(),
            suspicion_timeout: humantime::format_duration(suspicion).to_string(),
        },
    }))
}

/// Lists the members and their states.
pub(crate) async fn members(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let (me, known) = app.runtime.node(|node| (node.id().clone(), roster::members(node).collect::<Vec<_>>())).await?;
    Ok(response::json(&GossipMembersResponse {
        cluster_members: known.iter().map(|one| (one.member.node.to_string(), member(&app, &me, one))).collect(),
        total_members: known.iter().filter(|one| one.member.state != MemberState::Left).count(),
        alive_members: known.iter().filter(|one| one.member.state == MemberState::Alive).count(),
    }))
}

fn member(app: &App, me: &NodeId, known: &MemberEntry) -> GossipMember {
    let member = &known.member;
    // A node always sees itself. For a member that was never seen, use the time of its last state change.
    let seen = if member.node == *me {
        std::time::SystemTime::now()
    } else {
        app.runtime.time_of_day(known.last_seen.unwrap_or(known.since))
    };
    GossipMember {
        node_id: member.node.to_string(),
        address: member.address.to_string(),
        status: state_text(member.state).into(),
        stopped: member.stopped,
        last_seen: humantime::format_rfc3339_millis(seen).to_string(),
        heartbeat_seq: known.heartbeats,
        incarnation: member.incarnation,
        zone: member.zone.to_string(),
        tags: member.tags.clone(),
    }
}

/// Lists the updates that are being gossiped.
pub(crate) async fn rumors(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let rumor = |Rumor { claim, sent, .. }: &Rumor| GossipRumor {
        node_id: claim.member.node.to_string(),
        status: state_text(claim.member.state).into(),
        incarnation: claim.member.incarnation,
        noticed_by: claim.by.to_string(),
        times_sent: *sent,
    };
    let rumors: Vec<_> = app.runtime.node(move |node| node.membership().rumors().map(rumor).collect()).await?;
    Ok(response::json(&GossipRumorsResponse { active_rumors: rumors.len(), rumors }))
}

impl Form<'_> for JoinRequest<NodeId> {
    const FORMAT: &'static str = r#"{"address": "HOST:PORT"}"#;
}

/// Invites a node to join, and responds once it is a member.
pub(crate) async fn join(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let JoinRequest::<NodeId> { node_id, address } = app.read_json(request, JOIN_BYTES_MAX).await?;
    let (found, address) = app.introduce(&address, node_id).await?;
    Ok(response::json(&JoinResponse { node_id: found.into(), address: address.into(), status: "alive".into() }))
}
