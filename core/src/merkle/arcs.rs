//! The arcs of a slice that two nodes both own, and may therefore compare. They are computed from the ring once per
//! layout.

use alloc::vec::Vec;

use crate::hash::{Position, Slice};
use crate::id::NodeId;
use crate::ring::{Ring, Span};
use crate::sorted::SortedMap;

/// A set of positions within one slice: ordered spans that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arcs(Vec<Span>);

impl Arcs {
    pub(crate) fn of(span: Span) -> Self {
        let mut arcs = Self::default();
        arcs.push(span);
        arcs
    }

    /// Returns, for each other owner, the arcs of the slice in which both it and `me` are primaries. Fallback nodes do
    /// not count, because they do not own the hints that they store.
    #[must_use]
    pub fn shared(ring: &Ring, slice: Slice, me: &NodeId) -> SortedMap<NodeId, Self> {
        let mut shared: SortedMap<NodeId, Self> = SortedMap::new();
        let mut first = slice.first();
        for (last, primaries) in ring.arcs_of(slice) {
            if primaries.contains(me) {
                for other in primaries.iter().filter(|node| *node != me) {
                    shared.entry(other.clone()).or_default().push(Span { first, last });
                }
            }
            if last == slice.last() {
                break;
            }
            first = last.next();
        }
        shared
    }

    /// Appends a span.
    ///
    /// # Panics
    /// Panics if it starts before the last one ends.
    pub fn push(&mut self, span: Span) {
        if let Some(before) = self.0.last_mut() {
            assert!(before.last < span.first && span.first <= span.last, "spans must be pushed in order");
            if before.last.next() == span.first {
                before.last = span.last;
                return;
            }
        }
        self.0.push(span);
    }

    /// Returns the spans, in order.
    #[must_use]
    pub fn spans(&self) -> &[Span] {
        &self.0
    }

    /// Returns `true` if the arcs contain the position.
    #[must_use]
    pub fn contains(&self, at: Position) -> bool {
        let index = self.0.partition_point(|span| span.last < at);
        self.0.get(index).is_some_and(|span| span.first <= at)
    }

    /// Returns the intersection of the arcs with `span`, in order.
    pub fn within(&self, span: Span) -> impl Iterator<Item = Span> {
        let index = self.0.partition_point(|arc| arc.last < span.first);
        self.0[index..]
            .iter()
            .take_while(move |arc| arc.first <= span.last)
            .map(move |arc| Span { first: arc.first.max(span.first), last: arc.last.min(span.last) })
    }
}
