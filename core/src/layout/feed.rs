//! What a layout records for the change feed: its retention, and the events after which a cursor may miss changes.

use serde::{Deserialize, Serialize};

use super::regions::RegionId;
use crate::sorted::SortedMap;

/// The terms of a feed that has been enabled at least once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct FeedTerms {
    /// The retention in seconds; 0 while the feed is disabled.
    pub(crate) retention_s: u32,
    /// Differs after every change that invalidates all cursors.
    pub(crate) generation: u32,
    /// The number of stores that have left each region, and their logs with them.
    pub(super) retired: SortedMap<RegionId, u32>,
}

impl FeedTerms {
    pub(crate) fn retired_in(&self, region: RegionId) -> u32 {
        self.retired.get(&region).copied().unwrap_or(0)
    }
}
