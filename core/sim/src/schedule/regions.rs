//! Regions in a schedule.

use alloc::format;
use alloc::string::String;
use core::fmt;
use core::ops::Range;

use quorate_core::id::Region;
use quorate_core::layout::RegionChange;
use quorate_core::planted::RegionBug;
use serde::{Deserialize, Serialize};

use super::feed::FEED_SEEDS;

/// The seeds whose swarms use regions.
pub const REGION_SEEDS: Range<u64> = 8_000_000_000_000..9_000_000_000_000;

/// Returns true if a seed's swarm uses regions.
pub(crate) fn uses_regions(seed: u64) -> bool {
    REGION_SEEDS.contains(&seed) || FEED_SEEDS.contains(&seed) && seed % 3 == 2
}

/// A client whose name starts with this requires a strict quorum in every region.
pub const ALL_REGIONS_CLIENT: &str = "global";

/// What an operator does about regions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RegionAction {
    /// Starts a new node in a region.
    Start(Region),
    /// Requests a change of the layout's regions.
    Change(RegionChange),
    /// Restarts all nodes with a bug, if the build has the `planted` feature.
    Plant(RegionBug),
}

impl RegionAction {
    /// Reads the action from its description.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let name = |text| Region::new(text).ok();
        let (verb, names) = text.split_once(" region ")?;
        Some(Self::Change(match verb {
            "to start a node in the" => return name(names).map(Self::Start),
            "to plant the" => {
                return RegionBug::ALL.iter().copied().find(|bug| format!("bug {bug:?}") == names).map(Self::Plant);
            }
            "to add the" => RegionChange::Add(name(names)?),
            "to remove the" => RegionChange::Remove(name(names)?),
            "to move the home to the" => RegionChange::MoveHome(name(names)?),
            "to rename the" => {
                let (from, to) = names.split_once(" to ")?;
                RegionChange::Rename { from: name(from)?, to: name(to)? }
            }
            _ => return None,
        }))
    }
}

impl fmt::Display for RegionAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, names): (&str, String) = match self {
            Self::Start(name) => ("start a node in", format!("{name}")),
            Self::Plant(bug) => ("plant", format!("bug {bug:?}")),
            Self::Change(RegionChange::Add(name)) => ("add", format!("{name}")),
            Self::Change(RegionChange::Remove(name)) => ("remove", format!("{name}")),
            Self::Change(RegionChange::MoveHome(name)) => ("move the home to", format!("{name}")),
            Self::Change(RegionChange::Rename { from, to }) => ("rename", format!("{from} to {to}")),
        };
        write!(f, "to {verb} the region {names}")
    }
}
