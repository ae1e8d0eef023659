//! The parts of the store's state, one for each subject.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::long_keys::LongKeys;
use super::outbox_queue::{Backlog, Queue};
use super::probe::Probe;
use super::slice_tree::SliceTree;
use crate::causality::{Dot, Issuer, SiblingSet, VersionVector};
use crate::hash::Slice;
use crate::id::{Key, NodeId};
use crate::shard::store::by_slice::BySlice;
use crate::shard::store::rows::decoded::Decoded;
use crate::shard::store::rows::hint_rows::Hints;
use crate::shard::store::rows::horizon_rows::Horizons;
use crate::shard::store::rows::key_index_rows::KeyIndex;
use crate::shard::store::rows::marks::{Marks, SyncMark};
use crate::sorted::{SortedMap, SortedSet};
use crate::time::{Time, WallTime};

/// What is derived from the objects.
#[derive(Clone, Debug)]
pub(in crate::shard::store) struct Objects {
    pub(in crate::shard::store) trees: BySlice<SliceTree>,
    /// Slices whose trees are being rebuilt.
    pub(in crate::shard::store) broken: SortedSet<Slice>,
    /// The number of trees rebuilt since start-up.
    pub(in crate::shard::store) trees_built: u64,
    pub(in crate::shard::store) key_indexes: BySlice<KeyIndex>,
    /// Slices whose key indexes are incomplete.
    pub(in crate::shard::store) unindexed: SortedSet<Slice>,
    pub(in crate::shard::store) holds_data: bool,
    /// Corrupt objects with no readable replica on any other owner, each with its surviving versions.
    pub(in crate::shard::store) lost: SortedMap<Key, SiblingSet>,
    /// The keys with siblings that were read or written last.
    pub(in crate::shard::store) conflicts: SortedMap<Key, ListedConflict>,
    pub(in crate::shard::store) decoded: Decoded,
    /// The memory of all sets that were loaded since start-up.
    pub(in crate::shard::store) loaded_bytes: u64,
}

/// What is kept of a key with siblings.
#[derive(Clone, Debug)]
pub(in crate::shard::store) struct ListedConflict {
    /// The expiry time of each sibling.
    pub(in crate::shard::store) expiries: Vec<Option<WallTime>>,
    pub(in crate::shard::store) seen_at: Time,
}

impl Objects {
    pub(in crate::shard::store) fn new(
        trees: BySlice<SliceTree>,
        key_indexes: BySlice<KeyIndex>,
        holds_data: bool,
    ) -> Self {
        let broken = trees.iter().filter(|(_, tree)| !tree.is_whole()).map(|(slice, _)| slice).collect();
        let unindexed = key_indexes.iter().filter(|(_, index)| !index.is_whole()).map(|(slice, _)| slice).collect();
        Self {
            trees,
            broken,
            trees_built: 0,
            key_indexes,
            unindexed,
            holds_data,
            lost: SortedMap::new(),
            conflicts: SortedMap::new(),
            decoded: Decoded::default(),
            loaded_bytes: 0,
        }
    }
}

/// The dots that this store issues, and what became of their writes.
#[derive(Clone, Debug)]
pub(in crate::shard::store) struct Dots {
    /// The dot issuer of each slice.
    pub(in crate::shard::store) issuers: BySlice<Issuer>,
    /// Dot leases that are not durable yet, by slice.
    pub(in crate::shard::store) leasing: SortedMap<Slice, u64>,
    /// The most recently minted dot, until its write is stored locally.
    pub(in crate::shard::store) unstored: Option<(Key, Dot)>,
    /// The keys whose rows may lack dots of this store that other nodes have, each with a counter above those dots.
    pub(in crate::shard::store) incomplete: BTreeMap<Key, u64>,
    /// The contexts of this store's undecided proposals, by key.
    pub(in crate::shard::store) proposed: BTreeMap<Key, VersionVector>,
    /// The last time at which the store may have lost a proposal that it had accepted: by a restart or by corruption.
    pub(in crate::shard::store) lost_rows_at: Option<Time>,
}

impl Dots {
    pub(in crate::shard::store) fn new(issuers: BySlice<Issuer>, lost_rows_at: Option<Time>) -> Self {
        Self {
            issuers,
            leasing: SortedMap::new(),
            unstored: None,
            incomplete: BTreeMap::new(),
            proposed: BTreeMap::new(),
            lost_rows_at,
        }
    }
}

/// The bounds of garbage collection, and the keys that wait for them to rise.
#[derive(Clone, Debug)]
pub(in crate::shard::store) struct Gc {
    pub(in crate::shard::store) marks: BySlice<Marks>,
    pub(in crate::shard::store) horizons: BySlice<Horizons>,
    pub(in crate::shard::store) long_keys: LongKeys,
}

/// What this store has from other nodes, holds for them and awaits from them.
#[derive(Clone, Debug)]
pub(in crate::shard::store) struct Peers {
    /// The durable sync mark of each slice.
    pub(in crate::shard::store) synced: BySlice<SyncMark>,
    pub(in crate::shard::store) hints: Hints,
    pub(in crate::shard::store) probes: BTreeMap<(NodeId, Slice), Probe>,
}

/// What this store knows of the other regions.
#[derive(Clone, Debug, Default)]
pub(in crate::shard::store) struct Regions {
    /// The queues of the outbox that have rows.
    pub(in crate::shard::store) backlogs: BTreeMap<Queue, Backlog>,
    /// The keys that were read in all regions: when, and a time that all clocks had passed by then.
    pub(in crate::shard::store) confirmed: BTreeMap<Key, (Time, WallTime)>,
}
