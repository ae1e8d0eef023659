//! How far a node has come on the chain of layouts: which versions are active, who is synced under the newest, and by which
//! version each slice is read and written. Everything here follows from what the owners say of themselves ([`Tracker`]), so
//! that all nodes come to the same end in whatever order they hear of it. Never sends, and never knows who is alive.
//!
//! What a tracker says of its owner about the newest layout, slice by slice:
//!
//! - **synced**: its store holds all that the node owns of the slice.
//! - **moved**: the node refuses to read the slice under anything older, durably.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::rings::{COUNT, place};
use super::{Active, Layout, LayoutId, MalformedLayout, Rings, Role};
use crate::config::{ClusterConfig, Replication};
use crate::hash::{Slice, StableHasher};
use crate::id::{ActorId, NodeId};
use crate::limits;
use crate::ring::Ring;
use crate::sorted::SortedMap;

/// What an owner says of itself. Only the owner raises the turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tracker {
    /// Counts what it has said: a greater one is later.
    pub turn: u64,
    /// The newest layout that it acts under.
    pub layout: LayoutId,
    /// The slices that are synced under it, one bit each.
    pub synced: u64,
    /// The slices that it reads under nothing older, one bit each.
    pub moved: u64,
}

/// What a node tells others of the layout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct News {
    /// The active layouts, oldest first.
    pub chain: Vec<Layout>,
    /// What the owners say of themselves.
    pub trackers: SortedMap<NodeId, Tracker>,
    /// For each slice how far it has come: the place in the chain of the layout that reads ask, and of the oldest that writes
    /// need. What was seen once stays true: whoever has forgotten since what it said of itself takes none of it back.
    pub points: Vec<(u8, u8)>,
}

/// Names some news: equal digests, equal news.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewsDigest {
    /// The newest layout.
    pub newest: LayoutId,
    /// A hash of everything.
    pub hash: u64,
}

/// What must outlive a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRow {
    chain: Vec<Layout>,
    /// For each slice, the version that reads ask and the oldest that writes need.
    points: Vec<(u64, u64)>,
    tracker: Tracker,
}

/// How far a change has come, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The active versions, oldest first.
    pub active: Vec<u64>,
    /// For each owner under the newest layout, the slices that are synced, of 64.
    pub synced: BTreeMap<NodeId, u32>,
    /// Slices that are read under the newest layout here.
    pub read: u32,
    /// Slices that have passed to it here.
    pub passed: u32,
}

/// The chain of layouts as one node knows it.
#[derive(Clone, Debug)]
pub struct History {
    /// Consecutive versions, oldest first; never empty. The first ones may be retired and only kept because this node's
    /// store is synced under them.
    chain: Vec<Arc<Active>>,
    reading: [u64; COUNT],
    writing: [u64; COUNT],
    trackers: SortedMap<NodeId, Tracker>,
}

/// What came of some news.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Learned {
    /// There is a newer layout than before.
    pub newer: bool,
    /// Something is new.
    pub changed: bool,
}

impl History {
    /// A history of one layout.
    #[must_use]
    pub fn begin(layout: Layout, cluster: &ClusterConfig) -> Self {
        let version = layout.version();
        let chain = alloc::vec![Active::new(layout, cluster)];
        Self { chain, reading: [version; COUNT], writing: [version; COUNT], trackers: SortedMap::new() }
    }

    /// The history of a node that knew nothing.
    #[must_use]
    pub fn from_news(news: &News, cluster: &ClusterConfig) -> Self {
        let mut history = Self::begin(Layout::default(), cluster);
        history.replace(news, cluster);
        history.learn_trackers(news);
        history
    }

    /// What a restart finds; nothing if it is none that was written here.
    #[must_use]
    pub fn from_row(row: HistoryRow, me: &NodeId, cluster: &ClusterConfig) -> Option<Self> {
        if !is_chain(&row.chain) || row.points.len() != COUNT {
            return None;
        }
        let point = |index: usize| row.points[index];
        let mut history = Self {
            chain: row.chain.into_iter().map(|layout| Active::new(layout, cluster)).collect(),
            reading: core::array::from_fn(|index| point(index).0),
            writing: core::array::from_fn(|index| point(index).1),
            trackers: SortedMap::new(),
        };
        if row.tracker != Tracker::default() {
            // What was said before the restart may be known to others; what is said now is later.
            let tracker = Tracker { turn: row.tracker.turn, layout: row.tracker.layout, synced: 0, moved: 0 };
            history.trackers.insert(me.clone(), tracker);
        }
        Some(history)
    }

    /// What must outlive a restart.
    #[must_use]
    pub fn row(&self, me: &NodeId) -> HistoryRow {
        HistoryRow {
            chain: self.chain.iter().map(|active| active.layout.clone()).collect(),
            points: self.reading.iter().copied().zip(self.writing).collect(),
            tracker: self.trackers.get(me).copied().unwrap_or_default(),
        }
    }

    /// The newest layout.
    #[must_use]
    pub fn newest(&self) -> &Active {
        self.chain.last().expect("a chain is never empty")
    }

    /// The newest layout.
    #[must_use]
    pub fn layout(&self) -> &Layout {
        &self.newest().layout
    }

    /// The oldest version that any slice is written under.
    fn oldest(&self) -> u64 {
        self.writing.iter().copied().min().unwrap_or(0)
    }

    /// The layouts that somebody's request may still need, oldest first.
    pub fn active(&self) -> impl Iterator<Item = &Layout> {
        self.needed().iter().map(|active| &active.layout)
    }

    fn needed(&self) -> &[Arc<Active>] {
        let oldest = self.oldest();
        &self.chain[self.chain.partition_point(|active| active.id.version < oldest)..]
    }

    /// True if no request needs any layout but the newest.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.oldest() == self.newest().id.version
    }

    /// The layout before all changes that are under way: the oldest active one, if there is a newer one. Not the one just
    /// before the newest: that may differ only by a store that was readmitted. And a revert that is sent twice would
    /// make the change again.
    #[must_use]
    pub fn revertible(&self) -> Option<&Layout> {
        let oldest = self.active().next()?;
        (oldest.version() < self.layout().version()).then_some(oldest)
    }

    /// What routing needs.
    #[must_use]
    pub fn rings(&self) -> Arc<Rings> {
        Rings::new(self.chain.clone(), self.reading, self.writing)
    }

    /// True if these rings are what routing needs.
    #[must_use]
    pub fn is_routed_by(&self, rings: &Rings) -> bool {
        let same = |(ours, theirs): (&Arc<Active>, &Arc<Active>)| Arc::ptr_eq(ours, theirs);
        self.chain.len() == rings.chain.len()
            && self.chain.iter().zip(&rings.chain).all(same)
            && (self.reading, self.writing) == (rings.reading, rings.writing)
    }

    /// What others are told.
    #[must_use]
    pub fn news(&self) -> News {
        News {
            chain: self.active().cloned().collect(),
            trackers: self.told_trackers().map(|(node, tracker)| (node.clone(), *tracker)).collect(),
            points: self.told_points().collect(),
        }
    }

    /// True if these are the news that others are told.
    #[must_use]
    pub fn tells(&self, news: &News) -> bool {
        self.active().eq(&news.chain)
            && self.told_trackers().eq(news.trackers.iter())
            && self.told_points().eq(news.points.iter().copied())
    }

    /// The name of what others are told.
    #[must_use]
    pub fn digest(&self) -> NewsDigest {
        let mut hasher = StableHasher::new();
        self.needed().iter().for_each(|active| hasher.u64(active.id.hash));
        for (node, tracker) in self.told_trackers() {
            hasher.bytes(node.as_str().as_bytes());
            hasher.u64(tracker.turn);
        }
        self.reading.iter().chain(&self.writing).for_each(|version| hasher.u64(*version));
        NewsDigest { newest: self.newest().id, hash: hasher.finish() }
    }

    fn told_points(&self) -> impl Iterator<Item = (u8, u8)> {
        let oldest = self.oldest();
        let place = move |version: &u64| u8::try_from(version - oldest).expect("a short chain");
        self.reading.iter().map(place).zip(self.writing.iter().map(place))
    }

    /// The trackers of all owners under an active layout.
    fn told_trackers(&self) -> impl Iterator<Item = (&NodeId, &Tracker)> {
        let needed = self.needed();
        self.trackers.iter().filter(|(node, _)| is_owner_under(needed, node))
    }

    /// A layout that was decided to follow the newest one, or that an operator forced.
    pub fn follow(&mut self, layout: Layout, cluster: &ClusterConfig) {
        let forced = layout.epoch() > self.layout().epoch();
        let version = layout.version();
        self.chain.push(Active::new(layout, cluster));
        if forced {
            // Nobody asks the owners of before any more: they may be gone.
            self.reading = [version; COUNT];
            self.writing = [version; COUNT];
        }
        let excess = self.chain.len().saturating_sub(limits::LAYOUTS_MAX);
        self.chain.drain(..excess);
        // A node that is alone may restart more often than changes end. No slice may name a layout that is gone.
        let first = self.chain[0].id.version;
        for version in self.reading.iter_mut().chain(&mut self.writing) {
            *version = (*version).max(first);
        }
    }

    /// A version that this node and another one know with different contents, if there is one.
    #[must_use]
    pub fn disagreement(&self, news: &News) -> Option<u64> {
        let differs = |theirs: &LayoutId| {
            let same = |ours: &LayoutId| (ours.epoch, ours.version) == (theirs.epoch, theirs.version);
            self.chain.iter().map(|active| &active.id).any(|ours| same(ours) && ours.hash != theirs.hash)
        };
        news.chain.iter().map(|layout| self.name(layout)).find(|theirs| differs(theirs)).map(|theirs| theirs.version)
    }

    /// The name of a layout. That of a known one is not worked out again.
    fn name(&self, layout: &Layout) -> LayoutId {
        let known = self.chain.iter().rev().find(|active| active.layout == *layout);
        known.map_or_else(|| layout.id(), |active| active.id)
    }

    /// Takes over what another node knows.
    pub fn learn(&mut self, news: &News, cluster: &ClusterConfig) -> Learned {
        let before = (self.newest().id, self.reading, self.writing);
        if let (Some(first), Some(last)) = (news.chain.first(), news.chain.last()) {
            let (newest, last) = (self.newest().id, self.name(last));
            let is_later = last > newest;
            // Where the chains meet: after my newest layout, or in it.
            let meets = first.version() == newest.version + 1
                || news.chain.iter().any(|layout| layout.version() == newest.version && self.name(layout) == newest);
            if is_later && meets {
                for layout in news.chain.iter().filter(|layout| layout.version() > newest.version) {
                    self.follow(layout.clone(), cluster);
                }
            } else if is_later {
                self.replace(news, cluster);
            }
            if self.chain.iter().any(|active| active.id == last) {
                // Somebody has seen that so many slices have come so far.
                let versions = news
                    .points
                    .iter()
                    .map(|(read, written)| [*read, *written].map(|at| first.version() + u64::from(at)));
                for (index, [read, written]) in versions.enumerate() {
                    self.reading[index] = self.reading[index].max(read);
                    self.writing[index] = self.writing[index].max(written);
                }
            }
        }
        let is_said = self.learn_trackers(news);
        let newer = self.newest().id != before.0;
        Learned { newer, changed: is_said || (self.newest().id, self.reading, self.writing) != before }
    }

    fn replace(&mut self, news: &News, cluster: &ClusterConfig) {
        self.chain = news.chain.iter().map(|layout| Active::new(layout.clone(), cluster)).collect();
        let first = self.chain.first().map_or(0, |active| active.id.version);
        self.reading = [first; COUNT];
        self.writing = [first; COUNT];
    }

    /// Says whether an owner has said anything new.
    fn learn_trackers(&mut self, news: &News) -> bool {
        let oldest = self.oldest();
        let needed = &self.chain[self.chain.partition_point(|active| active.id.version < oldest)..];
        self.trackers.retain(|node, _| is_owner_under(needed, node));
        let mut is_new = false;
        for (node, theirs) in news.trackers.iter().filter(|(node, _)| is_owner_under(needed, node)) {
            let known = self.trackers.entry(node.clone()).or_default();
            is_new |= theirs > known;
            *known = (*known).max(*theirs);
        }
        is_new
    }

    /// What this node says of itself from now on. Says whether that is new.
    pub fn track(&mut self, me: &NodeId, synced: u64, moved: u64) -> bool {
        let layout = self.newest().id;
        let known = self.trackers.entry(me.clone()).or_default();
        let says = Tracker { turn: known.turn, layout, synced, moved };
        if *known == says {
            return false;
        }
        *known = Tracker { turn: known.turn.saturating_add(1), ..says };
        true
    }

    /// Moves every slice on as far as the trackers allow, but reads to no owner that is `awaited` and not synced: until then
    /// the owners of before are as many as ever. A store that is `gone` is taken to answer nobody any more, and need not say
    /// so. Says whether any slice has moved.
    pub fn advance(
        &mut self,
        replication: Replication,
        awaited: impl Fn(&NodeId) -> bool,
        gone: impl Fn(&NodeId, ActorId) -> bool,
    ) -> bool {
        let newest = self.newest().id.version;
        let before = (self.reading, self.writing);
        let is_read_anew = self.reading.iter().all(|read| *read == newest);
        let synced = if is_read_anew { 0 } else { self.synced(replication, awaited) };
        for slice in Slice::all().filter(|slice| synced & bit(*slice) != 0) {
            self.reading[place(slice)] = newest;
        }
        if self.reading.iter().zip(&self.writing).all(|(read, written)| *read < newest || *written == newest) {
            // No slice waits for its former owners.
            return self.reading != before.0;
        }
        let fenced: Vec<(u64, u64)> = self
            .needed()
            .iter()
            .filter(|older| older.id.version < newest)
            .map(|older| (older.id.version, self.fenced(older, replication, &gone)))
            .collect();
        for slice in Slice::all().filter(|slice| self.reading[place(*slice)] == newest) {
            let writing = &mut self.writing[place(slice)];
            if fenced.iter().all(|(version, fenced)| version < writing || fenced & bit(slice) != 0) {
                *writing = newest;
            }
        }
        (self.reading, self.writing) != before
    }

    /// The slices of which reads under the newest layout find a quorum of synced owners everywhere, and all that are awaited.
    fn synced(&self, replication: Replication, awaited: impl Fn(&NodeId) -> bool) -> u64 {
        let needed = usize::from(replication.r.max(replication.w).get());
        let owners = self.layout().owners();
        let synced: SortedMap<&NodeId, u64> =
            owners.map(|owner| (owner, self.says(owner, |said| said.synced))).collect();
        let held_up = synced.iter().filter(|(owner, synced)| **synced != u64::MAX && awaited(owner));
        let held_up: SortedMap<&NodeId, u64> = held_up.map(|(owner, synced)| (*owner, !synced)).collect();
        slices_where(&self.newest().ring, |owners| {
            let is_enough = in_so_many(needed.min(owners.len()), owners.iter().map(|owner| synced[&owner]));
            let waits = owners.iter().filter_map(|owner| held_up.get(&owner)).fold(0, |waits, slices| waits | slices);
            is_enough & !waits
        })
    }

    /// The slices of which no read under an older layout can find its quorum any more.
    fn fenced(&self, older: &Active, replication: Replication, gone: impl Fn(&NodeId, ActorId) -> bool) -> u64 {
        let moved = |owner: &NodeId, role: &Role| {
            if gone(owner, role.store) { u64::MAX } else { self.says(owner, |said| said.moved) }
        };
        let moved: SortedMap<&NodeId, u64> =
            older.layout.roles().map(|(owner, role)| (owner, moved(owner, role))).collect();
        slices_where(&older.ring, |owners| {
            let refusing = owners.len() + 1 - usize::from(replication.r.get()).min(owners.len());
            in_so_many(refusing, owners.iter().map(|owner| moved[&owner]))
        })
    }

    /// True if reads of a slice ask the owners under the newest layout.
    pub(super) fn reads_newest(&self, slice: Slice) -> bool {
        self.reading[place(slice)] == self.newest().id.version
    }

    /// The slices that a node names in its tracker, if that is of the newest layout.
    pub(super) fn says(&self, node: &NodeId, bits: impl Fn(&Tracker) -> u64) -> u64 {
        let tracker = self.trackers.get(node).filter(|tracker| tracker.layout == self.newest().id);
        tracker.map_or(0, bits)
    }

    /// Forgets layouts that no request needs. To be called once this node's store is synced under the newest one.
    pub fn forget_retired(&mut self) {
        let oldest = self.oldest();
        self.chain.retain(|active| active.id.version >= oldest);
    }

    /// How far the change has come.
    #[must_use]
    pub fn progress(&self) -> Progress {
        let newest = self.newest().id;
        let count = |versions: &[u64]| {
            u32::try_from(versions.iter().filter(|version| **version == newest.version).count()).expect("64 at most")
        };
        let synced = |node: &NodeId| {
            let tracker = self.trackers.get(node).filter(|tracker| tracker.layout == newest);
            tracker.map_or(0, |tracker| tracker.synced.count_ones())
        };
        Progress {
            active: self.active().map(Layout::version).collect(),
            synced: self.layout().owners().map(|node| (node.clone(), synced(node))).collect(),
            read: count(&self.reading),
            passed: count(&self.writing),
        }
    }
}

/// The bit of a slice.
#[must_use]
pub fn bit(slice: Slice) -> u64 {
    1 << slice.number()
}

/// The bits that are in at least so many of the sets.
fn in_so_many(count: usize, sets: impl Iterator<Item = u64>) -> u64 {
    // The bits that were in one set so far, in two, and so on.
    let mut counted = vec![0; count];
    for set in sets {
        let mut more = set;
        for bits in &mut counted {
            (more, *bits) = (more & *bits, more | *bits);
        }
    }
    counted.last().copied().unwrap_or(u64::MAX)
}

/// The slices in which a condition holds for every list of primaries. `holds_in` returns the slices for one list.
fn slices_where(ring: &Ring, holds_in: impl Fn(&[NodeId]) -> u64) -> u64 {
    ring.primaries_by_slices().fold(u64::MAX, |left, (owners, slices)| {
        if left & slices == 0 { left } else { left & (!slices | holds_in(owners)) }
    })
}

fn is_owner_under(layouts: &[Arc<Active>], node: &NodeId) -> bool {
    layouts.iter().any(|active| active.layout.is_owner(node))
}

fn is_chain(chain: &[Layout]) -> bool {
    let follows = chain.windows(2).all(|pair| pair[0].version() + 1 == pair[1].version());
    follows && (1..=limits::LAYOUTS_MAX).contains(&chain.len())
}

impl News {
    /// Checks news that came from outside.
    ///
    /// # Errors
    /// [`MalformedLayout`].
    pub fn validate(&self) -> Result<(), MalformedLayout> {
        if !is_chain(&self.chain) {
            return Err(MalformedLayout::Chain { layouts: self.chain.len() });
        }
        if self.trackers.len() > limits::MEMBERS_MAX {
            return Err(MalformedLayout::Owners { owners: self.trackers.len() });
        }
        let is_in = |at: u8| usize::from(at) < self.chain.len();
        let points = self.points.len() == COUNT
            && self.points.iter().all(|(read, written)| is_in(*read) && is_in(*written) && written <= read);
        if !points {
            return Err(MalformedLayout::Points);
        }
        self.chain.iter().try_for_each(Layout::validate)
    }
}
