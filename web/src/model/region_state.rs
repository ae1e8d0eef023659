//! What the drawings need to know of a region.

use quorate_core::id::NodeId;
use quorate_core::view::{ClusterView, KeyView, RegionView};
use quorate_sim::World;
use serde::{Deserialize, Serialize};

/// A region. Of a real cluster's, only the name and the nodes are known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RegionState {
    pub(crate) view: RegionView,
    pub(crate) nodes: Vec<NodeId>,
    /// The watched key, with its placement in this region.
    pub(crate) key: Option<KeyView>,
}

impl RegionState {
    /// Describes the regions of a simulation, given its view and the watched key; none if there is only one.
    pub(crate) fn all_of(world: &World, cluster: &ClusterView, watched: Option<&KeyView>) -> Vec<Self> {
        if !has_several(world) {
            return Vec::new();
        }
        let describe = |view: RegionView| {
            let nodes = cluster.nodes.iter().map(|seen| seen.node.clone());
            let nodes = nodes.filter(|node| world.region_of(node).as_ref() == Some(&view.name)).collect();
            Self { key: watched.and_then(|key| world.key_view_in(&view.name, &key.key)), nodes, view }
        };
        world.regions().into_iter().map(describe).collect()
    }
}

/// Returns true if the newest layout has several regions.
pub(crate) fn has_several(world: &World) -> bool {
    world.layout().is_some_and(|layout| layout.regions().len() > 1)
}
