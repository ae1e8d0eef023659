//! What the disks hold of one key, including what no node reports: hints, and the replicas of nodes that are down.

use alloc::vec::Vec;

use quorate_core::causality::SiblingSet;
use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::shard;
use quorate_core::view::VersionView;
use serde::{Deserialize, Serialize};

use super::World;

/// One key on the disks of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyOnDisk {
    /// The versions that nothing on any disk supersedes.
    pub newest: Vec<VersionView>,
    /// Its replicas and hints.
    pub rows: Vec<RowOnDisk>,
}

/// A replica or a hint on one disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowOnDisk {
    /// The node that has the disk.
    pub node: NodeId,
    /// The owner that it is kept for, if it is a hint.
    pub hint_for: Option<NodeId>,
    /// Its live versions, without their issuers.
    pub versions: Vec<VersionView>,
}

impl World {
    /// Returns what every disk holds of a key, whether or not its node is running.
    #[must_use]
    pub(crate) fn key_on_disk(&self, key: &Key) -> KeyOnDisk {
        let (mut sets, mut rows) = (Vec::new(), Vec::new());
        for host in self.cluster.hosts() {
            let memory = host.store_of(Position::of(key).slice()).memory();
            let replica = shard::load(memory, key).ok().map(|set| (None, set));
            let hints = shard::hinted(memory, key).map(|(owner, set)| (Some(owner), set));
            for (hint_for, set) in replica.into_iter().chain(hints) {
                let versions = VersionView::all_of(&set, |_| None);
                if !versions.is_empty() {
                    rows.push(RowOnDisk { node: host.node.clone(), hint_for, versions });
                }
                sets.push(set);
            }
        }
        KeyOnDisk { newest: VersionView::all_of(&SiblingSet::merged(sets.iter()), |_| None), rows }
    }
}
