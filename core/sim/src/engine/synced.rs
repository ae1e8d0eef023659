//! What each node would still have after a power failure.

use alloc::vec::Vec;

use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::shard;
use quorate_core::storage::Space;
use quorate_core::view::VersionView;
use serde::{Deserialize, Serialize};

use super::World;

/// The prefix of the row with a Raft member's `currentTerm` and `votedFor`.
const VOTE_ROW: &[u8] = b"strong/vote/";

/// The synced part of one node's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncedState {
    /// The node that has the disk.
    pub node: NodeId,
    /// Its replica of the key.
    pub versions: Vec<VersionView>,
    /// True if it has a `votedFor`.
    pub has_vote: bool,
}

impl World {
    /// Returns the synced state of every node. It copies their disks, so it suits only small runs.
    #[must_use]
    pub fn synced(&self, key: &Key) -> Vec<SyncedState> {
        let mut all = Vec::new();
        for host in self.cluster.hosts() {
            let replica = shard::load(&host.store_of(Position::of(key).slice()).durable_copy(), key);
            let versions = replica.map(|set| VersionView::all_of(&set, |_| None)).unwrap_or_default();
            let has_vote = host.stores().last().is_some_and(|strong| {
                let disk = strong.durable_copy();
                let mut votes = disk.rows(Space::Meta).filter(|(name, _)| name.starts_with(VOTE_ROW));
                votes.any(|(_, row)| matches!(postcard::from_bytes(row), Ok::<(u64, Option<u64>), _>((_, Some(_)))))
            });
            all.push(SyncedState { node: host.node.clone(), versions, has_vote });
        }
        all
    }
}
