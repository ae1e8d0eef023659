//! A response from `/api/v1/cluster/health`, arranged for display. Pure.

use std::ops::Deref;

use quorate_api::{ClusterHealthResponse, NodeWarning};
use serde::Deserialize;

/// The cluster's health, as the serving node reported it. It omits the dead members outside the newest layout, and has
/// regions only if there are several.
#[derive(Debug, Deserialize)]
#[serde(from = "ClusterHealthResponse")]
pub(crate) struct Report(ClusterHealthResponse);

impl From<ClusterHealthResponse> for Report {
    fn from(mut response: ClusterHealthResponse) -> Self {
        response.take_removed();
        if response.regions.len() == 1 {
            response.regions.clear();
        }
        Self(response)
    }
}

impl Deref for Report {
    type Target = ClusterHealthResponse;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Report {
    /// Returns the seconds since each node went down, if the serving node witnessed it.
    #[must_use]
    pub(crate) fn failure_ages_s(&self) -> Vec<u64> {
        let witnessed = self.nodes.values().filter(|member| member.status == "dead" && !member.status_began_earlier);
        witnessed.filter_map(|member| member.status_for_s).collect()
    }

    /// Returns the name of a member's region, if there are several.
    pub(crate) fn region_of(&self, node: &str) -> Option<&str> {
        let region = self.regions.iter().find(|region| region.nodes.iter().any(|member| member == node))?;
        Some(&region.name)
    }

    /// Returns true if a member warns of its disk.
    pub(crate) fn has_disk_warning(&self, node: &str) -> bool {
        let codes = [NodeWarning::DISK_LOW, NodeWarning::DISK_FULL, NodeWarning::DISK_HUNG];
        self.warnings.iter().any(|warning| warning.node_id == node && codes.contains(&warning.code.as_str()))
    }
}
