//! `ClusterPin`: the cluster that a group of connections stays with, whichever node responds at an address.

use std::sync::{Arc, PoisonError, RwLock};

use hyper::HeaderMap;
use hyper::header::HeaderValue;

use crate::api::{CLUSTER, FORMER_CLUSTER};

/// A cluster ID, and the endpoints that may set it. Clones share the ID.
#[derive(Clone, Debug)]
pub struct ClusterPin {
    id: Arc<RwLock<Option<HeaderValue>>>,
    endpoints: Arc<[String]>,
}

impl ClusterPin {
    /// Pins `id`, or else the cluster of the first of the endpoints that reports one.
    pub fn new(id: Option<HeaderValue>, endpoints: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let endpoints = endpoints.into_iter().map(|endpoint| endpoint.as_ref().to_owned()).collect();
        Self { id: Arc::new(id.into()), endpoints }
    }

    /// Returns the ID, once it is known.
    #[must_use]
    pub fn id(&self) -> Option<HeaderValue> {
        self.id.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns [`Self::id`] as text.
    #[must_use]
    pub fn text(&self) -> Option<String> {
        self.id()?.to_str().ok().map(Into::into)
    }

    /// Returns true if the user has named this address. Any other is merely advertised.
    pub(crate) fn is_endpoint(&self, address: &str) -> bool {
        self.endpoints.iter().any(|endpoint| endpoint == address)
    }

    /// Adopts the cluster in an endpoint's response, if none is pinned, or the pinned one has joined it.
    pub(super) fn learn(&self, address: &str, headers: &HeaderMap) {
        let is_open = |id: Option<&HeaderValue>| id.is_none() || id == headers.get(FORMER_CLUSTER);
        if is_open(self.id().as_ref()) && self.is_endpoint(address) {
            let mut id = self.id.write().unwrap_or_else(PoisonError::into_inner);
            if is_open(id.as_ref()) {
                *id = headers.get(CLUSTER).cloned();
            }
        }
    }
}
