//! A consumer's position in the feed, and its count of gaps.

use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use super::error::FeedError;
use super::store_log::Gap;
use crate::change_log::LogPosition;
use crate::cluster_version::ClusterVersion;
use crate::codec;
use crate::codec::{pack, unpack};
use crate::config::Replication;
use crate::id::NodeId;
use crate::layout::RegionId;
use crate::listing::ListError;
use crate::node::RoutingSnapshot;
use crate::sorted::SortedMap;

/// The start of a cursor's text, which names its encoding.
const TAG: &str = "c1.";

/// A short hash, because a cursor has two for every node.
type Fingerprint<const BYTES: usize> = [u8; BYTES];
pub(super) type NodeTag = Fingerprint<4>;

fn fingerprint<const BYTES: usize>(value: &impl Serialize) -> Fingerprint<BYTES> {
    *xxh64(&codec::encode(value), 0).to_le_bytes().first_chunk().expect("at most eight bytes")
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
    /// The region's retired stores when the cursor last reached the end of every log, plus those that an entry counts.
    retired: u32,
    /// The least [`gap_limit`] since then.
    gap_limit: u8,
    /// A store that is not listed is read from its start.
    pub(super) stores: SortedMap<NodeTag, Entry>,
}

/// The state of one store's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// The store whose log it is.
    store: Fingerprint<2>,
    /// The last row that was passed.
    pub(super) position: LogPosition,
    state: LogState,
}

/// What a store's log means for the count of gaps. Release 0.3.0 knows the first two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum LogState {
    #[default]
    Intact,
    /// It has dropped unread rows.
    Gap,
    /// Its node had left the newest layout when the count of gaps began, so losing it is no gap.
    Retired,
}

impl LogState {
    /// Returns the state of a node's log when the count of gaps begins.
    fn initial(routing: &RoutingSnapshot, node: &NodeId) -> Self {
        let is_understood = routing.rings.layout().cluster_version() >= ClusterVersion::RETIRED_LOGS;
        if is_understood && !stays(routing, node) { Self::Retired } else { Self::Intact }
    }
}

impl Entry {
    /// Returns an entry that has passed no row of a node's present store.
    fn unread(routing: &RoutingSnapshot, node: &NodeId, state: LogState) -> Self {
        Self { store: store_of(routing, node), position: LogPosition::default(), state }
    }

    /// Returns the entry of a node that has left. It is no gap, because the layout has counted the node as retired.
    fn departed(self) -> Self {
        if self.is_gap() { Self { state: LogState::Intact, ..self } } else { self }
    }

    fn is_gap(&self) -> bool {
        self.state == LogState::Gap
    }
}

impl Cursor {
    /// Creates a cursor that has read nothing.
    pub(super) fn new(routing: &RoutingSnapshot) -> Result<Self, FeedError> {
        let rings = &routing.rings;
        let feed = rings.layout().feed().ok_or(FeedError::Disabled)?;
        let owners = rings.owners_in_use();
        if !owners.contains(&routing.me) {
            // Such a node uses the home region's ring, whichever region it will belong to.
            return Err(ListError::NotReady { reason: "it owns no part of the ring".into() }.into());
        }
        let unread = |node| (tag(node), Entry::unread(routing, node, LogState::initial(routing, node)));
        Ok(Self {
            cluster: fingerprint(&routing.cluster),
            region: rings.region(),
            layout: (rings.id.epoch, rings.id.version),
            generation: feed.generation,
            retired: feed.retired_in(rings.region()),
            gap_limit: gap_limit(rings.replication().among(rings.ring().owners().len())),
            stores: owners.into_iter().map(unread).collect(),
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
        let mut cursor = Self { retired: self.retired, gap_limit: self.gap_limit.min(fresh.gap_limit), ..fresh };
        for node in rings.owners_in_use() {
            if let Some(entry) = self.stores.get(&tag(node)) {
                cursor.take_over(routing, node, *entry);
            }
        }
        if cursor.retired_since(routing) > 0 {
            // A node that has left may return. Read from its start, its log would count as a second gap.
            for (node, entry) in self.stores.iter() {
                cursor.stores.entry(*node).or_insert_with(|| entry.departed());
            }
        }
        cursor.check_gaps(routing)?;
        Ok(cursor)
    }

    /// Adopts a node's entry from an earlier layout. A node is one gap at most, since a write is in the logs of W nodes.
    fn take_over(&mut self, routing: &RoutingSnapshot, node: &NodeId, mut entry: Entry) {
        let is_new_store = entry.store != store_of(routing, node);
        if !stays(routing, node) {
            entry = entry.departed();
        } else if entry.state == LogState::Retired {
            // It has rejoined. A position in its former log would look like a lost row of a new one.
            entry.state = LogState::Intact;
            if is_new_store {
                entry = Entry::unread(routing, node, LogState::Intact);
            }
        } else if is_new_store && self.retired_since(routing) > 0 {
            // The entry counts its former store instead of the layout, so that a gap in the new log adds nothing.
            self.retired = self.retired.wrapping_add(1);
            entry = Entry::unread(routing, node, LogState::Gap);
        }
        self.stores.insert(tag(node), entry);
    }

    fn retired_since(&self, routing: &RoutingSnapshot) -> u32 {
        routing.rings.layout().feed().map_or(0, |feed| feed.retired_in(self.region).wrapping_sub(self.retired))
    }

    pub(super) fn has_gaps(&self, routing: &RoutingSnapshot) -> bool {
        self.retired_since(routing) > 0 || self.stores.values().any(Entry::is_gap)
    }

    pub(super) fn check_gaps(&self, routing: &RoutingSnapshot) -> Result<(), FeedError> {
        let trimmed = self.trimmed();
        let retired = self.retired_since(routing);
        if trimmed.saturating_add(retired) < self.gap_limit.into() {
            return Ok(());
        }
        Err(FeedError::Gaps { trimmed, retired })
    }

    fn trimmed(&self) -> u32 {
        self.stores.values().filter(|entry| entry.is_gap()).count() as u32
    }

    /// Returns the last row of a node's log that was passed.
    pub(super) fn position(&self, node: &NodeId) -> LogPosition {
        self.stores.get(&tag(node)).map(|entry| entry.position).unwrap_or_default()
    }

    /// Sets the position in the log of a node's present store.
    pub(super) fn move_to(&mut self, routing: &RoutingSnapshot, node: &NodeId, position: LogPosition) {
        let entry = self.stores.entry(tag(node)).or_default();
        entry.store = store_of(routing, node);
        entry.position = position;
    }

    /// Records that a node has dropped unread rows. That of a former owner does not count: the layout has done so.
    pub(super) fn note_gap(&mut self, routing: &RoutingSnapshot, node: &NodeId, gap: Gap) {
        if !stays(routing, node) {
            return;
        }
        let entry = self.stores.entry(tag(node)).or_default();
        // A write from another region has no quorum here: its owners may log it far apart, and each may trim it after
        // the gaps of the others are forgotten. So one trimmed log may hide it.
        if gap == Gap::Trimmed && !entry.is_gap() && routing.rings.layout().has_several_regions() {
            self.gap_limit = 1;
        }
        entry.state = LogState::Gap;
    }

    /// Forgets all gaps, because the end of every log has been reached.
    pub(super) fn clear_gaps(&mut self, routing: &RoutingSnapshot) {
        if let Ok(fresh) = Self::new(routing) {
            (self.retired, self.gap_limit) = (fresh.retired, fresh.gap_limit);
            self.stores.retain(|node, _| fresh.stores.contains_key(node));
            for (node, entry) in self.stores.iter_mut() {
                entry.state = fresh.stores.get(node).map(|fresh| fresh.state).unwrap_or_default();
            }
        }
    }

    /// Returns true if both count the same gaps under the same layout.
    pub(super) fn has_gaps_of(&self, other: &Self) -> bool {
        let counts = |it: &Self| (it.layout, it.retired, it.gap_limit, it.trimmed());
        counts(self) == counts(other)
    }
}

/// Returns the number of gaps that can hide a change. It is in W logs. But a consumer may have read the key from R owners
/// that lacked it, and only their logs name it again. Unless the quorums overlap, they may be repaired far apart.
fn gap_limit(replication: Replication) -> u8 {
    if replication.quorums_overlap() { replication.w.min(replication.r).get() } else { 1 }
}

/// Returns true if a node is an owner of this region under the newest layout.
fn stays(routing: &RoutingSnapshot, node: &NodeId) -> bool {
    routing.rings.ring().owners().iter().any(|owner| owner.node == *node)
}

fn store_of(routing: &RoutingSnapshot, node: &NodeId) -> Fingerprint<2> {
    fingerprint(&routing.rings.layout().last_store(node))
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
