//! The routing state for requests: the rings of the active layouts, and the rebalancing phase of each slice. It is
//! immutable; `history` builds a new value when a slice advances.
//!
//! Each region has its own view, with its own phases. It consists of that region's rings, and of the home region's under
//! a layout that lacks it. So a region that is added or removed rebalances like any other change of owners.

use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Deref;

use super::points::{self, Point, Points, RegionPoints};
use super::{Layout, LayoutId, RegionId};
use crate::config::{ClusterConfig, Replication};
use crate::hash::{Position, Slice, StableHasher};
use crate::id::{ActorId, NodeId, Region};
use crate::ring::Ring;

/// A layout and its ring, computed once and shared by all state machines of the process.
pub struct Active {
    /// The layout.
    pub layout: Layout,
    /// The layout's id.
    pub id: LayoutId,
    /// The ring of one of its regions.
    pub ring: Ring,
}

impl Active {
    /// Computes the ring of the home region.
    #[must_use]
    pub(crate) fn new(layout: Layout, cluster: &ClusterConfig) -> Arc<Self> {
        let ring = layout.ring(cluster);
        Arc::new(Self { id: layout.id(), layout, ring })
    }

    /// Returns the layout's N, R and W.
    #[must_use]
    pub const fn replication(&self) -> Replication {
        self.ring.replication()
    }
}

impl core::fmt::Debug for Active {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Active").field("id", &self.id).field("layout", &self.layout).finish_non_exhaustive()
    }
}

/// A layout with the rings of all its regions. It dereferences to that of the home region.
#[derive(Debug)]
pub struct Regional(Vec<(RegionId, Arc<Active>)>);

impl Regional {
    pub(crate) fn new(layout: Layout, cluster: &ClusterConfig) -> Arc<Self> {
        let id = layout.id();
        let home = layout.home();
        let active = |region| Arc::new(Active { layout: layout.clone(), id, ring: layout.ring_in(region, cluster) });
        let mut rings: Vec<_> =
            layout.region_ids().filter(|region| *region != home).map(|it| (it, active(it))).collect();
        rings.insert(0, (home, Active::new(layout, cluster)));
        Arc::new(Self(rings))
    }

    /// Yields the rings, the home region's first.
    pub fn rings(&self) -> impl DoubleEndedIterator<Item = (RegionId, &Active)> + Clone {
        self.0.iter().map(|(region, active)| (*region, &**active))
    }

    /// Returns the ring of a region, or that of the home region if the layout lacks it.
    pub(super) fn ring_for(&self, region: RegionId) -> &Arc<Active> {
        &self.0.iter().find(|(of, _)| *of == region).unwrap_or(&self.0[0]).1
    }

    /// Returns the region whose ring [`Self::ring_for`] returns.
    pub(super) fn host_of(&self, region: RegionId) -> RegionId {
        if self.layout.has_region(region) { region } else { self.0[0].0 }
    }
}

impl Deref for Regional {
    type Target = Active;

    fn deref(&self) -> &Active {
        &self.0[0].1
    }
}

/// The active layouts as one region sees them, and the ones under which each slice is read and written.
#[derive(Clone)]
pub struct Rings {
    /// The id of the newest layout.
    pub id: LayoutId,
    /// The region whose view this is.
    region: RegionId,
    /// Oldest first; never empty.
    pub(super) regional: Vec<Arc<Regional>>,
    pub(super) points: Arc<Points>,
    /// That region's ring under each of these layouts, from the last gap on that may hide a change of its own.
    chain: Vec<Arc<Active>>,
    /// That region's points.
    own: RegionPoints,
    /// The oldest version under which it writes any slice.
    oldest: u64,
    /// A hash of the other fields, cached because a node reads it at every step.
    hash: u64,
}

impl core::fmt::Debug for Rings {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Rings").field("id", &self.id).field("chain", &self.chain).finish_non_exhaustive()
    }
}

impl Rings {
    /// Creates the view of the home region.
    pub(super) fn new(regional: Vec<Arc<Regional>>, points: Points) -> Arc<Self> {
        let newest = &regional[regional.len() - 1];
        let mut hasher = StableHasher::new();
        hasher.u64(newest.id.hash);
        hasher.u64(newest.id.version);
        hasher.u64(u64::from(newest.id.epoch));
        points::add_to_hash(&points::flatten(&points, &points.keys().copied().collect()), &mut hasher);
        regional.iter().for_each(|layout| hasher.u64(layout.id.version));
        let home = newest.layout.home();
        Arc::new(Self::view(home, regional, Arc::new(points), hasher.finish()))
    }

    fn view(region: RegionId, regional: Vec<Arc<Regional>>, points: Arc<Points>, hash: u64) -> Self {
        let newest = &regional[regional.len() - 1];
        let own = *points.get(&region).unwrap_or_else(|| &points[&newest.layout.home()]);
        let oldest = own.oldest();
        // A chain omits a change of this region only once the region has passed it. No store can know what it has owned
        // across such a gap.
        let hides_change = |pair: &[Arc<Regional>]| {
            let (before, after) = (pair[0].id.version, pair[1].id.version);
            before + 1 < after && after <= oldest
        };
        let first = regional.windows(2).rposition(hides_change).map_or(0, |gap| gap + 1);
        let chain = regional[first..].iter().map(|layout| layout.ring_for(region).clone()).collect();
        Self { id: newest.id, region, regional, points, chain, own, oldest, hash }
    }

    /// Returns the region whose view this is.
    #[must_use]
    pub const fn region(&self) -> RegionId {
        self.region
    }

    /// Returns the view of a region.
    pub fn in_region(&self, region: RegionId) -> Cow<'_, Self> {
        if region == self.region {
            return Cow::Borrowed(self);
        }
        Cow::Owned(Self::view(region, self.regional.clone(), self.points.clone(), self.hash))
    }

    /// Returns the view of a region, or `None` if the newest layout lacks it.
    #[must_use]
    pub fn of_region(&self, name: &Region) -> Option<Cow<'_, Self>> {
        Some(self.in_region(self.layout().region_id(name)?))
    }

    /// Returns the view of a node's region.
    pub fn seen_by(&self, node: &NodeId) -> Cow<'_, Self> {
        self.in_region(self.layout().region_id_of(node))
    }

    /// Returns `true` if a node belongs to another region.
    pub(crate) fn is_remote(&self, node: &NodeId) -> bool {
        self.layout().region_id_of(node) != self.region
    }

    /// Returns `true` if a quorum in this region may not do for a node's requests. It is in another region, or is not
    /// placed yet, and the slice is in several.
    pub(crate) fn is_foreign(&self, node: &NodeId, slice: Slice) -> bool {
        let is_in_several_regions = self.is_in_several_regions(slice);
        let is_unplaced = || self.layout().last_store(node).is_none();
        is_in_several_regions && (self.is_remote(node) || is_unplaced())
    }

    /// Returns `true` if writes to a slice need a layout of several regions, in any region.
    pub(crate) fn is_in_several_regions(&self, slice: Slice) -> bool {
        let oldest = self.points.values().map(|points| points.of(slice).write).min().unwrap_or(0);
        self.regional_since(oldest).iter().any(|active| active.layout.has_several_regions())
    }

    /// Returns `true` if this region is new, or was removed and is back, and has yet to copy the slice from the others.
    pub(crate) fn is_copying(&self, slice: Slice) -> bool {
        let lacks_region = |active: &Arc<Active>| !active.layout.has_region(self.region);
        self.layout().has_region(self.region) && self.since(self.reads_under(slice)).iter().any(lacks_region)
    }

    /// Returns `true` if a region that has been removed still reads a slice from its own ring.
    pub(crate) fn has_leaving_region(&self, slice: Slice) -> bool {
        let is_removed = |region: &RegionId| !self.layout().has_region(*region);
        self.points.keys().copied().filter(is_removed).any(|region| self.own_read_ring(region, slice).is_some())
    }

    /// Returns the ring from which a region reads a slice, unless it is a guest of another.
    fn own_read_ring(&self, region: RegionId, slice: Slice) -> Option<&Active> {
        let layout = self.regional_since(self.points[&region].of(slice).read).first()?;
        layout.layout.has_region(region).then(|| &**layout.ring_for(region))
    }

    /// Yields the rings from which the other regions read a slice, except the one that this region reads too.
    pub fn remote_read_rings(&self, slice: Slice) -> impl Iterator<Item = &Active> {
        let local = self.reads_in(slice);
        let remote = self.points.keys().filter(move |region| **region != self.region && **region != local);
        remote.filter_map(move |region| self.own_read_ring(*region, slice))
    }

    /// Yields the rings in which the other regions need a quorum for a write to a slice.
    pub fn remote_write_rings(&self, slice: Slice) -> impl DoubleEndedIterator<Item = &Active> {
        let remote = self.points.iter().filter(|(region, _)| **region != self.region);
        remote.flat_map(move |(region, points)| {
            let layouts = self.regional_since(points.of(slice).write).iter();
            layouts.filter(|active| active.layout.has_region(*region)).map(|active| &**active.ring_for(*region))
        })
    }

    /// Returns the rings of all regions under a layout of this chain.
    pub fn regional(&self, layout: &Active) -> &Regional {
        &self.regional_since(layout.id.version)[0]
    }

    fn regional_since(&self, version: u64) -> &[Arc<Regional>] {
        &self.regional[self.regional.partition_point(|active| active.id.version < version)..]
    }

    /// Yields the rings of the other regions under the newest layout.
    pub(crate) fn remote_rings(&self) -> impl Iterator<Item = (RegionId, &Active)> {
        self.regional[self.regional.len() - 1].rings().filter(|(region, _)| *region != self.region)
    }

    /// Returns the ring of another region under the newest layout, or `None` if there is no such region.
    pub(crate) fn remote_ring(&self, region: RegionId) -> Option<&Active> {
        self.remote_rings().find(|(of, _)| *of == region).map(|(_, active)| active)
    }

    /// Creates the routing state for a single layout, with no rebalancing in progress.
    #[must_use]
    pub fn settled(layout: Layout, cluster: &ClusterConfig) -> Arc<Self> {
        Self::at(Point::at(layout.version()), &[layout], cluster)
    }

    /// Creates the routing state at the start of a rebalancing.
    #[cfg(test)]
    pub(crate) fn between(before: Layout, after: Layout, cluster: &ClusterConfig) -> Arc<Self> {
        Self::at(Point::at(before.version()), &[before, after], cluster)
    }

    /// Creates the routing state in which reads use the last layout, and writes need all from version `writing` on.
    #[cfg(test)]
    pub(crate) fn moved(layouts: &[Layout], writing: u64, cluster: &ClusterConfig) -> Arc<Self> {
        Self::at(Point { read: layouts[layouts.len() - 1].version(), write: writing }, layouts, cluster)
    }

    fn at(point: Point, layouts: &[Layout], cluster: &ClusterConfig) -> Arc<Self> {
        let chain = layouts.iter().map(|layout| Regional::new(layout.clone(), cluster)).collect();
        Self::new(chain, points::all_at(point, layouts))
    }

    /// Returns the newest layout with its ring.
    #[must_use]
    pub fn newest(&self) -> &Active {
        self.chain.last().expect("a chain is never empty")
    }

    /// Returns the ring of the newest layout.
    #[must_use]
    pub fn ring(&self) -> &Ring {
        &self.newest().ring
    }

    /// Returns the newest layout.
    #[must_use]
    pub fn layout(&self) -> &Layout {
        &self.newest().layout
    }

    /// Returns N, R and W of the newest layout.
    #[must_use]
    pub fn replication(&self) -> Replication {
        self.newest().replication()
    }

    /// Returns the greatest N, R and W of the layouts that requests may still need.
    #[must_use]
    pub fn replication_max(&self) -> Replication {
        self.since(self.oldest).iter().map(|active| active.replication()).fold(self.replication(), |one, other| {
            Replication { n: one.n.max(other.n), r: one.r.max(other.r), w: one.w.max(other.w) }
        })
    }

    /// Returns the owners under the layouts that requests may still need.
    pub fn owners_in_use(&self) -> BTreeSet<&NodeId> {
        self.since(self.oldest).iter().flat_map(|active| active.ring.owners()).map(|owner| &owner.node).collect()
    }

    /// Returns `true` if a layout from version `since` on has other conflict resolution strategies than the newest.
    pub(crate) fn changes_strategies(&self, since: u64) -> bool {
        self.since(since).iter().any(|active| active.layout.strategies() != self.layout().strategies())
    }

    /// Returns the known layouts from a version on.
    fn since(&self, version: u64) -> &[Arc<Active>] {
        &self.chain[self.chain.partition_point(|active| active.id.version < version)..]
    }

    /// Returns the layout that serves reads of a slice.
    #[must_use]
    pub fn reading(&self, slice: Slice) -> &Active {
        self.of_version(self.reads_under(slice))
    }

    /// Returns the layouts under each of which a write to the slice needs a quorum, the newest last.
    #[must_use]
    pub fn writing(&self, slice: Slice) -> &[Arc<Active>] {
        self.since(self.own.of(slice).write)
    }

    /// Returns `true` if this region has fully rebalanced the slice to the newest layout.
    #[must_use]
    pub fn is_settled(&self, slice: Slice) -> bool {
        self.own.of(slice).write == self.id.version
    }

    /// Returns `true` if every region has fully rebalanced the slice.
    #[must_use]
    pub fn is_settled_everywhere(&self, slice: Slice) -> bool {
        self.points.values().all(|points| points.of(slice).write == self.id.version)
    }

    /// Returns `true` if this region has fully rebalanced all slices.
    #[must_use]
    pub fn is_all_settled(&self) -> bool {
        self.oldest == self.id.version
    }

    /// Returns the layout of a version, or the oldest known one after it.
    pub(crate) fn of_version(&self, version: u64) -> &Active {
        self.since(version).first().map_or_else(|| self.newest(), Arc::as_ref)
    }

    /// Returns `true` if the node owns the position under any layout that writes need.
    #[must_use]
    pub(crate) fn owns(&self, node: &NodeId, at: Position) -> bool {
        self.writing(at.slice()).iter().any(|active| active.ring.preference_list(at).primaries().contains(node))
    }

    /// Returns `true` if the node owns the position under the newest layout.
    #[must_use]
    pub(crate) fn will_own(&self, node: &NodeId, at: Position) -> bool {
        self.ring().preference_list(at).primaries().contains(node)
    }

    /// Returns `true` if the node has owned the position under every layout from `since` on. Returns `false` if `since`
    /// is no longer known.
    #[must_use]
    pub(crate) fn keeps(&self, node: &NodeId, since: LayoutId, at: Position) -> bool {
        let Some(first) = self.chain.iter().position(|active| active.id == since) else { return false };
        self.chain[first..].iter().all(|active| active.ring.preference_list(at).primaries().contains(node))
    }

    /// Returns `true` if a node that was synced for the slice under `since`, and is under the newest layout, also held
    /// all it owned under each layout in between. That requires that it has lost no range that it gained in between,
    /// since it may never have pulled that range.
    #[must_use]
    pub(crate) fn loses_no_gain(&self, node: &NodeId, since: LayoutId, slice: Slice) -> bool {
        let Some(first) = self.chain.iter().position(|active| active.id == since) else { return false };
        let before_newest = &self.chain[first..self.chain.len() - 1];
        self.cuts(slice).into_iter().filter(|at| !self.will_own(node, *at)).all(|at| {
            let owns = |active: &&Arc<Active>| active.ring.preference_list(at).primaries().contains(node);
            // It was synced for what it owned from the start. Owning the range after a layout without it is a gain.
            let has_gained = before_newest.iter().skip_while(owns).any(|active| owns(&active));
            !has_gained
        })
    }

    /// Returns `true` if the node owns part of the slice under the newest layout.
    #[must_use]
    pub(crate) fn will_own_any(&self, node: &NodeId, slice: Slice) -> bool {
        self.cuts(slice).into_iter().any(|at| self.will_own(node, at))
    }

    /// Returns `true` if `other` routes the slice differently.
    #[must_use]
    pub(crate) fn differs(&self, other: &Self, slice: Slice) -> bool {
        self.id != other.id || self.points_in_all_regions(slice).ne(other.points_in_all_regions(slice))
    }

    fn points_in_all_regions(&self, slice: Slice) -> impl Iterator<Item = Point> {
        self.points.values().map(move |points| points.of(slice))
    }

    /// Returns `true` if the layout is in the chain.
    #[must_use]
    pub(crate) fn knows(&self, id: LayoutId) -> bool {
        self.chain.iter().any(|active| active.id == id)
    }

    /// Returns the layout from whose owners a node pulls a slice: normally the one that serves reads. If that has no
    /// other owner and the node has lost its data (`is_synced` is false), returns the newest, whose owners hold the
    /// later writes.
    #[must_use]
    pub(crate) fn source_layout(&self, slice: Slice, to: &NodeId, is_synced: bool) -> &Active {
        let reading = self.reading(slice);
        let has_no_other_owner = reading.ring.owners().iter().all(|owner| owner.node == *to);
        if has_no_other_owner && !is_synced { self.newest() } else { reading }
    }

    /// Returns the version that serves reads of a slice.
    #[must_use]
    pub(crate) fn reads_under(&self, slice: Slice) -> u64 {
        self.own.of(slice).read
    }

    /// Returns the version under which a node of any region serves this one's reads of a slice.
    #[must_use]
    pub(crate) fn reads_under_at(&self, node: &NodeId, slice: Slice) -> u64 {
        let region = self.layout().region_id_of(node);
        if region == self.reads_in(slice) {
            return self.reads_under(slice);
        }
        self.points.get(&region).unwrap_or_else(|| &self.points[&self.layout().home()]).of(slice).read
    }

    /// Returns `true` if this region reads a slice from the ring of another.
    pub(crate) fn is_guest(&self, slice: Slice) -> bool {
        self.reads_in(slice) != self.region
    }

    /// Returns the region from whose ring this one reads a slice.
    fn reads_in(&self, slice: Slice) -> RegionId {
        self.regional(self.reading(slice)).host_of(self.region)
    }

    /// Returns the last known layout before `node` began to own a position with `store`. Returns `None` if there is
    /// none, or if the node does not own the position with that store under the layout that serves reads.
    pub(crate) fn layout_before(&self, node: &NodeId, store: ActorId, at: Position) -> Option<&Active> {
        let owns = |active: &Active| {
            let has_store = active.layout.role(node).is_some_and(|role| role.store == store);
            has_store && active.ring.preference_list(at).primaries().contains(node)
        };
        let read = self.reads_under(at.slice());
        let mut backwards = self.chain.iter().rev().skip_while(|active| active.id.version > read);
        let reading = backwards.next()?;
        if !owns(reading) {
            return None;
        }
        backwards.find(|active| !owns(active)).map(Arc::as_ref)
    }

    /// Yields the removed nodes that no request needs any more.
    pub(crate) fn retired(&self) -> impl Iterator<Item = &NodeId> {
        let is_in_use = |node: &NodeId| {
            let oldest = self.points.get(&self.layout().region_id_of(node)).map_or(self.oldest, RegionPoints::oldest);
            self.regional_since(oldest).iter().any(|active| active.layout.is_owner(node))
        };
        let excluded = self.since(self.oldest).iter().flat_map(|active| active.layout.excluded());
        excluded.filter(move |node| !is_in_use(node))
    }

    /// Returns `true` if a new quorum may miss what an old quorum holds, so that remaining owners must pull too: the
    /// replication or the set of regions changes, or fewer nodes than replicas are left.
    #[must_use]
    pub(crate) fn shrinks(&self, at: Position) -> bool {
        self.shrinks_since(self.reading(at.slice()), at)
    }

    fn shrinks_since(&self, old: &Active, at: Position) -> bool {
        let owners = |ring: &Ring| ring.preference_list(at).primaries().len();
        let has_fewer_owners = owners(self.ring()) < owners(&old.ring);
        has_fewer_owners || self.changes_replication(old.id.version, self.newest())
    }

    /// Returns `true` if a layout from version `under` on has another replication than `target`, or other regions.
    pub(super) fn changes_replication(&self, under: u64, target: &Active) -> bool {
        self.since(under).iter().any(|active| {
            active.replication() != target.replication() || active.layout.region_ids().ne(target.layout.region_ids())
        })
    }

    /// Returns `true` if a pull for `target` from the owners under version `under` skips a layout, and the replication
    /// changes. That layout may have taken over the slice already, with writes that reach too few of those owners. Such
    /// a pull is fenced like a read. So is one from another region, whose progress the puller may learn much later.
    pub(crate) fn fences_pulls(&self, under: u64, target: &Active, is_remote: bool) -> bool {
        let skips_layout = under.saturating_add(1) < target.id.version;
        skips_layout && (is_remote || self.changes_replication(under, target))
    }

    /// Returns a test of whether `source`, as an owner under version `under`, transfers a position to `target`, which
    /// will own it and holds what it has owned under every layout from `since` on. A version that the source's region no
    /// longer writes transfers nothing, because its owners may hold data that was deleted long ago.
    pub(crate) fn transfers<'a>(
        &'a self,
        source: &'a NodeId,
        under: u64,
        target: &'a NodeId,
        since: Option<LayoutId>,
    ) -> impl Fn(Position) -> bool + 'a {
        let of_source = self.seen_by(source);
        let of_target = self.seen_by(target);
        move |at| {
            let written = of_source.writing(at.slice());
            let Some(old) = written.iter().find(|active| active.id.version == under) else { return false };
            let has_held_all_along = || since.is_some_and(|since| of_target.keeps(target, since, at));
            // This must not depend on the slice's phase: the target takes a key that a page omits for deleted.
            let must_pull = || !has_held_all_along() || of_target.shrinks_since(of_target.of_version(under), at);
            old.ring.preference_list(at).primaries().contains(source) && of_target.will_own(target, at) && must_pull()
        }
    }

    /// Returns, in order, the last position of each range of the slice within which no known layout changes owners in
    /// any region.
    #[must_use]
    pub fn cuts(&self, slice: Slice) -> Vec<Position> {
        cuts(self.regional.iter().flat_map(|layout| layout.rings()).map(|(_, active)| active), slice)
    }

    /// Yields the ranges of a slice in ring order, under the newest layout: the last position of each, and its owners in
    /// all regions.
    pub(crate) fn arcs_in_all_regions(&self, slice: Slice) -> impl Iterator<Item = (Position, Vec<&NodeId>)> {
        let rings = self.regional(self.newest()).rings().map(|(_, active)| active);
        cuts(rings, slice).into_iter().map(|at| (at, self.owners_in_all_regions(at).collect()))
    }

    /// Yields each region's owners of a position under the layout that serves reads, this region's first.
    pub fn owners_by_region(&self, at: Position) -> impl Iterator<Item = &[NodeId]> {
        let rings = [self.reading(at.slice())].into_iter().chain(self.remote_read_rings(at.slice()));
        rings.map(move |active| active.ring.preference_list(at).primaries())
    }

    /// Yields the owners of a position under the newest layout, the home region's first.
    pub fn owners_in_all_regions(&self, at: Position) -> impl Iterator<Item = &NodeId> {
        self.regional(self.newest()).rings().flat_map(move |(_, active)| active.ring.preference_list(at).primaries())
    }

    /// Returns a hash of everything that routing depends on.
    #[must_use]
    pub const fn hash(&self) -> u64 {
        self.hash
    }
}

/// Returns, in order, the last position of each range of the slice within which none of `layouts` changes owners.
pub(super) fn cuts<'a>(layouts: impl Iterator<Item = &'a Active>, slice: Slice) -> Vec<Position> {
    let mut cuts: Vec<Position> = layouts.flat_map(|active| active.ring.arcs_of(slice)).map(|(last, _)| last).collect();
    cuts.push(slice.last());
    cuts.sort_unstable();
    cuts.dedup();
    cuts
}
