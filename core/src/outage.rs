//! The state of the ring while owners are down: the parts whose keys a quorum of owners serves, those that need
//! fallbacks, and those that nobody serves. Worked out from the layout, the quorums and the members that are down. It
//! asks nobody, and no request is decided by it.

use alloc::vec::Vec;

use crate::config::Replication;
use crate::hash::{Position, Slice};
use crate::id::NodeId;
use crate::layout::Rings;
use crate::ring::Span;
use crate::sorted::SortedSet;

/// The way in which requests for a key are served, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Service {
    /// Owners that live meet the quorum.
    Owners,
    /// The quorum needs fallbacks. Writes succeed, unless the client refuses fallbacks, or sends a deletion or a TTL
    /// without a context. Reads find only what was written since the owners went down.
    Fallbacks,
    /// Every request is refused.
    Nobody,
}

impl Service {
    /// All of them, best first.
    pub const ALL: [Self; 3] = [Self::Owners, Self::Fallbacks, Self::Nobody];
}

/// A part of the ring whose keys are all served alike.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// Its positions, all of one slice.
    pub span: Span,
    /// The service of reads.
    pub reads: Service,
    /// The service of writes without a context, which read before they write.
    pub writes: Service,
    /// The first owner that lives: it counts the keys, so that no key is counted twice.
    pub counted_by: Option<NodeId>,
}

/// The whole ring in the order of positions, while an owner is down; nothing while all live.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outage(Vec<Stretch>);

/// Amounts by service, each list in the order of [`Service::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ByService {
    /// By the service of reads.
    pub reads: [u128; 3],
    /// By the service of writes.
    pub writes: [u128; 3],
}

impl ByService {
    /// Adds an amount that is served in these ways.
    pub const fn add(&mut self, (reads, writes): (Service, Service), amount: u128) {
        self.reads[reads as usize] += amount;
        self.writes[writes as usize] += amount;
    }

    /// Both together.
    #[must_use]
    pub fn with(mut self, other: Self) -> Self {
        let pairs = self.reads.iter_mut().chain(&mut self.writes).zip(other.reads.iter().chain(&other.writes));
        pairs.for_each(|(sum, more)| *sum += more);
        self
    }

    /// The sum over all services.
    #[must_use]
    pub fn total(&self) -> u128 {
        self.reads.iter().sum()
    }
}

impl Outage {
    /// Judges every part of the ring by the cluster's own quorums.
    #[must_use]
    pub fn of(rings: &Rings, replication: Replication, is_down: impl Fn(&NodeId) -> bool) -> Self {
        let owners = rings.layout().owners();
        let living = owners.filter(|owner| !is_down(owner)).count();
        if rings.is_all_settled() && living == rings.layout().len() {
            return Self::default();
        }
        let judge = Judge { rings, replication, living, is_down: &is_down };
        let mut stretches: Vec<Stretch> = Vec::new();
        for slice in Slice::all() {
            let mut first = slice.first();
            for last in rings.cuts(slice) {
                let stretch = judge.stretch(Span { first, last });
                match stretches.last_mut().filter(|before| before.continues(&stretch)) {
                    Some(before) => before.span.last = last,
                    None => stretches.push(stretch),
                }
                first = last.next();
            }
        }
        Self(stretches)
    }

    /// All parts of the ring, in the order of positions.
    #[must_use]
    pub fn stretches(&self) -> &[Stretch] {
        &self.0
    }

    /// The part that a position lies in; `None` while all owners live.
    #[must_use]
    pub fn at(&self, at: Position) -> Option<&Stretch> {
        self.0.get(self.0.partition_point(|stretch| stretch.span.last < at))
    }

    /// The parts of a slice.
    #[must_use]
    pub fn of_slice(&self, slice: Slice) -> &[Stretch] {
        let begin = self.0.partition_point(|stretch| stretch.span.last < slice.first());
        let end = self.0.partition_point(|stretch| stretch.span.first <= slice.last());
        &self.0[begin..end]
    }

    /// The positions of the ring by the service of their keys.
    #[must_use]
    pub fn ring(&self) -> ByService {
        let mut ring = ByService::default();
        for stretch in &self.0 {
            ring.add(stretch.service(), u128::from(stretch.span.last.0 - stretch.span.first.0) + 1);
        }
        ring
    }

    /// The parts where a quorum of owners does not serve every request, as few as there can be.
    #[must_use]
    pub fn affected(&self) -> Vec<Affected> {
        let mut affected: Vec<Affected> = Vec::new();
        for stretch in self.0.iter().filter(|stretch| stretch.service() != SERVED) {
            let Span { first, last } = stretch.span;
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

/// The service of a key whose owners live.
const SERVED: (Service, Service) = (Service::Owners, Service::Owners);

/// A part of the ring that is affected by owners that are down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Affected {
    /// Its positions.
    pub span: Span,
    /// The service of reads.
    pub reads: Service,
    /// The service of writes.
    pub writes: Service,
}

impl Stretch {
    /// The service of reads, and that of writes.
    #[must_use]
    pub const fn service(&self) -> (Service, Service) {
        (self.reads, self.writes)
    }

    fn continues(&self, next: &Self) -> bool {
        self.span.first.slice() == next.span.first.slice()
            && self.service() == next.service()
            && self.counted_by == next.counted_by
    }
}

struct Judge<'a, F> {
    rings: &'a Rings,
    replication: Replication,
    /// Owners of the newest layout that live.
    living: usize,
    is_down: &'a F,
}

impl<F: Fn(&NodeId) -> bool> Judge<'_, F> {
    /// Judges a part of a slice on which ownership does not differ.
    fn stretch(&self, span: Span) -> Stretch {
        let at = span.last;
        let rings = self.rings;
        // Only an owner of the newest layout coordinates a request.
        let coordinators = rings.ring().preference_list(at).primaries();
        let counted_by = coordinators.iter().find(|owner| !(self.is_down)(owner)).cloned();
        let (mut reads, mut writes) = (Service::Nobody, Service::Nobody);
        if counted_by.is_some() {
            let Replication { r, w, .. } = self.replication;
            let under = rings.writing(at.slice()).iter().map(|active| active.ring.preference_list(at).primaries());
            let living: SortedSet<&NodeId> = under.clone().flatten().filter(|owner| !(self.is_down)(owner)).collect();
            let fallbacks = self.living - living.iter().filter(|owner| rings.layout().is_owner(owner)).count();
            let read = rings.reading(at.slice()).ring.preference_list(at).primaries();
            reads = self.quorum(read, r.get(), |_| fallbacks);
            // Owners under the other layouts stand in too.
            let written = under.map(|owners| self.quorum(owners, w.get(), |own| fallbacks + living.len() - own));
            writes = if read.iter().all(self.is_down) { Service::Nobody } else { written.fold(reads, Ord::max) };
        }
        Stretch { span, reads, writes, counted_by }
    }

    /// The nodes that give these owners so many votes. `stand_ins` counts the nodes that can stand in, given the number of
    /// these owners that live.
    fn quorum(&self, owners: &[NodeId], votes: u8, stand_ins: impl Fn(usize) -> usize) -> Service {
        let votes = usize::from(votes).min(owners.len());
        let answering = owners.iter().filter(|owner| !(self.is_down)(owner)).count();
        match votes.saturating_sub(answering) {
            0 => Service::Owners,
            missing if missing <= stand_ins(answering) => Service::Fallbacks,
            _ => Service::Nobody,
        }
    }
}
