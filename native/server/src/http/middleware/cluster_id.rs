//! The cluster ID in requests and responses. An address may lead to another cluster than the one that its user expects.

use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderName, HeaderValue};
use quorate_api::{CLUSTER, FORMER_CLUSTER};
use quorate_client::transport::ClusterPin;
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::id::Address;

use crate::http::App;
use crate::http::common::error::ApiError;

/// The header name, in lower case.
pub(crate) const HEADER: HeaderName = HeaderName::from_static(CLUSTER);

/// Returns the caller's credentials for forwarding: a token that may read here may read on other members.
pub(crate) fn authorization(headers: &HeaderMap) -> Option<String> {
    headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()).map(str::to_owned)
}

impl App {
    /// Rejects a request that names another cluster.
    pub(crate) fn check_cluster(&self, request: &HeaderMap) -> Result<(), ApiError> {
        match request.get_all(HEADER).iter().find(|named| !self.runtime.cluster_ids.contains(named)) {
            Some(named) => Err(ApiError::wrong_cluster(named)),
            None => Ok(()),
        }
    }

    /// Adds the cluster ID to the response to a request for the cluster `named`.
    pub(crate) fn add_cluster(&self, named: Option<HeaderValue>, response: &mut HeaderMap) {
        let ids = &self.runtime.cluster_ids;
        let Some(current) = ids.current() else { return };
        if let Some(former) = named.filter(|named| *named != current && ids.contains(named)) {
            response.insert(FORMER_CLUSTER, former);
        }
        response.insert(HEADER, current);
    }

    /// Returns the pin for a request to a member. Until an upgrade is finished, its address counts as an endpoint,
    /// because an earlier release needs the token to report its cluster.
    pub(crate) async fn pin_for(&self, address: &Address) -> ClusterPin {
        let cluster_version = self.runtime.node(|node| node.rings().layout().cluster_version()).await;
        let may_be_older = cluster_version.is_ok_and(|cluster_version| cluster_version < ClusterVersion::NEWEST);
        ClusterPin::new(self.runtime.cluster_ids.current(), may_be_older.then_some(address.as_str()))
    }
}
