//! The regions of a cluster, and the replication between them.

use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::RingView;
use crate::id::Region;
use crate::layout::Rings;

/// The writes that another region has yet to confirm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BacklogView {
    /// That region.
    pub region: Region,
    /// The number of their keys.
    pub keys: u64,
    /// The age of the oldest.
    pub lag: Duration,
}

/// A region of the newest layout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionView {
    /// Its name.
    pub name: Region,
    /// True for the home region.
    pub is_home: bool,
    /// Its ring.
    pub ring: RingView,
    /// The keys that it has yet to confirm to the other regions. Each counts once per owner that holds it back.
    pub pending_keys: u64,
    /// The age of the oldest of those writes.
    pub lag: Duration,
}

impl RegionView {
    /// Describes the regions in the order in which they were added, with the sum of some shards' backlogs.
    #[must_use]
    pub fn all_of(rings: &Rings, backlogs: &[BacklogView]) -> Vec<Self> {
        let view = |name: Region| {
            let backlogs = backlogs.iter().filter(|backlog| backlog.region == name);
            Some(Self {
                is_home: name == rings.layout().home_region(),
                ring: RingView::of(&*rings.of_region(&name)?),
                pending_keys: backlogs.clone().map(|backlog| backlog.keys).sum(),
                lag: backlogs.map(|backlog| backlog.lag).max().unwrap_or_default(),
                name,
            })
        };
        rings.layout().regions().into_iter().filter_map(view).collect()
    }
}
