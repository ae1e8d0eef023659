//! Reports the caller's identity and permissions, from which the dashboard derives its controls.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use hyper::header::{HeaderValue, ORIGIN};
use hyper::{HeaderMap, Uri};
use quorate_api::{MemberUrl, WhoamiResponse};
use quorate_core::membership::State as MemberState;

use super::assets::NAMED_MAX;
use crate::config::Origin;
use crate::diagnosis::roster;
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::middleware::access::presented_token;
use crate::http::middleware::origin::Sender;

/// Returns the token's name, role and prefixes, what the calling page may do, and where it can fail over.
pub(crate) async fn get(State(app): State<Arc<App>>, uri: Uri, mut headers: HeaderMap) -> Result<Response, ApiError> {
    // Browsers omit `Origin` from a same-origin GET, but send it with writes and WebSockets.
    if let Some(origin) = Query::of(&uri)?.get("origin") {
        let value = origin.parse::<Origin>().ok().and_then(|_| HeaderValue::from_str(origin).ok());
        let invalid = || ApiError::invalid(format!("origin must be like https://db.example.org:8080, not {origin:?}"));
        headers.insert(ORIGIN, value.ok_or_else(invalid)?);
    }
    let sender = app.classify_sender(&headers).await?;
    let token = app.trust.tokens.as_deref().map(|tokens| presented_token(tokens, &headers)).transpose()?;
    Ok(response::json(&WhoamiResponse {
        node_id: app.settings.node_id.to_string(),
        cluster_name: app.settings.core.cluster.name.to_string(),
        name: token.as_ref().map(|token| token.name.to_string()),
        role: token.as_ref().map(|token| token.grant.role.to_string()),
        prefixes: token.and_then(|token| token.grant.prefixes).map(|prefixes| prefixes.to_vec()),
        origin_allowed: sender.is_some(),
        dashboard_write: sender.is_some_and(|sender| sender == Sender::Program || app.settings.pages.may_write()),
        members: members(&app).await?,
    }))
}

async fn members(app: &App) -> Result<Vec<MemberUrl>, ApiError> {
    let scheme = if app.settings.tls.is_some() { "https" } else { "http" };
    let members = app.runtime.node(|node| roster::members(node).map(|known| known.member).collect::<Vec<_>>());
    let mut members = members.await?;
    members.retain(|member| member.state != MemberState::Left);
    members.sort_by_key(|member| !member.state.is_present());
    let urls = members
        .iter()
        .take(NAMED_MAX)
        .map(|member| MemberUrl { node_id: member.node.to_string(), url: format!("{scheme}://{}", member.address) });
    Ok(urls.collect())
}
