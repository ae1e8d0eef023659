//! A consumer's position in the feed, and its count of gaps.

use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use super::error::FeedError;
use crate::change_log::{LogPosition, pack, unpack};
use crate::cluster_version::ClusterVersion;
use crate::config::Replication;
use crate::id::NodeId;
use crate::layout::RegionId;
use crate::listing::ListError;
use crate::node::RoutingSnapshot;
use crate::sorted::SortedMap;
use crate::wire;

/// The start of a cursor's text, which names its encoding.
const TAG: &str = "c1.";

/// A short hash, because a cursor has two for every node.
type Fingerprint<const BYTES: usize> = [u8; BYTES];
pub(super) type NodeTag = Fingerprint<4>;

fn fingerprint<const BYTES: usize>(value: &impl Serialize) -> Fingerprint<BYTES> {
    *xxh64(&wire::encode(value), 0).to_le_bytes().first_chunk().expect("at most eight bytes")
}

pub(super) fn tag(node: &NodeId) -> NodeTag {
    fingerprint(node)
}

/// A position in the change feed. It works on every node of the region that issued it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    cluster: Fingerprint<8>,
    region: RegionId,
    /// The epoch and version of the newest layout under which it was used.
    pub(super) layout: (u32, u64),
    generation: u32,
    /// The region's retired stores when the cursor last reached the end of every log.
    retired: u32,
    /// The least [`gap_limit`] since then.
    gap_limit: u8,
    /// A store that is not listed is read from its start.
    pub(super) stores: SortedMap<NodeTag, Entry>,
}

/// The state of one store's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// The store that last responded for this node.
    store: Fingerprint<2>,
    /// The last row that was passed.
    pub(super) position: LogPosition,
    pub(super) is_gap: bool,
}

impl Cursor {
    /// Creates a cursor that has read nothing.
    pub(super) fn new(routing: &RoutingSnapshot) -> Result<Self, FeedError> {
        let rings = &routing.rings;
        if rings.layout().cluster_version() < ClusterVersion::FEED {
            return Err(ListError::UpgradeUnfinished.into());
        }
        let feed = rings.layout().feed().ok_or(FeedError::Disabled)?;
        Ok(Self {
            cluster: fingerprint(&routing.cluster),
            region: rings.region(),
            layout: (rings.id.epoch, rings.id.version),
            generation: feed.generation,
            retired: feed.retired_in(rings.region()),
            gap_limit: gap_limit(rings.replication().among(rings.ring().owners().len())),
            stores: SortedMap::new(),
        })
    }

    /// Returns the error for a node that has not learnt the cursor's layout.
    pub(super) fn ahead_of(&self, routing: &RoutingSnapshot) -> Option<ListError> {
        let (id, version) = (routing.rings.id, self.layout.1);
        let reason = || format!("it has not learnt layout version {version}, under which the cursor was issued");
        (self.cluster == fingerprint(&routing.cluster) && self.layout > (id.epoch, id.version))
            .then(|| ListError::NotReady { reason: reason() })
    }

    /// Returns this cursor under a node's layout, which must not be older.
    pub(super) fn resume(&self, routing: &RoutingSnapshot) -> Result<Self, FeedError> {
        let rings = &routing.rings;
        if self.cluster != fingerprint(&routing.cluster) {
            return Err(FeedError::OtherCluster);
        }
        let fresh = Self::new(routing)?;
        if self.region != fresh.region {
            // A region that was removed and added again is a new one.
            let exists = rings.layout().region_ids().any(|region| region == self.region);
            return Err(if exists { FeedError::OtherRegion } else { FeedError::Invalidated });
        }
        if (self.layout.0, self.generation) != (fresh.layout.0, fresh.generation) {
            return Err(FeedError::Invalidated);
        }
        let entry = |node: &NodeId| {
            let entry = self.stores.get(&tag(node))?;
            Some((tag(node), Entry { is_gap: entry.is_gap && !self.has_retired(routing, node), ..*entry }))
        };
        let stores = rings.ring().owners().iter().filter_map(|owner| entry(&owner.node)).collect();
        let gap_limit = self.gap_limit.min(fresh.gap_limit);
        let cursor = Self { retired: self.retired, gap_limit, stores, ..fresh };
        cursor.check_gaps(routing).map(|()| cursor)
    }

    fn retired_since(&self, routing: &RoutingSnapshot) -> u32 {
        routing.rings.layout().feed().map_or(0, |feed| feed.retired_in(self.region).wrapping_sub(self.retired))
    }

    /// Returns true if the layout has counted the store that last responded for a node, so that it is not counted twice.
    pub(super) fn has_retired(&self, routing: &RoutingSnapshot, node: &NodeId) -> bool {
        self.retired_since(routing) > 0 && self.entry(node).store != store_of(routing, node)
    }

    pub(super) fn has_gaps(&self, routing: &RoutingSnapshot) -> bool {
        self.retired_since(routing) > 0 || self.stores.values().any(|entry| entry.is_gap)
    }

    pub(super) fn check_gaps(&self, routing: &RoutingSnapshot) -> Result<(), FeedError> {
        let trimmed = self.stores.values().filter(|entry| entry.is_gap).count() as u32;
        let retired = self.retired_since(routing);
        if trimmed.saturating_add(retired) < self.gap_limit.into() {
            return Ok(());
        }
        Err(FeedError::Gaps { trimmed, retired })
    }

    pub(super) fn entry(&self, node: &NodeId) -> Entry {
        self.stores.get(&tag(node)).copied().unwrap_or_default()
    }

    /// Records what a node's present store has reported.
    pub(super) fn update(&mut self, routing: &RoutingSnapshot, node: &NodeId, position: LogPosition, is_gap: bool) {
        let is_gap = is_gap || self.entry(node).is_gap;
        self.stores.insert(tag(node), Entry { store: store_of(routing, node), position, is_gap });
    }

    /// Forgets all gaps, because the end of every log has been reached.
    pub(super) fn clear_gaps(&mut self, routing: &RoutingSnapshot) {
        if let Ok(fresh) = Self::new(routing) {
            (self.retired, self.gap_limit) = (fresh.retired, fresh.gap_limit);
            self.stores.values_mut().for_each(|entry| entry.is_gap = false);
        }
    }

    /// Returns true if both count the same gaps under the same layout.
    pub(super) fn has_gaps_of(&self, other: &Self) -> bool {
        let counts = |it: &Self| {
            let gaps = it.stores.values().filter(|entry| entry.is_gap).count();
            (it.layout, it.retired, it.gap_limit, gaps)
        };
        counts(self) == counts(other)
    }
}

/// Returns the number of gaps that can hide a change. It is in W logs. But a consumer may have read the key from R owners
/// that lacked it, and only their logs name it again. Unless the quorums overlap, they may be repaired far apart.
fn gap_limit(replication: Replication) -> u8 {
    if replication.quorums_overlap() { replication.w.min(replication.r).get() } else { 1 }
}

fn store_of(routing: &RoutingSnapshot, node: &NodeId) -> Fingerprint<2> {
    fingerprint(&routing.rings.layout().role(node).map(|role| role.store))
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text: String = pack(&(self, fingerprint::<4>(self)));
        write!(f, "{TAG}{text}")
    }
}

impl FromStr for Cursor {
    type Err = FeedError;

    fn from_str(text: &str) -> Result<Self, FeedError> {
        let cursor: Option<(Self, Fingerprint<4>)> = text.strip_prefix(TAG).and_then(unpack);
        cursor.map(|(cursor, _)| cursor).filter(|cursor| format!("{cursor}") == text).ok_or(FeedError::Malformed)
    }
}
