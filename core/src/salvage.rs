//! Recovery of a store that has lost rows to corruption, without knowing which. The runtime copies the readable rows; this
//! module says which of them stay valid.

use crate::node::Node;
use crate::storage::{Batch, Space, Storage};

/// The prefix of the control plane's rows in [`Space::Meta`].
pub const NODE_ROWS: &[u8] = b"node/";
/// The prefix of the Raft rows in [`Space::Meta`].
pub const STRONG_ROWS: &[u8] = b"strong/";
/// The prefix of the Raft log in [`Space::Meta`].
pub const LOG_ROWS: &[u8] = b"strong/log/";
/// The prefixes of the indexes over the objects in [`Space::Meta`].
const INDEX_ROWS: [&[u8]; 2] = [b"shard/deleted/", b"shard/ending/"];
/// The prefix of the dot leases in [`Space::Meta`].
const LEASE_ROWS: &[u8] = b"shard/lease/";

/// The way in which a store goes on after a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// It poses as an old copy of itself. So the other members make it take a new actor and pull everything again.
    FromPeers {
        /// True if every key has another replica, and the strong keys have a majority without this node.
        is_replicated: bool,
    },
    /// It is the only owner, and goes on with the rows that are left.
    Alone,
    /// It has lost its identity, or the Raft state of the only copy of the strong keys. It starts as a new node that
    /// already has objects.
    AsNewNode,
}

impl Recovery {
    /// Chooses the recovery by the salvaged [`NODE_ROWS`]. The batch must be applied after the rows are removed that it
    /// does not [keep](Self::keeps).
    #[must_use]
    pub fn plan<S: Storage>(node_rows: &S, has_lost_strong_rows: bool) -> (Self, Batch) {
        match Node::rewound(node_rows) {
            Some((0, ..)) if !has_lost_strong_rows => (Self::Alone, Batch::default()),
            Some((0, ..)) | None => (Self::AsNewNode, Batch::default()),
            Some((other_owners, replicas, batch)) => {
                (Self::FromPeers { is_replicated: other_owners >= 2 && replicas >= 2 }, batch)
            }
        }
    }

    /// True if other nodes make up for the loss.
    #[must_use]
    pub const fn is_lossless(self) -> bool {
        matches!(self, Self::FromPeers { is_replicated: true })
    }

    /// True if a row stays valid.
    ///
    /// Sync marks and GC watermarks claim that the store is complete: with them, a lost version would count as deleted.
    #[must_use]
    pub fn keeps(self, space: Space, key: &[u8]) -> bool {
        let is_index = INDEX_ROWS.iter().any(|prefix| key.starts_with(prefix));
        match (space, self) {
            (Space::Tree, _) => false,
            (Space::Objects | Space::Hints, _) | (_, Self::Alone) => true,
            (Space::Strong, _) => false,
            (Space::Meta, Self::AsNewNode) => is_index,
            (Space::Meta, Self::FromPeers { .. }) => {
                is_index || key.starts_with(NODE_ROWS) || key.starts_with(LEASE_ROWS)
            }
        }
    }
}
