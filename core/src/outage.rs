//! The availability of a region's ring while owners are down: the ranges that a quorum of owners serves, those that need
//! fallback nodes, and those that are unavailable. It is computed locally from the layout, the quorums and the members
//! that are down, and never affects request handling.

use alloc::vec::Vec;
use core::num::NonZeroU8;

use crate::config::Replication;
use crate::hash::{Position, Slice};
use crate::id::NodeId;
use crate::layout::{Active, LayoutSnapshot, Rings};
use crate::ring::PositionRange;
use crate::sorted::SortedSet;

/// The availability of a key, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Availability {
    /// Live owners meet the quorum.
    Owners,
    /// The quorum needs fallback nodes. Writes succeed, unless the client disallows fallbacks, or sends a delete or a
    /// TTL without a context. Reads return only what was written since the owners went down.
    Fallbacks,
    /// Every request is rejected.
    Nobody,
}

impl Availability {
    /// All variants, best first.
    pub const ALL: [Self; 3] = [Self::Owners, Self::Fallbacks, Self::Nobody];
}

/// A ring range whose keys all have the same availability.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AvailabilityRange {
    /// Its positions, all within one slice.
    pub(crate) span: PositionRange,
    /// The availability for reads.
    pub(crate) reads: Availability,
    /// The availability for writes without a context, which read before they write.
    pub(crate) writes: Availability,
    /// The first live owner, preferably a synced one. Only this node counts the keys, so that none is counted twice.
    pub(crate) counted_by: Option<NodeId>,
}

/// The availability of the whole ring, in position order. Empty while all owners are up and no rebalancing is in
/// progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outage(Vec<AvailabilityRange>);

/// Amounts by availability, each array in the order of [`Availability::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ByAvailability {
    /// Amounts by read availability.
    pub reads: [u128; 3],
    /// Amounts by write availability.
    pub writes: [u128; 3],
}

impl ByAvailability {
    /// Adds an amount with the given read and write availability.
    pub(crate) const fn add(&mut self, (reads, writes): (Availability, Availability), amount: u128) {
        self.reads[reads as usize] += amount;
        self.writes[writes as usize] += amount;
    }

    /// Returns the element-wise sum.
    #[must_use]
    pub fn with(mut self, other: Self) -> Self {
        let pairs = self.reads.iter_mut().chain(&mut self.writes).zip(other.reads.iter().chain(&other.writes));
        pairs.for_each(|(sum, more)| *sum += more);
        self
    }

    /// Returns the total amount.
    #[must_use]
    pub fn total(&self) -> u128 {
        self.reads.iter().sum()
    }
}

impl Outage {
    /// Computes the availability of every range under the default quorums of each layout. While owners that are down
    /// block a pull, a live owner does not count for reads of the slices that it has not synced.
    #[must_use]
    pub fn with_blocked_pulls(rings: &Rings, snapshot: &LayoutSnapshot, is_down: impl Fn(&NodeId) -> bool) -> Self {
        Self::classify(rings, None, (!snapshot.blockers().is_empty()).then_some(snapshot), true, is_down)
    }

    /// Computes the availability of every range under the given quorums.
    #[must_use]
    pub fn of(rings: &Rings, replication: Replication, is_down: impl Fn(&NodeId) -> bool) -> Self {
        Self::classify(rings, Some(replication), None, true, is_down)
    }

    /// Computes which ranges have a write quorum although some owners store nothing. Such an owner still coordinates
    /// requests, and serves the read before a write.
    #[must_use]
    pub fn of_writes(rings: &Rings, stores_nothing: impl Fn(&NodeId) -> bool) -> Self {
        let quorums = Replication { r: NonZeroU8::MIN, ..rings.replication_max() };
        Self::classify(rings, Some(quorums), None, false, stores_nothing)
    }

    fn classify(
        rings: &Rings,
        replication: Option<Replication>,
        blocked: Option<&LayoutSnapshot>,
        needs_live_owner: bool,
        is_down: impl Fn(&NodeId) -> bool,
    ) -> Self {
        // Requests stay within the region, and so do fallback nodes.
        let owners = rings.ring().owners().iter().map(|owner| &owner.node);
        let live: SortedSet<&NodeId> = owners.filter(|owner| !is_down(owner)).collect();
        if rings.is_all_settled() && live.len() == rings.ring().owners().len() {
            return Self::default();
        }
        let classifier = Classifier { rings, replication, blocked, needs_live_owner, live, is_down: &is_down };
        let mut stretches: Vec<AvailabilityRange> = Vec::new();
        for slice in Slice::all() {
            let mut first = slice.first();
            for last in rings.cuts(slice) {
                let stretch = classifier.stretch(PositionRange { first, last });
                match stretches.last_mut().filter(|before| before.continues(&stretch)) {
                    Some(before) => before.span.last = last,
                    None => stretches.push(stretch),
                }
                first = last.next();
            }
        }
        Self(stretches)
    }

    /// Returns the range that contains a position, or `None` if there is no outage.
    #[must_use]
    pub fn at(&self, at: Position) -> Option<&AvailabilityRange> {
        self.0.get(self.0.partition_point(|stretch| stretch.span.last < at))
    }

    /// Returns the ranges of a slice.
    #[must_use]
    pub(crate) fn of_slice(&self, slice: Slice) -> &[AvailabilityRange] {
        let begin = self.0.partition_point(|stretch| stretch.span.last < slice.first());
        let end = self.0.partition_point(|stretch| stretch.span.first <= slice.last());
        &self.0[begin..end]
    }

    /// Returns the number of ring positions by availability.
    #[must_use]
    pub fn ring(&self) -> ByAvailability {
        let mut ring = ByAvailability::default();
        for stretch in &self.0 {
            ring.add(stretch.service(), u128::from(stretch.span.last.0 - stretch.span.first.0) + 1);
        }
        ring
    }

    /// Returns the ranges in which a quorum of owners does not serve every request, with adjacent ones coalesced.
    #[must_use]
    pub fn affected(&self) -> Vec<Affected> {
        let mut affected: Vec<Affected> = Vec::new();
        for stretch in self.0.iter().filter(|stretch| stretch.service() != SERVED) {
            let PositionRange { first, last } = stretch.span;
            let is_next = |before: &&mut Affected| {
                before.span.last.next() == first && (before.reads, before.writes) == stretch.service()
            };
            match affected.last_mut().filter(is_next) {
                Some(before) => before.span.last = last,
                None => {
                    affected.push(Affected { span: stretch.span, reads: stretch.reads, writes: stretch.writes });
                }
            }
        }
        affected
    }
}

/// The availability of a key whose owners are up.
const SERVED: (Availability, Availability) = (Availability::Owners, Availability::Owners);

/// A ring range that is affected by an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Affected {
    /// Its positions.
    pub span: PositionRange,
    /// The availability for reads.
    pub reads: Availability,
    /// The availability for writes.
    pub writes: Availability,
}

impl AvailabilityRange {
    /// Returns the availability for reads and for writes.
    #[must_use]
    pub const fn service(&self) -> (Availability, Availability) {
        (self.reads, self.writes)
    }

    fn continues(&self, next: &Self) -> bool {
        self.span.first.slice() == next.span.first.slice()
            && self.service() == next.service()
            && self.counted_by == next.counted_by
    }
}

struct Classifier<'a, F> {
    rings: &'a Rings,
    /// The quorums for all layouts, instead of their own.
    replication: Option<Replication>,
    /// The owners' progress, if a pull is blocked.
    blocked: Option<&'a LayoutSnapshot>,
    /// False if the owners that are down still coordinate requests.
    needs_live_owner: bool,
    /// The region's live owners under the newest layout.
    live: SortedSet<&'a NodeId>,
    is_down: &'a F,
}

impl<F: Fn(&NodeId) -> bool> Classifier<'_, F> {
    /// Classifies a range of a slice that has the same owners throughout.
    fn stretch(&self, range: PositionRange) -> AvailabilityRange {
        let at = range.last;
        let rings = self.rings;
        // Only an owner of the newest layout coordinates a request.
        let coordinators = rings.ring().preference_list(at).primaries();
        let (reading, writing) = (rings.reading(at.slice()), rings.writing(at.slice()));
        let is_up = |owner: &&NodeId| !(self.is_down)(owner);
        let is_unsynced = |owner: &&NodeId| self.blocked.is_some_and(|it| it.lacks(owner, at.slice(), &reading.layout));
        let counted_by = coordinators.iter().filter(is_up).min_by_key(is_unsynced).cloned();
        let (mut reads, mut writes) = (Availability::Nobody, Availability::Nobody);
        if counted_by.is_some() || !self.needs_live_owner {
            let quorums = |active: &Active| self.replication.unwrap_or_else(|| active.replication());
            let under = writing.iter().map(|active| active.ring.preference_list(at).primaries());
            let live: SortedSet<&NodeId> = under.clone().flatten().filter(is_up).collect();
            let fallbacks = self.live.len() - live.iter().filter(|owner| self.live.contains(*owner)).count();
            let read = reading.ring.preference_list(at).primaries();
            let unsynced = read.iter().filter(is_up).filter(is_unsynced).count();
            reads = self.quorum(read, quorums(reading).r.get(), unsynced, |_| fallbacks);
            // Owners under the other layouts can act as fallback nodes too.
            let written = under.zip(writing).map(|(owners, active)| {
                self.quorum(owners, quorums(active).w.get(), 0, |own| fallbacks + live.len() - own)
            });
            let has_synced = read.iter().filter(is_up).count() > unsynced || !self.needs_live_owner;
            writes = if has_synced { written.fold(reads, Ord::max) } else { Availability::Nobody };
        }
        AvailabilityRange { span: range, reads, writes, counted_by }
    }

    /// Classifies a quorum of `votes` among `owners`, of which `unsynced` are up but do not vote. `fallbacks` returns
    /// the number of available fallback nodes, given the number of these owners that are up.
    fn quorum(
        &self,
        owners: &[NodeId],
        votes: u8,
        unsynced: usize,
        fallbacks: impl Fn(usize) -> usize,
    ) -> Availability {
        let votes = usize::from(votes).min(owners.len()) + unsynced;
        let up = owners.iter().filter(|owner| !(self.is_down)(owner)).count();
        match votes.saturating_sub(up) {
            0 => Availability::Owners,
            missing if missing <= fallbacks(up).min(owners.len() - up) => Availability::Fallbacks,
            _ => Availability::Nobody,
        }
    }
}
