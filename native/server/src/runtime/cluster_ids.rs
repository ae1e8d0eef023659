//! The node's cluster ID, which request handlers read without waiting for the control plane.

use std::sync::{Arc, PoisonError, RwLock};

use hyper::header::HeaderValue;
use quorate_core::id::ClusterId;

/// The clusters that this process has belonged to, the present one last. A node leaves only an empty cluster for another.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterIds(Arc<RwLock<Vec<HeaderValue>>>);

impl ClusterIds {
    pub(super) fn enter(&self, cluster: Option<ClusterId>) {
        let id = cluster.and_then(|id| HeaderValue::try_from(id.to_string()).ok());
        self.0.write().unwrap_or_else(PoisonError::into_inner).extend(id);
    }

    /// Presents only this ID from now on.
    pub(super) fn replace(&self, cluster: ClusterId) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) =
            Vec::from_iter(HeaderValue::try_from(cluster.to_string()));
    }

    pub(crate) fn current(&self) -> Option<HeaderValue> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).last().cloned()
    }

    pub(crate) fn contains(&self, id: &HeaderValue) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).contains(id)
    }
}
