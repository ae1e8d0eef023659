//! A node's rebalancing state: the chain of layouts, the owners that are synced under the newest, and the versions under
//! which each region reads and writes each slice. All of it derives from the owners' own progress reports
//! ([`Tracker`]), so nodes converge regardless of the order in which reports arrive. The caller sends messages and
//! supplies liveness; `phases` advances the slices.
//!
//! For each slice, a tracker reports two facts about its owner under the newest layout:
//!
//! - **synced**: the store holds everything that the node owns of the slice.
//! - **moved**: the node durably rejects reads of the slice under older layouts.
//!
//! A region may stay at an old layout while the others make any number of changes. The chain omits those that they have
//! completed, so its versions need not be consecutive.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::points::{self, Point, Points, RegionPoints, regions_of};
use super::{Active, Layout, LayoutId, MalformedLayout, RegionId, Regional, Rings, Role};
use crate::config::ClusterConfig;
use crate::hash::{Slice, StableHasher};
use crate::id::NodeId;
use crate::limits;
use crate::sorted::SortedMap;

/// An owner's report of its own rebalancing progress. Only the owner increments `turn`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Tracker {
    /// The sequence number of the report. A greater one is newer.
    pub(crate) turn: u64,
    /// The newest layout under which the owner operates.
    pub(crate) layout: LayoutId,
    /// Bitmap of the slices that are synced under that layout.
    pub(crate) synced: u64,
    /// Bitmap of the fenced slices: those for which reads under older layouts are rejected.
    pub(crate) moved: u64,
}

/// The layout state that nodes gossip to each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutGossip {
    /// The active layouts, oldest first.
    pub(crate) chain: Vec<Layout>,
    /// The owners' progress reports.
    pub(crate) trackers: SortedMap<NodeId, Tracker>,
    /// The [flattened](points::flatten) points of the chain's regions, as pairs of indices into the chain.
    /// Progress is monotonic: it stands even if an owner later loses what it had reported.
    pub(crate) points: Vec<(u8, u8)>,
}

/// A digest of [`LayoutGossip`]. Equal digests imply equal gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutGossipDigest {
    /// The newest layout.
    pub newest: LayoutId,
    /// A hash of the whole state.
    pub hash: u64,
}

/// The part of a [`History`] that is persisted across restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HistoryRow {
    chain: Vec<Layout>,
    /// The [flattened](points::flatten) points of the chain's regions, as pairs of versions.
    points: Vec<(u64, u64)>,
    tracker: Tracker,
}

impl HistoryRow {
    pub(crate) fn newest(&self) -> Option<&Layout> {
        self.chain.last()
    }
}

/// One node's view of the chain of layouts.
#[derive(Clone, Debug)]
pub(crate) struct History {
    /// Oldest first; never empty. Some may be retired, and kept only because this node's store is synced under them.
    pub(super) chain: Vec<Arc<Regional>>,
    /// Each point is the version of a layout in the chain.
    pub(super) points: Points,
    pub(super) trackers: SortedMap<NodeId, Tracker>,
    /// The slices for which each owner has reported, under the newest layout, that it has caught up with other regions.
    pub(super) caught_up: SortedMap<NodeId, u64>,
}

/// The result of merging [`LayoutGossip`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MergeOutcome {
    /// Set if the newest layout changed.
    pub(crate) newer: bool,
    /// Set if anything changed.
    pub(crate) changed: bool,
}

impl History {
    /// Creates a history of a single layout.
    #[must_use]
    pub(crate) fn begin(layout: Layout, cluster: &ClusterConfig) -> Self {
        Self::of(&[layout], cluster)
    }

    /// Creates a history in which no slice has left the first layout.
    pub(super) fn of(chain: &[Layout], cluster: &ClusterConfig) -> Self {
        let first = Point::at(chain.first().map_or(0, Layout::version));
        Self {
            chain: chain.iter().map(|layout| Regional::new(layout.clone(), cluster)).collect(),
            points: points::all_at(first, chain),
            trackers: SortedMap::new(),
            caught_up: SortedMap::new(),
        }
    }

    /// Creates the history of a new node from a peer's gossip.
    #[must_use]
    pub(crate) fn from_gossip(gossip: &LayoutGossip, cluster: &ClusterConfig) -> Self {
        let mut history = Self::of(&gossip.chain, cluster);
        history.merge_points(gossip, cluster);
        history.merge_trackers(gossip);
        history
    }

    /// Restores the history after a restart. Returns `None` if the row is invalid.
    #[must_use]
    pub(crate) fn from_row(row: HistoryRow, me: &NodeId, cluster: &ClusterConfig) -> Option<Self> {
        if !is_chain(&row.chain) {
            return None;
        }
        let listed: Vec<Point> = row.points.iter().map(|&(read, write)| Point { read, write }).collect();
        let points = points::unflatten(&listed, &regions_of(&row.chain))?;
        let mut history = Self { points, ..Self::of(&row.chain, cluster) };
        if row.tracker != Tracker::default() {
            // Peers may hold reports from before the restart, so keep the turn: new reports must sort after them.
            let tracker = Tracker { turn: row.tracker.turn, layout: row.tracker.layout, synced: 0, moved: 0 };
            history.trackers.insert(me.clone(), tracker);
        }
        Some(history)
    }

    /// Returns the state to persist.
    #[must_use]
    pub(crate) fn row(&self, me: &NodeId) -> HistoryRow {
        let chain: Vec<Layout> = self.chain.iter().map(|active| active.layout.clone()).collect();
        let points = points::flatten(&self.points, &regions_of(&chain));
        HistoryRow {
            chain,
            points: points.into_iter().map(|point| (point.read, point.write)).collect(),
            tracker: self.trackers.get(me).copied().unwrap_or_default(),
        }
    }

    /// Returns the newest layout with the ring of its home region.
    #[must_use]
    pub(crate) fn newest(&self) -> &Active {
        self.newest_regional()
    }

    pub(crate) fn newest_regional(&self) -> &Regional {
        self.chain.last().expect("a chain is never empty")
    }

    /// Returns the newest layout.
    #[must_use]
    pub(crate) fn layout(&self) -> &Layout {
        &self.newest().layout
    }

    /// Returns the points of a region, or those of the home region if the chain lacks it.
    pub(super) fn points_of(&self, region: RegionId) -> &RegionPoints {
        self.points.get(&region).unwrap_or_else(|| &self.points[&self.layout().home()])
    }

    /// Returns the oldest version under which any region writes any slice.
    fn oldest_write_version(&self) -> u64 {
        self.points.values().map(RegionPoints::oldest).min().unwrap_or(0)
    }

    /// Returns the layouts that requests in any region may still need, oldest first.
    pub(crate) fn active(&self) -> impl Iterator<Item = &Layout> {
        self.active_chain().map(|active| &active.layout)
    }

    fn active_chain(&self) -> impl Iterator<Item = &Arc<Regional>> {
        let oldest = self.oldest_write_version();
        let first = self.chain.partition_point(|active| active.id.version < oldest);
        (first..self.chain.len()).filter(move |at| *at == first || !self.is_redundant(*at)).map(|at| &self.chain[at])
    }

    /// Returns `true` if some regions have passed the layout at this index, and to all others it is like its predecessor.
    fn is_redundant(&self, index: usize) -> bool {
        if index + 1 == self.chain.len() {
            return false;
        }
        let (before, layout) = (&self.chain[index - 1].layout, &self.chain[index].layout);
        let has_passed = |points: &RegionPoints| points.oldest() > layout.version();
        let can_do_without = |(region, points): (&RegionId, &RegionPoints)| {
            has_passed(points) || !points.uses(layout.version()) && before.is_same_in(*region, layout)
        };
        self.points.values().any(has_passed) && self.points.iter().all(can_do_without)
    }

    /// Yields the owners that requests may still need, with their roles: for each region, those under its own active
    /// layouts. A node may appear several times.
    pub(crate) fn roles_in_use(&self) -> impl Iterator<Item = (&NodeId, &Role)> {
        self.points.iter().flat_map(move |(region, points)| {
            let oldest = points.oldest();
            let layouts = self.chain.iter().filter(move |active| active.id.version >= oldest);
            layouts.flat_map(move |active| active.layout.roles_in(*region))
        })
    }

    /// Returns `true` if a node is among [`Self::roles_in_use`].
    pub(crate) fn is_in_use(&self, node: &NodeId) -> bool {
        self.chain.iter().rev().any(|active| {
            let is_active = || self.points_of(active.layout.region_id_of(node)).oldest() <= active.id.version;
            active.layout.is_owner(node) && is_active()
        })
    }

    /// Returns the newest layout to which a node's region has rebalanced every slice.
    pub(crate) fn oldest_active(&self, node: &NodeId) -> LayoutId {
        let oldest = self.points_of(self.layout().region_id_of(node)).oldest();
        self.chain[self.chain.partition_point(|active| active.id.version < oldest)].id
    }

    /// Returns `true` if requests in all regions need only the newest layout.
    #[must_use]
    pub(crate) fn is_settled(&self) -> bool {
        self.oldest_write_version() == self.newest().id.version
    }

    /// Returns the routing state of a node's region.
    pub(crate) fn rings_for(&self, node: &NodeId) -> Arc<Rings> {
        Arc::new(self.rings().seen_by(node).into_owned())
    }

    /// Returns the routing state of the home region.
    #[must_use]
    pub(crate) fn rings(&self) -> Arc<Rings> {
        Rings::new(self.chain.clone(), self.points.clone())
    }

    /// Returns `true` if `rings` is the current routing state.
    #[must_use]
    pub(crate) fn is_routed_by(&self, rings: &Rings) -> bool {
        let same = |(ours, theirs): (&Arc<Regional>, &Arc<Regional>)| Arc::ptr_eq(ours, theirs);
        self.chain.len() == rings.regional.len()
            && self.chain.iter().zip(&rings.regional).all(same)
            && self.points == *rings.points
    }

    /// Returns the state to gossip.
    #[must_use]
    pub(crate) fn gossip(&self) -> LayoutGossip {
        LayoutGossip {
            chain: self.active().cloned().collect(),
            trackers: self.gossiped_trackers().map(|(node, tracker)| (node.clone(), *tracker)).collect(),
            points: self.gossiped_indices(),
        }
    }

    /// Returns `true` if `gossip` equals the state that this history gossips.
    #[must_use]
    pub(crate) fn equals_gossip(&self, gossip: &LayoutGossip) -> bool {
        self.active().eq(&gossip.chain)
            && self.gossiped_trackers().eq(gossip.trackers.iter())
            && self.gossiped_indices() == gossip.points
    }

    /// Returns the digest of the gossiped state.
    #[must_use]
    pub(crate) fn digest(&self) -> LayoutGossipDigest {
        let mut hasher = StableHasher::new();
        self.active_chain().for_each(|active| hasher.u64(active.id.hash));
        for (node, tracker) in self.gossiped_trackers() {
            hasher.bytes(node.as_str().as_bytes());
            hasher.u64(tracker.turn);
        }
        points::add_to_hash(&self.gossiped_points(), &mut hasher);
        LayoutGossipDigest { newest: self.newest().id, hash: hasher.finish() }
    }

    fn gossiped_points(&self) -> Vec<Point> {
        points::flatten(&self.points, &regions_of(self.active()))
    }

    fn gossiped_indices(&self) -> Vec<(u8, u8)> {
        let versions: Vec<u64> = self.active().map(Layout::version).collect();
        let index = |of| u8::try_from(versions.partition_point(|version| *version < of)).expect("a short chain");
        self.gossiped_points().into_iter().map(|point| (index(point.read), index(point.write))).collect()
    }

    /// Returns the trackers of all owners under an active layout.
    fn gossiped_trackers(&self) -> impl Iterator<Item = (&NodeId, &Tracker)> {
        let active: Vec<&Layout> = self.active().collect();
        self.trackers.iter().filter(move |(node, _)| active.iter().any(|layout| layout.is_owner(node)))
    }

    /// Appends a layout that was decided as the successor of the newest, or forced by an operator.
    pub(crate) fn append(&mut self, layout: Layout, cluster: &ClusterConfig) {
        self.push(layout, cluster);
        self.trim();
    }

    fn push(&mut self, layout: Layout, cluster: &ClusterConfig) {
        // A new region has been a guest of the home region so far.
        let of_home = *self.points_of(self.layout().home());
        for region in layout.region_ids() {
            self.points.entry(region).or_insert(of_home);
        }
        if layout.epoch() > self.layout().epoch() {
            // The previous owners may be gone, so stop routing to them.
            self.raise_all(layout.version());
        }
        self.chain.push(Regional::new(layout, cluster));
        self.caught_up.clear();
        self.follow_hosts();
    }

    fn raise_all(&mut self, version: u64) {
        let floor = RegionPoints::all(Point::at(version));
        self.points.iter_mut().for_each(|(_, points)| points.raise(&floor));
    }

    /// Shortens a chain that exceeds its limit, by the oldest retired layouts if it has any.
    fn trim(&mut self) {
        while self.chain.len() > chain_limit(self.layout()) {
            let is_retired = |layout: &Arc<Regional>| self.active_chain().all(|active| !Arc::ptr_eq(active, layout));
            // A single node may restart faster than changes complete, so that all layouts are active.
            self.chain.remove(self.chain.iter().position(is_retired).unwrap_or(0));
            self.raise_all(self.chain[0].id.version);
        }
        self.forget_removed_regions();
    }

    /// Drops the layouts that no request needs. Call it once this node's store is synced under the newest one.
    pub(crate) fn forget_retired(&mut self) {
        if self.chain.len() > 1 {
            self.chain = self.active_chain().cloned().collect();
            self.forget_removed_regions();
        }
    }

    fn forget_removed_regions(&mut self) {
        let Self { chain, points, .. } = self;
        points.retain(|region, _| chain.iter().any(|active| active.layout.has_region(*region)));
    }

    /// Returns `true` if a layout is among the known ones.
    pub(crate) fn contains(&self, id: LayoutId) -> bool {
        self.chain.iter().any(|active| active.id == id)
    }

    /// Returns a version for which this node and a peer have different contents, if any.
    #[must_use]
    pub(crate) fn disagreement(&self, gossip: &LayoutGossip) -> Option<u64> {
        let differs = |theirs: &LayoutId| {
            let same = |ours: &LayoutId| (ours.epoch, ours.version) == (theirs.epoch, theirs.version);
            self.chain.iter().map(|active| &active.id).any(|ours| same(ours) && ours.hash != theirs.hash)
        };
        gossip.chain.iter().map(|layout| self.id_of(layout)).find(|theirs| differs(theirs)).map(|theirs| theirs.version)
    }

    /// Returns the id of a layout, using the cached one if the layout is known.
    fn id_of(&self, layout: &Layout) -> LayoutId {
        let known = self.chain.iter().rev().find(|active| active.layout == *layout);
        known.map_or_else(|| layout.id(), |active| active.id)
    }

    /// Merges a peer's gossip.
    pub(crate) fn learn(&mut self, gossip: &LayoutGossip, cluster: &ClusterConfig) -> MergeOutcome {
        let newest = self.newest().id;
        let points = self.points.clone();
        self.merge_chain(gossip, cluster);
        let trackers_changed = self.merge_trackers(gossip);
        let newer = self.newest().id != newest;
        MergeOutcome { newer, changed: newer || trackers_changed || self.points != points }
    }

    /// Adopts a peer's layouts if they are later, and the progress of the slices that it has observed.
    fn merge_chain(&mut self, gossip: &LayoutGossip, cluster: &ClusterConfig) {
        let Some(their_newest) = gossip.chain.last() else { return };
        let our_id = self.newest().id;
        let their_id = self.id_of(their_newest);
        // A copy from before the first join decides versions alone. They must not replace those of the cluster.
        let rank = |layout: &Layout, id: LayoutId| (id.epoch, layout.has_had_peers(), id);
        let is_later = rank(their_newest, their_id) > rank(self.layout(), our_id);
        if is_later && self.is_continued_by(gossip) {
            for layout in gossip.chain.iter().filter(|layout| layout.version() > our_id.version) {
                self.push(layout.clone(), cluster);
            }
        } else if is_later {
            let trackers = core::mem::take(&mut self.trackers);
            *self = Self { trackers, ..Self::of(&gossip.chain, cluster) };
        }
        // On another branch, the same version numbers stand for other owners.
        if self.contains(their_id) {
            self.merge_points(gossip, cluster);
        }
        self.trim();
    }

    /// Returns `true` if a peer's later chain continues this one without a fork, and lacks no layout that a region which
    /// is still here needs. Only such a chain shows which ranges this node has owned all along.
    fn is_continued_by(&self, gossip: &LayoutGossip) -> bool {
        let ours = self.newest().id;
        let is_known = |layout: &Layout| self.chain.iter().any(|active| active.layout == *layout);
        match gossip.chain.iter().position(|layout| layout.version() >= ours.version) {
            Some(at) if gossip.chain[at].version() == ours.version => self.id_of(&gossip.chain[at]) == ours,
            Some(0) => gossip.chain[0].version() == ours.version + 1,
            // The peer has omitted our newest layout.
            Some(at) => gossip.chain[at].epoch() == ours.epoch && gossip.chain.iter().any(is_known),
            None => false,
        }
    }

    fn merge_points(&mut self, gossip: &LayoutGossip, cluster: &ClusterConfig) {
        let Some(theirs) = gossip.points() else { return };
        // A region may have moved to a layout that this node has omitted, or has never seen.
        for layout in &gossip.chain {
            let found = self.chain.binary_search_by_key(&layout.version(), |active| active.id.version);
            if let Err(at @ 1..) = found
                && layout.region_ids().all(|region| self.points.contains_key(&region))
                && theirs.values().any(|points| points.uses(layout.version()))
            {
                self.chain.insert(at, Regional::new(layout.clone(), cluster));
            }
        }
        self.raise_all(gossip.chain[0].version());
        for (region, ours) in self.points.iter_mut() {
            if let Some(theirs) = theirs.get(region) {
                ours.raise(theirs);
            }
        }
        self.follow_hosts();
    }

    /// Merges the trackers. Returns `true` if any owner has a newer report.
    fn merge_trackers(&mut self, gossip: &LayoutGossip) -> bool {
        let active: Vec<Arc<Regional>> = self.active_chain().cloned().collect();
        let is_owner = |node: &NodeId| active.iter().any(|active| active.layout.is_owner(node));
        self.trackers.retain(|node, _| is_owner(node));
        let mut is_new = false;
        for (node, theirs) in gossip.trackers.iter().filter(|(node, _)| is_owner(node)) {
            let known = self.trackers.entry(node.clone()).or_default();
            is_new |= theirs > known;
            *known = (*known).max(*theirs);
        }
        is_new
    }

    /// Updates this node's own tracker. Returns `true` if it changed.
    pub(crate) fn track(&mut self, me: &NodeId, synced: u64, moved: u64) -> bool {
        let layout = self.newest().id;
        let known = self.trackers.entry(me.clone()).or_default();
        let report = Tracker { turn: known.turn, layout, synced, moved };
        if *known == report {
            return false;
        }
        *known = Tracker { turn: known.turn.saturating_add(1), ..report };
        true
    }

    /// Records the slices for which an owner has caught up with the other regions. Returns `true` if that is news.
    pub(crate) fn note_caught_up(&mut self, node: &NodeId, layout: LayoutId, slices: u64) -> bool {
        let is_current = layout == self.newest().id && self.layout().is_owner(node);
        is_current && self.caught_up.insert(node.clone(), slices) != Some(slices)
    }
}

/// Returns the slice's bit in a bitmap.
#[must_use]
pub(crate) fn bit(slice: Slice) -> u64 {
    1 << slice.number()
}

/// Returns the greatest length of a chain that ends in this layout.
fn chain_limit(newest: &Layout) -> usize {
    if newest.has_independent_regions() { limits::LAYOUTS_IN_REGIONS_MAX } else { limits::LAYOUTS_MAX }
}

fn is_chain(chain: &[Layout]) -> bool {
    let Some(newest) = chain.last() else { return false };
    let follows = |pair: &[Layout]| match pair[1].version().checked_sub(pair[0].version()) {
        Some(1) => true,
        Some(2..) => newest.has_independent_regions(),
        _ => false,
    };
    chain.windows(2).all(follows) && chain.len() <= chain_limit(newest)
}

impl LayoutGossip {
    /// Returns the points, or `None` if they do not fit the chain.
    fn points(&self) -> Option<Points> {
        let version = |index: u8| self.chain.get(usize::from(index)).map(Layout::version);
        let point = |&(read, write): &(u8, u8)| {
            // Writes must reach the layout that serves reads, so they never move ahead of them.
            (write <= read).then_some(Point { read: version(read)?, write: version(write)? })
        };
        let listed: Option<Vec<Point>> = self.points.iter().map(point).collect();
        points::unflatten(&listed?, &regions_of(&self.chain))
    }

    /// Validates gossip received from a peer.
    pub(crate) fn validate(&self) -> Result<(), MalformedLayout> {
        if !is_chain(&self.chain) {
            return Err(MalformedLayout::Chain { layouts: self.chain.len() });
        }
        if self.trackers.len() > limits::MEMBERS_MAX {
            return Err(MalformedLayout::Owners { owners: self.trackers.len() });
        }
        self.chain.iter().try_for_each(Layout::validate)?;
        self.points().map(drop).ok_or(MalformedLayout::Points)
    }
}
