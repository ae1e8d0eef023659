//! Relays a read-only request to the member that its `node` parameter names. A browser often reaches only one node.

use axum::response::Response;
use hyper::{HeaderMap, Uri};
use quorate_api::encoded;
use quorate_core::id::NodeId;
use quorate_core::membership::State;
use serde_json::value::RawValue;

use super::cluster_id::authorization;
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::spec::route::{Kind, Parameter};

/// The parameter of the routes that can be relayed.
pub(crate) const NODE: Parameter =
    Parameter("node", Kind::Text, "the member to ask, through this node; defaults to this node");

impl App {
    /// Returns the response of the named member, or `None` if the request is for this node. Of the query, only the
    /// numeric parameters in `forwarded` are passed on, so a request is never relayed twice.
    pub(crate) async fn relay(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        forwarded: &[&str],
    ) -> Result<Option<Response>, ApiError> {
        self.relay_with_texts(uri, headers, forwarded, &[]).await
    }

    /// Like [`Self::relay`], but also passes on the parameters in `texts`, which the caller must have validated.
    pub(crate) async fn relay_with_texts(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        numbers: &[&str],
        texts: &[&str],
    ) -> Result<Option<Response>, ApiError> {
        let query = Query::of(uri)?;
        let named = query.get("node").map(NodeId::new).transpose()?;
        let Some(name) = named.filter(|name| *name != self.settings.node_id) else { return Ok(None) };
        // The member's own rejection would become a retryable error here.
        query.bounded_timeout()?;
        let mut pairs = Vec::new();
        for parameter in numbers {
            pairs.extend(query.number(parameter)?.map(|number| format!("{parameter}={number}")));
        }
        for parameter in texts {
            pairs.extend(query.get(parameter).map(|text| format!("{parameter}={}", encoded(text))));
        }
        let wanted = name.clone();
        let member = self.runtime.node(move |node| {
            let member = &node.membership().member(&wanted)?.member;
            (member.state != State::Left).then(|| (member.address.clone(), member.state))
        });
        let unknown = || ApiError::not_found(format!("{name} is not a member of this cluster"));
        let (address, state) = member.await?.ok_or_else(unknown)?;
        if !state.is_present() {
            return Err(unavailable(format!("{name} has been declared dead")));
        }
        let target = format!("{}?{}", uri.path(), pairs.join("&"));
        let result = self.query_member::<Box<RawValue>>(&address, &target, authorization(headers).as_deref()).await;
        let (body, _) = result.map_err(|error| unavailable(format!("cannot query {name}: {error}")))?;
        Ok(Some(response::json(&body)))
    }
}

/// Returns a retryable error whose message does not blame this node.
fn unavailable(message: String) -> ApiError {
    ApiError::not_ready("").with_message(message)
}
