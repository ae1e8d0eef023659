//! Recovery of a store that has lost an unknown set of rows to corruption. The runtime copies the readable rows; this
//! module decides which of them remain valid.

use alloc::vec::Vec;

use crate::change_log::LogPosition;
use crate::hash::Slice;
use crate::node::Renewal;
use crate::storage::{Batch, Space, Storage};
use crate::strong;

/// The prefix of the control plane's rows in [`Space::Meta`].
pub const NODE_ROWS: &[u8] = b"node/";
/// The prefix of the Raft rows in [`Space::Meta`].
pub const STRONG_ROWS: &[u8] = b"strong/";
/// The prefix of the Raft log in [`Space::Meta`].
pub const LOG_ROWS: &[u8] = b"strong/log/";
/// The prefixes of the indexes over the objects in [`Space::Meta`].
const INDEX_ROWS: [&[u8]; 3] = [DELETED_ROWS, EXPIRY_ROWS, OUTBOX_ROWS];
/// The prefix of the index of deleted keys, whose objects hold only tombstones. It is followed by the object's storage
/// key.
pub const DELETED_ROWS: &[u8] = b"shard/deleted/";
/// The prefix of the expiry index, which lists keys whose values all expire. It is followed by the slice, the latest
/// expiry time and the object's storage key, so a slice's rows are sorted by expiry time.
pub const EXPIRY_ROWS: &[u8] = b"shard/ending/";
/// The prefix of the keys that other regions may lack, in [`Space::Meta`].
pub const OUTBOX_ROWS: &[u8] = b"shard/outbox/";
/// The prefix of the key index in [`Space::Meta`], with the marks of its progress. It can be dropped, but only as a
/// whole: the shards then rebuild it.
pub const KEY_INDEX_ROWS: &[u8] = b"shard/keys/";
/// The prefix of the change log in [`Space::Meta`], with its marks. It is dropped as a whole, which cursors notice.
pub const FEED_ROWS: &[u8] = b"shard/feed/";
/// The prefix of the dot leases in [`Space::Meta`].
const LEASE_ROWS: &[u8] = b"shard/lease/";

/// Returns the storage key of the mark up to which a slice's change log is trimmed. The marks follow all its rows.
pub(crate) fn feed_mark_key(slice: Slice) -> Vec<u8> {
    [FEED_ROWS, &[u8::MAX, slice.number()]].concat()
}

/// The way in which a store recovers from a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// The store takes a new actor and pulls everything again.
    FromPeers {
        /// Set if every key has another replica, and the strong keys have a majority without this node.
        is_replicated: bool,
        /// False if the store may have lost a vote or an entry of the Raft log. It then rejoins the Raft group as a new
        /// member, and until then keeps its strong keys for `quorate strong force`.
        keeps_votes: bool,
    },
    /// The store is the only owner, and continues with the remaining rows.
    Alone,
    /// The store has lost its identity, or the Raft state of the only replica of the strong keys. It starts as a new
    /// node that already has objects.
    AsNewNode,
}

/// The kinds of rows that a store may have lost, other than eventual keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the losses are independent")]
pub struct Loss {
    /// Any of the [`NODE_ROWS`], or their latest changes.
    pub node_rows: bool,
    /// Any of the [`STRONG_ROWS`], or their latest changes.
    pub raft_rows: bool,
    /// Some rows of [`Space::Strong`], which leaves the rest inconsistent.
    pub strong_keys: bool,
    /// The rows without which the strong keys cannot be opened.
    pub strong_state: bool,
}

impl Recovery {
    /// Chooses the recovery from the salvaged rows that it [reads](Self::reads). Apply the returned batch after
    /// removing the rows that it does not [keep](Self::keeps).
    #[must_use]
    pub fn plan<S: Storage>(rows: &S, loss: Loss) -> (Self, Batch) {
        match Renewal::plan(rows, loss.node_rows) {
            Some(Renewal { other_owners: 0, has_feed, .. }) if !loss.strong_state => {
                // A cursor that has passed no row must notice the loss too.
                let (mut batch, first) = (Batch::default(), LogPosition::default().next());
                if has_feed {
                    batch.put(Space::Meta, feed_mark_key(first.slice()), first.0.to_be_bytes().to_vec());
                }
                (Self::Alone, batch)
            }
            Some(Renewal { other_owners: 0, .. }) | None => (Self::AsNewNode, Batch::default()),
            Some(Renewal { other_owners, replicas, keeps_votes, mut batch, .. }) => {
                let keeps_votes = keeps_votes && !loss.raft_rows && !loss.strong_keys;
                if !keeps_votes {
                    strong::demote(rows, loss.strong_keys, &mut batch);
                }
                (Self::FromPeers { is_replicated: other_owners >= 2 && replicas >= 2, keeps_votes }, batch)
            }
        }
    }

    /// Returns `true` if [`Self::plan`] needs this row of [`Space::Meta`].
    #[must_use]
    pub fn reads(key: &[u8]) -> bool {
        key.starts_with(NODE_ROWS) || key.starts_with(STRONG_ROWS) && !key.starts_with(LOG_ROWS)
    }

    /// Returns `true` if other nodes can make up for the loss.
    #[must_use]
    pub const fn is_lossless(self) -> bool {
        matches!(self, Self::FromPeers { is_replicated: true, .. })
    }

    /// Returns `true` if a row remains valid.
    ///
    /// Sync marks and GC watermarks claim that the store is complete: with them, a lost version would count as deleted.
    #[must_use]
    pub fn keeps(self, space: Space, key: &[u8]) -> bool {
        let is_index = INDEX_ROWS.iter().any(|prefix| key.starts_with(prefix));
        match (space, self) {
            (Space::Tree, _) => false,
            (Space::Meta, _) if key.starts_with(KEY_INDEX_ROWS) || key.starts_with(FEED_ROWS) => false,
            (Space::Objects | Space::Hints, _) | (_, Self::Alone) => true,
            (Space::Strong, _) => self != Self::AsNewNode,
            (Space::Meta, Self::AsNewNode) => is_index,
            (Space::Meta, Self::FromPeers { .. }) => {
                is_index || [NODE_ROWS, STRONG_ROWS, LEASE_ROWS].iter().any(|prefix| key.starts_with(prefix))
            }
        }
    }
}
