//! Regions, and the replication between them.

use serde::{Deserialize, Serialize};

use super::health::ClusterHealthResponse;
use super::layout::LayoutOwner;
use super::status::RegionStatus;

/// A region, with the pending keys of all members that responded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct RegionHealth {
    /// The other fields.
    #[serde(flatten)]
    #[cfg_attr(feature = "schema", schemars(description = ""))]
    pub status: RegionStatus,
    /// True for the home region.
    pub home: bool,
    /// Its members.
    pub nodes: Vec<String>,
}

/// Every member's own view of the cluster, and where the views differ.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ClusterHealthResponse"))]
#[non_exhaustive]
pub struct HealthDetails {
    /// The other fields.
    #[serde(flatten)]
    #[cfg_attr(feature = "schema", schemars(description = ""))]
    pub health: ClusterHealthResponse,
    /// The regions of the layout, oldest first; empty if the node's release predates regions.
    #[serde(default)]
    pub regions: Vec<RegionHealth>,
}

/// An owner in a layout.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "LayoutOwner"))]
#[non_exhaustive]
pub struct OwnerDetails {
    /// The other fields.
    #[serde(flatten)]
    #[cfg_attr(feature = "schema", schemars(description = ""))]
    pub owner: LayoutOwner,
    /// Its region; absent if the node's release predates regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

/// The owners in the response of `/api/v1/layout`, with their regions.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LayoutOwners {
    /// The nodes that own data.
    pub owners: Vec<OwnerDetails>,
}
