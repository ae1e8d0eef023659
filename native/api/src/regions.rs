//! Regions, and the replication between them.

use serde::{Deserialize, Serialize};

use super::layout::LayoutReplication;

/// A region, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RegionStatus {
    /// Its name.
    pub name: String,
    /// The number of its owners.
    pub owners: usize,
    /// The number of those that are alive.
    pub alive: usize,
    /// The keys with writes that it has yet to confirm; 0 for the node's own region.
    pub pending_keys: u64,
    /// The age of the oldest of those writes, in milliseconds. Confirmation takes 1 to 2 s longer than delivery.
    pub lag_ms: u64,
}

/// A region, by the reports of all members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RegionHealth {
    /// Its name.
    pub name: String,
    /// The number of its owners.
    pub owners: usize,
    /// The number of those that are alive.
    pub alive: usize,
    /// The keys with writes that it has yet to confirm; a lower bound unless `missing_reports` is empty.
    pub pending_keys: u64,
    /// The age of the oldest of those writes, in milliseconds; a lower bound likewise.
    pub lag_ms: u64,
    /// True for the home region.
    pub home: bool,
    /// Its members.
    pub nodes: Vec<String>,
    /// The owners in other regions that did not report the writes which they have for this one.
    #[serde(default)]
    pub missing_reports: Vec<String>,
    /// N, R and W in effect there. They are lower than the cluster's if it has fewer owners than N.
    #[serde(default)]
    pub in_effect: LayoutReplication,
    /// The share of its ring that cannot be read, 0 to 100; null if none of its nodes responded.
    pub unreadable_percent: Option<f64>,
    /// The share of its ring that cannot be written, because owners are down or their disks are full or hung; null
    /// likewise.
    pub unwritable_percent: Option<f64>,
}
